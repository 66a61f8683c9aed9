//! `script`: runs the text that the playbook's digest covers. It is never written to a file, so no
//! other user can replace it and a full disk does not stop it. Its arguments are never parsed as code.

use super::command::Invocation;
use super::{Attempt, Tried};
use crate::actions::ActionError::Invalid;
use hale_host::command::Locale;
use hale_playbooks::steps::script::ScriptStep;

/// Moves standard input to [`SCRIPT_PATH`], so that a command in the script cannot consume its text.
const LAUNCHER: &str = r#"exec "$@" 7<&0 </dev/null"#;
const SCRIPT_PATH: &str = "/dev/fd/7";

pub(super) async fn run(attempt: &Attempt<'_>, step: &ScriptStep) -> Tried {
    let name = step.script.as_str();
    let code = step
        .code()
        .ok_or_else(|| Invalid(format!("`{name}` is not a built-in script")))?;
    let args = attempt.argv(&step.args)?;
    let argv = |start: &[&str]| {
        start
            .iter()
            .map(|word| (*word).to_owned())
            .chain(args)
            .collect()
    };
    let mut wanted = if step.text.is_some() {
        let (program, option) = step.interpreter();
        let start = [
            &["sh", "-c", LAUNCHER, name, program],
            option.as_slice(),
            &[SCRIPT_PATH],
        ];
        Invocation::new(argv(&start.concat()), Locale::Inherited).with_input(code)
    } else {
        Invocation::new(argv(&["sh", "-c", code, name]), Locale::Fixed)
    };
    wanted.set_env(&step.env, attempt.env)?;
    let mut result = attempt.invoke(wanted, &[0]).await;
    let message = result.message.replacen("`sh`", &format!("`{name}`"), 1);
    result.message = message.replace(SCRIPT_PATH, name);
    Ok(result)
}
