//! Finds the settings and the client program for a running MariaDB or MySQL server.

use crate::discovery::servers::Server;
use hale_host::path;
use serde_json::{Value, json};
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
fn is_protected(file: &Path) -> bool {
    path::is_file(file) && path::control(file).is_ok_and(|control| control.is_root_alone())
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
