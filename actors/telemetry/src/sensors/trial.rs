//! Reads the databases and logs of a configuration once, without a node.

use super::{Source, now};
use crate::config::TelemetryConfig;
use crate::sources::journal::sensor::Journald;
use crate::sources::logs::sensor::Logs;
use crate::sources::mysql::sensor::Mysql;
use crate::sources::postgres::sensor::Postgres;
use crate::sources::redis::sensor::Redis;
use crate::sources::syslog::Router;
use hale_model::SourceStatus;
use std::sync::Arc;

/// Returns whether each database, each log file and the journal can be read. Stores nothing.
pub async fn read_once(config: &TelemetryConfig) -> Vec<SourceStatus> {
    let mut sources = Vec::new();
    for server in config.postgres.iter().cloned() {
        sources.push(Source::Postgres(Box::new(Postgres::new(
            server,
            Arc::default(),
        ))));
    }
    for server in config.mysql.iter().cloned() {
        sources.push(Source::Mysql(Mysql::new(server, config.interval.0)));
    }
    sources.extend(
        config
            .redis
            .iter()
            .cloned()
            .map(Redis::new)
            .map(Source::Redis),
    );
    let limits = &config.limits;
    sources.push(Source::Logs(Logs::new(
        config.logs.clone(),
        limits.clone(),
        None,
    )));
    if let Some(journal) = &config.journal {
        let journald = Journald::start(journal, Router::default(), limits, None).await;
        sources.push(Source::Journal(journald));
    }
    let mut status = Vec::new();
    for source in &mut sources {
        status.extend(source.read(now()).await.status);
    }
    status
}
