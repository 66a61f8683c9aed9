//! Finds the daemons of Supervisor and pm2, and the systemd of each user who lingers. Everything here
//! blocks.

use super::{Status, Supervisor, user_units};
use crate::proc::{self, Descriptor, net};
use crate::{ReadError, account, belonging, command, path};
use hale_model::products::roles;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const MAX_DAEMONS: usize = 16;
const MAX_DESCRIPTORS: usize = 64;
/// Has a file for each account whose units keep running without a login (loginctl(1)).
const LINGERING: &str = "/var/lib/systemd/linger";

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
    let pids = proc::list_programs().unwrap_or_default().into_iter();
    let claimed = std::collections::BTreeSet::from_iter(pids.filter_map(claim));
    let daemon = |(uid, pid, kind)| Daemon {
        pid,
        uid,
        manager: match kind {
            Kind::User => Some(Supervisor::User(uid)),
            kind => by_socket(pid, kind == Kind::Pm2),
        },
    };
    claimed.into_iter().take(MAX_DAEMONS).map(daemon).collect()
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Supervisord,
    Pm2,
    User,
}

/// Returns the account, the ID and the kind of a process that has a manager's name.
fn claim(pid: i32) -> Option<(u32, i32, Kind)> {
    let kind = match proc::of(pid).name().ok()?.as_str() {
        "supervisord" => Kind::Supervisord,
        "systemd" if pid > 1 => Kind::User,
        name if name.starts_with("PM2 v") => Kind::Pm2,
        _ => return None,
    };
    let uid = belonging::account_of(pid).filter(|_| proc::is_on_host(pid))?;

    // The units of any other user end with the last session.
    let lingers = || {
        let has_file = |name: String| path::is_file(Path::new(LINGERING).join(name));
        belonging::unit_of(pid) == Some(format!("user@{uid}.service"))
            && account::name(uid).is_some_and(has_file)
    };
    (kind != Kind::User || lingers()).then_some((uid, pid, kind))
}

fn by_socket(pid: i32, is_pm2: bool) -> Option<Supervisor> {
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
    /// Lists its programs. An account can bind any path in a mount namespace of its own, so the
    /// response must come from the daemon's account.
    pub fn programs(&self, manager: &Supervisor) -> Result<Vec<Status>, ReadError> {
        let foreign = || ReadError::Denied("another account listens on its socket".into());

        // Supervisor opens its socket before it gives up root. Any account can have cron start a process.
        let is_dedicated = |unit: String| {
            let name = unit.trim_end_matches(".service");
            name.starts_with("supervisor")
                || !(name.starts_with("user@") || roles::is_system_unit(name))
        };
        let may_be_roots = matches!(manager, Supervisor::Supervisord(_))
            && belonging::unit_of(self.pid).is_some_and(is_dedicated);
        let is_own = |uid| uid == self.uid || uid == 0 && may_be_roots;

        // The query itself must not reach another account's server.
        let socket = match manager {
            Supervisor::Supervisord(socket) => Some(socket.clone()),
            Supervisor::Pm2(home) => Some(home.join("rpc.sock")),
            Supervisor::User(_) => None,
        };
        if let Some(socket) = socket.filter(|_| self.uid != 0) {
            let found = path::metadata(&socket).map_err(|e| ReadError::io(socket.display(), &e))?;
            is_own(found.uid()).then_some(()).ok_or_else(foreign)?;
        }

        let (programs, uid) = command::block_on(Box::pin(manager.list()))??;
        is_own(uid).then_some(programs).ok_or_else(foreign)
    }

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
            Supervisor::User(uid) => {
                let variable = format!("XDG_RUNTIME_DIR={}", user_units::runtime_directory(*uid));
                command.extend(["env".into(), variable, "systemctl".into(), "--user".into()]);
            }
        }
        command.extend(["restart".into(), program.into()]);
        // Both clients take this name for every program.
        (program != "all" && !program.starts_with('-')).then_some(command)
    }
}
