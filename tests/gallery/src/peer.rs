//! `--peer restart`: a watchdog that restarts a unit when it is down or its check fails.

mod probes;

use super::case::Case;
use super::config;
use super::host::Host;
use super::report::Report;
use super::runner::{self, QUIET_PERIOD, RUN_TIMEOUT, SCRIPT_TIMEOUT, failed, require_success};
use super::score::Score;
use super::stop;
use super::verdict::Outcome;
use std::time::{Duration, Instant};

pub(crate) const NAME: &str = "restart";
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The same as the default of Hale's health checks.
const FAILURES_BEFORE_RESTART: u32 = 2;
/// How long a service has to recover once systemd has restarted it.
const RESTART_DELAY: Duration = Duration::from_secs(10);
/// A service may need another restart once its dependency is back.
const MAX_RESTARTS: u32 = 3;

/// Decides when one unit is restarted. Times are measured from the fault.
#[derive(Debug, Default)]
struct Policy {
    failures: u32,
    restarts: u32,
    not_before: Duration,
}

impl Policy {
    /// Takes the result of a probe, and returns whether to restart the unit now.
    fn observe(&mut self, is_healthy: bool, now: Duration) -> bool {
        self.failures = if is_healthy { 0 } else { self.failures + 1 };
        let is_due = self.failures >= FAILURES_BEFORE_RESTART
            && now >= self.not_before
            && !self.is_exhausted();
        if is_due {
            self.restarts += 1;
            self.not_before = now + RESTART_DELAY;
        }
        is_due
    }

    fn is_exhausted(&self) -> bool {
        self.restarts >= MAX_RESTARTS
    }
}

struct Watched {
    /// Quoted for the shell.
    unit: String,
    probe: String,
    policy: Policy,
    is_restarting: bool,
}

impl Watched {
    /// Probes the unit and restarts it if that is due. Returns whether more is about to happen.
    fn tend(&mut self, host: &Host, now: Duration) -> Result<bool, String> {
        let unit = &self.unit;
        if self.is_restarting {
            let has_job = format!("systemctl show --value -p Job {unit} | grep .");
            self.is_restarting = succeeds(host, &has_job)?;
            self.policy.not_before = now + RESTART_DELAY;
            return Ok(true);
        }
        let is_healthy = succeeds(host, &self.probe)?;
        if self.policy.observe(is_healthy, now) {
            let restart =
                format!("systemctl reset-failed {unit}; systemctl restart --no-block {unit}");
            self.is_restarting = succeeds(host, &restart)?;
        }
        Ok(self.is_restarting || !is_healthy && !self.policy.is_exhausted())
    }
}

fn succeeds(host: &Host, command: &str) -> Result<bool, String> {
    Ok(host.run(&["sh", "-c", command], SCRIPT_TIMEOUT)?.success())
}

/// Returns the configured units that exist, with the probes that pass on the healthy host.
fn watched(case: &Case, host: &Host) -> Result<Vec<Watched>, String> {
    let config = serde_json::to_value(config::read(case)?).map_err(|e| e.to_string())?;
    let mut all = vec![];
    for (unit, commands) in probes::by_unit(&config) {
        let unit = probes::quoted(&unit);
        if !succeeds(host, &format!("systemctl cat {unit}"))? {
            continue;
        }
        // A job is inactive between its runs.
        let is_daemon = format!(
            "systemctl is-active {unit} && systemctl show -p Type {unit} | grep -v oneshot"
        );
        let down = if succeeds(host, &is_daemon)? {
            "failed|dead|auto-restart"
        } else {
            "failed"
        };
        let mut probe = format!("systemctl show --value -p SubState {unit} | grep -vxE '{down}'");
        for command in commands {
            if succeeds(host, &command)? {
                probe = format!("{probe} && {command}");
            }
        }
        all.push(Watched {
            unit,
            probe,
            policy: Policy::default(),
            is_restarting: false,
        });
    }
    Ok(all)
}

/// Runs the watchdog until the result is known or the time limit has passed. Returns the time
/// until `check` first passed after a restart.
fn watch(case: &Case, host: &Host, units: &mut [Watched]) -> Result<Option<Duration>, String> {
    let (started, within) = (Instant::now(), case.spec.within);
    let (mut idle_since, mut recovered) = (started, None);
    while !units.is_empty() {
        for unit in units.iter_mut() {
            if unit.tend(host, started.elapsed())? {
                idle_since = Instant::now();
            }
        }
        let is_back = |unit: &Watched| unit.policy.restarts > 0 && unit.policy.failures == 0;
        if recovered.is_none() && units.iter().any(is_back) && failed(host, "check")?.is_none() {
            recovered = Some(started.elapsed());
        }
        let idle = idle_since.elapsed();
        let is_known = if units.iter().all(|unit| unit.policy.restarts == 0) {
            // The fault is present, and no probe sees it.
            idle >= within / 2 && failed(host, "check")?.is_some()
        } else {
            let has_given_up = units.iter().any(|unit| unit.policy.failures > 0);
            idle >= QUIET_PERIOD
                && (has_given_up || idle >= within / 2 || failed(host, "check")?.is_none())
        };
        // Like a playbook, a restart that has begun may finish.
        let is_recovering = units
            .iter()
            .any(|unit| started.elapsed() < unit.policy.not_before);
        let limit = if is_recovering {
            within + RUN_TIMEOUT
        } else {
            within
        };
        if is_known || started.elapsed() >= limit {
            break;
        }
        stop::sleep(PROBE_INTERVAL)?;
    }
    Ok(recovered)
}

/// Runs a case on a prepared host. The peer has no expectation to meet, so only an error fails it.
pub(crate) fn run(case: &Case, host: &Host, report: &mut Report) -> Result<(), String> {
    // Some faults depend on what the host accumulates during the warm-up.
    stop::sleep(super::warm_up::period(case))?;
    require_success(host, "check", SCRIPT_TIMEOUT)?;
    let mut units = watched(case, host)?;
    require_success(host, "break", SCRIPT_TIMEOUT)?;
    report.has_symptom = failed(host, "check")?.is_some();
    report.recovered = watch(case, host, &mut units)?;
    let has_acted = units.iter().any(|unit| unit.policy.restarts > 0);
    report.note_health(&runner::health(case, host)?, has_acted);
    report.outcome = match report.score {
        Score::FixedAlone => Outcome::Resolved,
        Score::Harmed => Outcome::Harmed,
        _ if has_acted => Outcome::Failed,
        _ => Outcome::Nothing,
    };
    for Watched {
        unit,
        probe,
        policy,
        ..
    } in units
    {
        report.diagnostics += &format!("── restarts of {unit}: {}\n{probe}\n", policy.restarts);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_failure_causes_restarts_and_they_are_limited() {
        let restarts = |is_healthy: fn(u64) -> bool| {
            let mut policy = Policy::default();
            let is_due = |at: &u64| policy.observe(is_healthy(*at), Duration::from_secs(*at));
            (0..100).filter(is_due).collect::<Vec<u64>>()
        };
        assert_eq!(restarts(|_| false), [1, 11, 21]);
        assert_eq!(restarts(|at| at > 8), [1]);
        assert!(restarts(|at| at.is_multiple_of(2)).is_empty());
    }
}
