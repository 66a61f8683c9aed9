//! Reversible changes. An action describes the previous and the wanted [`State`] of an object. The
//! previous one is journaled before the wanted one is set, so a rollback can restore it even after a
//! crash of the node.

use super::{
    Attempt, Tried, link, lock, mount, mysql_query, path, redis_command, restore, running_state,
    sysctl,
};
use crate::actions::ActionError::{self, Failed, Interrupted};
use crate::run::ActionResult;
use crate::run::rollback::running_state::final_key;
use hale_model::port::Port;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Mutex;

/// The state of one object. Setting a state that already holds changes nothing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    Path(path::State),
    Sysctl(sysctl::State),
    Link(link::State),
    Mount(mount::State),
    Mysql(mysql_query::State),
    Redis(redis_command::State),
    Running(running_state::State),
    Rejection(restore::State),
    /// The plan of a restore that has begun. After a crash, the files no longer show it.
    Restoring(Vec<hale_snapshots::known_good::Revert>),
    /// The revert that returns a tree, a package or an image to its version before a restore.
    Version(Box<hale_snapshots::known_good::Revert>),
}

/// The state before a step changed it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Previous {
    step: String,
    state: State,
}

/// The previous states of a run, oldest first. The default keeps them only in memory.
#[derive(Default)]
pub struct UndoLog {
    entries: Mutex<Vec<Previous>>,
    journal: Option<Port<Vec<Previous>, Result<(), String>>>,
}

impl UndoLog {
    /// Creates a log that passes all of its entries to `journal` before each change.
    pub fn new(entries: Vec<Previous>, journal: Port<Vec<Previous>, Result<(), String>>) -> Self {
        Self {
            entries: Mutex::new(entries),
            journal: Some(journal),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.entries).is_empty()
    }

    pub(super) fn contains(&self, is_it: impl Fn(&State) -> bool) -> bool {
        lock(&self.entries).iter().any(|entry| is_it(&entry.state))
    }

    pub(super) fn of_step(&self, step: &str) -> Vec<State> {
        let entries = lock(&self.entries);
        let own = entries.iter().filter(|entry| entry.step == step);
        own.map(|entry| entry.state.clone()).collect()
    }

    async fn push(&self, entry: Previous) -> Result<(), ActionError> {
        let entries = {
            let mut entries = lock(&self.entries);
            entries.push(entry);
            entries.clone()
        };
        match &self.journal {
            Some(journal) => journal(entries).await.map_err(ActionError::Failed),
            None => Ok(()),
        }
    }
}

impl Attempt<'_> {
    /// Journals `previous` and sets `wanted`, unless they are equal. Returns whether they differ.
    pub(super) async fn change(&self, previous: State, wanted: State) -> Result<bool, ActionError> {
        if previous == wanted {
            return Ok(false);
        }
        self.remember(previous).await?;
        self.set(wanted).await?;
        Ok(true)
    }

    /// Journals the state that a change is about to replace.
    pub(super) async fn remember(&self, previous: State) -> Result<(), ActionError> {
        self.remember_as(self.perform.step.name.clone(), previous)
            .await
    }

    /// Journals a state for the rollback step that `undoes` this key.
    pub(super) async fn remember_as(&self, step: String, state: State) -> Result<(), ActionError> {
        let entry = Previous { step, state };
        let saved = self.context.undo.push(entry).await;
        saved.map_err(|why| Failed(format!("failed to journal the previous state: {why}")))?;
        if self.stop.is_requested() {
            return Err(Interrupted("interrupted before the change".into()));
        }
        Ok(())
    }

    /// Restores the states before all attempts at a step, latest first. A failure does not keep the
    /// others from being restored. Returns whether anything changed.
    pub(super) async fn restore(&self, step: &str) -> Result<bool, ActionError> {
        let mut outcome = Ok(false);
        for state in self.context.undo.of_step(step).into_iter().rev() {
            let restored = self.set(state).await;
            outcome = outcome.and_then(|earlier| Ok(restored? || earlier));
        }
        outcome
    }

    async fn set(&self, state: State) -> Result<bool, ActionError> {
        match state {
            State::Path(state) => path::set(self, state).await,
            State::Sysctl(state) => sysctl::set(state).await,
            State::Link(state) => link::set(self, state).await,
            State::Mount(state) => mount::set(self, state).await,
            State::Mysql(state) => mysql_query::set(self, state).await,
            State::Running(state) => running_state::set(self, state).await,
            State::Rejection(state) => restore::set(self, state).await,
            State::Version(revert) => Box::pin(restore::switch(self, *revert)).await,
            State::Restoring(_) => Ok(false),
            State::Redis(state) => redis_command::set(self, state).await,
        }
    }
}

/// Runs the rollback step of a step that rolls itself back.
pub(super) async fn run(attempt: &Attempt<'_>, restores: &hale_playbooks::Template) -> Tried {
    let step = attempt.perform.step.undoes.as_deref().unwrap_or_default();
    let changed = attempt.restore(step).await?;
    let message = match (changed, attempt.text(restores)) {
        (true, Ok(what)) => format!("restored {what}"),
        (true, Err(_)) => format!("restored the state before `{step}`"),
        (false, Ok(what)) if step.ends_with(&final_key("")) => {
            format!("{what} needs no further change")
        }
        (false, _) => format!("`{step}` left nothing to restore"),
    };
    Ok(ActionResult::success(json!({"changed": changed}), message))
}
