//! Reads what the watch of a deploy needs to know about a service.

use crate::facts::{Facts, snapshots};
use crate::verdict;
use hale_host::manager::Managed;
use hale_host::{ReadError, blocking, config_test, proc};
use hale_model::{Timestamp, human, redact};
use hale_monitor::Source;
use std::time::{Duration, Instant};

const MAX_TEXT_BYTES: usize = 600;

/// One examination of a service.
#[derive(Debug, Clone, Default)]
pub struct Look {
    /// How it fails, if it does.
    pub failure: Option<String>,
    /// Whether a service that is still starting would not fail in that way.
    pub rules_out_start: bool,
    /// Its oldest process.
    pub pid: Option<i32>,
    /// How often systemd has restarted it.
    pub restarts: u64,
    /// How long its checks and probes took.
    pub latency: Duration,
}

/// Examines a service.
///
/// # Errors
/// If its manager or its processes cannot be read.
pub async fn look(facts: &Facts) -> Result<Look, ReadError> {
    let service = facts.service().await?.cloned().unwrap_or_default();
    let (unit, runtime) = (facts.unit().await?, verdict::of_runtime(facts).await?);
    let target = facts.target();
    let has_exited = match unit {
        Some(unit) => unit.sub_state.starts_with("auto-restart"),
        None => {
            !service.is_running
                && (Managed::with_manager(target).is_some() || target.text("pid_file").is_some())
        }
    };
    let runtime = match runtime {
        None | Some((Source::Transition, _)) if has_exited => {
            Some((Source::Runtime, "it has exited".into()))
        }
        other => other,
    };

    let began = Instant::now();
    let report = verdict::examine(facts, runtime).await?;
    let latency = began.elapsed();
    let fault = report.fault();
    let unanswered = report
        .awaits_first_answer
        .then(|| "it has not answered a probe yet".into());

    let processes = proc::existing(&service.pids)?;
    let oldest = processes
        .iter()
        .min_by_key(|one| (one.started_ticks, one.pid));
    Ok(Look {
        failure: fault
            .map(|fault| fault.failure.message.clone())
            .or(unanswered),
        rules_out_start: fault.is_some_and(|fault| fault.rules_out_start(service.is_proxy)),
        pid: oldest.map(|one| one.pid),
        restarts: unit.map_or(0, |unit| unit.restarts),
        latency,
    })
}

/// Returns the output of the product's own test, if that rejects the configuration.
pub async fn rejection(facts: &Facts) -> Option<String> {
    let (is_valid, output) = Box::pin(config_test::of_target(facts.target())).await?;
    (!is_valid).then_some(output)
}

/// Returns the most telling error that the service has logged since a time.
pub async fn error(facts: &Facts, since: Timestamp) -> Option<String> {
    let has_exited = !facts.service().await.ok()??.is_running;
    let mut errors = crate::facts::restore::errors(&facts.log().await.ok()??.all, has_exited);
    // Many logs have only whole seconds.
    errors.retain(|(at, _)| *at >= since.minus(Duration::from_secs(1)));
    let (_, newest) = errors.into_iter().next()?;
    let cause = facts.cause().await.ok().flatten();
    Some(
        cause
            .and_then(|cause| cause.evidence.clone())
            .unwrap_or(newest),
    )
}

/// Returns the commit of the service's checkout.
pub async fn commit(facts: &Facts) -> Option<String> {
    let known = facts.known_good().ok()??;
    blocking(move || {
        known
            .trees
            .iter()
            .find_map(|(root, tree)| tree.commit(root))
    })
    .await
    .ok()?
}

/// Makes a text that may quote the service's files or responses fit for a record.
pub async fn masked(facts: &Facts, text: &str) -> String {
    let text = snapshots::mask_of(facts).await.apply_to_statement(text);
    human::truncate(
        redact::output(&text).replace(char::is_control, " ").trim(),
        MAX_TEXT_BYTES,
    )
}
