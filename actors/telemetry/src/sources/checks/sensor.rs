//! Runs the check programs that are due, concurrently, and reads the heartbeats.

use super::heartbeat::{Pulse, Times};
use super::outcome::{self, Outcome};
use super::plugin::State;
use super::schedule::Schedule;
use crate::config::CheckConfig;
use crate::sensors::status::Status;
use crate::sensors::{Found, Sensor, attributed, event};
use hale_host::{Optional, ReadError, boot, path, reading, time};
use hale_model::human::span;
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, SourceStatus, Timestamp};
use hale_monitor::{Failure, FailureKind, Input, Monitor, Observation, Source, Standing};
use hale_services::Monitoring;
use std::any::Any;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Bounds for the interval of a check that has none configured.
const MIN_DEFAULT_INTERVAL: Duration = Duration::from_secs(1);
const MAX_DEFAULT_INTERVAL: Duration = Duration::from_secs(10);
/// The failures in a row after which a program counts. One may be due to a busy host.
const FAILURE_THRESHOLD: u32 = 2;

/// All checks of the host.
#[derive(Debug)]
pub(crate) struct Checks {
    all: Vec<Check>,
}

#[derive(Debug, Clone)]
struct Check {
    config: CheckConfig,
    /// Fails while the check cannot run or its result is unknown.
    status: Status,
    /// Its confirmed failure or warning. An incident ends when its events stop, so every read repeats it.
    failure: Option<Outcome>,
    schedule: Schedule,
    pulse: Pulse,
    added_at: Timestamp,
    monitoring: Monitoring,
}

impl Checks {
    /// Creates the sensor for the given collection interval.
    pub(crate) fn new(
        configs: &[CheckConfig],
        interval: Duration,
        monitoring: &Monitoring,
    ) -> Self {
        let usual = interval.clamp(MIN_DEFAULT_INTERVAL, MAX_DEFAULT_INTERVAL);
        let check = |config: &CheckConfig| Check {
            config: config.clone(),
            status: Status::new("checks", &config.name),
            failure: None,
            schedule: Schedule::new(config.interval.map_or(usual, |own| own.0)),
            pulse: Pulse::Unknown,
            added_at: time::now(),
            monitoring: monitoring.clone(),
        };
        let all = configs.iter().map(check).collect();
        Self { all }
    }
}

#[async_trait::async_trait]
impl Sensor for Checks {
    async fn read(&mut self, at: Timestamp) -> Found {
        let (mut running, mut found) = (JoinSet::new(), Found::default());
        for (i, check) in self.all.iter_mut().enumerate() {
            let wanted_at = check
                .monitoring
                .recheck_wanted_at(check.config.service.as_ref());
            if let Some(max_age) = check.config.max_age() {
                check.read_heartbeat(at, max_age, &mut found).await;
            } else if check.schedule.is_due(at, wanted_at) {
                let config = check.config.clone();
                running.spawn(async move {
                    let started_at = Instant::now();
                    (i, outcome::run(&config).await, started_at.elapsed())
                });
            }
        }
        while let Some(done) = running.join_next().await {
            if let Ok((i, outcome, elapsed)) = done
                && let Some(check) = self.all.get_mut(i)
            {
                check.take_run(at, outcome, elapsed, &mut found);
            }
        }

        for check in &self.all {
            check.report_failure(at, &mut found);
            found.is_unconfirmed |= check.schedule.is_unconfirmed();
        }
        found.samples.sort_by(|a, b| a.series.cmp(&b.series));
        let all = self.all.iter().map(|check| check.status.get());
        found
            .status
            .extend(all.filter(|status| !status.detail.is_empty()));
        if found.status.len() < self.all.len() {
            found.status.push(SourceStatus::working("checks", ""));
        }
        found
    }

    /// Continues the schedule and state of each unchanged check.
    fn inherit(&mut self, previous: &mut dyn Any) {
        let Some(previous) = previous.downcast_ref::<Self>() else {
            return;
        };
        for check in &mut self.all {
            if let Some(old) = previous.all.iter().find(|old| old.config == check.config) {
                let schedule = old.schedule.with_interval_of(&check.schedule);
                *check = Check {
                    schedule,
                    ..old.clone()
                };
            }
        }
    }
}

impl Check {
    fn take_run(
        &mut self,
        at: Timestamp,
        mut outcome: Outcome,
        elapsed: Duration,
        found: &mut Found,
    ) {
        let elapsed = Sample::gauge(self.series("check.seconds"), elapsed.as_secs_f64());
        self.push(elapsed.harm(Harm::High), found);
        let (values, dropped) = std::mem::take(&mut outcome.values);
        found.drops.add("check_values", dropped as u64);
        for v in values {
            let sample = Sample {
                kind: v.kind,
                bounds: v.bounds,
                ..Sample::gauge(self.series("check.value").with("label", v.label), v.value)
            };
            self.push(sample.harm(v.harm), found);
        }

        let has_failed = matches!(outcome.state, State::Warning | State::Critical);
        self.schedule.record(at, has_failed);
        let source = match outcome.state {
            State::Warning => Source::Warning,
            _ => Source::Sensor,
        };
        self.take(at, source, Some(outcome), found);
    }

    async fn read_heartbeat(&mut self, now: Timestamp, max_age: Duration, found: &mut Found) {
        let beat_at = match self.latest_beat().await {
            Ok(beat_at) => beat_at,
            Err(why) => {
                let outcome = Outcome::new(State::Unknown, "silent", why.to_string());
                return self.take(now, Source::Sensor, Some(outcome), found);
            }
        };
        let service = self.config.service.as_ref();
        let times = Times {
            now,
            beat_at,
            expected_from: beat_at.map_or(self.added_at, |_| now.minus(boot::age())),
            started_at: service
                .and_then(|name| self.monitoring.read(name.as_str(), Monitor::started_at)),
        };
        self.pulse = self.pulse.next(max_age, times);

        // The text stays the same while it is late, so that it is one symptom.
        let every = span(self.config.every.map_or(max_age, |own| own.0));
        let last = beat_at.map_or("none has come yet".into(), |at| {
            format!("the last was at {}", hale_model::human::utc(at))
        });
        let kind = match &self.config.file {
            Some(file) => format!("a change of {}", file.display()),
            None => "a ping".into(),
        };
        let late = Outcome::new(
            State::Critical,
            "silent",
            format!("{kind} is due every {every}, and {last}"),
        );
        match self.pulse {
            Pulse::Regular => self.take(
                now,
                Source::Sensor,
                Some(Outcome::new(State::Ok, "", String::new())),
                found,
            ),
            Pulse::Unknown => self.take(now, Source::Sensor, None, found),
            Pulse::Late(_) => self.take(now, Source::Sensor, Some(late), found),
            Pulse::Awaited(_) => self.take(now, Source::Awaited, Some(late), found),
        }
    }

    async fn latest_beat(&self) -> Result<Option<Timestamp>, ReadError> {
        let file = self.config.file.clone();
        let Some(file) = file.or_else(|| self.monitoring.pings.file(&self.config.name)) else {
            return Ok(None);
        };
        let read = move || {
            let changed_at = path::metadata(&file).and_then(|own| own.modified());
            changed_at
                .map(time::timestamp)
                .map_err(|error| ReadError::io(file.display(), &error))
        };
        reading::scan("the heartbeat's file", read).await.optional()
    }

    /// Takes a result, or the lack of one, and passes it to the service's monitor.
    fn take(&mut self, at: Timestamp, source: Source, outcome: Option<Outcome>, found: &mut Found) {
        let (name, state) = (
            &self.config.name,
            outcome.as_ref().map_or(State::Unknown, |own| own.state),
        );
        let why = match source {
            Source::Awaited => format!("its heartbeat {name} has not come since its start"),
            _ => format!("its check {name} fails"),
        };
        let kind = match &outcome {
            Some(own) if own.cause == "timeout" => FailureKind::Timeout,
            _ => FailureKind::Other,
        };
        let mut observation = match state {
            State::Unknown => Observation::unknown(source, name),
            State::Ok => Observation::new(source, name, None),
            State::Warning | State::Critical => Observation {
                threshold: self.config.every.is_none().then_some(FAILURE_THRESHOLD),
                ..Observation::new(source, name, Some(Failure::new(kind, why)))
            },
        };
        observation.began_at = Some(at);
        let service = self.config.service.as_ref();
        let standing = service.map(|own| {
            self.monitoring
                .take(own.as_str(), Input::Observed(observation))
        });

        let unknown = outcome.as_ref().filter(|_| state == State::Unknown);
        self.status
            .set(unknown.map(|own| format!("its result is unknown: {}", own.line)));
        let has_failed = matches!(state, State::Warning | State::Critical);

        // Only its monitor calls a service down. A failure that has counted lasts until a run passes.
        let counts = match standing.filter(|_| source == Source::Sensor) {
            Some(standing) => standing == Standing::Confirmed,
            None => self.config.every.is_some() || self.schedule.counts(),
        };
        if counts || !has_failed {
            self.failure = outcome.filter(|_| has_failed);
        }
        if state == State::Ok {
            self.push_state(0.0, found);
        }
    }

    fn report_failure(&self, at: Timestamp, found: &mut Found) {
        if let Some(failure) = &self.failure {
            self.push_state(
                if failure.state == State::Warning {
                    1.0
                } else {
                    2.0
                },
                found,
            );
            found.events.push(self.event(at, failure));
        }
    }

    fn series(&self, metric: &str) -> SeriesKey {
        SeriesKey::new(metric).with("check", self.config.name.as_str())
    }

    fn push(&self, sample: Sample, found: &mut Found) {
        found
            .samples
            .push(attributed(sample, self.config.service.as_ref()));
    }

    fn push_state(&self, number: f64, found: &mut Found) {
        let state = Sample::gauge(self.series("check.state"), number).up_to(2.0);
        self.push(state.harm(Harm::High), found);
    }

    fn event(&self, at: Timestamp, failure: &Outcome) -> Event {
        let (name, service) = (self.config.name.as_str(), self.config.service.as_ref());
        let (cause, line) = (failure.cause, failure.line.as_str());
        let message = format!("check {name} fails: {line}");
        let (level, state) = match failure.state {
            State::Warning => (Level::Warning, "warning"),
            _ => (Level::Critical, "critical"),
        };
        event(at, EventKind::CheckFailed, service, level, &message, name)
            .with("check", name)
            .with("state", state)
            .with("cause", cause)
            .with("output", if cause == "output" { line } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn checks(configs: Value) -> Checks {
        let configs: Vec<CheckConfig> = serde_json::from_value(configs).unwrap();
        Checks::new(&configs, Duration::from_secs(1), &Monitoring::default())
    }

    async fn read_at(checks: &mut Checks, second: u64) -> Found {
        checks
            .read(Timestamp::default().plus(Duration::from_secs(second)))
            .await
    }

    #[tokio::test]
    async fn a_failure_has_events_from_its_confirmation_and_between_its_runs() {
        let mut checks = checks(json!([{"name": "login", "argv": ["false"], "interval": "1h"}]));
        let first = read_at(&mut checks, 0).await;
        assert!(first.events.is_empty() && first.is_unconfirmed);

        let has_run = |found: &Found| {
            found
                .samples
                .iter()
                .any(|s| s.series.metric == "check.seconds")
        };
        let (second, third) = (
            read_at(&mut checks, 1).await,
            read_at(&mut checks, 60).await,
        );
        assert_eq!((second.events.len(), has_run(&second)), (1, true));
        assert_eq!((third.events.len(), has_run(&third)), (1, false));
    }

    #[tokio::test]
    async fn a_heartbeat_follows_the_age_of_its_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut checks =
            checks(json!([{"name": "export", "every": "1s", "grace": "0s", "file": file.path()}]));
        let changed_at = time::timestamp(file.as_file().metadata().unwrap().modified().unwrap());
        assert_eq!(checks.read(changed_at).await.events, []);

        let events = checks
            .read(changed_at.plus(Duration::from_secs(60)))
            .await
            .events;
        assert!(
            events[0]
                .message
                .contains("is due every 1 s, and the last was at"),
            "{events:?}"
        );
    }

    #[tokio::test]
    async fn only_a_programs_own_text_is_its_output() {
        let configs = json!([
            { "name": "orders", "argv": ["sh", "-c", "echo 'CRITICAL: 1200 orders are waiting'; exit 2"] },
            { "name": "orders", "argv": ["sh", "-c", "exit 2"] },
        ]);
        let mut checks = checks(configs);
        read_at(&mut checks, 0).await;
        let mut events = read_at(&mut checks, 1).await.events;
        events.sort_by(|a, b| a.message.cmp(&b.message));
        let expected = [
            ("output", "CRITICAL: 1200 orders are waiting"),
            ("silent", ""),
        ];
        assert_eq!(events.len(), expected.len());
        for (event, (cause, output)) in events.iter().zip(expected) {
            assert_eq!(event.check_against_kind(), Ok(()));
            assert!(event.kind.spec().samples.contains(&&*event.message));
            assert_eq!(event.fields["cause"], cause);
            assert_eq!(event.fields["output"], output);
        }
    }

    #[tokio::test]
    async fn a_check_without_a_result_stays_a_failing_source_between_its_runs() {
        let configs = json!([
            { "name": "missing", "argv": ["/no/such/plugin"], "interval": "1h" },
            { "name": "unknown", "argv": ["sh", "-c", "echo UNKNOWN: no socket; exit 3"], "interval": "1h" },
        ]);
        let mut checks = checks(configs);
        for _ in 0..2 {
            let found = checks.read(Timestamp::default()).await;
            let failing = |name, why| {
                SourceStatus::failing("checks", name, &format!("its result is unknown: {why}"))
            };
            let missing = failing("missing", "there is no program /no/such/plugin");
            assert_eq!(
                found.status,
                [missing, failing("unknown", "UNKNOWN: no socket")]
            );
            assert_eq!((found.events.len(), found.drops.total()), (0, 0));
        }
    }
}
