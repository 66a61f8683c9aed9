//! Reports to a service manager which start-up failures no restart can fix.
//!
//! An unreadable file is not one of them: a mount or a secrets agent may provide it a moment later.

use super::NodeError;
use hale_config::{Config, ConfigError};
use std::path::Path;

/// Opts in, so that the exit code stays 1 for everyone else.
const VARIABLE: &str = "HALE_PERMANENT_FAILURE_CODE";

/// Returns the requested exit code if the configuration file cannot be parsed, if the node is no
/// longer a member, or if it failed over a variable that the file names and the environment lacks.
pub fn permanent_failure_code(error: &NodeError, file: Option<&Path>) -> Option<u8> {
    let code = std::env::var(VARIABLE).ok()?.parse().ok()?;
    if matches!(
        error,
        NodeError::Config(ConfigError::Parse { .. })
            | NodeError::Removed(_)
            | NodeError::Replaced { .. }
    ) {
        return Some(code);
    }
    let message: Vec<String> = hale_model::error::messages(error).collect();
    let is_cause = |name: &str| {
        std::env::var_os(name).is_none() && message.iter().any(|cause| cause.contains(name))
    };
    Config::any_variable(file?, &is_cause).then_some(code)
}
