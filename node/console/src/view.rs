//! The parts that pages are made of. `maud` escapes every value, and [`text::inert`] neutralizes
//! control characters in the finished page.

pub(crate) mod alerts;
pub(crate) mod approval;
pub(crate) mod changes;
pub(crate) mod chart;
pub(crate) mod forms;
pub(crate) mod harm;
pub(crate) mod health;
pub(crate) mod incidents;
pub(crate) mod layout;
pub(crate) mod maintenance;
pub(crate) mod text;

use hale_api::{Code, Problem};
use hale_model::review::{ReviewStep, visible};
use hale_model::{Gate, HostName, IncidentId, PlaybookName};
use maud::{Markup, Render, html};
use std::fmt::Display;

/// The meaning of a color. The text beside it always says the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Warn,
    Bad,
    Info,
    Neutral,
}

impl Tone {
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Warn => "warn",
            Self::Bad => "bad",
            Self::Info => "info",
            Self::Neutral => "neutral",
        }
    }

    /// Returns `Good` if all is well, and otherwise this tone.
    pub(crate) const fn unless(self, is_well: bool) -> Self {
        if is_well { Self::Good } else { self }
    }
}

pub(crate) fn badge(tone: Tone, label: &str) -> Markup {
    html! { span.badge.(tone.class()) { (label) } }
}

pub(crate) fn banner(tone: Tone, content: &Markup) -> Markup {
    html! { div.banner.(tone.class()) { (content) } }
}

/// Returns a titled part of a page. Its ID lets a refresh keep its place and its forms.
pub(crate) fn section(title: &str, content: &Markup) -> Markup {
    let id = title
        .to_lowercase()
        .replace(|c: char| !c.is_alphanumeric(), "-");
    html! { section id=(id) { h2 { (title) } (content) } }
}

/// Explains why a list is empty.
pub(crate) fn empty(explanation: &str) -> Markup {
    html! { p.empty { (text::prose(explanation)) } }
}

pub(crate) fn problem(problem: &Problem) -> Markup {
    let tone = match problem.code {
        Code::Forbidden | Code::NotFound => Tone::Warn,
        _ => Tone::Bad,
    };
    let content = html! {
        p { strong { (text::prose(&text::sentence(&problem.message))) } }
        p { "Next: " (text::prose(&problem.next)) }
    };
    html! { div role="alert" { (banner(tone, &content)) } }
}

/// Renders data, or says why it is missing. One failed request then does not hide a whole page.
pub(crate) fn or_problem<T>(data: &Result<T, Problem>, show: impl FnOnce(&T) -> Markup) -> Markup {
    match data {
        Ok(data) => show(data),
        Err(error) if error.code == Code::Forbidden => empty(&text::sentence(&error.message)),
        Err(error) => problem(error),
    }
}

/// Returns a figure with its label and a remark.
pub(crate) fn figure(label: &str, value: impl Render, remark: impl Render) -> Markup {
    html! { div.figure { p.label { (label) } p.value { (value) } p.muted { (remark) } } }
}

/// Returns a table. On a phone, each row becomes a block whose cells carry their headings.
pub(crate) fn table<const N: usize>(
    headings: [&str; N],
    rows: impl IntoIterator<Item = [Markup; N]>,
) -> Markup {
    table_of(&headings, rows.into_iter().map(Vec::from).collect())
}

fn table_of(headings: &[&str], rows: Vec<Vec<Markup>>) -> Markup {
    html! {
        table {
            thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
            tbody {
                @for row in rows {
                    tr {
                        @for (heading, cell) in headings.iter().zip(row) {
                            td data-label=(heading) { (cell) }
                        }
                    }
                }
            }
        }
    }
}

/// Returns a table cell with plain content.
pub(crate) fn cell(content: impl Display) -> Markup {
    html! { (content) }
}

/// Returns a table cell that is empty without a value.
pub(crate) fn maybe(content: Option<impl Display>) -> Markup {
    html! { @if let Some(content) = content { (content) } }
}

pub(crate) fn host_link(host: &HostName) -> Markup {
    html! { a href={ "/ui/hosts/" (host) } { (host) } }
}

pub(crate) fn playbook_link(name: &PlaybookName) -> Markup {
    html! { a href={ "/ui/playbooks/" (name) } { (name) } }
}

pub(crate) fn incident_link(id: &IncidentId, label: impl Render) -> Markup {
    html! { a href={ "/ui/incidents/" (id) } { (label) } }
}

/// Lists the steps of a plan in full, because an approver must be able to read all that will run.
pub(crate) fn steps(steps: &[ReviewStep]) -> Markup {
    html! {
        ol.steps {
            @for step in steps {
                li {
                    strong { (text::words(&step.name)) }
                    @if let Some(when) = &step.when { p.muted { "Only if " code { (when) } } }
                    pre { (step.does) }
                    @if let Some(script) = &step.script { pre { (visible(script)) } }
                }
            }
        }
    }
}

/// Lists gates with what they found and require, and for failed ones what would change that.
pub(crate) fn gates<'a>(gates: impl IntoIterator<Item = &'a Gate>) -> Markup {
    html! {
        ul.rows {
            @for gate in gates {
                li {
                    p {
                        @if gate.passed { (badge(Tone::Good, "Passed")) }
                        @else { (badge(Tone::Warn, "Failed")) }
                        " " code { (gate.name) } " " (text::prose(&gate.value))
                    }
                    p.muted { "Required: " (text::prose(&gate.needed)) }
                    @if !gate.passed { p.muted { "Would change with: " (text::prose(&gate.flip)) } }
                }
            }
        }
    }
}
