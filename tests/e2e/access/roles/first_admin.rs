//! `hale init --admin`, and the warnings about local tokens that are not confined.

use hale_harness::{
    Fleet, Member, Node, ProcessOutput, Scratch, Start, WAIT_TIMEOUT, free_port, hale, wait_until,
};
use serde_json::{Value, json};

const WARNING: &str = "not confined";

fn cli(member: &Member, line: &str) -> ProcessOutput {
    member.cli(&line.split(' ').collect::<Vec<_>>())
}

fn token_of(init: ProcessOutput) -> String {
    let created = init.succeeded().json();
    created["admin"]["token"].as_str().unwrap().to_owned()
}

#[test]
fn the_first_admin_administers_the_cluster_and_no_local_token_does() {
    let mut fleet = Fleet::new(None);
    let first = &mut fleet.members[0];
    assert_eq!(cli(first, "init --admin local:x").code, Some(2));
    let init = format!("init --admin ana --host host-1 --bind {} --json", first.udp);
    let admin = token_of(cli(first, &init));
    assert_eq!(cli(first, &init.replace("ana", "bo")).code, Some(1));
    first.run();
    let join = cli(first, &format!("token create --json --token {admin}"));
    let join = join.succeeded().json()["token"].as_str().map(str::to_owned);
    let start = Start::Join(vec![first.seed()], join);
    let second = fleet.add(start);
    fleet.members[second].run();

    for member in &fleet.members {
        for line in [
            "user add bo --role admin",
            "silence add --for 1h --reason x",
            "policy local-token cluster",
            "token create",
        ] {
            let refused = cli(member, line);
            assert!(
                refused.code == Some(4) && refused.stderr.contains("HALE_TOKEN"),
                "{refused}"
            );
        }
        let status = cli(member, "status --json").succeeded().json();
        assert_eq!(status.get("access_warning"), Some(&Value::Null));
        let doctor = cli(member, "doctor --json").stdout;
        assert!(
            doctor.contains("is ready") && !doctor.contains(WARNING),
            "{doctor}"
        );
        let set = cli(member, &format!("policy set two --token {admin}"));
        assert_eq!(set.succeeded().stderr, "");
    }
    let mut grep = std::process::Command::new("grep");
    grep.args(["-rlF", &admin]).arg(fleet.scratch.dir());
    assert_eq!(hale_harness::run(&mut grep, WAIT_TIMEOUT).code, Some(1));

    // The voter stops last, so that it keeps its seat.
    fleet.members.iter_mut().rev().for_each(Member::stop);
    let first = &mut fleet.members[0];
    cli(first, "recover --as-sole-voter --yes").succeeded();
    first.run();
    let status = cli(first, "status").stdout;
    assert!(status.contains("host-1 is not confined"), "{status}");
}

#[test]
fn a_standalone_node_gets_its_first_admin_whether_or_not_it_runs() {
    for is_running in [true, false] {
        let scratch = Scratch::new();
        let mut node = Node::new(&scratch, "").start();
        assert_eq!(node.get("/v1/status")["access_warning"], Value::Null);
        node.cli(&["user", "add", "bo", "--role", "viewer"])
            .succeeded();
        let bind = format!("--bind=127.0.0.1:{}", free_port());
        let data = format!("--data-dir={}", node.data_dir().display());
        let init = |name| hale(&["init", "--json", &bind, &data, "--admin", name]);
        if !is_running {
            node.stop();
        }
        let taken = init("bo");
        assert!(
            taken.code == Some(1) && taken.stdout.contains("already exists"),
            "{taken}"
        );
        let admin = token_of(init("ana"));
        if is_running {
            node.stop();
        }
        node.start_again();
        assert_eq!(node.cli(&["token", "create"]).code, Some(4));
        node.cli(&["token", "create", "--token", &admin])
            .succeeded();
    }
}

#[test]
fn unconfined_tokens_and_silences_are_shown_without_changing_exit_codes() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let node = &fleet.members[0];
    assert!(
        cli(node, "policy set two")
            .succeeded()
            .stderr
            .contains(WARNING)
    );
    let doctor = cli(node, "doctor --json").json();
    let mut findings = doctor["findings"].as_array().unwrap().iter();
    let finding = findings.find(|f| f.to_string().contains(WARNING));
    assert_eq!(finding.unwrap()["status"], "warning");

    let silence = cli(node, "silence add --for 30d --reason drill --json").json();
    let status = cli(node, "status").succeeded().stdout;
    for part in [
        WARNING,
        "active silences",
        "all hosts by local:host-1",
        "drill",
    ] {
        assert!(status.contains(part), "no {part:?} in {status}");
    }
    let listed = || cli(node, "status --json").json()["silences"].take();
    assert_eq!(listed(), json!([silence]));
    node.cli(&["silence", "rm", silence["id"].as_str().unwrap()])
        .succeeded();
    assert_eq!(listed(), json!([]));
}

#[test]
fn the_only_node_of_a_cluster_can_replace_a_lost_admin_token() {
    let mut fleet = Fleet::new(None);
    let node = &mut fleet.members[0];
    cli(
        node,
        &format!("init --admin ana --host host-1 --bind {}", node.udp),
    )
    .succeeded();
    cli(node, "recover --as-sole-voter --yes").succeeded();
    node.run();
    cli(node, "user rotate ana").succeeded();
    cli(node, "audit verify").succeeded();
    cli(node, "policy local-token own-host").succeeded();
    assert_eq!(cli(node, "user rotate ana").code, Some(4));
}

#[test]
fn a_confined_token_lists_all_members_and_reports_that_it_hides_services() {
    let mut fleet = Fleet::new(None);
    let first = &mut fleet.members[0];
    let init = format!("init --admin ana --host host-1 --bind {} --json", first.udp);
    let admin = token_of(cli(first, &init));
    first.run();
    let created = cli(first, &format!("token create --token {admin}")).succeeded();
    let printed = created.stdout.lines().find(|l| l.ends_with(" --systemd"));
    let words = Vec::from_iter(printed.unwrap().split_whitespace().map(str::to_owned));
    let second = fleet.add(Start::Join(vec![words[2].clone()], Some(words[4].clone())));
    fleet.members[second].sections += "[services.shop]\nhealth_url = 'http://127.0.0.1:9/'\n";
    fleet.members[second].run();

    let (first, joined) = (&fleet.members[0], &fleet.members[second]);
    let hosts = |listed: ProcessOutput| {
        let all = listed.json().as_array().unwrap().clone();
        Vec::from_iter(all.iter().map(|member| member["host"].clone()))
    };
    assert_eq!(hosts(cli(joined, "members --json")), ["host-1", "host-2"]);
    assert_eq!(cli(joined, "remove host-1 --yes").code, Some(4));
    let add = format!("user add wes --role viewer --host host-2 --json --token {admin}");
    let added = cli(first, &add).succeeded().json();
    let scoped = format!(
        "members --json --token {}",
        added["token"].as_str().unwrap()
    );
    assert_eq!(hosts(cli(first, &scoped)), ["host-2"]);

    // Once a dead host's services are in the ledger, a token that covers it lists them.
    let services = format!("services --token {admin}");
    wait_until("the service is registered", WAIT_TIMEOUT, || {
        joined.freeze();
        let listed = cli(first, &services);
        joined.resume();
        listed.code == Some(1) && listed.stdout.contains("its host does not respond")
    });
    let own = cli(first, "services").succeeded().stdout;
    assert!(own.contains("covers only host host-1"), "{own}");
    assert!(!cli(first, &services).stdout.contains("covers only"));
}
