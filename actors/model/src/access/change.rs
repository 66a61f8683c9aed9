//! The bodies of `user` and `access` audit log entries, apart from `schema`, `actor`, `by` and `at`.

use super::{LocalTokenScope, Policy, Role, Selector, User};
use crate::{Digest, Timestamp};
use serde::{Deserialize, Serialize};

/// The schema of an [`AccessChange`].
pub const USER_SCHEMA: &str = "hale.user.v1";
/// The schema of an [`AccessEvent`].
pub const ACCESS_SCHEMA: &str = "hale.access.v1";

/// A change of users or policies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum AccessChange {
    /// Adds a user.
    UserAdded {
        /// The user.
        user: User,
    },
    /// Replaces a user's role and scope.
    RoleChanged {
        /// The user's name.
        name: String,
        /// The new role.
        role: Role,
        /// The new scope.
        scope: Selector,
    },
    /// Replaces a user's token.
    TokenRotated {
        /// The user's name.
        name: String,
        /// The hash of the new token.
        verifier: Digest,
        /// The time when it was issued.
        issued_at: Timestamp,
        /// The time when it expires.
        expires_at: Option<Timestamp>,
    },
    /// Removes a user, or all sessions with this name.
    UserRemoved {
        /// The name.
        name: String,
    },
    /// Starts an OIDC session.
    Login {
        /// The session.
        user: User,
    },
    /// Ends the caller's OIDC session.
    Logout {
        /// The hash of the session's token.
        verifier: Digest,
    },
    /// Creates an approval policy, or replaces the one with its name.
    PolicySet {
        /// The policy.
        policy: Policy,
    },
    /// Removes an approval policy.
    PolicyRemoved {
        /// The policy's name.
        name: String,
    },
    /// Sets the reach of local tokens.
    LocalTokenScope {
        /// The new reach.
        scope: LocalTokenScope,
    },
}

/// A request that is logged although it changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum AccessEvent {
    /// A write was refused for lack of a right.
    Refused {
        /// The method and path.
        request: String,
        /// The reason.
        reason: String,
    },
    /// An export, proof, report or backup was downloaded.
    Exported {
        /// The method, path and query.
        request: String,
    },
    /// A dry run set parameters.
    DryRun {
        /// The playbook.
        playbook: crate::PlaybookName,
        /// The host.
        host: crate::HostName,
        /// The service.
        service: Option<crate::ServiceName>,
        /// The parameters that the caller gave, redacted.
        params: serde_json::Value,
    },
}

impl AccessChange {
    /// Returns the role that this change gives to a user or a session.
    pub fn granted_role(&self) -> Option<Role> {
        match self {
            Self::UserAdded { user } | Self::Login { user } => Some(user.role),
            Self::RoleChanged { role, .. } => Some(*role),
            _ => None,
        }
    }
}
