//! Derives what each parameter of a playbook can become, from the places where its value is used.

use hale_playbooks::flow::{self, Reads, Use};
use hale_playbooks::{Parameter, ParameterType, Playbook};
use std::collections::BTreeMap;

/// Returns the use of each parameter.
pub fn uses(playbook: &Playbook) -> BTreeMap<&str, Use> {
    let settings = playbook.target.iter();
    let settings = settings.map(|(key, value)| (of_setting(key), flow::of_template(value)));
    let mut by_use = BTreeMap::<Use, Reads>::new();
    let inputs = flow::all_steps(playbook).flat_map(|step| step.action.flow().uses());
    for (used, reads) in inputs.chain(settings) {
        by_use.entry(used).or_default().extend(reads);
    }
    // This is the default, so it needs no trace.
    by_use.remove(&Use::Value);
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
