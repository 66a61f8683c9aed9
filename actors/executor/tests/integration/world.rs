//! A mock ledger, journal, incident store and report sink. They survive a restart of the actor, as
//! the cluster and the disk survive a restart of a node.

use hale_executor::actor::{Arguments, Executor, Message, Ports, Question};
use hale_executor::journal::JournalWrite;
use hale_executor::{ExecutorConfig, Finished, Progress};
use hale_model::decision::Limit;
use hale_model::ledger::{Answer, Approval, ApprovalState, Command, Lease, LedgerError, Refusal};
use hale_model::port::port;
use hale_model::{
    ApprovalId, Confidence, Decision, Digest, Fence, Gate, HostName, Incident, IncidentId,
    IncidentState, Keypair, Match, PlaybookName, Route, ServiceName, Severity, Timestamp,
};
use hale_playbooks::language::{Playbook, Proof, ScopeKind, Signature, Step};
use ractor::{Actor, ActorRef};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;

use crate::support::{TIMEOUT, command, lookups, step, until};

#[derive(Default)]
pub(crate) struct Backend {
    pub journal: BTreeMap<String, Vec<u8>>,
    pub grants: BTreeMap<u64, Lease>,
    pub approvals: BTreeMap<ApprovalId, Approval>,
    pub incidents: BTreeMap<IncidentId, Incident>,
    pub finished: Vec<Finished>,
    pub progress: Vec<Progress>,
    /// How many of the reports have been searched for a run that a guard stopped.
    examined: usize,
    pub intents: usize,
    pub frozen: bool,
    /// The number of commands that were submitted to the ledger.
    pub ledger_writes: usize,
    fences: u64,
    /// The number of journal writes after which all writes hang, to simulate a crash.
    pub crash_after: Option<usize>,
    writes: usize,
    restarts: usize,
}

pub(crate) struct World {
    pub backend: Arc<Mutex<Backend>>,
    pub actor: ActorRef<Message>,
    handle: JoinHandle<()>,
    playbooks: Vec<Playbook>,
    pub config: ExecutorConfig,
}

pub(crate) fn key() -> Keypair {
    Keypair::from_seed(&[5; 32])
}

fn held_by(lease: &Lease) -> Answer {
    Answer::Refused(Refusal::Held {
        scope: lease.scope.clone(),
        fence: lease.fence,
        holder: lease.holder,
        playbook: lease.playbook.clone(),
    })
}

impl Backend {
    fn apply(&mut self, command: Command) -> Answer {
        self.ledger_writes += 1;
        let done = Answer::Done { entry: None };
        match command {
            Command::Acquire(request) => self.acquire(request),
            Command::Renew { fence, .. } => match self.grants.get(&fence.0) {
                Some(lease) if lease.live => Answer::Renewed { generation: 1 },
                _ => Answer::Refused(Refusal::StaleFence(fence)),
            },
            Command::AskApproval(approval) => {
                approval.entry.verify().expect("the request is signed");
                self.approvals.insert(approval.id.clone(), approval);
                done
            }
            Command::CloseApproval {
                approval,
                state,
                entry,
            } => {
                entry.verify().expect("the withdrawal is signed");
                self.approvals
                    .get_mut(&approval)
                    .expect("the request exists")
                    .state = state;
                done
            }
            other => panic!("unexpected command: {other:?}"),
        }
    }

    fn acquire(&mut self, request: hale_model::ledger::Acquire) -> Answer {
        request.entry.verify().expect("the intent is signed");
        if let Some(lease) = self
            .grants
            .values()
            .find(|l| l.execution == request.execution)
        {
            assert_eq!(
                lease.plan_digest, request.plan_digest,
                "one run has one plan"
            );
            return match lease.live {
                true => Answer::Granted {
                    fence: lease.fence,
                    ttl_ms: lease.ttl_ms,
                },
                false => Answer::Refused(Refusal::StaleFence(lease.fence)),
            };
        }
        if self.frozen {
            return Answer::Refused(Refusal::Frozen {
                by: "ana".into(),
                reason: "audit".into(),
            });
        }
        if let Some(l) = self
            .grants
            .values()
            .find(|l| l.live && l.scope.conflicts(&request.scope))
        {
            return held_by(l);
        }
        if let Some(id) = &request.approval {
            let approval = self.approvals.get_mut(id).expect("the request exists");
            assert_eq!(approval.state, ApprovalState::Approved);
            assert_eq!(approval.plan_digest, request.plan_digest);
            approval.state = ApprovalState::Used;
        }
        self.fences += 1;
        self.intents += 1;
        let fence = Fence(self.fences);
        let lease = Lease {
            fence,
            scope: request.scope,
            holder: request.holder,
            ttl_ms: request.ttl_ms,
            generation: 0,
            execution: request.execution,
            plan_digest: request.plan_digest,
            playbook: request.playbook,
            service: request.service,
            live: true,
        };
        self.grants.insert(fence.0, lease);
        Answer::Granted {
            fence,
            ttl_ms: request.ttl_ms,
        }
    }

    /// Closes the grant exactly once, as the audit actor does.
    fn finish(&mut self, finished: Finished) {
        let report = &finished.report;
        assert_eq!(report.fence, finished.close.map(|c| c.fence));
        let is_duplicate = self.finished.contains(&finished);
        if let Some(close) = finished.close {
            let closed = self.grants.remove(&close.fence.0);
            assert!(
                closed.is_some() != is_duplicate,
                "a grant is closed once: {close:?}"
            );
        }
        if !is_duplicate {
            self.finished.push(finished);
        }
    }

    /// Returns whether the node has reached its crash point or finished a run.
    pub(crate) fn has_stopped(&self) -> bool {
        self.crash_after.is_some_and(|n| self.writes > n) || !self.finished.is_empty()
    }

    fn write(&mut self, restarts: usize, write: JournalWrite) -> bool {
        // The tasks of a killed actor live on, unlike those of a killed process.
        if restarts != self.restarts {
            return false;
        }
        self.writes += 1;
        if self.crash_after.is_some_and(|n| self.writes > n) {
            return false;
        }
        self.journal.extend(write.put);
        write
            .remove
            .iter()
            .for_each(|key| drop(self.journal.remove(key)));
        true
    }
}

fn ports(backend: &Arc<Mutex<Backend>>) -> Ports {
    let with = || Arc::clone(backend);
    let [ledger, journal, load, sink, progress] = std::array::from_fn(|_| with());
    let [leases, approvals, incidents, freeze] = std::array::from_fn(|_| with());
    let (lookups, restarts) = (lookups(), backend.lock().unwrap().restarts);
    Ports {
        started: port(|_| async {}),
        changing: port(|_| async {}),
        intervention: port(|_| async { Ok(None) }),
        frozen: port(move |()| {
            let frozen = freeze.lock().unwrap().frozen;
            async move { Ok(frozen) }
        }),
        ledger: port(move |c| {
            let answer = ledger.lock().unwrap().apply(c);
            async move { Ok::<_, LedgerError>(answer) }
        }),
        journal: port(move |w| {
            let written = journal.lock().unwrap().write(restarts, w);
            async move {
                match written {
                    true => Ok(()),
                    false => std::future::pending().await,
                }
            }
        }),
        load_journal: port(move |()| {
            let rows = load.lock().unwrap().journal.clone().into_iter().collect();
            async move { Ok(rows) }
        }),
        finished: port(move |f| {
            sink.lock().unwrap().finish(f);
            async { Ok(()) }
        }),
        progress: port(move |p| {
            progress.lock().unwrap().progress.push(p);
            async {}
        }),
        leases: port(move |()| {
            let all = leases.lock().unwrap().grants.values().cloned().collect();
            async move { Ok(all) }
        }),
        approvals: port(move |()| {
            let all = approvals
                .lock()
                .unwrap()
                .approvals
                .values()
                .cloned()
                .collect();
            async move { Ok(all) }
        }),
        incident: port(move |id| {
            let found = incidents.lock().unwrap().incidents.get(&id).cloned();
            async move { found }
        }),
        readings: lookups.readings,
        secrets: lookups.secrets,
        tags: lookups.tags,
        guards: hale_executor::guards::Ports::unrestricted(),
    }
}

impl World {
    pub(crate) async fn start(playbooks: Vec<Playbook>) -> Self {
        Self::with(Arc::default(), playbooks, ExecutorConfig::default()).await
    }

    pub(crate) async fn with(
        backend: Arc<Mutex<Backend>>,
        playbooks: Vec<Playbook>,
        config: ExecutorConfig,
    ) -> Self {
        let arguments = Arguments {
            config: config.clone(),
            host: HostName::new("here").unwrap(),
            environment: "test".into(),
            playbooks: playbooks.iter().cloned().map(Into::into).collect(),
            keypair: key(),
            ports: ports(&backend),
        };
        let (actor, handle) = Actor::spawn(None, Executor, arguments).await.unwrap();
        Self {
            backend,
            actor,
            handle,
            playbooks,
            config,
        }
    }

    /// Kills the actor and starts a new one on the same data.
    pub(crate) async fn restart(self) -> Self {
        self.actor.kill();
        let _ = self.handle.await;
        self.backend.lock().unwrap().restarts += 1;
        self.backend.lock().unwrap().crash_after = None;
        Self::with(self.backend, self.playbooks, self.config).await
    }

    /// Returns a decision with the answers of its checks and guards, as the chooser makes it.
    pub(crate) async fn assess(
        &self,
        incident: &Incident,
        route: Route,
        playbook: &str,
    ) -> Decision {
        let mut decision = decision(incident, route, playbook);
        if route == Route::Escalate {
            return decision;
        }
        let question = |reply| {
            Message::Assess(Box::new(Question {
                incident: incident.clone(),
                decision: decision.clone(),
                reply,
            }))
        };
        let gates = self.actor.call(question, Some(TIMEOUT)).await;
        decision.assessed(gates.unwrap().unwrap());
        decision
    }

    pub(crate) async fn decide(&self, incident: &Incident, route: Route, playbook: &str) {
        let decision = self.assess(incident, route, playbook).await;
        self.publish(incident, decision).await;
    }

    pub(crate) async fn publish(&self, incident: &Incident, decision: Decision) {
        self.backend
            .lock()
            .unwrap()
            .incidents
            .insert(incident.id.clone(), incident.clone());
        let decision = Box::new(decision);
        let incident = Box::new(incident.clone());
        let wait = Some(TIMEOUT);
        let reply = self
            .actor
            .call(|reply| Message::Decided(incident, decision, reply), wait)
            .await;
        assert!(reply.unwrap().is_success());
    }

    pub(crate) async fn finished(&self, n: usize) -> Vec<Finished> {
        until("all reports have arrived", || {
            self.backend.lock().unwrap().finished.len() >= n
        })
        .await;
        until("nothing is left in the journal", || {
            self.backend.lock().unwrap().journal.is_empty()
        })
        .await;
        let backend = self.backend.lock().unwrap();
        assert!(backend.grants.is_empty(), "every grant is closed");
        assert_eq!(backend.finished.len(), n);
        backend.finished.clone()
    }

    /// Waits for a request. Like the scheduler, it decides again after a guard has stopped a run.
    pub(crate) async fn pending_request(&self) -> Approval {
        let waiting = || {
            let backend = self.backend.lock().unwrap();
            backend
                .approvals
                .values()
                .find(|a| a.state == ApprovalState::Waiting)
                .cloned()
        };
        let stopped = || {
            let backend = self.backend.lock().unwrap();
            let mut reports = backend.finished[backend.examined..]
                .iter()
                .map(|f| &f.report);
            reports
                .find(|report| report.continues_as_approval())
                .cloned()
        };
        until("a request is due", || {
            waiting().is_some() || stopped().is_some()
        })
        .await;

        if let Some(report) = stopped() {
            let count = self.backend.lock().unwrap().finished.len();
            self.backend.lock().unwrap().examined = count;
            let playbook = report.plan.unwrap().playbook;
            self.decide(&report.incident, Route::Execute, playbook.as_str())
                .await;
        }
        until("an approval request is pending", || waiting().is_some()).await;
        waiting().unwrap()
    }

    /// Approves, denies or expires a request.
    pub(crate) fn answer(&self, approval: &Approval, state: ApprovalState) {
        let mut answered = approval.clone();
        answered.state = state;
        answered.answered_by = Some("ana".into());
        let id = answered.id.clone();
        self.backend
            .lock()
            .unwrap()
            .approvals
            .insert(id, answered.clone());
        self.actor
            .cast(Message::ApprovalChanged(Box::new(answered)))
            .unwrap();
    }
}

pub(crate) fn incident(n: u32) -> Incident {
    let at = Timestamp::from_secs(1_770_000_000);
    Incident {
        id: IncidentId::at(at, n),
        host: HostName::new("here").unwrap(),
        environment: "test".into(),
        service: Some(ServiceName::new("shop").unwrap()),
        tags: BTreeMap::new(),
        opened_at: at,
        updated_at: at,
        resolved_at: None,
        state: IncidentState::Open,
        severity: Severity::Critical,
        title: "shop is down".into(),
        anomalies: vec![],
        events: vec![],
        traces: None,
        cause: None,
        changes: vec![],
        holders: vec![],
        peers: vec![],
        symptoms: vec![],
        root: None,
        dependency_recovered_at: None,
        cause_kind: None,
        urgency: hale_model::Urgency::None,
        top_consumers: vec![],
        signature: Digest::of(b"shop"),
        recurrence_30d: 0,
        earlier_fix: None,
        circumstances: Default::default(),
    }
}

pub(crate) fn decision(incident: &Incident, route: Route, playbook: &str) -> Decision {
    let chosen = Match {
        playbook: PlaybookName::new(playbook).unwrap(),
        version: "1.0.0".into(),
        similarity: 0.93,
        features: BTreeMap::new(),
        findings: vec![],
    };
    Decision {
        incident: incident.id.clone(),
        at: incident.opened_at,
        text: "shop is down".into(),
        matches: vec![chosen],
        confidence: Confidence {
            similarity: 0.93,
            total: 0.93,
            ..Confidence::default()
        },
        route,
        rationale: "it fits".into(),
        gates: Vec::from_iter(Limit::to(route).map(|limit| Gate {
            name: "level".into(),
            passed: false,
            value: "the playbook may not run unattended".into(),
            needed: "execute".into(),
            flip: "a rule".into(),
            objection: Some(limit.into()),
        })),
        read_by: "a glance at its words".into(),
        guard_gates: vec![],
        grounds: None,
        remarks: vec![],
        took_us: 5,
        standing: None,
    }
}

/// Returns a step that appends its name to a file.
pub(crate) fn logging_step(name: &str, file: &Path) -> Step {
    let script = format!("echo {name} >> {}", file.display());
    step(name, command(&["sh", "-c", &script]))
}

/// Returns a playbook in which every step appends its name to a file.
pub(crate) fn playbook(name: &str, file: &Path) -> Playbook {
    let undo = |n: &str, of: &str| Step {
        undoes: Some(of.into()),
        ..logging_step(n, file)
    };
    Playbook {
        treats: vec![],
        name: PlaybookName::new(name).unwrap(),
        version: "1.0.0".into(),
        description: "revives the shop".into(),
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
        idempotent: true,
        services: vec!["shop".into()],
        aliases: vec![],
        not_when: vec![],
        signature: Signature::default(),
        max_route: Route::Execute,
        scope: ScopeKind::Service,
        max_duration: Duration::from_secs(60),
        proof: Proof::Proven,
        target: vec![],
        diagnose: vec![],
        parameters: vec![],
        pre_execution_checks: vec![logging_step("check", file)],
        steps: vec![logging_step("first", file), logging_step("second", file)],
        verification: vec![logging_step("verify", file)],
        rollback: vec![undo("undo_first", "first"), undo("undo_second", "second")],
        no_rollback_reason: None,
        references: vec![],
        digest: Digest::of(name.as_bytes()),
    }
}

pub(crate) fn logged_steps(file: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}
