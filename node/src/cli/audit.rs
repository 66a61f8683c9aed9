//! `hale audit`: verifies, exports and follows the audit log. Verification runs in the client, over
//! the exported bytes, so it does not trust the node.

use super::client::{Lines, part};
use super::out::{Out, Style, ago, count, many, size};
use super::{CliError, Client, ok_unless};
use crate::support::display::step_status;
use crate::support::text::clean;
use clap::{Args, Subcommand};
use hale_api::{ChainProblem, EntryView, Status, Verification};
use hale_audit::recovery::Cause;
use hale_audit::verify::{Check, ExportVerifier, RecoveryNote, Report, Trust};
use hale_model::ledger::Window;
use hale_model::{NodeId, StepStatus, TimelineEvent};
use indicatif::{ProgressBar, ProgressStyle};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Verify the hash chain, signatures, leases and checkpoint of the audit log
    Verify(VerifyArgs),
    /// Export the audit log as JSON Lines
    Export(ExportArgs),
    /// Show the latest audit entries and optionally follow events
    Tail(TailArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit verify                            download the node's audit log and verify it locally
  hale audit verify audit.jsonl                verify an export offline
  hale audit verify audit.jsonl --key 3f9a...  trust only this key as the cluster's first node

Exits with 1 if a check fails. Each fault is reported with its line, entry and byte offset.")]
pub(crate) struct VerifyArgs {
    /// Exported file to verify [default: the node's audit log]
    pub(super) file: Option<PathBuf>,
    /// Public key to trust, obtained independently; repeatable [default: the key that enrols itself
    /// in the first entry]
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<NodeId>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit export audit.jsonl
  hale audit export - | gzip > audit.jsonl.gz")]
pub(crate) struct ExportArgs {
    /// File to write, or - for standard output
    #[arg(default_value = "-")]
    file: PathBuf,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit tail
  hale audit tail -n 50 --incident inc_20260212_112600_a8f3b2c1
  hale audit tail -f --json | jq -r .text")]
pub(crate) struct TailArgs {
    /// Number of entries to show
    #[arg(short = 'n', long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    lines: u16,
    /// Keep running and print incident events as they occur
    #[arg(short, long)]
    follow: bool,
    /// Show only this incident
    #[arg(long, value_name = "ID")]
    incident: Option<String>,
}

pub(super) async fn run(
    command: AuditCommand,
    client: &Client,
    out: &Out,
) -> Result<ExitCode, CliError> {
    match command {
        AuditCommand::Verify(args) => verify_node(&args, client, out).await,
        AuditCommand::Export(args) => export(&args.file, client, out).await,
        AuditCommand::Tail(args) => tail(&args, client, out).await,
    }
}

/// Converts a report to the API's format.
fn verification(report: &Report) -> Verification {
    let of = |check: Check| {
        let found = report.faults.iter().filter(|f| f.check == check);
        found
            .filter_map(|f| f.place.entry)
            .collect::<BTreeSet<_>>()
            .len() as u64
    };
    Verification {
        valid: report.is_sound(),
        entries: report.entries,
        chain: report.entries.saturating_sub(of(Check::Chain)),
        signatures: report.signatures,
        tip: report.tip,
        root: report.root,
        problems: report
            .faults
            .iter()
            .map(|f| ChainProblem {
                index: f.place.entry,
                what: f.to_string(),
            })
            .collect(),
    }
}

fn trust(keys: &[NodeId]) -> Trust {
    if keys.is_empty() {
        Trust::FirstEnrolment
    } else {
        Trust::Keys(keys.iter().copied().collect())
    }
}

/// Returns a progress bar on standard error, hidden unless that is a terminal.
fn bar(length: u64, unit: &str, out: &Out) -> ProgressBar {
    if !out.shows_progress() {
        return ProgressBar::hidden();
    }
    let template =
        format!("verifying {{bar:32}} {{human_pos}} of {{human_len}} {unit}, {{eta}} left");
    let style = ProgressStyle::with_template(&template);
    let bar = ProgressBar::new(length);
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}

/// Verifies an export without a node.
pub(super) fn verify_file(args: &VerifyArgs, out: &Out) -> Result<ExitCode, CliError> {
    let path = args.file.clone().unwrap_or_default();
    let failed = |source| CliError::File {
        action: "read",
        path: path.clone(),
        source,
    };
    let mut file = File::open(&path).map_err(failed)?;
    let length = file.metadata().map_err(failed)?.len();
    let bar = bar(length, "bytes", out);
    let mut verifier = ExportVerifier::new(trust(&args.keys));
    let mut piece = vec![0; 1 << 20];
    loop {
        match file.read(&mut piece).map_err(failed)? {
            0 => break,
            n => {
                verifier.feed(&piece[..n]);
                bar.inc(n as u64);
            }
        }
    }
    bar.finish_and_clear();
    print_report(&verifier.finish(), &path.display().to_string(), out)
}

async fn verify_node(args: &VerifyArgs, client: &Client, out: &Out) -> Result<ExitCode, CliError> {
    let status: Status = client.get("/v1/status?consistency=stale").await?;
    let bar = bar(status.ledger.entries, "entries", out);
    let mut verifier = ExportVerifier::new(trust(&args.keys));
    let mut stream = client.stream("/v1/audit/export").await?;
    while let Some(piece) = stream.next().await? {
        verifier.feed(&piece);
        bar.set_position(verifier.progress().1);
    }
    bar.finish_and_clear();
    print_report(
        &verifier.finish(),
        &format!("the audit log of {}", status.host),
        out,
    )
}

fn print_report(report: &Report, what: &str, out: &Out) -> Result<ExitCode, CliError> {
    let verification = verification(report);
    let mut json = serde_json::to_value(&verification).unwrap_or_default();
    json["kinds"] = json!(report.kinds);
    json["roster"] = json!(report.roster);
    json["open_grants"] = json!(report.open_grants);
    json["recoveries"] = json!(report.recoveries);
    json["checkpoint"] = json!(report.checkpoint);
    json["fault_count"] = json!(report.fault_count);
    json["faults"] = json!(report.faults);
    out.value(&json)?;
    let verdict = match report.is_sound() {
        true => out.paint(Style::Good, "Verified"),
        false => out.paint(Style::Bad, "Verification failed"),
    };
    let entries = many(report.entries, "entry", "entries");
    out.wrapped("", &format!("{verdict}: {entries} in {}", clean(what)))?;
    let n = count(report.entries);
    for (check, label, finding) in [
        (
            Check::Form,
            "format",
            "every line is in canonical form".to_owned(),
        ),
        (
            Check::Chain,
            "hash chain",
            format!(
                "{} of {n} link to the previous entry",
                count(verification.chain)
            ),
        ),
        (
            Check::Signature,
            "signatures",
            format!("{} of {n} are valid", count(report.signatures)),
        ),
        (
            Check::Roster,
            "signers",
            format!(
                "only enrolled nodes sign ({})",
                many(report.roster.len() as u64, "key", "keys")
            ),
        ),
        (
            Check::Grants,
            "leases",
            format!(
                "each lease is closed at most once, {} still open",
                report.open_grants.len()
            ),
        ),
        (Check::Checkpoint, "checkpoint", checkpoint(report)),
    ] {
        // A missing checkpoint is itself a fault.
        let passed =
            report.passes(check) && (check != Check::Checkpoint || report.checkpoint.is_some());
        let mark = if passed {
            out.paint(Style::Good, "PASS")
        } else {
            out.paint(Style::Bad, "FAIL")
        };
        out.line(format!("  {mark}  {label:<10}  {finding}"))?;
    }
    for note in &report.recoveries {
        out.wrapped(&out.paint(Style::Warn, "  NOTE  "), &recovery(note))?;
    }
    out.fact("tree root", &report.root.to_string())?;
    out.fact("head", &report.tip.to_string())?;
    for fault in &report.faults {
        out.wrapped(&out.paint(Style::Bad, "  ✗ "), &clean(&fault.to_string()))?;
    }
    let more = report
        .fault_count
        .saturating_sub(report.faults.len() as u64);
    if more > 0 {
        out.line(format!("  and {} more", count(more)))?;
    }
    if !report.is_sound() {
        out.hint("Keep this copy as evidence and compare it with another node's export.")?;
    }
    Ok(ok_unless(!report.is_sound()))
}

/// Describes a recovery, which an auditor should ask about.
fn recovery(note: &RecoveryNote) -> String {
    let how = match (note.cause, note.vouched) {
        (Cause::QuorumLost, _) => "the cluster lost its quorum and was recovered from",
        (Cause::Restored, true) => "the cluster was restored from a backup as",
        (Cause::Restored, false) => {
            "the cluster was restored from a backup with a key that no member signed for:"
        }
    };
    format!(
        "entry {}: {how} {} ({}) at {}; {} revoked. Entries that other nodes acknowledged but \
         that copy lacked are missing.",
        note.entry,
        note.node,
        note.host,
        note.at,
        many(note.lost, "key", "keys"),
    )
}

fn checkpoint(report: &Report) -> String {
    match &report.checkpoint {
        Some(c) => format!(
            "covers {} entries, signed by {}",
            count(c.size),
            c.signer.short()
        ),
        None => "missing: the log may be truncated".into(),
    }
}

async fn export(file: &Path, client: &Client, out: &Out) -> Result<ExitCode, CliError> {
    let mut stream = client.stream("/v1/audit/export").await?;
    if file.as_os_str() == "-" {
        while let Some(piece) = stream.next().await? {
            out.bytes(&piece)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    // Write under a temporary name: a partial file would look like a truncated log.
    let mut partial = file.as_os_str().to_owned();
    partial.push(".partial");
    let partial = PathBuf::from(partial);
    let written = write_all(&mut stream, file, &partial).await;
    if written.is_err() {
        std::fs::remove_file(&partial).ok();
    }
    let bytes = written?;
    out.value(&json!({ "file": file, "bytes": bytes }))?;
    out.line(format!("Exported {} to {}", size(bytes), file.display()))?;
    out.line(out.paint(
        Style::Dim,
        &format!(
            "Verify it with `hale audit verify {}`; no node is needed.",
            file.display()
        ),
    ))?;
    Ok(ExitCode::SUCCESS)
}

async fn write_all(
    stream: &mut super::client::Stream,
    file: &Path,
    partial: &Path,
) -> Result<u64, CliError> {
    let failed = |source: io::Error| CliError::File {
        action: "write",
        path: file.to_owned(),
        source,
    };
    let mut written = File::create(partial).map_err(failed)?;
    let mut bytes = 0;
    while let Some(piece) = stream.next().await? {
        written.write_all(&piece).map_err(failed)?;
        bytes += piece.len() as u64;
    }
    written.sync_all().map_err(failed)?;
    std::fs::rename(partial, file).map_err(failed)?;
    Ok(bytes)
}

#[derive(Deserialize)]
struct Page {
    entries: Vec<EntryView>,
}

async fn tail(args: &TailArgs, client: &Client, out: &Out) -> Result<ExitCode, CliError> {
    // Subscribe first, so that no event is lost between the listing and the stream.
    let follow = if args.follow {
        Some(client.stream("/v1/events?follow=true").await?)
    } else {
        None
    };
    let incident = args
        .incident
        .as_deref()
        .map(|i| format!("&incident={}", part(i)))
        .unwrap_or_default();
    let page: Page = client
        .get(&format!("/v1/audit/entries?limit={}{incident}", args.lines))
        .await?;
    for entry in &page.entries {
        out.item(entry)?;
        let hash = out.paint(Style::Dim, &entry.hash.short());
        let prefix = format!("{:>6}  {hash}  {:<11}  ", entry.index, entry.kind.as_str());
        let gist = out.readable(&gist(&entry.body));
        match out.verbose {
            true => out.line(format!("{prefix}{gist}"))?,
            false => out.wrapped(&prefix, &gist)?,
        }
    }
    let Some(mut stream) = follow else {
        return Ok(ExitCode::SUCCESS);
    };
    let mut lines = Lines::default();
    while let Some(piece) = stream.next().await? {
        for line in lines.feed(&piece) {
            let Ok(event) = serde_json::from_slice::<TimelineEvent>(&line) else {
                continue;
            };
            let of_other = |id: &str| event.incident.as_ref().is_none_or(|i| i.as_str() != id);
            if args.incident.as_deref().is_some_and(of_other) {
                continue;
            }
            out.item(&event)?;
            if !out.verbose && step_status(&event) == Some(StepStatus::Skipped) {
                continue;
            }
            let text = event.text.lines().next().unwrap_or_default();
            let incident = event.incident.as_ref().map_or("-", |i| i.as_str());
            let stage = out.paint(Style::Bold, &format!("{:<10}", event.stage.as_str()));
            let when = out.paint(Style::Dim, &format!("{}  {incident}", event.at));
            out.line(format!("{when}  {stage}"))?;
            out.wrapped("  ", &clean(&out.readable(text)))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Summarizes an entry's body in one line.
fn gist(body: &Value) -> String {
    if let Ok(window) = Window::deserialize(body) {
        return clean(&window_gist(&window));
    }
    let text = |pointer: &str| body.pointer(pointer).and_then(Value::as_str).map(clean);
    let when = text("/timestamp_end")
        .or_else(|| text("/closed/at"))
        .or_else(|| text("/at"))
        .and_then(|t| t.parse().ok())
        .map(ago);
    // These records name the top-ranked playbook even if it is a poor match.
    let status = text("/outcome/status");
    let is_chosen = !matches!(status.as_deref(), Some("escalated" | "self_resolved"));
    let parts = [
        status,
        body["frozen"]
            .as_bool()
            .map(|frozen| if frozen { "frozen" } else { "thawed" }.into()),
        text("/decision/playbook_selected")
            .filter(|_| is_chosen)
            .or_else(|| text("/playbook")),
        text("/incident_id").or_else(|| text("/incident")),
        text("/incident_context/host").or_else(|| text("/host")),
        text("/from")
            .zip(text("/to"))
            .map(|(from, to)| format!("{from} → {to}")),
        text("/service")
            .zip(text("/environment"))
            .map(|(on, within)| format!("on {on} in {within}")),
        text("/by")
            .or_else(|| text("/closed/by"))
            .map(|by| format!("by {by}")),
        text("/reason")
            .or_else(|| text("/closed/cause"))
            .or_else(|| text("/title")),
        when,
    ];
    parts
        .into_iter()
        .flatten()
        .filter(|p| !p.is_empty())
        .collect::<Vec<_>>()
        .join("  ")
}

fn window_gist(window: &Window) -> String {
    let (id, scope) = (&window.id, window.scope());
    match &window.ended {
        Some(end) => format!("ended {id}  {scope}  by {}  {}", end.by, ago(end.at)),
        None => format!(
            "started {id}  {scope}  until {}  by {}  {}  {}",
            window.until,
            window.by,
            window.reason,
            ago(window.started_at)
        ),
    }
}
