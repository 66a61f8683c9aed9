//! Autonomy levels per environment.

use super::record::{name, resolved, version, with_latest_rules};
use super::*;
use hale_model::ledger::{LEVEL_SCHEMA, Level, LevelChange};

pub(super) fn environment(of: u8, name: &str) -> Command {
    Command::Environment {
        node: key(of).node_id(),
        environment: name.into(),
    }
}

/// Returns a promotion based on 1 success in staging.
pub(super) fn promotion() -> LevelChange {
    LevelChange {
        schema: LEVEL_SCHEMA.into(),
        playbook: name(),
        digest: plan(1),
        service: None,
        environment: "staging".into(),
        from: Level::Ask,
        to: Level::Auto,
        evidence: History {
            succeeded: 1,
            ..History::default()
        },
        policy: "promote_after = 1".into(),
        reason: "earned".into(),
        at: Timestamp::from_millis(1_000),
    }
}

pub(super) fn set(by: u8, change: &LevelChange) -> Command {
    let body = canonical::to_bytes(change).unwrap();
    Command::SetLevel {
        entry: Signed::new(EntryKind::Level, body, &key(by)),
    }
}

/// Returns a ledger with node 0 in staging (1 success), node 1 in production and node 2 in neither.
fn with_history() -> Ledger {
    let mut ledger = with_latest_rules();
    done(&mut ledger, 9, version(0, 1));
    done(&mut ledger, 9, environment(0, "staging"));
    done(&mut ledger, 9, environment(1, "production"));
    let fence = granted(&mut ledger, 10, acquire(0, 0, 1, None));
    done(&mut ledger, 11, close(fence, 0, "done"));
    done(&mut ledger, 11, resolved(0));
    ledger
}

#[test]
fn a_success_in_staging_earns_nothing_in_production() {
    let mut ledger = with_history();
    let counted =
        |l: &Ledger| ["staging", "production"].map(|e| l.history_in(&name(), None, e).succeeded);
    assert_eq!(counted(&ledger), [1, 0]);
    let fence = granted(&mut ledger, 12, acquire(2, 0, 2, None));
    done(&mut ledger, 13, close(fence, 2, "of no environment"));
    done(&mut ledger, 13, resolved(2));
    assert_eq!(counted(&ledger), [2, 1]);
}

#[test]
fn a_level_is_written_once_and_read_back() {
    let mut ledger = with_history();
    assert_eq!(done(&mut ledger, 12, set(0, &promotion())).entries.len(), 1);
    assert_eq!(done(&mut ledger, 13, set(0, &promotion())).entries.len(), 0);
    let read = ledger.reopened();
    assert_eq!(read.level(&name(), None, "staging"), Some(Level::Auto));
    assert_eq!(read.level(&name(), None, "production"), None);
    assert_eq!(read.history_in(&name(), None, "production").succeeded, 0);
}

#[test]
fn evidence_that_the_ledger_has_not_counted_is_refused() {
    let mut ledger = with_history();
    let mut inflated = promotion();
    inflated.evidence.succeeded = 5;
    let borrowed = LevelChange {
        environment: "production".into(),
        ..promotion()
    };
    let other_version = LevelChange {
        digest: plan(2),
        ..promotion()
    };
    let malformed = Command::SetLevel {
        entry: signed(EntryKind::Level, 0, "auto"),
    };
    for invalid in [
        set(0, &inflated),
        set(1, &borrowed),
        set(1, &promotion()),
        set(0, &other_version),
        malformed,
    ] {
        assert_bad_entry(&mut ledger, 12, invalid);
    }
    assert_eq!(ledger.level(&name(), None, "staging"), None);
}

#[test]
fn a_new_version_keeps_the_level_until_a_demotion_is_signed() {
    let mut ledger = with_history();
    done(&mut ledger, 12, set(0, &promotion()));
    done(&mut ledger, 13, version(0, 2));
    assert_eq!(ledger.services_of(&name()).len(), 1);
    let demotion = LevelChange {
        digest: plan(2),
        from: Level::Auto,
        to: Level::Ask,
        evidence: History::default(),
        ..promotion()
    };
    assert_eq!(done(&mut ledger, 14, set(0, &demotion)).entries.len(), 1);
    refusal(&mut ledger, 15, set(0, &promotion()));
}

#[test]
fn outcomes_beyond_the_environment_limit_are_not_counted() {
    let mut ledger = with_latest_rules();
    for n in 0..=limits::MAX_ENVIRONMENTS as u8 {
        let index = 10 + u64::from(n);
        done(&mut ledger, index, environment(0, &n.to_string()));
        let fence = granted(&mut ledger, index, acquire(0, 0, n, None));
        done(&mut ledger, index, close(fence, 0, &n.to_string()));
        done(&mut ledger, index, resolved(0));
    }
    assert_eq!(ledger.history_in(&name(), None, "0").succeeded, 1);
}

#[test]
fn a_run_of_the_old_version_does_not_count_for_the_new_one() {
    let with_version = |version: u8, run: u8| {
        let body =
            canonical::to_bytes(&json!({"plan": {"playbook_digest": plan(version)}})).unwrap();
        Acquire {
            entry: Signed::new(EntryKind::Intent, body, &key(0)),
            ..acquire(0, run, run, None)
        }
    };
    let mut ledger = with_history();
    let started_before = granted(&mut ledger, 12, with_version(1, 2));
    done(&mut ledger, 13, version(1, 2));
    let not_changed_yet = granted(&mut ledger, 14, with_version(1, 3));
    let changed = granted(&mut ledger, 15, with_version(2, 4));
    let mut ledger = ledger.reopened();
    for (fence, counted) in [(started_before, 0), (not_changed_yet, 0), (changed, 1)] {
        let failure = Command::Close {
            fence,
            holder: key(0).node_id(),
            disposition: Disposition::Done,
            outcome: OutcomeStatus::Failed,
            entry: signed(EntryKind::Record, 0, &fence.0.to_string()),
        };
        done(&mut ledger, 16, failure);
        assert_eq!(ledger.history(&name(), None).failed, counted);
    }
    assert!(ledger.uncounted.is_empty());
}
