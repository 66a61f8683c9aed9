//! Connects the facts of `hale-facts` to the environment of a playbook's expressions.

use crate::actions::ActionError::{self, Failed};
use crate::actions::lock;
use hale_facts::facts::{Facts, Resources};
use hale_host::Target;
use hale_model::redact;
use hale_playbooks::Env;
use hale_playbooks::facts::{FACTS, FactPaths, target_settings};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The fact that explains a failure. A finding keeps all of it.
const CAUSE: &str = "cause";
/// Limits for the values that a finding keeps.
const MAX_SHOWN_ITEMS: usize = 3;
const MAX_SHOWN_BYTES: usize = 300;

pub(crate) fn target(env: &Env) -> Target {
    Target {
        settings: target_settings(env),
        incident: env.get("incident").cloned().unwrap_or_default(),
    }
}

/// Returns new facts about the environment's target.
pub(crate) fn about(env: &Env, resources: &Arc<Resources>) -> Facts {
    Facts::new(target(env), Arc::clone(resources))
}

/// Replaces the variable `facts` with the named facts.
///
/// # Errors
/// If one cannot be read. The variable is then unchanged.
pub(crate) async fn bind(
    facts: &Facts,
    names: &[String],
    env: &mut Env,
) -> Result<(), ActionError> {
    let snapshot = facts.snapshot(names).await;
    if let Some((name, why)) = snapshot.errors.first_key_value() {
        return Err(Failed(format!("failed to read `facts.{name}`: {why}")));
    }
    env.insert(FACTS.into(), snapshot.values.into());
    Ok(())
}

/// The facts of one diagnosis. Playbooks with the same target share them.
pub(crate) struct Cache {
    resources: Arc<Resources>,
    targets: Mutex<Vec<Arc<Facts>>>,
}

impl Cache {
    pub(crate) fn new(resources: Arc<Resources>) -> Self {
        Self {
            resources,
            targets: Mutex::default(),
        }
    }

    pub(crate) fn about(&self, env: &Env) -> Arc<Facts> {
        self.of(target(env))
    }

    pub(crate) fn of(&self, wanted: Target) -> Arc<Facts> {
        let mut targets = lock(&self.targets);
        if let Some(known) = targets.iter().find(|facts| *facts.target() == wanted) {
            return Arc::clone(known);
        }
        let facts = Arc::new(Facts::new(wanted, Arc::clone(&self.resources)));
        targets.push(Arc::clone(&facts));
        facts
    }
}

/// Returns the values at the paths that a probe read, shortened and redacted.
pub(crate) fn shown(paths: &FactPaths, env: &Env) -> BTreeMap<String, Value> {
    let value_at = |path: &Vec<String>| {
        let path = if *path.first()? == CAUSE {
            &path[..1]
        } else {
            path
        };
        let value = path.iter().try_fold(env.get(FACTS)?, |v, key| v.get(key))?;
        // A bare name is a test for presence.
        let is_presence = path.len() == 1 && path[0] != CAUSE;
        (!is_presence).then(|| {
            (
                path.join("."),
                shortened(&redact::output_value(value.clone())),
            )
        })
    };
    paths.iter().filter_map(value_at).collect()
}

fn shortened(value: &Value) -> Value {
    match value {
        Value::String(text) => crate::plan::cut(text, MAX_SHOWN_BYTES).into(),
        Value::Array(items) => {
            let more = items.len().saturating_sub(MAX_SHOWN_ITEMS);
            let rest = (more > 0).then(|| format!("and {more} more").into());
            let shown = items.iter().take(MAX_SHOWN_ITEMS).map(shortened);
            shown.chain(rest).collect()
        }
        Value::Object(fields) => {
            let fields = fields.iter().map(|(k, v)| (k.clone(), shortened(v)));
            fields.collect::<Map<_, _>>().into()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_finding_keeps_what_was_read_and_the_whole_cause() {
        let facts = json!({
            "cause": {"kind": "auth_failed", "evidence": "login with password=hunter2 failed"},
            "unit": {"name": "shop.service", "pids": [1, 2, 3, 4, 5]},
        });
        let paths = ["cause.kind", "unit", "unit.pids", "port.holder"];
        let paths = paths.map(|path| path.split('.').map(str::to_owned).collect());
        assert_eq!(
            json!(shown(&paths.into(), &[(FACTS.to_owned(), facts)].into())),
            json!({
                "cause": {"kind": "auth_failed", "evidence": "login with password=*** failed"},
                "unit.pids": [1, 2, 3, "and 2 more"],
            })
        );
    }

    #[test]
    fn playbooks_share_the_facts_of_one_target() {
        let cache = Cache::new(Arc::default());
        let about = |unit: &str| cache.about(&[("target".into(), json!({"unit": unit}))].into());
        assert!(Arc::ptr_eq(&about("a"), &about("a")));
        assert!(!Arc::ptr_eq(&about("a"), &about("b")));
    }
}
