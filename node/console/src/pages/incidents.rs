//! `/ui/incidents`: the incidents of all hosts, with the filters in the URL. Deviations without harm
//! have a tab of their own.

use super::Visit;
use crate::view;
use crate::view::forms::{self, PAGE_SIZE};
use crate::view::incidents::{self, OUTCOMES};
use crate::view::layout::Page;
use hale_api::{Code, IncidentMatches, Problem};
use hale_model::human::many;
use maud::{Markup, html};

/// One of the two lists.
pub(super) struct Tab {
    pub(super) path: &'static str,
    title: &'static str,
    is_harmless: bool,
    /// What it lists, in the singular and the plural.
    nouns: [&'static str; 2],
    if_empty: &'static str,
}

const INCIDENTS: Tab = Tab {
    path: "/ui/incidents",
    title: "Incidents",
    is_harmless: false,
    nouns: ["incident", "incidents"],
    if_empty: "No incidents yet. One appears here as soon as a host detects a fault.",
};
pub(super) const DEVIATIONS: Tab = Tab {
    path: "/ui/incidents/deviations",
    title: "Deviations",
    is_harmless: true,
    nouns: ["deviation", "deviations"],
    if_empty: "No deviations yet.",
};
const FILTERS: [&str; 7] = [
    "search", "state", "severity", "outcome", "host", "service", "playbook",
];

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    list(v, &INCIDENTS).await
}

pub(crate) async fn deviations(v: &Visit) -> Result<Page, Problem> {
    list(v, &DEVIATIONS).await
}

async fn list(v: &Visit, tab: &Tab) -> Result<Page, Problem> {
    let [one, several] = tab.nouns;
    let filters = v.params.only(&FILTERS);
    let query = (filters.clone())
        .with("state", filters.get("state").unwrap_or("all"))
        .with("harmless", tab.is_harmless)
        .with("offset", v.params.text("offset"))
        .with("limit", PAGE_SIZE);
    let path = query.url("/v1/fleet/incidents");
    let found = match v.api.get::<IncidentMatches>(&path).await {
        // A mistyped filter is shown beside the form, where it can be corrected.
        Err(error) if !matches!(error.code, Code::BadRequest | Code::NotFound) => Err(error)?,
        found => found,
    };
    let if_none = match filters.is_empty() {
        true => tab.if_empty.to_owned(),
        false => format!("No {one} matches these filters."),
    };
    let results = view::or_problem(&found, |found| {
        html! {
            (incidents::matches(v, found, &if_none))
            (forms::pager(tab.path, &v.params, found.total as usize))
            p.muted {
                (many(found.total, one, several)) ". "
                @if filters.get("host").is_none() {
                    "This covers the open and the last 50 incidents and deviations of each host. Enter a host to search further back, or see the "
                    a href="/ui/audit?kind=record" { "audit log" } "."
                }
            }
        }
    });
    let body = html! {
        h1 { (tab.title) }
        nav.tabs aria-label="Incidents and deviations" {
            @for other in [&INCIDENTS, &DEVIATIONS] {
                a href=(filters.url(other.path)) aria-current=[(other.path == tab.path).then_some("page")] { (other.title) }
            }
        }
        @if tab.is_harmless {
            p.muted { "These readings and log lines are unusual, but nothing shows harm. One that is confirmed moves to the incidents." }
        }
        (forms::filters(tab.path, !filters.is_empty(), &fields(v)))
        div #results { (results) }
    };
    let is_incomplete = found.is_ok_and(|found| !found.pending.is_empty());
    Ok(Page::live(tab.title, body).incomplete_if(is_incomplete))
}

fn fields(v: &Visit) -> Markup {
    let states = [("", "All"), ("open", "Open"), ("resolved", "Resolved")];
    let severities = [
        ("", "All"),
        ("critical", "Critical"),
        ("warning", "Warning"),
        ("info", "Info"),
    ];
    let outcomes = OUTCOMES.map(|(status, label, _)| (status.as_str(), label));
    let outcomes = [&[("", "All")][..], &outcomes].concat();
    let has_more = !v.params.only(&FILTERS[2..]).is_empty();
    html! {
        (forms::search(&v.params, "Title, host, playbook or ID"))
        (forms::select(&v.params, "State", "state", &states))
        details.more open[has_more] {
            summary { "More filters" }
            div.filters {
                (forms::select(&v.params, "Severity", "severity", &severities))
                (forms::select(&v.params, "Outcome", "outcome", &outcomes))
                (forms::input(&v.params, "Host", "text", "host"))
                (forms::input(&v.params, "Service", "text", "service"))
                (forms::input(&v.params, "Playbook", "text", "playbook"))
            }
        }
    }
}
