//! Reads the schemas and migration tables of a PostgreSQL server.

use crate::facts::Facts;
use crate::role;
use futures_util::TryStreamExt;
use hale_host::clients::Error;
use hale_host::clients::postgres::{Failure, Instance};
use hale_snapshots::known_good::data::{MIGRATION_TABLE, Schema, Unreadable};
use tokio_postgres::{Client, SimpleQueryMessage};

const MAX_DATABASES: usize = 32;
/// A migration in progress holds locks, behind which Hale must not queue. Without row security, a
/// policy causes an error instead of hiding a migration's row.
const SETTINGS: &str = "SET default_transaction_read_only = on; SET lock_timeout = 500; \
    SET statement_timeout = 3000; SET jit = off; SET row_security = off";
const DATABASES: &str = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate";
const OUTLINE: &str = include_str!("outline.sql");
const OBJECTS: &str = include_str!("objects.sql");

pub(super) async fn read(facts: &Facts) -> Result<Schema, Unreadable> {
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

pub(super) async fn of_process(pid: i32) -> Result<Schema, Error> {
    let server = Instance::of_process(pid)?;
    let databases = rows(&server.session(None).await?, DATABASES)
        .await?
        .concat();
    if databases.len() > MAX_DATABASES {
        return Err(Error::Failed("it has more than 32 databases".into()));
    }

    let mut schema = Schema::empty();
    for database in databases {
        let client = server.session(Some(&database)).await?;
        Box::pin(add_database(&mut schema, &client, &database)).await?;
    }
    Ok(schema.bounded())
}

async fn add_database(schema: &mut Schema, client: &Client, database: &str) -> Result<(), Error> {
    let name_of = |quoted: &str| {
        let name = quoted.trim_start_matches("public.").replace('"', "");
        format!("{database}.{name}")
    };
    client
        .batch_execute(SETTINGS)
        .await
        .map_err(Failure::from)?;

    // The locks come first, so that a migration which commits meanwhile shows in the definitions.
    for row in rows(client, OUTLINE).await? {
        let [quoted, kind, columns, outline, is_locked] = &row[..] else {
            continue;
        };
        let name = name_of(quoted);
        schema
            .add_outline(&name, outline)
            .map_err(|why| Error::Failed(why.to_string()))?;
        if is_locked == "t" {
            schema.locked = Some(format!("{name:.150}"));
        }
        if kind == "r" && MIGRATION_TABLE.matches(&name) {
            for line in copy(client, quoted).await?.lines() {
                let values = line.split('\t').map(str::to_owned);
                schema
                    .add_migration(&name, &Vec::from_iter(columns.split('\t').zip(values)))
                    .map_err(|why| Error::Failed(why.to_string()))?;
            }
        }
    }

    for row in rows(client, OBJECTS).await? {
        if let [quoted, checksum] = &row[..] {
            schema.add_definition(&name_of(quoted), checksum);
        }
    }
    Ok(())
}

/// Returns a table's rows. Unlike a query, this evaluates no view, cast or index expression of its owner.
async fn copy(client: &Client, quoted: &str) -> Result<String, Failure> {
    let lines = client.copy_out(&format!("COPY {quoted} TO STDOUT")).await?;
    let lines: Vec<_> = lines.try_collect().await?;
    Ok(String::from_utf8_lossy(&lines.concat()).into_owned())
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
