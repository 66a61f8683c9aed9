//! Logs in to a local server as the account that runs it, by peer authentication.
//!
//! Root lends nothing here: it connects as an account only to a socket which that account owns and
//! listens on, by a path that no other account has redirected, and it sends no password.

use super::{CONNECT_TIMEOUT, Failure, Query};
use crate::clients::{Error, Refusal, Rows};
use crate::path::{self, Access, Last};
use crate::{ReadError, Stop, account, linger, login, proc};
use serde_json::Value;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_postgres::{Client, Config, NoTls};

/// The usual name of the superuser, of its account and of the maintenance database.
pub const DEFAULT_NAME: &str = "postgres";
const SOCKET_PREFIX: &str = ".s.PGSQL.";
/// The owner of a database must not choose the functions that a superuser calls.
pub(super) const SESSION_OPTIONS: &str = "-c search_path=pg_catalog -c role=none";
/// Any account can run a server, so its responses are bounded.
const MAX_RESPONSE_BYTES: u64 = 16 << 20;

/// A server on this host. Each statement gets a connection of its own.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance {
    socket: PathBuf,
    /// The account that must own the socket, if it is known.
    uid: Option<u32>,
    database: String,
}

impl Instance {
    /// Returns the server behind a socket, such as `/run/postgresql/.s.PGSQL.5433`.
    pub fn at(socket: impl Into<PathBuf>) -> Self {
        Self {
            socket: socket.into(),
            uid: None,
            database: DEFAULT_NAME.into(),
        }
    }

    /// Returns the server of a process, which is its postmaster or one of its backends.
    ///
    /// # Errors
    /// With [`Refusal::Down`] if the process has exited, and with [`Refusal::Unknown`] if it cannot
    /// be read or the server has no Unix socket.
    pub fn of_process(pid: i32) -> Result<Self, Error> {
        let sockets = proc::net::unix_paths()?;
        let failed = |error: ReadError| match error {
            ReadError::Absent(why) => Error::Connect(Refusal::Down, why),
            other => other.into(),
        };
        let status = proc::of(pid).status().map_err(failed)?;
        for pid in [pid, status.ppid] {
            let open = proc::of(pid).descriptors().map_err(failed)?;
            let mut paths = open.iter().filter_map(|d| sockets.get(&d.socket_inode()?));
            if let Some(path) = paths.find(|path| port_of(path).is_some()) {
                return Ok(Self::at(path).owned_by(status.euid));
            }
        }
        Err(unknown(format!(
            "the server of process {pid} has no Unix socket"
        )))
    }

    /// Returns a database of the server that an account runs.
    pub(super) fn of_account(user: &str, port: u16, database: &str) -> Result<Self, Error> {
        let uid = account::Names::of_users().id(user);
        let uid = uid.ok_or_else(|| unknown(format!("there is no local user `{user}`")))?;
        Ok(Self {
            socket: find_socket(port, uid)?,
            uid: Some(uid),
            database: database.to_owned(),
        })
    }

    /// Returns the path of the server's socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    fn owned_by(mut self, uid: u32) -> Self {
        self.uid = Some(uid);
        self
    }

    /// Runs a query in a read-only transaction, and returns its rows as objects.
    ///
    /// # Errors
    /// As for [`Self::run`], or with [`Refusal::Timeout`] if login and query exceed `limit`.
    pub async fn read(
        &self,
        text: &str,
        bind: Vec<Value>,
        limit: Duration,
    ) -> Result<Vec<Value>, Error> {
        let (_running, stop) = Stop::channel();
        let query = Query::read_only(text, bind, limit);
        let rows = timeout(limit, Box::pin(self.run(&query, stop))).await;
        Ok(rows.map_err(|_| Failure::Timeout(limit))??.rows)
    }

    /// Runs a statement with `pg_catalog` as its search path.
    ///
    /// # Errors
    /// If there is no connection, the statement fails or a stop request cancels it.
    pub async fn run(&self, query: &Query<'_>, stop: Stop) -> Result<Rows, Error> {
        let server = self.clone();
        let login = linger::complete(Box::pin(async move { server.connect().await }));
        let client = timeout(CONNECT_TIMEOUT, login).await;
        let client = client.map_err(|_| Failure::Timeout(CONNECT_TIMEOUT))??;
        // A standby has no read-write transactions, but functions can still change its state.
        let mut query = query.clone();
        if query.writes {
            let is_primary = client.execute("SELECT WHERE NOT pg_is_in_recovery()", &[]);
            let rows = timeout(CONNECT_TIMEOUT, is_primary).await;
            query.writes = !matches!(rows, Ok(Ok(0)));
        }
        let cancel = async {
            if let Ok((stream, _)) = self.open().await {
                let _ = client.cancel_token().cancel_query_raw(stream, NoTls).await;
            }
        };
        query.run(&client, Box::pin(cancel), stop).await
    }

    /// Opens a connection for several statements, to the usual database or to another.
    pub async fn session(&self, database: Option<&str>) -> Result<Client, Error> {
        let server = Self {
            database: database.unwrap_or(&self.database).into(),
            ..self.clone()
        };
        linger::complete(Box::pin(async move { server.connect().await })).await
    }

    async fn connect(&self) -> Result<Client, Error> {
        let (stream, uid) = self.open().await?;
        let role = account::name(uid);
        let role = role.as_deref().unwrap_or(DEFAULT_NAME);
        match self.log_in(stream, role).await {
            // `initdb --username=postgres` creates no role for the account.
            Err(Error::Connect(Refusal::Denied, _)) if role != DEFAULT_NAME => {
                self.log_in(self.open().await?.0, DEFAULT_NAME).await
            }
            result => result,
        }
    }

    async fn log_in(&self, stream: UnixStream, role: &str) -> Result<Client, Error> {
        let (reader, writer) = stream.into_split();
        let stream = tokio::io::join(reader.take(MAX_RESPONSE_BYTES), writer);
        let mut config = Config::new();
        config.user(role).dbname(&self.database);
        config.application_name(super::APPLICATION_NAME);
        config.options(SESSION_OPTIONS);
        let connected = config.connect_raw(stream, NoTls).await;
        let (client, connection) = connected.map_err(Failure::from)?;
        // The task ends when the client is dropped.
        linger::spawn(Box::pin(async move { drop(connection.await) }));
        Ok(client)
    }

    /// Opens the socket as its owner, and returns the owner's ID too.
    async fn open(&self) -> Result<(UnixStream, u32), Error> {
        let open = async {
            let socket = path::resolve(&self.socket, Last::Follow)?;
            let uid = socket.metadata()?.uid();
            if !socket.may_be_passed_on() || self.uid.is_some_and(|expected| expected != uid) {
                return Err(io::Error::other("it leads to another account's socket"));
            }
            let connect = UnixStream::connect(socket.pinned_path(Access::Connect)?);
            let stream = login::as_user(uid, Box::pin(connect)).await??;
            if stream.peer_cred()?.uid() != uid {
                return Err(io::Error::other("its owner does not run the server"));
            }
            Ok((stream, uid))
        };
        open.await.map_err(|error| {
            let refusal = match error.kind() {
                ErrorKind::NotFound | ErrorKind::ConnectionRefused => Refusal::Down,
                _ => Refusal::Unknown,
            };
            Error::Connect(refusal, format!("{}: {error}", self.socket.display()))
        })
    }
}

fn unknown(why: String) -> Error {
    Error::Connect(Refusal::Unknown, why)
}

/// Returns an account's socket for a port. Another account can bind the same name in `/tmp`.
fn find_socket(port: u16, uid: u32) -> Result<PathBuf, Error> {
    let is_owned = |path: &Path| path::metadata(path).is_ok_and(|found| found.uid() == uid);
    let bound = proc::net::unix_paths()?.into_values();
    let sockets = bound.filter(|path| port_of(path) == Some(port) && is_owned(path));
    sockets.min().ok_or_else(|| {
        let why = format!("the service's `user` has no Unix socket for port {port}");
        Error::Connect(Refusal::Down, why)
    })
}

/// Returns the port in the name of a server's socket.
fn port_of(socket: &Path) -> Option<u16> {
    let name = socket.file_name()?;
    name.to_str()?.strip_prefix(SOCKET_PREFIX)?.parse().ok()
}
