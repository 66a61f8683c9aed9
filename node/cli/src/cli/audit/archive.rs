//! `hale audit archive`, and the options that locate an archive.

use crate::cli::args::Globals;
use crate::cli::out::{Out, Style, count, many, span};
use crate::cli::{CliError, Client, Exit, ok_unless};
use clap::{Args, Subcommand};
use hale_api::ArchiveView;
use hale_audit::archive::{Archive, Verdict};
use hale_config::Config;
use hale_config::audit::{Age, AuditConfig, DirectoryConfig, S3Config};
use hale_support::now;
use hale_support::text::clean;
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(crate) enum ArchiveCommand {
    /// Test that a bucket or directory can hold the archive
    Check(CheckArgs),
    /// Show how much of the audit log each archive holds
    #[command(
        after_help = "Examples:\n  hale audit archive status\n  hale audit archive status --json"
    )]
    Status,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit archive check --config /etc/hale/hale.toml
  hale audit archive check s3://audit-bucket --endpoint https://minio.internal:9000

Run this before a node uses the bucket. It writes one small object with a lock of 2 minutes, and
tries to overwrite it, to shorten the lock and to delete it. It uses the AWS credentials of this
command, not those of the node. Exits with 1 if a check fails.")]
pub(crate) struct CheckArgs {
    /// s3://BUCKET[/PREFIX] or a directory [default: from --config, else from the node]
    archive: Option<String>,
    #[command(flatten)]
    location: LocationArgs,
}

/// The options that complete an archive's location.
#[derive(Debug, Args)]
#[command(next_help_heading = "Archive")]
pub(super) struct LocationArgs {
    /// Configuration file whose [audit] section names the archive
    #[arg(long, short, value_name = "FILE", env = "HALE_CONFIG")]
    config: Option<PathBuf>,
    /// URL of an S3-compatible store [default: $AWS_ENDPOINT_URL, else AWS]
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Region of the bucket [default: $AWS_REGION, else us-east-1]
    #[arg(long)]
    region: Option<String>,
}

/// Adds `s3://BUCKET[/PREFIX]` or a directory to a configuration.
fn add(config: &mut AuditConfig, destination: &str) {
    let Some(rest) = destination.strip_prefix("s3://") else {
        let path = std::path::absolute(destination).unwrap_or_else(|_| destination.into());
        return config.directory = Some(DirectoryConfig { path });
    };
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let s3 = config.s3.insert(S3Config::default());
    s3.bucket = bucket.to_owned();
    if !prefix.is_empty() {
        s3.prefix = prefix.to_owned();
    }
}

async fn of_node(globals: &Globals) -> Result<AuditConfig, CliError> {
    let client = Client::new(globals).map_err(|_| no_archive())?;
    let status = client.local_status().await?;
    let mut config = AuditConfig::default();
    for view in status.audit.archives {
        add(&mut config, &view.destination);
        if let Some(s3) = config
            .s3
            .as_mut()
            .filter(|_| view.retention_seconds.is_some())
        {
            (s3.endpoint, s3.region) = (view.endpoint, view.region);
            s3.retention = Age(view.retention_seconds.map(Duration::from_secs));
            s3.deep_archive_after = Age(view.deep_archive_after_seconds.map(Duration::from_secs));
        }
    }
    Ok(config)
}

fn no_archive() -> CliError {
    CliError::usage(
        "no archive is named or configured",
        "name one as s3://BUCKET[/PREFIX] or a directory, or pass --config with an [audit.s3] \
         section",
    )
}

impl LocationArgs {
    /// Returns the named archive, or else the configured ones with the bucket last.
    pub(super) async fn archives(
        &self,
        named: Option<&str>,
        globals: &Globals,
    ) -> Result<Vec<Archive>, CliError> {
        let mut config = AuditConfig::default();
        match (named, &self.config) {
            (Some(destination), _) => add(&mut config, destination),
            (None, Some(path)) => {
                config = Config::read(path)
                    .map_err(|e| CliError::offline(e, "correct the file"))?
                    .audit
            }
            (None, None) => config = of_node(globals).await?,
        }
        if let Some(s3) = &mut config.s3 {
            s3.endpoint = self.endpoint.clone().or(s3.endpoint.take());
            s3.region = self.region.clone().or(s3.region.take());
        }
        let usage = |what: String| CliError::usage(what, "correct the archive's settings");
        config.check().map_err(|e| usage(e.to_string()))?;
        let archives = hale_pipeline::audit::archives(&config).map_err(|e| usage(e.to_string()))?;
        Some(archives)
            .filter(|archives| !archives.is_empty())
            .ok_or_else(no_archive)
    }
}

pub(super) async fn run(command: ArchiveCommand, globals: &Globals, out: &Out) -> Exit {
    match command {
        ArchiveCommand::Check(args) => check(
            &args
                .location
                .archives(args.archive.as_deref(), globals)
                .await?,
            out,
        ),
        ArchiveCommand::Status => status(&Client::new(globals)?, out).await,
    }
}

fn check(archives: &[Archive], out: &Out) -> Exit {
    let (mut results, mut has_failed) = (vec![], false);
    for archive in archives {
        let findings = tokio::task::block_in_place(|| archive.check(now()));
        let is_usable = findings
            .iter()
            .all(|finding| finding.verdict != Verdict::Fail);
        let (style, word) = if is_usable {
            (Style::Good, "Usable")
        } else {
            (Style::Bad, "Not usable")
        };
        out.line(format!(
            "{}: {}",
            out.paint(style, word),
            clean(archive.destination())
        ))?;
        for finding in &findings {
            let mark = match finding.verdict {
                Verdict::Pass => out.paint(Style::Good, "PASS"),
                Verdict::Warn => out.paint(Style::Warn, "WARN"),
                Verdict::Fail => out.paint(Style::Bad, "FAIL"),
            };
            out.wrapped(
                &format!("  {mark}  {:<10}  ", finding.check),
                &clean(&finding.detail),
            )?;
        }
        has_failed |= !is_usable;
        results.push(json!({ "destination": archive.destination(), "usable": is_usable, "checks": findings }));
    }
    out.value(&json!({ "usable": !has_failed, "archives": results }))?;
    Ok(ok_unless(has_failed))
}

/// Describes an archive's progress in one line.
pub(in crate::cli) fn progress(view: &ArchiveView) -> String {
    let state = match (view.entries, view.lag_entries.unwrap_or(0)) {
        (None, _) => "written by the voters".to_owned(),
        (Some(entries), 0) => format!("all {} archived", count(entries)),
        (Some(_), behind) => {
            let lag = span(Duration::from_secs(view.lag_seconds.unwrap_or(0)));
            format!("{} waiting for {lag}", many(behind, "entry", "entries"))
        }
    };
    format!("{}, {state}", clean(&view.destination))
}

async fn status(client: &Client, out: &Out) -> Exit {
    let audit = client.local_status().await?.audit;
    out.value(&audit)?;
    if audit.archives.is_empty() {
        out.line("No archive is configured on this node; add [audit.s3] or [audit.directory].")?;
    }
    for view in &audit.archives {
        out.wrapped("", &progress(view))?;
        if let Some(seconds) = view.retention_seconds {
            out.fact(
                "lock",
                &format!("COMPLIANCE mode for {}", span(Duration::from_secs(seconds))),
            )?;
        }
        for (label, error) in [("error", &view.error), ("lifecycle", &view.lifecycle_error)] {
            error
                .iter()
                .try_for_each(|error| out.fact(label, &clean(error)))?;
        }
    }
    if audit.pruned_entries > 0 {
        out.line(format!(
            "This node has pruned {}.",
            many(audit.pruned_entries, "entry", "entries")
        ))?;
    }
    Ok(ok_unless(
        audit.archives.iter().any(|view| view.error.is_some()),
    ))
}
