//! `mysql_query` and `redis_command`: their lint rules, their impact and their own rollbacks.

use hale_playbooks::{Impact, lint, parse};

fn text(check: &str, step: &str) -> String {
    format!(
        "metadata:\n  name: shop_repair\n  version: \"1.0.0\"\n  idempotent: true\n  impact: routine\n  \
         description: The shop does not answer and its health check fails again and again. Repairs it.\n\
         pre_execution_checks: [{{ name: check, {check} }}]\nsteps: [{{ name: step, {step} }}]\n\
         verification: [{{ name: done, type: condition, condition: \"true\" }}]\n\
         no_rollback_reason: It is a test.\n"
    )
}

const PING: &str = "type: redis_command, argv: [PING]";

#[test]
fn a_check_cannot_write_or_interpolate() {
    for (check, expected) in [
        ("mysql_query, query: 'SELECT ?', bind: [1]", ""),
        (
            "mysql_query, query: 'SELECT ${service.name}'",
            "interpolates",
        ),
        (
            "mysql_query, query: 'SELECT ?, ??', bind: [1]",
            "2 placeholders",
        ),
        (
            "mysql_query, query: 'SELECT 1; KILL 2'",
            "more than 1 statement",
        ),
        ("mysql_query, query: system id", "supported SQL statement"),
        ("mysql_query, query: KILL 2", "not read-only"),
        ("mysql_query, query: KILL 2, writes: true", "must not write"),
        ("redis_command, argv: [config, get, '${service.name}']", ""),
        (
            "redis_command, argv: [CONFIG, '${service.name}']",
            "read-only",
        ),
        (
            "redis_command, argv: ['${service.name}']",
            "name of a command",
        ),
        ("redis_command, argv: [FLUSHALL]", "read-only"),
        (
            "redis_command, argv: [FLUSHALL], writes: true",
            "must not write",
        ),
    ] {
        let findings = lint("p.yaml", &text(&format!("type: {check}"), PING));
        let errors = findings.into_iter().filter(|finding| finding.is_error());
        let errors = String::from_iter(errors.map(|finding| finding.message));
        let is_expected = errors.contains(expected) && errors.is_empty() == expected.is_empty();
        assert!(is_expected, "{check}: {errors}");
    }
}

#[test]
fn a_write_is_a_change_unless_it_ends_sessions_and_a_setting_is_restored() {
    use Impact::{Change, Routine};
    for (step, impact, rollbacks) in [
        ("mysql_query, query: KILL 2", Routine, 0),
        ("mysql_query, query: REPAIR TABLE t", Change, 0),
        ("mysql_query, query: SET GLOBAL read_only = 0", Change, 1),
        ("redis_command, argv: [CLIENT, KILL, ID, '2']", Routine, 0),
        ("redis_command, argv: [FLUSHALL]", Change, 0),
        ("redis_command, argv: [CONFIG, SET, hz, '20']", Change, 1),
    ] {
        let playbook = parse(
            "p.yaml",
            &text(PING, &format!("writes: true, type: {step}")),
        )
        .unwrap();
        let found = (playbook.effective_impact(), playbook.rollback.len());
        assert_eq!(found, (impact, rollbacks), "{step}");
    }
}
