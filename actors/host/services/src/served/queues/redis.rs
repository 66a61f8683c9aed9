//! Links a worker to a Redis database by `CLIENT LIST`, and reads the lengths of what may be its queues.
//!
//! Redis does not say which keys a client waits for. It does show that a healthy worker waits, so the
//! keys are searched only once it has stopped to. No job leaves the server.

use super::{SAMPLE_INTERVAL, Worker};
use crate::served::backlog::{Activity, ByName, Queue};
use hale_host::clients::redis::{Connection, Server};
use hale_host::proc::{self, net};
use hale_host::{address, reading};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;

const MAX_PROCESSES: usize = 64;
const MAX_DESCRIPTORS: usize = 1024;
/// For each type, a sample examines 20,000 keys and measures 100.
const SCAN_COUNT: &str = "1000";
const MAX_SCANS: usize = 20;
const MAX_KEYS: usize = 100;
/// Returns the digests of a list's first and last element.
const READ_ENDS: &str = "local function at(index) \
    return redis.sha1hex(redis.call('LINDEX', KEYS[1], index) or '') end return {at(0), at(-1)}";

/// The commands that take a job, and the types in which jobs then wait. BullMQ waits for a marker in a
/// sorted set, and keeps its jobs in a list.
const CONSUMERS: [(&str, &[&str]); 3] = [
    (
        "blpop brpop blmove blmpop brpoplpush lpop rpop lmove lmpop rpoplpush",
        &["list"],
    ),
    (
        "bzpopmin bzpopmax bzmpop zpopmin zpopmax zmpop",
        &["list", "zset"],
    ),
    ("xreadgroup", &["stream"]),
];

/// A Redis server that a sensor monitors, with the login of that sensor.
#[derive(Clone)]
pub struct RedisServer {
    /// How to reach it.
    pub server: Server,
    /// The password, unless the address has it.
    pub password: Option<String>,
}

impl std::fmt::Debug for RedisServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.server.fmt(f)
    }
}

impl RedisServer {
    pub(super) fn port(&self) -> Option<u16> {
        address::split(self.server.address()).map(|(_, port)| port)
    }
}

/// A connection whose last command took a job.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Consumer {
    address: SocketAddr,
    database: String,
    types: &'static [&'static str],
    is_blocked: bool,
    /// Whether it has asked for a job since the last sample.
    has_asked: bool,
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// Parses a line of `CLIENT LIST`.
fn consumer(line: &str) -> Option<Consumer> {
    let fields = BTreeMap::from_iter(line.split(' ').filter_map(|field| field.split_once('=')));
    let command = *fields.get("cmd")?;
    let is_listed = |commands: &str| commands.split(' ').any(|one| one == command);
    let (_, types) = CONSUMERS.iter().find(|(commands, _)| is_listed(commands))?;
    Some(Consumer {
        address: canonical(fields.get("addr")?.parse().ok()?),
        database: (*fields.get("db")?).to_owned(),
        types,
        is_blocked: fields.get("flags")?.contains('b'),
        has_asked: fields.get("idle")?.parse::<u64>().ok()? < SAMPLE_INTERVAL.as_secs(),
    })
}

#[derive(Debug, Default)]
pub(super) struct Link {
    /// The server's address, and the worker's last known connection that takes jobs.
    known: Option<(String, Consumer)>,
}

impl Link {
    /// Returns the address of the server from which the worker takes its jobs.
    pub(super) fn server(&self) -> Option<&str> {
        self.known.as_ref().map(|(address, _)| address.as_str())
    }

    pub(super) async fn sample(
        &mut self,
        redis: &RedisServer,
        worker: &mut Worker,
    ) -> io::Result<Activity> {
        let mut connection = Box::pin(redis.server.connect(redis.password.clone())).await?;
        let list = connection.send(&["CLIENT", "LIST"]).await?;
        let lines = list.as_str().unwrap_or_default().lines();
        let consumers = Vec::from_iter(lines.filter_map(consumer));

        // A connection that asks again has completed its job. This usual case needs no list of sockets.
        let known = self.known.as_ref().map(|(_, consumer)| consumer.address);
        let same = consumers.iter().find(|one| Some(one.address) == known);
        if same.is_some_and(|one| one.is_blocked || one.has_asked) {
            worker.reading = None;
            return Ok(Activity::Ready);
        }
        if consumers.is_empty() && known.is_none() {
            return Ok(Activity::Unknown);
        }

        let mut is_ready = worker.is_in_job().await.map_err(io::Error::other)?;
        let addresses = local_addresses(worker.pids.clone()).await?;
        let own = consumers.iter().filter(|c| addresses.contains(&c.address));
        if let Some(own) = own.max_by_key(|one| (one.is_blocked, one.has_asked)) {
            // After a stall, a new process may only have taken the same job again.
            is_ready |= own.is_blocked || own.has_asked && !worker.has_stalled;
            self.known = Some((redis.server.address().to_owned(), own.clone()));
        }
        match &self.known {
            None => Ok(Activity::Unknown),
            Some(_) if is_ready => Ok(Activity::Ready),
            Some((_, own)) => queues(&mut connection, own).await.map(Activity::IdleAmong),
        }
    }
}

/// Returns the local ends of the processes' TCP connections.
async fn local_addresses(pids: Vec<i32>) -> io::Result<BTreeSet<SocketAddr>> {
    let read = move || {
        let processes = pids.iter().take(MAX_PROCESSES);
        let open =
            processes.filter_map(|pid| proc::of(*pid).first_descriptors(MAX_DESCRIPTORS).ok());
        let inodes = BTreeSet::from_iter(open.flatten().filter_map(|fd| fd.socket_inode()));
        let own = net::tcp()?
            .into_iter()
            .filter(|socket| inodes.contains(&socket.inode));
        Ok(own.map(|socket| canonical(socket.local_address)).collect())
    };
    reading::scan("its connections", read)
        .await
        .map_err(io::Error::other)
}

async fn queues(connection: &mut Connection, consumer: &Consumer) -> io::Result<ByName> {
    connection.send(&["SELECT", &consumer.database]).await?;
    let mut queues = ByName::new();
    for kind in consumer.types {
        for key in keys(connection, kind).await? {
            let length = match *kind {
                "list" => connection.send(&["LLEN", &key]).await?.as_u64(),
                "zset" => connection.send(&["ZCARD", &key]).await?.as_u64(),
                _ => lag(&connection.send(&["XINFO", "GROUPS", &key]).await?),
            };

            // A login may not be allowed to run scripts. The length must then suffice.
            let ends = match *kind {
                "list" => connection.send(&["EVAL", READ_ENDS, "1", &key]).await.ok(),
                _ => None,
            };
            let ends = ends.and_then(|ends| serde_json::from_value(ends).ok());
            queues.extend(length.map(|length| (key, Queue { length, ends })));
        }
    }
    Ok(queues)
}

async fn keys(connection: &mut Connection, kind: &str) -> io::Result<BTreeSet<String>> {
    let mut keys = BTreeSet::new();
    let mut cursor = "0".to_owned();
    for _ in 0..MAX_SCANS {
        let command = ["SCAN", cursor.as_str(), "COUNT", SCAN_COUNT, "TYPE", kind];
        let reply = connection.send(&command).await?;
        let found = reply[1].as_array().into_iter().flatten();
        keys.extend(found.filter_map(|key| Some(key.as_str()?.to_owned())));

        // The same keys remain at each sample, so that none seems to have appeared.
        while keys.len() > MAX_KEYS {
            keys.pop_last();
        }
        cursor = reply[0].as_str().unwrap_or("0").to_owned();
        if cursor == "0" {
            break;
        }
    }
    Ok(keys)
}

/// Returns the most entries of a stream that one of its groups has not read. Redis 7 reports that.
fn lag(groups: &Value) -> Option<u64> {
    let of_group = |group: &Value| {
        let mut fields = group.as_array()?.chunks(2);
        fields.find(|field| field[0] == "lag")?.get(1)?.as_u64()
    };
    groups.as_array()?.iter().filter_map(of_group).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_consumer_waits_if_it_is_blocked_or_has_just_asked() {
        let waits = |idle: u64, flags: &str, command: &str| {
            let line = format!(
                "id=7 addr=127.0.0.1:40000 laddr=127.0.0.1:6379 fd=8 name= age=90 idle={idle} \
                 flags={flags} db=2 sub=0 cmd={command} user=default"
            );
            consumer(&line).map(|consumer| consumer.is_blocked || consumer.has_asked)
        };
        assert_eq!(waits(80, "b", "brpop"), Some(true));
        assert_eq!(waits(3, "N", "lpop"), Some(true));
        assert_eq!(waits(80, "N", "xreadgroup"), Some(false));
        assert_eq!(waits(0, "N", "lpush"), None);
        assert_eq!(
            consumer("addr=/run/redis.sock:0 flags=b idle=0 db=0 cmd=blpop"),
            None
        );
    }

    #[test]
    fn a_stream_is_as_long_as_its_slowest_group_lags() {
        let groups = json!([
            ["name", "a", "lag", 4],
            ["name", "lag", "lag", 9],
            ["lag", null]
        ]);
        assert_eq!(lag(&groups), Some(9));
        assert_eq!(lag(&json!([["name", "a", "pending", 2]])), None);
    }
}
