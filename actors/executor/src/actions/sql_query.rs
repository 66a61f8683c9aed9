//! `sql_query`: one statement on a PostgreSQL server.

use super::{Attempt, Tried};
use crate::actions::ActionError::{self, Failed, Invalid};
use crate::run::ActionResult;
use hale_host::clients::postgres::{DEFAULT_NAME, Owner, Query};
use hale_host::clients::{Error, MAX_RESULT_BYTES, MAX_ROWS, Rows};
use hale_playbooks::steps::sql_query::SqlStep;
use hale_playbooks::{Env, Template};
use serde_json::{Value, json};

pub(super) async fn run(attempt: &Attempt<'_>, step: &SqlStep) -> Tried {
    let name = step.database.as_ref().map(|name| attempt.text(name));
    let name = name.transpose()?;
    let bind: Result<_, _> = step.bind.iter().map(|b| b.render(attempt.env)).collect();
    let query = Query {
        text: &step.query,
        bind: bind?,
        writes: step.writes,
        generates: step.generates,
        new_connection: step.new_connection,
        timeout: attempt.perform.timeout,
    };
    let stop = attempt.stop.clone();
    let (server, rows) = if step.as_owner {
        let owner = owner(step, attempt.env)?;
        let rows = Box::pin(owner.run(&query, stop)).await;
        ("the server".to_owned(), rows)
    } else {
        let databases = &attempt.tools.resources.clients.postgres;
        let name = databases
            .choose(name.as_deref(), attempt.context.service.as_ref())
            .map_err(|e| Invalid(e.to_string()))?;
        let rows = Box::pin(databases.run(name, &query, stop)).await;
        (format!("database `{name}`"), rows)
    };
    Ok(match rows {
        Ok(rows) => result_of(rows, step.expect_rows),
        Err(error) => failure(&server, error),
    })
}

/// Returns the server and the database of a step with `as_owner`.
pub(super) fn owner(step: &SqlStep, env: &Env) -> Result<Owner, ActionError> {
    let text = |value: Option<&Template>| value.map(|v| super::text(v, env)).transpose();
    let (port, dbname) = (text(step.port.as_ref())?, text(step.dbname.as_ref())?);
    let dbname = dbname.as_deref().unwrap_or(DEFAULT_NAME);
    Owner::of_target(&crate::facts::target(env), port.as_deref(), dbname).map_err(|error| {
        Failed(format!(
            "failed to find the local PostgreSQL server: {error}"
        ))
    })
}

/// Returns the result of a statement that ran.
pub(super) fn result_of(rows: Rows, expect_rows: Option<u64>) -> ActionResult {
    let (count, affected) = (rows.count, rows.affected);
    let is_cut = count > rows.rows.len() as u64;
    let result = json!({
        "rows": rows.rows, "row_count": count, "affected": affected, "cut": is_cut,
    });
    let note = match is_cut {
        true => format!(" (truncated to {MAX_ROWS} rows, {MAX_RESULT_BYTES} bytes)"),
        false => String::new(),
    };
    match expect_rows {
        Some(wanted) if wanted != count => {
            let message = format!("the query returned {count} rows, expected {wanted}");
            ActionResult::failed(result, message)
        }
        _ => ActionResult::success(result, format!("{affected} rows{note}")),
    }
}

/// Returns the result of a statement or command that did not run.
pub(super) fn failure(server: &str, error: Error) -> ActionResult {
    let message = match error {
        Error::Interrupted => return ActionResult::interrupted(),
        Error::Failed(why) => why,
        Error::Connect(_, why) => format!(
            "failed to connect to {server}: {why}; check that it is running and that Hale has access"
        ),
    };
    ActionResult::failed(Value::Null, message)
}
