//! A server that runs on this host, and the configuration that watches it.

mod inventory;

pub use inventory::{Inventory, Known};

use crate::sources::postgres::discovery::postgres_port;
use crate::sources::{mysql, postgres};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// The products that are found without configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// PostgreSQL.
    Postgres,
    /// MySQL or MariaDB.
    Mysql,
    /// Redis or Valkey.
    Redis,
    /// nginx.
    Nginx,
}

impl Kind {
    /// Returns the product of a process name.
    pub fn of_process(name: &str) -> Option<Self> {
        Some(match name {
            "postgres" | "postmaster" => Self::Postgres,
            "mysqld" | "mariadbd" => Self::Mysql,
            "redis-server" | "valkey-server" => Self::Redis,
            "nginx" => Self::Nginx,
            _ => return None,
        })
    }

    /// Returns the product's name in the product table.
    pub fn software(self) -> &'static str {
        match self {
            Self::Postgres => "postgresql",
            Self::Mysql => "mysql",
            Self::Redis => "redis",
            Self::Nginx => "nginx",
        }
    }

    /// Returns the accounts that the product's packages create.
    pub fn accounts(self) -> &'static [&'static str] {
        match self {
            Self::Postgres => &["postgres"],
            Self::Mysql => &["mysql"],
            Self::Redis => &["redis", "valkey"],
            Self::Nginx => &["nginx"],
        }
    }

    /// Returns the error logs of the Debian and Red Hat packages.
    pub fn packaged_logs(self) -> &'static [&'static str] {
        match self {
            Self::Postgres => &["/var/log/postgresql/postgresql-*.log"],
            Self::Mysql => &["/var/log/mysql/error.log", "/var/log/mariadb/mariadb.log"],
            Self::Redis => &[
                "/var/log/redis/redis-server.log",
                "/var/log/redis/redis.log",
                "/var/log/valkey/valkey-server.log",
            ],
            Self::Nginx => &["/var/log/nginx/error.log"],
        }
    }
}

/// A server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// The product.
    pub kind: Kind,
    /// The main process.
    pub pid: i32,
    /// The name of its processes.
    pub process: String,
    /// Its executable, if that is visible. Hale never runs it.
    pub program: Option<PathBuf>,
    /// The account that runs it.
    pub account: String,
    /// The unit that exists to run it.
    pub unit: Option<String>,
    /// Whether that unit was seen to be enabled.
    pub is_enabled: bool,
    /// Its TCP addresses.
    pub listens: BTreeSet<SocketAddr>,
    /// Its Unix sockets.
    pub sockets: BTreeSet<PathBuf>,
    /// The paths or patterns of its error logs.
    pub logs: Vec<String>,
    /// The MySQL client program.
    pub client: Option<PathBuf>,
}

impl Server {
    /// Returns the name of the software.
    pub fn software(&self) -> &'static str {
        match self.process.as_str() {
            "mariadbd" => "mariadb",
            _ => self.kind.software(),
        }
    }

    /// Returns the address for clients.
    pub fn address(&self) -> Option<SocketAddr> {
        client_address(&self.listens)
    }

    /// Returns the Unix socket for clients.
    pub fn socket(&self) -> Option<&Path> {
        let is_for_clients = |path: &&PathBuf| match self.kind {
            Kind::Postgres => postgres_port(path).is_some(),
            _ => !path.ends_with("mysqlx.sock"),
        };
        // Anyone can create a socket in /tmp while the server is down.
        let sockets = self.sockets.iter().filter(is_for_clients);
        let socket = sockets.min_by_key(|path| path.starts_with("/tmp"));
        socket.map(PathBuf::as_path)
    }

    /// Returns the port, which PostgreSQL also has without TCP.
    pub fn port(&self) -> Option<u16> {
        let port = self.socket().and_then(postgres_port);
        port.or(self.address().map(|address| address.port()))
    }

    /// Returns the sections of a configuration file that watch the server as the service `name`.
    pub fn sections(&self, name: &str) -> Value {
        let mut facts = json!({ "software": self.software() });
        if let Some(unit) = &self.unit {
            facts["unit"] = unit.as_str().into();
        }
        let logs = self.logs.iter();
        let logs: Vec<_> = logs
            .map(|p| json!({ "path": p, "service": name }))
            .collect();
        let mut telemetry = json!({ "services": [{ "name": name, "processes": [self.process] }] });
        if !logs.is_empty() {
            telemetry["logs"] = logs.into();
        }
        for (section, mut sensor) in self.sensors() {
            sensor["service"] = name.into();
            if section != "health" && name != self.software() {
                sensor["name"] = name.into();
            }
            telemetry[section] = json!([sensor]);
        }
        json!({ "services": { name: facts }, "telemetry": telemetry })
    }

    /// Returns the sensors by their sections.
    fn sensors(&self) -> Vec<(&'static str, Value)> {
        let (address, socket) = (self.address(), self.socket());
        let check = match (address, socket.map(Path::to_string_lossy)) {
            // MySQL blocks a TCP client that repeatedly leaves without a login.
            (Some(address), _) if self.kind != Kind::Mysql => Some(json!({ "tcp": address })),
            (_, socket) => socket.map(|socket| json!({ "unix": socket })),
        };
        let check = check.map(|check| ("health", check));
        match (self.kind, address) {
            (Kind::Postgres, _) => vec![("postgres", postgres::discovery::section(self))],
            (Kind::Redis, Some(address)) => vec![("redis", json!({ "address": address }))],
            (Kind::Mysql, _) => {
                let check = check.filter(|_| self.client.is_none());
                check
                    .into_iter()
                    .chain([("mysql", mysql::discovery::section(self))])
                    .collect()
            }
            (Kind::Redis | Kind::Nginx, _) => check.into_iter().collect(),
        }
    }
}

/// Returns the address for local clients. Further ports, as for a cluster bus, are higher.
pub(super) fn client_address<'a>(
    listens: impl IntoIterator<Item = &'a SocketAddr>,
) -> Option<SocketAddr> {
    let rank = |a: &&SocketAddr| {
        let is_local = a.ip().is_loopback() || a.ip().is_unspecified();
        (a.port(), !is_local, a.is_ipv6())
    };
    let mut address = *listens.into_iter().min_by_key(rank)?;
    match address {
        _ if !address.ip().is_unspecified() => {}
        SocketAddr::V4(_) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        SocketAddr::V6(_) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
    }
    Some(address)
}
