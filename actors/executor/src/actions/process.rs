//! `process`: counts, signals or renices processes. A process is pinned by its pidfd before it is
//! signalled, so that a reused PID is never hit.

use super::targets::{identity, note_unapproved};
use super::{Attempt, Tried, text};
use crate::actions::ActionError::{self, Failed, Invalid, Refused};
use crate::run::ActionResult;
use hale_host::ReadError;
use hale_host::belonging::{PidFile, PidFileError};
use hale_host::owners::Owners;
use hale_host::proc::{self, Process, TICKS_PER_SECOND};
use hale_playbooks::Env;
use hale_playbooks::steps::process::{ProcessMatch, ProcessOperation, ProcessStep};
use regex::{Regex, RegexBuilder};
use rustix::process::{
    Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal, setpriority_process,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long CPU use is measured.
const CPU_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a process has to exit after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of PIDs in a result.
const MAX_REPORTED_PIDS: usize = 100;
const MAX_REGEX_BYTES: usize = 1 << 20;
/// The match criteria, with their templates rendered.
#[derive(Default)]
struct Criteria {
    name: Option<String>,
    pids: Vec<i32>,
    pid_file: Option<PidFile>,
    is_by_pid: bool,
    cmdline: Option<Regex>,
    job: Option<String>,
    state: Option<char>,
    min_cpu_percent: Option<f64>,
    min_age: Option<Duration>,
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &ProcessStep) -> Tried {
    let (matching, operation, env) = (&step.matching, &step.operation, attempt.env);
    let approved = attempt.context.approved_matches(attempt.perform);
    let is_approved = |p: &Process| approved.is_none_or(|a| a.processes.contains(&identity(p)));
    let (found, others): (Vec<_>, Vec<_>) = targets(matching, env)
        .await?
        .into_iter()
        .partition(is_approved);
    let limit = attempt.context.approved_limit(attempt.perform);
    let limit = limit.unwrap_or(u32::MAX).min(matching.limit);
    Ok(note_unapproved(
        apply(found, limit, operation).await?,
        others.len(),
    ))
}

async fn apply(found: Vec<Process>, limit: u32, operation: &ProcessOperation) -> Tried {
    let reported: Vec<Value> = found
        .iter()
        .take(MAX_REPORTED_PIDS)
        .map(|p| json!(p.pid))
        .collect();
    let result = json!({"count": found.len(), "pids": reported});
    if *operation == ProcessOperation::Count {
        return Ok(ActionResult::success(
            result,
            format!("{} processes match", found.len()),
        ));
    }
    if let Some(p) = found.iter().find(|p| p.is_protected()) {
        let message = format!(
            "{} ({}) is a protected process; narrow the match",
            p.name, p.pid
        );
        return Ok(ActionResult::failed(result, message));
    }
    if found.len() > limit as usize {
        let message = format!(
            "{} processes match, but the limit is {limit}; nothing was changed. Narrow the match or \
             raise `limit`",
            found.len(),
        );
        return Ok(ActionResult::failed(result, message));
    }
    match operation {
        ProcessOperation::Signal {
            signal,
            grace,
            kill_after,
        } => send(found, result, signal, *grace, *kill_after).await,
        ProcessOperation::Renice { nice } => Ok(renice(&found, result, *nice)),
        ProcessOperation::Count => Ok(ActionResult::success(result, "")),
    }
}

/// Returns the processes that a step would act on now. Fails if the match is invalid, or if its PID
/// file leads to a process that does not belong to the service.
pub(crate) async fn targets(
    matching: &ProcessMatch,
    env: &Env,
) -> Result<Vec<Process>, ActionError> {
    let criteria = Criteria::render(matching, env)?;
    let mut found = find(&criteria).await?;
    if matching.parent {
        found = parents(&found);
    }
    if let Some(file) = &criteria.pid_file {
        let unit = hale_playbooks::steps::service::unit_of(None, env).map_err(Invalid)?;
        let check = |p: &Process| file.check(p.pid, unit.as_deref());
        // A process that has exited meanwhile has no account.
        let mut refused = found.iter().filter_map(|p| check(p).err().zip(read(p.pid)));
        if let Some((refusal, _)) = refused.next() {
            return Err(Refused(refusal.to_string()));
        }
    }
    Ok(found)
}

/// Returns the IDs of a step's [`targets`], or none if the step would fail.
pub(crate) async fn matching(matching: &ProcessMatch, env: &Env) -> Vec<i32> {
    let found = targets(matching, env).await.unwrap_or_default();
    found.iter().map(|p| p.pid).collect()
}

/// Returns the processes with this name, of which the kernel keeps 15 bytes.
pub(crate) fn named(name: &str) -> Result<Vec<i32>, ReadError> {
    let name: String = name.chars().take(15).collect();
    let all = proc::processes()?.into_iter();
    Ok(all.filter(|p| p.name == name).map(|p| p.pid).collect())
}

/// Reads a process. One that cannot be read is never signalled.
pub(super) fn read(pid: i32) -> Option<Process> {
    proc::of(pid).stat().ok()
}

impl Criteria {
    fn render(matching: &ProcessMatch, env: &Env) -> Result<Self, ActionError> {
        let mut criteria = Self {
            state: matching.state.as_ref().and_then(|s| s.chars().next()),
            min_cpu_percent: matching.min_cpu_percent,
            min_age: matching.min_age,
            job: matching
                .job
                .as_ref()
                .map(|job| text(job, env))
                .transpose()?,
            ..Self::default()
        };
        if let Some(name) = &matching.name {
            // The kernel keeps 15 bytes of a process name.
            criteria.name = Some(text(name, env)?.chars().take(15).collect());
        }
        if let Some(pid) = &matching.pid {
            let pid = text(pid, env)?;
            criteria.pids.push(
                pid.trim()
                    .parse()
                    .map_err(|_| Invalid(format!("`{pid}` is not a PID")))?,
            );
            criteria.is_by_pid = true;
        }
        if let Some(file) = &matching.pid_file {
            let file = text(file, env)?;
            criteria.is_by_pid = true;
            match PidFile::read(file) {
                Ok(file) => {
                    criteria.pids.push(file.pid());
                    criteria.pid_file = Some(file);
                }
                // A stopped service has no PID file, so nothing matches.
                Err(PidFileError::Missing(_)) => {}
                Err(error) => return Err(Failed(error.to_string())),
            }
        }
        if let Some(pattern) = &matching.cmdline {
            let pattern = text(pattern, env)?;
            let regex = RegexBuilder::new(&pattern)
                .size_limit(MAX_REGEX_BYTES)
                .build();
            criteria.cmdline =
                Some(regex.map_err(|e| {
                    Invalid(format!("invalid regular expression `{pattern}`: {e}"))
                })?);
        }
        if criteria.name.is_none()
            && !criteria.is_by_pid
            && criteria.cmdline.is_none()
            && criteria.job.is_none()
            && criteria.state.is_none()
        {
            return Err(Invalid(
                "the match is empty; set `name`, `pid_file`, `pid` or `cmdline`".into(),
            ));
        }
        Ok(criteria)
    }

    fn fits(&self, p: &Process, uptime: f64) -> bool {
        self.name.as_ref().is_none_or(|n| *n == p.name)
            && (!self.is_by_pid
                || (!self.pids.is_empty() && self.pids.iter().all(|pid| *pid == p.pid)))
            && self.state.is_none_or(|s| s == p.state)
            && self
                .min_age
                .is_none_or(|age| p.age(uptime) >= age.as_secs_f64())
            && self.cmdline.as_ref().is_none_or(|r| {
                proc::of(p.pid)
                    .cmdline()
                    .is_ok_and(|line| r.is_match(&line))
            })
    }
}

async fn find(criteria: &Criteria) -> Result<Vec<Process>, ReadError> {
    let uptime = proc::uptime();
    let candidates = match &criteria.job {
        Some(job) => Owners::read().await?.processes_of_job(job),
        None => proc::processes()?,
    };
    let found: Vec<Process> = candidates
        .into_iter()
        .filter(|p| criteria.fits(p, uptime))
        .collect();
    let Some(min) = criteria.min_cpu_percent else {
        return Ok(found);
    };
    let began = Instant::now();
    sleep(CPU_SAMPLE_INTERVAL).await;
    let seconds = began.elapsed().as_secs_f64();
    let is_busy = |p: &Process| {
        let Some(later) = read(p.pid).filter(|l| l.started_ticks == p.started_ticks) else {
            return false;
        };
        let ticks = later.cpu_ticks.saturating_sub(p.cpu_ticks) as f64;
        ticks / TICKS_PER_SECOND / seconds * 100.0 >= min
    };
    Ok(found.into_iter().filter(is_busy).collect())
}

fn parents(of: &[Process]) -> Vec<Process> {
    let by_pid: BTreeMap<i32, Process> = of
        .iter()
        .filter_map(|p| read(p.parent))
        .map(|p| (p.pid, p))
        .collect();
    by_pid.into_values().collect()
}

pub(super) async fn send(
    found: Vec<Process>,
    mut result: Value,
    signal: &str,
    grace: Duration,
    kill_after: bool,
) -> Tried {
    let number = by_name(signal).ok_or_else(|| {
        Invalid(format!(
            "unknown signal `{signal}`; use a name such as TERM or HUP"
        ))
    })?;
    let mut held: Vec<(Process, OwnedFd)> = vec![];
    for p in found {
        match hold(&p) {
            Ok(Some(fd)) => held.push((p, fd)),
            Ok(None) => {}
            Err(e) => {
                return Err(Failed(format!(
                    "failed to open a pidfd for {} ({}): {e}",
                    p.name, p.pid
                )));
            }
        }
    }
    for (p, fd) in &held {
        match pidfd_send_signal(fd, number) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => {}
            Err(e) => {
                let message = format!("failed to send {signal} to {} ({}): {e}", p.name, p.pid);
                return Ok(ActionResult::failed(result, message));
            }
        }
    }
    let terminates = matches!(
        number,
        Signal::TERM | Signal::KILL | Signal::INT | Signal::QUIT | Signal::ABORT
    );
    let mut killed = 0;
    if terminates || kill_after {
        wait_for(&held, grace).await;
        for (_, fd) in held.iter().filter(|(p, _)| kill_after && is_alive(p)) {
            killed += usize::from(pidfd_send_signal(fd, Signal::KILL).is_ok());
        }
        if killed > 0 {
            wait_for(&held, KILL_TIMEOUT).await;
        }
    }
    let left = held.iter().filter(|(p, _)| is_alive(p)).count();
    if let Value::Object(map) = &mut result {
        map.insert("signalled".into(), json!(held.len()));
        map.insert("killed".into(), json!(killed));
        map.insert("left".into(), json!(left));
    }
    if held.is_empty() {
        return Ok(ActionResult::success(
            result,
            "no process matches; nothing to do",
        ));
    }
    if terminates && left > 0 {
        let message = format!("{left} of {} processes did not exit in time", held.len());
        return Ok(ActionResult::failed(result, message));
    }
    let message = format!(
        "sent {signal} to {} processes; {killed} needed SIGKILL",
        held.len()
    );
    Ok(ActionResult::success(result, message))
}

/// Returns a pidfd for exactly this process; `None` if it has exited or its PID was reused.
fn hold(p: &Process) -> rustix::io::Result<Option<OwnedFd>> {
    let Some(pid) = Pid::from_raw(p.pid) else {
        return Ok(None);
    };
    match pidfd_open(pid, PidfdFlags::empty()) {
        // A pidfd never refers to another process, so this check applies to the pinned one.
        Ok(fd) => Ok(read(p.pid)
            .is_some_and(|n| n.started_ticks == p.started_ticks)
            .then_some(fd)),
        Err(rustix::io::Errno::SRCH) => Ok(None),
        Err(e) => Err(e),
    }
}

async fn wait_for(held: &[(Process, OwnedFd)], time: Duration) {
    let until = Instant::now() + time;
    while Instant::now() < until && held.iter().any(|(p, _)| is_alive(p)) {
        sleep(Duration::from_millis(20)).await;
    }
}

/// A zombie counts as exited, even if its parent has not reaped it.
fn is_alive(p: &Process) -> bool {
    read(p.pid).is_some_and(|n| n.started_ticks == p.started_ticks && n.is_running())
}

fn renice(found: &[Process], result: Value, nice: i32) -> ActionResult {
    let nice = nice.clamp(0, 19);
    for p in found {
        let Ok(Some(_held)) = hold(p) else { continue };
        if let Err(e) = setpriority_process(Pid::from_raw(p.pid), nice) {
            let message = format!("failed to renice {} ({}) to {nice}: {e}", p.name, p.pid);
            return ActionResult::failed(result, message);
        }
        // On Linux the nice value is per thread (setpriority(2), BUGS). A thread may exit
        // meanwhile.
        let threads = proc::of(p.pid).thread_ids().unwrap_or_default();
        for thread in threads.into_iter().filter_map(Pid::from_raw) {
            let _ = setpriority_process(Some(thread), nice);
        }
    }
    ActionResult::success(
        result,
        format!("reniced {} processes to {nice}", found.len()),
    )
}

fn by_name(name: &str) -> Option<Signal> {
    Some(match name.strip_prefix("SIG").unwrap_or(name) {
        "TERM" => Signal::TERM,
        "KILL" => Signal::KILL,
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "QUIT" => Signal::QUIT,
        "ABRT" => Signal::ABORT,
        "USR1" => Signal::USR1,
        "USR2" => Signal::USR2,
        "CONT" => Signal::CONT,
        "STOP" => Signal::STOP,
        "CHLD" => Signal::CHILD,
        "WINCH" => Signal::WINCH,
        "ALRM" => Signal::ALARM,
        "PIPE" => Signal::PIPE,
        _ => return None,
    })
}
