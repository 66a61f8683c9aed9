//! Cluster operations: members, voters and leadership.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::ClusterBackend;
use hale_api::{
    Consistency, LeaderView, LedgerStatus, MemberName, MemberState, MemberView, Pieces, Problem,
    RemoveRequest, Reply, Seat, TransferRequest, VoterView, VotersView,
};
use hale_cluster::backup;
use hale_cluster::remote::Request;
use hale_consensus::Metrics;
use hale_membership::{Member, State};
use hale_model::access::{Caller, Method};
use hale_model::{HostName, NodeId};
use hale_pipeline::CALL_TIMEOUT;
use hale_support::now;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Number of backup chunks buffered for a slow client.
const BACKUP_QUEUE: usize = 4;
/// The tag that gives the zone of a node without a cluster setting for it.
const ZONE_TAG: &str = "zone";

/// Returns the error for an operation that needs a cluster port.
pub(crate) fn standalone_error() -> Problem {
    Problem::unavailable(
        "this node is standalone: it has no cluster port",
        "run `hale init --admin NAME` or set [cluster] bind, then restart it; or restart it with --bind 0.0.0.0:7118",
    )
}

#[async_trait]
impl ClusterBackend for NodeBackend {
    async fn members(&self, consistency: Consistency) -> Reply<Vec<MemberView>> {
        let mut members = self.node.members(consistency).await?;

        // An account that can read the local token can also read the members in the ledger on disk.
        let is_local = |caller: &Caller| caller.actor.method == Method::Local;
        if !self.caller.as_ref().is_some_and(is_local) {
            members.retain(|member| self.sees(&member.host, None));
        }
        Ok(members)
    }

    async fn remove_member(&self, member: MemberName, request: RemoveRequest) -> Reply<MemberView> {
        let caller = &self.claiming(&request.by)?;
        let cluster = self.node.cluster.as_ref().ok_or_else(standalone_error)?;
        let mut member = self.node.resolve_member(&member).await?;
        if member.is_self {
            return Err(Problem::refused(
                "a node cannot remove itself",
                "hale leave",
            ));
        }
        cluster
            .remove(member.node, &member.host, caller, request.reason)
            .await?;
        member.removed = true;
        Ok(member)
    }

    async fn leave(&self, request: RemoveRequest) -> Reply<MemberView> {
        let caller = &self.claiming(&request.by)?;
        let cluster = self.node.cluster.as_ref().ok_or_else(standalone_error)?;
        let members = self.node.members(Consistency::Stale).await?;
        let own = members.into_iter().find(|m| m.is_self);
        let mut own = own.ok_or_else(standalone_error)?;
        cluster.leave(caller, request.reason).await?;
        own.removed = true;
        Ok(own)
    }

    async fn voters(&self) -> Reply<VotersView> {
        self.node.consensus.check_idle_leader().await;
        let own = self.node.voters();
        // Only the leader knows each voter's replication progress.
        let leader = own
            .leader
            .filter(|l| *l != self.node.key.node_id() && self.may_forward);
        if let (Some(leader), Some(cluster)) = (leader, &self.node.cluster) {
            let request = Request::get("/v1/voters");
            let forwarded = cluster.forward(leader, &request);
            if let Ok(Ok(response)) = tokio::time::timeout(CALL_TIMEOUT, forwarded).await
                && let Ok(voters) = response.read()
            {
                return Ok(voters);
            }
        }
        Ok(own)
    }

    async fn leader(&self) -> Reply<LeaderView> {
        self.node.consensus.check_idle_leader().await;
        Ok(self.node.leader())
    }

    async fn transfer_leadership(&self, request: TransferRequest) -> Reply<LeaderView> {
        let caller = self.caller()?;
        let to = match request.member()? {
            Some(name) => Some(self.node.resolve_member(&name).await?.node),
            None => None,
        };
        let group = self.node.consensus.group();
        let me = self.node.key.node_id();
        match (&self.node.cluster, group.leader) {
            (Some(cluster), Some(leader)) if leader != me && self.may_forward => {
                let request = TransferRequest {
                    to: to.map(|n| n.to_string()),
                    ..request
                };
                let request = Request::post("/v1/leader/transfer", &request)?.on_behalf_of(caller);
                return cluster.forward(leader, &request).await?.read();
            }
            _ => {}
        }
        if to == Some(me) && group.leader == Some(me) {
            return Ok(self.node.leader());
        }
        let next = self.node.consensus.transfer_leadership(to).await;
        next.map_err(|e| Problem::refused(e.to_string(), "hale voters"))?;
        // Respond as soon as the new leader is known.
        let started = std::time::Instant::now();
        while self.node.leader().leader.is_none_or(|l| l == me) && started.elapsed() < CALL_TIMEOUT
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(self.node.leader())
    }

    async fn backup(&self) -> Reply<Pieces> {
        let n = Arc::clone(&self.node);
        if !n.consensus.is_raft_member() && self.may_forward {
            return n.stream_from_group("/v1/backup".into()).await;
        }
        let copy = n.consensus.copy().await.map_err(Problem::from)?;
        let segments = n.segments()?;
        let (send, receive) = mpsc::channel(BACKUP_QUEUE);
        tokio::task::spawn_blocking(move || {
            let to_problem = |e: backup::WriteError| {
                Problem::unavailable(
                    e.to_string(),
                    "retry, or check the audit log with `hale audit verify`",
                )
            };
            // Stop if the client has disconnected.
            let take = |chunk| send.blocking_send(Ok(chunk)).is_ok();
            let signer = (&n.key, &n.host);
            let written = backup::write(&copy, &segments, n.cluster_id, signer, now(), take);
            if let Err(e) = written {
                let _ = send.blocking_send(Err(to_problem(e)));
            }
        });
        Ok(receive)
    }
}

impl NodeState {
    /// Returns the ledger's members with their gossip state.
    pub(crate) async fn members(&self, consistency: Consistency) -> Reply<Vec<MemberView>> {
        let roster: Vec<(NodeId, HostName)> = self
            .ledger(consistency, |l| {
                l.roster().map(|(n, h)| (*n, h.clone())).collect()
            })
            .await?;
        let metrics = self.consensus.metrics();
        let tags = self.tags().await;
        let gossip: BTreeMap<NodeId, Member> = self.gossip();
        let mut members: Vec<MemberView> = roster
            .into_iter()
            .map(|(node, host)| self.member(node, host, gossip.get(&node), &metrics, &tags))
            .collect();
        members.sort_by(|a, b| (&a.host, a.node).cmp(&(&b.host, b.node)));
        Ok(members)
    }

    fn gossip(&self) -> BTreeMap<NodeId, Member> {
        let known = self.cluster.as_ref().map(|c| c.members.all());
        let known = known.unwrap_or_default().into_iter();
        known.map(|m| (m.contact.node, m)).collect()
    }

    fn member(
        &self,
        node: NodeId,
        host: HostName,
        known: Option<&Member>,
        metrics: &Metrics,
        own_tags: &BTreeMap<String, String>,
    ) -> MemberView {
        let is_self = node == self.key.node_id();
        let profile = known.and_then(|m| m.profile.as_ref());
        let mut raft_members = metrics.voters.iter().chain(&metrics.learners);
        let addr = known.map(|m| m.contact.addr.to_string()).or_else(|| {
            let peer = raft_members.find(|p| p.node == node);
            peer.map(|p| p.addr.clone()).filter(|a| !a.is_empty())
        });
        let (tip, participation, stopped) =
            (self.consensus).read_stale(|l| (l.tip(), l.participation(&node), l.is_stopped(&node)));
        let chain = match is_self {
            true if metrics.is_raft_member => Some((tip.entries, tip.hash)),
            true => None,
            false => profile.and_then(|p| p.chain).map(|t| (t.size, t.hash)),
        };
        MemberView {
            node,
            host,
            addr,
            http: match is_self {
                true => self.http.map(|a| a.to_string()),
                false => profile.and_then(|p| p.http.clone()),
            },
            state: match known.map(|m| m.state) {
                _ if is_self => MemberState::Alive,
                None => MemberState::Unknown,
                Some(State::Alive) => MemberState::Alive,
                Some(State::Suspect) => MemberState::Suspect,
                Some(State::Down) => MemberState::Down,
            },
            incarnation: known.map_or(0, |m| m.incarnation),
            zone: match is_self {
                true => self.zone(),
                false => profile.map(|p| p.zone.clone()).filter(|z| !z.is_empty()),
            },
            version: match is_self {
                true => Some(env!("CARGO_PKG_VERSION").to_owned()),
                false => profile.map(|p| p.version.clone()),
            },
            tags: match is_self {
                true => own_tags.clone(),
                false => profile.map(|p| p.tags.clone()).unwrap_or_default(),
            },
            seat: raft_role(metrics, node),
            voter: participation.voter,
            ephemeral: participation.is_ephemeral(),
            stopped,
            chain_entries: chain.map(|(entries, _)| entries),
            chain_tip: chain.map(|(_, hash)| hash),
            is_self,
            removed: false,
        }
    }

    fn zone(&self) -> Option<String> {
        let stored = self.cluster.as_ref().and_then(|c| c.settings.zone.clone());
        stored.or_else(|| self.config.current().telemetry.tags.get(ZONE_TAG).cloned())
    }

    /// Resolves a member by name or ID.
    async fn resolve_member(&self, name: &MemberName) -> Reply<MemberView> {
        let members = self.members(Consistency::Linearizable).await?;
        name.among(&members).cloned()
    }

    pub(crate) fn voters(&self) -> VotersView {
        let metrics = self.consensus.metrics();
        let hosts: BTreeMap<NodeId, HostName> = self.roster().into_iter().collect();
        let gossip = self.gossip();
        let me = self.key.node_id();
        let ms = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
        let view = |peer: &hale_consensus::Peer| {
            let is_self = peer.node == me;
            let known = gossip.get(&peer.node);
            let zone = known
                .and_then(|m| m.profile.as_ref())
                .map(|p| p.zone.clone());
            let matched = match is_self {
                true => Some(metrics.last_log),
                false => metrics.matched.get(&peer.node).copied(),
            };
            let matched = matched.filter(|_| metrics.leads);
            let since_contact = match is_self {
                true => Some(Duration::ZERO),
                false => metrics.silent.get(&peer.node).copied(),
            };
            VoterView {
                node: peer.node,
                host: hosts.get(&peer.node).cloned(),
                addr: known.map_or_else(|| peer.addr.clone(), |m| m.contact.addr.to_string()),
                seat: raft_role(&metrics, peer.node),
                zone: if is_self {
                    self.zone()
                } else {
                    zone.filter(|z| !z.is_empty())
                },
                matched,
                lag: matched.map(|m| metrics.last_log.saturating_sub(m)),
                silent_ms: since_contact.filter(|_| metrics.leads).map(ms),
            }
        };
        let age = self
            .consensus
            .age()
            .unwrap_or_else(|| self.started.elapsed());
        VotersView {
            term: metrics.term,
            leader: metrics.leader.as_ref().map(|p| p.node),
            commit: metrics.applied,
            last_log: metrics.last_log.max(metrics.applied),
            voters: metrics
                .voters
                .iter()
                .chain(&metrics.learners)
                .map(view)
                .collect(),
            quorum: metrics.voters.len() as u64 / 2 + 1,
            age_ms: ms(age),
            plan: metrics.plan,
        }
    }

    pub(crate) fn leader(&self) -> LeaderView {
        let metrics = self.consensus.metrics();
        let leader = metrics.leader.map(|p| p.node);
        let host = |node| self.consensus.read_stale(|l| l.host_of(&node).cloned());
        let is_self = leader == Some(self.key.node_id());
        let advertised_http =
            leader.and_then(|node| self.gossip().remove(&node)?.profile?.http.clone());
        LeaderView {
            leader,
            host: leader.and_then(host),
            http: match is_self {
                true => self.http.map(|a| a.to_string()),
                false => advertised_http,
            },
            term: metrics.term,
            is_self,
        }
    }

    /// Returns this node's view of the ledger.
    pub(super) async fn ledger_status(&self) -> LedgerStatus {
        let metrics = self.consensus.metrics();
        let (tip, known) = self
            .consensus
            .read_stale(|l| (l.tip(), l.roster().count() as u64));
        let alive = self.cluster.as_ref().map_or(1, |c| c.members.alive_count());
        LedgerStatus {
            role: role(&metrics, self.key.node_id()).to_owned(),
            leader: metrics.leader.map(|p| p.node),
            term: metrics.term,
            applied: metrics.applied,
            voters: metrics.voters.iter().map(|p| p.node).collect(),
            learners: metrics.learners.iter().map(|p| p.node).collect(),
            entries: tip.entries,
            tip: tip.hash,
            members_alive: alive as u64,
            members_known: known,
            zone: self.zone(),
        }
    }

    /// Returns the host's configured and discovered tags.
    pub(super) async fn tags(&self) -> BTreeMap<String, String> {
        let tags = self
            .slots
            .telemetry
            .call(CALL_TIMEOUT, hale_telemetry::Message::Tags)
            .await;
        tags.unwrap_or_else(|| self.config.current().telemetry.tags.clone())
    }
}

fn role(metrics: &Metrics, me: NodeId) -> &'static str {
    match &metrics.leader {
        _ if metrics.leads => "leader",
        Some(_) if metrics.voters.iter().any(|p| p.node == me) => "follower",
        Some(_) if metrics.learners.iter().any(|p| p.node == me) => "learner",
        None if metrics.voters.iter().any(|p| p.node == me) => "candidate",
        _ => "none",
    }
}

fn raft_role(metrics: &Metrics, node: NodeId) -> Seat {
    let contains = |peers: &[hale_consensus::Peer]| peers.iter().any(|p| p.node == node);
    if metrics.leader.as_ref().is_some_and(|l| l.node == node) {
        Seat::Leader
    } else if contains(&metrics.voters) {
        Seat::Voter
    } else if contains(&metrics.learners) {
        Seat::Learner
    } else {
        Seat::None
    }
}
