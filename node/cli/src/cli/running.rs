//! The node that runs on this host, and its reload. A configuration holds commands, so it changes through
//! files and a signal, and never through the API.

use super::{CliError, Client, Globals};
use hale_api::{ConfigStatus, Status};
use hale_host::proc;
use rustix::process::{Pid, Signal, kill_process};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RELOAD_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A node that has responded to its local token.
pub(super) struct Running {
    pub(super) client: Client,
    /// Its status when it was found.
    pub(super) status: Status,
    pub(super) pid: Option<Pid>,
}

impl Running {
    /// Finds the node of a data directory. It ignores a saved login, which may lead to another host.
    pub(super) async fn find(data_dir: &Path) -> Result<Self, CliError> {
        let client = Client::new(&Globals {
            data_dir: Some(data_dir.to_owned()),
            ..Globals::default()
        })?;
        Ok(Self {
            status: client.local_status().await?,
            client,
            pid: pid_in(data_dir),
        })
    }

    /// Asks the node to read its configuration.
    pub(super) fn signal(&self) -> Result<(), String> {
        let unknown = "cannot find the node's process; after an upgrade, restart the node first";
        kill_process(self.pid.ok_or(unknown)?, Signal::HUP)
            .map_err(|error| format!("cannot signal the node: {error}"))
    }

    /// Makes the node read its configuration, and waits for the result.
    pub(super) async fn reload(&self) -> Result<ConfigStatus, String> {
        let before = self.config().await?;
        self.signal()?;

        let deadline = Instant::now() + RELOAD_TIMEOUT;
        loop {
            let (now, is_late) = (self.config().await?, Instant::now() >= deadline);

            // An earlier release counts no rejections, so the same error as before shows only at the end.
            let is_rejected = now != before || is_late;
            match &now.error {
                None if now.reloads > before.reloads => return Ok(now),
                Some(error) if is_rejected => {
                    return Err(format!("the node rejects its configuration: {error}"));
                }
                None if is_late => {
                    let seconds = RELOAD_TIMEOUT.as_secs();
                    return Err(format!(
                        "the node has not reloaded its configuration in {seconds} s"
                    ));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn config(&self) -> Result<ConfigStatus, String> {
        let status = self.client.local_status().await;
        status
            .map(|own| own.config)
            .map_err(|error| error.to_string())
    }
}

/// Returns the data directory whose lock a node's process holds.
pub(super) fn data_dir_of(pid: i32) -> Option<PathBuf> {
    let open = proc::of(pid).descriptors().ok()?;
    let locks = open.iter().filter(|fd| fd.target.ends_with("lock"));
    let is_own = |dir: &&Path| pid_in(dir).is_some_and(|own| own.as_raw_nonzero().get() == pid);
    let mut directories = locks.filter_map(|fd| fd.target.parent());
    directories.find(is_own).map(Path::to_owned)
}

/// Returns the process that holds a data directory. The recorded ID may be from another PID namespace.
fn pid_in(data_dir: &Path) -> Option<Pid> {
    let announced = std::fs::read(data_dir.join("api.json")).ok()?;
    let announced: serde_json::Value = serde_json::from_slice(&announced).ok()?;
    let pid = i32::try_from(announced["pid"].as_i64()?).ok()?;
    let own = proc::own().stat().ok()?;
    let is_node = proc::of(pid)
        .stat()
        .is_ok_and(|found| found.name == own.name);
    Pid::from_raw(pid).filter(|_| is_node)
}
