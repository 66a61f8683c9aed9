//! Watches the cluster itself: dead hosts, the quorum, the ledger's disk, clocks and archives.
//!
//! These incidents bypass the five actors, because no playbook treats them and they must be reported
//! while the ledger is unavailable. `policy` decides; this module performs its effects.

mod disk;
mod heartbeat;
mod policy;
mod undelivered;
mod view;
mod wording;

use super::notify::{Alert, Notifier};
use super::{Context, Dependencies, Pipeline};
use crate::audit::AuditLog;
use hale_consensus::ledger::RULES_WITH_FLEETS;
use hale_model::briefing::{Activity, Briefing};
use hale_model::ledger::{Answer, Command, FleetFault, FleetIncident, FleetIncidents};
use hale_model::sync::lock;
use hale_model::{
    Digest, Event, EventKind, EventSource, Incident, IncidentId, IncidentState, Level, Outcome,
    OutcomeStatus, Severity,
};
use hale_storage::data_dir::write_private;
use hale_support::now;
use policy::{Effect, Policy, View};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Interval between two views.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a write to the ledger. The next tick repeats it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum length of an outside signal in a title.
const MAX_SUMMARY_BYTES: usize = 512;
/// Precedes the ID in a status line about an incident.
pub const INCIDENT_REFERENCE: &str = "; see `hale why ";
/// The notification key of dead hosts, which their dependents share.
pub(super) const HOST_DOWN_KEY: &str = "fleet/host_down";
/// The file with the incidents that this node tracks by itself.
const INCIDENTS_FILE: &str = "cluster-incidents.json";

/// The incidents about the cluster, as this node knows them.
pub struct FleetWatch {
    deps: Dependencies,
    cluster: Option<Arc<hale_cluster::Shared>>,
    audit: Arc<AuditLog>,
    notifier: Notifier,
    context: Weak<Context>,
    own: Mutex<FleetIncidents>,
    clock_offsets: Mutex<Vec<Option<i64>>>,
}

impl FleetWatch {
    /// Starts watching. The tasks run until the returned set is dropped.
    pub fn start(
        deps: Dependencies,
        cluster: Option<Arc<hale_cluster::Shared>>,
        audit: Arc<AuditLog>,
        pipeline: &Pipeline,
    ) -> (Arc<Self>, JoinSet<()>) {
        let stored = std::fs::read(deps.data_dir.join(INCIDENTS_FILE)).ok();
        let own = stored.and_then(|bytes| {
            serde_json::from_slice(&bytes)
                .inspect_err(|e| {
                    tracing::warn!("failed to decode {INCIDENTS_FILE}; ignoring it: {e}")
                })
                .ok()
        });
        let this = Arc::new(Self {
            deps,
            cluster,
            audit,
            notifier: pipeline.notifier.clone(),
            context: Arc::downgrade(&pipeline.context),
            own: Mutex::new(own.unwrap_or_default()),
            clock_offsets: Mutex::default(),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&this).run());
        tasks.spawn(Arc::clone(&this).compare_clocks());
        tasks.spawn(Arc::clone(&this).register_participation());
        tasks.spawn(heartbeat::run(Arc::clone(&this)));
        (this, tasks)
    }

    /// Keeps this node's voter preference and expiry in the ledger equal to its configuration.
    async fn register_participation(self: Arc<Self>) {
        let (consensus, mut config) = (&self.deps.consensus, self.deps.config.subscribe());
        let node = consensus.node();
        loop {
            let change = consensus.next_change();
            let participation = config.borrow_and_update().cluster.participation();
            let is_due = consensus.read_stale(|l| {
                l.rules() >= RULES_WITH_FLEETS
                    && l.is_enrolled(&node)
                    && l.participation(&node) != participation
            });
            if is_due {
                let command = Command::Participation {
                    node,
                    participation,
                };
                self.write(command).await;
                tokio::time::sleep(TICK_INTERVAL).await;
                continue;
            }
            tokio::select! {
                () = change => {}
                Ok(()) = config.changed() => {}
            }
        }
    }

    /// Returns the incidents, open and resolved.
    pub fn incidents(&self) -> Vec<Incident> {
        self.stored().iter().map(|i| self.expand(i)).collect()
    }

    /// Returns one incident with its outcome. It has no decision and no audit record.
    pub fn incident(&self, id: &IncidentId) -> Option<(Incident, Outcome)> {
        let shared = |l: &hale_consensus::Ledger| l.fleet_incidents().get(id).cloned();
        let own = lock(&self.own).get(id).cloned();
        let stored = own.or_else(|| self.deps.consensus.read_stale(shared))?;
        let ended_at = stored.resolved_at.unwrap_or_else(now);
        let outcome = Outcome {
            status: OutcomeStatus::Escalated,
            resolution_time_seconds: ended_at.since(stored.opened_at).as_secs_f64(),
            verification_passed: false,
            verdict: None,
            conclusion: None,
            rollback_triggered: false,
            human_intervention_required: true,
            reason: stored.detail.clone(),
        };
        Some((self.expand(&stored), outcome))
    }

    /// Returns the briefing of one incident.
    pub fn briefing(&self, id: &IncidentId) -> Option<Briefing> {
        let stored = self.stored().into_iter().rfind(|stored| stored.id == *id)?;
        Some(wording::briefing(&stored, &self.expand(&stored)))
    }

    /// Returns one line for each open incident.
    pub fn problems(&self) -> Vec<String> {
        self.stored().iter().filter_map(problem).collect()
    }

    /// Returns those lines that every node has, because their incidents are in the ledger.
    pub fn shared_problems(&self) -> Vec<String> {
        let consensus = &self.deps.consensus;
        consensus.read_stale(|l| l.fleet_incidents().iter().filter_map(problem).collect())
    }

    fn stored(&self) -> Vec<FleetIncident> {
        let shared = |l: &hale_consensus::Ledger| l.fleet_incidents().iter().cloned().collect();
        let mut all: Vec<FleetIncident> = self.deps.consensus.read_stale(shared);
        all.extend(lock(&self.own).iter().cloned());
        all
    }

    async fn run(self: Arc<Self>) {
        let (mut policy, node) = (Policy::new(Instant::now()), self.deps.consensus.node());
        let mut is_disk_full = false;
        let mut search = disk::Search::default();
        loop {
            let change = self.deps.consensus.next_change();
            let mut view = self.view();
            self.deps.windows.save();
            is_disk_full = self.defer_to_disk_incident(&mut view, is_disk_full);
            search.update(&mut view, &self.deps.data_dir);
            for effect in policy.on(Instant::now(), now(), &view) {
                match effect {
                    Effect::Notify(incident) => self.notify(&incident, &view).await,
                    Effect::Store(incident) if incident.fault.is_shared() => {
                        // Without a quorum, each further write would wait for its timeout too.
                        if !self.write(Command::FleetIncident(incident)).await {
                            break;
                        }
                    }
                    Effect::Store(incident) => self.store_own(incident).await,
                }
            }
            if view.has_quorum && self.deps.consensus.read_stale(|l| l.is_stopped(&node)) {
                let is_stopped = false;
                self.write(Command::PlannedStop { node, is_stopped }).await;
            }
            // Delays the detection of faults, which are reported after 15 s or more.
            let is_quiet = view.members.len() <= 1 || self.deps.consensus.is_idle();
            let is_idle = is_quiet && !policy.has_timers();
            match is_idle {
                true => hale_support::next_tick_after(change, TICK_INTERVAL).await,
                false => hale_support::next_tick(TICK_INTERVAL).await,
            }
        }
    }

    /// Returns false if the ledger did not respond.
    async fn write(&self, command: Command) -> bool {
        let proposal = self.deps.consensus.propose(command);
        let answer = tokio::time::timeout(WRITE_TIMEOUT, proposal).await;
        if let Ok(Ok(Answer::Refused(refusal))) = &answer {
            tracing::debug!(%refusal, "the ledger rejected a change of the cluster's health");
        }
        matches!(answer, Ok(Ok(_)))
    }

    async fn store_own(&self, incident: FleetIncident) {
        let bytes = {
            let mut own = lock(&self.own);
            own.record(incident);
            serde_json::to_vec(&*own).unwrap_or_default()
        };
        let path = self.deps.data_dir.join(INCIDENTS_FILE);
        let written = tokio::task::spawn_blocking(move || write_private(&path, &bytes));
        // The incident may be about a disk that hangs.
        if let Ok(Ok(Err(error))) = tokio::time::timeout(WRITE_TIMEOUT, written).await {
            tracing::warn!(%error, "failed to save an incident; a restart will forget it");
        }
    }

    async fn notify(&self, stored: &FleetIncident, view: &View) {
        let incident = self.expand(stored);
        let mut alert = alert(stored, &incident, view);
        self.deps.history.observe(&incident);
        if incident.urgency == hale_model::Urgency::None && !self.notifier.every_anomaly() {
            return;
        }
        if let FleetFault::HostDown(host) = &stored.fault
            && stored.is_open()
        {
            let services = self.deps.consensus.read_stale(|l| {
                let nodes = l.roster().filter(|(_, name)| *name == host);
                Vec::from_iter(
                    nodes
                        .flat_map(|(node, _)| l.services(node))
                        .map(ToString::to_string),
                )
            });
            if !services.is_empty() {
                alert.briefing.headline += &format!(", with {}", services.join(", "));
            }
        }
        if stored.is_open() {
            tracing::error!(incident = %incident.id, "{}", incident.title);
            self.notifier.raise(alert).await;
        } else {
            tracing::info!(incident = %incident.id, "incident resolved");
            self.notifier.resolve(alert).await;
        }
    }

    /// Converts a stored incident to the form that the API and the notifier use.
    fn expand(&self, stored: &FleetIncident) -> Incident {
        let (config, host) = (self.deps.config.current(), &stored.host);
        let tags = match &self.cluster {
            Some(cluster) if *host != self.deps.host => cluster.members.tags_of(host),
            _ => config.telemetry.tags.clone(),
        };
        let reported = match &stored.fault {
            FleetFault::Undelivered(id) => (self.deps.consensus)
                .read_stale(|ledger| undelivered::event(ledger, id, stored.opened_at)),
            _ => None,
        };
        expand(stored, &config.node.environment, tags, reported)
    }
}

/// Builds an incident from a stored one, its host's labels and the outside report behind it.
fn expand(
    stored: &FleetIncident,
    environment: &str,
    tags: BTreeMap<String, String>,
    reported: Option<Event>,
) -> Incident {
    let host = &stored.host;
    let is_critical = matches!(&reported, Some(e) if e.level == Level::Critical);
    let (severity, level) = match stored.fault {
        _ if reported.iter().any(Event::is_informational) && !is_critical => {
            (Severity::Info, Level::Info)
        }
        _ if is_critical => (Severity::Critical, Level::Critical),
        FleetFault::HostDown(_)
        | FleetFault::QuorumLost
        | FleetFault::DiskFull
        | FleetFault::Stalled(_) => (Severity::Critical, Level::Critical),
        _ => (Severity::Warning, Level::Warning),
    };
    let key = key(&stored.fault);
    Incident {
        id: stored.id.clone(),
        host: host.clone(),
        environment: environment.to_owned(),
        service: reported.as_ref().and_then(|event| event.service.clone()),
        tags,
        opened_at: stored.opened_at,
        updated_at: stored.resolved_at.unwrap_or(stored.opened_at),
        resolved_at: stored.resolved_at,
        state: match stored.is_open() {
            true => IncidentState::Open,
            false => IncidentState::Resolved,
        },
        severity,
        title: title(stored),
        anomalies: vec![],
        events: vec![reported.unwrap_or_else(|| Event {
            at: stored.opened_at,
            source: EventSource::Sensor,
            kind: EventKind::ClusterFault,
            fields: [("fault".to_owned(), key.trim_start_matches("fleet/").into())].into(),
            service: None,
            level,
            template: key.to_owned(),
            message: stored.detail.clone(),
            count: 1,
            origin: "cluster".to_owned(),
        })],
        traces: None,
        cause: None,
        changes: vec![],
        holders: vec![],
        peers: vec![],
        symptoms: vec![],
        root: None,
        dependency_recovered_at: None,
        cause_kind: None,
        urgency: match severity {
            Severity::Critical => hale_model::Urgency::Page,
            Severity::Info => hale_model::Urgency::None,
            _ => hale_model::Urgency::Notice,
        },
        top_consumers: vec![],
        signature: Digest::of(format!("{host}\n{key}").as_bytes()),
        recurrence_30d: 0,
        earlier_fix: None,
        circumstances: Default::default(),
    }
}

fn alert(stored: &FleetIncident, incident: &Incident, view: &View) -> Alert {
    let mut alert = Alert::of(incident, &Activity::Diagnosing);
    alert.briefing = wording::briefing(stored, incident);
    // The page for the first host may be the only one, and may leave before the others are queued.
    if matches!(stored.fault, FleetFault::HostDown(_)) && stored.is_open() {
        let cause = &mut alert.briefing.cause;
        cause.splice(..0, wording::dead_hosts(&view.members));
        alert.is_counted = is_counted(stored, view);
    }
    // An outside signal is grouped by its own name, as on a member.
    if !matches!(stored.fault, FleetFault::Undelivered(_)) {
        alert.key = key(&stored.fault).to_owned();
    }
    alert
}

/// Returns whether a dead host was already missing when the message about another one was written.
fn is_counted(stored: &FleetIncident, view: &View) -> bool {
    let is_dead = |incident: &&FleetIncident| {
        incident.is_open()
            && matches!(incident.fault, FleetFault::HostDown(_))
            && view
                .members
                .iter()
                .any(|m| m.host == incident.host && m.is_expected())
    };
    let mut dead = Vec::from_iter(view.incidents.iter().filter(is_dead));
    dead.sort_by_key(|incident| incident.opened_at);
    dead.dedup_by(|later, announced| {
        later.opened_at.since(announced.opened_at) < policy::OUTAGE_DELAY
    });
    is_dead(&stored) && dead.iter().all(|announced| announced.id != stored.id)
}

/// Returns the notification key, which joins the same fault on several hosts into one page.
fn key(fault: &FleetFault) -> &'static str {
    match fault {
        FleetFault::HostDown(_) => HOST_DOWN_KEY,
        FleetFault::Stalled(_) => "fleet/stalled",
        FleetFault::QuorumLost => "fleet/quorum",
        FleetFault::DiskFull => "fleet/disk_full",
        FleetFault::ClockSkew => "fleet/clock_skew",
        FleetFault::BucketStalled(_) => "fleet/archive_bucket",
        FleetFault::DirectoryStalled(_) => "fleet/archive_directory",
        FleetFault::Undelivered(_) => "fleet/undelivered",
    }
}

fn problem(incident: &FleetIncident) -> Option<String> {
    let line = || format!("{}{INCIDENT_REFERENCE}{}`", title(incident), incident.id);
    let is_own = !matches!(incident.fault, FleetFault::Undelivered(_));
    (incident.is_open() && is_own).then(line)
}

fn title(incident: &FleetIncident) -> String {
    let host = &incident.host;
    match &incident.fault {
        FleetFault::HostDown(_) => format!("{host}: the host is down"),
        FleetFault::Stalled(_) => format!("{host}: the Hale node has stalled"),
        FleetFault::QuorumLost if incident.detail.starts_with(wording::CUT_OFF) => {
            format!("{host}: this host cannot reach the others, and has lost its quorum")
        }
        FleetFault::QuorumLost => format!("{host}: the cluster has lost its quorum"),
        FleetFault::DiskFull => format!("{host}: the ledger's disk is full"),
        FleetFault::ClockSkew => format!("{host}: the clock is skewed"),
        FleetFault::Undelivered(_) => {
            let parts = incident.detail.rsplit_once(wording::CANNOT_ACT);
            let summary = parts.map_or(incident.detail.as_str(), |(text, _)| text);
            format!(
                "{host}: {}",
                &summary[..summary.floor_char_boundary(MAX_SUMMARY_BYTES)]
            )
        }
        FleetFault::BucketStalled(name) | FleetFault::DirectoryStalled(name) => {
            format!("{host}: the audit archive {name} has stalled")
        }
    }
}
