//! Reads every fact on request, outside any incident.

use super::State;
use hale_facts::facts::{Facts, NAMES};
use hale_host::Target;
use hale_model::{ServiceName, redact};
use ractor::RpcReplyPort;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// All facts about a service or the host, redacted.
#[derive(Debug, Clone, PartialEq)]
pub struct Inspection {
    /// The service's name and settings.
    pub service: Map<String, Value>,
    /// The facts that apply.
    pub facts: Map<String, Value>,
    /// Why a fact could not be read.
    pub errors: BTreeMap<String, String>,
}

/// The facts, or the known services if the requested one is not among them.
pub type Inspected = Result<Inspection, Vec<ServiceName>>;

impl State {
    /// Reads the facts in a background task.
    pub(super) fn inspect(&self, service: Option<ServiceName>, reply: RpcReplyPort<Inspected>) {
        let services = &self.shared.config.services;
        let mut settings = Map::new();
        if let Some(name) = service {
            let Some(own) = services.get(&name) else {
                let _ = reply.send(Err(services.keys().cloned().collect()));
                return;
            };
            settings.insert("name".into(), json!(name));
            settings.extend(own.clone());
        }
        let target = Target {
            settings,
            incident: Value::Null,
        };
        let facts = Facts::new(target, Arc::clone(&self.shared.tools.resources));
        tokio::spawn(async move {
            let names: Vec<String> = NAMES.iter().map(ToString::to_string).collect();
            let mut snapshot = facts.snapshot(&names).await;
            let mask = hale_facts::facts::snapshots::mask_of(&facts).await;
            for value in snapshot.values.values_mut() {
                mask.apply_to_fact(value);
            }
            let errors = snapshot.errors.into_iter();
            let errors = errors.map(|(name, why)| {
                (
                    name,
                    redact::output(&mask.apply_to_statement(&why)).into_owned(),
                )
            });
            let _ = reply.send(Ok(Inspection {
                service: redacted(facts.target().settings.clone()),
                facts: redacted(snapshot.values),
                errors: errors.collect(),
            }));
        });
    }
}

fn redacted(values: Map<String, Value>) -> Map<String, Value> {
    values.into_iter().map(crate::plan::redacted).collect()
}
