//! One interface for whatever runs a service: systemd, an init script, a container engine,
//! Supervisor, pm2, a user's own systemd, or a person.

mod control;
mod ending;
mod exits;
mod find;
mod listeners;
mod pm2;
mod process;
mod revival;
mod supervisor;
mod units;
mod user_units;

pub use control::Control;
pub use find::{Daemon, daemons};
pub use listeners::{Listeners, reachable};
pub use process::{ByHand, CLOCK_MARGIN, PORTS as BY_HAND_PORTS, endpoint};
pub use revival::Saved;
#[cfg(any(test, fuzzing))]
pub(crate) use {pm2::parse as parse_pm2, supervisor::parse as parse_supervisor};

use crate::container::{self, Container, Forward, Reference};
use crate::{Optional, ReadError, Target, belonging, path, reading};
use hale_model::Timestamp;
use std::io::{Error, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// Supervisor restarts a program at its next tick, and ticks every second.
const RESTART_DELAY: Duration = Duration::from_secs(3);
const MAX_RESPONSE_BYTES: u64 = 8 << 20;

/// The state of a managed service, the best first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// It has a process.
    Running,
    /// Its manager is starting it.
    Starting,
    /// It exited without an error.
    Finished,
    /// It was stopped on request, or waits to be started.
    Stopped,
    /// It has no process. Of one that was started by hand, nothing records why.
    #[default]
    Down,
    /// It fails after each start.
    Looping,
}

/// What a manager reports of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// The name by which the manager knows it.
    pub name: String,
    /// Its state.
    pub state: State,
    /// Its processes.
    pub pids: Vec<i32>,
    /// The files that receive its output.
    pub logs: Vec<PathBuf>,
    /// When its last run ended with an error, if the manager keeps that.
    pub crashed_at: Option<Timestamp>,
    /// When its last run ended, if the manager does not report whether that was a crash.
    pub ended_at: Option<Timestamp>,
    /// When it was last started on request, if the manager keeps that.
    pub requested_at: Option<Timestamp>,
    /// Whether it is a user's unit that is enabled.
    pub is_enabled: bool,
    /// Whether it has exited, and its manager has no restart pending.
    pub is_left_down: bool,
    /// The ports that its engine publishes, if it is a container.
    pub forwards: Vec<Forward>,
}

/// A service with its runtime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Managed {
    /// A systemd unit, or an init script through the unit that systemd generates for it.
    Unit(String),
    /// A Docker or Podman container.
    Container(Reference),
    /// A program by its name.
    Program(Supervisor, String),
    /// A process that was started by hand, or by something that Hale does not know.
    Process(ByHand),
}

/// A manager of programs, as the setting `manager` names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Supervisor {
    /// `supervisor:SOCKET`
    Supervisord(PathBuf),
    /// `pm2:PM2_HOME`
    Pm2(PathBuf),
    /// `systemd:UID`, for the units of `systemctl --user`
    User(u32),
}

impl Managed {
    /// Returns what runs a service with these settings. Without a manager, a PID file or an address,
    /// a service is only a name.
    pub fn of(target: &Target) -> Option<Self> {
        Self::with_manager(target).or_else(|| ByHand::of(target).map(Self::Process))
    }

    /// Returns the same only for a service that a manager runs.
    pub fn with_manager(target: &Target) -> Option<Self> {
        let unit = target.text("unit").filter(|_| crate::systemd::is_booted());
        Self::program(target)
            .or_else(|| unit.map(|unit| Self::Unit(unit.into())))
            .or_else(|| Reference::of(target).map(Self::Container))
    }

    /// Returns the same only for a program under Supervisor, pm2 or a user's systemd.
    pub fn program(target: &Target) -> Option<Self> {
        let manager = Supervisor::parse(target.text("manager")?)?;
        Some(Self::Program(manager, target.text("program")?.into()))
    }

    /// Returns the name by which its manager knows it.
    pub fn name(&self) -> &str {
        match self {
            Self::Unit(name)
            | Self::Program(_, name)
            | Self::Container(Reference { name, .. })
            | Self::Process(ByHand { name, .. }) => name,
        }
    }

    /// Reads its state, processes and logs.
    ///
    /// # Errors
    /// [`ReadError::Absent`] if its container or its manager is gone. Any other error leaves the state
    /// unknown, as it is for a service on another host.
    pub async fn status(&self) -> Result<Status, ReadError> {
        match self {
            Self::Unit(name) => Box::pin(units::status(name)).await,
            Self::Container(own) => Status::of_container(Box::pin(own.inspect()).await?).await,
            Self::Program(manager, name) => manager.status(name).await,
            Self::Process(own) => {
                let remote = || ReadError::Unreadable("it runs on another host".into());
                Box::pin(own.status()).await?.ok_or_else(remote)
            }
        }
    }

    /// Returns its processes. For a unit, this starts no program.
    pub async fn pids(&self) -> Result<Vec<i32>, ReadError> {
        match self {
            Self::Unit(name) => units::pids(name).await,
            _ => Ok(Box::pin(self.status()).await?.pids),
        }
    }

    /// Returns the addresses at which clients on this host reach it.
    pub async fn listeners(&self) -> Result<Listeners, ReadError> {
        let status = match self {
            Self::Unit(name) => Status::of(name, units::pids(name).await?),
            _ => Box::pin(self.status()).await?,
        };
        reading::scan("its sockets", move || status.listeners()).await
    }
}

/// Finds the processes, logs and published ports of any service. One that is gone or on another host
/// has none. The state of a unit shows only whether it has a process, so that no program is started.
pub async fn locate(target: &Target) -> Result<Status, ReadError> {
    let by_hand = async |own: Option<ByHand>| match own {
        Some(own) => Box::pin(own.status()).await,
        None => Ok(None),
    };
    let found = match Managed::of(target) {
        None => None,
        Some(Managed::Unit(name)) => Some(Status::of(&name, units::pids(&name).await?)),
        Some(Managed::Process(own)) => by_hand(Some(own)).await?,
        Some(program @ Managed::Program(..)) => Box::pin(program.status()).await.optional()?,
        Some(container @ Managed::Container(_)) => match Box::pin(container.status()).await {
            Err(error @ ReadError::TimedOut(_)) if ByHand::of(target).is_none() => {
                return Err(error);
            }
            // Without access to the engine, its port still shows whether the service runs.
            Err(_) => by_hand(ByHand::of(target)).await?,
            Ok(status) => Some(status),
        },
    };
    Ok(found.unwrap_or_default())
}

/// Returns whether an exit has outlasted the moment at which a manager restarts a program. Supervisor
/// does not report `autorestart`, so only this shows that it is configured to leave the program down.
pub async fn stays_down<F>(has_exited: impl Fn() -> F) -> Result<bool, ReadError>
where
    F: Future<Output = Result<bool, ReadError>>,
{
    if !has_exited().await? {
        return Ok(false);
    }
    tokio::time::sleep(RESTART_DELAY).await;
    has_exited().await
}

impl Status {
    /// Converts a container, and finds its processes.
    pub async fn of_container(container: Container) -> Result<Self, ReadError> {
        use container::State::{Created, Exited, Paused, Restarting, Running, Stopping};
        let state = match container.state {
            Running => State::Running,
            _ if container.has_failed_start => State::Down,
            _ if container.is_crash_looping => State::Looping,
            Restarting => State::Starting,
            Exited if container.is_job => State::Finished,
            Exited if container.has_finished() && !container.was_stopped => State::Finished,
            Exited if !container.was_stopped => State::Down,
            Created | Exited | Paused | Stopping => State::Stopped,
        };
        let status = Self {
            state,
            forwards: container.forwards.clone(),
            ..Self::of(&container.name, vec![])
        };
        let pids = reading::scan("its processes", move || container.pids()).await?;
        Ok(Self { pids, ..status })
    }

    /// Keeps only the processes and files of a manager's account, because a manager can claim anything.
    fn restrict_to(&mut self, uid: u32) {
        self.pids
            .retain(|pid| *pid > 1 && (uid == 0 || belonging::account_of(*pid) == Some(uid)));
        self.logs.retain(|log| {
            !log.starts_with("/dev")
                && path::metadata(log).is_ok_and(|m| m.is_file() && (uid == 0 || m.uid() == uid))
        });
    }

    fn of(name: &str, pids: Vec<i32>) -> Self {
        let state = if pids.is_empty() {
            State::Down
        } else {
            State::Running
        };
        Self {
            name: name.into(),
            state,
            pids,
            ..Self::default()
        }
    }
}

impl Supervisor {
    /// Parses the setting `manager`.
    pub fn parse(setting: &str) -> Option<Self> {
        match setting.split_once(':')? {
            ("systemd", uid) => uid.parse().ok().map(Self::User),
            (_, path) if !path.starts_with('/') => None,
            ("supervisor", socket) => Some(Self::Supervisord(socket.into())),
            ("pm2", home) => Some(Self::Pm2(home.into())),
            _ => None,
        }
    }

    /// Lists its programs with their main processes. It is [`ReadError::Absent`] if it does not run.
    pub async fn programs(&self) -> Result<Vec<Status>, ReadError> {
        Ok(self.list().await?.0)
    }

    async fn status(&self, name: &str) -> Result<Status, ReadError> {
        let found = self
            .programs()
            .await?
            .into_iter()
            .find(|program| program.name == name);
        // An operator has removed it.
        let mut status = found.unwrap_or(Status {
            state: State::Stopped,
            ..Status::of(name, vec![])
        });
        Box::pin(self.explain_end(&mut status)).await;

        let leaders = status.pids;
        status.pids = reading::scan("its processes", move || {
            belonging::without_unit(None, leaders)
        })
        .await?;
        Ok(status)
    }

    /// Lists the programs, and returns the account that has responded too.
    async fn list(&self) -> Result<(Vec<Status>, u32), ReadError> {
        let (mut programs, uid) = match self {
            Self::Supervisord(socket) => {
                exchange(socket, &supervisor::request(), supervisor::parse).await?
            }
            Self::Pm2(home) => {
                exchange(&home.join("rpc.sock"), &pm2::request(), pm2::parse).await?
            }
            Self::User(uid) => (Box::pin(user_units::list(*uid)).await?, *uid),
        };
        for program in &mut programs {
            program.restrict_to(uid);
        }
        Ok((programs, uid))
    }
}

impl std::fmt::Display for Supervisor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Supervisord(socket) => write!(f, "supervisor:{}", socket.display()),
            Self::Pm2(home) => write!(f, "pm2:{}", home.display()),
            Self::User(uid) => write!(f, "systemd:{uid}"),
        }
    }
}

/// Sends a request, and reads until `parse` accepts the response. Also returns the manager's account.
async fn exchange<T>(
    socket: &Path,
    request: &[u8],
    parse: fn(&[u8]) -> Option<T>,
) -> Result<(T, u32), ReadError> {
    let exchange = async { ask(path::connect(socket).await?, request, parse).await };
    let result = tokio::time::timeout(RESPONSE_TIMEOUT, exchange).await;
    result
        .unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
        .map_err(|error| match error.kind() {
            ErrorKind::ConnectionRefused | ErrorKind::NotFound => ReadError::Absent(format!(
                "its manager does not listen on {}",
                socket.display()
            )),
            _ => ReadError::io(socket.display(), &error),
        })
}

/// Like [`exchange`], on an open connection and without a time limit.
async fn ask<T>(
    mut stream: UnixStream,
    request: &[u8],
    parse: fn(&[u8]) -> Option<T>,
) -> Result<(T, u32), Error> {
    let peer = stream.peer_cred()?;
    stream.write_all(request).await?;

    let mut stream = stream.take(MAX_RESPONSE_BYTES);
    let mut response = vec![];
    while stream.read_buf(&mut response).await? > 0 {
        if let Some(parsed) = parse(&response) {
            return Ok((parsed, peer.uid()));
        }
    }
    Err(Error::other(
        "it did not list its programs; it may require a password",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_exit_that_the_manager_is_about_to_undo_does_not_count() {
        for (down_for, expected) in [(0, false), (1, false), (600, true)] {
            let until = tokio::time::Instant::now() + Duration::from_secs(down_for);
            let has_exited = || async move { Ok(tokio::time::Instant::now() < until) };
            assert_eq!(stays_down(has_exited).await, Ok(expected));
        }
    }
}
