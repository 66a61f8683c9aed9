//! `script`: runs a built-in script. Its text is passed as an argument, so there is no file that
//! another user could replace, and its own arguments are never parsed as code.

use super::{Attempt, Tried};
use crate::actions::ActionError::Invalid;
use hale_playbooks::scripts;
use hale_playbooks::steps::script::ScriptStep;

pub(super) async fn run(attempt: &Attempt<'_>, step: &ScriptStep) -> Tried {
    let name = &step.script;
    let text =
        scripts::text(name).ok_or_else(|| Invalid(format!("`{name}` is not a built-in script")))?;
    let mut argv = ["sh", "-c", text, name].map(str::to_owned).to_vec();
    argv.extend(attempt.argv(&step.args)?);
    let mut result = attempt.command(argv).await;
    result.message = result.message.replacen("`sh`", &format!("`{name}`"), 1);
    Ok(result)
}
