//! The product table: names, aliases, default ports and other facts about third-party software.
//!
//! Playbook ranking, host discovery and the executor's guards all read this table.

pub mod roles;

use serde::Deserialize;
use std::collections::HashMap;
use std::sync::LazyLock;

/// Default port of PostgreSQL.
pub const POSTGRESQL_PORT: u16 = 5432;
/// Default port of MySQL and MariaDB.
pub const MYSQL_PORT: u16 = 3306;
/// Default port of Redis.
pub const REDIS_PORT: u16 = 6379;

/// The `software` of a service that is none of the known products, whatever its name suggests.
pub const OTHER: &str = "other";

/// All known products. A name of several words is written with spaces.
///
/// The names, the ports and the order of the rows are inputs to ranking: changing them changes
/// decisions.
pub const PRODUCTS: &[Entry] = &[
    product(&[
        "postgresql",
        "postgres",
        "pgbouncer",
        "pg",
        "pgpool",
        "cnpg",
        "pgsql",
        "cloudnativepg",
        "patroni",
        "psycopg",
        "psycopg2",
        "pgbackrest",
    ])
    .ports(&[(POSTGRESQL_PORT, "postgresql"), (6432, "pgbouncer")])
    .daemons(&[("postgres", "postgresql")])
    .works_in_data_dir(&["postgresql"])
    .no_tcp_check(),
    product(&[
        "mysql", "mariadb", "galera", "percona", "innodb", "wsrep", "proxysql", "xtradb", "mysqld",
        "mysql2",
    ])
    .ports(&[(MYSQL_PORT, "mysql")])
    .daemons(&[("mariadbd", "mariadb"), ("mysqld", "mysql")])
    .works_in_data_dir(&["mariadb", "mysql"])
    .no_tcp_check(),
    product(&["redis", "valkey", "keydb", "sentinel", "jedis", "ioredis"])
        .ports(&[(REDIS_PORT, "redis")])
        .daemons(&[("redis-check-rdb", "redis"), ("valkey-check-rdb", "valkey")])
        .protocol(Protocol::Redis, &["redis", "valkey"])
        .works_in_data_dir(&["redis"]),
    product(&["memcached", "memcache", "dalli"])
        .ports(&[(11211, "memcached")])
        .protocol(Protocol::Memcached, &["memcached"]),
    product(&["mongodb", "mongo", "mongod", "mongos", "pymongo"]).ports(&[(27017, "mongodb")]),
    product(&["cassandra", "cql"]).ports(&[(9042, "cassandra")]),
    product(&["scylla", "scylladb"]),
    product(&["elasticsearch", "opensearch", "elastic"])
        .ports(&[(9200, "elasticsearch"), (9300, "elasticsearch")]),
    product(&["etcd"]).ports(&[(2379, "etcd"), (2380, "etcd")]),
    product(&["zookeeper", "zk"]).ports(&[(2181, "zookeeper")]),
    product(&["kafka", "strimzi"]).ports(&[(9092, "kafka")]),
    product(&["redpanda"]),
    product(&["rabbitmq", "amqp"]).ports(&[(5672, "rabbitmq")]),
    product(&["nats", "jetstream"])
        .ports(&[(4222, "nats")])
        .protocol(Protocol::Nats, &["nats"]),
    product(&["activemq", "artemis"]),
    product(&["pulsar", "bookkeeper"]),
    product(&["sidekiq"]),
    product(&["celery"]),
    product(&["resque"]),
    product(&["nginx"]).config_file("nginx.service", "/etc/nginx/nginx.conf"),
    product(&["haproxy"]).config_file("haproxy.service", "/etc/haproxy/haproxy.cfg"),
    product(&["traefik"]),
    product(&["envoy", "istio", "linkerd"]),
    product(&["apache", "httpd"]),
    product(&["varnish"]),
    product(&["caddy"]),
    product(&["squid"]),
    product(&["php fpm", "phpfpm", "php"]),
    product(&["java", "jvm", "tomcat", "jboss", "wildfly"]),
    product(&["coredns"]),
    product(&["bind9", "bind", "named"]),
    product(&["unbound"]),
    product(&["systemd resolved"]),
    product(&["dnsmasq"]),
    product(&["pdns", "powerdns"]),
    product(&["chrony", "chronyd", "ntpd", "ntp", "timesyncd"]),
    product(&["docker", "dockerd", "containerd"]),
    product(&[
        "kubernetes",
        "k8s",
        "kube",
        "kubelet",
        "apiserver",
        "etcdmember",
    ])
    .ports(&[(6443, "kubernetes apiserver"), (10250, "kubelet")]),
    product(&["argocd", "argo"]),
    product(&["flux", "fluxcd", "gotk"]),
    product(&["prometheus"]).ports(&[(9090, "prometheus")]),
    product(&["thanos"]),
    product(&["mimir", "cortex"]),
    product(&["victoriametrics", "victoria metrics", "vmagent", "vmalert"]),
    product(&["alertmanager"]).ports(&[(9093, "alertmanager")]),
    product(&["grafana"]),
    product(&["loki"]),
    product(&["tempo"]),
    product(&["jaeger"]),
    product(&["fluentd"]),
    product(&["fluentbit", "fluent bit"]),
    product(&["promtail"]),
    product(&["filebeat"]),
    product(&["logstash"]),
    product(&["rsyslog", "syslog ng"]),
    product(&["vector"]),
    product(&["ceph"]),
    product(&["minio"]),
    product(&["hdfs", "hadoop", "namenode", "datanode"]),
    product(&["gluster", "glusterfs"]),
    product(&["longhorn"]),
    product(&["rook"]),
    product(&["zfs", "zpool"]),
    product(&["mdadm", "raid"]),
    product(&["nfs"]).ports(&[(2049, "nfs")]),
    product(&["velero"]),
    product(&["barman"]),
    product(&["restic"]),
    product(&["borg", "borgbackup"]),
    product(&["bacula"]),
    product(&["vault", "openbao"]).ports(&[(8200, "vault")]),
    product(&["consul"]).ports(&[(8500, "consul")]),
    product(&["nomad"]),
    product(&["jenkins"]),
    product(&["gitlab"]).daemons(&[("gitlab-runner", "gitlab")]),
    product(&["github"]),
    product(&["postfix"]),
    product(&["exim"]),
    product(&["dovecot"]),
    product(&["cockroachdb", "cockroach", "crdb"]),
    product(&["sql server", "mssql"]),
    product(&["oracle", "oracledb"]),
    product(&["db2"]),
    product(&["clickhouse", "click house"]),
    product(&["couchdb", "couch db", "couchbase"]),
    product(&["influxdb"]),
    product(&["neo4j"]),
    product(&["tidb"]),
    product(&["yugabyte", "yugabytedb"]),
    product(&["aws", "alb", "sqs", "rds", "ec2", "cloudwatch"]),
    product(&["azure"]),
    product(&["gcp", "gce"]),
    product(&["cloudflare"]),
    product(&["openstack", "nova", "neutron"]),
    product(&["keycloak"]),
    product(&["openldap", "ldap", "slapd"]),
    product(&["sshd", "ssh"]),
    product(&["juniper", "junos"]),
    product(&["cisco"]),
    product(&["mikrotik"]),
    product(&["ups", "apcupsd", "apc"]),
    product(&["smartctl", "smartd"]),
    product(&["solr"]),
    product(&["hazelcast"]),
    product(&["ignite"]),
    product(&["spark"]),
    product(&["flink"]),
    product(&["airflow"]),
    product(&["hive"]),
    product(&["vmware", "vsphere", "esxi"]),
    product(&["proxmox"]),
    product(&["libvirt", "qemu"]),
    product(&["windows"]),
    product(&["sap"]),
];

/// Default ports of Prometheus exporters. An exporter is not part of the product it monitors.
const EXPORTER_PORTS: &[(u16, &str)] = &[
    (9100, "node exporter"),
    (9104, "mysql exporter"),
    (9121, "redis exporter"),
    (9187, "postgres exporter"),
];

/// Programs that only forward requests: tunnels, connection pools and proxies.
pub const PROXY_PROGRAMS: &[&str] = &[
    "autossh",
    "chisel",
    "cloud-sql-proxy",
    "cloud_sql_proxy",
    "envoy",
    "frpc",
    "ghostunnel",
    "haproxy",
    "maxscale",
    "mcrouter",
    "nginx",
    "nutcracker",
    "odyssey",
    "pgbouncer",
    "pgpool",
    "proxysql",
    "redir",
    "rinetd",
    "socat",
    "spiped",
    "ssh",
    "stunnel",
    "stunnel4",
    "traefik",
    "twemproxy",
];

/// A protocol in which a server reports whether it accepts more clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// The memcached text protocol.
    Memcached,
    /// The NATS client protocol, in which the server sends first.
    Nats,
    /// RESP, the Redis protocol.
    Redis,
}

/// One row of [`PRODUCTS`]: a product together with its forks, tools and client libraries.
///
/// A column that lists names applies only to those members of the family.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    /// The canonical name, followed by its aliases.
    pub names: &'static [&'static str],
    /// Default ports, each with the name of the listener. Ports that several products share are
    /// omitted, and so are low ports, which look like times and line numbers in a log line.
    ports: &'static [(u16, &'static str)],
    /// Server executables whose file name differs from the software's name.
    daemons: &'static [(&'static str, &'static str)],
    /// The handshake that a TCP health check performs, and the members that support it.
    protocol: Option<(Protocol, &'static [&'static str])>,
    /// The members whose working directory is their data directory.
    works_in_data_dir: &'static [&'static str],
    /// The packaged unit and the configuration file that it reads.
    config_file: Option<(&'static str, &'static str)>,
    /// Whether it is harmless to connect and disconnect without logging in.
    tolerates_tcp_check: bool,
}

const fn product(names: &'static [&'static str]) -> Entry {
    Entry {
        names,
        ports: &[],
        daemons: &[],
        protocol: None,
        works_in_data_dir: &[],
        config_file: None,
        tolerates_tcp_check: true,
    }
}

impl Entry {
    const fn ports(self, ports: &'static [(u16, &'static str)]) -> Self {
        Self { ports, ..self }
    }

    const fn daemons(self, daemons: &'static [(&'static str, &'static str)]) -> Self {
        Self { daemons, ..self }
    }

    const fn protocol(mut self, protocol: Protocol, members: &'static [&'static str]) -> Self {
        self.protocol = Some((protocol, members));
        self
    }

    const fn works_in_data_dir(mut self, members: &'static [&'static str]) -> Self {
        self.works_in_data_dir = members;
        self
    }

    const fn config_file(mut self, unit: &'static str, path: &'static str) -> Self {
        self.config_file = Some((unit, path));
        self
    }

    const fn no_tcp_check(mut self) -> Self {
        self.tolerates_tcp_check = false;
        self
    }
}

/// A product, identified by its row in [`PRODUCTS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Product(usize);

impl Product {
    /// Returns all products in table order.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..PRODUCTS.len()).map(Self)
    }

    /// Returns the product that has exactly this name or alias.
    pub fn by_name(name: &str) -> Option<Self> {
        lookup(name).map(|(_, product)| product)
    }

    /// Returns the index of the product's row.
    pub fn index(self) -> usize {
        self.0
    }

    /// Returns the canonical name.
    pub fn name(self) -> &'static str {
        self.entry().names.first().copied().unwrap_or_default()
    }

    /// Returns whether `port` is one of the product's default ports.
    pub fn has_default_port(self, port: u16) -> bool {
        self.entry().ports.iter().any(|(known, _)| *known == port)
    }

    /// Returns whether clients connect to the product for its own data, unlike a proxy. These are
    /// the products that have a default port of their own.
    pub fn is_backend(self) -> bool {
        !self.entry().ports.is_empty()
    }

    /// Returns whether it is harmless to connect and disconnect without logging in. MariaDB blocks
    /// a host that does so, and PostgreSQL logs each attempt.
    pub fn tolerates_tcp_check(self) -> bool {
        self.entry().tolerates_tcp_check
    }

    fn entry(self) -> &'static Entry {
        &PRODUCTS[self.0]
    }
}

fn lookup(name: &str) -> Option<(&'static str, Product)> {
    static BY_NAME: LazyLock<HashMap<&str, Product>> = LazyLock::new(|| {
        let names = |p: Product| p.entry().names.iter().map(move |name| (*name, p));
        Product::all().flat_map(names).collect()
    });
    let (name, product) = BY_NAME.get_key_value(name)?;
    Some((*name, *product))
}

/// Returns the name of the software that listens on `port` by default.
pub fn default_listener(port: u16) -> Option<&'static str> {
    let products = PRODUCTS.iter().flat_map(|entry| entry.ports);
    let mut all = products.chain(EXPORTER_PORTS);
    all.find(|(known, _)| *known == port).map(|(_, name)| *name)
}

/// Returns the handshake that a TCP health check of `software` performs.
pub fn protocol(software: &str) -> Option<Protocol> {
    let (protocol, members) = Product::by_name(software)?.entry().protocol?;
    members.contains(&software).then_some(protocol)
}

/// Returns whether the working directory of `software` is its data directory.
pub fn works_in_data_dir(software: &str) -> bool {
    Product::by_name(software).is_some_and(|p| p.entry().works_in_data_dir.contains(&software))
}

/// Returns the configuration file of `software` if `unit` is its packaged unit.
pub fn default_config_file(software: &str, unit: &str) -> Option<&'static str> {
    let (packaged, path) = Product::by_name(software)?.entry().config_file?;
    (unit == packaged).then_some(path)
}

/// Returns the software that an executable belongs to: `mariadb` for `mariadbd`.
pub fn name_of_program(program: &str) -> Option<&'static str> {
    let mut daemons = PRODUCTS.iter().flat_map(|entry| entry.daemons);
    match daemons.find(|(daemon, _)| *daemon == program) {
        Some((_, software)) => Some(software),
        None => name_of_service(program),
    }
}

/// Returns the product that a service or unit name denotes, by the whole name or its first words.
/// Returns `None` for the host itself and for in-house programs.
pub fn of_service(service: &str) -> Option<Product> {
    lookup_service(service).map(|(_, product)| product)
}

/// Returns the alias that [`of_service`] matches: `mariadb` for `mariadb@shop.service`.
pub fn name_of_service(service: &str) -> Option<&'static str> {
    lookup_service(service).map(|(name, _)| name)
}

/// Returns the software of a service. Its names count only if it has no `software`, as one that the
/// team has configured or that is on another host may not.
pub fn identify<'a>(
    software: Option<&str>,
    names: impl IntoIterator<Item = &'a str>,
) -> Option<&'static str> {
    // Debian appends the major version to some names, as in `apache2`.
    let of = |name: &str| {
        name_of_service(name).or_else(|| name_of_service(name.trim_end_matches(char::is_numeric)))
    };
    match software {
        Some(software) => of(software),
        None => names.into_iter().find_map(of),
    }
}

/// Returns the software that a whole name denotes, apart from a version and the usual endings of a
/// daemon: `redis-server` and `varnishd` do, and `mongo-express` does not.
pub fn name_of_daemon(program: &str) -> Option<&'static str> {
    let mut daemons = PRODUCTS.iter().flat_map(|entry| entry.daemons);
    if let Some((_, software)) = daemons.find(|(daemon, _)| *daemon == program) {
        return Some(software);
    }

    let name = normalize(program);
    let exact = |name: &str| lookup(name).or_else(|| lookup(name.strip_suffix('d')?));
    let words = name
        .split(' ')
        .map(|w| w.trim_end_matches(char::is_numeric));
    let words = Vec::from_iter(words.filter(|word| !["", "server"].contains(word)));
    let is_known = |word: &&str| exact(word).is_some();
    let found = exact(&name).or_else(|| exact(&words.join(" ")));

    // `prometheus-alertmanager` has only the names of products.
    let of_several = || name_of_service(program).filter(|_| words.iter().all(is_known));
    found.map(|(name, _)| name).or_else(of_several)
}

/// Returns whether a command line runs a product. On Java, Erlang or Python, only a path or a class
/// among the arguments shows that. A URL names a server that the program uses.
pub fn is_run_by(product: Product, command: &str) -> bool {
    let arguments = command
        .split([' ', '\0'])
        .filter(|word| !word.contains("://"));
    let parts = arguments.flat_map(|word| word.split(['/', '.', ':', '=']));
    let mut named = parts.filter_map(name_of_daemon).filter_map(of_service);
    named.any(|other| other == product)
}

/// Words that mark a program which only works with a product, as in `redis-dashboard`.
const COMPANIONS: [&str; 8] = [
    "admin",
    "console",
    "consumer",
    "dashboard",
    "gui",
    "producer",
    "ui",
    "webui",
];

fn lookup_service(service: &str) -> Option<(&'static str, Product)> {
    let name = normalize(service);
    // An exporter is not the product that it monitors.
    if name.split(' ').any(|word| word == "exporter") {
        return None;
    }
    lookup(&name).or_else(|| {
        if name.split(' ').any(|word| COMPANIONS.contains(&word)) {
            return None;
        }
        let mut words = name.split(' ').map(lookup);
        let first = words.next()??;
        // `prometheus-alertmanager` is Alertmanager, prefixed with the name of its project.
        let second = words.next().flatten().filter(|second| second.1 != first.1);
        Some(second.unwrap_or(first))
    })
}

/// Converts a name to lower-case words separated by single spaces. Splits at punctuation and at
/// camel-case boundaries: `SQLServer-2` becomes `sql server 2`.
fn normalize(name: &str) -> String {
    let is_lower = |c: char| c.is_alphanumeric() && c.is_lowercase();
    let is_upper = |c: char| c.is_alphanumeric() && c.is_uppercase() && !c.to_lowercase().eq([c]);
    let mut words = String::with_capacity(name.len());
    let mut chars = name.chars().peekable();
    let mut previous = ' ';
    while let Some(c) = chars.next() {
        if c.is_alphanumeric() {
            let ends_acronym = is_upper(previous) && chars.peek().is_some_and(|c| is_lower(*c));
            let is_boundary = is_upper(c) && (is_lower(previous) || ends_acronym);
            if !words.is_empty() && (is_boundary || !previous.is_alphanumeric()) {
                words.push(' ');
            }
            words.extend(c.to_lowercase());
        }
        previous = c;
    }
    words
}

#[cfg(test)]
mod tests;
