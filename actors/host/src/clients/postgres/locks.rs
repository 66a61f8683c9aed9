//! Finds the locks in a local PostgreSQL server that block a unit. A lock of another client, such
//! as a migration or an abandoned session, still blocks the unit after a restart. The unit's own
//! locks would be released.

use super::super::{Stop, command, process};
use super::sockets::{self, Connection};
use hale_host::command::inherited_env;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A client that keeps retrying is blocked only part of the time, so several samples are taken.
const SAMPLES: u32 = 3;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(700);
/// Returns a row for each blocked session and each of its blockers (`pg_blocking_pids()`): the PID
/// and client port of both, and the blocker's user. A prepared transaction has PID 0.
const BLOCKED: &str = "SELECT w.pid, coalesce(w.client_port, -1), p.pid, coalesce(b.client_port, -1), \
    coalesce(b.usename, b.backend_type, 'a prepared transaction') FROM pg_stat_activity w CROSS JOIN LATERAL \
    unnest(pg_blocking_pids(w.pid)) AS p(pid) LEFT JOIN pg_stat_activity b ON b.pid = p.pid \
    WHERE w.wait_event_type = 'Lock' AND w.query_start < clock_timestamp() - interval '400ms'";

/// A PostgreSQL session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Session {
    pid: i32,
    /// The client's port; `None` for a UNIX socket.
    port: Option<u16>,
}

/// One session that waits for another.
#[derive(Debug, Clone, PartialEq)]
struct Blocked {
    waits: Session,
    by: Session,
    user: String,
}

/// Returns the database user whose lock blocks a unit.
pub(super) async fn locked_by(unit: &str, stop: Stop) -> Option<String> {
    if !process::active().any(|pid| process::cmdline(pid).contains("postgres")) {
        return None;
    }
    let mut waited = false;
    for sample in 0..SAMPLES {
        if sample > 0 {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
        // A client that connects or forks for each query may appear during the sample or be gone
        // after it.
        let (mut own_pids, mut all) = (
            super::pids_of(unit),
            sockets::all(command::runner(&stop)).await.ok()?,
        );
        let blocked = blocked(stop.clone()).await;
        if blocked.is_empty() {
            // No session was blocked in 2 consecutive samples.
            if sample > 0 && !waited {
                break;
            }
            continue;
        }
        waited = true;
        all.extend(sockets::all(command::runner(&stop)).await.ok()?);
        own_pids.extend(super::pids_of(unit));
        if let Some(user) = holder(&blocked, &own_pids.into_iter().collect(), &all) {
            return Some(user);
        }
    }
    None
}

async fn blocked(stop: Stop) -> Vec<Blocked> {
    let argv = [
        "runuser",
        "-u",
        "postgres",
        "--",
        "psql",
        "--no-psqlrc",
        "-qAt",
        "-d",
        "postgres",
        "-c",
        BLOCKED,
    ];
    // A fixed search path keeps the superuser from calling functions that other users have created.
    let options = "-c search_path=pg_catalog -c statement_timeout=2s";
    let mut env = inherited_env();
    env.insert("PGOPTIONS".into(), options.into());
    env.insert("PGCONNECT_TIMEOUT".into(), "2".into());
    let output = command::runner(&stop).env(env).run(&argv).await;
    let rows = output.map(|output| output.stdout).unwrap_or_default();
    rows.trim_end().lines().filter_map(parse).collect()
}

/// Parses a row such as `4711|40000|4712|-1|reports`.
fn parse(line: &str) -> Option<Blocked> {
    let mut fields = line.splitn(5, '|');
    let mut session = || {
        let pid = fields.next()?.parse().ok()?;
        let port: i32 = fields.next()?.parse().ok()?;
        Some(Session {
            pid,
            port: port.try_into().ok().filter(|port| *port > 0),
        })
    };
    let (waits, by) = (session()?, session()?);
    Some(Blocked {
        waits,
        by,
        user: fields.next()?.to_owned(),
    })
}

/// Returns the user at the head of the lock queue that blocks these processes, unless that session
/// is their own.
fn holder(blocked: &[Blocked], own_pids: &BTreeSet<i32>, all: &[Connection]) -> Option<String> {
    let is_its = |session: Session| client_of(session, all).is_some_and(|c| c.is_of(own_pids));
    let mut blockers: BTreeMap<i32, Vec<&Blocked>> = BTreeMap::new();
    for pair in blocked {
        blockers.entry(pair.waits.pid).or_default().push(pair);
    }
    let mut next: Vec<i32> = blocked
        .iter()
        .filter(|b| is_its(b.waits))
        .map(|b| b.waits.pid)
        .collect();
    let (mut seen, mut found) = (BTreeSet::new(), None);
    while let Some(pid) = next.pop() {
        if !seen.insert(pid) {
            continue;
        }
        for pair in blockers.get(&pid).into_iter().flatten() {
            if blockers.contains_key(&pair.by.pid) {
                next.push(pair.by.pid);
            } else if is_its(pair.by) {
                return None;
            } else {
                found = Some(pair.user.clone());
            }
        }
    }
    found
}

/// Returns the client's end of a session, if the client is on this host.
fn client_of(session: Session, all: &[Connection]) -> Option<&Connection> {
    let server = [session.pid].into();
    let is_its = |c: &&Connection| match session.port {
        Some(port) => c
            .peer
            .rsplit_once(':')
            .is_some_and(|(_, p)| p.parse() == Ok(port)),
        None => c.port().is_none(),
    };
    let mut ends = all.iter().filter(|c| c.is_of(&server)).filter(is_its);
    ends.find_map(|end| all.iter().find(|c| c.is_other_end_of(end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: i32 = 7;

    /// The shop connects from port 40000 and over a UNIX socket (session 101), its reports from
    /// port 40001.
    fn connections() -> Vec<Connection> {
        let lines = [
            r#"tcp ESTAB 0 0 127.0.0.1:40000 127.0.0.1:5432 users:(("shop",pid=7,fd=3))"#,
            r#"tcp ESTAB 0 0 127.0.0.1:40001 127.0.0.1:5432 users:(("reports",pid=8,fd=3))"#,
            r#"tcp ESTAB 0 0 127.0.0.1:5432 127.0.0.1:40000 users:(("postgres",pid=100,fd=9))"#,
            r#"tcp ESTAB 0 0 127.0.0.1:5432 127.0.0.1:40001 users:(("postgres",pid=102,fd=9))"#,
            r#"u_str ESTAB 0 0 /run/postgresql/.s.PGSQL.5432 41 * 42 users:(("postgres",pid=101,fd=9))"#,
            r#"u_str ESTAB 0 0 * 42 * 41 users:(("shop",pid=7,fd=4))"#,
        ];
        lines
            .into_iter()
            .map(|line| sockets::parse(line).unwrap())
            .collect()
    }

    fn held(rows: &str) -> Option<String> {
        let rows: Vec<Blocked> = rows.lines().map(|row| parse(row).unwrap()).collect();
        holder(&rows, &[SHOP].into(), &connections())
    }

    #[test]
    fn another_clients_lock_is_distinguished_from_the_units_own() {
        let of = |user: &str| Some(user.to_owned());
        assert_eq!(held("100|40000|102|40001|reports"), of("reports"));
        assert_eq!(
            held("101|-1|102|40001|reports"),
            of("reports"),
            "over a UNIX socket"
        );
        assert_eq!(
            held("100|40000|0|-1|a prepared transaction"),
            of("a prepared transaction")
        );
        assert_eq!(held("100|40000|101|-1|shop"), None, "its own");
        assert_eq!(held("102|40001|100|40000|shop"), None, "others wait for it");
        let queue = "100|40000|103|-1|admin\n103|-1|102|40001|reports";
        assert_eq!(held(queue), of("reports"), "the head of the queue counts");
        assert_eq!(held("100|40000|103|-1|admin\n103|-1|101|-1|shop"), None);
        assert_eq!(
            held("100|40000|102|40001|a\n102|40001|100|40000|b"),
            None,
            "a deadlock resolves itself"
        );
        assert_eq!(parse("no rows"), None);
    }
}
