//! Checks the parts of a configuration that depend on the environment, on files or on playbooks.
//! `hale config check` and a reload share these checks, which change nothing and send no request.

use super::NodeError;
use crate::config::{Config, ConfigError};
use crate::library::{Library, LoadReport};
use hale_playbooks::Finding;

/// Checks a configuration, and returns the problems in playbook files, which do not invalidate it.
pub fn check(config: &Config, library: &Library) -> Result<Vec<Finding>, NodeError> {
    crate::pipeline::check(config)?;
    config.check_credentials()?;
    if let Some(otlp) = &config.telemetry.otlp {
        let field = "telemetry.otlp".to_owned();
        let checked = otlp.access().check();
        checked.map_err(|why| ConfigError::Field { field, why })?;
    }
    config.heartbeat.url()?;
    check_prometheus(&config.telemetry)?;
    if let Some(kubernetes) = &config.telemetry.kubernetes {
        let field = "telemetry.kubernetes".to_owned();
        let checked = kubernetes.check();
        checked.map_err(|why| ConfigError::Field { field, why })?;
    }
    if let Some(syslog) = &config.telemetry.syslog {
        let field = "telemetry.syslog".to_owned();
        let checked = syslog.access().check();
        checked.map_err(|why| ConfigError::Field { field, why })?;
    }
    crate::audit::archives(&config.audit)?;
    let (_, report) = library.reload(&config.playbooks);
    check_playbook_settings(&report)?;
    match report.conflicts.first() {
        Some(conflict) => Err(invalid(conflict).into()),
        None => Ok(report.findings),
    }
}

fn check_prometheus(telemetry: &hale_telemetry::TelemetryConfig) -> Result<(), ConfigError> {
    for (i, target) in telemetry.prometheus.iter().enumerate() {
        let field = format!("telemetry.prometheus[{i}]");
        let checked = hale_telemetry::sources::prometheus::sensor::check(target);
        checked.map_err(|why| ConfigError::Field { field, why })?;
    }
    let field = "telemetry.remote_write".to_owned();
    let checked = telemetry
        .remote_write
        .as_ref()
        .map_or(Ok(()), |r| r.access().check());
    checked.map_err(|why| ConfigError::Field { field, why })
}

/// Fails if `[playbooks]` names an unknown playbook or has an invalid parameter.
pub(super) fn check_playbook_settings(report: &LoadReport) -> Result<(), ConfigError> {
    report
        .config_errors
        .first()
        .map_or(Ok(()), |e| Err(invalid(e)))
}

fn invalid(finding: &Finding) -> ConfigError {
    ConfigError::Field {
        field: finding.file.clone(),
        why: format!("{}; {}", finding.message, finding.instead),
    }
}
