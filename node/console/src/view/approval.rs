//! A pending approval request: all that will run, and the form that answers it.

use super::text::relative;
use super::{Tone, badge, host_link, incident_link, playbook_link, steps};
use crate::pages::Visit;
use hale_api::ApprovalView;
use hale_api::explain::request_briefing;
use hale_model::human::span;
use maud::{Markup, html};
use std::time::Duration;

/// Below this, the remaining time is shown as urgent.
const URGENT_TIME_LEFT: Duration = Duration::from_secs(300);

pub(crate) fn impact_badge(impact: &str) -> Markup {
    match impact {
        "routine" => badge(Tone::Info, "Routine"),
        "change" => badge(Tone::Warn, "Change"),
        _ => badge(Tone::Warn, "Unknown impact"),
    }
}

pub(crate) fn impact_meaning(impact: &str) -> &'static str {
    match impact {
        "routine" => "Routine: it changes no configuration and no stored data.",
        _ => "Change: it can alter configuration, data or other work on the host.",
    }
}

pub(crate) fn time_left(v: &Visit, approval: &ApprovalView) -> Markup {
    match approval.expires_at.since(v.now) {
        left if left.as_secs() == 0 => badge(Tone::Bad, "Expiring"),
        left if left < URGENT_TIME_LEFT => badge(Tone::Bad, &format!("{} left", span(left))),
        left => badge(Tone::Neutral, &format!("{} left", span(left))),
    }
}

/// Returns the card of a request. Outside its incident's page it also shows the briefing.
pub(crate) fn card(v: &Visit, a: &ApprovalView, has_incident: bool) -> Markup {
    let review = &a.review;
    let mut briefing = request_briefing(a);
    // The form takes the place of the commands.
    briefing.next.clear();
    html! {
        article.card.approval id=(a.id) {
            h2 {
                "Run " (playbook_link(&a.playbook)) " on " (host_link(&a.host))
                @if let Some(service) = &review.service { " for " (service) } "?"
            }
            p.meta {
                (impact_badge(&review.impact)) (time_left(v, a))
                span {
                    "requested " (relative(a.asked_at, v.now))
                    @if let Some(requester) = &review.requested_by { " by " (requester) }
                }
            }
            @if let Some(summary) = &review.summary { p.lead { (summary) } }
            dl {
                @if has_incident {
                    dt { "Incident" } dd { (incident_link(&a.incident, &briefing.headline)) }
                    (super::changes::briefing(&briefing, &review.analysis, v.now))
                }
                @for warning in review.reasons.clauses.iter().filter(|text| !briefing.mentions(text)) {
                    dt { "Warning" } dd { (warning) }
                }
                dt { "Will run" } dd { (steps(&review.steps)) }
                @if !review.targets.is_empty() {
                    dt { "Targets" } dd { @for line in &review.targets { p.log { (line) } } }
                }
                @if let Some(check) = &review.failing_check { dt { "Fails now" } dd { (check) } }
                dt { "Impact" } dd { (impact_meaning(&review.impact)) }
                dt { "Rollback" }
                dd {
                    @if review.rollback.is_empty() {
                        "None. " (review.no_rollback_reason.as_deref().unwrap_or_default())
                    } @else { (steps(&review.rollback)) }
                }
                @if a.approvals_needed > 1 {
                    dt { "Approvals" }
                    dd {
                        (a.approvals.len()) " of " (a.approvals_needed)
                        @for actor in &a.approvals { ", " (actor.name) }
                    }
                }
            }
            details {
                summary { "Evidence, parameters, verification and plan digest" }
                p.muted { (a.rationale) }
                @for line in &review.evidence { p.log { (line) } }
                @for (name, value) in &review.params { p.log { (name) " = " (value) } }
                (steps(&review.verification))
                p.log { (a.plan_digest) }
            }
            (form(v, a))
        }
    }
}

fn form(v: &Visit, approval: &ApprovalView) -> Markup {
    if !v.may("approve") {
        let role = v.me.role;
        return html! { p.muted { "Your role is " (role) ". Only an approver can respond." } };
    }
    let has_approved = approval.approvals.iter().any(|a| a.name == v.me.name);
    // The run would be refused at once, and the approval would be lost.
    let is_frozen = v.status.freeze.frozen;
    html! {
        @if has_approved { p.muted { "You have approved. The plan waits for another approver." } }
        @else if is_frozen { p.muted { "Resume remediation on the overview before you approve." } }
        form.inline #{ "answer-" (approval.id) } method="post" action={ "/ui/approvals/" (approval.id) } {
            (v.form_fields())
            input type="hidden" name="plan_digest" value=(approval.plan_digest);
            // Enter in the comment activates the first button, and must not approve.
            button hidden disabled {}
            label.wide { "Comment for the audit log" input name="comment" maxlength="500"; }
            div.actions {
                @if !has_approved && !is_frozen { button.primary #{ "approve-" (approval.id) } name="answer" value="approve" { "Approve" } }
                button name="answer" value="deny" { "Deny" }
            }
        }
    }
}
