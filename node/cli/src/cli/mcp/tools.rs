//! The table of tools. The doc comments of their arguments are published to the assistant.

use super::{audit, fleet, incidents, playbooks};
use crate::cli::client::part;
use crate::cli::{CliError, Client, Globals, period};
use rmcp::model::{self, ToolAnnotations};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::pin::Pin;

/// The data of a reply, before it is redacted and bounded.
pub(super) type Data = Result<Value, CliError>;

type Call = Pin<Box<dyn Future<Output = Data> + Send>>;
type Handler = dyn Fn(Client, Value) -> serde_json::Result<Call> + Send + Sync;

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
            .with(|s| s.inline_subschemas = true)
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
                Ok(Box::pin(handler(
                    client,
                    serde_json::from_value(arguments)?,
                )))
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
        let call = (self.handler)(Client::new(globals)?, arguments);
        call.map_err(invalid)?.await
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
