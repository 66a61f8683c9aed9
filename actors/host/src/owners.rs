//! Attributes each process to the job, unit or program that it works for.
//!
//! A *run* is a session that cron, a timer or a transient unit started, with its descendants. Runs
//! of one user with the same command are one *job*.

mod attribute;
mod crontab;

use crate::account::Names;
use crate::proc::{self, Process};
use crate::tool::Tool;
use crate::{Optional, Properties, ReadError, path, systemd};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const SCAN_TIMEOUT: Duration = Duration::from_secs(10);

/// What a process works for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A job, by its ID: the user and the redacted command.
    Job(String),
    /// A service of the system manager.
    Unit(String),
    /// The other processes of one name and user.
    Program {
        /// Their name.
        name: String,
        /// Their user.
        user: String,
    },
}

/// A job that is running.
#[derive(Debug, Clone, PartialEq)]
pub struct Job {
    /// Its redacted command.
    pub command: String,
    /// The crontab, timer or unit that starts it.
    pub source: String,
    /// The number of runs in progress.
    pub runs: usize,
    /// Whether a schedule starts it. Transient units without one may each serve a different client.
    pub is_scheduled: bool,
    uid: u32,
}

/// A process with what is needed to attribute it and to count its resources.
#[derive(Debug, Clone, Default)]
pub struct Member {
    /// The process.
    pub process: Process,
    /// Its real user ID.
    pub uid: u32,
    /// Its control group.
    pub group: String,
    /// Its resident memory that no file backs.
    pub anonymous_bytes: u64,
    /// Its resident shared memory.
    pub shared_bytes: u64,
    /// The name of its user.
    pub user: String,
    /// The service unit that it belongs to.
    pub unit: Option<String>,
}

/// What starts jobs on the host.
#[derive(Debug, Default)]
struct Schedules {
    entries: Vec<crontab::Entry>,
    /// The timer of each service that has one.
    timers: BTreeMap<String, String>,
    transient_units: BTreeSet<String>,
}

/// The host's processes and their owners at one time.
#[derive(Debug, Default)]
pub struct Owners {
    /// The processes, by their IDs.
    pub members: BTreeMap<i32, Member>,
    /// The running jobs, by their IDs.
    pub jobs: BTreeMap<String, Job>,
    job_ids: BTreeMap<i32, String>,
}

impl Owners {
    /// Reads all processes that this account may see.
    ///
    /// # Errors
    /// If they cannot be listed within 10 s.
    pub async fn read() -> Result<Self, ReadError> {
        let (timers, members) =
            tokio::join!(Box::pin(timers()), tokio::task::spawn_blocking(members));
        // No program starts on a host without free PIDs. A timer's job is then named by its unit.
        let (timers, members) = (timers.unwrap_or_default(), members??);
        let scan = move || {
            let transient = path::list("/run/systemd/transient").into_iter().flatten();
            let schedules = Schedules {
                entries: crontab::all(),
                timers,
                transient_units: transient
                    .filter_map(|file| Some(file.file_name()?.to_str()?.to_owned()))
                    .collect(),
            };
            let command = |pid: i32| proc::of(pid).cmdline().unwrap_or_default();
            attribute::all(members, &schedules, &command)
        };
        Ok(tokio::task::spawn_blocking(scan).await?)
    }

    /// Attributes the given processes, on a host whose only schedule is the crontab at `path`.
    /// `command_of` returns the command line of a process.
    pub fn with_crontab(
        members: BTreeMap<i32, Member>,
        path: &str,
        crontab: &str,
        command_of: &dyn Fn(i32) -> String,
    ) -> Self {
        let schedules = Schedules {
            entries: crontab::parse(path, crontab),
            ..Schedules::default()
        };
        attribute::all(members, &schedules, command_of)
    }

    /// Returns the processes of a job that have no terminal and that its user could signal.
    pub fn processes_of_job(&self, id: &str) -> Vec<Process> {
        let Some(job) = self.jobs.get(id) else {
            return vec![];
        };
        let own = self.job_ids.iter().filter(|(_, other)| *other == id);
        own.filter_map(|(pid, _)| self.members.get(pid))
            .filter(|m| (job.uid == 0 || m.uid == job.uid) && !m.process.has_terminal)
            .map(|m| m.process.clone())
            .collect()
    }

    /// Returns the owner of a process, unless that started after the scan.
    pub fn of(&self, pid: i32) -> Option<Owner> {
        let member = self.members.get(&pid)?;
        Some(match (self.job_ids.get(&pid), &member.unit) {
            (Some(id), _) => Owner::Job(id.clone()),
            (None, Some(unit)) if !unit.starts_with("user@") => Owner::Unit(unit.clone()),
            (None, _) => Owner::Program {
                name: member.process.name.clone(),
                user: member.user.clone(),
            },
        })
    }
}

async fn timers() -> Result<BTreeMap<String, String>, ReadError> {
    if !systemd::is_booted() {
        return Ok(BTreeMap::new());
    }
    let arguments = ["--property=Id,Triggers", "--", "*.timer"];
    let output = Tool::SystemctlShow.run(&arguments).await?.checked()?;
    let all = Properties::parse_all(&output.stdout).into_iter();
    Ok(all
        .map(|timer| (timer.get("Triggers").to_owned(), timer.id().to_owned()))
        .collect())
}

fn members() -> Result<BTreeMap<i32, Member>, ReadError> {
    let (deadline, users) = (Instant::now() + SCAN_TIMEOUT, Names::of_users());
    let mut all = BTreeMap::new();
    for pid in proc::list()? {
        if Instant::now() > deadline {
            return Err(ReadError::TimedOut(
                "timed out listing the processes".into(),
            ));
        }
        let found = member(pid, &users).if_visible()?;
        all.extend(
            found
                .filter(|m| !m.process.is_kernel_thread)
                .map(|m| (pid, m)),
        );
    }
    Ok(all)
}

fn member(pid: i32, users: &Names) -> Result<Member, ReadError> {
    let (process, status) = (proc::of(pid).stat()?, proc::of(pid).status()?);
    // A zombie still takes a PID, but cgroup v1 no longer shows its group.
    let placed = proc::of(if process.is_running() {
        pid
    } else {
        process.parent
    });
    let bytes = |kib: Option<u64>| kib.unwrap_or(0).saturating_mul(1024);
    Ok(Member {
        process,
        uid: status.ruid,
        group: placed.systemd_group()?,
        anonymous_bytes: bytes(status.rssanon),
        shared_bytes: bytes(status.rssshmem),
        user: users.get(status.ruid),
        unit: placed.unit()?,
    })
}

/// Checks that the preceding lines of a crontab do not hide an entry.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(text: &str) {
    let text = format!("{text}\n@daily shop /opt/export --all");
    let entries = crontab::parse("/etc/crontab", &text);
    assert!(entries.iter().any(|e| e.starts("shop", "/opt/export")));
}

#[cfg(test)]
mod tests;
