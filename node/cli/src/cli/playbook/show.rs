//! `hale playbook show`: prints a playbook's source, with its history and scripts.

use super::{proof, purpose, unattended};
use crate::cli::client::part;
use crate::cli::out::{Out, Style};
use crate::cli::{CliError, Client, Exit};
use hale_api::PlaybookView;
use hale_model::ServiceName;
use hale_model::ledger::History;
use hale_model::review::{is_hidden, visible};
use hale_support::text;
use std::process::ExitCode;

/// Describes the runs since the playbook last changed.
fn history(h: &History) -> String {
    format!(
        "runs: {} succeeded, {} failed, {} stopped by a pre-check; {} incidents resolved without it\n\
         shadow mode: {} correct, {} incorrect",
        h.succeeded, h.failed, h.aborted, h.went_away, h.agreed, h.disagreed
    )
}

pub(super) async fn run(name: &str, expanded: bool, client: &Client, out: &Out) -> Exit {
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
    for (name, step) in playbook.scripts() {
        let (code, is_own) = (step.code().unwrap_or_default(), step.text.is_some());
        // The source shows an own script line by line, unless it had to be quoted.
        if is_own && !code.contains(is_hidden) {
            comment(&format!("{name}: {}", step.sha256), out)?;
            continue;
        }
        out.line("")?;
        // The scripts are part of the digest.
        if !is_own && playbook.digest != view.row.digest {
            return comment(
                "The node runs another release, whose scripts may differ.",
                out,
            );
        }
        comment(&format!("The script {name}:"), out)?;
        for line in visible(code).lines() {
            out.line(out.paint(Style::Plain, format!("#   {line}").trim_end()))?;
        }
    }
    Ok(())
}

/// Prints the sections after `metadata` as a comment, so that the output remains one playbook.
fn print_expansion(text: &str, out: &Out) -> Result<(), CliError> {
    out.line("")?;
    comment("With inherited parts and shared steps written out:", out)?;
    let lines = text.lines().skip(1).skip_while(|l| l.starts_with(' '));
    let mut lines = lines.take_while(|line| *line != "scripts:");
    lines.try_for_each(|line| out.line(out.paint(Style::Plain, &format!("#   {line}"))))
}

/// Prints text as a wrapped YAML comment.
fn comment(about: &str, out: &Out) -> Result<(), CliError> {
    let lines = text::wrap(&text::clean(about), text::MAX_WIDTH - 2);
    let print = |line: &String| out.line(out.paint(Style::Dim, &format!("# {line}")));
    lines.iter().try_for_each(print)
}
