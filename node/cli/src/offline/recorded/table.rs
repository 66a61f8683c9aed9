//! Turns a CSV file into series. A cell is read as its author meant it, or skipped and reported.
//! The file is read twice as a stream: the [`Survey`] finds its formats, and this module its values.

use super::columns::Columns;
use super::layout::{self, Layout};
use super::records::{Input, Record, Source};
use super::series::{Cells, Series};
use super::survey::{self, Cell, Survey};
use super::zone::{Repeated, Shown, Zone, Zones};
use super::{
    MAX_FILE_BYTES, MAX_VALUES, Problem, RecordedError, SeriesMetadata, excerpt, io_error,
};
use hale_model::Timestamp;
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{Cursor, Read};
use std::path::Path;
use std::rc::Rc;

const MAX_SERIES: usize = 10_000;

/// How many rows had a value that was read, and how many had none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct RowCounts {
    pub(crate) rows_read: usize,
    pub(crate) rows_skipped: usize,
}

impl std::ops::AddAssign for RowCounts {
    fn add_assign(&mut self, other: Self) {
        self.rows_read += other.rows_read;
        self.rows_skipped += other.rows_skipped;
    }
}

impl std::fmt::Display for RowCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} read, {} skipped", self.rows_read, self.rows_skipped)
    }
}

/// How to read a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadOptions<'a> {
    pub(crate) about: &'a SeriesMetadata,
    pub(crate) zones: &'a Zones,
    /// Whether the series keep the text of their times and values, to write it again.
    pub(crate) keeps_text: bool,
}

/// The contents of a file.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) series: Vec<Series>,
    pub(crate) counts: RowCounts,
    /// What was left out or assumed.
    pub(crate) warnings: Vec<String>,
}

impl Table {
    pub(crate) fn read(path: &Path, options: ReadOptions<'_>) -> Result<Self, RecordedError> {
        let file = std::fs::File::open(path).map_err(io_error(path))?;
        let metadata = file.metadata().map_err(io_error(path))?;
        let check_size = |bytes: u64| match bytes > MAX_FILE_BYTES {
            true => Err(RecordedError::File {
                path: path.to_owned(),
                why: "it is larger than 256 MiB; split it".into(),
            }),
            false => Ok(()),
        };
        if metadata.is_file() {
            check_size(metadata.len())?;
            return Self::from_input(path, Box::new(file), options);
        }
        // A pipe cannot be read twice.
        let mut bytes = Vec::new();
        let read = file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes);
        check_size(read.map_err(io_error(path))? as u64)?;
        Self::parse(path, &bytes, options)
    }

    /// Parses a file's bytes. `path` is used only in messages.
    pub(crate) fn parse(
        path: &Path,
        bytes: &[u8],
        options: ReadOptions<'_>,
    ) -> Result<Self, RecordedError> {
        Self::from_input(path, Box::new(Cursor::new(bytes)), options)
    }

    fn from_input(
        path: &Path,
        input: Box<dyn Input + '_>,
        options: ReadOptions<'_>,
    ) -> Result<Self, RecordedError> {
        let zone = options.zones.of_times();
        let mut source = Source::new(input).map_err(|why| RecordedError::File {
            path: path.to_owned(),
            why,
        })?;
        let read = read_table(&mut source, options, zone);
        let mut table = read.map_err(|(line, why)| RecordedError::Row {
            path: path.to_owned(),
            line,
            why,
        })?;
        for warning in &mut table.warnings {
            *warning = format!("{}: {warning}", path.display());
        }
        Ok(table)
    }
}

fn read_table(
    source: &mut Source<'_>,
    options: ReadOptions<'_>,
    zone: &Zone,
) -> Result<Table, Problem> {
    let layout = layout::find(source)?;
    let records = source.records(layout.delimiter)?;
    let mut survey = Survey::read(records, &layout, options.about, zone)?;
    let mut table = Table {
        warnings: std::mem::take(&mut survey.warnings),
        ..Table::default()
    };
    table.counts.rows_skipped = survey.other_rows;
    if survey.rows == 0 {
        table.warnings.push("it has no rows".into());
        return Ok(table);
    }
    let columns = Columns::choose(&layout, &survey, options.about, &mut table.warnings)?;
    if columns.values.is_empty() {
        table.counts.rows_skipped += survey.rows;
        return Ok(table);
    }
    if survey.rows.saturating_mul(columns.values.len()) > MAX_VALUES {
        let why = "the file has more than 50 million values; export fewer columns or rows";
        return Err((survey.last_line, why.into()));
    }
    let mut reader = Reader {
        key: vec![String::new(); columns.labels.len()],
        layout: &layout,
        survey: &survey,
        zone,
        keeps_text: options.keeps_text,
        columns,
        groups: BTreeMap::new(),
        never_shown: None,
        table,
    };
    let mut records = source.records(layout.delimiter)?;
    while let Some(record) = records.read()? {
        let is_inside = (survey.first_line..=survey.last_line).contains(&record.line);
        if is_inside && !layout.is_header(record) {
            reader.add(record)?;
        }
    }
    reader.finish()
}

/// The rows that have the same labels.
#[derive(Default)]
struct Group {
    lines: Vec<u32>,
    times: Cells<Timestamp>,
    repeated: Repeated,
    columns: Vec<Cells<f64>>,
}

struct Reader<'a> {
    layout: &'a Layout,
    survey: &'a Survey,
    zone: &'a Zone,
    keeps_text: bool,
    columns: Columns,
    /// The labels of the current row.
    key: Vec<String>,
    groups: BTreeMap<Vec<String>, Group>,
    /// The number of times that the clock skipped, and the first of them.
    never_shown: Option<(usize, Cell)>,
    table: Table,
}

impl Reader<'_> {
    fn add(&mut self, record: &Record) -> Result<(), Problem> {
        let text = self.layout.time(record);
        let time = self.survey.format.parse(&text);
        let time = time.ok_or_else(|| survey::not_a_time(record.line, &text))?;
        let (at, change) = match self.zone.locate(time, &text) {
            Shown::Once(at) => (at, None),
            Shown::Twice(at, change) => (at, Some(change)),
            Shown::Never => {
                let first = || (0, (record.line, excerpt(&text)));
                self.never_shown.get_or_insert_with(first).0 += 1;
                self.table.counts.rows_skipped += 1;
                return Ok(());
            }
        };
        for (value, label) in self.key.iter_mut().zip(&self.columns.labels) {
            record.cell(label.position).clone_into(value);
        }
        let group = match self.groups.get_mut(&self.key) {
            Some(group) => group,
            None => {
                if (self.groups.len() + 1) * self.columns.values.len() > MAX_SERIES {
                    let why = format!("the file has more than {MAX_SERIES} series; split it");
                    return Err((record.line, why));
                }
                let group = self.groups.entry(self.key.clone()).or_default();
                let width = self.columns.values.len();
                group.columns.resize_with(width, Cells::default);
                group
            }
        };
        if let Some(change) = change {
            group.repeated.add(change, group.lines.len());
        }
        group.lines.push(record.line as u32);
        group.times.parsed.push(at);
        if self.keeps_text {
            // Without its zone, a local time would not identify the row.
            let is_exact = !time.is_local || self.zone.is_utc();
            let cell = record.cell(self.layout.time_column);
            group.times.written.push(if is_exact { cell } else { "" });
        }
        let mut has_value = false;
        for (column, cells) in self.columns.values.iter_mut().zip(&mut group.columns) {
            let value = column.read(record)?;
            has_value |= !value.is_nan();
            cells.parsed.push(value);
            if self.keeps_text {
                cells.written.push(record.cell(column.position));
            }
        }
        self.table.counts.rows_read += usize::from(has_value);
        self.table.counts.rows_skipped += usize::from(!has_value);
        Ok(())
    }

    fn finish(mut self) -> Result<Table, Problem> {
        let unread = self.columns.values.iter().filter_map(|c| c.warning());
        self.table.warnings.extend(unread);
        let zone = self.zone.name.clone();
        if let Some((count, (line, text))) = &self.never_shown {
            self.table.warnings.push(format!(
                "times that do not exist in {zone} are skipped ({count}), the first on line {line}: `{text}`; if the file has another zone, name it with --csv-timezone"
            ));
        }
        let (mut all, mut open_lines) = (Vec::new(), Vec::new());
        for (key, mut group) in std::mem::take(&mut self.groups) {
            let repeated = std::mem::take(&mut group.repeated);
            let open = repeated.resolve(&mut group.times.parsed);
            open_lines.extend(open.map(|row| group.lines[row]));
            self.check_duplicates(&group)?;
            let times = Rc::new(group.times);
            for (column, values) in group.columns.into_iter().enumerate() {
                all.push((column, self.series(&key, column, &times, values)));
            }
        }
        if let Some(line) = open_lines.iter().min() {
            self.table.warnings.push(format!(
                "the time on line {line} occurs twice in {zone}, and the order of the rows does not show which is meant; its first row is read as the earlier time"
            ));
        }
        all.sort_by_key(|(column, _)| *column);
        self.table.series = all.into_iter().map(|(_, series)| series).collect();
        Ok(self.table)
    }

    fn series(
        &self,
        key: &[String],
        column: usize,
        times: &Rc<Cells<Timestamp>>,
        values: Cells<f64>,
    ) -> Series {
        let (mut host, mut labels) = (None, Vec::new());
        let named = self.columns.labels.iter().zip(key);
        for (label, value) in named.filter(|(_, value)| !value.is_empty()) {
            match label.is_host && host.is_none() {
                true => host = Some(value.clone()),
                false => labels.push((label.name.clone(), value.clone())),
            }
        }
        if self.columns.values.len() > 1 {
            labels.push(("column".into(), self.columns.values[column].name.clone()));
        }
        Series {
            host,
            labels,
            times: Rc::clone(times),
            values,
        }
    }

    /// Warns if a few times of a series have 2 values. Fails if many have.
    fn check_duplicates(&mut self, group: &Group) -> Result<(), Problem> {
        let times = &group.times.parsed;
        if times.is_sorted_by(|a, b| a < b) {
            return Ok(());
        }
        let mut rows: Vec<usize> = (0..times.len()).collect();
        rows.sort_unstable_by_key(|row| (times[*row], *row));
        let hint = match self.survey.has_local_times && self.zone.is_utc() {
            true => "; if the times are local, name their zone with --timezone",
            false => "",
        };
        for column in &group.columns {
            let values = &column.parsed;
            let same_time = rows.chunk_by(|a, b| times[*a] == times[*b]);
            let conflicts = same_time.flat_map(|same| {
                let mut read = same.iter().copied().filter(|row| !values[*row].is_nan());
                let first = read.next().map(|row| values[row]);
                read.filter(move |row| Some(values[*row]) != first)
            });
            let (count, row) = conflicts.fold((0, usize::MAX), |(count, first), row| {
                (count + 1, first.min(row))
            });
            if count == 0 {
                continue;
            }
            let line = group.lines[row] as usize;
            let what = format!("{} has another value than before", times[row]);
            if count > 2 && 5 * count > times.len() {
                let why = format!(
                    "{what}; the times have lost precision, or a column that names each series is missing{hint}"
                );
                return Err((line, why));
            }
            self.table.warnings.push(format!(
                "times repeat ({count}), the first on line {line}: {what}{hint}"
            ));
        }
        Ok(())
    }
}
