//! A private MySQL 8.4 server, and sessions held open by its command-line client.

use super::process::{Guarded, run};
use super::scratch::Scratch;
use super::wait::{skipped, wait_until};
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// How long initialization or start-up may take on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// A running server, killed and removed when dropped. It listens only on a socket.
#[derive(Debug)]
pub struct Mysql {
    _server: Guarded,
    programs: PathBuf,
    scratch: Scratch,
}

impl Mysql {
    /// Starts a server with a database `shop` and a user `app`, or reports `test` as skipped if
    /// MySQL is not installed.
    ///
    /// # Panics
    /// If it is installed and does not start.
    pub fn start(test: &str, max_connections: u32) -> Option<Self> {
        let Some(programs) = programs() else {
            skipped(
                test,
                "MySQL 8.4 is not installed in ~/.cache/hale/mysql-8.4",
            );
            return None;
        };
        let scratch = Scratch::new();
        let mysqld = || {
            let mut command = Command::new(programs.join("mysqld"));
            command
                .args(["--no-defaults", "--skip-log-bin", "--mysqlx=OFF"])
                .args(["--innodb-flush-method=nosync", "--innodb-doublewrite=OFF"])
                .args(["--innodb-redo-log-capacity=8M", "--auto-generate-certs=OFF"])
                .arg(format!("--datadir={}", scratch.text_path("data")));
            if rustix::process::geteuid().is_root() {
                // Other users may be unable to read the installation in root's home directory.
                command.arg("--user=root");
            }
            command
        };
        run(mysqld().arg("--initialize-insecure"), START_TIMEOUT).succeeded();
        let mut server = Guarded::spawn(
            mysqld()
                .arg("--skip-networking")
                .arg(socket_option(&scratch))
                .arg(format!("--max-connections={max_connections}"))
                .arg(format!("--log-error={}", scratch.text_path("server.log"))),
        );
        wait_until("MySQL accepts connections", START_TIMEOUT, || {
            let log = scratch.read("server.log");
            assert!(server.exit_status().is_none(), "mysqld exited:\n{log}");
            log.contains("ready for connections")
        });
        let mysql = Self {
            _server: server,
            programs,
            scratch,
        };
        mysql.sql("CREATE DATABASE shop; CREATE USER app; GRANT ALL ON shop.* TO app");
        Some(mysql)
    }

    /// Returns the `[services.NAME]` section with which a node reaches the server as `user`.
    pub fn service(&self, name: &str, user: &str) -> String {
        let (client, admin) = (
            self.programs.join("mysql"),
            self.programs.join("mysqladmin"),
        );
        let connect = self.connect_options(user);
        format!(
            "[services.{name}]\nmysql_client = {client:?}\nmysql_admin = {admin:?}\n\
             mysql_connect = {connect:?}\n"
        )
    }

    /// Runs statements as root and returns their output.
    ///
    /// # Panics
    /// If one fails.
    #[track_caller]
    pub fn sql(&self, text: &str) -> String {
        let result = run(self.client("root").args(["-e", text]), START_TIMEOUT);
        result.succeeded().stdout.trim().to_owned()
    }

    /// Opens a session as `app` and runs `statements` in it. Returns `None` if the connection is
    /// refused or a statement fails.
    ///
    /// # Panics
    /// If the client cannot be started.
    pub fn session(&self, statements: &str) -> Option<MysqlSession> {
        let mut client = self.client("app");
        client.args(["--unbuffered", "--skip-reconnect", "shop"]);
        client.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut session = MysqlSession(client.stderr(Stdio::null()).spawn().unwrap());
        session.run(statements).then_some(session)
    }

    fn connect_options(&self, user: &str) -> [String; 3] {
        [
            "--no-defaults".to_owned(),
            socket_option(&self.scratch),
            format!("--user={user}"),
        ]
    }

    fn client(&self, user: &str) -> Command {
        let mut command = Command::new(self.programs.join("mysql"));
        command.args(self.connect_options(user));
        command.args(["--batch", "--skip-column-names"]);
        command
    }
}

/// Places the socket in the data directory, which other users cannot enter: root has no password.
fn socket_option(scratch: &Scratch) -> String {
    format!("--socket={}", scratch.text_path("data/mysql.sock"))
}

fn programs() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let cache = match variable("XDG_CACHE_HOME") {
        Some(cache) => PathBuf::from(cache),
        None => PathBuf::from(variable("HOME")?).join(".cache"),
    };
    Some(cache.join("hale/mysql-8.4/bin")).filter(|bin| bin.join("mysqld").exists())
}

/// One session, closed when dropped.
#[derive(Debug)]
pub struct MysqlSession(Child);

impl MysqlSession {
    /// Sends statements without waiting for their result. Returns whether the client took them.
    pub fn send(&mut self, statements: &str) -> bool {
        let input = self.0.stdin.as_mut();
        input.is_some_and(|input| writeln!(input, "{statements};").is_ok())
    }

    /// Runs statements. Returns whether they, and all sent before, succeeded.
    pub fn run(&mut self, statements: &str) -> bool {
        // In batch mode the client exits at the first error, which ends its output.
        self.send(&format!("{statements}; SELECT 'done'"))
            && self.0.stdout.as_mut().is_some_and(|output| {
                let mut lines = BufReader::new(output).lines().map_while(Result::ok);
                lines.any(|line| line == "done")
            })
    }

    /// Returns whether the server still serves the session.
    pub fn is_open(&mut self) -> bool {
        self.run("DO 0")
    }
}

impl Drop for MysqlSession {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}
