//! Traces where the values of a playbook's steps come from.

use crate::actions::templates;
use crate::run::rollback::touches;
use hale_playbooks::facts::FACTS;
use hale_playbooks::language::FileOperation;
use hale_playbooks::{Action, Expr, Playbook, Step, Template};
use std::collections::BTreeSet;

/// The variables that expressions read, such as `["checks", "files", "items"]`.
pub(crate) type Reads = BTreeSet<Vec<String>>;

/// Returns every check and step of a run.
pub(crate) fn all_steps(playbook: &Playbook) -> impl Iterator<Item = &Step> {
    let parts = [
        &playbook.pre_execution_checks,
        &playbook.steps,
        &playbook.verification,
        &playbook.rollback,
    ];
    parts.into_iter().flatten()
}

/// Returns the steps that may change the host, including the playbook's own rollback.
pub(crate) fn changes(playbook: &Playbook) -> impl Iterator<Item = &Step> {
    let steps = playbook.steps.iter().chain(&playbook.rollback);
    steps.filter(|step| touches(step) && !matches!(step.action, Action::Undo { .. }))
}

pub(crate) fn of_template(template: &Template) -> Reads {
    let expressions = template.expressions().into_iter().flat_map(Expr::parse);
    expressions.flat_map(|e| e.paths()).collect()
}

/// Returns what determines a step's result, or one field of the result of a `value` step.
pub(crate) fn of_result(step: &Step, field: Option<&String>) -> Reads {
    let rendered = templates(&step.action).into_iter();
    let mut reads: Reads = rendered.flat_map(of_template).collect();
    match &step.action {
        Action::Inspect(listing) => {
            let expressions = [
                &listing.skip,
                &listing.filter,
                &listing.sort,
                &listing.select,
            ];
            reads.extend(expressions.into_iter().flatten().flat_map(Expr::paths));
        }
        Action::Value(named) => {
            let wanted = (named.values.iter()).filter(|v| field.is_none_or(|f| *f == v.name));
            for mut path in wanted.flat_map(|value| value.expression.paths()) {
                if path[0] == "result" {
                    path.splice(..1, ["steps".to_owned(), step.name.clone()]);
                }
                reads.insert(path);
            }
        }
        Action::File {
            operation: FileOperation::Sweep { filter, skip, .. },
            ..
        } => reads.extend(skip.iter().chain([filter]).flat_map(Expr::paths)),
        Action::Facts => reads.extend([vec![FACTS.to_owned()]]),
        _ => {}
    }
    reads
}

/// Returns whether a variable is, or contains, the member `name` of `root`.
pub(crate) fn names(path: &[String], root: &str, name: &str) -> bool {
    path[0] == root && path.get(1).is_none_or(|member| member == name)
}

/// Returns whether a variable holds a step's result.
pub(crate) fn is_result_of(path: &[String], step: &Step) -> bool {
    names(path, "steps", &step.name)
        || names(path, "checks", &step.name)
        || path[0] == FACTS && step.action == Action::Facts
}

/// Returns whether a variable has its value only once checks or steps have run.
pub(crate) fn is_measured(path: &[String]) -> bool {
    ["steps", "checks", FACTS].contains(&path[0].as_str())
}

/// Adds everything from which the variables are computed, directly or not.
pub(crate) fn sources(playbook: &Playbook, reads: Reads) -> Reads {
    let mut pending = Vec::from_iter(reads);
    let mut found = Reads::new();
    while let Some(path) = pending.pop() {
        if !found.insert(path.clone()) {
            continue;
        }
        for step in all_steps(playbook).filter(|step| is_result_of(&path, step)) {
            pending.extend(of_result(step, path.get(2)));
        }
        for (key, template) in &playbook.target {
            // A fact may repeat any setting, but it takes a unit's name from systemd.
            if names(&path, "target", key) || path[0] == FACTS && key != "unit" {
                pending.extend(of_template(template));
            }
        }
    }
    found
}

/// Returns whether the variables depend on the result of a change, which no preview can know.
pub(crate) fn awaits_a_change(playbook: &Playbook, reads: Reads) -> bool {
    let sources = sources(playbook, reads);
    let mut later = changes(playbook).chain(&playbook.verification);
    later.any(|step| (sources.iter()).any(|path| path[0] != FACTS && is_result_of(path, step)))
}
