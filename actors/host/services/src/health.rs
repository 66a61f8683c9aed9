//! One attempt of a health check. The sensor and `facts.health` share it, so they always agree.

pub(crate) mod answers;
pub mod configured;
mod fitness;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod handshake;
mod http;
mod mismatch;
mod ownership;
mod passive;
mod port;
pub mod program;
mod response;

pub use fitness::is_unfit;
pub use fitness::{Unfit, cannot_work, restore_passed};
pub use hale_monitor::{Failure, FailureKind};
pub use http::MAX_SEARCHED_BYTES;
pub use ownership::take_move;
pub use passive::Server;
pub use response::status;

use hale_host::belonging::{PidFile, PidFileError};
use hale_host::http::{Access, Request};
use hale_host::{Optional, linger, proc};
use hale_model::products::Protocol;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// What a check connects to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Probe {
    /// An HTTP or HTTPS request.
    Http(Box<Request>),
    /// A TCP connection to `host:port`, and the handshake to perform on it.
    Tcp(String, Option<Protocol>),
    /// A local TCP server, which is observed without connecting.
    Passive(Server),
    /// A program under Supervisor or pm2.
    Program(hale_host::manager::Managed),
    /// A connection to a Unix socket.
    Unix(PathBuf),
    /// The process that a PID file names, and the service's unit if it has one.
    PidFile(PathBuf, Option<String>),
}

/// The options of an attempt.
#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    /// The time limit.
    pub timeout: Duration,
    /// Whether to read the body of an unexpected HTTP response.
    pub reads_body: bool,
}

impl Probe {
    /// Returns the probe for an HTTP or HTTPS URL; `None` if it is neither.
    pub fn of_url(url: &str) -> Option<Self> {
        Request::new(url).map(|request| Self::Http(Box::new(request)))
    }

    /// Returns its URL, address or path. A query is left out, because it can hold a token.
    pub fn target(&self) -> String {
        match self {
            Self::Http(request) => request.target(),
            Self::Tcp(address, _) => address.clone(),
            Self::Passive(server) => server.address.to_string(),
            Self::Program(program) => format!("program {}", program.name()),
            Self::Unix(path) | Self::PidFile(path, _) => path.display().to_string(),
        }
    }

    /// Returns its kind, with which a check's default name ends.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Http(request) if request.is_https() => "https",
            Self::Http(_) => "http",
            Self::Tcp(..) | Self::Passive(_) => "tcp",
            Self::Unix(_) => "unix",
            Self::PidFile(..) | Self::Program(_) => "pid",
        }
    }

    /// Returns the host and the TCP port that it connects to.
    pub fn endpoint(&self) -> Option<(String, u16)> {
        let (host, port) = match self {
            Self::Http(request) => request.endpoint(),
            Self::Tcp(address, _) => {
                hale_host::address::split(address).map(|(host, port)| (host.to_owned(), port))?
            }
            Self::Passive(Server { address, .. }) => (address.ip().to_string(), address.port()),
            Self::Unix(_) | Self::PidFile(..) | Self::Program(_) => return None,
        };
        Some((host.trim_matches(['[', ']']).to_owned(), port))
    }

    /// Checks the service once.
    ///
    /// # Errors
    /// If the check fails.
    pub async fn run(&self, attempt: Attempt) -> Result<(), Failure> {
        let check = async {
            match self {
                Self::Http(request) => {
                    let access = request.access().await;
                    let access = access.map_err(|why| Failure::new(FailureKind::Other, why))?;
                    let limit = attempt.timeout + linger::TIMEOUT;
                    send(request, access, attempt, limit, Arc::default()).await
                }
                Self::Tcp(address, None) => port::check(address).await,
                Self::Tcp(address, Some(protocol)) => handshake::check(address, *protocol).await,
                Self::Passive(server) => passive::check(server).await,
                Self::Program(program) => Box::pin(program::check(program)).await,
                Self::Unix(path) => Ok(hale_host::path::connect(path).await.map(drop)?),
                Self::PidFile(path, unit) => {
                    let (path, unit) = (path.clone(), unit.clone());
                    let result =
                        tokio::task::spawn_blocking(move || check_process(&path, unit.as_deref()))
                            .await;
                    result.map_err(|e| Failure::new(FailureKind::Other, e.to_string()))?
                }
            }
        };
        let endpoint = self
            .endpoint()
            .filter(|_| !matches!(self, Self::Passive(_)));
        let result = tokio::time::timeout(attempt.timeout, Box::pin(check)).await;
        result.unwrap_or_else(|_| Err(silence(endpoint, attempt)))
    }

    /// Runs a configured check. If it cannot work as configured, this checks only its port, and
    /// returns why.
    ///
    /// # Errors
    /// If the service fails.
    pub async fn monitor(&self, attempt: Attempt) -> Result<Option<Unfit>, Failure> {
        match self {
            Self::Http(request) => Box::pin(fitness::check(request, attempt)).await,
            _ => self.run(attempt).await.map(|()| None),
        }
    }
}

/// Sends a request. The exchange continues after the timeout.
async fn send(
    request: &Request,
    access: Access,
    attempt: Attempt,
    handshake_timeout: Duration,
    seen: Arc<Mutex<http::Seen>>,
) -> Result<(), Failure> {
    let exchange = http::Exchange {
        request: request.clone(),
        access,
        attempt,
        handshake_timeout,
        seen,
    };
    let exchange = linger::complete(Box::pin(exchange.run()));
    let result = tokio::time::timeout(attempt.timeout, exchange).await;
    result.unwrap_or_else(|_| Err(silence(Some(request.endpoint()), attempt)))
}

/// Explains a timeout. The kernel reports a failure of ARP to a connecting process only later.
fn silence(endpoint: Option<(String, u16)>, attempt: Attempt) -> Failure {
    let address = endpoint.and_then(|(host, _)| host.parse::<Ipv4Addr>().ok());
    match address.map(proc::net::is_unresolved_neighbor) {
        Some(Ok(true)) => Failure::new(FailureKind::NoRoute, "no route to host"),
        _ => Failure::timeout(attempt.timeout),
    }
}

fn of_pid_file(error: PidFileError) -> Failure {
    let bad = |message: String| Failure::new(FailureKind::BadPidFile, message);
    match error {
        PidFileError::Missing(_) => {
            Failure::new(FailureKind::NoPidFile, "its pid file is not there")
        }
        PidFileError::Unreadable(_, e) => bad(format!("its pid file can't be read: {e}")),
        PidFileError::Malformed(_) => bad("its pid file holds no process id".into()),
        PidFileError::Foreign { .. } => bad(format!("its pid file {error}")),
    }
}

fn check_process(pid_file: &Path, unit: Option<&str>) -> Result<(), Failure> {
    use FailureKind as Kind;
    let file = PidFile::read(pid_file).map_err(of_pid_file)?;
    let belongs = file.check(file.pid(), unit);
    let process = proc::of(file.pid()).stat().optional();
    let process = process.map_err(|e| Failure::new(Kind::Other, e))?;
    let (kind, message) = match (process.map(|p| p.state), belongs) {
        (None, _) => (Kind::ProcessGone, "its process is gone"),
        (_, Err(foreign)) => return Err(of_pid_file(foreign)),
        (Some('Z' | 'X' | 'x'), _) => (Kind::ProcessZombie, "its process is a zombie"),
        (Some('T' | 't'), _) => (Kind::ProcessStopped, "its process is stopped"),
        _ => return Ok(()),
    };
    Err(Failure::new(kind, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_its_endpoint() {
        let endpoint = |url| Probe::of_url(url)?.endpoint();
        assert_eq!(endpoint("http://shop/health"), Some(("shop".into(), 80)));
        assert_eq!(endpoint("https://[::1]"), Some(("::1".into(), 443)));
        assert_eq!(endpoint("http://[::1]:81/"), Some(("::1".into(), 81)));
        assert_eq!(endpoint("http://shop/a b"), None);
        assert_eq!(endpoint("ftp://shop/"), None);
        assert_eq!(endpoint("http://shop:80x/"), None);
        let target = Probe::of_url("HTTP://shop:81?a=1#b").unwrap().target();
        assert_eq!(target, "http://shop:81/");
    }
}
