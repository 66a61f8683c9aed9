//! Disaster recovery: inspects a stopped node's files, makes that node the only voter after a loss
//! of quorum, or creates a node from a backup. These operations run offline. On its next start, the
//! node applies its Raft log and records the recovery in the audit log.
//!
//! Nothing is deleted. Recovery appends a single-node membership, in a term so high that no former
//! leader can supersede it. This commits the whole log, including entries not known to be
//! committed, because they may have been acknowledged.

mod files;
mod survey;

pub use survey::{Place, Survey, survey};

use crate::ConsensusError;
use crate::chain_store::ChainStore;
use crate::context::Context;
use crate::mirror::Copy;
use crate::store::{self, StoreError, log::LogStore, machine, write_file};
use crate::types::{LogEntry, LogId, Peer, Vote};
use hale_audit::recovery::{Cause, Recovery};
use hale_model::ledger::{Answer, Command, Refusal};
use hale_model::{Digest, HostName, Keypair, NodeId, Timestamp};
use openraft::{CommittedLeaderId, EntryPayload, Membership as RaftMembership};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use survey::Opened;

/// The term increase of a recovery, which exceeds any realistic number of elections.
pub(crate) const RECOVERY_GAP: u64 = 1 << 20;
/// The file that marks a recovery until it is in the audit log.
const MARKER: &str = "recovered.json";

/// Returns whether two terms are so far apart that a recovery must lie between them.
pub(crate) const fn spans_recovery(older: u64, newer: u64) -> bool {
    newer.saturating_sub(older) >= RECOVERY_GAP / 2
}

/// The reason why a ledger cannot be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The stored state is unusable.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node has no Raft log.
    #[error(
        "{0} has no Raft log: this node is outside the Raft group. Run `hale recover` on a \
         former voter or learner (as listed by `hale voters`), or `hale restore` with a backup"
    )]
    Outside(PathBuf),
    /// The node left the Raft group, so its log is stale.
    #[error(
        "this node's log shows that it left the Raft group; run `hale recover` on one of these \
         members: {0}"
    )]
    LeftGroup(String),
    /// The node was removed from the roster.
    #[error("this node was removed from the cluster and cannot recover it")]
    Removed,
    /// The node is already the only voter.
    #[error(
        "this node is the only voter, so no recovery is needed; start it with `hale node` and \
         other voters are added automatically"
    )]
    Alone,
    /// The directory already contains a ledger.
    #[error("{0} already contains a ledger; restore into an empty directory")]
    Occupied(PathBuf),
    /// The backup's state does not admit this node.
    #[error("this node cannot resume from the backup's state")]
    Refused(#[source] Refusal),
}

/// The result of a recovery, and the contents of its marker file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovered {
    /// The record that will be written to the audit log.
    pub told: Recovery,
    /// The entry that makes this node the only voter.
    pub at: Place,
}

/// Makes a stopped node the only member of its group. It becomes leader on its next start.
///
/// # Errors
/// Fails if the files are in use, are damaged, or do not belong to a member of a larger group. Only
/// a disk failure can leave changes behind, and a retry is safe.
pub fn recover(
    dir: &Path,
    key: &Keypair,
    cluster: u64,
    chain: &dyn ChainStore,
    at: Timestamp,
) -> Result<Recovered, RecoveryError> {
    let opened = Opened::open(dir, key.node_id(), cluster, chain)?;
    let result = recover_opened(dir, key, cluster, &opened, at);
    opened.close();
    result
}

fn recover_opened(
    dir: &Path,
    key: &Keypair,
    cluster: u64,
    opened: &Opened,
    at: Timestamp,
) -> Result<Recovered, RecoveryError> {
    let survey = &opened.survey;
    if survey.is_needless() {
        return Err(RecoveryError::Alone);
    }
    let me = key.node_id();
    let host = survey.roster.iter().find(|(node, _)| *node == me);
    let (_, host) = host.ok_or(RecoveryError::Removed)?;
    let others = survey.voters.iter().chain(&survey.learners);
    let addr = others
        .clone()
        .find(|p| p.node == me)
        .map(|p| p.addr.clone());
    let record = Recovery {
        node: me,
        host: host.clone(),
        cluster: format!("{cluster:016x}"),
        cause: Cause::QuorumLost,
        lost: others.map(|p| p.node).filter(|n| *n != me).collect(),
        term: survey.last.term,
        index: survey.last.index,
        unconfirmed: survey.unconfirmed,
        backup: None,
        at,
    };
    let peer = Peer {
        node: me,
        addr: addr.unwrap_or_default(),
    };
    let position = Place {
        term: survey.highest_term.saturating_add(RECOVERY_GAP),
        index: survey.last.index.saturating_add(1),
    };
    Ok(make_sole_voter(dir, &opened.log, &peer, position, record)?)
}

/// Writes the marker and then the membership entry. The marker is ignored without that entry.
fn make_sole_voter(
    dir: &Path,
    log: &LogStore,
    me: &Peer,
    at: Place,
    record: Recovery,
) -> Result<Recovered, StoreError> {
    let path = dir.join(MARKER);
    let recovered = Recovered { told: record, at };
    let marker = serde_json::to_vec_pretty(&recovered);
    let marker = marker.map_err(|e| StoreError::damaged(&path, e))?;
    write_file(&path, &marker).map_err(StoreError::io(&path))?;
    let raft = me.node.raft_id();
    let entry = LogEntry {
        log_id: log_id(at, raft),
        payload: EntryPayload::Membership(sole_voter(me)),
    };
    // The vote is uncommitted, so the node holds an uncontested election when it starts.
    let vote = Vote::new(at.term, raft);
    log.continue_with(vote, &entry)
        .map_err(StoreError::io(&dir.join("log")))?;
    Ok(recovered)
}

fn log_id(at: Place, raft: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(at.term, raft), at.index)
}

fn sole_voter(me: &Peer) -> RaftMembership<u64, Peer> {
    let raft = me.node.raft_id();
    let nodes = BTreeMap::from([(raft, me.clone())]);
    RaftMembership::new(vec![BTreeSet::from([raft])], nodes)
}

/// The parameters for restoring a node from a backup.
#[derive(Debug)]
pub struct Restoring<'a> {
    /// The ledger directory, which must not contain a ledger.
    pub dir: &'a Path,
    /// The node's key, either new or from the roster.
    pub key: &'a Keypair,
    /// The node's host name.
    pub host: HostName,
    /// The advertised address, as `host:port`.
    pub addr: String,
    /// The ID of the original cluster.
    pub cluster: u64,
    /// The ledger's state.
    pub copy: &'a Copy,
    /// The backup's digest.
    pub backup: Digest,
    /// The time of the restore.
    pub at: Timestamp,
}

/// Creates a single-voter node from a backup whose audit log is already in place.
///
/// With a new key, the node replaces the whole roster. With a member's key, it replaces only the
/// Raft group. Other nodes follow it automatically if they knew it as a Raft member; otherwise they
/// must rejoin, because any member could make the same claim.
///
/// # Errors
/// Fails if a ledger exists, the state does not match the audit log, or a write fails.
pub fn restore(
    restoring: Restoring<'_>,
    chain: &dyn ChainStore,
) -> Result<Recovered, RecoveryError> {
    let Restoring { dir, key, copy, .. } = restoring;
    let me = key.node_id();
    if dir.join("FORMAT").exists() || dir.join("log").exists() {
        return Err(RecoveryError::Occupied(dir.to_owned()));
    }
    let _lock = store::claim(dir, me, restoring.cluster)?;
    let damaged = |e| StoreError::damaged(dir, e);
    let ledger = copy.ledger().map_err(damaged)?;
    machine::check_chain(dir, &ledger, chain)?;
    let group = copy.group.members().map(|p| p.node);
    let lost: BTreeSet<NodeId> = match ledger.is_enrolled(&me) {
        true => group.filter(|n| *n != me).collect(),
        false => ledger.roster().map(|(n, _)| *n).collect(),
    };
    // Fencing tokens are log indexes, and must exceed any granted after the backup.
    let position = Place {
        term: copy.group.term.saturating_add(RECOVERY_GAP),
        index: copy.applied.saturating_add(RECOVERY_GAP),
    };
    let record = Recovery {
        node: me,
        host: restoring.host.clone(),
        cluster: format!("{:016x}", restoring.cluster),
        cause: Cause::Restored,
        lost,
        term: copy.group.term,
        index: copy.applied,
        unconfirmed: 0,
        backup: Some(restoring.backup),
        at: restoring.at,
    };
    let ledger = ledger.restored(me, restoring.host);
    let peer = Peer {
        node: me,
        addr: restoring.addr,
    };
    let before = log_id(position, me.raft_id());
    files::write_state(dir, ledger.map_err(RecoveryError::Refused)?, before, &peer)?;
    let at = Place {
        index: position.index.saturating_add(1),
        ..position
    };
    let log = LogStore::open(&dir.join("log"), me.raft_id())?;
    let result = make_sole_voter(dir, &log, &peer, at, record);
    log.close();
    Ok(result?)
}

/// Writes a pending recovery to the audit log.
pub(crate) async fn log_pending(ctx: &Context) -> Result<(), ConsensusError> {
    let dir = &ctx.config.dir;
    let Some(marker) = files::marker(dir)? else {
        return Ok(());
    };
    let failed = |e: &dyn std::fmt::Display| ConsensusError::Recovery(e.to_string());
    let running = ctx.running().map_err(|e| failed(&e))?;
    if !files::contains_entry(&running.log, marker.at).map_err(|e| failed(&e))? {
        tracing::warn!("a previous recovery did not finish; run `hale recover` again");
        return Ok(files::remove_marker(dir)?);
    }
    let record = marker.told;
    let entry = record.sign(&ctx.config.key);
    let command = Command::Recovered {
        by: record.node,
        lost: record.lost.into_iter().collect(),
        entry,
    };
    match ctx.propose(command).await {
        Ok(Answer::Refused(refusal)) => return Err(failed(&refusal)),
        Ok(_) => tracing::warn!(cause = ?record.cause, "ledger recovered from this node's copy"),
        Err(e) => return Err(failed(&e)),
    }
    Ok(files::remove_marker(dir)?)
}
