//! Lays out a briefing in two lines.

use hale_host::terminal::{Notice, printable};
use hale_model::Incident;
use hale_model::briefing::{Briefing, NextStep};
use hale_support::text::MAX_WIDTH;

const PREFIX: &str = "Hale: ";
const ELLIPSIS: &str = "...";
/// The columns that a long headline leaves for the change.
const MIN_CHANGE_WIDTH: usize = 52;
/// A request that only waits for an author says so last, where two lines would cut it off.
const RUNS_BY_ITSELF: &str = "; unless denied, it runs by itself ";
const NEEDS_APPROVAL: &str = "needs approval to";

/// Returns the notice. Its public version has no text of the service, no path and no command.
pub(super) fn notice(incident: &Incident, briefing: &Briefing) -> Notice {
    let service = incident.service.as_ref().map_or("", |name| name.as_str());
    let state = match briefing.is_over {
        true => "works again",
        false => "is failing",
    };
    let summary = format!("{PREFIX}{service} on {} {state}", incident.host);
    let fault = match briefing.is_over {
        true => summary.clone(),
        false => format!("{PREFIX}{}", briefing.headline),
    };

    let tied = incident.changes.iter().find(|c| c.evidence.is_some());
    let change = tied.map(|change| match briefing.is_over {
        true => format!("; the change was in {}", change.subject),
        false => format!("; {}", change.summary),
    });
    let room = MAX_WIDTH.saturating_sub(printable(&fault).len());
    let change = fit(&change.unwrap_or_default(), room.max(MIN_CHANGE_WIDTH));

    Notice {
        detailed: [
            fit(&fault, MAX_WIDTH - change.len()) + &change,
            action(incident, briefing),
        ],
        public: [
            fit(&summary, MAX_WIDTH),
            fit(&format!("Hale {}", without_reasons(briefing)), MAX_WIDTH),
        ],
    }
}

/// Identifies what Hale will do. The reasons are left out, because they count seconds.
pub(super) fn plan(briefing: &Briefing) -> String {
    match briefing.is_over {
        true => String::new(),
        false => format!("{} {:?}", without_reasons(briefing), answer(briefing)),
    }
}

/// Returns Hale's action, and the command that answers or explains it.
fn action(incident: &Incident, briefing: &Briefing) -> String {
    let why = NextStep::why(&incident.id).command;
    let answer = answer(briefing);
    let command = fit(&format!(" ({})", answer.unwrap_or(&why)), MAX_WIDTH / 2);
    let plan = format!("Hale {}", without_reasons(briefing));
    if answer.is_none() && plan.len() + command.len() > MAX_WIDTH {
        return fit(&plan, MAX_WIDTH);
    }

    let action = match condition(briefing) {
        Some(_) => plan,
        None => format!("Hale {}", briefing.action),
    };
    fit(&action, MAX_WIDTH - command.len()) + &command
}

/// Returns the command that changes what becomes of a request.
fn answer(briefing: &Briefing) -> Option<&str> {
    let verb = match condition(briefing) {
        Some(_) => "hale deny ",
        None => "hale approve ",
    };
    let mut commands = briefing.next.iter().map(|step| step.command.as_str());
    commands.find(|command| command.starts_with(verb))
}

/// Returns when a request runs without approval, if it does.
fn condition(briefing: &Briefing) -> Option<&str> {
    let (_, condition) = briefing.action.rsplit_once(RUNS_BY_ITSELF)?;
    let is_request = briefing.action.starts_with(NEEDS_APPROVAL);
    is_request.then(|| main_clause(condition))
}

/// Returns what Hale will do. Only the reasons may quote a service or name a person.
fn without_reasons(briefing: &Briefing) -> String {
    let clause = main_clause(&briefing.action);
    match condition(briefing) {
        Some(condition) => format!("{} {condition}", clause.replace(NEEDS_APPROVAL, "will")),
        None => clause.to_owned(),
    }
}

fn main_clause(sentence: &str) -> &str {
    let ends = [": ", "; ", ", because ", " ("].map(|mark| sentence.find(mark));
    &sentence[..ends.into_iter().flatten().min().unwrap_or(sentence.len())]
}

/// Returns printable text of at most `columns`, and marks a cut.
fn fit(text: &str, columns: usize) -> String {
    let mut text = printable(text);
    if text.len() > columns {
        text.truncate(columns.saturating_sub(ELLIPSIS.len()));
        text = format!("{}{ELLIPSIS}", text.trim_end());
    }
    text
}
