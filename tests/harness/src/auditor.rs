//! Runs Hale's verifier and the independent one on the same input.

use super::process::{ProcessOutput, run};
use super::program::hale;
use super::wait::skipped;
use std::process::Command;
use std::time::Duration;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/verify_audit.py");
const TIMEOUT: Duration = Duration::from_secs(60);

/// Both verifiers.
#[derive(Debug)]
pub struct Auditor {
    python: &'static str,
}

impl Auditor {
    /// Finds a Python with the `cryptography` package, or skips the test.
    pub fn find(test: &str) -> Option<Self> {
        let has_package = |python: &&str| {
            let output = Command::new(python)
                .args(["-c", "import cryptography"])
                .output();
            output.is_ok_and(|output| output.status.success())
        };
        let python = ["/usr/bin/python3", "python3"]
            .into_iter()
            .find(has_package);
        if python.is_none() {
            skipped(test, "python3-cryptography is not installed");
        }
        python.map(|python| Self { python })
    }

    /// Runs the independent verifier.
    pub fn independent(&self, args: &[&str]) -> ProcessOutput {
        run(Command::new(self.python).arg(SCRIPT).args(args), TIMEOUT)
    }

    /// Runs both verifiers and returns Hale's output.
    ///
    /// # Panics
    /// Panics unless both exit with `code`.
    #[track_caller]
    pub fn expect(&self, code: i32, what: &str, args: &[&str]) -> String {
        let (ours, theirs) = (
            hale(&[&["audit", "verify"], args].concat()),
            self.independent(args),
        );
        assert_eq!(ours.code, Some(code), "{what}, by hale: {ours}");
        assert_eq!(
            theirs.code,
            Some(code),
            "{what}, by verify_audit.py: {theirs}"
        );
        assert!(!theirs.stderr.contains("Traceback"), "{what}: {theirs}");
        ours.stdout
    }
}
