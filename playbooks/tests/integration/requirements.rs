//! The programs that a playbook declares, and those that follow from its steps.

use hale_playbooks::steps::command::CommandStep;
use hale_playbooks::{
    Action, Env, FailAction, Playbook, Step, built_in, library, parse, parse_linted,
};
use serde_json::json;

fn text(metadata: &str, sections: &str) -> String {
    let description = "The shop does not respond. ".repeat(4);
    format!(
        "metadata:\n  name: shop_repair\n  version: \"1.0.0\"\n  description: {description}\n  \
         idempotent: true\n  {metadata}\n{sections}\nno_rollback_reason: None is needed.\n"
    )
}

/// Returns the sections of a playbook with these steps, each given as the keys after its type.
fn commands(steps: &[&str]) -> String {
    let step = |(n, keys)| format!("  - {{ name: s{n}, type: command, {keys} }}\n");
    let steps: String = steps.iter().enumerate().map(step).collect();
    format!("steps:\n{steps}verification:\n  - {{ name: ok, type: condition, condition: 'true' }}")
}

fn listed(playbook: &Playbook) -> String {
    let service = json!({ "client": ["/opt/shop/ctl", "-q"], "unit": "shop.service" });
    let env = Env::from([("service".into(), service), ("steps".into(), json!({}))]);
    let all = playbook.requirements(&env);
    let all: Vec<String> = all.iter().map(ToString::to_string).collect();
    all.join(", ")
}

#[track_caller]
fn check(steps: &[&str], expected: &str) {
    let playbook = parse("p.yaml", &text("", &commands(steps))).unwrap();
    assert_eq!(listed(&playbook), expected);
}

#[test]
fn a_program_that_every_run_starts_is_required() {
    check(&["argv: [nft, list]", "argv: [dig]"], "dig, nft");
    check(&["argv: ['${service.client}', flush]"], "/opt/shop/ctl");
    check(
        &["argv: [timeout, '5', runuser, -u, shop, --, psql]"],
        "psql, runuser, timeout",
    );
}

#[test]
fn a_program_that_a_run_can_do_without_is_not_required() {
    for optional in [
        "argv: [dig], when: 'has(service.unit)'",
        "argv: [dig], fail_action: warn",
        "argv: [dig], env: { PATH: /opt/bin }",
        "argv: [./dig], cwd: /opt",
        "argv: ['${service.other_client}']",
    ] {
        check(&[optional], "");
    }
    check(
        &["argv: [timeout, '5', dig], expect_exit: [0, 127]"],
        "timeout",
    );
    check(
        &["argv: [runuser, -u, shop, --, dig], expect_exit: [0, 1]"],
        "runuser",
    );
    check(
        &["argv: [nsenter, --target, '1', --mount, --, dig]"],
        "nsenter",
    );
}

#[test]
fn a_program_that_an_earlier_step_may_provide_is_not_required() {
    check(&["argv: [apt-get, install, jq]", "argv: [jq]"], "apt-get");
    check(&["argv: [pip, install, yq]", "argv: [yq]"], "pip");
    check(&["argv: [/opt/setup]", "argv: [jq]"], "/opt/setup");
    check(&["argv: [sync]", "argv: [/srv/shop/ctl]"], "sync");
}

#[test]
fn a_declaration_adds_versions_and_keeps_the_digest() {
    let steps = commands(&["argv: [ss]"]);
    let plain = parse("p.yaml", &text("", &steps)).unwrap();
    let declared = text("requires: [ss >= 5.10, jq, ss>=5.8]", &steps);
    let declared = parse("p.yaml", &declared).unwrap();
    assert_eq!(listed(&declared), "jq, ss >= 5.10");
    assert_eq!(declared.digest, plain.digest);
}

#[test]
fn an_invalid_declaration_is_an_error() {
    for entry in ["ss > 5", "ss >= five", "ss >=", "bin/ss", "ss 5.8", ">= 5"] {
        let text = text(
            &format!("requires: ['{entry}']"),
            &commands(&["argv: [ss]"]),
        );
        let findings = parse("p.yaml", &text).unwrap_err();
        let expected = format!("invalid requirement `{entry}`");
        assert!(
            findings.iter().any(|f| f.message == expected),
            "{findings:?}"
        );
    }
}

#[test]
fn an_alias_inherits_the_requirements() {
    let base = parse_linted(&built_in("systemd_unit_thaw").unwrap()).unwrap();
    let alias = parse("p.yaml", &text("alias_of: systemd_unit_thaw", "")).unwrap();
    assert!(listed(&base).contains("systemctl >= 246"));
    assert_eq!(listed(&alias), listed(&base));
}

/// Arguments that the oldest supported systems lack, with the version that introduced them.
const NEWER_ARGUMENTS: [(&str, &str, &[u32]); 8] = [
    ("networkctl", "reconfigure", &[244]),
    ("networkctl", "reload", &[244]),
    ("openssl", "-no-CAstore", &[3]),
    ("ss", "--cgroup", &[5, 8]),
    ("systemctl", "--timestamp=unix", &[251]),
    ("systemctl", "freeze", &[246]),
    ("systemctl", "thaw", &[246]),
    ("systemd-analyze", "--recursive-errors=no", &[250]),
];

#[test]
fn the_library_declares_the_versions_that_its_arguments_need() {
    let always = |step: &&Step| step.when.is_none() && step.fail_action != FailAction::Warn;
    let mut undeclared = vec![];
    for (file, text) in library() {
        if !NEWER_ARGUMENTS
            .iter()
            .any(|(p, a, _)| text.contains(p) && text.contains(a))
        {
            continue;
        }
        let p = parse_linted(&text).unwrap();
        let steps = p
            .pre_execution_checks
            .iter()
            .chain(&p.steps)
            .chain(&p.verification);
        for step in steps.filter(always) {
            let Action::Command(CommandStep { argv, .. }) = &step.action else {
                continue;
            };
            let has = |word: &str| argv.iter().any(|argument| argument.as_str() == word);
            for (program, argument, version) in NEWER_ARGUMENTS {
                let mut declared = p.requires.iter().filter(|r| r.program == program);
                if has(program) && has(argument) && !declared.any(|r| *r.min_version >= *version) {
                    undeclared.push(format!("{file}: {program} {argument} needs {version:?}"));
                }
            }
        }
    }
    assert!(undeclared.is_empty(), "{undeclared:#?}");
}
