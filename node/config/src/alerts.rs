//! The table of alerts: `[[alerts]]`, followed by the built-in rows in `alerts.toml`.

use super::Config;
use super::error::{ConfigError, invalid};
use hale_model::event::matches_wildcard;
use hale_model::signal::{ALERT_SYMPTOMS, AlertSymptom, SignalLabels};
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;
use std::time::Duration;

/// The maximum number of configured rows.
const MAX_ROWS: usize = 256;
/// The value of `symptom` that overrides a later row's.
const NO_SYMPTOM: &str = "none";
/// The allowed values of `resolves_within`. An outage may go unreported for that long.
const RESOLUTION_TIMES: RangeInclusive<ConfigDuration> =
    ConfigDuration::secs(10)..=ConfigDuration::secs(900);

static BUILT_IN: LazyLock<Vec<AlertRow>> = LazyLock::new(|| {
    let file: Result<BTreeMap<String, _>, _> = toml::from_str(include_str!("alerts.toml"));
    let rows = file.ok().and_then(|mut file| file.remove("alerts"));
    rows.unwrap_or_default()
});

/// What a label can name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The host, possibly within an address or a URL.
    Host,
    /// A service, by its name, unit or container.
    Service,
    /// A systemd unit.
    Unit,
    /// The address or URL of a service.
    Address,
    /// A mount point.
    Mount,
    /// A network interface.
    Interface,
}

/// What the alerts with certain names mean.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlertRow {
    /// Patterns for `alertname`, in which `*` stands for any text.
    names: Vec<String>,
    symptom: Option<String>,
    /// The name of a service or of its software.
    service: Option<ServiceName>,
    /// How long such an alert may go on firing after its service has recovered.
    resolves_within: Option<ConfigDuration>,
    /// The labels for each role, best first.
    #[serde(default)]
    labels: BTreeMap<Role, Vec<String>>,
}

/// The rows that apply to one alert, in order of precedence.
pub struct AlertMapping<'a> {
    rows: Vec<&'a AlertRow>,
    labels: &'a SignalLabels,
}

impl<'a> AlertMapping<'a> {
    /// Returns the symptom of the first row that has one.
    pub fn symptom(&self) -> Option<&'static AlertSymptom> {
        AlertSymptom::named(self.rows.iter().find_map(|row| row.symptom.as_deref())?)
    }

    /// Returns the service of the first row that names one.
    pub fn service(&self) -> Option<&'a ServiceName> {
        let mut rows = self.rows.iter().copied();
        rows.find_map(|row| row.service.as_ref())
    }

    /// Returns that setting of the first row that has it.
    pub fn resolves_within(&self) -> Option<Duration> {
        Some(self.rows.iter().find_map(|row| row.resolves_within)?.0)
    }

    /// Returns the address that was probed. An `instance` that is a URL is one in any alert.
    pub fn address(&self) -> Option<&'a str> {
        let url = self
            .labels
            .get("instance")
            .filter(|own| own.contains("://"));
        self.value(Role::Address).or(url.map(String::as_str))
    }

    /// Returns the names and values of the alert's labels that have a role, best first.
    pub fn labels(&self, role: Role) -> Vec<(&'a str, &'a str)> {
        let labels = self.labels;
        let names = self.rows.iter().filter_map(|row| row.labels.get(&role));
        let found = names
            .flatten()
            .filter_map(|name| labels.get_key_value(name));
        let found = found.map(|(name, value)| (name.as_str(), value.as_str()));
        found.filter(|(_, value)| !value.is_empty()).collect()
    }

    /// Returns the values of those labels.
    pub fn values(&self, role: Role) -> Vec<&'a str> {
        Vec::from_iter(self.labels(role).into_iter().map(|(_, value)| value))
    }

    /// Returns the value of the best label for a role.
    pub fn value(&self, role: Role) -> Option<&'a str> {
        self.values(role).first().copied()
    }
}

impl Config {
    /// Looks an alert up in the table.
    pub fn alert_mapping<'a>(&'a self, name: &str, labels: &'a SignalLabels) -> AlertMapping<'a> {
        let applies = |row: &&AlertRow| row.names.iter().any(|p| matches_wildcard(p, name));
        let rows = self.alerts.iter().chain(BUILT_IN.iter());
        AlertMapping {
            rows: rows.filter(applies).collect(),
            labels,
        }
    }
}

pub(super) fn check(rows: &[AlertRow]) -> Result<(), ConfigError> {
    if rows.len() > MAX_ROWS {
        let why = format!("must have at most {MAX_ROWS} rows");
        return Err(invalid("alerts", why));
    }
    for (n, row) in rows.iter().enumerate() {
        if row.names.is_empty() || row.names.iter().any(String::is_empty) {
            let why = r#"must list names of alerts, e.g. ["ShopDown", "Disk*"]"#;
            return Err(invalid(format!("alerts[{n}].names"), why));
        }
        if row
            .resolves_within
            .is_some_and(|time| !RESOLUTION_TIMES.contains(&time))
        {
            let why = r#"must be a duration from "10s" to "15m""#;
            return Err(invalid(format!("alerts[{n}].resolves_within"), why));
        }
        let is_known = |name: &str| name == NO_SYMPTOM || AlertSymptom::named(name).is_some();
        if !row.symptom.as_deref().is_none_or(is_known) {
            let known = Vec::from_iter(ALERT_SYMPTOMS.iter().map(|symptom| symptom.name));
            let why = format!("must be {} or {NO_SYMPTOM}", known.join(", "));
            return Err(invalid(format!("alerts[{n}].symptom"), why));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Config, ConfigError> {
        Config::parse("hale.toml".as_ref(), text)?.settled("db-1")
    }

    #[test]
    fn the_built_in_rows_are_valid_and_name_every_symptom() {
        let config = read(include_str!("alerts.toml")).unwrap();
        assert_eq!(config.alerts, *BUILT_IN);
        let of_host = &BUILT_IN.last().unwrap().labels[&Role::Host];
        assert_eq!(*of_host, hale_model::hosts::HOST_LABELS);
        let manual = include_str!("../../../docs/sources/alertmanager.md");
        for AlertSymptom { name, .. } in ALERT_SYMPTOMS {
            let mut rows = BUILT_IN.iter();
            assert!(rows.any(|r| r.symptom.as_deref() == Some(*name)), "{name}");
            assert!(manual.contains(&format!("`{name}`")), "{name}");
        }
    }

    #[test]
    fn a_configured_row_precedes_the_built_in_ones() {
        let text = "[[alerts]]\nnames = ['HostOutOf*']\nsymptom = 'none'\nlabels.host = ['box']";
        let labels = [("box", "db-2"), ("instance", "db-1:9100")];
        let labels = labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let (plain, config) = (read("").unwrap(), read(text).unwrap());
        let before = plain.alert_mapping("HostOutOfMemory", &labels);
        assert_eq!(before.symptom().unwrap().name, "memory_full");
        let after = config.alert_mapping("HostOutOfMemory", &labels);
        assert_eq!(after.symptom(), None);
        assert_eq!(after.values(Role::Host), ["db-2", "db-1:9100"]);
    }

    #[test]
    fn a_bad_row_is_rejected_with_what_is_allowed() {
        for (row, expected) in [
            ("names = []", "alerts[0].names"),
            ("names = ['A']\nsymptom = 'full'", "disk_full, inodes_full"),
            ("names = ['A']\nresolves_within = '1h'", "\"15m\""),
            ("names = ['A']\nlabels.disk = ['d']", "`mount`"),
        ] {
            let error = read(&format!("[[alerts]]\n{row}")).unwrap_err();
            let error = format!("{error} {error:?}");
            assert!(error.contains(expected), "{error}");
        }
    }
}
