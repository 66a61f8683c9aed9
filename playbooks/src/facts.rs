//! Which facts a playbook reads, and what they are about.

mod lint;
#[cfg(test)]
mod tests;

pub(crate) use lint::{check_expression, check_sections};

use crate::expr::{Env, Expr, Template};
use crate::language::{Action, Playbook, Step};
use crate::shape::is_expression;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The variable that holds the facts, and the key under which a step's result carries them.
pub const FACTS: &str = "facts";
/// The variable that holds the settings that facts and typed actions use.
const TARGET: &str = "target";

/// Paths below `facts`, such as `["cause", "kind"]`.
pub type FactPaths = BTreeSet<Vec<String>>;

fn paths_in(expr: &Expr) -> FactPaths {
    if !expr.as_str().contains(FACTS) {
        return FactPaths::new();
    }
    let below = |path: Vec<String>| (path[0] == FACTS).then(|| path[1..].to_vec());
    expr.paths().into_iter().filter_map(below).collect()
}

/// Searches a serialized action, so that a new step type needs no code here.
fn paths_in_value(key: &str, value: &Value) -> FactPaths {
    let of_source = |text: &str| Expr::parse(text).iter().flat_map(paths_in).collect();
    match value {
        // `text` holds a script, in which `${…}` belongs to its interpreter.
        Value::String(text) if key == "text" || !text.contains(FACTS) => FactPaths::new(),
        Value::String(text) if key == "expression" || is_expression(key) => of_source(text),
        Value::String(text) => Template::parse(text)
            .iter()
            .flat_map(Template::expressions)
            .flat_map(of_source)
            .collect(),
        Value::Array(items) => items.iter().flat_map(|v| paths_in_value(key, v)).collect(),
        Value::Object(map) => map.iter().flat_map(|(k, v)| paths_in_value(k, v)).collect(),
        _ => FactPaths::new(),
    }
}

/// Returns the names of the facts that the paths lie in.
pub fn names(paths: impl IntoIterator<Item = Vec<String>>) -> Vec<String> {
    let names = paths.into_iter().filter_map(|path| path.into_iter().next());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

impl Step {
    /// Returns what its `when` reads of the facts.
    pub fn facts_in_when(&self) -> FactPaths {
        self.when.iter().flat_map(paths_in).collect()
    }

    /// Returns what its action and its `expect` read of the facts.
    pub fn facts_in_action(&self) -> FactPaths {
        let action = serde_json::to_value(&self.action).unwrap_or_default();
        let mut paths = paths_in_value("", &action);
        paths.extend(self.expect.iter().flat_map(paths_in));
        paths
    }

    /// Returns all that it reads of the facts.
    pub fn facts(&self) -> FactPaths {
        &self.facts_in_when() | &self.facts_in_action()
    }
}

impl Playbook {
    /// Returns the names of the facts that a run reads before it acts.
    pub fn facts(&self) -> Vec<String> {
        let steps = [&self.pre_execution_checks, &self.steps, &self.rollback];
        let own = steps.into_iter().flatten().flat_map(Step::facts);
        names(own.chain(self.verification.iter().flat_map(Step::facts_in_when)))
    }

    /// Returns the facts to read for an attempt at a pre-execution check or step.
    pub fn facts_to_read(&self, step: &Step, is_repeated_check: bool) -> Option<Vec<String>> {
        let is_stale = is_repeated_check && !step.facts_in_action().is_empty();
        (matches!(step.action, Action::Facts(_)) || is_stale).then(|| self.facts())
    }

    /// Sets the variable `target` to `service`, overlaid with the playbook's `target` section.
    ///
    /// If that names another unit, the service's settings describe something else. The base is then
    /// what `settings_of` returns for the unit.
    pub fn bind_target(
        &self,
        env: &mut Env,
        settings_of: impl FnOnce(&str) -> Option<Map<String, Value>>,
    ) {
        let has_value =
            |value: &Value| !value.is_null() && value != "" && *value != Value::Array(vec![]);
        let rendered = self.target.iter().filter_map(|(key, template)| {
            Some((key.clone(), template.render(env).ok().filter(has_value)?))
        });
        let overlay: Map<String, Value> = rendered.collect();
        let service = env.get("service").and_then(Value::as_object);
        let own = service.and_then(unit_of);
        let mut settings = match unit_of(&overlay) {
            Some(unit) if own.is_some_and(|own| !is_same_unit(own, unit)) => {
                settings_of(unit).unwrap_or_default()
            }
            Some(unit) if own.is_none() => settings_of(unit)
                .or_else(|| service.cloned())
                .unwrap_or_default(),
            _ => service.cloned().unwrap_or_default(),
        };
        settings.extend(overlay);
        env.insert(TARGET.into(), settings.into());
    }
}

fn unit_of(settings: &Map<String, Value>) -> Option<&str> {
    settings.get("unit")?.as_str()
}

/// Returns whether two names mean one unit: `cron` is `cron.service`.
pub fn is_same_unit(a: &str, b: &str) -> bool {
    a.trim_end_matches(".service") == b.trim_end_matches(".service")
}

/// Returns the settings that facts and typed actions use: `target`, or else `service`.
pub fn target_settings(env: &Env) -> Map<String, Value> {
    let settings = env.get(TARGET).or_else(|| env.get("service"));
    let settings = settings.and_then(Value::as_object);
    settings.cloned().unwrap_or_default()
}
