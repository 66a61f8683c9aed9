//! `redis_command`: one command on the target's Redis server.

use super::sql_query::failure;
use super::{Attempt, Tried, undo};
use crate::actions::ActionError::{self, Failed, Invalid, Refused};
use crate::run::ActionResult;
use hale_host::clients::Error;
use hale_host::clients::redis::{classify, parse_info, typed};
use hale_model::redact::MASK;
use hale_playbooks::steps::redis_command::RedisStep;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The value of a setting.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    setting: String,
    value: String,
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &RedisStep) -> Tried {
    let argv = attempt.argv(&step.argv)?;
    if step.is("CONFIG SET") {
        return config_set(attempt, &argv).await;
    }
    let reply = match send(attempt, &argv).await {
        Ok(reply) => reply,
        // The server closes the connection instead of replying.
        Err(Error::Connect(_, why)) if step.is("SHUTDOWN") && why.contains("end of file") => {
            Value::Null
        }
        Err(error) => return Ok(failure("the Redis server", error)),
    };
    let result = match &reply {
        Value::String(text) if step.is("INFO") || step.is("CLUSTER INFO") => {
            json!({ "info": parse_info(text) })
        }
        Value::Array(items) if step.is("CONFIG GET") => json!({ "config": settings(items) }),
        _ => json!({ "reply": reply }),
    };
    let command = argv.first().map_or("", String::as_str);
    Ok(ActionResult::success(
        result,
        format!("{command} succeeded"),
    ))
}

fn settings(items: &[Value]) -> Map<String, Value> {
    let pairs = items.chunks_exact(2).filter_map(|pair| {
        let (name, value) = (pair[0].as_str()?, pair[1].as_str()?);
        let is_masked = is_password(name) && !value.is_empty();
        Some((name.to_owned(), typed(if is_masked { MASK } else { value })))
    });
    pairs.collect()
}

/// Returns whether a setting is one such as `requirepass`, `masterauth` or `tls-key-file-pass`.
fn is_password(setting: &str) -> bool {
    let setting = setting.to_ascii_lowercase();
    setting.ends_with("pass") || setting.ends_with("auth")
}

async fn config_set(attempt: &Attempt<'_>, argv: &[String]) -> Tried {
    let [_, _, setting, value] = argv else {
        return Err(Invalid(
            "`CONFIG SET` takes one setting and one value in a step".into(),
        ));
    };
    if is_password(setting) {
        return Err(Refused(format!(
            "{setting} is a password, which a step cannot set"
        )));
    }
    let state = |value: &str| {
        let (setting, value) = (setting.clone(), value.to_owned());
        undo::State::Redis(State { setting, value })
    };
    let previous = read(attempt, setting).await?;
    attempt.change(state(&previous), state(value)).await?;
    let value = read(attempt, setting).await?;
    let changed = value != previous;
    let result =
        json!({ "value": typed(&value), "previous": typed(&previous), "changed": changed });
    let message = format!("set {setting} from `{previous}` to `{value}`");
    Ok(ActionResult::success(result, message))
}

pub(super) async fn set(attempt: &Attempt<'_>, state: State) -> Result<bool, ActionError> {
    let State { setting, value } = state;
    if read(attempt, &setting).await? == value {
        return Ok(false);
    }
    let sent = send(attempt, &["CONFIG", "SET", &setting, &value]).await;
    sent.map_err(|e| Failed(format!("failed to set {setting}: {e}")))?;
    Ok(true)
}

async fn read(attempt: &Attempt<'_>, setting: &str) -> Result<String, ActionError> {
    let reply = send(attempt, &["CONFIG", "GET", setting]).await;
    let reply = reply.map_err(|e| Failed(format!("failed to read {setting}: {e}")))?;
    match (reply[0].as_str(), reply[1].as_str()) {
        // `CONFIG GET` also takes patterns.
        (Some(name), Some(value)) if name.eq_ignore_ascii_case(setting) => Ok(value.into()),
        _ => Err(Failed(format!(
            "the Redis server has no setting `{setting}`"
        ))),
    }
}

async fn send(attempt: &Attempt<'_>, argv: &[impl AsRef<str> + Sync]) -> Result<Value, Error> {
    let clients = &attempt.tools.resources.clients;
    let found = clients.redis(&crate::facts::target(attempt.env));
    let found = found.ok_or_else(|| {
        let why = "the service has no Redis server; add `[[telemetry.redis]]`, or set its `port`";
        Error::Failed(why.into())
    })?;
    let work = Box::pin(async {
        let mut connection = clients.connect_to_redis(&found.server).await?;
        connection.send(argv).await.map_err(|e| classify(&e))
    });
    let mut stop = attempt.stop.clone();
    tokio::select! {
        biased;
        () = stop.requested() => Err(Error::Interrupted),
        reply = work => reply,
    }
}
