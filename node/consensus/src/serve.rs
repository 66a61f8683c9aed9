//! Handles requests from peers: Raft RPCs, audit log reads and forwarded commands.

use crate::bulk_reads::MAX_ENTRIES;
use crate::context::{Context, Running};
use crate::ledger::{Ledger, may_forward};
use crate::network::{self, Reply, Request, RpcFailure, TransportError};
use crate::proposer::write_forwarded;
use crate::store::blocking;
use crate::types::{Batch, Peer, SnapshotMeta, Types, Vote};
use crate::{strict_signatures, voter_filter};
use hale_audit::log::Summary;
use hale_model::NodeId;
use hale_model::chain::Entry;
use hale_model::ledger::{Answer, Command, Refusal};
use hale_model::sync::lock;
use openraft::SnapshotSegmentId;
use openraft::error::{InstallSnapshotError, SnapshotMismatch};
use openraft::raft::{AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse};
use openraft::storage::Snapshot;
use std::io::Cursor;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The largest snapshot accepted from a peer, in bytes.
const MAX_SNAPSHOT_BYTES: usize = 64 << 20;
const ENTRIES_TIMEOUT: Duration = Duration::from_secs(10);
/// After a timeout, fewer entries are requested at a time, down to this number.
const MIN_ENTRIES: u64 = 8;

/// A peer's response to a request for audit entries.
enum AuditRange {
    Entries(Vec<Entry>),
    Pruned(Summary),
}

/// A partially received snapshot.
#[derive(Default)]
pub(crate) struct Inbound {
    chunks: Mutex<Option<(String, Vec<u8>)>>,
    /// Held while its audit log entries are fetched, which can outlast the sender's timeout.
    fetching: tokio::sync::Mutex<()>,
}

impl Context {
    /// Handles a frame from an authenticated peer. Malformed input also gets a response.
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
        if let Err(why) = self.authorize(&running, &from, &request) {
            let node = from.short();
            self.counters.refused.fetch_add(1, Ordering::Relaxed);
            tracing::warn!(%node, why, "rejected a Raft request");
            return Reply::Unable(format!("refused: node {node} {why}"));
        }
        let failed = |e: &dyn std::error::Error| Reply::Unable(e.to_string());
        match request {
            Request::Append(rpc) => match running.raft.append_entries(rpc).await {
                Ok(reply) => {
                    if !matches!(reply, AppendEntriesResponse::HigherVote(_)) {
                        self.role.record_leader_contact();
                        self.client.idle.leave();
                    }
                    Reply::Append(reply)
                }
                Err(e) => failed(&e),
            },
            Request::Vote(rpc) => running
                .raft
                .vote(rpc)
                .await
                .map_or_else(|e| failed(&e), Reply::Vote),
            Request::Snapshot(rpc) => self.receive_snapshot(&running, rpc).await,
            Request::Entries(first, end) => self.serve_entries(from, first, end).await,
            Request::Propose(batch) => self.serve_proposal(&running, from, batch).await,
            Request::ReadIndex => match running.raft.get_read_log_id().await {
                Ok((read, _)) => Reply::ReadIndex(read.map(|id| id.index)),
                Err(_) => Reply::NotLeader,
            },
            Request::Follow { after, wait_ms } => {
                self.serve_follow(from, after, wait_ms, false).await
            }
            Request::FollowRows { after, wait_ms } => {
                self.serve_follow(from, after, wait_ms, true).await
            }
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
            Request::TakeOver if !self.may_campaign() => {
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

    /// Checks that a leader's or candidate's message comes from a voter and carries its own vote.
    fn authorize(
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

    /// Writes the forwarded commands that the peer is authorized to send, and refuses the others.
    async fn serve_proposal(&self, running: &Running, from: NodeId, batch: Batch) -> Reply {
        if self.role.stepping_down.load(Ordering::Relaxed) {
            return Reply::NotLeader;
        }
        if let Err(e) = self.check_free_space() {
            return Reply::Unable(e.to_string());
        }
        if !strict_signatures::agree(&batch).await {
            self.counters.refused.fetch_add(1, Ordering::Relaxed);
            return Reply::Proposed(vec![Answer::Refused(Refusal::BadSignature); batch.0.len()]);
        }
        let has_expired = |c: &Command| {
            matches!(c, Command::As(_))
                && self
                    .ledger
                    .read()
                    .has_expired_proof(c, crate::context::wall_clock())
        };
        let is_withdrawal = |c: &Command| {
            matches!(c, Command::ExpireWait { .. }) && self.ledger.read().is_withdrawal_by(&from, c)
        };
        let (allowed, refused) =
            batch.partition(|c| may_forward(&from, c) && !has_expired(c) || is_withdrawal(c));
        if refused.is_empty() {
            return write_forwarded(self, &running.raft, allowed).await;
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
            false => write_forwarded(self, &running.raft, allowed).await,
        };
        match written {
            Reply::Proposed(answers) => Reply::Proposed(Batch::merge_refusals(answers, &refused)),
            other => other,
        }
    }

    /// Collects a snapshot's chunks. After the last one, fetches the missing audit log entries from
    /// the sender before installing the snapshot.
    async fn receive_snapshot(
        &self,
        running: &Running,
        rpc: InstallSnapshotRequest<Types>,
    ) -> Reply {
        let data = match self.inbound.add_chunk(&rpc) {
            Ok(None) => return Reply::Snapshot(Ok(InstallSnapshotResponse { vote: rpc.vote })),
            Ok(Some(data)) => data,
            Err(e) => return Reply::Snapshot(Err(e)),
        };
        if let Err(e) = self.fetch_chain(running, &rpc.meta, &rpc.vote, &data).await {
            return Reply::Unable(e);
        }
        let snapshot = Snapshot {
            meta: rpc.meta,
            snapshot: Box::new(Cursor::new(data)),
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
        let fetching = self.inbound.fetching.try_lock();
        let _fetching = fetching.map_err(|_| "still fetching the audit log")?;
        let mut count = MAX_ENTRIES;
        while self.chain.len() < tip.entries {
            let sender = sender.ok_or("the snapshot's sender is not a member of its group")?;
            let from = self.chain.len();
            let end = tip.entries.min(from + count);
            let filled = match self.fetch_entries(sender, from, end).await {
                Ok(AuditRange::Entries(entries)) if entries.is_empty() => {
                    return Err(format!("the sender does not have audit log entry {from}"));
                }
                Ok(AuditRange::Entries(entries)) => running.machine.fill_chain(&entries),
                Ok(AuditRange::Pruned(summary)) => {
                    blocking(|| running.machine.fill_pruned(&summary))
                }
                // The link may be too slow for this many entries.
                Err(RpcFailure::Transport(TransportError::TimedOut)) if count > MIN_ENTRIES => {
                    count /= 4;
                    continue;
                }
                Err(e) => return Err(e.to_string()),
            };
            filled.map_err(|e| e.to_string())?;
        }
        Ok(())
    }

    async fn fetch_entries(
        &self,
        peer: &Peer,
        from: u64,
        to: u64,
    ) -> Result<AuditRange, RpcFailure> {
        let request = Request::Entries(from, to);
        let reply = self.client.ask(peer, &request, ENTRIES_TIMEOUT).await?;
        let range = match reply {
            Reply::Entries(entries) => entries
                .iter()
                .map(|e| Entry::from_bytes(e).ok())
                .collect::<Option<_>>()
                .map(AuditRange::Entries),
            Reply::Pruned(summary) => Summary::from_bytes(&summary).ok().map(AuditRange::Pruned),
            _ => None,
        };
        range.ok_or(RpcFailure::Unexpected)
    }
}

impl Inbound {
    /// Adds a chunk, and returns the snapshot once it is complete.
    fn add_chunk(
        &self,
        rpc: &InstallSnapshotRequest<Types>,
    ) -> Result<Option<Vec<u8>>, InstallSnapshotError> {
        let mut inbound = lock(&self.chunks);
        if rpc.offset == 0 {
            *inbound = Some((rpc.meta.snapshot_id.clone(), vec![]));
        }
        let id = &rpc.meta.snapshot_id;
        let is_next = |(known, data): &&mut (String, Vec<u8>)| {
            known == id
                && data.len() as u64 == rpc.offset
                && data.len() + rpc.data.len() <= MAX_SNAPSHOT_BYTES
        };
        let Some((_, data)) = inbound.as_mut().filter(is_next) else {
            let segment = |offset| SnapshotSegmentId {
                id: id.clone(),
                offset,
            };
            let (expect, got) = (segment(0), segment(rpc.offset));
            return Err(SnapshotMismatch { expect, got }.into());
        };
        data.extend_from_slice(&rpc.data);
        Ok(inbound.take_if(|_| rpc.done).map(|(_, data)| data))
    }
}

/// Returns the vote that a request carries.
fn vote_of(request: &Request) -> Option<Vote> {
    match request {
        Request::Append(rpc) => Some(rpc.vote),
        Request::Vote(rpc) => Some(rpc.vote),
        Request::Snapshot(rpc) => Some(rpc.vote),
        Request::Entries(..)
        | Request::Propose(_)
        | Request::ReadIndex
        | Request::Follow { .. }
        | Request::FollowRows { .. }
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
