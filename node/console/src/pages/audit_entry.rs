//! `/ui/audit/entries/{index}`: one entry of the audit log.

use super::Visit;
use crate::params::segment;
use crate::view::layout::Page;
use crate::view::text::{utc, words};
use crate::view::{Tone, badge, section};
use hale_api::explain::{entry_summary, entry_time};
use hale_api::{EntryView, Problem};
use maud::html;

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let path = format!("/v1/audit/entries/{}?consistency=stale", segment(&v.id));
    let entry: EntryView = v.api.get(&path).await?;
    let title = format!("{} {}", words(entry.kind.as_str()), entry.index);
    let pointers = ["/incident_id", "/incident", "/plan/incident"];
    let incident = pointers
        .iter()
        .find_map(|p| entry.body.pointer(p)?.as_str());
    let is_cosigned = entry.index < v.status.audit.cosigned_entries;
    let body = html! {
        p.crumb { a href="/ui/audit" { "Audit log" } " / " (entry.index) }
        h1 { (title) }
        p.lead { (entry_summary(&entry.body, |_| String::new()).join(" · ")) }
        p.meta {
            (badge(Tone::Neutral.unless(is_cosigned), if is_cosigned { "Cosigned" } else { "Not cosigned yet" }))
            @if let Some(at) = entry_time(&entry.body) { span { (utc(at)) } }
        }
        @if let Some(id) = incident.map(segment) {
            p.downloads {
                a.button href={ "/ui/incidents/" (id) } { "Open the incident" }
                a.button href={ "/ui/incidents/" (id) "/proof" } { "Download proof" }
            }
        }
        dl.card {
            dt { "Hash" } dd.log { (entry.hash) }
            dt { "Previous hash" } dd.log { (entry.previous) }
            dt { "Signer" } dd.log { (entry.signer) }
            dt { "Signature" } dd.log { (entry.signature) }
            @if let Some(fence) = entry.fence { dt { "Fencing token" } dd { (fence.0) } }
        }
        (section("Content", &html! { pre.card { (format!("{:#}", entry.body)) } }))
    };
    Ok(Page::live(title, body))
}
