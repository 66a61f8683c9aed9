//! Fuzz targets for the parsers of untrusted input: database rows, program output and the journal.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::actions::fuzz as actions;
use crate::journal::{self, JournalRecord, Phase, Recovery};
use crate::tests::samples;
use hale_hostile::Parser;
use hale_model::execution::Mode;
use hale_model::ledger::Scope;
use hale_model::{Digest, ExecutionId, Fence, Plan, PlaybookName, Timestamp};

/// The crate's fuzz targets.
pub const PARSERS: &[Parser] = &[
    actions::SQL_VALUE,
    actions::PRINTED,
    Parser {
        name: "journal",
        seeds: journals,
        feed: recover,
    },
];

fn started(index: usize) -> JournalRecord {
    JournalRecord::Started {
        phase: Phase::Steps,
        index,
        attempt: 1,
        at: Timestamp::from_secs(1_770_000_000),
        fence: Fence(7),
        why: String::new(),
        ended: vec![],
    }
}

fn intent() -> JournalRecord {
    let incident = samples::incident();
    let plan = Plan {
        execution: ExecutionId::at(samples::OPENED, 1),
        incident: incident.id.clone(),
        host: incident.host.clone(),
        service: incident.service.clone(),
        scope: Scope::Host(incident.host.clone()),
        playbook: PlaybookName::new("restart").unwrap(),
        version: "1.0.0".into(),
        playbook_digest: Digest::of(b"playbook"),
        params: [("seconds".to_owned(), serde_json::json!(3600))].into(),
        idempotent: true,
        targets: None,
        proposed: None,
        standing_approval: None,
    };
    JournalRecord::Intent(Box::new(journal::Intent {
        actor: None,
        plan,
        incident,
        decision: None,
        mode: Mode::Autonomous,
        approval: None,
        started_at: samples::OPENED,
    }))
}

/// Returns seed journals, with one tab-separated key and value per line.
fn journals() -> Vec<Vec<u8>> {
    let line = |seq: u64, record: &JournalRecord| {
        let value = serde_json::to_string(record).unwrap();
        format!("exe_1/{seq:08}\t{value}\n")
    };
    let intent = line(0, &intent());
    vec![
        line(1, &started(0)).into_bytes(),
        [intent, line(1, &started(0)), line(2, &started(1))]
            .concat()
            .into_bytes(),
    ]
}

fn recover(bytes: &[u8]) {
    let rows: Vec<(String, Vec<u8>)> = bytes
        .split(|b| *b == b'\n')
        .filter_map(|line| {
            let tab = line.iter().position(|b| *b == b'\t')?;
            let key = String::from_utf8(line[..tab].to_vec()).ok()?;
            Some((key, line[tab + 1..].to_vec()))
        })
        .collect();
    let found = journal::read(&rows);
    for records in found.runs.values() {
        if let Recovery::TakeUp(progressed) = journal::recover(records) {
            let _ = (progressed.ran(), progressed.touched(None));
            let at = Timestamp::from_secs(1_770_000_100);
            let _ = journal::abandoned(*progressed, None, at, "it is a test");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold;

    #[test]
    fn arbitrary_database_values_do_not_panic() {
        hold(&PARSERS[0]);
    }

    #[test]
    fn arbitrary_program_output_does_not_panic() {
        hold(&PARSERS[1]);
    }

    #[test]
    fn arbitrary_journals_do_not_panic() {
        hold(&PARSERS[2]);
    }

    #[test]
    fn the_sequence_number_saturates() {
        let Recovery::TakeUp(progressed) = journal::recover(&[(u64::MAX, intent())]) else {
            panic!("expected a resumable run");
        };
        assert_eq!(progressed.next_seq, u64::MAX);
    }
}
