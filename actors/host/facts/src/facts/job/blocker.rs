//! Tests whether the server or path that made a job fail is available again.

use super::Failure;
use hale_host::belonging::Places;
use hale_host::path::{self, Access, Last};
use hale_host::{ReadError, Target, blocking};
use hale_model::pattern::Pattern;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_SCANNED_ENTRIES: usize = 1000;

static PATH: Pattern = Pattern::new(r"^(?:.*[^\w.:/-])?(/[\w.@+/-]*\w)");
static UNIX_SOCKET: Pattern = Pattern::new(r"(/[\w./-]+(?:\.sock|\.s\.PGSQL\.\d+))");
static HOST_AND_PORT: Pattern = Pattern::new(
    r#"([\w.-]+)\)?["']?,? port (\d+)|(\d+\.\d+\.\d+\.\d+|localhost):(\d+)|tcp ([\w.-]+):(\d+)"#,
);
/// Clients that name only the host, with their default port.
static HOST_ONLY: [(Pattern, u16); 2] = [
    (Pattern::new(r"server on '([\w.-]+)'"), 3306),
    (Pattern::new(r"^rsync: .*\((\d+\.[\d.]+)\)"), 873),
];
/// A failure to create a file, which means that its directory was missing.
static CREATION: Pattern = Pattern::new(r"cannot (create|open)|mkdir|output file|line \d+: /");

/// The state of what made a job fail.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Blocker {
    /// The job named no server or path.
    #[default]
    Unknown,
    /// The server or path is still unavailable.
    Present,
    /// It is available again.
    Gone,
}

/// Examines what a log line names. `started` is the start of the failed run.
pub(super) async fn examine(
    failure: Failure,
    line: &str,
    started: Option<SystemTime>,
    target: &Target,
) -> Result<Blocker, ReadError> {
    if !may_probe(failure, line, target).await? {
        return Ok(Blocker::Unknown);
    }
    let is_back = match failure {
        Failure::Unreachable => {
            let connected = tokio::time::timeout(CONNECT_TIMEOUT, accepts_connections(line));
            connected.await.unwrap_or(Some(false))
        }
        Failure::MissingFile => {
            let line = line.to_owned();
            blocking(move || is_restored(&line, started?)).await?
        }
        _ => None,
    };
    Ok(match is_back {
        None => Blocker::Unknown,
        Some(false) => Blocker::Present,
        Some(true) => Blocker::Gone,
    })
}

/// Returns false if a line names a path that the job's account could not probe itself.
async fn may_probe(failure: Failure, line: &str, target: &Target) -> Result<bool, ReadError> {
    let (pattern, access) = match failure {
        Failure::Unreachable => (&UNIX_SOCKET, Access::Connect),
        Failure::MissingFile => (&PATH, Access::Read),
        _ => return Ok(true),
    };
    let Some(logged) = pattern.groups(line).first().map(PathBuf::from) else {
        return Ok(true);
    };
    let places = Places::of(target).await?;
    blocking(move || places.may(access, &logged)).await
}

async fn accepts_connections(line: &str) -> Option<bool> {
    Some(match UNIX_SOCKET.groups(line).first() {
        Some(path) => path::connect(path).await.is_ok(),
        None => hale_host::tcp::probe(server(line)?).await.is_ok(),
    })
}

fn server(line: &str) -> Option<(&str, u16)> {
    if let [host, port] = HOST_AND_PORT.groups(line)[..] {
        return Some((host, port.parse().ok()?));
    }
    let mut clients = HOST_ONLY.iter();
    clients.find_map(|(pattern, port)| Some((*pattern.groups(line).first()?, *port)))
}

/// An empty directory may be a mount point without its file system. A backup written there would
/// succeed and hide that the earlier ones are gone.
fn is_restored(line: &str, started: SystemTime) -> Option<bool> {
    let path = Path::new(*PATH.groups(line).first()?);
    let is_in_parent = path.is_file() || !path.exists() && CREATION.matches(line);
    let directory = if is_in_parent { path.parent()? } else { path };
    Some(has_file_from_before(directory, started))
}

fn has_file_from_before(directory: &Path, time: SystemTime) -> bool {
    let is_older = |file: &std::fs::Metadata| file.modified().is_ok_and(|at| at < time);
    let mut pending = vec![directory.to_owned()];
    let mut budget = 0..MAX_SCANNED_ENTRIES;
    while let Some(directory) = pending.pop() {
        let entries = path::resolve(&directory, Last::Enter).and_then(|found| found.entries());
        for (entry, _) in entries.into_iter().flatten().zip(&mut budget) {
            match entry.metadata() {
                Ok(found) if found.is_dir() => pending.push(directory.join(entry.file_name())),
                Ok(found) if found.is_file() && found.len() > 0 && is_older(&found) => return true,
                _ => {}
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_is_taken_from_a_clients_error() {
        for (line, port) in [
            (
                "curl: (7) Failed to connect to 127.0.0.1 port 8093 after 0 ms: Couldn't connect to server",
                8093,
            ),
            (
                r#"pg_dump: error: connection to server at "127.0.0.1", port 5432 failed: Connection refused"#,
                5432,
            ),
            (
                r#"mysqldump: Got error: 2002: "Can't connect to server on '127.0.0.1' (115)" when trying to connect"#,
                3306,
            ),
            (
                "rsync: [sender] failed to connect to 127.0.0.1 (127.0.0.1): Connection refused (111)",
                873,
            ),
        ] {
            assert_eq!(server(line), Some(("127.0.0.1", port)), "{line}");
        }
        assert_eq!(
            server("<urlopen error [Errno 111] Connection refused>"),
            None
        );
    }

    #[tokio::test]
    async fn a_server_is_back_when_it_accepts_a_connection() {
        let home = tempfile::tempdir().unwrap();
        let socket = home.path().join("db.sock");
        let line = format!(
            "Can't connect to local server through socket '{}' (2)",
            socket.display()
        );
        let mut target = Target::default();
        let of_other_user = examine(Failure::Unreachable, &line, None, &target).await;
        assert_eq!(of_other_user, Ok(Blocker::Unknown));
        target.settings.insert("user".into(), "root".into());
        let blocker = || examine(Failure::Unreachable, &line, None, &target);
        assert_eq!(blocker().await, Ok(Blocker::Present));
        let _listener = tokio::net::UnixListener::bind(&socket).unwrap();
        assert_eq!(blocker().await, Ok(Blocker::Gone));
    }

    #[test]
    fn a_directory_is_back_only_with_its_earlier_files() {
        let home = tempfile::tempdir().unwrap();
        let share = home.path().join("share");
        let tar = format!(
            "tar: {}/x.tar: Cannot open: No such file or directory",
            share.display()
        );
        let borg = format!("Repository {}/repo does not exist.", share.display());
        let hour = Duration::from_hours(1);
        let (earlier, later) = (SystemTime::now() - hour, SystemTime::now() + hour);
        assert_eq!(is_restored(&tar, later), Some(false));
        std::fs::create_dir(&share).unwrap();
        assert_eq!(
            is_restored(&tar, later),
            Some(false),
            "an empty mount point"
        );
        std::fs::write(share.join("first.tar"), "data").unwrap();
        assert_eq!(is_restored(&tar, later), Some(true));
        assert_eq!(is_restored(&tar, earlier), Some(false), "written since");
        assert_eq!(is_restored(&borg, later), Some(false), "another file");
        assert_eq!(is_restored("No such file or directory", later), None);
    }
}
