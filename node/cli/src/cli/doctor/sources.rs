//! Checks the telemetry sources: as the node reports them, or else by reading them once.

use super::node::Node;
use super::{Finding, Verdict, without_config};
use crate::cli::status::describe_drop;
use hale_api::Dropped;
use hale_config::{Config, TelemetryConfig};
use hale_model::{SourceState, SourceStatus, Timestamp};
use hale_telemetry::sources::{ALL, Trial, read_once};
use std::time::Duration;

const DEFAULT_FIX: &str = "correct the cause, or the settings of `{name}` under `[telemetry]`";
/// How long a drop remains a warning.
const DROP_WARNING_DURATION: Duration = Duration::from_secs(15 * 60);

pub(super) async fn check(config: Option<&Config>, node: &Node) -> Vec<Finding> {
    let mut findings = match (&node.api, config) {
        (Ok(api), _) => {
            let (status, mut findings) = (&api.status, judge(&api.status.sources));
            let now = status.last_round_at.unwrap_or(status.started_at);
            findings.extend(status.drops.iter().map(|dropped| judge_drop(dropped, now)));
            findings
        }
        (Err(_), None) => without_config(),
        (Err(_), Some(Config { telemetry, .. })) => {
            let mut findings = judge(&Box::pin(read_once(telemetry, &Default::default())).await);
            findings.extend(left_to_the_node(telemetry));
            findings
        }
    };
    if findings.is_empty() {
        findings.push(Finding::ok(
            "no database or log is configured or discovered",
        ));
    }
    findings
}

fn judge(sources: &[SourceStatus]) -> Vec<Finding> {
    let label = |s: &SourceStatus| format!("{} {}", s.name, s.target).trim_end().to_owned();
    let (working, failing): (Vec<_>, Vec<_>) =
        (sources.iter()).partition(|source| source.state == SourceState::Working);
    let working: Vec<String> = working.into_iter().map(label).collect();
    let working =
        (!working.is_empty()).then(|| Finding::ok(format!("working: {}", working.join(", "))));
    let failed = |source: &SourceStatus| {
        let message = format!("{}: {}", label(source), source.detail);
        let info = ALL.iter().map(|s| s.info()).find(|i| i.name == source.name);
        let verdict = match info.is_some_and(|info| info.is_optional) {
            true => Verdict::Warning,
            false => Verdict::Failed,
        };
        let fix = info.and_then(|info| info.fix).unwrap_or(DEFAULT_FIX);
        Finding::new(verdict, message, fix.replace("{name}", &source.name))
    };
    working
        .into_iter()
        .chain(failing.into_iter().map(failed))
        .collect()
}

/// Warns of a recent drop that has a remedy, and mentions any other.
fn judge_drop(dropped: &Dropped, now: Timestamp) -> Finding {
    let message = format!("dropped by {}", describe_drop(dropped));
    match &dropped.fix {
        Some(fix) if now.since(dropped.last_at) < DROP_WARNING_DURATION => {
            Finding::new(Verdict::Warning, message, fix)
        }
        _ => Finding::ok(message),
    }
}

/// Names the sources that are not read here.
fn left_to_the_node(telemetry: &TelemetryConfig) -> Option<Finding> {
    let skipped = ALL.iter().filter(|s| s.info().trial == Trial::NeedsNode);
    let enabled = skipped.filter(|s| s.is_enabled(telemetry));
    let names: Vec<&str> = enabled.map(|s| s.info().name).collect();
    let message = format!("only a running node reads these: {}", names.join(", "));
    let fix = "start the node and run this again";
    (!names.is_empty()).then(|| Finding::new(Verdict::Skipped, message, fix))
}
