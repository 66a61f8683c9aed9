//! `/ui/audit`: whether the audit log can be trusted, its entries, and downloads for an auditor.

use super::Visit;
use crate::background::State;
use crate::params::Params;
use crate::view::forms::{self, PAGE_SIZE};
use crate::view::health::host_list;
use crate::view::layout::Page;
use crate::view::text::{prose, relative, words};
use crate::view::{self, Tone, badge, banner, cell, figure, maybe, section};
use hale_api::explain::{entry_summary, entry_time};
use hale_api::{ArchiveView, CheckpointView, Code, EntryPage, EntryView, Problem, Verification};
use hale_model::Timestamp;
use hale_model::human::{count, many, span};
use hale_model::ledger::EntryKind;
use maud::{Markup, html};
use std::time::Duration;

const PATH: &str = "/ui/audit";
const DAY: Duration = Duration::from_secs(86_400);
/// The number of failed checks that the page lists.
const MAX_PROBLEMS: usize = 10;

/// Converts the page's filters to the API's. The page takes whole days in UTC, both inclusive.
pub(crate) fn filters(params: &Params) -> Result<Params, Problem> {
    let mut query = params.only(&["kind", "host", "incident"]);
    for (name, offset) in [("since", Duration::ZERO), ("until", DAY)] {
        let Some(day) = params.get(name) else {
            continue;
        };
        let start = format!("{day}T00:00:00Z")
            .parse::<Timestamp>()
            .map_err(|_| {
                let next = "enter a date such as 2026-02-12";
                Problem::new(Code::BadRequest, format!("`{name}` is not a date"), next)
            })?;
        query = query.with(name, start.plus(offset));
    }
    Ok(query)
}

/// Returns the last verification, and starts another if one is due or forced.
pub(crate) async fn verification(
    v: &Visit,
    is_forced: bool,
) -> Result<State<Verification>, Problem> {
    // The result is shared, so the API must confirm that this visitor may read the log.
    (v.api.open("/v1/audit/entries?limit=1&consistency=stale")).await?;
    let (api, shared) = (v.api.clone(), &v.api.console.verification);
    let verify = async move { api.get("/v1/audit/verify").await };
    Ok((shared.get((v.status.ledger.entries, v.now), is_forced, verify)).await)
}

async fn entries(v: &Visit) -> Result<EntryPage, Problem> {
    let query = filters(&v.params)?.with("before", v.params.text("before"));
    // One more entry shows whether there is an older page.
    let query = query
        .with("limit", PAGE_SIZE + 1)
        .with("consistency", "stale");
    v.api.get(&query.url("/v1/audit/entries")).await
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let (verified, checkpoint, entries) = tokio::join!(
        verification(v, false),
        v.api
            .get::<CheckpointView>("/v1/audit/checkpoint?consistency=stale"),
        entries(v),
    );
    let (verified, audit) = (verified?, &v.status.audit);
    let kinds = EntryKind::all().map(|kind| (kind.as_str(), kind.as_str()));
    let kinds = Vec::from_iter([("", "All")].into_iter().chain(kinds));
    let fields = html! {
        (forms::select(&v.params, "Kind", "kind", &kinds))
        (forms::input(&v.params, "Host", "text", "host"))
        (forms::input(&v.params, "Incident ID", "text", "incident"))
        (forms::input(&v.params, "From (UTC)", "date", "since"))
        (forms::input(&v.params, "To (UTC)", "date", "until"))
    };
    let body = html! {
        h1 { "Audit log" }
        div #verdict {
            @if audit.conflict {
                (banner(Tone::Bad, &html! { strong { "The audit log has forked." } " This node has evidence that 2 checkpoints disagree." }))
            }
            div.figures { (verdict(v, &verified)) (cosigners(v, &checkpoint)) (archive_lag(&audit.archives)) }
            (failures(&verified))
        }
        @if !audit.archives.is_empty() { (section("Archives", &archives(&audit.archives))) }
        (section("Downloads", &downloads(v)))
        (section("Entries", &html! {
            (forms::filters(PATH, !v.params.is_empty(), &fields))
            div #results { (view::or_problem(&entries, |page| listing(v, page))) }
        }))
    };
    Ok(Page::live("Audit log", body).incomplete_if(verified.running_since.is_some()))
}

fn verdict(v: &Visit, state: &State<Verification>) -> Markup {
    let last = state.last.as_deref();
    let (tone, label) = match last.map(|last| &last.result) {
        None => (Tone::Neutral, "Verifying…"),
        Some(Ok(result)) if result.valid => (Tone::Good, "Verified"),
        Some(Ok(_)) => (Tone::Bad, "Not valid"),
        Some(Err(_)) => (Tone::Warn, "Not verified"),
    };
    html! {
        div.figure {
            p.label { "Hashes and signatures" }
            p.value { (badge(tone, label)) }
            @if let Some((last, Ok(result))) = last.map(|last| (last, &last.result)) {
                p.muted { (many(result.entries, "entry", "entries")) " checked " (relative(last.at, v.now)) }
            }
            form method="post" action="/ui/audit/verify" {
                (v.form_fields())
                @if state.running_since.is_some() { button disabled { "Verifying…" } } @else { button { "Verify now" } }
            }
        }
    }
}

fn failures(state: &State<Verification>) -> Markup {
    let list = |result: &Verification| {
        html! {
            @for problem in result.problems.iter().take(MAX_PROBLEMS) {
                (banner(Tone::Bad, &html! { @if let Some(index) = problem.index { "Entry " (index) ": " } (problem.what) }))
            }
        }
    };
    let last = state.last.as_ref();
    last.map_or_else(Markup::default, |last| view::or_problem(&last.result, list))
}

fn cosigners(v: &Visit, checkpoint: &Result<CheckpointView, Problem>) -> Markup {
    let checkpoint = match checkpoint {
        Ok(checkpoint) => checkpoint,
        Err(problem) => {
            return figure(
                "Cosigners",
                badge(Tone::Warn, "None"),
                prose(&problem.message),
            );
        }
    };
    let (signed, voters) = (checkpoint.cosigners.len(), checkpoint.voters.len());
    let remark = html! {
        (host_list(&Vec::from_iter(&checkpoint.cosigners))) " cosigned " (count(checkpoint.size))
        " of " (many(v.status.ledger.entries.max(checkpoint.size), "entry", "entries")) " "
        (relative(checkpoint.at, v.now))
    };
    figure("Cosigners", format!("{signed} of {voters}"), remark)
}

fn lag(archive: &ArchiveView) -> Option<String> {
    Some(match (archive.lag_entries?, archive.lag_seconds) {
        (0, _) => "Up to date".into(),
        (entries, seconds) => {
            let waited = span(Duration::from_secs(seconds.unwrap_or(0)));
            format!("{}, {waited}", many(entries, "entry", "entries"))
        }
    })
}

fn archive_lag(archives: &[ArchiveView]) -> Markup {
    let worst = archives
        .iter()
        .max_by_key(|a| (a.error.is_some(), a.lag_entries));
    let (value, remark) = match worst {
        None => (
            cell("No archive"),
            prose("`[audit.s3]` keeps a copy outside the cluster."),
        ),
        Some(archive) if archive.error.is_some() => {
            (badge(Tone::Bad, "Failing"), cell(&archive.destination))
        }
        Some(archive) => (
            cell(lag(archive).unwrap_or("Unknown".into())),
            cell(&archive.destination),
        ),
    };
    figure("Archive lag", value, remark)
}

fn archives(archives: &[ArchiveView]) -> Markup {
    let rows = archives.iter().map(|archive| {
        let error = archive.error.as_ref().or(archive.lifecycle_error.as_ref());
        let locked = archive
            .retention_seconds
            .map(|s| span(Duration::from_secs(s)));
        [
            cell(&archive.destination),
            maybe(archive.entries.map(count)),
            maybe(lag(archive)),
            maybe(locked),
            maybe(error),
        ]
    });
    view::table(
        ["Destination", "Archived", "Lag", "Locked for", "Error"],
        rows,
    )
}

fn downloads(v: &Visit) -> Markup {
    let frameworks = [
        ("soc2", "SOC 2"),
        ("hipaa", "HIPAA"),
        ("pci-dss", "PCI DSS"),
    ];
    let formats = [
        ("html", "HTML"),
        ("csv", "CSV"),
        ("json", "JSON"),
        ("oscal", "OSCAL"),
    ];
    let (none, download) = (Params::default(), "/ui/audit/download");
    let export = v
        .params
        .only(&["kind", "host", "incident", "since", "until"]);
    let label = if export.is_empty() {
        "Export the log"
    } else {
        "Export the matching entries"
    };
    html! {
        p.downloads {
            a.button href={ (download) "?file=trust" } { "Trust file" }
            a.button href=(export.with("file", "export").url(download)) { (label) }
            span.muted { "The check above is the cluster's own. An auditor verifies an export or an incident's proof offline, against the trust file." }
        }
        details #report {
            summary { "Compliance report" }
            form.filters method="get" action=(download) {
                (forms::select(&none, "Framework", "file", &frameworks))
                (forms::select(&none, "Format", "format", &formats))
                (forms::input(&none, "Start (UTC)", "date", "since"))
                (forms::input(&none, "End (UTC)", "date", "until"))
                div.actions { button { "Download report" } }
            }
        }
    }
}

fn listing(v: &Visit, page: &EntryPage) -> Markup {
    let shown = &page.entries[page.entries.len().saturating_sub(PAGE_SIZE)..];
    let older = shown.first().filter(|_| page.entries.len() > PAGE_SIZE);
    let link = |before: String| v.params.clone().with("before", before).url(PATH) + "#entries";
    html! {
        @if shown.is_empty() { (view::empty("No entry matches these filters.")) }
        @else { (entry_table(v, shown.iter().rev())) }
        nav.pager aria-label="Result pages" {
            @if v.params.get("before").is_some() { a.button href=(link(String::new())) { "Newest" } }
            @if let Some(oldest) = older { a.button href=(link(oldest.index.to_string())) { "Older" } }
        }
    }
}

pub(super) fn entry_table<'a>(v: &Visit, entries: impl Iterator<Item = &'a EntryView>) -> Markup {
    let rows = entries.map(|entry| {
        let label = format!("{} {}", words(entry.kind.as_str()), entry.index);
        [
            html! { a.nowrap href={ "/ui/audit/entries/" (entry.index) } { (label) } },
            cell(entry_summary(&entry.body, |_| String::new()).join(" · ")),
            (entry_time(&entry.body).map(|at| relative(at, v.now))).unwrap_or_default(),
        ]
    });
    view::table(["Entry", "Summary", "When"], rows)
}
