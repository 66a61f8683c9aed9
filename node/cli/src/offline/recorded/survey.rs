//! The first pass over a table. It checks the rows, and finds how the times and numbers are
//! written. A file that can be read in 2 ways is refused.

use super::layout::Layout;
use super::numbers::{self, Mark, Number};
use super::records::{MAX_COLUMNS, Record, Records};
use super::times::{self, Format, Order, Time};
use super::zone::{Shown, Zone};
use super::{Problem, SeriesMetadata, excerpt};
use hale_model::Timestamp;

/// An earlier Unix time, before March 1973, is probably another kind of number.
const RECENT_MS: i64 = 100_000_000_000;

/// A line and an excerpt of one of its cells.
pub(super) type Cell = (usize, String);

/// What the rows of a table have in common.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) rows: usize,
    pub(super) first_line: usize,
    pub(super) last_line: usize,
    /// The number of repeated headers, and of totals and notes below the table.
    pub(super) other_rows: usize,
    pub(super) columns: Vec<Column>,
    pub(super) format: Format,
    pub(super) has_local_times: bool,
    /// Whether more than a tenth of the rows have the time of another row.
    pub(super) times_repeat: bool,
    pub(super) warnings: Vec<String>,
}

impl Survey {
    pub(super) fn read(
        mut records: Records<'_>,
        layout: &Layout,
        about: &SeriesMetadata,
        zone: &Zone,
    ) -> Result<Self, Problem> {
        let (mut survey, mut times) = (Self::default(), Times::new(about, zone));
        // The first record without a time. It ends the table, unless a row follows.
        let mut end: Option<Record> = None;
        while let Some(record) = records.read()? {
            if record.line < layout.first_line {
                continue;
            }
            if layout.is_header(record) {
                survey.other_rows += 1;
            } else if layout.is_row(record) {
                if let Some(broken) = end.take() {
                    survey.add(&broken, layout, &mut times)?;
                }
                survey.add(record, layout, &mut times)?;
            } else {
                survey.other_rows += 1;
                end.get_or_insert_with(|| record.clone());
            }
        }
        match end {
            Some(broken) if survey.rows == 0 => survey.add(&broken, layout, &mut times)?,
            Some(Record { line, .. }) => survey.warnings.push(format!(
                "the rows from line {line} have no time and are skipped"
            )),
            None => {}
        }
        times.conclude(&mut survey)?;
        Ok(survey)
    }

    fn add(
        &mut self,
        record: &Record,
        layout: &Layout,
        times: &mut Times<'_>,
    ) -> Result<(), Problem> {
        if self.rows == 0 {
            self.first_line = record.line;
            let width = layout.header.as_ref().unwrap_or(record).cells.len();
            self.columns.resize_with(width, Column::default);
            for (column, cell) in self.columns.iter_mut().zip(&record.cells) {
                column.starts_with_date = times::is_date(cell);
            }
        }
        self.check_width(record, layout)?;
        times.add(record.line, &layout.time(record))?;
        for (n, (column, cell)) in self.columns.iter_mut().zip(&record.cells).enumerate() {
            if !layout.is_time_column(n) {
                column.add(record.line, cell);
            }
        }
        self.rows += 1;
        self.last_line = record.line;
        Ok(())
    }

    /// Fails if a row is longer than the first, because an unquoted field has a delimiter.
    fn check_width(&self, record: &Record, layout: &Layout) -> Result<(), Problem> {
        let line = layout.header.as_ref().map_or(self.first_line, |h| h.line);
        let width = self.columns.len();
        let too_wide = |line| (line, format!("it has more than {MAX_COLUMNS} columns"));
        if width > MAX_COLUMNS {
            return Err(too_wide(line));
        }
        if record.cells.len() > MAX_COLUMNS {
            return Err(too_wide(record.line));
        }
        if record.width() > width {
            let why = format!(
                "it has {} fields, but line {line} has {width}; quote a number that contains `{}`",
                record.width(),
                char::from(layout.delimiter)
            );
            return Err((record.line, why));
        }
        match record.cells.iter().any(|c| c.matches('\n').count() > 1) {
            true => Err((record.line, "a quote is not closed".into())),
            false => Ok(()),
        }
    }
}

/// What the cells of one column have in common.
#[derive(Debug, Default)]
pub(super) struct Column {
    /// The number of cells that are not missing.
    pub(super) present: usize,
    numbers: usize,
    /// The number of cells with a small whole number.
    pub(super) counts: usize,
    pub(super) starts_with_date: bool,
    pub(super) first_text: Option<Cell>,
    /// The unit of the first value other than 0.
    pub(super) unit: Option<String>,
    pub(super) has_mixed_units: bool,
    proven_mark: Option<Mark>,
    /// The first number whose value depends on the decimal mark.
    first_ambiguous: Option<Cell>,
}

impl Column {
    fn add(&mut self, line: usize, cell: &str) {
        if numbers::is_missing(cell) {
            return;
        }
        self.present += 1;
        self.counts += usize::from(cell.parse::<u32>().is_ok());
        let read = |number: &Number<'_>| {
            let with_comma = || number.value(Mark::Comma);
            number.value(Mark::Point).or_else(with_comma)
        };
        let Some((value, number)) = Number::parse(cell).and_then(|n| Some((read(&n)?, n))) else {
            self.first_text.get_or_insert_with(|| (line, excerpt(cell)));
            return;
        };
        self.numbers += 1;
        if value != 0.0 {
            let first = self.unit.get_or_insert_with(|| number.unit.to_owned());
            self.has_mixed_units |= first.as_str() != number.unit;
        }
        if self.proven_mark.is_none() {
            match (number.value(Mark::Point), number.value(Mark::Comma)) {
                (Some(_), None) => self.proven_mark = Some(Mark::Point),
                (None, Some(_)) => self.proven_mark = Some(Mark::Comma),
                (point, comma) if point != comma && self.first_ambiguous.is_none() => {
                    self.first_ambiguous = Some((line, excerpt(cell)));
                }
                _ => {}
            }
        }
    }

    pub(super) fn is_numeric(&self) -> bool {
        2 * self.numbers > self.present
    }

    /// Returns the decimal mark that the numbers or the delimiter prove.
    pub(super) fn mark(&self, delimiter: u8) -> Result<Mark, Problem> {
        let (None, Some((line, cell))) = (self.proven_mark, &self.first_ambiguous) else {
            return Ok(self.proven_mark.unwrap_or(Mark::Point));
        };
        match (delimiter, cell.contains('.')) {
            (b',', true) => Ok(Mark::Point),
            (b';', false) => Ok(Mark::Comma),
            _ => Err((
                *line,
                format!(
                    "the mark in `{cell}` can separate decimals or thousands; set \"decimal\" to \".\" or \",\" in series.json"
                ),
            )),
        }
    }
}

/// What the times so far have in common.
struct Times<'a> {
    zone: &'a Zone,
    /// The orders of day and month in which all of them are valid.
    orders: Vec<Order>,
    are_serials: bool,
    has_fraction: bool,
    has_local: bool,
    /// The first time that depends on the order.
    first_ambiguous: Option<Cell>,
    first_early: Option<String>,
    /// The times that the clock showed once, and the others.
    once: Vec<Timestamp>,
    others: Vec<Timestamp>,
}

impl<'a> Times<'a> {
    fn new(about: &SeriesMetadata, zone: &'a Zone) -> Self {
        let both = || vec![Order::Dmy, Order::Mdy];
        Self {
            zone,
            orders: about.date_order.map_or_else(both, |order| vec![order]),
            are_serials: true,
            has_fraction: false,
            has_local: false,
            first_ambiguous: None,
            first_early: None,
            once: Vec::new(),
            others: Vec::new(),
        }
    }

    fn add(&mut self, line: usize, text: &str) -> Result<(), Problem> {
        let mut time = self.parse(line, text)?;
        let is_early = !time.is_local && time.at.as_millis() < RECENT_MS;
        if is_early && self.first_early.is_none() && times::is_epoch(text) {
            self.first_early = Some(excerpt(text));
        }
        self.has_local |= time.is_local;
        if self.are_serials {
            let serial = Format::Serial.parse(text);
            self.are_serials = serial.is_some();
            self.has_fraction |= text.contains(['.', ',']);
            time = serial.unwrap_or(time);
        }
        match self.zone.locate(time, text) {
            Shown::Once(at) => self.once.push(at),
            _ => self.others.push(time.at),
        }
        Ok(())
    }

    /// Parses a time, and rules out the order in which it is invalid.
    fn parse(&mut self, line: usize, text: &str) -> Result<Time, Problem> {
        let read = |order: &Order| Format::Text(*order).parse(text);
        let first = self.orders.first().and_then(read);
        let second = match self.orders.get(1) {
            Some(order) if times::may_depend_on_order(text) => read(order),
            _ => first,
        };
        match (first, second) {
            (Some(a), Some(b)) if a != b && self.first_ambiguous.is_none() => {
                self.first_ambiguous = Some((line, excerpt(text)));
            }
            (Some(_), None) => self.orders.truncate(1),
            (None, Some(_)) => self.orders = self.orders.split_off(1),
            _ => {}
        }
        first.or(second).ok_or_else(|| not_a_time(line, text))
    }

    fn conclude(self, survey: &mut Survey) -> Result<(), Problem> {
        if self.are_serials && self.has_fraction {
            (survey.format, survey.has_local_times) = (Format::Serial, true);
            let warning = "the times are read as a spreadsheet's days since 1899";
            survey.warnings.push(warning.into());
        } else if let ([_, _], Some((line, text))) = (&self.orders[..], &self.first_ambiguous) {
            let why = format!(
                "`{text}` can start with the day or the month; set \"date_order\" to \"dmy\" or \"mdy\" in series.json"
            );
            return Err((*line, why));
        } else {
            survey.format = Format::Text(self.orders.first().copied().unwrap_or(Order::Dmy));
            survey.has_local_times = self.has_local;
            let warning = |text| format!("`{text}` is read as seconds since 1970");
            survey.warnings.extend(self.first_early.map(warning));
        }
        // The times of a repeated hour also repeat in a single series.
        let mut times = match self.once.is_empty() {
            true => self.others,
            false => self.once,
        };
        let count = times.len();
        times.sort_unstable();
        times.dedup();
        survey.times_repeat = 10 * times.len() < 9 * count;
        Ok(())
    }
}

pub(super) fn not_a_time(line: usize, text: &str) -> Problem {
    let why = format!(
        "`{}` is not a time; expected a date and time such as 2026-03-13 10:15:00, with an optional offset, or a Unix time",
        excerpt(text)
    );
    (line, why)
}
