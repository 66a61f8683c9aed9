//! The settings with which a container was created, in the form that a snapshot keeps.

use super::inheritance::{self, VARIABLE};
use super::state::text;
use hale_model::Digest;
use hale_model::quantity::Unit;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const MAX_VARIABLES: usize = 256;
const MAX_INHERITABLE: usize = 256;
const MAX_NAMES: usize = 10;
/// The length of the random name of an anonymous volume.
const VOLUME_ID_BYTES: usize = 64;

/// A container's settings. The command and the variables may hold secrets, so it has only their
/// digests, which never leave the host.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Definition {
    settings: BTreeMap<String, String>,
    command: Option<Digest>,
    environment: BTreeMap<String, Digest>,
    /// The other settings that an image can supply. Release 0.12 did not record them.
    inheritable: Option<BTreeMap<String, Digest>>,
}

impl Definition {
    pub(super) fn parse(inspected: &Value) -> Self {
        let (config, host) = (&inspected["Config"], &inspected["HostConfig"]);
        let memory = host["Memory"].as_f64().filter(|bytes| *bytes > 0.0);
        let settings = [
            ("mounts", Some(list(items(&inspected["Mounts"]).map(mount)))),
            ("ports", Some(list(ports(&host["PortBindings"])))),
            (
                "memory limit",
                memory.map(|bytes| Unit::Bytes.format(bytes)),
            ),
            ("user", text(&config["User"]).map(str::to_owned)),
            (
                "restart policy",
                text(&host["RestartPolicy"]["Name"])
                    .filter(|p| *p != "no")
                    .map(str::to_owned),
            ),
        ];
        let shown =
            |value: Option<String>| value.filter(|v| !v.is_empty()).unwrap_or("none".into());
        let variables = items(&config["Env"]).filter_map(|v| v.as_str()?.split_once('='));
        // Podman sets this one to the ID, which changes with each new container.
        let variables = variables.filter(|(name, _)| *name != "HOSTNAME");
        let command = format!("{} {}", inspected["Path"], inspected["Args"]);
        let inheritable = inheritance::settings(config)
            .into_iter()
            .filter(|(name, _)| !name.starts_with(VARIABLE))
            .take(MAX_INHERITABLE)
            .map(|(name, value)| (name, Digest::of(value.as_bytes())));
        Self {
            inheritable: Some(inheritable.collect()),
            settings: settings
                .map(|(name, value)| (name.to_owned(), shown(value)))
                .into(),
            command: Some(Digest::of(command.as_bytes())),
            environment: variables
                .take(MAX_VARIABLES)
                .map(|(name, value)| (name.to_owned(), Digest::of(value.as_bytes())))
                .collect(),
        }
    }

    /// Returns whether an inheritable setting is known to have had another value than `default`.
    pub(super) fn differs(&self, name: &str, default: Option<&str>) -> bool {
        let own = match (name.strip_prefix(VARIABLE), &self.inheritable) {
            (Some(variable), _) => self.environment.get(variable),
            (None, Some(all)) => all.get(name),
            (None, None) => return false,
        };
        own.copied() != default.map(|value| Digest::of(value.as_bytes()))
    }

    /// Returns whether it is known to have a label with this value.
    pub fn has_label(&self, name: &str, value: &str) -> bool {
        let value = Value::from(value).to_string();
        self.inheritable.is_some() && !self.differs(&format!("Labels.{name}"), Some(&value))
    }

    /// Adds what an older release did not record, from a later reading of the same settings.
    pub fn complete(&mut self, now: &Self) {
        if self.inheritable.is_none() && now.changes_since(self).is_empty() {
            self.inheritable.clone_from(&now.inheritable);
        }
    }

    /// Returns each difference from an earlier definition, as a subject and a predicate.
    pub fn changes_since(&self, old: &Self) -> Vec<(String, String)> {
        let mut changes = vec![];
        if self.command != old.command {
            changes.push(("container command".to_owned(), "changed".to_owned()));
        }
        let names: BTreeSet<&String> = self
            .environment
            .keys()
            .chain(old.environment.keys())
            .collect();
        let describe = |name: &String| match (old.environment.get(name), self.environment.get(name))
        {
            (None, _) => Some(format!("added {name}")),
            (_, None) => Some(format!("removed {name}")),
            (before, after) => (before != after).then(|| format!("new value of {name}")),
        };
        let mut variables: Vec<String> = names.into_iter().filter_map(describe).collect();
        if variables.len() > MAX_NAMES {
            let more = variables.split_off(MAX_NAMES).len();
            variables.push(format!("{more} more"));
        }
        if !variables.is_empty() {
            let predicate = format!("changed ({})", variables.join(", "));
            changes.push(("container environment".to_owned(), predicate));
        }
        for (name, new) in &self.settings {
            if let Some(old) = old.settings.get(name).filter(|old| *old != new) {
                let predicate = format!("changed from {old} to {new}");
                changes.push((format!("container {name}"), predicate));
            }
        }
        changes
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Joins items in a fixed order. The engines list them in any.
fn list(items: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(BTreeSet::from_iter(items)).join(", ")
}

fn mount(mount: &Value) -> String {
    let source = match text(&mount["Name"]) {
        Some(name) if name.len() == VOLUME_ID_BYTES => "volume",
        name => name.or(text(&mount["Source"])).unwrap_or("tmpfs"),
    };
    let mode = if mount["RW"] == false { ":ro" } else { "" };
    let destination = text(&mount["Destination"]).unwrap_or_default();
    format!("{source}:{destination}{mode}")
}

fn ports(bindings: &Value) -> Vec<String> {
    let mut all = vec![];
    for (inner, outer) in bindings.as_object().into_iter().flatten() {
        for binding in items(outer) {
            let parts = [
                text(&binding["HostIp"]),
                text(&binding["HostPort"]),
                Some(inner.as_str()),
            ];
            all.push(Vec::from_iter(parts.into_iter().flatten()).join(":"));
        }
    }
    all
}
