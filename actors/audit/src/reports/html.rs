//! A report as one self-contained page without scripts, laid out for paper too.

use super::outages;
use super::{Control, Reference, Report, counted, pretty};
use base64::Engine as _;
use hale_model::Timestamp;
use hale_model::human;
use hale_model::stats::{Outages, Stats};
use maud::{DOCTYPE, Markup, PreEscaped, html};

/// Formats a time to the second.
fn time(at: Timestamp) -> String {
    at.to_string()
        .chars()
        .take(19)
        .collect::<String>()
        .replace('T', " ")
}

pub(super) fn render(report: &Report) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { "Audit evidence: " (report.title) }
                style { (PreEscaped(include_str!("report.css"))) }
            }
            body { main {
                (heading(report))
                (overview(report))
                h2 { "Controls" }
                @for control in &report.controls { (section(control)) }
                (entries(report))
                (proofs(report))
            } }
        }
    };
    page.into_string() + "\n"
}

fn heading(report: &Report) -> Markup {
    let (log, assurance) = (&report.log, &report.log.assurance);
    let cosigners: Vec<_> = assurance
        .cosigners
        .iter()
        .map(|host| host.as_str())
        .collect();
    html! {
        p.kicker { "Audit evidence from Hale" }
        h1 { (report.title) }
        dl {
            dt { "Period" }
            dd { (report.from.map_or("the start of the log".into(), time)) " to " (time(report.until)) " UTC" }
            dt { "Written" }
            dd { (time(report.generated_at)) " UTC on " (report.generated_by) }
            dt { "Audit log" }
            dd {
                (counted(log.entries, "entry", "entries")) ", "
                @if log.verified { "verified by that host" } @else { strong.gap { "verification failed" } }
            }
            dt { "Cosigned by" }
            dd {
                @if cosigners.is_empty() { strong.gap { "no voter" } }
                @else { (cosigners.join(", ")) " (" (cosigners.len()) " of " (assurance.voters) ")" }
            }
            @if let Some(origin) = &assurance.origin { dt { "Origin" } dd { code { (origin) } } }
            dt { "Root" }
            dd { code { (log.root) } }
        }
        p.notice { (report.disclaimer) }
    }
}

fn overview(report: &Report) -> Markup {
    html! {
        h2 { "Overview" }
        table {
            thead { tr { th { "Control" } th { "Subject" } th.number { "Entries" } th { "Gaps" } } }
            tbody { @for control in &report.controls { tr {
                td.tight { a href={ "#" (control.id) } { (control.id) } }
                td { (control.title) }
                td.number { (control.entry_count) }
                td.gap[!control.gaps.is_empty()] {
                    @if control.gaps.is_empty() { "none found" }
                    (control.gaps.iter().map(|gap| gap.code.replace('_', " ")).collect::<Vec<_>>().join(", "))
                }
            } } }
        }
    }
}

/// Lists indexes as links, with runs of consecutive ones shortened.
fn links(indexes: &[u64]) -> Markup {
    let link = |index: &u64| html! { a href={ "#entry-" (index) } { (index) } };
    html! {
        @for (n, run) in indexes.chunk_by(|a, b| a + 1 == *b).enumerate() {
            @if n > 0 { ", " }
            (link(&run[0]))
            @if let [_, .., last] = run { "–" (link(last)) }
        }
    }
}

fn section(control: &Control) -> Markup {
    let (listed, all) = (control.entries.len() as u64, control.entry_count);
    html! {
        section id=(control.id) {
            h3 { (control.id) " · " (control.title) }
            ul { @for statement in &control.evidence { li { (statement) } } }
            @if listed > 0 {
                p.references {
                    @if listed < all { "The newest " (listed) " of " (all) " entries: " } @else { "Entries: " }
                    (links(&control.entries))
                }
            }
            @for gap in &control.gaps {
                p.finding {
                    strong { "Gap. " } (gap.text)
                    @if !gap.entries.is_empty() { " " span.references { "Entries: " (links(&gap.entries)) } }
                }
            }
        }
    }
}

fn row(report: &Report, entry: &Reference) -> Markup {
    html! {
        tr id={ "entry-" (entry.index) } {
            td.number { (entry.index) }
            td.tight { (entry.at.map(time).unwrap_or_default()) }
            td.host { (entry.host.as_deref().unwrap_or_default()) }
            td.text {
                (entry.summary)
                @for change in &entry.changes {
                    p.references { "Change: " (change.headline()) }
                    @if let Some(diff) = &change.diff { details { summary { "Diff" } pre { (diff) } } }
                }
                @if let Some(proof) = report.proof_of(entry.index) {
                    details { summary { "Proof" } pre { (proof) } }
                }
            }
            td.tight { code title=(entry.hash) { (entry.hash.short()) } }
        }
    }
}

fn entries(report: &Report) -> Markup {
    html! {
        @if !report.entries.is_empty() {
            h2 { "Entries" }
            table.entries {
                thead { tr { th.number { "Index" } th { "Time (UTC)" } th { "Host" } th { "Summary" } th { "Hash" } } }
                tbody { @for entry in &report.entries { (row(report, entry)) } }
            }
        }
    }
}

fn proofs(report: &Report) -> Markup {
    let file = report
        .proof
        .as_ref()
        .map(|p| base64::engine::general_purpose::STANDARD.encode(pretty(p)));
    html! {
        section {
            h2 { "Checking this report" }
            @if let Some(file) = file {
                p {
                    "The HTML version of this report contains "
                    a download="proof.json" href={ "data:application/json;base64," (file) } { "proof.json" }
                    ", which has the listed entries in full, each with its proof. Check it with a trust file \
                     that you obtained separately:"
                }
                pre { "hale audit verify proof.json --trust hale.trust" }
            }
            p {
                "The counts and summaries are not signed. To confirm that no entry is missing, verify a full \
                 export or the archive."
            }
        }
    }
}

/// Renders the outages as one page for a manager. `filters` are the labels and values of the selection.
pub fn outage_page(
    stats: &Stats,
    all: &Outages,
    filters: &[(&str, String)],
    now: hale_model::Timestamp,
) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Outage report" }
                style { (PreEscaped(include_str!("report.css"))) (PreEscaped(include_str!("outages.css"))) }
            }
            body { main {
                p.kicker { "Hale outage report" }
                h1 { @for part in outages::headline(all).split("; ") { div { (part.replace(" %", "\u{a0}%")) } } }
                dl {
                    dt { "From" } dd { (stats.from.map_or("the start of the records".into(), human::utc)) }
                    dt { "Until" } dd { (human::utc(stats.until.unwrap_or(now))) }
                    @for (label, name) in filters { dt { (label) } dd { (name) } }
                    dt { "Pages sent" } dd { (human::count(stats.total.pages)) }
                }
                @if !stats.silent.is_empty() {
                    p.notice { (human::many(stats.silent.len() as u64, "host", "hosts")) " did not respond, so outages may be missing." }
                }
                @for (_, title, rows) in outages::tables(all) { (outage_table(title, &rows, all.total.count)) }
                @if !all.autonomy_by_period.is_empty() {
                    h2 { "Fixed alone" }
                    table {
                        tr { td {} th.number { "First outages" } th.number { "Repeated outages" } }
                        @for (period, shares) in outages::shares(all) {
                            tr { td { (period) } td.number { (shares.first) } td.number { (shares.repeated) } }
                        }
                    }
                }
                @if !all.most_paged.is_empty() { h2 { "What woke people most often" } }
                @for outage in &all.most_paged { p { (outage.line()) } }
                @if !stats.suggestions.is_empty() { h2 { "Requests that were always approved" } }
                @for suggestion in stats.suggestions.iter().take(outages::MAX_ROWS) {
                    p { (outages::advice(suggestion)) }
                    @if suggestion.spared > 0 { pre { (suggestion.setting) } }
                }
                h2 { "How this is counted" }
                p.references {
                    "An outage lasts from its detection until its services work again on every host. Failures with one cause count once. "
                    "Maintenance does not count, nor does a failure that ends within 15 s without a fix."
                }
            } }
        }
    };
    page.into_string()
}

fn outage_table(title: &str, rows: &outages::Rows<'_>, total: u64) -> Markup {
    html! {
        section {
            h2 { (title) }
            table {
                tr { td {} th.number { "Outages" } th.share { "Share" } th.number { "Down" } }
                @for (name, tally) in rows {
                    tr {
                        td { (name) }
                        td.number { (human::count(tally.count)) }
                        td.share { div style={ "width: " (100 * tally.count / total.max(1)) "%" } {} }
                        td.number { (outages::down(*tally)) }
                    }
                }
            }
        }
    }
}
