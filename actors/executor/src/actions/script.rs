//! `script`: runs the text that the playbook's digest covers. No other user can replace it, and a full
//! disk does not stop it. Its arguments are never parsed as code.

use super::attempt::blocking;
use super::command::Invocation;
use super::{Attempt, Tried, kept};
use crate::actions::ActionError::Invalid;
use hale_host::command::Locale;
use hale_playbooks::steps::script::ScriptStep;
use std::path::{Path, PathBuf};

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
    let ((program, option), file) = (step.interpreter(), write(attempt, step).await);
    let mut wanted = if let Some(file) = &file {
        let start = [
            &["sh", "-c", r#"exec "$@""#, name, program],
            option.as_slice(),
            &[file],
        ];
        Invocation::new(argv(&start.concat()), Locale::Inherited)
    } else if step.text.is_some() {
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
    result.message = message.replace(file.as_deref().unwrap_or(SCRIPT_PATH), name);
    Ok(result)
}

/// Writes a playbook's own script to a file, which some interpreters need. It is never in `/tmp`,
/// because they also load modules from the directories above it.
async fn write(attempt: &Attempt<'_>, step: &ScriptStep) -> Option<String> {
    let places = [
        attempt.tools.data_dir.as_ref()?.join("scripts"),
        PathBuf::from("/run/hale-scripts"),
    ];
    let (text, digest) = (
        step.text.clone()?,
        step.sha256.to_string().replace(':', "-"),
    );
    let name = PathBuf::from(Path::new(&step.script).file_name()?);
    let write = move |place: &PathBuf| kept::write(place, &digest, &name, text.as_bytes()).ok();
    let path = blocking(move || Ok(places.iter().find_map(write)))
        .await
        .ok()??;
    path.into_os_string().into_string().ok()
}
