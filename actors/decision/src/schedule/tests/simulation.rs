//! A driver with a virtual clock and scripted evaluations.

use crate::incident::{Correlator, Settings};
use crate::schedule::{CORRELATOR_KEY, Decided, Effect, Event, RecheckState, Scheduler, Timer};
use hale_model::ledger::Window;
use hale_model::{
    Anomaly, BaselineStats, Bounds, Confidence, Decision, EventSource, Harm, Incident, IncidentId,
    Level, Match, Observed, PlaybookName, Reading, Route, SeriesKey, ServiceName, Severity,
    Timestamp,
};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A signal that a service emits in every collection cycle.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Fault {
    /// The unit is inactive.
    Down,
    /// A metric deviates from its baseline.
    Deviation,
    /// A resource is half full and filling up.
    Filling,
    /// The log has errors.
    Logged,
    /// The health check reports a failure.
    Check,
}

/// One thing that happens in a scenario.
#[derive(Debug, Clone)]
pub(super) enum Step {
    Start(&'static str, Fault),
    Stop(&'static str),
    /// Sets the route and playbook that evaluations return.
    Verdict(Route, &'static str),
    /// Sets the probe results that evaluations return.
    Probes(RecheckState),
    CheckPasses(bool),
    Window(Option<&'static str>),
    /// Sends an event about the latest incident of a service.
    Send(&'static str, fn(IncidentId) -> Event),
    /// Sets whether evaluations wait for `Finish` or `Fail`.
    Slow(bool),
    Finish,
    Fail,
    /// Restarts from the persisted state, without an index.
    Restart,
    IndexReady,
    /// Runs timers and one collection cycle per second, up to and including this second.
    Until(u64),
    /// Runs them for this many more seconds.
    Wait(u64),
}

pub(super) struct Simulation {
    pub(super) scheduler: Scheduler,
    pub(super) disk: BTreeMap<String, Vec<u8>>,
    pub(super) timers: Vec<(u64, IncidentId, Timer)>,
    evaluations: Vec<Incident>,
    pub(super) log: Vec<String>,
    origin: Instant,
    second: u64,
    next_second: u64,
    faults: Vec<(&'static str, Fault)>,
    verdict: (Route, &'static str),
    probes: RecheckState,
    check_passes: bool,
    window: Option<&'static str>,
    is_slow: bool,
}

fn restore(now: Instant, disk: &BTreeMap<String, Vec<u8>>) -> Scheduler {
    let settings = Settings {
        persist_rounds: 1,
        ..Settings::default()
    };
    let saved = disk.get(CORRELATOR_KEY);
    let saved = saved.map(|bytes| serde_json::from_slice(bytes).unwrap());
    let records = disk.iter().filter(|(key, _)| *key != CORRELATOR_KEY);
    let records = records.map(|(_, bytes)| serde_json::from_slice(bytes).unwrap());
    let correlator = Correlator::restore(settings, saved.unwrap_or_default());
    Scheduler::new(now, correlator, records.collect())
}

impl Simulation {
    pub(super) fn new() -> Self {
        let (origin, disk) = (Instant::now(), BTreeMap::new());
        let mut simulation = Self {
            scheduler: restore(origin, &disk),
            disk,
            timers: vec![],
            evaluations: vec![],
            log: vec![],
            origin,
            second: 0,
            next_second: 0,
            faults: vec![],
            verdict: (Route::Execute, "a"),
            probes: RecheckState::default(),
            check_passes: false,
            window: None,
            is_slow: false,
        };
        simulation.send(Event::IndexReady);
        simulation
    }

    pub(super) fn step(&mut self, step: Step) {
        match step {
            Step::Start(service, fault) => self.faults.push((service, fault)),
            Step::Stop(service) => self.faults.retain(|(of, _)| *of != service),
            Step::Verdict(route, playbook) => self.verdict = (route, playbook),
            Step::Probes(probes) => self.probes = probes,
            Step::CheckPasses(passes) => self.check_passes = passes,
            Step::Window(window) => self.window = window,
            Step::Send(service, event) => {
                let service = ServiceName::new(service).ok();
                let mut incidents = self.scheduler.incidents().into_iter();
                if let Some(incident) = incidents.find(|i| i.service == service) {
                    self.send(event(incident.id));
                }
            }
            Step::Slow(is_slow) => self.is_slow = is_slow,
            Step::Finish => self.finish(),
            Step::Fail => {
                if let Some(incident) = self.evaluations.pop() {
                    self.send(Event::EvaluationFailed(incident.id));
                }
            }
            Step::Restart => {
                self.scheduler = restore(self.now(), &self.disk);
                self.timers.clear();
                self.evaluations.clear();
            }
            Step::IndexReady => self.send(Event::IndexReady),
            Step::Until(last) => (self.next_second..=last).for_each(|second| self.tick(second)),
            Step::Wait(seconds) => self.step(Step::Until(self.second + seconds)),
        }
    }

    fn now(&self) -> Instant {
        self.origin + Duration::from_secs(self.second)
    }

    fn tick(&mut self, second: u64) {
        (self.second, self.next_second) = (second, second + 1);
        while let Some(due) = self.timers.iter().position(|(at, ..)| *at <= second) {
            let (_, id, timer) = self.timers.remove(due);
            let was_open = self.scheduler.is_open(&id);
            let effects = self.scheduler.on(self.now(), Event::Timer(id, timer));
            assert!(was_open || effects.is_empty(), "{effects:?}");
            self.perform(effects);
        }
        self.send(Event::Observed(Box::new(self.cycle())));
    }

    fn send(&mut self, event: Event) {
        let effects = self.scheduler.on(self.now(), event);
        self.perform(effects);
    }

    /// Performs effects, and asserts the invariants that hold for each of them.
    fn perform(&mut self, effects: Vec<Effect>) {
        let (second, count) = (self.second, effects.len());
        for (index, effect) in effects.into_iter().enumerate() {
            match effect {
                Effect::Save(writes) => writes.into_iter().for_each(|(key, value)| {
                    match value {
                        Some(bytes) => self.disk.insert(key, bytes),
                        None => self.disk.remove(&key),
                    };
                }),
                Effect::ReportChange(_) => {}
                Effect::ReportDecision(decided) => {
                    let Decided { incident, decision } = *decided;
                    assert!(self.scheduler.is_open(&incident.id));
                    assert!(self.window.is_none() || decision.route == Route::Escalate);
                    let (route, playbook) =
                        (decision.route.as_str(), &decision.matches[0].playbook);
                    self.log.push(format!("{route}:{playbook}@{second}"));
                }
                Effect::ReportStillFailing(_) => self.log.push(format!("still-failing@{second}")),
                Effect::Evaluate(incident, _) => {
                    assert!(self.scheduler.is_open(&incident.id));
                    assert!(self.evaluations.iter().all(|i| i.id != incident.id));
                    self.log.push(format!("eval@{second}"));
                    self.evaluations.push(*incident);
                }
                Effect::QueryWindow(_, query) => {
                    assert_eq!(index + 1, count, "a window query is the last effect");
                    self.send(Event::Window(query, self.window.map(window)));
                }
                Effect::StartTimer(id, timer, delay) => {
                    self.timers.push((second + delay.as_secs(), id, timer));
                }
            }
        }
        while !self.is_slow && !self.evaluations.is_empty() {
            self.finish();
        }
    }

    fn finish(&mut self) {
        if self.evaluations.is_empty() {
            return;
        }
        let incident = self.evaluations.remove(0);
        let (route, playbook) = self.verdict;
        let decision = Decision {
            incident: incident.id.clone(),
            at: incident.updated_at,
            text: String::new(),
            read_by: String::new(),
            matches: vec![Match {
                playbook: PlaybookName::new(playbook).unwrap(),
                version: "1.0.0".into(),
                similarity: 0.95,
                features: BTreeMap::new(),
                findings: vec![],
            }],
            confidence: Confidence::default(),
            route,
            rationale: String::new(),
            gates: vec![],
            took_us: 0,
        };
        let decided = Box::new(Decided { incident, decision });
        self.send(Event::Evaluated(decided, self.probes.clone()));
    }

    fn cycle(&self) -> Observed {
        let at = Timestamp::from_secs(1_770_000_000).plus(Duration::from_secs(self.second));
        let (mut anomalies, mut events) = (vec![], vec![]);
        for (service, fault) in &self.faults {
            let mut event = |source, origin: &str| {
                events.push(hale_model::Event {
                    at,
                    source,
                    service: ServiceName::new(*service).ok(),
                    level: Level::Error,
                    template: "failed".into(),
                    message: "failed".into(),
                    count: 3,
                    origin: origin.into(),
                });
            };
            match fault {
                Fault::Down => anomalies.push(anomaly(at, service, "systemd.unit_active")),
                Fault::Deviation => anomalies.push(anomaly(at, service, "custom.basket_size")),
                Fault::Filling => {
                    let mut filling = anomaly(at, service, "custom.queue_percent");
                    filling.reading.bounds = Some(Bounds {
                        min: 0.0,
                        max: 100.0,
                    });
                    filling.reading.seconds_to_limit = Some(600.0);
                    anomalies.push(filling);
                }
                Fault::Logged => event(EventSource::Log, "app.log"),
                Fault::Check => event(EventSource::Health, "http"),
            }
        }
        let up = f64::from(u8::from(self.check_passes));
        Observed {
            at,
            host: "db-01".parse().unwrap(),
            anomalies,
            cleared: vec![],
            events,
            snapshot: serde_json::json!({"metrics": {"health": {"up": {"http": up}}}}),
        }
    }
}

fn anomaly(at: Timestamp, service: &str, metric: &str) -> Anomaly {
    Anomaly {
        reading: Reading {
            series: SeriesKey::parse(&format!("{metric}_{service}")).unwrap(),
            service: ServiceName::new(service).ok(),
            at,
            value: 50.0,
            baseline: BaselineStats::default(),
            sigma: 9.0,
            tail_probability: 1e-6,
            trend_per_hour: 0.0,
            seconds_to_limit: None,
            bounds: None,
            harm: Harm::High,
        },
        severity: Severity::Critical,
        confidence: 1.0,
        since: at,
    }
}

fn window(id: &str) -> Box<Window> {
    Box::new(Window {
        schema: String::new(),
        id: id.into(),
        host: None,
        service: None,
        by: "alice".into(),
        reason: "upgrade".into(),
        started_at: Timestamp::from_secs(0),
        until: Timestamp::from_secs(2_000_000_000),
        ended: None,
    })
}
