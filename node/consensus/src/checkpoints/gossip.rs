//! Exchanges checkpoints with random members, to detect a leader that shows different logs to
//! different nodes. Only voters hold the log key, so its signature on a tree that contradicts the
//! local log or another checkpoint is evidence against a voter.

use crate::clock::jitter;
use crate::context::Context;
use crate::mirror::per_member;
use crate::network::{Reply, Request};
use crate::store::{blocking, write_file};
use crate::types::Peer;
use hale_audit::note::Note;
use hale_model::sync::lock;
use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The interval between exchanges while there is a new checkpoint or evidence to spread.
const GOSSIP_INTERVAL: Duration = Duration::from_secs(3);
/// The interval otherwise.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);
/// In a large cluster, a node outside the Raft group spreads new checkpoints less often, by this much
/// per member. The cluster as a whole still compares several a second.
const INTERVAL_PER_MEMBER: Duration = Duration::from_millis(200);
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node passes evidence on. A limit lets operators clear it.
const EVIDENCE_TTL: Duration = Duration::from_secs(300);
/// The maximum number of checkpoints, and of conflicts, that a node remembers.
const MAX_REMEMBERED: usize = 64;
/// A message has the sender's latest checkpoint and up to 2 that conflict.
const MAX_NOTES: usize = 3;
/// About this many nodes outside the Raft group dial a random member of it in each round.
const DIALS_PER_ROUND: usize = 8;
const CONFLICT_FILE: &str = "checkpoint-conflict.txt";

/// Evidence that the audit log has forked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The disagreement, in one line.
    pub what: String,
    /// The file with the checkpoints.
    pub file: PathBuf,
}

/// The checkpoints and conflicts learned from gossip.
#[derive(Default)]
pub(super) struct Seen {
    /// The latest checkpoints of the active origin, by size.
    notes: BTreeMap<u64, Note>,
    /// The checkpoints of the last conflict, and when it was found.
    evidence: Option<(Instant, Vec<Note>)>,
    /// The checkpoints that have already raised a conflict.
    raised: VecDeque<Note>,
    /// A conflict whose file could not be written.
    unstored: Option<Conflict>,
}

/// Runs until the node stops.
pub(super) async fn run(ctx: Arc<Context>) {
    let mut last: Option<(Instant, Vec<String>)> = None;
    while !ctx.is_stopping() {
        tokio::time::sleep(GOSSIP_INTERVAL.mul_f64(0.75 + jitter() / 2.0)).await;
        let (applied, notes) = (ctx.applied(), ctx.notes_to_share());
        let pause = match ctx.is_raft_member() {
            true => Duration::ZERO,
            false => per_member(INTERVAL_PER_MEMBER, ctx.view().roster().count()),
        };
        let is_early = |(at, sent): &(Instant, Vec<String>)| {
            (*sent == notes || at.elapsed() < pause)
                && notes.len() == 1
                && at.elapsed() < IDLE_INTERVAL
        };
        if notes.is_empty() || last.as_ref().is_some_and(is_early) {
            let waited = last.as_ref().map_or(Duration::ZERO, |(at, _)| at.elapsed());
            tokio::select! {
                () = ctx.wait_for_applied(applied + 1) => {}
                () = ctx.checkpoints.conflict_found.notified() => {}
                () = tokio::time::sleep(IDLE_INTERVAL.saturating_sub(waited)) => {}
            }
            continue;
        }
        let Some(alive) = ctx.client.transport.alive() else {
            return;
        };
        let (me, group) = (ctx.me.node, ctx.group());
        let others: Vec<Peer> = alive
            .into_iter()
            .map(|a| a.peer)
            .filter(|p| p.node != me)
            .collect();
        // Only a node with the audit log can compare checkpoints of different sizes.
        let holders: Vec<&Peer> = others
            .iter()
            .filter(|p| group.members().any(|m| m.node == p.node))
            .collect();
        // Open connections lead to the gossip neighbors and to the member that this node follows.
        // That one may be the dishonest one, so a few nodes also try another.
        let is_connected = |peer: &&Peer| ctx.client.transport.round_trip(&peer.node).is_some();
        let may_dial = ctx.is_raft_member() || random(others.len()) < DIALS_PER_ROUND;
        let other = choose(others.iter().collect(), |p| {
            others.len() <= DIALS_PER_ROUND || is_connected(p)
        });
        let holder = choose(holders, |p| may_dial || is_connected(p));
        let mut peers: Vec<&Peer> = other.into_iter().chain(holder).collect();
        peers.dedup();
        for peer in peers {
            let request = Request::Compare(notes.clone());
            if let Ok(Reply::Notes(theirs)) = ctx.client.ask(peer, &request, EXCHANGE_TIMEOUT).await
            {
                ctx.compare(&theirs);
            }
        }
        last = Some((Instant::now(), notes));
    }
}

fn random(count: usize) -> usize {
    (jitter() * count as f64) as usize
}

/// Returns a random one of the preferred peers, or of all if none is preferred.
fn choose(peers: Vec<&Peer>, is_preferred: impl Fn(&&Peer) -> bool) -> Option<&Peer> {
    let (preferred, rest): (Vec<&Peer>, Vec<&Peer>) = peers.into_iter().partition(is_preferred);
    let peers = if preferred.is_empty() {
        rest
    } else {
        preferred
    };
    peers.get(random(peers.len())).copied()
}

impl Context {
    fn notes_to_share(&self) -> Vec<String> {
        let latest = self.view().checkpoint();
        let seen = lock(&self.checkpoints.seen);
        let evidence = seen
            .evidence
            .iter()
            .filter(|(at, _)| at.elapsed() < EVIDENCE_TTL);
        let notes = latest.iter().chain(evidence.flat_map(|(_, notes)| notes));
        notes.map(Note::to_string).collect()
    }

    pub(crate) fn serve_compare(&self, theirs: &[String]) -> Reply {
        self.compare(theirs);
        Reply::Notes(self.notes_to_share())
    }

    /// Compares this node's latest checkpoint and a peer's with all that it knows.
    fn compare(&self, theirs: &[String]) {
        let (log_key, own) = {
            let ledger = self.view();
            let active = ledger.cosigners().active.as_ref();
            (active.map(|a| a.set.log_verifier()), ledger.checkpoint())
        };
        let Some(log_key) = log_key else { return };
        let theirs = theirs
            .iter()
            .take(MAX_NOTES)
            .filter_map(|text| text.parse::<Note>().ok());
        for note in own
            .into_iter()
            .chain(theirs)
            .filter(|note| note.origin == log_key.name)
        {
            let size = note.tree.size;
            let known = lock(&self.checkpoints.seen)
                .notes
                .get(&size)
                .filter(|k| k.origin == note.origin)
                .cloned();
            if known.as_ref().is_some_and(|k| k.tree == note.tree)
                || !matches!(log_key.signed(&note), Ok(Some(_)))
            {
                continue;
            }
            if let Some(known) = known {
                self.raise_conflict(
                    &format!("2 checkpoints of {size} entries have different roots"),
                    &[note, known],
                );
                continue;
            }
            // The log of a former member may have entries that a restore has lost since.
            let is_member = self.is_raft_member();
            if is_member
                && size <= self.chain.len()
                && blocking(|| self.chain.root_at(size)).is_ok_and(|root| root != note.tree.root)
            {
                self.raise_conflict(
                    &format!("a checkpoint of {size} entries differs from this node's audit log"),
                    &[note],
                );
            } else if size <= self.chain.len() || !is_member {
                // A member that is behind compares this checkpoint when it sees it again.
                let mut seen = lock(&self.checkpoints.seen);
                seen.notes.insert(size, note);
                while seen.notes.len() > MAX_REMEMBERED {
                    seen.notes.pop_first();
                }
            }
        }
    }

    /// Stores evidence and starts to spread it. The first checkpoint is the newly seen one.
    pub(super) fn raise_conflict(&self, what: &str, notes: &[Note]) {
        let mut seen = lock(&self.checkpoints.seen);
        let Some(note) = notes
            .first()
            .filter(|n| !seen.raised.iter().any(|r| r.tree == n.tree))
        else {
            return;
        };
        seen.raised.truncate(MAX_REMEMBERED - 1);
        seen.raised.push_front(note.clone());
        seen.evidence = Some((Instant::now(), notes.to_vec()));
        drop(seen);
        self.checkpoints.conflict_found.notify_one();
        // The first evidence stays until an operator has dealt with it.
        if self.conflict().is_some() {
            return;
        }
        let file = self.config.dir.join(CONFLICT_FILE);
        tracing::error!(evidence = %file.display(), "audit log checkpoints disagree: {what}");
        let text = notes
            .iter()
            .fold(format!("{what}\n"), |text, note| format!("{text}\n{note}"));
        if let Err(error) = blocking(|| write_file(&file, text.as_bytes())) {
            tracing::error!(%error, "failed to store the evidence:\n{text}");
            let what = what.to_owned();
            lock(&self.checkpoints.seen).unstored = Some(Conflict { what, file });
        }
    }

    pub(super) fn conflict(&self) -> Option<Conflict> {
        let file = self.config.dir.join(CONFLICT_FILE);
        let stored = std::fs::read_to_string(&file).ok().map(|text| Conflict {
            what: text.lines().next().unwrap_or_default().to_owned(),
            file,
        });
        stored.or_else(|| lock(&self.checkpoints.seen).unstored.clone())
    }
}
