//! `hale discover`: prints the configuration that watches what runs on this host.

use super::out::Out;
use super::{CliError, Exit};
use clap::Args;
use hale_config::Config;
use hale_config::found::to_toml;
use hale_model::SourceState;
use hale_node::daemon::{Discovery, NodeError, machine_name};
use hale_support::text;
use serde_json::{Value, json};
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo hale discover                     show the servers and logs that a node would watch
  sudo hale discover > found.toml        start a configuration from them
  hale discover --json | jq .notes

Finds PostgreSQL, MySQL, MariaDB, Redis, nginx, other system units, the programs of Supervisor and
pm2, and Docker and Podman containers, with their logs, and the journal or the syslog file. It needs
no node and ignores the node's configuration. It reads each database once, without a password, and
sends `GET /` to web servers. Comments at the top name what it skipped or could not read, and for
each service what Hale sees and what it would miss.")]
pub(crate) struct DiscoverArgs {}

pub(super) async fn run(out: &Out) -> Exit {
    let offline = |error| CliError::offline(NodeError::from(error), "");
    let empty = Config::default()
        .settled(&machine_name())
        .map_err(offline)?;
    let mut discovery = Discovery::default();
    discovery.scan(&empty);
    let sections = discovery.sections(&empty);
    let mut config = empty.with_found(&sections).map_err(offline)?;
    config.discover_upstreams(&hale_telemetry::discovery::running::running_units());
    config.watch_clients();
    let services = config.telemetry.clients.iter();
    let targets = services.map(|service| hale_host::Target {
        settings: service.settings.clone(),
        ..Default::default()
    });
    let monitoring = hale_services::Monitoring::default();
    Box::pin(monitoring.explore(targets.collect())).await;
    let sources = Box::pin(hale_telemetry::sources::read_once(
        &config.telemetry,
        &monitoring,
    ))
    .await;
    let mut notes = discovery.skipped(&config);
    let failing = sources.iter().filter(|s| s.state == SourceState::Failing);
    notes.extend(failing.map(|s| {
        let source = format!("{} {}", s.name, s.target);
        format!("cannot read {}: {}", source.trim_end(), s.detail)
    }));
    if sections.is_empty() {
        notes.push("found no server, journal or syslog file".to_owned());
    }
    let mut merged = json!({});
    sections.iter().for_each(|part| merge(&mut merged, part));
    out.value(&json!({ "config": merged, "sources": sources, "notes": notes }))?;
    let clients = sources.iter().filter(|source| source.name == "clients");
    notes.extend(clients.map(|source| format!("{}: Hale {}", source.target, source.detail)));
    for note in &notes {
        out.line(format!("# {}", text::one_line(note)))?;
    }
    let gap = if notes.is_empty() { "" } else { "\n" };
    let toml: String = sections.iter().map(to_toml).collect();
    out.line(format!("{gap}{toml}"))?;
    Ok(ExitCode::SUCCESS)
}

/// Merges objects and concatenates lists.
fn merge(into: &mut Value, part: &Value) {
    match (into, part) {
        (Value::Object(into), Value::Object(part)) => {
            for (key, value) in part {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(into), Value::Array(part)) => into.extend(part.iter().cloned()),
        (into, part) => into.clone_from(part),
    }
}
