//! Connects the `[services]`, `[telemetry]` and `[executor]` sections, so that the operator
//! specifies each fact only once.

use super::declared::DeclaredSensors;
use super::error::ConfigError;
use super::{Config, SecretSource};
use hale_executor::config::{DatabaseConfig, KUBECTL_OPTIONS};
use hale_model::ledger::MAX_SERVICES;
use hale_model::{ConfigDuration, ServiceName};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;

impl Config {
    /// Returns the configured services of this host, sorted and without duplicates. Budgets that
    /// are a percentage of a service's hosts count these.
    pub fn local_services(&self) -> Vec<ServiceName> {
        let mut all = BTreeSet::from_iter(self.described_services());
        for service in self
            .telemetry
            .checks
            .iter()
            .filter_map(|c| c.service.clone())
        {
            if all.len() < MAX_SERVICES {
                all.insert(service);
            }
        }
        all.into_iter().collect()
    }

    /// Returns those, and the services that only a log names.
    pub(super) fn named_services(&self) -> Vec<ServiceName> {
        let mut all = BTreeSet::from_iter(self.local_services());
        all.extend(self.telemetry.logs.iter().filter_map(|l| l.service.clone()));
        all.into_iter().collect()
    }

    /// Returns the services that have more than a check program. Only these are looked for among the
    /// running units, so that a check alone lets Hale act on nothing that it has not discovered.
    pub(super) fn described_services(&self) -> Vec<ServiceName> {
        let declared = self
            .services
            .keys()
            .filter_map(|n| ServiceName::new(n.clone()).ok());
        let t = &self.telemetry;
        let monitored = t.services.iter().map(|s| s.name.clone());
        let databases = t.postgres.iter().filter_map(|p| p.service.clone());
        let servers = t.mysql.iter().filter_map(|m| m.service.clone());
        let caches = t.redis.iter().filter_map(|r| r.service.clone());
        let checked = t.health.iter().map(|h| h.service.clone());
        let all: BTreeSet<ServiceName> = declared
            .chain(monitored)
            .chain(databases)
            .chain(servers)
            .chain(caches)
            .chain(checked)
            .collect();
        all.into_iter().take(MAX_SERVICES).collect()
    }

    /// Adds the sensors that the facts of each declared service imply, unless they already exist.
    pub(super) fn add_service_sensors(&mut self) -> Result<(), ConfigError> {
        for (name, facts) in &self.services {
            DeclaredSensors::parse(name, facts)?.add_to(&mut self.telemetry);
        }
        Ok(())
    }

    /// Makes the monitored servers and the facts of declared services available to playbooks.
    pub(super) fn share_with_executor(&mut self) {
        self.share_databases();
        self.share_addresses();
        self.share_kubectl_options();
        for sensor in &self.telemetry.redis {
            let (Some(service), Some(source)) = (
                &sensor.service,
                secret_source(&sensor.password_env, &sensor.password_file),
            ) else {
                continue;
            };
            let secret = format!("cache.{service}");
            self.secrets.entry(secret.clone()).or_insert(source);
            let passwords = &mut self.executor.passwords;
            passwords.entry(service.clone()).or_insert(secret);
        }
        for sensor in &self.telemetry.mysql {
            if let (Some(service), false) = (&sensor.service, sensor.connect.is_empty()) {
                let known = self.executor.services.entry(service.clone()).or_default();
                known.insert("mysql_connect".into(), sensor.connect.clone().into());
                known.insert("mysql_client".into(), sensor.client.clone().into());
            }
        }
        for (name, facts) in &self.services {
            if let Ok(service) = ServiceName::new(name.clone()) {
                let known = self.executor.services.entry(service).or_default();
                for (fact, value) in facts {
                    known.entry(fact.clone()).or_insert_with(|| value.clone());
                }
            }
        }
        // Playbooks that run `redis-cli` otherwise know only the host and the port.
        for (service, server) in &self.executor.monitored.redis {
            if let Some(options) = server.special_options() {
                let known = self.executor.services.entry(service.clone()).or_default();
                known
                    .entry("redis_connect".into())
                    .or_insert(options.into());
            }
        }
    }

    /// Passes what other sections say about playbooks to the section from which they are loaded.
    pub(super) fn share_with_library(&mut self) {
        let rules = self.decision.rules.iter();
        self.playbooks.ruled = rules.filter_map(|rule| rule.playbook.clone()).collect();
        let services = self.services.iter();
        self.playbooks.service_keys = services
            .map(|(name, facts)| (name.clone(), facts.keys().cloned().collect()))
            .collect();
    }

    fn share_kubectl_options(&mut self) {
        let source = self.telemetry.kubernetes.as_ref();
        let of_source = source.and_then(|source| source.kubectl_options.clone());
        let service = self.services.get("kubernetes");
        let of_service = service.and_then(|facts| facts.get(KUBECTL_OPTIONS).cloned());
        self.executor.kubectl_options = of_service.or(of_source.map(Value::from));
    }

    fn share_addresses(&mut self) {
        // The first sensor of a service takes precedence, as it does for the password.
        let redis = self.telemetry.redis.iter().rev();
        let mysql = self.telemetry.mysql.iter().rev();
        let monitored = &mut self.executor.monitored;
        monitored.redis = redis
            .filter_map(|sensor| Some((sensor.service.clone()?, sensor.server().ok()?)))
            .collect();
        monitored.mysql = mysql
            .filter_map(|sensor| Some((sensor.service.clone()?, sensor.server())))
            .collect();
    }

    fn share_databases(&mut self) {
        for (n, sensor) in self.telemetry.postgres.iter().enumerate() {
            let service = sensor
                .service
                .as_ref()
                .map_or("postgresql", ServiceName::as_str);
            let name = sensor.name.clone().unwrap_or_else(|| match n {
                0 => service.to_owned(),
                n => format!("{service}-{n}"),
            });
            let secret = format!("database.{name}");
            let source = secret_source(&sensor.password_env, &sensor.password_file);
            self.executor
                .databases
                .entry(name)
                .or_insert(DatabaseConfig {
                    url: sensor.connection_string(),
                    password_secret: source.is_some().then(|| secret.clone()),
                    service: sensor.service.clone(),
                    peer_socket: sensor.peer.then(|| sensor.socket()),
                });
            if let Some(source) = source {
                self.secrets.entry(secret).or_insert(source);
            }
        }
    }

    /// Makes PostgreSQL sensors report a query as soon as the playbook would terminate it. An
    /// invalid parameter is rejected when the playbook is loaded.
    pub(super) fn inherit_query_limit(&mut self) {
        let params = self.playbooks.params.get("postgres_long_query_terminate");
        let limit = params.and_then(|p| match p.get("query_seconds")? {
            Value::String(text) => text.parse().ok(),
            seconds => seconds.as_u64().map(ConfigDuration::secs),
        });
        for sensor in &mut self.telemetry.postgres {
            sensor.longest_query = sensor.longest_query.or(limit);
        }
    }
}

/// Returns the source of a sensor's password, if one is configured.
fn secret_source(env: &Option<String>, file: &Option<PathBuf>) -> Option<SecretSource> {
    let (env, file) = (env.clone(), file.clone());
    (env.is_some() || file.is_some()).then_some(SecretSource { env, file })
}
