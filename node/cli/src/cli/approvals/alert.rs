//! Shows and answers the pending requests of an alert.

use super::{ResponseArgs, show, waiting};
use crate::cli::client::part;
use crate::cli::members::confirm;
use crate::cli::out::{Out, Style};
use crate::cli::{CliError, Client, Exit, operator};
use hale_api::explain::request_briefing;
use hale_api::{
    AlertAnswer, AlertAnswerRequest, AlertAnswers, AlertView, ApprovalView, Problem, fold_plans,
};
use hale_model::ledger::ApprovalState;
use std::io::{self, IsTerminal};
use std::process::ExitCode;

const EXIT_REFUSED: u8 = 4;

pub(super) async fn answer(
    id: &str,
    word: &str,
    response: ResponseArgs,
    client: &Client,
    out: &Out,
) -> Exit {
    let path = format!("/v1/alerts/{}", part(id));
    let alert: AlertView = client.get(&path).await?;
    let (mut shown, reviewed) = (waiting(client).await?, response.plan);
    shown.retain(|a| alert.requests().any(|id| *id == a.id));
    let digests = |a: &ApprovalView| [a.plan_digest, a.review.outline(&a.playbook)];
    let is_other = |a: &mut ApprovalView| {
        !reviewed.is_empty() && !digests(a).iter().any(|plan| reviewed.contains(plan))
    };
    for left in shown.extract_if(.., is_other) {
        out.warn(&format!(
            "{} requests another plan, which stays pending: `hale why {}`",
            left.host, left.incident
        ));
    }
    // A proposal may have arrived after the message that the operator read.
    if word == "approve" && reviewed.is_empty() {
        for left in shown.extract_if(.., |a| a.review.proposal.is_some()) {
            let id = left.id;
            out.warn(&format!(
                "a proposal needs its own answer: `hale approve {id}`"
            ));
        }
    }
    shown.sort_by(|a, b| a.host.cmp(&b.host));
    let missing = reviewed
        .iter()
        .find(|plan| shown.iter().all(|a| !digests(a).contains(plan)));
    if shown.is_empty() || missing.is_some() {
        let which = missing.map_or("in your scope".into(), |plan| {
            format!("with the plan {plan}")
        });
        let message = format!("cannot {word} {id}: it has no pending request {which}");
        let error = Problem::refused(message, format!("hale why {id}")).into();
        return Err(CliError::Api { status: 409, error });
    }
    let groups = fold_plans(&shown);
    groups.iter().try_for_each(|group| show_group(group, out))?;
    // The page showed only one of the plans.
    let is_unseen = word == "approve" && groups.len() > 1 && reviewed.is_empty();
    let is_interactive = io::stdin().is_terminal() && out.shows_progress();
    let question = format!("Approve these {} different plans?", groups.len());
    if is_unseen && is_interactive && !confirm(&question)? {
        out.line("Nothing was approved.")?;
        return Ok(ExitCode::FAILURE);
    }
    let request = AlertAnswerRequest {
        by: operator(response.by),
        plans: shown
            .iter()
            .map(|a| (a.id.clone(), a.plan_digest))
            .collect(),
        reason: response.reason,
        always: response.is_always,
    };
    let mut answers: AlertAnswers = client.post(&format!("{path}/{word}"), &request).await?;
    answers.results.sort_by(|a, b| a.host.cmp(&b.host));
    out.value(&answers)?;
    answers
        .results
        .iter()
        .try_for_each(|result| report(result, out))?;
    out.hint(&format!(
        "This covers only the plans above. Follow the alert with `hale why {id}`."
    ))?;
    Ok(
        match answers.results.iter().any(|result| result.error.is_some()) {
            true => ExitCode::from(EXIT_REFUSED),
            false => ExitCode::SUCCESS,
        },
    )
}

/// Shows a plan once, and then each further host that has it.
fn show_group(group: &[&ApprovalView], out: &Out) -> Result<(), CliError> {
    let Some((first, others)) = group.split_first() else {
        return Ok(());
    };
    let mut briefing = request_briefing(first);
    briefing.next.clear();
    show(first, &briefing, out)?;
    for other in others {
        out.fact("same on", &format!("{} ({})", other.host, other.id))?;
        if let Some(withdrawal) = &other.review.reasons.withdrawal {
            out.fact("", &out.paint(Style::Plain, withdrawal))?;
        }
        out.fact("", &other.plan_digest.to_string())?;
    }
    out.line("")
}

fn report(result: &AlertAnswer, out: &Out) -> Result<(), CliError> {
    let host = result
        .host
        .as_ref()
        .map_or(result.approval.as_str(), |host| host.as_str());
    let (style, text) = match (&result.error, result.state) {
        (Some(error), _) => (
            Style::Bad,
            format!("Not answered for {host}: {}", error.message),
        ),
        (_, Some(ApprovalState::Waiting)) => (
            Style::Warn,
            format!("Recorded for {host}; its plan waits for another approver"),
        ),
        (_, Some(ApprovalState::Denied)) => (Style::Warn, format!("Denied for {host}")),
        _ => match &result.standing {
            Some(one) => (
                Style::Good,
                format!("Approved for {host}. {}", one.outlook()),
            ),
            None => (Style::Good, format!("Approved for {host}")),
        },
    };
    out.wrapped("", &out.paint(style, &text))
}
