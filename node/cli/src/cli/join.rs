//! `hale join`: joins a cluster, and then runs the node or leaves that to its systemd unit.

use super::args::{Globals, JoinArgs};
use super::config::DEFAULT_FILE;
use super::out::{Out, Style, many};
use super::running::Running;
use super::{CliError, Exit, entry, packaged};
use hale_host::Runner;
use hale_host::systemd::Systemd;
use hale_membership::join::JoinToken;
use hale_node::daemon::{self, ConfigSource, NodeError, Overrides};
use std::error::Error;
use std::path::Path;
use std::process::ExitCode;

const SEE_JOURNAL: &str =
    "see `journalctl --unit hale`, and then run `systemctl enable --now hale`";

pub(super) async fn run(args: JoinArgs, globals: &Globals) -> Result<ExitCode, Box<dyn Error>> {
    let out = Out::new(globals.json, globals.verbose);
    let token = args.token.as_deref().map(str::parse).transpose()?;
    let overrides = Overrides {
        seeds: args.seeds,
        token_file: args.token_file,
        ..entry::overrides(args.node, globals)
    };
    if args.systemd {
        let joined = Box::pin(with_unit(overrides, token, globals, &out)).await;
        return Ok(super::conclude(joined, &out));
    }

    if overrides.config.is_none() && packaged::config_file(globals).is_some() {
        out.warn("this runs a node in the foreground; add --systemd to start hale.service instead");
    }
    daemon::run(ConfigSource::new(overrides), token).await?;
    Ok(ExitCode::SUCCESS)
}

/// Joins in the unit's data directory, which then holds all that the unit needs, and starts the unit.
async fn with_unit(
    mut overrides: Overrides,
    token: Option<JoinToken>,
    globals: &Globals,
    out: &Out,
) -> Exit {
    let data_dir = packaged::data_dir().ok_or_else(|| {
        CliError::failure(
            "cannot join with --systemd: systemd does not run here, or lacks hale.service",
            "install Hale's package, or omit --systemd to run the node in the foreground",
        )
    })?;

    // A join with other settings than the unit's would leave the unit to found a cluster of its own.
    let is_given = |file: &Path| overrides.config.as_ref().is_none_or(|given| given == file);
    let file = packaged::config_file(globals).filter(|file| is_given(file));
    overrides.config = Some(file.ok_or_else(|| {
        CliError::usage(
            format!("cannot join with --systemd: the unit runs as root, with {DEFAULT_FILE}"),
            "run this as root, without --config and --data-dir",
        )
    })?);

    let joined = daemon::enroll(ConfigSource::new(overrides), token).await;
    let is_new = joined.map_err(|error| refusal(error, &data_dir))?;

    let systemd = Systemd::new(Runner::inherited());
    systemd.enable_now(packaged::UNIT).await.map_err(|error| {
        let what = format!("this host is a member, but its unit does not start: {error}");
        CliError::failure(what, SEE_JOURNAL)
    })?;
    print(&Running::find(&data_dir).await?, is_new, out)
}

fn refusal(error: NodeError, data_dir: &Path) -> CliError {
    let dir = data_dir.display();
    let next = match error {
        NodeError::Standalone(_) => {
            format!("run `systemctl stop hale && mv {dir} {dir}.standalone`, and repeat this")
        }
        _ => String::new(),
    };
    CliError::offline(error, &next)
}

fn print(node: &Running, is_new: bool, out: &Out) -> Exit {
    let status = &node.status;
    out.value(status)?;
    let cluster = format!(
        "a cluster of {} as {}, and {} is running",
        many(status.ledger.members_known, "host", "hosts"),
        status.host,
        packaged::UNIT
    );
    match is_new {
        true => out.done(Style::Good, "Joined", &cluster)?,
        false => out.line(format!(
            "The token was not used: this host already belongs to {cluster}"
        ))?,
    }
    out.hint("`hale members` lists the hosts, and `hale doctor` checks that this one can page")?;
    Ok(ExitCode::SUCCESS)
}
