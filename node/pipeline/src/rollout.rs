//! Reports whether this host's runs have helped, and passes on what a rollout means for the others.

use super::Context;
use hale_consensus::ledger::limits::TURN_TTL;
use hale_consensus::ledger::rollout::{Health, Observer};
use hale_decision::paging::Event;
use hale_model::briefing::Activity;
use hale_model::ledger::{Acquire, Answer, Command, LedgerError, Refusal};
use hale_model::sync::lock;
use hale_model::{ExecutionId, Incident, Plan, ServiceName};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Limit on the remembered runs. One whose incident resolves while it waits is never removed.
const MAX_WAITING: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Rollouts {
    /// Signals that the ledger may have a new trial to watch.
    pub(super) changed: Notify,
    /// The runs that wait for their turn, each with the time at which the ledger said so. The time is
    /// absent after any later request, which may have been granted.
    waiting: Mutex<BTreeMap<ExecutionId, Option<Instant>>>,
}

/// Returns the service of an open incident, and its state.
fn health_of(incident: &Incident) -> Option<(ServiceName, Health)> {
    let service = incident
        .service
        .clone()
        .filter(|_| incident.resolved_at.is_none())?;
    let harm = incident.symptoms.iter().filter(|s| s.is_measured_harm());
    let states = harm.map(|s| s.ended_at.map_or(Health::Failing, |_| Health::Healthy));
    Some((service, states.max().unwrap_or(Health::Unclear)))
}

impl Context {
    pub(super) async fn observe_trials(self: Arc<Self>) {
        let (mut observer, start) = (Observer::default(), Instant::now());
        let node = self.deps.key.node_id();
        loop {
            let services = self.paging.select(health_of);
            let health = |service: &ServiceName| {
                let own = services.iter().filter(|(name, _)| name == service);
                own.map(|(_, health)| *health)
                    .max()
                    .unwrap_or(Health::Healthy)
            };
            for verdict in
                self.read_stale(|ledger| observer.poll(start.elapsed(), ledger, node, health))
            {
                if let Err(error) = self.deps.consensus.propose(verdict).await {
                    tracing::debug!(%error, "failed to report the result of a run; retrying");
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            if observer.is_idle() {
                self.rollouts.changed.notified().await;
            }
        }
    }

    /// Requests a lease. A run that awaits its turn is answered from this node's copy of the ledger,
    /// because it asks every second, and every node of the cluster would have to apply each request.
    pub(super) async fn request_lease(&self, request: &Acquire) -> Result<Answer, LedgerError> {
        // A run that waits must notice if the host ahead of it is lost.
        self.rollouts.changed.notify_one();
        let awaits_turn = self.read_stale(|ledger| ledger.awaits_turn(request));
        if let Some(refused_at) = lock(&self.rollouts.waiting).get_mut(&request.execution) {
            *refused_at = refused_at.filter(|at| awaits_turn && at.elapsed() < TURN_TTL * 2 / 3);
            if refused_at.is_some() {
                return Ok(Answer::Refused(Refusal::AwaitsTurn));
            }
        }
        let command = Command::Acquire(request.clone());
        let answer = self.deps.consensus.propose(command).await?;
        self.on_lease_response(request, &answer).await;
        Ok(answer)
    }

    /// Keeps a page true while its run waits, and announces a rollout that has stopped.
    async fn on_lease_response(&self, request: &Acquire, answer: &Answer) {
        #[derive(serde::Deserialize)]
        struct Intent {
            plan: Plan,
        }
        let (run, playbook) = (&request.execution, request.playbook.clone());
        let activity = match answer {
            Answer::Refused(Refusal::RolloutStopped {
                fix,
                hosts,
                is_first: true,
            }) => {
                return self.notifier.rollout_stopped(request, fix, hosts).await;
            }
            Answer::Refused(Refusal::AwaitsTurn) => {
                let mut waiting = lock(&self.rollouts.waiting);
                if waiting.len() >= MAX_WAITING {
                    waiting.pop_first();
                }
                waiting
                    .insert(run.clone(), Some(Instant::now()))
                    .is_none()
                    .then_some(Activity::AwaitingTurn(playbook))
            }
            Answer::Granted { .. } => lock(&self.rollouts.waiting)
                .remove(run)
                .map(|_| Activity::Running(playbook)),
            _ => None,
        };
        if let Some(activity) = activity
            && let Ok(Intent { plan }) = serde_json::from_slice(&request.entry.body)
        {
            self.paging.on(&plan.incident, Event::Running(activity));
        }
    }
}
