//! Fuzz targets for the parsers of peer frames and stored files. Checksums are recomputed, so that
//! the input reaches the code behind them.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod disk;

use crate::ledger::Ledger;
use crate::mirror::Copy;
use crate::network::{self, Request};
use crate::store::snapshot;
use crate::types::{Batch, Group, LogId, Peer, SnapshotMeta, Vote};
use hale_hostile::Parser;
use hale_model::ledger::Command;
use hale_model::{Digest, NodeId, wire};
use openraft::raft::{AppendEntriesRequest, InstallSnapshotRequest, VoteRequest};
use openraft::{CommittedLeaderId, EntryPayload};
use std::path::Path;

/// The crate's fuzz targets.
pub const PARSERS: &[Parser] = &[
    Parser {
        name: "raft_frame",
        seeds: frames,
        feed: frame,
    },
    Parser {
        name: "ledger_state",
        seeds: || vec![unhex(STATE)[STATE_HEADER..].to_vec()],
        feed: ledger_state,
    },
    Parser {
        name: "ledger_command",
        seeds: || {
            commands()
                .iter()
                .map(|c| wire::encode(c).unwrap())
                .collect()
        },
        feed: command,
    },
    Parser {
        name: "ledger_copy",
        seeds: copies,
        feed: copy,
    },
    Parser {
        name: "raft_snapshot",
        seeds: snapshots,
        feed: raft_snapshot,
    },
    disk::RAFT_LOG,
    disk::STATE_STORE,
];

const CLUSTER: u64 = 7;
/// The size of the header before a state's rows.
const STATE_HEADER: usize = 4 + 1 + 32;
const COMMANDS: &str = include_str!("ledger/tests/golden/commands.hex");
const STATE: &str = include_str!("ledger/tests/golden/state.hex");

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.trim().as_bytes().chunks(2);
    let byte = |d: &[u8]| u8::from_str_radix(std::str::from_utf8(d).unwrap(), 16).unwrap();
    digits.map(byte).collect()
}

fn commands() -> Vec<Command> {
    let lines = COMMANDS.lines();
    lines.map(|l| wire::decode(&unhex(l)).unwrap()).collect()
}

fn peer() -> Peer {
    Peer {
        node: NodeId::from_bytes([3; 32]),
        addr: "10.0.0.3:7118".into(),
    }
}

fn id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(2, 3), index)
}

fn entries() -> Vec<crate::types::LogEntry> {
    let batches = commands().chunks(3).map(<[_]>::to_vec).collect::<Vec<_>>();
    let payloads = batches.into_iter().map(|p| EntryPayload::Normal(Batch(p)));
    let payloads = [EntryPayload::Blank].into_iter().chain(payloads);
    let entry = |(payload, n)| crate::types::LogEntry {
        log_id: id(n),
        payload,
    };
    payloads.zip(1..).map(entry).collect()
}

fn meta() -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: Some(id(16)),
        last_membership: openraft::StoredMembership::default(),
        snapshot_id: "2-3-16".into(),
    }
}

fn frames() -> Vec<Vec<u8>> {
    let requests = [
        Request::Append(AppendEntriesRequest {
            vote: Vote::new(2, 3),
            prev_log_id: Some(id(0)),
            entries: entries(),
            leader_commit: Some(id(1)),
        }),
        Request::Vote(VoteRequest::new(Vote::new(2, 3), Some(id(9)))),
        Request::Snapshot(InstallSnapshotRequest {
            vote: Vote::new(2, 3),
            meta: meta(),
            offset: 0,
            data: unhex(STATE),
            done: true,
        }),
        Request::Entries(0, 10),
        Request::Propose(Batch(commands())),
        Request::ReadIndex,
        Request::Follow {
            after: 300,
            wait_ms: 5,
        },
        Request::FollowRows {
            after: 300,
            wait_ms: 5,
        },
        Request::PreVote(Some(id(9))),
        Request::Idle(id(9)),
    ];
    let frame = |r: &Request| network::frame_request(CLUSTER, r).unwrap();
    requests.iter().map(frame).collect()
}

/// Checks that a request that parses also round-trips.
fn frame(bytes: &[u8]) {
    if let Ok(request) = network::parse_request(CLUSTER, bytes) {
        let again = network::frame_request(CLUSTER, &request).unwrap();
        let again = network::parse_request(CLUSTER, &again).unwrap();
        assert_eq!(format!("{request:?}"), format!("{again:?}"));
        if let Request::Propose(batch) = request {
            let _ = batch.partition(|c| crate::ledger::may_forward(&peer().node, c));
        }
    }
    let _ = network::parse_reply(CLUSTER, bytes);
}

/// Checks that a state that decodes also round-trips and accepts further commands.
fn ledger_state(rows: &[u8]) {
    let mut bytes = unhex(STATE)[..STATE_HEADER].to_vec();
    bytes[5..].copy_from_slice(Digest::of(rows).as_bytes());
    bytes.extend_from_slice(rows);
    let Ok(mut ledger) = Ledger::decode(&bytes) else {
        return;
    };
    let written = ledger.encode().unwrap();
    assert_eq!(Ledger::decode(&written).unwrap().encode().unwrap(), written);
    for (command, index) in commands().into_iter().zip(1_000..) {
        ledger.apply(index, command);
    }
    let _ = (ledger.tip(), ledger.leases().count(), ledger.encode());
}

/// Applies an arbitrary command to a populated ledger.
fn command(bytes: &[u8]) {
    let Ok(command) = wire::decode::<Command>(bytes) else {
        return;
    };
    // A node stops at rules that it does not know, before it applies them.
    if crate::store::machine::check_supported(&command).is_err() {
        return;
    }
    let mut ledger = Ledger::decode(&unhex(STATE)).unwrap();
    ledger.apply(1_000, command.clone());
    ledger.apply(1_001, command);
    let written = ledger.encode().unwrap();
    assert_eq!(Ledger::decode(&written).unwrap().encode().unwrap(), written);
}

fn copies() -> Vec<Vec<u8>> {
    let copy = Copy {
        applied: 16,
        state: unhex(STATE),
        group: Group {
            term: 2,
            leader: Some(peer().node),
            voters: vec![peer()],
            learners: vec![],
        },
    };
    vec![wire::encode(&copy).unwrap()]
}

fn copy(body: &[u8]) {
    let sum = Digest::of(body);
    let bytes = [&b"HMIR\x01"[..], sum.as_bytes(), body].concat();
    for bytes in [&bytes[..], body] {
        if let Ok(copy) = Copy::parse(Path::new("copy"), bytes) {
            let _ = copy.ledger();
            let again = Copy::parse(Path::new("copy"), &copy.to_bytes().unwrap());
            assert_eq!(again.unwrap(), copy);
        }
    }
}

fn snapshots() -> Vec<Vec<u8>> {
    let whole = snapshot::bytes(&meta(), &unhex(STATE)).unwrap();
    vec![whole[snapshot::HEADER_BYTES..].to_vec()]
}

fn raft_snapshot(rest: &[u8]) {
    let sum = Digest::of(rest);
    let bytes = [&b"HSNP\x01"[..], sum.as_bytes(), rest].concat();
    for bytes in [&bytes[..], rest] {
        if let Ok((meta, state)) = snapshot::parse(Path::new("snapshot"), bytes) {
            let again = snapshot::bytes(&meta, &state).unwrap();
            let again = snapshot::parse(Path::new("snapshot"), &again).unwrap();
            assert_eq!(again, (meta, state));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::{hold, hold_for};

    fn named(name: &str) -> &'static Parser {
        PARSERS.iter().find(|p| p.name == name).unwrap()
    }

    #[test]
    fn handles_arbitrary_frames() {
        hold(named("raft_frame"));
    }

    #[test]
    fn handles_arbitrary_ledger_states() {
        hold(named("ledger_state"));
    }

    #[test]
    fn handles_arbitrary_commands() {
        hold(named("ledger_command"));
    }

    #[test]
    fn never_applies_rules_that_it_could_not_read_back() {
        let version = crate::ledger::RULES + 45;
        command(&wire::encode(&Command::Rules { version }).unwrap());
    }

    #[test]
    fn handles_arbitrary_ledger_copies() {
        hold(named("ledger_copy"));
    }

    #[test]
    fn handles_arbitrary_snapshots() {
        hold(named("raft_snapshot"));
    }

    #[test]
    fn handles_a_corrupt_raft_log() {
        hold_for(named("raft_log"), 48);
    }

    #[test]
    fn handles_a_corrupt_state_store() {
        hold_for(named("state_store"), 24);
    }
}
