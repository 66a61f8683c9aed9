//! The lint rule against thresholds and switches from message text.

use hale_playbooks::{Finding, lint, lint_for_library};

const WORDS: &str = "incident.events.exists(e, e.message.matches('memory'))";

/// Returns whether the rule reports a playbook with this parameter and check.
fn is_reported(parameter: &str, check: &str) -> bool {
    let text = format!(
        r#"metadata:
  name: shop_repair
  version: "1.0.0"
  description: The shop does not respond and its health check fails again and again. Repairs the shop.
  idempotent: true
parameters:
  line: {{ type: text, description: A line., from: "incident.events[0].message" }}
  p: {{ description: A value., {parameter} }}
pre_execution_checks:
  - {{ name: log, type: journal, unit: shop.service }}
  - {{ name: seen, type: value, values: {{ words: "WORDS", n: "int(params.line)" }} }}
  - {{ name: check, {check} }}
steps: [{{ name: repair, type: service, operation: restart }}]
verification: [{{ name: works, type: condition, condition: facts.health.is_up }}]
no_rollback_reason: None is needed.
"#
    );
    let text = text.replace("WORDS", WORDS);
    let custom = lint("p.yaml", &text);
    assert!(!custom.iter().any(Finding::is_error), "{custom:?}");
    let is_rule = |finding: &Finding| finding.message.contains("threshold or switch");
    let built_in = lint_for_library("p.yaml", &text);
    let is_error = built_in.iter().any(|f| is_rule(f) && f.is_error());
    assert_eq!(custom.iter().any(is_rule), is_error);
    is_error
}

#[test]
fn a_parameter_may_take_only_an_excerpt_from_a_message() {
    let cases = "\
        bad boolean WORDS
        bad integer WORDS ? 5 : 7
        bad text WORDS ? '1m' : '30m'
        bad text string(WORDS)
        bad text {true: 'a', false: 'b'}[WORDS]
        bad duration incident.title.capture('[0-9]+s')
        bad number double(incident['events'][0]['message'])
        bad number incident.events[0]['mess' + 'age'].json()
        bad boolean incident.events.map(x, x.fields).exists(f, f.?output.orValue('') == 'full')
        bad boolean incident.events.filter(e, 'a' in e.template.words()).exists(e, e.count > 1)
        bad integer size(incident.events.filter(e, e.message.contains('a')))
        good integer size(incident.events.filter(e, e.kind == 'check_failed'))
        good boolean incident.events.exists(e, e.fields.cause == 'timeout')
        good integer incident.severity == 'critical' ? 5 : 7
        good text incident.events.filter(e, e.message.contains('index'))[0].message";
    for case in cases.lines() {
        let words: Vec<_> = case.trim().splitn(3, ' ').collect();
        let parameter = format!("type: {}, from: \"{}\"", words[1], words[2]);
        let found = is_reported(&parameter, "type: condition, condition: has(params.p)");
        assert_eq!(found, words[0] == "bad", "{case}");
    }
}

#[test]
fn words_may_veto_a_run_but_not_move_a_limit_or_skip_a_check() {
    let is_bad = |check: &str| is_reported("type: integer, default: 1", check);
    let condition = |text| format!("type: condition, condition: \"{text}\"");
    for text in [
        "facts.process.threads > (params.line.contains('a') ? 1 : 9)",
        "checks.seen.words ? facts.process.threads > 1 : facts.process.threads > 9",
        "facts.process.threads > 9 || WORDS && facts.process.threads > 1",
        "facts.process.threads > checks.seen.n * 2",
        "facts.process.threads > int(facts.log.lines[0])",
        "facts.process.threads > int(checks.log.lines[0])",
    ] {
        assert!(is_bad(&condition(text)), "{text}");
    }
    let veto = condition("!WORDS && facts.process.threads > params.p");
    assert!(!is_bad(&veto));
    assert!(is_bad(&format!("{veto}, when: checks.seen.words")));
    let query = |value| format!("type: sql_query, query: SELECT $1, bind: ['${{{value}}}']");
    assert!(is_bad(&query("checks.seen.words")));
    assert!(!is_bad(&query("params.line")));
}
