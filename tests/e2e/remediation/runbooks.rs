//! An operator's own scripts: from an incident to a published playbook, and `run --wait`.

use hale_harness::{
    Fleet, Playbook, ProcessOutput, Scene, Scratch, Service, WAIT_TIMEOUT, check, hale, wait_for,
    wait_until,
};
use hale_model::Digest;
use serde_json::{Value, json};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Returns the first item of a list that satisfies a condition.
fn find(list: &Value, is_it: impl Fn(&Value) -> bool) -> Option<Value> {
    list.as_array()?.iter().find(|item| is_it(item)).cloned()
}

#[test]
fn an_unmatched_incident_and_a_script_become_a_playbook_that_fixes_another_host() {
    let mut fleet = Fleet::new(None);
    // The whole library competes, but the rule keeps it from acting on the test machine.
    let watch_shop = |fleet: &mut Fleet, index: usize| {
        let home = format!("home-{index}");
        fleet.scratch.write(&format!("{home}/.keep"), "");
        let shop = Service::start(&fleet.scratch.path(&format!("{home}/shop.lock")));
        let member = &mut fleet.members[index];
        member
            .env
            .push(("HOME".into(), fleet.scratch.text_path(&home)));
        member.sections = format!(
            "[telemetry]\ninterval = \"250ms\"\nsystemd = false\nkernel = false\n\
             [[decision.rules]]\nlevel = \"ask\"\n\
             [services.shop]\nhealth_url = \"{}\"\n",
            shop.url()
        );
        shop
    };
    let first_shop = watch_shop(&mut fleet, 0);
    fleet.found();
    let index = fleet.add(fleet.joining());
    let second_shop = watch_shop(&mut fleet, index);
    fleet.members[index].run();
    fleet.settle();
    let (first, second) = (&fleet.members[0], &fleet.members[1]);
    wait_until("both shops are checked", WAIT_TIMEOUT, || {
        first_shop.requests().min(second_shop.requests()) > 10
    });

    first_shop.break_it();
    let incident = wait_for("the incident is escalated", WAIT_TIMEOUT, || {
        find(&first.get("/v1/incidents")["incidents"], |i| {
            i["service"] == "shop" && i["outcome"] == "escalated"
        })
    });
    let id = incident["id"].as_str().unwrap();
    std::fs::remove_file(&first_shop.broken).unwrap();
    wait_until("the incident ends", WAIT_TIMEOUT, || {
        first.get(&format!("/v1/incidents/{id}"))["incident"]["state"] == "resolved"
    });

    let text = "#!/bin/bash\nrm -f \"${HOME}/shop.lock\"\n";
    let (script, repo) = (
        fleet.scratch.write("unlock.sh", text),
        fleet.scratch.text_path("repo"),
    );
    let new = format!(
        "playbook new shop_unlock --from-incident {id} --script {} --dir {repo}",
        script.display()
    );
    second.cli(&words(&new)).succeeded();
    assert_eq!(second.cli(&words(&new)).code, Some(1));
    assert_eq!(
        hale(&["playbook", "lint", &repo, "--json"]).json()["findings"],
        json!([])
    );
    hale(&["playbook", "test", &format!("{repo}/shop_unlock.yaml")]).succeeded();
    fleet.scratch.write("repo/forgotten.sh", "true");
    let indexed = || -> Option<u32> {
        let metrics = second.client().try_get("/metrics").text();
        let mut lines = metrics.lines();
        let count = lines.find_map(|line| line.strip_prefix("hale_playbooks_indexed "));
        count?.parse().ok().filter(|count| *count > 0)
    };
    let built_in = wait_for("the library is indexed", WAIT_TIMEOUT, indexed);
    let published = first.cli(&["playbook", "publish", &repo]).succeeded();
    assert!(published.stderr.contains("forgotten.sh"), "{published}");
    std::fs::remove_dir_all(&repo).unwrap();
    wait_until("the playbook is indexed", 2 * WAIT_TIMEOUT, || {
        indexed() == Some(built_in + 1)
    });

    second_shop.break_it();
    let request = wait_for("approval is requested", WAIT_TIMEOUT, || {
        find(&first.get("/v1/approvals")["approvals"], |a| {
            a["host"] == "host-2" && a["playbook"] == "shop_unlock"
        })
    });
    assert_eq!(request["steps"][0]["script"], text);
    assert!(second_shop.is_broken());
    first
        .cli(&["approve", request["id"].as_str().unwrap()])
        .succeeded();
    let path = format!("/v1/incidents/{}", request["incident"].as_str().unwrap());
    wait_until("the run succeeds", WAIT_TIMEOUT, || {
        second.get(&path)["outcome"]["status"] == "success"
    });
    assert!(!second_shop.is_broken());

    let run = first
        .cli(&words("playbook run shop_unlock --host host-2 --wait"))
        .succeeded();
    assert!(run.stdout.contains("step run_script"), "{run}");
}

/// Writes a script, and returns a playbook of the same name that runs it.
fn scripted(scratch: &Scratch, name: &str, text: &str) -> Playbook {
    scratch.write(&format!("playbooks/{name}.sh"), text);
    Playbook::of(name, "shop")
        .change()
        .step(format!(
            "name: fix\ntype: script\nscript: {name}.sh\nargs: ['a; b']\nenv: {{WORD: hi}}"
        ))
        .verify(check("ran", "steps.fix.exit == 0"))
}

fn start(scratch: Scratch) -> Scene {
    let mut scene = Scene::prepare("shop", scratch, "", "");
    scene.node.start_again();
    scene
}

fn run_and_wait(scene: &Scene, name: &str) -> ProcessOutput {
    scene
        .node
        .cli(&["playbook", "run", name, "--wait", "--json"])
}

#[test]
fn a_script_runs_in_its_interpreter_and_the_exit_code_is_the_result_of_the_run() {
    let scratch = Scratch::new();
    let scripts = [
        ("plain", "cat\necho \"${WORD} $1\""),
        (
            "windows",
            "\u{feff}#!/bin/bash -e\r\ncat\r\nall=(\"$WORD\" \"$1\")\r\necho \"${all[@]}\"\r\n",
        ),
        (
            "python",
            "#!/usr/bin/env python3\nimport os, sys\nprint(os.environ['WORD'], sys.argv[1])\n",
        ),
    ];
    for (name, text) in scripts {
        scripted(&scratch, name, text).write(&scratch);
    }
    scripted(&scratch, "declines", "true")
        .pre_check(check("no", "false"))
        .write(&scratch);
    scripted(&scratch, "fails", "exit 3")
        .undo("name: undo\ntype: script\nscript: plain.sh")
        .write(&scratch);
    scripted(&scratch, "exotic", "#!/no/such/shell\ntrue").write(&scratch);
    let scene = start(scratch);
    for (name, _) in scripts {
        let run = run_and_wait(&scene, name).succeeded().json();
        let step = find(&run["log"], |step| step["name"] == "fix").unwrap();
        assert_eq!(step["result"]["stdout"], "hi a; b", "{run:#}");
    }
    for (name, status) in [("declines", "aborted"), ("fails", "rolled_back")] {
        let run = run_and_wait(&scene, name);
        assert!(
            run.code == Some(1) && run.json()["outcome"]["status"] == status,
            "{run}"
        );
    }
    assert_eq!(run_and_wait(&scene, "exotic").code, Some(4));
}

#[test]
fn an_approver_sees_the_script_and_only_that_text_runs() {
    let (scratch, text) = (Scratch::new(), "echo '\x1b[2K\u{202e}'\n");
    scripted(&scratch, "fix", text).write(&scratch);
    let scene = start(scratch);
    let node = &scene.node;
    let approver = node
        .cli(&words("user add ada --role approver --json"))
        .succeeded()
        .json();
    node.post(
        "/v1/policies",
        &json!({"name": "one", "approvers": 1, "by": "ada"}),
    );
    let answered = |answer: &str, before: &dyn Fn()| {
        std::thread::scope(|scope| {
            let run = scope.spawn(|| run_and_wait(&scene, "fix"));
            let request = scene.pending_approval();
            before();
            let (id, token) = (
                request["id"].as_str().unwrap(),
                approver["token"].as_str().unwrap(),
            );
            let shown = node.cli(&[answer, id, "--token", token]).succeeded().stdout;
            let code = run.join().unwrap().code;
            assert!(shown.contains(r"1 | echo '\u001b[2K\u202e'"), "{shown}");
            assert!(
                shown.contains(&Digest::of(text.as_bytes()).to_string()),
                "{shown}"
            );
            code
        })
    };
    assert_eq!(answered("approve", &|| {}), Some(0));
    assert_eq!(answered("deny", &|| {}), Some(4));
    let edit = || {
        let loads = || node.log().matches("playbook loaded").count();
        let before = loads();
        scene.scratch.write("playbooks/fix.sh", "echo edited\n");
        wait_until("the script is reloaded", WAIT_TIMEOUT, || loads() > before);
    };
    assert_eq!(answered("approve", &edit), Some(4));
}

#[test]
fn linting_a_directory_reports_every_file_and_names_that_are_used_twice() {
    let scratch = Scratch::new();
    let lint = || hale(&["playbook", "lint", &scratch.text_path("playbooks")]);
    let playbook = scripted(&scratch, "fix", "true");
    assert!(lint().stderr.contains("no playbooks"));
    playbook.write(&scratch);
    lint().succeeded();
    scratch.write("playbooks/twice.yml", playbook.yaml());
    scratch.write("playbooks/sub/alone.yaml", playbook.yaml());
    scratch.write("playbooks/fix.test.yaml", "cases: 1");
    let linted = lint();
    for expected in ["already defined", "does not exist", "fix.test.yaml"] {
        assert!(
            linted.code == Some(1) && linted.stdout.contains(expected),
            "{linted}"
        );
    }
}
