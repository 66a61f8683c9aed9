//! End-to-end tests of playbooks whose programs are missing or too old.

use hale_harness::{Playbook, Scene, Scratch, check, command};

/// A playbook that repairs the shop with `program`.
fn repair(scratch: &Scratch, name: &str, program: &str) -> Playbook {
    Playbook::of(name, "shop")
        .step(command(
            "repair",
            &[program, "-f", &scratch.text_path("shop.broken")],
        ))
        .verify(check("fine", "steps.repair.exit == 0"))
}

fn start(scratch: Scratch) -> Scene {
    let mut scene = Scene::prepare("shop", scratch, "", "");
    scene.node.start_again();
    scene.learn();
    scene
}

/// Joins wrapped lines.
fn words(text: &str) -> String {
    let words = text.split_whitespace().filter(|word| *word != "#");
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_playbook_is_not_offered_until_its_program_is_installed_and_new_enough() {
    let scratch = Scratch::new();
    let tool = scratch.text_path("shopctl");
    let yaml = repair(&scratch, "shop_repair", "rm").yaml();
    let requires = format!("  requires: [{tool} >= 2.10]\n  scope:");
    scratch.write(
        "playbooks/shop_repair.yaml",
        yaml.replace("  scope:", &requires),
    );
    let scene = start(scratch);
    let run = || {
        scene
            .node
            .cli(&["playbook", "run", "shop_repair", "--service", "shop"])
    };
    let show = || words(&scene.node.cli(&["playbook", "show", "shop_repair"]).stdout);

    let missing = format!("{tool} is not installed");
    let record = scene.record(&mut scene.break_it(), "shop");
    assert_eq!(record["outcome"]["status"], "escalated", "{record:#}");
    assert_eq!(
        scene.node.get("/v1/approvals")["approvals"],
        serde_json::json!([])
    );
    let incident = record["incident_id"].as_str().unwrap();
    for text in [words(&scene.node.cli(&["why", incident]).stdout), show()] {
        assert!(
            text.contains(&format!("not offered on this host: {missing}")),
            "{text}"
        );
    }
    let refused = run();
    assert!(
        refused.code == Some(4) && refused.stderr.contains(&missing),
        "{refused}"
    );

    scene.scratch.script("shopctl", "echo shopctl 2.9.1");
    let refused = run();
    assert!(
        refused
            .stderr
            .contains("is version 2.9.1, but 2.10 or later"),
        "{refused}"
    );
    assert!(scene.service.is_broken());

    scene.scratch.script("shopctl", "echo shopctl 2.10.0");
    assert!(
        show().contains(&format!("requires: {tool} >= 2.10, rm"))
            && !show().contains("not offered")
    );
    run().succeeded();
    scene.wait_until_resolved();
}

#[test]
fn the_playbook_whose_programs_are_installed_runs_and_why_names_those_passed_over() {
    let scratch = Scratch::new();
    let confirms = check("is_the_shop", "incident.service == 'shop'");
    let missing = repair(&scratch, "shop_repair", "hale-test-missing");
    missing.probe(&confirms).write(&scratch);
    let optional = command("report", &["hale-test-optional"]) + "\nfail_action: warn";
    let working = repair(&scratch, "shop_mend", "rm").step(optional);
    working.probe(&confirms).write(&scratch);
    // They push the playbook that cannot run out of the best candidates.
    for n in 0..5 {
        let other = repair(&scratch, &format!("shop_other_{n}"), "rm");
        other
            .probe(check("is_other", "incident.service == 'other'"))
            .write(&scratch);
    }
    let scene = start(scratch);
    let record = scene.record(&mut scene.break_it(), "shop");
    assert_eq!(
        record["decision"]["playbook_selected"], "shop_mend",
        "{record:#}"
    );
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    let why = scene
        .node
        .cli(&["why", record["incident_id"].as_str().unwrap()]);
    let expected = "shop_repair not offered on this host: hale-test-missing is not installed";
    assert!(words(&why.stdout).contains(expected), "{why}");
}

#[test]
fn a_dry_run_describes_a_conditional_check_after_its_condition() {
    let scratch = Scratch::new();
    let conditional =
        check("quiet", "steps.repair.stderr == ''") + "\nwhen: steps.repair.exit == 0";
    repair(&scratch, "shop_repair", "rm")
        .verify(conditional)
        .write(&scratch);
    let scene = start(scratch);
    let plan = scene
        .node
        .cli(&["playbook", "run", "shop_repair", "--dry-run", "--verbose"]);
    let expected = "if steps.repair.exit == 0: `steps.repair.stderr == ''` must hold";
    assert!(plan.stdout.contains(expected), "{plan}");
}
