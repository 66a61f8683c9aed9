//! `systemd_unit`: checks or controls a systemd unit.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<UnitStep>(Probing::Allowed).with(check);

fields! {
    /// Checks or controls a systemd unit. Result: `{active_state, sub_state, load_state, result,
    /// restarts, main_pid}`. `check` adds `crashed_on_start` (the unit failed within 10 s of its
    /// last start), `changed_config_file` (a file that changed since its last good run, or an empty
    /// string) and `restored_path` (a path that was missing or inaccessible when it failed and has
    /// since been restored or had its permissions changed, or an empty string). The former names
    /// `fell_at_start`, `changed_settings` and `obstacle_gone` still work.
    pub struct UnitStep {
        /// The unit's name.
        unit: Template = must(Want::Template),
        /// The operation. Default `check`. `may_start` is read-only and fails for a unit that is
        /// meant to stay down: masked, stopped and disabled together, disabled and not started
        /// since boot, or with an unmet file, directory or host condition. `may_restart` is
        /// read-only and fails if the unit writes to a deleted file, is held by a debugger, is
        /// paused for a copy, or waits for another program's file lock. Its result adds
        /// `blocked_on`, `migrating_file` and `client_bytes_per_second` (formerly `waits_for`,
        /// `converts` and `serves`).
        operation: UnitOperation = may(UnitOperation::WANT) or UnitOperation::Check,
        /// The ActiveState expected after the operation.
        expect_state: Option<String> = may(Want::OneOf(&[
            "active", "inactive", "failed", "activating", "deactivating", "reloading",
        ])),
    }
}

keywords! {
    /// The operation of a `systemd_unit` step.
    pub enum UnitOperation {
        /// Reads the unit's state.
        Check = "check",
        /// Checks that it is running, or was not stopped intentionally.
        MayStart = "may_start",
        /// Checks that a restart would lose nothing and may help.
        MayRestart = "may_restart",
        /// Starts it.
        Start = "start",
        /// Stops it.
        Stop = "stop",
        /// Restarts it.
        Restart = "restart",
        /// Reloads its configuration.
        Reload = "reload",
        /// Resets its failed state.
        ResetFailed = "reset_failed",
    }
}

impl UnitOperation {
    /// Returns whether the operation changes the unit.
    pub fn changes(self) -> bool {
        !matches!(self, Self::Check | Self::MayStart | Self::MayRestart)
    }
}

impl StepType for UnitStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured).input(Use::Unit, [&self.unit])
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Unit(&self.unit).only_if(self.operation.changes())
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        let verb = match self.operation {
            UnitOperation::Start => "start",
            UnitOperation::Restart => "restart",
            UnitOperation::Stop => "stop",
            UnitOperation::Check
            | UnitOperation::MayStart
            | UnitOperation::MayRestart
            | UnitOperation::Reload
            | UnitOperation::ResetFailed => return vec![],
        };
        commands::on_unit(verb, &words(&self.unit, env).concat())
    }

    fn programs(&self, _: &Env) -> Vec<String> {
        Vec::from_iter(self.operation.changes().then(|| "systemctl".to_owned()))
    }

    fn is_reload(&self) -> bool {
        self.operation == UnitOperation::Reload
    }
}

fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    let operation = node.get("operation").and_then(Node::text);
    if matches!(operation, Some("may_start" | "may_restart")) {
        // These are read-only, and pass or fail without an expectation.
    } else if let Some(operation) = node.get("operation").filter(|o| o.text() != Some("check")) {
        rules::read_only(section, "change a unit", operation.at, findings);
    } else if node.get("expect_state").is_none() && node.get("expect").is_none() {
        let instead = "add `expect_state: active`, or `operation: restart`";
        findings.warning(node.at, "the unit check has no expected state", instead);
    }
}
