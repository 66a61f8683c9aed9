//! The ways in which a service fails a check, a probe or its clients.

use hale_model::ConfigDuration;
use serde::{Deserialize, Serialize};
use std::io;
use std::time::Duration;

/// The ways in which a check fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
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
    WrongBody,
    CertificateExpired,
    Rejected,
    NoPidFile,
    BadPidFile,
    ProcessGone,
    ProcessZombie,
    ProcessStopped,
    PortTaken,
    Moved,
    RequestsFail,
    SomeRequestsFail,
    RequestsSlow,
    Deadlock,
    NewErrors,
    Stalled,
    Handshake,
    WrongAnswer,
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
            Self::WrongBody => "wrong_body",
            Self::CertificateExpired => "certificate_expired",
            Self::Rejected => "rejected",
            Self::NoPidFile => "no_pid_file",
            Self::BadPidFile => "bad_pid_file",
            Self::ProcessGone => "process_gone",
            Self::ProcessZombie => "process_zombie",
            Self::ProcessStopped => "process_stopped",
            Self::Moved => "moved",
            Self::PortTaken => "port_taken",
            Self::RequestsFail => "requests_fail",
            Self::SomeRequestsFail => "some_requests_fail",
            Self::RequestsSlow => "requests_slow",
            Self::Deadlock => "deadlock",
            Self::NewErrors => "new_errors",
            Self::Stalled => "stalled",
            Self::Handshake => "handshake",
            Self::WrongAnswer => "wrong_answer",
            Self::Other => "other",
        }
    }
}

/// A failed attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// How it failed.
    pub kind: FailureKind,
    /// The text for events. Custom playbooks match it, so it must not change.
    pub message: String,
    /// The unexpected HTTP status.
    pub status: Option<u16>,
    /// The server's rejection, or the body of its HTTP response if that was requested.
    #[serde(skip)]
    pub response: Option<String>,
}

impl Failure {
    /// Creates a failure without a status.
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            status: None,
            response: None,
        }
    }

    /// Creates the failure of an attempt that has reached its time limit.
    pub fn timeout(limit: Duration) -> Self {
        let message = format!("no answer within {}", ConfigDuration(limit));
        Self::new(FailureKind::Timeout, message)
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
