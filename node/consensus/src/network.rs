//! Raft RPCs: their messages, framing and validation. A [`PeerTransport`] carries the bytes.

use crate::checkpoints::CosignRequest;
use crate::config::Timeouts;
use crate::handover::DISK_STALL_TIMEOUT;
use crate::heartbeats::Appends;
use crate::idle::Idle;
use crate::latency::Latency;
use crate::ledger::Delta;
use crate::store::syncs::Syncs;
use crate::types::{Batch, Group, LogId, Peer, Types};
use crate::voter_filter::is_plausible_term;
use hale_model::NodeId;
use hale_model::ledger::Answer;
use hale_model::port::Later;
use hale_model::sync::lock;
use hale_model::wire::{self, WireError};
use openraft::error::{
    Infallible, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The maximum size of a request or response frame.
pub const MAX_FRAME_BYTES: usize = wire::MAX_VALUE_BYTES;
/// The retry delay for an unreachable peer. openraft's default of 500 ms exceeds an election.
const BACKOFF: Duration = Duration::from_millis(50);
/// How long a commit notice waits for a new entry to carry it.
const COMMIT_NOTICE_DELAY: Duration = Duration::from_millis(2);
/// A peer is assumed to still follow for this long after a response. This is well below the
/// heartbeat interval.
const MAX_ACK_AGE: Duration = Duration::from_millis(20);
/// The timeout of a request that the peer writes to its disk, whose speed is not known here.
const DURABLE_TIMEOUT: Duration = Duration::from_secs(4);
/// The time by which a transport may exceed its timeout.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(20);
/// The frame kind of a consensus request.
pub const REQUEST: u8 = 0x10;
const REPLY: u8 = 0x11;

/// The class of connection for a frame, so that bulk transfers never delay a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// Heartbeats, votes, entries, forwarded commands.
    Urgent,
    /// Snapshots and ranges of the audit log.
    Bulk,
}

/// Carries frames to other nodes. An implementation must authenticate both ends.
pub trait PeerTransport: Send + Sync + 'static {
    /// Sends one frame and waits up to `timeout` for the response.
    fn ask(
        &self,
        to: Peer,
        lane: Lane,
        frame: Vec<u8>,
        timeout: Duration,
    ) -> Later<Result<Vec<u8>, TransportError>>;

    /// Returns the nodes that gossip reports as alive, as a hint. `None` means that there is no
    /// gossip, which disables the voter planner.
    fn alive(&self) -> Option<Vec<Alive>> {
        None
    }

    /// Returns the smoothed round trip to a node, if a connection to it is open.
    fn round_trip(&self, _node: &NodeId) -> Option<Duration> {
        None
    }
}

/// A node that gossip reports as alive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alive {
    /// Its ID and address.
    pub peer: Peer,
    /// Its failure domain.
    pub zone: String,
    /// How long it has been alive.
    pub since: Duration,
    /// The version of its binary, or empty if that is not known yet.
    pub release: String,
}

/// The reason why a request got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// The peer is unreachable, and nothing was sent.
    #[error("cannot reach {peer}: {why}")]
    Unreachable {
        /// The target node.
        peer: String,
        /// The cause.
        why: String,
    },
    /// The connection was lost. The request may have been delivered.
    #[error("no response from {peer}: {why}")]
    Lost {
        /// The target node.
        peer: String,
        /// The cause.
        why: String,
    },
    /// The request timed out. It may have been delivered.
    #[error("request timed out")]
    TimedOut,
}

/// The transport of a standalone node, which reaches no peers.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoPeers;

impl PeerTransport for NoPeers {
    fn ask(
        &self,
        to: Peer,
        _: Lane,
        _: Vec<u8>,
        _: Duration,
    ) -> Later<Result<Vec<u8>, TransportError>> {
        let why = "this node runs without a cluster transport".into();
        let error = TransportError::Unreachable {
            peer: to.node.short(),
            why,
        };
        Box::pin(async move { Err(error) })
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Snapshot(InstallSnapshotRequest<Types>),
    /// Fetch a half-open range of the audit log.
    Entries(u64, u64),
    /// Commands for the leader; not forwarded again.
    Propose(Batch),
    /// Fetch the index that must be applied before a linearizable read.
    ReadIndex,
    /// Fetch the changes after an index, waiting up to `wait_ms` for one.
    Follow {
        after: u64,
        wait_ms: u32,
    },
    /// Fetch the Raft membership.
    Group,
    /// Request a pre-vote for a candidate whose log ends here. It changes no Raft state.
    PreVote(Option<LogId>),
    /// Start an election, because the leader is transferring leadership.
    TakeOver,
    /// Cosign a tree of the audit log.
    Cosign(CosignRequest),
    /// Send the secret of this log key.
    LogKey(NodeId),
    /// Collect a checkpoint now.
    Refresh,
    /// Compare these checkpoints, and send yours.
    Compare(Vec<String>),
    /// A heartbeat of an idle group, whose log ends here.
    Idle(LogId),
    /// The group is needed: end its idle period.
    Wake,
    /// Like `Follow`, but accepts a delta in place of the commands.
    FollowRows {
        after: u64,
        wait_ms: u32,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    Append(AppendEntriesResponse<u64>),
    Vote(VoteResponse<u64>),
    Snapshot(Result<InstallSnapshotResponse<u64>, InstallSnapshotError>),
    Entries(Vec<Vec<u8>>),
    Proposed(Vec<Answer>),
    ReadIndex(Option<u64>),
    /// This node is not the leader.
    NotLeader,
    /// The request failed, for example because of the disk.
    Unable(String),
    Followed(Box<LedgerUpdate>),
    Group(Group),
    PreVoted(bool),
    /// The request was accepted.
    Taken,
    /// A signature line.
    Cosigned(String),
    /// The seed of a log key.
    LogKey([u8; 32]),
    /// Checkpoints.
    Notes(Vec<String>),
    /// The summary of requested entries that were pruned.
    Pruned(#[serde(with = "hale_model::bytes")] Vec<u8>),
    /// An update, and the delta that takes the place of its commands.
    FollowedRows(Box<LedgerUpdate>, Delta),
}

impl Reply {
    pub(crate) fn of_update(mut update: LedgerUpdate) -> Self {
        match update.delta.take() {
            Some(delta) => Self::FollowedRows(Box::new(update), delta),
            None => Self::Followed(Box::new(update)),
        }
    }

    pub(crate) fn into_update(self) -> Result<LedgerUpdate, RpcFailure> {
        match self {
            Self::Followed(update) => Ok(*update),
            Self::FollowedRows(update, delta) => Ok(LedgerUpdate {
                delta: Some(delta),
                ..*update
            }),
            _ => Err(RpcFailure::Unexpected),
        }
    }
}

/// An update for a node outside the Raft group.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct LedgerUpdate {
    /// The full state, if the requested batches are no longer retained.
    pub(crate) state: Option<Vec<u8>>,
    /// The last log index that the update covers.
    pub(crate) applied: u64,
    /// The batches applied since the requested index, in order.
    pub(crate) packs: Vec<(u64, Batch)>,
    /// The Raft membership.
    pub(crate) group: Group,
    /// The time since the sender's last leader contact.
    pub(crate) age_ms: u64,
    /// It is sent beside the update, because earlier releases could not decode another field.
    #[serde(skip)]
    pub(crate) delta: Option<Delta>,
}

/// The reason why an RPC failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RpcFailure {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error("cannot decode the peer's message")]
    Wire(#[from] WireError),
    #[error("the peer's response does not match the request")]
    Unexpected,
    #[error("the peer failed the request: {0}")]
    Unable(String),
}

pub(crate) fn frame_request(cluster: u64, request: &Request) -> Result<Vec<u8>, WireError> {
    wire::frame(REQUEST, cluster, &wire::encode(request)?)
}

pub(crate) fn frame_reply(cluster: u64, reply: &Reply) -> Result<Vec<u8>, WireError> {
    wire::frame(REPLY, cluster, &wire::encode(reply)?)
}

pub(crate) fn parse_request(cluster: u64, frame: &[u8]) -> Result<Request, WireError> {
    parse(REQUEST, cluster, frame)
}

#[cfg(any(test, fuzzing))]
pub(crate) fn parse_reply(cluster: u64, frame: &[u8]) -> Result<Reply, WireError> {
    parse(REPLY, cluster, frame)
}

fn parse<T: serde::de::DeserializeOwned>(
    kind: u8,
    cluster: u64,
    frame: &[u8],
) -> Result<T, WireError> {
    let header = wire::frame_header(frame, cluster, MAX_FRAME_BYTES)?;
    let payload = &frame[wire::FRAME_HEADER_BYTES..];
    if header.kind != kind {
        return Err(WireError::NotAFrame);
    }
    if payload.len() != header.len {
        return Err(WireError::Short);
    }
    wire::decode(payload)
}

/// The time of each peer's last replication acknowledgement.
pub(crate) type Acks = Arc<Mutex<BTreeMap<NodeId, Instant>>>;

/// Sends RPCs within one cluster. Clones share the transport.
#[derive(Clone)]
pub(crate) struct RpcClient {
    pub(crate) cluster: u64,
    pub(crate) transport: Arc<dyn PeerTransport>,
    pub(crate) acks: Acks,
    pub(crate) appends: Appends,
    pub(crate) idle: Idle,
}

impl RpcClient {
    pub(crate) async fn ask(
        &self,
        to: &Peer,
        request: &Request,
        timeout: Duration,
    ) -> Result<Reply, RpcFailure> {
        let lane = match request {
            Request::Snapshot(_) | Request::Entries(..) => Lane::Bulk,
            _ => Lane::Urgent,
        };
        let frame = frame_request(self.cluster, request)?;
        let response = self.transport.ask(to.clone(), lane, frame, timeout);
        // Let the transport time out first, because its error is more specific.
        let response = tokio::time::timeout(timeout + TIMEOUT_MARGIN, response).await;
        let frame = response.map_err(|_| TransportError::TimedOut)??;
        match parse(REPLY, self.cluster, &frame)? {
            Reply::Unable(why) => Err(RpcFailure::Unable(why)),
            reply => Ok(reply),
        }
    }
}

/// Creates openraft's connections to peers.
pub(crate) struct Network {
    pub(crate) client: RpcClient,
    /// The syncs of the local log.
    pub(crate) syncs: Syncs,
    pub(crate) timeouts: Timeouts,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &Peer) -> Connection {
        Connection {
            client: self.client.clone(),
            syncs: self.syncs.clone(),
            timeouts: self.timeouts,
            target,
            peer: node.clone(),
            last_append: None,
            max_entries: usize::MAX,
        }
    }
}

/// openraft's connection to one peer.
pub(crate) struct Connection {
    client: RpcClient,
    syncs: Syncs,
    timeouts: Timeouts,
    target: u64,
    peer: Peer,
    /// The time of the last successful append, and the commit index that it carried.
    last_append: Option<(Instant, Option<LogId>)>,
    /// The most entries in one append. On a distant, lossy link a full batch never arrives in time.
    max_entries: usize,
}

type RpcError<E = Infallible> = RPCError<u64, Peer, RaftError<u64, E>>;

impl Connection {
    async fn ask<E: std::error::Error>(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<Reply, RpcError<E>> {
        let reply = self.client.ask(&self.peer, &request, timeout);
        reply.await.map_err(|e| match e {
            // openraft retries a network error immediately, without backoff.
            RpcFailure::Transport(TransportError::TimedOut) => {
                RPCError::Network(NetworkError::new(&e))
            }
            e => RPCError::Unreachable(Unreachable::new(&e)),
        })
    }

    fn heartbeat_timeout(&self) -> Duration {
        let node = self.peer.node;
        let latency = Latency {
            round_trip: (self.client.transport.round_trip(&node)).map(|time| (node, time)),
            sync: self.syncs.usual_duration(),
        };
        self.timeouts.stretched(latency).election_max
    }

    async fn append(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        timeout: Duration,
    ) -> Result<AppendEntriesResponse<u64>, RpcError> {
        if self.can_piggyback(&rpc).await {
            return Ok(AppendEntriesResponse::Success);
        }
        let (term, commit) = (rpc.vote.leader_id.term, rpc.leader_commit);
        let last = rpc.entries.last().map(|e| e.log_id).or(rpc.prev_log_id);
        // Stop replicating while the local disk is stalled, so that another leader is elected.
        if !rpc.entries.is_empty() && self.syncs.oldest() > Some(DISK_STALL_TIMEOUT) {
            let stuck = io::Error::from(io::ErrorKind::TimedOut);
            return Err(RPCError::Unreachable(Unreachable::new(&stuck)));
        }
        // Never announce a commit index that is not durable locally.
        self.wait_until_durable(rpc.leader_commit).await?;
        let reply = match self.ask(Request::Append(rpc), timeout).await? {
            Reply::Append(AppendEntriesResponse::HigherVote(vote))
                if !is_plausible_term(term, &vote) =>
            {
                return Err(unexpected());
            }
            Reply::Append(reply) => {
                lock(&self.client.acks).insert(self.peer.node, Instant::now());
                reply
            }
            _ => return Err(unexpected()),
        };
        // openraft counts the local copy as soon as it is written, so this response could complete
        // a quorum before that copy is durable.
        self.wait_until_durable(last).await?;
        if matches!(reply, AppendEntriesResponse::Success) {
            self.last_append = Some((Instant::now(), commit));
        }
        Ok(reply)
    }

    /// Returns whether the request only advances the commit index and a new entry can carry that
    /// instead. Under continuous writes, every second message would otherwise be a commit notice
    /// that delays the next entry.
    ///
    /// Skipping is safe: the peer responded on this connection moments ago, and the simulated
    /// success only repeats the known match index. Read confirmations use a new connection, so they
    /// are always sent.
    async fn can_piggyback(&self, rpc: &AppendEntriesRequest<Types>) -> bool {
        let Some((at, sent_commit)) = self.last_append else {
            return false;
        };
        let may_wait =
            rpc.entries.is_empty() && rpc.leader_commit > sent_commit && at.elapsed() < MAX_ACK_AGE;
        let matched = rpc.prev_log_id.map_or(0, |id| id.index);
        may_wait
            && self
                .syncs
                .written_beyond(matched, COMMIT_NOTICE_DELAY)
                .await
    }

    /// Waits until the local log is durable up to this entry.
    async fn wait_until_durable(&self, up_to: Option<LogId>) -> Result<(), RpcError> {
        let Some(id) = up_to else {
            return Ok(());
        };
        let reached = self.syncs.reached(id.index).await;
        reached.map_err(|e| RPCError::Unreachable(Unreachable::new(&e)))
    }
}

fn unexpected<E: std::error::Error>() -> RpcError<E> {
    RPCError::Unreachable(Unreachable::new(&RpcFailure::Unexpected))
}

impl RaftNetwork<Types> for Connection {
    async fn append_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RpcError> {
        self.client.idle.leave();
        let _in_progress = self.client.appends.begin(self.peer.node, rpc.vote);
        let timeout = match rpc.entries.is_empty() {
            true => self.heartbeat_timeout(),
            false => DURABLE_TIMEOUT,
        };
        let is_cut = rpc.entries.len() > self.max_entries;
        rpc.entries.truncate(self.max_entries);
        let (count, last) = (rpc.entries.len(), rpc.entries.last().map(|e| e.log_id));
        let started = Instant::now();
        let appended = tokio::time::timeout(timeout, self.append(rpc, timeout));
        let timed_out = |_| RPCError::Network(NetworkError::new(&TransportError::TimedOut));
        let reply = match appended.await {
            Ok(reply) => reply,
            Err(elapsed) => Err(timed_out(elapsed)),
        };
        match reply {
            Err(RPCError::Network(_)) if count > 0 => self.max_entries = count.div_ceil(2),
            Ok(AppendEntriesResponse::Success) if is_cut => {
                if started.elapsed() < timeout / 4 {
                    self.max_entries = count * 2;
                }
                return Ok(AppendEntriesResponse::PartialSuccess(last));
            }
            _ => {}
        }
        reply
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, RpcError<InstallSnapshotError>> {
        let term = rpc.vote.leader_id.term;
        match self.ask(Request::Snapshot(rpc), option.hard_ttl()).await? {
            Reply::Snapshot(Ok(reply)) if is_plausible_term(term, &reply.vote) => Ok(reply),
            Reply::Snapshot(Err(e)) => {
                let error = RaftError::APIError(e);
                Err(RPCError::RemoteError(RemoteError::new(self.target, error)))
            }
            _ => Err(unexpected()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, RpcError> {
        let term = rpc.vote.leader_id.term;
        match self.ask(Request::Vote(rpc), DURABLE_TIMEOUT).await? {
            Reply::Vote(reply) if is_plausible_term(term, &reply.vote) => Ok(reply),
            _ => Err(unexpected()),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(BACKOFF))
    }
}
