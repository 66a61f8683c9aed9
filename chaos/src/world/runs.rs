//! Opens incidents on the simulated hosts, and drives their runs with the real state machine.

use super::playbooks::setup;
use super::{Task, World};
use crate::event::What;
use hale_executor::journal::Intent;
use hale_executor::plan;
use hale_executor::run::{ActionResult, Effect, Event, Perform, Run, Verdict};
use hale_model::execution::Mode;
use hale_model::{Digest, ExecutionId, Incident, IncidentId, IncidentState, Severity, StepStatus};
use hale_playbooks::language::Action;
use serde_json::json;
use std::collections::BTreeMap;

impl World {
    pub(super) fn incident(&mut self, host: usize) {
        if !self.hosts[host].up || self.hosts[host].disk_full {
            return;
        }
        let entropy = self.rng.bits() as u32;
        let playbook = self.playbooks
            [usize::from(self.rng.chance(300) && self.shared_fault.is_none())]
        .clone();
        let incident = self.open_incident(host, entropy);
        let wall = self.wall(host);
        let execution = ExecutionId::at(wall, entropy);
        self.acquire_shared(host, &ExecutionId::at(wall, !entropy));
        let plan = plan::of(&incident, &playbook, BTreeMap::new(), execution.clone());
        let intent = Intent {
            actor: None,
            plan,
            incident,
            decision: None,
            mode: Mode::Autonomous,
            approval: None,
            started_at: wall,
        };
        let mut run = Run::new(setup(intent, playbook));
        let frozen = self.hosts[host].replica.ledger.frozen().is_some();
        let effects = run.on(self.clock(host), wall, Event::Frozen(frozen));
        self.hosts[host].runs.insert(execution.clone(), run);
        self.perform(host, &execution, effects);
        self.step(host, &execution, Event::Begin);
    }

    fn open_incident(&self, host: usize, entropy: u32) -> Incident {
        let wall = self.wall(host);
        Incident {
            id: IncidentId::at(wall, entropy),
            host: self.hosts[host].name.clone(),
            environment: "simulated".into(),
            service: None,
            tags: BTreeMap::new(),
            opened_at: wall,
            updated_at: wall,
            resolved_at: None,
            state: IncidentState::Open,
            severity: Severity::Critical,
            title: "simulated".into(),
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
            signature: Digest::ZERO,
            recurrence_30d: 0,
            earlier_fix: None,
            circumstances: Default::default(),
        }
    }

    pub(super) fn step(&mut self, host: usize, execution: &ExecutionId, event: Event) {
        let (clock, wall) = (self.clock(host), self.wall(host));
        let Some(run) = self.hosts[host].runs.get_mut(execution) else {
            return;
        };
        let effects = run.on(clock, wall, event);
        self.perform(host, execution, effects);
        let Some(run) = self.hosts[host].runs.get(execution) else {
            return;
        };
        if let Some(wake) = run.next_wake() {
            let ms = self.until(host, wake);
            let (now, at) = (self.now_ms, self.now_ms + ms);
            let woken = &mut self.hosts[host].wakes;
            let next = woken.entry(execution.clone()).or_insert(0);
            if *next <= now || at < *next {
                *next = at;
                self.reply(ms, host, execution.clone(), Event::Tick);
            }
        }
    }

    fn perform(&mut self, host: usize, execution: &ExecutionId, effects: Vec<Effect>) {
        for effect in effects {
            let execution = execution.clone();
            match effect {
                Effect::Journal { seq, record } => {
                    let at = &mut self.hosts[host];
                    let mut result = Err("no space left on device".to_owned());
                    if !at.disk_full {
                        // A crash may occur before the write, or between the write and its
                        // acknowledgement.
                        let records = at.journal.entry(execution.to_string()).or_default();
                        records.push((seq, record));
                        result = Ok(());
                    }
                    let ms = match at.disk_slow {
                        true => self.rng.within(500, 4_000),
                        false => self.rng.within(1, 20),
                    };
                    let event = Event::Journaled { seq, result };
                    self.reply(ms, host, execution, event);
                }
                Effect::Acquire { ask } => self.request_lease(host, execution, ask),
                Effect::Renew { ask, fence } => self.request_renewal(host, execution, ask, fence),
                Effect::Guard(guard) => {
                    let (ticket, verdict) = (guard.ticket, Verdict::Clear);
                    self.reply(1, host, execution, Event::Guarded { ticket, verdict });
                }
                Effect::Examine { ticket } => {
                    let service = hale_executor::run::ServiceState::Works;
                    self.reply(1, host, execution, Event::Examined { ticket, service });
                }
                Effect::Perform(perform) => self.act(host, execution, &perform),
                Effect::Stop { ticket } => self.ended(host, execution, ticket),
                Effect::KillChildren | Effect::Progress(_) => {}
                Effect::Finish(finished) => {
                    self.hosts[host].outbox.insert(execution.clone(), *finished);
                    self.hosts[host].runs.remove(&execution);
                    self.schedule(1, host, Task::SubmitReports);
                }
            }
        }
    }

    pub(super) fn reply(&mut self, ms: u64, host: usize, execution: ExecutionId, event: Event) {
        self.schedule(ms, host, Task::ForRun(execution, Box::new(event)));
    }

    fn act(&mut self, host: usize, execution: ExecutionId, perform: &Perform) {
        let Perform { ticket, step, .. } = perform;
        if let Action::Command(_) = step.action {
            let run = self.hosts[host].runs.get(&execution);
            let idempotent = run.is_none_or(|r| r.playbook().idempotent);
            self.emit(What::Acted {
                host,
                execution: execution.clone(),
                step: step.name.clone(),
                idempotent,
            });
        }
        let status = if !self.treat(host, &step.name) && self.rng.chance(120) {
            StepStatus::Failed
        } else {
            StepStatus::Success
        };
        let ms = self.rng.within(5, 8_000);
        let ticket = *ticket;
        let result = ActionResult::new(status, json!({}), "");
        let event = Event::Performed { ticket, result };
        self.reply(ms, host, execution, event);
    }

    fn ended(&mut self, host: usize, execution: ExecutionId, ticket: u64) {
        let result = ActionResult::new(StepStatus::Interrupted, json!({}), "stopped");
        let event = Event::Performed { ticket, result };
        self.reply(2, host, execution, event);
    }
}
