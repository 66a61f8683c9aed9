//! The dry run of a playbook: its form, and the plan that a host resolved.

use super::incident::runs::status_badge;
use super::{Visit, playbook};
use crate::view::layout::Page;
use crate::view::text::{prose, words};
use crate::view::{self, Tone, banner, section};
use axum::http::Method;
use hale_api::{PlannedStep, PlaybookView, Problem, RunView};
use hale_model::StepStatus;
use maud::{Markup, html};
use serde_json::{Map, Value, json};

/// The prefix of the form fields that set parameters.
const PARAMETER: &str = "param.";
const PHASES: [(&str, &str); 4] = [
    ("pre_check", "Pre-checks, as they are now"),
    ("step", "Steps"),
    ("verification", "Verification"),
    ("rollback", "Rollback"),
];

pub(super) fn form(v: &Visit, playbook: &PlaybookView) -> Markup {
    if !v.may("run_playbook") {
        return view::empty(&format!(
            "Your role is {}. A dry run needs operator.",
            v.me.role
        ));
    }
    let parameters = playbook.definition["parameters"].as_array();
    let parameters = parameters.map_or(&[][..], Vec::as_slice);
    let host = v.params.get("host").unwrap_or(v.status.host.as_str());
    let has_values = v.params.iter().any(|(name, _)| name.starts_with(PARAMETER));
    html! {
        p.muted { "The host resolves the plan and performs its read-only checks. Nothing is changed." }
        form #dry-run-form .filters method="post" action={ "/ui/playbooks/" (playbook.row.name) "/dry-run" } {
            (v.form_fields())
            label { "Host" input name="host" value=(host) required autocapitalize="none"; }
            label { "Service" input name="service" value=(v.params.text("service")) autocapitalize="none"; }
            @if !parameters.is_empty() {
                details.more open[has_values] {
                    summary { "Parameters" }
                    div.stack { @for parameter in parameters { (field(v, parameter)) } }
                }
            }
            div.actions { button { "Dry run" } }
        }
    }
}

fn field(v: &Visit, parameter: &Value) -> Markup {
    let text = |key: &str| parameter[key].as_str().unwrap_or_default();
    let name = format!("{PARAMETER}{}", text("name"));
    let default = match &parameter["default"] {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    };
    html! {
        label {
            span { code { (text("name")) } " " (text("description")) }
            input name=(name) value=(v.params.text(&name)) placeholder=[default] autocapitalize="none";
        }
    }
}

pub(crate) async fn page(v: &Visit) -> Result<Page, Problem> {
    let playbook = playbook::fetch(v).await?;
    let name = &playbook.row.name;
    // The host converts text to each parameter's type.
    let value = |text: &str| {
        serde_json::from_str::<Vec<String>>(text).map_or(json!(text), |list| json!(list))
    };
    let params = v
        .params
        .iter()
        .filter_map(|(field, text)| Some((field.strip_prefix(PARAMETER)?.to_owned(), value(text))));
    let request = json!({
        "dry_run": true,
        "host": v.params.get("host"),
        "service": v.params.get("service"),
        "params": Map::from_iter(params),
    });
    let path = format!("/v1/playbooks/{name}/run");
    let result = match v.send::<RunView>(Method::POST, &path, request).await {
        Ok(run) => plan(&run),
        Err(problem) if v.may("run_playbook") => view::problem(&problem),
        Err(problem) => return Err(problem),
    };
    let body = html! {
        p.crumb { a href="/ui/playbooks" { "Playbooks" } " / " (view::playbook_link(name)) " / Dry run" }
        h1.long { "Dry run of " (name) }
        (result)
        (section("Run again", &form(v, &playbook)))
    };
    Ok(Page::fixed(format!("Dry run of {name}"), body))
}

fn plan(run: &RunView) -> Markup {
    let plan = &run.plan;
    html! {
        (banner(Tone::Info, &html! {
            "This is what would run on " (view::host_link(&plan.host))
            @if let Some(service) = &plan.service { " for " (service) } ". Nothing was changed."
        }))
        @for warning in &run.warnings { (banner(Tone::Warn, &prose(warning))) }
        @for (phase, heading) in PHASES {
            @let steps = Vec::from_iter(run.steps.iter().filter(|step| step.phase == phase));
            @let list = html! { ul.rows { @for step in &steps { (item(step)) } } };
            @let passes = |step: &&PlannedStep| matches!(step.status, Some(StepStatus::Success | StepStatus::Skipped));
            @if steps.is_empty() {} @else if steps.iter().all(passes) {
                (section(heading, &html! { details { summary { "None of " (steps.len()) " fails" } (list) } }))
            } @else { (section(heading, &list)) }
        }
        @if !plan.params.is_empty() {
            (section("Parameters", &html! { pre.card { @for (name, value) in &plan.params { (name) " = " (value) "\n" } } }))
        }
    }
}

fn item(step: &PlannedStep) -> Markup {
    html! {
        li {
            p {
                @if let Some(status) = step.status { (status_badge(status)) " " }
                strong { (words(&step.name)) } " " span.muted { (step.kind) }
            }
            @if !step.does.is_empty() { p.log { (step.does) } }
        }
    }
}
