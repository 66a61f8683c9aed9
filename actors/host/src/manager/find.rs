//! Finds the daemons of Supervisor and pm2. Everything here blocks.

use super::Supervisor;
use crate::proc::{self, Descriptor, net};
use crate::{account, belonging};
use std::path::{Path, PathBuf};

const MAX_DAEMONS: usize = 16;
const MAX_DESCRIPTORS: usize = 64;

/// A process that claims to be a manager of programs.
#[derive(Debug, Clone)]
pub struct Daemon {
    /// Its process.
    pub pid: i32,
    /// Its account.
    pub uid: u32,
    /// How it is reached, unless it has no Unix socket.
    pub manager: Option<Supervisor>,
}

/// Lists the daemons on this host, those of the lowest user IDs first.
pub fn daemons() -> Vec<Daemon> {
    let claimed = proc::list()
        .unwrap_or_default()
        .into_iter()
        .filter_map(|pid| {
            let name = proc::of(pid).name().ok()?;
            let is_pm2 = name.starts_with("PM2 v");
            ((is_pm2 || name == "supervisord") && proc::is_on_host(pid)).then_some(())?;
            Some((belonging::account_of(pid)?, pid, is_pm2))
        });
    let daemon = |(uid, pid, is_pm2)| Daemon {
        pid,
        uid,
        manager: manager(pid, is_pm2),
    };
    std::collections::BTreeSet::from_iter(claimed)
        .into_iter()
        .take(MAX_DAEMONS)
        .map(daemon)
        .collect()
}

fn manager(pid: i32, is_pm2: bool) -> Option<Supervisor> {
    let (bound, open) = (
        net::listening_unix_paths().ok()?,
        proc::of(pid).first_descriptors(MAX_DESCRIPTORS).ok()?,
    );
    let mut sockets = open
        .iter()
        .filter_map(Descriptor::socket_inode)
        .filter_map(|inode| bound.get(&inode));
    Some(match is_pm2 {
        true => Supervisor::Pm2(
            sockets
                .find(|socket| socket.ends_with("rpc.sock"))?
                .parent()?
                .into(),
        ),
        // It binds `SOCKET.PID`, and then links the configured name to that.
        false => Supervisor::Supervisord(sockets.next()?.with_extension("")),
    })
}

impl Daemon {
    /// Returns the command that restarts one of its programs, as its own account.
    pub fn restart_command(&self, program: &str) -> Option<Vec<String>> {
        let process = proc::of(self.pid);
        // The client is installed beside the daemon's script or interpreter.
        let script = process
            .arguments()
            .ok()?
            .into_iter()
            .map(PathBuf::from)
            .find(|p| p.is_absolute() && p.ends_with("supervisord"));
        let beside = script.or_else(|| process.exe().ok())?;
        let directory = beside.parent().and_then(Path::to_str)?;
        let mut command = vec![];
        if self.uid != rustix::process::geteuid().as_raw() {
            command.extend([
                "runuser".into(),
                "-u".into(),
                account::name(self.uid)?,
                "--".into(),
            ]);
        }
        match self.manager.as_ref()? {
            Supervisor::Supervisord(socket) => {
                command.extend([
                    format!("{directory}/supervisorctl"),
                    "-s".into(),
                    format!("unix://{}", socket.to_str()?),
                ]);
            }
            Supervisor::Pm2(home) => {
                let path = format!("PATH={directory}:/usr/local/bin:/usr/bin:/bin");
                command.extend([
                    "env".into(),
                    path,
                    format!("PM2_HOME={}", home.to_str()?),
                    "pm2".into(),
                ]);
            }
        }
        command.extend(["restart".into(), program.into()]);
        // Both clients take this name for every program.
        (program != "all" && !program.starts_with('-')).then_some(command)
    }
}
