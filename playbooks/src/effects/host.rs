//! The effects of the step types in [`crate::language::host`]. Each has the effects of the command
//! that would do the same, so the guards treat both alike.

use super::{Effect, Target, commands, words};
use crate::expr::{Env, Template};
use crate::language::Action;
use crate::language::host::{
    Control, LinkOperation, MountOperation, PathOperation, ServiceOperation, ServiceStep,
};

pub(super) fn of_action(action: &Action, env: &Env) -> Vec<Effect> {
    let word = |template: &Template| words(template, env).concat();
    let like = |line: &[&str]| commands::effects(&Vec::from_iter(line.iter().map(|w| (*w).into())));
    let on_paths = |command: &[&str], paths: &Template| -> Vec<Effect> {
        let on_one = |path: &String| like(&[command, &[path.as_str()]].concat());
        words(paths, env).iter().flat_map(on_one).collect()
    };
    let mut effects = match action {
        Action::Service(step) => return of_service(step, env),
        Action::Script(step) => {
            let text = crate::scripts::text(&step.script).unwrap_or_default();
            let code = text.lines().filter(|l| !l.trim_start().starts_with('#'));
            like(&["sh", "-c", &Vec::from_iter(code).join("\n")])
        }
        _ if action.restores().is_none() => return vec![],
        Action::Path(step) => match &step.operation {
            PathOperation::Mode { mode, .. } => on_paths(&["chmod", &word(mode)], &step.path),
            PathOperation::MoveAside { .. } => on_paths(&["mv"], &step.path),
            _ => vec![],
        },
        Action::Link(step) if step.operation == LinkOperation::Up => {
            like(&["ip", "link", "set", &word(&step.interface), "up"])
        }
        Action::Mount(step) if step.operation == MountOperation::Mount => {
            like(&["mount", &word(&step.path)])
        }
        Action::Mount(step) => like(&["mount", "-o", "remount,rw", &word(&step.path)]),
        _ => vec![],
    };
    if !effects.contains(&Effect::Reconfigure) {
        effects.push(Effect::Reconfigure);
    }
    effects
}

fn of_service(step: &ServiceStep, env: &Env) -> Vec<Effect> {
    let of_command = || commands::effects(&step.command(env).unwrap_or_default());
    let verb = match step.operation {
        ServiceOperation::TestConfig => {
            let line = step.argv.iter().flat_map(|argument| words(argument, env));
            return commands::effects(&Vec::from_iter(line));
        }
        ServiceOperation::Reload => return of_command(),
        ServiceOperation::Start => "start",
        ServiceOperation::Stop => "stop",
        ServiceOperation::Restart => "restart",
    };
    match step.control(env) {
        Ok(Control::Unit(unit)) => commands::on_unit(verb, &unit),
        // `restart_command` also serves to start the service.
        Ok(Control::Command(_)) => [of_command(), vec![Effect::Restart(Target::Service)]].concat(),
        Err(_) => commands::on_unit(verb, ""),
    }
}
