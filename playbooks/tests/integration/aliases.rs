//! Standard names and the names of version 0.5 parse to the same playbook and digest.

use hale_playbooks::steps::command::CommandStep;
use hale_playbooks::{Action, Env, Playbook, Remedy, lint, parse, parse_linted};
use serde_json::json;

/// Builds a playbook whose probe `unit` has the extra fields `probe`, and whose step has `argument`.
fn source(probe: &str, argument: &str) -> String {
    format!(
        r#"metadata:
  name: shop_repair
  version: "1.0.0"
  idempotent: true
  description: The shop does not respond and its health check fails again and again. Repairs it.
parameters:
  blocked_on: {{ type: text, description: A name., default: x }}
diagnose:
  - name: unit
    type: command
    argv: ["true"]
    {probe}
pre_execution_checks:
  - {{ name: blocked_on, type: command, argv: ["true"] }}
steps:
  - name: act
    type: command
    argv:
      - echo
      - >-
        {argument}
verification:
  - {{ name: done, type: condition, condition: "true" }}
no_rollback_reason: It is a test.
"#
    )
}

fn parsed(text: &str) -> Playbook {
    let playbook = parse("p.yaml", text).unwrap();
    assert_eq!(parse_linted(text).as_ref(), Some(&playbook));
    playbook
}

fn expecting(expression: &str) -> Playbook {
    parsed(&source(&format!("expect: >-\n      {expression}"), "x"))
}

fn errors(text: &str) -> Vec<String> {
    let errors = lint("p.yaml", text).into_iter().filter(|f| f.is_error());
    errors.map(|f| f.message).collect()
}

#[test]
fn each_result_field_has_the_digest_and_value_of_its_old_name() {
    for (standard, old) in [
        ("crashed_on_start", "fell_at_start"),
        ("restored_path", "obstacle_gone"),
        ("changed_config_file", "changed_settings"),
        ("blocked_on", "waits_for"),
        ("migrating_file", "converts"),
        ("client_bytes_per_second", "serves"),
    ] {
        let playbook = |name: &str| {
            let probe = format!("expect: has(result.{name}) && result.?{name}.orValue(0) == 7");
            let argument = format!(
                "$${{x}} ${{ steps.blocked_on.{name} }}/${{checks.?blocked_on.?{name}.orValue(0)}}"
            );
            parsed(&source(&probe, &argument))
        };
        let (new, old_playbook) = (playbook(standard), playbook(old));
        assert_eq!(new.digest, old_playbook.digest, "{standard}");
        let env = Env::from([
            ("result".into(), json!({old: 7})),
            ("steps".into(), json!({"blocked_on": {old: 8}})),
            ("checks".into(), json!({"blocked_on": {old: 9}})),
        ]);
        let expect = new.diagnose[0].step.expect.as_ref().unwrap();
        assert_eq!(expect.holds(&env), Ok(true), "{standard}");
        let Action::Command(CommandStep { argv, .. }) = &new.steps[0].action else {
            panic!("expected a command");
        };
        assert_eq!(argv[1].render_text(&env).unwrap(), "${x} 8/9");
    }
}

#[test]
fn inconclusive_fails_with_the_name_that_the_executor_looks_for() {
    let new = expecting("result.inconclusive");
    assert_eq!(new.digest, expecting("result.can_not_be_told").digest);
    let expect = new.diagnose[0].step.expect.as_ref().unwrap();
    let env = Env::from([("result".into(), json!({"exit": 0}))]);
    let error = expect.holds(&env).unwrap_err().to_string();
    assert!(error.contains("`can_not_be_told`"), "{error}");
}

#[test]
fn failed_playbooks_reads_the_incident_tag() {
    let env = Env::from([("incident".into(), json!({"tags": {"tried_in_vain": "a"}}))]);
    for (standard, old) in [
        ("incident.failed_playbooks", "incident.tags.tried_in_vain"),
        (
            "incident.?failed_playbooks.orValue('')",
            "incident.tags.?tried_in_vain.orValue('')",
        ),
    ] {
        let new = expecting(&format!("{standard} == 'a'"));
        assert_eq!(new.digest, expecting(&format!("{old} == 'a'")).digest);
        let expect = new.diagnose[0].step.expect.as_ref().unwrap();
        assert_eq!(expect.holds(&env), Ok(true));
    }
}

#[test]
fn literals_comments_and_user_defined_names_are_not_rewritten() {
    for expression in [
        r#"result.stdout in ['result.blocked_on', "é\" result.blocked_on"]"#,
        r"result.stdout in [r'\', '''it's result.blocked_on''']",
        "true // result.blocked_on",
        "params.blocked_on == tags.blocked_on",
        "incident.tags.failed_playbooks == ''",
        "result.rows[0].blocked_on == result.rows[0].result.blocked_on",
        "result.rows.exists(result, (result.blocked_on > 0))",
    ] {
        let playbook = expecting(expression);
        let expect = playbook.diagnose[0].step.expect.as_ref().unwrap();
        assert_eq!(expect.as_str(), expression);
    }
    let argument = "result.blocked_on $${result.blocked_on} ${steps.blocked_on.stdout}";
    let playbook = parsed(&source("", argument));
    let Action::Command(CommandStep { argv, .. }) = &playbook.steps[0].action else {
        panic!("expected a command");
    };
    assert_eq!(argv[1].as_str(), argument);
}

#[test]
fn a_macro_variable_hides_a_name_only_inside_the_macro() {
    let digest = |name| expecting(&format!("[1].all(result, result > 0) && result.{name}")).digest;
    assert_eq!(digest("crashed_on_start"), digest("fell_at_start"));
}

#[test]
fn an_alias_in_index_notation_is_an_error() {
    assert_eq!(
        errors(&source("expect: result['blocked_on'] == []", "x")),
        ["`blocked_on` cannot be read with index notation"]
    );
}

#[test]
fn recheck_is_ripens_and_both_together_are_an_error() {
    let new = parsed(&source("recheck: true", "x"));
    assert!(new.diagnose[0].ripens);
    assert_eq!(new.digest, parsed(&source("ripens: true", "x")).digest);
    assert_ne!(new.digest, parsed(&source("", "x")).digest);
    assert_eq!(
        errors(&source("recheck: true\n    ripens: true", "x")),
        ["`recheck` and `ripens` set the same field"]
    );
}

#[test]
fn remedy_is_not_part_of_the_digest_and_is_inherited_by_name() {
    let named = |name: &str| parsed(&source("", "x").replace("shop_repair", name));
    let marked = named("shop_repair\n  remedy: partial_restart");
    assert_eq!(marked.remedy, Remedy::PartialRestart);
    assert_eq!(marked.digest, named("shop_repair").digest);
    assert_eq!(named("shop_repair").remedy, Remedy::Other);
    let overridden = named("service_restart\n  remedy: other");
    assert_eq!(overridden.remedy, Remedy::Other);
    let library = hale_playbooks::built_in_playbooks();
    let marked: Vec<_> = library.filter(|p| p.remedy != Remedy::Other).collect();
    assert!(!marked.is_empty());
    for built_in in marked {
        assert_eq!(named(built_in.name.as_str()).remedy, built_in.remedy);
    }
}
