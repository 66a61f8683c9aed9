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
    /// Whether a deployer may call it too, although that role includes no other.
    pub is_for_deployers: bool,
}

impl Permission {
    /// Returns whether a role may call the route.
    pub fn admits(self, role: Role) -> bool {
        role.includes(self.role) || self.is_for_deployers && role == Role::Deployer
    }
}

impl Route {
    /// Returns whether the route hands out a copy of the audit log, which is itself logged.
    pub(crate) fn is_export(&self) -> bool {
        matches!(self.name, "export" | "proof" | "report" | "backup")
    }
}
