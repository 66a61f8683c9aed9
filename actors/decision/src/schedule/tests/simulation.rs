//! A driver with a virtual clock and scripted evaluations.

use crate::incident::{Change, Doubt, Settings};
use crate::schedule::{Attempts, Decided, Effect, Event, RecheckState, Scheduler};
use hale_model::decision::{Limit, Objection};
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::ledger::Window;
use hale_model::{
    Anomaly, BaselineStats, Bounds, Confidence, Decision, Digest, EventSource, Gate, Harm,
    Incident, IncidentId, Level, Match, Observed, PlaybookName, Reading, Route, SeriesKey,
    ServiceName, Severity, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};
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
    /// A minor alert fires.
    Alert,
}

impl Fault {
    fn series(self, service: &str) -> Option<SeriesKey> {
        let metric = match self {
            Self::Down => "systemd.unit_active",
            Self::Deviation => "custom.basket_size",
            Self::Filling => "custom.queue_percent",
            Self::Logged | Self::Check | Self::Alert => return None,
        };
        SeriesKey::parse(&format!("{metric}_{service}"))
    }

    fn is_part_of(self, incident: &Incident, service: &str) -> bool {
        let has_event = |source| incident.events.iter().any(|e| e.source == source);
        let mut series = incident.anomalies.iter().map(|a| &a.reading.series);
        match self {
            Self::Logged => has_event(EventSource::Log),
            Self::Check => has_event(EventSource::Health),
            _ => series.any(|key| Some(key) == self.series(service).as_ref()),
        }
    }
}

/// The value of a series while its fault is present. It is 0 otherwise.
const FAULTY_VALUE: f64 = 50.0;

/// A way in which the signals stop while the faults remain.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Mask {
    /// Nothing is reported any more.
    Silent,
    /// The series keep their values, but are no longer anomalous.
    Learned,
}

/// One thing that happens in a scenario.
#[derive(Debug, Clone)]
pub(super) enum Step {
    Start(&'static str, Fault),
    Stop(&'static str),
    /// Ends one fault of a service.
    End(&'static str, Fault),
    /// Runs one more second, then stops the signals of a service.
    Hide(&'static str, Mask),
    /// Reports a run that passed its verification, whether or not the fault is gone.
    Fixed(&'static str),
    /// Notifies a person, as a failed run or an expired request does.
    Notify(&'static str),
    /// Sets whether evaluations fail.
    Failing(bool),
    /// Sets whether escalations are lost before they reach a person.
    Lossy(bool),
    /// Sets the route and playbook that evaluations return.
    Verdict(Route, &'static str),
    /// Makes evaluations fail a gate, until a second if there is one.
    Objects(&'static str, Limit, Option<u64>),
    /// Makes evaluations pass every gate.
    Passes,
    /// Sets whether the cheap signs differ at every look.
    Noisy(bool),
    /// Sets the probe results that evaluations return.
    Probes(RecheckState),
    /// Sets the cause that evaluations and measurements find.
    Cause(Condition, &'static str),
    /// Sets the result of a strong probe of the playbook that evaluations return.
    Found(bool),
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
    /// Runs due tasks and one collection cycle per second, up to and including this second.
    Until(u64),
    /// Runs them for this many more seconds.
    Wait(u64),
}

pub(super) struct Simulation {
    pub(super) scheduler: Scheduler,
    pub(super) disk: BTreeMap<String, Vec<u8>>,
    evaluations: Vec<Incident>,
    /// The attempts that the latest evaluation was given.
    pub(super) attempts: Attempts,
    pub(super) log: Vec<String>,
    /// The seconds at which measurements were requested.
    pub(super) measured_at: Vec<u64>,
    /// The seconds at which recoveries of open incidents were reported.
    pub(super) recovered_at: Vec<u64>,
    origin: Instant,
    second: u64,
    next_second: u64,
    faults: Vec<(&'static str, Fault)>,
    verdict: (Route, &'static str),
    probes: RecheckState,
    findings: Vec<hale_model::Finding>,
    objection: Option<(&'static str, Limit, Option<u64>)>,
    is_noisy: bool,
    check_passes: bool,
    window: Option<&'static str>,
    is_slow: bool,
    is_failing: bool,
    is_lossy: bool,
    /// Each series that has been anomalous.
    series: BTreeSet<(&'static str, SeriesKey)>,
    masks: BTreeMap<&'static str, Mask>,
    /// The incidents that a person was notified of after their last verified run.
    notified: BTreeSet<IncidentId>,
    verified: BTreeSet<IncidentId>,
    pub(super) logs_endings: bool,
}

fn restore(now: Instant, disk: &BTreeMap<String, Vec<u8>>) -> Scheduler {
    let settings = Settings {
        persist_rounds: 1,
        ..Settings::default()
    };
    Scheduler::restore(now, settings, disk.clone())
}

impl Simulation {
    pub(super) fn new() -> Self {
        let (origin, disk) = (Instant::now(), BTreeMap::new());
        let mut simulation = Self {
            scheduler: restore(origin, &disk),
            disk,
            attempts: Attempts::default(),
            evaluations: vec![],
            log: vec![],
            measured_at: vec![],
            recovered_at: vec![],
            origin,
            second: 0,
            next_second: 0,
            faults: vec![],
            verdict: (Route::Execute, "a"),
            probes: RecheckState::default(),
            findings: vec![],
            objection: None,
            is_noisy: false,
            check_passes: false,
            window: None,
            is_slow: false,
            is_failing: false,
            is_lossy: false,
            series: BTreeSet::new(),
            masks: BTreeMap::new(),
            notified: BTreeSet::new(),
            verified: BTreeSet::new(),
            logs_endings: false,
        };
        simulation.send(Event::IndexReady);
        simulation
    }

    pub(super) fn step(&mut self, step: Step) {
        match step {
            Step::Start(service, fault) => {
                self.faults.push((service, fault));
                self.series
                    .extend(fault.series(service).map(|key| (service, key)));
                self.masks.remove(service);
            }
            Step::Stop(service) => {
                self.faults.retain(|(of, _)| *of != service);
                self.masks.remove(service);
            }
            Step::End(service, fault) => self.faults.retain(|known| *known != (service, fault)),
            Step::Hide(service, mask) => {
                self.tick(self.next_second);
                self.masks.insert(service, mask);
            }
            Step::Fixed(service) => {
                if let Some(id) = self.latest(service) {
                    self.notified.remove(&id);
                    self.verified.insert(id.clone());
                    self.send(Event::Ended(id.clone(), super::Outcome::Succeeded));
                    self.send(Event::Verified(id));
                }
            }
            Step::Notify(service) => self
                .latest(service)
                .into_iter()
                .for_each(|id| self.notify(id)),
            Step::Failing(is_failing) => self.is_failing = is_failing,
            Step::Lossy(is_lossy) => self.is_lossy = is_lossy,
            Step::Verdict(route, playbook) => self.verdict = (route, playbook),
            Step::Objects(gate, limit, until) => self.objection = Some((gate, limit, until)),
            Step::Passes => self.objection = None,
            Step::Noisy(is_noisy) => self.is_noisy = is_noisy,
            Step::Probes(probes) => self.probes = probes,
            Step::Cause(condition, kind) => {
                *self.probes.measurement = Diagnosis {
                    condition,
                    kind: serde_json::from_value(kind.into()).ok(),
                    cause: Some(kind.into()),
                    ..Diagnosis::default()
                };
            }
            Step::Found(found) => {
                let finding = serde_json::json!({
                    "probe": "p", "found": found, "is_strong": true, "saw": "", "took_ms": 0,
                });
                self.findings = vec![serde_json::from_value(finding).unwrap()];
            }
            Step::CheckPasses(passes) => self.check_passes = passes,
            Step::Window(window) => self.window = window,
            Step::Send(service, event) => {
                if let Some(id) = self.latest(service) {
                    self.send(event(id));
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
                self.evaluations.clear();
            }
            Step::IndexReady => self.send(Event::IndexReady),
            Step::Until(last) => (self.next_second..=last).for_each(|second| self.tick(second)),
            Step::Wait(seconds) => self.step(Step::Until(self.second + seconds)),
        }
    }

    fn latest(&self, service: &str) -> Option<IncidentId> {
        let service = ServiceName::new(service).ok();
        let mut incidents = self.scheduler.incidents().into_iter();
        incidents.find(|i| i.service == service).map(|i| i.id)
    }

    fn notify(&mut self, id: IncidentId) {
        self.notified.insert(id.clone());
        self.send(Event::Notified(id));
    }

    /// Returns the faults of an incident that are really present, and whether they are hidden.
    fn present(&self, incident: &Incident) -> (Vec<Fault>, bool) {
        let service = incident.service.as_ref().map_or("", ServiceName::as_str);
        let faults = self.faults.iter().filter(|(of, _)| *of == service);
        let faults = faults.map(|(_, fault)| *fault);
        let faults = faults.filter(|fault| fault.is_part_of(incident, service));
        // Once a failed check passes again, what merely trails it is no longer the incident's fault.
        let had_harm = Fault::Check.is_part_of(incident, service);
        let faults =
            faults.filter(|fault| !had_harm || matches!(fault, Fault::Check | Fault::Down));
        (faults.collect(), self.masks.contains_key(service))
    }

    /// Returns whether a person knows of an open incident, or a verified run stands. A deviation
    /// disproves a run only if it is the incident's only series.
    pub(super) fn is_accounted_for(&self, incident: &Incident) -> bool {
        let (faults, is_hidden) = self.present(incident);
        let disproves = |fault: &Fault| match fault {
            Fault::Deviation | Fault::Filling => incident.anomalies.len() == 1,
            _ => true,
        };
        let is_disproved = !is_hidden && faults.iter().any(disproves);
        self.notified.contains(&incident.id)
            || self.verified.contains(&incident.id) && !is_disproved
    }

    /// Asserts that only a recovery is called one, and that a person knows of any other ending.
    fn judge_ending(&mut self, change: &Change) {
        let (incident, log) = (change.incident(), &self.log);
        let is_notified = self.notified.contains(&incident.id);
        let is_measured = !incident.anomalies.is_empty() || Fault::Check.is_part_of(incident, "");
        let has_recovered = self.verified.contains(&incident.id)
            || is_measured && self.present(incident).0.iter().all(|f| *f == Fault::Logged);
        let word = match change {
            Change::Opened(_) | Change::Updated(_) => return,
            Change::Resolved(_) => {
                assert!(has_recovered || is_notified, "ended unnoticed: {log:?}");
                assert!(has_recovered, "resolved without a recovery: {log:?}");
                "resolved"
            }
            // The node sends a notice for each closed incident, but a measured fault needs a page.
            Change::Closed(_, doubt) => {
                let needs_page = is_measured && *doubt != Doubt::StateLost;
                assert!(is_notified || !needs_page, "closed unnoticed: {log:?}");
                "closed"
            }
        };
        if self.logs_endings {
            self.log.push(format!("{word}@{}", self.second));
        }
    }

    fn now(&self) -> Instant {
        self.origin + Duration::from_secs(self.second)
    }

    fn tick(&mut self, second: u64) {
        (self.second, self.next_second) = (second, second + 1);
        if self.scheduler.deadline().is_some_and(|at| at <= self.now()) {
            self.send(Event::Deadline);
        }
        self.send(Event::Observed(Box::new(self.cycle())));
    }

    fn send(&mut self, event: Event) {
        let effects = self.scheduler.on(self.now(), event);
        assert!(self.scheduler.deadline().is_none_or(|at| at > self.now()));
        self.perform(effects);
    }

    fn is_open(&self, id: &IncidentId) -> bool {
        self.scheduler.context.incident(id).is_some()
    }

    /// Performs effects, and asserts the invariants that hold for each of them.
    fn perform(&mut self, effects: Vec<Effect>) {
        let second = self.second;
        let mut responses = vec![];
        for effect in effects {
            match effect {
                Effect::Save(writes) => writes.into_iter().for_each(|(key, value)| {
                    match value {
                        Some(bytes) => self.disk.insert(key, bytes),
                        None => self.disk.remove(&key),
                    };
                }),
                Effect::ReportChange(change) => self.judge_ending(&change),
                Effect::Escalate(incident, _) => {
                    assert!(self.window.is_none());
                    self.log.push(format!("overdue@{second}"));
                    if !self.is_lossy {
                        self.notify(incident.id);
                    }
                }
                Effect::ReportDecision(decided) => {
                    let Decided { incident, decision } = *decided;
                    assert!(self.is_open(&incident.id));
                    assert!(self.window.is_none() || decision.route == Route::Escalate);
                    let (route, playbook) =
                        (decision.route.as_str(), &decision.matches[0].playbook);
                    self.log.push(format!("{route}:{playbook}@{second}"));
                    if decision.route == Route::Escalate && self.window.is_none() && !self.is_lossy
                    {
                        self.notify(incident.id);
                    }
                }
                Effect::ReportRecovery(id, _) => {
                    let incident = self.scheduler.incident(&id).unwrap();
                    assert!(self.present(&incident).0.is_empty(), "{:?}", self.log);
                    self.recovered_at.push(second);
                }
                Effect::ReportStillFailing(_) => self.log.push(format!("still-failing@{second}")),
                Effect::Evaluate(incident, attempts) => {
                    self.attempts = attempts;
                    assert!(self.is_open(&incident.id));
                    assert!(self.evaluations.iter().all(|i| i.id != incident.id));
                    self.log.push(format!("eval@{second}"));
                    self.evaluations.push(*incident);
                }
                Effect::ReadSigns(id) => {
                    assert!(self.is_open(&id));
                    let signs = (&self.probes.measurement, self.is_noisy.then_some(second));
                    let digest = Digest::of(format!("{signs:?}").as_bytes());
                    responses.push(Event::Signs(id, Some(digest)));
                }
                Effect::Measure(incident) => {
                    self.measured_at.push(second);
                    let found = self.probes.measurement.clone();
                    responses.push(Event::Measured(incident.id, found));
                }
                Effect::QueryWindow(_, query) => {
                    responses.push(Event::Window(query, self.window.map(window)));
                }
            }
        }

        responses.into_iter().for_each(|event| self.send(event));
        while !self.is_slow && !self.evaluations.is_empty() {
            self.finish();
        }
    }

    fn finish(&mut self) {
        if self.evaluations.is_empty() {
            return;
        }
        let incident = self.evaluations.remove(0);
        if self.is_failing {
            return self.send(Event::EvaluationFailed(incident.id));
        }
        let (route, playbook) = self.verdict;
        let mut decision = Decision {
            incident: incident.id.clone(),
            at: incident.updated_at,
            text: String::new(),
            read_by: String::new(),
            matches: vec![Match {
                playbook: PlaybookName::new(playbook).unwrap(),
                version: "1.0.0".into(),
                similarity: 0.95,
                features: BTreeMap::new(),
                findings: self.findings.clone(),
            }],
            confidence: Confidence::default(),
            route,
            rationale: String::new(),
            gates: vec![],
            guard_gates: vec![],
            grounds: None,
            remarks: vec![],
            took_us: 0,
            standing: None,
        };
        if let Some((name, limit, until)) = self.objection
            && until.is_none_or(|until| self.second < until)
        {
            decision.object(failed_gate(name, limit, until.map(timestamp)));
        }

        let decided = Box::new(Decided { incident, decision });
        self.send(Event::Evaluated(decided, self.probes.clone()));
    }

    fn cycle(&self) -> Observed {
        let at = timestamp(self.second);
        let (mut anomalies, mut events) = (vec![], vec![]);
        let shown = self
            .faults
            .iter()
            .filter(|(of, _)| !self.masks.contains_key(of));
        for (service, fault) in shown {
            let mut event = |source, origin: &str| {
                events.push(hale_model::Event {
                    at,
                    source,
                    kind: Default::default(),
                    fields: Default::default(),
                    service: ServiceName::new(*service).ok(),
                    level: Level::Error,
                    template: "failed".into(),
                    message: "failed".into(),
                    count: 3,
                    origin: origin.into(),
                });
            };
            match fault {
                Fault::Down => {
                    let mut down = anomaly(at, service, *fault);
                    down.reading.bounds = Some(Bounds {
                        min: 0.0,
                        max: FAULTY_VALUE,
                    });
                    anomalies.push(down);
                }
                Fault::Deviation => anomalies.push(anomaly(at, service, *fault)),
                Fault::Filling => {
                    let mut filling = anomaly(at, service, *fault);
                    filling.reading.bounds = Some(Bounds {
                        min: 0.0,
                        max: 100.0,
                    });
                    filling.reading.seconds_to_limit = Some(600.0);
                    anomalies.push(filling);
                }
                Fault::Alert => event(EventSource::Alert, "licence"),
                Fault::Logged => event(EventSource::Log, "app.log"),
                Fault::Check => event(EventSource::Health, service),
            }
        }
        let is_reported = |service: &str| self.masks.get(service) != Some(&Mask::Silent);
        let (mut values, mut cleared) = (vec![], vec![]);
        for (service, key) in &self.series {
            let mut faults = self.faults.iter();
            match faults.any(|(of, fault)| fault.series(of).as_ref() == Some(key)) {
                _ if !is_reported(service) => cleared.push(key.clone()),
                true => values.push((key.clone(), FAULTY_VALUE)),
                false => values.push((key.clone(), 0.0)),
            }
        }
        let passes = |s| self.check_passes || !self.faults.contains(&(s, Fault::Check));
        let checked = super::SERVICES.into_iter().filter(|s| is_reported(s));
        let up: BTreeMap<&str, u8> = checked.map(|s| (s, passes(s).into())).collect();
        Observed {
            is_extra: false,
            at,
            host: "db-01".parse().unwrap(),
            anomalies,
            cleared,
            values,
            events,
            snapshot: serde_json::json!({"metrics": {"health": {"up": up}}}),
        }
    }
}

fn timestamp(second: u64) -> Timestamp {
    Timestamp::from_secs(1_770_000_000).plus(Duration::from_secs(second))
}

fn failed_gate(name: &str, limit: Limit, until: Option<Timestamp>) -> Gate {
    Gate {
        name: name.into(),
        passed: false,
        value: "it is too early".into(),
        needed: String::new(),
        flip: String::new(),
        objection: Some(Box::new(Objection {
            kind: None,
            limit,
            reason: None,
            until,
        })),
    }
}

fn anomaly(at: Timestamp, service: &str, fault: Fault) -> Anomaly {
    Anomaly {
        reading: Reading {
            series: fault.series(service).unwrap(),
            service: ServiceName::new(service).ok(),
            at,
            value: FAULTY_VALUE,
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
        burst: None,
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
