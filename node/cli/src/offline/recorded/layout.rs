//! Finds the table in a file: its delimiter, header and time column.

use super::records::{Record, Source};
use super::{Problem, numbers, times};
use std::borrow::Cow;

/// In the order of preference. A comma comes last, because it is also a decimal mark.
const DELIMITERS: [u8; 4] = *b";\t|,";
/// The table must start within this many records.
const MAX_TITLE_RECORDS: usize = 200;
const TIME_HEADINGS: [&str; 12] = [
    "time",
    "timestamp",
    "datetime",
    "date",
    "ts",
    "epoch",
    "unixtime",
    "zeit",
    "datum",
    "fecha",
    "heure",
    "ds",
];

impl Record {
    /// Returns whether it has a time and a number.
    fn is_data(&self) -> bool {
        let count = |is: fn(&str) -> bool| self.cells.iter().filter(|cell| is(cell)).count();
        let numbers = count(numbers::is_number);
        let has_time = count(times::is_date) > 0 || numbers > 1 && count(times::is_epoch) > 0;
        has_time && numbers > 0 && self.time_heading().is_none()
    }

    fn time_heading(&self) -> Option<usize> {
        // `Time (UTC)`, `@timestamp` and `time_ms` are headings of a time, and `time to reply` is not.
        let is_heading = |cell: &String| {
            let words = cell
                .split(['(', '['])
                .next()
                .unwrap_or_default()
                .to_lowercase();
            let mut words = words
                .split(|c: char| !c.is_alphabetic())
                .filter(|w| !w.is_empty());
            let is_unit = |word| ["utc", "ms", "s", "ns", "time", "stamp"].contains(&word);
            words
                .next()
                .is_some_and(|word| TIME_HEADINGS.contains(&word))
                && words.all(is_unit)
        };
        self.cells.iter().position(is_heading)
    }
}

/// A file's table.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) delimiter: u8,
    pub(super) header: Option<Record>,
    /// The line of the first row of data.
    pub(super) first_line: usize,
    pub(super) time_column: usize,
    /// The column with the time of day, if the time column has only dates.
    clock_column: Option<usize>,
}

impl Layout {
    pub(super) fn is_time_column(&self, column: usize) -> bool {
        column == self.time_column || Some(column) == self.clock_column
    }

    /// Returns whether a record repeats the header.
    pub(super) fn is_header(&self, record: &Record) -> bool {
        let header = self.header.as_ref();
        header.is_some_and(|header| header.cells == record.cells)
    }

    /// Returns whether a record has a time. A broken time starts with a digit, unlike a total.
    pub(super) fn is_row(&self, record: &Record) -> bool {
        let cell = record.cell(self.time_column);
        cell.starts_with(|c: char| c.is_ascii_digit()) && record.width() > 1 || times::is_time(cell)
    }

    /// Returns the text of a row's time.
    pub(super) fn time<'a>(&self, record: &'a Record) -> Cow<'a, str> {
        let cell = record.cell(self.time_column);
        match self.clock_column {
            Some(clock) => format!("{cell} {}", record.cell(clock)).into(),
            None => cell.into(),
        }
    }
}

fn delimiter(source: &mut Source<'_>) -> Result<u8, Problem> {
    let first = source.first_line()?;
    let declared = first.trim_matches('"').strip_prefix("sep=");
    if let Some([declared, ..]) = declared.map(str::as_bytes)
        && declared.is_ascii()
    {
        return Ok(*declared);
    }
    let mut best = (DELIMITERS[0], (0, 0));
    for delimiter in DELIMITERS {
        let (mut records, mut score) = (source.records(delimiter)?, (0, 0));
        for _ in 0..MAX_TITLE_RECORDS {
            // With the wrong delimiter, a quote can stay open.
            let Ok(Some(record)) = records.read() else {
                break;
            };
            score.0 += usize::from(record.is_data());
            score.1 += usize::from(record.cells.len() > 1 && times::is_time(record.cell(0)));
        }
        if score > best.1 {
            best = (delimiter, score);
        }
    }
    Ok(best.0)
}

/// Returns the records before the first one with a time and a value, up to a limit, and that one.
fn start(source: &mut Source<'_>, delimiter: u8) -> Result<(Vec<Record>, Option<Record>), Problem> {
    let (mut records, mut titles) = (source.records(delimiter)?, Vec::new());
    while let Some(record) = records.read()? {
        if record.is_data() {
            return Ok((titles, Some(record.clone())));
        }
        if titles.len() < MAX_TITLE_RECORDS {
            titles.push(record.clone());
        }
    }
    Ok((titles, None))
}

/// Finds the table. Fails with a line and a cause if no record has a time and a value.
pub(super) fn find(source: &mut Source<'_>) -> Result<Layout, Problem> {
    let delimiter = delimiter(source)?;
    let (titles, first) = start(source, delimiter)?;
    // Among titles such as `Date,2026-03-01`, only the header has no time of its own.
    let is_header = |r: &Record| r.width() > 1 && !r.cells.iter().any(|cell| times::is_date(cell));
    let is_header = |r: &Record| is_header(r) && !times::is_epoch(r.cell(0));
    let named = titles
        .iter()
        .rposition(|r| is_header(r) && r.time_heading().is_some());
    let header = named.or_else(|| titles.iter().rposition(is_header));
    let below_header = header.and_then(|at| titles.get(at + 1));
    let Some(sample) = first.as_ref().or(below_header) else {
        return match titles.get(1) {
            Some(record) => Err((record.line, not_a_row(record))),
            None => Ok(Layout {
                delimiter,
                header: None,
                first_line: usize::MAX,
                time_column: 0,
                clock_column: None,
            }),
        };
    };
    let header = header.map(|at| titles[at].clone());
    let column = |is: fn(&str) -> bool| sample.cells.iter().position(|cell| is(cell));
    let headed = header.as_ref().and_then(Record::time_heading);
    let time_column = (headed.filter(|at| times::is_time(sample.cell(*at))))
        .or_else(|| column(times::is_date))
        .or_else(|| column(times::is_recent_epoch))
        .unwrap_or(0);
    let clock_column = column(times::is_clock).filter(|_| !sample.cell(time_column).contains(':'));
    let has_digit = |r: &Record| r.cell(time_column).contains(|c: char| c.is_ascii_digit());
    let first_line = match (&header, below_header) {
        // A row of units can follow the header.
        (_, Some(units)) if first.is_some() && !has_digit(units) => units.line + 1,
        (Some(header), _) => header.line + 1,
        (None, _) => {
            let mut rows = titles.iter().chain(&first);
            let row = rows.find(|r| times::is_time(r.cell(time_column)));
            row.map_or(0, |r| r.line)
        }
    };
    Ok(Layout {
        delimiter,
        header,
        first_line,
        time_column,
        clock_column,
    })
}

fn not_a_row(record: &Record) -> String {
    let text: String = record.cells.join(",").chars().take(80).collect();
    format!(
        "expected a time and a value, separated by a comma, semicolon or tab, but found `{text}`"
    )
}
