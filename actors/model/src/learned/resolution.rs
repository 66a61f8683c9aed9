//! What happened on a host shortly before an outage ended.

use super::{Action, Verb};
use crate::Timestamp;
use crate::human::span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// An act that precedes the end of an outage by more than this has not ended it.
const MAX_LEAD: Duration = Duration::from_secs(60);
/// Neither has one that follows it by more than this.
const MAX_LAG: Duration = Duration::from_secs(5);
/// Acts that follow each other within this time are steps of one fix.
const MAX_GAP: Duration = Duration::from_secs(30);
/// More acts than this are a boot or an upgrade, of which only the last steps are kept.
const MAX_ACTS: usize = 8;

/// A start, restart or reload that Hale did not make.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ObservedAction")]
pub struct Act {
    /// What was done.
    pub action: Action,
    /// When.
    pub at: Timestamp,
    /// The user who requested it through `sudo`. Null if the host does not know.
    pub by: Option<String>,
}

/// A command that someone ran through `sudo`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SudoCommand {
    /// When it began.
    pub at: Timestamp,
    /// The user who ran it.
    pub by: String,
    /// The command as `sudo` logged it, redacted.
    pub text: String,
}

/// How an outage ended that Hale did not fix.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OutageResolution")]
pub struct Resolution {
    /// When the service was seen to work again.
    pub at: Timestamp,
    /// The starts, restarts and reloads shortly before, oldest first.
    pub acts: Vec<Act>,
    /// The changes of files during the outage, each as a clause.
    pub edits: Vec<String>,
    /// The last commands of the outage, oldest first.
    pub commands: Vec<SudoCommand>,
}

impl Resolution {
    /// Keeps those of the acts that may have ended the outage: the last, and the steps that led to it.
    pub fn set_acts(&mut self, mut acts: Vec<Act>) {
        // A server may serve a little before its start has ended.
        acts.retain(|act| act.at.since(self.at) <= MAX_LAG);
        acts.sort_by_key(|act| act.at);
        let (mut later, mut limit) = (self.at, MAX_LEAD);
        self.acts.clear();
        for act in acts.into_iter().rev().take(MAX_ACTS) {
            if later.since(act.at) > limit {
                break;
            }
            (later, limit) = (act.at, MAX_GAP);

            // If a step was repeated, its first attempt was of no use.
            if self.acts.iter().all(|known| known.action != act.action) {
                self.acts.insert(0, act);
            }
        }
    }

    /// Returns the command that directly preceded the end.
    fn last_command(&self) -> Option<&SudoCommand> {
        let last = self.commands.last();
        last.filter(|command| self.at.since(command.at) <= MAX_LEAD)
    }

    /// Returns whether nothing was seen that could have ended the outage.
    pub fn is_spontaneous(&self) -> bool {
        self.acts.is_empty() && self.edits.is_empty() && self.last_command().is_none()
    }

    /// Returns what Hale can repeat. After an edit, a restart has only put that edit in force.
    pub fn actions(&self) -> Vec<Action> {
        let acts = self.acts.iter().filter(|_| self.edits.is_empty());
        acts.map(|act| act.action.clone()).collect()
    }

    /// Says how the outage ended: `ended 4 s after unbound was restarted (sudo, ana)`.
    pub fn account(&self) -> String {
        let mut steps = self.edits.clone();
        let mut last_at = self.acts.last().map(|act| act.at);
        if !self.acts.is_empty() {
            steps.push(Vec::from_iter(self.acts.iter().map(Act::clause)).join(", then "));
        } else if let Some(SudoCommand { at, by, text }) = self.last_command() {
            // This goes into messages and to every host, and no mask finds every secret in arguments.
            let program = text.split_whitespace().next().unwrap_or_default();
            steps.push(format!("the last command, `{program}` (sudo, {by})"));
            last_at = Some(*at);
        }

        let lead = last_at.map(|at| span(self.at.since(at).max(Duration::from_secs(1))));
        match (steps.join(", and "), lead) {
            (steps, _) if steps.is_empty() => "ended by itself".into(),
            (steps, Some(lead)) => format!("ended {lead} after {steps}"),
            (steps, None) => format!("ended after {steps}"),
        }
    }
}

impl Act {
    fn clause(&self) -> String {
        let done = match self.action.verb {
            Verb::Start => "started",
            Verb::Restart => "restarted",
            Verb::Reload => "reloaded",
        };
        let by = self.by.as_ref().map(|user| format!(" (sudo, {user})"));
        format!(
            "{} was {done}{}",
            self.action.target,
            by.unwrap_or_default()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the resolution of an outage that ended at second 600.
    fn after(acts: &[(i64, &str)]) -> Resolution {
        let act = |(second, text): &(i64, &str)| Act {
            action: Action::parse(text).unwrap(),
            at: Timestamp::from_secs(*second),
            by: text.contains("unbound").then(|| "ana".into()),
        };
        let mut resolution = Resolution {
            at: Timestamp::from_secs(600),
            ..Resolution::default()
        };
        resolution.set_acts(acts.iter().map(act).collect());
        resolution
    }

    #[test]
    fn the_account_names_a_command_without_its_arguments() {
        let mut resolution = after(&[]);
        resolution.commands.push(SudoCommand {
            at: Timestamp::from_secs(597),
            by: "ana".into(),
            text: "/usr/bin/shopctl unlock hunter2".into(),
        });
        let expected = "ended 3 s after the last command, `/usr/bin/shopctl` (sudo, ana)";
        assert_eq!(resolution.account(), expected);
    }

    #[test]
    fn only_the_steps_just_before_the_end_count() {
        let acts = [
            (500, "restart redis"),
            (580, "reload shop"),
            (590, "restart unbound"),
            (596, "reload shop"),
        ];
        assert_eq!(
            after(&acts).account(),
            "ended 4 s after unbound was restarted (sudo, ana), then shop was reloaded"
        );
        assert_eq!(after(&acts[..1]).account(), "ended by itself");
        assert!(after(&acts[..1]).is_spontaneous());
    }

    #[test]
    fn a_restart_that_follows_an_edit_is_not_repeated() {
        let mut resolution = after(&[(596, "restart shop")]);
        assert_eq!(resolution.actions().len(), 1);

        resolution.edits.push("/etc/shop.conf was changed".into());
        assert_eq!(resolution.actions(), []);
    }
}
