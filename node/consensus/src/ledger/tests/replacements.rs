//! The terms of join tokens, and nodes that take the name of another.

use super::roster::{admit, create, revoke, token_id};
use super::*;
use hale_audit::enrolment::Enrolment;
use hale_model::ledger::Replacement;
use serde_json::Value;

const YEAR_MS: u64 = 365 * 86_400_000;

/// Returns the creation of a token at time 0.
fn create_with(n: u8, uses: u32, ttl_ms: u64, terms: &Value) -> Command {
    let body = canonical::to_bytes(terms).unwrap();
    Command::CreateToken {
        id: token_id(n),
        verifier: plan(n),
        uses,
        ttl_ms,
        by: "ada".into(),
        expires_at_ms: ttl_ms as i64,
        entry: Signed::new(EntryKind::Token, body, &key(0)),
    }
}

pub(super) fn replacement(token: u8, new: u8, old: u8) -> Replacement {
    let (node, host, old) = (key(new).node_id(), host(old), key(old).node_id());
    let at = Timestamp::from_millis(0);
    Replacement {
        token: token_id(token),
        node,
        entry: enrolment::sign(node, &host, &key(0)),
        removal: removal::sign(old, &host, "token", "replaced", at, &key(0)),
        host,
        old,
    }
}

fn replace(token: u8, new: u8, old: u8) -> Command {
    Command::Replace(Box::new(replacement(token, new, old)))
}

fn with_replacing_token(uses: u32) -> Ledger {
    let mut ledger = cluster();
    let terms = json!({"hosts": ["host-2*"], "may_replace": true});
    done(&mut ledger, 9, create_with(1, uses, YEAR_MS, &terms));
    ledger
}

#[test]
fn only_a_token_with_host_patterns_may_last() {
    let limited = json!({"hosts": ["host-5"]});
    let mut old = founded();
    let version = RULES_WITH_FLEETS - 1;
    old.apply(8, Command::Rules { version });
    assert_bad_entry(&mut old, 9, create_with(1, 1, YEAR_MS, &limited));
    let mut ledger = cluster();
    for refused in [
        create_with(1, 1, YEAR_MS, &json!({})),
        create_with(1, 1, 10 * YEAR_MS + 1, &limited),
        create_with(1, 1_000_001, YEAR_MS, &limited),
        create_with(1, 1, 60_000, &json!({"hosts": ["a b"]})),
    ] {
        assert_bad_entry(&mut ledger, 9, refused);
    }
    let longest = create_with(1, 1_000_000, 10 * YEAR_MS, &limited);
    done(&mut ledger, 10, longest);
    let mut ledger = ledger.reopened();
    let refused = refusal(&mut ledger, 11, admit(1, 6)).to_string();
    assert!(refused.contains("only hosts named host-5"), "{refused}");
    done(&mut ledger, 12, admit(1, 5));
}

#[test]
fn a_token_ends_on_time_although_no_timer_fired() {
    let mut ledger = cluster();
    for n in 0..limits::MAX_TOKENS as u8 {
        let terms = json!({"may_replace": true});
        done(&mut ledger, 9, create_with(n, 5, 60_000, &terms));
    }
    let admit_at = |n: u8, ms| {
        let (node, host) = (key(n).node_id(), host(n));
        let dated = Enrolment {
            at: Some(Timestamp::from_millis(ms)),
            ..Enrolment::of(node, &host)
        };
        Command::Admit {
            token: token_id(0),
            node,
            entry: dated.sign(&key(0)),
            host,
        }
    };
    done(&mut ledger, 10, admit_at(5, 59_999));
    let refused = refusal(&mut ledger, 11, admit_at(6, 60_000));
    assert_eq!(refused, Refusal::TokenExpired(token_id(0)));

    let mut later = create(200, 1);
    assert_full(&mut ledger, 12, later.clone());
    if let Command::CreateToken { expires_at_ms, .. } = &mut later {
        *expires_at_ms += 60_000;
    }
    let news = done(&mut ledger, 13, later).news;
    assert!(matches!(news[0], LedgerEvent::Token { live: false, .. }));
    assert_eq!(ledger.token(&token_id(0)), None);
    assert_eq!(ledger.token_terms(&token_id(0)), None);
}

#[test]
fn a_replacement_is_logged_once_and_inherits_only_the_name() {
    let mut ledger = with_replacing_token(2);
    let (old, new) = (key(2).node_id(), key(5).node_id());
    ledger.apply(10, Command::Acquire(acquire(2, 5, 1, None)));
    ledger.apply(11, Command::AskApproval(approval_request(1, 2)));
    assert!(is_open(ledger.approval(&approval_id(1)).unwrap().state));

    let entries = done(&mut ledger, 12, replace(1, 5, 2)).entries;
    let kinds: Vec<EntryKind> = entries.iter().map(|entry| entry.kind).collect();
    assert_eq!(kinds, [EntryKind::Removal, EntryKind::Enrolment]);
    assert_eq!(ledger.holder_of(&host(2)), Some(new));
    assert!(ledger.was_removed(&old) && !ledger.is_enrolled(&old));
    assert!(!is_open(ledger.approval(&approval_id(1)).unwrap().state));
    let holders: Vec<NodeId> = ledger.leases().map(|lease| lease.holder).collect();
    assert_eq!(holders, [old]);

    assert!(done(&mut ledger, 13, replace(1, 5, 2)).entries.is_empty());
    assert_eq!(ledger.token(&token_id(1)).unwrap().uses_left, 1);
    let (host, node) = (host(2), new);
    let rival = refusal(&mut ledger, 14, replace(1, 6, 2));
    assert_eq!(rival, Refusal::HostTaken { host, node });
}

#[test]
fn a_refused_replacement_removes_no_member() {
    let mut ledger = with_replacing_token(1);
    done(&mut ledger, 10, create(2, 1));
    let any_name = json!({"may_replace": true});
    done(&mut ledger, 11, create_with(3, 1, 60_000, &any_name));
    done(&mut ledger, 12, create_with(4, 1, 60_000, &any_name));
    done(&mut ledger, 13, revoke(4));
    let misnamed = Replacement {
        removal: replacement(1, 5, 1).removal,
        ..replacement(1, 5, 2)
    };
    for (command, cause) in [
        (replace(1, 5, 1), "only hosts named host-2*"),
        (replace(2, 5, 2), "is already used"),
        (replace(4, 5, 2), "was revoked"),
        (replace(3, 1, 2), "only a new node"),
        (replace(3, 5, 0), "only through another"),
        (Command::Replace(Box::new(misnamed)), "must name"),
    ] {
        let refused = refusal(&mut ledger, 14, command).to_string();
        assert!(refused.contains(cause), "{refused}");
    }
}

#[test]
fn a_token_with_host_patterns_grants_a_vote_only_if_it_says_so() {
    let limited = json!({"hosts": ["host-*"]});
    for (version, terms, is_reserve) in [
        (RULES, &limited, true),
        (
            RULES,
            &json!({"hosts": ["host-*"], "may_vote": true}),
            false,
        ),
        (RULES, &json!({}), false),
        (RULES_WITH_RESERVES - 1, &limited, false),
    ] {
        let stored = |ledger: &Ledger| ledger.reopened();
        let mut ledger = founded();
        ledger.apply(8, Command::Rules { version });
        done(&mut ledger, 9, create_with(1, 1, 60_000, terms));
        let mut ledger = stored(&ledger);
        done(&mut ledger, 10, admit(1, 5));
        assert_eq!(
            stored(&ledger).is_reserve(&key(5).node_id()),
            is_reserve,
            "{terms}"
        );
    }
}
