//! Playbook histories.

use super::*;
use hale_model::ledger::MAX_EDITIONS;

pub(super) fn name() -> PlaybookName {
    PlaybookName::new("restart").unwrap()
}

pub(super) fn version(of: u8, version: u8) -> Command {
    Command::Editions {
        node: key(of).node_id(),
        editions: vec![(name(), plan(version))],
    }
}

pub(super) fn seen(what: Sighting) -> Command {
    Command::Seen {
        node: key(0).node_id(),
        playbook: name(),
        service: None,
        what,
    }
}

pub(super) fn with_latest_rules() -> Ledger {
    with_rules(RULES)
}

pub(super) fn with_rules(version: u32) -> Ledger {
    let mut ledger = founded();
    ledger.apply(8, Command::Rules { version });
    ledger
}

/// Returns a node's report that the incident resolved after a run.
pub(super) fn resolved(by: u8) -> Command {
    Command::Seen {
        node: key(by).node_id(),
        playbook: name(),
        service: None,
        what: Sighting::Resolved,
    }
}

/// Returns a ledger with 1 success, 1 self-resolved incident and 1 confirmed choice.
fn with_history() -> Ledger {
    let mut ledger = with_latest_rules();
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    done(&mut ledger, 10, close(fence, 0, "done"));
    done(&mut ledger, 10, resolved(0));
    done(&mut ledger, 11, seen(Sighting::WentAway));
    done(&mut ledger, 12, seen(Sighting::Agreed));
    ledger
}

#[test]
fn a_new_version_resets_the_history() {
    let mut ledger = with_history();
    let before = History {
        succeeded: 1,
        went_away: 1,
        agreed: 1,
        ..History::default()
    };
    assert_eq!(ledger.history(&name(), None), before);
    done(&mut ledger, 13, version(0, 1));
    // Neither the first reported version nor a repeat of it resets the history.
    assert_eq!(ledger.history(&name(), None), before);
    done(&mut ledger, 14, version(1, 1));
    assert_eq!(ledger.history(&name(), None), before);
    assert_eq!(ledger.histories().count(), 1);

    ledger.take_touched().unwrap();
    done(&mut ledger, 15, version(1, 2));
    assert_eq!(ledger.history(&name(), None), History::default());
    assert_eq!(ledger.edition(&name()), Some(plan(2)));
    assert_eq!(ledger.histories().count(), 0);
    let rows = ledger.take_touched().unwrap();
    let deleted = rows.iter().filter(|(_, content)| content.is_none()).count();
    assert_eq!(deleted, 2, "both rows of it are removed: {rows:?}");
}

#[test]
fn histories_survive_a_snapshot() {
    let mut ledger = with_history();
    done(&mut ledger, 13, version(0, 1));
    let read = ledger.reopened();
    assert_eq!(read.history(&name(), None), ledger.history(&name(), None));
    assert_eq!(read.edition(&name()), Some(plan(1)));
}

#[test]
fn invalid_reports_are_refused() {
    let mut ledger = with_latest_rules();
    let many = Command::Editions {
        node: key(0).node_id(),
        editions: vec![(name(), plan(1)); MAX_EDITIONS + 1],
    };
    assert_full(&mut ledger, 9, many);
    let twice = Command::Editions {
        node: key(0).node_id(),
        editions: vec![(name(), plan(1)), (name(), plan(2))],
    };
    assert_bad_entry(&mut ledger, 10, twice);
    let outsider = key(7).node_id();
    assert_unknown_node(&mut ledger, 11, version(7, 1), outsider);
    ledger.rules = RULES_WITH_EDITIONS - 1;
    assert_bad_entry(&mut ledger, 12, seen(Sighting::Agreed));
}

#[test]
fn a_success_counts_only_when_its_incident_has_resolved() {
    let mut ledger = with_latest_rules();
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    done(&mut ledger, 10, close(fence, 0, "done"));
    assert_eq!(ledger.history(&name(), None).succeeded, 0);
    done(&mut ledger, 11, resolved(0));
    assert_eq!(ledger.history(&name(), None).succeeded, 1);
}

#[test]
fn rules_6_count_a_success_when_its_lease_is_closed() {
    let mut ledger = with_rules(RULES_WITH_LEVELS);
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    done(&mut ledger, 10, close(fence, 0, "done"));
    assert_eq!(ledger.history(&name(), None).succeeded, 1);
    assert_eq!(refusal(&mut ledger, 11, resolved(0)), upgrade_required());
}

#[test]
fn a_relapse_adds_a_failure_and_keeps_the_success() {
    let mut ledger = with_history();
    done(&mut ledger, 13, seen(Sighting::Relapsed));
    let history = ledger.history(&name(), None);
    assert_eq!((history.succeeded, history.failed), (1, 1));
}
