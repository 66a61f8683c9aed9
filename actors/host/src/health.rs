//! One attempt of a health check. The sensor and `facts.health` share it, so they always agree.

mod handshake;
mod http;
mod passive;
mod port;

pub use http::status;

use crate::belonging::{PidFile, PidFileError};
use crate::{Optional, linger, proc};
use hale_model::ConfigDuration;
use hale_model::products::Protocol;
use serde::Serialize;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::Duration;
use url::{Position, Url};

/// What a check connects to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Probe {
    /// An HTTP request.
    Http {
        /// The `host:port` to connect to.
        address: String,
        /// The `Host` header.
        host: String,
        /// The path and query.
        path: String,
    },
    /// An HTTP request over TLS, to this URL.
    Https(String),
    /// A TCP connection to `host:port`, and the handshake to perform on it.
    Tcp(String, Option<Protocol>),
    /// A local TCP server, which is observed without connecting.
    Passive(SocketAddr),
    /// A connection to a Unix socket.
    Unix(PathBuf),
    /// The process that a PID file names, and the service's unit if it has one.
    PidFile(PathBuf, Option<String>),
}

/// The ways in which a check fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are the documentation")]
pub enum FailureKind {
    Refused,
    Reset,
    Timeout,
    NoRoute,
    NoSocket,
    HttpStatus,
    NotHttp,
    CertificateExpired,
    Rejected,
    NoPidFile,
    BadPidFile,
    ProcessGone,
    ProcessZombie,
    ProcessStopped,
    Other,
}

impl FailureKind {
    /// Returns its name in events and facts.
    pub fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Reset => "reset",
            Self::Timeout => "timeout",
            Self::NoRoute => "no_route",
            Self::NoSocket => "no_socket",
            Self::HttpStatus => "http_status",
            Self::NotHttp => "not_http",
            Self::CertificateExpired => "certificate_expired",
            Self::Rejected => "rejected",
            Self::NoPidFile => "no_pid_file",
            Self::BadPidFile => "bad_pid_file",
            Self::ProcessGone => "process_gone",
            Self::ProcessZombie => "process_zombie",
            Self::ProcessStopped => "process_stopped",
            Self::Other => "other",
        }
    }
}

/// A failed attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// How it failed.
    pub kind: FailureKind,
    /// The text for events. Custom playbooks match it, so it must not change.
    pub message: String,
    /// The unexpected HTTP status.
    pub status: Option<u16>,
    /// The server's rejection, or the body of its HTTP response if that was requested.
    pub response: Option<String>,
}

impl Failure {
    fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            status: None,
            response: None,
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind as Io;
        match error.kind() {
            Io::ConnectionRefused => Self::new(FailureKind::Refused, "connection refused"),
            Io::ConnectionReset => Self::new(FailureKind::Reset, "connection reset"),
            Io::NotFound => Self::new(FailureKind::NoSocket, "there is no such socket"),
            Io::HostUnreachable | Io::NetworkUnreachable => {
                Self::new(FailureKind::NoRoute, error.to_string())
            }
            Io::TimedOut => Self::new(FailureKind::Timeout, error.to_string()),
            _ => Self::new(FailureKind::Other, error.to_string()),
        }
    }
}

/// The options of an attempt.
#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    /// The HTTP status that passes; by default, 200 to 399.
    pub expect_status: Option<u16>,
    /// The time limit.
    pub timeout: Duration,
    /// Whether to read the body of an unexpected HTTP response.
    pub reads_body: bool,
}

impl Probe {
    /// Returns the probe for an HTTP or HTTPS URL; `None` if it is neither.
    pub fn of_url(url: &str) -> Option<Self> {
        // The parser would silently drop or encode these characters.
        let has_blanks = url.bytes().any(|b| b.is_ascii_control() || b == b' ');
        let parsed = Url::parse(url)
            .ok()
            .filter(|_| !has_blanks && url.contains("://"))?;
        if !parsed.username().is_empty() || parsed.password().is_some() {
            return None;
        }
        match parsed.scheme() {
            "https" => Some(Self::Https(url.to_owned())),
            "http" => Some(Self::Http {
                address: format!("{}:{}", parsed.host_str()?, parsed.port_or_known_default()?),
                host: parsed[Position::BeforeHost..Position::AfterPort].to_owned(),
                path: parsed[Position::BeforePath..Position::AfterQuery].to_owned(),
            }),
            _ => None,
        }
    }

    /// Returns its URL, address or path. A query is left out, because it can hold a token.
    pub fn target(&self) -> String {
        let without_query = |url: &str| url.split('?').next().unwrap_or_default().to_owned();
        match self {
            Self::Http { host, path, .. } => format!("http://{host}{}", without_query(path)),
            Self::Https(url) => without_query(url),
            Self::Tcp(address, _) => address.clone(),
            Self::Passive(address) => address.to_string(),
            Self::Unix(path) | Self::PidFile(path, _) => path.display().to_string(),
        }
    }

    /// Returns its kind, with which a check's default name ends.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Http { .. } => "http",
            Self::Https(_) => "https",
            Self::Tcp(..) | Self::Passive(_) => "tcp",
            Self::Unix(_) => "unix",
            Self::PidFile(..) => "pid",
        }
    }

    /// Returns the host and the TCP port that it connects to.
    pub fn endpoint(&self) -> Option<(String, u16)> {
        let (host, port) = match self {
            Self::Http { address, .. } | Self::Tcp(address, _) => {
                crate::address::split(address).map(|(host, port)| (host.to_owned(), port))?
            }
            Self::Https(url) => {
                let url = Url::parse(url).ok()?;
                (url.host_str()?.to_owned(), url.port_or_known_default()?)
            }
            Self::Passive(address) => (address.ip().to_string(), address.port()),
            Self::Unix(_) | Self::PidFile(..) => return None,
        };
        Some((host.trim_matches(['[', ']']).to_owned(), port))
    }

    /// Checks the service once.
    ///
    /// # Errors
    /// If the check fails.
    pub async fn run(&self, attempt: Attempt) -> Result<(), Failure> {
        match tokio::time::timeout(attempt.timeout, self.check(attempt)).await {
            Ok(result) => result,
            Err(_) if self.has_no_neighbor() => {
                Err(Failure::new(FailureKind::NoRoute, "no route to host"))
            }
            Err(_) => {
                let message = format!("no answer within {}", ConfigDuration(attempt.timeout));
                Err(Failure::new(FailureKind::Timeout, message))
            }
        }
    }

    async fn check(&self, attempt: Attempt) -> Result<(), Failure> {
        match self {
            Self::Http {
                address,
                host,
                path,
            } => {
                let request = http::request(host, path);
                linger::complete(Box::pin(http::plain(address.clone(), request, attempt))).await
            }
            Self::Https(url) => {
                linger::complete(Box::pin(http::secure(url.clone(), attempt))).await
            }
            Self::Tcp(address, None) => port::check(address).await,
            Self::Tcp(address, Some(protocol)) => handshake::check(address, *protocol).await,
            Self::Passive(address) => passive::check(*address).await,
            Self::Unix(path) => Ok(crate::path::connect(path).await.map(drop)?),
            Self::PidFile(path, unit) => {
                let (path, unit) = (path.clone(), unit.clone());
                let result =
                    tokio::task::spawn_blocking(move || check_process(&path, unit.as_deref()))
                        .await;
                result.map_err(|e| Failure::new(FailureKind::Other, e.to_string()))?
            }
        }
    }

    /// Returns whether ARP has failed for the address. The kernel reports that to a connecting
    /// process only after a check's usual timeout.
    fn has_no_neighbor(&self) -> bool {
        let (Self::Http { address, .. } | Self::Tcp(address, _)) = self else {
            return false;
        };
        let Ok(address) = address.parse::<SocketAddrV4>() else {
            return false;
        };
        proc::net::is_unresolved_neighbor(*address.ip()) == Ok(true)
    }
}

impl From<PidFileError> for Failure {
    fn from(error: PidFileError) -> Self {
        let bad = |message: String| Self::new(FailureKind::BadPidFile, message);
        match error {
            PidFileError::Missing(_) => {
                Self::new(FailureKind::NoPidFile, "its pid file is not there")
            }
            PidFileError::Unreadable(_, e) => bad(format!("its pid file can't be read: {e}")),
            PidFileError::Malformed(_) => bad("its pid file holds no process id".into()),
            PidFileError::Foreign { .. } => bad(format!("its pid file {error}")),
        }
    }
}

fn check_process(pid_file: &Path, unit: Option<&str>) -> Result<(), Failure> {
    use FailureKind as Kind;
    let file = PidFile::read(pid_file)?;
    let belongs = file.check(file.pid(), unit);
    let process = proc::of(file.pid()).stat().optional();
    let process = process.map_err(|e| Failure::new(Kind::Other, e))?;
    let (kind, message) = match (process.map(|p| p.state), belongs) {
        (None, _) => (Kind::ProcessGone, "its process is gone"),
        (_, Err(foreign)) => return Err(foreign.into()),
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
        let Some(Probe::Http { host, path, .. }) = Probe::of_url("HTTP://shop:81?a=1#b") else {
            panic!("not an HTTP probe");
        };
        assert_eq!((&*host, &*path), ("shop:81", "/?a=1"));
    }
}
