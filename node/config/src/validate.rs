//! Checks the constraints that the configuration's types do not express.

use super::error::{ConfigError, invalid};
use super::{ClusterConfig, Config, DecisionConfig};
use hale_executor::config::ExecutorConfig;
use hale_model::signal::are_names_within_limits;
use std::time::Duration;

const LOG_LEVELS: [&str; 5] = ["error", "warn", "info", "debug", "trace"];
const MIN_TTL: Duration = Duration::from_secs(1);
const MAX_LEASE_TTL: Duration = Duration::from_secs(86_400);
const MAX_APPROVAL_TTL: Duration = Duration::from_secs(7 * 86_400);
/// Leaves room for the names that a node finds by itself.
const MAX_ALIASES: usize = 12;

impl Config {
    /// Returns the first violated constraint.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        self.telemetry.validate().map_err(ConfigError::Telemetry)?;
        self.baseline.check().map_err(ConfigError::Baseline)?;
        self.decision.check()?;
        self.breakers.check()?;
        self.heartbeat.check()?;
        super::alerts::check(&self.alerts)?;
        self.audit.check()?;
        self.oidc.iter().try_for_each(|oidc| oidc.check())?;
        self.redaction.compile()?;
        if !LOG_LEVELS.contains(&self.node.log_level.as_str()) {
            let why = "must be error, warn, info, debug or trace";
            return Err(invalid("node.log_level", why));
        }
        if self.node.aliases.len() > MAX_ALIASES || !are_names_within_limits(&self.node.aliases) {
            let why = format!("must be at most {MAX_ALIASES} names of at most 255 bytes");
            return Err(invalid("node.aliases", why));
        }
        self.cluster.check()?;
        check_executor(&self.executor)?;
        for (name, source) in &self.secrets {
            if source.env.is_some() == source.file.is_some() {
                let why = "set exactly one of env = \"VARIABLE\" and file = \"/path\"";
                return Err(invalid(format!("secrets.{name}"), why));
            }
        }
        Ok(())
    }
}

impl DecisionConfig {
    fn check(&self) -> Result<(), ConfigError> {
        let are_valid = |execute_at: f64, ask_at: f64| {
            (0.0..=1.0).contains(&ask_at) && (ask_at..=1.0).contains(&execute_at)
        };
        let thresholds =
            "thresholds must satisfy 0 <= ask_at <= execute_at <= 1, e.g. 0.70 and 0.90";
        if !are_valid(self.execute_at, self.ask_at) {
            return Err(invalid("decision", thresholds));
        }
        for (n, rule) in self.rules.iter().enumerate() {
            let at = format!("decision.rules[{n}]");
            let has_effect =
                rule.level.is_some() || rule.execute_at.is_some() || rule.ask_at.is_some();
            if !has_effect {
                let why = "the rule has no effect; set `level`, `execute_at` or `ask_at`";
                return Err(invalid(&at, why));
            }
            let execute_at = rule.execute_at.unwrap_or(1.0);
            let ask_at = rule.ask_at.unwrap_or(execute_at.min(self.ask_at));
            if !are_valid(execute_at, ask_at) {
                return Err(invalid(&at, thresholds));
            }
        }
        if !(0.0..=1.0).contains(&self.autonomy.demote_below) {
            let why = "must be a fraction from 0 to 1, e.g. 0.8";
            return Err(invalid("decision.autonomy.demote_below", why));
        }
        Ok(())
    }
}

impl ClusterConfig {
    /// Checks the constraints that do not involve other sections.
    pub fn check(&self) -> Result<(), ConfigError> {
        if ![3, 5].contains(&self.voters) {
            return Err(invalid("cluster.voters", "must be 3 or 5"));
        }
        if !hale_model::ledger::EXPIRE_AFTER.contains(&self.expire_after.0) {
            let why = "must be between 1s and 30d, e.g. 10m";
            return Err(invalid("cluster.expire_after", why));
        }
        if self.zone.as_ref().is_some_and(|z| z.len() > 64) {
            return Err(invalid("cluster.zone", "must be at most 64 bytes"));
        }
        if self.advertise.is_some_and(|a| a.ip().is_unspecified()) {
            let why = "must be an address at which peers can reach this host, e.g. 10.0.0.5:7118";
            return Err(invalid("cluster.advertise", why));
        }
        for seed in &self.seeds {
            if hale_host::address::split(seed).is_none_or(|(_, port)| port == 0) {
                let why = format!("`{seed}` is not HOST:PORT, e.g. db-1.internal:7118");
                return Err(invalid("cluster.seeds", why));
            }
        }
        Ok(())
    }
}

fn check_executor(executor: &ExecutorConfig) -> Result<(), ConfigError> {
    if !(MIN_TTL..=MAX_LEASE_TTL).contains(&executor.lease_ttl) {
        let why = "must be between 1s and 24h, e.g. 30s";
        return Err(invalid("executor.lease_ttl", why));
    }
    if !(MIN_TTL..=MAX_APPROVAL_TTL).contains(&executor.approval_ttl) {
        let why = "must be between 1s and 7d, e.g. 30m";
        return Err(invalid("executor.approval_ttl", why));
    }
    for (name, database) in &executor.databases {
        let url = database
            .url
            .parse::<hale_host::clients::postgres::Address>();
        url.map_err(|why| invalid(format!("executor.databases.{name}.url"), why))?;
    }
    if executor.max_runs == 0 || executor.max_waiting == 0 {
        let why =
            "max_runs and max_waiting must be at least 1; to pause remediation, run `hale freeze`";
        return Err(invalid("executor.max_runs", why));
    }
    Ok(())
}
