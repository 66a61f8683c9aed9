//! Reads the schemas and migration tables of a PostgreSQL server.

use super::{MIGRATION_TABLE, Schema};
use crate::clients::postgres::Instance;
use crate::clients::{Error, postgres::Failure};
use crate::facts::Facts;
use crate::known_good::role;
use futures_util::TryStreamExt;
use tokio_postgres::{Client, SimpleQueryMessage};

const MAX_DATABASES: usize = 32;
/// A migration in progress holds locks, behind which Hale must not queue.
const SETTINGS: &str = "SET default_transaction_read_only = on; SET lock_timeout = 500; SET statement_timeout = 3000; SET jit = off";
const DATABASES: &str = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate";
const TABLES: &str = include_str!("tables.sql");

pub(super) async fn read(facts: &Facts) -> Result<Schema, super::Unreadable> {
    let (main, _) = role::processes(facts, &["postgres", "postmaster"])
        .await
        .map_err(|_| "it has no server process")?;
    role::unless_rejected(
        (main.pid, main.started_ticks),
        Box::pin(of_process(main.pid)),
    )
    .await
    .map_err(|error| error.to_string().into())
}

async fn of_process(pid: i32) -> Result<Schema, Error> {
    let (server, mut schema) = (Instance::of_process(pid)?, Schema::default());
    let databases = rows(&server.session(None).await?, DATABASES)
        .await?
        .concat();
    if databases.len() > MAX_DATABASES {
        return Err(Error::Failed("it has more than 32 databases".into()));
    }
    for database in databases {
        let client = server.session(Some(&database)).await?;
        client
            .batch_execute(SETTINGS)
            .await
            .map_err(Failure::from)?;
        for row in rows(&client, TABLES).await? {
            let [quoted, kind, columns, definition] = &row[..] else {
                continue;
            };
            let name = format!(
                "{database}.{}",
                quoted.trim_start_matches("public.").replace('"', "")
            );
            schema
                .add_table(&name, definition)
                .map_err(|why| Error::Failed(why.0))?;
            if kind == "r" && MIGRATION_TABLE.matches(&name) {
                // Unlike a query, this evaluates no view, cast or index expression of the table's owner.
                let copy = client
                    .copy_out(&format!("COPY {quoted} TO STDOUT"))
                    .await
                    .map_err(Failure::from)?;
                let lines: Vec<_> = copy.try_collect().await.map_err(Failure::from)?;
                for line in String::from_utf8_lossy(&lines.concat()).lines() {
                    let row = Vec::from_iter(
                        columns.split('\t').zip(line.split('\t').map(str::to_owned)),
                    );
                    schema
                        .add_migration(&name, &row)
                        .map_err(|why| Error::Failed(why.0))?;
                }
            }
        }
    }
    Ok(schema)
}

async fn rows(client: &Client, query: &str) -> Result<Vec<Vec<String>>, Error> {
    let row = |message| match message {
        SimpleQueryMessage::Row(row) => Some(
            (0..row.len())
                .map(|at| {
                    row.try_get(at)
                        .ok()
                        .flatten()
                        .unwrap_or_default()
                        .to_owned()
                })
                .collect(),
        ),
        _ => None,
    };
    Ok(client
        .simple_query(query)
        .await
        .map_err(Failure::from)?
        .into_iter()
        .filter_map(row)
        .collect())
}
