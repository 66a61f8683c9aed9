//! Hosts that expire.

use super::seats::{assert_writes_and_verifies, trust};
use hale_harness::{Fleet, SETTLE_TIMEOUT, Start, wait_until};
use serde_json::{Value, json};

/// The expiry is longer than the delay after which a dead host pages.
const SETTINGS: &str = "ephemeral = true\nvoter = \"never\"\nexpire_after = \"25s\"\n";

fn second_member(fleet: &Fleet) -> Value {
    fleet.members[0].get("/v1/members")["members"][1].clone()
}

#[test]
fn a_terminated_host_expires_without_a_page_and_joins_again_with_a_token() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let trust = trust(&fleet, 1);
    let n = fleet.add(fleet.joining());
    fleet.members[n].sections.insert_str(0, SETTINGS);
    fleet.members[n].run();
    wait_until("the host is ephemeral", SETTLE_TIMEOUT, || {
        second_member(&fleet)["ephemeral"] == true
    });
    let node = second_member(&fleet)["node"].clone();
    fleet.hold(n, "a").unwrap();
    wait_until("the run has begun", SETTLE_TIMEOUT, || {
        !fleet.ticks("a").is_empty()
    });
    fleet.members[n].kill9();
    wait_until("the host expires", SETTLE_TIMEOUT * 2, || {
        second_member(&fleet).is_null()
    });
    fleet.wait_until_idle();
    let chain = fleet.converged_chain();
    chain.assert_sound();
    let removal = chain.entries.iter().find(|e| e["kind"] == "removal");
    assert!(removal.unwrap().to_string().contains("expired"));
    let incidents = fleet.members[0].get("/v1/incidents?state=all");
    assert!(!incidents.to_string().contains("the host is down"));
    assert_writes_and_verifies(&fleet, 0, &trust);

    fleet.members[n].start = Start::Node;
    fleet.members[n].spawn();
    wait_until("the host says what it needs", SETTLE_TIMEOUT, || {
        let status = fleet.members[n].get_ok("/v1/status?consistency=stale");
        status.is_some_and(|s| s["problems"].to_string().contains("token_file"))
    });
    fleet.members[n].stop();
    let file = fleet.scratch.write("join.token", fleet.token(1));
    let setting = format!("token_file = {}\n", json!(file));
    fleet.members[n].sections.insert_str(0, &setting);
    fleet.members[n].spawn();
    assert_eq!(fleet.members[n].wait_for_exit(SETTLE_TIMEOUT), Some(1));
    fleet.members[n].run();
    wait_until("the host is back", SETTLE_TIMEOUT, || {
        let member = second_member(&fleet);
        member["node"] == node && member["ephemeral"] == true && member["state"] == "alive"
    });
    wait_until("it runs a playbook", SETTLE_TIMEOUT, || {
        fleet.hold(n, "b").is_some()
    });
    fleet.wait_until_idle();
    assert_writes_and_verifies(&fleet, 0, &trust);
}

#[test]
fn the_hosts_of_an_images_token_vote_only_until_three_others_may() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let join = |fleet: &mut Fleet, count: usize, may_vote: bool, settings: &str| {
        let request = json!({"uses": count, "hosts": ["*"], "may_vote": may_vote, "by": "ana"});
        let token = fleet.members[0].post("/v1/tokens", &request)["token"]
            .as_str()
            .map(str::to_owned);
        for _ in 0..count {
            let n = fleet.add(Start::Join(vec![fleet.members[0].seed()], token.clone()));
            fleet.members[n].sections.insert_str(0, settings);
            fleet.members[n].run();
        }
    };
    let has_seats = |fleet: &Fleet, expected: [usize; 2]| {
        let roles = fleet.raft_roles(&fleet.members[0]);
        roles.is_some_and(|(voters, learners)| {
            [voters.len(), learners.len()] == expected && voters.contains(&fleet.members[0].host)
        })
    };
    join(&mut fleet, 1, true, "");
    join(
        &mut fleet,
        3,
        false,
        "ephemeral = true\nvoter = \"prefer\"\n",
    );
    wait_until("one of them makes up 3 voters", SETTLE_TIMEOUT, || {
        has_seats(&fleet, [3, 2])
    });
    join(&mut fleet, 1, true, "");
    let lasting = [0, 1, 5].map(|n| fleet.members[n].host.clone());
    wait_until("only the others have seats", SETTLE_TIMEOUT, || {
        let (voters, _) = fleet.raft_roles(&fleet.members[0]).unwrap_or_default();
        has_seats(&fleet, [3, 0]) && lasting.iter().all(|host| voters.contains(host))
    });
}
