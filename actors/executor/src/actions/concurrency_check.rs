//! `concurrency_check`: counts the other runs with a conflicting lease. Later fencing tokens do not
//! count, so of two runs that wait for each other, the earlier one continues. A package
//! installation conflicts with the host and all of its services.
//!
//! The default check lets a run that stays within its service pass those of independent services.

use super::{Attempt, Context, Tried};
use crate::guards::{self, operator_activity};
use crate::run::ActionResult;
use hale_model::ledger::{Lease, Scope};
use hale_playbooks::ScopeKind;
use hale_playbooks::steps::concurrency_check::ConcurrencyStep;
use serde_json::{Value, json};

/// The longest command line in a message.
const MAX_COMMAND_CHARS: usize = 200;

pub(super) async fn run(attempt: &Attempt<'_>, step: &ConcurrencyStep) -> Tried {
    let work = operator_activity::on_run_units(attempt.env, &attempt.stop).await;
    if let Ok(Some(found)) = work {
        return Ok(found);
    }
    let mut leases = (attempt.tools.lookups.leases)(()).await;
    if let Ok(leases) = &mut leases
        && attempt.perform.step.is_default()
        && attempt.context.stays_within_service
    {
        Box::pin(remove_independent(attempt, leases)).await;
    }

    let installed = hale_host::work::packages::being_installed();
    let unreadable = work.err().or(installed.clone().err());
    let installed = installed.unwrap_or_default();
    let mut done = check(leases, installed, attempt.context, &step.scope, step.max);
    if let Some(error) = unreadable {
        done.result[guards::UNREADABLE] = error.to_string().into();
    }
    Ok(done)
}

/// Removes the leases on the services of this host that are independent of the run's own.
async fn remove_independent(attempt: &Attempt<'_>, leases: &mut Vec<Lease>) {
    let context = attempt.context;
    let is_beside = |lease: &Lease| {
        lease.execution != context.execution
            && matches!(&lease.scope, Scope::Service(host, _) if *host == context.host)
    };
    if !leases.iter().any(is_beside) {
        return;
    }

    let facts = crate::facts::about(attempt.env, &attempt.tools.resources);
    let independent = hale_facts::facts::stack::independent(&facts).await;
    leases.retain(|lease| {
        let service = lease.scope.service();
        !service.is_some_and(|service| independent.contains(service))
    });
}

fn check(
    leases: Result<Vec<Lease>, String>,
    installed: Option<String>,
    context: &Context,
    scope: &ScopeKind,
    max: u32,
) -> ActionResult {
    let leases = match leases {
        Ok(leases) => leases,
        Err(why) => {
            let message =
                format!("failed to read the leases: {why}; `hale status` shows the Raft group");
            return ActionResult::failed(Value::Null, message);
        }
    };
    let scope = match (scope, &context.service) {
        (ScopeKind::Custom(name), _) => Scope::Custom(name.clone()),
        (ScopeKind::Service, Some(service)) => {
            Scope::Service(context.host.clone(), service.clone())
        }
        _ => Scope::Host(context.host.clone()),
    };
    if let (Some(line), false) = (installed, matches!(scope, Scope::Custom(_))) {
        let line: String = line.chars().take(MAX_COMMAND_CHARS).collect();
        let message =
            format!("a package installation is in progress and may stop or start services: {line}");
        return ActionResult::failed(json!({"installing": line}), message);
    }
    let own = leases
        .iter()
        .find(|l| l.execution == context.execution)
        .map(|l| l.fence);
    let others: Vec<String> = leases
        .iter()
        .filter(|l| l.live && l.execution != context.execution && l.scope.conflicts(&scope))
        .filter(|l| own.is_none_or(|own| l.fence < own))
        .map(|l| format!("{} on {}", l.playbook, l.scope))
        .collect();
    let result = json!({"others": others, "count": others.len()});
    if others.len() <= max as usize {
        ActionResult::success(result, format!("{} other runs on {scope}", others.len()))
    } else {
        let message = format!(
            "too many other runs on {scope} (limit {max}): {}",
            others.join(", ")
        );
        ActionResult::failed(result, message)
    }
}
