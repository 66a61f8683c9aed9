//! Visits the addresses of one service that are due.

use super::protocols::Address;
use super::record::{Knowledge, Record, Urgency};
use super::survey::Survey;
use super::visit::{TIMEOUT, Visit};
use super::{Prober, State};
use futures_util::future::join_all;
use hale_host::{Target, blocking};
use hale_monitor::{Input, Observation, Source};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An unknown port is tried only once, so its server should have finished starting.
const MIN_LEARNING_AGE: Duration = Duration::from_secs(10);
/// With more, the answers of addresses that are closed are forgotten.
const MAX_RECORDS: usize = 32;

impl Prober {
    /// Runs the probes that have passed before. Returns the survey, unless the service is down.
    pub(super) async fn ask(&self, target: &Target, urgency: Urgency) -> Option<Arc<Survey>> {
        let survey = Box::pin(self.survey(target)).await?;
        survey.main.as_ref()?;

        // Whether one address fails or all do decides what may be done about it.
        let was_failing = self.with(|state| state.is_failing());
        self.ask_due(&survey, urgency).await;
        if !was_failing && urgency < Urgency::Diagnosis && self.with(|state| state.is_failing()) {
            self.ask_due(&survey, Urgency::Alarm).await;
        }
        Some(survey)
    }

    /// Learns the new addresses, unless anything suggests a fault, and saves the result.
    pub(super) async fn learn(&self, survey: &Survey) {
        let main = survey.main.as_ref();
        let has_started = main.is_some_and(|main| main.elapsed() >= MIN_LEARNING_AGE);

        if has_started && !self.feed.report().is_amiss() {
            let attempts = survey.open.clone().into_iter().map(|(address, approach)| {
                let visit = self.visit(survey, &address);
                Box::pin(async move { visit.learn(approach).await })
            });
            join_all(attempts).await;
        }
        self.save().await;
    }

    pub(super) async fn save(&self) {
        let known = self.with(|state| {
            let all = state.records.iter();
            let tried = all.filter(|(_, record)| record.knowledge != Knowledge::Untried);
            Vec::from_iter(
                tried.map(|(address, record)| (address.clone(), record.knowledge.clone())),
            )
        });
        let (store, name) = (Arc::clone(&self.store), self.feed.name.clone());
        let _ = blocking(move || store.save(name, known)).await;
    }

    fn visit(&self, survey: &Survey, address: &Address) -> Visit {
        Visit {
            prober: self.clone(),
            address: address.clone(),
            context: Arc::clone(&survey.context),
        }
    }

    async fn ask_due(&self, survey: &Survey, urgency: Urgency) {
        let now = Instant::now();
        let visits = survey
            .open
            .keys()
            .map(|address| self.visit(survey, address));
        let due = visits.filter(|visit| {
            visit.record(|record| {
                !record.is_site
                    && record.is_due(now, urgency, self.is_serving(&visit.address, record))
            })
        });
        let probes = due.map(|visit| Box::pin(async move { visit.ask(TIMEOUT).await }));
        join_all(Vec::from_iter(probes)).await;
    }

    /// Returns the current survey. An address is probed only while the service itself listens there.
    async fn survey(&self, target: &Target) -> Option<Arc<Survey>> {
        let (known, settings, is_failing) = self.with(|state| {
            (
                state.survey.clone(),
                state.settings.clone(),
                state.is_failing(),
            )
        });
        let is_fresh = |known: &Arc<Survey>| {
            let is_outdated = known.is_old() || is_failing && known.age() >= TIMEOUT;
            !is_outdated && known.is_current()
        };
        if let Some(known) = known.clone().filter(is_fresh) {
            return Some(known);
        }

        let service = &self.feed.name;
        let failed =
            |error: &_| tracing::debug!(service, %error, "failed to find the addresses to probe");
        let Ok(survey) = Survey::take(target, settings).await.inspect_err(failed) else {
            // A manager that is too slow to respond must not stop the probes of the same sockets.
            return known.filter(|known| known.is_current());
        };

        // A closed address is a lost listener or a service that is down, which other sources report.
        let survey = Arc::new(survey);
        for subject in self.with(|state| state.adopt(Arc::clone(&survey))) {
            self.withdraw(subject);
        }
        Some(survey)
    }

    /// Tells the monitor that the results of a probe no longer count.
    pub(super) fn withdraw(&self, subject: String) {
        let observation = Observation::unknown(Source::Probe, subject);
        self.feed.take(Input::Observed(observation));
    }
}

impl State {
    /// Takes a new survey. Returns the subjects of the probes that can no longer be sent.
    fn adopt(&mut self, survey: Arc<Survey>) -> Vec<String> {
        let identity = |survey: &Survey| survey.main.as_ref().map(|p| (p.pid, p.started_ticks));
        let old = self.survey.as_deref();
        if old.is_some_and(|old| identity(old) != identity(&survey)) {
            self.records.values_mut().for_each(Record::restart);
        }

        let mut withdrawn = vec![];
        let is_crowded = self.records.len() > MAX_RECORDS;
        self.records.retain(|address, record| {
            if survey.open.contains_key(address) || self.settings.is_site(address) {
                return true;
            }
            withdrawn.extend(record.subject.take());
            (record.trouble, record.is_stale) = (None, true);

            // A port that is open but no longer to be probed has not been closed.
            let is_left_alone = matches!(address, Address::Tcp(socket) if survey.tcp_ports().any(|port| port == socket.port()));
            !is_left_alone && !is_crowded && !self.settings.skips(address)
        });

        for address in survey.open.keys() {
            let record = self.records.entry(address.clone()).or_default();
            record.is_on_demand = survey.is_on_demand;
            record.is_site = self.settings.is_site(address);
        }
        self.survey = Some(survey);
        withdrawn
    }
}
