//! `hale step-helper`: the process that runs a playbook's command in a transient systemd unit.

use std::io::Write;
use std::process::ExitCode;

/// The hidden subcommand that a transient unit runs.
pub const SUBCOMMAND: &str = "step-helper";

/// Returns the command line that starts the helper, or nothing if the binary's path is unknown.
///
/// This is the installed path rather than `/proc/PID/exe`: systemd may start the unit after the
/// node has died, when the PID can belong to any user's program.
pub(crate) fn command_line() -> Vec<String> {
    let path = std::env::current_exe().ok();
    let Some(path) = path.as_deref().and_then(|path| path.to_str()) else {
        return vec![];
    };
    // The kernel appends this after an upgrade has replaced the file.
    let path = path.strip_suffix(" (deleted)").unwrap_or(path);
    vec![path.to_owned(), SUBCOMMAND.to_owned()]
}

/// Serves one command. Always exits with 0: the node reports errors, and a failed unit would look
/// like a new fault on the host.
pub async fn run(unit: &str) -> ExitCode {
    if let Err(error) = hale_executor::actions::serve_step(unit).await {
        let _ = writeln!(std::io::stderr(), "cannot serve {unit}: {error}");
    }
    ExitCode::SUCCESS
}
