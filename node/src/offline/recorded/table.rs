//! Turns a CSV file into series. A cell is read as its author meant it, or skipped and reported;
//! a file that can be read in 2 ways is refused.

use super::layout::{self, Layout, Record};
use super::numbers::{self, Mark, Number};
use super::times::{self, Order};
use super::{RecordedError, SeriesMetadata, io_error};
use hale_model::Timestamp;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

const MAX_FILE_BYTES: u64 = 256 << 20;
const MAX_COLUMNS: usize = 2_000;
const MAX_SERIES: usize = 10_000;
const VALUE_HEADINGS: [&str; 2] = ["value", "_value"];
const HOST_HEADINGS: [&str; 5] = ["host", "hostname", "instance", "server", "node"];
const INDEX_HEADINGS: [&str; 8] = ["", "#", "id", "index", "no", "nr", "row", "table"];

/// A line and what is wrong with it.
type Problem = (usize, String);

/// One value of a series.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    /// The time as the file has it, or in RFC 3339 if it has no standard form there.
    pub(crate) when: String,
    /// The value as the file has it, or else as a plain number. Empty if it is skipped.
    pub(crate) value: String,
    pub(crate) at: Timestamp,
    /// NaN if the value is skipped, as for a failed sensor reading.
    pub(crate) number: f64,
}

/// The values of one column, in the rows that have the same labels.
#[derive(Debug, Clone, Default)]
pub(crate) struct Series {
    pub(crate) host: Option<String>,
    /// The labels that distinguish it from the file's other series, apart from the host.
    pub(crate) labels: Vec<(String, String)>,
    pub(crate) rows: Vec<Row>,
}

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

/// The contents of a file.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) series: Vec<Series>,
    pub(crate) counts: RowCounts,
    /// What was left out or assumed.
    pub(crate) warnings: Vec<String>,
}

impl Table {
    pub(crate) fn read(path: &Path, about: &SeriesMetadata) -> Result<Self, RecordedError> {
        let mut bytes = Vec::new();
        let file = std::fs::File::open(path).map_err(io_error(path))?;
        if file
            .metadata()
            .is_ok_and(|meta| meta.len() > MAX_FILE_BYTES)
        {
            let (path, why) = (
                path.to_owned(),
                "it is larger than 256 MiB; split it".into(),
            );
            return Err(RecordedError::File { path, why });
        }
        file.take(MAX_FILE_BYTES)
            .read_to_end(&mut bytes)
            .map_err(io_error(path))?;
        Self::parse(path, &bytes, about)
    }

    /// Parses a file's bytes. `path` is used only in messages.
    pub(crate) fn parse(
        path: &Path,
        bytes: &[u8],
        about: &SeriesMetadata,
    ) -> Result<Self, RecordedError> {
        let text = layout::decode(bytes).map_err(|why| RecordedError::File {
            path: path.to_owned(),
            why,
        })?;
        let table = Table::default();
        let parsed = layout::find(&text).and_then(|layout| {
            Reader {
                layout,
                about,
                table,
            }
            .table()
        });
        let mut table = parsed.map_err(|(line, why)| RecordedError::Row {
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

struct Reader<'a> {
    layout: Layout,
    about: &'a SeriesMetadata,
    table: Table,
}

impl Reader<'_> {
    fn table(mut self) -> Result<Table, Problem> {
        self.remove_other_rows();
        if self.layout.records.is_empty() {
            self.table.warnings.push("it has no rows".into());
            return Ok(self.table);
        }
        let width = self.check_width()?;
        let times = self.times()?;
        let (columns, labels) = self.choose_columns(width, &times)?;
        let mut has_value = vec![false; times.len()];
        for &column in &columns {
            let values = self.values(column)?;
            for (has, value) in has_value.iter_mut().zip(&values) {
                *has |= !value.is_nan();
            }
            self.add_series(column, columns.len() > 1, &labels, &times, &values)?;
        }
        let counts = &mut self.table.counts;
        counts.rows_read = has_value.iter().filter(|has| **has).count();
        counts.rows_skipped += has_value.len() - counts.rows_read;
        Ok(self.table)
    }

    fn heading(&self, column: usize) -> &str {
        self.layout
            .header
            .as_ref()
            .map_or("", |header| header.cell(column))
    }

    fn name(&self, column: usize) -> String {
        match self.heading(column) {
            "" => format!("column {}", column + 1),
            heading => excerpt(heading),
        }
    }

    fn is_headed(&self, column: usize, headings: &[&str]) -> bool {
        headings
            .iter()
            .any(|name| name.eq_ignore_ascii_case(self.heading(column)))
    }

    fn cells(&self, column: usize) -> impl Iterator<Item = &str> + Clone {
        self.layout
            .records
            .iter()
            .map(move |record| record.cell(column))
    }

    /// Removes repeated headers, and the totals and notes below the table.
    fn remove_other_rows(&mut self) {
        let Layout {
            header,
            records,
            time_column,
            ..
        } = &mut self.layout;
        let count = records.len();
        records.retain(|record| header.as_ref().is_none_or(|h| h.cells != record.cells));
        // A broken time starts with a digit. It is an error, and so is a table without any time.
        let is_row = |r: &Record| {
            let cell = r.cell(*time_column);
            times::is_time(cell) || cell.starts_with(|c: char| c.is_ascii_digit()) && r.width() > 1
        };
        let end = records
            .iter()
            .rposition(is_row)
            .map_or(records.len(), |last| last + 1);
        if let Some(Record { line, .. }) = records.get(end) {
            self.table.warnings.push(format!(
                "the rows from line {line} have no time and are skipped"
            ));
        }
        records.truncate(end);
        self.table.counts.rows_skipped = count - end;
    }

    /// Returns the number of columns. A longer row has a delimiter in an unquoted field.
    fn check_width(&self) -> Result<usize, Problem> {
        let records = &self.layout.records;
        let first = self.layout.header.as_ref().or(records.first());
        let (line, width) = first.map_or((0, 0), |record| (record.line, record.cells.len()));
        if width > MAX_COLUMNS {
            return Err((line, format!("it has more than {MAX_COLUMNS} columns")));
        }
        match records
            .iter()
            .find(|r| r.width() > width || r.cells.iter().any(|c| c.matches('\n').count() > 1))
        {
            Some(record) if record.width() <= width => {
                Err((record.line, "a quote is not closed".into()))
            }
            Some(record) => Err((
                record.line,
                format!(
                    "it has {} fields, but line {line} has {width}; quote a number that contains `{}`",
                    record.width(),
                    char::from(self.layout.delimiter)
                ),
            )),
            None => Ok(width),
        }
    }

    fn times(&mut self) -> Result<Vec<Timestamp>, Problem> {
        let (layout, records) = (&self.layout, &self.layout.records);
        let text = |record: &Record| match layout.clock_column {
            Some(clock) => format!("{} {}", record.cell(layout.time_column), record.cell(clock)),
            None => record.cell(layout.time_column).to_owned(),
        };
        let serials: Option<Vec<_>> = records.iter().map(|r| times::serial(&text(r))).collect();
        if let Some(serials) =
            serials.filter(|_| records.iter().any(|r| text(r).contains(['.', ','])))
        {
            self.table
                .warnings
                .push("the times are read as a spreadsheet's days since 1899".into());
            return Ok(serials);
        }
        let all = |order| -> Result<Vec<_>, &Record> {
            records
                .iter()
                .map(|r| times::parse(&text(r), order).ok_or(r))
                .collect()
        };
        let orders = self
            .about
            .date_order
            .map_or([Order::Dmy, Order::Mdy], |order| [order; 2]);
        let times = match orders.map(all) {
            [Ok(a), Ok(b)] => match a.iter().zip(&b).zip(records).find(|((a, b), _)| a != b) {
                Some((_, record)) => {
                    return Err((
                        record.line,
                        format!(
                            "`{}` can start with the day or the month; set \"date_order\" to \"dmy\" or \"mdy\" in series.json",
                            excerpt(&text(record))
                        ),
                    ));
                }
                None => a,
            },
            [Ok(times), _] | [_, Ok(times)] => times,
            [Err(a), Err(b)] => {
                let record = if a.line > b.line { a } else { b };
                return Err((
                    record.line,
                    format!(
                        "`{}` is not a time; expected a date and time in UTC or with an offset, or a Unix time",
                        excerpt(&text(record))
                    ),
                ));
            }
        };
        if let Some(early) = records
            .iter()
            .zip(&times)
            .find(|(r, _)| times::is_epoch(&text(r)))
            .filter(|(_, at)| at.as_millis() < 100_000_000_000)
        {
            let warning = format!(
                "`{}` is read as seconds since 1970",
                excerpt(&text(early.0))
            );
            self.table.warnings.push(warning);
        }
        Ok(times)
    }

    /// Returns the columns with values, and those with labels.
    fn choose_columns(
        &mut self,
        width: usize,
        times: &[Timestamp],
    ) -> Result<(Vec<usize>, Vec<usize>), Problem> {
        let is_time =
            |c: &usize| *c == self.layout.time_column || Some(*c) == self.layout.clock_column;
        let present = |column| self.cells(column).filter(|cell| !numbers::is_missing(cell));
        let others: Vec<_> = (0..width)
            .filter(|c| !is_time(c) && present(*c).next().is_some())
            .collect();
        let is_numeric = |c: &usize| {
            2 * present(*c).filter(|cell| numbers::is_number(cell)).count() > present(*c).count()
        };
        let is_index = |c: &usize| {
            let is_count = self.cells(*c).all(|cell| cell.parse::<u32>().is_ok());
            is_count && self.layout.header.is_some() && self.is_headed(*c, &INDEX_HEADINGS)
        };
        let line = self.layout.records[0].line;
        let wanted = self
            .about
            .column
            .as_deref()
            .map_or(VALUE_HEADINGS.to_vec(), |name| vec![name]);
        let named = (0..width).find(|c| self.is_headed(*c, &wanted));
        if let (None, Some(name)) = (named, &self.about.column) {
            return Err((
                line,
                format!("no column has the heading `{name}` of series.json"),
            ));
        }
        let is_value = |c: &usize| {
            is_numeric(c)
                && !self.is_headed(*c, &HOST_HEADINGS)
                && (!is_index(c) || others.len() == 1)
        };
        let values: Vec<_> = match named {
            Some(column) => Some(column)
                .filter(|c| others.contains(c) && is_numeric(c))
                .into_iter()
                .collect(),
            None => others.iter().copied().filter(is_value).collect(),
        };
        let text = named
            .or(others.last().copied())
            .filter(|_| values.is_empty());
        let is_text = |cell: &str| !numbers::is_missing(cell) && !numbers::is_number(cell);
        if let Some(column) = text
            && let Some(record) = self.layout.records.iter().find(|r| is_text(r.cell(column)))
        {
            let why = format!(
                "no column has numbers; found `{}`",
                excerpt(record.cell(column))
            );
            return Err((record.line, why));
        }
        // Text distinguishes series only where times repeat. Otherwise it is a remark.
        let repeats = 10 * times.iter().collect::<BTreeSet<_>>().len() < 9 * times.len();
        let is_label = |c: &usize| {
            let is_name = !is_numeric(c) && !self.cells(*c).take(1).any(times::is_date);
            self.is_headed(*c, &HOST_HEADINGS) || repeats && is_name
        };
        let rest = others.iter().copied().filter(|c| !values.contains(c));
        let (labels, unused): (Vec<_>, Vec<_>) = rest.partition(is_label);
        let unused: Vec<_> = unused
            .iter()
            .filter(|c| !is_index(c))
            .map(|c| self.name(*c))
            .collect();
        if values.is_empty() {
            self.table.warnings.push("it has no values".into());
        } else if !unused.is_empty() && self.about.column.is_none() {
            self.table
                .warnings
                .push(format!("these columns are not read: {}", unused.join(", ")));
        }
        Ok((values, labels))
    }

    /// Returns a column's decimal mark: the one that its numbers or the delimiter prove.
    fn mark(&self, column: usize) -> Result<Mark, Problem> {
        let numbers = || {
            self.layout
                .records
                .iter()
                .filter_map(|r| Some((r, Number::parse(r.cell(column))?)))
        };
        let proven = numbers().find_map(|(_, number)| number.mark());
        if let Some(mark) = self.about.decimal.or(proven) {
            return Ok(mark);
        }
        let has_two_readings =
            |(_, n): &(_, Number<'_>)| n.value(Mark::Point) != n.value(Mark::Comma);
        let Some((record, _)) = numbers().find(has_two_readings) else {
            return Ok(Mark::Point);
        };
        let cell = record.cell(column);
        match (self.layout.delimiter, cell.contains('.')) {
            (b',', true) => Ok(Mark::Point),
            (b';', false) => Ok(Mark::Comma),
            _ => Err((
                record.line,
                format!(
                    "the mark in `{}` can separate decimals or thousands; set \"decimal\" to \".\" or \",\" in series.json",
                    excerpt(cell)
                ),
            )),
        }
    }

    /// Returns a column's values. Those with different units are converted to the base unit.
    fn values(&mut self, column: usize) -> Result<Vec<f64>, Problem> {
        let mark = self.mark(column)?;
        let parsed: Vec<_> = self.cells(column).map(Number::parse).collect();
        let is_zero = |number: &Number<'_>| number.value(mark).is_none_or(|value| value == 0.0);
        let mut units = parsed
            .iter()
            .flatten()
            .filter(|n| !is_zero(n))
            .map(|n| n.unit);
        let first = units.next().unwrap_or_default();
        let is_mixed = units.any(|unit| unit != first);
        let (mut values, mut unread) = (Vec::new(), Vec::new());
        for (record, number) in self.layout.records.iter().zip(&parsed) {
            let cell = record.cell(column);
            let Some((number, value)) = number.and_then(|n| Some((n, n.value(mark)?))) else {
                if numbers::is_number(cell) {
                    let why = format!(
                        "`{}` has another decimal mark than the rest of its column",
                        excerpt(cell)
                    );
                    return Err((record.line, why));
                }
                unread.extend(Some(record).filter(|_| !numbers::is_missing(cell)));
                values.push(f64::NAN);
                continue;
            };
            let (base, factor) = numbers::scale(number.unit);
            if value != 0.0 && base != numbers::scale(first).0 {
                let why = format!(
                    "`{}` has another unit than the first value of its column",
                    excerpt(cell)
                );
                return Err((record.line, why));
            }
            values.push(if is_mixed { value * factor } else { value });
        }
        let warning = unread.first().map(|record| {
            format!(
                "values that are not numbers are skipped ({}), the first on line {}: `{}`",
                unread.len(),
                record.line,
                excerpt(record.cell(column))
            )
        });
        self.table.warnings.extend(warning);
        Ok(values)
    }

    fn add_series(
        &mut self,
        column: usize,
        is_one_of_many: bool,
        labels: &[usize],
        times: &[Timestamp],
        values: &[f64],
    ) -> Result<(), Problem> {
        let mut groups: BTreeMap<Vec<&str>, Vec<(usize, Row)>> = BTreeMap::new();
        for ((record, at), number) in self.layout.records.iter().zip(times).zip(values) {
            let key = labels.iter().map(|label| record.cell(*label)).collect();
            let row = row(
                record.cell(self.layout.time_column),
                *at,
                record.cell(column),
                *number,
            );
            groups.entry(key).or_default().push((record.line, row));
        }
        if self.table.series.len() + groups.len() > MAX_SERIES {
            return Err((
                self.layout.records[0].line,
                format!("the file has more than {MAX_SERIES} series"),
            ));
        }
        for (key, rows) in groups {
            let mut series = Series::default();
            for (label, value) in labels
                .iter()
                .zip(key)
                .filter(|(_, value)| !value.is_empty())
            {
                match series.host.is_none() && self.is_headed(*label, &HOST_HEADINGS) {
                    true => series.host = Some(value.to_owned()),
                    false => series
                        .labels
                        .push((label_name(&self.name(*label)), value.to_owned())),
                }
            }
            if is_one_of_many {
                // Headings can repeat, or differ only beyond the excerpt.
                let is_unique = (0..column).all(|other| self.name(other) != self.name(column));
                let name = if is_unique {
                    self.name(column)
                } else {
                    format!("column {}", column + 1)
                };
                series.labels.push(("column".into(), name));
            }
            self.table.warnings.extend(check_duplicates(&rows)?);
            series.rows = rows.into_iter().map(|(_, row)| row).collect();
            self.table.series.push(series);
        }
        Ok(())
    }
}

fn row(when: &str, at: Timestamp, value: &str, number: f64) -> Row {
    let is_iso = when.as_bytes().get(4) == Some(&b'-') && when.contains(':') && !when.contains(',');
    let is_seconds = when.parse().ok().and_then(super::from_epoch_seconds) == Some(at);
    Row {
        when: if is_iso || is_seconds {
            when.to_owned()
        } else {
            at.to_string()
        },
        value: match value.parse::<f64>() {
            Ok(plain) if plain == number || plain.is_nan() => value.to_owned(),
            _ if number.is_nan() => String::new(),
            _ => number.to_string(),
        },
        at,
        number,
    }
}

/// Returns a warning if a few times have 2 values, as when clocks go back. Fails if many have.
fn check_duplicates(rows: &[(usize, Row)]) -> Result<Option<String>, Problem> {
    let mut seen = BTreeMap::new();
    let read = rows.iter().filter(|(_, row)| !row.number.is_nan());
    let conflicts: Vec<_> = read
        .filter(|(_, row)| *seen.entry(row.at).or_insert(row.number) != row.number)
        .collect();
    let Some((line, row)) = conflicts.first() else {
        return Ok(None);
    };
    let what = format!("{} has another value than before", row.when);
    match conflicts.len() > 2 && 5 * conflicts.len() > rows.len() {
        true => Err((
            *line,
            format!(
                "{what}; the times have lost precision, or a column that names each series is missing"
            ),
        )),
        false => Ok(Some(format!(
            "times repeat ({}), the first on line {line}: {what}",
            conflicts.len()
        ))),
    }
}

fn label_name(heading: &str) -> String {
    heading.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}

fn excerpt(cell: &str) -> String {
    cell.chars().filter(|c| !c.is_control()).take(80).collect()
}
