//! The program under test.

use super::process::{ProcessOutput, run};
use super::scene::WAIT_TIMEOUT;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the root directory of the repository.
pub fn repository() -> &'static Path {
    let harness = Path::new(env!("CARGO_MANIFEST_DIR"));
    harness.ancestors().nth(2).unwrap()
}

/// Returns the binary under test: `HALE_BIN`, or else the one that Cargo built for this test.
///
/// # Panics
/// If there is none.
pub fn binary() -> PathBuf {
    let mut variables = ["HALE_BIN", "CARGO_BIN_EXE_hale"].into_iter();
    let path = variables.find_map(std::env::var_os);
    let path = PathBuf::from(path.expect("set HALE_BIN to the hale binary"));
    assert!(path.is_file(), "{} is not a file", path.display());
    path
}

/// Builds a `hale` command that inherits none of the caller's settings.
pub fn hale_command(args: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(args);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("HALE_")
            || text == "RUST_LOG"
            || text.to_lowercase().ends_with("_proxy")
        {
            command.env_remove(&name);
        }
    }
    command.env("NO_COLOR", "1");
    // The tests may run on EC2, and must not use that instance's role.
    command.env("AWS_EC2_METADATA_DISABLED", "true");
    // The servers of other tests run on the same machine.
    command.env("HALE_DISCOVER", "false");
    // So do the developer's terminals.
    command.env("HALE_TERMINALS", "false");
    command
}

/// Runs `hale` to completion.
#[track_caller]
pub fn hale(args: &[&str]) -> ProcessOutput {
    run(&mut hale_command(args), WAIT_TIMEOUT)
}
