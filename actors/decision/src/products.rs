//! Which software a text speaks of. A playbook for one product is not for another, however alike
//! the words; and a service tag alone is a weak hint, because whoever tagged a host thought of the
//! host. General knowledge, kept as a table: name, then the other ways it is written.

use crate::words::{self, Words};
use rustc_hash::FxHashMap;
use std::borrow::Cow;
use std::sync::OnceLock;

/// Each line one product: its name first. Names of several words are written with spaces.
const PRODUCTS: &[&[&str]] = &[
    &[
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
    ],
    &[
        "mysql", "mariadb", "galera", "percona", "innodb", "wsrep", "proxysql", "xtradb", "mysqld",
        "mysql2",
    ],
    &["redis", "valkey", "keydb", "sentinel", "jedis", "ioredis"],
    &["memcached", "memcache", "dalli"],
    &["mongodb", "mongo", "mongod", "mongos", "pymongo"],
    &["cassandra", "cql"],
    &["scylla", "scylladb"],
    &["elasticsearch", "opensearch", "elastic"],
    &["etcd"],
    &["zookeeper", "zk"],
    &["kafka", "strimzi"],
    &["redpanda"],
    &["rabbitmq", "amqp"],
    &["nats", "jetstream"],
    &["activemq", "artemis"],
    &["pulsar", "bookkeeper"],
    &["sidekiq"],
    &["celery"],
    &["resque"],
    &["nginx"],
    &["haproxy"],
    &["traefik"],
    &["envoy", "istio", "linkerd"],
    &["apache", "httpd"],
    &["varnish"],
    &["caddy"],
    &["squid"],
    &["php fpm", "phpfpm", "php"],
    &["java", "jvm", "tomcat", "jboss", "wildfly"],
    &["coredns"],
    &["bind9", "bind", "named"],
    &["unbound"],
    &["systemd resolved"],
    &["dnsmasq"],
    &["pdns", "powerdns"],
    &["chrony", "chronyd", "ntpd", "ntp", "timesyncd"],
    &["docker", "dockerd", "containerd"],
    &[
        "kubernetes",
        "k8s",
        "kube",
        "kubelet",
        "apiserver",
        "etcdmember",
    ],
    &["argocd", "argo"],
    &["flux", "fluxcd", "gotk"],
    &["prometheus"],
    &["thanos"],
    &["mimir", "cortex"],
    &["victoriametrics", "victoria metrics", "vmagent", "vmalert"],
    &["alertmanager"],
    &["grafana"],
    &["loki"],
    &["tempo"],
    &["jaeger"],
    &["fluentd"],
    &["fluentbit", "fluent bit"],
    &["promtail"],
    &["filebeat"],
    &["logstash"],
    &["rsyslog", "syslog ng"],
    &["vector"],
    &["ceph"],
    &["minio"],
    &["hdfs", "hadoop", "namenode", "datanode"],
    &["gluster", "glusterfs"],
    &["longhorn"],
    &["rook"],
    &["zfs", "zpool"],
    &["mdadm", "raid"],
    &["nfs"],
    &["velero"],
    &["barman"],
    &["restic"],
    &["borg", "borgbackup"],
    &["bacula"],
    &["vault", "openbao"],
    &["consul"],
    &["nomad"],
    &["jenkins"],
    &["gitlab"],
    &["github"],
    &["postfix"],
    &["exim"],
    &["dovecot"],
    &["cockroachdb", "cockroach", "crdb"],
    &["sql server", "mssql"],
    &["oracle", "oracledb"],
    &["db2"],
    &["clickhouse", "click house"],
    &["couchdb", "couch db", "couchbase"],
    &["influxdb"],
    &["neo4j"],
    &["tidb"],
    &["yugabyte", "yugabytedb"],
    &["aws", "alb", "sqs", "rds", "ec2", "cloudwatch"],
    &["azure"],
    &["gcp", "gce"],
    &["cloudflare"],
    &["openstack", "nova", "neutron"],
    &["keycloak"],
    &["openldap", "ldap", "slapd"],
    &["sshd", "ssh"],
    &["juniper", "junos"],
    &["cisco"],
    &["mikrotik"],
    &["ups", "apcupsd", "apc"],
    &["smartctl", "smartd"],
    &["solr"],
    &["hazelcast"],
    &["ignite"],
    &["spark"],
    &["flink"],
    &["airflow"],
    &["hive"],
    &["vmware", "vsphere", "esxi"],
    &["proxmox"],
    &["libvirt", "qemu"],
    &["windows"],
    &["sap"],
];

/// Names of services that are the host itself, or any program on it.
const GENERIC: &[&str] = &[
    "host",
    "filesystem",
    "app",
    "api",
    "network",
    "kernel",
    "cpu",
    "memory",
    "disk",
    "swap",
    "tls",
    "systemd",
    "tcp",
    "security",
    "sensors",
    "system",
    "linux",
    "node",
    "process",
    "service",
    "cron",
    "backup",
    "mail",
    "dns",
    "container",
    "exporter",
    "bonding",
    "smart",
    "web",
    "database",
    "http",
];

/// Products that speak another's language or do its work: what is known of the one is a hint for the
/// other, and never enough to act on.
const KIN: &[(&str, &str)] = &[
    ("cockroachdb", "postgresql"),
    ("yugabyte", "postgresql"),
    ("tidb", "mysql"),
    ("couchdb", "mongodb"),
    ("activemq", "rabbitmq"),
    ("pulsar", "kafka"),
    ("redpanda", "kafka"),
    ("scylla", "cassandra"),
    ("varnish", "nginx"),
    ("caddy", "nginx"),
    ("solr", "elasticsearch"),
    ("thanos", "prometheus"),
    ("mimir", "prometheus"),
    ("victoriametrics", "prometheus"),
    ("vector", "fluentbit"),
    ("exim", "postfix"),
];

/// Where products listen, by their own defaults: an address in a log line says who did not answer.
/// Ports that several use are left out, and small ones, which times and line numbers look like.
const LISTENERS: &[(u16, &str)] = &[
    (2049, "nfs"),
    (2181, "zookeeper"),
    (2379, "etcd"),
    (2380, "etcd"),
    (3306, "mysql"),
    (4222, "nats"),
    (5432, "postgresql"),
    (5672, "rabbitmq"),
    (6379, "redis"),
    (6432, "pgbouncer"),
    (6443, "kubernetes apiserver"),
    (8200, "vault"),
    (8500, "consul"),
    (9042, "cassandra"),
    (9090, "prometheus"),
    (9092, "kafka"),
    (9093, "alertmanager"),
    (9100, "node exporter"),
    (9104, "mysql exporter"),
    (9121, "redis exporter"),
    (9187, "postgres exporter"),
    (9200, "elasticsearch"),
    (9300, "elasticsearch"),
    (10250, "kubelet"),
    (11211, "memcached"),
    (27017, "mongodb"),
];

/// What usually listens at an address that ends in a port: `10.0.0.7:6379` is redis.
pub fn listener(address: &str) -> Option<&'static str> {
    let (_, port) = address.rsplit_once(':')?;
    let port: u16 = port.parse().ok()?;
    LISTENERS
        .iter()
        .find(|(p, _)| *p == port)
        .map(|(_, name)| *name)
}

/// Whether clients come to it for itself, and not for what is behind it as with a proxy.
pub fn serves_itself(product: Product) -> bool {
    let mut known = LISTENERS.iter().filter_map(|(_, name)| of_service(name));
    product.name() != "pgbouncer" && known.any(|p| p == product)
}

/// A product by its place in the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Product(usize);

impl Product {
    /// The product whose language it speaks.
    pub fn kin(self) -> Option<Self> {
        let (_, kin) = KIN.iter().find(|(name, _)| *name == self.name())?;
        table().get(kin).copied()
    }

    /// Its usual name.
    pub fn name(self) -> &'static str {
        PRODUCTS
            .get(self.0)
            .and_then(|names| names.first())
            .copied()
            .unwrap_or("")
    }
}

const _: () = assert!(PRODUCTS.len() <= u128::BITS as usize);

/// Some of the products.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Products(u128);

impl Products {
    /// Whether it is none.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether it is among them.
    pub fn contains(self, product: Product) -> bool {
        self.0 & (1 << product.0) != 0
    }

    /// Whether one of them is among the others.
    pub fn shares(self, others: Self) -> bool {
        self.0 & others.0 != 0
    }

    /// Those that are not among the others.
    pub fn without(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }

    /// Each of them, in the table's order.
    pub fn iter(self) -> impl Iterator<Item = Product> {
        let all = (0..PRODUCTS.len()).map(Product);
        all.filter(move |p| self.contains(*p))
    }
}

impl Extend<Product> for Products {
    fn extend<T: IntoIterator<Item = Product>>(&mut self, products: T) {
        products.into_iter().for_each(|p| self.0 |= 1 << p.0);
    }
}

impl FromIterator<Product> for Products {
    fn from_iter<T: IntoIterator<Item = Product>>(products: T) -> Self {
        let mut set = Self::default();
        set.extend(products);
        set
    }
}

/// How long the names are, as bits, by their first and last letters: nearly all words are none, which this
/// tells without a look into the table.
static LENGTHS: [u32; 64] = {
    let mut lengths = [0; 64];
    let mut product = 0;
    while product < PRODUCTS.len() {
        let mut name = 0;
        while name < PRODUCTS[product].len() {
            let letters = PRODUCTS[product][name].as_bytes();
            lengths[ends(letters, letters)] |= 1 << letters.len();
            name += 1;
        }
        product += 1;
    }
    lengths
};

/// A number for the first letter of one word and the last of another, be they small or capitals.
const fn ends(first: &[u8], last: &[u8]) -> usize {
    let (Some(first), Some(last)) = (first.first(), last.last()) else {
        return 0;
    };
    ((*first | 32) ^ ((*last | 32) << 1)) as usize % 64
}

/// Whether a name may begin as one word does and end as another, and have so many bytes.
fn may_be_name(first: &str, last: &str, length: usize) -> bool {
    let lengths = LENGTHS[ends(first.as_bytes(), last.as_bytes())];
    length < 32 && lengths >> length & 1 == 1
}

fn table() -> &'static FxHashMap<&'static str, Product> {
    static TABLE: OnceLock<FxHashMap<&'static str, Product>> = OnceLock::new();
    TABLE.get_or_init(|| {
        let each = PRODUCTS.iter().enumerate();
        each.flat_map(|(i, names)| names.iter().map(move |n| (*n, Product(i))))
            .collect()
    })
}

/// The products that the words of a text name, alone or as parts of metric names (`mysql_up`,
/// `KubePodNotReady`).
pub fn named_among(words: &Words) -> Products {
    let mut found: Products = words.iter().filter_map(named).collect();
    for (one, other) in words.iter().zip(words.iter().skip(1)) {
        for between in ["", " "] {
            if may_be_name(one, other, one.len() + between.len() + other.len()) {
                found.extend(named(&[one, between, other].concat()));
            }
        }
    }
    found
}

/// Products only as the name of a service: who "can't bind a socket" says nothing of a name server.
const PLAIN_WORDS: [&str; 2] = ["bind", "named"];

/// The product that a word names, in capitals or not.
pub(crate) fn named(word: &str) -> Option<Product> {
    if !may_be_name(word, word, word.len()) {
        return None;
    }
    let word = word.to_ascii_lowercase();
    let is_plain = PLAIN_WORDS.contains(&&*word);
    table().get(&*word).copied().filter(|_| !is_plain)
}

/// The text with the products that have another name for it called by that name.
pub fn renamed(text: &str, other: impl Fn(Product) -> Option<&'static str>) -> Cow<'_, str> {
    let mut renamed = String::new();
    let mut copied = 0;
    let is_part = |c: char| c.is_ascii_alphanumeric();
    let mut rest = 0;
    while let Some(start) = text[rest..].find(is_part).map(|at| rest + at) {
        let length = text[start..].find(|c| !is_part(c));
        let end = length.map_or(text.len(), |n| start + n);
        if let Some(name) = named(&text[start..end]).and_then(&other) {
            renamed.push_str(&text[copied..start]);
            renamed.push_str(name);
            copied = end;
        }
        rest = end;
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    renamed.push_str(&text[copied..]);
    Cow::Owned(renamed)
}

/// The product a service is, by its exact name or the first part of a unit's name. None: it is the
/// host itself or a program of the house's own.
pub fn of_service(service: &str) -> Option<Product> {
    entry_of_service(service).map(|(_, product)| product)
}

/// The name under which that product is known there: `mariadb` for `mariadb@shop.service`.
pub fn name_of_service(service: &str) -> Option<&'static str> {
    entry_of_service(service).map(|(name, _)| name)
}

fn entry_of_service(service: &str) -> Option<(&'static str, Product)> {
    let words = words::split(service);
    // What exports a product's metrics is a program of its own.
    if words.iter().any(|w| w == "exporter") {
        return None;
    }
    let spaced = words.spaced();
    let table = table();
    if let Some((name, product)) = table.get_key_value(spaced.as_str()) {
        return Some((*name, *product));
    }
    let mut begins = words.iter().map(|word| table.get_key_value(word));
    let first = begins.next()??;
    // `prometheus-alertmanager` is named after the house that it is of, and is the second.
    let second = begins.next().flatten().filter(|s| s.1 != first.1);
    let (name, product) = second.unwrap_or(first);
    Some((*name, *product))
}

/// Whether a service's name says no more than "this host" or "some program".
pub fn is_generic(service: &str) -> bool {
    GENERIC.contains(&service.to_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn products_are_found_in_metric_names_and_in_prose() {
        let check = |text, expected: &[&str]| {
            let mut found: Vec<_> = named_among(&words::split(text))
                .iter()
                .map(Product::name)
                .collect();
            found.sort_unstable();
            assert_eq!(found, expected, "{text}");
        };
        check("pg_stat_activity_max_tx", &["postgresql"]);
        check("SQL Server down", &["sql server"]);
        check("ClickHouseAsyncMetrics_Delay", &["clickhouse"]);
        check("the disk is full", &[]);
        check("redis behind haproxy", &["haproxy", "redis"]);
    }

    #[test]
    fn a_service_is_known_by_its_units_name() {
        for (unit, name) in [
            ("postgresql@15-main.service", Some("postgresql")),
            ("prometheus-alertmanager.service", Some("alertmanager")),
            ("redis-sentinel.service", Some("redis")),
            ("prometheus-node-exporter.service", None),
            ("shop-redis.service", None),
            ("", None),
        ] {
            assert_eq!(name_of_service(unit), name, "{unit}");
        }
    }

    #[test]
    fn a_product_is_called_as_what_it_speaks() {
        let kin = |text| renamed(text, |p| p.kin().map(Product::name)).into_owned();
        assert_eq!(
            kin("CockroachDB pool, crdb!"),
            "postgresql pool, postgresql!"
        );
        assert_eq!(kin("é tidb"), "é mysql");
        assert!(matches!(
            renamed("redis is full", |p| p.kin().map(Product::name)),
            Cow::Borrowed(_)
        ));
    }

    #[test]
    fn an_address_says_who_listens_there() {
        assert_eq!(listener("10.20.1.7:27017"), Some("mongodb"));
        for other in [
            "10.0.0.1:8080",
            "12:30:53.1",
            "redis",
            "a:",
            "::1",
            "[::1]:99999",
        ] {
            assert_eq!(listener(other), None, "{other}");
        }
    }

    #[test]
    fn every_name_stands_in_the_table_once() {
        let mut names: Vec<_> = PRODUCTS.iter().flat_map(|p| p.iter()).collect();
        let all = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), all);
    }
}
