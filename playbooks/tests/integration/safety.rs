//! The lint's rules on impact and evidence, and the library's classification.

use hale_playbooks::{Env, Impact, lint, parse};

fn playbook(metadata: &str, step: &str) -> String {
    format!(
        "metadata:\n  name: shop_repair\n  version: \"1.0.0\"\n  idempotent: true\n  \
         description: The shop does not answer and its health check fails again and again. Repairs it.\n  \
         {metadata}\nsteps:\n  - {{ name: act, type: command, {step} }}\n\
         verification:\n  - {{ name: done, type: condition, condition: \"true\" }}\n\
         no_rollback_reason: It is a test.\n"
    )
}

fn warns(text: &str, words: &str) -> bool {
    let findings = lint("p.yaml", text);
    assert!(
        !findings.iter().any(hale_playbooks::Finding::is_error),
        "{findings:?}"
    );
    findings.iter().any(|f| f.message.contains(words))
}

#[test]
fn a_playbook_is_a_change_unless_it_says_otherwise_and_its_steps_agree() {
    let (restart, chown) = (
        "argv: [systemctl, restart, shop]",
        "argv: [chown, shop, /srv/shop]",
    );
    for (metadata, step, impact) in [
        ("tags: []", restart, Impact::Change),
        ("impact: routine", restart, Impact::Routine),
        ("impact: routine", chown, Impact::Change),
    ] {
        let text = playbook(metadata, step);
        assert_eq!(parse("p.yaml", &text).unwrap().effective_impact(), impact);
        assert_eq!(warns(&text, "is a change"), step == chown);
    }
}

#[test]
fn a_playbook_that_rests_on_log_text_alone_gets_a_warning() {
    let rests = |signature: &str| {
        let text = playbook(
            &format!("signature: {{ logs: [stale]{signature} }}"),
            "argv: [\"true\"]",
        );
        warns(&text, "log text alone")
    };
    assert!(rests(""));
    assert!(rests(", series: [{ metric: log.errors }]"));
    assert!(!rests(", series: [{ metric: health.up }]"));
}

#[test]
fn every_built_in_playbook_states_its_impact() {
    for (file, text) in hale_playbooks::library() {
        let is_stated = text.contains("\n  impact: ") || text.contains("\n  alias_of: ");
        assert!(is_stated, "{file}");
    }
}

#[test]
fn service_restart_only_restarts() {
    let text = hale_playbooks::built_in("service_restart").unwrap();
    let playbook = parse("p.yaml", &text).unwrap();
    assert_eq!(playbook.effective_impact(), Impact::Routine);
    let [step] = &playbook.steps[..] else {
        panic!("{:?}", playbook.steps);
    };
    assert!(step.name == "restart" && !step.is_change(&Env::new()));
}
