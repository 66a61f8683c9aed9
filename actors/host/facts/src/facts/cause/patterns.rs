//! Maps the meaning of a log line to a cause, and extracts the port, peer or table that it names.

use super::Kind;
use hale_model::log_meaning::Meaning::{self, *};
use hale_model::pattern::Pattern;

/// How the host can confirm or contradict a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::facts) enum Test {
    /// It cannot.
    Never,
    /// The condition ends with the process that reported it.
    Process,
    /// Whether the path exists, or has changed since.
    Path,
    /// Whether the file system has free space.
    Space,
    /// Whether the file system is read-only.
    Mount,
    /// Whether the port is taken.
    Port,
    /// Whether a local peer listens.
    Peer,
    /// Whether the server is ready, which a listener alone does not show.
    Server,
    /// Whether the name resolves.
    Name,
    /// Whether any database runs on this host. The service may only have lost its connections.
    Database,
    /// Whether a process holds the lock.
    Lock,
}

/// One kind of message.
pub(in crate::facts) struct Row {
    pub(in crate::facts) kind: Kind,
    pub(in crate::facts) test: Test,
    meaning: Meaning,
}

const fn implies(meaning: Meaning, kind: Kind, test: Test) -> Row {
    Row {
        kind,
        test,
        meaning,
    }
}

/// The first row that matches a line applies.
static ROWS: &[Row] = &[
    implies(DataCorrupt, Kind::DataCorrupt, Test::Never),
    implies(KernelObjectLimit, Kind::ResourceLimit, Test::Never),
    implies(NoSpace, Kind::DiskFull, Test::Space),
    implies(StorageQuota, Kind::DiskFull, Test::Never),
    implies(DatabaseFull, Kind::DiskFull, Test::Never),
    implies(ReadOnlyFilesystem, Kind::ReadOnlyFilesystem, Test::Mount),
    implies(CommandRefused, Kind::DependencyDown, Test::Server),
    implies(OutOfMemory, Kind::OutOfMemory, Test::Process),
    implies(ProcessLimit, Kind::ResourceLimit, Test::Process),
    implies(NoLocalPort, Kind::ResourceLimit, Test::Never),
    implies(AddressInUse, Kind::PortInUse, Test::Port),
    implies(AuthFailed, Kind::AuthFailed, Test::Never),
    implies(QueryRejected, Kind::QueryRejected, Test::Never),
    implies(PermissionDenied, Kind::PermissionDenied, Test::Path),
    implies(NotPermitted, Kind::PermissionDenied, Test::Path),
    implies(WrongFileMode, Kind::PermissionDenied, Test::Path),
    implies(NoSuchFile, Kind::MissingFile, Test::Path),
    implies(NoModuleOrDevice, Kind::MissingFile, Test::Never),
    implies(LockHeld, Kind::StaleLock, Test::Lock),
    implies(TooManyClients, Kind::DependencyDown, Test::Server),
    implies(DatabaseNotReady, Kind::DependencyDown, Test::Server),
    implies(LockTimeout, Kind::DependencyDown, Test::Never),
    implies(DatabaseBusy, Kind::DependencyDown, Test::Never),
    implies(NameNotResolved, Kind::DependencyDown, Test::Name),
    implies(ConnectFailed, Kind::DependencyDown, Test::Peer),
    implies(NoRoute, Kind::DependencyDown, Test::Never),
    implies(PeerUnresponsive, Kind::DependencyDown, Test::Never),
    implies(UpstreamError, Kind::DependencyDown, Test::Never),
    implies(BackendDown, Kind::DependencyDown, Test::Database),
    implies(BadConfig, Kind::BadConfig, Test::Never),
    implies(ParseError, Kind::BadConfig, Test::Process),
    implies(Maintenance, Kind::Maintenance, Test::Never),
];

static TABLE: Pattern =
    Pattern::new(r"table:? '(?:[^']*/)?([^'/]+)/([^'/.]+)(?:\.\w+)?'|table:? '([^'/]+)'");
static BOUND_PORT: Pattern =
    Pattern::new(r#"(?:\d\.\d+|\]|::|\*|tcp |localhost):(\d+)\b|\bport[ =:]+(\d+)|', (\d+)\)"#);
static ADDRESS: Pattern = Pattern::new(concat!(
    r#"(\d+\.\d+\.\d+\.\d+|localhost)(?::|["')]*,? \(?port[ =]|', )(\d+)"#,
    r#"|(?:://|\bto |\btcp )([a-z][\w.-]*):(\d+)|\b(?:at |host=)["']([\w.-]+)["'],? port[ =](\d+)"#,
    r"|\b([a-z][\w-]*(?:\.[\w-]+){2,}):(\d+)",
));
static SOCKET: Pattern = Pattern::new(r"(/[\w./@-]+(?:\.sock(?:et)?\b|\.s\.PGSQL\.\d+))");
static HOST_NAME: Pattern = Pattern::new(
    r#"(?:lookup|ENOTFOUND|EAI_AGAIN|Exception:|host:|host name|address|upstream) ["']?([a-z][\w.-]*\w)"#,
);
/// A refusal that has a client as its object, and so is the server's own.
static OWN_REFUSAL: Pattern = Pattern::new(
    r"(?i)\bclient\W+[0-9a-f:.]{3,}\W+connection refused|connection refused from \[?[0-9a-f:.]{3,}",
);
static CONNECTING: Pattern = Pattern::new(r"connect|dial unix");

/// Returns the row that a line matches.
pub(in crate::facts) fn row(line: &str) -> Option<&'static Row> {
    // systemd logs a failed step twice, and only the other line names the path that is at fault.
    if line.contains("Failed at step ") && !line.contains(" step EXEC ") {
        return None;
    }
    // systemd logs this for any forking daemon that fails to start, whatever the cause.
    if line.contains("Can't open PID file") {
        return None;
    }
    // nginx's last line after it has retried a port. Only the lines before it name the address.
    if line.contains("still could not bind()") {
        return None;
    }
    if OWN_REFUSAL.matches(line) {
        return None;
    }

    let row = ROWS.iter().find(|row| row.meaning.matches(line))?;
    // A server removes its socket when it stops.
    if row.kind == Kind::MissingFile && CONNECTING.matches(line) && SOCKET.matches(line) {
        return ROWS.iter().find(|row| row.test == Test::Peer);
    }
    Some(row)
}

/// Returns the table that a MySQL message names, with its database if it has one.
pub(super) fn table(line: &str) -> Option<String> {
    Some(TABLE.groups(line).join(".")).filter(|table| !table.is_empty())
}

/// Returns the port that a server failed to bind.
pub(super) fn bound_port(line: &str) -> Option<u16> {
    BOUND_PORT.groups(line).first()?.parse().ok()
}

/// Returns the `host:port` or the socket that a client failed to reach.
pub(in crate::facts) fn peer(line: &str) -> Option<String> {
    let address = Some(ADDRESS.groups(line).join(":")).filter(|a| !a.is_empty());
    address.or_else(|| socket(line))
}

/// Returns the path of a Unix socket.
pub(super) fn socket(line: &str) -> Option<String> {
    SOCKET.groups(line).first().map(|path| (*path).to_owned())
}

/// Returns the name that failed to resolve.
pub(super) fn host_name(line: &str) -> Option<String> {
    HOST_NAME
        .groups(line)
        .first()
        .map(|name| (*name).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_sample_selects_its_own_row() {
        for expected in ROWS {
            for sample in expected.meaning.samples() {
                let found = row(sample).map(|row| row.meaning);
                assert_eq!(found, Some(expected.meaning), "{sample}");
            }
        }
    }

    #[test]
    fn a_server_that_refuses_a_client_has_lost_no_dependency() {
        let own =
            r#"CONNECT: Client "::ffff:10.0.0.9", "Connection refused: tcp_wrappers denial.""#;
        assert!(row(own).is_none());

        let relayed =
            "[client 10.0.0.9:4711] (111)Connection refused: AH00957: HTTP: attempt failed";
        assert_eq!(row(relayed).map(|row| row.kind), Some(Kind::DependencyDown));
    }

    #[test]
    fn ordinary_lines_and_lost_connections_name_no_cause() {
        for line in [
            "shop.service: Main process exited, code=killed, status=9/KILL",
            "shop.service: Failed with result 'exit-code'.",
            "shop.service: Can't open PID file /run/shop.pid (yet?) after start: No such file or directory",
            "nginx: [emerg] still could not bind()",
            "LOG:  database system is ready to accept connections",
            "ERROR 2006 (HY000): MySQL server has gone away",
            "psycopg2.InterfaceError: connection already closed",
            "BrokenPipeError: [Errno 32] Broken pipe",
            "[CRITICAL] WORKER TIMEOUT (pid:612)",
            "GET (path) 503 in 4 ms",
            "500 Internal Server Error",
        ] {
            assert_eq!(row(line).map(|row| row.kind), None, "{line}");
        }
    }

    #[test]
    fn a_missing_socket_is_a_missing_server() {
        let line = "connection to server on socket \"/run/postgresql/.s.PGSQL.5432\" failed: No such file or directory";
        assert_eq!(row(line).map(|row| row.test), Some(Test::Peer));
        assert_eq!(peer(line).unwrap(), "/run/postgresql/.s.PGSQL.5432");
    }

    #[test]
    fn the_peer_is_read_in_each_drivers_notation() {
        for (line, expected) in [
            (
                "10:00:01 connect ECONNREFUSED 127.0.0.1:6379",
                "127.0.0.1:6379",
            ),
            (
                "connection to server at \"db\" (10.0.0.7), port 5432 failed",
                "10.0.0.7:5432",
            ),
            (
                "Error 111 connecting to cache.example:6379. Connection refused.",
                "cache.example:6379",
            ),
            (
                "HTTPConnectionPool(host='pay', port=80): Max retries exceeded",
                "pay:80",
            ),
            (
                "db1.example.org:5432: Connection refused",
                "db1.example.org:5432",
            ),
            ("Connect call failed ('127.0.0.1', 5672)", "127.0.0.1:5672"),
        ] {
            assert_eq!(peer(line).as_deref(), Some(expected), "{line}");
        }
        assert_eq!(
            peer("10:00:01 app.py:12 [Errno 111] Connection refused"),
            None
        );
    }

    #[test]
    fn tables_ports_and_names_are_read() {
        assert_eq!(
            table("Table './shop/visits' is marked as crashed").unwrap(),
            "shop.visits"
        );
        assert_eq!(
            table("key file for table '/srv/db/shop/a.MYI'; try").unwrap(),
            "shop.a"
        );
        assert_eq!(
            table("Table 'visits' is marked as crashed").unwrap(),
            "visits"
        );
        assert_eq!(bound_port("10:00:01 bind() to [::]:80 failed"), Some(80));
        assert_eq!(
            bound_port("10:00:01 listen tcp :8080: bind: address already in use"),
            Some(8080)
        );
        assert_eq!(
            bound_port("10:00:01 OSError: [Errno 98] Address already in use"),
            None
        );
        assert_eq!(
            host_name("could not resolve address 'app1'.").unwrap(),
            "app1"
        );
    }
}
