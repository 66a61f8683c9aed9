//! Derives what each parameter of a playbook can become, from the places where its value is used.

use crate::actions::templates;
use crate::flow::{self, Reads};
use hale_playbooks::language::host::PathOperation;
use hale_playbooks::language::inspect::Source;
use hale_playbooks::{Action, Parameter, ParameterType, Playbook, Step, Template};
use std::collections::BTreeMap;

/// The most that a parameter's value can decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    /// A threshold, a switch or a bound value of a statement.
    Value,
    /// The name of a unit.
    Unit,
    /// A file or directory.
    Path,
    /// Another target, such as a process, an address or an account.
    Target,
    /// A program, its arguments or input, a statement, or the content of a file.
    Code,
}

/// Returns the use of each parameter.
pub fn uses(playbook: &Playbook) -> BTreeMap<&str, Use> {
    let settings = playbook.target.iter();
    let settings = settings.map(|(key, value)| (of_setting(key), flow::of_template(value)));
    let mut by_use = BTreeMap::<Use, Reads>::new();
    for (used, reads) in flow::all_steps(playbook).flat_map(of_step).chain(settings) {
        by_use.entry(used).or_default().extend(reads);
    }
    for reads in by_use.values_mut() {
        *reads = flow::sources(playbook, std::mem::take(reads));
    }
    let highest = |parameter: &Parameter| {
        let is_it = |path: &Vec<String>| flow::names(path, "params", &parameter.name);
        let found = by_use.iter().rfind(|(_, reads)| reads.iter().any(is_it));
        found.map_or(Use::Value, |(used, _)| (*used).min(ceiling(parameter)))
    };
    let parameters = playbook.parameters.iter();
    parameters.map(|p| (p.name.as_str(), highest(p))).collect()
}

/// Returns the most that a value of a parameter's type can express. A number can be a PID or a port.
fn ceiling(parameter: &Parameter) -> Use {
    match parameter.kind {
        ParameterType::Boolean | ParameterType::Duration => Use::Value,
        ParameterType::Text | ParameterType::TextList if parameter.one_of.is_empty() => Use::Code,
        _ => Use::Target,
    }
}

/// Returns how facts and typed steps use a setting. They pass some settings to programs, so one that
/// is not known to be a mere location counts as code.
fn of_setting(key: &str) -> Use {
    match key {
        "unit" => Use::Unit,
        "path" | "data_dir" | "log_dir" | "log_path" | "pid_file" | "lock_file" => Use::Path,
        "log_names" | "health_url" => Use::Target,
        _ => Use::Code,
    }
}

fn of_step(step: &Step) -> Vec<(Use, Reads)> {
    let all = |used| vec![(used, flow::of_result(step, None))];
    match &step.action {
        Action::Command { .. } | Action::Script(_) | Action::RedisCommand(_) => all(Use::Code),
        // Some variables of MySQL and of the kernel hold a statement or a program.
        Action::MysqlQuery(_) | Action::Sysctl(_) if step.action.restores().is_some() => {
            all(Use::Code)
        }
        Action::Service(service) => {
            let others = templates(&step.action).into_iter();
            let others = others.skip(usize::from(service.unit.is_some()));
            vec![
                (Use::Unit, reads(&service.unit)),
                (Use::Code, reads(others)),
            ]
        }
        Action::SystemdUnit { .. } | Action::Journal(_) => all(Use::Unit),
        Action::SqlQuery { database, .. } => vec![(Use::Target, reads(database))],
        Action::Path(change) => {
            let rest = match change.operation {
                PathOperation::Owner { .. }
                | PathOperation::Mode { .. }
                | PathOperation::Directory { .. }
                | PathOperation::MoveAside { .. } => Use::Target,
                _ => Use::Code,
            };
            vec![
                (Use::Path, reads([&change.path])),
                (rest, reads(change.templates().split_off(1))),
            ]
        }
        Action::Inspect(listing) => match listing.source {
            Source::List => vec![],
            Source::Files | Source::Lines => {
                let mut filters = reads(&listing.pattern);
                let expressions = [&listing.filter, &listing.select].into_iter().flatten();
                filters.extend(expressions.flat_map(|e| e.paths()));
                vec![(Use::Path, reads(&listing.path)), (Use::Target, filters)]
            }
            Source::Processes | Source::OpenFiles => all(Use::Target),
        },
        Action::File { .. } | Action::LogCheck { .. } => all(Use::Path),
        Action::Process { .. }
        | Action::HttpCheck { .. }
        | Action::MetricCheck { .. }
        | Action::Sysctl(_)
        | Action::Link(_)
        | Action::Mount(_) => all(Use::Target),
        Action::MysqlQuery(_)
        | Action::Condition { .. }
        | Action::Value(_)
        | Action::Facts
        | Action::TagCheck { .. }
        | Action::ConcurrencyCheck { .. }
        | Action::Wait { .. }
        | Action::Undo { .. } => vec![],
    }
}

fn reads<'a>(templates: impl IntoIterator<Item = &'a Template>) -> Reads {
    templates.into_iter().flat_map(flow::of_template).collect()
}
