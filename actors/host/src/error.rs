//! The error of every read of the host.

use procfs::ProcError;
use rustix::io::Errno;
use std::fmt::Display;
use std::io::{self, ErrorKind};

/// Why a read of the host has no result. Each variant holds the whole message.
///
/// Only [`Absent`](Self::Absent) is knowledge about the host. After any other error the state is
/// unknown, and a fact or guard must not treat it as empty. See [`Optional`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The object does not exist, or the process has exited.
    #[error("{0}")]
    Absent(String),
    /// This process lacks the privilege.
    #[error("{0}")]
    Denied(String),
    /// The read failed for another reason, such as an I/O error or a missing tool.
    #[error("{0}")]
    Unreadable(String),
    /// The content, or the setting that names the object, is invalid.
    #[error("{0}")]
    Malformed(String),
    /// The read exceeded its time limit.
    #[error("{0}")]
    TimedOut(String),
}

impl ReadError {
    /// Classifies a failure to read `object`.
    pub fn io(object: impl Display, error: &io::Error) -> Self {
        Self::classify(error, format!("failed to read {object}: {error}"))
    }

    pub(crate) fn classify(error: &io::Error, message: String) -> Self {
        match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory => Self::Absent(message),
            // The process exited after its file in `/proc` was opened.
            _ if Errno::from_io_error(error) == Some(Errno::SRCH) => Self::Absent(message),
            ErrorKind::PermissionDenied => Self::Denied(message),
            ErrorKind::InvalidData => Self::Malformed(message),
            ErrorKind::TimedOut => Self::TimedOut(message),
            _ => Self::Unreadable(message),
        }
    }

    /// Reports that `object` could not be parsed.
    pub fn malformed(object: impl Display, cause: impl Display) -> Self {
        Self::Malformed(format!("failed to parse {object}: {cause}"))
    }

    /// Classifies a failure of the `procfs` crate.
    pub(crate) fn procfs(object: impl Display, error: ProcError) -> Self {
        match error {
            ProcError::NotFound(_) => Self::io(object, &Errno::NOENT.into()),
            ProcError::PermissionDenied(_) => Self::io(object, &Errno::ACCESS.into()),
            ProcError::Io(error, _) => Self::io(object, &error),
            other => Self::malformed(object, other),
        }
    }

    /// Returns whether the object is known not to exist.
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::Absent(_))
    }
}

impl From<tokio::task::JoinError> for ReadError {
    fn from(error: tokio::task::JoinError) -> Self {
        Self::Unreadable(format!("internal error: {error}"))
    }
}

/// For callers that only report the failure, such as a playbook step.
impl From<ReadError> for String {
    fn from(error: ReadError) -> Self {
        error.to_string()
    }
}

/// Turns the errors that a caller expects into `None`, and keeps the others.
pub trait Optional<T> {
    /// Returns `None` if the object is absent.
    fn optional(self) -> Result<Option<T>, ReadError>;

    /// Returns `None` if the object is absent or access is denied. This is for scans of all
    /// processes, some of which even root may not inspect.
    fn if_visible(self) -> Result<Option<T>, ReadError>;
}

impl<T> Optional<T> for Result<T, ReadError> {
    fn optional(self) -> Result<Option<T>, ReadError> {
        match self {
            Err(ReadError::Absent(_)) => Ok(None),
            other => other.map(Some),
        }
    }

    fn if_visible(self) -> Result<Option<T>, ReadError> {
        match self {
            Err(ReadError::Denied(_)) => Ok(None),
            other => other.optional(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_object_is_absent() {
        let read = |errno: Errno| Err::<(), _>(ReadError::io("it", &errno.into()));
        for (errno, is_absent, is_invisible) in [
            (Errno::NOENT, true, true),
            (Errno::SRCH, true, true),
            (Errno::ACCESS, false, true),
            (Errno::MFILE, false, false),
            (Errno::IO, false, false),
        ] {
            assert_eq!(read(errno).optional().is_ok(), is_absent, "{errno}");
            assert_eq!(read(errno).if_visible().is_ok(), is_invisible, "{errno}");
        }
    }

    #[tokio::test]
    async fn a_missing_tool_leaves_the_result_unknown() {
        let result = crate::Runner::isolated().run(&["no-such-tool"]).await;
        assert!(!ReadError::from(result.unwrap_err()).is_absent());
    }
}
