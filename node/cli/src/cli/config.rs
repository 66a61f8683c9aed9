//! `hale config`: validates a configuration file without a running node, or reloads the node.

use super::args::Globals;
use super::out::{Out, Style};
use super::running::{self, Running};
use super::{CliError, Exit};
use clap::{Args, Subcommand};
use hale_config::{Config, PlaybooksConfig};
use hale_node::daemon::{self, ConfigSource, NodeError, Overrides};
use hale_pipeline::library::{Library, PublishedFiles, describe};
use hale_playbooks::Finding;
use hale_storage::data_dir::default_data_dir;
use serde_json::json;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Validate a configuration file as a node would, without changing anything
    Check(CheckArgs),
    /// Make this host's node read its configuration, and wait for the result
    Reload(ReloadArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo hale config reload
  sudo systemctl reload hale             runs this command, and logs its output in the journal

The node keeps the environment that it started with, so a new variable needs a restart.

Exits with 1 if the node rejects the configuration, and then the previous one stays in force.")]
pub(crate) struct ReloadArgs {
    /// Process ID of the node [default: that of the data directory]
    #[arg(long, value_name = "PID", value_parser = clap::value_parser!(i32).range(1..))]
    pid: Option<i32>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale config check                      check /etc/hale/hale.toml
  hale config check new.toml             check a file before you install it

Environment variables that the file names, such as `webhook_url_env`, must be set. A problem in a
playbook file is a warning, because a node skips that file. So is a key of a service that nothing
reads.

Exits with 1 if the configuration is invalid.")]
pub(crate) struct CheckArgs {
    /// Configuration file [default: $HALE_CONFIG, else /etc/hale/hale.toml]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Configuration file, as for `hale node`
    #[arg(long, short, value_name = "FILE", env = "HALE_CONFIG")]
    config: Option<PathBuf>,
    /// Treat the playbooks in this directory as published [default: those that this host last loaded]
    #[arg(long, value_name = "DIR")]
    published: Option<PathBuf>,
}

/// The file that the shipped systemd unit uses.
pub(super) const DEFAULT_FILE: &str = "/etc/hale/hale.toml";

pub(super) async fn run(command: ConfigCommand, globals: &Globals, out: &Out) -> Exit {
    match command {
        ConfigCommand::Check(args) => check_file(args, globals, out),
        ConfigCommand::Reload(args) => Box::pin(reload(args, globals, out)).await,
    }
}

async fn reload(args: ReloadArgs, globals: &Globals, out: &Out) -> Exit {
    let data_dir = match args.pid {
        Some(pid) => running::data_dir_of(pid).ok_or_else(|| {
            let what = format!("cannot reload process {pid}: it is not a node of this user");
            CliError::failure(what, "check --pid, and run this as the node's user")
        })?,
        None if globals.addr.is_some() => {
            let what = "`hale config reload` works only on this host's node";
            let next = "run it on that host, without --addr and HALE_ADDR";
            return Err(CliError::usage(what, next));
        }
        None => globals.data_dir(),
    };

    let next = "correct the file and reload again; a new environment variable needs a restart";
    let reloaded = Running::find(&data_dir).await?.reload().await;
    let status = reloaded.map_err(|why| CliError::failure(why, next))?;

    out.value(&status)?;
    let file = status.file.as_deref().unwrap_or("the configuration");
    out.done(Style::Good, "Reloaded", file)?;
    if !status.needs_restart.is_empty() {
        let keys = status.needs_restart.join(", ");
        out.warn(&format!(
            "these changes take effect only after a restart: {keys}"
        ));
    }
    Ok(ExitCode::SUCCESS)
}

fn check_file(args: CheckArgs, globals: &Globals, out: &Out) -> Exit {
    let file = args.file.or(args.config);
    let file = file.unwrap_or_else(|| DEFAULT_FILE.into());
    let mut source = ConfigSource::new(Overrides {
        config: Some(file.clone()),
        data_dir: globals.data_dir.clone(),
        ..Overrides::default()
    });
    let published = args.published.map(|dir| super::publish::read(&dir, out));
    let published = published.transpose()?.map(|(_, linted)| linted);
    let checked = source
        .load()
        .map_err(NodeError::from)
        .and_then(|c| Ok((check(&c, published)?, c.notify.warnings())));
    let (findings, mut warnings) = checked.map_err(|e| CliError::offline(e, ""))?;
    warnings.extend(findings.iter().map(describe));
    out.value(&json!({"file": file.to_string_lossy(), "valid": true, "warnings": warnings}))?;
    if !out.json {
        warnings.iter().for_each(|warning| out.warn(warning));
    }
    out.line(out.paint(Style::Good, &format!("{} is valid.", file.display())))?;
    Ok(ExitCode::SUCCESS)
}

fn check(config: &Config, published: Option<PublishedFiles>) -> Result<Vec<Finding>, NodeError> {
    daemon::check(config, &shared_library(config, published))
}

/// Returns the built-in and the published playbooks, to which no configuration is applied yet.
pub(super) fn shared_library(config: &Config, published: Option<PublishedFiles>) -> Library {
    let data_dir = config
        .node
        .data_dir
        .clone()
        .unwrap_or_else(default_data_dir);
    let published = published.or_else(|| PublishedFiles::read_copy(&data_dir));
    let defaults = PlaybooksConfig::default();
    let (built_in, _) = Library::load(&defaults);
    let (library, _) = built_in.with_published(Arc::new(published.unwrap_or_default()), &defaults);
    library
}
