//! What a reading of the host is about.

use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// What the facts are about.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Target {
    /// The service's `name` and settings, overlaid with the playbook's `target`.
    pub settings: Map<String, Value>,
    /// The incident as playbooks see it; `null` if there is none.
    pub incident: Value,
}

impl Target {
    /// Returns the target for a service, without an incident.
    pub fn of_service(name: &hale_model::ServiceName, settings: &BTreeMap<String, Value>) -> Self {
        let mut target = Self::default();
        target.settings.extend(settings.clone());
        target.settings.insert("name".into(), name.as_str().into());
        target
    }

    /// Returns a setting that is a non-empty string, such as `unit`.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.settings.get(key)?.as_str().filter(|s| !s.is_empty())
    }

    /// Returns a setting that is a whole number, such as `port`.
    pub fn number(&self, key: &str) -> Option<u64> {
        self.settings.get(key)?.as_u64()
    }
}
