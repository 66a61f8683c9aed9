//! `mysql_query`: one statement on the target's MySQL or MariaDB server.

use super::sql_query::{failure, result_of};
use super::{Attempt, Tried, undo};
use crate::actions::ActionError::{self, Failed, Invalid};
use crate::run::ActionResult;
use hale_host::clients::mysql::{Batch, Server};
use hale_host::clients::{Error, Rows};
use hale_playbooks::steps::StepType;
use hale_playbooks::steps::mysql_query::MysqlStep;
use hale_playbooks::steps::mysql_query::statement::{Statement, literal};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const SERVER: &str = "the MySQL server";
/// The error of `KILL` for a session that has already ended.
const NO_SUCH_SESSION: u32 = 1094;
const COUNT_AFFECTED: &str = "SELECT ROW_COUNT() AS hale_affected;\n";

/// The value of a global variable, as SQL.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    variable: String,
    value: String,
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &MysqlStep) -> Tried {
    let statement = Statement::parse(&step.query).map_err(Invalid)?;
    let texts = render(attempt, step, &statement)?;
    if let (Some(variable), [text]) = (statement.global_variable(), &texts[..]) {
        let value = text.split_once('=').map_or("", |(_, value)| value.trim());
        return set_global(attempt, variable, value).await;
    }
    let suffix = if step.writes { COUNT_AFFECTED } else { "" };
    let script: Vec<_> = texts.iter().map(|t| format!("{t};\n{suffix}")).collect();
    let batch = send(attempt, &server(attempt)?, &script.concat(), step.writes).await;
    Ok(match batch {
        Ok(batch) if statement.verb() == "KILL" => {
            let ended = texts.len().saturating_sub(batch.errors.len());
            let message = format!("ended {ended} of {} sessions", texts.len());
            let result = json!({ "rows": [], "row_count": 0, "affected": ended });
            ActionResult::success(result, message)
        }
        Ok(batch) => result_of(rows(batch), step.expect_rows),
        Err(error) => failure(SERVER, error),
    })
}

/// Returns the statement's text, once or for each item.
fn render(
    attempt: &Attempt<'_>,
    step: &MysqlStep,
    statement: &Statement,
) -> Result<Vec<String>, ActionError> {
    let values = step.templates().into_iter().map(|t| t.render(attempt.env));
    let mut values: Vec<Value> = values.collect::<Result<_, _>>()?;
    let items = match values.first_mut().filter(|_| step.for_each.is_some()) {
        None => return Ok(vec![statement.render(&values).map_err(Invalid)?]),
        Some(Value::Array(items)) => std::mem::take(items),
        Some(_) => return Err(Invalid("`for_each` is not a list".into())),
    };
    let texts = items.into_iter().map(|item| {
        values[0] = item;
        statement.render(&values).map_err(Invalid)
    });
    texts.collect()
}

fn rows(batch: Batch) -> Rows {
    let all = batch.results.into_iter().flatten();
    let (counts, rows): (Vec<_>, Vec<_>) = all.partition(|row| row.get("hale_affected").is_some());
    let changed = counts
        .iter()
        .filter_map(|row| row["hale_affected"].as_u64());
    let count = rows.len() as u64;
    Rows::new(rows, count, changed.fold(count, u64::saturating_add))
}

async fn set_global(attempt: &Attempt<'_>, variable: &str, value: &str) -> Tried {
    let state = |value: String| {
        let variable = variable.to_owned();
        undo::State::Mysql(State { variable, value })
    };
    let previous = read(attempt, variable).await?;
    let change = attempt.change(
        state(literal(&previous).map_err(Invalid)?),
        state(value.into()),
    );
    change.await?;
    let value = read(attempt, variable).await?;
    let message = format!("set {variable} from {previous} to {value}");
    let result = json!({ "value": value, "previous": previous, "changed": value != previous });
    Ok(ActionResult::success(result, message))
}

pub(super) async fn set(attempt: &Attempt<'_>, state: State) -> Result<bool, ActionError> {
    let State { variable, value } = state;
    let previous = read(attempt, &variable).await?;
    let script = format!("SET GLOBAL {variable} = {value};\n");
    let sent = send(attempt, &server(attempt)?, &script, true).await;
    sent.map_err(|e| Failed(format!("failed to set {variable}: {e}")))?;
    Ok(read(attempt, &variable).await? != previous)
}

async fn read(attempt: &Attempt<'_>, variable: &str) -> Result<Value, ActionError> {
    let script = format!("SELECT @@global.{variable} AS value;\n");
    let sent = send(attempt, &server(attempt)?, &script, false).await;
    let batch = sent.map_err(|e| Failed(format!("failed to read {variable}: {e}")))?;
    let row = batch.results.into_iter().flatten().next();
    let value = row.and_then(|row| row.get("value").cloned());
    value.ok_or_else(|| Failed(format!("failed to read {variable}: no result")))
}

fn server(attempt: &Attempt<'_>) -> Result<Server, ActionError> {
    let target = crate::facts::target(attempt.env);
    let found = attempt.tools.resources.clients.mysql(&target);
    found.map(|found| found.server).ok_or_else(|| {
        Invalid(
            "the service has no MySQL server; add `[[telemetry.mysql]]`, or set `mysql_connect`"
                .into(),
        )
    })
}

/// Runs statements. Only [`NO_SUCH_SESSION`] is left among the batch's errors.
async fn send(
    attempt: &Attempt<'_>,
    server: &Server,
    script: &str,
    writes: bool,
) -> Result<Batch, Error> {
    let (timeout, mut stop) = (attempt.perform.timeout, attempt.stop.clone());
    let work = Box::pin(async {
        match writes {
            true => server.write(script, timeout).await,
            false => server.read(script, timeout).await,
        }
    });
    let batch = tokio::select! {
        biased;
        () = stop.requested() => return Err(Error::Interrupted),
        batch = work => batch?,
    };
    match batch.errors.iter().find(|(n, _)| *n != NO_SUCH_SESSION) {
        Some((_, why)) => Err(Error::Failed(why.clone())),
        None => Ok(batch),
    }
}
