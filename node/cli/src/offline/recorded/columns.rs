//! Chooses the columns with values and with labels, and reads the values.

use super::layout::Layout;
use super::numbers::{self, Mark, Number};
use super::records::Record;
use super::survey::{Cell, Survey};
use super::{Problem, SeriesMetadata, excerpt};
use std::collections::BTreeSet;

const VALUE_HEADINGS: [&str; 2] = ["value", "_value"];
const HOST_HEADINGS: [&str; 5] = ["host", "hostname", "instance", "server", "node"];
const INDEX_HEADINGS: [&str; 8] = ["", "#", "id", "index", "no", "nr", "row", "table"];

/// A column whose text tells series apart.
#[derive(Debug)]
pub(super) struct LabelColumn {
    pub(super) position: usize,
    pub(super) name: String,
    pub(super) is_host: bool,
}

/// A column of numbers.
#[derive(Debug)]
pub(super) struct ValueColumn {
    pub(super) position: usize,
    /// A name that no other such column has.
    pub(super) name: String,
    mark: Mark,
    base_unit: String,
    has_mixed_units: bool,
    /// The number of cells with text, and the first of them.
    unread: Option<(usize, Cell)>,
}

impl ValueColumn {
    /// Returns a row's value, or NaN if it has none. Different units are converted to the base unit.
    pub(super) fn read(&mut self, record: &Record) -> Result<f64, Problem> {
        let cell = record.cell(self.position);
        let refuse = |why: &str| Err((record.line, format!("`{}` {why}", excerpt(cell))));
        let parsed = Number::parse(cell).and_then(|n| Some((n.value(self.mark)?, n.unit)));
        let Some((value, unit)) = parsed else {
            if numbers::is_number(cell) {
                return refuse("has another decimal mark than the rest of its column");
            }
            if !numbers::is_missing(cell) {
                let first = || (0, (record.line, excerpt(cell)));
                self.unread.get_or_insert_with(first).0 += 1;
            }
            return Ok(f64::NAN);
        };
        if !self.has_mixed_units {
            return Ok(value);
        }
        let (base, factor) = numbers::scale(unit);
        match value != 0.0 && base != self.base_unit {
            true => refuse("has another unit than the first value of its column"),
            false => Ok(value * factor),
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let (count, (line, cell)) = self.unread.as_ref()?;
        Some(format!(
            "values that are not numbers are skipped ({count}), the first on line {line}: `{cell}`"
        ))
    }
}

/// The columns that are read.
#[derive(Debug)]
pub(super) struct Columns {
    pub(super) values: Vec<ValueColumn>,
    pub(super) labels: Vec<LabelColumn>,
}

impl Columns {
    pub(super) fn choose(
        layout: &Layout,
        survey: &Survey,
        about: &SeriesMetadata,
        warnings: &mut Vec<String>,
    ) -> Result<Self, Problem> {
        let choice = Choice {
            layout,
            survey,
            about,
        };
        let filled: Vec<_> = (0..survey.columns.len())
            .filter(|c| survey.columns[*c].present > 0)
            .collect();
        let values = choice.values(&filled)?;
        let rest = filled.iter().copied().filter(|c| !values.contains(c));
        let (labels, unused): (Vec<_>, Vec<_>) = rest.partition(|c| choice.is_label(*c));
        let unused = unused.into_iter().filter(|c| !choice.is_index(*c));
        let unused: Vec<_> = unused.map(|c| choice.name(c)).collect();
        if values.is_empty() {
            warnings.push("it has no values".into());
        } else if !unused.is_empty() && about.column.is_none() {
            warnings.push(format!("these columns are not read: {}", unused.join(", ")));
        }
        let label = |position| LabelColumn {
            position,
            name: choice
                .name(position)
                .replace(|c: char| !c.is_ascii_alphanumeric(), "_"),
            is_host: choice.is_headed(position, &HOST_HEADINGS),
        };
        Ok(Self {
            values: choice.value_columns(&values)?,
            labels: labels.into_iter().map(label).collect(),
        })
    }
}

struct Choice<'a> {
    layout: &'a Layout,
    survey: &'a Survey,
    about: &'a SeriesMetadata,
}

impl Choice<'_> {
    fn heading(&self, column: usize) -> &str {
        let header = self.layout.header.as_ref();
        header.map_or("", |header| header.cell(column))
    }

    fn name(&self, column: usize) -> String {
        match self.heading(column) {
            "" => format!("column {}", column + 1),
            heading => excerpt(heading),
        }
    }

    fn is_headed(&self, column: usize, headings: &[&str]) -> bool {
        let heading = self.heading(column);
        headings.iter().any(|h| h.eq_ignore_ascii_case(heading))
    }

    fn is_index(&self, column: usize) -> bool {
        self.survey.columns[column].counts == self.survey.rows
            && self.layout.header.is_some()
            && self.is_headed(column, &INDEX_HEADINGS)
    }

    /// Text distinguishes series only where times repeat. Otherwise it is a remark.
    fn is_label(&self, column: usize) -> bool {
        let cells = &self.survey.columns[column];
        let is_name = !cells.is_numeric() && !cells.starts_with_date;
        self.is_headed(column, &HOST_HEADINGS) || self.survey.times_repeat && is_name
    }

    /// Returns those of the columns that are not empty that have values.
    fn values(&self, filled: &[usize]) -> Result<Vec<usize>, Problem> {
        let (columns, chosen) = (&self.survey.columns, self.about.column.as_deref());
        let wanted = chosen.map_or(VALUE_HEADINGS.to_vec(), |name| vec![name]);
        let named = (0..columns.len()).find(|c| self.is_headed(*c, &wanted));
        if let (None, Some(name)) = (named, chosen) {
            let why = format!("no column has the heading `{name}` of series.json");
            return Err((self.survey.first_line, why));
        }
        let is_value = |c: &usize| match named {
            Some(named) => *c == named,
            None => {
                !self.is_headed(*c, &HOST_HEADINGS) && (!self.is_index(*c) || filled.len() == 1)
            }
        };
        let numeric = filled.iter().copied().filter(|c| columns[*c].is_numeric());
        let values: Vec<_> = numeric.filter(is_value).collect();
        let expected = named.or(filled.last().copied());
        match expected.and_then(|c| columns[c].first_text.as_ref()) {
            Some((line, cell)) if values.is_empty() => {
                Err((*line, format!("no column has numbers; found `{cell}`")))
            }
            _ => Ok(values),
        }
    }

    fn value_columns(&self, positions: &[usize]) -> Result<Vec<ValueColumn>, Problem> {
        let mut names = BTreeSet::new();
        let column = |&position: &usize| -> Result<ValueColumn, Problem> {
            let cells = &self.survey.columns[position];
            let mark = match self.about.decimal {
                Some(mark) => mark,
                None => cells.mark(self.layout.delimiter)?,
            };
            // Headings can repeat, or differ only beyond the excerpt.
            let name = match names.insert(self.name(position)) {
                true => self.name(position),
                false => format!("column {}", position + 1),
            };
            let unit = cells.unit.as_deref().unwrap_or_default();
            Ok(ValueColumn {
                position,
                name,
                mark,
                base_unit: numbers::scale(unit).0.to_owned(),
                has_mixed_units: cells.has_mixed_units,
                unread: None,
            })
        };
        positions.iter().map(column).collect()
    }
}
