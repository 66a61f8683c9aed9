//! The role and scope that each route requires.

use super::Route;
use hale_model::access::Role;

/// The part of the fleet that a caller's scope must include.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The whole cluster.
    Cluster,
    /// The host in the path.
    Host,
    /// The host of the node that is asked.
    Node,
    /// None in advance. The response is the same for everyone or is filtered, or the target is
    /// checked where it is known.
    Any,
}

/// What a route demands of its caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Permission {
    /// The lowest role.
    pub role: Role,
    /// The scope.
    pub reach: Reach,
}

impl Route {
    /// Returns whether the route hands out a copy of the audit log, which is itself logged.
    pub(crate) fn is_export(&self) -> bool {
        matches!(self.name, "export" | "proof" | "report" | "backup")
    }
}
