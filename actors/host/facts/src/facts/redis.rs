//! `facts.redis`: the Redis server that the target is or uses.

use super::database::{PING_TIMEOUT, Reachability};
use super::{Facts, Read};
use hale_host::clients::redis::{self, Server};
use hale_host::clients::{Clients, Error, within};
use hale_host::{Optional, ReadError, blocking, proc};
use hale_model::products;
use serde::Serialize;
use serde_json::{Map, Value};
use std::path::{Path, PathBuf};

const PACKAGED_DATA_DIRECTORY: &str = "/var/lib/redis";

/// The Redis server that the target is, or else the only one on the host. It is absent if the
/// server's address is unknown.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Redis {
    /// Whether it can be reached.
    #[serde(flatten)]
    pub server: Reachability,
    /// What it reports about itself. Absent if it does not respond to `INFO`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub info: Option<Info>,
    /// The Redis servers that work in the target's `data_dir` outside a unit of Redis, such as one
    /// that an operator started to inspect the data.
    pub servers_in_data_directory: usize,
}

/// A selection from `INFO`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Info {
    /// Whether it replicates from another server.
    pub is_replica: bool,
    /// Whether it is a replica that is connected to its master.
    pub is_master_link_up: bool,
    /// The replicas that are connected to it.
    pub replicas: i64,
    /// The connected clients.
    pub clients: i64,
    /// `maxclients`, or 0 before Redis 6.2.
    pub max_clients: i64,
    /// The keys in all databases.
    pub keys: i64,
    /// The changes since the last snapshot.
    pub unsaved_changes: i64,
    /// Whether it writes an append-only file.
    pub has_append_only_file: bool,
    /// The memory that it has allocated.
    pub used_memory_bytes: i64,
    /// `maxmemory`, or 0 without a limit.
    pub max_memory_bytes: i64,
}

pub(super) async fn read(facts: &Facts) -> Read<Redis> {
    let Some(found) = facts.resources.clients.redis(facts.target()) else {
        return Ok(None);
    };
    let mut info = None;
    let ping = within(
        PING_TIMEOUT,
        query(&facts.resources.clients, &found.server, &mut info),
    )
    .await;
    let server = Reachability::new(found.is_target, ping.err().as_ref());
    let target = facts.target();
    let packaged = target.text("unit").map(|_| PACKAGED_DATA_DIRECTORY);
    let directory = target.text("data_dir").or(packaged).map(PathBuf::from);
    let others = blocking(move || directory.map_or(Ok(0), |d| unmanaged_servers(&d))).await??;
    Ok(Some(Redis {
        server,
        info,
        servers_in_data_directory: others,
    }))
}

fn unmanaged_servers(directory: &Path) -> Result<usize, ReadError> {
    let is_redis = |name: &str| products::of_service(name).is_some_and(|p| p.name() == "redis");
    let servers = proc::select(|pid| {
        let process = proc::of(pid);
        let name = process.name().if_visible()?.unwrap_or_default();
        Ok(name.ends_with("-server")
            && is_redis(&name)
            && process.cwd().if_visible()?.as_deref() == Some(directory)
            && !process.unit()?.is_some_and(|unit| is_redis(&unit)))
    });
    Ok(servers?.len())
}

/// Sends `INFO` first, because a server that is loading its data rejects only the `PING`.
async fn query(clients: &Clients, server: &Server, info: &mut Option<Info>) -> Result<(), Error> {
    let mut connection = clients.connect_to_redis(server).await?;
    match connection.info().await.map_err(|e| redis::classify(&e)) {
        Ok(fields) => *info = Some(select(&fields)),
        Err(Error::Failed(_)) => {}
        Err(error) => return Err(error),
    }
    let pong = connection.send(&["PING"]).await;
    pong.map(drop).map_err(|e| redis::classify(&e))
}

fn select(info: &Map<String, Value>) -> Info {
    let number = |name: &str| info.get(name).and_then(Value::as_i64).unwrap_or_default();
    let is = |name: &str, text: &str| info.get(name).is_some_and(|value| value == text);
    let databases = info.iter().filter(|(name, _)| name.starts_with("db"));
    let keys = databases.filter_map(|(_, database)| database["keys"].as_i64());
    Info {
        is_replica: is("role", "slave"),
        is_master_link_up: is("master_link_status", "up"),
        replicas: number("connected_slaves"),
        clients: number("connected_clients"),
        max_clients: number("maxclients"),
        keys: keys.fold(0, i64::saturating_add),
        unsaved_changes: number("rdb_changes_since_last_save"),
        has_append_only_file: number("aof_enabled") == 1,
        used_memory_bytes: number("used_memory"),
        max_memory_bytes: number("maxmemory"),
    }
}
