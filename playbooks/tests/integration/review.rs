//! The rules that keep the built-in library reviewable.

use hale_playbooks::{Finding, library, lint, lint_for_library, parse, shared_steps};

#[test]
fn every_built_in_playbook_passes() {
    let files = library();
    let findings = files.iter().flat_map(|(f, text)| lint_for_library(f, text));
    let problems: Vec<_> = findings.map(|finding| finding.to_string()).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_shared_step_passes() {
    let files = shared_steps();
    let findings = files.iter().flat_map(|(f, text)| lint_for_library(f, text));
    let problems: Vec<_> = findings.map(|finding| finding.to_string()).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Returns a playbook with this step and parameter default.
fn playbook(step: &str, default: &str) -> String {
    format!(
        r#"metadata:
  name: shop_repair
  version: "1.0.0"
  summary: Repair the shop.
  description: The shop does not respond and its health check fails again and again. Repairs the shop.
  idempotent: true
  signature: {{ series: [{{ metric: health.up }}] }}
parameters:
  words: {{ type: text_list, description: Words., default: {default} }}
steps: [{{ name: repair, {step} }}]
verification: [{{ name: check, type: command, argv: [shopctl, "${{params.words}}"] }}]
no_rollback_reason: None is needed.
"#
    )
}

#[test]
fn a_violation_is_a_warning_in_a_custom_playbook_and_an_error_in_the_library() {
    let command = |argv: &str| playbook(&format!("type: command, argv: [{argv}]"), "[a]");
    let sound = command("apt-get, install, jq");
    assert_eq!(lint_for_library("p.yaml", &sound), []);
    let long = ["has(tags.some_name)"; 10].join(" || ");
    let wait = "type: wait, duration: 1s";
    for (text, message) in [
        (
            command("timeout, '5', /usr/sbin/nginx, -t"),
            "test of `nginx`",
        ),
        (command("haproxy, -c, -f, /x"), "test of `haproxy`"),
        (command("rsyslogd, -N1"), "test of `rsyslogd`"),
        (command("nginx, -s, reopen"), "a PID file"),
        (command("pkill, -HUP, -F, /x"), "a PID file"),
        (command("awk, '{ print }', /x"), "(`awk`)"),
        (command("timeout, '5', /usr/bin/sed, -n, p"), "(`sed`)"),
        (command("python3.12, -c, pass"), "(`python -c`)"),
        (command("find, /, -exec, id, ;"), "(`find -exec`)"),
        (command(&format!("grep, {}", "x".repeat(201))), "201 char"),
        (command(&format!("id, '${{{long}}}'")), "expression has 226"),
        (
            playbook(&format!("{wait}, when: '{long}'"), "[a]"),
            "has 226",
        ),
        (playbook(wait, "[perl, -e, exit]"), "holds a program"),
        (
            playbook(wait, &format!("[{}]", "x".repeat(121))),
            "long pattern",
        ),
        (sound.clone() + &"#\n".repeat(139), "151 lines"),
    ] {
        let has = |found: Vec<Finding>, is_error| {
            (found.iter()).any(|f| f.message.contains(message) && f.is_error() == is_error)
        };
        assert!(has(lint("p.yaml", &text), false), "{message}");
        assert!(has(lint_for_library("p.yaml", &text), true), "{message}");
        assert!(parse("p.yaml", &text).is_ok(), "{message}");
    }
    let unsummarized = sound.replace("  summary: Repair the shop.\n", "");
    assert_eq!(lint("p.yaml", &unsummarized), []);
    assert_eq!(lint_for_library("p.yaml", &unsummarized).len(), 1);
}

#[test]
fn a_shared_step_is_checked_as_it_would_expand() {
    let messages = |step: &str| {
        let parameters = "{ n: { type: integer, description: N. } }";
        let text = format!("summary: Checks.\nparameters: {parameters}\nsteps: [{{ {step} }}]\n");
        let found = lint_for_library("check.yaml", &text).into_iter();
        found.map(|f| f.message).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(messages("type: condition, condition: with.n > 0"), "");
    assert!(messages("type: condition, condition: with.m > 0").contains("unknown variable `with`"));
    assert!(messages("type: command, argv: [awk, x]").contains("embeds a program"));
    assert!(messages("use: other").contains("cannot use another"));
}
