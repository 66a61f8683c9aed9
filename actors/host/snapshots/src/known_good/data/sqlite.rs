//! Reads the schema and the migration tables of an SQLite file (<https://sqlite.org/fileformat2.html>).
//!
//! SQLite's own library would take locks that can fail the service's writes, create files beside
//! the database, and parse an account's file as root.

use super::{MIGRATION_TABLE, Schema};
use std::collections::BTreeMap;
use std::io::{Read, Seek, SeekFrom};

pub(super) const MAGIC: &[u8; 16] = b"SQLite format 3\0";
const HEADER_BYTES: usize = 100;
const LOG_HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
const MAX_FRAMES: usize = 250_000;
/// The limit for the pages and rows that are read. It also ends a loop of pages.
const MAX_BYTES: usize = 16 << 20;

fn read_at(file: &mut (impl Read + Seek), offset: usize, length: usize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; length];
    file.seek(SeekFrom::Start(offset as u64))
        .and_then(|_| file.read_exact(&mut bytes))
        .ok()
        .map(|()| bytes)
}

fn number(bytes: &[u8], at: usize, length: usize) -> Option<usize> {
    Some(
        bytes
            .get(at..)?
            .get(..length)?
            .iter()
            .fold(0, |sum, byte| sum << 8 | usize::from(*byte)),
    )
}

fn varint(bytes: &mut &[u8]) -> Option<usize> {
    let mut value = 0;
    for _ in 0..8 {
        let byte = usize::from(*bytes.split_off_first()?);
        value = value << 7 | byte & 0x7f;
        if byte < 0x80 {
            return Some(value);
        }
    }
    Some(value << 8 | usize::from(*bytes.split_off_first()?))
}

/// Returns the values of a record as text. A null is the row's ID, as an integer key is stored.
fn values(record: &[u8], id: usize) -> Option<Vec<String>> {
    let (mut types, mut body) = record.split_at_checked(varint(&mut &*record)?)?;
    varint(&mut types)?;
    let mut all = vec![];
    while !types.is_empty() && all.len() < 64 {
        let kind = varint(&mut types)?;
        let length = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0]
            .get(kind)
            .copied()
            .unwrap_or_else(|| (kind - 12) / 2);
        let bytes = body.split_off(..length)?;
        all.push(match kind {
            0 => id.to_string(),
            9 => "1".into(),
            12.. => String::from_utf8_lossy(bytes).replace('\0', ""),
            _ => number(bytes, 0, length)?.to_string(),
        });
    }
    Some(all)
}

struct Database<F> {
    file: F,
    log: Option<F>,
    /// The offset in the write-ahead log of each page that has a committed version there.
    logged: BTreeMap<usize, usize>,
    page_size: usize,
    usable: usize,
    budget: usize,
}

impl<F: Read + Seek> Database<F> {
    fn index_log(&mut self) -> Option<()> {
        let Some((header, log)) = self
            .log
            .as_mut()
            .and_then(|log| Some((read_at(log, 0, LOG_HEADER_BYTES)?, log)))
        else {
            return Some(());
        };
        let mut pending = vec![];
        for offset in (LOG_HEADER_BYTES..)
            .step_by(FRAME_HEADER_BYTES + self.page_size)
            .take(MAX_FRAMES)
        {
            // A frame with another salt is left from before a checkpoint.
            let Some(frame) = read_at(log, offset, FRAME_HEADER_BYTES)
                .filter(|frame| frame[8..16] == header[16..24])
            else {
                return Some(());
            };
            pending.push((number(&frame, 0, 4)?, offset + FRAME_HEADER_BYTES));
            if number(&frame, 4, 4)? != 0 {
                self.logged.extend(pending.drain(..));
            }
        }
        None
    }

    fn page(&mut self, page: usize) -> Option<Vec<u8>> {
        self.budget = self.budget.checked_sub(self.page_size)?;
        match self.logged.get(&page) {
            Some(offset) => read_at(self.log.as_mut()?, *offset, self.usable),
            None => read_at(
                &mut self.file,
                page.checked_sub(1)?.checked_mul(self.page_size)?,
                self.usable,
            ),
        }
    }

    fn rows(&mut self, root: usize) -> Option<Vec<Vec<String>>> {
        let (mut pages, mut rows) = (vec![root], vec![]);
        while let Some(next) = pages.pop() {
            let (page, start) = (self.page(next)?, if next == 1 { HEADER_BYTES } else { 0 });
            let kind = page
                .get(start)
                .filter(|kind| [2, 5, 10, 13].contains(*kind))?;
            let (is_leaf, is_table) = (kind & 8 != 0, kind & 1 != 0);
            let pointers = start + if is_leaf { 8 } else { 12 };
            pages.extend(number(&page, start + 8, 4).filter(|_| !is_leaf));
            for index in 0..number(&page, start + 3, 2)? {
                self.budget = self.budget.checked_sub(256)?;
                let mut cell = page.get(number(&page, pointers + 2 * index, 2)?..)?;
                if !is_leaf {
                    pages.push(number(cell.split_off(..4)?, 0, 4)?);
                }
                if is_leaf || !is_table {
                    rows.push(self.row(cell, is_table)?);
                }
            }
        }
        Some(rows)
    }

    fn row(&mut self, mut cell: &[u8], is_table: bool) -> Option<Vec<String>> {
        let (size, usable) = (varint(&mut cell)?, self.usable);
        self.budget = self.budget.checked_sub(size)?;
        let id = if is_table { varint(&mut cell)? } else { 0 };
        let (least, most) = (
            (usable - 12) * 32 / 255 - 23,
            if is_table {
                usable - 35
            } else {
                (usable - 12) * 64 / 255 - 23
            },
        );
        let spilled = least + size.saturating_sub(least) % (usable - 4);
        let local = [size, spilled, least]
            .into_iter()
            .find(|local| *local <= most)?;
        let (mut record, mut next) = (cell.get(..local)?.to_vec(), number(cell, local, 4));
        while record.len() < size {
            let page = self.page(next?)?;
            record.extend_from_slice(page.get(4..)?);
            next = number(&page, 0, 4);
        }
        values(&record, id)
    }
}

/// Returns the schema, unless the file is damaged or too complex.
pub(in crate::known_good) fn read<F: Read + Seek>(mut file: F, log: Option<F>) -> Option<Schema> {
    let header = read_at(&mut file, 0, HEADER_BYTES).filter(|header| header.starts_with(MAGIC))?;
    let page_size = number(&header, 16, 2).map(|size| if size == 1 { 1 << 16 } else { size })?;
    let usable = page_size
        .checked_sub(number(&header, 20, 1)?)
        .filter(|usable| *usable >= 480)?;
    let mut database = Database {
        file,
        log,
        logged: BTreeMap::new(),
        page_size,
        usable,
        budget: MAX_BYTES,
    };
    database.index_log()?;
    let mut schema = Schema::empty();
    let version = number(&database.page(1)?, 60, 4)?;
    schema
        .add_migration(
            "user_version",
            &[("version", format!("to user_version {version}"))],
        )
        .ok()?;
    let application = number(&database.page(1)?, 68, 4)?;
    schema.add_definition("application_id", &application.to_string());
    for row in database.rows(1)? {
        let [kind, name, _, root, sql] = &row[..] else {
            return None;
        };
        if name.starts_with("sqlite_") {
            continue;
        }
        schema.add_outline(name, sql).ok()?;
        // A trigger may have the name of a table, and then replaces its outline.
        schema.add_definition(name, sql);
        if kind == "table" && MIGRATION_TABLE.matches(name) {
            let columns = sql
                .split_once('(')?
                .1
                .split(',')
                .filter_map(|column| column.split_whitespace().next());
            let columns = columns
                .map(|column| column.trim_matches(['"', '`', '[', ']', ')']))
                .chain(std::iter::repeat(""));
            for row in database.rows(root.parse().ok()?)? {
                schema
                    .add_migration(name, &Vec::from_iter(columns.clone().zip(row)))
                    .ok()?;
            }
        }
    }
    Some(schema)
}
