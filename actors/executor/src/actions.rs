//! The implementations of checks and steps, one file per type. Each returns its result; none
//! decides whether the run continues.

mod attempt;
mod chosen_paths;
pub(crate) mod command;
mod concurrency_check;
mod condition;
mod file;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod http_check;
mod inspect;
mod journal;
mod link;
mod log_check;
mod metric_check;
mod mount;
mod mysql_query;
mod path;
pub(crate) mod process;
mod redis_command;
pub mod requirements;
mod running_state;
mod script;
mod service;
mod sql_query;
mod sysctl;
mod systemd_unit;
mod tag_check;
pub(crate) mod targets;
mod undo;

pub use command::transient::helper::serve as serve_step;
pub use command::{Leftover, end_leftovers};
pub use hale_host::stop::{Level, Stop};
pub use log_check::Offsets;
pub use metric_check::series_matches;
pub use targets::Approved;
pub use undo::{Previous, UndoLog};

use crate::config::ExecutorConfig;
use crate::env::Secrets;
use crate::guards::{self, operator_activity};
use crate::run::{ActionResult, Perform};
use attempt::Attempt;
use command::transient;
use hale_host::Clients;
use hale_host::clients::postgres::Query;
use hale_model::ledger::Lease;
use hale_model::port::Port;
use hale_model::{ExecutionId, HostName, Reading, ServiceName, StepStatus, Timestamp};
use hale_playbooks::facts::FACTS;
use hale_playbooks::language::Action;
use hale_playbooks::{Env, Template};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The limit for one captured output stream or response body, in bytes.
pub const MAX_TEXT_BYTES: usize = 64 << 10;

/// The Redis client, and the variable from which it reads the password.
const REDIS_CLIENT: &str = "redis-cli";
const REDIS_PASSWORD: &str = "REDISCLI_AUTH";

/// The queries that actions send to the node.
#[derive(Clone)]
pub struct Lookups {
    /// The cluster's open leases.
    pub leases: Port<(), Result<Vec<Lease>, String>>,
    /// The latest readings of the series that [`series_matches`] the pattern.
    pub readings: Port<String, Vec<Reading>>,
    /// A secret's value by its name.
    pub secrets: Port<String, Result<String, String>>,
    /// The host's tags as they are now.
    pub tags: Port<(), BTreeMap<String, String>>,
}

/// State shared by all actions of a node.
pub struct Tools {
    pub(crate) lookups: Lookups,
    pub(crate) clients: Arc<Clients>,
    passwords: BTreeMap<ServiceName, String>,
    protected: Vec<PathBuf>,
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
}

impl ActionResult {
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

    pub(crate) fn interrupted() -> Self {
        Self::new(
            StepStatus::Interrupted,
            Value::Null,
            "did not finish in time",
        )
    }
}

/// A result, or why the action could not be attempted, such as a template without a value.
pub(crate) type Tried = Result<ActionResult, String>;

impl Tools {
    /// Creates the tools of a node.
    pub fn new(config: &ExecutorConfig, lookups: Lookups) -> Self {
        Self {
            passwords: config.passwords.clone(),
            protected: config.protected.clone(),
            database_urls: (config.databases.iter())
                .map(|(name, database)| (name.clone(), database.url.clone()))
                .collect(),
            clients: Arc::new(Clients::new(config.clients(), lookups.secrets.clone())),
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
        tools.clients.postgres.inherit(&self.clients.postgres);
        tools
    }

    /// Performs a check or step. Nothing of it is still running when this returns.
    pub async fn perform(&self, context: &Context, perform: Perform, stop: Stop) -> ActionResult {
        let result = self.act_on_facts(context, perform, stop).await;
        let result = result.unwrap_or_else(|why| ActionResult::failed(Value::Null, why));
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
            let facts = crate::facts::about(&perform.env, &self.clients);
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
    async fn reveal(&self, context: &Context, perform: &Perform) -> Result<Env, String> {
        let names: Vec<String> = templates(&perform.step.action)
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
    async fn secret(&self, context: &Context, name: &str) -> Result<String, String> {
        let value = (self.lookups.secrets)(name.to_owned()).await;
        let value = value.map_err(|why| {
            format!("failed to read secret `{name}`: {why}; configure its source in `[secrets]`")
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
            stop: stop.clone(),
        };
        // Boxed, because the futures of all typed actions together are large.
        if let Some(tried) = Box::pin(attempt.run()).await {
            return tried;
        }
        match &step.action {
            // These four handle stop requests themselves and clean up before they return.
            Action::Command {
                argv,
                expect_exit,
                cwd,
                env: further,
                stdin,
            } => {
                let mut wanted = command::Invocation::render(argv, cwd.as_ref(), further, env)?;
                if let Some(stdin) = stdin {
                    wanted.set_stdin(stdin, env)?;
                }
                if wanted.runs(REDIS_CLIENT)
                    && let Some(name) = context.service.as_ref().and_then(|s| self.passwords.get(s))
                {
                    wanted.set_default_env(REDIS_PASSWORD, self.secret(context, name).await?);
                }
                Box::pin(wanted.confine(&attempt)).await?;
                wanted.tag(&context.execution, perform.phase, &step.name);
                let (runner, id) = (&self.commands, &context.execution);
                Ok(runner.run(wanted, expect_exit, id, perform, stop).await)
            }
            Action::SqlQuery {
                database,
                query,
                bind,
                expect_rows,
                writes,
                new_connection,
            } => {
                let name = database.as_ref().map(|d| text(d, env)).transpose()?;
                let bind = bind
                    .iter()
                    .map(|b| b.render(env))
                    .collect::<Result<Vec<_>, _>>();
                let query = Query {
                    text: query,
                    bind: bind.map_err(|e| e.to_string())?,
                    writes: *writes,
                    new_connection: *new_connection,
                    timeout: perform.timeout,
                };
                let databases = &self.clients.postgres;
                let name = databases.choose(name.as_deref(), context.service.as_ref())?;
                sql_query::run(databases, name, &query, *expect_rows, stop).await
            }
            Action::File { .. } => {
                let mut wanted = file::Wanted::render(&step.action, env)?;
                wanted.approved = context.approved_matches(perform).cloned();
                file::run(wanted, &self.protected, stop).await
            }
            Action::SystemdUnit {
                unit,
                operation,
                expect_state,
            } => {
                let unit = text(unit, env)?;
                let expect_state = expect_state.as_deref();
                systemd_unit::run(&attempt, &unit, *operation, expect_state).await
            }
            // The others are safe to cancel at any point.
            _ => {
                let mut stop = stop;
                tokio::select! {
                    biased;
                    result = self.act_cancellable(context, perform, env) => result,
                    () = stop.requested() => Ok(ActionResult::interrupted()),
                }
            }
        }
    }

    async fn act_cancellable(&self, context: &Context, perform: &Perform, env: &Env) -> Tried {
        match &perform.step.action {
            Action::Condition { condition } => condition::run(condition, env),
            Action::Value(step) => {
                let values = step.evaluate(env).map_err(|e| e.to_string())?;
                Ok(ActionResult::success(values, "evaluated"))
            }
            Action::Facts => {
                let names = perform.facts.iter().flatten().map(String::as_str);
                let message = format!("read {}", Vec::from_iter(names).join(", "));
                Ok(ActionResult::success(Value::Null, message))
            }
            Action::TagCheck { tag, expect_value } => Ok(tag_check::run(
                &(self.lookups.tags)(()).await,
                tag,
                expect_value,
            )),
            Action::ConcurrencyCheck { scope, max } => {
                let (_running, stop) = Stop::channel();
                let work = operator_activity::on_run_units(env, &stop).await;
                if let Ok(Some(found)) = work {
                    return Ok(found);
                }
                let leases = (self.lookups.leases)(()).await;
                let installed = hale_host::work::packages::being_installed();
                let unreadable = work.err().or(installed.clone().err());
                let mut done = concurrency_check::run(
                    leases,
                    installed.unwrap_or_default(),
                    context,
                    scope,
                    *max,
                );
                if let Some(error) = unreadable {
                    done.result[guards::UNREADABLE] = error.to_string().into();
                }
                Ok(done)
            }
            Action::HttpCheck {
                url,
                method,
                expect_status,
                expect_body,
            } => {
                let url = text(url, env)?;
                let body = expect_body.as_deref();
                http_check::run(&url, method, expect_status, body, perform.timeout, env).await
            }
            Action::Process {
                matching,
                operation,
            } => process::run(matching, operation, env, context.approved_matches(perform)).await,
            Action::Wait { duration } => {
                tokio::time::sleep(*duration).await;
                let seconds = duration.as_secs_f64();
                Ok(ActionResult::success(
                    json!({"seconds": seconds}),
                    format!("{seconds} s"),
                ))
            }
            Action::LogCheck {
                path,
                pattern,
                max_count,
                min_count,
            } => {
                let path = path.as_ref().map(|p| text(p, env)).transpose()?;
                let path = log_check::path_of(path, env)?;
                log_check::run(path, context, pattern, *min_count, *max_count).await
            }
            Action::MetricCheck {
                series,
                condition,
                max_age,
            } => {
                let pattern = text(series, env)?;
                let readings = (self.lookups.readings)(pattern.clone()).await;
                Ok(metric_check::run(
                    &pattern,
                    &readings,
                    condition,
                    *max_age,
                    now(),
                    env,
                ))
            }
            // Handled by `act`.
            _ => Err("internal error: step type dispatched to the wrong handler".into()),
        }
    }
}

/// Returns every template that is rendered before the action runs.
pub(crate) fn templates(action: &Action) -> Vec<&Template> {
    match action {
        Action::SqlQuery { database, bind, .. } => database.iter().chain(bind).collect(),
        Action::Command {
            argv,
            cwd,
            env,
            stdin,
            ..
        } => argv
            .iter()
            .chain(cwd)
            .chain(stdin)
            .chain(env.iter().map(|(_, v)| v))
            .collect(),
        Action::HttpCheck { url, .. } => vec![url],
        Action::SystemdUnit { unit, .. } => vec![unit],
        Action::Process { matching: m, .. } => [&m.name, &m.pid_file, &m.pid, &m.cmdline]
            .into_iter()
            .flatten()
            .collect(),
        Action::File { path, .. } => vec![path],
        Action::MysqlQuery(step) => step.templates(),
        Action::RedisCommand(step) => step.argv.iter().collect(),
        Action::Path(step) => step.templates(),
        Action::Inspect(step) => step.templates(),
        Action::Service(step) => step.unit.iter().chain(&step.argv).collect(),
        Action::Journal(step) => step.unit.iter().collect(),
        Action::Script(step) => step.args.iter().collect(),
        Action::Sysctl(step) => [&step.key].into_iter().chain(&step.value).collect(),
        Action::Link(step) => step.templates(),
        Action::Mount(step) => vec![&step.path],
        Action::Undo { restores } => vec![restores],
        Action::LogCheck { path, .. } => path.iter().collect(),
        Action::MetricCheck { series, .. } => vec![series],
        Action::Condition { .. }
        | Action::Value(_)
        | Action::Facts
        | Action::TagCheck { .. }
        | Action::ConcurrencyCheck { .. }
        | Action::Wait { .. } => vec![],
    }
}

pub(crate) fn text(template: &Template, env: &Env) -> Result<String, String> {
    template.render_text(env).map_err(|e| e.to_string())
}

/// Locks a mutex, ignoring poisoning: the protected values have no invariants.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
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
