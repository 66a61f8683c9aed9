//! Runs the configured monitoring plugins concurrently.

use super::plugin::{self, State};
use crate::config::CheckConfig;
use crate::sensors::status::Status;
use crate::sensors::{Found, Sensor, attributed, event, program};
use hale_model::{Event, EventKind, Harm, Level, Sample, SeriesKey, SourceStatus, Timestamp};
use hale_monitor::{Observation, Source};
use std::any::Any;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Bounds for the interval of a check that has none configured.
const MIN_DEFAULT_INTERVAL: Duration = Duration::from_secs(1);
const MAX_DEFAULT_INTERVAL: Duration = Duration::from_secs(10);

/// All checks of the host.
#[derive(Debug)]
pub(crate) struct Checks(Vec<Check>);

#[derive(Debug)]
struct Check {
    config: CheckConfig,
    interval: Duration,
    due: Instant,
    /// Fails while the check cannot run or its result is unknown.
    status: Status,
    /// Whether the last run timed out.
    was_late: bool,
}

impl Checks {
    /// Creates the sensor for the given collection interval.
    pub(crate) fn new(configs: &[CheckConfig], interval: Duration) -> Self {
        let usual = interval.clamp(MIN_DEFAULT_INTERVAL, MAX_DEFAULT_INTERVAL);
        let check = |config: &CheckConfig| Check {
            config: config.clone(),
            interval: config.interval.map_or(usual, |own| own.0),
            due: Instant::now(),
            status: Status::new("checks", &config.name),
            was_late: false,
        };
        Self(configs.iter().map(check).collect())
    }
}

#[async_trait::async_trait]
impl Sensor for Checks {
    async fn read(&mut self, at: Timestamp) -> Found {
        let mut running = JoinSet::new();
        let now = Instant::now();
        for (i, check) in self.0.iter_mut().enumerate() {
            if now < check.due {
                continue;
            }
            // The margin keeps jitter from delaying the check by a whole cycle.
            check.due = now + check.interval.mul_f64(0.9);
            let (argv, timeout) = (check.config.argv.clone(), check.config.timeout.0);
            running.spawn(async move {
                let started_at = Instant::now();
                (i, program::run(&argv, timeout).await, started_at.elapsed())
            });
        }
        let mut found = Found::default();
        while let Some(done) = running.join_next().await {
            if let Ok((i, output, elapsed)) = done
                && let Some(check) = self.0.get_mut(i)
            {
                check.report(at, output, elapsed, &mut found);
            }
        }
        found.samples.sort_by(|a, b| a.series.cmp(&b.series));
        let all = self.0.iter().map(|check| check.status.get());
        found
            .status
            .extend(all.filter(|status| !status.detail.is_empty()));
        if found.status.len() < self.0.len() {
            found.status.push(SourceStatus::working("checks", ""));
        }
        found
    }

    /// Continues the schedule and state of each unchanged check.
    fn inherit(&mut self, previous: &mut dyn Any) {
        let Some(previous) = previous.downcast_ref::<Self>() else {
            return;
        };
        for check in &mut self.0 {
            if let Some(old) = previous.0.iter().find(|old| old.config == check.config) {
                check.due = old.due;
                check.status.clone_from(&old.status);
                check.was_late = old.was_late;
            }
        }
    }
}

impl Check {
    fn report(
        &mut self,
        at: Timestamp,
        output: Result<program::ProgramOutput, String>,
        elapsed: Duration,
        found: &mut Found,
    ) {
        // One timeout may be due to a busy host. Repeated timeouts indicate a hang.
        let is_late = output.is_err() && elapsed >= self.config.timeout.0;
        let was_late = std::mem::replace(&mut self.was_late, is_late);
        let (state, (cause, line), values) = match output {
            Ok(output) => {
                let (line, values, dropped) = plugin::parse(&output.text);
                found.drops.add("check_values", dropped as u64);
                let error_line = plugin::error_line(&output.text).filter(|_| output.is_silent);
                let line = error_line.map_or(line, str::to_owned);
                let state = State::of(output.exit, &output.text, output.is_silent);
                // A script usually prints what failed, and its commands print the cause.
                let line = match output.last_error.as_str() {
                    "" if line.is_empty() => describe_exit(&self.config.argv, output.exit),
                    "" => ("output", line),
                    why if line.contains(why) => ("output", line),
                    why => ("output", format!("{line} ({why})")),
                };
                (state, line, values)
            }
            Err(why) if is_late && was_late => (State::Critical, ("timeout", why), vec![]),
            Err(why) => (State::Unknown, ("silent", why), vec![]),
        };
        let name = self.config.name.as_str();
        // Measure from the start, as cycles do. Otherwise a run of 100 ms would miss the next cycle.
        let soon = (elapsed * 4).max(MIN_DEFAULT_INTERVAL).min(self.interval);
        let soon = soon.mul_f64(0.9).saturating_sub(elapsed);
        let series = |metric: &str| SeriesKey::new(metric).with("check", name);
        let of = |sample: Sample| attributed(sample, self.config.service.as_ref());
        let elapsed = Sample::gauge(series("check.seconds"), elapsed.as_secs_f64());
        found.samples.push(of(elapsed.harm(Harm::High)));
        for v in values {
            let sample = Sample {
                kind: v.kind,
                bounds: v.bounds,
                ..Sample::gauge(series("check.value").with("label", v.label), v.value)
            };
            found.samples.push(of(sample.harm(v.harm)));
        }
        // Repeat a failing check soon to detect recovery, but less often if it is expensive.
        if matches!(state, State::Warning | State::Critical) {
            self.due = Instant::now() + soon;
        }
        self.observe(state, found);
        let (number, level) = match state {
            State::Ok => (0.0, None),
            State::Warning => (1.0, Some(Level::Warning)),
            State::Critical => (2.0, Some(Level::Critical)),
            State::Unknown => {
                return self
                    .status
                    .set(Some(format!("its result is unknown: {line}")));
            }
        };
        self.status.set(None);
        let state = Sample::gauge(series("check.state"), number).up_to(2.0);
        found.samples.push(of(state.harm(Harm::High)));
        if let Some(level) = level {
            found.events.push(self.event(at, level, cause, &line));
        }
    }

    fn observe(&self, state: State, found: &mut Found) {
        let (Some(service), name) = (&self.config.service, &self.config.name) else {
            return;
        };
        let why = Some(format!("its check {name} fails"));
        match state {
            State::Ok => found.observe(service, Source::Sensor, name, None),
            State::Warning => found.observe(service, Source::Warning, name, why),
            State::Critical => found.observe(service, Source::Sensor, name, why),
            // One timeout does not end a failure.
            State::Unknown if self.was_late => {}
            State::Unknown => {
                let unknown = Observation::unknown(Source::Sensor, name);
                found.observations.push((service.clone(), unknown));
            }
        }
    }

    fn event(&self, at: Timestamp, level: Level, cause: &str, line: &str) -> Event {
        let (name, service) = (self.config.name.as_str(), self.config.service.as_ref());
        let message = format!("check {name} fails: {line}");
        let state = match level {
            Level::Warning => "warning",
            _ => "critical",
        };
        event(at, EventKind::CheckFailed, service, level, &message, name)
            .with("check", name)
            .with("state", state)
            .with("cause", cause)
            .with("output", if cause == "output" { line } else { "" })
    }
}

/// Returns the cause and the text for the exit code of a silent program, such as `curl --silent`.
fn describe_exit(argv: &[String], exit: Option<i32>) -> (&'static str, String) {
    let runs = |program: &str| {
        argv.iter()
            .any(|word| word.rsplit('/').next() == Some(program))
    };
    let (cause, why) = match exit {
        Some(124) if runs("timeout") => ("timeout", "timed out"),
        // curl(1)
        Some(code) if runs("curl") => match code {
            6 => ("unresolved", "could not resolve host"),
            7 => ("refused", "connection refused"),
            22 => ("http_error", "it answers with an error"),
            28 => ("timeout", "no answer, timed out"),
            35 | 60 => ("tls", "TLS handshake failed"),
            52 | 56 => ("closed", "connection closed without an answer"),
            _ => ("silent", ""),
        },
        _ => ("silent", ""),
    };
    let text = match (why, exit) {
        ("", None | Some(0)) => "it says nothing".to_owned(),
        ("", Some(code)) => format!("it says nothing and ends with {code}"),
        (why, _) => why.to_owned(),
    };
    (cause, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_programs_own_text_is_its_output() {
        let configs = serde_json::json!([
            { "name": "orders", "argv": ["sh", "-c", "echo 'CRITICAL: 1200 orders are waiting'; exit 2"] },
            { "name": "orders", "argv": ["sh", "-c", "exit 2"] },
        ]);
        let configs: Vec<CheckConfig> = serde_json::from_value(configs).unwrap();
        let mut checks = Checks::new(&configs, Duration::from_secs(1));
        let mut events = checks.read(Timestamp::default()).await.events;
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
        let configs = serde_json::json!([
            { "name": "missing", "argv": ["/no/such/plugin"], "interval": "1h" },
            { "name": "unknown", "argv": ["sh", "-c", "echo UNKNOWN: no socket; exit 3"], "interval": "1h" },
        ]);
        let configs: Vec<CheckConfig> = serde_json::from_value(configs).unwrap();
        let mut checks = Checks::new(&configs, Duration::from_secs(1));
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

    #[test]
    fn the_exit_code_explains_a_failure_without_output() {
        let output = |argv: &[&str], exit| {
            let argv: Vec<String> = argv.iter().map(|word| (*word).to_owned()).collect();
            describe_exit(&argv, exit).1
        };
        assert_eq!(
            output(&["/usr/bin/curl", "-sf", "x"], Some(7)),
            "connection refused"
        );
        assert_eq!(
            output(&["timeout", "2", "shop-check"], Some(124)),
            "timed out"
        );
        assert_eq!(
            output(&["shop-check"], Some(7)),
            "it says nothing and ends with 7"
        );
        assert_eq!(output(&["shop-check"], None), "it says nothing");
    }
}
