//! `hale backup`: writes the replicated state and the audit log to one file.

use super::client::Stream;
use super::error::cannot_write;
use super::out::{Out, Style, ago, count, many, size};
use super::{CliError, Client, Exit};
use clap::Args;
use hale_cluster::backup::Backup;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Readable only by its owner, because a backup holds the cluster's entire state.
const MODE: u32 = 0o600;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale backup hale.backup
  hale backup /mnt/backups/hale-$(date +%F) --force

The backup is written as FILE.part, verified, and then renamed, so FILE is never incomplete.
Verification covers the backup's digest and signature, every link and signature of the audit log,
and that the state matches the log. Only the file's owner can read it. It contains no private key.
Use `hale restore` to create a node from it.

Exits with 1 if the backup fails verification.")]
pub(crate) struct BackupArgs {
    /// File to write
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Overwrite the file if it exists
    #[arg(long)]
    force: bool,
}

pub(super) async fn run(args: BackupArgs, client: &Client, out: &Out) -> Exit {
    let file = args.file;
    check_overwrite(&file, args.force)?;
    let mut stream = client.stream("/v1/backup").await?;
    let bar = bar(out);
    let part = Part::of(&file)?;
    let filled = fill(&part, &mut stream, &bar).await;
    bar.finish_and_clear();
    let bytes = filled?;
    let found = part.verified()?;
    check_overwrite(&file, args.force)?;
    part.finish(&file)?;
    let (header, report) = (&found.header, &found.report);
    out.value(&json!({
        "file": file,
        "bytes": bytes,
        "digest": found.digest,
        "cluster": header.cluster,
        "node": header.node,
        "host": header.host,
        "at": header.at,
        "entries": report.entries,
        "kinds": report.kinds,
        "tip": report.tip,
        "root": report.root,
        "signatures": report.signatures,
        "nodes": found.ledger.roster().count(),
        "open_grants": report.open_grants.len(),
        "recoveries": report.recoveries,
    }))?;
    print_summary(&found, &file, out)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints a summary of a verified backup.
pub(super) fn print_summary(found: &Backup, file: &Path, out: &Out) -> Result<(), CliError> {
    let (header, report) = (&found.header, &found.report);
    let (name, bytes) = (file.display().to_string(), size(found.bytes));
    out.line(format!(
        "Backup verified ({}): {}",
        bytes,
        out.paint(Style::Bold, &name)
    ))?;
    out.fact("cluster", &header.cluster)?;
    out.fact(
        "created by",
        &format!(
            "{} ({}), {} ({})",
            header.host,
            header.node.short(),
            ago(header.at),
            header.at
        ),
    )?;
    let hosts: Vec<_> = found.ledger.roster().map(|(_, h)| h.to_string()).collect();
    let nodes = many(hosts.len() as u64, "node", "nodes");
    let some = hosts.iter().take(8).cloned().collect::<Vec<_>>().join(", ");
    let more = if hosts.len() > 8 { ", …" } else { "" };
    out.fact("members", &format!("{nodes}: {some}{more}"))?;
    out.fact(
        "audit log",
        &format!(
            "{}, {} valid signatures, {} open",
            many(report.entries, "entry", "entries"),
            count(report.signatures),
            many(report.open_grants.len() as u64, "lease", "leases"),
        ),
    )?;
    out.fact("head", &report.tip.to_string())?;
    out.fact(
        "state",
        &format!(
            "{}, at Raft index {}",
            size(header.state_bytes),
            header.applied
        ),
    )
}

/// Refuses to overwrite a file without `--force`.
fn check_overwrite(file: &Path, force: bool) -> Result<(), CliError> {
    if force || file.symlink_metadata().is_err() {
        return Ok(());
    }
    Err(CliError::usage(
        format!("cannot write the backup: {} already exists", file.display()),
        "choose another name, or overwrite it with --force",
    ))
}

/// Returns a spinner that counts bytes, because the total is not known in advance.
fn bar(out: &Out) -> ProgressBar {
    if !out.shows_progress() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("backing up {spinner} {bytes}, {bytes_per_sec}");
    let bar = ProgressBar::no_length();
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    bar
}

async fn fill(part: &Part, stream: &mut Stream, bar: &ProgressBar) -> Result<u64, CliError> {
    let mut bytes = 0;
    while let Some(piece) = stream.next().await? {
        (&part.file)
            .write_all(&piece)
            .map_err(cannot_write(&part.path))?;
        bytes += piece.len() as u64;
        bar.set_position(bytes);
    }
    Ok(bytes)
}

/// A file that has a temporary name until it is complete, and is removed if it never is.
struct Part {
    path: PathBuf,
    file: File,
    whole: bool,
}

impl Part {
    /// Creates `FILE.part`, replacing one that an earlier run left.
    fn of(file: &Path) -> Result<Self, CliError> {
        let mut path = file.as_os_str().to_owned();
        path.push(".part");
        let path = PathBuf::from(path);
        match std::fs::remove_file(&path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(cannot_write(&path)(e)),
            _ => {}
        }
        let mut options = OpenOptions::new();
        let opened = options.write(true).create_new(true).mode(MODE).open(&path);
        Ok(Self {
            file: opened.map_err(cannot_write(&path))?,
            path,
            whole: false,
        })
    }

    /// Reads the backup back and verifies it.
    fn verified(&self) -> Result<Backup, CliError> {
        let file = File::open(&self.path).map_err(cannot_write(&self.path))?;
        let read =
            hale_cluster::backup::read(io::BufReader::with_capacity(1 << 20, file), |_| Ok(()));
        read.map_err(|e| {
            CliError::offline(
                e,
                "run `hale backup` again, or use another node with --addr",
            )
        })
    }

    /// Syncs the file and gives it its final name.
    fn finish(mut self, file: &Path) -> Result<(), CliError> {
        self.file.sync_all().map_err(cannot_write(&self.path))?;
        std::fs::rename(&self.path, file).map_err(cannot_write(file))?;
        self.whole = true;
        let dir = file.parent().filter(|d| !d.as_os_str().is_empty());
        let dir = File::open(dir.unwrap_or(Path::new(".")));
        dir.and_then(|d| d.sync_all()).map_err(cannot_write(file))
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if !self.whole {
            std::fs::remove_file(&self.path).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_backup_has_its_name_once_it_is_whole_and_only_its_owner_reads_it() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("b");
        let left = dir.path().join("b.part");
        std::fs::write(&left, "what another run left").unwrap();
        let part = Part::of(&file).unwrap();
        (&part.file).write_all(b"whole").unwrap();
        assert!(!file.exists());
        part.finish(&file).unwrap();
        assert_eq!(std::fs::read(&file).unwrap(), b"whole");
        let mode = file.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, MODE);
        assert!(!left.exists());
        // An abandoned backup leaves nothing behind and keeps the existing file.
        drop(Part::of(&file).unwrap());
        assert!(!left.exists() && file.exists());
    }

    #[test]
    fn an_existing_file_is_overwritten_only_with_force() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("b");
        assert!(check_overwrite(&file, false).is_ok());
        std::fs::write(&file, "").unwrap();
        assert_eq!(check_overwrite(&file, false).unwrap_err().code(), 2);
        assert!(check_overwrite(&file, true).is_ok());
    }
}
