//! The simulation's 2 dummy playbooks, of which one is idempotent.

use super::TTL_MS;
use hale_executor::env;
use hale_executor::journal::Intent;
use hale_executor::run::{Limits, Setup};
use hale_model::{Digest, PlaybookName, Route};
use hale_playbooks::language::{Action, FailAction, Playbook, Proof, ScopeKind, Signature, Step};
use hale_playbooks::steps::command::CommandStep;
use hale_playbooks::steps::condition::ConditionStep;
use hale_playbooks::steps::wait::WaitStep;
use hale_playbooks::{Expr, Template};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) fn setup(intent: Intent, playbook: Playbook) -> Setup {
    let env = env::base(&intent.incident, &BTreeMap::new(), &BTreeMap::new(), None);
    let limits = Limits {
        lease_ttl: Duration::from_millis(TTL_MS),
        queue_wait: Duration::from_secs(40),
        regain_wait: Duration::from_secs(60),
    };
    Setup {
        intent,
        playbook,
        env,
        limits,
    }
}

pub(super) fn playbook(idempotent: bool) -> Playbook {
    let name = if idempotent {
        "simulated_idempotent"
    } else {
        "simulated_once"
    };
    let run = |program| {
        Action::Command(CommandStep {
            argv: vec![program],
            expect_exit: vec![0],
            cwd: None,
            stdin: None,
            env: vec![],
        })
    };
    let command = |name: &str, undoes: Option<&str>| Step {
        undoes: undoes.map(str::to_owned),
        ..step(name, Template::parse(name).ok().map(run))
    };
    let condition = |condition| Action::Condition(ConditionStep { condition });
    let check = |name: &str| step(name, Expr::parse("true").ok().map(condition));
    Playbook {
        treats: vec![],
        // Both literals are valid names.
        name: PlaybookName::new(name).unwrap_or_else(|_| unreachable!("a literal")),
        version: "1.0.0".into(),
        description: "simulated".into(),
        tags: vec![],
        summary: None,
        alias_of: None,
        obsolete_parameters: vec![],
        requires: vec![],
        impact: hale_playbooks::Impact::Routine,
        remedy: hale_playbooks::Remedy::default(),
        is_ranked: true,
        is_experimental: false,
        group: Default::default(),
        idempotent,
        services: vec![],
        aliases: vec![],
        not_when: vec![],
        signature: Signature::default(),
        max_route: Route::Execute,
        scope: if idempotent {
            ScopeKind::Host
        } else {
            ScopeKind::Custom("shared".into())
        },
        max_duration: Duration::from_secs(300),
        proof: Proof::Proven,
        target: vec![],
        diagnose: vec![],
        parameters: vec![],
        pre_execution_checks: vec![Step {
            fail_action: FailAction::Abort,
            ..check("ready")
        }],
        // Together, the steps can outlast the lease's TTL.
        steps: ["first", "second", "third"]
            .map(|name| command(name, None))
            .to_vec(),
        verification: vec![check("healthy")],
        rollback: vec![
            command("undo_first", Some("first")),
            command("undo_second", Some("second")),
        ],
        no_rollback_reason: None,
        references: vec![],
        digest: Digest::of(name.as_bytes()),
    }
}

fn step(name: &str, action: Option<Action>) -> Step {
    let duration = Duration::ZERO;
    let action = action.unwrap_or(Action::Wait(WaitStep { duration }));
    Step {
        timeout: Duration::from_secs(10),
        max_wait: Duration::from_secs(30),
        retry_delay: Duration::from_secs(1),
        ..Step::new(name.into(), action, FailAction::Rollback)
    }
}
