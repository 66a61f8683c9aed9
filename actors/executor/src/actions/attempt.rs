//! One attempt at an action: what it needs from the run, and how it runs programs.

use super::command::{self, Invocation};
use super::{Context, Stop, Tools, Tried};
use crate::actions::ActionError::{self, Failed};
use crate::journal::Phase;
use crate::run::{ActionResult, Perform};
use hale_host::Output;
use hale_host::command::Locale;
use hale_model::StepStatus;
use hale_playbooks::{Env, Template};

pub(super) struct Attempt<'a> {
    pub(super) tools: &'a Tools,
    pub(super) context: &'a Context,
    pub(super) perform: &'a Perform,
    pub(super) env: &'a Env,
    pub(super) stop: Stop,
}

impl Attempt<'_> {
    /// Runs an action that is safe to cancel at any point, until a stop is requested.
    pub(super) async fn cancellable(&self, action: impl Future<Output = Tried>) -> Tried {
        let mut stop = self.stop.clone();
        tokio::select! {
            biased;
            result = action => result,
            () = stop.requested() => Ok(ActionResult::interrupted()),
        }
    }

    pub(super) fn text(&self, template: &Template) -> Result<String, ActionError> {
        super::text(template, self.env)
    }

    pub(super) fn argv(&self, templates: &[Template]) -> Result<Vec<String>, ActionError> {
        command::arguments(templates, self.env)
    }

    /// Runs a command in the fixed locale, outside the node's sandbox.
    pub(super) async fn command(&self, argv: Vec<String>) -> ActionResult {
        self.invoke(Invocation::new(argv, Locale::Fixed), &[0])
            .await
    }

    pub(super) async fn invoke(&self, mut wanted: Invocation, expect_exit: &[i32]) -> ActionResult {
        let (id, perform) = (&self.context.execution, self.perform);
        wanted.tag(id, perform.phase, &perform.step.name);
        let commands = &self.tools.commands;
        let done = commands
            .run(wanted, expect_exit, id, perform, self.stop.clone())
            .await;
        if done.status == StepStatus::Interrupted
            && matches!(perform.phase, Phase::Steps | Phase::Rollback)
        {
            // This finds the processes whose parent had already exited.
            let (id, phase, step) = (id.clone(), perform.phase, perform.step.name.clone());
            let _ = blocking(move || Ok(command::end_leftovers(&id, phase, &step))).await;
        }
        done
    }

    /// Runs a command that must succeed, outside the node's sandbox.
    pub(super) async fn execute(&self, argv: &[&str]) -> Result<(), ActionError> {
        let result = self
            .command(argv.iter().map(|a| (*a).to_owned()).collect())
            .await;
        match result.status {
            StepStatus::Success => Ok(()),
            _ => Err(Failed(result.message)),
        }
    }

    /// Runs a read-only command. Any exit status is a result.
    pub(super) async fn query(&self, argv: &[&str]) -> Result<Output, ActionError> {
        let output = command::runner(&self.stop).run(argv).await;
        output.map_err(Into::into)
    }
}

/// Runs file system calls off the async threads.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ActionError> + Send + 'static,
) -> Result<T, ActionError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|e| Failed(format!("the file operation failed: {e}")))?
}
