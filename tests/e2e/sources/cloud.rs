//! The sources that one node reads for the whole cluster.

mod aws;
mod kubernetes;

use hale_harness::{Fleet, Member, skipped, wait_for};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;

/// Covers a lease that expires, and the longest retry delay after it.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the folder of programs that `tests/slow` installs, or skips the test.
fn installed(test: &str, name: &str) -> Option<PathBuf> {
    let home = || PathBuf::from(std::env::var_os("HOME").unwrap()).join(".cache");
    let cache = std::env::var_os("XDG_CACHE_HOME").map_or_else(home, PathBuf::from);
    let bin = cache.join("hale").join(name).join("bin");
    if !bin.is_dir() {
        skipped(test, &format!("{name} is not installed in ~/.cache/hale"));
    }
    bin.is_dir().then_some(bin)
}

/// Starts 3 nodes with a further section. The alias of `host-N` is `i-N`.
fn fleet(section: &str, env: &[(String, String)]) -> Fleet {
    let mut fleet = Fleet::new(None);
    for n in 0..3 {
        if n > 0 {
            fleet.add(fleet.joining());
        }
        let member = &mut fleet.members[n];
        member.sections.push_str(section);
        member.aliases = vec![format!("i-{}", n + 1)];
        member.env = env.to_vec();
        match n {
            0 => fleet.found(),
            _ => member.run(),
        }
    }
    fleet.settle();
    fleet
}

/// Waits until all running nodes report a state and a detail for a source, and returns the detail.
#[track_caller]
fn source(fleet: &Fleet, target: &str, state: &str, part: &str) -> String {
    let detail = |member: &Member| {
        let status = member.get_ok("/v1/status")?;
        let mut sources = status["sources"].as_array()?.iter();
        let source = sources.find(|s| s["target"] == target && s["state"] == state)?;
        Some(source["detail"].as_str()?.to_owned()).filter(|detail| detail.contains(part))
    };
    wait_for(&format!("{target} is {state}: {part}"), TIMEOUT, || {
        let all: Vec<String> = fleet.running().map(detail).collect::<Option<_>>()?;
        all.iter().all(|d| *d == all[0]).then(|| all[0].clone())
    })
}

/// Returns the node that reads a source, and another one.
#[track_caller]
fn reader_and_other(fleet: &Fleet, target: &str) -> (usize, usize) {
    let detail = source(fleet, target, "working", "read by");
    let reads = |m: &Member| detail.contains(&format!("read by {}", m.host));
    let reader = fleet.members.iter().position(reads).unwrap();
    (reader, (reader + 1) % 3)
}

/// Returns the incidents on a node's host that have an event with a text, each with that event.
fn incidents(member: &Member, text: &str) -> Vec<(Value, Value)> {
    let listed = member.get_ok(&format!("/v1/incidents?state=all&host={}", member.host));
    let listed = listed.unwrap_or_default()["incidents"].take();
    let with_event = |row: &Value| {
        let incident = member.get_ok(&format!("/v1/incidents/{}", row["id"].as_str()?))?;
        let mut events = incident["incident"]["events"].as_array()?.iter();
        let event = events.find(|e| e["message"].as_str().unwrap().contains(text))?;
        Some((row.clone(), event.clone()))
    };
    let rows = listed.as_array().into_iter().flatten();
    rows.filter_map(with_event).collect()
}

/// Waits until a host has exactly one incident with a text, and returns its event.
#[track_caller]
fn incident(member: &Member, text: &str, state: Option<&str>) -> Value {
    let what = format!("{} has one incident with {text}: {state:?}", member.host);
    wait_for(&what, TIMEOUT, || match &incidents(member, text)[..] {
        [(row, event)] if state.is_none_or(|state| row["state"] == state) => Some(event.clone()),
        _ => None,
    })
}
