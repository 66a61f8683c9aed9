//! Checks the parts of a configuration that depend on the environment, on files or on playbooks.
//! `hale config check` and a reload share these checks, which change nothing and send no request.

use super::NodeError;
use hale_config::{Config, ConfigError};
use hale_pipeline::library::{Library, LoadReport};
use hale_playbooks::Finding;

/// Checks a configuration, and returns the problems in playbook files, which do not invalidate it.
pub fn check(config: &Config, library: &Library) -> Result<Vec<Finding>, NodeError> {
    hale_pipeline::check(config)?;
    config.check_credentials()?;
    config.heartbeat.url()?;
    for source in hale_telemetry::sources::ALL {
        if let Some((section, why)) = source.credential_problem(&config.telemetry) {
            let field = format!("telemetry.{section}");
            return Err(ConfigError::Field { field, why }.into());
        }
    }
    hale_pipeline::audit::archives(&config.audit)?;
    let (_, report) = library.reload(&config.playbooks);
    check_playbook_settings(&report)?;
    match report.conflicts.first() {
        Some(conflict) => Err(invalid(conflict).into()),
        None => Ok(report.findings),
    }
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
