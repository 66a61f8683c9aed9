//! Probes each address of a service in its own protocol, and compares the answer with the one that
//! it gave while it worked. The service's monitor judges the results.
//!
//! An address whose clients are seen to be served is left alone. A check with `learn` sends the probe
//! of its own address, and reports it.

mod answer;
mod names;
mod ports;
mod protocols;
mod provoked;
mod record;
mod round;
mod settings;
mod site;
mod store;
mod survey;
#[cfg(test)]
mod tests;
mod visit;

pub(crate) use provoked::PROBE_LAG;

#[cfg(any(test, fuzzing))]
pub(crate) use protocols::fuzz;
pub(crate) use store::Store;

use crate::feed::Feed;
use hale_host::Target;
use hale_model::Timestamp;
use hale_model::sync::lock;
use hale_monitor::{Report, Role};
use protocols::Address;
use record::{Record, Urgency};
use settings::Settings;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use survey::Survey;
use tokio::task::JoinHandle;

/// A service is probed on request only for this long after it was last watched.
const WATCH_TTL: Duration = Duration::from_secs(30);
/// The first probe waits until the service's logs are read, so that Hale sees what it provokes.
const READER_DELAY: Duration = Duration::from_secs(3);
/// How long a diagnosis waits for a survey and the probes.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_millis(4500);

/// The sender of one service's probes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Prober {
    feed: Feed,
    store: Arc<Store>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    target: Target,
    settings: Settings,
    records: BTreeMap<Address, Record>,
    survey: Option<Arc<Survey>>,
    /// When the service last started or changed, as its monitor last said.
    changed_at: Option<Timestamp>,
    watched_at: Option<Instant>,
    tended_since: Option<Instant>,
    round: Option<JoinHandle<()>>,
    round_at: Option<Instant>,
    provoked: provoked::Provoked,
    /// Whether its proxy's probe fails, so that its own are due.
    is_suspected: bool,
}

impl State {
    fn watch(&mut self, target: &Target) {
        self.watched_at = Some(Instant::now());
        if self.target.settings != target.settings {
            self.target = target.clone();
            self.settings = Settings::of(target);
            self.survey = None;
        }
    }

    fn is_failing(&self) -> bool {
        self.records.values().any(|record| record.trouble.is_some())
    }
}

impl Prober {
    pub(crate) fn new(feed: Feed, store: Arc<Store>) -> Self {
        let known = store.claim(&feed.name).into_iter();
        let records = known.map(|(address, knowledge)| (address, Record::of(knowledge)));
        let state = State {
            records: records.collect(),
            ..State::default()
        };
        Self {
            feed,
            store,
            state: Arc::new(Mutex::new(state)),
        }
    }

    fn with<T>(&self, use_it: impl FnOnce(&mut State) -> T) -> T {
        use_it(&mut lock(&self.state))
    }

    /// Starts the probes that are due, in the background. Call it at each poll.
    pub(crate) fn tend(&self, target: &Target, report: &Report) {
        if report.is_amiss() {
            self.with(|state| state.provoked.note_fault(Instant::now()));
        }

        if !self.store.is_open() {
            return;
        }
        let changed_at = self.feed.with(|monitor| monitor.changed_at());
        let mut state = lock(&self.state);
        state.watch(target);

        // What was learned before a change must be tested while clients can still refute a failure.
        let has_changed = std::mem::replace(&mut state.changed_at, changed_at) != changed_at;
        for record in state.records.values_mut() {
            record.is_stale |= has_changed || report.is_down() && !record.is_site;
        }
        if has_changed {
            state.survey.take_if(|survey| survey.main.is_none());
        }

        let urgency = match std::mem::take(&mut state.is_suspected) {
            true => Urgency::Alarm,
            false if report.is_amiss() => Urgency::Doubt,
            false => Urgency::Routine,
        };
        let is_idle = state.round.as_ref().is_none_or(JoinHandle::is_finished);
        let is_heard = state
            .tended_since
            .get_or_insert_with(Instant::now)
            .elapsed()
            >= READER_DELAY;
        if is_idle && is_heard && !report.is_down() && (has_changed || self.is_due(&state, urgency))
        {
            state.round_at = Some(Instant::now());
            state.round = Some(tokio::spawn(self.clone().run(target.clone(), urgency)));
        }
    }

    fn is_due(&self, state: &State, urgency: Urgency) -> bool {
        let now = Instant::now();
        let has_rested = state.round_at.is_none_or(|at| now - at >= visit::TIMEOUT);
        let Some(survey) = &state.survey else {
            return has_rested;
        };

        let is_due = |address: &Address| {
            state.records.get(address).is_some_and(|record| {
                let is_asked = !record.is_site
                    && record.is_due(now, urgency, self.is_serving(address, record));
                is_asked || record.is_due_to_learn(now)
            })
        };
        survey.is_old() && has_rested || survey.main.is_some() && survey.open.keys().any(is_due)
    }

    /// Returns whether the clients of an address show what its probe would.
    fn is_serving(&self, address: &Address, record: &Record) -> bool {
        let has_status = record
            .proven()
            .is_some_and(|(_, usual)| usual.status.is_some());
        !matches!(address, Address::Udp(_)) && self.feed.is_serving(address.port(), has_status)
    }

    async fn run(self, target: Target, urgency: Urgency) {
        if let Some(survey) = Box::pin(self.ask(&target, urgency)).await {
            Box::pin(self.learn(&survey)).await;
        }
    }

    /// Probes a service once, without a watch.
    pub(crate) async fn explore(&self, target: Target) {
        self.with(|state| state.watch(&target));
        Box::pin(self.clone().run(target, Urgency::Routine)).await;
    }

    /// Repeats the probes of a watched service now.
    pub(crate) async fn ask_now(&self) {
        let target = self.with(|state| {
            let is_watched = state.watched_at.is_some_and(|at| at.elapsed() < WATCH_TTL);
            let has_probes = state.records.values().any(|one| one.proven().is_some());
            (is_watched && has_probes).then(|| state.target.clone())
        });
        if let Some(target) = target {
            let round = Box::pin(self.ask(&target, Urgency::Diagnosis));
            let _ = tokio::time::timeout(DIAGNOSIS_TIMEOUT, round).await;
        }
    }

    /// Makes its probes due, because those of its proxy fail.
    pub(crate) fn suspect(&self) {
        self.with(|state| state.is_suspected = true);
    }

    /// Takes an error that the service has just logged. Returns whether a probe is its cause.
    pub(crate) fn has_provoked(&self, line: &str) -> bool {
        self.with(|state| state.provoked.take(line, Instant::now()))
    }

    /// Returns the same for a line of any age, and learns nothing from it.
    pub(crate) fn provokes(&self, line: &str) -> bool {
        self.with(|state| state.provoked.includes(line))
    }

    /// Returns whether a probe may have written to the service's logs within a period.
    pub(crate) fn has_sent_within(&self, period: Duration) -> bool {
        self.with(|state| {
            state
                .provoked
                .sent_at
                .is_some_and(|at| at.elapsed() < period)
        })
    }

    /// Returns what the service's settings and programs say about its role.
    pub(crate) fn role(&self) -> Role {
        self.with(|state| Role {
            is_proxy: state.survey.as_ref().is_some_and(|survey| survey.is_proxy),
            is_store: state.survey.as_ref().is_some_and(|survey| survey.is_store),
            port: state.settings.port,
            ..Role::default()
        })
    }

    /// Returns the probes that have passed, such as "IMAP at 127.0.0.1:143", each with its port.
    pub(crate) fn proven(&self) -> Vec<(Option<u16>, String)> {
        let describe = |(address, record): (&Address, &Record)| {
            let (question, usual) = record.proven()?;
            let when = if usual.is_costly {
                " when in doubt"
            } else {
                ""
            };
            Some((address.port(), format!("{}{when}", question.at(address))))
        };
        self.with(|state| state.records.iter().filter_map(describe).collect())
    }
}
