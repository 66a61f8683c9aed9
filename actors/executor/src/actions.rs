//! The implementations of checks and steps, one file per type. Each returns its result; none
//! decides whether the run continues.

mod attempt;
mod chosen_paths;
pub(crate) mod command;
mod concurrency_check;
mod condition;
mod error;
mod facts;
pub(crate) mod file;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod http_check;
mod inspect;
mod journal;
mod kept;
mod link;
mod log_check;
mod metric_check;
mod mount;
mod mysql_query;
mod path;
pub(crate) mod process;
mod redis_command;
pub mod requirements;
mod restore;
mod running_state;
mod script;
mod service;
mod services;
mod sql_query;
mod symptom_check;
mod sysctl;
mod systemd_unit;
mod tag_check;
pub(crate) mod targets;
mod undo;
mod value;
mod wait;

pub use command::transient::helper::serve as serve_step;
pub use command::{Leftover, end_leftovers};
pub(crate) use error::ActionError;
pub use hale_host::stop::{Level, Stop};
pub(crate) use hale_model::sync::lock;
pub use log_check::Offsets;
pub use metric_check::series_matches;
pub use targets::Approved;
pub use undo::{Previous, UndoLog};

use crate::config::ExecutorConfig;
use crate::env::Secrets;
use crate::guards;
use crate::run::{ActionResult, Perform};
use attempt::Attempt;
use command::transient;
use hale_facts::facts::Resources;
use hale_host::Clients;
use hale_model::ledger::Lease;
use hale_model::port::Port;
use hale_model::{ExecutionId, HostName, Reading, ServiceName, StepStatus, Timestamp};
use hale_playbooks::facts::FACTS;
use hale_playbooks::language::Action;
use hale_playbooks::{Env, Template};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The limit for one captured output stream or response body, in bytes.
pub const MAX_TEXT_BYTES: usize = 64 << 10;

/// The queries that actions send to the node.
#[derive(Clone)]
pub struct Lookups {
    /// An incident as it is now.
    pub incident: Port<hale_model::IncidentId, Option<hale_model::Incident>>,
    /// The cluster's open leases.
    pub leases: Port<(), Result<Vec<Lease>, String>>,
    /// The latest readings of the series that [`series_matches`] the pattern.
    pub readings: Port<String, Vec<Reading>>,
    /// A secret's value by its name.
    pub secrets: Port<String, Result<String, String>>,
    /// The host's tags as they are now.
    pub tags: Port<(), BTreeMap<String, String>>,
}

impl Lookups {
    /// Returns the lookup of secrets in the form that the database clients take.
    pub fn client_secrets(&self) -> hale_host::clients::Secrets {
        let secrets = self.secrets.clone();
        hale_model::port::port(move |name: String| {
            let secret = secrets(name);
            async move { secret.await.map_err(hale_host::ReadError::Unreadable) }
        })
    }
}

/// State shared by all actions of a node.
pub struct Tools {
    pub(crate) lookups: Lookups,
    pub(crate) resources: Arc<Resources>,
    passwords: BTreeMap<ServiceName, String>,
    protected: Vec<PathBuf>,
    data_dir: Option<PathBuf>,
    database_urls: BTreeMap<String, String>,
    pub(crate) stalled: Arc<guards::Stalled>,
    commands: transient::Runner,
}

/// State shared by the actions of one run.
#[derive(Clone)]
pub struct Context {
    /// The run.
    pub execution: ExecutionId,
    /// Its host.
    pub host: HostName,
    /// Its service.
    pub service: Option<ServiceName>,
    /// The sizes of the logs when the run started.
    pub offsets: Arc<Mutex<Offsets>>,
    /// The secrets that the run has used. They are masked in all later output.
    pub secrets: Arc<Mutex<Secrets>>,
    /// The states that its reversible steps have replaced.
    pub undo: Arc<UndoLog>,
    /// The targets to which an approval limits it.
    pub approved: Option<Arc<Approved>>,
    /// Whether its playbook is built in, or replaces one that is.
    pub is_built_in: bool,
    /// Whether it leases and changes only its service.
    pub stays_within_service: bool,
}

/// Returns whether a built-in playbook has this name.
pub(crate) fn is_built_in(name: &hale_model::PlaybookName) -> bool {
    hale_playbooks::built_in_names().any(|known| known == name.as_str())
}

impl ActionResult {
    /// The words that precede a false `expect` in a message.
    pub(crate) const UNMET: &str = "expectation not met";

    /// Returns a result that does not force an escalation.
    pub fn new(status: StepStatus, result: Value, message: impl Into<String>) -> Self {
        Self {
            status,
            result,
            message: message.into(),
            must_escalate: false,
        }
    }

    pub(crate) fn success(result: Value, message: impl Into<String>) -> Self {
        Self::new(StepStatus::Success, result, message)
    }

    pub(crate) fn failed(result: Value, message: impl Into<String>) -> Self {
        Self::new(StepStatus::Failed, result, message)
    }

    /// Returns the message for a false `expect`. It starts with what the service is blocked on,
    /// if the result has that.
    pub(crate) fn unmet(&self, expect: &hale_playbooks::Expr) -> String {
        let unmet = format!("{}: `{}`", Self::UNMET, expect.as_str());
        match self.result["waits_for"][0].as_str() {
            Some(blocker) => format!("the service is waiting for {blocker}; {unmet}"),
            None => unmet,
        }
    }

    pub(crate) fn interrupted() -> Self {
        Self::new(
            StepStatus::Interrupted,
            Value::Null,
            "did not finish in time",
        )
    }
}

/// A result, or why the action could not be attempted, such as a template without a value.
pub(crate) type Tried = Result<ActionResult, ActionError>;

impl Tools {
    /// Creates the tools of a node.
    pub fn new(config: &ExecutorConfig, lookups: Lookups) -> Self {
        Self {
            passwords: config.passwords.clone(),
            protected: config.protected.clone(),
            data_dir: config.data_dir.clone(),
            database_urls: (config.databases.iter())
                .map(|(name, database)| (name.clone(), database.url.clone()))
                .collect(),
            resources: Arc::new(Resources {
                clients: Clients::new(config.clients(), lookups.client_secrets()),
                known_good: config.known_good.clone(),
                monitoring: config.monitoring.clone(),
            }),
            stalled: Arc::default(),
            commands: transient::Runner::new(config.step_helper.clone()),
            lookups,
        }
    }

    /// Returns the tools for another configuration. They share this one's observations and its
    /// connections to unchanged databases, which may refuse new ones.
    pub(crate) fn reconfigured(&self, config: &ExecutorConfig) -> Self {
        let mut tools = Self::new(config, self.lookups.clone());
        tools.stalled = Arc::clone(&self.stalled);
        let databases = &tools.resources.clients.postgres;
        databases.inherit(&self.resources.clients.postgres);
        tools
    }

    /// Performs a check or step. Nothing of it is still running when this returns.
    pub async fn perform(&self, context: &Context, perform: Perform, stop: Stop) -> ActionResult {
        let may_change = perform.step.may_change();
        let result = self.act_on_facts(context, perform, stop).await;
        if may_change {
            hale_facts::facts::unit::forget_units();
        }

        let mut result = result.unwrap_or_else(|why| ActionResult::failed(Value::Null, why));
        if let Some(service) = &context.service {
            let mask = self.resources.known_good.mask(service).await;
            result.message = mask.apply_to_statement(&result.message);
        }
        let secrets = lock(&context.secrets);
        ActionResult {
            result: secrets.mask_value(result.result),
            message: secrets.mask(&result.message),
            ..result
        }
    }

    /// Reads the facts that the action needs afresh, runs it, and adds them to its result.
    async fn act_on_facts(&self, context: &Context, mut perform: Perform, mut stop: Stop) -> Tried {
        if let Some(names) = &perform.facts {
            let mut facts = crate::facts::about(&perform.env, &self.resources);
            if perform.phase == crate::journal::Phase::Verification {
                facts = facts.watching();
            }
            tokio::select! {
                bound = crate::facts::bind(&facts, names, &mut perform.env) => bound?,
                () = stop.requested() => return Ok(ActionResult::interrupted()),
            }
        }
        if let Some(refusal) = Box::pin(self.refuse_unapproved(context, &perform, &stop)).await {
            return Ok(refusal);
        }
        let env = self.reveal(context, &perform).await?;
        let mut done = self.act(context, &perform, &env, stop).await?;
        if perform.facts.is_some() && (done.result.is_object() || done.result.is_null()) {
            done.result[FACTS] = perform.env.remove(FACTS).unwrap_or_default();
        }
        Ok(done)
    }

    /// Returns the environment with only the secrets that the action's templates name.
    async fn reveal(&self, context: &Context, perform: &Perform) -> Result<Env, ActionError> {
        let names: Vec<String> = perform
            .step
            .action
            .templates()
            .iter()
            .flat_map(|t| t.secrets())
            .collect();
        let mut own = Secrets::default();
        for name in names {
            let value = self.secret(context, &name).await?;
            own.add(name, value);
        }
        let mut env = perform.env.clone();
        env.insert("secret".into(), own.reveal());
        Ok(env)
    }

    /// Returns a secret's value and masks it in all later output.
    async fn secret(&self, context: &Context, name: &str) -> Result<String, ActionError> {
        let value = (self.lookups.secrets)(name.to_owned()).await;
        let value = value.map_err(|why| {
            ActionError::Failed(format!(
                "failed to read secret `{name}`: {why}; configure its source in `[secrets]`"
            ))
        })?;
        lock(&context.secrets).add(name.to_owned(), value.clone());
        Ok(value)
    }

    async fn act(&self, context: &Context, perform: &Perform, env: &Env, stop: Stop) -> Tried {
        let step = &perform.step;
        let mut stopped = stop.clone();
        tokio::select! {
            biased;
            checked = Box::pin(chosen_paths::check(step, env)) => checked?,
            () = stopped.requested() => return Ok(ActionResult::interrupted()),
        }
        let attempt = Attempt {
            tools: self,
            context,
            perform,
            env,
            stop,
        };
        Box::pin(running_state::remember(&attempt)).await?;
        // Boxed, because the futures of all actions together are large.
        Box::pin(dispatch(&attempt)).await
    }
}

/// Runs the action of a step. One that is not wrapped in `cancellable` handles stop requests
/// itself and cleans up before it returns.
async fn dispatch(attempt: &Attempt<'_>) -> Tried {
    match &attempt.perform.step.action {
        Action::Condition(step) => attempt.cancellable(condition::run(attempt, step)).await,
        Action::SqlQuery(step) => sql_query::run(attempt, step).await,
        Action::MysqlQuery(step) => mysql_query::run(attempt, step).await,
        Action::RedisCommand(step) => redis_command::run(attempt, step).await,
        Action::Facts(step) => attempt.cancellable(facts::run(attempt, step)).await,
        Action::TagCheck(step) => attempt.cancellable(tag_check::run(attempt, step)).await,
        Action::ConcurrencyCheck(step) => {
            attempt
                .cancellable(concurrency_check::run(attempt, step))
                .await
        }
        Action::Command(step) => command::run(attempt, step).await,
        Action::HttpCheck(step) => attempt.cancellable(http_check::run(attempt, step)).await,
        Action::SystemdUnit(step) => systemd_unit::run(attempt, step).await,
        Action::Process(step) => attempt.cancellable(process::run(attempt, step)).await,
        Action::File(step) => file::run(attempt, step).await,
        Action::Path(step) => path::run(attempt, step).await,
        Action::Value(step) => attempt.cancellable(value::run(attempt, step)).await,
        Action::Inspect(step) => inspect::run(attempt, step).await,
        Action::Service(step) => service::run(attempt, step).await,
        Action::Journal(step) => journal::run(attempt, step).await,
        Action::Script(step) => script::run(attempt, step).await,
        Action::Services(step) => Box::pin(services::run(attempt, step)).await,
        Action::Sysctl(step) => sysctl::run(attempt, step).await,
        Action::Link(step) => link::run(attempt, step).await,
        Action::Mount(step) => mount::run(attempt, step).await,
        Action::Restore(step) => Box::pin(restore::run(attempt, step)).await,
        Action::Wait(step) => attempt.cancellable(wait::run(attempt, step)).await,
        Action::LogCheck(step) => attempt.cancellable(log_check::run(attempt, step)).await,
        Action::MetricCheck(step) => attempt.cancellable(metric_check::run(attempt, step)).await,
        Action::SymptomCheck(step) => attempt.cancellable(symptom_check::run(attempt, step)).await,
        Action::Undo(step) => undo::run(attempt, &step.restores).await,
    }
}

pub(crate) fn text(template: &Template, env: &Env) -> Result<String, ActionError> {
    template.render_text(env).map_err(Into::into)
}

/// Returns how long the run's incident has been open.
fn incident_age(env: &Env) -> Duration {
    let opened = env
        .get("incident")
        .and_then(|i| i.get("opened_at")?.as_str()?.parse().ok());
    opened.map_or(Duration::ZERO, |at| now().since(at))
}

/// Returns the wall-clock time.
pub(crate) fn now() -> Timestamp {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Timestamp::from_millis(since.map_or(0, |d| d.as_millis() as i64))
}
