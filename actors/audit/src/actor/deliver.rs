//! Delivers one record to the ledger, with retries.

use super::{Arguments, Outbox, Recorded, Retry, Waiting};
use hale_model::ledger::{Answer, Command, EntryRef, LedgerError, Refusal};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

/// The result of a delivery.
pub(super) enum Delivery {
    /// The record was committed and published.
    Recorded,
    /// The ledger refused the record permanently.
    Refused(String),
}

/// The next step after a response from the ledger.
enum Step {
    Done(Option<EntryRef>),
    Again(String),
    /// The grant is unknown, so the record is appended without closing one.
    Append,
    Never(String),
}

/// Retries until the ledger gives a final response. Retries are safe: the ledger deduplicates a
/// close by its grant, and an append by the signatures of recent entries.
pub(super) async fn deliver(to: Arc<Arguments>, mut waiting: Waiting) -> Delivery {
    let key = waiting.key();
    let mut delay = to.retry.first;
    let entry = loop {
        let request = (to.ledger)(waiting.command.clone());
        let response = tokio::time::timeout(to.retry.timeout, request).await;
        match next_step(&waiting.command, response.unwrap_or(Err(LedgerError::Busy))) {
            Step::Done(entry) => break entry,
            Step::Never(why) => return Delivery::Refused(why),
            Step::Append => waiting.command = appended(waiting.command),
            Step::Again(why) => {
                tracing::warn!(%why, pause = ?delay, "the ledger has not accepted a record yet; will retry");
                tokio::time::sleep(jittered(delay)).await;
                delay = backoff(delay, &to.retry);
            }
        }
    };
    publish(&to, &waiting, entry).await;
    // Removal comes last, so that a crash cannot skip the publication.
    while let Err(why) = (to.outbox)(Outbox::Remove { key: key.clone() }).await {
        tracing::warn!(%why, "failed to remove a delivered record from the outbox");
        tokio::time::sleep(jittered(to.retry.max_delay)).await;
    }
    Delivery::Recorded
}

fn next_step(command: &Command, response: Result<Answer, LedgerError>) -> Step {
    let closes = matches!(command, Command::Close { .. });
    match response {
        Ok(Answer::Done { entry }) => Step::Done(entry),
        Ok(Answer::Refused(Refusal::AlreadyClosed(_))) => Step::Done(None),
        Ok(Answer::Refused(Refusal::StaleFence(_))) if closes => Step::Append,
        // These refusals are temporary: the node may be enrolled, or capacity freed.
        Ok(Answer::Refused(r @ (Refusal::UnknownNode(_) | Refusal::Full { .. }))) => {
            Step::Again(r.to_string())
        }
        Ok(Answer::Refused(r)) => Step::Never(r.to_string()),
        Ok(other) => Step::Never(format!("unexpected ledger response: {other:?}")),
        Err(e) => Step::Again(e.to_string()),
    }
}

fn appended(command: Command) -> Command {
    match command {
        Command::Close { entry, .. } => Command::Append { entry },
        other => other,
    }
}

async fn publish(to: &Arguments, waiting: &Waiting, entry: Option<EntryRef>) {
    let (Command::Close { entry: signed, .. } | Command::Append { entry: signed }) =
        &waiting.command
    else {
        return;
    };
    let Ok(record) = serde_json::from_slice(&signed.body) else {
        return;
    };
    let published = (to.recorded)(Recorded { record, entry });
    if tokio::time::timeout(to.retry.timeout, published)
        .await
        .is_err()
    {
        tracing::warn!("timed out notifying the subscriber of a committed record; continuing");
    }
}

fn backoff(delay: Duration, retry: &Retry) -> Duration {
    (delay * 2).min(retry.max_delay)
}

/// Returns 50 to 100 % of `delay`, so that nodes do not all retry at once after an election.
fn jittered(delay: Duration) -> Duration {
    // A fresh `RandomState` is seeded from the system's randomness.
    let share = RandomState::new().build_hasher().finish() % 512;
    delay / 2 + delay * share as u32 / 1024
}
