//! Errors of the client commands, with their exit codes and suggested next steps.

use super::packaged;
use std::error::Error;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

/// The failure of a client command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The data directory does not name a node.
    #[error("cannot find a node: none has run in {0}")]
    NoNode(PathBuf),
    /// The connection failed.
    #[error("cannot reach a node at {addr}")]
    Unreachable {
        /// The address.
        addr: String,
        /// The host of the proxy that the request went through.
        proxy: Option<String>,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The response was incomplete or malformed.
    #[error("cannot read the node's response to {path}")]
    BadResponse {
        /// The request path.
        path: String,
        /// The cause.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// The node returned an error.
    #[error("{}", .error.message)]
    Api {
        /// The HTTP status.
        status: u16,
        /// The response body.
        error: hale_api::ErrorView,
    },
    /// The arguments are invalid.
    #[error("{what}")]
    Usage {
        /// The problem.
        what: String,
        /// The suggested next step.
        next: String,
    },
    /// A file operation failed.
    #[error("cannot {action} {path}")]
    File {
        /// `read` or `write`.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A command that works without a node failed.
    #[error(transparent)]
    Offline(Offline),
    /// The reader of standard output closed the pipe.
    #[error("the output was closed")]
    Closed,
}

/// The error of an offline command, with a suggested next step.
#[derive(Debug)]
pub(crate) struct Offline {
    error: Box<dyn Error + Send + Sync>,
    next: String,
}

impl fmt::Display for Offline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl Error for Offline {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.error.source()
    }
}

impl CliError {
    pub(super) fn offline(error: impl Error + Send + Sync + 'static, next: &str) -> Self {
        Self::Offline(Offline {
            error: Box::new(error),
            next: next.to_owned(),
        })
    }

    /// Reports a failure that has no underlying error.
    pub(super) fn failure(what: impl Into<String>, next: &str) -> Self {
        Self::offline(io::Error::other(what.into()), next)
    }

    pub(super) fn usage(what: impl Into<String>, next: impl Into<String>) -> Self {
        let (what, next) = (what.into(), next.into());
        Self::Usage { what, next }
    }

    pub(super) fn file(action: &'static str, path: impl Into<PathBuf>, source: io::Error) -> Self {
        Self::File {
            action,
            path: path.into(),
            source,
        }
    }

    pub(super) fn code(&self) -> u8 {
        match self {
            Self::Closed => 0,
            Self::File { .. } | Self::Offline(_) => 1,
            Self::Usage { .. } => 2,
            Self::NoNode(_) | Self::Unreachable { .. } | Self::BadResponse { .. } => 3,
            // A missing object or a server error is a failure. Any other status is a refusal.
            Self::Api {
                status: 404 | 500..,
                ..
            } => 1,
            Self::Api { .. } => 4,
        }
    }

    /// Returns the suggested next step.
    pub(super) fn next(&self) -> String {
        match self {
            Self::NoNode(dir) => packaged::next_without_node(dir),
            Self::Unreachable { source, .. } if source.to_string().contains("certificate") => "use a name that the node's certificate has, and pass its authority's certificate with --ca-file".into(),
            Self::Unreachable { proxy: Some(proxy), .. } => format!("the request went through the proxy {proxy}; check it, or add the node to NO_PROXY"),
            Self::Unreachable { .. } => format!("start one with `{}`, or select another with --addr", packaged::restart_command()),
            Self::BadResponse { .. } => "retry, or check the node with `hale status`".into(),
            Self::Api { error, .. } => error.next.clone(),
            Self::Usage { next, .. } | Self::Offline(Offline { next, .. }) => next.clone(),
            Self::File { .. } => "check the path, its permissions and the free disk space".into(),
            Self::Closed => String::new(),
        }
    }
}

pub(super) fn cannot_read(path: &Path) -> impl Fn(io::Error) -> CliError {
    move |source| CliError::file("read", path, source)
}

pub(super) fn cannot_write(path: &Path) -> impl Fn(io::Error) -> CliError {
    move |source| CliError::file("write", path, source)
}
