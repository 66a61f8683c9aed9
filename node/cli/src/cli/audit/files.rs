//! The commands that write a file for an auditor, to standard output by default.

use crate::cli::client::{Stream, part};
use crate::cli::error::cannot_write;
use crate::cli::out::{Out, Style, ago, many, size};
use crate::cli::period::PeriodArgs;
use crate::cli::{CliError, Client, Exit};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use hale_api::{CheckpointView, ReportQuery, TrustView, filter_query};
use hale_audit::log::Filter;
use hale_audit::reports::{Format, Framework};
use hale_model::ledger::EntryKind;
use hale_model::{HostName, IncidentId};
use serde_json::json;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The file that a command writes.
#[derive(Debug, Args)]
struct Output {
    /// File to write, or - for standard output [default: -]
    file: Option<PathBuf>,
    /// The same as FILE
    #[arg(long, short, value_name = "FILE", conflicts_with = "file")]
    output: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit export audit.jsonl
  hale audit export - | gzip > audit.jsonl.gz
  hale audit export --from 2026-01-01 --until 2026-03-31 --host db-1 --kind record q1.jsonl

Filters search the whole log. A filtered export proves each of its entries, but not that none is
missing.")]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    period: PeriodArgs,
    /// Export only the entries of this host
    #[arg(long)]
    host: Option<HostName>,
    /// Export only this kind of entry, such as record, intent or approval
    #[arg(long)]
    kind: Option<EntryKind>,
    /// Export only the entries of this incident
    #[arg(long, value_name = "ID")]
    incident: Option<IncidentId>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit checkpoint > 2026-03-31.checkpoint
  hale audit verify audit.jsonl --trust hale.trust --since 2026-03-31.checkpoint

Keep checkpoints outside the cluster. A later log that does not extend one was cut or rewritten.")]
pub(crate) struct CheckpointArgs {
    #[command(flatten)]
    output: Output,
    /// Print the stored checkpoint instead of having the voters cosign one now
    #[arg(long)]
    stale: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit trust hale.trust
  hale audit verify audit.jsonl --trust hale.trust

The file has the voters' public keys and the current checkpoint, as a C2SP tlog-policy. It stays
valid when voters change, but not after `hale recover` or `hale restore`. Obtain it from a majority
of the voters and compare the keys, so that one host cannot choose them.")]
pub(crate) struct TrustArgs {
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit prove inc_20260212_112600_a8f3b2c1 proof.json
  hale audit verify proof.json --trust hale.trust

The file has the incident's entries, each with a C2SP tlog-proof, and nothing of other incidents.")]
pub(crate) struct ProveArgs {
    /// ID of the incident
    incident: IncidentId,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit report --framework soc2 --from 2026-01-01 --until 2026-06-30 > soc2.html
  hale audit report --framework pci-dss --from 90d --format csv evidence.csv
  hale audit report --framework hipaa --format oscal assessment-results.json

A report lists evidence and its gaps for each control. It does not state that a control is met.")]
pub(crate) struct ReportArgs {
    /// Compliance framework
    #[arg(long, value_parser = PossibleValuesParser::new(Framework::NAMES).try_map(|s| s.parse::<Framework>()))]
    framework: Framework,
    /// File format [default: json with --json, else html]
    #[arg(long, value_parser = PossibleValuesParser::new(Format::NAMES).try_map(|s| s.parse::<Format>()))]
    format: Option<Format>,
    #[command(flatten)]
    period: PeriodArgs,
    #[command(flatten)]
    output: Output,
}

/// A file that gets its name only once it is complete, because a part would look truncated.
struct PartialFile<'a> {
    path: &'a Path,
    partial: PathBuf,
    file: File,
    bytes: u64,
}

impl<'a> PartialFile<'a> {
    fn create(path: &'a Path) -> Result<Self, CliError> {
        let partial = path.with_added_extension("partial");
        Ok(Self {
            file: File::create(&partial).map_err(cannot_write(path))?,
            path,
            partial,
            bytes: 0,
        })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.bytes += bytes.len() as u64;
        self.file.write_all(bytes).map_err(cannot_write(self.path))
    }

    fn finish(self) -> Result<u64, CliError> {
        let renamed = self
            .file
            .sync_all()
            .and_then(|()| std::fs::rename(&self.partial, self.path));
        renamed
            .map(|()| self.bytes)
            .map_err(cannot_write(self.path))
    }
}

impl Drop for PartialFile<'_> {
    fn drop(&mut self) {
        // After `finish` there is nothing to remove.
        let _ = std::fs::remove_file(&self.partial);
    }
}

impl Output {
    fn path(&self) -> Option<&Path> {
        let path = self.file.as_deref().or(self.output.as_deref());
        path.filter(|path| path.as_os_str() != "-")
    }

    /// Writes a download. If it went to a file, reports that as `done` and returns the path.
    async fn save(
        &self,
        mut stream: Stream,
        done: &str,
        out: &Out,
    ) -> Result<Option<&Path>, CliError> {
        let Some(path) = self.path() else {
            while let Some(piece) = stream.next().await? {
                out.bytes(&piece)?;
            }
            return Ok(None);
        };
        let mut file = PartialFile::create(path)?;
        while let Some(piece) = stream.next().await? {
            file.write(&piece)?;
        }
        let bytes = file.finish()?;
        out.value(&json!({ "file": path, "bytes": bytes }))?;
        out.line(format!("{done} {} to {}", size(bytes), path.display()))?;
        Ok(Some(path))
    }

    /// Writes a short text, or `summary` if that goes to a file.
    fn save_text(&self, text: &str, summary: &str, out: &Out) -> Result<(), CliError> {
        let Some(path) = self.path() else {
            return out.line(text.trim_end_matches('\n'));
        };
        let mut file = PartialFile::create(path)?;
        file.write(text.as_bytes())?;
        file.finish()?;
        out.wrapped("", &format!("Wrote {}: {summary}", path.display()))
    }
}

fn suggest_verify(path: Option<&Path>, out: &Out) -> Exit {
    if let Some(path) = path {
        let hint = format!(
            "Verify it with `hale audit verify {} --trust FILE`; no node is needed.",
            path.display()
        );
        out.line(out.paint(Style::Dim, &hint))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Requests a file, and warns if it cannot have a fresh checkpoint.
async fn download(client: &Client, path: &str, out: &Out) -> Result<Stream, CliError> {
    let (stream, checkpoint) =
        tokio::join!(client.stream(path), client.get("/v1/audit/checkpoint"));
    // A cluster that is being upgraded has no checkpoints, and the verifier says so.
    if let (Ok(_), Ok(checkpoint)) = (&stream, checkpoint) {
        warn_if_stale(&checkpoint, out);
    }
    stream
}

pub(super) async fn export(args: ExportArgs, client: &Client, out: &Out) -> Exit {
    let query = filter_query(&Filter {
        host: args.host,
        kinds: Vec::from_iter(args.kind),
        incident: args.incident,
        ..args.period.filter()?
    });
    let separator = if query.is_empty() { "" } else { "?" };
    let stream = download(client, &format!("/v1/audit/export{separator}{query}"), out).await?;
    suggest_verify(args.output.save(stream, "Exported", out).await?, out)
}

pub(super) async fn prove(args: &ProveArgs, client: &Client, out: &Out) -> Exit {
    let path = format!("/v1/incidents/{}/proof", part(args.incident.as_str()));
    let stream = download(client, &path, out).await?;
    suggest_verify(args.output.save(stream, "Wrote", out).await?, out)
}

pub(super) async fn report(args: ReportArgs, client: &Client, out: &Out) -> Exit {
    let Filter { from, until, .. } = args.period.filter()?;
    if out.json
        && args.output.path().is_none()
        && matches!(args.format, Some(Format::Html | Format::Csv))
    {
        return Err(CliError::usage(
            "--json cannot print HTML or CSV",
            "name a file for the report, or omit --json",
        ));
    }
    let query = ReportQuery {
        framework: args.framework,
        format: args
            .format
            .unwrap_or(if out.json { Format::Json } else { Format::Html }),
        from,
        until,
    };
    args.output
        .save(download(client, &query.path(), out).await?, "Wrote", out)
        .await?;
    Ok(ExitCode::SUCCESS)
}

fn describe(checkpoint: &CheckpointView) -> String {
    let (entries, voters) = (
        many(checkpoint.size, "entry", "entries"),
        many(checkpoint.voters.len() as u64, "voter", "voters"),
    );
    format!(
        "{entries}, cosigned by {} of {voters}",
        checkpoint.cosigners.len()
    )
}

fn warn_if_stale(checkpoint: &CheckpointView, out: &Out) {
    if !checkpoint.fresh {
        let when = ago(checkpoint.at);
        out.warn(&format!("the voters cannot cosign now, so this is their checkpoint from {when}; check `hale voters`"));
    }
}

pub(super) async fn checkpoint(args: &CheckpointArgs, client: &Client, out: &Out) -> Exit {
    let query = if args.stale { "?consistency=stale" } else { "" };
    let checkpoint: CheckpointView = client.get(&format!("/v1/audit/checkpoint{query}")).await?;
    args.output
        .save_text(&checkpoint.note, &describe(&checkpoint), out)?;
    out.value(&checkpoint)?;
    if !args.stale {
        warn_if_stale(&checkpoint, out);
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn trust(args: &TrustArgs, client: &Client, out: &Out) -> Exit {
    let trust: TrustView = client.get("/v1/audit/trust").await?;
    let voters: Vec<_> = trust
        .checkpoint
        .voters
        .iter()
        .map(HostName::as_str)
        .collect();
    let summary = format!(
        "pins {} at {}",
        voters.join(", "),
        many(trust.checkpoint.size, "entry", "entries")
    );
    args.output.save_text(&trust.policy, &summary, out)?;
    out.value(&trust)?;
    warn_if_stale(&trust.checkpoint, out);
    if let [only] = voters[..] {
        out.warn(&format!("{only} is the only voter, so root on it can forge what follows; pin again once there are 3"));
    }
    for witness in &trust.missing_witnesses {
        out.warn(&format!(
            "the witness {witness} is left out, because it did not cosign; give it the `log` line"
        ));
    }
    Ok(ExitCode::SUCCESS)
}
