//! Runs the system tools that inject faults.

use std::path::Path;
use std::process::{Command, Stdio};

/// Returns whether a program is installed, including in the `sbin` directories.
pub(super) fn is_installed(program: &str) -> bool {
    let dirs = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"];
    dirs.iter().any(|d| Path::new(d).join(program).exists())
}

/// Runs a program to completion. On failure, the error contains its standard error output.
pub(super) fn run(program: &str, args: &[&str]) -> Result<(), String> {
    let mut command = Command::new(program);
    match command.args(args).stdin(Stdio::null()).output() {
        Ok(o) if o.status.success() => Ok(()),
        Ok(o) => {
            let stderr = String::from_utf8_lossy(&o.stderr).trim().to_owned();
            Err(format!("{program}: {stderr}"))
        }
        Err(e) => Err(format!("{program}: {e}")),
    }
}
