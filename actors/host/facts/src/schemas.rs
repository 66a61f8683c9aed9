//! Reads the schemas of a service that is an SQL server.

mod mysql;
mod postgres;
#[cfg(test)]
mod tests;

use crate::facts::Facts;
use hale_host::clients::is_server;
use hale_snapshots::known_good::data::{READ_TIMEOUT, Schema, Unreadable};

/// Returns the schema of a service that is a PostgreSQL or MySQL server.
pub async fn of_server(facts: &Facts) -> Option<Result<Schema, Unreadable>> {
    let read = async {
        if is_server(facts.target(), "postgresql") {
            Some(Box::pin(postgres::read(facts)).await)
        } else if is_server(facts.target(), "mysql") {
            Some(Box::pin(mysql::read(facts)).await)
        } else {
            None
        }
    };
    tokio::time::timeout(READ_TIMEOUT, read)
        .await
        .unwrap_or_else(|_| Some(Err("it did not respond in time".into())))
}
