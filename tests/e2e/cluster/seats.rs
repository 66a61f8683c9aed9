//! Voters that stop cleanly, and the preferences that decide who votes.

use hale_harness::{Auditor, Fleet, Member, SETTLE_TIMEOUT, wait_for, wait_until};
use serde_json::json;

/// Writes a trust file once `count` voters cosign, and returns its path.
pub(super) fn trust(fleet: &Fleet, count: usize) -> String {
    let trust = wait_for("the voters cosign", SETTLE_TIMEOUT, || {
        let trust = fleet.members[0].cli(&["audit", "trust"]).stdout;
        trust.contains(&format!("voter-{count}")).then_some(trust)
    });
    fleet.scratch.write("trust", trust).display().to_string()
}

/// Checks that a node can write, and that both verifiers follow its log from the trust file.
#[track_caller]
pub(super) fn assert_writes_and_verifies(fleet: &Fleet, node: usize, trust: &str) {
    let member = &fleet.members[node];
    let budget = json!({ "name": "probe", "at_most": 1, "by": "ana" });
    wait_for("a write is committed", SETTLE_TIMEOUT, || {
        member.post_ok("/v1/budgets", &budget)
    });
    // During a change of the voters, an export ends with entries that are not cosigned yet.
    let path = wait_for("the voters cosign the log", SETTLE_TIMEOUT, || {
        let export = member.cli(&["audit", "export"]).stdout;
        let path = fleet.scratch.write("export", export).display().to_string();
        let verdict = member.cli(&["audit", "verify", &path, "--trust", trust]);
        verdict.success().then_some(path)
    });
    if let Some(auditor) = Auditor::find("a log with changes of members") {
        auditor.expect(0, "the export", &[&path, "--trust", trust]);
    }
}

fn stop_together(fleet: &mut Fleet, is_stopped: impl Fn(&Member) -> bool) {
    std::thread::scope(|scope| {
        for member in fleet.members.iter_mut().filter(|m| is_stopped(m)) {
            scope.spawn(|| member.stop());
        }
    });
    for member in &fleet.members {
        let log = member.log();
        assert!(!log.contains("timed out handing over"), "{log}");
    }
}

fn voters(fleet: &Fleet, node: usize) -> Vec<String> {
    let roles = || fleet.raft_roles(&fleet.members[node]);
    wait_for("the node lists the voters", SETTLE_TIMEOUT, roles).0
}

#[test]
fn the_last_of_three_voters_keeps_the_quorum_when_two_stop() {
    let mut fleet = Fleet::of(3);
    let trust = trust(&fleet, 3);
    let (leader, first) = (fleet.leader(), fleet.follower());
    let last = 3 - leader - first;
    let survivor = fleet.members[last].host.clone();
    fleet.members[first].stop();
    assert_eq!(voters(&fleet, last).len(), 3, "a restart keeps its seat");
    fleet.members[leader].stop();
    assert_writes_and_verifies(&fleet, last, &trust);
    assert_eq!(voters(&fleet, last), [survivor.as_str()]);

    for n in [first, leader] {
        fleet.members[n].run();
    }
    fleet.settle();
    stop_together(&mut fleet, |member| member.host != survivor);
    assert_eq!(voters(&fleet, last), [survivor.as_str()]);
    assert_writes_and_verifies(&fleet, last, &trust);
}

#[test]
fn a_learner_takes_over_when_all_voters_stop_at_once() {
    let mut fleet = Fleet::of(4);
    let trust = trust(&fleet, 3);
    let stopped = voters(&fleet, 0);
    stop_together(&mut fleet, |member| stopped.contains(&member.host));
    assert_writes_and_verifies(&fleet, fleet.leader(), &trust);
}

#[test]
fn a_founder_that_may_not_vote_gives_up_its_seat_and_status_names_the_shortage() {
    let mut fleet = Fleet::new(None);
    fleet.members[0]
        .sections
        .insert_str(0, "voter = \"never\"\n");
    fleet.found();
    let trust = trust(&fleet, 1);
    for setting in ["ephemeral = true\n", "voter = \"prefer\"\n"] {
        let n = fleet.add(fleet.joining());
        fleet.members[n].sections.insert_str(0, setting);
        fleet.members[n].spawn();
    }
    fleet.members[1..].iter_mut().for_each(Member::ready);
    wait_until("only the preferred host votes", SETTLE_TIMEOUT, || {
        let roles = fleet.raft_roles(&fleet.members[2]);
        roles == Some((vec!["host-3".into()], vec!["host-2".into()]))
    });
    for node in [2, 1, 0] {
        assert_writes_and_verifies(&fleet, node, &trust);
    }
    let members = fleet.members[2].cli(&["members", "--json"]).json();
    assert_eq!(
        [0, 1, 2].map(|n| json!([members[n]["voter"], members[n]["ephemeral"]])),
        [
            json!(["never", false]),
            json!([null, true]),
            json!(["prefer", false])
        ]
    );
    let status = fleet.members[2].cli(&["status"]);
    assert!(status.stdout.contains("too few voters"), "{status}");
}
