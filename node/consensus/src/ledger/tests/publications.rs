//! Published playbooks.

use super::record::{with_latest_rules, with_rules};
use super::*;
use hale_model::ledger::{
    MAX_PUBLICATIONS, MAX_PUBLISHED_BYTES, PUBLICATION_SCHEMA, Publication, PublishedPlaybook,
};

fn version(version: u64, texts: &[&str]) -> Publication {
    let playbook = |(n, text): (usize, &&str)| PublishedPlaybook {
        name: PlaybookName::new(format!("playbook_{n}")).unwrap(),
        sha256: Digest::of(text.as_bytes()),
        digest: Digest::ZERO,
    };
    Publication {
        schema: PUBLICATION_SCHEMA.into(),
        version,
        reverts_to: None,
        by: "ada".into(),
        reason: String::new(),
        at: Timestamp::from_millis(0),
        playbooks: texts.iter().enumerate().map(playbook).collect(),
    }
}

fn command(publication: &Publication, texts: &[&str]) -> Command {
    let body = canonical::to_bytes(publication).unwrap();
    Command::Publish {
        entry: Signed::new(EntryKind::Playbooks, body, &key(0)),
        texts: texts.iter().map(|text| (*text).into()).collect(),
    }
}

pub(super) fn publish(number: u64, texts: &[&str]) -> Command {
    command(&version(number, texts), texts)
}

fn in_force(ledger: &Ledger) -> Vec<&str> {
    let playbooks = ledger.publication().unwrap().playbooks.iter();
    playbooks
        .map(|p| ledger.published_text(p).unwrap())
        .collect()
}

#[test]
fn a_version_is_logged_once_and_a_revert_needs_no_files() {
    let mut ledger = with_latest_rules();
    assert_eq!(
        done(&mut ledger, 9, publish(1, &["a", "b"])).entries.len(),
        1
    );
    done(&mut ledger, 10, publish(2, &["c"]));
    assert_eq!(done(&mut ledger, 11, publish(1, &["a", "b"])).entries, []);
    assert_eq!(in_force(&ledger), ["c"]);
    let revert = Publication {
        reverts_to: Some(1),
        ..version(3, &["a", "b"])
    };
    done(&mut ledger, 12, command(&revert, &[]));
    let restored = ledger.reopened();
    assert_eq!(in_force(&restored), ["a", "b"]);
}

#[test]
fn an_invalid_version_changes_nothing() {
    let mut ledger = with_latest_rules();
    done(&mut ledger, 9, publish(1, &["a"]));
    let before = ledger.encode().unwrap();
    let false_revert = Publication {
        reverts_to: Some(1),
        ..version(2, &["b"])
    };
    let mut repeated = version(2, &["b", "c"]);
    repeated.playbooks[1].name = repeated.playbooks[0].name.clone();
    for (invalid, cause) in [
        (publish(1, &["b"]), "in the meantime"),
        (publish(3, &["b"]), "in the meantime"),
        (command(&version(2, &["b"]), &["altered"]), "signed SHA-256"),
        (command(&false_revert, &["b"]), "not those of version 1"),
        (command(&repeated, &["b", "c"]), "repeated"),
        (
            publish(2, &["a", &"b".repeat(MAX_PUBLISHED_BYTES)]),
            "the limit",
        ),
    ] {
        let answer = ledger.apply(10, invalid).answer;
        let is_refused = matches!(&answer, Answer::Refused(r) if r.to_string().contains(cause));
        assert!(is_refused, "{cause}: {answer:?}");
        assert_eq!(ledger.encode().unwrap(), before);
    }
    let early = with_rules(RULES_WITH_USERS - 1).apply(9, publish(1, &["a"]));
    assert_eq!(early.answer, Answer::Refused(upgrade_required()));
}

#[test]
fn old_versions_are_dropped_with_their_files_from_the_store_too() {
    let mut ledger = with_latest_rules();
    let mut store: BTreeMap<Row, Vec<u8>> = ledger.take_all().unwrap().into_iter().collect();
    for n in 1..=40 {
        done(&mut ledger, 9 + n, publish(n, &["shared", &n.to_string()]));
        for (row, content) in ledger.take_touched().unwrap() {
            match content {
                Some(bytes) => store.insert(row, bytes),
                None => store.remove(&row),
            };
        }
    }
    let stored = Ledger::from_rows(store.values()).unwrap();
    assert_eq!(stored.encode().unwrap(), ledger.encode().unwrap());
    assert_eq!(stored.publications().count(), MAX_PUBLICATIONS);
    assert_eq!(stored.published.texts.len(), MAX_PUBLICATIONS + 1);
    assert_eq!(in_force(&stored), ["shared", "40"]);
}
