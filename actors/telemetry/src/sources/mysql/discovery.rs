//! Finds the settings and the client program for a running MariaDB or MySQL server.

use crate::discovery::servers::Server;
use serde_json::{Value, json};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Returns the entry of `[[telemetry.mysql]]` that monitors a server.
pub(crate) fn section(server: &Server) -> Value {
    // The option files can hold root's password, and a server can request the client's files.
    let mut connect = ["--no-defaults", "--user=root", "--connect-timeout=3"]
        .map(str::to_owned)
        .to_vec();
    connect.push("--loose-local-infile=0".to_owned());
    match (server.socket(), server.address()) {
        (Some(socket), _) => connect.push(format!("--socket={}", socket.display())),
        (None, Some(a)) => {
            connect.extend([format!("--host={}", a.ip()), format!("--port={}", a.port())]);
        }
        (None, None) => {}
    }
    let client = server.client.as_deref().unwrap_or(Path::new("mysql"));
    json!({ "client": client.to_string_lossy(), "connect": connect })
}

/// Returns the MySQL client: the system's, or else the one beside the server if only root or the
/// node's user can replace it.
pub(crate) fn client(server: &Server) -> Option<PathBuf> {
    let system = hale_host::command::PATH.split(':').map(Path::new);
    let beside = server.program.as_deref().and_then(Path::parent);
    let mut paths = system
        .chain(beside)
        .flat_map(|directory| ["mariadb", "mysql"].map(|name| directory.join(name)));
    paths.find(|path| is_protected(path))
}

/// Returns whether no other user can replace a file or a link that leads to it.
fn is_protected(path: &Path) -> bool {
    const GROUP_WRITE: u32 = 0o020;
    const WORLD_WRITE: u32 = 0o002;
    const STICKY: u32 = 0o1000;
    let own = rustix::process::geteuid().as_raw();
    let is_safe = |part: &Path| {
        std::fs::symlink_metadata(part).is_ok_and(|m| {
            let others = if m.gid() == 0 { 0 } else { GROUP_WRITE } | WORLD_WRITE;
            let is_shared = m.mode() & others != 0 && !m.is_symlink();
            let is_sticky = m.is_dir() && m.mode() & STICKY != 0;
            [0, own].contains(&m.uid()) && (!is_shared || is_sticky)
        })
    };
    let target = path.canonicalize();
    target.is_ok_and(|t| t.is_file() && t.ancestors().chain(path.ancestors()).all(is_safe))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_program_that_other_users_can_replace_is_not_run() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("mysql");
        std::fs::write(&program, "").unwrap();
        let with_modes = |of_directory, of_program| {
            for (path, mode) in [(directory.path(), of_directory), (&program, of_program)] {
                std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
            }
            is_protected(&program)
        };
        assert!(with_modes(0o755, 0o755));
        assert!(!with_modes(0o777, 0o755));
        assert!(!with_modes(0o755, 0o757));
    }
}
