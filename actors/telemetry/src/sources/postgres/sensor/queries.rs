//! The sensor's queries and their results.

use hale_host::clients::postgres::{Failure, Session, TextRow};
use hale_model::sessions::SPARED_POSTGRESQL_APPLICATIONS;
use std::time::Duration;

/// The state that marks the sensor's own session.
pub(super) const OWN: &str = "own";

/// The sensor's session is counted separately, so that a quiet server does not look active.
/// The transactions of facts and steps do not count as the longest. Without `pg_monitor`, the type of
/// another role's backend is null, and only a client's has both a database and a user.
const ACTIVITY: &str = "
SELECT coalesce(application_name, '') AS application,
       CASE WHEN pid = pg_backend_pid() THEN 'own' ELSE coalesce(state, '') END AS state,
       count(*) AS sessions,
       coalesce(max(extract(epoch FROM clock_timestamp() - xact_start))
                FILTER (WHERE pid <> pg_backend_pid() AND application_name <> 'hale-executor'), 0)
         AS longest,
       count(*) FILTER (WHERE wait_event_type = 'Lock') AS waiting,
       coalesce(string_agg(pid::text || '@' || extract(epoch FROM query_start)::text, ' ')
                FILTER (WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory'), '') AS waiters
  FROM pg_stat_activity
 WHERE coalesce(backend_type = 'client backend', datid IS NOT NULL AND usesysid IS NOT NULL)
 GROUP BY 1, 2 ORDER BY 3 DESC, 1";

/// A standby that has replayed all it received does not lag, however long ago that was.
const SERVER: &str = "
SELECT current_setting('max_connections')::int
       - current_setting('superuser_reserved_connections')::int
       - coalesce(current_setting('reserved_connections', true), '0')::int AS max,
       (SELECT count(*) FROM pg_stat_replication) AS replicas,
       CASE WHEN NOT pg_is_in_recovery() THEN
              (SELECT max(coalesce(extract(epoch FROM replay_lag), 0)) FROM pg_stat_replication)
            WHEN pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0
            ELSE extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp())
       END AS lag,
       (NOT pg_has_role('pg_read_all_stats', 'usage'))::int AS hides_sessions,
       has_function_privilege('pg_ls_waldir()', 'execute')::int AS shows_wal,
       (SELECT setting FROM pg_settings WHERE name = 'data_directory') AS data_directory";

const COUNTERS: &str = "
SELECT sum(blks_hit) AS hit, sum(blks_read) AS read, sum(deadlocks) AS deadlocks,
       sum(xact_commit) AS commits, sum(xact_rollback) AS rollbacks, sum(temp_bytes) AS temporary,
       (SELECT archived_count FROM pg_stat_archiver) AS archived,
       (SELECT failed_count FROM pg_stat_archiver) AS failed,
       (SELECT coalesce(last_failed_wal, '') FROM pg_stat_archiver) AS failed_wal,
       (SELECT (last_failed_time > coalesce(last_archived_time, '-infinity'))::int
          FROM pg_stat_archiver) AS failing
  FROM pg_stat_database";

/// The longest running query of an application. Spared applications, maintenance and superusers
/// have no time limit, and a query that waits for a lock is not running.
const LONGEST_QUERY: &str = "
SELECT application_name AS application,
       extract(epoch FROM clock_timestamp() - query_start) AS seconds
  FROM pg_stat_activity a JOIN pg_roles r ON r.oid = a.usesysid
 WHERE backend_type = 'client backend' AND state = 'active' AND pid <> pg_backend_pid()
   AND wait_event_type IS DISTINCT FROM 'Lock' AND NOT rolsuper AND NOT rolreplication
   AND application_name !~* '{spared}'
   AND query !~* '^ *(vacuum|analyze|create +(unique +)?index|reindex|cluster|alter|copy)'
 ORDER BY query_start LIMIT 1";

/// The server would log an error for each attempt without the privilege.
const WAL: &str = "SELECT coalesce(sum(size), 0) AS bytes FROM pg_ls_waldir()";

/// Sessions of one application in one state.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) application: String,
    pub(super) state: String,
    pub(super) count: f64,
}

#[derive(Debug, Default)]
pub(super) struct Activity {
    /// Largest first.
    pub(super) groups: Vec<Group>,
    pub(super) waiting: f64,
    /// The statements that wait for a lock, separated by spaces. Advisory locks are left out,
    /// because a client may wait for one indefinitely.
    pub(super) waiters: String,
    pub(super) longest: f64,
}

impl Activity {
    /// Counts the sessions that take a connection slot, including the sensor's.
    pub(super) fn total(&self) -> f64 {
        self.groups.iter().map(|g| g.count).sum()
    }

    pub(super) fn in_state(&self, states: &[&str]) -> f64 {
        let of = self
            .groups
            .iter()
            .filter(|g| states.contains(&g.state.as_str()));
        of.map(|g| g.count).sum()
    }
}

#[derive(Debug, Default)]
pub(super) struct Server {
    /// Connections that ordinary users may have.
    pub(super) max: f64,
    pub(super) replicas: f64,
    pub(super) lag_seconds: Option<f64>,
    pub(super) wal_bytes: Option<f64>,
    pub(super) data_directory: Option<String>,
    /// Whether the role cannot see what other roles' sessions do.
    pub(super) hides_sessions: bool,
    shows_wal: bool,
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) blocks_hit: f64,
    pub(super) blocks_read: f64,
    pub(super) deadlocks: f64,
    pub(super) commits: f64,
    pub(super) rollbacks: f64,
    pub(super) temporary_bytes: f64,
    pub(super) archived: f64,
    pub(super) archive_failures: f64,
    pub(super) last_failed_wal: String,
    pub(super) archiving_fails: bool,
}

pub(super) async fn all(session: &Session) -> Result<(Activity, Server, Counters), Failure> {
    let activity = activity(&session.text_rows(ACTIVITY).await?);
    let mut server = server(&session.text_rows(SERVER).await?);
    let counters = counters(&session.text_rows(COUNTERS).await?);
    if server.shows_wal
        && let Ok(rows) = session.text_rows(WAL).await
    {
        server.wal_bytes = rows.first().and_then(|row| number(row, "bytes"));
    }
    Ok((activity, server, counters))
}

/// Returns the application and the duration of the longest running query.
pub(super) async fn longest_query(
    session: &Session,
) -> Result<Option<(String, Duration)>, Failure> {
    let query = LONGEST_QUERY.replace("{spared}", SPARED_POSTGRESQL_APPLICATIONS);
    let rows = session.text_rows(&query).await?;
    let seconds = |row| number(row, "seconds").filter(|s| (0.0..1e9).contains(s));
    let longest = rows.first().and_then(|row| Some((row, seconds(row)?)));
    Ok(longest.map(|(row, s)| (text(row, "application"), Duration::from_secs_f64(s))))
}

fn activity(rows: &[TextRow]) -> Activity {
    let zero = |row: &TextRow, name: &str| number(row, name).unwrap_or(0.0);
    Activity {
        waiting: rows.iter().map(|r| zero(r, "waiting")).sum(),
        waiters: rows.iter().map(|row| text(row, "waiters") + " ").collect(),
        longest: rows.iter().map(|r| zero(r, "longest")).fold(0.0, f64::max),
        groups: rows
            .iter()
            .map(|row| Group {
                application: text(row, "application"),
                state: text(row, "state"),
                count: zero(row, "sessions"),
            })
            .collect(),
    }
}

fn server(rows: &[TextRow]) -> Server {
    let Some(row) = rows.first() else {
        return Server::default();
    };
    Server {
        max: number(row, "max").unwrap_or(0.0),
        replicas: number(row, "replicas").unwrap_or(0.0),
        lag_seconds: number(row, "lag").map(|lag| lag.max(0.0)),
        wal_bytes: None,
        data_directory: Some(text(row, "data_directory")).filter(|path| !path.is_empty()),
        hides_sessions: number(row, "hides_sessions") == Some(1.0),
        shows_wal: number(row, "shows_wal") == Some(1.0),
    }
}

fn counters(rows: &[TextRow]) -> Counters {
    let Some(row) = rows.first() else {
        return Counters::default();
    };
    let n = |name: &str| number(row, name).unwrap_or(0.0);
    Counters {
        blocks_hit: n("hit"),
        blocks_read: n("read"),
        deadlocks: n("deadlocks"),
        commits: n("commits"),
        rollbacks: n("rollbacks"),
        temporary_bytes: n("temporary"),
        archived: n("archived"),
        archive_failures: n("failed"),
        last_failed_wal: text(row, "failed_wal"),
        archiving_fails: n("failing") > 0.0,
    }
}

fn text(row: &TextRow, name: &str) -> String {
    row.get(name).cloned().unwrap_or_default()
}

fn number(row: &TextRow, name: &str) -> Option<f64> {
    row.get(name)?.parse().ok()
}
