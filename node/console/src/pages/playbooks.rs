//! `/ui/playbooks`: the playbooks that this node has, and what hosts in `observe` mode would have run.

use super::{Visit, list};
use crate::view::approval::impact_badge;
use crate::view::layout::Page;
use crate::view::{self, Tone, badge, forms, incidents, playbook_link, section};
use hale_api::{Fleet, IncidentMatches, PlaybookRow, Problem};
use hale_model::NodeMode;
use hale_model::human::many;
use hale_model::ledger::History;
use maud::{Markup, html};

const PATH: &str = "/ui/playbooks";
const WOULD_HAVE_RUN: &str = "incidents?state=all&outcome=would_have_run";

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let observed = format!("/v1/fleet/{WOULD_HAVE_RUN}&limit=10");
    let (mut all, fleet, observed) = tokio::try_join!(
        list::<PlaybookRow>(&v.api, "/v1/playbooks?consistency=stale"),
        v.api.get::<Fleet>("/v1/fleet"),
        v.api.get::<IncidentMatches>(&observed),
    )?;
    all.retain(|row| is_wanted(v, row));
    // Those that were used here come first, then those whose name matches.
    all.sort_by_cached_key(|row| {
        let is_named = forms::matches(&v.params, row.name.as_str());
        (row.history == History::default(), !is_named)
    });
    let is_observing = fleet
        .hosts
        .iter()
        .any(|h| h.mode == Some(NodeMode::Observe));
    let fields = html! {
        (forms::search(&v.params, "Name, symptom or product"))
        (forms::select(&v.params, "Impact", "impact", &[("", "All"), ("routine", "Routine"), ("change", "Change")]))
    };
    let library = html! {
        (forms::filters(PATH, !v.params.is_empty(), &fields))
        p.muted { (many(all.len() as u64, "playbook", "playbooks")) ", with their autonomy on " (v.status.host) "." }
        @if all.is_empty() { (view::empty("No playbook matches. `hale playbook new NAME` starts your own.")) }
        @else { ul.rows { @for row in forms::page_of(&v.params, &all) { (item(v, row)) } } }
        (forms::pager(PATH, &v.params, all.len()))
    };
    let body = html! {
        h1 { "Playbooks" }
        @if v.params.is_empty() && (is_observing || observed.total > 0) {
            (section("What would have run", &html! {
                (incidents::matches(v, &observed, "Nothing so far. A host in `observe` mode records here each playbook that it would have run."))
                @if observed.total > observed.incidents.len() as u64 {
                    p { a href={ "/ui/" (WOULD_HAVE_RUN) } { "All " (observed.total) } }
                }
            }))
        }
        (section("Library", &library))
    };
    Ok(Page::live("Playbooks", body).incomplete_if(!observed.pending.is_empty()))
}

fn is_wanted(v: &Visit, row: &PlaybookRow) -> bool {
    let summary = row.summary.as_deref().unwrap_or_default();
    let (tags, services) = (row.tags.join(" "), row.services.join(" "));
    let text = format!(
        "{} {summary} {} {tags} {services}",
        row.name, row.description
    );
    v.params.get("impact").is_none_or(|i| i == row.impact) && forms::matches(&v.params, &text)
}

fn item(v: &Visit, row: &PlaybookRow) -> Markup {
    let first_sentence = row.description.split_inclusive(". ").next();
    html! {
        li {
            p.title { (playbook_link(&row.name)) }
            p { (row.summary.as_deref().or(first_sentence).unwrap_or_default()) }
            (traits(v, row))
        }
    }
}

/// Returns a playbook's impact, autonomy and track record in one line.
pub(super) fn traits(v: &Visit, row: &PlaybookRow) -> Markup {
    html! {
        p.meta {
            (impact_badge(&row.impact))
            @match (row.unattended, row.level.as_str()) {
                (true, _) => (badge(Tone::Good, "Runs unattended")),
                _ if v.status.mode == NodeMode::Observe => (badge(Tone::Neutral, "Only recorded")),
                (_, "shadow") => (badge(Tone::Neutral, "Only recorded")),
                _ => (badge(Tone::Neutral, "Needs approval")),
            }
            span { (proof(row)) }
            @if row.history != History::default() { span { (track_record(&row.history)) } }
        }
    }
}

fn proof(row: &PlaybookRow) -> &'static str {
    match (row.experimental, row.ranked) {
        (true, Some(false)) => "experimental, never tested, not ranked here",
        (true, _) => "experimental, never tested",
        _ if row.proof == "proven" => "tested end to end",
        _ => "not proven by a test",
    }
}

pub(super) fn track_record(history: &History) -> String {
    let counts = [
        (history.succeeded, "succeeded"),
        (history.failed, "failed"),
        (history.aborted, "stopped by a check"),
        (history.went_away, "recovered without it"),
        (history.agreed, "confirmed by an operator"),
        (history.disagreed, "fixed otherwise"),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    Vec::from_iter(counts.map(|(count, what)| format!("{count} {what}"))).join(", ")
}
