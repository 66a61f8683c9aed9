//! Tests of playbooks against recorded facts.

use expect_test::expect;
use hale_playbooks::testing::{Case, Line, Outcome, evaluate, is_test_file, read_cases, scaffold};
use hale_playbooks::{Impact, Playbook, built_in, built_in_playbooks, lint, parse, parse_linted};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const PLAYBOOK: &str = r#"metadata:
  name: shop_repair
  version: "1.0.0"
  description: The shop does not respond and its health check fails again and again. Repairs the shop.
  idempotent: true
parameters:
  url: { type: text, from: service.health_url, description: The health check. }
diagnose:
  - { name: has_zombies, type: condition, condition: facts.process.zombies > 0 }
  - { name: is_young, type: condition, condition: facts.host.uptime_seconds < 60, weight: weak }
  - { name: is_down, type: http_check, url: "${params.url}", expect: result.status == 503 }
pre_execution_checks:
  - { name: is_root, type: condition, condition: facts.host.is_root }
steps:
  - { name: list, type: command, argv: [ps, "${facts.process.pids}"], env: { KEY: "${secret.key}" } }
  - { name: kill, type: command, argv: [kill, "${steps.list.stdout}"], when: "steps.list.stdout != ''" }
  - { name: page, type: command, argv: [page, "${tags.team}"], when: incident.recurrence > 3 }
verification:
  - { name: responds, type: http_check, url: "${params.url}" }
no_rollback_reason: None is needed.
"#;

fn recording() -> String {
    let facts = json!({
        "host": { "is_root": true, "uptime_seconds": 900 },
        "process": { "zombies": 2, "pids": [7, 8] },
    });
    let service = json!({ "name": "shop", "health_url": "http://shop/" });
    json!({ "host": "web-1", "service": service, "facts": facts, "errors": {} }).to_string()
}

fn cases(cases: &str) -> Result<Vec<Case>, String> {
    let read = |path: &str| {
        (path == "shop.json")
            .then(recording)
            .ok_or("no such file".into())
    };
    let text = format!("defaults: {{ facts: shop.json }}\ncases:\n{cases}");
    read_cases("t.yaml", &text, &read).map_err(|all| all.iter().map(|f| format!("{f}\n")).collect())
}

fn differences(playbook: &Playbook, cases: &[Case]) -> Vec<String> {
    let of_case = |case: &Case| {
        let report = evaluate(playbook, case);
        let (name, reason) = (case.name.clone(), report.reason.clone().unwrap_or_default());
        let differences = case.expect.compare(&report).into_iter();
        differences.map(move |difference| format!("{name}: {difference}. {reason}"))
    };
    cases.iter().flat_map(of_case).collect()
}

#[test]
fn a_recording_gives_values_to_steps_and_leaves_the_rest_to_a_host() {
    let case = Case::from_recording("shop.json", &recording()).unwrap();
    let report = evaluate(&parse("p.yaml", PLAYBOOK).unwrap(), &case);
    let lines = [
        report.probes,
        report.checks,
        report.steps,
        report.verification,
    ]
    .concat();
    let lines = lines
        .iter()
        .map(|l| format!("{} {}: {}\n", l.name, l.status.as_str(), l.detail));
    expect![[r#"
        has_zombies matches: facts.process.zombies > 0
        is_young contradicts: facts.host.uptime_seconds < 60
        is_down needs_host: http_check expect_status=[] method=GET url=http://shop/; expects result.status == 503
        is_root passes: facts.host.is_root
        list runs: KEY='***' ps 7 8
        kill may_run: if steps.list.stdout != '': kill '${steps.list.stdout}'
        page skipped: only if incident.recurrence > 3
        responds needs_host: http_check expect_status=[] method=GET url=http://shop/
    "#]].assert_eq(&lines.collect::<String>());
}

#[test]
fn each_input_changes_the_outcome_as_in_a_run() {
    let cases = cases(
        r#"
- name: a strong probe contradicts
  facts: { process: { zombies: 0 } }
  expect: { outcome: declines, because: has_zombies, steps: [] }
- name: a fact that is absent makes a probe inconclusive and a step fail
  facts: { process: null }
  expect: { outcome: fails, because: list, probes: { has_zombies: inconclusive } }
- name: a fact that cannot be read stops the run
  errors: { host: timed out }
  expect: { outcome: declines, because: "default:facts", probes: { is_young: inconclusive } }
- name: a check fails
  facts: { host: { is_root: false } }
  expect: { outcome: declines, because: is_root }
- name: maintenance
  tags: { maintenance_mode: true }
  expect: { outcome: declines, because: "default:maintenance" }
- name: a parameter has no value
  service: { health_url: null }
  expect: { outcome: declines, because: url }
- name: a result decides a probe
  results: { is_down: { status: 200 } }
  expect: { outcome: declines, probes: { is_down: contradicts } }
- name: a result decides a later step
  results: { list: { stdout: "" } }
  expect: { outcome: runs, steps: [list] }
- name: values reach the steps
  results: { list: { stdout: "7" } }
  incident: { recurrence: 4 }
  tags: { team: web }
  expect: { outcome: runs, actions: { kill: kill 7, page: page web } }
- name: an exit status that is not expected fails the step
  results: { list: { exit: 1, stdout: "" } }
  expect: { outcome: fails, because: list }
- name: a result for an unknown step
  results: { lits: {} }
  expect: { outcome: fails, because: lits }
"#,
    );
    let playbook = parse("p.yaml", PLAYBOOK).unwrap();
    assert_eq!(differences(&playbook, &cases.unwrap()), [""; 0]);
}

#[test]
fn each_unmet_expectation_is_reported() {
    let case = "- name: x\n  expect: { outcome: declines, because: is_root, steps: [list], \
                probes: { is_young: matches, nope: matches }, actions: { list: ps 9, page: x } }";
    let found = differences(&parse("p.yaml", PLAYBOOK).unwrap(), &cases(case).unwrap());
    let found: Vec<_> = found.iter().map(|line| line.trim()).collect();
    expect![[r#"
        x: outcome: expected declines, found runs.
        x: because: expected is_root, found none.
        x: probe is_young: expected matches, found contradicts.
        x: probe nope: expected matches, found no such probe.
        x: steps: expected [list], found [list, kill].
        x: step list: expected `ps 9`, found KEY='***' ps 7 8.
        x: step page: expected `x`, found that it does not run."#]]
    .assert_eq(&found.join("\n"));
}

#[test]
fn mistakes_in_a_test_file_are_reported_by_line() {
    let wrong = [
        "- { name: x, expcet: {} }",
        "- { name: x, expect: { outcome: run } }",
        "- { name: x, expect: { outcome: runs }, facts: other.json }",
        "- { name: x, expect: { outcome: runs }, facts: { host: { is_rot: true } } }",
        "- { name: x, expect: { outcome: runs }, incident: { severty: warning } }",
        "  []",
    ];
    expect![[r#"
        t.yaml:3:3: error: `cases` is missing the required field `expect`
            add `expect:`. What the playbook does.
        t.yaml:3:14: error: unknown field `expcet` in `cases`
            did you mean `expect`?
        t.yaml:3:33: error: `outcome` must be one of runs, declines, fails, escalates, found the string `run`
            did you mean `runs`?
        t.yaml:3:48: error: cannot read facts from "other.json": no such file
            record them with `hale facts --service NAME --json > FILE`
        t.yaml:3:58: error: unknown field `facts.host.is_rot`
            did you mean `is_root`?
        t.yaml:3:53: error: unknown field `incident.severty`
            did you mean `severity`?
        t.yaml:3:3: error: the file has no cases
            add one
    "#]].assert_eq(&wrong.map(|case| cases(case).unwrap_err()).concat());
    assert!(Case::from_recording("x", "[1]").is_err());
}

#[test]
fn a_playbook_with_the_suffix_of_a_test_is_still_a_playbook() {
    assert!(is_test_file("a.test.yaml", "cases: []") && is_test_file("a.test.yml", "cases: ["));
    assert!(!is_test_file("a.test.yaml", PLAYBOOK) && !is_test_file("a.yaml", "cases: []"));
}

#[test]
fn a_new_playbook_passes_lint_and_its_tests() {
    let new = scaffold("shop_cache_clear", None).unwrap();
    assert_eq!(lint("p.yaml", &new.playbook), []);
    let playbook = parse("p.yaml", &new.playbook).unwrap();
    assert_eq!(playbook.services, ["shop"]);
    let cases = read_cases("t.yaml", &new.tests, &|_| Err(String::new())).unwrap();
    assert_eq!(differences(&playbook, &cases), [""; 0]);
    for name in ["", "ab", "Shop", "../shop", "a: b", "shop-x"] {
        assert!(scaffold(name, None).is_err(), "{name}");
    }
    assert!(scaffold("shop_x", Some("a\"]\nb")).is_err());
}

/// Returns the cases in `tests/cases`, by the name of their playbook.
fn built_in_cases() -> BTreeMap<String, Vec<Case>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases");
    let read = |file: &str| fs::read_to_string(directory.join(file)).map_err(|e| e.to_string());
    let entries = fs::read_dir(&directory).unwrap();
    let files = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let of_file = |file: String| {
        let name = file.strip_suffix(".test.yaml")?.to_owned();
        let cases = read_cases(&file, &read(&file).unwrap(), &read).unwrap();
        Some((name, cases))
    };
    files.filter_map(of_file).collect()
}

/// Returns whether a case fails once the playbook loses the probe, check or step with this name.
fn depends_on(playbook: &Playbook, case: &Case, name: &str) -> bool {
    let (mut playbook, mut case) = (playbook.clone(), case.clone());
    playbook.diagnose.retain(|probe| probe.step.name != name);
    (playbook.pre_execution_checks).retain(|check| check.name != name);
    playbook.steps.retain(|step| step.name != name);
    case.results.remove(name);
    !differences(&playbook, &[case]).is_empty()
}

#[test]
fn the_built_in_playbooks_pass_their_test_files() {
    let mut failures = vec![];
    for (name, cases) in built_in_cases() {
        let playbook = parse_linted(&built_in(&name).unwrap()).unwrap();
        let found = differences(&playbook, &cases).into_iter();
        failures.extend(found.map(|difference| format!("{name}: {difference}")));
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn every_routine_playbook_has_a_case_that_runs_and_one_that_declines() {
    let (all, mut missing) = (built_in_cases(), vec![]);
    for playbook in built_in_playbooks().filter(|p| p.impact == Impact::Routine) {
        let runs = |case: &Case| {
            let report = evaluate(&playbook, case);
            let steps = Vec::from_iter(report.planned_steps());
            let is_expected = |step: &&Line| depends_on(&playbook, case, &step.name);
            report.outcome == Outcome::Runs && !steps.is_empty() && steps.iter().all(is_expected)
        };
        let declines = |case: &Case| {
            let report = evaluate(&playbook, case);
            let is_own = |name: &str| {
                !name.starts_with("default:")
                    && name != "severity_warrants_action"
                    && depends_on(&playbook, case, name)
            };
            report.outcome == Outcome::Declines && report.because.as_deref().is_some_and(is_own)
        };
        let name = playbook.name.as_str();
        let cases = all.get(name).map_or(&[][..], Vec::as_slice);
        if !cases.iter().any(runs) {
            missing.push(format!("{name}: a case that runs and lists its `steps`"));
        }
        if !cases.iter().any(declines) {
            missing.push(format!("{name}: a case that declines at its own check"));
        }
    }
    assert!(missing.is_empty(), "add to tests/cases: {missing:#?}");
}
