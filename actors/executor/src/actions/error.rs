//! The error of every action.

/// Why an action has no result. Its text becomes the message of the failed step.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ActionError {
    /// A value of the step, or a setting that it needs, is invalid or missing.
    #[error("{0}")]
    Invalid(String),
    /// A safety rule or a limit forbids the action.
    #[error("{0}")]
    Refused(String),
    /// An operation on the host or on a server failed.
    #[error("{0}")]
    Failed(String),
    /// A stop request ended the action.
    #[error("{0}")]
    Interrupted(String),
    #[error(transparent)]
    Expression(#[from] hale_playbooks::EvalError),
    #[error(transparent)]
    Read(#[from] hale_host::ReadError),
    #[error(transparent)]
    Command(#[from] hale_host::Error),
}

impl From<ActionError> for String {
    fn from(error: ActionError) -> Self {
        error.to_string()
    }
}
