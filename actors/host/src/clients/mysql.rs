//! MySQL and MariaDB, through the server's own client program. It knows every login method of its
//! server, the option files and their TLS settings.

pub(crate) mod xml;

use super::{Clients, Error, Located, Refusal, shortened};
use crate::command::{self, Output, Runner};
use crate::{Target, linger, proc, tcp};
use hale_model::products::MYSQL_PORT;
use rustix::io::Errno;
use serde_json::Value;
use std::time::Duration;

const DEFAULT_SOCKETS: [&str; 3] = [
    "/run/mysqld/mysqld.sock",
    "/var/lib/mysql/mysql.sock",
    "/tmp/mysql.sock",
];
const MAX_OUTPUT_BYTES: usize = 8 << 20;
/// A full server keeps one connection for administrators, which a sensor may be using.
const FULL_RETRIES: u32 = 3;
const FULL_RETRY_DELAY: Duration = Duration::from_millis(100);
/// `--binary-mode` disables the client's own commands, such as `system`. Without
/// `--skip-reconnect`, a statement could run on a new connection that is not read-only.
const OPTIONS: [&str; 7] = [
    "--batch",
    "--xml",
    "--force",
    "--binary-mode",
    "--skip-reconnect",
    "--loose-local-infile=0",
    "--default-character-set=utf8mb4",
];

/// How to reach a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The client program.
    pub client: String,
    /// Its options for the address and the login.
    pub connect: Vec<String>,
}

/// The results of statements that ran on one connection.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Batch {
    /// The rows of each statement that returned a result set, as objects.
    pub results: Vec<Vec<Value>>,
    /// The number and message of each error. Later statements still ran.
    pub errors: Vec<(u32, String)>,
}

impl Clients {
    /// Returns the MySQL server that the target is or uses.
    pub fn mysql(&self, target: &Target) -> Option<Located<Server>> {
        self.locate(target, |target| {
            let monitored = &self.settings.monitored.mysql;
            let sensor = super::service(target).and_then(|name| monitored.get(&name));
            let client = sensor.map(|sensor| sensor.client.as_str());
            let client = target.text("mysql_client").or(client).unwrap_or("mysql");
            let connect = super::options(target, "mysql_connect")
                .or_else(|| sensor.map(|sensor| sensor.connect.clone()))
                .or_else(|| super::is_server(target, "mysql").then(|| default_options(target)))?;
            let client = client.to_owned();
            Some(Server { client, connect })
        })
    }
}

/// Prefers the default socket, where an administrator needs no password.
fn default_options(target: &Target) -> Vec<String> {
    let Some(port) = super::own_port(target).filter(|port| *port != MYSQL_PORT) else {
        return vec![];
    };
    let host = target.text("host").unwrap_or("127.0.0.1");
    let address = [format!("--host={host}"), format!("--port={port}")];
    [&["--protocol=TCP".to_owned()], &address[..]].concat()
}

impl Server {
    /// Returns the value of an option, such as `--port=3307` or `-P 3307`.
    pub fn option(&self, names: &[&str]) -> Option<&str> {
        let mut all = self.connect.iter().rev();
        let joined = all.find_map(|o| names.iter().find_map(|name| o.strip_prefix(*name)));
        super::option(&self.connect, names).or(joined.map(|value| value.trim_start_matches('=')))
    }

    /// Returns whether a server listens where the options lead, without a connection that it would log.
    /// Option files are not read.
    pub async fn listens(&self, timeout: Duration) -> bool {
        let (host, port) = (
            self.option(&["--host", "-h"]),
            self.option(&["--port", "-P"]),
        );
        let socket = self.option(&["--socket", "-S"]);
        if socket.is_none() && (port.is_some() || host.is_some_and(|host| host != "localhost")) {
            let port = port
                .and_then(|port| port.parse().ok())
                .unwrap_or(MYSQL_PORT);
            let probe = tcp::probe((host.unwrap_or("localhost"), port));
            return matches!(tokio::time::timeout(timeout, probe).await, Ok(Ok(_)));
        }
        let socket = socket.map(str::to_owned);
        let read = crate::blocking(move || {
            let listens = |path: &str| proc::net::has_unix_listener(path.as_ref()) == Ok(true);
            socket
                .as_deref()
                .map_or_else(|| DEFAULT_SOCKETS.into_iter().any(listens), listens)
        });
        read.await == Ok(true)
    }

    /// Runs the client once, for statements that only read. [`parse`] reads its output. After a
    /// timeout the client may still finish, because the server logs a killed one as aborted.
    ///
    /// # Errors
    /// If it cannot be started or times out.
    pub async fn run(&self, input: &str, timeout: Duration) -> Result<Output, command::Error> {
        let (server, input) = (self.clone(), input.to_owned());
        let client = linger::complete(Box::pin(async move {
            server.execute(&input, timeout + linger::TIMEOUT).await
        }));
        let (result, program) = (
            tokio::time::timeout(timeout, client).await,
            self.client.clone(),
        );
        result.map_err(|_| command::Error::Timeout { program, timeout })?
    }

    /// Runs the client, and kills it after the timeout or when the future is dropped.
    async fn execute(&self, input: &str, timeout: Duration) -> Result<Output, command::Error> {
        let mut env = command::inherited_env();
        let mut argv = vec![self.client.as_str()];
        for option in &self.connect {
            // Other users can read a process's arguments, but not its environment.
            let password = option.strip_prefix("--password=");
            match password.or(option.strip_prefix("-p").filter(|p| !p.is_empty())) {
                Some(password) => {
                    env.insert("MYSQL_PWD".into(), password.into());
                    // A password in ~/.my.cnf would take precedence.
                    env.remove("HOME");
                }
                None => argv.push(option),
            }
        }
        argv.extend(OPTIONS);
        let runner = Runner::isolated().env(env).timeout(timeout);
        let runner = runner.max_output_bytes(MAX_OUTPUT_BYTES);
        runner.run_with_input(&argv, input.as_bytes()).await
    }

    /// Runs statements in a session in which they cannot change tables.
    ///
    /// # Errors
    /// If there is no connection, or it is lost.
    pub async fn read(&self, statements: &str, timeout: Duration) -> Result<Batch, Error> {
        // The server would continue a query after its client is killed. Each product ignores the
        // other's conditional comment.
        let seconds = timeout.as_secs() + 1;
        let script = format!(
            "SET SESSION TRANSACTION READ ONLY;\nSET SESSION lock_wait_timeout = {seconds} \
             /*M!100101 , max_statement_time = {seconds} */ \
             /*!50708 , max_execution_time = {seconds}000 */;\n{statements}"
        );
        self.batch(&script, false, timeout).await
    }

    /// Runs statements, each of which ends with a semicolon.
    ///
    /// # Errors
    /// If there is no connection, or it is lost.
    pub async fn write(&self, statements: &str, timeout: Duration) -> Result<Batch, Error> {
        self.batch(statements, true, timeout).await
    }

    async fn batch(
        &self,
        statements: &str,
        writes: bool,
        timeout: Duration,
    ) -> Result<Batch, Error> {
        let mut retries = 0;
        loop {
            let output = match writes {
                true => self.execute(statements, timeout).await,
                false => self.run(statements, timeout).await,
            };
            match output.map_err(not_run).and_then(|output| parse(&output)) {
                Err(Error::Connect(Refusal::Full, _)) if retries < FULL_RETRIES => retries += 1,
                result => return result,
            }
            tokio::time::sleep(FULL_RETRY_DELAY).await;
        }
    }
}

fn not_run(error: command::Error) -> Error {
    let refusal = match error {
        command::Error::Timeout { .. } => Refusal::Timeout,
        _ => Refusal::Unknown,
    };
    Error::Connect(refusal, error.to_string())
}

/// Parses the output of [`Server::run`].
///
/// # Errors
/// If there was no connection, or it was lost.
pub fn parse(output: &Output) -> Result<Batch, Error> {
    let mut errors = vec![];
    for line in output.stderr.lines() {
        let Some((number, is_of_statement)) = error_number(line) else {
            continue;
        };
        if !is_of_statement {
            return Err(Error::Connect(refusal(number, line), shortened(line)));
        }
        // The client's own errors, such as a lost connection, end the batch.
        if (2000..3000).contains(&number) {
            return Err(Error::Failed(shortened(line)));
        }
        errors.push((number, shortened(line)));
    }
    if errors.is_empty() {
        let failed = output.clone().checked().err();
        if let Some(why) = failed {
            return Err(Error::Connect(
                Refusal::Unknown,
                shortened(&why.to_string()),
            ));
        }
    }
    if output.dropped_bytes > 0 {
        return Err(Error::Failed("the result is too large; add a LIMIT".into()));
    }
    let results = xml::results(&output.stdout);
    Ok(Batch { results, errors })
}

/// Parses `ERROR 1146 (42S02) at line 3: …`. An error without a line is one of the connection.
fn error_number(line: &str) -> Option<(u32, bool)> {
    let (head, _) = line.strip_prefix("ERROR ")?.split_once(':')?;
    let number = head.split(' ').next()?.parse().ok()?;
    Some((number, head.contains(" at line ")))
}

fn refusal(number: u32, line: &str) -> Refusal {
    // The client ends its message with `errno`.
    let errno = line.trim_end_matches(')').rsplit(['(', ' ']).next();
    let errno = errno.and_then(|errno| errno.parse().ok());
    let errno = errno.filter(|n| (1..4096).contains(n));
    let errno = errno.map(Errno::from_raw_os_error);
    let is_any = |all: &[Errno]| errno.is_some_and(|errno| all.contains(&errno));
    match number {
        1040 | 1203 | 1226 => Refusal::Full,
        1053 => Refusal::Starting,
        // MariaDB's client reports a refusal that precedes the TLS handshake as its own error.
        2002 if line.contains("1040 - ") => Refusal::Full,
        2002 | 2003 | 2013 if is_any(&[Errno::AGAIN, Errno::TIMEDOUT]) => Refusal::Timeout,
        // MariaDB's client reports EINPROGRESS for a closed TCP port.
        2002 | 2003 if is_any(&[Errno::NOENT, Errno::CONNREFUSED, Errno::INPROGRESS]) => {
            Refusal::Down
        }
        2006 | 2013 => Refusal::Down,
        2026 | 2059 | 2061 => Refusal::Denied,
        2000..3000 => Refusal::Unknown,
        _ => Refusal::Denied,
    }
}

#[cfg(test)]
mod tests;
