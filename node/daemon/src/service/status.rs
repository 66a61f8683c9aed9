//! The node's status and readiness.

use super::NodeState;
use hale_api::{AccessWarning, Consistency, HostView, Readiness, Reply, Status};
use hale_baseline::actor::Message;
use hale_consensus::voters::planner::Policy;
use hale_consensus::{Latency, Ledger, MAX_LATENCY};
use hale_model::access::LocalTokenScope;
use hale_model::ledger::ApprovalState;
use hale_model::{Digest, Incident, IncidentState, NodeId, Urgency};
use hale_support::now;
use std::time::Duration;

/// Explains why a node is in `auto` mode although no mode is configured.
pub(crate) const INHERITED_MODE: &str = "the data directory was written by 0.5.0, so the mode stays \
    `auto` until `[decision] mode` or `--mode` sets one";
/// A node is not ready after this many collection intervals without a collection cycle.
const MAX_MISSED_CYCLES: u32 = 5;
/// A node is not ready after this long without contact with the Raft leader.
const MAX_LEDGER_AGE: Duration = Duration::from_secs(10);

impl NodeState {
    pub(crate) fn readiness(&self) -> Readiness {
        let mut reasons = Vec::from_iter(self.liveness.problem());
        let metrics = self.consensus.metrics();
        let me = self.key.node_id();
        if self.consensus.read_stale(|l| !l.is_enrolled(&me)) {
            reasons.push(
                "this node is no longer a cluster member and cannot act; move its data \
                 directory away and join as a new node with `hale join`"
                    .to_owned(),
            );
        }
        if metrics.leader.is_none() {
            reasons.push(
                "there is no Raft leader, so leases and audit records cannot be written".to_owned(),
            );
        }
        let age = self
            .consensus
            .age()
            .unwrap_or_else(|| self.started.elapsed());
        if metrics.leader.is_some() && age > MAX_LEDGER_AGE {
            let seconds = age.as_secs();
            reasons.push(format!(
                "no contact with the Raft leader for {seconds} s, so leases and audit records \
                 cannot be written; check `hale voters` and `hale members`"
            ));
        }
        if let Some(error) = metrics.trouble {
            reasons.push(format!("the ledger (Raft state) has stopped: {error}"));
        }
        let interval = self.config.current().telemetry.interval.0;
        let max_age = (interval * MAX_MISSED_CYCLES).max(Duration::from_secs(10));
        match self.cache.last_cycle_at() {
            None if self.started.elapsed() > max_age => {
                reasons.push("the first collection cycle is overdue".into())
            }
            None => reasons.push("the first collection cycle is in progress".into()),
            Some(at) if now().since(at) > max_age => {
                reasons.push(format!(
                    "collection has stalled: the last cycle was at {at}"
                ));
            }
            Some(_) => {}
        }
        Readiness {
            ready: reasons.is_empty(),
            reasons,
        }
    }

    fn latency_problems(&self) -> Vec<String> {
        let host_of = |node: &NodeId| {
            let host = (self.consensus).read_stale(|l| l.host_of(node).map(ToString::to_string));
            host.unwrap_or_else(|| node.short())
        };
        latency_problems(self.consensus.metrics().latency, host_of)
    }

    fn participation_problems(&self) -> Vec<String> {
        let (members, eligible) = self.consensus.read_stale(|l| {
            let eligible = l.roster().filter(|(n, _)| l.participation(n).may_vote());
            (l.roster().count(), eligible.count())
        });
        let config = self.config.current();
        let is_stranded = config.cluster.ephemeral
            && config.cluster.token_file.is_none()
            && self.consensus.metrics().leader.is_none();
        let stranded = is_stranded.then(|| {
            "this ephemeral host may have expired; to let it join again, put a join token in a \
             file, set [cluster] token_file and reload the configuration"
                .to_owned()
        });
        let few = too_few_voters(members, eligible);
        let renamed = self.unregistered_name.as_ref().map(|name| {
            format!(
                "this host is named {name}, but its node is registered as {0} and keeps that name; \
                 set [node] host = \"{0}\". To rename it, or if the data directory was copied from \
                 another host, start with an empty one",
                self.host
            )
        });
        few.into_iter().chain(stranded).chain(renamed).collect()
    }

    /// Returns the signals that wait for an incident. Readiness reports an actor that is down.
    pub(super) async fn backlog(&self) -> hale_decision::incident::Backlog {
        let query = hale_decision::actor::Message::Backlog;
        let backlog = self
            .slots
            .decision
            .call(super::node_metrics::SCRAPE_TIMEOUT, query);
        backlog.await.unwrap_or_default()
    }

    pub(crate) async fn status(&self, consistency: Consistency) -> Reply<Status> {
        let (freeze, maintenance, approvals) = self
            .ledger(consistency, |l| {
                let waiting = l
                    .approvals()
                    .filter(|a| a.state == ApprovalState::Waiting)
                    .count();
                (Self::freeze_state(l), self.own_windows(l), waiting as u64)
            })
            .await?;
        let freeze = self.with_freeze_time(freeze).await;
        let incidents = self.local_incidents().await.ok();
        let incidents_digest = incidents.as_ref().map(|all| self.digest_of(all));
        let incidents = incidents.unwrap_or_default();
        let counts = self.call_baseline(Message::Counts).await;
        let readiness = self.readiness();
        let latest = self.cache.collection();
        let (config, reload) = (self.config.current(), self.config.status());
        let rejected = reload.error.iter().map(|error| {
            format!(
                "the last configuration reload failed, so the previous configuration is in force: \
                 {error}; correct the file and reload again"
            )
        });
        let library = self.library.snapshot();
        let waiting = self.backlog().await.problem();
        let waiting = waiting.map(|problem| format!("{problem}; see `hale incidents`"));
        let uncounted = counts.is_err().then(|| {
            "the baseline actor did not respond, so the number of series is unknown; \
             check the host's load"
                .to_owned()
        });
        let problems = [
            readiness.reasons,
            Vec::from_iter(uncounted),
            self.latency_problems(),
            self.participation_problems(),
            self.fleet_watch.problems(),
            self.audit_problems(),
            Vec::from_iter(waiting),
            rejected.collect(),
            library.problems().to_vec(),
        ];
        let (sources, drops) = self.sources().await;
        Ok(Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            host: self.host.clone(),
            environment: config.node.environment.clone(),
            mode: config.decision.mode(),
            mode_note: (config.decision.predates_modes).then(|| INHERITED_MODE.into()),
            node: self.key.node_id(),
            started_at: self.started_at,
            uptime_seconds: self.started.elapsed().as_secs(),
            ready: readiness.ready,
            problems: problems.concat(),
            interval_ms: u64::try_from(config.telemetry.interval.0.as_millis()).unwrap_or(u64::MAX),
            last_round_at: latest.at,
            series: counts.map_or(0, |c| c.series as u64),
            samples: latest.taken,
            dropped: latest.dropped,
            incidents_open: count_open(&incidents) as u64,
            deviations_open: self.count_harmless(&incidents).await,
            approvals_waiting: approvals,
            executions_running: self.executions().await.unwrap_or_default().len() as u64,
            playbooks: library.all().len() as u64,
            freeze,
            maintenance,
            ledger: self.ledger_status().await,
            audit: self.audit_status(),
            config: reload,
            published: library.published_status(),
            sources,
            drops,
            services: config.local_services(),
            incidents_digest,
            access_warning: (self.cluster.as_ref())
                .and_then(|_| self.consensus.read_stale(access_warning)),
        })
    }

    /// Counts the open incidents that are deviations without harm.
    async fn count_harmless(&self, incidents: &[Incident]) -> u64 {
        let is_minor = |i: &&Incident| i.state == IncidentState::Open && i.urgency == Urgency::None;
        let mut count = 0;
        for incident in incidents.iter().filter(is_minor) {
            if let Ok((_, decisions)) = self.incident_with_decisions(&incident.id).await {
                count += u64::from(self.row(incident, decisions.last()).is_harmless());
            }
        }
        count
    }

    /// Hashes the states and outcomes of this host's own incidents.
    fn digest_of(&self, incidents: &[Incident]) -> Digest {
        let own = incidents.iter().filter(|i| i.host == self.host);
        let state = |i: &Incident| {
            let entry = self.cache.outcome(&i.id).map(|cached| cached.entry.index);
            format!("{} {} {entry:?}\n", i.id, i.updated_at.as_millis())
        };
        Digest::of(own.map(state).collect::<String>().as_bytes())
    }

    pub(crate) async fn own_host(&self) -> HostView {
        let mut incidents = self.local_incidents().await.unwrap_or_default();
        incidents.retain(|incident| incident.host == self.host);
        HostView {
            host: self.host.clone(),
            node: Some(self.key.node_id()),
            environment: self.config.current().node.environment.clone(),
            tags: self.tags().await,
            state: "alive".into(),
            last_round_at: self.cache.last_cycle_at(),
            incidents_open: Some(count_open(&incidents) as u64),
        }
    }
}

/// Reports that `voter = "never"` costs the cluster its tolerance of a failure, or cannot be obeyed.
fn too_few_voters(members: usize, eligible: usize) -> Option<String> {
    let wanted = Policy::default().target(members).min(3);
    (eligible < wanted).then(|| {
        format!(
            "too few voters: {eligible} of {members} members may vote, so the cluster depends on a \
             single voter; set [cluster] voter to \"allow\" or \"prefer\" on {} more",
            wanted - eligible
        )
    })
}

/// Names a network or a disk that is slower than Raft's timeouts can follow.
fn latency_problems(latency: Latency, host_of: impl Fn(&NodeId) -> String) -> Vec<String> {
    let limit = format!(
        "above {} s, writes can time out and the leader can be lost",
        MAX_LATENCY.as_secs()
    );
    let distant = latency.round_trip.filter(|(_, time)| *time > MAX_LATENCY);
    let network = distant.map(|(voter, time)| {
        format!(
            "the network latency to the voter {} is high: a round trip takes {:.1} s; {limit}",
            host_of(&voter),
            time.as_secs_f64()
        )
    });
    let disk = (latency.sync > MAX_LATENCY).then(|| {
        format!(
            "the disk of the data directory is slow: a sync of the Raft log takes {:.1} s; {limit}",
            latency.sync.as_secs_f64()
        )
    });
    network.into_iter().chain(disk).collect()
}

/// Returns a warning unless every local token is confined to its own host.
fn access_warning(ledger: &Ledger) -> Option<AccessWarning> {
    Some(match ledger.local_token_scope() {
        LocalTokenScope::Cluster => AccessWarning {
            message:
                "local tokens are not confined, so root on any host administers the whole cluster"
                    .into(),
            fix: "run `hale user add NAME --role admin`, then `hale policy local-token own-host`"
                .into(),
        },
        LocalTokenScope::OwnHost => AccessWarning {
            message: format!(
                "the local token of {} is not confined since a recovery, so root on that host \
                 administers the whole cluster",
                ledger.exempt_host()?
            ),
            fix: "check that an admin's token works, then run `hale policy local-token own-host`"
                .into(),
        },
    })
}

fn count_open(incidents: &[Incident]) -> usize {
    incidents
        .iter()
        .filter(|i| i.state == IncidentState::Open)
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_few_voters_are_a_problem_only_if_never_is_the_cause() {
        for (members, eligible) in [(1, 1), (2, 1), (3, 3), (500, 3)] {
            assert_eq!(too_few_voters(members, eligible), None);
        }
        assert!(too_few_voters(2, 0).unwrap().ends_with("on 1 more"));
        assert!(too_few_voters(9, 1).unwrap().ends_with("on 2 more"));
    }

    #[test]
    fn only_latency_beyond_the_limit_is_a_problem() {
        let problems = |round_trip, sync| {
            let voter = hale_model::Keypair::from_seed(&[1; 32]).node_id();
            let latency = Latency {
                round_trip: Some((voter, Duration::from_millis(round_trip))),
                sync: Duration::from_millis(sync),
            };
            latency_problems(latency, |_| "db-2".into()).join("\n")
        };
        assert_eq!(problems(300, 300), "");
        assert!(problems(1400, 5).contains("voter db-2 is high: a round trip takes 1.4 s"));
        assert!(problems(1, 2500).contains("slow: a sync of the Raft log takes 2.5 s"));
    }
}
