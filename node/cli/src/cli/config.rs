//! `hale config check`: validates a configuration file without a running node.

use super::args::Globals;
use super::out::{Out, Style};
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
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale config check                      check /etc/hale/hale.toml
  hale config check new.toml             check a file before you install it
  hale config check && systemctl reload hale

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

pub(super) fn run(ConfigCommand::Check(args): ConfigCommand, globals: &Globals, out: &Out) -> Exit {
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
