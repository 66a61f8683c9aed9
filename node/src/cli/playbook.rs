//! `hale playbook`: lists, shows, creates, lints, tests and runs playbooks.

mod new;
mod test;

use super::args::Globals;
use super::client::part;
use super::out::{Out, Style, Table, plain};
use super::{CliError, Client, Exit, ok_unless, operator, plan, publish};
use clap::{Args, Subcommand};
use hale_api::{PlaybookRow, PlaybookView, RunRequest, RunView};
use hale_model::Route;
use hale_model::ledger::History;
use hale_model::{HostName, IncidentId, ServiceName};
use hale_node::support::text;
use hale_playbooks::{Finding, testing};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The size limit of a file to lint.
const MAX_FILE_BYTES: u64 = 1 << 20;

#[derive(Debug, Subcommand)]
pub(crate) enum PlaybookCommand {
    /// List the node's playbooks
    #[command(
        visible_alias = "list",
        after_help = "\
Examples:
  hale playbook ls
  hale playbook ls --json | jq -r '.[] | select(.unattended) | .name'

Columns:
  PROOF       proven: a test saw it resolve the real fault; linted: not proven; never tested:
              experimental, and ranked only if `experimental` in [playbooks] selects it
  AUTONOMY    highest automation level that the playbook allows and has earned
  IMPACT      how much the playbook can change
  UNATTENDED  whether it may run without approval on this host; `partly` means that some steps need
              approval, and `hale playbook show` names them. Safety guards always apply.
  OK, FAILED  number of runs that succeeded and failed

The line below a playbook has its summary and, for an alias, the playbook that it inherits from.
--verbose adds each playbook's version, source and description."
    )]
    Ls,
    /// Print a playbook's source and history
    #[command(after_help = "\
Examples:
  hale playbook show disk_log_cleanup
  hale playbook show disk_log_cleanup > ours.yaml     start your own from a copy

If the playbook is an alias or uses shared steps, a comment at the end lists the steps that run.
The scripts that it runs follow, also as comments.")]
    Show {
        /// Playbook name
        name: String,
        /// Print a self-contained playbook, with inherited parts and shared steps written out
        #[arg(long)]
        expanded: bool,
    },
    /// Create a playbook and its tests to start from; needs no node
    New(new::NewArgs),
    /// Evaluate a playbook against recorded facts; needs no node
    Test(test::TestArgs),
    /// Check playbook files and suggest fixes; needs no node
    Lint(LintArgs),
    /// Print the JSON Schema of playbooks, for editors; needs no node
    #[command(after_help = "\
Examples:
  hale playbook schema > playbook.schema.json")]
    Schema,
    /// Run a playbook manually, or preview it with --dry-run
    Run(RunArgs),
    /// Publish a directory of playbooks to every host
    Publish(publish::PublishArgs),
    /// List the versions of the published playbooks
    Versions(publish::VersionsArgs),
    /// Restore an earlier version of the published playbooks
    Revert(publish::RevertArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook lint playbooks/*.yaml
  hale playbook lint -                 read standard input

Exits with 1 if any file has errors.")]
pub(crate) struct LintArgs {
    /// Playbook or test files, or - for standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Apply the rules of the built-in library: warnings are errors, and `summary` is required
    #[arg(long)]
    library: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook run disk_log_cleanup --dry-run
  hale playbook run postgres_connection_pool_reset --service postgresql --param idle_seconds=600
  hale playbook run service_restart --incident inc_20260212_112600_a8f3b2c1

A parameter value is parsed as JSON if possible (600, true, [\"a\"]), and is otherwise a string.
Only an admin of the host may set a parameter that becomes a program, its options or a statement.
A dry run that sets parameters is recorded in the audit log.

Running a playbook manually counts as approving it. Its pre-checks, lease and audit record apply as
usual. It is refused while remediation is frozen.")]
pub(crate) struct RunArgs {
    /// Playbook name
    name: String,
    /// Show the plan and evaluate read-only pre-checks without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Host to run on [default: the node's own host]
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// Service to run it for
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    /// Incident to run it for
    #[arg(long, value_name = "ID")]
    incident: Option<IncidentId>,
    /// Set a parameter; repeatable
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameter)]
    params: Vec<(String, Value)>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

fn parameter(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    if name.is_empty() {
        return Err("the name is missing; expected NAME=VALUE".into());
    }
    let value = serde_json::from_str(value).unwrap_or_else(|_| Value::String(value.to_owned()));
    Ok((name.to_owned(), value))
}

/// Runs a command. Those that need no node work where none can be found.
pub(super) async fn run(command: PlaybookCommand, globals: &Globals, out: &Out) -> Exit {
    let client = || Client::new(globals);
    match command {
        PlaybookCommand::New(args) => new::run(args, out),
        PlaybookCommand::Test(args) => test::run(&args, out),
        PlaybookCommand::Lint(args) => lint(&args, out),
        PlaybookCommand::Schema => {
            Out::new(true, false).value(&hale_playbooks::schema())?;
            Ok(ExitCode::SUCCESS)
        }
        PlaybookCommand::Ls => list(&client()?, out).await,
        PlaybookCommand::Show { name, expanded } => show(&name, expanded, &client()?, out).await,
        PlaybookCommand::Run(args) => start(args, &client()?, out).await,
        PlaybookCommand::Publish(args) => publish::publish(args, &client()?, out).await,
        PlaybookCommand::Versions(args) => publish::versions(args, &client()?, out).await,
        PlaybookCommand::Revert(args) => publish::revert(args, &client()?, out).await,
    }
}

async fn list(client: &Client, out: &Out) -> Exit {
    let playbooks: Vec<PlaybookRow> = client.list("/v1/playbooks", "playbooks").await?;
    out.value(&playbooks)?;
    let mut table = Table::new([
        "PLAYBOOK",
        "PROOF",
        "AUTONOMY",
        "IMPACT",
        "UNATTENDED",
        ">OK",
        ">FAILED",
    ]);
    for p in &playbooks {
        // The lower of the level that the playbook allows and the level that it has earned.
        let autonomy = match (p.max_route, p.idempotent, p.level.as_str()) {
            (Route::Escalate, ..) => "escalate",
            (Route::Ask, _, "auto") | (_, false, "auto") => "ask",
            (_, _, level) => level,
        };
        let failed = (
            p.history.failed.to_string(),
            Style::Warn.when(p.history.failed > 0),
        );
        table.row([
            plain(&p.name),
            plain(proof(p)),
            plain(autonomy),
            plain(&p.impact),
            plain(unattended(p)),
            plain(p.history.succeeded),
            failed,
        ]);
        let more =
            (out.verbose).then(|| format!("{} from {}: {}", p.version, p.source, p.description));
        let detail: Vec<String> = purpose(p).into_iter().chain(more).collect();
        if !detail.is_empty() {
            table.detail(&detail.join(" "));
        }
    }
    table.print(out)?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the summary, and the playbook that an alias inherits from.
fn purpose(row: &PlaybookRow) -> Option<String> {
    let alias = (row.alias_of.as_ref()).map(|base| format!("Alias of {base}."));
    let sentences = alias.into_iter().chain(row.summary.clone());
    sentences.reduce(|alias, summary| format!("{alias} {summary}"))
}

fn proof(row: &PlaybookRow) -> &str {
    match row.experimental {
        true => "never tested",
        false => &row.proof,
    }
}

fn unattended(row: &PlaybookRow) -> &'static str {
    match (row.unattended, row.steps_needing_approval.is_empty()) {
        (false, _) => "no",
        (true, true) => "yes",
        (true, false) => "partly",
    }
}

/// Describes the runs since the playbook last changed.
fn history(h: &History) -> String {
    format!(
        "runs: {} succeeded, {} failed, {} stopped by a pre-check; {} incidents resolved without it\n\
         shadow mode: {} correct, {} incorrect",
        h.succeeded, h.failed, h.aborted, h.went_away, h.agreed, h.disagreed
    )
}

async fn show(name: &str, expanded: bool, client: &Client, out: &Out) -> Exit {
    let view: PlaybookView = client.get(&format!("/v1/playbooks/{}", part(name))).await?;
    out.value(&view)?;
    let row = &view.row;
    purpose(row).map_or(Ok(()), |purpose| comment(&purpose, out))?;
    for about in [
        format!(
            "{} {} from {}\n{}",
            row.name, row.version, row.source, row.digest
        ),
        format!("{}; {}", proof(row), row.level_reason),
        match row.steps_needing_approval.join(", ") {
            steps if steps.is_empty() => {
                format!("impact: {}; unattended: {}", row.impact, unattended(row))
            }
            steps => format!(
                "impact: {}; unattended, except for the steps {steps}",
                row.impact
            ),
        },
        history(&row.history),
    ] {
        comment(&about, out)?;
    }
    if row.experimental && row.ranked == Some(false) {
        comment(
            "experimental, and not ranked for incidents on this host",
            out,
        )?;
    }
    for on in &row.levels {
        let service = on.service.as_ref().map_or("the host", ServiceName::as_str);
        comment(&format!("on {service}: {}", on.reason), out)?;
    }
    print_requirements(&view, out)?;
    let text = view.expanded_text.as_ref().filter(|_| expanded);
    out.line(out.paint(Style::Plain, text.unwrap_or(&view.text).trim_end()))?;
    if let Some(text) = view.expanded_text.as_ref().filter(|_| !expanded) {
        print_expansion(text, out)?;
    }
    print_scripts(&view, out)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the programs that the playbook needs and those that the node lacks, as comments.
fn print_requirements(view: &PlaybookView, out: &Out) -> Result<(), CliError> {
    let (mut all, mut problems) = (vec![], vec![]);
    for needed in &view.requirements {
        let version = needed.min_version.as_ref().map(|v| format!(" >= {v}"));
        all.push(needed.program.clone() + &version.unwrap_or_default());
        problems.extend(needed.problem.as_deref());
    }
    if !all.is_empty() {
        comment(&format!("requires: {}", all.join(", ")), out)?;
    }
    if !problems.is_empty() {
        let problems = problems.join("; ");
        comment(&format!("not offered on this host: {problems}"), out)?;
    }
    Ok(())
}

/// Prints the scripts that the playbook runs, as comments.
fn print_scripts(view: &PlaybookView, out: &Out) -> Result<(), CliError> {
    let Ok(playbook) = hale_playbooks::parse(view.row.name.as_str(), &view.text) else {
        return Ok(());
    };
    for name in playbook.scripts() {
        out.line("")?;
        // The scripts are part of the digest.
        if playbook.digest != view.row.digest {
            return comment(
                "The node runs another release, whose scripts may differ.",
                out,
            );
        }
        comment(&format!("The script {name}:"), out)?;
        for line in hale_playbooks::scripts::text(name)
            .unwrap_or_default()
            .lines()
        {
            out.line(out.paint(Style::Plain, format!("#   {line}").trim_end()))?;
        }
    }
    Ok(())
}

/// Prints the sections after `metadata` as a comment, so that the output remains one playbook.
fn print_expansion(text: &str, out: &Out) -> Result<(), CliError> {
    out.line("")?;
    comment("With inherited parts and shared steps written out:", out)?;
    let mut lines = text.lines().skip(1).skip_while(|l| l.starts_with(' '));
    lines.try_for_each(|line| out.line(out.paint(Style::Plain, &format!("#   {line}"))))
}

/// Prints text as a wrapped YAML comment.
fn comment(about: &str, out: &Out) -> Result<(), CliError> {
    let lines = text::wrap(&text::clean(about), text::MAX_WIDTH - 2);
    let print = |line: &String| out.line(out.paint(Style::Dim, &format!("# {line}")));
    lines.iter().try_for_each(print)
}

fn lint(args: &LintArgs, out: &Out) -> Exit {
    let (mut findings, mut playbooks) = (Vec::new(), 0);
    for path in &args.files {
        let (name, text) = read(path)?;
        let is_test = testing::is_test_file(&name, &text);
        playbooks += u64::from(!is_test);
        findings.extend(match args.library {
            _ if is_test => testing::lint_cases(&name, &text),
            true => hale_playbooks::lint_for_library(&name, &text),
            false => hale_playbooks::lint(&name, &text),
        });
    }
    let errors = findings.iter().filter(|f| f.is_error()).count();
    out.value(&json!({ "valid": errors == 0, "files": args.files.len(), "findings": findings }))?;
    print_findings(&findings, out)?;
    let files = super::out::many(playbooks, "playbook", "playbooks");
    match (errors, findings.len()) {
        (0, 0) => out.line(format!(
            "{files}, {}",
            out.paint(Style::Good, "no problems found")
        ))?,
        (errors, all) => out.line(format!(
            "{files}, {errors} errors, {} warnings",
            all - errors
        ))?,
    }
    Ok(ok_unless(errors > 0))
}

fn print_findings(findings: &[Finding], out: &Out) -> Result<(), CliError> {
    for f in findings {
        let (style, word) = if f.is_error() {
            (Style::Bad, "error")
        } else {
            (Style::Warn, "warning")
        };
        let place = format!("{}:{}:{}", f.file, f.line, f.column);
        let place = out.paint(Style::Bold, &place);
        out.line(format!(
            "{place}: {}: {}",
            out.paint(style, word),
            out.paint(Style::Plain, &f.message)
        ))?;
        out.line(format!(
            "  {} {}",
            out.paint(Style::Dim, "fix:"),
            out.paint(Style::Plain, &f.instead)
        ))?;
    }
    Ok(())
}

fn read(path: &Path) -> Result<(String, String), CliError> {
    let failed = |source| CliError::file("read", path, source);
    let input: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ => Box::new(std::fs::File::open(path).map_err(failed)?),
    };
    let mut bytes = Vec::new();
    input
        .take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(failed(io::Error::other(format!(
            "the file is larger than {MAX_FILE_BYTES} bytes"
        ))));
    }
    let text = String::from_utf8(bytes).map_err(|e| failed(io::Error::other(e)))?;
    Ok((path.display().to_string(), text))
}

async fn start(args: RunArgs, client: &Client, out: &Out) -> Exit {
    let mut params = BTreeMap::new();
    for (name, value) in args.params {
        if params.insert(name.clone(), value).is_some() {
            let what = format!("cannot run the playbook: parameter `{name}` is set twice");
            return Err(CliError::usage(what, "pass each --param once"));
        }
    }
    let request = RunRequest {
        host: args.host,
        service: args.service,
        incident: args.incident,
        params,
        dry_run: args.dry_run,
        by: operator(args.by),
    };
    let path = format!("/v1/playbooks/{}/run", part(&args.name));
    let run: RunView = client.post(&path, &request).await?;
    out.value(&run)?;
    run.warnings.iter().for_each(|warning| out.warn(warning));
    plan::print(&run, |name| request.params.contains_key(name), out)?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_is_json_if_it_parses_and_otherwise_a_string() {
        assert_eq!(parameter("n=600"), Ok(("n".into(), json!(600))));
        assert_eq!(parameter("on=true"), Ok(("on".into(), json!(true))));
        assert_eq!(parameter("list=[\"a\"]"), Ok(("list".into(), json!(["a"]))));
        assert_eq!(
            parameter("path=/var/log=x"),
            Ok(("path".into(), json!("/var/log=x")))
        );
        assert!(parameter("path").is_err() && parameter("=x").is_err());
    }
}
