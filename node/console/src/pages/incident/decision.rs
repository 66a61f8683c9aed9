//! How Hale chose: the candidate playbooks with their probes, the facts, and the gates.

use crate::view::text::{prose, words};
use crate::view::{self, Tone, badge, playbook_link, section};
use hale_api::explain::{fact_lines, hide_expressions};
use hale_model::decision::format_confidence;
use hale_model::human::many;
use hale_model::{Decision, Finding, Gate};
use maud::{Markup, html};

pub(super) fn sections(decision: &Decision) -> Markup {
    html! {
        details #decision {
            summary { "How Hale decided" }
            div.columns {
                (section("Candidates", &candidates(decision)))
                (section("Gates", &gates(decision)))
            }
        }
    }
}

fn candidates(decision: &Decision) -> Markup {
    let facts = decision.facts();
    html! {
        @if decision.proposed().is_none() { p.muted { "No playbook matches well enough to be proposed." } }
        ul.rows {
            @for candidate in &decision.matches {
                li {
                    p.score {
                        (playbook_link(&candidate.playbook))
                        meter value=(format!("{:.2}", candidate.similarity)) aria-label="Match" {}
                        span { (format_confidence(candidate.similarity)) }
                    }
                    @if !candidate.findings.is_empty() {
                        details {
                            summary { (many(candidate.findings.len() as u64, "probe", "probes")) }
                            @for finding in &candidate.findings { (probe(finding)) }
                        }
                    }
                }
            }
        }
        @if !facts.is_empty() {
            details {
                summary { "Facts that the probes read" }
                pre { @for (path, value) in facts { @for line in fact_lines(path, value) { (line) "\n" } } }
            }
        }
    }
}

fn probe(finding: &Finding) -> Markup {
    let verdict = match finding.found {
        Some(true) => badge(Tone::Good, "Supports"),
        Some(false) => badge(Tone::Warn, "Contradicts"),
        None => badge(Tone::Neutral, "Inconclusive"),
    };
    html! {
        p { (verdict) " " (words(&finding.probe)) }
        p.muted { (prose(&hide_expressions(&finding.saw))) }
    }
}

fn gates(decision: &Decision) -> Markup {
    let failed: Vec<&Gate> = decision.blocking_gates().collect();
    let passed: Vec<&Gate> = decision.gates.iter().filter(|g| g.passed).collect();
    html! {
        p.muted { "A gate is a condition that must hold for a playbook to run without approval." }
        @if failed.is_empty() { (view::empty("Every gate passed.")) } @else { (view::gates(failed)) }
        @if !passed.is_empty() {
            details #passed-gates {
                summary { (many(passed.len() as u64, "gate", "gates")) " passed" }
                (view::gates(passed))
            }
        }
    }
}
