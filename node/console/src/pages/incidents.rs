//! `/ui/incidents`: the incidents of all hosts, with the filters in the URL.

use super::Visit;
use crate::view;
use crate::view::forms::{self, PAGE_SIZE};
use crate::view::incidents::{self, OUTCOMES};
use crate::view::layout::Page;
use hale_api::{Code, IncidentMatches, Problem};
use hale_model::human::many;
use maud::{Markup, html};

const PATH: &str = "/ui/incidents";
const FILTERS: [&str; 7] = [
    "search", "state", "severity", "outcome", "host", "service", "playbook",
];

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let filters = v.params.only(&FILTERS);
    let query = (filters.clone())
        .with("state", filters.get("state").unwrap_or("all"))
        .with("offset", v.params.text("offset"))
        .with("limit", PAGE_SIZE);
    let path = query.url("/v1/fleet/incidents");
    let found = match v.api.get::<IncidentMatches>(&path).await {
        // A mistyped filter is shown beside the form, where it can be corrected.
        Err(error) if !matches!(error.code, Code::BadRequest | Code::NotFound) => Err(error)?,
        found => found,
    };
    let if_none = match filters.is_empty() {
        true => "No incidents yet. One appears here as soon as a host detects a fault.",
        false => "No incident matches these filters.",
    };
    let results = view::or_problem(&found, |found| {
        html! {
            (incidents::matches(v, found, if_none))
            (forms::pager(PATH, &v.params, found.total as usize))
            p.muted {
                (many(found.total, "incident", "incidents")) ". "
                @if filters.get("host").is_none() {
                    "This covers the open and the last 50 incidents of each host. Enter a host to search further back, or see the "
                    a href="/ui/audit?kind=record" { "audit log" } "."
                }
            }
        }
    });
    let body = html! {
        h1 { "Incidents" }
        (forms::filters(PATH, !filters.is_empty(), &fields(v)))
        div #results { (results) }
    };
    let is_incomplete = found.is_ok_and(|found| !found.pending.is_empty());
    Ok(Page::live("Incidents", body).incomplete_if(is_incomplete))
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
