//! What this node answers its peers: Raft's requests, stretches of the chain, forwarded commands.

use crate::bulk_reads::MAX_ENTRIES;
use crate::ledger::{Ledger, may_forward};
use crate::network::{self, AskError, Lane, Reply, Request};
use crate::proposer::write_here;
use crate::shell::{Running, Shell};
use crate::store::{blocking, locked};
use crate::types::{Pack, Peer, SnapshotMeta, Types, Vote};
use crate::{strict_signatures, voter_filter};
use hale_audit::log::Summary;
use hale_model::NodeId;
use hale_model::chain::Entry;
use hale_model::ledger::{Answer, Command, Refusal};
use openraft::SnapshotSegmentId;
use openraft::error::{InstallSnapshotError, SnapshotMismatch};
use openraft::raft::{AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse};
use openraft::storage::Snapshot;
use std::io::Cursor;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The largest snapshot taken from a peer, in bytes.
const MAX_SNAPSHOT_BYTES: usize = 64 << 20;
const ENTRIES_TIMEOUT: Duration = Duration::from_secs(10);

/// A peer's response to a request for audit entries.
enum Stretch {
    Entries(Vec<Entry>),
    Pruned(Summary),
}

/// A snapshot on its way in.
#[derive(Default)]
pub(crate) struct Inbound(Mutex<Option<(String, Vec<u8>)>>);

impl Shell {
    /// Answers a frame from an authenticated peer. Whatever the bytes are, there is an answer.
    pub(crate) async fn serve(&self, from: NodeId, frame: &[u8]) -> Vec<u8> {
        let cluster = self.config.cluster;
        let reply = match network::parse_request(cluster, frame) {
            Ok(request) => self.reply(from, request).await,
            Err(e) => Reply::Unable(e.to_string()),
        };
        network::frame_reply(cluster, &reply).unwrap_or_default()
    }

    async fn reply(&self, from: NodeId, request: Request) -> Reply {
        let running = match self.running() {
            Ok(running) => running,
            Err(e) => return Reply::Unable(e.to_string()),
        };
        if let Err(why) = self.may_say(&running, &from, &request) {
            let node = from.short();
            self.counters.refused.fetch_add(1, Ordering::Relaxed);
            tracing::warn!(%node, why, "rejected a Raft request");
            return Reply::Unable(format!("refused: node {node} {why}"));
        }
        let unable = |e: &dyn std::error::Error| Reply::Unable(e.to_string());
        match request {
            Request::Append(rpc) => match running.raft.append_entries(rpc).await {
                Ok(reply) => {
                    if !matches!(reply, AppendEntriesResponse::HigherVote(_)) {
                        self.role.record_leader_contact();
                        self.asker.idle.leave();
                    }
                    Reply::Append(reply)
                }
                Err(e) => unable(&e),
            },
            Request::Vote(rpc) => running
                .raft
                .vote(rpc)
                .await
                .map_or_else(|e| unable(&e), Reply::Vote),
            Request::Snapshot(rpc) => self.take_snapshot(&running, rpc).await,
            Request::Entries(first, end) => self.serve_entries(from, first, end).await,
            Request::Propose(pack) => self.take_proposal(&running, from, pack).await,
            Request::ReadIndex => match running.raft.get_read_log_id().await {
                Ok((read, _)) => Reply::ReadIndex(read.map(|id| id.index)),
                Err(_) => Reply::NotLeader,
            },
            Request::Follow { after, wait_ms } => self.serve_follow(from, after, wait_ms).await,
            Request::Group => Reply::Group(self.group()),
            Request::PreVote(last) => {
                self.wake();
                Reply::PreVoted(self.would_vote(&running, last))
            }
            Request::Idle(last) => self.serve_idle(&running, &from, last),
            Request::Wake => {
                self.wake();
                Reply::Taken
            }
            Request::TakeOver if !self.is_able() => {
                Reply::Unable("this node cannot become leader now".into())
            }
            Request::TakeOver => {
                self.wake();
                self.role.begin_handover();
                self.role.take_over.send_modify(|n| *n += 1);
                Reply::Taken
            }
            Request::Cosign(request) => self.serve_cosign(&request).await,
            Request::LogKey(key) => self.serve_log_key(&from, &key),
            Request::Refresh if !self.leads() => Reply::NotLeader,
            Request::Refresh => Reply::Notes(
                self.refresh()
                    .await
                    .iter()
                    .map(ToString::to_string)
                    .collect(),
            ),
            Request::Compare(notes) => self.serve_compare(&notes),
        }
    }

    /// What only a leader or a candidate says must come from one who may be one, in its own name.
    fn may_say(
        &self,
        running: &Running,
        from: &NodeId,
        request: &Request,
    ) -> Result<(), &'static str> {
        if let Some(vote) = vote_of(request) {
            if vote.leader_id.node_id != from.raft_id() {
                return Err("sent another node's vote");
            }
            if !voter_filter::is_plausible_term(running.term(), &vote) {
                return Err("claims an implausible term");
            }
        }
        if let Request::Append(rpc) = request
            && !voter_filter::is_in_order(rpc)
        {
            return Err("sent entries out of order");
        }
        let leads =
            vote_of(request).is_some() || matches!(request, Request::TakeOver | Request::Cosign(_));
        if leads && !self.may_lead(running, from) {
            return Err("is not a known voter");
        }
        Ok(())
    }

    /// Writes what a peer forwards, as far as it may say so: in its own name, and not what only the
    /// leader's clock decides.
    async fn take_proposal(&self, running: &Running, from: NodeId, pack: Pack) -> Reply {
        if self.role.stepping_down.load(Ordering::Relaxed) {
            return Reply::NotLeader;
        }
        if let Err(e) = self.has_room() {
            return Reply::Unable(e.to_string());
        }
        if !strict_signatures::agree(&pack).await {
            self.counters.refused.fetch_add(1, Ordering::Relaxed);
            return Reply::Proposed(vec![Answer::Refused(Refusal::BadSignature); pack.0.len()]);
        }
        let has_expired = |c: &Command| {
            matches!(c, Command::As(_))
                && self
                    .ledger
                    .read()
                    .has_expired_proof(c, crate::shell::wall_clock())
        };
        let (allowed, refused) = pack.sorted(|c| may_forward(&from, c) && !has_expired(c));
        if refused.is_empty() {
            return write_here(self, &running.raft, allowed).await;
        }
        let name = from.short();
        let count = refused.len() as u64;
        self.counters.refused.fetch_add(count, Ordering::Relaxed);
        tracing::warn!(
            node = name,
            count,
            "rejected commands that the peer may not forward"
        );
        let written = match allowed.0.is_empty() {
            true => Reply::Proposed(vec![]),
            false => write_here(self, &running.raft, allowed).await,
        };
        match written {
            Reply::Proposed(answers) => Reply::Proposed(Pack::joined(answers, &refused)),
            other => other,
        }
    }

    /// Collects a snapshot's pieces; with the last one the missing stretch of the chain is fetched
    /// from the sender, and only then the snapshot is installed.
    async fn take_snapshot(&self, running: &Running, rpc: InstallSnapshotRequest<Types>) -> Reply {
        let whole = match self.inbound.piece(&rpc) {
            Ok(None) => return Reply::Snapshot(Ok(InstallSnapshotResponse { vote: rpc.vote })),
            Ok(Some(whole)) => whole,
            Err(e) => return Reply::Snapshot(Err(e)),
        };
        if let Err(e) = self
            .fetch_chain(running, &rpc.meta, &rpc.vote, &whole)
            .await
        {
            return Reply::Unable(e);
        }
        let snapshot = Snapshot {
            meta: rpc.meta,
            snapshot: Box::new(Cursor::new(whole)),
        };
        match running.raft.install_full_snapshot(rpc.vote, snapshot).await {
            Ok(reply) => Reply::Snapshot(Ok(reply.into())),
            Err(e) => Reply::Unable(e.to_string()),
        }
    }

    async fn fetch_chain(
        &self,
        running: &Running,
        meta: &SnapshotMeta,
        vote: &Vote,
        state: &[u8],
    ) -> Result<(), String> {
        let tip = Ledger::decode(state).map_err(|e| e.to_string())?.tip();
        let sender = meta
            .last_membership
            .membership()
            .get_node(&vote.leader_id.node_id);
        while self.chain.len() < tip.entries {
            let sender = sender.ok_or("the snapshot's sender is not a member of its group")?;
            let from = self.chain.len();
            let filled = match self.ask_entries(sender, from, tip.entries).await {
                Ok(Stretch::Entries(entries)) if entries.is_empty() => {
                    return Err(format!("the sender does not have audit log entry {from}"));
                }
                Ok(Stretch::Entries(entries)) => running.machine.fill_chain(&entries),
                Ok(Stretch::Pruned(summary)) => blocking(|| running.machine.fill_pruned(&summary)),
                Err(e) => return Err(e.to_string()),
            };
            filled.map_err(|e| e.to_string())?;
        }
        Ok(())
    }

    async fn ask_entries(&self, of: &Peer, from: u64, to: u64) -> Result<Stretch, AskError> {
        let request = Request::Entries(from, to.min(from + MAX_ENTRIES));
        let reply = self
            .asker
            .ask(of, Lane::Bulk, &request, ENTRIES_TIMEOUT)
            .await?;
        let stretch = match reply {
            Reply::Entries(entries) => entries
                .iter()
                .map(|e| Entry::from_bytes(e).ok())
                .collect::<Option<_>>()
                .map(Stretch::Entries),
            Reply::Pruned(summary) => Summary::from_bytes(&summary).ok().map(Stretch::Pruned),
            _ => None,
        };
        stretch.ok_or(AskError::Unexpected)
    }
}

impl Inbound {
    /// The whole snapshot, once its last piece is there.
    fn piece(
        &self,
        rpc: &InstallSnapshotRequest<Types>,
    ) -> Result<Option<Vec<u8>>, InstallSnapshotError> {
        let mut inbound = locked(&self.0);
        if rpc.offset == 0 {
            *inbound = Some((rpc.meta.snapshot_id.clone(), vec![]));
        }
        let id = &rpc.meta.snapshot_id;
        let fits = |(known, data): &&mut (String, Vec<u8>)| {
            known == id
                && data.len() as u64 == rpc.offset
                && data.len() + rpc.data.len() <= MAX_SNAPSHOT_BYTES
        };
        let Some((_, data)) = inbound.as_mut().filter(fits) else {
            let segment = |offset| SnapshotSegmentId {
                id: id.clone(),
                offset,
            };
            let (expect, got) = (segment(0), segment(rpc.offset));
            return Err(SnapshotMismatch { expect, got }.into());
        };
        data.extend_from_slice(&rpc.data);
        Ok(if rpc.done {
            inbound.take().map(|(_, data)| data)
        } else {
            None
        })
    }
}

/// In whose name a request speaks.
fn vote_of(request: &Request) -> Option<Vote> {
    match request {
        Request::Append(rpc) => Some(rpc.vote),
        Request::Vote(rpc) => Some(rpc.vote),
        Request::Snapshot(rpc) => Some(rpc.vote),
        Request::Entries(..)
        | Request::Propose(_)
        | Request::ReadIndex
        | Request::Follow { .. }
        | Request::Group
        | Request::PreVote(_)
        | Request::Cosign(_)
        | Request::LogKey(_)
        | Request::Refresh
        | Request::Compare(_)
        | Request::Idle(_)
        | Request::Wake
        | Request::TakeOver => None,
    }
}
