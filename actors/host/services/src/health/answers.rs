//! Probes each address of a service in its own protocol, and compares the answer with the one that
//! it gave while it worked.
//!
//! A failure counts as one of the check `SERVICE:clients`. A check with `learn` sends the probe of
//! its own address, and reports it.

mod answer;
mod names;
mod ports;
mod protocols;
mod record;
mod round;
mod settings;
mod store;
mod survey;
#[cfg(test)]
mod tests;
mod verdict;
mod visit;

#[cfg(any(test, fuzzing))]
pub(super) use protocols::fuzz;
pub use store::open;

use super::{Attempt, Failure, Server};
use crate::served::{self, Evidence};
use futures_util::future::join_all;
use hale_host::manager::Managed;
use hale_host::{Target, blocking, proc};
use hale_model::sync::lock;
use ports::Approach;
use protocols::{Address, Context, Protocol, Question};
use record::{Record, Trouble, Urgency};
use serde_json::{Map, Value};
use settings::Settings;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use survey::Survey;
use tokio::task::JoinHandle;
use visit::Visit;

/// A service's results count for this long after it was last watched.
const WATCH_TTL: Duration = Duration::from_secs(30);
/// How long a diagnosis waits for a survey and the probes.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_millis(4500);
/// The share of requests in percent above which a service still serves its clients.
const MIN_SERVED_PERCENT: u8 = 50;

static SERVICES: Mutex<BTreeMap<String, Service>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Default)]
struct Service {
    target: Target,
    settings: Settings,
    records: BTreeMap<Address, Record>,
    survey: Option<Arc<Survey>>,
    /// The main process, as its watch last saw it.
    main: Option<i32>,
    watched_at: Option<Instant>,
    round: Option<JoinHandle<()>>,
    round_at: Option<Instant>,
    /// Whether the local service to which it forwards all requests is failing.
    is_upstream_failing: bool,
    /// Whether its proxy's probe fails, so that its own are due.
    is_suspected: bool,
}

/// The lock is held during `use_it`, which therefore must not call [`crate::served`].
fn with_service<T>(name: &str, use_it: impl FnOnce(&mut Service) -> T) -> T {
    use_it(lock(&SERVICES).entry(name.into()).or_default())
}

fn if_watched<T>(name: &str, use_it: impl FnOnce(&mut Service) -> Option<T>) -> Option<T> {
    let mut services = lock(&SERVICES);
    let service = services.get_mut(name)?;
    service.watched_at.filter(|at| at.elapsed() < WATCH_TTL)?;
    use_it(service)
}

impl Service {
    fn watch(&mut self, target: &Target) {
        self.watched_at = Some(Instant::now());
        if self.target.settings != target.settings {
            self.target = target.clone();
            self.settings = Settings::of(target);
            self.survey = None;
        }
    }

    fn is_due(&self, urgency: Urgency) -> bool {
        let now = Instant::now();
        let has_rested = |period| self.round_at.is_none_or(|at| now - at >= period);
        let Some(survey) = &self.survey else {
            return has_rested(visit::TIMEOUT);
        };

        let is_due = |(address, record): (&Address, &Record)| {
            record.is_due_to_learn(now) && survey.open.contains_key(address)
                || !self.settings.is_site(address) && record.is_due(now, urgency, false)
        };
        survey.is_old() && has_rested(visit::TIMEOUT)
            || survey.main.is_some() && self.records.iter().any(is_due)
    }
}

/// Starts a service's probes that are due, in the background. Call it at each poll. `main` is its
/// main process, and `upstream` the local service to which it forwards all requests.
pub(crate) fn tend(target: &Target, main: Option<i32>, upstream: Option<&str>) {
    let Some(name) = target.text("name").filter(|_| store::is_open()) else {
        return;
    };
    let is_down = served::is_down(name);
    let is_in_doubt = served::is_in_doubt(name);
    let is_upstream_failing =
        upstream.is_some_and(|u| served::is_down(u) || served::shows_trouble(u));

    let (deviation, relays) = with_service(name, |service| {
        service.watch(target);
        let relays = service.excuse(is_down, is_upstream_failing);

        let urgency = match std::mem::take(&mut service.is_suspected) {
            true => Urgency::Alarm,
            false if is_in_doubt => Urgency::Doubt,
            false => Urgency::Routine,
        };
        let is_idle = service.round.as_ref().is_none_or(JoinHandle::is_finished);
        if is_idle && !is_down && (service.main != main || service.is_due(urgency)) {
            service.main = main;
            service.round_at = Some(Instant::now());
            service.round = Some(tokio::spawn(run(name.to_owned(), target.clone(), urgency)));
        }
        (service.deviations().next(), relays)
    });

    if let Some(text) = deviation {
        served::note_deviation(name, Evidence::Probe, &text);
    }
    if let Some(upstream) = upstream.filter(|_| relays && !is_upstream_failing) {
        with_service(upstream, |service| service.is_suspected = true);
    }
}

impl Service {
    /// Sets aside the results that another failure explains. Returns whether a new one may be the
    /// upstream's.
    fn excuse(&mut self, is_down: bool, is_upstream_failing: bool) -> bool {
        self.is_upstream_failing = is_upstream_failing;

        let mut relays = false;
        for (address, record) in &mut self.records {
            record.is_stale |= is_down && !self.settings.is_site(address);
            let trouble = record.trouble.as_mut();
            if let Some(trouble) = trouble.filter(|trouble| verdict::is_relayed(&trouble.failure)) {
                relays |= !trouble.is_confirmed;
                trouble.is_confirmed &= !is_upstream_failing;
                trouble.is_excused |= is_upstream_failing;
            }
        }
        relays
    }
}

async fn run(name: String, target: Target, urgency: Urgency) {
    if let Some(survey) = Box::pin(round::ask(&name, &target, urgency)).await {
        Box::pin(round::learn(&name, &survey)).await;
    }
}

/// Probes the services with these settings once, for a command that runs without a node.
pub async fn explore(services: Vec<Map<String, Value>>) {
    let mut rounds = vec![];
    for settings in services {
        let target = Target {
            settings,
            ..Target::default()
        };
        let name = target.text("name").unwrap_or_default().to_owned();
        with_service(&name, |service| service.watch(&target));
        rounds.push(Box::pin(run(name, target, Urgency::Routine)));
    }
    join_all(rounds).await;
}

/// Returns how a service's probes have been failing, if they have.
pub(crate) fn failure(name: &str) -> Option<Failure> {
    verdict_of(name, |trouble| trouble.is_confirmed)
}

/// Probes a service now, and returns how it fails.
pub async fn check(name: &str) -> Option<Failure> {
    let target = if_watched(name, |service| {
        let has_probes = service
            .records
            .values()
            .any(|record| record.proven().is_some());
        has_probes.then(|| service.target.clone())
    })?;

    let round = Box::pin(round::ask(name, &target, Urgency::Diagnosis));
    let _ = tokio::time::timeout(DIAGNOSIS_TIMEOUT, round).await;
    verdict_of(name, |_| true)
}

fn verdict_of(name: &str, counts: fn(&Trouble) -> bool) -> Option<Failure> {
    if_watched(name, |service| service.has_trouble().then_some(()))?;
    let serves_clients = served::recent(name) > Some(MIN_SERVED_PERCENT);
    if_watched(name, |service| service.failure(counts, serves_clients))
}

/// Returns whether an answer differs from the usual one, even if that is not confirmed yet.
pub(crate) fn is_in_doubt(name: &str) -> bool {
    if_watched(name, |service| Some(service.has_trouble())) == Some(true)
}

/// Returns whether the running process fails its probes, and has not passed any yet.
pub fn awaits_first_answer(name: &str) -> bool {
    let awaits = |service: &mut Service| {
        let has_answered = service.records.values().any(|record| record.has_answered);
        Some(service.has_trouble() && !has_answered)
    };
    if_watched(name, awaits) == Some(true)
}

/// Returns the probes that have passed, such as "IMAP at 127.0.0.1:143", each with its port.
pub(crate) fn proven(name: &str) -> Vec<(Option<u16>, String)> {
    let describe = |(address, record): (&Address, &Record)| {
        let (question, usual) = record.proven()?;
        let when = if usual.is_costly {
            " when in doubt"
        } else {
            ""
        };
        Some((address.port(), format!("{question} at {address}{when}")))
    };
    with_service(name, |service| {
        service.records.iter().filter_map(describe).collect()
    })
}

/// Returns, once, how long the last probe of a port took. It is 0 if that is not probed regularly.
pub(crate) fn take_duration(name: &str, port: u16) -> Option<Duration> {
    if_watched(name, |service| {
        let mut records = service.records.iter_mut();
        let (_, record) = records.find(|(address, _)| address.port() == Some(port))?;
        match record.proven() {
            Some((_, usual)) if !usual.is_costly => record.took.take(),
            _ => Some(Duration::ZERO),
        }
    })
}

/// Sends the probe of a check with `learn`, if it is due. `inode` is that of the server's socket.
pub(super) async fn check_site(
    server: &Server,
    inode: Option<u64>,
    attempt: Attempt,
) -> Result<(), Failure> {
    let survey = with_service(&server.service, |service| service.survey.clone());
    let mut visit = Visit {
        service: server.service.clone(),
        address: Address::Tcp(hale_host::manager::reachable(server.address)),
        context: survey
            .map(|survey| Arc::clone(&survey.context))
            .unwrap_or_default(),
        is_site: true,
    };

    let now = Instant::now();
    let (is_due_to_learn, is_due) = visit.record(|record| {
        // A master may listen long before a worker responds, so an open port does not end a start.
        if std::mem::replace(&mut record.inode, inode) != inode {
            record.restart();
        }
        let urgency = if attempt.reads_body {
            Urgency::Diagnosis
        } else {
            Urgency::Routine
        };
        let is_due = record.failure().is_some() || record.is_due(now, urgency, true);
        (record.is_due_to_learn(now), is_due)
    });

    // A diagnosis must not learn, because it runs during a fault.
    if is_due_to_learn && !attempt.reads_body && served::failure(&server.service).is_none() {
        let owner = server.owner.clone();
        tokio::spawn(async move {
            let names = Box::pin(site_names(owner, visit.address.clone())).await;
            visit.context = Arc::new(Context {
                names,
                ..Context::default()
            });
            let question = Question::new(Protocol::Http, false);
            Box::pin(visit.learn(Approach::Ask(question))).await;
            let _ = blocking(store::save).await;
        });
        return Ok(());
    }

    // The caller's timeout may end the wait, but the result must still be recorded.
    if is_due {
        let own = visit.clone();
        let _ = tokio::spawn(async move { Box::pin(own.ask(attempt.timeout)).await }).await;
    }
    let failure = visit.record(|record| record.failure().map(|trouble| trouble.failure.clone()));
    failure.map_or(Ok(()), |failure| {
        let response = failure.response.clone().filter(|_| attempt.reads_body);
        Err(Failure {
            response,
            ..failure
        })
    })
}

async fn site_names(owner: Option<Managed>, address: Address) -> Vec<String> {
    let pids = match owner {
        Some(owner) => Box::pin(owner.status()).await.unwrap_or_default().pids,
        None => vec![],
    };
    let read = move || names::of(&proc::existing(&pids).unwrap_or_default(), &[address]);
    blocking(read).await.unwrap_or_default()
}
