//! Replays a host's history as the collection cycles that its node would have seen.

use super::charts::Recorder;
use super::cycles::Cycles;
use super::report::{Alert, Host, IncidentSummary, Message, Report};
use super::{BacktestError, Recorded, Settings};
use hale_baseline::HostBaselines;
use hale_model::notify::Notice;
use hale_model::{Batch, HostName, Observed, Sample, SeriesKey, Severity, Timestamp};
use hale_pipeline::backtest::Backtest;
use indicatif::ProgressBar;
use std::collections::BTreeMap;
use std::time::Duration;

/// Within this time, a series alerts again only at a higher severity.
const COOLDOWN: Duration = hale_baseline::replay::COOLDOWN;
const DAY_S: f64 = 86_400.0;

pub(super) fn run(
    series: Vec<Recorded>,
    settings: &Settings,
    backtest: &mut Backtest,
    bar: &ProgressBar,
) -> Result<Report, BacktestError> {
    let mut hosts: BTreeMap<String, Vec<Recorded>> = BTreeMap::new();
    for one in series.into_iter().filter(|s| !s.rows.is_empty()) {
        hosts.entry(one.host.clone()).or_default().push(one);
    }
    let total: usize = hosts.values().flatten().map(|s| s.rows.len()).sum();
    bar.set_length(total as u64);
    bar.set_position(0);
    bar.set_message("Replaying the history");
    let mut report = Report::default();
    let (mut shared, mut sent, mut counted_from) = (vec![], vec![], BTreeMap::new());
    for (host, series) in hosts {
        let notices = run_host(&host, series, settings, backtest, bar, &mut report)?;
        match settings.is_cluster {
            true => shared.extend(notices),
            false => sent.extend(backtest.messages(notices)),
        }
    }
    sent.extend(backtest.messages(shared));
    for tested in &report.hosts {
        counted_from.insert(tested.name.clone(), tested.counted_from);
    }
    for message in sent {
        let learning = counted_from.get(&message.host) > Some(&message.at);
        report.messages.push(Message::new(message, learning));
    }
    report.finish();
    report.restore_names();
    Ok(report)
}

/// Returns the name under which a host is replayed. A history may call it by any text, in any
/// script, so one that no node could have gets a stand-in until [`Report::restore_names`].
fn host_name(host: &str, earlier: &[Host]) -> Result<HostName, BacktestError> {
    let stand_in = format!("unnamed-{}-host", earlier.len() + 1);
    let name = host.parse::<HostName>().or_else(|_| stand_in.parse());
    name.map_err(|_| BacktestError::NoSeries(host.to_owned()))
}

/// Adds a host with its alerts and incidents to the report, and returns its notices.
fn run_host(
    host: &str,
    series: Vec<Recorded>,
    settings: &Settings,
    backtest: &mut Backtest,
    bar: &ProgressBar,
    report: &mut Report,
) -> Result<Vec<Notice>, BacktestError> {
    let name = host_name(host, &report.hosts)?;
    let cycles = Cycles::new(&series);
    let (spacing, mut cycles) = (cycles.spacing(), cycles.peekable());
    let Some(from) = cycles.peek().and_then(|c| c.first()).map(|step| step.at) else {
        return Ok(vec![]);
    };
    let learn = Duration::from_secs_f64(settings.learn_days.clamp(0.0, 1e5) * DAY_S);
    let counted_from = from.plus(learn);
    let mut tested = Host {
        host: host.to_owned(),
        name: name.clone(),
        series: series.len(),
        samples: 0,
        from,
        counted_from,
        until: from,
    };
    let mut config = backtest.config().baseline.clone();
    config.max_series = config.max_series.max(series.len());
    config.history_points = 0;
    if let Some(zone) = series.iter().find_map(|s| s.zone.clone()) {
        config.timezone = zone;
    }
    let mut baselines = HostBaselines::new(config)?;
    let mut alerts = Alerts {
        last: BTreeMap::new(),
        counted_from,
        fired: &mut report.alerts,
    };
    let own = backtest.config();
    let snapshot = serde_json::json!({
        "host": name, "environment": own.node.environment, "tags": own.telemetry.tags, "metrics": {}
    });
    let batch = |at, samples| Batch {
        host: name.clone(),
        at,
        samples,
        events: vec![],
        snapshot: snapshot.clone(),
        dropped: 0,
        is_extra: false,
    };
    let mut node = backtest.node(from);
    let mut recorder = settings.has_charts.then(|| Recorder::new(&series));
    for cycle in cycles {
        let at = cycle.iter().map(|s| s.at).max().unwrap_or(from);
        for empty in spacing.empty_cycles(tested.until, at) {
            if !node.has_open_incident() {
                break;
            }
            node.observe(baselines.observe(batch(empty, vec![])), &mut baselines);
        }
        let samples = cycle.iter().map(|step| Sample {
            value: step.value,
            ..series[step.series].sample.clone()
        });
        tested.samples += cycle.len();
        tested.until = at;
        let observed = baselines.observe(batch(at, samples.collect()));
        alerts.observe(&observed);
        if let Some(recorder) = &mut recorder {
            recorder.observe(&observed, &baselines);
        }
        node.observe(observed, &mut baselines);
        bar.inc(cycle.len() as u64);
    }
    let (incidents, notices) = node.finish();
    let summary = |handled| IncidentSummary::new(handled, counted_from);
    let incidents = Vec::from_iter(incidents.into_iter().map(summary));
    if let Some(recorder) = recorder {
        report.charts.add(recorder, &tested, &incidents, &notices);
    }
    report.incidents.extend(incidents);
    report.hosts.push(tested);
    Ok(notices)
}

/// Collects the alerts of one host's series.
struct Alerts<'a> {
    /// The time and severity of each series' last alert.
    last: BTreeMap<SeriesKey, (Timestamp, Severity)>,
    counted_from: Timestamp,
    fired: &'a mut Vec<Alert>,
}

impl Alerts<'_> {
    fn observe(&mut self, observed: &Observed) {
        for anomaly in &observed.anomalies {
            let series = &anomaly.reading.series;
            let before = self.last.get(series);
            let is_new = before
                .is_none_or(|(t, s)| observed.at.since(*t) >= COOLDOWN || *s < anomaly.severity);
            // A continuing anomaly extends the cooldown.
            let severity = match before {
                Some((_, s)) if !is_new => (*s).max(anomaly.severity),
                _ => anomaly.severity,
            };
            self.last.insert(series.clone(), (observed.at, severity));
            if is_new {
                self.fired.push(Alert {
                    at: observed.at,
                    host: observed.host.to_string(),
                    series: series.to_string(),
                    severity: anomaly.severity,
                    sigma: anomaly.reading.sigma,
                    value: anomaly.reading.value,
                    expected: anomaly.reading.baseline.expected,
                    seconds_to_limit: anomaly.reading.seconds_to_limit,
                    learning: observed.at < self.counted_from,
                });
            }
        }
    }
}
