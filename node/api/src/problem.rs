//! API errors. Each has a code, a message and a suggested next action.

use crate::response::ErrorView;
use axum::http::StatusCode;
use hale_model::ledger::{LedgerError, Refusal};

const FORBIDDEN_NEXT: &str = "`hale whoami` shows your role and scope; set HALE_TOKEN to a token that has the right, or ask an admin";

/// An error code. Each maps to one HTTP status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Code {
    /// The request is malformed, such as invalid JSON or an unknown query parameter.
    BadRequest,
    /// The bearer token is missing or invalid.
    Unauthorized,
    /// The caller lacks the role or scope.
    Forbidden,
    /// Too many logins from the client's address have failed.
    TooManyAttempts,
    /// The resource does not exist.
    NotFound,
    /// The path does not support the method.
    MethodNotAllowed,
    /// The request conflicts with the cluster's state, such as a freeze or a changed plan.
    Refused,
    /// The body exceeds the size limit.
    TooLarge,
    /// The body's media type is not supported.
    UnsupportedMediaType,
    /// The request names a host that this listener does not serve.
    Misdirected,
    /// The request is well-formed, but a field is unknown, missing or out of range.
    Invalid,
    /// An internal error occurred.
    Internal,
    /// The node is overloaded or not ready; a retry may succeed.
    Unavailable,
    /// The request timed out.
    TimedOut,
}

impl Code {
    /// All codes.
    pub const ALL: [Self; 14] = [
        Self::BadRequest,
        Self::Unauthorized,
        Self::Forbidden,
        Self::TooManyAttempts,
        Self::NotFound,
        Self::MethodNotAllowed,
        Self::Refused,
        Self::TooLarge,
        Self::UnsupportedMediaType,
        Self::Misdirected,
        Self::Invalid,
        Self::Internal,
        Self::Unavailable,
        Self::TimedOut,
    ];

    /// Returns the value of `error.code`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::BadRequest => "bad_request",
            Self::Unauthorized => "unauthorized",
            Self::Forbidden => "forbidden",
            Self::TooManyAttempts => "too_many_attempts",
            Self::NotFound => "not_found",
            Self::MethodNotAllowed => "method_not_allowed",
            Self::Refused => "refused",
            Self::TooLarge => "too_large",
            Self::UnsupportedMediaType => "unsupported_media_type",
            Self::Misdirected => "misdirected",
            Self::Invalid => "invalid",
            Self::Internal => "internal",
            Self::Unavailable => "unavailable",
            Self::TimedOut => "timed_out",
        }
    }

    /// The HTTP status.
    pub const fn status(self) -> StatusCode {
        match self {
            Self::BadRequest => StatusCode::BAD_REQUEST,
            Self::Unauthorized => StatusCode::UNAUTHORIZED,
            Self::Forbidden => StatusCode::FORBIDDEN,
            Self::TooManyAttempts => StatusCode::TOO_MANY_REQUESTS,
            Self::NotFound => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::Refused => StatusCode::CONFLICT,
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::UnsupportedMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::Misdirected => StatusCode::MISDIRECTED_REQUEST,
            Self::Invalid => StatusCode::UNPROCESSABLE_ENTITY,
            Self::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::TimedOut => StatusCode::GATEWAY_TIMEOUT,
        }
    }
}

/// The reason why a request failed, with a suggested next action.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    /// The error code.
    pub code: Code,
    /// A human-readable description.
    pub message: String,
    /// The next command to run, or the change to make.
    pub next: String,
}

impl Problem {
    /// Creates a problem.
    pub fn new(code: Code, message: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            next: next.into(),
        }
    }

    /// Reports that the `what` named `name` does not exist. `next` should list those that do.
    pub fn not_found(what: &str, name: impl std::fmt::Display, next: impl Into<String>) -> Self {
        Self::new(Code::NotFound, format!("{what} {name} not found"), next)
    }

    /// Reports a malformed request.
    pub fn bad_request(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Code::BadRequest, message, next)
    }

    /// Reports that the caller is not authenticated.
    pub fn unauthorized(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Code::Unauthorized, message, next)
    }

    /// Reports that the caller lacks a right.
    pub fn forbidden(message: impl Into<String>) -> Self {
        Self::new(Code::Forbidden, message, FORBIDDEN_NEXT)
    }

    /// Reports a conflict with the cluster's state.
    pub fn refused(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Code::Refused, message, next)
    }

    /// Reports a field that is unknown, missing or out of range.
    pub fn invalid(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Code::Invalid, message, next)
    }

    /// Reports a temporary failure.
    pub fn unavailable(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Code::Unavailable, message, next)
    }

    /// Reports an internal error. The client sees the message, so it must not contain secrets.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(Code::Internal, message, "check the node's log, then retry")
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let message = refusal.to_string();
        let (code, next) = match &refusal {
            Refusal::Forbidden(_) => (Code::Forbidden, FORBIDDEN_NEXT),
            Refusal::Conflict(_) => (Code::Refused, "see `hale user ls` and `hale policy ls`"),
            Refusal::Held { .. } | Refusal::AwaitsTurn | Refusal::RolloutStopped { .. } => {
                (Code::Refused, "hale leases")
            }
            Refusal::Frozen { .. } => (Code::Refused, "hale thaw"),
            Refusal::UnknownApproval(_) => (Code::NotFound, "hale approve"),
            Refusal::NotWaiting { .. } | Refusal::PlanChanged { .. } => {
                (Code::Refused, "hale approve")
            }
            Refusal::StaleFence(_) | Refusal::AlreadyClosed(_) => (Code::Refused, "hale leases"),
            Refusal::BadSignature | Refusal::BadEntry(_) => (Code::Internal, "hale audit verify"),
            Refusal::Full { .. } => (Code::Unavailable, "retry in 1 minute; see `hale status`"),
            Refusal::Queued { .. } | Refusal::LookedAt { .. } => (Code::Refused, "hale leases"),
            Refusal::BudgetSpent { .. } => (Code::Refused, "hale budget ls"),
            Refusal::UnknownBudget(_) => (Code::NotFound, "hale budget ls"),
            Refusal::UnknownToken(_) => (Code::NotFound, "hale token create"),
            Refusal::TokenUsedUp(_) | Refusal::TokenExpired(_) => {
                (Code::Refused, "hale token create")
            }
            Refusal::HostTaken { .. } | Refusal::LastNode | Refusal::UnknownNode(_) => {
                (Code::Refused, "hale members")
            }
            Refusal::NoMajority { .. } => (
                Code::Refused,
                "retry in a few seconds, after another host has become a voter; `hale leave` on the \
                 host itself waits for this. If voters are permanently lost, run `hale recover` on \
                 a remaining one",
            ),
            Refusal::WasRemoved(_) => (
                Code::Refused,
                "wipe the data directory and join as a new node with `hale join`",
            ),
        };
        Self::new(code, message, next)
    }
}

impl From<LedgerError> for Problem {
    fn from(error: LedgerError) -> Self {
        let next = match &error {
            LedgerError::NoLeader(_) => "run `hale voters` to see which voters are unreachable",
            LedgerError::Interrupted => {
                "once `hale voters` shows a quorum, repeat the change unless it was applied"
            }
            LedgerError::Storage(_) => {
                "free space on the data directory's disk, then run `hale status`"
            }
            LedgerError::Stopping => "restart the node with `hale node`",
            LedgerError::Busy => "retry in 1 second",
        };
        Self::unavailable(error.to_string(), next)
    }
}

impl From<Problem> for ErrorView {
    fn from(problem: Problem) -> Self {
        Self {
            code: problem.code.as_str().into(),
            message: problem.message,
            next: problem.next,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Fence;

    #[test]
    fn a_missing_leader_is_temporary_and_suggests_hale_voters() {
        for error in [LedgerError::NoLeader(5000), LedgerError::Interrupted] {
            let problem = Problem::from(error);
            assert_eq!(problem.code, Code::Unavailable);
            assert_eq!(problem.code.status(), StatusCode::SERVICE_UNAVAILABLE);
            assert!(problem.next.contains("hale voters"), "{}", problem.next);
        }
    }

    #[test]
    fn a_refusal_keeps_its_message() {
        let node = hale_model::Keypair::from_seed(&[1; 32]).node_id();
        for refusal in [Refusal::UnknownNode(node), Refusal::StaleFence(Fence(3))] {
            let problem = Problem::from(refusal.clone());
            assert_eq!(problem.code, Code::Refused);
            assert_eq!(problem.message, refusal.to_string());
            assert!(!problem.next.is_empty());
        }
    }
}
