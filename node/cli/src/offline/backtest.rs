//! `hale backtest`: shows what Hale would have detected and decided in recorded history. The
//! history passes through the same baselines, scheduler and paging policy as live samples.

mod charts;
mod csv;
mod cycles;
mod engine;
mod hosts;
mod html;
mod otlp;
mod prometheus;
mod report;
mod trace;

pub(crate) use html::page;
pub(crate) use report::Report;

use crate::offline::recorded::{RecordedError, Zones};
use hale_model::{Sample, Timestamp};
use hale_pipeline::backtest::Backtest;
use indicatif::ProgressBar;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(crate) enum BacktestError {
    #[error(transparent)]
    Recorded(#[from] RecordedError),
    #[error("no series found in {0}; a backtest needs at least one")]
    NoSeries(String),
    #[error("cannot query {url}: {why}")]
    Server { url: String, why: String },
    #[error(transparent)]
    Baseline(#[from] hale_baseline::BaselineError),
}

/// The source of the history.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    /// A CSV file, or a directory of them.
    Csv(PathBuf, Zones),
    /// OTLP/JSON metrics, one export request per line or one per file.
    Otlp(PathBuf),
    /// A Prometheus server's range API.
    Prometheus(prometheus::Asked),
}

pub(crate) use prometheus::Asked;

/// One series of one host.
#[derive(Debug, Clone)]
pub(crate) struct Recorded {
    pub(crate) host: String,
    /// The series' metadata. The value is unused.
    pub(crate) sample: Sample,
    /// The time zone for daily patterns, if known.
    pub(crate) zone: Option<String>,
    /// Sorted by time, without duplicate timestamps.
    pub(crate) rows: Vec<(Timestamp, f64)>,
}

impl Recorded {
    /// Sorts the rows and removes duplicate timestamps.
    fn sorted(mut self) -> Self {
        self.rows.sort_by_key(|(t, _)| *t);
        self.rows.dedup_by_key(|(t, _)| *t);
        self.rows.shrink_to_fit();
        self
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Settings {
    /// Whether the hosts share an outbox, which groups their messages.
    pub(crate) is_cluster: bool,
    /// Length of the warm-up period. Alerts during it are counted separately.
    pub(crate) learn_days: f64,
    /// Whether to record the charts that [`page`] draws.
    pub(crate) has_charts: bool,
}

/// Reads the history and runs the backtest.
pub(crate) async fn run(
    source: &Source,
    settings: Settings,
    backtest: &mut Backtest,
    bar: &ProgressBar,
) -> Result<Report, BacktestError> {
    bar.set_message("Reading the history");
    let (mut warnings, mut rows) = (backtest.problems().to_vec(), None);
    let (name, mut series) = match source {
        Source::Csv(dir, zones) => {
            let (series, counts) = csv::read(dir, zones, bar, &mut warnings)?;
            rows = Some(counts);
            (dir.display().to_string(), series)
        }
        Source::Otlp(file) => (file.display().to_string(), otlp::read(file)?),
        Source::Prometheus(range) => prometheus::read(range, bar, &mut warnings).await?,
    };
    if series.iter().all(|s| s.rows.is_empty()) {
        let warned = warnings
            .iter()
            .map(|warning| format!(" (warning: {warning})"));
        return Err(BacktestError::NoSeries(name + &warned.collect::<String>()));
    }
    hosts::unify(&mut series);
    let report = engine::run(series, &settings, backtest, bar)?;
    Ok(Report {
        warnings,
        rows,
        ..report
    })
}

/// Parses arbitrary bytes as an OTLP file and as a Prometheus response.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(bytes: &[u8]) {
    let read = otlp::parse(std::path::Path::new("a.json"), bytes);
    for series in [read.unwrap_or_default(), prometheus::fuzzed(bytes)].concat() {
        let in_order = |w: &[(Timestamp, f64)]| w[0].0 < w[1].0;
        assert!(series.rows.windows(2).all(in_order));
    }
}
