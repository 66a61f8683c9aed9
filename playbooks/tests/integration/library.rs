//! The built-in library and the committed schema.

use hale_model::Route;
use hale_playbooks::steps::command::CommandStep;
use hale_playbooks::{
    Action, Env, FailAction, Playbook, Proof, library, lint_for_library, load_all, parse_linted,
    schema,
};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;

fn playbooks() -> Vec<Playbook> {
    let all = Vec::from_iter(hale_playbooks::built_in_playbooks());
    assert_eq!(all.len(), hale_playbooks::built_in_names().count());
    all
}

#[test]
fn the_expanded_text_of_a_playbook_has_its_digest() {
    for (file, text) in library() {
        if let Some(expanded) = hale_playbooks::expanded(&text) {
            let digest = |text| parse_linted(text).map(|playbook| playbook.digest);
            assert_eq!(digest(&expanded), digest(&text), "{file}");
            assert_eq!(hale_playbooks::expanded(&expanded), None, "{file}");
        }
    }
}

#[test]
fn every_playbook_and_parameter_name_of_0_5_0_resolves() {
    let playbooks = playbooks();
    let resolves = |line: &str| {
        let mut words = line.split(' ');
        let (name, parameter, kind) = (words.next(), words.next(), words.next());
        let playbook = playbooks.iter().find(|p| Some(p.name.as_str()) == name);
        playbook.is_some_and(|playbook| {
            parameter.is_none_or(|name| {
                let mut declared = playbook.parameters.iter();
                playbook.obsolete_warning(name).is_some()
                    || declared.any(|p| p.name == name && json!(p.kind) == json!(kind))
            })
        })
    };
    let released = include_str!("../../../tests/compat/0.5.0/playbooks.txt");
    let lost: Vec<_> = released.lines().filter(|line| !resolves(line)).collect();
    assert!(lost.is_empty(), "missing, or of another type: {lost:#?}");
}

#[test]
fn a_playbook_has_the_name_of_its_file() {
    let checked = load_all(library()).unwrap_or_else(|findings| {
        let errors = findings.iter().filter(|finding| finding.is_error());
        panic!("{:#?}", errors.map(ToString::to_string).collect::<Vec<_>>())
    });
    for ((file, text), playbook) in library().into_iter().zip(checked) {
        // A node parses built-in playbooks without checks, which must give the same result.
        assert_eq!(
            hale_playbooks::parse_linted(&text).as_ref(),
            Some(&playbook)
        );
        let stem = Path::new(&file)
            .file_stem()
            .unwrap()
            .to_string_lossy()
            .into_owned();
        assert_eq!(playbook.name.as_str(), stem, "{file}");
    }
}

#[test]
fn unattended_playbooks_have_checks_and_verification() {
    for p in playbooks().iter().filter(|p| p.max_route == Route::Execute) {
        let kinds: BTreeSet<_> = p
            .pre_execution_checks
            .iter()
            .map(|c| c.action.kind())
            .collect();
        assert!(
            kinds.contains("tag_check") && kinds.contains("concurrency_check"),
            "{}",
            p.name
        );
        assert!(p.idempotent, "{}", p.name);
        assert!(
            p.verification
                .iter()
                .any(|v| v.fail_action != FailAction::Warn),
            "{}",
            p.name
        );
        assert!(
            !p.is_ranked || p.signature != hale_playbooks::Signature::default(),
            "{}",
            p.name
        );
    }
}

#[test]
fn no_playbook_of_the_library_starts_a_shell() {
    for p in playbooks() {
        for step in p
            .steps
            .iter()
            .chain(&p.rollback)
            .chain(&p.verification)
            .chain(&p.pre_execution_checks)
            .chain(p.diagnose.iter().map(|probe| &probe.step))
        {
            if let Action::Command(CommandStep { argv, .. }) = &step.action {
                let program = argv[0].as_str().rsplit('/').next().unwrap_or_default();
                let is_shell = ["sh", "bash", "dash", "zsh", "ksh"].contains(&program);
                assert!(!is_shell, "{} {}", p.name, step.name);
            }
        }
    }
}

#[test]
fn no_step_can_outlast_its_run() {
    for p in playbooks() {
        for step in p
            .steps
            .iter()
            .chain(&p.verification)
            .chain(&p.pre_execution_checks)
        {
            assert!(step.timeout <= p.max_duration, "{} {}", p.name, step.name);
            assert!(
                step.hold < p.max_duration && step.max_wait < p.max_duration,
                "{} {}",
                p.name,
                step.name
            );
        }
    }
}

/// `UPDATE_EXPECT=1 cargo test -p hale-playbooks` rewrites the file.
#[test]
fn the_committed_schema_is_current() {
    let text = format!("{}\n", serde_json::to_string_pretty(&schema()).unwrap());
    expect_test::expect_file!["../../schema.json"].assert_eq(&text);
}

#[test]
fn the_playbooks_in_the_manual_are_without_findings() {
    let between = |page: &'static str, start: &str, end: &str| {
        let rest = &page[page.find(start).unwrap()..];
        &rest[..rest.find(end).unwrap()]
    };
    let tutorial = include_str!("../../../docs/playbooks.md");
    let reference = include_str!("../../../docs/playbook-reference.md");
    let shared = include_str!("../../shared/README.md");
    for example in [
        between(tutorial, "metadata:\n", "PLAYBOOK"),
        between(reference, "metadata:\n", "```"),
        between(shared, "summary: Check", "```"),
    ] {
        assert_eq!(lint_for_library("example.yaml", example), []);
    }
}

#[test]
fn no_expression_exceeds_the_work_limit_on_a_large_incident() {
    let line = "x".repeat(400);
    let event = json!({"message": line, "template": line, "origin": "unit", "level": "error"});
    let env = Env::from([
        ("incident".into(), json!({"events": vec![event; 20]})),
        ("result".into(), json!({"stdout": "x".repeat(8192)})),
    ]);
    let mut refused = vec![];
    for p in playbooks() {
        let probes = p.diagnose.iter().map(|probe| &probe.step);
        let parts = [&p.pre_execution_checks, &p.steps, &p.verification];
        let steps = probes.chain(parts.into_iter().flatten());
        let of_steps = steps.flat_map(|step| {
            let condition = if let Action::Condition(step) = &step.action {
                Some(&step.condition)
            } else {
                None
            };
            [step.when.as_ref(), step.expect.as_ref(), condition]
        });
        let of_parameters = p.parameters.iter().map(|k| k.from.as_ref());
        let errors = of_steps.chain(of_parameters).flatten();
        let errors = errors.filter_map(|expr| expr.evaluate(&env).err());
        let errors = errors.map(|error| format!("{}: {error}", p.name));
        refused.extend(errors.filter(|error| error.contains("could take too long")));
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

/// These programs follow the links of any account. The `file` step does not.
#[test]
fn root_runs_no_file_utility_on_a_computed_path() {
    const UTILITIES: &str =
        "chgrp chmod chown cp gzip install ln mkdir mv rm rmdir tee touch truncate unlink";
    // Only root controls the paths that these steps compute.
    const REVIEWED: [&str; 8] = [
        "haproxy_foreign_file_aside m",
        "nginx_dead_site_link m",
        "nginx_site_copy_aside m",
        "cron_script_executable chmod",
        "default_certificate_make rm",
        "k8s_control_plane_cert_renew cp",
        "script_line_ends_repair cp",
        "tmp_mode_repair",
    ];
    let mut wrong = vec![];
    for playbook in playbooks() {
        let steps = playbook.pre_execution_checks.iter().chain(&playbook.steps);
        for step in steps
            .chain(&playbook.verification)
            .chain(&playbook.rollback)
        {
            let Action::Command(CommandStep { argv, .. }) = &step.action else {
                continue;
            };
            let words: Vec<&str> = argv.iter().map(|word| word.as_str()).collect();
            let line = format!("{} {}", playbook.name, words.join(" "));
            let is_utility = UTILITIES.split(' ').any(|name| name == words[0]);
            let is_reviewed = line.contains(" /run/systemd/system/")
                || REVIEWED.iter().any(|start| line.starts_with(start));
            if words.contains(&"-delete") || is_utility && line.contains("${") && !is_reviewed {
                wrong.push(line);
            }
        }
    }
    assert!(wrong.is_empty(), "use the `file` step: {wrong:#?}");
}

/// A changed digest resets a playbook's earned autonomy, so only an edit of the playbook may cause
/// one. After such an edit, `UPDATE_EXPECT=1 cargo test -p hale-playbooks` rewrites the list.
#[test]
fn the_digests_of_the_built_in_playbooks_are_pinned() {
    let line = |playbook: Playbook| format!("{} {}\n", playbook.name, playbook.digest);
    let lines = String::from_iter(BTreeSet::from_iter(
        hale_playbooks::built_in_playbooks().map(line),
    ));
    expect_test::expect_file!["../digests.txt"].assert_eq(&lines);
}

#[test]
fn only_an_untested_built_in_playbook_that_acts_is_experimental() {
    let text = hale_playbooks::built_in("service_restart").unwrap();
    let with = |proof: &str| parse_linted(&text.replace("proof: proven", proof)).unwrap();
    let (linted, tested) = (with("proof: linted"), with("proof: tested"));
    assert!(!linted.is_experimental, "a custom playbook never is");
    assert_eq!(linted.digest, tested.digest);
    for (playbook, (_, text)) in playbooks().iter().zip(library()) {
        let has_case = text.contains("\n  proof: proven") || text.contains("\n  proof: tested");
        let expected = !has_case && !playbook.steps.is_empty();
        assert_eq!(playbook.is_experimental, expected, "{}", playbook.name);
    }
}

/// The gallery checks the stronger claim `proof: proven`.
#[test]
fn a_playbook_that_claims_a_test_is_named_by_one() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests");
    let entries = |path| std::fs::read_dir(path).into_iter().flatten().flatten();
    let products = entries(tests.join("gallery/cases"));
    let cases = products.flat_map(|product| entries(product.path()));
    let files = cases.map(|case| case.path().join("case.toml"));
    let files = files.chain([tests.join("kubernetes/scenarios.py")]);
    let text = String::from_iter(files.flat_map(std::fs::read_to_string));
    let mut claims = playbooks();
    claims.retain(|p| p.proof == Proof::Tested && !text.contains(p.name.as_str()));
    let names = Vec::from_iter(claims.iter().map(|p| p.name.as_str()));
    assert!(names.is_empty(), "remove `proof: tested` from {names:?}");
}
