//! `facts.postgres`: the PostgreSQL server that the target is or uses.

mod host;

use super::database::{self, PING_TIMEOUT, Pool, QUERY_TIMEOUT, Reachability, State};
use super::{Facts, Read};
use hale_host::blocking;
use hale_host::clients::postgres::Server;
use hale_host::clients::{self, Error, within};
use hale_model::sessions::SPARED_POSTGRESQL_APPLICATIONS;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const SERVER: &str = include_str!("postgres/server.sql");
const POOLS: &str = include_str!("postgres/pools.sql");
const TEMPORARY_FILES: &str = include_str!("postgres/temporary_files.sql");
const IDLE_SESSIONS: &str = concat!(
    include_str!("postgres/session_state.sql"),
    include_str!("postgres/idle_sessions.sql")
);
const IDLE_TRANSACTIONS: &str = concat!(
    include_str!("postgres/session_state.sql"),
    include_str!("postgres/idle_transactions.sql")
);

/// The PostgreSQL server that the target is, or else the only configured one. It is read over a
/// connection that stays open, so a full server can be read too.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Postgres {
    /// Whether it can be reached.
    #[serde(flatten)]
    pub server: Reachability,
    /// Whether it is a standby, or otherwise in recovery.
    pub is_standby: bool,
    /// The server's connection limit, or that of a role or database which the incident's errors
    /// name, if it is fuller. Absent if the server cannot be queried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<Pool>,
    /// The server's time before the sessions were read, in seconds since 1970. A session that has
    /// been used since then may have acquired state.
    pub read_at: f64,
    /// The sessions that have waited for a lock for over 1 s.
    pub blocked_sessions: i64,
    /// The database with the most inserted and updated rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub busiest_database: Option<String>,
    /// The idle sessions of the pool that [show no state](safety.md#database-sessions), longest
    /// idle first, at most 1,000. Replication and spared applications are left out. Superusers are
    /// listed only if the pool is full, there are no others, and Hale may end them.
    pub idle_sessions: Vec<IdleSession>,
    /// The sessions that are idle in a transaction, at most 200. Superusers and replication roles
    /// are left out.
    pub idle_transactions: Vec<IdleTransaction>,
}

/// A session that is idle outside a transaction.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct IdleSession {
    /// Its server process.
    pub pid: i32,
    /// The time since its last statement.
    pub idle_seconds: f64,
    /// Whether its role is a superuser.
    pub is_superuser: bool,
}

/// A session that is idle in a transaction.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct IdleTransaction {
    /// Its server process.
    pub pid: i32,
    /// Its `application_name`.
    pub application: String,
    /// The time since its last statement.
    pub idle_seconds: f64,
    /// The sessions that wait for it, directly or behind each other.
    pub blocks: i64,
    /// Whether its client would lose writes, locks, temporary tables or other state.
    pub has_state: bool,
    /// Always false, because superusers are not listed.
    pub is_superuser: bool,
}

#[derive(Deserialize)]
struct Status {
    read_at: f64,
    is_standby: bool,
    is_superuser: bool,
    may_list_files: bool,
    data_directory: String,
    blocked_sessions: i64,
    busiest_database: Option<String>,
}

pub(super) async fn read(facts: &Facts) -> Read<Postgres> {
    let databases = &facts.resources.clients.postgres;
    let Some(found) = databases.locate(facts.target()) else {
        return Ok(None);
    };
    let ping = within(PING_TIMEOUT, Box::pin(databases.ping(&found.server))).await;
    let mut fact = Postgres {
        server: Reachability::new(found.is_target, ping.err().as_ref()),
        is_standby: false,
        pool: None,
        read_at: 0.0,
        blocked_sessions: 0,
        busiest_database: None,
        idle_sessions: vec![],
        idle_transactions: vec![],
    };
    if let (Server::Database(name), State::Ready | State::Full) = (&found.server, fact.server.state)
    {
        let reader = Reader { facts, name };
        let result = within(QUERY_TIMEOUT, Box::pin(reader.complete(&mut fact))).await;
        fact.server.keep(result);
    }
    Ok(Some(fact))
}

struct Reader<'a> {
    facts: &'a Facts,
    name: &'a str,
}

impl Reader<'_> {
    async fn complete(&self, fact: &mut Postgres) -> Result<(), Error> {
        let status: Option<Status> = self.query(SERVER, vec![]).await?.pop();
        let status = status.ok_or_else(|| Error::Failed("the server returned no row".into()))?;
        fact.read_at = status.read_at;
        fact.is_standby = status.is_standby;
        fact.blocked_sessions = status.blocked_sessions;
        fact.busiest_database.clone_from(&status.busiest_database);
        let pools = self.query(POOLS, vec![]).await?;
        let Some(pool) = Pool::fullest(pools, |pool| self.is_named(pool)) else {
            return Ok(());
        };
        let files = self.temporary_files(&status).await?;
        let bind = vec![
            json!(files),
            json!(pool.user),
            json!(pool.database),
            json!(SPARED_POSTGRESQL_APPLICATIONS),
        ];
        let mut idle: Vec<IdleSession> = self.query(IDLE_SESSIONS, bind).await?;
        if !(status.is_superuser && pool.is_full && idle.iter().all(|s| s.is_superuser)) {
            idle.retain(|session| !session.is_superuser);
        }
        let mut open: Vec<IdleTransaction> =
            self.query(IDLE_TRANSACTIONS, vec![json!(files)]).await?;
        for transaction in &mut open {
            hale_model::redact::in_place(&mut transaction.application);
        }
        (fact.pool, fact.idle_sessions, fact.idle_transactions) = (Some(pool), idle, open);
        Ok(())
    }

    fn is_named(&self, pool: &Pool) -> bool {
        let role = pool.user.iter().map(|name| ("role", name));
        let mut limits = role.chain(pool.database.iter().map(|name| ("database", name)));
        limits.any(|(kind, name)| {
            let refusal = format!("too many connections for {kind} \"{name}\"");
            database::is_reported(&self.facts.target().incident, &[&refusal])
        })
    }

    /// Lists temporary tables by their files, because `pg_class` covers only one database.
    async fn temporary_files(&self, status: &Status) -> Result<Vec<String>, Error> {
        if status.may_list_files {
            let rows: Vec<Value> = self.query(TEMPORARY_FILES, vec![]).await?;
            let files = rows.first().and_then(|row| row["files"].as_array());
            return clients::typed(files.cloned().unwrap_or_default());
        }
        let directory = status.data_directory.clone();
        let files = blocking(move || host::temporary_files(directory.as_ref())).await;
        files.map_err(|e| Error::Failed(e.to_string()))
    }

    async fn query<T: DeserializeOwned>(
        &self,
        text: &'static str,
        bind: Vec<Value>,
    ) -> Result<Vec<T>, Error> {
        let databases = &self.facts.resources.clients.postgres;
        let rows = Box::pin(databases.read(self.name, text, bind, QUERY_TIMEOUT)).await?;
        clients::typed(rows)
    }
}
