//! Reads the configuration file and resolves the values that depend on other values.

use super::Config;
use super::error::{ConfigError, invalid};
use super::fragments::{self, unreadable};
use super::written::Written;
use hale_model::HostName;
use hale_telemetry::discovery::units::qualified_name;
use std::path::Path;

impl Config {
    /// Reads and parses a configuration file, with its [fragments].
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let text = std::fs::read_to_string(path).map_err(unreadable(path))?;
        let (config, others) = (Self::parse(path, &text)?, fragments::list(path)?);
        if others.is_empty() {
            return Ok(config);
        }

        // Each is parsed by itself first, so that an error names its file and line.
        let mut all: toml::Table = toml::from_str(&text).map_err(malformed(path))?;
        for other in &others {
            let text = std::fs::read_to_string(other).map_err(unreadable(other))?;
            Self::parse(other, &text)?;
            fragments::merge(&mut all, toml::from_str(&text).map_err(malformed(other))?);
        }
        let mut config: Self = all
            .try_into()
            .map_err(malformed(&fragments::directory(path)))?;
        config.share_with_library();
        Ok(config)
    }

    /// Parses the contents of one file. `path` is used only in errors.
    pub fn parse(path: &Path, text: &str) -> Result<Self, ConfigError> {
        let mut config: Self = toml::from_str(text).map_err(malformed(path))?;
        config.share_with_library();
        Ok(config)
    }

    /// Returns whether `test` holds for any environment variable that a readable file names.
    pub fn any_variable(path: &Path, test: &dyn Fn(&str) -> bool) -> bool {
        let mut files = fragments::list(path).unwrap_or_default();
        files.push(path.to_owned());
        files.iter().any(|file| {
            let text = std::fs::read_to_string(file).unwrap_or_default();
            let table = text.parse::<toml::Table>();
            table.is_ok_and(|table| any_variable("", &table.into(), test))
        })
    }

    /// Resolves the values that depend on the machine's host name or on other sections, then
    /// validates the result.
    pub fn settled(mut self, machine: &str) -> Result<Self, ConfigError> {
        self.resolve_identity(machine)?;
        self.rename_units(qualified_name);
        self.add_service_sensors()?;
        self.assign_instances();
        self.share_with_executor();
        self.inherit_query_limit();
        self.add_sensor_facts();
        self.add_tcp_checks(|_| true);
        if self.written.is_none() {
            self.written = Some(Written::of(&self));
        }
        self.executor.max_hosts_percent = Some(self.breakers.hosts_percent);
        self.executor.has_terminals = self.node.terminals;
        self.validate()?;
        Ok(self)
    }

    /// Determines the host name and passes it to telemetry, with the environment and the tags.
    fn resolve_identity(&mut self, machine: &str) -> Result<(), ConfigError> {
        let (node, telemetry) = (&mut self.node, &mut self.telemetry);
        let host = match node.host.clone().or_else(|| telemetry.host.clone()) {
            Some(host) => host,
            None => HostName::new(machine)
                .map_err(|e| invalid("node.host", format!("{e}; set a valid host name")))?,
        };
        node.host = Some(host.clone());
        telemetry.host = Some(host);
        telemetry.aliases.clone_from(&node.aliases);
        telemetry.environment.clone_from(&node.environment);
        for (name, value) in &node.tags {
            telemetry
                .tags
                .entry(name.clone())
                .or_insert_with(|| value.clone());
        }
        Ok(())
    }
}

fn malformed(path: &Path) -> impl Fn(toml::de::Error) -> ConfigError {
    move |source| ConfigError::Parse {
        path: path.to_owned(),
        source: Box::new(source),
    }
}

/// Applies `test` to the values of the keys `env` and `*_env`, at any depth.
fn any_variable(key: &str, value: &toml::Value, test: &dyn Fn(&str) -> bool) -> bool {
    match value {
        toml::Value::String(name) => (key == "env" || key.ends_with("_env")) && test(name),
        toml::Value::Array(items) => items.iter().any(|item| any_variable(key, item, test)),
        toml::Value::Table(table) => table.iter().any(|(k, v)| any_variable(k, v, test)),
        _ => false,
    }
}
