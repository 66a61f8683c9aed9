//! `/ui/risks`: what would keep a service from surviving a restart, a reboot or the next 2 weeks.

use super::Visit;
use crate::view::layout::Page;
use crate::view::{self, Tone, badge, banner, forms, host_link};
use hale_api::{Code, HostRisk, Problem, RiskList};
use maud::{Markup, html};

const PATH: &str = "/ui/risks";

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let query = v.params.only(&["host", "service"]);
    let found = match v.api.get::<RiskList>(&query.url("/v1/risks")).await {
        Err(error) if !matches!(error.code, Code::BadRequest | Code::NotFound) => Err(error)?,
        found => found,
    };
    let fields = html! {
        (forms::input(&v.params, "Host", "text", "host"))
        (forms::input(&v.params, "Service", "text", "service"))
    };
    let body = html! {
        h1 { "Risks" }
        (forms::filters(PATH, !query.is_empty(), &fields))
        div #results { (view::or_problem(&found, |list| results(v, list))) }
    };
    // Each load examines every host.
    Ok(Page::fixed("Risks", body))
}

fn results(v: &Visit, list: &RiskList) -> Markup {
    html! {
        @if let Some((first, others)) = list.unexamined.split_first() {
            (banner(Tone::Warn, &html! { p { (first) @if !others.is_empty() { " (and " (others.len()) " more)" } } }))
        }
        @if list.risks.is_empty() {
            (view::empty("Hale found nothing that would keep a service from surviving a restart, a reboot or the next 2 weeks."))
        } @else {
            ul.rows { @for found in forms::page_of(&v.params, &list.risks) { (item(found)) } }
            (forms::pager(PATH, &v.params, list.risks.len()))
        }
        @if list.truncated { p.muted { "There are more risks. Select a host or a service." } }
    }
}

fn item(
    HostRisk {
        host,
        id,
        is_silenced,
        risk,
    }: &HostRisk,
) -> Markup {
    html! {
        li {
            p.title { (risk.headline(host)) }
            p.meta {
                @if *is_silenced { (badge(Tone::Neutral, "Silenced")) } @else if risk.is_imminent { (badge(Tone::Bad, "Imminent")) }
                span { (host_link(host)) }
                code { (id) }
            }
            p { (risk.problem) }
            p { "To end it, " (risk.remedy) "." }
        }
    }
}
