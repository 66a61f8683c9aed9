//! `hale playbook publish`, `versions` and `revert`.

use super::out::{Out, Style, Table, ago, plain};
use super::{CliError, Client, Exit, operator};
use clap::Args;
use hale_api::{PlaybookVersions, PublishRequest, Published, RevertRequest};
use hale_model::PlaybookName;
use hale_pipeline::library::{Contents, PublishedFiles, Skip};
use hale_playbooks::Finding;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const VERSIONS_PATH: &str = "/v1/playbook-versions";

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook publish playbooks/ --dry-run
  hale playbook publish playbooks/ --reason 'add shop_cache_clear'

The directory replaces the previous version as a whole. The limits are 256 files, 256 KiB per file
and 512 KiB in total. A published playbook replaces the built-in one of the same name; a file in a
host's own [playbooks] directory replaces both. Publishing requires the admin role.

The scripts that a playbook runs are published with it, up to 32 KiB per playbook, and count towards
those limits. Every other file is named on standard error.

Exits with 1, and publishes nothing, if any file has errors.")]
pub(crate) struct PublishArgs {
    /// Directory that is searched recursively for *.yaml and *.yml files
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Lint the playbooks and show what would change, without publishing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    author: AuthorArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook versions
  hale playbook versions --verbose     with the SHA-256 of each file

The ledger retains 16 versions. The audit log lists all of them.")]
pub(crate) struct VersionsArgs {
    /// Read this node's local state, which works without a Raft leader
    #[arg(long)]
    stale: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook revert 3 --reason 'version 4 restarts too often'
  hale playbook revert 0               withdraw all published playbooks

A revert creates a new version, so it can be reverted too. It requires the admin role.")]
pub(crate) struct RevertArgs {
    /// Version to restore, from `hale playbook versions`
    #[arg(id = "earlier", value_name = "VERSION")]
    version: u64,
    #[command(flatten)]
    author: AuthorArgs,
}

#[derive(Debug, Args)]
struct AuthorArgs {
    /// Reason to record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

/// Reads and lints a directory, and prints its errors.
pub(super) fn read(
    directory: &Path,
    out: &Out,
) -> Result<(BTreeMap<String, String>, PublishedFiles), CliError> {
    std::fs::read_dir(directory).map_err(|source| CliError::file("read", directory, source))?;
    let invalid = |findings: Vec<Finding>| {
        findings.iter().for_each(|f| out.warn(&f.to_string()));
        let why = format!("the playbooks in {} have errors", directory.display());
        CliError::failure(why, "correct them; nothing was published")
    };
    let contents = Contents::read(directory);
    for (path, why) in &contents.skipped {
        let text = format!("skipped {}: {why}", path.display());
        match why {
            Skip::Test | Skip::Hidden => out.note(&text),
            _ => out.warn(&text),
        }
    }
    let (mut files, mut errors) = (BTreeMap::new(), vec![]);
    for (path, source) in contents.playbooks {
        match source {
            Ok(text) => files.extend([(path.display().to_string(), text)]),
            Err(findings) => errors.extend(findings),
        }
    }
    if !errors.is_empty() {
        return Err(invalid(errors));
    }
    PublishRequest::check_limits(&files).map_err(|p| CliError::failure(p.message, &p.next))?;
    let linted = PublishedFiles::lint(&files).map_err(invalid)?;
    Ok((files, linted))
}

pub(super) async fn publish(args: PublishArgs, client: &Client, out: &Out) -> Exit {
    let request = PublishRequest {
        files: read(&args.directory, out)?.0,
        dry_run: args.dry_run,
        by: operator(args.author.by),
        reason: args.author.reason.unwrap_or_default(),
    };
    print(&client.post(VERSIONS_PATH, &request).await?, out)
}

pub(super) async fn revert(args: RevertArgs, client: &Client, out: &Out) -> Exit {
    let request = RevertRequest {
        version: args.version,
        by: operator(args.author.by),
        reason: args.author.reason.unwrap_or_default(),
    };
    let path = format!("{VERSIONS_PATH}/revert");
    print(&client.post(&path, &request).await?, out)
}

fn print(result: &Published, out: &Out) -> Exit {
    out.value(result)?;
    let version = result.version;
    out.line(match (result.created, result.has_changes()) {
        (true, _) => format!("Published version {version}."),
        (false, true) => format!("Would publish version {}.", version + 1),
        (false, false) => format!("No changes; version {version} stays in force."),
    })?;
    let lists = [
        ("added", &result.added),
        ("changed", &result.changed),
        ("removed", &result.removed),
    ];
    for (label, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
        out.fact(label, &join(names))?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn join(names: &[PlaybookName]) -> String {
    let names: Vec<_> = names.iter().map(PlaybookName::as_str).collect();
    names.join(", ")
}

pub(super) async fn versions(args: VersionsArgs, client: &Client, out: &Out) -> Exit {
    let query = if args.stale { "?consistency=stale" } else { "" };
    let PlaybookVersions { versions } = client.get(&format!("{VERSIONS_PATH}{query}")).await?;
    out.value(&versions)?;
    if versions.is_empty() {
        out.line("No playbooks are published.")?;
        return Ok(ExitCode::SUCCESS);
    }
    let head = [
        ">VERSION",
        "STATE",
        "PUBLISHED",
        "BY",
        ">PLAYBOOKS",
        "REASON",
    ];
    let mut table = Table::new(head).with_flexible_end();
    for (n, v) in versions.iter().enumerate() {
        let revert = v.reverts_to.map(|to| format!("(revert to {to}) "));
        table.row([
            plain(v.version),
            match n {
                0 => ("in force".into(), Style::Good),
                _ => ("replaced".into(), Style::Dim),
            },
            plain(ago(v.at)),
            plain(&v.by),
            plain(v.playbooks.len()),
            plain(revert.unwrap_or_default() + &v.reason),
        ]);
        if out.verbose {
            let files = v
                .playbooks
                .iter()
                .map(|p| format!("{} {}", p.name, p.sha256.short()));
            table.detail(&files.collect::<Vec<_>>().join(", "));
        }
    }
    table.print(out)?;
    Ok(ExitCode::SUCCESS)
}
