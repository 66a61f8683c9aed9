//! `hale baseline replay`, `hale baseline plot` and `hale decision replay`: run the engines on
//! recorded data.

pub(crate) mod decisions;
mod plot;

use super::recorded::{
    self, MetadataFile, ReadOptions, RecordedError, RowCounts, Series, SeriesMetadata, Table,
    Zones, io_error,
};
use hale_baseline::moment::LocalTime;
use hale_baseline::replay::{Replay, ReplayRow};
use hale_baseline::{Profile, Sensitivity};
use indicatif::ProgressBar;
use plot::Point;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error(transparent)]
    Recorded(#[from] RecordedError),
    #[error(transparent)]
    Baseline(#[from] hale_baseline::BaselineError),
}

/// The baseline settings for a replay.
#[derive(Debug, Clone, Default)]
pub(crate) struct Options {
    pub(crate) sensitivity: Sensitivity,
    pub(crate) profile: Profile,
    pub(crate) zones: Zones,
}

impl Options {
    fn read<'a>(&'a self, about: &'a SeriesMetadata, keeps_text: bool) -> ReadOptions<'a> {
        ReadOptions {
            about,
            zones: &self.zones,
            keeps_text,
        }
    }

    /// Returns an empty baseline for a series of the file `name`.
    fn replay(&self, name: &Path, about: &SeriesMetadata) -> Result<Replay, ReplayError> {
        let local = LocalTime::named(&self.zones.of_patterns(name, about)?.name)?;
        let window = Duration::from_secs(7 * 86_400);
        let mut replay = Replay::new(about.sample(name), self.sensitivity, local, window);
        replay.set_profile(self.profile);
        Ok(replay)
    }
}

/// Replays every CSV file under `input` into a file of the same name under `output`. Returns the
/// number of series, and of rows.
pub(crate) fn baseline(
    input: &Path,
    output: &Path,
    options: Options,
    bar: &ProgressBar,
) -> Result<(usize, RowCounts), ReplayError> {
    let (dir, files) = recorded::files(input)?;
    let metadata = MetadataFile::read(dir)?;
    let (mut count, mut rows) = (0, RowCounts::default());
    bar.set_length(files.len() as u64);
    for name in &files {
        let about = metadata.of(name);
        let table = Table::read(&dir.join(name), options.read(&about, true))?;
        bar.suspend(|| warn(&table.warnings));
        for (target, series) in output_names(name, &table.series).iter().zip(&table.series) {
            let replay = options.replay(name, &about)?;
            let target = output.join(target);
            fs::create_dir_all(target.parent().unwrap_or(output)).map_err(io_error(output))?;
            let file = fs::File::create(&target).map_err(io_error(&target))?;
            write_scores(series, replay, BufWriter::new(file)).map_err(io_error(&target))?;
        }
        count += table.series.len();
        rows += table.counts;
        bar.inc(1);
    }
    bar.finish_and_clear();
    match count {
        0 => Err(no_values(input)),
        _ => Ok((count, rows)),
    }
}

fn no_values(path: &Path) -> ReplayError {
    let (path, why) = (path.to_owned(), "no value was found".to_owned());
    RecordedError::File { path, why }.into()
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        writeln!(io::stderr(), "warning: {warning}").ok();
    }
}

/// Returns a distinct file name for each series of the file `name`.
fn output_names(name: &Path, all: &[Series]) -> Vec<PathBuf> {
    if all.len() == 1 {
        return vec![name.to_owned()];
    }
    let mut taken = BTreeSet::new();
    let output = |(n, series): (usize, &Series)| {
        let parts = series
            .host
            .iter()
            .chain(series.labels.iter().map(|(_, value)| value));
        let part = parts.map(String::as_str).collect::<Vec<_>>().join("-");
        let part: String = part.chars().take(100).collect();
        let part = part.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        match taken.insert(part.clone()) {
            true => name.with_extension(format!("{part}.csv")),
            false => name.with_extension(format!("{part}.{n}.csv")),
        }
    };
    all.iter().enumerate().map(output).collect()
}

/// Returns the position and the score of each row.
fn scores(series: &Series, mut replay: Replay) -> impl Iterator<Item = (usize, ReplayRow)> {
    let (times, values) = (series.times(), series.values());
    let mut rows: Vec<usize> = (0..times.len()).collect();
    // A recording with a few late rows keeps its order, so that the output matches it line by line.
    let late = times.windows(2).filter(|pair| pair[1] < pair[0]);
    if 100 * late.count() > rows.len() {
        rows.sort_unstable_by_key(|row| (times[*row], *row));
    }
    rows.into_iter()
        .map(move |row| (row, replay.row(times[row], values[row])))
}

fn write_scores(series: &Series, replay: Replay, mut out: impl Write) -> io::Result<()> {
    out.write_all(b"timestamp,value,anomaly_score,alert,severity,sigma,expected,low,high\n")?;
    for (position, row) in scores(series, replay) {
        let (when, value) = (
            series.written_time(position),
            series.written_value(position),
        );
        let severity = row.severity.map_or("", |s| s.as_str());
        let alert = u8::from(row.alert);
        write!(out, "{when},{value},{:.6},{alert},{severity},", row.score)?;
        match row.normal {
            Some(n) => writeln!(out, "{:.3},{},{},{}", row.sigma, n.expected, n.low, n.high)?,
            None => writeln!(out, ",,,")?,
        }
    }
    out.flush()
}

/// Runs `hale baseline plot FILE SVG`.
pub(crate) fn plot_command(
    file: &Path,
    output: &Path,
    options: Options,
    last_days: Option<u16>,
    json: bool,
) -> Result<ExitCode, ReplayError> {
    let name = Path::new(file.file_name().unwrap_or_default());
    let metadata = MetadataFile::read(file.parent().unwrap_or(Path::new(".")))?;
    let about = metadata.of(name);
    let mut table = Table::read(file, options.read(&about, false))?;
    if table.series.len() > 1 {
        let warning = "only the first series is plotted; set \"column\" in series.json for another";
        table.warnings.push(warning.into());
    }
    warn(&table.warnings);
    let series = table.series.first().ok_or_else(|| no_values(file))?;
    let point = |(position, row): (usize, ReplayRow)| Point {
        at: series.times()[position],
        value: series.values()[position],
        normal: row.normal,
        alert: row.severity,
    };
    let mut points: Vec<_> = scores(series, options.replay(name, &about)?)
        .map(point)
        .collect();
    if let (Some(days), Some(last)) = (last_days, points.iter().map(|d| d.at).max()) {
        let length = Duration::from_secs(u64::from(days) * 86_400);
        points.retain(|d| last.since(d.at) <= length);
    }
    let alerts = points.iter().filter(|d| d.alert.is_some()).count();
    fs::write(output, plot::svg(&name.to_string_lossy(), &points)).map_err(io_error(output))?;
    let line = match json {
        true => {
            let rows = points.len();
            serde_json::json!({"rows": rows, "alerts": alerts, "output": output}).to_string()
        }
        false => format!("plotted {alerts} alerts in {}", output.display()),
    };
    // Ignore a closed pipe: the file is already written.
    writeln!(io::stdout(), "{line}").ok();
    Ok(ExitCode::SUCCESS)
}

/// Replays arbitrary text as a series.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(bytes: &[u8]) {
    let name = Path::new("a.csv");
    let mut counter = SeriesMetadata::default();
    (counter.kind, counter.max) = (hale_model::SeriesKind::Counter, Some(100.0));
    counter.tz = Some("Europe/Berlin".into());
    let options = Options::default();
    for about in [SeriesMetadata::default(), counter] {
        let table = Table::parse(name, bytes, options.read(&about, true));
        for series in &table.unwrap_or_default().series {
            if let Ok(replay) = options.replay(name, &about) {
                let mut out = Vec::new();
                assert!(write_scores(series, replay, &mut out).is_ok());
                let lines = String::from_utf8_lossy(&out).lines().count();
                assert_eq!(lines, 1 + series.times().len());
            }
        }
    }
}

/// Runs `hale baseline replay IN OUT`.
pub(crate) fn baseline_command(
    input: &Path,
    output: &Path,
    options: Options,
    json: bool,
) -> Result<ExitCode, ReplayError> {
    let bar = bar(json);
    let (count, rows) = baseline(input, output, options, &bar)?;
    let line = match json {
        true => serde_json::json!({
            "series": count, "output": output, "rows_read": rows.rows_read,
            "rows_skipped": rows.rows_skipped,
        })
        .to_string(),
        false => format!(
            "{count} series replayed into {}\nCSV rows: {rows}",
            output.display()
        ),
    };
    // Ignore a closed pipe: the files are already written.
    writeln!(io::stdout(), "{line}").ok();
    Ok(ExitCode::SUCCESS)
}

fn bar(json: bool) -> ProgressBar {
    if json {
        ProgressBar::hidden()
    } else {
        ProgressBar::new(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_replayed_row_by_row_and_a_bad_row_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (input, output) = (dir.path().join("in"), dir.path().join("out"));
        fs::create_dir_all(input.join("sub")).unwrap();
        let rows: String = (0..50)
            .map(|i| format!("2026-01-01 00:{:02}:00,{}\n", i % 60, i % 3))
            .collect();
        fs::write(input.join("sub/a.csv"), format!("timestamp,value\n{rows}")).unwrap();
        assert_eq!(
            baseline(&input, &output, Options::default(), &ProgressBar::hidden())
                .unwrap()
                .0,
            1
        );
        assert_eq!(
            fs::read_to_string(output.join("sub/a.csv"))
                .unwrap()
                .lines()
                .count(),
            51
        );
        fs::write(input.join("b.csv"), "timestamp,value\nnever,1\n").unwrap();
        let error = baseline(&input, &output, Options::default(), &ProgressBar::hidden())
            .unwrap_err()
            .to_string();
        assert!(error.contains("line 2"), "{error}");
    }
}
