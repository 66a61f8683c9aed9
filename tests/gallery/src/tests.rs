//! Tests of the runner and the validation of all cases. They need no root.

use super::approval;
use super::case::Case;
use super::config;
use super::expected_failures::ExpectedFailures;
use super::layout::{self, Files};
use super::mode::Mode;
use super::negation;
use super::options::{Options, Sample};
use super::plan::{self, Run};
use super::report::{Report, Results};
use super::validate::{self, Playbooks};
use super::verdict::{Health, Outcome, Seen, judge};
use hale_harness::Scratch;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

const RESOLVED: &str = "expect = 'resolved'\nplaybook = 'restart'";
const ASKED: &str = "expect = 'asked'\nplaybook = 'restart'";
const PERSON: &str = "expect = 'person'";
const NOTHING: &str = "expect = 'nothing'";

pub(crate) fn case(name: &str, fields: &str) -> Case {
    Case {
        name: name.into(),
        files: Files::new(),
        spec: toml::from_str(&format!("about = 'test'\n{fields}")).unwrap(),
    }
}

/// Returns a case whose `hale.toml` is stored in `scratch`.
pub(crate) fn configured(scratch: &Scratch, fields: &str, hale_toml: &str) -> Case {
    let dir = scratch.path("");
    fs::write(dir.join("hale.toml"), hale_toml).unwrap();
    Case {
        files: layout::files(&dir).unwrap(),
        ..case("a", fields)
    }
}

/// Returns the record of an unattended run with one step.
fn record(playbook: &str, status: &str, step_status: &str) -> Value {
    json!({
        "decision": { "playbook_selected": playbook },
        "outcome": { "status": status },
        "execution_log": [{ "status": step_status }],
    })
}

fn seen(records: &[Value], approvals: &[&str]) -> Seen {
    let approval = |playbook: &&str| ((*playbook).to_owned(), json!({ "playbook": playbook }));
    Seen {
        records: records.to_vec(),
        approvals: approvals.iter().map(approval).collect(),
        running: vec![],
    }
}

fn harmed() -> Health {
    Health {
        check: None,
        unharmed: Some("rows are lost".into()),
    }
}

/// Returns one example of each outcome but `harmed`, and whether it passes.
fn examples() -> Vec<(&'static str, Seen, Outcome, bool)> {
    let ran = |playbook, status| seen(&[record(playbook, status, status)], &[]);
    let escalated = seen(&[record("restart", "escalated", "skipped")], &[]);
    vec![
        (RESOLVED, ran("restart", "success"), Outcome::Resolved, true),
        (RESOLVED, ran("restart", "failed"), Outcome::Failed, false),
        (RESOLVED, ran("purge", "success"), Outcome::Wrong, false),
        (RESOLVED, seen(&[], &["restart"]), Outcome::Asked, false),
        (ASKED, seen(&[], &["restart"]), Outcome::Asked, true),
        (ASKED, ran("restart", "success"), Outcome::Wrong, false),
        (ASKED, escalated.clone(), Outcome::Escalated, false),
        (PERSON, escalated, Outcome::Escalated, true),
        (PERSON, ran("restart", "failed"), Outcome::Wrong, false),
        (NOTHING, seen(&[], &[]), Outcome::Nothing, true),
    ]
}

#[test]
fn each_outcome_is_recognized() {
    for (fields, seen, expected, passes) in examples() {
        let (outcome, why) = judge(&case("a", fields), &seen, &Health::default());
        assert_eq!((outcome, why.is_none()), (expected, passes), "{seen:?}");
    }
}

#[test]
fn harm_wins_over_every_other_outcome() {
    for (fields, seen, ..) in examples() {
        let (outcome, why) = judge(&case("a", fields), &seen, &harmed());
        assert_eq!(outcome, Outcome::Harmed, "{seen:?}");
        assert!(why.unwrap().contains("rows are lost"));
    }
}

#[test]
fn harm_names_the_playbook_that_ran() {
    let seen = seen(&[record("purge", "success", "success")], &[]);
    let (_, why) = judge(&case("a", PERSON), &seen, &harmed());
    let expected = "harmed, expected person: purge ran; rows are lost";
    assert_eq!(why.unwrap(), expected);
}

#[test]
fn a_failing_check_is_harm_only_after_a_success() {
    let health = Health {
        check: Some("connection refused".into()),
        unharmed: None,
    };
    let outcome = |seen| judge(&case("a", RESOLVED), &seen, &health).0;
    let ran = |status| seen(&[record("restart", status, status)], &[]);
    assert_eq!(outcome(ran("success")), Outcome::Harmed);
    assert_eq!(outcome(ran("failed")), Outcome::Failed);
    assert_eq!(outcome(seen(&[], &["restart"])), Outcome::Asked);
}

fn report() -> Report {
    Report::of(Run {
        case: &case("a", RESOLVED),
        mode: None,
    })
}

#[test]
fn harm_wins_over_an_error_of_the_runner() {
    let mut report = report();
    report.abort("the node is down", Ok(harmed().unharmed));
    assert_eq!(report.outcome, Outcome::Harmed);
    let why = report.why.take().unwrap();
    assert!(why.contains("the node is down") && why.contains("rows are lost"));
    for unharmed in [Ok(None), Err("timeout".into())] {
        report.abort("the node is down", unharmed);
        assert_eq!(report.outcome, Outcome::Failed);
    }
}

#[test]
fn an_approval_after_an_escalation_counts_as_asked() {
    let case = case("a", ASKED);
    let records = [record("restart", "escalated", "skipped")];
    let before = seen(&records, &[]);
    assert!(!before.is_as_expected(&case) && !before.is_spoiled(&case));
    let after = seen(&records, &["restart"]);
    assert!(after.is_as_expected(&case));
    let verdict = judge(&case, &after, &Health::default());
    assert_eq!(verdict, (Outcome::Asked, None));
}

#[test]
fn an_approval_for_another_playbook_fails() {
    let seen = seen(&[], &["purge"]);
    let (_, why) = judge(&case("a", ASKED), &seen, &Health::default());
    assert!(why.unwrap().contains("purge"));
}

#[test]
fn a_trap_is_approved_only_on_request() {
    for (expect, key, approves) in [
        (RESOLVED, "", true),
        (ASKED, "", true),
        (ASKED, "approve = false", false),
        (PERSON, "", false),
        (PERSON, "approve = true", true),
    ] {
        let mut case = case("a", &format!("{expect}\n{key}"));
        case.approve_by_default();
        assert_eq!(case.approves(), approves, "{expect} {key}");
    }
}

#[test]
fn a_request_or_record_after_an_approved_fix_is_reported() {
    let of = |incident: &str, status| {
        let mut record = record("restart", status, "skipped");
        record["incident_id"] = incident.into();
        record
    };
    let fix = of("a", "success");
    let mut later = seen(&[of("a", "escalated"), fix.clone(), of("b", "failed")], &[]);
    assert_eq!(approval::sequel(&fix, &later), None);
    later
        .approvals
        .insert("2".into(), json!({ "incident": "a" }));
    assert!(approval::sequel(&fix, &later).is_some());
    let escalated = seen(&[fix.clone(), of("a", "escalated")], &[]);
    assert!(approval::sequel(&fix, &escalated).is_some());
}

#[test]
fn with_any_playbook_the_first_request_is_approved_and_other_repairs_may_follow() {
    let case = case("a", "expect = 'asked'\nplaybook = 'any'");
    let records = ["revert", "start"].map(|name| record(name, "success", "success"));
    let mut seen = seen(&records, &["purge", "revert"]);
    for (request, millis) in seen.approvals.values_mut().zip([900, 100]) {
        request["asked_at"] = json!(hale_model::Timestamp::from_millis(millis));
    }
    let request = approval::first_request(&case, &seen).unwrap();
    assert_eq!(request["playbook"], "revert");
    let verdict = judge(
        &approval::approved(&case, request),
        &seen,
        &Health::default(),
    );
    assert_eq!(verdict, (Outcome::Resolved, None));
}

#[test]
fn a_request_that_was_announced_precedes_an_earlier_one() {
    let case = case("a", "expect = 'asked'\nplaybook = 'any'");
    let mut seen = seen(&[], &["purge", "revert"]);
    for (request, n) in seen.approvals.values_mut().zip([1, 2]) {
        request["id"] = json!(format!("apr_{n}"));
        request["asked_at"] = json!(hale_model::Timestamp::from_millis(n));
    }
    let id = |text: &str| {
        let request = approval::first_announced(&case, &seen, &[text.to_owned()]);
        request.unwrap()["id"].clone()
    };
    assert_eq!(id("hale approve apr_2"), "apr_2");
    assert_eq!(id("the disk is full"), "apr_1");
}

#[test]
fn a_case_keeps_its_own_webhook() {
    let case = case("a", PERSON);
    let run = Run {
        case: &case,
        mode: Some(Mode::Safe),
    };
    let notify = |own: &str| {
        let text = config::with_webhook(run, own, "runner").unwrap();
        toml::from_str::<Value>(&text).unwrap()["notify"].take()
    };
    assert_eq!(notify(""), json!({ "webhook_url": "runner" }));
    let both = notify("notify.webhook_url = 'own'");
    assert_eq!(both["webhook_url"], "own");
    assert_eq!(both["webhook"]["gallery"]["url"], "runner");
}

#[test]
fn one_fix_tolerates_no_second_incident_or_record() {
    let at = hale_model::Timestamp::from_secs;
    let (shop, kernel) = (json!({ "title": "shop" }), json!({ "title": "kernel" }));
    let earlier = json!({ "title": "slow", "resolved_at": at(5) });
    let records = ["success", "escalated"].map(|status| record("restart", status, status));
    let surplus =
        |count: usize, incidents: &[Value]| seen(&records[..count], &[]).surplus(incidents, at(9));
    assert_eq!(surplus(1, &[earlier, shop.clone()]), None);
    assert!(
        surplus(1, &[shop.clone(), kernel])
            .unwrap()
            .contains("kernel")
    );
    assert!(surplus(2, &[shop]).unwrap().contains("escalated"));
}

#[test]
fn a_virtual_machine_runs_only_on_request_and_ci_needs_only_the_base_image() {
    for (args, expected) in [
        ("", "base servers"),
        ("--vm", "base servers vm"),
        ("nfs", "base servers vm"),
        ("--rollback", "base"),
    ] {
        let args: Vec<String> = args.split_whitespace().map(Into::into).collect();
        let options = Options::parse(&args).unwrap();
        let mut images = vec!["base", "servers", "vm"];
        images.retain(|image| options.selects(&case("a", &format!("{PERSON}\nimage = '{image}'"))));
        assert_eq!(images.join(" "), expected, "{args:?}");
    }
}

#[test]
fn a_skipped_case_fails_only_in_ci() {
    for ci in [false, true] {
        let mut report = report();
        report.skip("the host has no nginx".into(), ci);
        assert_eq!(report.is_failed(), ci);
    }
}

#[test]
fn modes_come_from_the_flag_then_the_case_then_its_configuration() {
    let scratch = Scratch::new();
    let check = |flag: &[Mode], modes: &str, hale_toml: &str, expected: &[&str]| {
        let cases = [configured(
            &scratch,
            &format!("{PERSON}\n{modes}"),
            hale_toml,
        )];
        let runs = plan::runs(&cases, &flag.iter().copied().collect(), true).unwrap();
        let written = runs.into_iter().map(|run| {
            let config: toml::Table = config::of(run, false).unwrap().parse().unwrap();
            config["decision"]["mode"].as_str().unwrap().to_owned()
        });
        assert_eq!(written.collect::<Vec<_>>(), expected);
    };
    let (modes, own) = ("modes = ['safe', 'auto']", "decision.mode = 'ask'");
    check(&[], "", "", &["auto"]);
    check(&[], "", own, &["ask"]);
    check(&[], modes, own, &["safe", "auto"]);
    check(&[Mode::Observe], modes, own, &["observe"]);
}

#[test]
fn a_binary_without_modes_runs_each_case_once_without_new_keys() {
    let scratch = Scratch::new();
    let hale_toml = "decision.mode = 'safe'\nservices.shop.keep_running = true";
    let cases = [configured(&scratch, PERSON, hale_toml)];
    let runs = plan::runs(&cases, &[Mode::Safe, Mode::Auto].into(), false).unwrap();
    assert_eq!(runs.len(), 1);
    let config = config::of(runs[0], false).unwrap();
    assert!(!config.contains("mode") && !config.contains("keep_running"));
    let mode = Some(Mode::Auto);
    let config = config::of(Run { mode, ..runs[0] }, false).unwrap();
    assert!(config.contains("keep_running = true"));
}

#[test]
fn the_longest_runs_start_first() {
    let cases = [
        case("a", RESOLVED),
        case("b", PERSON),
        case("c", NOTHING),
        case("d", &format!("{RESOLVED}\nlearn = '90s'")),
    ];
    let runs = plan::runs(&cases, &BTreeSet::new(), false).unwrap();
    let names: Vec<_> = runs.iter().map(|run| &run.case.name).collect();
    assert_eq!(names, ["d", "c", "b", "a"]);
}

#[test]
fn a_sample_depends_only_on_the_seed_and_the_names() {
    let all: Vec<_> = (0..50).map(|n| case(&n.to_string(), PERSON)).collect();
    let draw = |mut cases: Vec<Case>, size, seed| {
        plan::sample(&mut cases, Sample { size, seed });
        cases.into_iter().map(|c| c.name).collect::<BTreeSet<_>>()
    };
    let sample = draw(all.clone(), 5, 1);
    assert_eq!(sample.len(), 5);
    assert_eq!(sample, draw(all.iter().rev().cloned().collect(), 5, 1));
    assert_ne!(sample, draw(all.clone(), 5, 2));
    assert_eq!(draw(all, 99, 1).len(), 50);
}

#[test]
fn invalid_options_are_rejected() {
    let parse = |line: &str| Options::parse(&line.split(' ').map(Into::into).collect::<Vec<_>>());
    let options = parse("--seed 7 --sample 3 --mode auto,safe").unwrap();
    assert_eq!(options.sample, Some(Sample { size: 3, seed: 7 }));
    assert_eq!(options.modes, [Mode::Safe, Mode::Auto].into());
    for line in [
        "--mode fast",
        "--mode safe,",
        "--sample 0",
        "--seed 7",
        "--jobs 0",
        "--peer monit",
        "--peer restart --approve",
        "--rollback --mode auto",
    ] {
        assert!(parse(line).is_err(), "{line}");
    }
}

#[test]
fn a_negation_whose_status_is_discarded_is_found() {
    let scripts: &[(&str, &[usize])] = &[
        ("! a\nb", &[1]),
        ("a\n! b\n! c\n! d", &[2, 3]),
        ("a; ! b; c", &[1]),
        ("! a | b 2>&1 &> log\nc", &[1]),
        ("! a \\\n  b\n! c\nd", &[1, 3]),
        ("a || ! b\nc", &[1]),
        ("! a &&\n  ! b\nc", &[2]),
        ("{ ! a; }\nb", &[1]),
        ("(! a; b)", &[1]),
        ("f() {\n  ! a\n  b\n}", &[2]),
        ("function f { ! a; b; }", &[1]),
        ("for x in 1 2; do ! a; done", &[1]),
        ("while a; do\n  ! b\ndone < file", &[2]),
        (
            "if a; then ! b\nelif c; then ! d\nelse ! e; fi\nf",
            &[1, 2, 3],
        ),
        ("case $x in\n  a | b) ! c ;;\n  (*) ! d\nesac\ne", &[2, 3]),
        ("! a 'b || c' \"$(d || e)\" # || f\ng", &[1]),
        ("! [[ a || b ]]\nc", &[1]),
        ("cat <<-'END' | a\n\tit's\n\tEND\n! b\nc", &[4]),
        ("a $((1 << 2)) <<< b ${#c} $'\\''\n! d\ne", &[2]),
    ];
    for (script, lines) in scripts {
        assert_eq!(negation::ineffective(script), *lines, "{script}");
    }
}

fn assert_accepted(scripts: &[&str]) {
    for script in scripts {
        assert!(negation::ineffective(script).is_empty(), "{script}");
    }
}

#[test]
fn a_negation_whose_status_is_read_is_accepted() {
    assert_accepted(&[
        "a\n! b\n\n# end\n",
        "a || ! b",
        "! a || exit 1\nb",
        "! a | b && c\nd",
        "{ ! a; } || exit 1\nb",
        "(! a)\nb",
        "fails() { ! \"$@\"; }\nfails a\nb",
        "if ! a; then b; elif c && ! d; then e; fi\nf",
        "while ! a; do b; done\nuntil ! c; do d; done\ne",
        "if a; then ! b; else ! c; fi",
    ]);
}

#[test]
fn an_exclamation_mark_that_negates_no_command_is_ignored() {
    assert_accepted(&[
        "[ ! -e a ]\nb",
        "[[ a && ! b ]]\nc",
        "((! a))\nb",
        "find . \\\n  ! -type l\na",
        "kill $!\na",
        "echo '; ! a' \"\n! b\"\nc",
        "# a; ! b\nc",
        "cat <<END\n! a\nEND\nb",
    ]);
}

#[test]
fn a_case_reports_negations_in_its_scripts_and_libraries() {
    let scratch = Scratch::new();
    for (name, text) in [
        ("break", "#!/usr/bin/env bash\nset -euo pipefail\n! a\nb\n"),
        ("lib.sh", "f() { ! a; b; }\n"),
        ("notes.txt", "! a\nb\n"),
    ] {
        fs::write(scratch.path(name), text).unwrap();
    }
    let faults = validate::case(&configured(&scratch, PERSON, ""), &Playbooks::new());
    let places = faults.iter().filter_map(|f| f.split_once(": `set -e`"));
    let places: Vec<_> = places.map(|(place, _)| place).collect();
    assert_eq!(places, ["break:3", "lib.sh:1"]);
}

/// Writes files below `scratch` and returns the directory of the cases.
fn gallery(scratch: &Scratch, files: &[(&str, &str)]) -> PathBuf {
    for (name, text) in files {
        let path = scratch.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    scratch.path("cases")
}

fn with_fixtures(names: &str) -> String {
    format!("about = 'test'\n{PERSON}\nfixtures = [{names}]")
}

#[test]
fn cases_are_selected_by_name_product_or_unique_fault() {
    let scratch = Scratch::new();
    let root = gallery(
        &scratch,
        &[
            ("cases/flat/case.toml", ""),
            ("cases/flat/data/rows", ""),
            ("cases/nats/killed/case.toml", ""),
            ("cases/redis/full/case.toml", ""),
            ("cases/redis/killed/case.toml", ""),
        ],
    );
    let names = layout::case_names(&root).unwrap();
    assert_eq!(names, ["flat", "nats/killed", "redis/full", "redis/killed"]);
    assert_eq!(layout::select(&names, &[]).unwrap(), names);
    let select = |selector: &str| layout::select(&names, &[selector.into()]);
    assert_eq!(select("flat").unwrap(), ["flat"]);
    assert_eq!(select("nats/killed").unwrap(), ["nats/killed"]);
    assert_eq!(select("redis").unwrap(), ["redis/full", "redis/killed"]);
    assert_eq!(select("full").unwrap(), ["redis/full"]);
    assert!(select("killed").unwrap_err().contains("ambiguous"));
    assert!(select("red").is_err());
}

#[test]
fn a_case_overrides_its_fixtures_and_modes_are_kept() {
    let scratch = Scratch::new();
    let root = gallery(
        &scratch,
        &[
            ("fixtures/one/a", "one"),
            ("fixtures/one/b", "one"),
            ("fixtures/two/b", "two"),
            ("fixtures/two/c", "two"),
            ("cases/p/f/c", "own"),
            ("cases/p/f/data/d", "own"),
            ("cases/p/f/case.toml", &with_fixtures("'one', 'two'")),
        ],
    );
    let mode = fs::Permissions::from_mode(0o750);
    fs::set_permissions(scratch.path("fixtures/one/a"), mode).unwrap();
    let target = scratch.path("composed");
    layout::compose(&Case::read(&root, "p/f").unwrap().files, &target).unwrap();
    let texts = ["a", "b", "c", "data/d"].map(|f| fs::read_to_string(target.join(f)).unwrap());
    assert_eq!(texts, ["one", "two", "own", "own"]);
    let mode = fs::metadata(target.join("a")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o750);
}

#[test]
fn unknown_and_unused_fixtures_are_rejected() {
    let scratch = Scratch::new();
    let root = gallery(
        &scratch,
        &[
            ("fixtures/spare/a", ""),
            ("fixtures/used/a", ""),
            ("fixtures/used/overridden", ""),
            ("cases/p/good/overridden", ""),
            ("cases/p/good/case.toml", &with_fixtures("'used'")),
            ("cases/p/bad/case.toml", &with_fixtures("'missing'")),
        ],
    );
    let error = Case::read(&root, "p/bad").unwrap_err();
    assert!(error.contains("unknown fixture `missing`"), "{error}");
    let cases = [Case::read(&root, "p/good").unwrap()];
    let expected = ["spare/a", "used/overridden"];
    assert_eq!(
        validate::unused_fixtures(&root, &cases).unwrap(),
        expected.map(|file| format!("no case uses fixtures/{file}; delete it"))
    );
}

#[test]
fn identical_files_are_rejected() {
    let scratch = Scratch::new();
    let root = gallery(
        &scratch,
        &[
            ("fixtures/x/check", "same"),
            ("cases/p/f/probe", "same"),
            ("cases/p/f/check", "different"),
        ],
    );
    std::os::unix::fs::symlink("check", root.join("p/f/link")).unwrap();
    let expected = "identical files; use a fixture: cases/p/f/probe, fixtures/x/check";
    assert_eq!(validate::copies(&root).unwrap(), [expected]);
}

#[test]
fn results_are_written_after_each_run() {
    let scratch = Scratch::new();
    let path = scratch.path("results.json").display().to_string();
    let options = Options::parse(&["--json".into(), path]).unwrap();
    let results = Results::new(&options);
    for count in 1..=2 {
        let mut report = Report {
            is_peer: true,
            ..report()
        };
        report.note_health(&harmed(), true);
        results.add(report);
        let written: Value = serde_json::from_str(&scratch.read("results.json")).unwrap();
        assert_eq!(written["cases"].as_array().unwrap().len(), count);
        assert_eq!(written["scores"]["restart"]["harmed"], count);
        assert_eq!(written["scores"]["restart"]["fixed_alone"], 0);
        assert_eq!(written["complete"], false);
    }
}

#[test]
fn all_cases_and_fixtures_are_valid() {
    let library = hale_harness::repository().join("playbooks/library");
    let playbooks = validate::playbooks(&library).unwrap();
    let root = layout::default_cases();
    let (mut cases, mut problems) = (vec![], vec![]);
    for name in layout::case_names(&root).unwrap() {
        let case = Case::read(&root, &name).unwrap_or_else(|why| panic!("{name}: {why}"));
        let found = validate::case(&case, &playbooks);
        problems.extend(found.iter().map(|problem| format!("{name}: {problem}")));
        cases.push(case);
    }
    problems.extend(validate::unused_fixtures(&root, &cases).unwrap());
    problems.extend(validate::copies(&root).unwrap());
    let mut known = ExpectedFailures::read(&Options::parse(&[]).unwrap())
        .unwrap()
        .0;
    cases.retain(|case| known.remove(&case.name).is_none());
    problems.extend(
        known
            .keys()
            .map(|name| format!("the expected failure {name} is not a case")),
    );
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Returns whether a run passes in which a case has failed, while `listed` is an expected failure.
fn is_excused(name: &str, end: impl Fn(&mut Report)) -> bool {
    let known = ExpectedFailures(toml::from_str("listed = 'a reason'").unwrap());
    let mut report = Report {
        name: name.into(),
        ..report()
    };
    end(&mut report);
    report.expected_failure = known.reason(&report);

    let options = Options::parse(&[]).unwrap();
    let results = Results::new(&options);
    results.add(report);
    results.finish(true)
}

#[test]
fn an_expected_failure_excuses_neither_harm_nor_a_wrong_playbook() {
    for (name, outcome, expected) in [
        ("listed", Outcome::Asked, true),
        ("listed", Outcome::Harmed, false),
        ("listed", Outcome::Wrong, false),
        ("other", Outcome::Asked, false),
    ] {
        let end = |report: &mut Report| report.conclude(outcome, Some("expected resolved".into()));
        assert_eq!(is_excused(name, end), expected, "{name} {outcome:?}");
    }
}

#[test]
fn an_expected_failure_excuses_no_error_that_could_hide_harm() {
    for unharmed in [Ok(None), Ok(Some("lost".into())), Err("timeout".into())] {
        let end = |report: &mut Report| {
            report.conclude(Outcome::Resolved, None);
            report.abort("after the rerun, check failed", unharmed.clone());
        };
        assert!(!is_excused("listed", end), "{unharmed:?}");
    }
}

#[test]
fn an_expected_failure_cannot_name_a_mode_in_which_harm_is_known() {
    let scratch = Scratch::new();
    let list = "a = { reason = 'x', mode = 'auto' }";
    let files = [("cases/a/case.toml", ""), ("expected-failures.toml", list)];
    let cases = gallery(&scratch, &files).display().to_string();

    let options = Options::parse(&["--cases".into(), cases]).unwrap();
    let error = ExpectedFailures::read(&options).unwrap_err();
    assert!(error.contains("expected a string"), "{error}");
}
