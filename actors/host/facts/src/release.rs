//! Reads what the watch of a deploy needs to know about a service.

use crate::facts::{Facts, snapshots};
use crate::verdict;
use hale_host::manager::Managed;
use hale_host::{ReadError, blocking, config_test, proc};
use hale_model::diagnosis::Verdict;
use hale_model::{Timestamp, human, redact};
use hale_services::health::{FailureKind, answers};
use std::time::{Duration, Instant};

const MAX_TEXT_BYTES: usize = 600;

/// Whether a service works at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Condition {
    /// Its manager and its probes find nothing wrong.
    #[default]
    Up,
    /// It does not serve, in a way that a start also does.
    Silent(String),
    /// It has exited, or responds with an error.
    Broken(String),
}

/// One examination of a service.
#[derive(Debug, Clone, Default)]
pub struct Look {
    /// Whether it works.
    pub condition: Condition,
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
    let (unit, of_manager) = (facts.unit().await?, verdict::of_manager(facts).await?);
    let began = Instant::now();
    let health = facts.health().await?;
    let latency = began.elapsed();

    let target = facts.target();
    let has_exited = match unit {
        Some(unit) => unit.sub_state.starts_with("auto-restart"),
        None => {
            !service.is_running
                && (Managed::with_manager(target).is_some() || target.text("pid_file").is_some())
        }
    };
    let failure = health.and_then(|health| Some((health, health.error_message()?.to_owned())));
    let condition = match (of_manager, failure) {
        (Some(Verdict::Fails(why) | Verdict::Removed(why)), _) => Condition::Broken(why),
        _ if has_exited => Condition::Broken("it has exited".into()),
        (Some(Verdict::Doubtful(why)), _) => Condition::Silent(why),
        (_, Some((health, why))) => match (health.status, health.failure) {
            // A container may have a proxy of its own in front of what is starting.
            (Some(502 | 504), _) if !service.is_proxy => Condition::Silent(why),
            (Some(503), _) => Condition::Silent(why),
            (Some(_), _) | (_, Some(FailureKind::WrongBody)) => Condition::Broken(why),
            _ => Condition::Silent(why),
        },
        _ if answers::awaits_first_answer(target.text("name").unwrap_or_default()) => {
            Condition::Silent("it has not answered a probe yet".into())
        }
        _ => Condition::Up,
    };

    let processes = proc::existing(&service.pids)?;
    let oldest = processes
        .iter()
        .min_by_key(|one| (one.started_ticks, one.pid));
    Ok(Look {
        condition,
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
