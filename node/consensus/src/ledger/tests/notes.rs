//! Root-cause notes.

use super::record::{name, with_latest_rules};
use super::*;
use hale_model::ledger::{Closing, NOTE_SCHEMA};

/// Returns an open note for host 0.
pub(super) fn open(kind: u8, incident: u8) -> Note {
    let at = Timestamp::from_millis(1_000);
    Note {
        schema: NOTE_SCHEMA.into(),
        incident: IncidentId::at(at, incident.into()),
        signature: plan(kind),
        host: host(0),
        service: None,
        title: "the disk is full".into(),
        playbook: name(),
        times: 10,
        at,
        closed: None,
    }
}

pub(super) fn closed(note: Note) -> Note {
    let closing = Closing {
        by: "ada".into(),
        cause: "a debug log".into(),
        at: note.at,
    };
    Note {
        closed: Some(closing),
        ..note
    }
}

pub(super) fn command(by: u8, note: &Note) -> Command {
    let body = canonical::to_bytes(note).unwrap();
    Command::Note {
        entry: Signed::new(EntryKind::Note, body, &key(by)),
    }
}

#[test]
fn a_fault_has_one_open_note_at_a_time() {
    let mut ledger = with_latest_rules();
    let mut written = |by, note| done(&mut ledger, 9, command(by, &note)).entries.len();
    assert_eq!(written(0, open(1, 1)), 1);
    assert_eq!(written(0, open(1, 2)), 0);
    assert_eq!(written(1, closed(open(1, 1))), 1, "on any node");
    assert_eq!(written(1, closed(open(1, 1))), 0);
    assert_eq!(written(0, open(1, 1)), 0, "a late duplicate");
    assert_eq!(written(0, open(1, 3)), 1);
    let read = ledger.reopened();
    assert_eq!(read.notes().collect::<Vec<_>>(), [&open(1, 3)]);
}

#[test]
fn foreign_altered_and_excess_notes_are_refused() {
    let mut ledger = with_latest_rules();
    refusal(&mut ledger, 9, command(1, &open(1, 1)));
    refusal(&mut ledger, 9, command(0, &closed(open(1, 1))));
    for n in 0..limits::MAX_NOTES_PER_HOST as u8 {
        done(&mut ledger, 9, command(0, &open(n, n)));
    }
    let altered = Note {
        times: 1,
        ..open(1, 1)
    };
    refusal(&mut ledger, 9, command(0, &closed(altered)));
    let one_more = refusal(&mut ledger, 9, command(0, &open(200, 200)));
    assert!(matches!(one_more, Refusal::Full { .. }));
}
