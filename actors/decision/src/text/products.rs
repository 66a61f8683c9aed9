//! Finds the products that a text mentions, using the table in [`hale_model::products`].
//!
//! A playbook for one product does not apply to another, however similar the wording. A service
//! tag alone is a weak hint, because it often describes the host rather than the fault.

use hale_model::products::{self as table, PRODUCTS};
use std::borrow::Cow;

/// Service names that denote the host itself or an arbitrary program on it.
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

/// Pairs in which the first product implements the protocol or the function of the second.
/// Knowledge about the second is a hint for the first, but never sufficient to act on.
const COMPATIBLE_PRODUCTS: &[(&str, &str)] = &[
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

/// Returns the default listener at an address that ends in a port: `redis` for `10.0.0.7:6379`.
pub fn listener(address: &str) -> Option<&'static str> {
    let (_, port) = address.rsplit_once(':')?;
    table::default_listener(port.parse().ok()?)
}

/// A product that ranking distinguishes from others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Product(table::Product);

impl Product {
    /// Returns the product that this one is compatible with.
    pub fn compatible(self) -> Option<Self> {
        let (_, other) = COMPATIBLE_PRODUCTS
            .iter()
            .find(|(name, _)| *name == self.name())?;
        table::Product::by_name(other).map(Self)
    }

    /// Returns the canonical name.
    pub fn name(self) -> &'static str {
        self.0.name()
    }

    /// Returns whether it is a server that clients on other hosts name in their errors. A host that
    /// names NFS or Kubernetes has a part of it.
    pub(crate) fn may_be_remote(self) -> bool {
        self.0.is_backend() && !["nfs", "kubernetes"].contains(&self.name())
    }

    fn bit(self) -> u128 {
        1 << self.0.index()
    }
}

const _: () = assert!(PRODUCTS.len() <= u128::BITS as usize);

/// A set of products.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Products(u128);

impl Products {
    /// Returns the known products among some software.
    pub fn of<'a>(software: impl Iterator<Item = &'a String>) -> Self {
        software.filter_map(|name| of_service(name)).collect()
    }

    /// Returns whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns whether the set contains `product`.
    pub fn contains(self, product: Product) -> bool {
        self.0 & product.bit() != 0
    }

    /// Returns whether the two sets intersect.
    pub fn shares(self, others: Self) -> bool {
        self.0 & others.0 != 0
    }

    /// Returns the set difference.
    pub fn without(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }

    /// Iterates over the products in table order.
    pub fn iter(self) -> impl Iterator<Item = Product> {
        let all = table::Product::all().map(Product);
        all.filter(move |p| self.contains(*p))
    }
}

impl Extend<Product> for Products {
    fn extend<T: IntoIterator<Item = Product>>(&mut self, products: T) {
        products.into_iter().for_each(|p| self.0 |= p.bit());
    }
}

impl FromIterator<Product> for Products {
    fn from_iter<T: IntoIterator<Item = Product>>(products: T) -> Self {
        let mut set = Self::default();
        set.extend(products);
        set
    }
}

/// A bit mask of name lengths for each hash of a first and a last letter. This filter rejects
/// nearly all words without a table lookup.
static LENGTHS: [u32; 64] = {
    let mut lengths = [0; 64];
    let mut product = 0;
    while product < PRODUCTS.len() {
        let mut name = 0;
        while name < PRODUCTS[product].names.len() {
            let letters = PRODUCTS[product].names[name].as_bytes();
            lengths[hash_ends(letters, letters)] |= 1 << letters.len();
            name += 1;
        }
        product += 1;
    }
    lengths
};

/// Hashes the first letter of one word and the last letter of another, ignoring case.
const fn hash_ends(first: &[u8], last: &[u8]) -> usize {
    let (Some(first), Some(last)) = (first.first(), last.last()) else {
        return 0;
    };
    ((*first | 32) ^ ((*last | 32) << 1)) as usize % 64
}

/// Returns whether a name of `length` bytes may start like `first` and end like `last`.
fn may_be_name(first: &str, last: &str, length: usize) -> bool {
    let lengths = LENGTHS[hash_ends(first.as_bytes(), last.as_bytes())];
    length < 32 && lengths >> length & 1 == 1
}

/// Returns the products that the words mention, alone or within metric names (`mysql_up`,
/// `KubePodNotReady`).
pub fn named_among<'w>(words: impl Iterator<Item = &'w str> + Clone) -> Products {
    let mut found: Products = words.clone().filter_map(named).collect();
    for (one, other) in words.clone().zip(words.skip(1)) {
        for between in ["", " "] {
            if may_be_name(one, other, one.len() + between.len() + other.len()) {
                found.extend(named(&[one, between, other].concat()));
            }
        }
    }
    found
}

/// Aliases that count only in service names: "cannot bind a socket" is not about a name server.
const PLAIN_WORDS: [&str; 2] = ["bind", "named"];

/// Returns the product that a word names, ignoring case.
pub(crate) fn named(word: &str) -> Option<Product> {
    if !may_be_name(word, word, word.len()) {
        return None;
    }
    let word = word.to_ascii_lowercase();
    let is_plain = PLAIN_WORDS.contains(&&*word);
    table::Product::by_name(&word)
        .filter(|_| !is_plain)
        .map(Product)
}

/// Replaces each product name in `text` for which `other` returns a replacement.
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

/// Returns the product that a service or unit name denotes. Returns `None` for the host itself and
/// for in-house programs.
pub fn of_service(service: &str) -> Option<Product> {
    table::of_service(service).map(Product)
}

/// Returns whether a service name means no more than "this host" or "some program".
pub fn is_generic(service: &str) -> bool {
    GENERIC.contains(&service.to_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::words;

    #[test]
    fn products_are_found_in_metric_names_and_in_prose() {
        let check = |text, expected: &[&str]| {
            let mut found: Vec<_> = named_among(words::split(text).iter())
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
    fn a_product_is_renamed_to_its_compatible_product() {
        let compatible = |text| renamed(text, |p| p.compatible().map(Product::name)).into_owned();
        assert_eq!(
            compatible("CockroachDB pool, crdb!"),
            "postgresql pool, postgresql!"
        );
        assert_eq!(compatible("é tidb"), "é mysql");
        assert!(matches!(
            renamed("redis is full", |p| p.compatible().map(Product::name)),
            Cow::Borrowed(_)
        ));
    }

    #[test]
    fn a_default_port_identifies_the_listener() {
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
}
