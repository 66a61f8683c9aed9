//! Replaces a run that has lost its lease by its successor, in the journal and in the actor.

use super::recovery::Found;
use super::shared::{Shared, retry};
use crate::journal::{self, Finished, JournalRecord, JournalWrite, Recovery};
use crate::run::Verdict;
use hale_model::Fence;
use hale_model::ledger::Scope;

/// Asks which run of another node has held a scope since a lease was granted.
#[derive(Debug, Clone)]
pub struct InterventionQuery {
    /// The scope.
    pub scope: Scope,
    /// The lease that was lost.
    pub since: Fence,
}

/// Submits a run's report and removes its journal records, `keys`. Returns its successor, if any.
pub(super) async fn submit_report(
    shared: &Shared,
    finished: Finished,
    keys: Vec<String>,
) -> Option<Found> {
    let Some(successor) = finished.successor.clone() else {
        shared.submit_report(finished, keys).await;
        return None;
    };
    let ports = &shared.ports;
    retry("failed to submit the report", || {
        (ports.finished)(finished.clone())
    })
    .await;
    let execution = successor.intent.plan.execution.clone();
    let undo_key = journal::undo_key(&successor.predecessor.execution);
    let rows = retry("failed to read the journal", || (ports.load_journal)(())).await;
    let undo = rows.into_iter().find(|(key, _)| *key == undo_key);
    let first = serde_json::to_vec(&JournalRecord::Successor(successor)).ok()?;
    let mut put = vec![(journal::key(&execution, 0), first)];
    put.extend(undo.map(|(_, bytes)| (journal::undo_key(&execution), bytes)));
    // One atomic write, so that a crash leaves exactly one of the two runs in the journal.
    let write = JournalWrite { put, remove: keys };
    retry("failed to journal the rollback", || {
        (ports.journal)(write.clone())
    })
    .await;
    let (_, records) = journal::read(&write.put).runs.pop_first()?;
    let Recovery::TakeUp(progressed) = journal::recover(&records) else {
        return None;
    };
    let intent = &progressed.intent;
    Some(Found {
        env: shared.env(&intent.incident, &intent.plan.params).await,
        keys: write.put.into_iter().map(|(key, _)| key).collect(),
        lease: None,
        progressed,
    })
}

/// Returns the verdict that stops a successor if another run has held its scope meanwhile.
///
/// This node's runs cannot have: a successor takes its predecessor's place among the running ones
/// before any that waits. Other nodes share only custom scopes with this one.
pub(super) async fn intervention(shared: &Shared, query: InterventionQuery) -> Option<Verdict> {
    if !matches!(query.scope, Scope::Custom(_)) {
        return None;
    }
    let scope = query.scope.clone();
    let why = match (shared.ports.intervention)(query).await {
        Ok(run) => format!("run {} has held {scope} since", run?),
        Err(why) => format!("cannot check whether another run has held {scope} since: {why}"),
    };
    Some(Verdict::Refused(why))
}
