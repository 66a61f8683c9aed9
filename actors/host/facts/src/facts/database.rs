//! What the facts about PostgreSQL, MySQL and Redis have in common.

use hale_host::clients::{Error, Refusal};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;

/// How long a server may take to accept a connection.
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the queries that follow may take together.
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// What a new client experiences.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The server accepts it.
    Ready,
    /// The server is starting, recovering, loading its data or shutting down.
    Starting,
    /// The server is occupied by one client's script.
    Busy,
    /// The server has no free connection.
    Full,
    /// The server responds, but Hale has no valid login.
    Denied,
    /// Nothing accepts the connection.
    Refused,
    /// The server does not respond in time.
    Timeout,
    /// Hale could not determine it.
    Unknown,
}

/// Whether a server can be reached.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reachability {
    /// Whether the target is this server. Otherwise, it is the only such server that the node knows.
    pub is_target: bool,
    /// What a new client experiences. `starting` includes recovery, loading and shutdown.
    pub state: State,
    /// Whether the server responds at all, even with an error.
    pub responds: bool,
    /// Why it is not ready, or why the remaining fields could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl Reachability {
    pub(super) fn new(is_target: bool, error: Option<&Error>) -> Self {
        let state = match error {
            None | Some(Error::Failed(_)) => State::Ready,
            Some(Error::Connect(Refusal::Starting, _)) => State::Starting,
            Some(Error::Connect(Refusal::Busy, _)) => State::Busy,
            Some(Error::Connect(Refusal::Full, _)) => State::Full,
            Some(Error::Connect(Refusal::Denied, _)) => State::Denied,
            Some(Error::Connect(Refusal::Down, _)) => State::Refused,
            Some(Error::Connect(Refusal::Timeout, _)) => State::Timeout,
            Some(Error::Connect(Refusal::Unknown, _) | Error::Interrupted) => State::Unknown,
        };
        Self {
            is_target,
            state,
            responds: !matches!(state, State::Refused | State::Timeout | State::Unknown),
            error: error.map(Error::to_string),
        }
    }

    /// Returns the result of further queries, or records their error.
    pub(super) fn keep<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        result.map_err(|e| self.error = Some(e.to_string())).ok()
    }
}

/// A limit on connections, and the sessions that count against it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Pool {
    /// The user whose own limit this is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The database whose own limit this is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The connections that ordinary clients may have.
    pub limit: i64,
    /// The connections in use.
    pub total: i64,
    /// Those that are idle. On PostgreSQL, these are outside a transaction and do not `LISTEN`.
    pub idle: i64,
    /// `total` divided by `limit`.
    #[serde(skip_deserializing)]
    pub utilization: f64,
    /// Whether at most 2 connections and a tenth of the limit are left.
    #[serde(skip_deserializing)]
    pub is_full: bool,
}

impl Pool {
    /// Returns the fullest of the server's own pool and those that `is_named` accepts. The others
    /// do not count, because a client may be sized to use all of its limit.
    pub(super) fn fullest(pools: Vec<Self>, is_named: impl Fn(&Self) -> bool) -> Option<Self> {
        let is_server = |pool: &Self| pool.user.is_none() && pool.database.is_none();
        let pools = pools.into_iter().filter(|p| is_server(p) || is_named(p));
        let measured = pools.filter(|pool| pool.limit > 0).map(|pool| Self {
            utilization: (1000.0 * pool.total as f64 / pool.limit as f64).round() / 1000.0,
            is_full: pool.total >= pool.limit - (pool.limit / 10).min(2),
            ..pool
        });
        measured.max_by(|a, b| a.utilization.total_cmp(&b.utilization))
    }
}

/// Returns whether one of the incident's events contains all of the phrases.
pub(super) fn is_reported(incident: &Value, phrases: &[&str]) -> bool {
    let events = incident["events"].as_array().into_iter().flatten();
    let mut messages = events.filter_map(|event| event["message"].as_str());
    messages.any(|message| phrases.iter().all(|phrase| message.contains(phrase)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::clients::typed;
    use serde_json::json;

    #[test]
    fn a_user_s_limit_counts_only_if_it_is_named_and_fuller_than_the_server() {
        let fullest = |server: i64, named: &str| {
            let rows = vec![
                json!({ "limit": 100, "total": server, "idle": 0 }),
                json!({ "user": "shop", "limit": 10, "total": 9, "idle": 9 }),
            ];
            let is_named = |pool: &Pool| pool.user.as_deref() == Some(named);
            let pool = Pool::fullest(typed(rows).unwrap(), is_named).unwrap();
            (pool.limit, pool.utilization, pool.is_full)
        };
        assert_eq!(fullest(20, "other"), (100, 0.2, false));
        assert_eq!(fullest(20, "shop"), (10, 0.9, true));
        assert_eq!(fullest(97, "shop"), (100, 0.97, false));
        assert_eq!(fullest(98, "shop"), (100, 0.98, true));
    }
}
