//! `hale import`: prints the checks of Monit, NRPE or Consul as configuration.

use super::args::Globals;
use super::out::{Out, many};
use super::{CliError, Exit};
use clap::{Args, ValueEnum};
use hale_import::{Error, Format, Host, Options, Report};
use hale_node::daemon::{ConfigSource, NodeError, Overrides};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo hale import                                    show what this host's files would become
  sudo sh -c 'hale import > /etc/hale/conf.d/imported.toml' && sudo systemctl reload hale
  sudo hale import monit /etc/monit/conf.d/shop       one file
  sudo hale import nrpe --restart                     let Hale restart what NRPE only reported
  sudo hale import --json | jq .not_converted

Ties each check to a service of this host, so run it while the services are running. It needs no
node, runs no check and changes nothing. The output adds to the current configuration, and its
comments name each line that was not converted.

Monit's `then restart` becomes consent to a restart. A check that only alerted does not. Where Hale
would take it as consent, its service gets `restart = \"ask\"`, or the check stays apart from it.

Exits with 1 if a file cannot be read or parsed. Lines that were not converted are only a warning.")]
pub(crate) struct ImportArgs {
    /// Program whose files to read [default: each one that is installed]
    #[arg(value_name = "FORMAT")]
    format: Option<FormatName>,
    /// Files or directories, with all that they include [default: those of its package]
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Let a check that only alerted consent to a restart too
    #[arg(long)]
    restart: bool,
    /// Print commands and URLs even if they hold a secret
    #[arg(long)]
    with_secrets: bool,
    /// Configuration file that the output adds to [default: /etc/hale/hale.toml, if it exists]
    #[arg(long, short, value_name = "FILE", env = "HALE_CONFIG")]
    config: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum FormatName {
    Monit,
    Nrpe,
    Consul,
}

pub(super) fn run(args: ImportArgs, globals: &Globals, out: &Out) -> Exit {
    let sources = sources(args.format, args.paths)?;

    // The services are those that a node would watch.
    let default = Path::new(super::config::DEFAULT_FILE);
    let mut source = ConfigSource::new(Overrides {
        config: args
            .config
            .or_else(|| default.exists().then(|| default.into())),
        data_dir: globals.data_dir.clone(),
        ..Overrides::default()
    });
    let config = source.load_and_discover().map_err(|error| {
        let next = "run this as root, and check Hale's own files with `hale config check`";
        CliError::offline(NodeError::from(error), next)
    })?;

    let options = Options {
        restarts_all: args.restart,
        prints_secrets: args.with_secrets,
    };
    let report = hale_import::import(&sources, &Host::read(config), options).map_err(|error| {
        let next = match error {
            Error::Read { .. } => "check the path, and run this as root",
            Error::Syntax { .. } | Error::Loop(_) => "check the format's name, or correct the file",
            Error::TooLarge(_) | Error::Invalid(_) => "import fewer files",
        };
        CliError::offline(error, next)
    })?;
    print(&report, out)?;
    Ok(ExitCode::SUCCESS)
}

fn sources(
    name: Option<FormatName>,
    paths: Vec<PathBuf>,
) -> Result<Vec<(Format, Vec<PathBuf>)>, CliError> {
    let formats = match name {
        Some(FormatName::Monit) => vec![Format::Monit],
        Some(FormatName::Nrpe) => vec![Format::Nrpe],
        Some(FormatName::Consul) => vec![Format::Consul],
        None => Format::ALL.to_vec(),
    };
    if let ([format], false) = (formats.as_slice(), paths.is_empty()) {
        return Ok(vec![(*format, paths)]);
    }

    let installed = |format: &Format| Some((*format, vec![format.installed()?]));
    let found = Vec::from_iter(formats.iter().filter_map(installed));
    if found.is_empty() {
        let tried = formats.iter().flat_map(|format| format.usual_paths());
        let tried = Vec::from_iter(tried.copied()).join(", ");
        return Err(CliError::failure(
            format!("found nothing to import: there is none of {tried}"),
            "name the format and its file, as in `hale import monit /opt/monit/monitrc`",
        ));
    }
    Ok(found)
}

fn print(report: &Report, out: &Out) -> Result<(), CliError> {
    let toml = report.to_toml();
    out.value(&json!({
        "toml": toml,
        "checks": report.checks(),
        "not_converted": report.unconverted,
        "covered": report.covered,
        "ignored": report.ignored,
    }))?;
    if out.json {
        return Ok(());
    }
    out.line(&toml)?;

    // The operator who redirects the output must still learn what it lacks.
    let checks = many(report.checks() as u64, "check", "checks");
    let services = many(report.services() as u64, "service", "services");
    out.note(&format!(
        "the output has {checks}, and settings for {services}"
    ));
    if !report.unconverted.is_empty() {
        let lines = many(report.unconverted.len() as u64, "line was", "lines were");
        out.warn(&format!(
            "{lines} not converted in full; see NOT CONVERTED in the output"
        ));
    }
    Ok(())
}
