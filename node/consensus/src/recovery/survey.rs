//! Inspects a stopped node's files for its membership, progress and unconfirmed entries.

use super::RecoveryError;
use crate::chain_store::ChainStore;
use crate::ledger::{Ledger, Tip};
use crate::mirror::Copy;
use crate::store::log::{LogBounds, LogStore};
use crate::store::state::{Progress, StateStore};
use crate::store::{self, StoreError, machine};
use crate::types::{LogEntry, LogId, Membership, Peer};
use hale_model::chain::Entry;
use hale_model::{HostName, NodeId};
use openraft::{EntryPayload, StoredMembership};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::File;
use std::io;
use std::path::Path;

/// The position of a log entry. The log with the higher last position is more up to date (Raft
/// §5.4.1).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// The term of the leader that wrote it.
    pub term: u64,
    /// The log index.
    pub index: u64,
}

impl From<LogId> for Place {
    fn from(id: LogId) -> Self {
        Self {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {}, index {}", self.term, self.index)
    }
}

/// A summary of a stopped node's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survey {
    /// The node's ID.
    pub node: NodeId,
    /// The voters, according to this node's log.
    pub voters: Vec<Peer>,
    /// The learners, according to this node's log.
    pub learners: Vec<Peer>,
    /// The roster after applying the whole log.
    pub roster: Vec<(NodeId, HostName)>,
    /// The last log entry, by which surviving nodes are compared.
    pub last: Place,
    /// The last entry applied to the stored state.
    pub applied: Option<Place>,
    /// The last index known to be committed.
    pub committed: u64,
    /// The number of later entries, each of which may have been acknowledged.
    pub unconfirmed: u64,
    /// The highest term that this node has seen.
    pub highest_term: u64,
    /// The head of the stored audit log.
    pub chain: Tip,
    /// The head of the audit log after applying the whole Raft log.
    pub leads_to: Tip,
    /// Whether this node's local token is confined to its host.
    pub is_confined: bool,
}

impl Survey {
    /// Returns whether a recovery would achieve nothing. A sole voter has its quorum, so it needs
    /// one only to exempt its local token after the last admin's token was lost.
    pub fn is_needless(&self) -> bool {
        self.voters.len() == 1 && self.voters[0].node == self.node && !self.is_confined
    }
}

/// Inspects a stopped node's files. The only change is that torn writes are removed from the ends
/// of the logs, as at startup.
///
/// # Errors
/// Fails if the files are in use or damaged, or the node is outside the Raft group.
pub fn survey(
    dir: &Path,
    node: NodeId,
    cluster: u64,
    chain: &dyn ChainStore,
) -> Result<Survey, RecoveryError> {
    let opened = Opened::open(dir, node, cluster, chain)?;
    opened.close();
    Ok(opened.survey)
}

/// The open, locked files of a stopped node.
pub(super) struct Opened {
    pub(super) survey: Survey,
    pub(super) log: LogStore,
    _lock: File,
}

impl Opened {
    pub(super) fn open(
        dir: &Path,
        node: NodeId,
        cluster: u64,
        chain: &dyn ChainStore,
    ) -> Result<Self, RecoveryError> {
        let outside = || RecoveryError::Outside(dir.to_owned());
        // Opening would create the missing files.
        if !dir.join("FORMAT").exists() || !dir.join("log").exists() {
            return Err(outside());
        }
        let lock = store::claim(dir, node, cluster)?;
        let (state, progress, ledger) = StateStore::open(&dir.join("state"))?;
        drop(state);
        let log = LogStore::open(&dir.join("log"), node.raft_id())?;
        let survey =
            inspect(dir, node, &log, progress, ledger, chain).inspect_err(|_| log.close())?;
        Ok(Self {
            survey,
            log,
            _lock: lock,
        })
    }

    pub(super) fn close(&self) {
        self.log.close();
    }
}

fn inspect(
    dir: &Path,
    node: NodeId,
    log: &LogStore,
    progress: Progress,
    ledger: Ledger,
    chain: &dyn ChainStore,
) -> Result<Survey, RecoveryError> {
    let path = dir.join("log");
    let unreadable = |e: io::Error| StoreError::damaged(&path, e);
    let ends = log.ends().map_err(unreadable)?;
    let Some(last) = ends.last.max(progress.last) else {
        return Err(RecoveryError::Outside(dir.to_owned()));
    };
    if ends.last < progress.last {
        let what = "the log ends before the last applied entry";
        return Err(StoreError::damaged(&path, what).into());
    }
    machine::check_chain(dir, &ledger, chain)?;
    let applied = progress.last;
    let mut replay = Replay {
        membership: progress.membership,
        ledger,
        chain,
        last_logged: 0,
    };
    let mut next = applied.map_or(0, |id| id.index + 1);
    loop {
        let entries = log.read_from(next).map_err(unreadable)?;
        let Some(end) = entries.last() else { break };
        next = end.log_id.index + 1;
        for entry in entries {
            replay.apply(entry).map_err(unreadable)?;
        }
    }
    let stored_entries = chain.len();
    if stored_entries > replay.ledger.tip().entries {
        let what = format!(
            "the audit log has {stored_entries} entries, but the Raft log yields {}",
            replay.ledger.tip().entries
        );
        return Err(StoreError::ChainMismatch { path, what }.into());
    }
    let group = replay.membership.membership();
    let copy = Copy::read(dir)?;
    let peers = |voting: bool| {
        let is_voter = |id: &u64| group.voter_ids().any(|v| v == *id);
        let members = group.nodes().filter(move |(id, _)| is_voter(id) == voting);
        members.map(|(_, peer)| peer.clone()).collect::<Vec<_>>()
    };
    if group.get_node(&node.raft_id()).is_none() {
        return Err(match group.voter_ids().next() {
            None => RecoveryError::Outside(dir.to_owned()),
            Some(_) => RecoveryError::LeftGroup(names(&peers(true))),
        });
    }
    if let Some(copy) = copy.as_ref().filter(|c| c.applied > last.index) {
        return Err(RecoveryError::LeftGroup(names(&copy.group.voters)));
    }
    let known = [
        applied.map_or(0, |id| id.index),
        ends.committed.map_or(0, |id| id.index),
        replay.last_logged,
    ];
    let committed = known.into_iter().max().unwrap_or(0);
    let caller = replay.ledger.local_caller(&node);
    Ok(Survey {
        node,
        is_confined: caller.is_some_and(|caller| !caller.scope.is_everything()),
        voters: peers(true),
        learners: peers(false),
        roster: roster(&replay.ledger),
        last: last.into(),
        applied: applied.map(Place::from),
        committed,
        unconfirmed: last.index.saturating_sub(committed),
        highest_term: highest_term(&ends, last, copy.as_ref()),
        chain: Tip {
            entries: stored_entries,
            hash: chain.tip(),
        },
        leads_to: replay.ledger.tip(),
    })
}

fn roster(ledger: &Ledger) -> Vec<(NodeId, HostName)> {
    ledger.roster().map(|(n, h)| (*n, h.clone())).collect()
}

fn names(peers: &[Peer]) -> String {
    let names: Vec<_> = peers
        .iter()
        .map(|p| format!("{} at {}", p.node.short(), p.addr))
        .collect();
    names.join(", ")
}

fn highest_term(ends: &LogBounds, last: LogId, copy: Option<&Copy>) -> u64 {
    let voted = ends.vote.map_or(0, |v| v.leader_id.term);
    let reported = copy.map_or(0, |c| c.group.term);
    voted.max(reported).max(last.leader_id.term)
}

/// Applies the log's tail to a temporary state.
struct Replay<'a> {
    membership: Membership,
    ledger: Ledger,
    chain: &'a dyn ChainStore,
    /// The last log index with entries in the audit log, which proves that it was committed.
    last_logged: u64,
}

impl Replay<'_> {
    fn apply(&mut self, entry: LogEntry) -> io::Result<()> {
        let index = entry.log_id.index;
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(m) => {
                self.membership = StoredMembership::new(Some(entry.log_id), m);
            }
            EntryPayload::Normal(batch) => {
                for command in batch.0 {
                    machine::check_supported(&command)?;
                    let applied = self.ledger.apply(index, command);
                    for entry in &applied.entries {
                        if self.is_logged(entry)? {
                            self.last_logged = index;
                        }
                    }
                }
            }
        }
        Ok(())
    }

    fn is_logged(&self, entry: &Entry) -> io::Result<bool> {
        if entry.index >= self.chain.len() {
            return Ok(false);
        }
        match self.chain.holds(std::slice::from_ref(entry))? {
            true => Ok(true),
            false => Err(io::Error::other(format!(
                "audit log entry {} does not match the Raft log",
                entry.index
            ))),
        }
    }
}
