//! `process`: counts, signals or renices processes, and reads `/proc` for the guards. A process is
//! pinned by its pidfd before it is signalled, so that a reused PID is never hit.

use super::{Tried, text};
use crate::run::ActionResult;
use hale_playbooks::Env;
use hale_playbooks::language::{ProcessMatch, ProcessOperation};
use regex::{Regex, RegexBuilder};
use rustix::process::{
    Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal, setpriority_process,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The kernel's clock for processes: USER_HZ is 100 on every architecture Linux runs on.
const TICKS_PER_SECOND: f64 = 100.0;
/// How long CPU use is measured.
const CPU_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a process has to exit after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest prefix of a command line that is matched, in bytes.
const MAX_CMDLINE_BYTES: usize = 16 << 10;
/// The maximum number of PIDs in a result.
const MAX_REPORTED_PIDS: usize = 100;
const MAX_REGEX_BYTES: usize = 1 << 20;
/// The flag of a kernel thread in /proc/PID/stat (PF_KTHREAD).
const KERNEL_THREAD: u64 = 0x0020_0000;

/// One process, as /proc shows it (proc(5)).
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Process {
    pid: i32,
    parent: i32,
    name: String,
    state: char,
    flags: u64,
    cpu_ticks: u64,
    /// The start time since boot. With the PID, it identifies a process until the next boot.
    started_ticks: u64,
}

/// The match criteria, with their templates rendered.
#[derive(Default)]
struct Criteria {
    name: Option<String>,
    pids: Vec<i32>,
    is_by_pid: bool,
    cmdline: Option<Regex>,
    state: Option<char>,
    min_cpu_percent: Option<f64>,
    min_age: Option<Duration>,
}

pub(crate) async fn run(matching: &ProcessMatch, operation: &ProcessOperation, env: &Env) -> Tried {
    let criteria = Criteria::render(matching, env)?;
    let mut found = find(&criteria).await;
    if matching.parent {
        found = parents(&found);
    }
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
    if found.len() > matching.limit as usize {
        let message = format!(
            "{} processes match, but the limit is {}; nothing was changed. Narrow the match or \
             raise `limit`",
            found.len(),
            matching.limit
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

/// Returns the processes that a step would act on now.
pub(crate) async fn matching(matching: &ProcessMatch, env: &Env) -> Vec<i32> {
    let Ok(criteria) = Criteria::render(matching, env) else {
        return vec![];
    };
    let found = find(&criteria).await;
    let found = if matching.parent {
        parents(&found)
    } else {
        found
    };
    found.iter().map(|p| p.pid).collect()
}

/// Returns the processes with this name.
pub(crate) fn named(name: &str) -> Vec<i32> {
    let name: String = name.chars().take(15).collect();
    all()
        .iter()
        .filter(|p| p.name == name)
        .map(|p| p.pid)
        .collect()
}

/// Returns those of the processes that exist, and all their descendants.
pub(crate) fn with_descendants(roots: &[i32]) -> Vec<i32> {
    let parents: BTreeMap<i32, i32> = all().iter().map(|p| (p.pid, p.parent)).collect();
    let descends = |pid: &i32| {
        let line = std::iter::successors(Some(*pid), |pid| parents.get(pid).copied());
        line.take(parents.len()).any(|pid| roots.contains(&pid))
    };
    parents.keys().copied().filter(descends).collect()
}

impl Criteria {
    fn render(matching: &ProcessMatch, env: &Env) -> Result<Self, String> {
        let mut criteria = Self {
            state: matching.state.as_ref().and_then(|s| s.chars().next()),
            min_cpu_percent: matching.min_cpu_percent,
            min_age: matching.min_age,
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
                    .map_err(|_| format!("`{pid}` is not a PID"))?,
            );
            criteria.is_by_pid = true;
        }
        if let Some(file) = &matching.pid_file {
            let file = text(file, env)?;
            criteria.is_by_pid = true;
            match fs::read_to_string(&file) {
                Ok(content) => {
                    let first = content.lines().next().unwrap_or_default().trim();
                    let pid = first
                        .parse()
                        .map_err(|_| format!("{file} does not contain a PID"))?;
                    criteria.pids.push(pid);
                }
                // A stopped service has no PID file, so nothing matches.
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
                Err(e) => return Err(format!("failed to read {file}: {e}")),
            }
        }
        if let Some(pattern) = &matching.cmdline {
            let pattern = text(pattern, env)?;
            let regex = RegexBuilder::new(&pattern)
                .size_limit(MAX_REGEX_BYTES)
                .build();
            criteria.cmdline =
                Some(regex.map_err(|e| format!("invalid regular expression `{pattern}`: {e}"))?);
        }
        if criteria.name.is_none()
            && !criteria.is_by_pid
            && criteria.cmdline.is_none()
            && criteria.state.is_none()
        {
            return Err("the match is empty; set `name`, `pid_file`, `pid` or `cmdline`".into());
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
            && self
                .cmdline
                .as_ref()
                .is_none_or(|r| r.is_match(&cmdline(p.pid)))
    }
}

async fn find(criteria: &Criteria) -> Vec<Process> {
    let uptime = uptime();
    let found: Vec<Process> = all()
        .into_iter()
        .filter(|p| criteria.fits(p, uptime))
        .collect();
    let Some(min) = criteria.min_cpu_percent else {
        return found;
    };
    let begun = Instant::now();
    sleep(CPU_SAMPLE_INTERVAL).await;
    let seconds = begun.elapsed().as_secs_f64();
    let is_busy = |p: &Process| {
        let Some(later) = read(p.pid).filter(|l| l.started_ticks == p.started_ticks) else {
            return false;
        };
        let ticks = later.cpu_ticks.saturating_sub(p.cpu_ticks) as f64;
        ticks / TICKS_PER_SECOND / seconds * 100.0 >= min
    };
    found.into_iter().filter(is_busy).collect()
}

fn parents(of: &[Process]) -> Vec<Process> {
    let by_pid: BTreeMap<i32, Process> = of
        .iter()
        .filter_map(|p| read(p.parent))
        .map(|p| (p.pid, p))
        .collect();
    by_pid.into_values().collect()
}

async fn send(
    found: Vec<Process>,
    mut result: Value,
    signal: &str,
    grace: Duration,
    kill_after: bool,
) -> Tried {
    let number = by_name(signal)
        .ok_or_else(|| format!("unknown signal `{signal}`; use a name such as TERM or HUP"))?;
    let mut held: Vec<(Process, OwnedFd)> = vec![];
    for p in found {
        match hold(&p) {
            Ok(Some(fd)) => held.push((p, fd)),
            Ok(None) => {}
            Err(e) => {
                return Err(format!(
                    "failed to open a pidfd for {} ({}): {e}",
                    p.name, p.pid
                ));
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
    let is_deadly = matches!(
        number,
        Signal::TERM | Signal::KILL | Signal::INT | Signal::QUIT | Signal::ABORT
    );
    let mut killed = 0;
    if is_deadly || kill_after {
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
    if is_deadly && left > 0 {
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
    read(p.pid).is_some_and(|n| n.started_ticks == p.started_ticks && !matches!(n.state, 'Z' | 'X'))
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
        let threads = fs::read_dir(format!("/proc/{}/task", p.pid));
        let id = |thread: fs::DirEntry| Pid::from_raw(thread.file_name().to_str()?.parse().ok()?);
        for thread in threads.into_iter().flatten().flatten().filter_map(id) {
            let _ = setpriority_process(Some(thread), nice);
        }
    }
    ActionResult::success(
        result,
        format!("reniced {} processes to {nice}", found.len()),
    )
}

impl Process {
    /// Returns whether this is init, a kernel thread or the node itself.
    fn is_protected(&self) -> bool {
        self.pid <= 2 || self.flags & KERNEL_THREAD != 0 || self.pid == std::process::id() as i32
    }

    fn age(&self, uptime: f64) -> f64 {
        uptime - self.started_ticks as f64 / TICKS_PER_SECOND
    }
}

fn all() -> Vec<Process> {
    pids().filter_map(read).collect()
}

/// Returns the PIDs of all processes.
pub(crate) fn pids() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|e| e.file_name().to_str()?.parse().ok())
}

/// Returns a process of the unit that a debugger has stopped, if any.
pub(crate) fn debugged(unit: &str) -> Option<i32> {
    let mut stopped = pids().filter_map(read).filter(|p| p.state == 't');
    stopped.find(|p| is_in_unit(p.pid, unit)).map(|p| p.pid)
}

/// Returns whether a signal has stopped a process.
pub(crate) fn is_suspended(pid: i32) -> bool {
    read(pid).is_some_and(|p| p.state == 'T')
}

pub(crate) fn is_debugged(pid: i32) -> bool {
    read(pid).is_some_and(|p| p.state == 't')
}

pub(crate) fn is_running(pid: i32) -> bool {
    read(pid).is_some_and(|p| !"ZX".contains(p.state))
}

/// Returns whether a process is in a frozen control group (cgroup v2).
pub(crate) fn is_frozen(pid: i32) -> bool {
    let groups = groups(pid);
    let group = groups.lines().find_map(|line| line.strip_prefix("0::"));
    let events =
        group.and_then(|g| fs::read_to_string(format!("/sys/fs/cgroup{g}/cgroup.events")).ok());
    events.is_some_and(|events| events.contains("frozen 1"))
}

/// Returns the CPU time that a process has used, in milliseconds.
pub(crate) fn cpu_ms(pid: i32) -> u64 {
    read(pid).map_or(0, |p| {
        (p.cpu_ticks as f64 * 1000.0 / TICKS_PER_SECOND) as u64
    })
}

/// Returns how long a process has been running.
pub(crate) fn age(pid: i32) -> Option<Duration> {
    Duration::try_from_secs_f64(read(pid)?.age(uptime())).ok()
}

/// Returns the processes that have neither exited nor been stopped by a signal or debugger.
pub(crate) fn active() -> impl Iterator<Item = i32> {
    let active = |p: &Process| !"TtZX".contains(p.state);
    pids().filter_map(read).filter(active).map(|p| p.pid)
}

/// Returns whether a unit has an [`active`] process.
pub(crate) fn has_active_process(unit: &str) -> bool {
    active().any(|pid| is_in_unit(pid, unit))
}

/// Returns the files, by device and inode, that any process has open for writing.
pub(crate) fn written_files() -> BTreeSet<(u64, u64)> {
    open_files(pids(), |fd| is_open_for_writing(fd))
}

/// Returns whether a descriptor is open for writing. Its link in `/proc` has the descriptor's
/// access mode (proc_pid_fd(5)).
pub(crate) fn is_open_for_writing(fd: &Path) -> bool {
    fs::symlink_metadata(fd).is_ok_and(|m| m.mode() & 0o200 != 0)
}

/// Returns whether another process has a file open, even for reading.
pub(crate) fn is_open_elsewhere(file: (u64, u64)) -> bool {
    let own = i32::try_from(std::process::id()).unwrap_or_default();
    open_files(pids().filter(|pid| *pid != own), |_| true).contains(&file)
}

fn open_files(
    of: impl Iterator<Item = i32>,
    counts: impl FnMut(&PathBuf) -> bool,
) -> BTreeSet<(u64, u64)> {
    let open = of.filter_map(|pid| fs::read_dir(format!("/proc/{pid}/fd")).ok());
    let written = open.flatten().flatten().map(|fd| fd.path()).filter(counts);
    let file = |fd| fs::metadata(fd).ok().filter(fs::Metadata::is_file);
    written
        .filter_map(file)
        .map(|m| (m.dev(), m.ino()))
        .collect()
}

/// Returns the control groups of a process, one per line (cgroups(7)).
pub(crate) fn groups(pid: i32) -> String {
    fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default()
}

/// Returns whether an instance of a template unit has an [`active`] process. `template` ends with
/// `@`.
pub(crate) fn has_active_instance(template: &str) -> bool {
    let is_instance = |pid| {
        groups(pid)
            .split(['/', '\n'])
            .any(|part| part.starts_with(template))
    };
    active().any(is_instance)
}

/// Returns the start time of a process, measured from boot.
pub(crate) fn start_time(pid: i32) -> Option<Duration> {
    let ticks = read(pid)?.started_ticks as f64;
    Duration::try_from_secs_f64(ticks / TICKS_PER_SECOND).ok()
}

pub(crate) fn parent(pid: i32) -> Option<i32> {
    Some(read(pid)?.parent)
}

/// Returns whether cron or at started the process, directly or indirectly.
pub(crate) fn is_started_by_cron(pid: i32) -> bool {
    let mut ancestors = std::iter::successors(read(pid), |p| read(p.parent));
    ancestors.any(|p| matches!(p.name.as_str(), "cron" | "crond" | "atd"))
}

pub(crate) fn is_in_unit(pid: i32, unit: &str) -> bool {
    groups(pid).lines().any(|line| is_cgroup_of(line, unit))
}

/// Returns whether a process belongs to the host itself, and not to a container or to the chroot of
/// an image build.
pub(crate) fn is_on_host(pid: i32) -> bool {
    ["ns/pid", "root"].iter().all(|what| {
        let own = fs::read_link(format!("/proc/self/{what}")).ok();
        let other = fs::read_link(format!("/proc/{pid}/{what}")).ok();
        // A process that cannot be inspected counts as the host's.
        other.is_none() || own.is_none() || other == own
    })
}

/// Returns whether a line of `/proc/PID/cgroup` names a unit. As in systemd, a name without a type
/// is a service.
pub(crate) fn is_cgroup_of(line: &str, unit: &str) -> bool {
    let mut parts = line.split('/').skip(1);
    parts.any(|part| part == unit || part.strip_suffix(".service") == Some(unit))
}

fn read(pid: i32) -> Option<Process> {
    parse(
        pid,
        &String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/stat")).ok()?),
    )
}

/// Parses `/proc/PID/stat`. The name is in parentheses and may itself contain parentheses.
pub(crate) fn parse(pid: i32, stat: &str) -> Option<Process> {
    let (head, rest) = stat.rsplit_once(')')?;
    let name = head.split_once('(')?.1.to_owned();
    let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
    // Field n of proc(5) is at n - 3 after the name.
    let number = |n: usize| fields.get(n - 3)?.parse::<u64>().ok();
    Some(Process {
        pid,
        name,
        state: fields.first()?.chars().next()?,
        parent: fields.get(1)?.parse().ok()?,
        flags: number(9)?,
        cpu_ticks: number(14)?.saturating_add(number(15)?),
        started_ticks: number(22)?,
    })
}

pub(crate) fn cmdline(pid: i32) -> String {
    let mut bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    bytes.truncate(MAX_CMDLINE_BYTES);
    let text = String::from_utf8_lossy(&bytes).replace('\0', " ");
    text.trim_end().to_owned()
}

fn uptime() -> f64 {
    let text = fs::read_to_string("/proc/uptime").unwrap_or_default();
    text.split_ascii_whitespace()
        .next()
        .and_then(|s| s.parse().ok())
        .unwrap_or(0.0)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_parentheses_is_read_whole() {
        let stat = "42 (a) b (c)) S 7 42 42 0 -1 4194560 1 2 3 4 10 20 0 0 20 0 1 0 555 9 9";
        let p = parse(42, stat).unwrap();
        assert_eq!((p.name.as_str(), p.state, p.parent), ("a) b (c)", 'S', 7));
        assert_eq!(
            (p.cpu_ticks, p.started_ticks, p.flags),
            (30, 555, 4_194_560)
        );
        assert!(parse(1, "garbage").is_none() && parse(1, "1 (x) S").is_none());
    }

    #[test]
    fn a_process_is_of_the_unit_in_whose_group_it_is() {
        let line = "0::/system.slice/system-mariadb.slice/mariadb@shop.service/worker";
        assert!(is_cgroup_of(line, "mariadb@shop.service") && is_cgroup_of(line, "mariadb@shop"));
        for other in ["mariadb", "shop.service", "mariadb@shop.servic", ""] {
            assert!(!is_cgroup_of(line, other), "{other}");
        }
        assert_eq!(debugged("no-such.service"), None);
    }

    #[test]
    fn the_first_process_the_kernel_and_this_node_are_never_touched() {
        assert!(read(1).is_some_and(|p| p.is_protected()));
        assert!(read(std::process::id() as i32).is_some_and(|p| p.is_protected()));
    }
}
