//! A cluster of 8 nodes has 5 voters, 2 learners and 1 node outside the Raft group. That node must
//! serve every request like the others.

use hale_harness::{Fleet, SETTLE_TIMEOUT, Service, wait_for, wait_until};
use serde_json::{Value, json};

#[test]
fn a_node_outside_the_raft_group_serves_every_request() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    // The second node monitors a service that fails later.
    let service = Service::start(&fleet.scratch.path("shop.broken"));
    let watcher = fleet.add(fleet.joining());
    let sections = fleet.members[watcher]
        .sections
        .replace("\"2s\"", "\"500ms\"");
    fleet.members[watcher].sections = format!(
        "{sections}\n[[telemetry.health]]\nservice = \"shop\"\nhttp = \"{}\"\ntimeout = \"1s\"\n",
        service.url()
    );
    fleet.members[watcher].run();
    fleet.grow(6);
    fleet.settle();
    let leader = fleet.leader();
    let (voters, learners) = fleet.raft_roles(&fleet.members[leader]).unwrap();
    assert_eq!((voters.len(), learners.len()), (5, 2));
    let in_group: Vec<&String> = voters.iter().chain(&learners).collect();
    let is_outside = |n: &usize| !in_group.contains(&&fleet.members[*n].host);
    let outside = (0..8).find(is_outside).unwrap();
    let member = &fleet.members[outside];
    let other = &fleet.members[watcher];

    // While the ledger is idle, its long polls time out after 5 s. After 10 s the heartbeats slow
    // down too. It stays ready all that time.
    let is_ready = || member.get_ok("/readyz").is_some();
    wait_until(
        "the node outside the group is ready",
        SETTLE_TIMEOUT,
        is_ready,
    );
    let started_at = std::time::Instant::now();
    wait_until("2 idle heartbeats have passed", SETTLE_TIMEOUT, || {
        assert!(
            is_ready(),
            "it is not ready after {:?}",
            started_at.elapsed()
        );
        started_at.elapsed().as_secs() >= 19
    });

    // Its writes go through the leader, and it reads its own writes.
    let budget = json!({ "name": "b", "service": "nothing", "at_most": 3, "by": "ana" });
    member.post("/v1/budgets", &budget);
    let budgets = member.get("/v1/budgets");
    assert_eq!(budgets["budgets"][0]["name"], "b", "{budgets}");

    // It serves the audit log without storing it.
    let chain = other.chain();
    assert_eq!(member.chain().entries, chain.entries);
    let one = member.get("/v1/audit/entries/1");
    assert_eq!(one["hash"], chain.entries[1]["hash"], "{one}");
    assert_eq!(member.get("/v1/audit/verify")["valid"], true);
    let export = member.cli(&["audit", "export"]).succeeded();
    let file = fleet.scratch.write("export.jsonl", &export.stdout);
    let verified = member.cli(&["audit", "verify", &file.to_string_lossy()]);
    assert!(verified.success(), "{verified}");
    assert!(export.stdout.lines().count() >= chain.entries.len());

    // It serves another host's telemetry, baselines and dry runs.
    let telemetry = member.get(&format!("/v1/hosts/{}/telemetry", other.host));
    assert_eq!(telemetry["host"], other.host.as_str());
    wait_until(
        "the other host's baselines are returned",
        SETTLE_TIMEOUT,
        || {
            let baselines = member.get(&format!("/v1/hosts/{}/baselines", other.host));
            baselines["baselines"]
                .as_array()
                .is_some_and(|b| !b.is_empty())
        },
    );
    let series = format!("/v1/hosts/{}/series/system.memory_percent", other.host);
    let whole = member.get(&series);
    assert_eq!(
        whole["reading"]["series"]["metric"],
        "system.memory_percent"
    );
    assert!(!whole["points"].as_array().unwrap().is_empty(), "{whole}");
    let chart = member.cli(&["metrics", &other.host, "system.memory_percent"]);
    assert!(
        chart.success() && chart.stdout.contains("normal range"),
        "{chart}"
    );
    // A new host has no baselines to share with its peers, but it responds.
    let request = json!({ "series": ["system.memory_percent"] });
    let states = member.post(
        &format!("/v1/hosts/{}/baselines/states", other.host),
        &request,
    );
    assert_eq!(states, json!({ "states": [] }));
    let (from, until) = ("2020-01-01T00:00:00Z", "2020-01-01T01:00:00Z");
    let exclude = ["baseline", "exclude", other.host.as_str()];
    let past = member.cli(&[&exclude[..], &["--from", from, "--until", until]].concat());
    assert!(
        past.success() && past.stdout.contains("series of"),
        "{past}"
    );
    let ahead = ["--from", from, "--until", "2099-01-01T00:00:00Z"];
    let refused = member.cli(&[&exclude[..], &ahead].concat());
    assert!(refused.stderr.contains("within a day"), "{refused}");
    let dry = member.cli(&[
        "playbook",
        "run",
        "hold_a",
        "--dry-run",
        "--host",
        &other.host,
        "--service",
        "a",
    ]);
    assert!(dry.success() && dry.stdout.contains("tick"), "{dry}");
    assert!(fleet.ticks("a").is_empty(), "nothing ran");
    let unknown = member.client().try_get("/v1/hosts/host-99/telemetry");
    assert_eq!(unknown.status, 404, "{}", unknown.text());

    // It acquires a lease itself, then starts a run on another host.
    fleet.hold(outside, "a").unwrap();
    wait_until("the lease is seen by the leader", SETTLE_TIMEOUT, || {
        fleet.lease(leader, "a").is_some()
    });
    wait_until("the holder runs its step", SETTLE_TIMEOUT, || {
        !fleet.ticks("a").is_empty()
    });
    let run = json!({ "service": "b", "host": other.host, "by": "ana" });
    member.post("/v1/playbooks/hold_b/run", &run);
    wait_until("the other host runs its step", SETTLE_TIMEOUT, || {
        !fleet.ticks("b").is_empty()
    });
    let running = |execution: &Value| execution["host"] == other.host.as_str();
    let executions = member.get("/v1/executions");
    let mut all = executions["executions"].as_array().unwrap().iter();
    assert!(all.any(running), "{executions}");
    fleet.wait_until_idle();

    // It serves the other host's incident.
    let baseline_path = format!("/v1/hosts/{}/baselines?series=health.up", other.host);
    wait_until("the service's health is known", SETTLE_TIMEOUT, || {
        let known = member.get(&baseline_path);
        known["baselines"][0]["baseline"]["samples"].as_u64() >= Some(10)
    });
    service.break_it();
    let incident = wait_for(
        "the other host's incident is listed here",
        SETTLE_TIMEOUT,
        || {
            let listed = member.get("/v1/incidents?state=all&service=shop");
            let first = listed["incidents"].as_array()?.first()?;
            Some(first["id"].as_str()?.to_owned())
        },
    );
    let response = member
        .client()
        .try_get(&format!("/v1/incidents/{incident}"));
    assert_eq!(response.status, 200, "{}", response.text());
    let why = member
        .client()
        .try_get(&format!("/v1/incidents/{incident}/why"));
    assert_eq!(why.status, 200, "{}", why.text());
    let explained = member.cli(&["why", &incident]);
    assert!(explained.stdout.contains(&other.host), "{explained}");

    // Its local copy of the ledger keeps being refreshed.
    let mut previous = None;
    wait_until("the age of the copy is reset", SETTLE_TIMEOUT, || {
        let age = member.ledger_age_ms();
        previous
            .replace(age)
            .is_some_and(|previous| age <= previous)
    });
    fleet.converged_chain().assert_sound();
}
