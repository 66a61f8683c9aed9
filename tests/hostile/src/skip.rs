//! Reports tests that cannot run on this machine.

use std::io::Write;

/// Prints a `SKIPPED` line for the current test. `tests/run` counts these lines and fails on any of
/// them when `CI=true`.
///
/// Writes to the real stderr because libtest discards what a passing test prints with `eprintln!`.
pub fn skipped(reason: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    // One write, starting on a new line, so that libtest's own output cannot split or prefix it.
    let line = format!("\nSKIPPED {test}: {reason}\n");
    let _ = std::io::stderr().write_all(line.as_bytes());
}
