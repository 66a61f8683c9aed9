//! Runs a case's playbook with a verification that fails, and compares the host before and after.

use super::approval;
use super::case::{Case, Expect};
use super::host::Host;
use super::layout;
use super::node::Node;
use super::runner::{SCRIPT_TIMEOUT, failed};
use super::stop;
use super::verdict::{self, Seen};
use std::collections::BTreeSet;
use std::time::Duration;

/// The host's directory for the altered playbook.
pub(crate) const PLAYBOOKS: &str = "/gallery/playbooks";
/// How long a service may take to fail again on its restored files.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Several collection cycles, in which the incident must not resolve.
const OPEN_PERIOD: Duration = Duration::from_secs(5);

/// The wait lets the node see a healthy service, which must not end the incident.
const FAILING_VERIFICATION: &str = "
  - { name: stays_fixed, type: wait, duration: 6s }
  - { name: never_passes, type: condition, condition: 'false', retries: 0 }";

/// Prints one line for the attributes and the content of each file, each port and each running unit.
const SNAPSHOT: &str = r"
set -euo pipefail
roots=(/etc /opt /srv /usr/local /var/backups /run/systemd/system)
skip=('(' -path /opt/otel -o -path /opt/gunicorn -o -path /usr/local/bin/hale ')' -prune -o)
find ${roots[@]} ${skip[@]} -printf '%p %y %u:%g %m %l\n'
find ${roots[@]} ${skip[@]} -type f -exec cksum {} + | sed -E 's/^(\S+ \S+) (.*)/\2 \1/'
# A probe that runs rabbitmqctl starts epmd, whichever playbook is chosen.
ss --listening --tcp --numeric --no-header sport != :4369 |
  while read -r _ _ _ port _; do echo listening $port; done
systemctl list-units --type=service --state=running --no-legend --plain |
  while read -r unit _; do echo running $unit; done
";

/// Keeps the cases that have a rollback test, and makes them expect a rollback.
pub(crate) fn select(cases: &mut Vec<Case>) {
    cases.retain(|case| case.spec.rollback.is_some());
    for case in cases {
        case.spec.expect = Expect::RolledBack;
        // The pending request is the moment for the first snapshot.
        case.spec.modes = [super::mode::Mode::Ask].into();
    }
}

/// Returns the file name and the text of the case's built-in playbook with a failing verification.
pub(crate) fn playbook(case: &Case) -> Result<(String, String), String> {
    let name = case.wanted().ok_or("`rollback` needs a `playbook`")?;
    let name = format!("{name}.yaml");
    let files = layout::files(&hale_harness::repository().join("playbooks/library"))?;
    let path = files.values().find(|path| path.ends_with(&name));
    let path = path.ok_or_else(|| format!("the library has no {name}"))?;
    let mut text = std::fs::read_to_string(path).map_err(|e| format!("cannot read {name}: {e}"))?;
    let start = text.find("\nverification:\n");
    let start = start.ok_or_else(|| format!("{name} has no verification"))?;
    let mut line_ends = text.match_indices('\n').map(|(at, _)| at);
    let end = line_ends.find(|at| *at > start && text[at + 1..].starts_with(char::is_alphabetic));
    text.insert_str(end.unwrap_or(text.len()), FAILING_VERIFICATION);
    Ok((name, text))
}

/// Approves the playbook. Fails unless it fixes the fault and its rollback then restores the host.
pub(crate) fn check(case: &Case, host: &Host, node: &Node<'_>, seen: &Seen) -> Result<(), String> {
    let request = approval::first_request(case, seen).ok_or("no approval was requested")?;
    // A service in a restart loop runs for a moment, so only what two snapshots share counts.
    let before = &snapshot(case, host)? & &snapshot(case, host)?;
    let record = approval::approve(node, request)?;
    let status = verdict::status(&record);
    let reason = record["outcome"]["reason"].as_str().unwrap_or_default();
    if status != "rolled_back" || !reason.contains("never_passes") {
        return Err(format!("the run ended as {status}: {reason}"));
    }
    let mut differences = Ok(vec![]);
    let restored = stop::wait_for("the host is restored", host.stretch(SETTLE_TIMEOUT), || {
        differences = compare(case, host, &before);
        differences.as_ref().is_ok_and(Vec::is_empty).then_some(())
    });
    let differences = differences?.join("\n");
    restored.map_err(|why| format!("{why}\n{differences}"))?;
    host.sleep(OPEN_PERIOD)?;
    match approval::is_open(node, &request["incident"])? {
        true => Ok(()),
        false => Err("the incident ended although its fault is back".into()),
    }
}

fn compare(case: &Case, host: &Host, before: &BTreeSet<String>) -> Result<Vec<String>, String> {
    let after = snapshot(case, host)?;
    let lost = before.difference(&after).map(|line| format!("- {line}"));
    let gained = after.difference(before).map(|line| format!("+ {line}"));
    Ok(lost.chain(gained).collect())
}

/// Describes the host's files and running state, without the paths that the playbook keeps.
fn snapshot(case: &Case, host: &Host) -> Result<BTreeSet<String>, String> {
    let ended = host.run(&["bash", "-c", SNAPSHOT], SCRIPT_TIMEOUT)?;
    if !ended.success() {
        return Err(format!("cannot take a snapshot: {}", ended.output));
    }
    let is_kept = |line: &str| {
        let mut kept = case.spec.rollback.iter().flat_map(|test| &test.keeps);
        kept.any(|path| match path.strip_suffix('*') {
            Some(prefix) => line.starts_with(prefix),
            None => line.starts_with(&format!("{path} ")),
        })
    };
    let lines = ended.output.lines().filter(|line| !is_kept(line));
    // Only a client can see which configuration a server has loaded.
    let works = failed(host, "check")?.is_none().then_some("`check` passes");
    Ok(lines.chain(works).map(str::to_owned).collect())
}
