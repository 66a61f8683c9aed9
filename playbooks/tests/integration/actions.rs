//! The typed actions: their lint rules, their effects and their own rollbacks.

use hale_playbooks::{Env, FailAction, Impact, Playbook, lint, parse};
use serde_json::{Value, json};

const REASON: &str = "no_rollback_reason: It is a test.";
const CHOWN: &str = "type: file, path: /srv/shop, operation: owner, owner: shop";

fn text(steps: &[&str], rest: &str) -> String {
    let numbered = steps.iter().enumerate();
    let steps = numbered.map(|(n, step)| format!("  - {{ name: s{n}, {step} }}\n"));
    format!(
        "metadata:\n  name: shop_repair\n  version: \"1.0.0\"\n  idempotent: true\n  impact: routine\n  \
         description: The shop does not answer and its health check fails again and again. Repairs it.\n\
         steps:\n{}verification:\n  - {{ name: done, type: condition, condition: \"true\" }}\n{rest}\n",
        String::from_iter(steps)
    )
}

fn playbook(step: &str) -> Playbook {
    parse("p.yaml", &text(&[step], REASON)).unwrap()
}

fn errors(text: &str) -> String {
    let errors = lint("p.yaml", text).into_iter().filter(|f| f.is_error());
    Vec::from_iter(errors.map(|f| f.message)).join("; ")
}

#[test]
fn a_typed_action_has_the_effects_of_the_command_that_it_replaces() {
    let unit = json!({"unit": "shop"});
    let container = json!({"restart_command": ["docker", "restart", "shop"]});
    let script = json!({"restart_command": ["/srv/shop/restart"]});
    let configured = "'${service.restart_command}'";
    for (typed, argv, service) in [
        (
            "service, operation: restart",
            "systemctl, restart, shop",
            &unit,
        ),
        ("service, operation: stop", "systemctl, stop, shop", &unit),
        (
            "service, operation: start, unit: a.timer",
            "systemctl, start, a.timer",
            &unit,
        ),
        (
            "service, operation: reload",
            "systemctl, reload, shop",
            &unit,
        ),
        ("service, operation: restart", configured, &container),
        ("service, operation: start", configured, &script),
        (
            "file, path: /a/b, operation: mode, mode: '0755'",
            "chmod, '755', /a/b",
            &unit,
        ),
        (
            "file, path: /etc/nologin, operation: move_aside",
            "mv, /etc/nologin, /a",
            &unit,
        ),
        (
            "link, interface: eth1, operation: up",
            "ip, link, set, eth1, up",
            &unit,
        ),
        ("mount, path: /a, operation: mount", "mount, /a", &unit),
        (
            "mount, path: /a, operation: remount_rw",
            "mount, -o, 'remount,rw', /a",
            &unit,
        ),
        ("sysctl, key: a.b, value: 1", "sysctl, -w, a.b=1", &unit),
        ("sysctl, key: a.b", "sysctl, a.b", &unit),
    ] {
        let env = Env::from([("service".to_owned(), Value::clone(service))]);
        let seen = |step: String| {
            let step = playbook(&step).steps.remove(0);
            (step.effects(&env), step.action.runs_a_script(&env))
        };
        let command = format!("type: command, argv: [{argv}]");
        assert_eq!(seen(format!("type: {typed}")), seen(command), "{typed}");
    }
}

#[test]
fn a_reversible_step_is_a_change_and_brings_its_own_rollback() {
    let restart = "type: service, operation: restart";
    let repair = parse("p.yaml", &text(&[CHOWN, restart], "")).unwrap();
    assert_eq!(repair.effective_impact(), Impact::Change);
    assert_eq!(repair.rollback[0].undoes.as_deref(), Some("s0"));
    assert_eq!(repair.verification[0].fail_action, FailAction::Rollback);
    assert_eq!(playbook(restart).effective_impact(), Impact::Routine);
    for steps in [&[restart][..], &[CHOWN, "type: command, argv: [shopctl]"]] {
        assert_eq!(errors(&text(steps, "")), "the playbook has no rollback");
    }
}

#[test]
fn misuse_is_reported() {
    let test = "type: service, operation: test_config";
    for (section, step, expected) in [
        ("pre_execution_checks", test, ""),
        ("diagnose", test, ""),
        (
            "diagnose",
            &format!("{test}, argv: [a]"),
            "cannot choose the test command",
        ),
        (
            "diagnose",
            "type: service, operation: reload",
            "must not control a service",
        ),
        ("diagnose", "type: journal", "no expected result"),
        (
            "pre_execution_checks",
            "type: sysctl, key: a.b, value: 1",
            "cannot roll itself back",
        ),
        ("verification", CHOWN, "cannot roll itself back"),
        ("steps", &format!("{test}, argv: '${{service.check}}'"), ""),
        (
            "steps",
            &format!("{test}, argv: '${{incident.title}}'"),
            "chosen at run time",
        ),
        (
            "steps",
            "type: script, script: mine",
            "not a built-in script",
        ),
        (
            "steps",
            "type: file, path: /a/b, operation: mode, mode: '0999'",
            "not an octal mode",
        ),
        (
            "steps",
            "type: file, path: /a/b, operation: mode, mode: 640",
            "not an octal mode",
        ),
        (
            "steps",
            "type: file, path: /a/b, operation: edit, line: a",
            "requires `pattern`",
        ),
        (
            "steps",
            &format!("{CHOWN}, older_than: 1h"),
            "has no effect",
        ),
        (
            "steps",
            "type: sysctl, key: a.b, value: '${secret.key}'",
            "would be exposed",
        ),
        (
            "steps",
            "type: link, interface: a, operation: set_mtu",
            "requires `mtu`",
        ),
    ] {
        let (base, line) = (
            text(&[CHOWN], REASON),
            format!("{section}:\n  - {{ name: it, {step} }}\n"),
        );
        let found = errors(&match section {
            "steps" | "verification" => base.replace(&format!("{section}:\n"), &line),
            _ => base + &line,
        });
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{step}: {found}"
        );
    }
}

#[test]
fn logged_text_is_traced_through_computed_indices_and_rollback_results() {
    let is_logged = |path: &str| {
        let rest = format!(
            "parameters: {{ p: {{ type: text, description: P., from: incident.title }} }}
rollback:
  - {{ name: log, type: journal }}
  - {{ name: remove, type: file, operation: delete, path: \"${{{path}}}\" }}\n"
        );
        let playbook = parse("p.yaml", &text(&["type: wait, duration: 1s"], &rest)).unwrap();
        let paths = &playbook.rollback[1].chosen_paths;
        paths.iter().any(|path| path.is_logged)
    };
    assert!(is_logged("params.p") && is_logged("params['p' + '']"));
    assert!(is_logged("steps.log.lines[0]"));
    assert!(!is_logged("steps.log.count") && !is_logged("service.data_dir"));
}
