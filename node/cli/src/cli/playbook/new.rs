//! `hale playbook new`: writes a playbook and its tests to start from.

mod from_incident;

use crate::cli::args::Globals;
use crate::cli::out::{Out, Style};
use crate::cli::{CliError, Exit};
use clap::Args;
use hale_model::IncidentId;
use hale_playbooks::testing::scaffold;
use serde_json::json;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook new shop_cache_clear
  hale playbook new cache_clear --service shop --dir playbooks
  hale playbook new shop_unlock --from-incident inc_20260212_112600_a8f3b2c1
  hale playbook new shop_unlock --from-incident inc_20260212_112600_a8f3b2c1 --script unlock.sh

Writes NAME.yaml and NAME.test.yaml. It never overwrites a file.

With --from-incident, the playbook matches that incident's fault on any host, runs the script and
verifies that the symptom has ended. A script outside the directory is copied into it. Without
--script, the script is a draft that has the outage's sudo commands as comments. Only this form
needs a node.")]
pub(crate) struct NewArgs {
    /// Playbook name: lowercase words joined by `_`
    name: String,
    /// Service that the playbook is for [default: the first word of the name]
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Directory to write to [default: the current one]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Incident whose fault the playbook is for, from `hale incidents --state all`
    #[arg(long, value_name = "ID", conflicts_with = "service")]
    from_incident: Option<IncidentId>,
    /// Script that fixes the fault, of at most 32 KiB
    #[arg(long, value_name = "FILE", requires = "from_incident")]
    script: Option<PathBuf>,
}

pub(super) async fn run(args: NewArgs, globals: &Globals, out: &Out) -> Exit {
    let (name, dir) = (args.name, args.dir.unwrap_or_default());
    let sample = scaffold(&name, args.service.as_deref()).map_err(|why| {
        CliError::usage(
            format!("cannot create the playbook: {why}"),
            "use lowercase words joined by `_`, such as `shop_cache_clear`",
        )
    })?;
    let draft = match &args.from_incident {
        Some(id) => {
            Some(from_incident::draft(&name, id, args.script.as_deref(), &dir, globals).await?)
        }
        None => None,
    };
    let texts = draft.as_ref().map_or(&sample, |draft| &draft.texts);
    let playbook = dir.join(format!("{name}.yaml"));
    let tests = dir.join(format!("{name}.test.yaml"));
    let mut files = vec![(&*playbook, &*texts.playbook), (&*tests, &*texts.tests)];
    files.extend(draft.as_ref().and_then(from_incident::Draft::copy));
    create_all(&files)?;
    let (playbook, tests) = (playbook.to_string_lossy(), tests.to_string_lossy());
    let mut created = json!({ "playbook": playbook, "tests": tests });
    out.wrapped(
        "",
        &out.paint(Style::Good, &format!("Created {playbook} and {tests}")),
    )?;
    if let Some(draft) = &draft {
        created["script"] = draft.script_path.to_string_lossy().into();
        draft.print(out)?;
    }
    out.value(&created)?;
    if hale_playbooks::built_in_names().any(|built_in| built_in == name) {
        out.warn(&format!(
            "once installed, it replaces the built-in playbook `{name}`"
        ));
    }
    let verb = if draft.is_some() { "review" } else { "edit" };
    out.hint(&format!(
        "Next: {verb} them, then run `hale playbook test {playbook}`."
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Creates all of the files, or none.
fn create_all(files: &[(&Path, &str)]) -> Result<(), CliError> {
    for (index, (path, text)) in files.iter().enumerate() {
        if let Err(error) = create(path, text) {
            for (created, _) in &files[..index] {
                fs::remove_file(created).ok();
            }
            return Err(error);
        }
    }
    Ok(())
}

fn create(path: &Path, text: &str) -> Result<(), CliError> {
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|source| match source.kind() {
        io::ErrorKind::AlreadyExists => {
            let why = format!("cannot create the playbook: {} exists", path.display());
            CliError::failure(why, "choose another name, or remove the file")
        }
        _ => CliError::file("write", path, source),
    })
}
