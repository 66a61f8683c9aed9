//! `hale baseline replay`, `hale baseline plot` and `hale decision replay`: run the engines on
//! recorded data.

pub(crate) mod decisions;
mod plot;

use super::recorded::{self, MetadataFile, RecordedError, Row, SeriesMetadata, io_error};
use hale_baseline::moment::LocalTime;
use hale_baseline::replay::{Replay, ReplayRow};
use hale_baseline::{Profile, Sensitivity};
use indicatif::ProgressBar;
use plot::Point;
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// An error in replaying recorded series.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error(transparent)]
    Recorded(#[from] RecordedError),
    #[error("unknown time zone for {file}")]
    Zone {
        file: String,
        #[source]
        source: hale_baseline::BaselineError,
    },
}

/// The baseline settings for a replay.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Options {
    pub(crate) sensitivity: Sensitivity,
    pub(crate) profile: Profile,
}

/// Replays every CSV file under `input` into a file of the same name under `output`. Returns the
/// number of files.
pub(crate) fn baseline(
    input: &Path,
    output: &Path,
    options: Options,
    bar: &ProgressBar,
) -> Result<usize, ReplayError> {
    let metadata = MetadataFile::read(input)?;
    let files = recorded::files(input)?;
    bar.set_length(files.len() as u64);
    for name in &files {
        let path = input.join(name);
        let text = fs::read_to_string(&path).map_err(io_error(&path))?;
        let file = File {
            path: &path,
            name,
            text: &text,
        };
        let out = scored(&file, &metadata.of(name), options)?;
        let target = output.join(name);
        fs::create_dir_all(target.parent().unwrap_or(output)).map_err(io_error(output))?;
        fs::write(&target, out).map_err(io_error(&target))?;
        bar.inc(1);
    }
    bar.finish_and_clear();
    Ok(files.len())
}

/// A CSV file and its contents.
struct File<'a> {
    path: &'a Path,
    name: &'a Path,
    text: &'a str,
}

/// Calls `take` with each input row and its score.
fn each_row(
    file: &File<'_>,
    metadata: &SeriesMetadata,
    options: Options,
    mut take: impl FnMut(&Row<'_>, &ReplayRow),
) -> Result<(), ReplayError> {
    let zone = metadata.tz.as_deref().unwrap_or("UTC");
    let local = LocalTime::named(zone).map_err(|source| ReplayError::Zone {
        file: file.name.display().to_string(),
        source,
    })?;
    let sample = metadata.sample(file.name);
    let window = Duration::from_secs(7 * 86_400);
    let mut replay = Replay::new(sample, options.sensitivity, local, window);
    replay.set_profile(options.profile);
    for row in recorded::rows(file.path, file.text) {
        let row = row?;
        take(&row, &replay.row(row.at, row.number));
    }
    Ok(())
}

fn scored(
    file: &File<'_>,
    metadata: &SeriesMetadata,
    options: Options,
) -> Result<String, ReplayError> {
    let mut out =
        String::from("timestamp,value,anomaly_score,alert,severity,sigma,expected,low,high\n");
    each_row(file, metadata, options, |written, row| {
        let Row { when, value, .. } = written;
        let severity = row.severity.map_or("", |s| s.as_str());
        let alert = u8::from(row.alert);
        // Writing to a String cannot fail.
        let _ = write!(out, "{when},{value},{:.6},{alert},{severity},", row.score);
        let _ = match row.normal {
            Some(n) => writeln!(out, "{:.3},{},{},{}", row.sigma, n.expected, n.low, n.high),
            None => writeln!(out, ",,,"),
        };
    })?;
    Ok(out)
}

/// Runs `hale baseline plot FILE SVG`.
pub(crate) fn plot_command(
    file: &Path,
    output: &Path,
    options: Options,
    last_days: Option<u16>,
    json: bool,
) -> Result<ExitCode, ReplayError> {
    let text = fs::read_to_string(file).map_err(io_error(file))?;
    let name = Path::new(file.file_name().unwrap_or_default());
    let metadata = MetadataFile::read(file.parent().unwrap_or(Path::new(".")))?;
    let input = File {
        path: file,
        name,
        text: &text,
    };
    let mut points = Vec::new();
    each_row(&input, &metadata.of(name), options, |written, row| {
        points.push(Point {
            at: written.at,
            value: written.number,
            normal: row.normal,
            alert: row.severity,
        });
    })?;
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
    writeln!(std::io::stdout(), "{line}").ok();
    Ok(ExitCode::SUCCESS)
}

/// Replays arbitrary text as a series.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(text: &str) {
    let name = Path::new("a.csv");
    let counter = SeriesMetadata {
        kind: hale_model::SeriesKind::Counter,
        max: Some(100.0),
        ..SeriesMetadata::default()
    };
    for metadata in [SeriesMetadata::default(), counter] {
        let file = File {
            path: name,
            name,
            text,
        };
        if let Ok(out) = scored(&file, &metadata, Options::default()) {
            assert!(out.lines().count() <= 1 + text.lines().count());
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
    let count = baseline(input, output, options, &bar)?;
    print_summary(json, count, "series", output);
    Ok(ExitCode::SUCCESS)
}

fn bar(json: bool) -> ProgressBar {
    if json {
        ProgressBar::hidden()
    } else {
        ProgressBar::new(0)
    }
}

/// Prints the summary. Ignores a closed pipe, since the files are already written.
fn print_summary(json: bool, count: usize, what: &str, output: &Path) {
    let line = if json {
        serde_json::json!({what: count, "output": output}).to_string()
    } else {
        format!("{count} {what} replayed into {}", output.display())
    };
    writeln!(std::io::stdout(), "{line}").ok();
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
            baseline(&input, &output, Options::default(), &ProgressBar::hidden()).unwrap(),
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
