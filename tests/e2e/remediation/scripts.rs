//! A playbook's own scripts behave as they do in a terminal.

use hale_harness::{Playbook, ProcessOutput, Scene, Scratch, WAIT_TIMEOUT, check, wait_until};

/// Runs a script, whose argument is the scene's directory.
fn run(text: &str, timeout: &str) -> (Scene, ProcessOutput) {
    let scratch = Scratch::new();
    scratch.write("playbooks/fix", text);
    let directory = scratch.dir();
    Playbook::of("fix", "shop")
        .change()
        .step(format!(
            "name: fix\ntype: script\nscript: ./fix\nargs: [{directory:?}]\ntimeout: {timeout}"
        ))
        .verify(check("ran", "steps.fix.exit == 0"))
        .write(&scratch);
    let mut scene = Scene::prepare("shop", scratch, "", "");
    scene.node.start_again();
    let ended = scene
        .node
        .cli(&["playbook", "run", "fix", "--service", "shop", "--wait"]);
    (scene, ended)
}

#[test]
fn a_script_is_a_file_and_has_the_variables_of_its_account() {
    let text = "#!/usr/bin/env python3\nimport os, pwd\n\
                assert os.path.isfile(os.path.realpath(__file__)) and os.environ['HOME']\n\
                assert os.environ['USER'] == os.environ['LOGNAME'] == pwd.getpwuid(os.getuid()).pw_name\n";
    run(text, "30s").1.succeeded();
}

#[test]
fn a_server_that_a_script_starts_keeps_writing_after_the_node_has_stopped() {
    let text = "#!/bin/sh\nwhile echo out && echo err >&2 && echo beat >> \"$1/beats\"; do sleep 0.1; done &\n";
    let (mut scene, ended) = run(text, "30s");
    ended.succeeded();
    scene.node.stop();
    let before = scene.scratch.lines("beats").len();
    wait_until("the server goes on", WAIT_TIMEOUT, || {
        scene.scratch.lines("beats").len() > before + 5
    });
}

#[test]
fn a_failure_shows_the_end_of_a_long_output() {
    let (scene, ended) = run(
        "#!/bin/sh\nseq 100000\necho the volume is gone\nexit 3\n",
        "30s",
    );
    assert!(
        ended.stdout.contains("expected 0: the volume is gone"),
        "{ended:?}"
    );
    assert!(
        scene.node.chain().records()[0]
            .to_string()
            .contains("99999")
    );
}

#[test]
fn a_timeout_ends_the_processes_that_left_the_group() {
    let text = "#!/bin/sh\n(setsid sleep 600 & echo $! >> \"$1/pids\")\n\
                env -i setsid sleep 600 & echo $! >> \"$1/pids\"\nwait\n";
    let pids = run(text, "3s").0.scratch.lines("pids");
    assert_eq!(pids.len(), 2);
    wait_until("both have ended", WAIT_TIMEOUT, || {
        pids.iter()
            .all(|pid| std::fs::read_link(format!("/proc/{pid}/exe")).is_err())
    });
}

#[test]
fn lint_warns_of_a_script_that_names_no_interpreter() {
    let (scene, _) = run("\n#!/bin/bash\ntrue\n", "30s");
    let ended = scene
        .node
        .cli(&["playbook", "lint", &scene.scratch.text_path("playbooks")]);
    assert!(format!("{ended:?}").contains("is not `#!`"), "{ended:?}");
}
