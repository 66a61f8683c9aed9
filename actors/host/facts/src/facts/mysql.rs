//! `facts.mysql`: the MySQL or MariaDB server that the target is or uses.

use super::database::{self, PING_TIMEOUT, Pool, QUERY_TIMEOUT, Reachability, State};
use super::{Facts, Read};
use hale_host::clients::mysql::Batch;
use hale_host::clients::{self, Error, MAX_ROWS};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

/// The first 4 statements must succeed. The results of the others are recognized by their columns.
const SESSIONS: &str = include_str!("mysql/sessions.sql");
/// The errors for a statement, table or column that the server lacks or the account may not read.
const UNAVAILABLE: [u32; 9] = [1044, 1049, 1054, 1064, 1109, 1142, 1143, 1146, 1227];

/// The MySQL or MariaDB server that the target is, or else the only one on the host.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Mysql {
    /// Whether it can be reached.
    #[serde(flatten)]
    pub server: Reachability,
    /// What its queries show.
    #[serde(flatten)]
    pub sessions: Sessions,
}

/// What the server's queries show.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Sessions {
    /// Whether it is configured to replicate from another server.
    pub is_replica: bool,
    /// Whether `read_only` is set.
    pub is_read_only: bool,
    /// The server's connection limit, or that of a user whom the incident's errors name, if it is
    /// fuller. Absent if the server cannot be queried, or without the `PROCESS` privilege.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<Pool>,
    /// The server's time before the sessions were read, in seconds since 1970. A session that has
    /// been used since then may have acquired state.
    pub read_at: i64,
    /// The sessions that have waited for a table or row lock for over 1 s.
    pub blocked_sessions: i64,
    /// The sleeping sessions of the pool that [show no state](safety.md#database-sessions), longest
    /// idle first, at most 1,000.
    pub idle_sessions: Vec<IdleSession>,
}

/// A sleeping session.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct IdleSession {
    /// Its ID in the process list.
    pub id: i64,
    /// Its user.
    pub user: String,
    /// The time since its last statement.
    pub idle_seconds: i64,
}

pub(super) async fn read(facts: &Facts) -> Read<Mysql> {
    let Some(found) = facts.resources.clients.mysql(facts.target()) else {
        return Ok(None);
    };
    // A slow query must not look like a server that does not respond.
    let ping = Box::pin(found.server.read("", PING_TIMEOUT)).await;
    let mut server = Reachability::new(found.is_target, ping.err().as_ref());
    let mut sessions = None;
    if server.state == State::Ready {
        let batch = Box::pin(found.server.read(SESSIONS, QUERY_TIMEOUT)).await;
        sessions = server.keep(batch.and_then(|batch| parse(batch, &facts.target().incident)));
    }
    let sessions = sessions.unwrap_or_default();
    Ok(Some(Mysql { server, sessions }))
}

fn parse(batch: Batch, incident: &Value) -> Result<Sessions, Error> {
    let rows = || batch.results.iter().flatten();
    let having = |column: &'static str| rows().filter(move |row| row.get(column).is_some());
    let mut errors = batch.errors.iter();
    let unexpected = errors.find(|(number, _)| !UNAVAILABLE.contains(number));
    // The status reads `innodb_trx` too, so it is missing if transactions are not visible.
    let Some(status) = having("read_at").next().filter(|_| unexpected.is_none()) else {
        let why = unexpected
            .or(batch.errors.first())
            .map(|(_, why)| why.clone());
        return Err(Error::Failed(why.unwrap_or_else(|| "no result".into())));
    };
    let pools = clients::typed(having("limit").map(without_prefix).collect())?;
    let pool = Pool::fullest(pools, |pool| {
        let user = format!(" {} ", pool.user.as_deref().unwrap_or_default());
        let forms = [user.clone(), format!("'{}'", user.trim())];
        let is_reported = |user| database::is_reported(incident, &["max_user_connections", user]);
        forms.iter().any(|user| is_reported(user))
    });
    let with_state: BTreeSet<i64> = rows().filter_map(|r| r["with_state"].as_i64()).collect();
    let user = pool.as_ref().and_then(|pool| pool.user.as_ref());
    let mut idle: Vec<IdleSession> =
        clients::typed(having("idle_seconds").map(without_prefix).collect())?;
    idle.retain(|s| !with_state.contains(&s.id) && user.is_none_or(|user| *user == s.user));
    idle.truncate(MAX_ROWS);
    Ok(Sessions {
        is_replica: having("Source_Host").chain(having("Master_Host")).count() > 0,
        is_read_only: status["is_read_only"] == 1,
        read_at: status["read_at"].as_i64().unwrap_or_default(),
        blocked_sessions: status["blocked_sessions"].as_i64().unwrap_or_default(),
        idle_sessions: idle,
        pool,
    })
}

fn without_prefix(row: &Value) -> Value {
    let mut row = row.clone();
    if let Some(Value::String(user)) = row.get_mut("user") {
        *user = user.strip_prefix(':').unwrap_or(user).to_owned();
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn batch(errors: &[u32]) -> Batch {
        let session = |id, user| json!({ "id": id, "user": user, "idle_seconds": 700 });
        Batch {
            results: vec![
                vec![json!({ "read_at": 9, "is_read_only": 0, "blocked_sessions": 0 })],
                vec![json!({ "limit": 151, "total": 3, "idle": 3 })],
                vec![session(5, ":app"), session(6, ":app"), session(7, ":42")],
                vec![json!({ "with_state": 6 }), json!({ "with_state": null })],
                vec![json!({ "user": ":app", "limit": 2, "total": 2, "idle": 2 })],
            ],
            errors: errors.iter().map(|n| (*n, format!("ERROR {n}"))).collect(),
        }
    }

    fn idle(batch: Batch, message: &str) -> Result<Vec<i64>, Error> {
        let sessions = parse(batch, &json!({ "events": [{ "message": message }] }))?;
        Ok(sessions.idle_sessions.iter().map(|s| s.id).collect())
    }

    #[test]
    fn only_stateless_sessions_of_the_full_pool_are_listed() {
        assert_eq!(idle(batch(&[1109]), ""), Ok(vec![5, 7]));
        for refusal in [
            "ERROR 1226 (42000): User 'app' has exceeded the 'max_user_connections' resource",
            "ERROR 1203 (42000): User app already has more than 'max_user_connections' active",
        ] {
            assert_eq!(idle(batch(&[]), refusal), Ok(vec![5]));
        }
    }

    #[test]
    fn no_session_is_listed_if_its_state_may_be_incomplete() {
        assert!(idle(batch(&[1109, 3024]), "").is_err());
        let mut without_privilege = batch(&[1227]);
        without_privilege.results.remove(0);
        assert!(idle(without_privilege, "").is_err());
    }
}
