//! Checks the telemetry sources: as the node reports them, or else by reading them once.

use super::node::Node;
use super::{Finding, Verdict, without_config};
use hale_model::{SourceState, SourceStatus};
use hale_node::config::{Config, TelemetryConfig};
use hale_telemetry::sensors::trial::read_once;

pub(super) async fn check(config: Option<&Config>, node: &Node) -> Vec<Finding> {
    let mut findings = match (&node.api, config) {
        (Ok(api), _) => judge(&api.status.sources),
        (Err(_), None) => without_config(),
        (Err(_), Some(Config { telemetry, .. })) => {
            let mut findings = judge(&Box::pin(read_once(telemetry)).await);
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
        // These two are on without configuration, and a node works without them.
        let verdict = match source.name.as_str() {
            "kernel" | "systemd" => Verdict::Warning,
            _ => Verdict::Failed,
        };
        Finding::new(verdict, message, fix(&source.name))
    };
    working
        .into_iter()
        .chain(failing.into_iter().map(failed))
        .collect()
}

fn fix(source: &str) -> String {
    match source {
        "postgres" | "mysql" | "redis" => format!(
            "start the server, or correct its address and credentials in `[[telemetry.{source}]]`; \
             a password variable must also be set for this command"
        ),
        "logs" => {
            "let the node's user read the file, or correct `path` in `[[telemetry.logs]]`".into()
        }
        "journal" => {
            "run the node as root or in the group systemd-journal, with journalctl in PATH".into()
        }
        "kernel" => "let the node read /dev/kmsg, or set `kernel = false` in `[telemetry]`".into(),
        "systemd" => "let the node run systemctl, or set `systemd = false` in `[telemetry]`".into(),
        "statsd" | "otlp" | "syslog" | "remote_write" => {
            format!("free the port, or correct `telemetry.{source}`, and restart the node")
        }
        _ => format!("correct the cause, or the settings of `{source}` under `[telemetry]`"),
    }
}

/// Names the sources that are not read here, because that runs commands, consumes messages or
/// needs the cluster's lease.
fn left_to_the_node(telemetry: &TelemetryConfig) -> Option<Finding> {
    let configured = [
        ("health", !telemetry.health.is_empty()),
        ("checks", !telemetry.checks.is_empty()),
        ("prometheus", !telemetry.prometheus.is_empty()),
        ("kubernetes", telemetry.kubernetes.is_some()),
        ("aws", telemetry.aws.is_some()),
    ];
    let names: Vec<&str> = configured.iter().filter(|c| c.1).map(|c| c.0).collect();
    let message = format!("only a running node reads these: {}", names.join(", "));
    let fix = "start the node and run this again";
    (!names.is_empty()).then(|| Finding::new(Verdict::Skipped, message, fix))
}
