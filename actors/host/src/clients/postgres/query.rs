//! Runs one statement in a transaction of its own, with a timeout and cancellation.

use super::Failure;
use super::values::{self, Bound};
use crate::Stop;
use crate::clients::{Error, MAX_ROWS, Rows, shortened};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde_json::Value;
use std::time::Duration;
use tokio::time::timeout;
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

/// The server's timeout is this much shorter than the step's, so that its error arrives first.
const SERVER_TIMEOUT_MARGIN: Duration = Duration::from_millis(200);
/// How long a cancelled query may take to end.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a read-only query may continue after a stop request. Most finish in this time, and each
/// cancellation is an error in the server's log.
const CANCEL_DELAY: Duration = Duration::from_millis(400);
/// Prefixes of the statements that cannot run in a transaction.
const NON_TRANSACTIONAL: [&str; 6] = [
    "ROLLBACK PREPARED",
    "VACUUM",
    "ALTER SYSTEM",
    "CREATE INDEX CONCURRENTLY",
    "REINDEX",
    "CLUSTER",
];

/// A statement with its values.
#[derive(Debug, Clone)]
pub struct Query<'a> {
    /// The statement, with `$1`, `$2`, … as placeholders.
    pub text: &'a str,
    /// Their values.
    pub bind: Vec<Value>,
    /// Whether it may write. Otherwise its transaction is read-only.
    pub writes: bool,
    /// Whether it returns the statements to run, in the column `statement`.
    pub generates: bool,
    /// Whether it runs on a new connection instead of the kept one.
    pub new_connection: bool,
    /// The server's limit for it.
    pub timeout: Duration,
}

impl<'a> Query<'a> {
    /// Returns a query for a read-only transaction.
    pub fn read_only(text: &'a str, bind: Vec<Value>, timeout: Duration) -> Self {
        Self {
            text,
            bind,
            writes: false,
            generates: false,
            new_connection: false,
            timeout,
        }
    }

    /// Runs the statement. After a stop request, `cancel` ends it on the server too.
    pub(super) async fn run(
        &self,
        client: &Client,
        cancel: BoxFuture<'_, ()>,
        mut stop: Stop,
    ) -> Result<Rows, Error> {
        let mut work = Box::pin(self.run_all(client));
        tokio::select! {
            rows = &mut work => return rows,
            () = stop.requested() => {}
        }
        if self.writes || timeout(CANCEL_DELAY, &mut work).await.is_err() {
            let _ = timeout(CANCEL_TIMEOUT, cancel).await;
            let _ = timeout(CANCEL_TIMEOUT, &mut work).await;
        }
        Err(Error::Interrupted)
    }

    /// Runs the query and any statements that it generates, and returns the last result.
    async fn run_all(&self, client: &Client) -> Result<Rows, Error> {
        let own = self.in_transaction(client).await?;
        if !self.generates {
            return Ok(own);
        }
        let mut last = Rows::default();
        for generated in self.generated(&own)? {
            last = generated.in_transaction(client).await?;
        }
        Ok(last)
    }

    /// Returns the statements in the result of this query.
    pub(super) fn generated<'r>(&self, own: &'r Rows) -> Result<Vec<Query<'r>>, Error> {
        if own.count > own.rows.len() as u64 {
            return Err(Error::Failed("too many statements; add a LIMIT".into()));
        }
        let mut all = vec![];
        for row in &own.rows {
            let missing = || Error::Failed("the column `statement` has no text".into());
            let text = row["statement"].as_str().ok_or_else(missing)?;
            let mut generated = Query::read_only(text, vec![], self.timeout);
            generated.writes = self.writes;
            all.push(generated);
        }
        Ok(all)
    }

    /// Leaves no transaction open, whatever the result.
    async fn in_transaction(&self, client: &Client) -> Result<Rows, Error> {
        let limit = self.timeout.saturating_sub(SERVER_TIMEOUT_MARGIN);
        let limit = limit.max(SERVER_TIMEOUT_MARGIN).as_millis();
        let start = self.text.trim_start().to_ascii_uppercase();
        let is_alone = self.writes && NON_TRANSACTIONAL.iter().any(|word| start.starts_with(word));
        let begin = match (is_alone, self.writes) {
            (true, _) => format!("SET statement_timeout = {limit}"),
            (_, true) => format!("BEGIN READ WRITE; SET LOCAL statement_timeout = {limit}"),
            (_, false) => format!("BEGIN READ ONLY; SET LOCAL statement_timeout = {limit}"),
        };
        let mut open = OpenTransaction((!is_alone).then_some(client));
        let rows = match client.batch_execute(&begin).await {
            Ok(()) => self.execute(client).await,
            Err(e) => Err(failed(e)),
        };
        if open.0.take().is_none() {
            return rows;
        }
        let end = if rows.is_ok() { "COMMIT" } else { "ROLLBACK" };
        let ended = client.batch_execute(end).await.map_err(failed);
        rows.and_then(|rows| ended.map(|()| rows))
    }

    async fn execute(&self, client: &Client) -> Result<Rows, Error> {
        let statement = client.prepare(self.text).await.map_err(failed)?;
        if statement.params().len() != self.bind.len() {
            return Err(Error::Failed(format!(
                "the query has {} parameters, but {} values are bound",
                statement.params().len(),
                self.bind.len()
            )));
        }
        let bound: Vec<Bound> = self.bind.iter().map(Bound).collect();
        let params: Vec<&(dyn ToSql + Sync)> = bound.iter().map(|b| b as _).collect();
        if statement.columns().is_empty() {
            let affected = client.execute(&statement, &params).await.map_err(failed)?;
            return Ok(Rows::new(vec![], 0, affected));
        }
        let rows = client.query(&statement, &params).await.map_err(failed)?;
        let objects = rows.iter().take(MAX_ROWS).map(values::object);
        let objects = objects.collect::<Result<_, _>>()?;
        Ok(Rows::new(objects, rows.len() as u64, rows.len() as u64))
    }
}

/// Rolls back when a query is dropped, so that the kept connection does not idle in a transaction.
struct OpenTransaction<'a>(Option<&'a Client>);

impl Drop for OpenTransaction<'_> {
    fn drop(&mut self) {
        if let Some(client) = self.0 {
            // The first poll queues the statement.
            let _ = client.batch_execute("ROLLBACK").now_or_never();
        }
    }
}

fn failed(error: tokio_postgres::Error) -> Error {
    Error::Failed(shortened(&Failure::from(error).to_string()))
}
