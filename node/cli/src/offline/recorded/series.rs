//! The series of a file. A value takes 8 bytes, and the columns of a row share its time.

use hale_model::Timestamp;
use std::borrow::Cow;
use std::rc::Rc;

/// Many short texts in one allocation.
#[derive(Debug, Default)]
pub(super) struct Texts {
    joined: String,
    /// The limit on the size of a file keeps these within 32 bits.
    ends: Vec<u32>,
}

impl Texts {
    pub(super) fn push(&mut self, text: &str) {
        self.joined.push_str(text);
        self.ends.push(self.joined.len() as u32);
    }

    /// Returns an empty text if there is none at `n`.
    fn get(&self, n: usize) -> &str {
        let end = |n: usize| self.ends.get(n).map(|end| *end as usize);
        let start = n.checked_sub(1).and_then(end).unwrap_or(0);
        end(n).map_or("", |end| &self.joined[start..end])
    }
}

/// The times or the values of a series, in the order of the file.
#[derive(Debug, Default)]
pub(super) struct Cells<T> {
    pub(super) parsed: Vec<T>,
    /// The cells as the file has them, if the caller asked for that.
    pub(super) written: Texts,
}

/// The values of one column, in the rows that have the same labels.
#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) host: Option<String>,
    /// The labels that distinguish it from the file's other series, apart from the host.
    pub(crate) labels: Vec<(String, String)>,
    pub(super) times: Rc<Cells<Timestamp>>,
    pub(super) values: Cells<f64>,
}

impl Series {
    pub(crate) fn times(&self) -> &[Timestamp] {
        &self.times.parsed
    }

    /// Returns one value for each time. A skipped value is NaN, as for a failed sensor reading.
    pub(crate) fn values(&self) -> &[f64] {
        &self.values.parsed
    }

    /// Returns a row's time as the file has it, or in RFC 3339 if it has no standard form there.
    pub(crate) fn written_time(&self, row: usize) -> Cow<'_, str> {
        let (text, at) = (self.times.written.get(row), self.times()[row]);
        let is_iso =
            text.as_bytes().get(4) == Some(&b'-') && text.contains(':') && !text.contains(',');
        let is_seconds = text.parse().ok().and_then(super::from_epoch_seconds) == Some(at);
        match is_iso || is_seconds {
            true => text.into(),
            false => at.to_string().into(),
        }
    }

    /// Returns a row's value as the file has it, or else as a plain number. It is empty if skipped.
    pub(crate) fn written_value(&self, row: usize) -> Cow<'_, str> {
        let (text, number) = (self.values.written.get(row), self.values()[row]);
        match text.parse::<f64>() {
            Ok(plain) if plain == number || plain.is_nan() => text.into(),
            _ if number.is_nan() => "".into(),
            _ => number.to_string().into(),
        }
    }
}
