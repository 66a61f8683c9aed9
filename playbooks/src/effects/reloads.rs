//! Recognizes the steps that make a service load its files. A rollback repeats them.

use crate::expr::{Env, Template};
use crate::language::host::{Control, ServiceOperation};
use crate::language::{Action, ProcessOperation, Step, UnitOperation};

/// Returns whether running the step again makes its service load its current files.
pub fn is_repeatable(step: &Step, env: &Env) -> bool {
    is_reload(step)
        || match &step.action {
            Action::Service(service) if service.operation != ServiceOperation::TestConfig => {
                matches!(service.control(env), Ok(Control::Command(_)))
            }
            Action::Command { argv, .. } => {
                matches!(
                    words(argv)[..],
                    ["systemctl", "daemon-reload"] | ["${service.restart_command}"]
                )
            }
            _ => false,
        }
}

/// Returns whether the step only reloads a running service.
pub fn is_reload(step: &Step) -> bool {
    match &step.action {
        Action::Service(step) => step.operation == ServiceOperation::Reload,
        Action::SystemdUnit { operation, .. } => *operation == UnitOperation::Reload,
        Action::Process {
            operation:
                ProcessOperation::Signal {
                    signal, kill_after, ..
                },
            ..
        } => signal.ends_with("HUP") && !kill_after,
        Action::Command { argv, .. } => matches!(
            words(argv)[..],
            ["systemctl", "reload", ..]
                | ["service" | "invoke-rc.d", _, "reload"]
                | ["nginx", .., "-s", "reload"]
                | ["apachectl" | "apache2ctl", .., "graceful"]
                | ["${service.reload_command}"]
        ),
        _ => false,
    }
}

/// Returns a command's words as written, without the program's directory.
fn words(argv: &[Template]) -> Vec<&str> {
    let mut words: Vec<&str> = argv.iter().map(Template::as_str).collect();
    if let Some(program) = words.first_mut() {
        *program = program.rsplit('/').next().unwrap_or(program);
    }
    words
}
