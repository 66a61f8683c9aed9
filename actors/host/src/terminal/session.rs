//! Finds the sessions of people, and the device of each one's terminal (credentials(7)).

use super::Input;
use crate::account::Names;
use crate::proc::{self, Process, Status};
use crate::{Optional, ReadError};
use hale_model::Timestamp;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Signal, geteuid};
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::time::Duration;

/// The groups whose members may read the system's logs, directly or as root.
const LOG_READERS: [&str; 5] = ["adm", "admin", "sudo", "systemd-journal", "wheel"];

/// A session with a controlling terminal.
#[derive(Debug)]
pub(super) struct Session {
    /// The PID of its leader.
    pub(super) id: i32,
    /// The session of its leader's parent.
    pub(super) outer: Option<i32>,
    /// Whether the terminal's owner may read the system's logs.
    pub(super) may_read_logs: bool,
    /// The terminal's name below `/dev`.
    terminal: String,
    device: Metadata,
}

/// Returns the sessions in which a person may be at work.
pub(super) fn all() -> Result<Vec<Session>, ReadError> {
    let processes = proc::processes()?;
    if !processes.iter().any(|process| process.pid == 1) {
        let why = "failed to list the sessions: /proc hides the processes of other accounts";
        return Err(ReadError::Denied(why.into()));
    }

    // A container numbers its terminals by itself, and typing in one also passes a terminal of the host.
    let leaders = processes.iter().filter(|process| {
        process.has_terminal && process.pid == process.session && proc::is_on_host(process.pid)
    });
    let mut sessions = vec![];
    for leader in leaders {
        sessions.extend(read(leader, &processes).optional()?.flatten());
    }
    Ok(sessions)
}

/// Reads the session of a leader. Returns `None` if it is no person's, or has ended.
fn read(leader: &Process, processes: &[Process]) -> Result<Option<Session>, ReadError> {
    let members = processes.iter().filter(|p| p.session == leader.pid);
    let pids = Vec::from_iter(members.map(|member| member.pid));
    let members = proc::each(&pids, |pid| proc::of(pid).status())?;

    // A getty, or a daemon under screen(1), is in a service. So are the logins of a host without
    // logind, but those have an audit ID or an interactive shell.
    let process = proc::of(leader.pid);
    let is_in_service = process.unit()?.is_some();
    if is_in_service && !process.has_logged_in()? && !members.iter().any(controls_jobs) {
        return Ok(None);
    }

    let Some((terminal, device)) = find_device(leader.terminal_device)? else {
        let why = format!("the terminal of process {} is not in /dev", leader.pid);
        return match process.stat()?.has_terminal {
            true => Err(ReadError::Unreadable(why)),
            false => Ok(None),
        };
    };
    let parent = processes.iter().find(|p| p.pid == leader.parent);
    Ok(Some(Session {
        id: leader.pid,
        outer: parent.map(|parent| parent.session),
        may_read_logs: may_read_logs(device.uid(), &members),
        terminal,
        device,
    }))
}

/// Returns whether a process ignores SIGTTOU, as a shell must to take its terminal back from a job.
fn controls_jobs(process: &Status) -> bool {
    process.sigign & (1 << (Signal::TTOU.as_raw() - 1)) != 0
}

fn may_read_logs(owner: u32, members: &[Status]) -> bool {
    if owner == 0 || owner == geteuid().as_raw() {
        return true;
    }
    let names = Names::of_groups();
    let own = members.iter().filter(|member| member.ruid == owner);
    let mut groups = own.flat_map(|member| &member.groups);
    groups.any(|group| LOG_READERS.contains(&names.get(*group).as_str()))
}

/// Returns the name and the metadata of the character device with a number.
fn find_device(number: u64) -> Result<Option<(String, Metadata)>, ReadError> {
    let examine = |name: String| {
        let read = fs::symlink_metadata(format!("/dev/{name}"));
        let found = read.map_err(|error| ReadError::io(format!("/dev/{name}"), &error));
        let device = found.optional()?;
        let device = device.filter(|d| d.file_type().is_char_device() && d.rdev() == number);
        Ok::<_, ReadError>(device.map(|device| (name, device)))
    };
    if let Some(found) = examine(format!("pts/{}", rustix::fs::minor(number)))? {
        return Ok(Some(found));
    }

    let unreadable = |error| ReadError::Unreadable(format!("failed to read /dev: {error}"));
    for entry in fs::read_dir("/dev").map_err(unreadable)? {
        let name = entry.map_err(unreadable)?.file_name();
        if let Some(found) = examine(name.to_string_lossy().into_owned())? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

impl Session {
    /// Returns when a program last read input from the terminal, if any has.
    pub(super) fn typed_at(&self) -> Option<Timestamp> {
        // A new terminal has its time of creation, which is not after that of its last change of
        // owner. Recent kernels record input in whole seconds, which also shows it after `mesg`.
        let device = &self.device;
        let has_input = device.atime() > device.ctime() || device.atime_nsec() == 0;
        let seconds = u64::try_from(device.atime()).ok().filter(|_| has_input)?;
        Some(Timestamp::from_millis(0).plus(Duration::from_secs(seconds)))
    }

    pub(super) fn input(&self) -> Option<Input> {
        Some(Input {
            at: self.typed_at()?,
            terminal: self.terminal.clone(),
            user: Names::of_users().get(self.device.uid()),
        })
    }

    /// Returns whether the terminal's group may write to it, which `mesg n` revokes. Debian and
    /// Ubuntu run that at every login of root, so it shows no wish there.
    pub(super) fn accepts_messages(&self) -> bool {
        self.device.uid() == 0 || Mode::from_raw_mode(self.device.mode()).contains(Mode::WGRP)
    }

    /// Writes to the terminal, and fails if that would have to wait.
    pub(super) fn write(&self, bytes: &[u8]) -> io::Result<()> {
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let opened = rustix::fs::open(format!("/dev/{}", self.terminal), flags, Mode::empty())?;
        let mut file = File::from(opened);

        // Another account's login may have been given the same terminal meanwhile.
        if file.metadata()?.uid() != self.device.uid() {
            return Err(io::Error::other("the terminal has another owner"));
        }
        file.write_all(bytes)
    }
}
