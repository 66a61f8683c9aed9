//! Prints the progress and the result of a deploy.

use crate::cli::out::{Out, Style, span};
use crate::cli::{CliError, Exit};
use hale_model::deploy::{Deploy, DeployCheck, DeployState};
use hale_model::human::{many, truncate};
use hale_support::text::clean;
use std::io::{self, Write};
use std::process::ExitCode;

/// Returns to the start of a terminal's line, and erases that.
const ERASE: &str = "\r\x1b[K";
const MAX_PROGRESS_BYTES: usize = 78;

/// One line that changes on a terminal, and elsewhere one line for each stage.
pub(super) struct Progress<'a> {
    out: &'a Out,
    stage: Option<String>,
}

impl<'a> Progress<'a> {
    pub(super) fn new(out: &'a Out) -> Self {
        Self { out, stage: None }
    }

    pub(super) fn show(&mut self, deploy: &Deploy) {
        // Until the node has measured a failed deploy, there may be nothing to undo.
        let service = &deploy.service;
        let stage = match deploy.state {
            _ if deploy.is_return => format!("returning {service} to its previous release"),
            DeployState::Undoing if deploy.undo_exit.is_some() => {
                format!("verifying the undo of {service}")
            }
            DeployState::Undoing if deploy.has_undo() => {
                format!("undoing the failed deploy of {service}")
            }
            DeployState::Watching if deploy.command_exit == Some(0) => {
                format!("watching {service}")
            }
            _ => format!("examining the failed deploy of {service}"),
        };

        if self.out.shows_progress() {
            let line = deploy
                .progress
                .as_ref()
                .map_or(stage.clone(), |text| format!("{stage}: {text}"));
            write!(
                io::stderr(),
                "{ERASE}{}",
                truncate(&clean(&line), MAX_PROGRESS_BYTES)
            )
            .ok();
            return;
        }

        // A wait for a process can be long, and a pipeline's log should say why.
        let wait = deploy
            .progress
            .as_ref()
            .filter(|text| text.starts_with("waiting for"));
        let stage = wait.map_or(stage, |text| clean(text).to_string());
        if self.stage.as_ref() != Some(&stage) {
            self.out.note(self.stage.insert(stage));
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        if self.out.shows_progress() {
            write!(io::stderr(), "{ERASE}").ok();
        }
    }
}

pub(super) fn exit_code(deploy: &Deploy) -> ExitCode {
    ExitCode::from(match deploy.state {
        _ if is_success(deploy) => 0,
        DeployState::Undone => 5,
        DeployState::NotUndone => 6,
        _ => 7,
    })
}

fn is_success(deploy: &Deploy) -> bool {
    deploy.state == DeployState::Works || deploy.is_return && deploy.state == DeployState::Undone
}

fn facts<'a>(
    label: &str,
    texts: impl IntoIterator<Item = &'a String>,
    out: &Out,
) -> Result<(), CliError> {
    texts
        .into_iter()
        .try_for_each(|text| out.fact(label, &clean(text)))
}

/// Prints whether a deploy could be undone, and returns the exit code that says so.
pub(super) fn print_check(check: &DeployCheck, has_undo_command: bool, out: &Out) -> Exit {
    out.value(check)?;
    let services = Vec::from_iter(check.services.iter().map(ToString::to_string)).join(", ");
    let (style, subject, code) = match check.can_undo {
        true if has_undo_command => (Style::Good, "Your command would", 0),
        true => (Style::Good, "Hale could", 0),
        false => (Style::Bad, "Hale could not", 4),
    };
    out.line(out.paint(
        style,
        &format!("{subject} undo a deploy of {services} on {}.", check.host),
    ))?;

    facts("no undo", &check.obstacles, out)?;
    facts("warning", &check.warnings, out)?;
    Ok(ExitCode::from(code))
}

/// Prints a result, without the first `shown` warnings.
pub(super) fn print(deploy: &Deploy, shown: usize, out: &Out) -> Result<(), CliError> {
    out.value(deploy)?;
    let style = if is_success(deploy) {
        Style::Good
    } else {
        Style::Bad
    };
    out.line(out.paint(style, &format!("{}.", deploy.summary())))?;

    let left = Vec::from_iter(deploy.left.iter().map(|one| format!("not undone: {one}")));
    let change_label = match (deploy.is_return, is_success(deploy)) {
        (true, true) => "undone",
        (true, false) => "in place",
        (false, _) => "changed",
    };
    facts("error", &deploy.error, out)?;
    facts("no undo", &deploy.obstacle, out)?;
    facts(change_label, &deploy.changes, out)?;
    facts("recreated", &deploy.recreated, out)?;
    facts(
        "warning",
        left.iter().chain(deploy.warnings.iter().skip(shown)),
        out,
    )?;

    // Each hint is one that a deployer can follow.
    let took = deploy
        .recovered_at
        .map(|at| span(at.since(deploy.failed_at.unwrap_or(deploy.started_at))));
    match deploy.state {
        DeployState::Works => {
            let requests = many(deploy.requests.into(), "request", "requests");
            out.fact("watched", &format!("{} s, {requests}", deploy.watch_seconds))
        }
        DeployState::Undone if !deploy.has_undo() => out.fact("serves", "the same version as before"),
        DeployState::Undone if deploy.changes.is_empty() && deploy.undo_exit.is_none() => {
            out.fact("undo", "the deploy had only stopped the service, which works again")
        }
        DeployState::Undone => out.fact("undo", &format!("the earlier version worked again after {}", took.unwrap_or_default())),
        _ if deploy.is_return => out.hint("Deploy the version that you want with `hale deploy`."),
        _ => out.hint("Hale's repairs and pages have resumed. Deploy a correction, with --force if the service fails."),
    }
}
