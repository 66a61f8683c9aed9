//! Collects diagnostics for a failed case.

use super::host::Host;
use super::node::LOG;
use serde_json::Value;
use std::fmt::Write;
use std::time::Duration;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);
const LOG_LINES: &str = "40";

/// Returns the notifications, each incident's decision, the audit records and the end of the log.
pub(crate) fn of(host: &Host, notifications: &[String]) -> String {
    let mut diagnostics = String::new();
    for text in notifications {
        section(&mut diagnostics, "notification", text);
    }
    for id in incidents(host) {
        section(
            &mut diagnostics,
            &format!("hale why {id}"),
            &output(host, &["hale", "why", &id]),
        );
    }
    for record in records(host) {
        section(&mut diagnostics, "record", &format!("{record:#}"));
    }
    section(
        &mut diagnostics,
        "end of the node's log",
        &output(host, &["tail", "--lines", LOG_LINES, LOG]),
    );
    let failed = output(host, &["systemctl", "--failed", "--no-legend", "--plain"]);
    section(&mut diagnostics, "failed units", &failed);
    diagnostics
}

fn section(diagnostics: &mut String, title: &str, text: &str) {
    if !text.trim().is_empty() {
        let _ = writeln!(diagnostics, "── {title}\n{}", text.trim_end());
    }
}

fn output(host: &Host, argv: &[&str]) -> String {
    host.run(argv, COMMAND_TIMEOUT)
        .map_or_else(|why| why, |ended| ended.output)
}

fn incidents(host: &Host) -> Vec<String> {
    let output = output(host, &["hale", "incidents", "--state", "all", "--json"]);
    let rows: Vec<Value> = serde_json::from_str(&output).unwrap_or_default();
    rows.iter()
        .filter_map(|r| r["id"].as_str().map(str::to_owned))
        .collect()
}

/// Returns the audit records without the fields that `hale why` already shows.
fn records(host: &Host) -> Vec<Value> {
    let output = output(host, &["hale", "audit", "export", "-"]);
    let entries = output
        .lines()
        .filter_map(|l| serde_json::from_str::<Value>(l).ok());
    let bodies = entries
        .filter(|e| e["kind"] == "record")
        .filter_map(|e| serde_json::from_str::<Value>(e["body"].as_str()?).ok());
    bodies
        .map(|mut record| {
            if let Some(fields) = record.as_object_mut() {
                fields
                    .retain(|k, _| k.ends_with("_log") || ["outcome", "decision"].contains(&&**k));
            }
            record
        })
        .collect()
}
