//! Drives [`hale_decision::paging`]. It runs beside the actors and waits for none of them, nor for
//! the ledger, so that nothing that is stuck can delay a page.

mod roots;
#[cfg(test)]
mod tests;
mod verdicts;

use super::notify::Alert;
use super::{CALL_TIMEOUT, Context, timeline};
use hale_config::NotifyConfig;
use hale_decision::actor as decision;
use hale_decision::incident::Change;
use hale_decision::paging::{Effect, Event, Message, Pager, Settings, Status, Withheld, alert_key};
use hale_model::briefing::{Activity, Briefing};
use hale_model::ledger::Approval;
use hale_model::notify::{AlertRoot, Detail, News, Notice, NoticeKind};
use hale_model::sync::lock;
use hale_model::{Incident, IncidentId, ServiceName, Timestamp, Urgency};
use hale_storage::data_dir::write_private;
use hale_support::now;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

/// The file with the policy's state.
const STATE_FILE: &str = "paging.json";
/// Interval at which the policy is polled while it tracks an incident.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The same while it only waits for the end of an episode.
const EPISODE_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// Time for the first collection cycle, which ends the symptoms that ended while the node was down.
const STARTUP_DELAY: Duration = Duration::from_secs(3);

/// The policy and its file.
pub(super) struct Paging {
    pager: Mutex<Pager<Activity>>,
    path: PathBuf,
    is_unsaved: AtomicBool,
    changed: Notify,
    relink: Notify,
    roots: roots::Roots,
    /// The services that were watched when their tracked incidents opened.
    watched: Mutex<BTreeSet<ServiceName>>,
    /// Held from a poll until its messages are queued, so that no save can mark them as sent earlier.
    sending: tokio::sync::Mutex<()>,
}

impl Paging {
    /// Loads the state. If it is lost, open incidents are announced again.
    pub(super) fn load(data_dir: &Path) -> Self {
        let path = data_dir.join(STATE_FILE);
        let saved = std::fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        let pager = saved.unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(%error, "cannot read {STATE_FILE}; notifications may be repeated");
            }
            Pager::default()
        });
        Self {
            pager: Mutex::new(pager),
            path,
            is_unsaved: AtomicBool::new(false),
            changed: Notify::new(),
            relink: Notify::new(),
            roots: roots::Roots::default(),
            watched: Mutex::default(),
            sending: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn on_change(&self, change: &Change) {
        lock(&self.pager).on_change(now(), change);
        self.is_unsaved.store(true, Ordering::SeqCst);
        self.changed.notify_one();
        self.relink.notify_one();
    }

    /// Returns false if the incident is not tracked.
    pub(super) fn on(&self, id: &IncidentId, event: Event<Activity>) -> bool {
        // Measurements are frequent, and are made again after a restart.
        let is_durable = !matches!(event, Event::Measured(_) | Event::Examined(_));
        let is_tracked = lock(&self.pager).on(now(), id, event);
        (self.is_unsaved).fetch_or(is_tracked && is_durable, Ordering::SeqCst);
        is_tracked
    }

    /// Returns a view of each tracked incident that has one.
    pub(super) fn select<T>(&self, view: impl Fn(&hale_model::Incident) -> Option<T>) -> Vec<T> {
        lock(&self.pager).incidents().filter_map(view).collect()
    }

    /// Visits the state of each tracked incident.
    pub(super) fn for_each_status(&self, visit: impl FnMut(Status<'_, Activity>)) {
        lock(&self.pager).statuses().for_each(visit);
    }

    pub(super) fn is_open(&self, id: &IncidentId) -> bool {
        (lock(&self.pager).incidents()).any(|i| i.id == *id && i.resolved_at.is_none())
    }

    pub(super) fn is_ordinary_work(&self, id: &IncidentId) -> bool {
        lock(&self.pager).is_ordinary_work(id)
    }

    pub(super) fn is_mere_deviation(&self, id: &IncidentId) -> bool {
        lock(&self.pager).is_mere_deviation(id)
    }

    /// Returns the open incidents of services that need attention, each with its current urgency.
    pub(super) fn failing_services(&self) -> Vec<(IncidentId, ServiceName, Urgency)> {
        let pager = lock(&self.pager);
        let open = pager.incidents().filter(|i| i.resolved_at.is_none());
        let failing = open.filter_map(|incident| {
            let lasting = incident.symptoms.iter().filter(|s| s.ended_at.is_none());
            let urgency = lasting
                .map(|s| s.urgency)
                .max()
                .filter(|u| *u > Urgency::None)?;
            Some((incident.id.clone(), incident.service.clone()?, urgency))
        });
        failing.collect()
    }

    /// Writes the state if it has changed.
    pub(super) async fn save(&self) {
        let _sending = self.sending.lock().await;
        if !self.is_unsaved.swap(false, Ordering::SeqCst) {
            return;
        }
        let bytes = serde_json::to_vec(&*lock(&self.pager)).unwrap_or_default();
        let path = self.path.clone();
        let written = tokio::task::spawn_blocking(move || write_private(&path, &bytes));
        if let Ok(Err(error)) = written.await {
            tracing::warn!(%error, "failed to save {STATE_FILE}; a restart may repeat notifications");
        }
    }
}

impl Context {
    /// Catches up with changes of incidents that were stored just before the node stopped.
    pub(super) async fn resume_paging(&self) {
        let asked_at = now();
        let listed = (self.slots.decision).call(CALL_TIMEOUT, decision::Message::ListIncidents);
        if let Some(incidents) = listed.await {
            lock(&self.paging.pager).resume(asked_at, incidents);
        }
    }

    pub(super) async fn page_forever(self: Arc<Self>) {
        tokio::time::sleep(STARTUP_DELAY).await;
        loop {
            self.compare_with_peers();
            self.send_due().await;
            self.examine_recoveries();
            self.paging.save().await;
            let is_idle = lock(&self.paging.pager).incidents().next().is_none();
            let has_episode = lock(&self.paging.pager).has_episode();
            let changed = self.paging.changed.notified();
            match (is_idle, has_episode) {
                (true, false) => changed.await,
                (true, true) => {
                    let woken = tokio::time::timeout(EPISODE_POLL_INTERVAL, changed);
                    woken.await.ok();
                }
                (false, _) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Counts the members that run an incident's service, if that fails its clients.
    fn replicas(&self, incident: &Incident) -> usize {
        use hale_model::SymptomKind::{Check, Down, Requests};
        let is_down = incident
            .symptoms
            .iter()
            .any(|s| matches!(s.kind, Check | Down | Requests));
        incident
            .service
            .as_ref()
            .filter(|_| is_down)
            .map_or(0, |service| {
                self.read_stale(|l| {
                    l.roster()
                        .filter(|(node, _)| {
                            !l.is_stopped(node) && l.services(node).contains(service)
                        })
                        .count()
                })
            })
    }

    async fn send_due(self: &Arc<Self>) {
        let (paging, config) = (&self.paging, self.deps.config.current());
        let has_quorum = self.deps.consensus.metrics().leader.is_some();
        lock(&paging.pager).set_quorum(now(), has_quorum);
        let settings = Settings {
            recovery_period: Some(self.recovery_period()),
            ..settings(&config.notify, self.notifier.every_anomaly())
        };
        let services =
            BTreeSet::from_iter(lock(&paging.pager).incidents().map(|i| i.service.clone()));
        // For a proxy, the lookup reads the host.
        let until = tokio::time::Instant::now() + POLL_INTERVAL;
        let held = [self.deploys.watched_dependents(), self.replaced_services()].concat();
        let mut held = Vec::from_iter(held.into_iter().map(Some));
        for service in services {
            let window = Arc::clone(self).covering_window(service.clone());
            let window = tokio::time::timeout_at(until, window).await.ok().flatten();
            held.extend(window.map(|_| service));
        }
        let windows: Vec<_> = self.read_stale(|l| self.deps.windows.active(l));
        let is_held = |incident: &Incident| {
            let root = incident
                .root
                .as_ref()
                .and_then(|root| Some((root.host.as_ref()?, root.service.as_ref())));
            held.contains(&incident.service)
                || root
                    .is_some_and(|(host, service)| windows.iter().any(|w| w.covers(host, service)))
        };
        self.tell_terminals(is_held);

        let tracked = paging.select(|incident| Some(incident.id.clone()));
        let resolved: Vec<_> = self.read_stale(|l| {
            let is_resolved =
                |id: &&IncidentId| l.outbox().alert_of(id).is_some_and(|a| !a.is_open());
            tracked.iter().filter(is_resolved).cloned().collect()
        });
        lock(&paging.pager).forget_resolved(|id| resolved.contains(id));

        let _sending = paging.sending.lock().await;
        let effects = lock(&paging.pager).poll(now(), &settings, is_held);
        for effect in effects {
            match effect {
                Effect::Send(mut message) => {
                    self.known_good.peers.annotate(&mut message.incident);
                    let approval = match &message.kind {
                        NoticeKind::Approval { id, .. } => {
                            self.read_stale(|l| l.approval(id).cloned())
                        }
                        _ => None,
                    };
                    let incident = message.incident.clone();
                    message.news.replicas = self.replicas(&incident);
                    let is_useless_fix = is_useless_fix(&message);
                    let mut notice = notice(*message, approval.as_ref(), has_quorum, now());
                    if is_useless_fix && self.notifier.held_by(&notice).is_none() {
                        notice.detail.harm = Detail::REVISION.into();
                    }
                    self.add_resolution(&incident, &mut notice);
                    if notice.is_page() && !notice.detail.is_quiet {
                        if let Some(stage) = self.notifier.held_by(&notice) {
                            self.publish(timeline::withheld(
                                &incident,
                                &Withheld::Stage(stage),
                                now(),
                            ));
                        }
                        notice.detail.is_quiet =
                            !has_quorum && self.is_paged_by_root(&notice).await;
                        if let Some(id) = notice.incident.clone() {
                            paging
                                .roots
                                .record_page(id, self.notifier.reached_by(&notice));
                        }
                    }
                    self.notifier.submit(notice).await;
                    paging.is_unsaved.store(true, Ordering::SeqCst);
                }
                Effect::Measure(incident) => {
                    tokio::spawn(Arc::clone(self).measure(*incident));
                }
                Effect::Withhold(incident, reason) => {
                    self.publish(timeline::withheld(&incident, &reason, now()));
                }
            }
        }
    }
}

/// Returns the settings of the policy.
pub(super) fn settings(notify: &NotifyConfig, every_anomaly: bool) -> Settings {
    Settings {
        deadline: notify.deadline.0,
        page_delay: notify.page_delay(),
        every_anomaly,
        recovery_period: None,
    }
}

/// Returns whether a message would page again only because a run that no person approved has not helped.
fn is_useless_fix(message: &Message<Activity>) -> bool {
    let is_unattended = matches!(&message.content, Some(Activity::Ended(run)) if run.by.is_none());
    is_unattended && message.news.is_only_failure
}

/// Puts a message of the policy into words.
pub(super) fn notice(
    message: Message<Activity>,
    approval: Option<&Approval>,
    has_quorum: bool,
    at: Timestamp,
) -> Notice {
    let (mut incident, kind) = (message.incident, message.kind);
    if kind.opens() && message.urgency == Urgency::Page {
        // A flapping check may be between two incidents.
        incident.resolved_at = None;
    } else if kind == NoticeKind::Recovered {
        // A warning may outlast the harm.
        incident.resolved_at.get_or_insert(at);
    }
    let unconfirmed_fix = match (&kind, &message.content, &message.doubt) {
        (NoticeKind::Fixed { .. }, Some(Activity::Ended(run)), Some(doubt)) => {
            Some(Briefing::of_unconfirmed_fix(&incident, run, doubt))
        }
        _ => None,
    };
    let is_failing = kind.opens() || message.is_revision;
    let activity = match (message.doubt, message.content) {
        (Some(doubt), _) => Activity::Closed(doubt),
        (_, None | Some(Activity::Running(_) | Activity::AwaitingTurn(_)))
            if kind.opens() && !has_quorum =>
        {
            Activity::NoQuorum
        }
        (_, Some(activity)) if is_failing => activity.while_failing(),
        (_, content) => content.unwrap_or_default(),
    };
    let mut alert = Alert::of(&incident, &activity);
    let is_unconfirmed_fix = unconfirmed_fix.is_some();
    if let Some(briefing) = unconfirmed_fix {
        alert.briefing = briefing;
    }
    if message.is_preparing {
        alert.briefing.mark_preparing(&activity);
    }
    alert.briefing.cause.extend(message.clue);
    if let Some(approval) = approval {
        alert = alert.with_plan(approval);
    }
    let environment = &incident.environment;
    alert.key = alert_key(&incident, &message.key);
    let mut notice = match message.is_revision && !kind.opens() {
        // Unlike other updates, it has the diffs.
        true => Notice {
            kind,
            ..alert.into_notice(NoticeKind::Raised, environment, at)
        },
        false => alert.into_notice(kind, environment, at),
    };
    let detail = &mut notice.detail;
    detail.is_quiet = message.is_quiet;
    detail.news = Some(News {
        failure: activity.failure(),
        ..message.news
    });
    detail.root = message.root.map(|root| AlertRoot {
        key: root.key,
        host: root.host,
        service: root.service,
        incident: root.incident,
        title: root.title,
    });
    (detail.urgency, detail.is_due) = (message.urgency, message.is_due);
    (detail.is_worse, detail.resolves) = (message.is_worse, message.resolves);
    if let Some(symptom) = incident.symptoms.first().filter(|_| message.is_worse) {
        // The key can contain a log line.
        detail.harm = hale_model::Digest::of(symptom.key.as_bytes()).short();
    }
    if message.is_revision {
        detail.harm = Detail::REVISION.into();
    } else if is_unconfirmed_fix {
        detail.harm = Detail::UNCONFIRMED.into();
    }
    notice
}
