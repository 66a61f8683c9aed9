//! Keeps this node's history of incidents and announcements in the local store.

mod just_before;
mod runs;

use hale_model::execution::Mode;
use hale_model::history::{
    AnnouncedPage, Approved, Harm, HostHistory, IncidentSummary, MIN_OUTAGE, ObservedPeriod,
    Restriction,
};
use hale_model::learned::Resolution;
use hale_model::notify::Notice;
use hale_model::risk::WatchedRisk;
use hale_model::sync::lock;
use hale_model::{
    ExecutionReport, HostName, Incident, IncidentId, OutcomeStatus, PlaybookName, Timestamp, human,
    redact,
};
use hale_storage::store::{Change, HostStore, Part};
use hale_support::{next_tick, now};
use runs::Runs;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const MAX_INCIDENTS: usize = 5000;
const MAX_PERIODS: usize = 1000;
const MAX_PAGES: usize = 64;
const MAX_TEXT_BYTES: usize = 200;
const RETENTION: Duration = Duration::from_secs(400 * 86_400);
/// A crash loses at most this much of the observed time.
const SAVE_INTERVAL: Duration = Duration::from_secs(300);
/// The key of the [`Header`]. The other keys are incident IDs.
const HEADER_KEY: &[u8] = b"/header";

/// The history. Changes never wait for the disk.
pub struct History {
    host: HostName,
    store: HostStore,
    started: Instant,
    state: Mutex<State>,
    changed: Notify,
    /// Held during a write, so that writes keep their order.
    saving: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// Without the current period.
    header: Header,
    incidents: BTreeMap<IncidentId, IncidentSummary>,
    unsaved: BTreeSet<IncidentId>,
    runs: Runs,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Header {
    observed: Vec<ObservedPeriod>,
    /// Earlier incidents were removed, so earlier time does not count either.
    complete_since: Timestamp,
    digest_until: Option<Timestamp>,
    /// The risks of each service that has been examined. Those of the host are under an empty name.
    risks: BTreeMap<String, Vec<WatchedRisk>>,
}

impl History {
    /// Loads the history from the local store.
    pub fn open(host: HostName, store: HostStore) -> Arc<Self> {
        let mut state = State::default();
        let rows = store.scan(Part::History);
        let rows =
            rows.inspect_err(|error| tracing::warn!(%error, "cannot read the incident history"));
        for (key, value) in rows.unwrap_or_default() {
            if key == HEADER_KEY {
                state.header = serde_json::from_slice(&value).unwrap_or_default();
            } else if let Ok(summary) = serde_json::from_slice::<IncidentSummary>(&value) {
                state.incidents.insert(summary.id.clone(), summary);
            }
        }
        Arc::new(Self {
            host,
            store,
            started: Instant::now(),
            state: Mutex::new(state),
            changed: Notify::new(),
            saving: tokio::sync::Mutex::default(),
        })
    }

    /// Notes an incident's current state. Returns whether an outage has just ended that no run has fixed.
    pub(super) fn observe(&self, incident: &Incident) -> bool {
        let text = |text: &str| human::truncate(&redact::text(text), MAX_TEXT_BYTES);
        let worst = incident
            .symptoms
            .iter()
            .rev()
            .max_by_key(|symptom| symptom.urgency);
        let mut state = lock(&self.state);
        let known = state.incidents.get(&incident.id);
        let mut harm = known.map(|known| known.harm.clone()).unwrap_or_default();
        let was_failing = harm.lasts();
        harm.observe(incident);
        let is_failing = harm.lasts();
        let is_outage = harm
            .span(now())
            .is_some_and(|(from, until)| until.since(from) >= MIN_OUTAGE)
            || known.is_some_and(|known| known.is_announced);
        let has_ended = was_failing && !is_failing;
        let run = state.runs.behind(&incident.id, now()).filter(|_| has_ended);
        if let Some(other) = run.and_then(|id| state.incidents.get(id))
            && other.harm.periods.is_empty()
        {
            harm.fixed_with = Some(other.id.clone());
        }
        // A person may step in right after a run has failed.
        let is_unexplained =
            has_ended && is_outage && run.is_none_or(|id| state.runs.has_failed(id));
        let summary = IncidentSummary {
            harm,
            approved: known.and_then(|known| known.approved.clone()),
            id: incident.id.clone(),
            host: incident.host.clone(),
            service: incident.service.clone(),
            title: text(&incident.title),
            symptom: text(worst.map_or(&incident.title, |symptom| &symptom.key)),
            urgency: incident.urgency,
            opened_at: incident.opened_at,
            ended_at: incident.resolved_at,
            detect_ms: known.and_then(|known| known.detect_ms),
            is_announced: known.is_some_and(|known| known.is_announced),
            is_fixed: known.is_some_and(|known| known.is_fixed),
            pages: known.map(|known| known.pages.clone()).unwrap_or_default(),
        };
        // A title can change in every cycle, and waits for the next write.
        if was_failing != is_failing || known.is_none_or(|known| known.ended_at != summary.ended_at)
        {
            self.changed.notify_one();
        }
        state.unsaved.insert(summary.id.clone());
        state.incidents.insert(summary.id.clone(), summary);
        is_unexplained
    }

    /// Notes that a run begins to change the host.
    pub(super) fn acting(&self, id: &IncidentId) {
        let mut state = lock(&self.state);
        // A manual run has no incident, and counts as a person's work.
        if state.incidents.contains_key(id) {
            state.runs.begin(id, now());
        }
    }

    /// Notes the outcome of a run or a request.
    pub(super) fn ended(
        &self,
        report: &ExecutionReport,
        restriction: impl FnOnce(&PlaybookName) -> Restriction,
    ) {
        let (incident, is_success) = (
            &report.incident,
            report.outcome.status == OutcomeStatus::Success,
        );
        let has_helped = is_success || report.outcome.is_progress();
        if let Some(plan) = &report.plan {
            lock(&self.state).runs.name(&incident.id, &plan.playbook);
        }
        lock(&self.state).runs.end(&incident.id, has_helped, now());
        if let (true, Mode::Approved { .. }, Some(decision)) =
            (is_success, &report.mode, &report.decision)
        {
            let approved = decision.proposed().and_then(|playbook| {
                Approved::of(decision, incident.service.as_ref(), restriction(playbook))
            });
            self.change(&incident.id, |summary| summary.approved = approved);
        }
    }

    /// Notes the cause, which is measured between the changes of an incident.
    pub(super) fn note_cause(&self, incident: &Incident) {
        self.change(&incident.id, |summary| summary.harm.note_cause(incident));
    }

    pub(super) fn harm(&self, id: &IncidentId) -> Option<Harm> {
        Some(lock(&self.state).incidents.get(id)?.harm.clone())
    }

    /// Returns how an incident's outage ended, if Hale did not fix it.
    pub fn resolution(&self, id: &IncidentId) -> Option<Resolution> {
        self.harm(id)?.resolution
    }

    /// Returns whether a run was changing the host at a time.
    pub(super) fn was_acting(&self, at: Timestamp) -> bool {
        lock(&self.state).runs.was_acting(at)
    }

    /// Returns whether a run has changed the host for an incident.
    pub(super) fn has_acted_for(&self, id: &IncidentId) -> bool {
        lock(&self.state).runs.has_acted_for(id)
    }

    /// Returns the risks of each service that has been examined.
    pub fn risks(&self) -> BTreeMap<String, Vec<WatchedRisk>> {
        lock(&self.state).header.risks.clone()
    }

    /// Replaces or, with `None`, forgets the risks of a service.
    pub(super) fn set_risks(&self, service: &str, risks: Option<Vec<WatchedRisk>>) {
        let all = &mut lock(&self.state).header.risks;
        if all.remove(service) != risks {
            self.changed.notify_one();
        }
        all.extend(risks.map(|risks| (service.to_owned(), risks)));
    }

    /// Notes the time to detect an incident that has just opened. `passed_at` is when the service's
    /// checks last passed, if they fail now.
    pub(super) fn detected(&self, incident: &Incident, passed_at: Option<Timestamp>) {
        let signals = incident.anomalies.iter().map(|anomaly| anomaly.since);
        let signals = signals.chain(incident.events.iter().map(|event| event.at));
        let began_at = signals
            .chain(passed_at)
            .fold(incident.opened_at, Timestamp::min);
        // A fault that outlasted an earlier incident was already known.
        let known_until = {
            let state = lock(&self.state);
            let earlier = state
                .incidents
                .values()
                .filter(|i| i.service == incident.service);
            earlier.filter_map(|i| i.ended_at).max().unwrap_or_default()
        };
        let took = now().since(began_at.max(known_until));
        self.change(&incident.id, |summary| {
            summary.detect_ms.get_or_insert(took.as_millis() as u64);
        });
    }

    /// Notes an unattended fix.
    pub(super) fn fixed(&self, id: &IncidentId) {
        self.change(id, |summary| summary.is_fixed = true);
    }

    /// Notes a notice that was queued for a receiver.
    pub(super) fn announced(&self, notice: &Notice) {
        let Some(id) = &notice.incident else { return };
        // The page of a root in the cluster is counted there.
        let is_shared = notice.detail.root.iter().any(|root| root.host.is_some());
        let is_page = notice.is_page() && !is_shared;
        self.change(id, |summary| {
            summary.is_announced = true;
            // Other messages about an open alert do not page again.
            let is_new =
                notice.detail.is_worse || summary.pages.iter().all(|page| page.key != notice.key);
            if is_page && is_new && summary.pages.len() < MAX_PAGES {
                let (at, key) = (notice.at, notice.key.clone());
                summary.pages.push(AnnouncedPage { at, key });
            }
        });
    }

    /// Returns the end of the last digest that this node compiled or learned of.
    pub fn digest_until(&self) -> Option<Timestamp> {
        lock(&self.state).header.digest_until
    }

    /// Notes the time up to which digests have been sent.
    pub fn set_digest_until(&self, until: Timestamp) {
        lock(&self.state).header.digest_until = Some(until);
        self.changed.notify_one();
    }

    /// Returns the history, without what ended before `since`.
    pub fn since(&self, since: Timestamp) -> HostHistory {
        let state = lock(&self.state);
        let header = self.header(&state, since);
        let incidents = state
            .incidents
            .values()
            .filter(|i| i.ended_at.is_none_or(|end| end >= since));
        HostHistory {
            host: self.host.clone(),
            observed: header.observed,
            incidents: incidents.cloned().collect(),
            digest_until: header.digest_until,
            risks: header.risks.into_values().flatten().collect(),
        }
    }

    pub(super) async fn save_forever(self: Arc<Self>) {
        loop {
            tokio::select! {
                () = self.changed.notified() => {}
                () = next_tick(SAVE_INTERVAL) => {}
            }
            self.save().await;
        }
    }

    pub(super) async fn save(&self) {
        let _saving = self.saving.lock().await;
        let (rows, unsaved) = self.take_unsaved();
        if let Err(error) = self.store.save(Part::History, rows).await {
            tracing::warn!(%error, "failed to save the incident history; retrying later");
            lock(&self.state)
                .unsaved
                .extend(unsaved.into_iter().rev().take(MAX_INCIDENTS));
        }
    }

    fn take_unsaved(&self) -> (Vec<Change>, Vec<IncidentId>) {
        let mut state = lock(&self.state);
        state.prune(now());
        let header = serde_json::to_vec(&self.header(&state, Timestamp::default()));
        let mut rows = vec![(HEADER_KEY.to_vec(), header.ok())];
        let unsaved = std::mem::take(&mut state.unsaved);
        for id in &unsaved {
            let value = state
                .incidents
                .get(id)
                .and_then(|i| serde_json::to_vec(i).ok());
            rows.push((id.as_str().into(), value));
        }
        (rows, unsaved.into_iter().collect())
    }

    /// Returns the header with the current period, whose length does not depend on the wall clock.
    fn header(&self, state: &State, since: Timestamp) -> Header {
        let (mut header, until) = (state.header.clone(), now());
        let (from, since) = (
            until.minus(self.started.elapsed()),
            since.max(header.complete_since),
        );
        header.observed.push(ObservedPeriod { from, until });
        header.observed.retain_mut(|period| {
            period.from = period.from.max(since);
            period.from < period.until
        });
        header
    }

    pub(super) fn change(&self, id: &IncidentId, change: impl FnOnce(&mut IncidentSummary)) {
        let mut state = lock(&self.state);
        if let Some(summary) = state.incidents.get_mut(id) {
            change(summary);
            state.unsaved.insert(id.clone());
            self.changed.notify_one();
        }
    }
}

impl State {
    /// Applies the limits. IDs sort by time.
    fn prune(&mut self, now: Timestamp) {
        let periods = &mut self.header.observed;
        if periods.len() >= MAX_PERIODS {
            // The oldest 2 are joined without the gap between them.
            let oldest = periods.remove(0);
            periods[0].from = periods[0].from.minus(oldest.until.since(oldest.from));
        }
        while let Some((id, oldest)) = self.incidents.first_key_value()
            && (self.incidents.len() > MAX_INCIDENTS || now.since(oldest.opened_at) > RETENTION)
        {
            self.header.complete_since = self.header.complete_since.max(oldest.opened_at);
            self.unsaved.insert(id.clone());
            self.incidents.pop_first();
        }
    }
}
