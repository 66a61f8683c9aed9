//! The ledger's join tokens, budgets and lease queue.

use super::Scope;
use crate::crypto::{Digest, NodeId};
use crate::id::{ExecutionId, ServiceName, TokenId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A join token in the ledger. Only its creator has the secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// Its id.
    pub id: TokenId,
    /// The hash of its secret.
    pub verifier: Digest,
    /// The number of remaining uses.
    pub uses_left: u32,
    /// The total number of uses.
    pub uses: u32,
    /// The lifetime in milliseconds, by the leader's clock.
    pub ttl_ms: u64,
    /// The creator.
    pub by: String,
    /// The expiry time by the creator's wall clock, in Unix milliseconds. It is displayed, and
    /// checked outside the ledger.
    pub expires_at_ms: i64,
    /// False once the token has expired or was revoked. An exhausted token stays live, so that a
    /// replay can be recognized.
    pub live: bool,
}

/// The budget named by a refusal when too many of a service's hosts are being changed at once.
pub const HOST_SHARE_BREAKER: &str = "breakers.hosts_percent";

/// A cluster-wide limit on concurrent or hourly executions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Budget {
    /// The budget's name.
    pub name: String,
    /// The service whose executions count, or none for all executions.
    pub service: Option<ServiceName>,
    /// The limit.
    pub limit: BudgetLimit,
}

impl Budget {
    /// Returns whether an execution for this service counts against the budget.
    pub fn covers(&self, service: Option<&ServiceName>) -> bool {
        self.service.is_none() || self.service.as_ref() == service
    }
}

impl fmt::Display for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.limit {
            BudgetLimit::AtMost(n) => write!(f, "at most {n} at once")?,
            BudgetLimit::Percent(p) => write!(f, "at most {p} % of the hosts at once")?,
            BudgetLimit::PerHour(n) => write!(f, "at most {n} an hour")?,
        }
        match &self.service {
            Some(service) => write!(f, " of {service}"),
            None => Ok(()),
        }
    }
}

/// The limit of a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BudgetLimit {
    /// The maximum number of concurrent executions.
    AtMost(u32),
    /// The maximum percentage of the service's hosts that may execute at once. At least 1 host may.
    Percent(u8),
    /// The maximum number of executions per hour.
    PerHour(u32),
}

/// An execution that is queued for a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    /// The position in the queue. Earlier requests have smaller numbers.
    pub place: u64,
    /// The execution.
    pub execution: ExecutionId,
    /// The requesting node.
    pub holder: NodeId,
    /// The requested scope.
    pub scope: Scope,
    /// The service.
    pub service: Option<ServiceName>,
    /// The log index of its latest request.
    pub generation: u64,
    /// The resource that blocks it.
    pub waits_for: WaitsFor,
}

/// The resource that an execution waits for, and on which it has priority over later requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitsFor {
    /// Its scope.
    Scope,
    /// These budgets, by name.
    Budgets(Vec<String>),
}
