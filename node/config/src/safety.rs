//! The `[breakers]` and `[redaction]` sections.

use super::error::{ConfigError, invalid};
use hale_model::redact::Patterns;
use serde::Deserialize;

/// The circuit breakers on unattended runs.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BreakersConfig {
    /// The maximum number of unattended runs on this host per hour; 0 for no limit.
    pub runs_per_hour: u32,
    /// The share of one service's hosts that may be changed at once; 100 for no limit.
    pub(crate) hosts_percent: u8,
}

impl Default for BreakersConfig {
    fn default() -> Self {
        Self {
            runs_per_hour: 6,
            hosts_percent: 25,
        }
    }
}

impl BreakersConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        match self.hosts_percent {
            1..=100 => Ok(()),
            _ => Err(invalid(
                "breakers.hosts_percent",
                "must be a percentage from 1 to 100",
            )),
        }
    }
}

/// Redaction patterns in addition to the built-in rules.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RedactionConfig {
    /// Regular expressions. A match is masked, or only its group `secret` if it has one.
    pub(crate) patterns: Vec<String>,
}

impl RedactionConfig {
    /// Compiles the patterns.
    pub fn compile(&self) -> Result<Patterns, ConfigError> {
        Patterns::compile(&self.patterns).map_err(|why| invalid("redaction.patterns", why))
    }
}
