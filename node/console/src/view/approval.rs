//! A pending approval request: all that will run, and the form that answers it.

use super::text::relative;
use super::{Tone, badge, host_link, incident_link, playbook_link, steps};
use crate::pages::Visit;
use hale_api::explain::request_briefing;
use hale_api::{AlertView, ApprovalView, fold_plans};
use hale_model::Digest;
use hale_model::human::span;
use maud::{Markup, html};
use std::time::Duration;

/// Below this, the remaining time is shown as urgent.
const URGENT_TIME_LEFT: Duration = Duration::from_secs(300);
/// The number of requests that one form answers. It keeps the form within its size limit.
const MAX_ANSWERED: usize = 256;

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
    let (path, digest) = (format!("/ui/approvals/{}", a.id), a.plan_digest.to_string());
    let form = form(v, std::slice::from_ref(a), &path, ("plan_digest", &digest));
    plan(v, &[a], has_incident, &form)
}

/// Returns the plans of an alert, equal ones folded, and one form that is bound to all of them.
pub(crate) fn of_alert(v: &Visit, alert: &AlertView, requests: &[ApprovalView]) -> Markup {
    let (shown, rest) = requests.split_at(requests.len().min(MAX_ANSWERED));
    let plans =
        Vec::from_iter(shown.iter().map(|a| format!("{}={}", a.id, a.plan_digest))).join(" ");
    let path = format!("{}/answer", super::alerts::path(alert));
    let (groups, none) = (fold_plans(shown), html! {});
    let form = form(v, shown, &path, ("plans", &plans));
    // The page already has the briefing and the diffs of the alert's first incident.
    let lead = alert
        .members
        .first()
        .and_then(|member| member.incident.as_ref());
    html! {
        @for group in &groups {
            @let is_other = group.iter().all(|a| Some(&a.incident) != lead);
            (plan(v, group, is_other, if groups.len() == 1 { &form } else { &none }))
        }
        @if groups.len() > 1 { div.card { (form) } }
        @if !rest.is_empty() { p.muted { (rest.len()) " more plans appear once these are answered." } }
    }
}

/// Shows a plan that is the same in all of these requests.
fn plan(v: &Visit, equal: &[&ApprovalView], has_incident: bool, form: &Markup) -> Markup {
    let Some(&a) = equal.first() else {
        return html! {};
    };
    let review = &a.review;
    let mut briefing = request_briefing(a);
    // The form takes the place of the commands.
    briefing.next.clear();
    html! {
        article.card.approval id=(a.id) {
            h2 {
                "Run " (playbook_link(&a.playbook)) " on "
                @if equal.len() == 1 { (host_link(&a.host)) } @else { (equal.len()) " hosts" }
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
                @if let Some(line) = review.proposal_line() { dt { "Proposal" } dd { (line) } }
                @if equal.len() > 1 { dt { "Hosts" } dd { @for request in equal { (host_link(&request.host)) " " } } }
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
                @for request in equal { p.log { (request.host) ": " (request.plan_digest) } }
            }
            (form)
        }
    }
}

/// Names what the buttons answer. A phone keeps them in view, also while their plan is not.
fn subject(requests: &[ApprovalView]) -> Markup {
    let Some(first) = requests.first() else {
        return html! {};
    };
    let is_same = requests.iter().all(|r| r.playbook == first.playbook);
    let is_routine = requests.iter().all(|r| r.review.impact == "routine");
    html! {
        p.subject {
            a href={ "#" (first.id) } {
                @if is_same { "Run " (first.playbook) } @else { "Run several playbooks" }
                @if requests.len() == 1 { " on " (first.host) } @else { " in " (requests.len()) " plans" }
                "?"
            }
            " " (impact_badge(if is_routine { "routine" } else { "change" }))
        }
    }
}

/// Returns the form that answers requests. A hidden field names the plans that were shown.
fn form(v: &Visit, requests: &[ApprovalView], path: &str, (field, plans): (&str, &str)) -> Markup {
    if !v.may("approve") {
        let role = v.me.role;
        return html! { p.muted { "Your role is " (role) ". Only an approver can respond." } };
    }
    let has_approved = requests
        .iter()
        .all(|r| r.approvals.iter().any(|a| a.name == v.me.name));
    // With other plans it is another form, so a refresh cannot change what a focused button approves.
    let id = Digest::of(format!("{path} {plans}").as_bytes()).short();
    // The run would be refused at once, and the approval would be lost.
    let is_frozen = v.status.freeze.frozen;
    html! {
        @if has_approved { p.muted { "You have approved. The plan waits for another approver." } }
        @else if is_frozen { p.muted { "Resume remediation on the overview before you approve." } }
        form.inline #{ "answer-" (id) } method="post" action=(path) {
            (v.form_fields())
            input type="hidden" name=(field) value=(plans);
            // Enter in the comment activates the first button, and must not approve.
            button hidden disabled {}
            label.wide { "Comment for the audit log" input name="comment" maxlength="500"; }
            div.actions.wrap {
                (subject(requests))
                @if !has_approved && !is_frozen { button.primary #{ "approve-" (id) } name="answer" value="approve" { "Approve" @if requests.len() > 1 { " all " (requests.len()) } } }
                button name="answer" value="deny" { "Deny" }
                @if !has_approved && !is_frozen && requests.iter().all(|r| r.review.may_stand()) {
                    button name="answer" value="always" title="If this run works, Hale does it alone from then on" { "Approve always" }
                }
            }
        }
    }
}
