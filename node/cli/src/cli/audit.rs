//! `hale audit`. Verification runs in the client, over the exported bytes, so it does not trust the
//! node.

mod archive;
mod files;
mod tail;
mod verdict;
mod verify;

pub(super) use archive::progress as archive_progress;

use super::args::Globals;
use super::out::Out;
use super::{Client, Exit};
use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Verify the audit log, an export, a proof or an archive
    Verify(verify::VerifyArgs),
    /// Export the audit log, or selected entries, as JSON Lines
    Export(files::ExportArgs),
    /// Show the latest audit entries and optionally follow events
    Tail(tail::TailArgs),
    /// Print the latest checkpoint that the voters cosigned
    Checkpoint(files::CheckpointArgs),
    /// Write the trust file that an auditor pins
    Trust(files::TrustArgs),
    /// Write an offline proof of one incident
    Prove(files::ProveArgs),
    /// Write the evidence for SOC 2, HIPAA or PCI DSS controls
    Report(files::ReportArgs),
    /// Test an archive and show its lag
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
}

/// Runs a command. Those that need no node work where none can be found.
pub(super) async fn run(command: AuditCommand, globals: &Globals, out: &Out) -> Exit {
    let client = || Client::new(globals);
    match command {
        AuditCommand::Verify(args) => verify::run(args, globals, out).await,
        AuditCommand::Archive(command) => archive::run(command, globals, out).await,
        AuditCommand::Export(args) => files::export(args, &client()?, out).await,
        AuditCommand::Tail(args) => tail::run(&args, &client()?, out).await,
        AuditCommand::Checkpoint(args) => files::checkpoint(&args, &client()?, out).await,
        AuditCommand::Trust(args) => files::trust(&args, &client()?, out).await,
        AuditCommand::Prove(args) => files::prove(&args, &client()?, out).await,
        AuditCommand::Report(args) => files::report(args, &client()?, out).await,
    }
}
