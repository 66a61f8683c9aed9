//! Turns what happens on this host into notices for `hale-notify`, which groups and delivers them.
//!
//! No call waits for the ledger or the network. Each returns once its notice is on this node's disk.

mod alert;
mod details;
mod node;
#[cfg(test)]
mod tests;
mod traces;
mod wording;

pub(crate) use alert::Alert;
pub(crate) use hale_notify::ConfigError as NotifyError;

use super::Dependencies;
use crate::config::{NotifyConfig, SharedConfig};
use crate::support::now;
use hale_model::execution::OutcomeStatus;
use hale_model::ledger::{Approval, EntryRef, Note};
use hale_model::notify::{Notice, NoticeKind};
use hale_model::record::Record;
use hale_model::review::Review;
use hale_model::sync::lock;
use hale_model::{Analysis, HostName, Incident, IncidentId, PlaybookName, ServiceName, Severity};
use hale_notify::Engine;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The number of recent incidents that are remembered.
const MAX_KNOWN_INCIDENTS: usize = 1024;

/// A handle for sending notifications. It does nothing if no notifier is configured.
#[derive(Clone)]
pub(crate) struct Notifier(Arc<Inner>);

struct Inner {
    engine: Arc<Engine<node::Node>>,
    host: HostName,
    environment: String,
    config: SharedConfig,
    /// Records and approvals lack what groups them, and can arrive after the recovery.
    incidents: Mutex<BTreeMap<IncidentId, Known>>,
    traces: Mutex<traces::Traces>,
}

#[derive(Clone)]
struct Known {
    alert: Alert,
    is_recovered: bool,
}

impl Notifier {
    /// Starts the engine, which resumes what this node had queued.
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub(crate) fn start(deps: &Dependencies) -> Result<Self, NotifyError> {
        let config = deps.config.current();
        let node = node::Node::new(deps);
        let saved = node.load();
        Ok(Self(Arc::new(Inner {
            engine: Engine::start(node, &config.notify, saved.as_deref())?,
            host: deps.host.clone(),
            environment: config.node.environment.clone(),
            config: deps.config.clone(),
            incidents: Mutex::default(),
            traces: Mutex::default(),
        })))
    }

    /// Replaces the configuration. After an error, the old one stays in force.
    pub(crate) fn reconfigure(&self, config: &NotifyConfig) -> Result<(), NotifyError> {
        self.0.engine.reconfigure(config)
    }

    /// Opens an alert, unless it is already open for its host. Returns whether it is on disk.
    pub(crate) async fn raise(&self, alert: Alert) -> bool {
        self.remember(&alert, false);
        self.submit(self.notice(NoticeKind::Raised, alert)).await
    }

    /// Opens an alert, or notifies again of an open one. With the severity `info` it only informs.
    /// Returns whether it is on disk.
    pub(crate) async fn follow_up(&self, alert: Alert) -> bool {
        let kind = match alert.severity {
            Severity::Info => NoticeKind::Update,
            _ => NoticeKind::Unresolved(OutcomeStatus::Escalated),
        };
        if kind.opens() {
            self.remember(&alert, false);
        }
        self.submit(self.notice(kind, alert)).await
    }

    /// Reports that a host has recovered. Returns whether it is on disk.
    pub(crate) async fn resolve(&self, alert: Alert) -> bool {
        self.remember(&alert, true);
        self.submit(self.notice(NoticeKind::Recovered, alert)).await
    }

    /// Notes an open incident, whose record or approval may follow.
    pub(crate) fn observe(&self, incident: &Incident) {
        if incident.resolved_at.is_none() {
            lock(&self.0.traces).observe(incident);
            self.remember(&Alert::of(incident, ""), false);
        }
    }

    /// Notes an incident's trace evidence, and sends it if an earlier notice lacked its downstream.
    pub(crate) async fn update(&self, incident: &Incident) {
        let late = lock(&self.0.traces).update(incident);
        if let Some(text) = late {
            self.submit(self.notice(NoticeKind::Update, Alert::of(incident, text)))
                .await;
        }
    }

    /// Notifies that a plan needs approval. Repeating this for one request sends nothing.
    pub(crate) async fn approval_requested(&self, approval: &Approval) {
        let review = Review::of(approval);
        let title = match review.title.is_empty() {
            true => approval.playbook.to_string(),
            false => review.title.clone(),
        };
        let unknown = Alert {
            incident: Some(approval.incident.clone()),
            severity: review.severity.unwrap_or(Severity::Warning),
            analysis: review.analysis.clone(),
            ..self.own_alert(review.service.clone(), approval.playbook.as_str(), title)
        };
        let kind = NoticeKind::Approval {
            id: approval.id.clone(),
            plan_digest: approval.plan_digest,
        };
        let id = &approval.id;
        let next = format!("`hale approve {id}` or `hale deny {id}`");
        let text = wording::approval(approval, &review);
        let plan = wording::plan(approval, &review);
        self.report(kind, unknown, text, plan, next).await;
    }

    /// Notifies that the host share circuit breaker delays a run.
    pub(crate) async fn breaker_tripped(
        &self,
        playbook: &PlaybookName,
        service: Option<ServiceName>,
        limit: &str,
    ) {
        let title = format!("{playbook} is waiting for runs on other hosts");
        let alert = self.own_alert(service, &format!("breaker/{playbook}"), title);
        let (text, next) = (format!("The limit is {limit}."), "`hale leases`".into());
        self.report(NoticeKind::Delayed, alert, text, String::new(), next)
            .await;
    }

    /// Notifies that a problem record was opened.
    pub(crate) async fn note_opened(&self, note: &Note) {
        let (id, playbook) = (&note.incident, &note.playbook);
        let unknown = Alert {
            incident: Some(id.clone()),
            ..self.own_alert(note.service.clone(), playbook.as_str(), note.title.clone())
        };
        let text = format!(
            "{} times in 30 days. {playbook} does not fix the cause and now requires approval.",
            note.times
        );
        let next = format!("`hale why {id}`, then `hale note close {id} --cause …`");
        self.report(NoticeKind::Recurring, unknown, text, String::new(), next)
            .await;
    }

    /// Notifies of an outcome. `entry` is `None` if an earlier attempt committed the record.
    pub(crate) async fn recorded(&self, record: &Record, entry: Option<&EntryRef>) {
        let context = &record.incident_context;
        let service = context.tags.get("service").and_then(|s| s.parse().ok());
        let anomaly = context.anomaly.as_ref();
        let metric = anomaly.and_then(|a| a.metric.split('{').next());
        let signal = metric.or(record.decision.playbook_selected.as_deref());
        let signal = signal.unwrap_or(&context.title);
        let unknown = Alert {
            incident: Some(record.incident_id.clone()),
            severity: anomaly.map_or(Severity::Warning, |a| a.severity),
            analysis: context.analysis.clone(),
            ..self.own_alert(service, signal, context.title.clone())
        };
        if let Some(kind) = wording::kind(record) {
            let next = format!("`hale why {}`", record.incident_id);
            let text = wording::outcome(record, entry);
            self.report(kind, unknown.clone(), text, String::new(), next)
                .await;
        }
        if let Some(text) = wording::end_of_manual_run(record) {
            // Without the incident, it also matches an earlier failure of the playbook.
            let (incident, text) = (None, text.to_owned());
            self.resolve(Alert {
                incident,
                text,
                ..unknown
            })
            .await;
        }
    }

    /// Sends a test alert to each notifier, or only to the named one. Returns the name of each,
    /// with the cause if it failed.
    pub(crate) async fn test(&self, only: Option<&str>, by: &str) -> Vec<(String, Option<String>)> {
        let key = format!("test/{}/{}", self.0.host, now().as_millis());
        let alert = Alert {
            severity: Severity::Info,
            text: format!("{by} ran `hale notify test`. Nothing is wrong."),
            ..self.own_alert(None, &key, "test notification".into())
        };
        let notice = self.notice(NoticeKind::Raised, alert);
        self.0.engine.test(only, &notice).await
    }

    /// Returns the queues and the counters.
    pub(crate) fn status(&self) -> hale_notify::Status {
        self.0.engine.status()
    }

    /// Reacts to a change of the ledger's outbox.
    pub(crate) fn wake(&self) {
        self.0.engine.wake();
    }

    /// Completes the attempts in progress, for at most `limit`. The rest stays queued.
    pub(crate) async fn stop(&self, limit: Duration) {
        self.0.engine.stop(limit).await;
    }

    /// Notifies about an incident of this host. `unknown` describes it if it was not observed, as
    /// for a manual run.
    async fn report(
        &self,
        kind: NoticeKind,
        unknown: Alert,
        text: String,
        plan: String,
        next: String,
    ) {
        let id = unknown.incident.clone();
        let known = || lock(&self.0.incidents).get(id.as_ref()?).cloned();
        let analysis = unknown.analysis.clone();
        let mut alert = known().map_or(unknown, |known| known.alert);
        // A request or record explains its own plan, even if the incident was evaluated again.
        if analysis != Analysis::default() {
            alert.analysis = analysis;
        }
        let opens = kind.opens();
        let notice = self.notice(
            kind,
            Alert {
                text,
                plan,
                ..alert
            },
        );
        self.submit(Notice { next, ..notice }).await;
        if let Some(known) = known().filter(|known| opens && known.is_recovered) {
            self.resolve(known.alert).await;
        }
    }

    fn own_alert(&self, service: Option<ServiceName>, signal: &str, title: String) -> Alert {
        Alert {
            key: alert::key(&self.0.environment, service.as_ref(), signal),
            severity: Severity::Warning,
            host: self.0.host.clone(),
            service,
            tags: self.0.config.current().telemetry.tags.clone(),
            incident: None,
            title,
            text: String::new(),
            analysis: Analysis::default(),
            plan: String::new(),
        }
    }

    fn notice(&self, kind: NoticeKind, mut alert: Alert) -> Notice {
        if kind.opens() {
            lock(&self.0.traces).annotate(&mut alert);
        }
        alert.into_notice(kind, &self.0.environment, now())
    }

    async fn submit(&self, notice: Notice) -> bool {
        self.0.engine.submit(notice).await
    }

    fn remember(&self, alert: &Alert, is_recovered: bool) {
        let Some(id) = &alert.incident else { return };
        let mut incidents = lock(&self.0.incidents);
        let known = Known {
            alert: alert.clone(),
            is_recovered,
        };
        incidents.insert(id.clone(), known);
        if incidents.len() > MAX_KNOWN_INCIDENTS {
            incidents.pop_first();
        }
    }
}
