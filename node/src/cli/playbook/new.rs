//! `hale playbook new`: writes a playbook and its tests to start from.

use crate::cli::out::{Out, Style};
use crate::cli::{CliError, Exit};
use clap::Args;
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

Writes NAME.yaml and NAME.test.yaml. It never overwrites a file.")]
pub(crate) struct NewArgs {
    /// Playbook name: lowercase words joined by `_`
    name: String,
    /// Service that the playbook is for [default: the first word of the name]
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Directory to write to [default: the current one]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

pub(super) fn run(args: NewArgs, out: &Out) -> Exit {
    let NewArgs { name, service, dir } = args;
    let texts = scaffold(&name, service.as_deref()).map_err(|why| {
        CliError::usage(
            format!("cannot create the playbook: {why}"),
            "use lowercase words joined by `_`, such as `shop_cache_clear`",
        )
    })?;
    let dir = dir.unwrap_or_default();
    let playbook = dir.join(format!("{name}.yaml"));
    let tests = dir.join(format!("{name}.test.yaml"));
    create(&playbook, &texts.playbook)?;
    if let Err(error) = create(&tests, &texts.tests) {
        fs::remove_file(&playbook).ok();
        return Err(error);
    }
    let (playbook, tests) = (playbook.to_string_lossy(), tests.to_string_lossy());
    out.value(&json!({ "playbook": playbook, "tests": tests }))?;
    out.wrapped(
        "",
        &out.paint(Style::Good, &format!("Created {playbook} and {tests}")),
    )?;
    if hale_playbooks::built_in_names().any(|built_in| built_in == name) {
        out.warn(&format!(
            "once installed, it replaces the built-in playbook `{name}`"
        ));
    }
    out.hint(&format!(
        "Next: edit them, then run `hale playbook test {playbook}`."
    ))?;
    Ok(ExitCode::SUCCESS)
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
