//! A playbook's own scripts.

use hale_playbooks::effects::{Effect, Target};
use hale_playbooks::scripts::{MAX_SCRIPT_BYTES, ScriptError, decode, embed};
use hale_playbooks::{Env, Finding, Impact, Playbook, expanded, lint, parse};
use proptest::prelude::*;

fn source(script: &str) -> String {
    format!(
        "metadata: {{name: repair, version: '1.0.0', idempotent: true, ranked: false, description: The health check of the shop fails and it serves no clients any more. Brings the shop back.}}
steps: [{{name: fix, type: script, script: '{script}'}}]
verification: [{{use: service_is_healthy}}]
no_rollback_reason: It changes nothing."
    )
}

fn load(source: &str, script: impl AsRef<[u8]>) -> Result<Playbook, Vec<Finding>> {
    parse(
        "p.yaml",
        &embed("p.yaml", source, |_| Ok(script.as_ref().into()))?,
    )
}

#[test]
fn the_digest_covers_the_text_but_not_its_line_endings_or_the_form_of_the_yaml() {
    let digest = |source: &str, script: &str| load(source, script).unwrap().digest;
    let block = source("fix.sh");
    let plain = digest(&block, "a\nb\n");
    assert_ne!(plain, digest(&block, "a\nc\n"));
    assert_eq!(plain, digest(&block, "\u{feff}a\r\nb\r\n"));
    for form in [
        format!("{{{}}}", block.replace('\n', ", ")),
        format!("---\n{block}\n...\n"),
    ] {
        assert_eq!(plain, digest(&form, "a\nb\n"));
    }
}

#[test]
fn an_unusable_script_is_an_error_at_its_step() {
    let cases: [(&str, &[u8], &str); 9] = [
        ("../fix.sh", b"true", "outside"),
        ("/bin/fix.sh", b"true", "outside"),
        ("${params.a}.sh", b"true", "name is not valid"),
        ("fix.sh", b" \n", "empty"),
        ("fix.sh", b"\x7fELF\0", "not UTF-8"),
        ("fix.sh", b"\xff", "not UTF-8"),
        ("fix.sh", b"#!bash\ntrue", "interpreter"),
        ("fix.sh", &[b'a'; MAX_SCRIPT_BYTES + 1], "32 KiB"),
        ("fix.sh", &[1; MAX_SCRIPT_BYTES / 2], "as JSON"),
    ];
    for (name, script, expected) in cases {
        let all = load(&source(name), script).unwrap_err();
        let found = all
            .iter()
            .find(|f| f.severity == hale_playbooks::FindingSeverity::Error)
            .unwrap();
        assert!(
            found.line == 2 && found.message.contains(expected),
            "{found}"
        );
    }
    assert!(load(&source("fix.sh"), [b'a'; MAX_SCRIPT_BYTES]).is_ok());
    assert!(parse("p.yaml", &source("fix.sh")).is_err());
}

#[test]
fn an_embedded_script_needs_no_file_and_must_not_differ_from_one() {
    let script = "#!/bin/sh\necho ${HOME} ${secret.key}\n".repeat(200);
    let whole = embed("p.yaml", &source("fix.sh"), |_| Ok(script.clone().into())).unwrap();
    assert_eq!(lint("p.yaml", &whole), []);
    assert_eq!(
        embed("p.yaml", &whole, |_| Err(ScriptError::Missing)).unwrap(),
        whole
    );
    assert!(
        load(&whole, "true").unwrap_err()[0]
            .message
            .contains("differs")
    );
}

#[test]
fn a_file_never_replaces_a_built_in_script() {
    let text = |name| {
        load(&source(name), "true").unwrap().scripts()[name]
            .text
            .clone()
    };
    assert_eq!(text("restore_device"), None);
    assert_eq!(text("./restore_device").as_deref(), Some("true"));
    assert!(
        load(
            &(source("restore_device") + "\nscripts: {restore_device: ls}"),
            ""
        )
        .is_err()
    );
}

#[test]
fn the_guards_see_the_commands_of_a_script() {
    for script in [
        "systemctl restart shop",
        "case $1 in\n a) systemctl \\\n restart shop;;\nesac",
        "#!/usr/bin/env python3\nsubprocess.run(['systemctl', 'restart', 'shop'])",
    ] {
        let routine = source("fix.sh").replace("ranked:", "impact: routine, ranked:");
        let playbook = load(&routine, script).unwrap();
        let restart = Effect::Restart(Target::Unit("shop.service".into()));
        assert!(
            playbook.steps[0].effects(&Env::new()).contains(&restart),
            "{script}"
        );
        assert_eq!(playbook.effective_impact(), Impact::Change);
    }
}

proptest! {
    #[test]
    fn any_script_reads_back_unchanged(
        script in "[ \t\n]{0,2}([a-c:#'\"\\\\${} \t\n\r\x1b\x7f\u{85}\u{2028}\u{202e}é]|---|\n){1,30}",
    ) {
        let Ok(text) = decode(script.as_bytes()) else { return Ok(()) };
        let whole = embed("p.yaml", &source("fix.sh"), |_| Ok(script.clone().into())).unwrap();
        for form in [whole.trim_end(), &expanded(&whole).unwrap()] {
            let playbook = parse("p.yaml", form).unwrap();
            prop_assert_eq!(playbook.scripts()["fix.sh"].code(), Some(text.as_str()));
        }
    }
}
