//! Answers questions about a service. Nothing here changes its monitor, except resuming it.

use super::{Memory, Monitor, family};
use crate::evidence::{Evidence, Subject};
use crate::input::{Observation, Seen};
use crate::judge::Judge;
use crate::report::{Checks, Finding, Report};
use crate::table::{MOMENT, PERSISTENCE, Source};
use crate::usual::Channel;
use hale_model::Timestamp;

impl Monitor {
    /// Reports on the service as its sources last saw it.
    pub fn report(&self, now: Timestamp) -> Report {
        let mut evidence = self.evidence.clone();
        evidence.expire(now);
        self.publish(&self.judge(now, &evidence))
    }

    /// Reports on the service right after its probes were repeated. `fresh` replaces what its runtime
    /// and its health checks last said, and one failure is enough.
    pub fn examine(&self, now: Timestamp, fresh: Vec<Observation>) -> Report {
        let mut evidence = self.evidence.clone();
        evidence.expire(now);
        evidence.end_all(|(source, _), _| *source < Source::Sensor || *source == Source::Suspended);
        for observation in fresh {
            if let Seen::Bad(failure) = observation.result {
                let key = (observation.source, Subject::Named(observation.subject));
                evidence.add(now, key, failure);
            }
        }

        self.publish(&Judge {
            is_examination: true,
            ..self.judge(now, &evidence)
        })
    }

    /// Returns whether clients show that an address works, so that it needs no probe. `has_status`
    /// says whether its protocol can fail with a reply of the usual size, as HTTP can.
    pub fn is_serving(&self, now: Timestamp, port: Option<u16>, has_status: bool) -> bool {
        let judge = self.judge(now, &self.evidence);
        judge.served_at(port, has_status).is_some()
    }

    /// Returns when it last started or changed.
    pub fn changed_at(&self) -> Option<Timestamp> {
        self.changed_at
    }

    /// Returns when it last got a new main process.
    pub fn started_at(&self) -> Option<Timestamp> {
        self.started_at
    }

    /// Returns whether a time is in the latest period after which the service has kept working.
    pub fn worked_at(&self, at: Timestamp) -> bool {
        self.wordings.worked.contains(&at)
    }

    /// Returns when Hale last began to repair it, or something that it needs returned.
    pub fn treated_at(&self) -> Option<Timestamp> {
        self.treated_at
    }

    /// Returns the names of its check programs, heartbeats and database sensors that have passed.
    pub fn passed_sensors(&self) -> Vec<String> {
        let passed = self
            .passes
            .keys()
            .filter(|(source, _)| *source == Source::Sensor);
        passed.map(|(_, name)| name.clone()).collect()
    }

    /// Returns the time since which all of those have passed, if it has any.
    pub fn sensors_passed_at(&self) -> Option<Timestamp> {
        let all = self.passes.iter();
        let passed = all.filter(|((source, _), _)| *source == Source::Sensor);
        passed.map(|(_, at)| *at).min()
    }

    /// Returns whether it has logged such a line while it worked, or none if that is not known yet.
    pub fn is_usual_line(&self, line: &str) -> Option<bool> {
        self.wordings.is_usual(crate::wordings::wording(line))
    }

    /// Returns whether it has been given the lines that were logged before Hale began to read.
    pub fn has_past_lines(&self) -> bool {
        self.wordings.has_past
    }

    /// Returns whether a finding of another service is about a lost listener that this one now has.
    pub fn has_taken(&self, finding: &Finding) -> bool {
        let mut open = self.listeners.open.iter();
        finding.source == Source::Listener && open.any(|one| one.to_string() == finding.subject)
    }

    /// Returns what it has learned.
    pub fn memory(&self) -> Memory {
        Memory {
            habits: self.usual.lasting(),
            listeners: self.listeners.known.clone().into_iter().collect(),
            wordings: self.wordings.clone(),
        }
    }

    /// Continues from what an earlier node has learned.
    pub fn resume(&mut self, memory: Memory) {
        for (topic, habit) in memory.habits {
            *self.usual.entry(topic) = habit;
        }
        self.listeners.known.extend(memory.listeners);
        self.wordings = memory.wordings;
    }

    /// Returns whether its own evidence shows trouble, as opposed to its proxy's log alone.
    pub(crate) fn shows_trouble(&self, now: Timestamp) -> bool {
        let judge = self.judge(now, &self.evidence);
        let mut own = self.evidence.clone();
        own.end_all(|key, series| {
            let is_blamed = judge.has_agreement(key, series) || judge.is_confirmed(key, series);
            key.1.channel() == Some(Channel::Proxy) && !is_blamed
        });

        let findings = self.judge(now, &own).findings();
        findings
            .iter()
            .any(|one| !matches!(one.source, Source::Warning | Source::Stopped))
    }

    /// Returns whether its own access log has had requests.
    pub(crate) fn has_access_log(&self) -> bool {
        self.loggers.contains_key(&Channel::Log)
    }

    pub(super) fn judge<'a>(&'a self, now: Timestamp, evidence: &'a Evidence) -> Judge<'a> {
        let passes = |wanted: Source| {
            let mut passed = self.passes.keys().filter(|(source, _)| *source == wanted);
            passed.any(|(_, name)| {
                let mut sources = family(wanted).into_iter();
                sources.all(|source| evidence.get(source, Subject::Named(name.clone())).is_none())
            })
        };

        let recent = self
            .outcomes
            .iter()
            .filter(|(at, _)| now.since(*at) < MOMENT);
        let [served, all] = recent.fold([0, 0], |sum, (_, one)| [sum[0] + one[0], sum[1] + one[1]]);
        Judge {
            now,
            evidence,
            replies: &self.replies,
            listeners: &self.listeners,
            role: &self.role,
            relief: &self.relief,
            started_at: self.started_at,
            changed_at: self.changed_at,
            served_percent: (all > 0).then(|| (100 * served).div_ceil(all) as u8),
            passes_teams_check: (passes(Source::Url) || passes(Source::Sensor))
                && evidence.of(Source::is_teams).next().is_none(),
            passes_a_probe: passes(Source::Probe),
            is_upstream_failing: self.is_upstream_failing,
            is_examination: false,
        }
    }

    fn publish(&self, judge: &Judge<'_>) -> Report {
        let (now, findings) = (judge.now, judge.findings());
        let has_passed = |wanted| self.passes.keys().any(|(source, _)| *source == wanted);
        let fails_probe = findings.iter().any(|one| one.source.is_probe());

        // An access log knows better, because an error page can be as large as any other.
        let has_log = judge.is_heard(Channel::Log) || judge.is_heard(Channel::Proxy);
        let flows = self.replies.flows.iter();
        let flows = flows.filter(|(channel, _)| !has_log || !matches!(channel, Channel::Port(_)));

        // Of the lines about one error, the longest tells the most, unless it only introduces another.
        let errors = judge.new_errors().map(|error| &error.failure.message);
        let new_error = errors.max_by_key(|line| (!line.ends_with(':'), line.len()));
        Report {
            checks: self.checks(now, &findings),
            passed_at: self.passed_checks().map(|(_, at)| at).max(),
            recovered_at: self.recovered_at,
            relieved_at: self.relief.at,
            is_running: has_passed(Source::Runtime),
            served_at: flows.filter_map(|(_, flow)| flow.served_at).max(),
            served_percent: judge.served_percent,
            has_just_recovered: self.failed_at.is_some_and(|at| now.since(at) < PERSISTENCE),
            awaits_first_answer: fails_probe && !has_passed(Source::Probe),
            answers_itself: false,
            new_error: new_error.cloned(),
            findings,
        }
    }

    fn passed_checks(&self) -> impl Iterator<Item = (&str, Timestamp)> {
        let checks = self
            .passes
            .iter()
            .filter(|((source, _), _)| source.is_check());
        checks.map(|((_, name), at)| (name.as_str(), *at))
    }

    fn checks(&self, now: Timestamp, findings: &[Finding]) -> Option<Checks> {
        let failing = Vec::from_iter(findings.iter().filter(|one| one.source.is_check()));
        let newest = self.passed_checks().map(|(_, at)| at).max();
        if failing.is_empty() && newest.is_none() {
            return None;
        }

        // A server can accept connections while it still recovers, so each check that has run lately
        // must have passed. Its earlier health says nothing about a check that has never passed.
        let counted = self.passed_checks().filter(|(name, at)| match newest {
            Some(newest) if failing.is_empty() => newest.since(*at) < PERSISTENCE,
            _ => failing.iter().any(|one| one.subject == *name),
        });
        let fails_clients = findings
            .iter()
            .any(|one| one.is_confirmed && (one.source.is_inferred() || one.source.is_outside()));
        Some(Checks {
            failing_at: failing
                .iter()
                .map(|one| one.latest)
                .max()
                .or(fails_clients.then_some(now)),
            passed_at: counted.map(|(_, at)| at).min(),
            may_flap_until: self.flaps.until(&self.evidence),
        })
    }
}
