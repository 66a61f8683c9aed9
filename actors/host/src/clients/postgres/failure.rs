//! Classifies the failures of connections to PostgreSQL.

use crate::clients::{Error, Refusal, shortened};
use hale_model::error::with_causes;
use std::time::Duration;

/// Why a login or a statement failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The settings are invalid or do not fit the server, whose health is therefore unknown.
    #[error("{0}")]
    Settings(String),
    /// This process may not act as the account that owns the socket.
    #[error("cannot connect as the socket's owner: {0}")]
    Account(String),
    /// No connection could be made, or it was closed.
    #[error("{0}")]
    Transport(String),
    /// The server did not respond within this time.
    #[error("timed out after {} s", .0.as_secs())]
    Timeout(Duration),
    /// The server responded with an error.
    #[error("{message} ({code})")]
    Server {
        /// The SQLSTATE.
        code: String,
        /// The server's text.
        message: String,
    },
}

impl Failure {
    /// Returns what the failure shows of the server's state.
    pub fn refusal(&self) -> Refusal {
        match self {
            Self::Settings(_) | Self::Account(_) => Refusal::Unknown,
            Self::Timeout(_) => Refusal::Timeout,
            Self::Server { code, .. } => match code.as_str() {
                "53300" => Refusal::Full,
                "57P01" | "57P02" | "57P03" => Refusal::Starting,
                "28000" | "28P01" | "3D000" | "42501" => Refusal::Denied,
                _ => Refusal::Unknown,
            },
            // tokio-postgres keeps the kinds of its errors private.
            Self::Transport(text) => match text {
                _ if has_any(text, &["password missing", "authentication"]) => Refusal::Denied,
                _ if has_any(text, &["Permission denied", "TLS", "lookup"]) => Refusal::Unknown,
                _ if text.contains("timed out") => Refusal::Timeout,
                _ => Refusal::Down,
            },
        }
    }

    /// Returns whether Hale lacks access, to the server or to its socket.
    pub fn is_denied(&self) -> bool {
        match self {
            Self::Account(_) => true,
            Self::Transport(text) if text.contains("Permission denied") => true,
            _ => self.refusal() == Refusal::Denied,
        }
    }

    /// Classifies an error of a login, which the settings can have caused.
    pub(super) fn of_login(error: tokio_postgres::Error) -> Self {
        let is_cut_off = |text: &str| has_any(text, &["reset", "eof", "Broken pipe", "timed out"]);
        match error.into() {
            Self::Transport(text) if text.contains("TLS") && !is_cut_off(&text) => {
                Self::Settings(text + "; check sslmode, sslrootcert and the host name")
            }
            Self::Transport(text) if has_any(&text, &["allow writes", "not read only"]) => {
                Self::Settings(text + "; check target_session_attrs")
            }
            other => other,
        }
    }
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        match error.as_db_error() {
            Some(response) => Self::Server {
                code: response.code().code().to_owned(),
                message: response.message().to_owned(),
            },
            None => Self::Transport(with_causes(&error)),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Connect(failure.refusal(), shortened(&failure.to_string()))
    }
}

pub(super) fn has_any(text: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| text.contains(phrase))
}
