//! `/ui/hosts`: every host with its health.

use super::{Visit, list};
use crate::params::url;
use crate::view::health::{self, HEALTHS};
use crate::view::layout::Page;
use crate::view::text::relative;
use crate::view::{self, Tone, badge, forms, host_link, maybe};
use hale_api::{Fleet, FleetHost, HostHealth, Problem};
use hale_model::human::many;
use hale_model::ledger::Window;
use maud::{Markup, html};

const PATH: &str = "/ui/hosts";

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let (fleet, windows) = tokio::try_join!(
        v.api.get::<Fleet>("/v1/fleet"),
        list::<Window>(&v.api, "/v1/maintenance?consistency=stale"),
    )?;
    let mut hosts = fleet.hosts;
    let is_incomplete = hosts.iter().any(|h| h.health == HostHealth::Pending);
    hosts.retain(|view| {
        let environment = view.environment.as_deref().unwrap_or_default();
        (v.params.get("health")).is_none_or(|wanted| wanted == health::name(view.health))
            && forms::matches(&v.params, &format!("{} {environment}", view.host))
    });
    hosts.sort_by_key(|view| view.health);
    let healths = HEALTHS.map(|(_, name, label, ..)| (name, label));
    let fields = html! {
        (forms::search(&v.params, "Name or environment"))
        (forms::select(&v.params, "Health", "health", &[&[("", "All")][..], &healths].concat()))
    };
    let headings = [
        "Host",
        "Health",
        "Open",
        "Environment",
        "Mode",
        "Last response",
    ];
    let rows = forms::page_of(&v.params, &hosts).map(|view| row(v, view, &windows));
    let body = html! {
        h1 { "Hosts" }
        (forms::filters(PATH, !v.params.is_empty(), &fields))
        div #results {
            @if hosts.is_empty() { (view::empty("No host matches these filters.")) }
            @else { (view::table(headings, rows)) }
            (forms::pager(PATH, &v.params, hosts.len()))
        }
    };
    Ok(Page::live("Hosts", body).incomplete_if(is_incomplete))
}

fn row(v: &Visit, view: &FleetHost, windows: &[Window]) -> [Markup; 6] {
    let incidents = url("/ui/incidents", "host", &view.host) + "&state=open";
    [
        host_link(&view.host),
        html! {
            (health::health_badge(view.health))
            @if windows.iter().any(|w| w.concerns(&view.host)) { " " (badge(Tone::Info, "Maintenance")) }
        },
        html! {
            @if view.incidents_open > 0 { a href=(incidents) { (many(view.incidents_open, "incident", "incidents")) } " " }
            @if !view.problems.is_empty() { (many(view.problems.len() as u64, "problem", "problems")) }
        },
        maybe(view.environment.as_ref()),
        maybe(view.mode),
        (view.reported_at.map(|at| relative(at, v.now))).unwrap_or_default(),
    ]
}
