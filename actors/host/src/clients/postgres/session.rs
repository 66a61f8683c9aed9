//! An open connection to PostgreSQL.

use super::Failure;
use std::collections::BTreeMap;
use tokio_postgres::{Client, SimpleQueryMessage};

/// The values of a row by column, without those that are null.
pub type TextRow = BTreeMap<String, String>;

/// A connection, which closes when it is dropped.
#[derive(Debug)]
pub struct Session(pub(super) Client);

impl Session {
    /// Runs a query with the simple protocol, which takes 1 round trip and works through a pooler.
    ///
    /// # Errors
    /// If the query or the connection fails.
    pub async fn text_rows(&self, query: &str) -> Result<Vec<TextRow>, Failure> {
        let mut rows = vec![];
        for message in self.0.simple_query(query).await? {
            if let SimpleQueryMessage::Row(row) = message {
                let values = row.columns().iter().enumerate().filter_map(|(i, column)| {
                    Some((column.name().to_owned(), row.try_get(i).ok()??.to_owned()))
                });
                rows.push(values.collect());
            }
        }
        Ok(rows)
    }
}
