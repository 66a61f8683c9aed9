//! Reads the role of Redis or Valkey from `INFO` or, without a login, from its log.

use super::{DataRole, QUERY_TIMEOUT, processes, unknown};
use crate::facts::Facts;
use hale_host::clients::redis::classify;
use hale_host::clients::{Error, Refusal, within};
use hale_host::{ReadError, address, path, reading};
use serde_json::{Map, Value};
use std::io::{self, Read, Seek, SeekFrom};

const PACKAGED_LOG: &str = "/var/log/redis/redis-server.log";
/// How much of the end of the log is read.
const MAX_LOG_BYTES: u64 = 256 << 10;

pub(super) async fn read(facts: &Facts) -> Result<DataRole, ReadError> {
    let error = match within(QUERY_TIMEOUT, Box::pin(query(facts))).await {
        Err(error @ Error::Connect(Refusal::Denied | Refusal::Unknown, _)) => error,
        result => return result.map_err(unknown),
    };
    let (main, _) = processes(facts, &["redis-server", "valkey-server"]).await?;
    let log = facts
        .target()
        .text("log_path")
        .unwrap_or(PACKAGED_LOG)
        .to_owned();
    let text = reading::scan("the server's log", move || tail(&log).map_err(unknown)).await?;
    of_log(&text, main.pid).ok_or_else(|| unknown(error))
}

async fn query(facts: &Facts) -> Result<DataRole, Error> {
    let found = facts.resources.clients.redis(facts.target());
    let found =
        found.ok_or_else(|| Error::Connect(Refusal::Unknown, "its address is unknown".into()))?;
    let mut connection = facts
        .resources
        .clients
        .connect_to_redis(&found.server)
        .await?;
    let mut role = of_info(&connection.info().await.map_err(|e| classify(&e))?);
    if !role.persists {
        // If `CONFIG` is disabled, the server is assumed to save, as it does by default.
        let schedule = connection.send(&["CONFIG", "GET", "save"]).await;
        role.persists = !schedule.is_ok_and(|reply| reply[1] == "");
    }
    Ok(role)
}

pub(super) fn of_info(info: &Map<String, Value>) -> DataRole {
    let followers = info.iter().filter(|(name, _)| name.starts_with("slave"));
    let replicas = followers.filter_map(|(_, follower)| {
        // A backup, such as `redis-cli --rdb`, announces no port.
        let port = follower["port"].as_u64().filter(|port| *port > 0)?;
        Some(address::join(
            follower["ip"].as_str()?,
            u16::try_from(port).ok()?,
        ))
    });
    DataRole {
        is_primary: info.get("role").is_some_and(|role| *role == "master"),
        replicas: replicas.collect(),
        persists: info.get("aof_enabled").is_some_and(|is_on| *is_on == 1),
    }
}

fn tail(log: &str) -> io::Result<String> {
    let (mut file, mut bytes) = (path::open(log)?, vec![]);
    let start = file.metadata()?.len().saturating_sub(MAX_LOG_BYTES);
    file.seek(SeekFrom::Start(start))?;
    file.take(MAX_LOG_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Replays the lines of a process. Returns `None` if they show no replica and do not reach back to
/// its start.
pub(super) fn of_log(text: &str, pid: i32) -> Option<DataRole> {
    let (prefix, mut is_complete) = (format!("{pid}:"), false);
    let mut role = DataRole {
        persists: true,
        ..DataRole::default()
    };
    for line in text.lines().filter_map(|line| line.strip_prefix(&prefix)) {
        role.is_primary = !line.starts_with('S');
        // The role, the date, the time and the level precede the message.
        match line.split(' ').skip(6).collect::<Vec<_>>()[..] {
            ["Server", "initialized"] => {
                role.replicas.clear();
                is_complete = true;
            }
            ["Replica", replica, "asks", ..] if !replica.contains('<') => {
                role.replicas.insert(replica.to_owned());
            }
            ["Connection", "with", "replica", replica, "lost."] => {
                role.replicas.remove(replica);
            }
            _ => {}
        }
    }
    (is_complete || !role.replicas.is_empty()).then_some(role)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::clients::redis::parse_info;

    #[test]
    fn a_follower_without_a_port_is_a_backup() {
        let role = of_info(&parse_info(
            "role:master\nslave0:ip=10.0.0.2,port=7000,state=online\n\
             slave1:ip=10.0.0.9,port=0,state=wait_bgsave\nslave_expires_tracked_keys:0",
        ));
        assert!(role.is_primary && !role.persists);
        assert_eq!(Vec::from_iter(role.replicas), ["10.0.0.2:7000"]);
    }

    #[test]
    fn the_log_shows_the_replicas_that_a_process_still_has() {
        let lines = [
            "Replica 10.0.0.2:7000 asks for synchronization",
            "Replica 10.0.0.3:7000 asks for synchronization",
            "Replica 10.0.0.9:<unknown-replica-port> asks for synchronization",
            "Connection with replica 10.0.0.3:7000 lost.",
        ];
        let log = lines
            .map(|l| format!("71:M 30 Dec 2025 08:00:01.123 * {l}\n"))
            .concat();
        assert_eq!(
            Vec::from_iter(of_log(&log, 71).unwrap().replicas),
            ["10.0.0.2:7000"]
        );
        assert_eq!(of_log(&log, 7), None);
    }
}
