//! Drafts a playbook from an incident, with a script or with the commands that ended it.

use crate::cli::args::Globals;
use crate::cli::out::{Out, Style};
use crate::cli::{CliError, Client};
use hale_api::IncidentView;
use hale_decision::incident::describe::{describe, without_standing_warnings};
use hale_model::{IncidentId, redact};
use hale_pipeline::library::read_script;
use hale_playbooks::runbook::{Runbook, RunbookError};
use hale_playbooks::scripts;
use hale_playbooks::testing::Scaffold;
use std::path::{Path, PathBuf};

/// The usual ways in which a script finds its own file.
const SELF_REFERENCES: [&str; 5] = ["\"$0\"", "dirname $0", "${0%", "BASH_SOURCE", "__file__"];

/// The files of a new playbook.
pub(super) struct Draft {
    pub(super) texts: Scaffold,
    pub(super) script_path: PathBuf,
    script: String,
    is_copy: bool,
    /// Whether the script only quotes commands.
    is_draft: bool,
    conditions: Vec<String>,
    is_from_audit_log: bool,
}

/// Reads the script and the incident, and creates the directory.
pub(super) async fn draft(
    name: &str,
    id: &IncidentId,
    file: Option<&Path>,
    dir: &Path,
    globals: &Globals,
) -> Result<Draft, CliError> {
    let given = file.map(read).transpose()?;
    let view: IncidentView = Client::new(globals)?
        .get(&format!("/v1/incidents/{id}"))
        .await?;
    let script = given.map_or_else(|| from_commands(&view), Ok)?;

    let incident = without_standing_warnings(&view.incident);
    let in_place = file.and_then(|file| path_within(file, dir));
    let script_path = in_place.clone().unwrap_or_else(|| name_of_copy(name, file));
    let runbook = Runbook {
        name,
        incident: &incident,
        description: &describe(&incident),
        evidence: view.recorded.as_ref().map_or(&[], |r| &r.evidence),
        script_path: &script_path,
        script: &script,
    };
    let (texts, conditions) = runbook.write().map_err(|why| {
        let next = match why {
            RunbookError::NoSignal => "choose another incident from `hale incidents --state all`",
            RunbookError::Invalid(_) => "correct that, or start from `hale playbook new NAME`",
        };
        CliError::failure(format!("cannot create a playbook from {id}: {why}"), next)
    })?;
    std::fs::create_dir_all(dir).map_err(|source| CliError::file("write", dir, source))?;
    Ok(Draft {
        texts,
        script_path: dir.join(script_path),
        script,
        is_copy: in_place.is_none(),
        is_draft: file.is_none(),
        conditions,
        is_from_audit_log: view.recorded.is_some(),
    })
}

fn read(file: &Path) -> Result<String, CliError> {
    let script = read_script(file).and_then(|bytes| scripts::decode(&bytes));
    script.map_err(|why| {
        let what = format!("cannot use the script {}: {why}", file.display());
        CliError::failure(what, why.fix())
    })
}

/// Returns a script that runs nothing, and has the `sudo` commands of an outage as comments.
fn from_commands(view: &IncidentView) -> Result<String, CliError> {
    let id = &view.incident.id;
    let commands = view.resolution.as_ref().map(|end| &end.commands);
    let commands = commands.filter(|all| !all.is_empty()).ok_or_else(|| {
        let what = format!("cannot draft a script: Hale has recorded no sudo command for {id}");
        CliError::failure(
            what,
            "wait until the outage has ended, or give --script FILE",
        )
    })?;

    let mut script = format!(
        "#!/bin/sh\n\
         # These commands were run during {id}. sudo does not log quotes,\n\
         # redirections or input. Uncomment and correct those that fix the fault.\n\
         set -eu\n\n"
    );
    for command in commands {
        // A line break would end the comment.
        let line = format!("{}  # {}, {}", command.text, command.by, command.at);
        script += &format!("# {}\n", line.replace(char::is_control, " "));
    }
    Ok(script
        + "\necho 'this script is an unedited draft' >&2  # Delete this line and the next.\nexit 1\n")
}

/// Returns the path by which a playbook in `dir` can run the file where it is.
fn path_within(file: &Path, dir: &Path) -> Option<String> {
    let (file, dir) = (
        file.canonicalize().ok()?,
        dir.join(".").canonicalize().ok()?,
    );
    let path = file.strip_prefix(dir).ok()?.to_str()?;
    // A bare name would mean a built-in script.
    let prefix = if path.contains(['.', '/']) { "" } else { "./" };
    Some(format!("{prefix}{path}")).filter(|path| scripts::check_path(path).is_ok())
}

fn name_of_copy(playbook: &str, file: Option<&Path>) -> String {
    let is_usable = |e: &&str| scripts::check_path(e).is_ok() && !["", "yaml", "yml"].contains(e);
    let extension = file
        .and_then(|file| file.extension()?.to_str())
        .filter(is_usable);
    format!("{playbook}.{}", extension.unwrap_or("sh"))
}

impl Draft {
    /// Returns the path and text of the script, if it must be copied.
    pub(super) fn copy(&self) -> Option<(&Path, &str)> {
        self.is_copy.then_some((&*self.script_path, &*self.script))
    }

    /// Prints when the playbook applies, and what its author should check.
    pub(super) fn print(&self, out: &Out) -> Result<(), CliError> {
        let note = match (self.is_draft, self.is_copy) {
            (true, _) => " (a draft, which runs nothing until you edit it)",
            (false, true) => " (a copy)",
            (false, false) => "",
        };
        out.fact(
            "runs",
            &out.paint(
                Style::Plain,
                &format!("{}{note}", self.script_path.display()),
            ),
        )?;
        for condition in &self.conditions {
            out.fact("only if", &out.paint(Style::Plain, condition))?;
        }
        if self.is_from_audit_log {
            out.warn("only the audit log has this incident, with fewer details; check `diagnose` and `verification`");
        }
        if SELF_REFERENCES
            .iter()
            .any(|text| self.script.contains(text))
        {
            out.warn(
                "the script seems to use its own path, but Hale runs its text without a file, in /",
            );
        }
        if redact::text(&self.script) != self.script {
            out.warn("the script may contain a secret, which every viewer could read; pass it in the step's `env`");
        }
        Ok(())
    }
}
