//! `/ui/changes`: what changed on the services of all hosts, with the filters in the URL.

use super::Visit;
use crate::view::health::host_list;
use crate::view::layout::Page;
use crate::view::text::{relative, utc};
use crate::view::{self, Tone, badge, banner, cell, changes, forms, host_link, section};
use hale_api::{ChangeList, Code, HostChange, Problem, SnapshotView};
use hale_model::change::{State, reapply_command};
use hale_model::deploy::{Deploy, DeployState};
use hale_model::duration;
use maud::{Markup, html};

const PATH: &str = "/ui/changes";
const PERIODS: [(&str, &str); 4] = [
    ("", "All"),
    ("1h", "Last hour"),
    ("24h", "Last 24 hours"),
    ("7d", "Last 7 days"),
];

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let mut query = v.params.only(&["host", "service", "since"]);
    if let Some(period) = duration::parse(query.text("since")) {
        query = query.with("since", v.now.minus(period));
    }
    let found = match v.api.get::<ChangeList>(&query.url("/v1/changes")).await {
        // A mistyped filter is shown beside the form, where it can be corrected.
        Err(error) if !matches!(error.code, Code::BadRequest | Code::NotFound) => Err(error)?,
        found => found,
    };
    let fields = html! {
        (forms::input(&v.params, "Host", "text", "host"))
        (forms::input(&v.params, "Service", "text", "service"))
        (forms::select(&v.params, "Period", "since", &PERIODS))
    };
    let body = html! {
        h1 { "Changes" }
        (forms::filters(PATH, !query.is_empty(), &fields))
        div #results { (view::or_problem(&found, |list| results(v, list))) }
        @if let Ok(list) = &found { (section("Snapshots", &snapshots(v, list))) }
    };
    // Each load queries every host.
    Ok(Page::fixed("Changes", body))
}

fn results(v: &Visit, list: &ChangeList) -> Markup {
    let missing = [
        (&list.silent, " did not respond, so the list is incomplete."),
        (
            &list.unsupported,
            " must be upgraded to Hale 0.11 to record changes.",
        ),
    ];
    html! {
        @for (hosts, why) in missing {
            @if !hosts.is_empty() { (banner(Tone::Warn, &html! { p { (host_list(&Vec::from_iter(hosts))) (why) } })) }
        }
        @if !list.deploys.is_empty() {
            ul.rows { @for one in &list.deploys { (deploy(v, one)) } }
        }
        @if list.changes.is_empty() {
            (view::empty("No changes are known. Hale compares each service with the snapshot that it took while the service was healthy."))
        } @else {
            ul.rows { @for change in &list.changes { (item(v, change)) } }
        }
        @if list.truncated { p.muted { "Older changes are not shown. Select a host or a service." } }
    }
}

pub(super) fn deploy(v: &Visit, deploy: &Deploy) -> Markup {
    let tone = match deploy.state {
        DeployState::Works => Tone::Good,
        DeployState::Undone | DeployState::Expired => Tone::Warn,
        DeployState::NotUndone => Tone::Bad,
        _ => Tone::Info,
    };
    html! {
        li {
            p.title { (deploy.summary()) }
            p.meta {
                (badge(tone, "Deploy"))
                span { (host_link(&deploy.host)) " / " (deploy.service) }
                span { (utc(deploy.started_at)) ", " (relative(deploy.started_at, v.now)) }
            }
            @if let Some(error) = &deploy.error { p { "Error: " (error) } }
            @if let Some(why) = &deploy.obstacle { p { "Not undone: " (why) } }
        }
    }
}

fn item(v: &Visit, HostChange { host, change }: &HostChange) -> Markup {
    let state = match change.state {
        _ if change.rejected_at.is_some() => badge(Tone::Bad, "Not in force"),
        State::Pending => badge(Tone::Info, "Pending, not loaded"),
        State::Unverified => badge(Tone::Warn, "Unverified"),
        State::Good => badge(Tone::Good, "Passed its checks"),
    };
    html! {
        li {
            p.title { (change.summary) }
            p.meta {
                (state)
                span { (host_link(host)) " / " (change.service) }
                span { (utc(change.at)) ", " (relative(change.at, v.now)) }
            }
            (changes::diff(change))
            @if let Some(at) = change.rejected_at {
                p { "Hale undid it " (relative(at, v.now)) ". To bring it back: " code { (reapply_command(host, &change.service)) } }
            }
        }
    }
}

fn snapshots(v: &Visit, list: &ChangeList) -> Markup {
    if list.services.is_empty() {
        return view::empty("No host reported a service.");
    }
    let row = |snapshot: &SnapshotView| {
        [
            cell(&snapshot.service),
            host_link(&snapshot.host),
            match snapshot.known_good_at {
                Some(at) => relative(at, v.now),
                None => badge(Tone::Neutral, "Not seen healthy yet"),
            },
            html! { @for file in &snapshot.skipped { div { code { (file.path) } " " (file.reason) } } },
        ]
    };
    let rows = forms::page_of(&v.params, &list.services).map(row);
    html! {
        (view::table(["Service", "Host", "Snapshot", "Skipped files"], rows))
        (forms::pager(PATH, &v.params, list.services.len()))
        @if list.services_omitted > 0 { p.muted { "Select a host to see the other " (list.services_omitted) "." } }
    }
}
