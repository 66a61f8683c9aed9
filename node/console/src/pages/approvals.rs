//! `/ui/approvals`: the plans that wait for an approver.

use super::Visit;
use crate::view::layout::Page;
use crate::view::{self, approval, forms};
use hale_api::Problem;
use maud::html;

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let body = html! {
        h1 { "Approvals" }
        @if v.approvals.is_empty() {
            (view::empty("No plan waits for approval. A request appears here when a playbook fits an incident but may not run unattended."))
        }
        @for request in forms::page_of(&v.params, &v.approvals) { (approval::card(v, request, true)) }
        (forms::pager("/ui/approvals", &v.params, v.approvals.len()))
        p { a href="/ui/autonomy" { "Standing approvals" } }
        @if v.may("entries") {
            p #history { a href="/ui/audit?kind=approval" { "Earlier requests and responses" } }
        }
    };
    Ok(Page::live("Approvals", body))
}
