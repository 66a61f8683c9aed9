use crate::{Env, Playbook, ScopeKind, lint, parse, target_settings};
use serde_json::{Value, json};

fn text(metadata: &str, sections: &str) -> String {
    format!(
        "metadata:\n  name: shop_fix\n  version: \"1.0.0\"\n  idempotent: true\n  scope: service\n  \
         description: {}\n{metadata}{sections}
steps: [{{ name: act, type: command, argv: [\"true\"] }}]
verification: [{{ name: done, type: condition, condition: \"true\" }}]
no_rollback_reason: Nothing changes.\n",
        "The shop is down. ".repeat(5)
    )
}

fn playbook(metadata: &str, sections: &str) -> Playbook {
    parse("shop.yaml", &text(metadata, sections)).unwrap()
}

fn errors(sections: &str) -> Vec<String> {
    let findings = lint("shop.yaml", &text("", sections));
    let errors = findings.iter().filter(|finding| finding.is_error());
    errors
        .map(|e| format!("{}; {}", e.message, e.instead))
        .collect()
}

fn probe(condition: &str) -> String {
    format!("diagnose: [{{ name: probe, type: condition, condition: \"{condition}\" }}]")
}

fn checks(playbook: &Playbook) -> Vec<&str> {
    let checks = playbook.pre_execution_checks.iter();
    checks.map(|check| check.name.as_str()).collect()
}

#[test]
fn lint_suggests_the_fact_field_or_value_that_was_meant() {
    for (condition, error) in [
        (
            "facts.hots.is_root",
            "unknown fact `facts.hots`; did you mean `host`?",
        ),
        (
            "facts.?host.?is_rot.orValue(false)",
            "unknown field `facts.host.is_rot`; did you mean `is_root`?",
        ),
        (
            "facts.cause.kind in ['hung', 'crashd']",
            "`facts.cause.kind` is never `crashd`; did you mean `crashed`?",
        ),
    ] {
        assert_eq!(errors(&probe(condition)), [error]);
    }
    assert!(errors(&probe("size(facts) > 0"))[0].contains("as a whole"));
    assert_eq!(errors(&probe("facts.cause.kind == 'hung'")), [""; 0]);
}

#[test]
fn parameters_and_the_target_cannot_read_facts() {
    let target = "target: { unit: \"${facts.unit.name}\" }";
    assert!(errors(target)[0].starts_with("`facts` is not available in `target`"));
    let parameter = "parameters: { unit: { type: text, description: U, from: facts.unit.name } }";
    assert!(errors(parameter)[0].starts_with("`facts` is not available in `from`"));
}

#[test]
fn default_checks_fill_in_what_the_playbook_leaves_out() {
    assert_eq!(
        checks(&playbook("", "")),
        ["default:maintenance", "default:concurrency"]
    );
    let one = "pre_execution_checks: [{ name: own, type: condition, condition: \"true\" }]";
    assert_eq!(checks(&playbook("", one))[0], "own");
    assert_eq!(checks(&playbook("  summary: Fix it.\n", one))[2], "own");
    let own = "pre_execution_checks:
  - { name: tag, type: tag_check, tag: maintenance_mode, expect_value: false }
  - { name: alone, type: concurrency_check }
  - { name: root, type: condition, condition: facts.host.is_root }";
    assert_eq!(
        checks(&playbook("", own)),
        ["tag", "alone", "default:facts", "root"]
    );
}

#[test]
fn a_stated_language_version_decides_the_default_checks_and_is_digested() {
    let own = "pre_execution_checks: [{ name: own, type: condition, condition: \"true\" }]";
    let summary = "  summary: Fix it.\n";
    let digests = [(1, ""), (2, summary)].map(|(version, implying)| {
        let expected = playbook(implying, own).pre_execution_checks;
        let [without, with] =
            ["", summary].map(|rest| playbook(&format!("  language: {version}\n{rest}"), own));
        assert_eq!(without.pre_execution_checks, expected);
        assert_eq!(with.pre_execution_checks, expected);
        assert_eq!(without.digest, with.digest);
        with.digest
    });
    assert_ne!(digests[0], digests[1]);
    assert!(parse("shop.yaml", &text("  language: 3\n", "")).is_err());
}

#[test]
fn without_a_language_version_a_summary_implies_version_2() {
    let waits_for = |metadata| json!(playbook(metadata, "").pre_execution_checks[1].action);
    assert_eq!(waits_for("")["scope"], json!(ScopeKind::Service));
    assert_eq!(
        waits_for("  summary: Fix it.\n")["scope"],
        json!(ScopeKind::Host)
    );
}

#[test]
fn another_unit_does_not_inherit_the_settings_of_the_incidents_service() {
    let playbook = playbook("", "target: { unit: \"${tags.unit}\" }");
    let target = |tags: Value| {
        let service = json!({"name": "shop", "unit": "shop.service", "port": 80});
        let mut env = Env::from([("service".into(), service), ("tags".into(), tags)]);
        playbook.bind_target(&mut env, |unit| {
            json!({"name": "cache"})
                .as_object()
                .filter(|_| unit == "cache")
                .cloned()
        });
        Value::from(target_settings(&env))
    };
    assert_eq!(target(json!({}))["unit"], "shop.service");
    assert_eq!(target(json!({"unit": "shop"}))["port"], 80);
    assert_eq!(target(json!({"unit": "cron"})), json!({"unit": "cron"}));
    assert_eq!(
        target(json!({"unit": "cache"})),
        json!({"name": "cache", "unit": "cache"})
    );
}
