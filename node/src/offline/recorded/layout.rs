//! Finds the table in a file: its encoding, delimiter, header and time column.

use super::{numbers, times};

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

/// The trimmed fields of one record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    /// The line on which it starts, from 1.
    pub(super) line: usize,
    pub(super) cells: Vec<String>,
}

impl Record {
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    /// Returns the number of fields up to the last one with text.
    pub(super) fn width(&self) -> usize {
        self.cells
            .iter()
            .rposition(|cell| !cell.is_empty())
            .map_or(0, |last| last + 1)
    }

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
    /// The records from the first row of data.
    pub(super) records: Vec<Record>,
    pub(super) time_column: usize,
    /// The column with the time of day, if the time column has only dates.
    pub(super) clock_column: Option<usize>,
}

/// Decodes UTF-8, UTF-16 or else Latin-1, and ends each line with `\n`.
pub(super) fn decode(bytes: &[u8]) -> Result<String, String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16_lossy(&units)
    };
    let text = match bytes {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, ..] => {
            return Err("it is a workbook or an archive; save the sheet as CSV".into());
        }
        [0x1f, 0x8b, ..] => return Err("it is compressed with gzip; unpack it".into()),
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, _, ..] => utf16(u16::from_be_bytes),
        _ => match str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => bytes.iter().copied().map(char::from).collect(),
        },
    };
    // A byte order mark also starts each of several concatenated files. DOS ends a file with ^Z.
    let text = text.replace(['\u{feff}', '\x1a'], "");
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Returns the records, without blank lines and comments.
fn records(text: &str, delimiter: u8) -> impl Iterator<Item = Record> {
    let mut builder = csv::ReaderBuilder::new();
    let reader = builder
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true);
    // A flexible reader of valid UTF-8 has no errors.
    let all = reader.from_reader(text.as_bytes()).into_records().flatten();
    let all = all.map(move |record| {
        let (line, byte) = record
            .position()
            .map_or((0, 0), |at| (at.line(), at.byte()));
        // A record's position precedes the empty lines before it.
        let blank = text
            .bytes()
            .skip(byte as usize)
            .take_while(|b| *b == b'\n')
            .count();
        // The reader keeps the quotes of a field that follows a space.
        let cells = record
            .iter()
            .map(|cell| cell.trim().trim_matches(['"', '\'']).trim());
        Record {
            line: line as usize + blank,
            cells: cells.map(str::to_owned).collect(),
        }
    });
    all.filter(|r| r.width() > 0 && !(r.cell(0).starts_with('#') && r.width() == 1))
}

fn delimiter(text: &str) -> u8 {
    let first = text.lines().next().unwrap_or_default().trim_matches('"');
    if let Some([declared, ..]) = first.strip_prefix("sep=").map(str::as_bytes)
        && declared.is_ascii()
    {
        return *declared;
    }
    let score = |delimiter: &u8| {
        let start: Vec<_> = records(text, *delimiter).take(MAX_TITLE_RECORDS).collect();
        let is_split = |r: &&Record| r.cells.len() > 1 && times::is_time(r.cell(0));
        (
            start.iter().filter(|r| r.is_data()).count(),
            start.iter().filter(is_split).count(),
        )
    };
    DELIMITERS
        .into_iter()
        .rev()
        .max_by_key(score)
        .unwrap_or(b',')
}

/// Finds the table. Fails with a line and a cause if no record has a time and a value.
pub(super) fn find(text: &str) -> Result<Layout, (usize, String)> {
    let delimiter = delimiter(text);
    let mut records: Vec<_> = records(text, delimiter).collect();
    let first = records.iter().position(Record::is_data);
    let titles = &records[..first.unwrap_or(records.len()).min(MAX_TITLE_RECORDS)];
    // Among titles such as `Date,2026-03-01`, only the header has no time of its own.
    let is_header = |r: &Record| r.width() > 1 && !r.cells.iter().any(|cell| times::is_date(cell));
    let is_header = |r: &Record| is_header(r) && !times::is_epoch(r.cell(0));
    let named = titles
        .iter()
        .rposition(|r| is_header(r) && r.time_heading().is_some());
    let header = named.or_else(|| titles.iter().rposition(is_header));
    let Some(sample) = first
        .or(header.map(|at| at + 1))
        .and_then(|at| records.get(at))
    else {
        return match records.get(1) {
            Some(record) => Err((record.line, not_a_row(record))),
            None => Ok(Layout {
                delimiter,
                header: None,
                records: Vec::new(),
                time_column: 0,
                clock_column: None,
            }),
        };
    };
    let column = |is: fn(&str) -> bool| sample.cells.iter().position(|cell| is(cell));
    let headed = header.and_then(|at| records[at].time_heading());
    let time_column = (headed.filter(|at| times::is_time(sample.cell(*at))))
        .or_else(|| column(times::is_date))
        .or_else(|| column(times::is_recent_epoch))
        .unwrap_or(0);
    let clock_column = column(times::is_clock).filter(|_| !sample.cell(time_column).contains(':'));
    let is_row = |r: &Record| r.cell(time_column).contains(|c: char| c.is_ascii_digit());
    let start = match header {
        // A row of units can follow the header.
        Some(at) if first.is_some() => at + 1 + usize::from(!is_row(&records[at + 1])),
        Some(at) => at + 1,
        None => records
            .iter()
            .position(|r| times::is_time(r.cell(time_column)))
            .unwrap_or(0),
    };
    Ok(Layout {
        delimiter,
        header: header.map(|at| records[at].clone()),
        records: records.split_off(start),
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
