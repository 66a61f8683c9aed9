//! Short runs of real faults against a small cluster.

use hale_hostile::skipped;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

const NO_BINARY: &str = "hale is not built; test with --workspace, or set HALE_BIN";

fn hale() -> Option<PathBuf> {
    let given = std::env::var_os("HALE_BIN").map(PathBuf::from);
    let path =
        given.unwrap_or_else(|| Path::new(env!("CARGO_BIN_EXE_hale-chaos")).with_file_name("hale"));
    path.is_file().then_some(path)
}

fn chaos() -> Command {
    Command::new(env!("CARGO_BIN_EXE_hale-chaos"))
}

#[allow(clippy::unwrap_used, reason = "a test's helper")]
/// Injects faults into a cluster and returns the report.
///
/// # Panics
/// If an invariant was violated.
fn run_faults(hale: PathBuf, name: &str, args: &[&str]) -> Value {
    let dir = std::env::temp_dir().join(format!("hale-report-{name}-{}", std::process::id()));
    let mut real = chaos();
    real.arg("real").args(args).arg("--json");
    let output = real.arg("--hale").arg(hale).arg("--report").arg(&dir);
    let output = output.output().unwrap();
    let (out, err) = (
        String::from_utf8_lossy(&output.stdout).into_owned(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    );
    assert!(output.status.success(), "{out}\n{err}");
    for name in ["report.md", "report.json", "timeline.svg", "events.jsonl"] {
        assert!(dir.join(name).metadata().unwrap().len() > 100, "{name}");
    }
    let events = std::fs::read_to_string(dir.join("events.jsonl")).unwrap();
    assert!(
        events.contains(r#""what":"cosigned""#),
        "no checkpoint was checked"
    );
    std::fs::remove_dir_all(&dir).unwrap();
    serde_json::from_str(&out).unwrap()
}

#[test]
fn invariants_hold_under_process_faults() {
    let Some(hale) = hale() else {
        return skipped(NO_BINARY);
    };
    let line = "--hosts 3 --seed 3 --minutes 0.6 --pause 4 --scenario processes";
    let report = run_faults(hale, "short", &line.split(' ').collect::<Vec<_>>());
    let count = |what: &str| report[what].as_u64().unwrap();
    assert!(count("leader_kills") >= 1, "{report}");
    assert!(
        count("acknowledged") > 50 && count("grants") > 3,
        "{report}"
    );
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn invariants_hold_under_every_kind_of_fault() {
    let Some(hale) = hale() else {
        return skipped(NO_BINARY);
    };
    let line = "--hosts 5 --seed 5 --minutes 8 --pause 1.5 --scenario each";
    let report = run_faults(hale, "each", &line.split(' ').collect::<Vec<_>>());
    let count = |what: &str| report[what].as_array().unwrap().len();
    assert!(count("faults") + count("left_out") >= 20, "{report}");
    // Other faults may lack their prerequisites, but processes can always be killed.
    assert!(count("faults") >= 4, "{report}");
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn invariants_hold_under_churn_on_a_wide_area_network() {
    let Some(hale) = hale() else {
        return skipped(NO_BINARY);
    };
    if !rustix::process::geteuid().is_root() || !Path::new("/dev/net/tun").exists() {
        return skipped("a wide-area network needs root and /dev/net/tun");
    }
    let line = "--hosts 5 --seed 2 --minutes 20 --pause 4 --scenario churn --wide-area";
    let report = run_faults(hale, "churn", &line.split(' ').collect::<Vec<_>>());
    let faults = report["faults"].to_string();
    for fault in ["scale_in", "take_name", "expire"] {
        assert!(faults.contains(fault), "{fault}: {report}");
    }
    let removals = report["removals"].to_string();
    assert!(removals.matches("replaced").count() >= 2, "{removals}");
    assert!(removals.contains("expired"), "{removals}");
    let count = |pointer: &str| report.pointer(pointer).unwrap().as_u64().unwrap();
    // A frame crosses 2 links, each of which drops 1 in 200.
    let delayed_per_lost = count("/frames/delayed") / count("/frames/lost");
    assert!((130..300).contains(&delayed_per_lost), "{report}");
    // Even a sole voter is 150 ms from the client.
    assert!(count("/fastest_write_ms") >= 150, "{report}");
    assert!(
        count("/acknowledged") > 50 && count("/grants") > 3,
        "{report}"
    );
}

#[test]
fn a_dry_run_prints_a_schedule_that_depends_only_on_the_seed() {
    let schedule = |seed: &str| {
        let output = chaos()
            .args(["real", "--dry-run", "--minutes", "60", "--seed", seed])
            .output()
            .unwrap();
        assert!(output.status.success());
        String::from_utf8(output.stdout).unwrap()
    };
    let (one, again, other) = (schedule("1"), schedule("1"), schedule("2"));
    assert_eq!(one, again);
    assert_ne!(one, other);
    assert!(one.lines().count() > 200, "{one}");
    let kills_leader = |line: &&str| {
        ["Kill(Leader)", "KillTwo", "KillAll", "PowerLoss(Leader)"]
            .iter()
            .any(|fault| line.contains(fault))
    };
    let kills = one.lines().filter(kills_leader).count();
    assert!(kills >= 60, "{kills} kills of the leader in an hour");
}

#[test]
fn a_missing_binary_is_reported() {
    let output = chaos()
        .args(["real", "--hale", "/nowhere/hale"])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("/nowhere/hale"));
}

#[test]
fn a_non_empty_directory_is_rejected() {
    let dir = std::env::temp_dir().join(format!("hale-chaos-full-{}", std::process::id()));
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join("mine"), "").unwrap();
    let output = chaos()
        .args(["real", "--hale", env!("CARGO_BIN_EXE_hale-chaos"), "--dir"])
        .arg(&dir)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("is not empty"));
    assert!(dir.join("mine").is_file());
    std::fs::remove_dir_all(&dir).unwrap();
}
