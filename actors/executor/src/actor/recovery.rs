//! After a start: what a node that died left in its journal and in the ledger.

use super::driver::{Start, look_up};
use super::shared::{Shared, persist, wall};
use super::{Message, State, approvals, succession};
use crate::journal::{self, Asked, Finished, Intent, Progressed, Recovery};
use crate::run::Setup;
use hale_model::execution::Mode;
use hale_model::ledger::{Approval, ApprovalState, Lease};
use hale_model::{Incident, IncidentId, IncidentState, OutcomeStatus, redact};
use hale_playbooks::{Env, Playbook, settle};
use ractor::ActorRef;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How often an incident that is not known yet is looked up.
const MAX_INCIDENT_LOOKUPS: u32 = 12;
const INCIDENT_LOOKUP_DELAY: Duration = Duration::from_millis(250);

/// What a dead node left.
pub struct Recovered {
    /// Reports that nobody may have taken, with the keys they are kept under.
    over: Vec<(Finished, Vec<String>)>,
    /// Runs that were cut off.
    runs: Vec<Found>,
    questions: Vec<(Asked, Option<Approval>)>,
    /// Grants of this node that no journal knows of.
    orphans: Vec<Lease>,
    /// Incidents that are open now, of those that were asked about.
    open: BTreeSet<IncidentId>,
    is_frozen: bool,
}

/// A run to continue from its journal records.
pub struct Found {
    pub(super) progressed: Box<Progressed>,
    pub(super) keys: Vec<String>,
    pub(super) lease: Option<Lease>,
    pub(super) env: Env,
}

/// Looks for it beside the mailbox: the ledger may need a moment to answer.
pub(super) fn look(shared: Arc<Shared>, myself: ActorRef<Message>) {
    tokio::spawn(async move {
        let recovered = find(&shared).await;
        let _ = myself.cast(Message::Recovered(Box::new(recovered)));
    });
}

async fn find(shared: &Shared) -> Recovered {
    let ports = &shared.ports;
    let rows = persist("failed to read the journal", || (ports.load_journal)(())).await;
    let found = journal::read(&rows);
    for (key, why) in &found.unreadable {
        tracing::error!(%key, "skipping an unreadable journal record: {why}");
    }
    // A read through the leader: what it answers is what holds, not what this node remembers.
    let leases = look_up("failed to read the leases", &ports.leases).await;
    let own: Vec<Lease> = leases
        .into_iter()
        .filter(|l| l.holder == shared.node())
        .collect();
    let mut out = Recovered {
        over: vec![],
        runs: vec![],
        questions: vec![],
        orphans: own
            .iter()
            .filter(|l| !found.runs.contains_key(l.execution.as_str()))
            .cloned()
            .collect(),
        open: BTreeSet::new(),
        is_frozen: look_up("failed to read the cluster's freeze state", &ports.frozen).await,
    };
    let key_of = |id: &str| {
        let prefix = format!("{id}/");
        rows.iter()
            .map(|(k, _)| k)
            .filter(|k| k.starts_with(&prefix))
            .cloned()
            .collect::<Vec<_>>()
    };
    for (id, records) in &found.runs {
        let lease = own.iter().find(|l| l.execution.as_str() == id).cloned();
        match journal::recover(records) {
            Recovery::HandOver(finished, _) if finished.successor.is_some() => {
                out.runs
                    .extend(succession::hand_over(shared, *finished, key_of(id)).await);
            }
            Recovery::HandOver(finished, _) => out.over.push((*finished, key_of(id))),
            Recovery::TakeUp(progressed) => {
                // The predecessor's own report closes its lease, and may still be in the outbox.
                let predecessor = progressed.predecessor.as_ref().map(|p| &p.execution);
                out.orphans.retain(|l| Some(&l.execution) != predecessor);
                let intent = &progressed.intent;
                let env = shared.env(&intent.incident, &intent.plan.params).await;
                out.runs.push(Found {
                    keys: key_of(id),
                    lease,
                    env,
                    progressed,
                });
            }
            Recovery::Lost => {
                tracing::error!(run = %id, "cannot recover the run: its first journal record is missing");
                out.orphans.extend(lease);
            }
        }
    }
    if !found.questions.is_empty() {
        let known = look_up("failed to read the approvals", &ports.approvals).await;
        let by_id: BTreeMap<_, _> = known.into_iter().map(|a| (a.id.clone(), a)).collect();
        let with = |q: Asked| {
            let known = by_id.get(&q.approval.id).cloned();
            (q, known)
        };
        out.questions = found.questions.into_iter().map(with).collect();
    }
    let runs = out
        .runs
        .iter()
        .map(|r| r.progressed.intent.plan.incident.clone());
    let asked = out.questions.iter().map(|(q, _)| q.plan.incident.clone());
    for id in runs.chain(asked).collect::<BTreeSet<_>>() {
        let incident = known_incident(shared, &id).await;
        if incident.is_some_and(|i| i.state == IncidentState::Open) {
            out.open.insert(id);
        }
    }
    out
}

/// An incident as it is now. Whoever knows may be starting too, so that no answer is not at once
/// taken for an incident that is over.
async fn known_incident(shared: &Shared, id: &IncidentId) -> Option<Incident> {
    for _ in 0..MAX_INCIDENT_LOOKUPS {
        let found = (shared.ports.incident)(id.clone()).await;
        if found.is_some() {
            return found;
        }
        sleep(INCIDENT_LOOKUP_DELAY).await;
    }
    None
}

impl State {
    pub(super) async fn recovered(&mut self, myself: &ActorRef<Message>, recovered: Recovered) {
        let Recovered {
            over,
            runs,
            questions,
            orphans,
            open,
            is_frozen,
        } = recovered;
        self.is_frozen.get_or_insert(is_frozen);
        for (finished, keys) in over {
            // Its own report closes the grant.
            if let (Some(plan), Some(_)) = (&finished.report.plan, finished.close) {
                self.grants.ended(&plan.execution, true);
            }
            let shared = Arc::clone(&self.shared);
            tokio::spawn(async move { shared.hand_over(finished, keys).await });
        }
        for lease in orphans {
            self.grants.ended(&lease.execution, true);
            self.close_orphan(lease);
        }
        let resumed: BTreeSet<_> = runs
            .iter()
            .filter_map(|r| r.progressed.intent.approval.clone())
            .collect();
        for found in runs {
            let intent = &found.progressed.intent;
            let is_manual = matches!(intent.mode, Mode::Manual { .. });
            let is_open = is_manual || open.contains(&intent.plan.incident);
            self.take_up(myself, found, is_open);
        }
        for (asked, known) in questions {
            if !resumed.contains(&asked.approval.id) {
                let is_open = open.contains(&asked.plan.incident);
                self.approval_recovered(myself, asked, known, is_open);
            }
        }
        let early = self.early.take().unwrap_or_default();
        for lease in self.grants.take() {
            self.granted(lease);
        }
        for said in early {
            self.take(myself, said).await;
        }
    }

    /// The ledger granted this node a lease. Until the journal is read, it is only remembered.
    pub(super) fn granted(&mut self, lease: Lease) {
        let runs = self.early.is_some() || self.running.contains_key(&lease.execution);
        let left = self.grants.granted(lease, runs);
        left.into_iter().for_each(|lease| self.close_orphan(lease));
    }

    /// Closes a grant that no run knows of, if the ledger still has it.
    pub(super) fn close_orphan(&self, lease: Lease) {
        let shared = Arc::clone(&self.shared);
        tokio::spawn(async move {
            let open = look_up("failed to read the leases", &shared.ports.leases).await;
            if open.iter().any(|l| l.fence == lease.fence) {
                let (execution, fence) = (&lease.execution, lease.fence);
                tracing::error!(%execution, %fence, "closing a lease that belongs to no known run as abandoned");
                let finished = journal::orphan(&lease, &shared.environment, &shared.host, wall());
                shared.report(finished, vec![]);
            }
        });
    }

    pub(super) fn take_up(&mut self, myself: &ActorRef<Message>, found: Found, is_open: bool) {
        let Found {
            progressed,
            keys,
            lease,
            mut env,
        } = found;
        if let Some(predecessor) = &progressed.predecessor {
            self.grants.ended(&predecessor.execution, true);
        }
        let plan = &progressed.intent.plan;
        let playbook = self.playbook(&plan.playbook);
        let playbook = playbook.filter(|p| p.digest == plan.playbook_digest);
        let is_same = playbook.is_some();
        let Some(playbook) = playbook
            .filter(|p| restore_params(&progressed.intent, p, &mut env))
            .map(|p| p.as_ref().clone())
        else {
            let cause = match is_same {
                true => "its parameters contain a secret, which was not stored".to_owned(),
                false => format!(
                    "playbook `{}` {} was changed or removed",
                    plan.playbook, plan.version
                ),
            };
            let why = format!("the node stopped during the run, and {cause}");
            self.grants.ended(&plan.execution, lease.is_some());
            let finished = journal::abandoned(*progressed, lease.as_ref(), wall(), &why);
            return self.shared.report(finished, keys);
        };
        tracing::info!(execution = %plan.execution, "resuming an interrupted run");
        self.shared.bind_target(&playbook, &mut env);
        let intent = progressed.intent.clone();
        let setup = Box::new(Setup {
            intent,
            playbook,
            env,
            limits: self.shared.limits(),
        });
        self.start(
            myself,
            Start::Found {
                setup,
                progressed,
                lease: lease.map(Box::new),
                is_open,
            },
        );
    }

    fn approval_recovered(
        &mut self,
        myself: &ActorRef<Message>,
        asked: Asked,
        known: Option<Approval>,
        is_open: bool,
    ) {
        let id = asked.approval.id.clone();
        let state = known.as_ref().map(|k| k.state);
        if matches!(state, Some(ApprovalState::Used | ApprovalState::Superseded)) {
            // Its run, or its report, has records of its own.
            return self.forget(&id);
        }
        self.pending_approvals.insert(id, asked.clone());
        self.watch_spared(myself, &asked);
        let is_answered = matches!(state, Some(ApprovalState::Denied | ApprovalState::Expired));
        // A manual run without an incident has no signals that could have ended.
        let has_signals = !asked.incident.anomalies.is_empty() || !asked.incident.events.is_empty();
        let is_open = is_open || (asked.decision.is_none() && !has_signals);
        match known {
            _ if !is_open && !is_answered => {
                let why = "the signals returned to normal";
                self.withdraw(&asked, why);
                let why = format!("{why}; nothing was run");
                self.close(&asked, OutcomeStatus::SelfResolved, why, Mode::Autonomous);
            }
            // It never reached the ledger.
            None => approvals::submit(Arc::clone(&self.shared), myself.clone(), asked),
            Some(known) => self.approval_changed(myself, known),
        }
    }
}

/// Settles again the parameters that the journal holds redacted. Returns false if a value is lost, as
/// one that an operator gave for a manual run is.
fn restore_params(intent: &Intent, playbook: &Playbook, env: &mut Env) -> bool {
    let is_manual = matches!(intent.mode, Mode::Manual { .. });
    let settled = settle(playbook, env, &BTreeMap::new()).unwrap_or_default();
    let mut stored = intent.plan.params.iter();
    stored.all(|(name, value)| {
        if !value.to_string().contains(redact::MASK) {
            return true;
        }
        let is_it = |again: &&Value| !is_manual && redact::field(name, (*again).clone()) == *value;
        let found = settled.get(name).filter(is_it).zip(env.get_mut("params"));
        found
            .map(|(again, params)| params[name] = again.clone())
            .is_some()
    })
}
