//! `hale note`: trouble that comes back however often it is mended, and what its cause was.

use super::out::{Look, Out, Table, ago, maybe, plain};
use super::{CliError, Client, who};
use clap::{Args, Subcommand};
use hale_api::CloseNoteRequest;
use hale_model::IncidentId;
use hale_model::ledger::Note;
use reqwest::Method;
use std::process::ExitCode;

#[derive(Debug, Subcommand)]
pub(crate) enum NoteCommand {
    /// The root-cause notes of all hosts, the open ones first
    #[command(
        visible_alias = "list",
        after_help = "\
Examples:
  hale note ls
  hale note ls --json | jq '.[] | select(.closed == null)'

A note is opened when the same trouble has come ten times in thirty days (`root_cause_after` under
[decision.autonomy]). From then on Hale asks before it mends it once more."
    )]
    Ls,
    /// Say what the cause was: the trouble is counted anew, and mended alone again
    Close(CloseArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale note close inc_20260212_112600_a8f3b2c1 --cause 'the importer leaked sessions; fixed in 4.2'")]
pub(crate) struct CloseArgs {
    /// The note: it goes by the incident that opened it
    #[arg(value_name = "ID")]
    id: IncidentId,
    /// What the cause was, for the audit chain
    #[arg(long, value_name = "TEXT")]
    cause: String,
    /// Who closes it [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn run(
    command: NoteCommand,
    client: &Client,
    out: &Out,
) -> Result<ExitCode, CliError> {
    match command {
        NoteCommand::Ls => list(client, out).await?,
        NoteCommand::Close(args) => close(args, client, out).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn list(client: &Client, out: &Out) -> Result<(), CliError> {
    let notes: Vec<Note> = client.list("/v1/notes", "notes").await?;
    out.value(&notes)?;
    if notes.is_empty() {
        return out.line("There is none: no trouble keeps coming back.");
    }
    let mut table = Table::new([
        "NOTE",
        "STATE",
        "HOST",
        "SERVICE",
        ">TIMES",
        "OPENED",
        "TROUBLE OR CAUSE",
    ]);
    for note in &notes {
        let (state, what) = match &note.closed {
            None => (("open".to_owned(), Look::Warn), note.title.clone()),
            Some(closed) => (plain("closed"), format!("{}: {}", closed.by, closed.cause)),
        };
        table.row([
            plain(&note.incident),
            state,
            plain(&note.host),
            maybe(note.service.as_ref()),
            plain(note.times),
            plain(ago(note.at)),
            plain(what),
        ]);
    }
    table.print(out)?;
    if notes.iter().any(|note| note.closed.is_none()) {
        out.line(out.paint(
            Look::Dim,
            "hale why NOTE has the evidence; hale note close NOTE --cause TEXT ends one",
        ))?;
    }
    Ok(())
}

async fn close(args: CloseArgs, client: &Client, out: &Out) -> Result<(), CliError> {
    let request = CloseNoteRequest {
        by: who(args.by),
        cause: args.cause,
    };
    let path = format!("/v1/notes/{}/close", args.id);
    let note: Note = client.send(Method::POST, &path, &request).await?;
    out.value(&note)?;
    let said = note.closed.map(|c| format!("by {}: {}", c.by, c.cause));
    let said = out.paint(Look::Plain, &said.unwrap_or_default());
    out.line(format!("{} {said}", out.paint(Look::Good, "closed")))?;
    out.line(format!("{} counts this trouble anew", note.host))
}
