//! `--record`: saves what the node's decisions saw.

use super::host::Host;
use super::options::Options;
use super::runner::SCRIPT_TIMEOUT;
use hale_harness::Scratch;
use std::path::Path;
use std::process::Command;

/// Cases fill every other file system of the host.
const FILE: &str = "/dev/decisions.jsonl";

/// Returns the line of the node's unit that makes it record, if that is wanted.
pub(crate) fn unit_setting(options: &Options) -> String {
    let line = |_| format!("Environment=HALE_RECORD_DECISIONS={FILE}\n");
    options.record.as_ref().map(line).unwrap_or_default()
}

/// Stores the host's recording as `STEM.jsonl.gz`. It is empty if the node decided nothing.
pub(crate) fn save(host: &Host, stem: &Path) -> Result<(), String> {
    host.run(&["touch", FILE], SCRIPT_TIMEOUT)?;
    let scratch = Scratch::new();
    let copy = scratch.path("decisions");
    std::fs::write(&copy, host.read(FILE)?).map_err(|e| e.to_string())?;
    let store = hale_harness::repository().join("tests/decisions/store.py");
    match Command::new(store).arg(copy).arg(stem).status() {
        Ok(status) if status.success() => Ok(()),
        other => Err(format!("cannot store {}: {other:?}", stem.display())),
    }
}
