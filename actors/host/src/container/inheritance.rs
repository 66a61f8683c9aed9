//! The settings that a container takes from its image unless its operator gives them.
//!
//! Docker merges both when it creates the container (moby, `merge` in `daemon/commit.go`), and does
//! not record which came from where.

use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The settings that are inherited as a whole.
const SINGLE: [&str; 5] = ["Cmd", "Entrypoint", "StopSignal", "User", "WorkingDir"];
/// The settings that are inherited key by key, as the variables are.
const KEYED: [&str; 4] = ["ExposedPorts", "Healthcheck", "Labels", "Volumes"];
/// The prefix of a variable's name among the settings.
pub(super) const VARIABLE: &str = "Env.";

/// Values by names such as `User`, `Env.PORT` and `Healthcheck.Retries`.
pub(super) type Settings = BTreeMap<String, String>;

/// Splits `NAME=VALUE`. A name alone removes the image's variable.
fn variable(entry: &Value) -> (String, &str) {
    let entry = entry.as_str().unwrap_or_default();
    let (name, value) = entry.split_once('=').unwrap_or((entry, "\0"));
    (format!("{VARIABLE}{name}"), value)
}

/// Returns the inheritable settings in the `Config` of a container or an image.
pub(super) fn settings(config: &Value) -> Settings {
    let mut all = Settings::new();
    for key in SINGLE {
        let value = &config[key];
        if !value.is_null() && value != "" && value.as_array().is_none_or(|list| !list.is_empty()) {
            all.insert(key.into(), value.to_string());
        }
    }
    for key in KEYED {
        for (name, value) in config[key].as_object().into_iter().flatten() {
            all.insert(format!("{key}.{name}"), value.to_string());
        }
    }
    for (name, value) in config["Env"].as_array().into_iter().flatten().map(variable) {
        all.insert(name, value.into());
    }
    all
}

/// Removes each inheritable setting from a `Config` unless it `is_given`.
pub(super) fn retain(config: &mut Map<String, Value>, is_given: impl Fn(&str) -> bool) {
    for (key, value) in config {
        match value {
            Value::Array(all) if key == "Env" => all.retain(|entry| is_given(&variable(entry).0)),
            Value::Object(all) if KEYED.contains(&key.as_str()) => {
                all.retain(|name, _| is_given(&format!("{key}.{name}")));
            }
            _ if SINGLE.contains(&key.as_str()) && !is_given(key) => *value = Value::Null,
            _ => {}
        }
    }
}
