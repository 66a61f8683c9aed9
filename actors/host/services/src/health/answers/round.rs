//! Visits the addresses of one service that are due.

use super::answer::Severity;
use super::protocols::{Address, wrong};
use super::record::{SUSPECT_PERIOD, Urgency};
use super::survey::Survey;
use super::visit::{TIMEOUT, Visit};
use super::{Service, store, with_service};
use crate::health::{Failure, FailureKind};
use crate::served;
use futures_util::future::join_all;
use hale_host::proc::Process;
use hale_host::{Target, blocking};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An unknown port is tried only once, so its server should have finished starting.
const MIN_LEARNING_AGE: Duration = Duration::from_secs(10);
/// How long a survey serves while something is wrong.
const TROUBLE_SURVEY_INTERVAL: Duration = Duration::from_secs(4);
/// A server may open its ports one by one.
const OPENING_PERIOD: Duration = Duration::from_secs(30);
/// After this time, one of several addresses is taken to be closed on purpose.
const CLOSING_PERIOD: Duration = Duration::from_secs(90);

/// Runs the probes that have passed before. Returns the survey, unless the service is down.
pub(super) async fn ask(name: &str, target: &Target, urgency: Urgency) -> Option<Arc<Survey>> {
    let survey = Box::pin(survey(name, target)).await?;
    survey.main.as_ref()?;
    Box::pin(examine_closed(name, &survey)).await;

    // Whether one address fails or all do decides what may be done about it.
    let had_trouble = with_service(name, |service| service.has_trouble());
    ask_due(name, &survey, urgency).await;
    if !had_trouble && urgency < Urgency::Diagnosis && with_service(name, |s| s.has_trouble()) {
        ask_due(name, &survey, Urgency::Alarm).await;
    }
    Some(survey)
}

/// Learns the new addresses, unless anything suggests a fault, and saves the result.
pub(super) async fn learn(name: &str, survey: &Survey) {
    let has_started = survey
        .main
        .as_ref()
        .is_some_and(|main| main.elapsed() >= MIN_LEARNING_AGE);
    let is_in_doubt = served::is_down(name) || served::is_in_doubt(name);

    if has_started && !is_in_doubt {
        let mut attempts = vec![];
        for (address, approach) in survey.open.clone() {
            let visit = visit(name, survey, &address);
            attempts.push(Box::pin(async move { visit.learn(approach).await }));
        }
        join_all(attempts).await;
    }
    let _ = blocking(store::save).await;
}

fn visit(name: &str, survey: &Survey, address: &Address) -> Visit {
    Visit {
        service: name.into(),
        address: address.clone(),
        context: Arc::clone(&survey.context),
        is_site: with_service(name, |service| service.settings.is_site(address)),
    }
}

async fn ask_due(name: &str, survey: &Survey, urgency: Urgency) {
    let now = Instant::now();
    let mut probes = vec![];
    for address in survey.open.keys() {
        let visit = visit(name, survey, address);
        if !visit.is_site && visit.record(|record| record.is_due(now, urgency, false)) {
            probes.push(Box::pin(async move { visit.ask(TIMEOUT).await }));
        }
    }
    join_all(probes).await;
}

/// Returns the current survey. An address is probed only while the service itself listens there.
async fn survey(name: &str, target: &Target) -> Option<Arc<Survey>> {
    let (known, settings, has_trouble) = with_service(name, |service| {
        (
            service.survey.clone(),
            service.settings.clone(),
            service.has_trouble(),
        )
    });
    let is_fresh = |known: &Arc<Survey>| {
        let is_outdated = known.is_old() || has_trouble && known.age() >= TROUBLE_SURVEY_INTERVAL;
        !is_outdated && known.is_current()
    };
    if let Some(known) = known.clone().filter(is_fresh) {
        return Some(known);
    }

    let failed = |error: &_| tracing::debug!(service = name, %error, "failed to find the addresses to probe");
    let Ok(survey) = Survey::take(target, settings).await.inspect_err(failed) else {
        // A manager that is too slow to respond must not stop the probes of the same sockets.
        return known.filter(|known| known.is_current());
    };

    let survey = Arc::new(survey);
    with_service(name, |service| service.adopt(Arc::clone(&survey)));
    Some(survey)
}

impl Service {
    fn adopt(&mut self, survey: Arc<Survey>) {
        let identity = |survey: &Survey| survey.main.as_ref().map(|p| (p.pid, p.started_ticks));
        if self
            .survey
            .as_deref()
            .is_some_and(|old| identity(old) != identity(&survey))
        {
            self.records
                .values_mut()
                .for_each(|record| record.restart());
        }

        // A port that is open but no longer to be probed has not been closed.
        self.records.retain(|address, _| {
            let is_left_alone = matches!(address, Address::Tcp(socket) if survey.tcp_ports().any(|port| port == socket.port()))
                && !survey.open.contains_key(address);
            self.settings.is_site(address) || !is_left_alone && !self.settings.skips(address)
        });
        for address in survey.open.keys() {
            let record = self.records.entry(address.clone()).or_default();
            record.is_on_demand = survey.is_on_demand;
            record.is_proxy = survey.is_proxy;
            record.is_stale |= record.closed_at.take().is_some();
        }
        self.survey = Some(survey);
    }
}

/// Judges the known addresses on which the running service no longer listens.
async fn examine_closed(name: &str, survey: &Arc<Survey>) {
    let closed: Vec<Address> = with_service(name, |service| {
        let known = service
            .records
            .keys()
            .filter(|a| !service.settings.is_site(a));
        known
            .filter(|a| !survey.open.contains_key(a))
            .cloned()
            .collect()
    });

    for address in closed {
        let stray = match (&address, Arc::clone(survey)) {
            (&Address::Tcp(socket), survey) => blocking(move || survey.stray(socket)).await,
            _ => Ok(None),
        };
        let is_down = served::is_down(name);
        with_service(name, |service| {
            service.note_closed(&address, survey, stray.ok().flatten(), is_down);
        });
    }
}

impl Service {
    pub(super) fn note_closed(
        &mut self,
        address: &Address,
        survey: &Survey,
        stray: Option<Process>,
        is_down: bool,
    ) {
        let is_main = address
            .port()
            .is_some_and(|port| self.settings.port == Some(port));
        let Some(record) = self.records.get_mut(address) else {
            return;
        };
        let now = Instant::now();
        let closed_for = now - *record.closed_at.get_or_insert(now);
        let is_opening = survey
            .main
            .as_ref()
            .is_some_and(|main| main.elapsed() < OPENING_PERIOD);

        let is_meant = match survey.listens && stray.is_none() {
            true => closed_for >= CLOSING_PERIOD && !is_down,
            false => closed_for >= SUSPECT_PERIOD,
        };
        if is_meant {
            self.records.remove(address);
            return;
        }

        let closed = Failure::new(FailureKind::Refused, "it no longer listens there");
        let has_failed = record.failure().is_some_and(|trouble| {
            trouble.is_confirmed && trouble.failure.kind != FailureKind::Refused
        });
        let found = match stray {
            _ if record.proven().is_none() => return,
            Some(Process { name, pid, .. }) => {
                let mut failure = wrong(format!("{name} (process {pid}) listens there instead"));
                if is_main {
                    failure.kind = FailureKind::PortTaken;
                }
                Some((Severity::Fault, failure))
            }
            None if !survey.listens => Some((Severity::Fault, closed)),
            // An address has not recovered by closing.
            None if has_failed => Some((Severity::Fault, wrong(closed.message))),
            None => (!is_opening).then_some((Severity::Deviation, closed)),
        };

        record.asked_at = Some(now);
        record.is_stale = false;
        match found {
            Some(found) => record.differ(found, now, now),
            None => record.trouble = None,
        }
    }
}
