//! `/ui/hosts/{host}/facts`: what playbooks would read on a host now.

use crate::pages::Visit;
use crate::view::layout::Page;
use crate::view::{self, Tone, banner, forms};
use hale_api::explain::fact_lines;
use hale_api::{FactsView, Problem};
use maud::{Markup, html};

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let host = super::host(v)?;
    let path = v
        .params
        .only(&["service"])
        .url(&format!("/v1/hosts/{host}/facts"));
    let (status, facts) = tokio::join!(super::status(v, &host), v.api.get::<FactsView>(&path));
    let services = status?.map(|status| status.services).unwrap_or_default();
    let named = services.iter().map(|name| (name.as_str(), name.as_str()));
    let options = Vec::from_iter([("", "Only the host")].into_iter().chain(named));
    let select = forms::select(&v.params, "Service", "service", &options);
    let body = html! {
        (super::heading(&host, "/facts"))
        p.muted { "Facts are what playbooks read before they act. The host reads them for each load of this page, and changes nothing." }
        (forms::filters(&format!("/ui/hosts/{host}/facts"), false, &select))
        (view::or_problem(&facts, list))
    };
    Ok(Page::fixed(format!("Facts of {host}"), body))
}

fn list(view: &FactsView) -> Markup {
    html! {
        @for (name, why) in &view.errors {
            (banner(Tone::Warn, &html! { code { "facts." (name) } " could not be read: " (why) }))
        }
        @for (name, value) in &view.facts {
            section {
                h2 { "facts." (name) }
                pre.card { @for line in fact_lines("", value) { (line.trim_start_matches('.')) "\n" } }
            }
        }
    }
}
