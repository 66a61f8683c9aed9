//! Adds what discovery has found to the configuration. The file wins, key by key.

mod identity;

pub use identity::Found;

use super::error::invalid;
use super::{Config, ConfigError, TelemetryConfig};
use hale_model::{ServiceName, products};
use hale_telemetry::config::HealthConfig;
use serde_json::Value;

/// The files in which a syslog daemon collects a host's messages, on Debian and on Red Hat.
pub const SYSLOG_FILES: [&str; 2] = ["/var/log/syslog", "/var/log/messages"];

impl Config {
    /// Returns the sections of the found services, each under the name of the configured service
    /// that it completes, if there is one.
    pub fn adopt(&self, found: Vec<(Found<'_>, Value)>) -> Vec<Value> {
        let mut open = self.named_services();
        open.retain(|service| !self.is_complete(service));

        // A name is better evidence than an address, which may be that of the service's proxy.
        let mut take = |fits: &dyn Fn(&ServiceName) -> bool| {
            let at = open.iter().position(fits)?;
            Some(open.remove(at))
        };
        let namesakes = found
            .iter()
            .map(|(one, _)| take(&|s| self.shares_name(s, *one)));
        let namesakes = Vec::from_iter(namesakes);

        // A service that only a check program or a log names does not rename what is found.
        let described = self.described_services();
        let mut all = vec![];
        for ((one, sections), namesake) in found.into_iter().zip(namesakes) {
            let fits = |s: &ServiceName| described.contains(s) && self.may_adopt(s, one);
            let is_taken = described.iter().any(|s| s.as_str() == one.name());
            match namesake.or_else(|| take(&fits)) {
                Some(service) => all.push(renamed(sections, one.name(), service.as_str())),
                None if is_taken => {}
                None => all.push(sections),
            }
        }
        all
    }

    /// Returns whether the configuration already decides how the host's system log is read.
    pub fn has_system_log(&self) -> bool {
        let telemetry = &self.telemetry;
        let mut logs = telemetry.logs.iter();
        let follows_file = logs.any(|log| log.syslog || SYSLOG_FILES.contains(&log.path.as_str()));
        follows_file || telemetry.journal.is_some()
    }

    /// Appends sections in the form of a configuration file to this settled configuration.
    pub fn with_found(mut self, sections: &[Value]) -> Result<Self, ConfigError> {
        if sections.is_empty() {
            return Ok(self);
        }
        for section in sections {
            let found = toml::from_str::<Self>(&to_toml(section));
            let found = found.map_err(|e| invalid("telemetry.discover", e.message()))?;
            for (name, mut settings) in found.services {
                // A team that has given a section the very name of a product may mean that product.
                if self.services.contains_key(&name) && products::name_of_daemon(&name).is_some() {
                    settings.retain(|key, value| key != "software" || value != products::OTHER);
                }
                self.forget_guessed_software(&name);
                let own = self.services.entry(name).or_default();
                for (key, value) in settings {
                    own.entry(key).or_insert(value);
                }
            }
            let known = self.telemetry.health.len();
            add_sensors(&mut self.telemetry, found.telemetry);
            self.note_possible_jobs(known);

            // Discovery finds a URL only in a label, which the team has written too.
            if let Some(written) = &mut self.written {
                written.add_urls(&self.telemetry.health[known..]);
            }
        }

        // The host name is already resolved.
        self.settled("")
    }

    /// Marks the services for which the file names a unit, and whose only health checks follow the
    /// first `known`. A job may listen too, to serve its metrics, and must not run twice.
    fn note_possible_jobs(&mut self, known: usize) {
        let (own, found) = self.telemetry.health.split_at(known);
        for service in found.iter().map(|check| &check.service) {
            let is_located = self.written.iter().any(|w| w.located.contains(service));
            if is_located && own.iter().all(|check| check.service != *service) {
                let facts = self.executor.services.entry(service.clone()).or_default();
                facts.insert(hale_host::unit::MAY_BE_JOB.into(), true.into());
            }
        }
    }

    /// Drops the software that only a service's name has suggested, because discovery knows better.
    fn forget_guessed_software(&mut self, name: &str) {
        let service = ServiceName::new(name).ok();
        if let Some(facts) = service.and_then(|service| self.executor.services.get_mut(&service))
            && facts.get("software").and_then(Value::as_str) == products::name_of_service(name)
        {
            facts.remove("software");
        }
    }
}

/// Moves the sections of a found service to another name.
fn renamed(mut sections: Value, from: &str, to: &str) -> Value {
    if from == to {
        return sections;
    }
    if let Some(services) = sections["services"].as_object_mut()
        && let Some(settings) = services.remove(from)
    {
        services.insert(to.into(), settings);
    }

    let kinds = sections.get_mut("telemetry").and_then(Value::as_object_mut);
    for (kind, sensors) in kinds.into_iter().flatten() {
        let keys: &[&str] = match kind.as_str() {
            "services" => &["name"],
            "health" | "logs" => &["service"],
            _ => &["service", "name"],
        };
        for sensor in sensors.as_array_mut().into_iter().flatten() {
            for key in keys {
                sensor[*key] = to.into();
            }
        }
    }
    sections
}

/// Adds the found sensors for which the file has no counterpart.
fn add_sensors(all: &mut TelemetryConfig, mut found: TelemetryConfig) {
    // The file's sensor of a database has its credentials.
    found
        .postgres
        .retain(|new| all.postgres.iter().all(|own| own.service != new.service));
    found
        .mysql
        .retain(|new| all.mysql.iter().all(|own| own.service != new.service));
    found
        .redis
        .retain(|new| all.redis.iter().all(|own| own.service != new.service));
    found.postgres.iter_mut().for_each(|s| s.is_found = true);
    found.redis.iter_mut().for_each(|s| s.is_found = true);
    for sensor in &mut found.mysql {
        (sensor.is_found, sensor.is_probe) = (true, true);
    }
    all.postgres.extend(found.postgres);
    all.mysql.extend(found.mysql);
    all.redis.extend(found.redis);

    found
        .logs
        .retain(|new| all.logs.iter().all(|log| log.path != new.path));
    all.logs.extend(found.logs);
    all.journal = all.journal.take().or(found.journal);

    for new in found.services {
        match all.services.iter_mut().find(|own| own.name == new.name) {
            Some(own) if own.processes.is_empty() => own.processes = new.processes,
            Some(_) => {}
            None => all.services.push(new),
        }
    }

    // A check of its port would fail each time that a job ends.
    found
        .health
        .retain(|new| !all.may_exit.contains(&new.service) || new.http.is_some());

    // The team may have written its URL because the probe's `GET /` has an effect.
    for mut new in found.health {
        let own = Vec::from_iter(all.health.iter().filter(|own| own.service == new.service));
        if own.iter().any(|own| has_same_address(own, &new)) {
            continue;
        }
        if !own.is_empty() {
            new.name = Some(format!("{}-listener", new.service));
        }
        all.health.push(new);
    }
}

fn has_same_address(one: &HealthConfig, other: &HealthConfig) -> bool {
    let port = |check: &HealthConfig| Some(check.probe(0).ok()?.endpoint()?.1);
    port(one).is_some() && port(one) == port(other) || one.unix.is_some() && one.unix == other.unix
}

/// Formats sections as TOML. Several results can be concatenated.
pub fn to_toml(sections: &Value) -> String {
    let mut text = String::new();
    let tables = entries(sections).flat_map(|(outer, tables)| {
        entries(tables).map(move |(inner, table)| (format!("{outer}.{}", key(inner)), table))
    });
    for (name, value) in tables {
        let (header, tables) = match value {
            Value::Array(tables) => (format!("[[{name}]]"), tables.as_slice()),
            table => (format!("[{name}]"), std::slice::from_ref(table)),
        };
        for table in tables {
            text += &format!("{header}\n");
            for (key, value) in entries(table) {
                text += &format!("{key} = {}\n", literal(value));
            }
            text.push('\n');
        }
    }
    text
}

/// Formats a key. A service's name may contain `.` and `@`, which need quotes.
fn key(name: &str) -> String {
    match name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    {
        true => name.to_owned(),
        false => literal(&name.into()),
    }
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Formats a value. JSON's strings, numbers and lists are valid TOML once the remaining control
/// characters are escaped.
fn literal(value: &Value) -> String {
    let escape = |c: char| match c.is_control() {
        true => format!("\\u{:04x}", u32::from(c)),
        false => c.to_string(),
    };
    value.to_string().chars().map(escape).collect()
}

#[cfg(test)]
mod tests;
