//! The ports of the executor's guards, and the circuit breakers.

use super::{CALL_TIMEOUT, Context, context_port};
use hale_consensus::ledger::RULES_WITH_SAFETY;
use hale_executor::guards;
use hale_model::decision::MAX_STEPS;
use hale_model::ledger::{Acquire, Answer, Command, HOST_SHARE_BREAKER, LedgerError, Refusal};
use hale_model::sync::lock;
use hale_model::{
    ExecutionId, ExecutionReport, IncidentId, OutcomeStatus, PlaybookName, ServiceName, Timestamp,
};
use hale_support::now;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{MappedMutexGuard, MutexGuard};

const HOUR: Duration = Duration::from_secs(3600);
/// The file that keeps the hourly count across restarts.
const RECENT_RUNS_FILE: &str = "unattended-runs.json";

/// A run and its incident.
type Run = (ExecutionId, IncidentId);
/// The runs that have been counted, with their times.
type Runs = BTreeMap<ExecutionId, Timestamp>;

/// The state of the circuit breakers.
#[derive(Debug, Default)]
pub(super) struct Safety {
    /// The unattended runs of the last hour; none until the file is read.
    runs: tokio::sync::Mutex<Option<Runs>>,
    /// The runs of each incident since its last success. Only the first is among `runs`.
    outages: Mutex<BTreeMap<IncidentId, Vec<ExecutionId>>>,
    spacing: super::spacing::Spacing,
    /// The runs for which the host share breaker has notified.
    notified: Mutex<BTreeMap<ExecutionId, Timestamp>>,
}

impl Safety {
    /// Makes the next run of an incident count again, so that a service that flaps trips the breaker.
    pub(super) fn end_outage(&self, incident: &IncidentId) {
        lock(&self.outages).remove(incident);
    }

    /// Returns whether a run is a step of an outage that has been counted, and has room for it.
    fn is_later_step(&self, counted: &Runs, (run, incident): &Run) -> bool {
        let mut outages = lock(&self.outages);
        outages.retain(|_, steps| steps.first().is_some_and(|run| counted.contains_key(run)));
        let steps = outages.get(incident);
        steps.is_some_and(|steps| steps.len() < MAX_STEPS || steps.contains(run))
    }

    /// Returns the runs of the last hour, unless they are `limit` and this one would be another.
    async fn admit(
        &self,
        dir: &Path,
        run: &Run,
        limit: u32,
        at: Timestamp,
    ) -> Result<MappedMutexGuard<'_, Runs>, String> {
        let mut runs = self.runs.lock().await;
        if runs.is_none() {
            let stored = tokio::fs::read(dir.join(RECENT_RUNS_FILE)).await;
            *runs = serde_json::from_slice(&stored.unwrap_or_default()).ok();
        }
        let mut runs = MutexGuard::map(runs, |runs| runs.get_or_insert_default());

        // A run in the future was counted before the clock was set back.
        runs.values_mut()
            .for_each(|started| *started = at.min(*started));
        runs.retain(|_, started| at.since(*started) < HOUR);

        let is_counted = runs.contains_key(&run.0) || self.is_later_step(&runs, run);
        if limit > 0 && runs.len() >= limit as usize && !is_counted {
            return Err(format!(
                "the circuit breaker has tripped: this host had {} unattended runs in the last hour \
                 (`breakers.runs_per_hour` is {limit})",
                runs.len()
            ));
        }
        Ok(runs)
    }

    /// Counts an unattended run unless `limit` runs began within the last hour. 0 is no limit. The
    /// steps of one outage count as one run.
    async fn count(&self, dir: &Path, run: Run, limit: u32, at: Timestamp) -> Result<(), String> {
        if limit == 0 {
            return Ok(());
        }
        let mut runs = self.admit(dir, &run, limit, at).await?;

        let is_later_step = self.is_later_step(&runs, &run);
        let (execution, incident) = run;
        if is_later_step {
            let mut outages = lock(&self.outages);
            let steps = outages.entry(incident).or_default();
            if !steps.contains(&execution) {
                steps.push(execution);
            }
            return Ok(());
        }
        runs.insert(execution.clone(), at);
        lock(&self.outages).insert(incident, vec![execution]);

        // A full disk must not stop the run that frees it. The count is still kept in memory.
        let bytes = serde_json::to_vec(&*runs).unwrap_or_default();
        let path = dir.join(RECENT_RUNS_FILE);
        let written = tokio::task::spawn_blocking(move || {
            hale_storage::data_dir::write_private(&path, &bytes)
        });
        if let Ok(Err(error)) = written.await {
            tracing::warn!(%error, "failed to save the count of unattended runs; a restart will reset it");
        }
        Ok(())
    }
}

impl Context {
    pub(super) fn guard_ports(self: &Arc<Self>) -> guards::Ports {
        guards::Ports {
            permit: context_port(
                self,
                |context, request: (PlaybookName, Option<ServiceName>)| async move {
                    context.levels(|levels| levels.permit(&request.0, request.1.as_ref()))
                },
            ),
            terms: context_port(
                self,
                |context, request: (PlaybookName, Option<ServiceName>)| async move {
                    context.terms(Some(&request.0), request.1.as_ref())
                },
            ),
            windows: context_port(self, |context, ()| async move {
                let consensus = &context.deps.consensus;
                let active = |l: &hale_consensus::Ledger| context.deps.windows.active(l);
                // A window that was just started on another node must already hold here.
                let fresh = consensus.read(active).await;
                fresh.unwrap_or_else(|_| consensus.read_stale(active))
            }),
            checks: context_port(self, |context, service| async move {
                context.report(&service).checks
            }),
            traces: context_port(self, |context, service| async move {
                let message = |reply| hale_telemetry::Message::Traces(service, reply);
                let telemetry = &context.slots.telemetry;
                telemetry.call(CALL_TIMEOUT, message).await.flatten()
            }),
            failing_dependency: context_port(self, Self::failing_dependency),
            too_soon: context_port(self, |context, (plan, is_starting)| async move {
                let spacing = &context.safety.spacing;
                spacing
                    .objection(&context.deps.data_dir, &plan, is_starting, now())
                    .await
            }),
            may_run: context_port(self, |context, run| async move {
                let limit = context.deps.config.current().breakers.runs_per_hour;
                let admitted = (context.safety).admit(&context.deps.data_dir, &run, limit, now());
                admitted.await.map(drop)
            }),
            count_run: context_port(self, |context, run| async move {
                let limit = context.deps.config.current().breakers.runs_per_hour;
                context
                    .safety
                    .count(&context.deps.data_dir, run, limit, now())
                    .await
            }),
        }
    }

    /// During a rolling upgrade, replaces the status that 0.5.0 cannot read. The reason keeps the
    /// detail.
    pub(super) fn downgrade_for_old_nodes(&self, mut report: ExecutionReport) -> ExecutionReport {
        let rules = self.read_stale(hale_consensus::Ledger::rules);
        if report.outcome.status == OutcomeStatus::WouldHaveRun && rules < RULES_WITH_SAFETY {
            report.outcome.status = OutcomeStatus::Escalated;
        }
        report
    }

    /// Proposes a command of the executor, and notifies once if the host share breaker delays a
    /// run.
    pub(super) async fn propose_for_run(
        self: Arc<Self>,
        command: Command,
    ) -> Result<Answer, LedgerError> {
        let Command::Acquire(request) = command else {
            return self.deps.consensus.propose(command).await;
        };
        let answer = self.request_lease(&request).await?;
        let Acquire {
            execution,
            playbook,
            service,
            ..
        } = request;
        if let Answer::Refused(Refusal::BudgetSpent {
            budget, limit_text, ..
        }) = &answer
            && budget == HOST_SHARE_BREAKER
        {
            let is_new = {
                let mut notified = lock(&self.safety.notified);
                notified.retain(|_, at| now().since(*at) < HOUR);
                notified.insert(execution, now()).is_none()
            };
            if is_new {
                tracing::warn!(%playbook, "the circuit breaker has tripped: {limit_text}");
                self.notifier
                    .breaker_tripped(&playbook, service, limit_text)
                    .await;
            }
        }
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_hourly_count_survives_a_restart_and_expires() {
        let dir = tempfile::tempdir().unwrap();
        let at = Timestamp::from_secs;
        let run = |n| (ExecutionId::at(at(0), n), IncidentId::at(at(0), n));
        let safety = Safety::default();
        for n in [1, 2, 2] {
            assert_eq!(safety.count(dir.path(), run(n), 2, at(10)).await, Ok(()));
        }
        let restarted = Safety::default();
        let refused = restarted.count(dir.path(), run(3), 2, at(3000)).await;
        assert!(refused.unwrap_err().contains("2 unattended runs"));
        assert_eq!(
            restarted.count(dir.path(), run(3), 0, at(3000)).await,
            Ok(())
        );
        assert_eq!(
            restarted.count(dir.path(), run(3), 2, at(3610)).await,
            Ok(())
        );
    }

    #[tokio::test]
    async fn the_steps_of_an_outage_count_once_but_a_flapping_service_trips_the_breaker() {
        let dir = tempfile::tempdir().unwrap();
        let at = Timestamp::from_secs(0);
        let incident = IncidentId::at(at, 1);
        let safety = Safety::default();
        let is_admitted = async |n| {
            let run = (ExecutionId::at(at, n), incident.clone());
            safety.count(dir.path(), run, 2, at).await.is_ok()
        };

        // The fault returns after a fix, while its incident is still open.
        assert!(is_admitted(0).await);
        safety.end_outage(&incident);
        for step in [1, 2, 3, 4, 5, 5] {
            assert!(is_admitted(step).await, "{step}");
        }
        assert!(!is_admitted(6).await);

        safety.end_outage(&incident);
        assert!(!is_admitted(2).await);
    }
}
