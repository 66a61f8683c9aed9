//! Reads recorded series: directories of CSV files, with an optional `series.json` that holds the
//! metadata a sensor would provide.

mod columns;
mod layout;
mod numbers;
mod records;
mod series;
mod survey;
mod table;
#[cfg(test)]
mod tests;
mod times;
mod zone;

pub(crate) use series::Series;
pub(crate) use table::{ReadOptions, RowCounts, Table};
pub(crate) use zone::{Zone, Zones};

use hale_model::{Bounds, Harm, Sample, SeriesKey, SeriesKind, ServiceName, Timestamp};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The limit for a CSV file, and for one OTLP request.
pub(crate) const MAX_FILE_BYTES: u64 = 256 << 20;
/// The limit for the values that are in memory at once.
pub(crate) const MAX_VALUES: usize = 50_000_000;

/// A line and what is wrong with it.
type Problem = (usize, String);

#[derive(Debug, thiserror::Error)]
pub(crate) enum RecordedError {
    #[error("cannot access {path}")]
    Io {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("{path}, line {line}: {why}")]
    Row {
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
        why: String,
    },
    #[error("{path}: {why}")]
    File { path: PathBuf, why: String },
    #[error(
        "cannot parse {path}: expected a map of file names to {{series, host, service, kind, \
         min, max, harm, tz, column, decimal, date_order}}, all optional"
    )]
    Series {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
}

pub(crate) fn io_error(path: &Path) -> impl Fn(std::io::Error) -> RecordedError + '_ {
    move |source| RecordedError::Io {
        path: path.to_owned(),
        source,
    }
}

/// The metadata of one file in `series.json`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SeriesMetadata {
    /// The series key, such as `system.disk_usage_percent{mount="/var"}`.
    pub(crate) series: Option<String>,
    pub(crate) host: Option<String>,
    pub(crate) service: Option<ServiceName>,
    pub(crate) kind: SeriesKind,
    pub(crate) min: Option<f64>,
    pub(crate) max: Option<f64>,
    pub(crate) harm: Option<Harm>,
    /// The time zone of daily and weekly patterns. It does not shift the file's times.
    pub(crate) tz: Option<String>,
    /// The heading of the only column whose values are read.
    pub(crate) column: Option<String>,
    /// The decimal mark, for a file whose numbers do not show it.
    decimal: Option<numbers::Mark>,
    /// The order of day and month, for a file whose dates do not show it.
    date_order: Option<times::Order>,
}

impl SeriesMetadata {
    /// Returns a sample with the series' metadata. The key defaults to the file name.
    pub(crate) fn sample(&self, name: &Path) -> Sample {
        let stem = name.file_stem().unwrap_or_default().to_string_lossy();
        let written = self.series.as_deref().unwrap_or(&stem);
        let series = SeriesKey::parse(written).unwrap_or_else(|| SeriesKey::new(written));
        let bounds = self.max.map(|max| Bounds {
            min: self.min.unwrap_or(0.0),
            max,
        });
        Sample {
            kind: self.kind,
            bounds,
            harm: self.harm.unwrap_or(Harm::Both),
            service: self.service.clone(),
            ..Sample::gauge(series, 0.0)
        }
    }
}

/// The contents of `series.json`.
#[derive(Debug, Default)]
pub(crate) struct MetadataFile(BTreeMap<String, SeriesMetadata>);

impl MetadataFile {
    /// Reads a directory's `series.json`. A missing file is treated as empty.
    pub(crate) fn read(dir: &Path) -> Result<Self, RecordedError> {
        let path = dir.join("series.json");
        match fs::read_to_string(&path) {
            Ok(text) => serde_json::from_str(text.trim_start_matches('\u{feff}'))
                .map(Self)
                .map_err(|source| RecordedError::Series { path, source }),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(e) => Err(io_error(&path)(e)),
        }
    }

    /// Returns the metadata of a file by its relative path.
    pub(crate) fn of(&self, name: &Path) -> SeriesMetadata {
        let name = name.to_string_lossy();
        let known = self.0.get(&*name);
        let known = known.or_else(|| self.0.get(name.trim_end_matches(".csv")));
        known.cloned().unwrap_or_default()
    }
}

/// Returns a directory and the sorted relative paths of the CSV files under it. `input` is that
/// directory or one file.
pub(crate) fn files(input: &Path) -> Result<(&Path, Vec<PathBuf>), RecordedError> {
    if let Some((parent, name)) = input
        .parent()
        .zip(input.file_name())
        .filter(|_| input.is_file())
    {
        let is_bare = parent.as_os_str().is_empty();
        return Ok((
            if is_bare { Path::new(".") } else { parent },
            vec![name.into()],
        ));
    }
    let mut found = Vec::new();
    search(input, Path::new(""), &mut found)?;
    found.sort();
    match found.is_empty() {
        true => Err(RecordedError::File {
            path: input.to_owned(),
            why: "no series found: it has no .csv or .tsv file".into(),
        }),
        false => Ok((input, found)),
    }
}

fn search(root: &Path, below: &Path, found: &mut Vec<PathBuf>) -> Result<(), RecordedError> {
    let dir = root.join(below);
    for entry in fs::read_dir(&dir).map_err(io_error(&dir))? {
        let entry = entry.map_err(io_error(&dir))?;
        let name = below.join(entry.file_name());
        if entry.file_type().is_ok_and(|t| t.is_dir()) {
            search(root, &name, found)?;
        } else if name
            .extension()
            .is_some_and(|e| e.eq_ignore_ascii_case("csv") || e.eq_ignore_ascii_case("tsv"))
        {
            found.push(name);
        }
    }
    Ok(())
}

/// Returns the start of a cell, for a message.
fn excerpt(cell: &str) -> String {
    cell.chars().filter(|c| !c.is_control()).take(80).collect()
}

/// Converts seconds since the epoch. Rejects values outside the years 1 to 9999, which are
/// milliseconds or invalid.
pub(crate) fn from_epoch_seconds(seconds: f64) -> Option<Timestamp> {
    let is_time = (-62_135_596_800.0..253_402_300_800.0).contains(&seconds);
    is_time.then(|| Timestamp::from_millis((seconds * 1000.0) as i64))
}
