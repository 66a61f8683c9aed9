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
    /// Returns the route's permission. One that is not listed needs an admin of the whole cluster.
    pub fn permission(&self) -> Permission {
        use {Reach::*, Role::*};
        let (role, reach) = match self.name {
            "whoami" | "logout" => (Metrics, Any),
            "metrics" => (Metrics, Node),
            "status" | "hosts" | "incidents" | "incident" | "why" | "notes" | "approvals"
            | "executions" => (Viewer, Any),
            "cluster_summary" | "playbooks" | "playbook" | "lint_playbook" | "policies" => {
                (Viewer, Any)
            }
            "freeze_state"
            | "maintenance_windows"
            | "leader"
            | "voters"
            | "checkpoint"
            | "trust" => (Viewer, Any),
            "playbook_versions" => (Viewer, Any),
            "fleet" | "search_incidents" | "host_status" | "create_login_link" => (Viewer, Any),
            "publish_playbooks" | "revert_playbooks" => (Admin, Cluster),
            "telemetry" | "baselines" | "series" | "states" | "host_facts" => (Viewer, Host),
            "events" | "facts" => (Viewer, Node),
            "entries" | "entry" | "export" | "verify" | "verify_now" | "proof" | "report"
            | "stats" => (Viewer, Cluster),
            "recorded_incidents" | "recorded_incident" | "leases" | "members" | "budgets" => {
                (Viewer, Cluster)
            }
            "run_playbook" | "close_note" | "start_maintenance" | "end_maintenance" => {
                (Operator, Any)
            }
            "notifiers" | "alerts" | "silences" => (Viewer, Any),
            "acknowledge" | "add_silence" | "end_silence" => (Operator, Any),
            "test_notifiers" => (Operator, Node),
            "exclude" => (Operator, Host),
            "freeze" | "thaw" | "receive_alerts" => (Operator, Cluster),
            "approve" | "deny" => (Approver, Any),
            "remove_member" => (Admin, Any),
            "leave" => (Admin, Node),
            _ => (Admin, Cluster),
        };
        Permission { role, reach }
    }

    /// Returns whether the route hands out a copy of the audit log, which is itself logged.
    pub(crate) fn is_export(&self) -> bool {
        matches!(self.name, "export" | "proof" | "report" | "backup")
    }
}
