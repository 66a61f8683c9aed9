//! `/ui/playbooks/{name}`: one playbook with its steps, its autonomy and a form for a dry run.

use super::playbooks::{track_record, traits};
use super::{Visit, dry_run};
use crate::params::{Params, segment};
use crate::view::approval::impact_meaning;
use crate::view::layout::Page;
use crate::view::text::{prose, relative, sentence};
use crate::view::{self, cell, incidents, section};
use hale_api::{EntryPage, IncidentMatches, PlaybookRow, PlaybookView, Problem};
use hale_model::ledger::LevelChange;
use hale_model::review::ReviewStep;
use maud::{Markup, html};
use serde::Deserialize;
use serde_json::Value;

/// The parts of a definition that have steps, with their headings.
const PARTS: [(&str, &str); 5] = [
    ("diagnose", "Diagnosis"),
    ("pre_execution_checks", "Pre-checks"),
    ("steps", "Steps"),
    ("verification", "Verification"),
    ("rollback", "Rollback"),
];
const LEVEL_CHANGES: &str = "/v1/audit/entries?kind=level&limit=1000&consistency=stale";

pub(super) async fn fetch(v: &Visit) -> Result<PlaybookView, Problem> {
    let path = format!("/v1/playbooks/{}?consistency=stale", segment(&v.id));
    v.api.get(&path).await
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let query = Params::default().with("playbook", &v.id);
    let uses = query
        .with("state", "all")
        .with("limit", 10)
        .url("/v1/fleet/incidents");
    let (playbook, uses, changes) = tokio::join!(
        fetch(v),
        v.api.get::<IncidentMatches>(&uses),
        v.api.get::<EntryPage>(LEVEL_CHANGES),
    );
    let playbook = playbook?;
    let row = &playbook.row;
    let uses = view::or_problem(&uses, |found| {
        incidents::matches(v, found, "No recent incident has led to this playbook.")
    });
    let body = html! {
        p.crumb { a href="/ui/playbooks" { "Playbooks" } " / " (row.name) }
        h1.long { (row.name) }
        @if let Some(summary) = &row.summary { p.lead { (summary) } }
        (traits(v, row))
        dl.card {
            dt { "Applies when" } dd { (row.description) }
            dt { "Impact" } dd { (impact_meaning(&row.impact)) }
            @if !row.services.is_empty() { dt { "Services" } dd { (row.services.join(", ")) } }
            @if let Some(original) = &row.alias_of {
                dt { "Steps from" } dd { a href={ "/ui/playbooks/" (segment(original)) } { (original) } }
            }
            @for problem in playbook.requirements.iter().filter_map(|r| r.problem.as_ref()) {
                dt { "Not offered here" } dd { (problem) }
            }
            dt { "Version" } dd { (row.version) ", from " (row.source) }
        }
        (section("What it does", &definition(&playbook)))
        (section("Autonomy", &html! { (levels(v, row)) (view::or_problem(&changes, |page| level_changes(v, row, page))) }))
        (section("Dry run", &dry_run::form(v, &playbook)))
        (section("Recent incidents", &uses))
    };
    Ok(Page::live(row.name.as_str(), body))
}

fn steps_of(part: &Value) -> Vec<ReviewStep> {
    let step = |step: &Value| {
        let (name, action) = (step["name"].as_str().unwrap_or_default(), &step["action"]);
        let mut shown = ReviewStep::new(name, action, step["when"].as_str());
        match (action["type"].as_str(), action["condition"].as_str()) {
            (Some("condition"), Some(holds)) => shown.does = format!("require {}", holds.trim()),
            (Some("service"), _) if !shown.does.contains(' ') => shown.does += " the service",
            _ => {}
        }
        if let Some(expected) = step["expect"].as_str() {
            shown.does += &format!("\nexpect {}", expected.trim());
        }
        shown
    };
    part.as_array().into_iter().flatten().map(step).collect()
}

/// Lists the steps of each part. Those that change the host are unfolded.
fn definition(playbook: &PlaybookView) -> Markup {
    let no_rollback = playbook.definition["no_rollback_reason"].as_str();
    html! {
        div.card {
            @for (key, heading) in PARTS {
                @let steps = steps_of(&playbook.definition[key]);
                @if !steps.is_empty() {
                    details.step open[["steps", "rollback"].contains(&key)] {
                        summary { strong { (heading) } " " span.muted { "(" (steps.len()) ")" } }
                        (view::steps(&steps))
                    }
                } @else if key == "rollback" {
                    p { strong { "No rollback." } " " (no_rollback.unwrap_or_default()) }
                }
            }
            details.step { summary { strong { "YAML source" } } pre { (playbook.text) } }
        }
    }
}

fn levels(v: &Visit, row: &PlaybookRow) -> Markup {
    let rows = row.levels.iter().map(|level| {
        [
            cell(
                level
                    .service
                    .as_ref()
                    .map_or("The host itself", |name| name.as_str()),
            ),
            cell(&level.level),
            prose(&level.reason),
            cell(track_record(&level.history)),
        ]
    });
    html! {
        p.muted { "On " (v.status.host) ", in mode " (v.status.mode) " and environment " (v.status.environment) "." }
        @if row.levels.is_empty() {
            (view::empty(&format!("It has no track record on any service yet. Its level is {}", sentence(&row.level_reason))))
        } @else { (view::table(["Service", "Level", "Reason", "Track record"], rows)) }
        @if !row.steps_needing_approval.is_empty() {
            p { "These steps need approval even in an unattended run: " (row.steps_needing_approval.join(", ")) "." }
        }
    }
}

fn level_changes(v: &Visit, row: &PlaybookRow, page: &EntryPage) -> Markup {
    let changes = page.entries.iter().rev().filter_map(|entry| {
        let change = LevelChange::deserialize(&entry.body).ok();
        Some((entry.index, change.filter(|c| c.playbook == row.name)?))
    });
    let rows = Vec::from_iter(changes.map(|(index, change)| {
        let service = change.service.as_ref().map_or("Hosts", |name| name.as_str());
        [
            html! { a href={ "/ui/audit/entries/" (index) } { (change.from.as_str()) " → " (change.to.as_str()) } },
            cell(format!("{service} in {}", change.environment)),
            prose(&change.reason),
            relative(change.at, v.now),
        ]
    }));
    html! {
        h3 { "Promotions and demotions" }
        @if rows.is_empty() { (view::empty("Its level has not changed.")) }
        @else { (view::table(["Change", "Where", "Reason", "When"], rows)) }
    }
}
