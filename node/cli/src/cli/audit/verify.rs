//! `hale audit verify`: reads the auditor's pins, and feeds a file, a node's export or an archive to
//! the verifier.

use super::archive::LocationArgs;
use super::verdict;
use crate::cli::args::Globals;
use crate::cli::error::cannot_read;
use crate::cli::out::Out;
use crate::cli::{CliError, Client, Exit};
use clap::Args;
use hale_audit::export::{Line, MAX_LINE_BYTES};
use hale_audit::merkle::Tree;
use hale_audit::note::Note;
use hale_audit::trust::TrustFile;
use hale_audit::verify::{FileVerifier, Report, Trust};
use hale_model::{ConfigDuration, NodeId};
use hale_support::now;
use indicatif::{ProgressBar, ProgressStyle};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// The most that is read of a trust file, and of the end of a `--since` file.
const MAX_PIN_BYTES: u64 = MAX_LINE_BYTES as u64;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit verify                                    download the node's log and verify it here
  hale audit verify audit.jsonl --trust hale.trust     verify an export or a proof offline
  hale audit verify audit.jsonl --trust hale.trust --since last.checkpoint --max-age 1d
  hale audit verify --archive s3://audit-bucket --trust hale.trust

The result states who vouches for the log. Without --trust, the keys come from the file itself.
Exits with 1 if a check fails. Each fault is reported with its line, entry and byte offset.")]
pub(crate) struct VerifyArgs {
    /// Export or proof to verify, or - for standard input [default: the node's audit log]
    file: Option<PathBuf>,
    /// Trust file from `hale audit trust`; implies --require-quorum
    #[arg(long, value_name = "FILE")]
    trust: Option<PathBuf>,
    /// Earlier checkpoint, trust file or export that the log must extend
    #[arg(long, value_name = "CHECKPOINT")]
    since: Option<PathBuf>,
    /// Fail unless a majority of the voters cosigned every entry
    #[arg(long)]
    require_quorum: bool,
    /// Fail if the last checkpoint is older than this, such as 1h; implies --require-quorum
    #[arg(long, value_name = "DURATION")]
    max_age: Option<ConfigDuration>,
    /// Public key of the first node, obtained independently; repeatable [default: the key that enrols
    /// itself in the first entry]
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<NodeId>,
    /// Verify from an archive alone: s3://BUCKET[/PREFIX] or a directory [default: from --config,
    /// else from the node]
    #[arg(
        long,
        value_name = "ARCHIVE",
        conflicts_with = "file",
        help_heading = "Archive"
    )]
    archive: Option<Option<String>>,
    /// Origin to read from the archive [default: that of the trust file, else the newest]
    #[arg(
        long,
        requires = "archive",
        conflicts_with = "file",
        help_heading = "Archive"
    )]
    origin: Option<String>,
    #[command(flatten)]
    location: LocationArgs,
}

/// Reads a file, or the end of a large one, with LF line ends.
fn read_text(path: &Path) -> Result<String, CliError> {
    let read = || {
        let (mut file, mut bytes) = (File::open(path)?, vec![]);
        if file.metadata()?.len() > MAX_PIN_BYTES {
            file.seek(SeekFrom::End(-MAX_PIN_BYTES.cast_signed()))?;
        }
        file.take(MAX_PIN_BYTES)
            .read_to_end(&mut bytes)
            .map(|_| bytes)
    };
    let bytes = read().map_err(cannot_read(path))?;
    Ok(String::from_utf8_lossy(&bytes)
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n"))
}

fn invalid(path: &Path, what: &str, next: &str) -> CliError {
    CliError::failure(format!("{} is not {what}", path.display()), next)
}

/// Returns a member of the JSON that `--json` prints, or else the text itself.
fn unwrapped(text: &str, member: &str) -> String {
    let json: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
    json[member].as_str().unwrap_or(text).to_owned()
}

fn read_trust(path: &Path) -> Result<TrustFile, CliError> {
    let parsed = unwrapped(&read_text(path)?, "policy").parse::<TrustFile>();
    parsed.map_err(|e| {
        invalid(
            path,
            &format!("a trust file: {e}"),
            "write one with `hale audit trust FILE`",
        )
    })
}

/// Returns the tree of a checkpoint, a trust file or an export. The auditor kept it, so its
/// signatures are not checked.
fn tree_of(text: &str) -> Option<Tree> {
    let note = || {
        format!("{}\n", unwrapped(text, "note").trim_end())
            .parse::<Note>()
            .ok()
    };
    let pin = || unwrapped(text, "policy").parse::<TrustFile>().ok();
    let export = || match Line::read(text.lines().next_back()?.as_bytes()) {
        Ok(Line::ExportEnd(end)) => Some(Tree {
            size: end.checkpoint.size,
            root: end.checkpoint.root,
        }),
        _ => None,
    };
    export()
        .or_else(|| Some(note()?.tree))
        .or_else(|| Some(pin()?.pin))
}

impl VerifyArgs {
    fn trust(&self) -> Result<Trust, CliError> {
        let since = self.since.as_deref().map(|path| {
            let what = "a checkpoint, a trust file or an export";
            tree_of(&read_text(path)?)
                .ok_or_else(|| invalid(path, what, "write one with `hale audit checkpoint FILE`"))
        });
        Ok(Trust {
            keys: self.keys.iter().copied().collect(),
            file: self.trust.as_deref().map(read_trust).transpose()?,
            since: since.transpose()?,
            require_quorum: self.require_quorum,
            not_before: self.max_age.map(|age| now().minus(age.0)),
        })
    }
}

/// Returns a progress bar on standard error, hidden unless that is a terminal.
fn bar(length: Option<u64>, unit: &str, out: &Out) -> ProgressBar {
    if !out.shows_progress() {
        return ProgressBar::hidden();
    }
    let template = match length {
        Some(_) => {
            format!("verifying {{bar:32}} {{human_pos}} of {{human_len}} {unit}, {{eta}} left")
        }
        None => format!("verified {{human_pos}} {unit}"),
    };
    let style =
        ProgressStyle::with_template(&template).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(length.unwrap_or(0))
        .with_style(style)
        .with_finish(indicatif::ProgressFinish::AndClear)
}

pub(super) async fn run(args: VerifyArgs, globals: &Globals, out: &Out) -> Exit {
    let trust = args.trust()?;
    if let Some(named) = &args.archive {
        let archives = args.location.archives(named.as_deref(), globals).await?;
        let archive = &archives[archives.len() - 1];
        let bar = bar(None, "entries", out);
        let verify = || {
            archive.verify(args.origin.as_deref(), trust, now(), move |n| {
                bar.set_position(n)
            })
        };
        let verified = tokio::task::block_in_place(verify);
        let (report, inspection) =
            verified.map_err(|e| CliError::offline(e, "check the location and the credentials"))?;
        return verdict::print(&report, archive.destination(), Some(&inspection), out);
    }
    let (report, source) = match &args.file {
        Some(path) => (
            verify_file(path, trust, out).map_err(cannot_read(path))?,
            path.display().to_string(),
        ),
        None => verify_node(&Client::new(globals)?, trust, out).await?,
    };
    verdict::print(&report, &source, None, out)
}

fn verify_file(path: &Path, trust: Trust, out: &Out) -> io::Result<Report> {
    let (mut input, length): (Box<dyn Read>, _) = match path.as_os_str() == "-" {
        true => (Box::new(io::stdin()), None),
        false => (
            Box::new(File::open(path)?),
            Some(path.metadata()?.len()).filter(|n| *n > 0),
        ),
    };
    let (bar, mut verifier, mut piece) = (
        bar(length, "bytes", out),
        FileVerifier::new(trust),
        vec![0; 1 << 20],
    );
    loop {
        match input.read(&mut piece)? {
            0 => return Ok(verifier.finish()),
            n => {
                verifier.feed(&piece[..n]);
                bar.inc(n as u64);
            }
        }
    }
}

async fn verify_node(
    client: &Client,
    trust: Trust,
    out: &Out,
) -> Result<(Report, String), CliError> {
    let status = client.local_status().await?;
    let (bar, mut verifier) = (
        bar(Some(status.ledger.entries), "entries", out),
        FileVerifier::new(trust),
    );
    let mut stream = client.stream("/v1/audit/export").await?;
    while let Some(piece) = stream.next().await? {
        verifier.feed(&piece);
        bar.set_position(verifier.entries());
    }
    Ok((
        verifier.finish(),
        format!("the audit log of {}", status.host),
    ))
}
