//! What a step does to the host, as far as its type and arguments show. The executor's guards and
//! the lint's check of `impact` are based on this, so they hold for every playbook.

mod commands;
mod database;
mod host;
pub mod reloads;
#[cfg(test)]
mod tests;

use crate::expr::{Env, Template};
use crate::language::host::{Control, ServiceOperation};
use crate::language::{
    Action, FileOperation, Impact, Playbook, ProcessMatch, ProcessOperation, Step, UnitOperation,
};
use serde_json::Value;

/// What a step acts on.
#[derive(Debug, Clone, PartialEq)]
pub enum Target {
    /// A systemd unit.
    Unit(String),
    /// The incident's service, however it is run.
    Service,
    /// The processes that a `process` step matches.
    Matching(Box<ProcessMatch>),
    /// Processes by ID.
    Pids(Vec<i32>),
    /// Processes by name.
    Named(String),
    /// A program under Supervisor: the `supervisorctl` command with its options, and the name.
    Supervised(Vec<String>, String),
    /// A container: the engine's command and the container's name.
    Container(String, String),
    /// The arguments do not show it.
    Unknown,
}

/// An effect that the guards examine.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Starts the target if it is down.
    Start(Target),
    /// Stops and starts the target.
    Restart(Target),
    /// Stops, kills or pauses the target.
    Stop(Target),
    /// Resumes the target if it is paused.
    Resume(Target),
    /// Sets an execute bit on these paths.
    MakeExecutable(Vec<String>),
    /// Applies the configuration of a network interface, which sets it up if it is down.
    ConfigureLink(String),
    /// Reverses a state that arises only on request.
    Reverse(Withdrawal),
    /// Changes configuration, owners, modes, accounts, packages, the kernel, mounts or the network.
    Reconfigure,
}

/// A state that arises only because an operator or a tool requested it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Withdrawal {
    /// The state: `a file system was unmounted`.
    pub state: String,
    /// Words, one of which is in the command that causes it: `umount`.
    pub verbs: &'static [&'static str],
    /// The object that such a command names; empty if it is not known.
    pub object: String,
}

impl Step {
    /// Returns the step's effects. An argument without a value in `env` makes its target unknown.
    pub fn effects(&self, env: &Env) -> Vec<Effect> {
        let mut effects = of_action(&self.action, env);
        effects.extend(self.reverses.iter().map(|state| {
            Effect::Reverse(Withdrawal {
                state: state.clone(),
                verbs: &[],
                object: String::new(),
            })
        }));
        effects
    }

    /// Returns whether the step runs a script, which may have any effect.
    pub fn runs_a_script(&self, env: &Env) -> bool {
        let line = match &self.action {
            Action::Script(_) => return true,
            Action::Command { argv, .. } => argv.iter().flat_map(|a| words(a, env)).collect(),
            Action::Service(step) if step.operation != ServiceOperation::TestConfig => {
                match step.control(env) {
                    Ok(Control::Command(argv)) => argv,
                    _ => vec![],
                }
            }
            _ => vec![],
        };
        line.first().is_some_and(|path| commands::is_opaque(path))
    }

    /// Returns whether the step is a change, by its own declaration or by its effects.
    pub fn is_change(&self, env: &Env) -> bool {
        self.impact == Some(Impact::Change) || self.effects(env).contains(&Effect::Reconfigure)
    }
}

impl Playbook {
    /// Returns whether every run reverses a withdrawal.
    pub fn always_reverses(&self) -> bool {
        let unconditional = self.steps.iter().filter(|step| step.when.is_none());
        unconditional
            .flat_map(|step| step.effects(&Env::new()))
            .any(|effect| matches!(effect, Effect::Reverse(_)))
    }

    /// Returns the declared impact, or `change` if a step that always runs is one.
    pub fn effective_impact(&self) -> Impact {
        let always_changes = |step: &Step| step.when.is_none() && step.is_change(&Env::new());
        match self.impact {
            Impact::Routine if !self.steps.iter().any(always_changes) => Impact::Routine,
            _ => Impact::Change,
        }
    }
}

fn of_action(action: &Action, env: &Env) -> Vec<Effect> {
    match action {
        Action::SystemdUnit {
            unit, operation, ..
        } => {
            let unit = words(unit, env).concat();
            match operation {
                UnitOperation::Start => commands::on_unit("start", &unit),
                UnitOperation::Restart => commands::on_unit("restart", &unit),
                UnitOperation::Stop => commands::on_unit("stop", &unit),
                _ => vec![],
            }
        }
        Action::Process {
            matching,
            operation:
                ProcessOperation::Signal {
                    signal, kill_after, ..
                },
        } => {
            let signal = if *kill_after { "KILL" } else { signal };
            commands::on_signal(signal, Target::Matching(Box::new(matching.clone())))
        }
        Action::File {
            path,
            operation: FileOperation::Delete | FileOperation::Sweep { .. },
            ..
        } => commands::effects(&["rm".to_owned(), words(path, env).concat()]),
        Action::Command { argv, stdin, .. } => of_command(argv, stdin.as_ref(), env),
        Action::MysqlQuery(step) => database::of_mysql(step),
        Action::RedisCommand(step) => database::of_redis(step),
        _ => host::of_action(action, env),
    }
}

fn of_command(argv: &[Template], stdin: Option<&Template>, env: &Env) -> Vec<Effect> {
    let mut line: Vec<String> = argv.iter().flat_map(|a| words(a, env)).collect();
    if line.first().is_some_and(|program| program == "xargs") {
        let input = stdin.map(|stdin| words(stdin, env)).unwrap_or_default();
        line.extend(input.iter().flat_map(|text| commands::split(text)));
    }
    let mut effects = commands::effects(&line);
    let reads = |fact: &str| argv.iter().any(|a| a.as_str().contains(fact));
    if reads("service.restart_command") {
        effects.push(Effect::Restart(Target::Service));
    } else if reads("_restart_command") && effects.is_empty() {
        effects.push(Effect::Restart(Target::Unknown));
    }
    effects
}

/// Renders a template to arguments. One without a value stays as it is written.
fn words(template: &Template, env: &Env) -> Vec<String> {
    let word = |value: Value| match value {
        Value::String(text) => text,
        other => other.to_string(),
    };
    match template.render(env) {
        Ok(Value::Array(items)) => items.into_iter().map(word).collect(),
        Ok(value) => vec![word(value)],
        Err(_) => vec![template.as_str().to_owned()],
    }
}
