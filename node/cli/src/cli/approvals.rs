//! `hale approve` and `hale deny`: approve or deny a plan. The response is bound to the digest of
//! the plan that was shown.

mod alert;

use super::client::part;
use super::out::{Out, Style, ago, until};
use super::why::Page;
use super::{CliError, Client, Exit, operator};
use clap::Args;
use hale_api::explain::request_briefing;
use hale_api::{AnswerRequest, ApprovalView};
use hale_model::Digest;
use hale_model::briefing::Briefing;
use hale_model::decision::format_confidence;
use hale_model::ledger::ApprovalState;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale approve                                      list pending approvals
  hale approve apr_20260212_112604_77c0a1ee
  hale approve apr_... --always                     and run it unattended once it has worked
  hale approve alr_5b1e9d20f3                       every host's plan for an alert
  hale approve apr_... --comment 'checked the replica first'
  hale approve apr_... --plan sha256:...            only if the plan has not changed

Exits with 4 if you lack the role, the plan changed, or the request is no longer pending.
For an alert, it exits with 4 if any answer was refused; the others stand. If its plans differ,
a terminal asks for confirmation, unless --plan names them.")]
pub(crate) struct ApproveArgs {
    /// Approval or alert ID; omit it to list pending approvals
    #[arg(value_name = "APPROVAL")]
    id: Option<String>,
    /// Once this run has worked, let its remedy run unattended for this service; see `hale standing`
    #[arg(long, requires = "id")]
    always: bool,
    #[command(flatten)]
    response: ResponseArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale deny apr_20260212_112604_77c0a1ee --reason 'a migration is running'")]
pub(crate) struct DenyArgs {
    /// Approval ID from `hale approve`, or an alert's ID
    #[arg(value_name = "APPROVAL")]
    id: String,
    #[command(flatten)]
    response: ResponseArgs,
}

#[derive(Debug, Args)]
struct ResponseArgs {
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
    /// Comment, recorded in the audit log
    #[arg(
        long,
        visible_alias = "comment",
        value_name = "TEXT",
        default_value = ""
    )]
    reason: String,
    /// Digest of the plan that you reviewed, or from a page; repeat it for an alert [default: the plans shown]
    #[arg(long, value_name = "DIGEST")]
    plan: Vec<Digest>,
    #[arg(skip)]
    is_always: bool,
}

pub(super) async fn approve(mut args: ApproveArgs, client: &Client, out: &Out) -> Exit {
    args.response.is_always = args.always;
    match args.id {
        Some(id) => answer(&id, "approve", args.response, client, out).await,
        None => list(client, out).await,
    }
}

pub(super) async fn deny(args: DenyArgs, client: &Client, out: &Out) -> Exit {
    answer(&args.id, "deny", args.response, client, out).await
}

async fn waiting(client: &Client) -> Result<Vec<ApprovalView>, CliError> {
    client.list("/v1/approvals", "approvals").await
}

async fn list(client: &Client, out: &Out) -> Exit {
    let waiting = waiting(client).await?;
    out.value(&waiting)?;
    if waiting.is_empty() {
        out.line("No pending approvals.")?;
    }
    for a in &waiting {
        show(a, &request_briefing(a), out)?;
        out.line("")?;
    }
    Ok(ExitCode::SUCCESS)
}

fn show(a: &ApprovalView, briefing: &Briefing, out: &Out) -> Result<(), CliError> {
    let review = &a.review;
    let fact = |label: &str, text: &str| out.fact(label, &out.paint(Style::Plain, text));
    let mut page = Page::new(out);
    page.briefing(briefing);
    page.diffs(&review.analysis, briefing);
    page.heading(&format!("Plan of {} on {}", a.playbook, a.host));
    page.print()?;
    fact("approval", a.id.as_str())?;
    fact("incident", a.incident.as_str())?;
    if let Some(requester) = &review.requested_by {
        fact("requester", requester)?;
    }
    if out.verbose {
        fact("version", &a.version)?;
        fact("confidence", &format_confidence(a.confidence))?;
        fact("rationale", &a.rationale)?;
        review
            .evidence
            .iter()
            .try_for_each(|line| fact("evidence", line))?;
    }
    if !review.impact.is_empty() {
        fact("impact", &review.impact)?;
    }
    // Nothing is shortened: an approver must be able to read all that will run.
    for (heading, lines) in review.sections(briefing) {
        let labels =
            std::iter::once(heading.to_lowercase()).chain(std::iter::repeat(String::new()));
        labels
            .zip(lines)
            .try_for_each(|(label, line)| fact(&label, &line))?;
    }
    super::plan::print_scripts(review, out)?;
    if a.approvals_needed > 1 {
        fact("approvals", &progress(a))?;
    }
    out.fact("plan", &a.plan_digest.to_string())?;
    out.fact(
        "requested",
        &format!("{}, expires {}", ago(a.asked_at), until(a.expires_at)),
    )
}

fn progress(a: &ApprovalView) -> String {
    let names: Vec<&str> = a
        .approvals
        .iter()
        .map(|actor| actor.name.as_str())
        .collect();
    let count = format!("{} of {}", names.len(), a.approvals_needed);
    match names.is_empty() {
        true => count,
        false => format!("{count} ({})", names.join(", ")),
    }
}

async fn answer(id: &str, word: &str, response: ResponseArgs, client: &Client, out: &Out) -> Exit {
    if id.starts_with("alr_") {
        return alert::answer(id, word, response, client, out).await;
    }
    if response.plan.len() > 1 {
        return Err(CliError::Usage {
            what: format!("cannot {word} {id}: a request has only one plan"),
            next: "give --plan once".into(),
        });
    }
    let by = operator(response.by);
    // Bind the response to the plan shown here, in case it changes before the request arrives.
    let shown = waiting(client)
        .await?
        .into_iter()
        .find(|a| a.id.as_str() == id);
    if let Some(approval) = &shown {
        let mut briefing = request_briefing(approval);
        briefing.next.clear();
        show(approval, &briefing, out)?;
    }
    let plan_digest = response
        .plan
        .first()
        .copied()
        .or(shown.map(|a| a.plan_digest));
    let request = AnswerRequest {
        by,
        plan_digest,
        reason: response.reason,
        always: response.is_always,
    };
    let path = format!("/v1/approvals/{}/{word}", part(id));
    let answered: ApprovalView = client.post(&path, &request).await?;
    out.value(&answered)?;
    if answered.state == ApprovalState::Waiting {
        let text = format!(
            "Recorded approval {}; the plan waits for another approver",
            progress(&answered)
        );
        out.wrapped("", &out.paint(Style::Warn, &text))?;
        return Ok(ExitCode::SUCCESS);
    }
    let (style, done) = if word == "approve" {
        (Style::Good, "Approved")
    } else {
        (Style::Warn, "Denied")
    };
    let by = answered.answered_by.as_deref().unwrap_or_default();
    out.done(style, done, &format!("by {by}"))?;
    if let Some(standing) = answered.standing.as_ref().filter(|_| word == "approve") {
        out.wrapped("", &out.paint(Style::Plain, &standing.outlook()))?;
    }
    out.line(out.paint(
        Style::Dim,
        &format!(
            "Follow the incident with `hale incidents {}`.",
            answered.incident
        ),
    ))?;
    Ok(ExitCode::SUCCESS)
}
