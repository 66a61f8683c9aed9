//! Converts a checked document to a [`Playbook`], and fills in the defaults.
//!
//! The checks report invalid values, so this module treats them as absent.

use crate::expr::Template;
use crate::fields;
use crate::language::{
    Action, FailAction, Impact, Parameter, Playbook, Probe, Remedy, ScopeKind, SeriesPattern,
    Signature, Step,
};
use crate::node::{Kind, Node};
use crate::shape::Want;
use crate::steps::undo::UndoStep;
use hale_model::{Digest, Direction, PlaybookName, Route, canonical};
use std::time::Duration;

/// How much longer than its duration a `wait` may take, on a busy host.
const WAIT_MARGIN: Duration = Duration::from_secs(10);
/// The default is short because a decision waits for its probes.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const DEFAULT_RUN: Duration = Duration::from_secs(600);

/// The content of a digest. A stated language version is part of it, because it changes a run.
#[derive(serde::Serialize)]
struct Digested<'a> {
    #[serde(flatten)]
    playbook: &'a Playbook,
    #[serde(skip_serializing_if = "Option::is_none")]
    language: Option<u32>,
}

/// Converts a checked document.
///
/// # Errors
/// If the document has a defect that the checks do not cover.
pub(crate) fn playbook(root: &Node) -> Result<Playbook, String> {
    let empty = Node::new(root.at, Kind::Null);
    let meta = root.get("metadata").unwrap_or(&empty);
    let idempotent = meta.field("idempotent").unwrap_or(false);
    let texts = |key| meta.field::<Vec<String>>(key).unwrap_or_default();
    let changes = steps(root, "steps", FailAction::Rollback)?;
    let mut rollback = Vec::from_iter(changes.iter().filter_map(undo_step));
    rollback.extend(steps(root, "rollback", FailAction::Escalate)?);
    let undo = if rollback.is_empty() {
        FailAction::Escalate
    } else {
        FailAction::Rollback
    };
    let compliance = texts("compliance")
        .into_iter()
        .map(|c| format!("compliance:{c}"));
    let mut playbook = Playbook {
        name: PlaybookName::new(meta.word("name")).map_err(|e| e.to_string())?,
        version: meta.field("version").unwrap_or_default(),
        summary: meta.get("summary").and_then(Node::text).map(unfolded),
        alias_of: meta.field("alias_of"),
        description: unfolded(meta.word("description")),
        tags: texts("tags").into_iter().chain(compliance).collect(),
        idempotent,
        services: texts("services"),
        aliases: texts("aliases"),
        not_when: texts("not_when"),
        signature: meta.get("signature").map(signature).unwrap_or_default(),
        max_route: match meta.get("max_route").and_then(Node::text) {
            Some("escalate") => Route::Escalate,
            Some("ask") => Route::Ask,
            Some("execute") => Route::Execute,
            _ if idempotent => Route::Execute,
            _ => Route::Ask,
        },
        scope: meta.field("scope").unwrap_or(ScopeKind::Host),
        max_duration: meta.duration("max_duration").unwrap_or(DEFAULT_RUN),
        proof: meta.field("proof").unwrap_or_default(),
        is_experimental: false,
        group: Default::default(),
        impact: impact(meta).unwrap_or_default(),
        remedy: remedy(meta),
        treats: meta
            .list("treats")
            .iter()
            .filter_map(|kind| serde_json::from_value(kind.json()).ok())
            .collect(),
        is_ranked: meta.field("ranked").unwrap_or(true),
        requires: crate::requirements::declared(meta),
        target: fields::read(root, "target", Want::Map(&Want::Bound), None)?,
        diagnose: probes(root)?,
        parameters: root
            .get("parameters")
            .map_or(&[][..], Node::entries)
            .iter()
            .filter_map(|(key, node)| parameter(&key.name, node))
            .collect(),
        obsolete_parameters: obsolete_parameters(root),
        pre_execution_checks: steps(root, "pre_execution_checks", FailAction::Abort)?,
        steps: steps(root, "steps", undo)?,
        verification: steps(root, "verification", undo)?,
        rollback,
        no_rollback_reason: root.field("no_rollback_reason"),
        references: texts("references"),
        digest: Digest::ZERO,
    };
    let language = meta.field("language");
    let digested = Digested {
        playbook: &playbook,
        language,
    };
    playbook.digest = canonical::digest(&digested).map_err(|e| e.to_string())?;
    crate::flow::origin::trace(&mut playbook);
    // Playbooks without the key keep the version that they were written for. `summary` came with 2.
    let implied = if playbook.summary.is_some() { 2 } else { 1 };
    crate::default_checks::add(&mut playbook, language.unwrap_or(implied));
    Ok(playbook)
}

/// Parses a parameter. Returns `None` if its type is unknown.
pub(crate) fn parameter(name: &str, node: &Node) -> Option<Parameter> {
    let mut parameter = Parameter {
        name: name.to_owned(),
        kind: node.field("type")?,
        description: node.field("description").unwrap_or_default(),
        default: None,
        from: node.field("from"),
        min: node.field("min"),
        max: node.field("max"),
        one_of: node.field("one_of").unwrap_or_default(),
        pattern: node.field("pattern"),
    };
    // A default is stored in its evaluated form, such as seconds for a duration.
    let default = node.get("default").map(Node::json);
    parameter.default = default.and_then(|d| crate::settle::admit(&parameter, &d).ok());
    Some(parameter)
}

fn obsolete_parameters(root: &Node) -> Vec<String> {
    let all = root.get("parameters").map_or(&[][..], Node::entries);
    let obsolete = all.iter().filter(|(_, node)| node.is_obsolete());
    obsolete.map(|(key, _)| key.name.clone()).collect()
}

fn signature(node: &Node) -> Signature {
    let series = node.list("series").iter().map(|s| SeriesPattern {
        metric: s.field("metric").unwrap_or_default(),
        direction: match s.get("direction").and_then(Node::text) {
            Some("above") => Some(Direction::Above),
            Some("below") => Some(Direction::Below),
            _ => None,
        },
    });
    let events = node.list("events");
    let part = |part: &Node| serde_json::from_value(part.json()).ok();
    Signature {
        changes: node.list("changes").iter().filter_map(part).collect(),
        holders: node.field("holders").unwrap_or_default(),
        series: series.collect(),
        events: events.iter().map(crate::EventPattern::of).collect(),
        logs: node.field("logs").unwrap_or_default(),
    }
}

fn steps(root: &Node, section: &str, fail_action: FailAction) -> Result<Vec<Step>, String> {
    let with_script = |node| {
        let mut step = step(node, fail_action)?;
        if let Action::Script(script) = &mut step.action {
            script.load(root)?;
        }
        Ok(step)
    };
    root.list(section).iter().map(with_script).collect()
}

fn probes(root: &Node) -> Result<Vec<Probe>, String> {
    let probe = |node: &Node| {
        let mut step = step(node, FailAction::Warn)?;
        step.timeout = node.duration("timeout").unwrap_or(PROBE_TIMEOUT);
        let recheck = node.field("recheck").or_else(|| node.field("ripens"));
        Ok(Probe {
            step,
            weight: node.field("weight").unwrap_or_default(),
            ripens: recheck.unwrap_or(false),
            measures: node.field("measures").unwrap_or(false),
        })
    };
    let items = root.list("diagnose");
    items.iter().map(probe).collect()
}

fn step(node: &Node, fail_action: FailAction) -> Result<Step, String> {
    let action = crate::steps::parse(node)?;
    let mut default = Step::new(node.word("name").to_owned(), action, fail_action);
    if let Action::Wait(wait) = &default.action {
        default.timeout = default.timeout.max(wait.duration + WAIT_MARGIN);
    }
    Ok(Step {
        reason: node.field("reason"),
        when: node.field("when"),
        expect: node.field("expect"),
        timeout: node.duration("timeout").unwrap_or(default.timeout),
        fail_action: node.field("fail_action").unwrap_or(fail_action),
        max_wait: node.duration("max_wait").unwrap_or_default(),
        retries: node.field("retries").unwrap_or_default(),
        retry_delay: node.duration("retry_delay").unwrap_or(default.retry_delay),
        hold: node.duration("hold").unwrap_or_default(),
        undoes: node.field("undoes"),
        impact: impact(node),
        reverses: node.field("reverses"),
        ..default
    })
}

/// Returns the rollback of a step that rolls itself back.
fn undo_step(step: &Step) -> Option<Step> {
    let restores = Template::parse(&step.action.restores()?).ok()?;
    let action = Action::Undo(UndoStep { restores });
    // In a rollback, this `fail_action` records the failure and continues with the earlier steps.
    let default = Step::new(format!("undo_{}", step.name), action, FailAction::Rollback);
    Some(Step {
        timeout: step.timeout.max(default.timeout),
        retry_delay: step.retry_delay,
        undoes: Some(step.name.clone()),
        ..default
    })
}

/// Reads `remedy`. A custom playbook that replaces a built-in one inherits its value, because copies
/// made from version 0.5 lack the key.
fn remedy(meta: &Node) -> Remedy {
    let field = |name| meta.get(name).and_then(Node::text);
    match field("remedy").or_else(|| crate::library::remedy_of(field("name")?)) {
        Some("generic_restart") => Remedy::GenericRestart,
        Some("partial_restart") => Remedy::PartialRestart,
        _ => Remedy::Other,
    }
}

fn impact(node: &Node) -> Option<Impact> {
    Some(match node.get("impact")?.text()? {
        "routine" => Impact::Routine,
        _ => Impact::Change,
    })
}

/// Joins the lines of a folded text.
fn unfolded(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
