//! One attempt at a typed action: what it needs from the run, and how it runs programs.

use super::command::{self, Invocation};
use super::{
    Context, Stop, Tools, Tried, inspect, journal, link, mount, mysql_query, path, redis_command,
    running_state, script, service, sysctl, undo,
};
use crate::run::{ActionResult, Perform};
use hale_host::Output;
use hale_model::StepStatus;
use hale_playbooks::language::Action;
use hale_playbooks::language::FileOperation;
use hale_playbooks::{Env, Template};

pub(super) struct Attempt<'a> {
    pub(super) tools: &'a Tools,
    pub(super) context: &'a Context,
    pub(super) perform: &'a Perform,
    pub(super) env: &'a Env,
    pub(super) stop: Stop,
}

impl Attempt<'_> {
    /// Performs the action, or returns `None` if it has another type. These actions handle stop
    /// requests themselves.
    pub(super) async fn run(&self) -> Option<Tried> {
        if let Err(why) = running_state::remember(self).await {
            return Some(Err(why));
        }
        Some(match &self.perform.step.action {
            Action::Service(step) => service::run(self, step).await,
            Action::Inspect(step) => inspect::run(self, step).await,
            Action::Journal(step) => journal::run(self, step).await,
            Action::Script(step) => script::run(self, step).await,
            Action::Path(step) => path::run(self, step).await,
            Action::File {
                operation: FileOperation::Sweep { .. },
                ..
            } => super::file::sweep::run(self).await,
            Action::Sysctl(step) => sysctl::run(self, step).await,
            Action::Link(step) => link::run(self, step).await,
            Action::Mount(step) => mount::run(self, step).await,
            Action::MysqlQuery(step) => mysql_query::run(self, step).await,
            Action::RedisCommand(step) => redis_command::run(self, step).await,
            Action::Undo { restores } => undo::run(self, restores).await,
            _ => return None,
        })
    }

    pub(super) fn text(&self, template: &Template) -> Result<String, String> {
        super::text(template, self.env)
    }

    pub(super) fn argv(&self, templates: &[Template]) -> Result<Vec<String>, String> {
        command::arguments(templates, self.env)
    }

    /// Runs a command as a `command` step does, outside the node's sandbox.
    pub(super) async fn command(&self, argv: Vec<String>) -> ActionResult {
        let (id, perform) = (&self.context.execution, self.perform);
        let mut wanted = Invocation::new(argv);
        wanted.tag(id, perform.phase, &perform.step.name);
        let commands = &self.tools.commands;
        commands
            .run(wanted, &[0], id, perform, self.stop.clone())
            .await
    }

    /// Runs a command that must succeed, outside the node's sandbox.
    pub(super) async fn execute(&self, argv: &[&str]) -> Result<(), String> {
        let result = self
            .command(argv.iter().map(|a| (*a).to_owned()).collect())
            .await;
        match result.status {
            StepStatus::Success => Ok(()),
            _ => Err(result.message),
        }
    }

    /// Runs a read-only command. Any exit status is a result.
    pub(super) async fn query(&self, argv: &[&str]) -> Result<Output, String> {
        let output = command::runner(&self.stop).run(argv).await;
        output.map_err(|e| e.to_string())
    }
}

/// Runs file system calls off the async threads.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|e| format!("the file operation failed: {e}"))?
}
