//! The stores whose data Hale cannot compare, such as Redis or a queue, and those that services share.

use super::Schemas;
use crate::known_good::{Purpose, Snapshot, layout, tree};
use hale_model::pattern::Pattern;
use std::collections::BTreeSet;
use std::path::Path;

/// The directories of their client libraries.
const CLIENTS: &str = "aio_pika amqp amqplib bullmq bunny cassandra confluent_kafka elasticsearch \
    ioredis kafka kafkajs kombu mongodb mongoid nats pika predis pymongo redis valkey";

/// The address of such a store, a setting for one, or the import of its client.
static SIGN: Pattern = Pattern::new(
    r#"\b(rediss?|valkey|amqps?|mongodb(\+srv)?|nats|kafka)://|\b(redis|valkey|amqp|rabbitmq|mongo(db)?|kafka|broker)_?(url|uri|host)\b|(\bimport|\bfrom|\brequire\(?)\s*['"]?(redis|ioredis|valkey|pika|kombu|celery|pymongo|mongoose|mongodb|kafka\w*|amqplib|bullmq|sidekiq)\b"#,
);

/// What a service's addresses lead to.
#[derive(Debug, Clone, Default)]
pub struct Stores {
    /// The SQL databases.
    pub schemas: Schemas,
    /// The names of the other servers that may hold its data.
    pub others: BTreeSet<String>,
}

/// Returns whether a directory is such a library itself, and not another one's adapter for it.
pub(in crate::known_good) fn is_store_client(directory: &str) -> bool {
    let mut names = directory.rsplit('/');
    names
        .next()
        .is_some_and(|name| layout::is_in(CLIENTS, name))
        && names.next().is_some_and(tree::is_dependency)
}

/// Returns whether settings or code refer to such a store. The map can miss short connections.
pub(in crate::known_good) fn names_a_store(text: &str) -> bool {
    let is_comment = |line: &str| {
        let line = line.trim_start();
        line.starts_with(['#', ';', '*']) || line.starts_with("//")
    };
    SIGN.matches(text)
        && text
            .lines()
            .any(|line| !is_comment(line) && SIGN.matches(line))
}

impl Snapshot {
    /// Returns a database or a place for data that another service uses too.
    pub fn store_shared_with(&self, other: &Self) -> Option<String> {
        let mut databases = self.databases.schemas.keys();
        if let Some(name) = databases.find(|name| other.databases.schemas.contains_key(*name)) {
            return Some(name.clone());
        }

        let is_data = |of: &Self, path: &Path| {
            let place = of.places.get(path);
            place.is_some_and(|place| place.purpose == Purpose::Data) && !layout::is_shared(path)
        };
        let mut paths = self.places.keys();
        let path = paths.find(|path| is_data(self, path) && is_data(other, path))?;
        Some(path.display().to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_or_an_import_names_a_store_and_a_comment_does_not() {
        for (text, expected) in [
            ("QUEUE=amqps://mq.internal/orders", true),
            ("REDIS_HOST=cache", true),
            ("const Cache = require('ioredis')", true),
            ("from pymongo import MongoClient", true),
            (
                "# cache = redis://localhost\nurl = https://a.example",
                false,
            ),
            ("import rediscover", false),
        ] {
            assert_eq!(names_a_store(text), expected, "{text}");
        }
    }
}
