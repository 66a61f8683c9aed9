//! Cluster metrics: the Raft group, leases, gossip, the transport and node-to-node RPCs.

use super::NodeState;
use hale_api::metrics::{Family, Kind};
use hale_cluster::Shared;
use hale_membership::State;

/// Adds the cluster metrics. A standalone node has only those of the ledger.
pub(crate) fn families(n: &NodeState, out: &mut Vec<Family>) {
    group(n, out);
    let Some(cluster) = &n.cluster else { return };
    gossip(cluster, out);
    transport(cluster, out);
    rpcs(cluster, out);
}

/// Returns a family with one point for each value of `label`.
fn labelled(kind: Kind, name: &str, help: &str, label: &str, points: &[(&str, u64)]) -> Family {
    let family = Family::new(kind, name, help);
    points.iter().fold(family, |f, (value, n)| {
        f.point([(label, *value)], *n as f64)
    })
}

fn group(n: &NodeState, out: &mut Vec<Family>) {
    let m = n.consensus.metrics();
    let now_ms = hale_support::now().as_millis();
    let (waiting, tokens, roster) = n.consensus.read_stale(|l| {
        (
            l.waiting().count(),
            l.tokens()
                .filter(|t| t.live && t.uses_left > 0 && t.expires_at_ms > now_ms)
                .count(),
            l.roster().count(),
        )
    });
    let g = Family::gauge;
    out.push(g("hale_roster", "Registered members.", roster as f64));
    out.push(g(
        "hale_raft_seated",
        "1 if this node is a Raft voter or learner.",
        f64::from(u8::from(m.is_raft_member)),
    ));
    out.push(g("hale_raft_voters", "Raft voters.", m.voters.len() as f64));
    out.push(g(
        "hale_raft_learners",
        "Raft learners.",
        m.learners.len() as f64,
    ));
    out.push(g(
        "hale_raft_snapshot_index",
        "Index of the last Raft log entry in the newest snapshot.",
        m.snapshot as f64,
    ));
    let age = n.consensus.age().map_or(f64::INFINITY, |a| a.as_secs_f64());
    out.push(g(
        "hale_ledger_age_seconds",
        "Maximum staleness of this node's copy of the Raft state, in seconds.",
        age,
    ));
    if m.leads {
        let mut lag = Family::new(
            Kind::Gauge,
            "hale_raft_lag_entries",
            "Raft log entries that a voter or learner lags behind the leader.",
        );
        let mut last_contact = Family::new(
            Kind::Gauge,
            "hale_raft_silent_seconds",
            "Seconds since the leader's last contact with a voter or learner.",
        );
        for (node, matched) in &m.matched {
            let behind = m.last_log.saturating_sub(*matched);
            lag = lag.point([("node", node.short().as_str())], behind as f64);
            if let Some(since) = m.silent.get(node) {
                last_contact =
                    last_contact.point([("node", node.short().as_str())], since.as_secs_f64());
            }
        }
        out.extend([lag, last_contact]);
    }
    out.push(Family::counter(
        "hale_ledger_refused_total",
        "Raft and replicated state requests from peers that were rejected.",
        m.refused as f64,
    ));
    out.push(g(
        "hale_leases_waiting",
        "Runs waiting for a lease.",
        waiting as f64,
    ));
    out.push(g(
        "hale_join_tokens",
        "Join tokens that can still be used.",
        tokens as f64,
    ));
}

fn gossip(cluster: &Shared, out: &mut Vec<Family>) {
    let count = |state| cluster.members.count(state) as u64;
    out.push(labelled(
        Kind::Gauge,
        "hale_members",
        "Members by gossip state, including this node.",
        "state",
        &[
            ("alive", count(State::Alive)),
            ("suspect", count(State::Suspect)),
            ("down", count(State::Down)),
        ],
    ));
    out.push(Family::gauge(
        "hale_gossip_timeout_factor",
        "Factor by which this node's slowness lengthens its gossip timeouts, from 1 to 8.",
        cluster.members.timeout_factor(),
    ));
    let c = cluster.members.counts();
    out.push(labelled(
        Kind::Counter,
        "hale_gossip_packets_total",
        "Gossip packets, by direction.",
        "direction",
        &[("in", c.packets_in), ("out", c.packets_out)],
    ));
    out.push(Family::counter(
        "hale_gossip_bytes_out_total",
        "Bytes of gossip packets sent.",
        c.bytes_out as f64,
    ));
    out.push(labelled(
        Kind::Counter,
        "hale_gossip_refused_total",
        "Gossip data rejected for a wrong sender, an unknown member or a bad signature, by kind.",
        "what",
        &[
            ("packet", c.refused_packets),
            ("member", c.refused_members),
            ("identity", c.refused_identities),
            ("profile", c.refused_profiles),
        ],
    ));
}

fn transport(cluster: &Shared, out: &mut Vec<Family>) {
    let endpoint = &cluster.network.endpoint;
    let c = endpoint.counts();
    out.push(Family::gauge(
        "hale_connections",
        "Open QUIC connections.",
        endpoint.open_connections() as f64,
    ));
    out.push(labelled(
        Kind::Counter,
        "hale_connections_total",
        "QUIC connections, by outcome.",
        "what",
        &[
            ("accepted", c.accepted),
            ("dialed", c.dialed),
            ("dial_failed", c.dial_failures),
            ("evicted", c.evicted),
        ],
    ));
    let (joins, streams) = cluster.counters.counts();
    out.push(labelled(
        Kind::Counter,
        "hale_transport_refused_total",
        "Connections and frames rejected on the cluster port, by reason.",
        "reason",
        &[
            ("key", c.refused_keys),
            ("handshake", c.refused_handshakes),
            ("full", c.refused_full),
            ("unproven_address", c.retried),
            ("foreign_cluster", c.frames_foreign),
            ("version", c.frames_version),
            ("oversized", c.frames_oversized),
            ("malformed", c.frames_malformed),
            ("unknown_stream", streams),
            ("join", joins),
        ],
    ));
    out.push(labelled(
        Kind::Counter,
        "hale_frames_total",
        "Frames on streams, by direction.",
        "direction",
        &[("in", c.frames_in), ("out", c.frames_out)],
    ));
    out.push(labelled(
        Kind::Counter,
        "hale_datagrams_total",
        "Datagrams received, sent and dropped.",
        "what",
        &[
            ("in", c.datagrams_in),
            ("out", c.datagrams_out),
            ("dropped", c.datagrams_dropped),
        ],
    ));
}

fn rpcs(cluster: &Shared, out: &mut Vec<Family>) {
    let Some(gateway) = cluster.gateway.get() else {
        return;
    };
    let c = gateway.counts();
    out.push(Family::gauge(
        "hale_actor_sessions",
        "Open sessions for node-to-node RPCs.",
        gateway.sessions() as f64,
    ));
    out.push(labelled(
        Kind::Counter,
        "hale_questions_total",
        "Node-to-node RPCs, by outcome.",
        "what",
        &[
            ("answered_by_others", c.answers_got),
            ("failed", c.asks_failed),
            ("answered_here", c.answers_given),
            ("turned_away", c.turned_away),
            ("unanswered_here", c.unanswered),
        ],
    ));
    out.push(labelled(
        Kind::Counter,
        "hale_actor_sessions_refused_total",
        "RPC sessions and frames rejected, by reason.",
        "reason",
        &[
            ("full", c.refused_full),
            ("wrong_name", c.wrong_names),
            ("frame", c.refused_frames),
            ("wrong_ticket", c.wrong_tickets),
        ],
    ));
}
