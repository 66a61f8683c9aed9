//! `/ui/hosts/{host}`: one host with its services, sources, incidents and maintenance.

pub(crate) mod facts;
pub(crate) mod metrics;
pub(crate) mod why_not;

use super::{Visit, list};
use crate::params::{Params, url};
use crate::view::layout::Page;
use crate::view::text::{prose, relative, sentence};
use crate::view::{self, Tone, badge, banner, cell, incidents, maintenance, section};
use hale_api::{Code, IncidentMatches, IncidentRow, Problem, Status};
use hale_model::ledger::Window;
use hale_model::{HostName, Reading, ServiceName, SourceState};
use maud::{Markup, html};

const TABS: [(&str, &str); 4] = [
    ("", "Summary"),
    ("/metrics", "Metrics"),
    ("/facts", "Facts"),
    ("/why-not", "Why was nothing done?"),
];
const MAX_INCIDENTS: usize = 10;
const MAX_CHARTS: usize = 4;

/// Returns the host in the path.
fn host(v: &Visit) -> Result<HostName, Problem> {
    let unknown = |_| Problem::not_found("host", &v.id, "choose one from the list of hosts");
    v.id.parse().map_err(unknown)
}

/// Returns the host's status, or why it did not respond. Any other error ends the page.
async fn status(v: &Visit, host: &HostName) -> Result<Result<Status, Problem>, Problem> {
    match v.api.get(&format!("/v1/hosts/{host}/status")).await {
        Err(error) if matches!(error.code, Code::NotFound | Code::Forbidden) => Err(error),
        status => Ok(status),
    }
}

fn heading(host: &HostName, tab: &str) -> Markup {
    html! {
        p.crumb { a href="/ui/hosts" { "Hosts" } " / " (host) }
        h1 { (host) }
        nav.tabs aria-label="Views of the host" {
            @for (path, label) in TABS {
                a href={ "/ui/hosts/" (host) (path) } aria-current=[(path == tab).then_some("page")] { (label) }
            }
        }
    }
}

fn no_response(host: &HostName, problem: &Problem) -> Markup {
    let content = html! {
        p { strong { (host) " did not respond." } " " (prose(&sentence(&problem.message))) }
    };
    banner(Tone::Bad, &content)
}

/// Returns a host's last incidents, which come from the audit log if it does not respond.
async fn recent(v: &Visit, host: &HostName) -> Result<IncidentMatches, Problem> {
    let query = Params::default().with("host", host).with("state", "all");
    let path = query.with("limit", 1000).url("/v1/fleet/incidents");
    v.api.get(&path).await
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let host = host(v)?;
    let (status, rows, readings, windows) = tokio::join!(
        status(v, &host),
        recent(v, &host),
        metrics::readings(v, &host, ""),
        list::<Window>(&v.api, "/v1/maintenance?consistency=stale"),
    );
    let (status, mut windows) = (status?, windows?);
    windows.retain(|window| window.concerns(&host));
    let rows = rows.map(|found| {
        let mut rows = found.incidents;
        rows.retain(|row| !row.is_harmless());
        rows.sort_by_key(|row| !incidents::is_open(row));
        rows
    });
    let known = readings.as_deref().unwrap_or_default();
    let charts = metrics::charts(v, &host, metrics::key_series(known).take(MAX_CHARTS)).await;
    let history = view::or_problem(&rows, |rows| {
        html! {
            (incidents::list(v, &rows[..rows.len().min(MAX_INCIDENTS)], "No incident of this host is known."))
            @if rows.len() > MAX_INCIDENTS { p { a href=(url("/ui/incidents", "host", &host)) { "All incidents of this host" } } }
            p.muted { a href=(url(super::incidents::DEVIATIONS.path, "host", &host)) { "Deviations without harm" } }
        }
    });
    let services = status.as_ref().map_or(&[][..], |status| &status.services);
    let pause = html! {
        p.muted { "During maintenance, no playbook runs and no notification is sent." }
        (maintenance::windows(v, &windows))
        (maintenance::start_form(v, &host, services))
    };
    let body = html! {
        (heading(&host, ""))
        div #state {
            @match &status {
                Ok(status) => (state(v, status, &windows)),
                Err(problem) => (no_response(&host, problem)),
            }
        }
        (section("Incidents", &history))
        @if let Ok(status) = &status {
            (section("Services", &service_table(status, rows.as_deref().unwrap_or_default(), readings.as_deref().ok())))
            (section("Charts", &view::or_problem(&readings, |_| charts)))
            @if v.me.scope.services.is_empty() { (section("Sources", &source_table(status))) }
        }
        (section("Maintenance", &pause))
    };
    Ok(Page::live(host.as_str(), body))
}

fn state(v: &Visit, status: &Status, windows: &[Window]) -> Markup {
    html! {
        p.meta {
            @if !windows.is_empty() { a.badge.info href="#maintenance" { "Maintenance" } }
            span { "in " (status.environment) }
            span { "mode " (status.mode) }
            span { "Hale " (status.version) }
            span { "started " (relative(status.started_at, v.now)) }
            @if let Some(at) = status.last_round_at { span { "sampled " (relative(at, v.now)) } }
        }
        @for problem in &status.problems { (banner(Tone::Warn, &prose(&sentence(problem)))) }
    }
}

fn service_table(
    status: &Status,
    incidents: &[IncidentRow],
    readings: Option<&[Reading]>,
) -> Markup {
    if status.services.is_empty() {
        return view::empty(
            "No service is configured or was discovered. Add a `[services.NAME]` section to this host's configuration.",
        );
    }
    let base = format!("/ui/hosts/{}", status.host);
    let row = |name: &ServiceName| {
        let is_open =
            |row: &&IncidentRow| incidents::is_open(row) && row.service.as_ref() == Some(name);
        let is_check = |r: &&Reading| r.service.as_ref() == Some(name) && metrics::is_liveness(r);
        let is_up = (readings.unwrap_or_default())
            .iter()
            .filter(is_check)
            .map(|r| r.value > 0.0)
            .min();
        [
            cell(name),
            match is_up {
                Some(true) => badge(Tone::Good, "Up"),
                Some(false) => badge(Tone::Bad, "Down"),
                None if readings.is_some() => badge(Tone::Neutral, "No check"),
                None => badge(Tone::Neutral, "Unknown"),
            },
            html! {
                @for row in incidents.iter().filter(is_open) {
                    (view::incident_link(&row.id, incidents::state_badge(row))) " "
                }
            },
            html! {
                a href=(url(&format!("{base}/metrics"), "service", name)) { "Metrics" } " · "
                a href=(url(&format!("{base}/facts"), "service", name)) { "Facts" } " · "
                a href=(Params::default().with("host", &status.host).with("service", name).url("/ui/changes")) { "Changes" }
            },
        ]
    };
    view::table(
        ["Service", "State", "Open incidents", "Details"],
        status.services.iter().map(row),
    )
}

fn source_table(status: &Status) -> Markup {
    if status.sources.is_empty() {
        return view::empty("The host reports no sources beyond its own system metrics.");
    }
    let rows = status.sources.iter().map(|source| {
        let state = match source.state {
            SourceState::Working => badge(Tone::Good, "Working"),
            SourceState::Failing => badge(Tone::Bad, "Failing"),
        };
        [
            cell(&source.name),
            state,
            cell(&source.target),
            prose(&source.detail),
        ]
    });
    view::table(["Source", "State", "Target", "Detail"], rows)
}
