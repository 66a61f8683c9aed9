//! Detects that the daemon of an init script has died, which systemd does not report.

use super::Unit;
use crate::facts::Facts;
use hale_host::{ReadError, Target, blocking, proc};
use hale_services::health::FailureKind::{
    self, NoPidFile, NoSocket, ProcessGone, ProcessZombie, Refused,
};

/// Returns whether an active unit has no process although its service should have one.
pub(super) async fn is_lost(unit: &Unit, facts: &Facts) -> Result<bool, ReadError> {
    if !unit.is_active || !unit.shown.outlives_its_daemon() {
        return Ok(false);
    }
    let name = unit.name.clone();
    let processes = blocking(move || proc::existing(&proc::in_unit(&name)?)).await??;
    if processes.iter().any(proc::Process::is_running) {
        return Ok(false);
    }
    // The script may start no daemon at all, or one that leaves the unit, as `su` does.
    Ok(match Box::pin(facts.health()).await? {
        Some(health) => shows_no_process(health.failure),
        None => was_seen_to_exit(&unit.name, facts.target()),
    })
}

fn shows_no_process(failure: Option<FailureKind>) -> bool {
    matches!(
        failure,
        Some(Refused | NoSocket | NoPidFile | ProcessGone | ProcessZombie)
    )
}

fn was_seen_to_exit(unit: &str, target: &Target) -> bool {
    let mut events = target.incident["events"].as_array().into_iter().flatten();
    events.any(|event| event["kind"] == "unit_down" && event["fields"]["unit"] == unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::health::tests::facts;
    use hale_host::Properties;
    use serde_json::{Value, json};
    use std::net::TcpListener;
    use std::time::Duration;

    async fn check(kind: &str, settings: Value) -> bool {
        let shown =
            format!("Id=no-process.service\nActiveState=active\nRemainAfterExit=yes\nType={kind}");
        let unit = Unit::of(Properties::parse(&shown), Duration::ZERO);
        is_lost(&unit, &facts(settings)).await.unwrap()
    }

    #[tokio::test]
    async fn a_script_without_a_process_is_dead_only_if_its_service_is_gone() {
        let gone = json!({"pid_file": "/no/such/daemon.pid"});
        assert!(check("forking", gone.clone()).await);
        assert!(!check("oneshot", gone).await);
        assert!(!check("forking", json!({})).await, "it never had a daemon");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let served = json!({"health_checks": [{"tcp": listener.local_addr().unwrap()}]});
        assert!(!check("forking", served).await, "its daemon is elsewhere");
    }
}
