//! Takes the inputs of one service.

mod reading;

use crate::evidence::{Evidence, Key, Subject};
use crate::failure::{Failure, FailureKind};
use crate::flaps::Flaps;
use crate::input::{Connection, Endpoint, Input, Observation, Request, Role, Seen};
use crate::judge::is_relayed;
use crate::listeners::{Listener, Listeners};
use crate::relief::Relief;
use crate::replies::{self, Records, Replies, Reply};
use crate::table::{MOMENT, OUTAGE_NORM_DELAY, PERSISTENCE, Source, UNCONFIRMED_NORM_DELAY};
use crate::traffic::{Periods, Tally};
use crate::usual::{Channel, Habit, Topic, Usual};
use crate::wordings::{Wordings, wording};
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What an observation amounts to, for the source that has made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Nothing is wrong.
    Clear,
    /// It must be repeated before it counts.
    Suspected,
    /// It counts.
    Confirmed,
    /// It has become the norm, so the source should learn again.
    Usual,
}

/// What a monitor has learned that is worth keeping across restarts. It has no text or address.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    habits: Vec<(Topic, Habit)>,
    listeners: Vec<(Endpoint, Listener)>,
    wordings: Wordings,
}

impl Memory {
    /// Adds a client that a port has served.
    pub fn add_client(&mut self, port: u16, client: u32) {
        let topic = Topic::Client(Channel::Port(port), 0, client);
        self.habits.push((topic, Habit::default()));
    }
}

/// The judge of one service.
#[derive(Debug, Clone, Default)]
pub struct Monitor {
    pub(crate) role: Role,
    evidence: Evidence,
    usual: Usual,
    wordings: Wordings,
    replies: Replies,
    listeners: Listeners,
    /// Its requests before and during a deploy.
    pub traffic: Periods,
    /// When each check, probe and unit was last good.
    passes: BTreeMap<(Source, String), Timestamp>,
    /// The served and all logged requests of the latest polls.
    outcomes: Vec<(Timestamp, [u32; 2])>,
    /// The service whose access log each channel is.
    loggers: BTreeMap<Channel, String>,
    started_at: Option<Timestamp>,
    changed_at: Option<Timestamp>,
    recovered_at: Option<Timestamp>,
    treated_at: Option<Timestamp>,
    relief: Relief,
    flaps: Flaps,
    /// The last poll at which it failed its clients.
    failed_at: Option<Timestamp>,
    is_upstream_failing: bool,
}

impl Monitor {
    /// Takes an input. [`crate::Monitors::take`] handles those that concern other services too.
    pub(crate) fn take(&mut self, now: Timestamp, name: &str, input: Input) -> Standing {
        self.evidence.expire(now);
        match input {
            Input::Observed(observation) => return self.observe(now, observation),
            Input::Requests { is_past, all } => {
                self.take_requests(now, (Channel::Log, name), is_past, &all);
            }
            Input::Connections(all) => self.take_connections(now, &all),
            Input::Listening(open) => self.take_listeners(now, &open),
            Input::Connected(ports) => {
                for port in ports {
                    self.listeners.note_client(now, port);
                }
            }
            Input::Errors(lines) => self.take_errors(now, lines),
            Input::Lines { is_past, wordings } => {
                self.wordings.has_past |= is_past;
                self.wordings.take(now, &wordings);
            }
            Input::Started => self.restart(now),
            Input::Changed => self.changed_at = Some(now),
            Input::Treated(at) => {
                self.treated_at = Some(at);
                self.relief.note_treatment(at, &mut self.evidence);
            }
            Input::Undone => self.forget_shares(),
            Input::Reconfigured => {
                self.evidence.end_all(|(source, _), _| source.is_check());
                self.passes.retain(|(source, _), _| !source.is_check());
            }
            Input::Polled(role) => {
                self.role = role;
                self.settle(now);
                self.learn_lines(now);
            }
        }
        Standing::Clear
    }

    fn observe(&mut self, now: Timestamp, observation: Observation) -> Standing {
        let Observation {
            source,
            subject: name,
            port,
            result,
            began_at,
            threshold,
        } = observation;
        let now = began_at.unwrap_or(now);
        let subject = Subject::Named(name.clone());

        // One subject can fail in several ways, as when a check first warns, but in one at a time.
        let family = family(source);
        let is_bad = matches!(result, Seen::Bad(_));
        let others = family.iter().filter(|other| !is_bad || **other != source);
        let ended =
            Vec::from_iter(others.filter_map(|other| self.evidence.end(*other, subject.clone())));

        let failure = match result {
            Seen::Bad(failure) => failure,
            Seen::Unknown => {
                self.passes.remove(&(family[0], name));
                return Standing::Clear;
            }
            Seen::Good => {
                self.passes.insert((family[0], name), now);
                if source.is_check() && !ended.is_empty() {
                    self.recovered_at = Some(now);
                }
                let is_own = source.explains_clients() || source == Source::Sensor;
                if let Some(fault) = ended.iter().find(|s| is_own && s.has_lasted(source)) {
                    self.relief
                        .note_recovery(fault.since, now, &mut self.evidence);
                    self.flaps.note_recovery(source, now);
                }
                if source.explains_clients() && !ended.is_empty() {
                    self.evidence.end_all(|(source, _), _| source.is_probe());
                    self.excuse_clients();
                }
                return Standing::Clear;
            }
        };

        let is_first = self.evidence.get(source, subject.clone()).is_none();
        if let Some(passed_at) = self.passes.get(&(family[0], name)).filter(|_| is_first) {
            self.flaps.note_failure(source, *passed_at, now);
        }

        let key = (source, subject);
        if let Some(series) = self.evidence.add(now, key.clone(), failure) {
            (series.port, series.threshold) = (port, threshold);
            if source.is_outside() && Some(now) <= self.relief.at {
                series.count = 0;
            }
        }
        self.standing(now, &key)
    }

    /// Judges a series, and ends it if it has become the norm.
    fn standing(&mut self, now: Timestamp, key: &Key) -> Standing {
        let (source, judge) = (key.0, self.judge(now, &self.evidence));
        let Some(series) = self.evidence.get(source, key.1.clone()) else {
            return Standing::Clear;
        };
        let is_confirmed = judge.is_confirmed(key, series);

        // Nothing is learned from a fault, unless someone may have meant it and it has stayed. No one
        // means its errors.
        let is_in_fault = is_confirmed
            || self.is_down()
            || self.failed_at.is_some_and(|at| now.since(at) < MOMENT);
        let delay = if is_in_fault {
            OUTAGE_NORM_DELAY
        } else {
            UNCONFIRMED_NORM_DELAY
        };
        let may_be_meant =
            source.rule().may_be_meant && !(is_in_fault && source == Source::NewError);
        let has_stayed = may_be_meant && series.length() >= delay;
        let shuts_out_only_probe =
            source.is_probe() && judge.has_served_since(series, series.since.plus(MOMENT));

        if has_stayed || shuts_out_only_probe {
            self.evidence.end(source, key.1.clone());
            Standing::Usual
        } else if is_confirmed {
            Standing::Confirmed
        } else {
            Standing::Suspected
        }
    }

    /// Takes the requests that a service has logged: this one, or its proxy.
    pub(crate) fn take_requests(
        &mut self,
        now: Timestamp,
        (channel, logger): (Channel, &str),
        is_past: bool,
        all: &[Request],
    ) {
        let mut tally = Tally::default();
        for reply in all
            .iter()
            .map(|request| Reply::of_request(channel, request))
        {
            if is_past {
                replies::learn(&reply, &mut self.usual, &mut tally);
            } else {
                self.take_reply(now, &reply, &mut tally);
            }
        }

        if !is_past {
            let served = all.iter().filter(|request| request.status < 400).count();
            self.outcomes.retain(|(at, _)| now.since(*at) < MOMENT);
            self.outcomes
                .push((now, [served, all.len()].map(|count| count as u32)));
        }
        let is_failing = self.is_down()
            || self
                .evidence
                .get(Source::ErrorRate, Subject::Whole(channel))
                .is_some();
        self.traffic.count(logger, &tally, is_failing);
        self.loggers.insert(channel, logger.into());
    }

    fn take_connections(&mut self, now: Timestamp, all: &[Connection]) {
        let is_timed = self.replies.lacks_durations();
        for connection in all {
            let reply = Reply::of_connection(connection, is_timed);
            self.take_reply(now, &reply, &mut Tally::default());

            let flow = self.replies.flows.get(&reply.channel);
            if flow.is_some_and(|flow| flow.served_at == Some(now)) {
                self.listeners.note_client(now, connection.port);
            }
        }
    }

    fn take_reply(&mut self, now: Timestamp, reply: &Reply, tally: &mut Tally) {
        let mut records = Records {
            usual: &mut self.usual,
            evidence: &mut self.evidence,
            tally,
        };
        self.replies.take(now, reply, &mut records);
    }

    fn take_listeners(&mut self, now: Timestamp, open: &[Endpoint]) {
        let lost = self.listeners.update(now, open);
        let subject = |endpoint: &Endpoint| Subject::Named(endpoint.to_string());
        let subjects = Vec::from_iter(lost.iter().map(subject));
        self.evidence.end_all(|(source, subject), _| {
            *source == Source::Listener && !subjects.contains(subject)
        });

        // A restart would interrupt the clients of its other listeners.
        let kind = match open.is_empty() {
            true => FailureKind::Refused,
            false => FailureKind::WrongAnswer,
        };
        for endpoint in lost {
            let key = (Source::Listener, subject(&endpoint));
            let message = format!("it no longer listens on {endpoint}");
            self.evidence
                .add(now, key.clone(), Failure::new(kind, message));
            if self.standing(now, &key) == Standing::Usual {
                self.listeners.known.remove(&endpoint);
            }
        }
    }

    /// Takes error lines. Each wording counts once for each poll, so that a burst is no recurrence.
    fn take_errors(&mut self, now: Timestamp, lines: Vec<String>) {
        let mut seen = BTreeSet::new();
        for line in lines {
            let wording = wording(&line);
            if let Some(habit) = self.usual.get_mut(Topic::Error(wording)) {
                habit.succeed(now);
            } else if seen.insert(wording) {
                let key = (Source::NewError, Subject::Error(wording));
                self.evidence
                    .add(now, key, Failure::new(FailureKind::NewErrors, line));
            }
        }
    }

    /// Forgets what only the last process can answer for. The failures of whole ports stay, so that
    /// only a served client shows that a restart has helped.
    fn restart(&mut self, now: Timestamp) {
        (self.started_at, self.changed_at) = (Some(now), Some(now));
        self.relief.note(now, &mut self.evidence);
        let is_workers_norm =
            self.role.is_worker && self.failed_at.is_none_or(|at| now.since(at) > PERSISTENCE);
        self.evidence
            .end_all(|(source, subject), series| match (source, subject) {
                // What a worker logged before its start does not come from that.
                (Source::NewError, _) => !is_workers_norm || now.since(series.since) < MOMENT,
                (Source::Start | Source::Deadlock | Source::Listener | Source::Suspended, _)
                | (_, Subject::Route(..)) => true,
                _ => false,
            });
        self.passes.retain(|(source, _), _| !source.is_probe());
    }

    /// Notes whether the service to which it forwards all requests fails.
    pub(crate) fn set_upstream_failing(&mut self, is_failing: bool) {
        if std::mem::replace(&mut self.is_upstream_failing, is_failing) {
            self.evidence.end_all(|(source, _), series| {
                source.is_inferred() && is_relayed(*source, &series.failure)
            });
            self.replies.excuse();
        }
    }

    /// Forgets the shares of failed and slow requests, because an undone deploy accounts for them.
    /// A share that is still too high is measured again from now on.
    fn forget_shares(&mut self) {
        self.evidence
            .end_all(|(source, _), _| matches!(source, Source::ErrorRate | Source::Latency));
        self.replies.excuse();
    }

    /// Forgets what has happened to clients, because the runtime or a check accounts for it.
    fn excuse_clients(&mut self) {
        self.evidence.end_all(|(source, _), _| {
            source.is_inferred() && !source.is_probe() && *source != Source::Start
        });
        self.replies.excuse();
    }

    /// Ends a poll.
    fn settle(&mut self, now: Timestamp) {
        if self.is_down() {
            self.excuse_clients();
        }
        let usual_share = |channel| {
            let logger = self.loggers.get(&channel);
            logger.map_or(0.0, |logger| self.traffic.usual_share(logger))
        };
        self.replies
            .judge_rates(now, usual_share, &mut self.evidence);

        // Other evidence may stop with the clients, so its agreement is remembered.
        let judge = self.judge(now, &self.evidence);
        let inferred = self
            .evidence
            .iter()
            .filter(|((source, _), _)| source.is_inferred());
        let inferred = Vec::from_iter(inferred.map(|(key, series)| {
            let has_agreement = judge.has_agreement(key, series);
            (key.clone(), has_agreement, judge.follows_change(series))
        }));
        for (key, has_agreement, follows_change) in inferred {
            if let Some(series) = self.evidence.get_mut(&key) {
                series.agreed_at = has_agreement.then_some(now).or(series.agreed_at);
                series.follows_change = follows_change;
            }

            // The sources of named subjects learn for themselves.
            if !matches!(key.1, Subject::Named(_)) && self.standing(now, &key) == Standing::Usual {
                match key.1 {
                    Subject::Error(wording) => self.usual.entry(Topic::Error(wording)).succeed(now),
                    subject => replies::accept(&subject, &mut self.usual),
                }
            }
        }

        let findings = self.judge(now, &self.evidence).findings();
        if findings
            .iter()
            .any(|one| one.is_confirmed && one.source.is_inferred())
        {
            self.failed_at = Some(now);
        }
    }

    /// Learns the latest lines, unless anything casts doubt on the service.
    fn learn_lines(&mut self, now: Timestamp) {
        let casts_doubt = |source: Source| !source.is_hint() && source != Source::Warning;
        if self.evidence.of(casts_doubt).next().is_some() {
            self.wordings.discard(now, self.started_at);
        } else {
            let checks = self.passes.iter().filter(|((one, _), _)| one.is_check());
            self.wordings.confirm(now, checks.map(|(_, at)| *at).min());
        }
    }

    fn is_down(&self) -> bool {
        self.evidence.of(Source::explains_clients).next().is_some()
    }
}

/// Returns the sources that share a subject, beginning with the one that stands for them.
fn family(source: Source) -> Vec<Source> {
    match source {
        Source::Runtime | Source::Stopped | Source::Transition => {
            vec![Source::Runtime, Source::Stopped, Source::Transition]
        }
        Source::Sensor | Source::Awaited | Source::Warning => {
            vec![Source::Sensor, Source::Awaited, Source::Warning]
        }
        _ if source.is_probe() => vec![Source::Probe, Source::SuspectAnswer, Source::ChangedAnswer],
        _ => vec![source],
    }
}
