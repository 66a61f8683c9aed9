//! The table of tools. The doc comments of their arguments are published to the assistant.

use super::{audit, fleet, incidents, playbooks};
use crate::cli::client::part;
use crate::cli::{CliError, Client, Globals, period};
use rmcp::model::{self, ToolAnnotations};
use schemars::JsonSchema;
use schemars::transform::RecursiveTransform;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::pin::Pin;

/// The data of a reply, before it is redacted and bounded.
pub(super) type Data = Result<Value, CliError>;

type Call = Pin<Box<dyn Future<Output = Data> + Send>>;
type Handler = dyn Fn(Client, Value) -> Result<Call, CliError> + Send + Sync;

pub(super) fn all() -> Vec<Tool> {
    vec![
        Tool::new(
            "status",
            "Returns the health of the cluster, its hosts, and the pending approval requests.",
            fleet::status,
        ),
        Tool::new(
            "alerts",
            "Lists the alerts, each with its cause, its hosts and what Hale did. Start here.",
            incidents::alerts,
        ),
        Tool::new(
            "incidents",
            "Lists incidents, newest first, including those that raised no alert.",
            incidents::list,
        ),
        Tool::new(
            "why",
            "Explains an alert or an incident: cause, changes and timeline. For an incident, it \
             also returns the log lines and other evidence.",
            incidents::why,
        ),
        Tool::new(
            "changes",
            "Lists recent edits and deploys of services, with redacted diffs.",
            fleet::changes,
        ),
        Tool::new(
            "facts",
            "Reads a service's state now: its unit, health, cause, ports, disk and database activity.",
            fleet::facts,
        ),
        Tool::new(
            "logs",
            "Returns the lines that a service has logged in the last 10 min, newest first.",
            fleet::logs,
        ),
        Tool::new(
            "risks",
            "Lists why services would not survive a restart, a reboot or the next 2 weeks.",
            fleet::risks,
        ),
        Tool::new(
            "map",
            "Returns the services with their health and dependencies.",
            fleet::map,
        ),
        Tool::new(
            "series",
            "Lists a host's metrics, the most unusual first. If only one matches, returns its \
             recent values and normal range.",
            fleet::series,
        ),
        Tool::new(
            "playbook_search",
            "Finds playbooks by keywords. Given an exact name, returns that playbook with its \
             parameters.",
            playbooks::search,
        ),
        Tool::new(
            "preview",
            "Shows the steps that a playbook would run and the results of its read-only checks. \
             It changes nothing.",
            playbooks::preview,
        ),
        Tool::new(
            "audit_search",
            "Searches the audit log, newest first. Filter by a proposal's incident for its outcome.",
            audit::search,
        ),
        Tool::new(
            "propose_run",
            "Asks a person to approve a run of a playbook, which notifies them. The playbook \
             runs only after that approval. Use `preview` first.",
            playbooks::propose,
        )
        .writing(),
    ]
}

pub(super) struct Tool {
    pub(super) definition: model::Tool,
    handler: Box<Handler>,
}

impl Tool {
    fn new<A, F>(name: &'static str, about: &'static str, handler: fn(Client, A) -> F) -> Self
    where
        A: DeserializeOwned + JsonSchema + 'static,
        F: Future<Output = Data> + Send + 'static,
    {
        // Some assistants do not follow references, and some require `properties`.
        let settings = schemars::generate::SchemaSettings::draft2020_12();
        let generator = settings
            .with(|s| (s.inline_subschemas, s.meta_schema) = (true, None))
            // Google's client cannot convert a schema with this keyword.
            .with_transform(RecursiveTransform(|schema: &mut schemars::Schema| {
                schema.remove("additionalProperties");
            }))
            .into_generator();
        let mut schema = generator
            .into_root_schema_for::<A>()
            .ensure_object()
            .clone();
        schema.remove("title");
        schema.entry("properties").or_insert(serde_json::json!({}));
        let hints = ToolAnnotations::new().read_only(true);
        Self {
            definition: model::Tool::new(name, about, schema).with_annotations(hints),
            handler: Box::new(move |client, arguments| {
                Ok(Box::pin(handler(client, parse(arguments)?)))
            }),
        }
    }

    fn writing(mut self) -> Self {
        let hints = ToolAnnotations::new().read_only(false).destructive(false);
        self.definition = self.definition.with_annotations(hints);
        self
    }

    /// Finds the node for each call, because a session can outlast a node's restart.
    pub(super) async fn call(&self, globals: &Globals, arguments: Value) -> Data {
        (self.handler)(Client::new(globals)?, arguments)?.await
    }
}

/// Decodes a tool's arguments. Clients send `null` or `""` for one that is not set, and `5.0` for 5.
fn parse<A: DeserializeOwned>(mut arguments: Value) -> Result<A, CliError> {
    if let Some(fields) = arguments.as_object_mut() {
        fields.retain(|_, value| !value.is_null() && *value != "");
    }
    make_integers(&mut arguments);
    serde_path_to_error::deserialize(arguments).map_err(|error| match error.path().iter().next() {
        Some(name) => invalid(format!("`{name}`: {}", error.inner())),
        None => invalid(error.inner()),
    })
}

fn make_integers(value: &mut Value) {
    if let Some(fields) = value.as_object_mut() {
        fields.values_mut().for_each(make_integers);
    } else if let Some(number) = value
        .as_f64()
        .filter(|n| value.is_f64() && n.fract() == 0.0)
    {
        *value = (number as i64).into();
    }
}

pub(super) fn invalid(why: impl std::fmt::Display) -> CliError {
    CliError::usage(
        format!("invalid arguments: {why}"),
        "see the tool's input schema",
    )
}

/// Returns a path with those query parameters that have a value.
pub(super) fn path(route: &str, query: &[(&str, Option<String>)]) -> String {
    let pairs = query
        .iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", part(value.as_ref()?))));
    format!("{route}?{}", Vec::from_iter(pairs).join("&"))
}

/// Converts a time, a date or a duration ago to the time that the API takes.
pub(super) fn since(text: Option<String>) -> Result<Option<String>, CliError> {
    let time = text.as_deref().map(period::parse_start).transpose();
    let time = time.map_err(|why| invalid(format!("`since`: {why}")))?;
    Ok(time.map(|time| time.to_string()))
}

/// The maximum number of results. Default: 20.
#[derive(Clone, Copy, serde::Deserialize, JsonSchema)]
pub(super) struct Limit(#[schemars(range(min = 1, max = Limit::MAX))] usize);

impl Limit {
    const MAX: usize = 100;

    pub(super) fn get(self) -> Result<usize, CliError> {
        match self.0 {
            1..=Self::MAX => Ok(self.0),
            _ => Err(invalid(format!("`limit` must be from 1 to {}", Self::MAX))),
        }
    }
}

impl Default for Limit {
    fn default() -> Self {
        Self(20)
    }
}

/// Keeps the fields of an object that `names` lists, separated by spaces.
pub(super) fn pick(object: &Value, names: &str) -> Value {
    let fields = names.split_whitespace();
    Value::from_iter(fields.map(|name| (name, object[name].clone())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[derive(serde::Deserialize)]
    struct Arguments {
        #[serde(default)]
        limit: Limit,
    }

    #[test]
    fn an_unset_argument_may_be_null_or_empty_and_an_error_names_its_argument() {
        let limit = |value| parse::<Arguments>(json!({ "limit": value })).map(|a| a.limit.0);
        for (value, expected) in [(json!(null), 20), (json!(""), 20), (json!(5.0), 5)] {
            assert_eq!(limit(value).unwrap(), expected);
        }
        assert!(
            limit(json!(5.5))
                .unwrap_err()
                .to_string()
                .contains("`limit`")
        );
    }

    #[test]
    fn the_schemas_omit_the_keywords_that_some_clients_reject() {
        for tool in all() {
            let schema = json!(tool.definition.input_schema).to_string();
            assert!(
                !schema.contains("additionalProperties") && !schema.contains("$schema"),
                "{schema}"
            );
        }
    }
}
