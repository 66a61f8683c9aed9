//! `hale playbook publish` on a real cluster.

use hale_harness::{
    Fleet, Member, Playbook, ProcessOutput, SETTLE_TIMEOUT, Start, check, command, wait_until,
};
use hale_model::Digest;
use serde_json::{Value, json};

fn cli(node: &Member, line: &str) -> ProcessOutput {
    node.cli(&line.split(' ').collect::<Vec<_>>())
}

/// Returns a playbook that creates the file `ran-VERSION`.
fn greet(fleet: &Fleet, version: &'static str) -> String {
    let marker = fleet.scratch.text_path(&format!("ran-{version}"));
    Playbook::of("greet", "shop")
        .version(version)
        .step(command("touch", &["/usr/bin/touch", &marker]))
        .verify(check("touched", "steps.touch.exit == 0"))
        .yaml()
}

#[track_caller]
fn wait_for_version(node: &Member, version: Option<&str>) {
    let what = format!("{} has greet {version:?}", node.host);
    wait_until(&what, SETTLE_TIMEOUT, || {
        let all = node.get_ok("/v1/playbooks?consistency=stale");
        all.is_some_and(|all| {
            let mut all = all["playbooks"].as_array().unwrap().iter();
            all.find(|p| p["name"] == "greet")
                .and_then(|p| p["version"].as_str())
                == version
        })
    });
}

fn logged(node: &Member) -> Vec<Value> {
    let page = node.get("/v1/audit/entries?kind=playbooks");
    let entries = page["entries"].as_array().unwrap();
    entries.iter().map(|entry| entry["body"].clone()).collect()
}

#[test]
fn published_playbooks_reach_every_host_and_can_be_reverted_and_restored() {
    let mut fleet = Fleet::of(2);
    let (v1, v2) = (greet(&fleet, "1.0.0"), greet(&fleet, "2.0.0"));
    let publish = format!(
        "playbook publish {} --json",
        fleet.scratch.text_path("repo")
    );
    let second = &fleet.members[1];

    fleet.scratch.write("repo/greet.yaml", &v1);
    let invalid = fleet.scratch.write("repo/sub/bad.yaml", "steps: 1\n");
    let refused = cli(second, &publish);
    assert!(
        refused.code == Some(1) && refused.stderr.contains("bad.yaml"),
        "{refused}"
    );
    let files = json!({"a.yaml": v1, "bad.yaml": "steps: 1"});
    let body = json!({"files": files, "by": "ada"});
    assert_eq!(second.post_ok("/v1/playbook-versions", &body), None);
    std::fs::remove_file(invalid).unwrap();
    let planned = cli(second, &format!("{publish} --dry-run"))
        .succeeded()
        .json();
    assert_eq!(planned["added"], json!(["greet"]));
    assert_eq!(logged(second), [] as [Value; 0]);

    let token = |role: &str| {
        let added = cli(second, &format!("user add {role} --role {role} --json"));
        added.succeeded().json()["token"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let as_user = |role| cli(second, &format!("{publish} --token {}", token(role)));
    assert_eq!(as_user("approver").code, Some(4));
    assert_eq!(as_user("admin").succeeded().json()["version"], 1);
    assert_eq!(cli(second, &publish).succeeded().json()["created"], false);
    let entry = &logged(second)[0];
    assert_eq!(entry["by"], "admin");
    assert_eq!(
        entry["playbooks"][0]["sha256"],
        json!(Digest::of(v1.as_bytes()))
    );
    wait_for_version(&fleet.members[0], Some("1.0.0"));

    // A host whose configuration names the playbook joins after it was published.
    fleet.scratch.write("repo/greet.yaml", &v2);
    assert_eq!(cli(second, &publish).json()["changed"], json!(["greet"]));
    let late = fleet.add(fleet.joining());
    fleet.members[late].sections += "[playbooks.params.greet]\n";
    fleet.members[late].run();
    wait_for_version(&fleet.members[late], Some("2.0.0"));
    let config = fleet.scratch.text_path("host-3.toml");
    cli(&fleet.members[late], &format!("config check {config}")).succeeded();
    fleet.settle();

    fleet.members[late].stop();
    cli(&fleet.members[0], "playbook revert 1").succeeded();
    fleet.members[late].run();
    wait_for_version(&fleet.members[late], Some("1.0.0"));
    let first = &fleet.members[0];
    cli(first, "playbook run greet --host host-3 --service shop").succeeded();
    wait_until("version 1 runs", SETTLE_TIMEOUT, || {
        fleet.scratch.path("ran-1.0.0").exists()
    });
    let versions = cli(first, "playbook versions --json").json();
    assert_eq!(
        (&versions[0]["version"], &versions[0]["reverts_to"]),
        (&json!(3), &json!(1))
    );
    assert_eq!(cli(first, "playbook revert 9").code, Some(1));

    cli(first, "playbook revert 0").succeeded();
    wait_for_version(&fleet.members[late], None);
    let backup = fleet.scratch.text_path("hale.backup");
    cli(first, &format!("backup {backup}")).succeeded();
    let sections = &fleet.members[late].sections;
    let mut restored = Member::new(fleet.scratch.dir(), "restored", Start::Node, sections);
    let restore = format!(
        "restore {backup} --host restored --bind {} --yes",
        restored.seed()
    );
    cli(&restored, &restore).succeeded();
    fleet.members.clear();
    // Its configuration names the withdrawn playbook, which must not keep it from starting.
    restored.run();
    cli(&restored, "playbook revert 2").succeeded();
    wait_for_version(&restored, Some("2.0.0"));
    cli(&restored, "audit verify").succeeded();
}
