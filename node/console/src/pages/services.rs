//! `/ui/services`: which services work. `/ui/services/NAME`: what Hale sees of one and would do.

use super::Visit;
use crate::params::{segment, url};
use crate::view::health::host_list;
use crate::view::layout::Page;
use crate::view::text::{label, prose, sentence};
use crate::view::{self, Tone, badge, forms, incidents, section};
use hale_api::{
    Fleet, Handling, IncidentMatches, PlannedRemedy, Problem, ServiceGroup, ServiceList,
    ServiceVerdict,
};
use maud::{Markup, html};

const PATH: &str = "/ui/services";
/// The number of fixes, and of deploys, that a page shows.
const MAX_RECENT: usize = 5;
/// The search for those fixes.
pub(super) const FIXES: &str = "/v1/fleet/incidents?state=resolved&outcome=success&limit=5";

pub(crate) async fn all(v: &Visit) -> Result<Page, Problem> {
    let mut list = v.api.get::<Fleet>("/v1/fleet").await?.watched;
    let is_empty = list.services.is_empty();
    list.retain(|host, service| forms::matches(&v.params, &format!("{service} {host}")));
    let groups = list.by_service();

    let body = html! {
        h1 { "Services" }
        (forms::filters(PATH, !v.params.is_empty(), &forms::search(&v.params, "Service or host")))
        div #results {
            @if groups.is_empty() && !is_empty { (view::empty("No service matches.")) }
            @else { (table(forms::page_of(&v.params, &groups))) }
            (forms::pager(PATH, &v.params, groups.len()))
        }
    };
    Ok(Page::live("Services", body))
}

pub(crate) async fn one(v: &Visit) -> Result<Page, Problem> {
    let (path, name) = (url("/v1/services", "service", &v.id), segment(&v.id));
    let search = format!("{FIXES}&service={name}");
    let (list, fixes) = tokio::join!(v.api.get::<ServiceList>(&path), v.api.get(&search));
    let list = list?;
    let groups = list.by_content();

    let link = |path| url(path, "service", &v.id);
    let body = html! {
        h1 { (v.id) }
        p.meta {
            a href=(link("/ui/incidents")) { "Incidents" }
            a href=(link("/ui/changes")) { "Changes" }
            a href=(link("/ui/risks")) { "Risks" }
        }
        div #instances { @for group in forms::page_of(&v.params, &groups) { (card(group)) } }
        (forms::pager(&format!("{PATH}/{name}"), &v.params, groups.len()))
        p.muted { (Handling::CAVEAT) }
        (recent(v, &fixes, &list))
    };
    // Each load examines the service on every host.
    Ok(Page::fixed(v.id.clone(), body))
}

/// Shows one row for each service.
pub(super) fn table<'a>(groups: impl Iterator<Item = &'a ServiceGroup<'a>>) -> Markup {
    let rows = Vec::from_iter(groups.map(|group| {
        let one = group.worst;
        [
            html! { a href={ (PATH) "/" (segment(&one.service)) } { (one.service) } },
            verdict(one.verdict),
            html! { (host_list(&group.hosts)) @if group.hosts.len() < group.total { span.muted { ", of " (group.total) " hosts" } } },
            reason(group),
        ]
    }));

    match rows.is_empty() {
        true => view::empty(
            "Hale watches no service yet. `hale discover` shows what it finds on a host.",
        ),
        false => view::table(["Service", "Verdict", "On", "Evidence"], rows),
    }
}

/// Shows the latest fixes beside the latest deploys.
pub(super) fn recent(
    v: &Visit,
    fixes: &Result<IncidentMatches, Problem>,
    list: &ServiceList,
) -> Markup {
    let fixes = view::or_problem(fixes, |found| {
        incidents::list(v, &found.incidents, "Hale has fixed nothing lately.")
    });
    let deploys = html! {
        @if list.deploys.is_empty() { (view::empty("No deploy has run under `hale deploy` lately.")) }
        @else { ul.rows { @for one in list.deploys.iter().take(MAX_RECENT) { (super::changes::deploy(v, one)) } } }
    };
    html! { div.columns { (section("Latest fixes", &fixes)) (section("Latest deploys", &deploys)) } }
}

fn verdict(verdict: ServiceVerdict) -> Markup {
    let tone = match verdict {
        ServiceVerdict::Fails => Tone::Bad,
        ServiceVerdict::Doubtful => Tone::Warn,
        ServiceVerdict::Unknown | ServiceVerdict::Stopped => Tone::Neutral,
        ServiceVerdict::Works | ServiceVerdict::Serves => Tone::Good,
    };
    badge(tone, &label(verdict.label()))
}

fn reason(group: &ServiceGroup<'_>) -> Markup {
    match &group.worst.incident {
        Some(id) => view::incident_link(id, &group.worst.reason),
        None => view::cell(&group.worst.reason),
    }
}

fn card(group: &ServiceGroup<'_>) -> Markup {
    html! {
        div.card {
            h2 { (verdict(group.worst.verdict)) " on " (host_list(&group.hosts)) }
            dl {
                dt { "Because" } dd { (reason(group)) }
                @if let Some(coverage) = &group.worst.coverage {
                    dt { "Hale sees" }
                    dd { @if coverage.evidence.is_empty() { "nothing that shows whether it works" } (coverage.evidence.join(", ")) }
                    dt { "Blind spots" }
                    dd {
                        @if coverage.blind_spots.is_empty() { "Hale knows of none." }
                        @for gap in &coverage.blind_spots { div { (prose(gap)) } }
                    }
                    @if let Some(consent) = &coverage.consent {
                        dt { "Consent to restarts" } dd { (prose(&consent.to_string())) }
                    }
                    (remedies(&coverage.remedies))
                }
            }

            @if let Some(coverage) = group.worst.coverage.as_ref().filter(|c| !c.further_remedies.is_empty()) {
                details {
                    summary { "More playbooks for this service (" (coverage.further_remedies.len()) ")" }
                    dl { (remedies(&coverage.further_remedies)) }
                }
            }
        }
    }
}

fn remedies(all: &[PlannedRemedy]) -> Markup {
    html! {
        @for same in all.chunk_by(|a, b| a.handling == b.handling) {
            dt { (same[0].handling.heading()) }
            dd.remedies {
                @for remedy in same {
                    div {
                        a href={ "/ui/playbooks/" (segment(&remedy.playbook)) } { (remedy.summary) }
                        @if let Some(why) = &remedy.reason { " " span.muted { (prose(&sentence(why))) } }
                    }
                }
            }
        }
    }
}
