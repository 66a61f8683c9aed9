//! Joining a cluster, and the errors of a failed join.

use hale_harness::{
    Fleet, Member, Node, ProcessOutput, Scratch, Start, WAIT_TIMEOUT, free_port, hale, skipped,
    wait_until,
};
use serde_json::json;
use std::net::{Ipv6Addr, TcpListener, UdpSocket};
use std::path::Path;

#[test]
fn hosts_join_by_any_seed_in_any_order_and_restart_with_the_same_command_line() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let token = Some(fleet.token(10));
    let unreachable = format!("127.0.0.1:{}", free_port());
    let seeds_of = |fleet: &Fleet, members: &[usize]| {
        let found = members.iter().map(|n| fleet.members[*n].seed());
        [unreachable.clone()].into_iter().chain(found).collect()
    };
    // The first seed is always unreachable. The third host joins through the second.
    let seeds = seeds_of(&fleet, &[0]);
    let second = fleet.add(Start::Join(seeds, token.clone()));
    fleet.members[second].run();
    let seeds = seeds_of(&fleet, &[second, 0]);
    let third = fleet.add(Start::Join(seeds, token.clone()));
    fleet.members[third].run();
    // 2 hosts join concurrently, and one seed is not a member yet.
    let seeds = seeds_of(&fleet, &[third, second]);
    let fourth = fleet.add(Start::Join(seeds, token.clone()));
    let seeds = seeds_of(&fleet, &[fourth, second, 0]);
    let fifth = fleet.add(Start::Join(seeds, token));
    fleet.members[fifth].spawn();
    fleet.members[fourth].run();
    fleet.members[fifth].ready();
    fleet.settle();
    fleet.converged_chain().assert_sound();

    // A restart with the same command line needs neither the token nor a seed.
    for n in [third, fifth] {
        fleet.members[n].kill9();
    }
    for n in [third, fifth] {
        fleet.members[n].run();
    }
    fleet.settle();
    let chain = fleet.converged_chain();
    let enrolled = chain.entries.iter().filter(|e| e["kind"] == "enrolment");
    assert_eq!(enrolled.count(), 5, "a host was enrolled twice");
}

#[test]
fn a_host_joins_over_ipv6_unless_it_listens_on_ipv4_only() {
    let mut fleet = Fleet::new(None);
    fleet.members[0].udp.set_ip(Ipv6Addr::LOCALHOST.into());
    fleet.found();
    let created = fleet.members[0].cli(&["token", "create"]);
    let seed = fleet.members[0].seed();
    let line = format!("hale join '{seed}' --token ");
    assert!(created.stdout.contains(&line), "{created}");

    let token = fleet.token(1);
    let mut on_ipv4 = joining_node(&fleet, "v4", std::slice::from_ref(&seed), Some(&token));
    on_ipv4.join_timeout = "3s";
    assert_rejected(&on_ipv4, &["only IPv6 addresses", "--bind '[::]:"]);

    let joiner = fleet.add(Start::Join(vec![seed], Some(token)));
    fleet.members[joiner]
        .udp
        .set_ip(Ipv6Addr::UNSPECIFIED.into());
    fleet.members[joiner].run();
    fleet.settle();
}

#[test]
fn a_host_joins_a_cluster_whose_ledger_has_grown() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    for n in 0..127 {
        let name = format!("{n}-{}", "x".repeat(50));
        let budget = json!({ "name": name, "at_most": 3, "by": "ana" });
        fleet.members[0].post("/v1/budgets", &budget);
    }
    for n in 0..200 {
        let body = json!({ "by": "ana", "reason": format!("{n}") });
        fleet.members[0].post("/v1/freeze", &body);
    }
    // Many long service names make the state that a joining node receives larger than the limit on
    // what it may send.
    let names: Vec<String> = (10..74)
        .map(|n| format!("{}-{n}", "service".repeat(34)))
        .collect();
    let mut sections = "[telemetry]\ninterval = \"2s\"\n".to_owned();
    for name in &names {
        sections.push_str(&format!("[[telemetry.services]]\nname = {name:?}\n"));
    }
    let all = json!({ "name": "all", "service": names[0], "percent": 100, "by": "ana" });
    fleet.members[0].post("/v1/budgets", &all);
    for n in 1..=5 {
        let host = format!("many-{n}");
        let mut member = Member::new(fleet.scratch.dir(), &host, fleet.joining(), &sections);
        member.run();
        fleet.members.push(member);
        wait_until("the host's services are registered", WAIT_TIMEOUT, || {
            let view = fleet.members[0].get("/v1/budgets");
            let mut budgets = view["budgets"].as_array().into_iter().flatten();
            budgets.any(|b| b["name"] == "all" && b["allowed"] == n)
        });
    }
    let kept = fleet.members[5].data.join("ledger/copy");
    let size = std::fs::metadata(&kept).unwrap().len();
    assert!(size > 70_000, "the copy has only {size} bytes");
}

/// Checks that the join fails with an error that contains all of `words`.
#[track_caller]
fn assert_rejected(member: &Member, words: &[&str]) -> ProcessOutput {
    let result = member.refuses_to_start();
    assert_error(&result, words);
    result
}

#[track_caller]
fn assert_error(result: &ProcessOutput, words: &[&str]) {
    assert_eq!(result.code, Some(1), "{result}");
    for word in words {
        assert!(
            result.stderr.contains(word),
            "`{word}` is missing: {result}"
        );
    }
    assert!(!result.stderr.contains("panicked"), "{result}");
}

/// Returns a host that is not a member yet, with its own data directory.
fn joining_node(fleet: &Fleet, n: &str, seeds: &[String], token: Option<&str>) -> Member {
    let start = Start::Join(seeds.to_vec(), token.map(str::to_owned));
    Member::new(fleet.scratch.dir(), &format!("joiner-{n}"), start, "")
}

#[test]
fn a_rejected_join_names_the_cause_and_the_next_command() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let good = fleet.token(1);
    let seeds = [fleet.members[0].seed()];
    let (id, secret) = good.split_once('.').unwrap();

    let unknown = format!("tok_0123456789.{secret}");
    assert_rejected(
        &joining_node(&fleet, "id", &seeds, Some(&unknown)),
        &["tok_0123456789", "hale token ls", "hale token create"],
    );
    let wrong = format!("{id}.{}", "ab".repeat(32));
    let result = assert_rejected(
        &joining_node(&fleet, "secret", &seeds, Some(&wrong)),
        &["wrong secret for token", id, "hale token create"],
    );
    assert!(!result.stderr.contains(&"ab".repeat(32)), "{result}");
    for malformed in ["", "tok_", "hello", &good[..good.len() - 1]] {
        let result = joining_node(&fleet, "malformed", &seeds, Some(malformed)).refuses_to_start();
        assert_error(&result, &["not a join token", "hale token create"]);
        assert!(!result.stderr.contains(secret), "{result}");
    }
    assert_rejected(
        &joining_node(&fleet, "no-token", &seeds, None),
        &["no join token was given", "hale token create"],
    );
    let closed_port = format!("127.0.0.1:{}", free_port());
    let cases: [(&str, &[&str]); 3] = [
        ("localhost", &["localhost", "HOST:PORT"]),
        (
            &closed_port,
            &["no seed could be reached", &closed_port, "hale members"],
        ),
        ("seed.invalid:7118", &["seed.invalid", "hale members"]),
    ];
    for (seed, words) in cases {
        let mut joiner = joining_node(&fleet, "no-seed", &[seed.to_owned()], Some(&good));
        joiner.join_timeout = "3s";
        assert_rejected(&joiner, words);
    }

    // The valid token still admits exactly 1 host.
    let mut first = joining_node(&fleet, "first", &seeds, Some(&good));
    first.run();
    assert_rejected(
        &joining_node(&fleet, "second", &seeds, Some(&good)),
        &["is used up", "hale token create --uses"],
    );
    let more = fleet.token(10);
    let mut duplicate = joining_node(&fleet, "first", &seeds, Some(&more));
    duplicate.data = fleet.scratch.path("another-directory");
    (duplicate.http, duplicate.udp) = (
        joining_node(&fleet, "x", &[], None).http,
        joining_node(&fleet, "x", &[], None).udp,
    );
    assert_rejected(&duplicate, &["joiner-first", "hale remove"]);

    fleet.members[0]
        .cli(&["token", "revoke", more.split_once('.').unwrap().0])
        .succeeded();
    assert_rejected(
        &joining_node(&fleet, "revoked", &seeds, Some(&more)),
        &["has expired or was revoked", "hale token create"],
    );
    let short = fleet.members[0].post("/v1/tokens", &json!({ "ttl_seconds": 1, "by": "ana" }));
    wait_until("the token expires", WAIT_TIMEOUT, || {
        let all = fleet.members[0].get("/v1/tokens");
        let id = &short["view"]["id"];
        let mut all = all["tokens"].as_array().unwrap().iter();
        all.any(|t| t["id"] == *id && t["state"] == "expired")
    });
    assert_rejected(
        &joining_node(&fleet, "late", &seeds, short["token"].as_str()),
        &["has expired or was revoked", "hale token create"],
    );
}

#[test]
fn a_seed_of_another_cluster_rejects_the_token() {
    let (mut ours, mut theirs) = (Fleet::new(None), Fleet::new(None));
    ours.found();
    theirs.found();
    let token = ours.token(1);
    let seeds = [theirs.members[0].seed()];
    let misdirected = joining_node(&ours, "astray", &seeds, Some(&token));
    assert_rejected(&misdirected, &[&seeds[0], "unknown token", "hale token ls"]);
    // The failed attempt stored nothing, so the host can join with the right seed.
    let mut again = joining_node(&ours, "astray", &[ours.members[0].seed()], Some(&token));
    again.run();
}

#[test]
fn a_port_in_use_is_named_in_the_error() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let (token, seeds) = (fleet.token(5), [fleet.members[0].seed()]);
    let member = joining_node(&fleet, "udp", &seeds, Some(&token));
    let taken = UdpSocket::bind(member.udp).unwrap();
    assert_rejected(&member, &[&member.udp.to_string(), "ss -lunp"]);
    drop(taken);
    let member = joining_node(&fleet, "http", &seeds, Some(&token));
    let _taken = TcpListener::bind(member.http).unwrap();
    assert_rejected(
        &member,
        &[&member.http.to_string(), "hale status", "--listen"],
    );
    // Neither attempt consumed the token or added a member.
    let members = fleet.members[0].get("/v1/members");
    assert_eq!(members["members"].as_array().unwrap().len(), 1, "{members}");
    let founder = Member::new(fleet.scratch.dir(), "another", Start::Node, "");
    let taken = UdpSocket::bind(founder.udp).unwrap();
    assert_error(&founder.init(), &[&founder.udp.to_string(), "ss -lunp"]);
    drop(taken);
    founder.init().succeeded();
}

#[test]
fn a_cluster_is_founded_once() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    fleet.grow(1);
    fleet.members[1].stop();
    for member in &fleet.members {
        if !member.is_started() {
            let again = member.init();
            assert_error(
                &again,
                &["already belongs to a cluster", "hale node", "hale join"],
            );
        }
    }
    assert_error(
        &fleet.members[0].init(),
        &["another node is running in", "hale status"],
    );
    fleet.members[0].stop();
    let again = fleet.members[0].init();
    assert_error(
        &again,
        &["already belongs to a cluster", "hale node", "hale join"],
    );
    fleet.members[0].run();
    fleet.members[1].run();
    fleet.settle();
}

#[test]
fn a_host_with_a_skewed_clock_is_rejected() {
    let test = "a_host_with_a_skewed_clock_is_rejected";
    let library = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1";
    if !Path::new(library).exists() {
        return skipped(test, "libfaketime is not installed");
    }
    let mut fleet = Fleet::new(None);
    fleet.found();
    let (token, seeds) = (fleet.token(5), [fleet.members[0].seed()]);
    for (offset, word) in [("+10m", "ahead of"), ("-10m", "behind")] {
        let mut member = joining_node(&fleet, "clock", &seeds, Some(&token));
        let pairs = [
            ("LD_PRELOAD", library),
            ("FAKETIME", offset),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ];
        member.env = pairs.map(|(n, v)| (n.to_owned(), v.to_owned())).to_vec();
        assert_rejected(&member, &["this host's clock is", word, "chronyc makestep"]);
    }
    let mut member = joining_node(&fleet, "clock", &seeds, Some(&token));
    member.run();
}

#[test]
fn a_host_that_lost_the_response_joins_again_with_the_same_token() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let token = Some(fleet.token(1));
    let n = fleet.add(Start::Join(vec![fleet.members[0].seed()], token));
    fleet.members[n].spawn();
    wait_until("the host is on the roster", WAIT_TIMEOUT, || {
        let members = fleet.members[0].get("/v1/members");
        members["members"].as_array().unwrap().len() == 2
    });
    // Simulates a crash before the response was stored: only the key remains.
    fleet.members[n].kill9();
    let data = fleet.members[n].data.clone();
    for entry in std::fs::read_dir(&data).unwrap().flatten() {
        if entry.file_name() != "node.key" {
            let path = entry.path();
            std::fs::remove_file(&path)
                .or_else(|_| std::fs::remove_dir_all(&path))
                .unwrap();
        }
    }
    fleet.members[n].run();
    fleet.settle();
    let chain = fleet.members[0].chain();
    let enrolled = chain.entries.iter().filter(|e| e["kind"] == "enrolment");
    assert_eq!(enrolled.count(), 2, "the host was enrolled twice");
}

#[test]
fn a_running_standalone_node_becomes_a_first_member_and_the_token_leaves_the_process_list() {
    let scratch = Scratch::new();
    let mut standalone = Node::new(&scratch, "").start();
    standalone
        .cli(&["freeze", "--reason", "from-before"])
        .succeeded();
    let (seed, data) = (format!("127.0.0.1:{}", free_port()), standalone.data_dir());
    let init = [
        "init",
        "--bind",
        &seed,
        "--data-dir",
        data.to_str().unwrap(),
    ];
    let stdout = hale(&init).succeeded().stdout;
    assert!(stdout.contains("Restart it"), "{stdout}");
    assert_error(&hale(&init), &["another node is running"]);
    standalone.stop();
    standalone.start_again();

    let created = standalone.cli(&["token", "create", "--json"]).json();
    let token = created["token"].as_str().unwrap();
    let start = Start::Join(vec![seed.clone()], Some(token.to_owned()));
    let mut second = Member::new(scratch.dir(), "second", start, "");
    second.run();
    wait_until(
        "the second node has the earlier freeze",
        WAIT_TIMEOUT,
        || second.cli(&["status"]).stdout.contains("from-before"),
    );
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let listed = processes.filter_map(|p| std::fs::read_to_string(p.path().join("cmdline")).ok());
    let joining = format!("\0join\0{seed}\0");
    let listed: Vec<String> = listed.filter(|line| line.contains(&joining)).collect();
    assert!(!listed.is_empty());
    assert!(!listed.concat().contains(token), "{listed:?}");
}

#[test]
fn a_standalone_node_does_not_ignore_seeds_silently() {
    let scratch = Scratch::new();
    let mut standalone = Node::new(&scratch, "").start();
    standalone.stop();
    let (seed, config) = (
        format!("127.0.0.1:{}", free_port()),
        standalone.config_path(),
    );
    let joined = hale(&["join", &seed, "--config", config.to_str().unwrap()]);
    assert_error(&joined, &["holds a standalone node", "move the directory"]);
    standalone.reconfigure(&format!("[cluster]\nseeds = [{seed:?}]"));
    standalone.start_again();
    assert!(standalone.log().contains("ignoring cluster.seeds"));
}
