//! Alerts: one cause each, with who is affected and what to do.

use super::text::relative;
use super::{Tone, badge, changes, incident_link, incidents};
use crate::pages::Visit;
use hale_api::{AlertMember, AlertView};
use hale_model::human::many;
use hale_model::{Analysis, Urgency};
use maud::{Markup, html};
use std::cmp::Reverse;

/// The number of incidents that a card lists.
const MAX_LISTED: usize = 10;

/// Puts first the alerts that are open, urgent and unacknowledged, then the widest and newest.
pub(crate) fn sort(alerts: &mut [AlertView]) {
    alerts.sort_by_key(|a| {
        let need =
            a.resolved_at
                .is_none()
                .then_some((a.urgency, a.acknowledged.is_none(), a.hosts.len()));
        Reverse((need, a.opened_at))
    });
}

pub(crate) fn path(alert: &AlertView) -> String {
    format!("/ui/alerts/{}", crate::params::segment(&alert.id))
}

pub(crate) fn meta(v: &Visit, alert: &AlertView) -> Markup {
    html! {
        p.meta {
            @if alert.resolved_at.is_some() { (badge(Tone::Good, "Resolved")) } @else {
                (incidents::urgency_badge(alert.urgency))
                @if alert.requests().next().is_some() { (badge(Tone::Warn, "Needs approval")) }
                span { (alert.severity.as_str()) }
                span { (many(alert.hosts.len() as u64, "host", "hosts")) }
            }
            span { "opened " (relative(alert.opened_at, v.now)) }
            @if let Some(ack) = &alert.acknowledged { span { "acknowledged by " (ack.by) } }
        }
    }
}

/// Shows all that the visitor can do about an open alert.
pub(crate) fn buttons(v: &Visit, alert: &AlertView) -> Markup {
    let causes = Vec::from_iter(
        alert
            .members
            .iter()
            .filter(|m| !m.is_dependent && m.ended_at.is_none()),
    );
    let host = causes
        .first()
        .map(|first| &first.host)
        .filter(|host| causes.iter().all(|m| m.host == **host));
    let scope = match (&alert.service, host) {
        (Some(service), Some(host)) => Some(format!("{service} on {host}")),
        (Some(service), None) => Some(format!("{service} everywhere")),
        (None, host) => host.map(ToString::to_string),
    };
    html! {
        @if alert.resolved_at.is_none() {
            div.actions.wrap {
                @if alert.requests().next().is_some() { a.button.primary href="#plans" { "Review the plan" } }
                (acknowledge_button(v, alert))
                @if v.may("acknowledge") {
                    form method="post" action={ (path(alert)) "/resolve" } { (v.form_fields()) button { "Resolve" } }
                }
                @if let Some(scope) = scope.filter(|_| v.may("add_silence")) {
                    form method="post" action={ (path(alert)) "/silence" } {
                        (v.form_fields())
                        @if let Some(host) = host { input type="hidden" name="host" value=(host); }
                        @if let Some(service) = &alert.service { input type="hidden" name="service" value=(service); }
                        button { "Silence " (scope) " for 1 h" }
                    }
                }
            }
        }
    }
}

pub(crate) fn acknowledge_button(v: &Visit, alert: &AlertView) -> Markup {
    html! {
        @if alert.acknowledged.is_none() && alert.resolved_at.is_none() && v.may("acknowledge") {
            form method="post" action={ (path(alert)) "/ack" } { (v.form_fields()) button { "Acknowledge" } }
        }
    }
}

/// Shows an alert with its briefing.
pub(crate) fn card(v: &Visit, alert: &AlertView) -> Markup {
    let mut briefing = hale_api::explain::alert_briefing(alert);
    briefing.next.truncate(1);
    let (requests, count) = (alert.requests().count(), alert.members.len());
    html! {
        article.card.alert.urgent[alert.urgency == Urgency::Page] id=(alert.id) {
            h2.title { a href=(path(alert)) { (briefing.headline) } }
            (meta(v, alert))
            dl { (changes::briefing(&briefing, &Analysis::default(), v.now)) }
            div.actions {
                @if requests > 0 {
                    a.button.primary href={ (path(alert)) "#plans" } {
                        @if requests == 1 { "Review the plan" } @else { "Review " (requests) " plans" }
                    }
                }
                (acknowledge_button(v, alert))
            }
            details #{ "members-" (alert.id) } {
                summary { (many(count as u64, "incident", "incidents")) }
                (members(v, alert.members.iter().take(MAX_LISTED)))
                @if count > MAX_LISTED { a href={ (path(alert)) "#incidents" } { "and " (count - MAX_LISTED) " more" } }
            }
        }
    }
}

/// Returns one short list item per alert.
pub(crate) fn items<'a>(v: &Visit, alerts: impl Iterator<Item = &'a AlertView>) -> Markup {
    html! {
        @for alert in alerts {
            li id=(alert.id) { p.title { a href=(path(alert)) { (alert.briefing.headline) } } (meta(v, alert)) }
        }
    }
}

pub(crate) fn members<'a>(v: &Visit, members: impl Iterator<Item = &'a AlertMember>) -> Markup {
    html! {
        ul.rows {
            @for member in members {
                li {
                    p.title { @if let Some(id) = &member.incident { (incident_link(id, &member.title)) } @else { (member.title) } }
                    p.meta {
                        @if member.is_dependent { (badge(Tone::Neutral, "Affected")) } @else { (badge(Tone::Bad, "Cause")) }
                        (relative(member.joined_at, v.now))
                        @if let Some(end) = member.ended_at { span { "ended " (relative(end, v.now)) } }
                    }
                }
            }
        }
    }
}
