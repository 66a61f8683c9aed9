//! `sysctl`: reads or sets a kernel parameter until the next boot.

use super::attempt::blocking;
use super::{Attempt, Tried, undo};
use crate::actions::ActionError::{self, Failed, Invalid};
use crate::run::ActionResult;
use hale_host::proc::sysctl;
use hale_playbooks::steps::sysctl::SysctlStep;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::fs;
use std::io::Write;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    key: String,
    value: String,
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &SysctlStep) -> Tried {
    let key = attempt.text(&step.key)?;
    let previous = read(&key).await?;
    let mut changed = false;
    if let Some(value) = &step.value {
        let value = attempt.text(value)?.replace('\t', " ");
        if value.chars().any(char::is_control) {
            return Err(Invalid(format!(
                "the value of {key} contains a control character"
            )));
        }
        let state = |value| {
            let key = key.clone();
            undo::State::Sysctl(State { key, value })
        };
        changed = attempt
            .change(state(previous.clone()), state(value))
            .await?;
    }
    let value = read(&key).await?;
    let message = match changed {
        true => format!("changed {key} from {previous} to {value}"),
        false => format!("{key} is {value}"),
    };
    let result = json!({"value": value, "previous": previous, "changed": changed});
    Ok(ActionResult::success(result, message))
}

pub(super) async fn set(State { key, value }: State) -> Result<bool, ActionError> {
    if read(&key).await? == value {
        return Ok(false);
    }
    blocking(move || {
        let file = fs::File::options().write(true).open(sysctl::path(&key)?);
        let written = file.and_then(|mut file| file.write_all(format!("{value}\n").as_bytes()));
        written.map_err(|e| Failed(format!("failed to set {key} to `{value}`: {e}")))?;
        Ok(true)
    })
    .await
}

/// Returns the value, with spaces between its fields.
async fn read(key: &str) -> Result<String, ActionError> {
    let key = key.to_owned();
    blocking(move || Ok(sysctl::read(&key)?)).await
}
