use super::Definitions;
use crate::steps::command::CommandStep;
use crate::steps::condition::ConditionStep;
use crate::steps::log_check::LogStep;
use crate::{Action, Env, FailAction, Playbook, Proof, Remedy, Step, node, parse_with};
use expect_test::expect;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::time::Duration;

const SHARED: [(&str, &str); 4] = [
    (
        "responds",
        r#"
summary: Responds.
parameters:
  hold: { type: duration, default: 2s, max: 60, description: How long. }
  path: { type: text, default: health, description: Where. }
steps:
  - type: http_check
    url: "http://127.0.0.1/${with.path}"
    hold: ${with.hold}
    when: has(service.port)
"#,
    ),
    (
        "echo",
        r#"
summary: Uses a string everywhere.
parameters:
  text: { type: text, description: Anything. }
  more: { type: text_list, default: [a, b], description: Arguments. }
steps:
  - name: run
    type: command
    argv: [echo, "${with.text}", "<${with.text}{x}>", "${with.text + '!'}", "${with.more}"]
  - name: compare
    type: condition
    condition: tags.text == with.text && tags.text == ${with.text} && !has(steps.run.error)
"#,
    ),
    (
        "logged",
        r#"
summary: Logged.
parameters: { word: { type: text, description: A word. } }
steps: [{ type: log_check, pattern: "^${with.word}$" }]
"#,
    ),
    (
        "is_up",
        r#"
summary: Is up.
steps:
  - { type: condition, condition: tags.up == 'yes', measures: true, fail_action: wait, max_wait: 5s }
"#,
    ),
];

const BASE: &str = r#"metadata:
  name: base
  version: "1.0.0"
  summary: Restart anything.
  description: A service does not respond and its health check fails again and again. Restarts the service.
  idempotent: true
  impact: routine
  remedy: generic_restart
  proof: proven
  max_duration: 3m
  tags: [restart]
parameters:
  unit: { type: text, from: service.unit, pattern: "[a-z]+", description: The unit. }
diagnose:
  - { name: is_down, type: condition, condition: tags.up == 'no' }
steps:
  - { name: restart, type: systemd_unit, unit: "${params.unit}", operation: restart }
no_rollback_reason: A restart cannot be undone.
verification:
  - use: responds
"#;

const ALIAS: &str = r#"metadata:
  name: shop_restart
  version: "2.0.0"
  description: The shop does not respond and its health check fails again and again. Restarts the shop.
  alias_of: base
"#;

fn load(text: &str) -> Result<Playbook, String> {
    let parse = |(name, text): (&str, _)| (name.to_owned(), node::read_placeless(text).unwrap());
    let definitions = Definitions {
        shared: SHARED.map(parse).into(),
        built_in: |name| match name {
            "base" => Some(BASE.into()),
            "shop_restart" => Some(ALIAS.into()),
            _ => None,
        },
    };
    let (playbook, findings) = parse_with("p.yaml", text, &definitions);
    let errors = findings.iter().filter(|finding| finding.is_error());
    playbook.ok_or_else(|| errors.map(|error| format!("{error}\n")).collect())
}

/// Returns the base with other verifications, the first of which is on line 20.
fn verifying(steps: &str) -> Result<Playbook, String> {
    load(&BASE.replace("- use: responds", steps))
}

fn argv(step: &Step, env: &Env) -> Vec<Value> {
    let Action::Command(CommandStep { argv, .. }) = &step.action else {
        panic!("{step:?}")
    };
    argv.iter().map(|word| word.render(env).unwrap()).collect()
}

#[test]
fn a_use_has_the_digest_of_the_steps_that_it_stands_for() {
    let used = verifying("- { use: responds, with: { hold: 3s, path: ready } }").unwrap();
    let written = "- { name: responds, type: http_check, url: 'http://127.0.0.1/ready', hold: 3s, \
                   when: has(service.port) }";
    assert_eq!(used, verifying(written).unwrap());
    assert_ne!(used.digest, load(BASE).unwrap().digest);
}

#[test]
fn keys_beside_use_override_the_shared_step_and_when_is_anded() {
    let call = "- { use: responds, name: up, reason: Why., fail_action: warn, hold_seconds: 9, \
                when: \"has(tags.a) || has(tags.b) // either\" }";
    let step = &verifying(call).unwrap().verification[0];
    assert_eq!((&*step.name, step.fail_action), ("up", FailAction::Warn));
    assert_eq!(step.hold, Duration::from_secs(9));
    assert_eq!(
        step.when.as_ref().unwrap().as_str(),
        "(has(tags.a) || has(tags.b)) && (has(service.port))"
    );
}

#[test]
fn one_definition_serves_as_a_probe_and_as_a_check() {
    let uses = "diagnose: [{ use: is_up, name: probe, weight: weak }]\n\
                pre_execution_checks: [{ use: is_up }]\n";
    let playbook = load(&format!("{ALIAS}{uses}")).unwrap();
    assert!(playbook.diagnose[1].measures);
    assert_eq!(playbook.diagnose[1].weight, crate::Weight::Weak);
    let check = playbook.pre_execution_checks.last().unwrap();
    assert_eq!(check.fail_action, FailAction::Wait);
}

#[test]
fn an_argument_may_be_an_expression() {
    let call =
        r#"- { use: echo, name: x, with: { text: "${tags.a}-${1 + 1}", more: "${[tags.a]}" } }"#;
    let steps = verifying(call).unwrap().verification;
    let env = Env::from([("tags".into(), json!({ "a": "A" }))]);
    let expected = json!(["echo", "A-2", "<A-2{x}>", "A-2!", ["A"]]);
    assert_eq!(json!(argv(&steps[0], &env)), expected);
    assert_eq!([&*steps[0].name, &*steps[1].name], ["x_run", "x_compare"]);
}

#[test]
fn an_argument_is_escaped_inside_a_regular_expression() {
    let playbook = verifying("- { use: logged, with: { word: 'a.*|b' } }").unwrap();
    let Action::LogCheck(LogStep { pattern, .. }) = &playbook.verification[0].action else {
        panic!()
    };
    assert_eq!(pattern, r"^a\.\*\|b$");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn a_string_argument_stays_that_string(text in r#"(['"\\${}()|/ é]|with\.more|true){0,8}"#) {
        let with = json!({ "text": text.replace("${", "$${") });
        let steps = verifying(&format!("- {{ use: echo, with: {with} }}")).unwrap().verification;
        let env = |text: &str| Env::from([
            ("tags".into(), json!({ "text": text })),
            ("steps".into(), json!({ "run": {} })),
        ]);
        let expected = json!(["echo", text, format!("<{text}{{x}}>"), format!("{text}!"), "a", "b"]);
        prop_assert_eq!(json!(argv(&steps[0], &env(""))), expected);
        let Action::Condition(ConditionStep { condition }) = &steps[1].action else { panic!() };
        prop_assert_eq!(condition.holds(&env(&text)), Ok(true));
        prop_assert_eq!(condition.holds(&env("other")), Ok(false));
    }
}

#[test]
fn a_wrong_use_is_reported_at_its_line() {
    let calls = [
        "- use: respond",
        "- { use: responds, with: { hodl: 3s } }",
        "- { use: responds, with: { hold: 2m } }",
        "- { use: responds, with: { hold: '${params.unit}' } }",
        "- { use: responds, type: wait }",
        "- { use: responds, when: 'true) || (true' }",
        "- { use: logged }",
        "- { use: echo, with: { text: '${params.nope}', more: [sh, -c] } }",
    ];
    let first_error = |call| {
        let errors = verifying(call).unwrap_err();
        errors.split_inclusive('\n').take(2).collect::<String>()
    };
    expect![[r#"
        p.yaml:20:10: error: unknown shared step `respond`
            did you mean `responds`?
        p.yaml:20:30: error: shared step `responds` has no parameter `hodl`
            did you mean `hold`?
        p.yaml:20:36: error: `hold` must be at most 60, found 120
            correct the value
        p.yaml:20:36: error: this value is needed when the playbook is loaded, so it cannot be an expression
            use a literal value
        p.yaml:20:22: error: unknown field `type` in a `use` step
            `type` belongs to a check or step; valid fields here: use, with, name, reason, when, timeout, fail_action, max_wait, retries, retry_delay, hold, weight, recheck, measures, impact, reverses, undoes
        p.yaml:20:28: error: `true) || (true` is not a valid expression: unmatched closing bracket
            use CEL, for example `incident.sigma >= 3.0`, `has(service.unit)` or `steps.count.rows[0].idle > 0`
        p.yaml:20:5: error: shared step `logged` requires `word`
            add `with: { word: … }`. A word.
        p.yaml:20:12: error: unknown parameter `nope` (in shared step `echo`)
            add it to `parameters:`; defined parameters: unit
    "#]].assert_eq(&calls.map(first_error).concat());
}

#[test]
fn an_alias_inherits_the_steps_but_not_the_identity() {
    let (base, alias) = (load(BASE).unwrap(), load(ALIAS).unwrap());
    let expected = Playbook {
        name: alias.name.clone(),
        version: "2.0.0".into(),
        description: alias.description.clone(),
        summary: None,
        alias_of: Some("base".into()),
        tags: vec![],
        proof: Proof::Linted,
        digest: alias.digest,
        ..base
    };
    assert_eq!(alias, expected);
}

#[test]
fn an_alias_for_a_product_is_not_a_generic_restart() {
    let alias = load(&format!("{ALIAS}  services: [shop]\n")).unwrap();
    assert_eq!(alias.remedy, Remedy::Other);
}

#[test]
fn an_alias_changes_defaults_and_appends_or_replaces_probes() {
    let own = "parameters: { unit: { default: shop }, old: { obsolete: true } }\n\
               diagnose: [{ use: is_up }]\n";
    let probes = |p: &Playbook| json!(p.diagnose.iter().map(|p| &p.step.name).collect::<Vec<_>>());
    let alias = load(&format!("{ALIAS}{own}")).unwrap();
    let unit = &alias.parameters[0];
    assert_eq!((&unit.default, &unit.from), (&Some(json!("shop")), &None));
    assert_eq!(unit.pattern.as_deref(), Some("[a-z]+"));
    assert_eq!(alias.obsolete_parameters, ["old"]);
    assert_eq!(probes(&alias), json!(["is_down", "is_up"]));
    let replacing = load(&format!("{ALIAS}  replace_diagnose: true\n{own}")).unwrap();
    assert_eq!(probes(&replacing), json!(["is_up"]));
}

#[test]
fn a_wrong_alias_is_reported_at_its_line() {
    let texts = [
        ALIAS.replace("of: base", "of: service_restar"),
        ALIAS.replace("of: base", "of: shop_restart"),
        format!("{ALIAS}steps: []\n"),
        format!("{ALIAS}parameters: {{ unit: {{ obsolete: true }} }}\n"),
        format!("{ALIAS}parameters: {{ unit: {{ default: A1 }} }}\n"),
        format!("{ALIAS}  summary: {}\n", "long ".repeat(21)),
    ];
    expect![[r#"
        p.yaml:5:13: error: unknown built-in playbook `service_restar`
            did you mean `service_restart`?
        p.yaml:5:13: error: `shop_restart` is itself an alias
            use `alias_of: base`
        p.yaml:6:8: error: an alias cannot have `steps`
            remove the section, or remove `alias_of` and write a full playbook
        p.yaml:5:13: error: unknown parameter `unit` (inherited from `base`)
            add it to `parameters:`; defined parameters: none
        p.yaml:6:32: error: the default of `unit` must match `[a-z]+`, found `A1`
            use a valid default
        p.yaml:6:12: error: `summary` must be one line of at most 100 characters
            move the details to `description`
    "#]]
    .assert_eq(&texts.map(|text| load(&text).unwrap_err()).concat());
}

#[test]
fn a_summary_and_an_obsolete_parameter_keep_the_digest() {
    let plain = load(&BASE.replace("  summary: Restart anything.\n", "")).unwrap();
    let text = BASE.replace("parameters:", "parameters:\n  old: { obsolete: true }");
    let playbook = load(&text).unwrap();
    assert_eq!(playbook.digest, plain.digest);
    let given = [("old".into(), json!([1])), ("unit".into(), json!("shop"))];
    let settled = crate::settle(&playbook, &Env::new(), &given.into()).unwrap();
    assert_eq!(json!(settled), json!({ "unit": "shop" }));
}
