//! Lists the URLs, programs and heartbeats in the configuration, with their latest results.

use super::local::LocalNode;
use crate::cli::CliError;
use crate::cli::client::part;
use crate::cli::out::{Out, Style, Table, maybe, plain};
use hale_config::{Config, fragments};
use hale_model::{ServiceName, redact};
use hale_node::daemon::NodeError;
use hale_support::text::clean;
use hale_telemetry::config::CheckConfig;
use serde::Serialize;
use serde_json::{Value, json};
use std::path::Path;

/// One check.
#[derive(Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    service: Option<ServiceName>,
    /// `passes`, `warns`, `fails` or `unknown`.
    state: &'static str,
    /// What it checks, redacted.
    target: String,
    pub(super) file: String,
}

/// Reads the checks of each file.
pub(super) fn read(node: &LocalNode) -> Result<Vec<Row>, CliError> {
    let invalid = |error| CliError::offline(NodeError::from(error), "see `hale config check`");
    let mut files = vec![node.file.clone()];
    files.extend(fragments::list(&node.file).map_err(invalid)?);

    let mut rows = vec![];
    for file in files {
        let text = std::fs::read_to_string(&file)
            .map_err(|source| CliError::file("read", &file, source))?;
        rows.extend(rows_of(
            &Config::parse(&file, &text).map_err(invalid)?,
            &file,
        ));
    }
    Ok(rows)
}

fn rows_of(config: &Config, file: &Path) -> Vec<Row> {
    let row = |name, service, target: &str| Row {
        name,
        service,
        state: "unknown",
        target: redact::text(target).into_owned(),
        file: file.display().to_string(),
    };

    // A service's `health_url` is a check too, although it has no section of its own.
    let declared = config.services.iter().filter_map(|(name, settings)| {
        let probe = hale_services::health::Probe::of_url(settings.get("health_url")?.as_str()?)?;
        Some(row(
            format!("{name}-{}", probe.kind()),
            name.parse().ok(),
            &probe.target(),
        ))
    });

    let health = config.telemetry.health.iter().filter_map(|check| {
        let probe = check.probe(0).ok()?;
        Some(row(
            check.label(&probe),
            Some(check.service.clone()),
            &probe.target(),
        ))
    });

    let others = config.telemetry.checks.iter();
    let others =
        others.map(|check| row(check.name.clone(), check.service.clone(), &describe(check)));
    declared.chain(health).chain(others).collect()
}

fn describe(check: &CheckConfig) -> String {
    match (check.every, &check.file) {
        (Some(every), Some(file)) => format!("a change of {} every {every}", file.display()),
        (Some(every), None) => format!("a ping every {every}"),
        // Its arguments may hold a password.
        (None, _) => check.argv.first().cloned().unwrap_or_default(),
    }
}

pub(super) async fn print(node: &LocalNode, out: &Out) -> Result<(), CliError> {
    let mut rows = read(node)?;

    // Only a running node has results. Without one, each state stays unknown.
    if let Some((client, host)) = node.client().zip(node.host()) {
        let snapshot: Value = client
            .get(&format!("/v1/hosts/{}/telemetry", part(host.as_str())))
            .await?;
        for row in &mut rows {
            row.state = state(&snapshot["metrics"], &row.name);
        }
    }

    out.value(&json!({ "checks": rows }))?;
    if rows.is_empty() {
        return out.line("This host has no check. `hale watch --help` shows how to add one.");
    }

    let mut table = Table::new(["CHECK", "SERVICE", "STATE", "TARGET"]).with_flexible_end();
    for row in &rows {
        let style = match row.state {
            "passes" => Style::Good,
            "fails" => Style::Bad,
            _ => Style::Warn,
        };
        let (name, target) = (plain(clean(&row.name)), plain(clean(&row.target)));
        table.row([
            name,
            maybe(row.service.as_ref()),
            (row.state.into(), style),
            target,
        ]);
        if out.verbose {
            table.detail(&clean(&row.file));
        }
    }
    table.print(out)
}

fn state(metrics: &Value, name: &str) -> &'static str {
    match (
        metrics["health"]["up"][name].as_f64(),
        metrics["check"]["state"][name].as_f64(),
    ) {
        (Some(1.0), _) | (_, Some(0.0)) => "passes",
        (_, Some(1.0)) => "warns",
        (None, None) => "unknown",
        _ => "fails",
    }
}
