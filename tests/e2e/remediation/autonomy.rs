//! How much a playbook may do: earned by what the ledger counts, by one text, and
//! signed on the chain; and what it is not to mend once more.

use hale_harness::{Node, Playbook, SOON, Scene, Scratch, check, command, wait_for, wait_until};
use serde_json::{Value, json};

/// It succeeds as long as there is no file `fails`.
fn playbook(scratch: &Scratch, says: &str) -> Playbook {
    Playbook::of("echo_revive", "echo")
        .change()
        .step(command("say", &["/bin/echo", says]))
        .step(command(
            "repair",
            &["/bin/rm", "-f", &scratch.text_path("echo.broken")],
        ))
        .verify(command(
            "it_helped",
            &["test", "!", "-e", &scratch.text_path("fails")],
        ))
        .undo(command("take_it_back", &["/bin/true"]))
}

fn row(node: &Node) -> Value {
    node.get("/v1/playbooks/echo_revive")
}

fn bodies(node: &Node, kind: &str) -> Vec<Value> {
    let page = node.get(&format!("/v1/audit/entries?kind={kind}"));
    page["entries"]
        .as_array()
        .unwrap()
        .iter()
        .map(|e| e["body"].clone())
        .collect()
}

/// The change of level with this number, once it is the last on the chain.
#[track_caller]
fn signed(node: &Node, number: usize) -> Value {
    wait_for("the level is signed", SOON, || {
        let mut all = bodies(node, "level");
        (all.len() == number).then(|| all.pop().unwrap())
    })
}

/// A node on which the playbook has earned autonomy by resolving two incidents with approval.
fn promoted() -> Scene {
    let scratch = Scratch::new();
    playbook(&scratch, "one").write(&scratch);
    let autonomy = "[decision.autonomy]\npromote_after = 2\n";
    let mut scene = Scene::prepare("echo", scratch, autonomy, "");
    scene.node.start_again();
    scene.learn();
    let node = &scene.node;
    for count in 1..=2 {
        assert_eq!(row(node)["level"], "ask", "{}", row(node));
        scene.service.break_it();
        node.cli(&["approve", scene.waiting()["id"].as_str().unwrap()]);
        wait_until("the run is counted", SOON, || {
            row(node)["history"]["succeeded"] == count
        });
        scene.wait_until_resolved();
    }
    let promotion = signed(node, 1);
    assert_eq!(
        [&promotion["from"], &promotion["to"], &promotion["service"]],
        ["ask", "auto", "echo"]
    );
    assert_eq!(promotion["evidence"]["succeeded"], 2);
    assert_eq!(promotion["digest"], row(node)["digest"]);
    assert_eq!(row(node)["level"], "auto");
    scene
}

#[test]
fn manual_runs_on_a_healthy_service_earn_nothing() {
    let Scene {
        node,
        service: _service,
        scratch: _scratch,
    } = promoted();
    for count in 3..=4 {
        node.run_playbook("echo_revive", "echo");
        wait_until("the run is recorded", SOON, || successes(&node) == count);
    }
    assert_eq!(row(&node)["history"]["succeeded"], 2);
}

fn successes(node: &Node) -> usize {
    let is_success = |record: &&Value| record["outcome"]["status"] == "success";
    node.chain()
        .records()
        .into_iter()
        .filter(is_success)
        .count()
}

#[test]
fn what_a_playbook_earned_outlasts_a_crash_and_not_a_change_of_its_text() {
    let Scene {
        mut node,
        service: _service,
        scratch,
    } = promoted();
    node.kill9();
    node.start_again();
    assert_eq!(row(&node)["level"], "auto", "the same text is no news");
    playbook(&scratch, "two").write(&scratch);
    let (demotion, changed) = (signed(&node, 2), row(&node));
    assert_eq!([&demotion["to"], &changed["level"]], ["ask", "ask"]);
    assert_eq!(demotion["digest"], changed["digest"]);
    assert_eq!(changed["history"]["succeeded"], 0, "{changed:#}");
    assert_eq!(successes(&node), 2);
    node.chain().assert_sound();
    assert_eq!(node.get("/v1/audit/verify")["valid"], true);
}

#[test]
fn a_text_that_was_changed_while_the_node_was_down_begins_anew() {
    let Scene {
        mut node,
        service: _service,
        scratch,
    } = promoted();
    node.stop();
    playbook(&scratch, "two").write(&scratch);
    node.start_again();
    assert_eq!(row(&node)["level"], "ask");
    assert_eq!(signed(&node, 2)["evidence"]["succeeded"], 0);
}

#[test]
fn a_failure_demotes_with_its_evidence_on_the_chain() {
    let Scene {
        node,
        service: _service,
        scratch,
    } = promoted();
    scratch.write("fails", "");
    node.run_playbook("echo_revive", "echo");
    wait_until("the run is counted", SOON, || {
        row(&node)["history"]["failed"] == 1
    });
    assert_eq!(row(&node)["level"], "ask");
    assert_eq!(signed(&node, 2)["evidence"]["failed"], 1);
}

fn healing(scratch: &Scratch) -> Playbook {
    Playbook::of("echo_revive", "echo")
        .step(command(
            "mend",
            &["/bin/rm", "-f", &scratch.text_path("echo.broken")],
        ))
        .verify(check("fine", "steps.mend.exit == 0"))
}

#[test]
fn a_playbook_that_is_added_to_a_running_node_mends_the_next_incident() {
    let mut scene = Scene::prepare("echo", Scratch::new(), "", "");
    scene.node.start_again();
    healing(&scene.scratch).write(&scene.scratch);
    wait_until("it is in the index", SOON, || {
        scene
            .node
            .client()
            .try_get("/metrics")
            .text()
            .contains("\nhale_playbooks_indexed 1\n")
    });
    scene
        .scratch
        .write("playbooks/echo_revive.yaml", "metadata: [");
    wait_until("the slip is told", SOON, || {
        scene.node.log().contains("echo_revive.yaml")
    });
    let record = scene.record(&mut scene.break_it(), "echo");
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    std::fs::remove_file(scene.scratch.path("playbooks/echo_revive.yaml")).unwrap();
    wait_until("it is gone", SOON, || {
        scene.node.get("/v1/playbooks")["playbooks"] == json!([])
    });
}

#[test]
fn what_keeps_coming_back_opens_a_note_and_is_mended_alone_again_once_that_is_closed() {
    let scratch = Scratch::new();
    // Long enough for its series to be seen down.
    let slow = Playbook::of("echo_revive", "echo").step("name: begin\ntype: wait\nduration: 2s");
    let mend = command(
        "mend",
        &["/bin/rm", "-f", &scratch.text_path("echo.broken")],
    );
    slow.step(mend)
        .verify(check("fine", "steps.mend.exit == 0"))
        .write(&scratch);
    let autonomy = "[decision.autonomy]\nnew = \"auto\"\nroot_cause_after = 1\n";
    let mut scene = Scene::prepare("echo", scratch, autonomy, "");
    scene.node.start_again();
    scene.learn();
    let node = &scene.node;
    let is_over = || {
        wait_until("the incident ends", SOON, || {
            let open = node.get("/v1/incidents");
            open["incidents"]
                .as_array()
                .unwrap()
                .iter()
                .all(|i| i["service"] != "echo")
        })
    };
    let is_mended_alone = || {
        let record = scene.record(&mut scene.break_it(), "echo");
        assert_eq!(record["outcome"]["status"], "success", "{record:#}");
        is_over();
    };
    is_mended_alone();
    scene.service.break_it();
    let asked = scene.waiting();
    let note = wait_for("a note is opened", SOON, || bodies(node, "note").pop());
    assert_eq!(
        (&note["incident"], &note["times"]),
        (&asked["incident"], &json!(1))
    );
    let id = note["incident"].as_str().unwrap();
    assert!(node.cli(&["note", "ls"]).stdout.contains(id));
    node.cli(&["note", "close", id, "--cause", "a leak", "--by", "ada"]);
    assert_eq!(bodies(node, "note")[1]["closed"]["cause"], "a leak");
    std::fs::remove_file(scene.scratch.path("echo.broken")).unwrap();
    is_over();
    wait_until("both are recorded", SOON, || {
        !node.chain().records_of(id).is_empty()
    });
    is_mended_alone();
    scene.assert_nothing_is_left();
}
