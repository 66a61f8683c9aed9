//! Renders a backtest as one page that has no script and loads nothing. `maud` escapes every value.

mod plot;

use super::charts::{Chart, MAX_CLOSE_UPS, MAX_MESSAGES, MAX_SERIES, Moment};
use super::report::{Host, Message, Report};
use crate::offline::recorded::Zone;
use hale_console::{STYLE_SHEET, inert, prose};
use hale_model::briefing::LABEL_WIDTH;
use hale_model::human::{count, many, number, span, truncate};
use hale_model::{Timestamp, Urgency};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use plot::Mark;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";
const MAX_HOSTS: usize = 100;
const MAX_WARNINGS: usize = 20;
const MAX_NAME_BYTES: usize = 300;
const MAX_TEXT_BYTES: usize = 4000;
/// The charts of later messages are folded.
const MAX_UNFOLDED: usize = 10;
const WEEK_S: f64 = 7.0 * 86_400.0;

/// A message that the page shows.
struct Listed<'a> {
    /// Its position on the page, from 1.
    number: usize,
    message: &'a Message,
    moment: Option<&'a Moment>,
}

impl Listed<'_> {
    fn mark(&self, id: Option<String>) -> Mark {
        Mark {
            at: self.message.at,
            is_page: is_page(self.message),
            id,
        }
    }

    /// Returns the anchor of its mark in the whole history of a series.
    fn anchor(&self, chart: &Chart) -> String {
        format!("series-{}-message-{}", chart.id, self.number)
    }

    fn close_ups(&self) -> &[Chart] {
        let charts = self.moment.map(|moment| moment.close_ups.as_slice());
        charts.unwrap_or_default()
    }
}

struct Page<'a> {
    report: &'a Report,
    zone: &'a Zone,
    listed: Vec<Listed<'a>>,
}

/// Returns the page, with times in the given zone.
pub(crate) fn page(report: &Report, zone: &Zone) -> String {
    let page = Page {
        report,
        zone,
        listed: listed(report),
    };
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Hale backtest" }
                style { (PreEscaped(STYLE_SHEET)) (PreEscaped(include_str!("html/report.css"))) }
            }
            body {
                main { (page.verdict()) (page.messages()) (page.hosts()) (page.series()) }
                footer { p {
                    "Made by " code { "hale backtest" } " " (env!("CARGO_PKG_VERSION"))
                    ". Nothing was sent and no playbook ran. A node also has logs, probes and the "
                    "results of its runs, so it can know more than these metrics show."
                } }
            }
        }
    };
    inert(markup.into_string())
}

/// Selects the messages to show: counted ones first, and among them pages, then notices.
fn listed(report: &Report) -> Vec<Listed<'_>> {
    let mut messages = Vec::from_iter(&report.messages);
    messages.sort_by_key(|m| (m.learning, !m.interrupts, !is_page(m), m.at));
    messages.truncate(MAX_MESSAGES);
    messages.sort_by_key(|m| (m.learning, m.at));
    let listed = messages.into_iter().zip(1..).map(|(message, number)| {
        let is_same = |m: &&Moment| {
            (m.at, &m.host, &m.incident) == (message.at, &message.host, &message.incident)
        };
        let moment = report.charts.moments.iter().find(is_same);
        Listed {
            number,
            message,
            moment: moment.filter(|_| message.interrupts),
        }
    });
    listed.collect()
}

fn is_page(message: &Message) -> bool {
    message.interrupts && message.urgency == Urgency::Page
}

fn name(text: &str) -> String {
    truncate(text, MAX_NAME_BYTES)
}

fn time(at: Timestamp, zone: &Zone) -> String {
    zone.format(at, "%Y-%m-%d %H:%M %Z")
}

/// Formats a duration, with tenths of days.
fn length(duration: Duration) -> String {
    match (duration.as_secs_f64() / 86_400.0 * 10.0).round() / 10.0 {
        days if days >= 2.0 => format!("{days} days"),
        _ => span(duration),
    }
}

/// Formats a rate with no more digits than a count of messages supports.
fn rate(value: f64) -> String {
    match value {
        _ if value > 0.0 && value < 0.1 => number(value),
        _ => format!("{value:.1}"),
    }
}

/// Lays out a message's text, whose rows are aligned with spaces, for any font and width.
fn rows(text: &str) -> Markup {
    html! {
        div.text {
            @for line in text.lines() {
                @let row = line.split_at_checked(LABEL_WIDTH).filter(|(label, _)| label.ends_with("  "));
                @if let Some((label, rest)) = row {
                    p.row { span.label { (label) } span { (prose(rest)) } }
                } @else {
                    p { (prose(line)) }
                }
                "\n"
            }
        }
    }
}

fn weeks(host: &Host) -> f64 {
    host.until.since(host.counted_from).as_secs_f64() / WEEK_S
}

impl Page<'_> {
    fn verdict(&self) -> Markup {
        let (hosts, counts) = (&self.report.hosts, &self.report.counts);
        let sum = |of: fn(&Host) -> usize| hosts.iter().map(of).sum::<usize>() as u64;
        let from = hosts.iter().map(|host| host.from).min();
        let until = hosts.iter().map(|host| host.until).max();
        let warm_up = hosts.first().map(|host| host.counted_from.since(host.from));
        let host_weeks: f64 = hosts.iter().map(weeks).sum();
        let incidents = self.report.incidents.iter().filter(|i| !i.learning);
        let silent = incidents.filter(|i| !i.notified).count();
        let figures = [
            ("Pages", counts.pages, "Wake the person on call"),
            ("Notices", counts.notices, "Go to chat and webhooks"),
            (
                "Incidents without a message",
                silent,
                "Recorded, but interrupt no one",
            ),
        ];
        html! {
            p.crumb { "Hale backtest" }
            @if host_weeks > 0.0 {
                div.headline.info {
                    h1 { (rate(counts.interruptions_per_host_week)) " interruptions per host per week" }
                    p.lead {
                        "Hale would have sent " (many(counts.pages as u64, "page", "pages")) " and "
                        (many(counts.notices as u64, "notice", "notices")) " in " (rate(host_weeks)) " host-weeks."
                    }
                }
                div.figures {
                    @for (label, value, meaning) in figures {
                        div.figure { p.label { (label) } p.value { (count(value as u64)) } p.muted { (meaning) } }
                    }
                }
            } @else {
                div.headline.warn {
                    h1 { "Too little history for a verdict" }
                    p.lead { "All data falls in the warm-up period. Provide more history or lower " code { "--learn-days" } "." }
                }
            }
            p.muted {
                "Tested " (count(sum(|h| h.series))) " series of " (many(hosts.len() as u64, "host", "hosts"))
                " (" (many(sum(|h| h.samples), "value", "values")) ")"
                @if let Some((from, until)) = from.zip(until) {
                    " from " time { (time(from, self.zone)) } " to " time { (time(until, self.zone)) }
                }
                ". "
                @if let Some(warm_up) = warm_up.filter(|time| !time.is_zero()) {
                    "Each host starts with a warm-up of " (length(warm_up)) ", which is not counted. "
                }
                "Times are in " (self.zone.name) " unless they name another zone."
            }
            (self.warnings())
            nav.tabs aria-label="Sections" {
                a href="#messages-sent" { "Messages" } a href="#hosts" { "Hosts" } a href="#series" { "Series" }
            }
        }
    }

    fn warnings(&self) -> Markup {
        let warnings = &self.report.warnings;
        html! {
            @if !warnings.is_empty() {
                details.banner.warn {
                    summary { (many(warnings.len() as u64, "warning", "warnings")) " about the input" }
                    @for warning in warnings.iter().take(MAX_WARNINGS) {
                        p { (prose(&truncate(warning, MAX_TEXT_BYTES))) }
                    }
                    @if warnings.len() > MAX_WARNINGS { p { "The command printed the rest." } }
                }
            }
        }
    }

    fn messages(&self) -> Markup {
        let all = &self.report.messages;
        let (early, counted): (Vec<_>, Vec<_>) =
            self.listed.iter().partition(|l| l.message.learning);
        html! {
            section id="messages-sent" {
                h2 { "Messages" }
                @if all.len() > self.listed.len() {
                    p.banner.neutral {
                        "This page shows " (self.listed.len()) " of " (count(all.len() as u64)) " messages: the earliest pages, "
                        "then notices, follow-ups and those of the warm-up. " code { "--json" } " lists all."
                    }
                }
                @if counted.is_empty() { p.empty { "Hale would have sent nothing after the warm-up." } }
                @for listed in &counted { (self.message(listed)) }
                @if !early.is_empty() {
                    details {
                        summary { (many(early.len() as u64, "message", "messages")) " during the warm-up, not counted" }
                        @for listed in &early { (self.message(listed)) }
                    }
                }
            }
        }
    }

    fn message(&self, listed: &Listed) -> Markup {
        let message = listed.message;
        let (tone, label) = match message.interrupts {
            true if is_page(message) => ("bad", "Page"),
            true => ("warn", "Notice"),
            false => ("neutral", "Follow-up"),
        };
        let title = prose(&truncate(&message.title, MAX_TEXT_BYTES));
        let text = rows(&truncate(&message.text, MAX_TEXT_BYTES));
        html! {
            article.card.message.alert[message.interrupts].urgent[is_page(message)] id={ "message-" (listed.number) } {
                p.meta {
                    span class={ "badge " (tone) } { (label) }
                    span { "No. " (listed.number) }
                    time datetime=(message.at) { (time(message.at, self.zone)) }
                    span { (message.host) }
                }
                @if message.interrupts {
                    h3.title { (title) } (text) (self.close_ups(listed))
                } @else {
                    details { summary.title { (title) } (text) }
                }
            }
        }
    }

    fn close_ups(&self, listed: &Listed) -> Markup {
        let (charts, histories) = (listed.close_ups(), &self.report.charts.histories);
        let link = |chart: &Chart| {
            html! {
                @if histories.values().any(|history| history.id == chart.id) {
                    p.links { a href={ "#" (listed.anchor(chart)) } { "Show in the whole history" } }
                }
            }
        };
        let omitted = listed.moment.map_or(0, |moment| moment.omitted);
        html! {
            @if listed.moment.is_none() {
                p.muted { "The page has no room for the charts of this message." }
            } @else if !charts.is_empty() {
                details open[listed.number <= MAX_UNFOLDED] {
                    summary {
                        (charts.len()) @if omitted > 0 { " of " (count((MAX_CLOSE_UPS + omitted) as u64)) }
                        " series at that time"
                    }
                    div.charts {
                        @for chart in charts { (plot::figure(chart, &[listed.mark(None)], self.zone, &link(chart))) }
                    }
                }
            }
        }
    }

    fn hosts(&self) -> Markup {
        let mut sent: BTreeMap<&str, [u64; 2]> = BTreeMap::new();
        let messages = self.report.messages.iter();
        for message in messages.filter(|m| m.interrupts && !m.learning) {
            sent.entry(&message.host).or_default()[usize::from(!is_page(message))] += 1;
        }
        let mut rows = Vec::from_iter(self.report.hosts.iter().map(|host| {
            let sent = sent.get(host.host.as_str()).copied();
            (host, sent.unwrap_or_default())
        }));
        rows.sort_by_key(|(_, [pages, notices])| Reverse(pages + notices));
        html! {
            section id="hosts" {
                h2 { "Hosts" }
                @if rows.len() > MAX_HOSTS {
                    p.banner.neutral { "This page shows the " (MAX_HOSTS) " of " (count(rows.len() as u64)) " hosts that have the most messages." }
                }
                table {
                    thead { tr { @for head in ["Host", "Series", "After warm-up", "Pages", "Notices", "Per week"] { th { (head) } } } }
                    tbody {
                        @for (host, [pages, notices]) in rows.into_iter().take(MAX_HOSTS) {
                            @let is_counted = weeks(host) > 0.0;
                            tr {
                                td { (name(&host.host)) }
                                td data-label="Series" { (count(host.series as u64)) }
                                td data-label="After warm-up" { @if is_counted { (length(host.until.since(host.counted_from))) } @else { "no data" } }
                                td data-label="Pages" { (count(pages)) }
                                td data-label="Notices" { (count(notices)) }
                                td data-label="Per week" { @if is_counted { (rate((pages + notices) as f64 / weeks(host))) } @else { "-" } }
                            }
                        }
                    }
                }
            }
        }
    }

    fn series(&self) -> Markup {
        let all: usize = self.report.hosts.iter().map(|host| host.series).sum();
        html! {
            section id="series" {
                h2 { "Series" }
                p.muted {
                    "Series with the most messages come first, then those with the most anomalies. Where readings "
                    "share a position, a chart draws their minimum and maximum. An anomaly alone need not send a message."
                }
                @if all > MAX_SERIES {
                    p.banner.neutral { "This page shows " (MAX_SERIES) " of " (count(all as u64)) " series. The totals include all of them." }
                }
                div.histories { @for chart in self.report.charts.histories.values() { (self.history(chart)) } }
            }
        }
    }

    fn history(&self, chart: &Chart) -> Markup {
        let is_about = |listed: &&Listed| listed.close_ups().iter().any(|c| c.id == chart.id);
        let about = Vec::from_iter(self.listed.iter().filter(is_about));
        let marks = Vec::from_iter(about.iter().map(|l| l.mark(Some(l.anchor(chart)))));
        let links = html! {
            @if !about.is_empty() {
                p.links {
                    span.muted { "Messages" }
                    @for listed in &about {
                        a href={ "#message-" (listed.number) } title=(time(listed.message.at, self.zone)) { "No. " (listed.number) }
                    }
                }
            }
        };
        plot::figure(chart, &marks, self.zone, &links)
    }
}
