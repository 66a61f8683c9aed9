//! The frame around a page: navigation, cluster-wide banners and the footer.

use super::text::{inert, prose, relative, sentence};
use super::{Tone, banner};
use crate::assets;
use crate::pages::Visit;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Response};
use hale_api::Problem;
use maud::{DOCTYPE, Markup, html};

/// The path and label of each entry of the menu.
const MENU: [(&str, &str); 11] = [
    ("/ui/", "Overview"),
    ("/ui/services", "Services"),
    ("/ui/incidents", "Incidents"),
    ("/ui/approvals", "Approvals"),
    ("/ui/changes", "Changes"),
    ("/ui/risks", "Risks"),
    ("/ui/map", "Map"),
    ("/ui/hosts", "Hosts"),
    ("/ui/playbooks", "Playbooks"),
    ("/ui/audit", "Audit"),
    ("/ui/cluster", "Cluster"),
];

/// The content of a page.
pub(crate) struct Page {
    title: String,
    body: Markup,
    is_live: bool,
    is_incomplete: bool,
}

impl Page {
    /// Creates a page that the browser keeps up to date.
    pub(crate) fn live(title: impl Into<String>, body: Markup) -> Self {
        Self {
            is_live: true,
            ..Self::fixed(title, body)
        }
    }

    /// Creates a page that is not reloaded, because it cannot change or is expensive.
    pub(crate) fn fixed(title: impl Into<String>, body: Markup) -> Self {
        Self {
            title: title.into(),
            body,
            is_live: false,
            is_incomplete: false,
        }
    }

    /// Has the browser reload sooner, because some data is still being collected.
    pub(crate) fn incomplete_if(mut self, is_incomplete: bool) -> Self {
        self.is_incomplete = is_incomplete;
        self
    }
}

pub(crate) fn page(v: &Visit, page: Page) -> Response {
    framed(v, StatusCode::OK, page)
}

/// Shows why a request failed. After a page request, the browser keeps retrying.
pub(crate) fn error(v: &Visit, problem: &Problem) -> Response {
    let status = problem.code.status();
    let title = match status {
        _ if v.is_form => "The request failed",
        StatusCode::NOT_FOUND => "Not found",
        StatusCode::FORBIDDEN => "Not allowed",
        _ => "This page could not be loaded",
    };
    let body = html! {
        h1 { (title) }
        (super::problem(problem))
        @if v.is_form { p { a.button href=(v.url) { "Back" } } }
    };
    let mut page = Page::fixed(title, body);
    page.is_live = !v.is_form && status.is_server_error() && !is_download(&v.url);
    framed(v, status, page)
}

fn is_download(url: &str) -> bool {
    url.ends_with("/proof") || url.starts_with("/ui/audit/download")
}

/// Shows an error that occurred before the visitor was known.
pub(crate) fn bare_error(problem: &Problem) -> Response {
    let body = html! {
        h1 { "The request failed" }
        (super::problem(problem))
        p { a.button href="/ui/" { "Open the overview" } }
    };
    bare(problem.code.status(), "The request failed", &body)
}

/// Returns a page without navigation.
pub(crate) fn bare(status: StatusCode, title: &str, body: &Markup) -> Response {
    document(status, title, &html! { main.bare { div.card { (body) } } })
}

fn document(status: StatusCode, title: &str, body: &Markup) -> Response {
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Hale" }
                link rel="icon" href=(assets::url("icon.svg"));
                link rel="stylesheet" href=(assets::url("console.css"));
                script src=(assets::url("console.js")) {}
            }
            body { (body) }
        }
    };
    (status, Html(inert(document.into_string()))).into_response()
}

fn framed(v: &Visit, status: StatusCode, page: Page) -> Response {
    let body = html! {
        a.skip href="#main" { "Skip to content" }
        header.top {
            a.brand href="/ui/" { img src=(assets::url("icon.svg")) alt="" width="22" height="22"; "Hale" }
            nav #menu aria-label="Pages" { (menu(v)) }
            div.tools {
                span #freshness { @if !page.is_live { "As of " (super::text::clock(v.now)) " UTC" } }
                button #theme type="button" hidden { "Theme" }
            }
        }
        aside #messages aria-label="Messages" {
            div #stale .banner.bad role="alert" hidden {}
            @if let Some(notice) = &v.notice {
                div #notice .banner.good role="status" { (notice) }
            }
        }
        main #main tabindex="-1" data-live[page.is_live] data-incomplete[page.is_incomplete] {
            div #banners { (banners(v)) }
            (page.body)
        }
        footer { (footer(v)) }
    };
    let title = match v.approvals.len() {
        0 => page.title,
        waiting => format!("({waiting}) {}", page.title),
    };
    document(status, &title, &body)
}

fn menu(v: &Visit) -> Markup {
    let current = MENU.iter().rfind(|(path, _)| v.url.starts_with(path));
    html! {
        @for entry @ (path, label) in &MENU {
            a href=(path) aria-current=[(current == Some(entry)).then_some("page")] {
                (label)
                @if *path == "/ui/approvals" && !v.approvals.is_empty() {
                    " " span.count { (v.approvals.len()) }
                }
            }
        }
    }
}

/// Returns the conditions that change the meaning of every page.
fn banners(v: &Visit) -> Markup {
    let (status, freeze) = (&v.status, &v.status.freeze);
    let not_ready = html! {
        p { strong { "This node, " (status.host) ", is not ready, so its data may be stale." } }
        @for line in status.problems.iter().take(1) { p { (prose(&sentence(line))) } }
    };
    let frozen = html! {
        p {
            strong { "Remediation is frozen." } " Nothing runs on any host. "
            @if let Some(by) = &freeze.by { "Frozen by " (by) }
            @if let Some(since) = freeze.since { " " (relative(since, v.now)) }
            @if let Some(reason) = freeze.reason.as_ref().filter(|r| !r.is_empty()) { ": " (reason) }
        }
    };
    html! {
        @if !status.ready { (banner(Tone::Bad, &not_ready)) }
        @if freeze.frozen { (banner(Tone::Warn, &frozen)) }
    }
}

fn footer(v: &Visit) -> Markup {
    html! {
        p {
            (v.me.name) " (" (v.me.role)
            @if !v.me.scope.is_everything() { ", " (v.me.scope) }
            ") on " (v.status.host) " · Hale " (v.status.version)
        }
        form method="post" action="/ui/logout" { (v.form_fields()) button { "Log out" } }
    }
}
