//! Holds a start that a service's snapshot shows to be dangerous: one of its mounts is gone, or it
//! was a primary with replicas. No mode, rule or setting opts out.

mod hazard;

use super::subject::Subject;
use super::{Answer, Guards, Steps, Verdict, runner, target_of, unknown_gate};
use hale_host::proc::{self, mounts};
use hale_host::unit::propagation;
use hale_host::{ReadError, reading};
use hale_model::{Decision, Gate, ServiceName};
use hale_playbooks::effects::{Effect, Target};
use hale_playbooks::language::Step;
use hale_snapshots::known_good::Store;
use hazard::Hazard;
use serde_json::Value;
use std::path::Path;

pub(crate) use hazard::is_start_hazard;

const PREDICATE: &str = "starts a former primary or a service without its volume";

/// The hazards of a service, or why they are unknown.
type Hazards = Result<Vec<Hazard>, ReadError>;

/// What a step does to a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Contact {
    Starts,
    /// It changes the host on the service's behalf.
    Repairs,
    None,
}

/// Makes a decision name the hazards that exist now, and no earlier ones.
pub(crate) fn replace_start_hazards(decision: &mut Decision, gates: &[Gate]) {
    decision
        .gates
        .retain(|known| !is_start_hazard(known) && !gates.contains(known));
    decision.assessed(gates.iter().cloned());
}

/// Describes the hazards of a service that is down, for an operator who may start it by hand.
pub(crate) async fn start_warnings(store: &Store, service: &ServiceName) -> Vec<String> {
    let Ok(Some(snapshot)) = store.latest(service) else {
        return vec![];
    };
    let read = move || {
        let hazards = Hazard::all(&snapshot, &mounts::all()?);
        Ok(match &snapshot.unit {
            Some(unit) if !hazards.is_empty() && proc::in_unit(unit)?.is_empty() => hazards
                .iter()
                .map(|hazard| hazard.gate(unit).value)
                .collect(),
            _ => Vec::new(),
        })
    };
    reading::scan("the mounts", read).await.unwrap_or_default()
}

impl Guards<'_> {
    /// Requires approval of each hazard. An approval covers only those that its request named.
    pub(super) async fn known_good(
        &self,
        steps: &Steps<'_>,
        is_first: bool,
    ) -> Result<(), Verdict> {
        // An approved run that has begun must be able to finish.
        let approved = self.intent.decision.as_ref().filter(|_| is_first);
        let objection: fn(Gate) -> Verdict = match approved {
            _ if self.is_unattended() => Verdict::NeedsApproval,
            Some(_) => {
                |gate| Verdict::Refused(format!("the approval does not cover this: {}", gate.value))
            }
            None => return Ok(()),
        };
        let is_new =
            |gate: &Gate| self.is_unattended() || !approved.is_some_and(|d| d.gates.contains(gate));
        match Box::pin(self.hazards_of(steps)).await {
            Ok(gates) => {
                let mut new = gates.into_iter().filter(is_new);
                new.try_for_each(|gate| self.object(objection(gate)))
            }
            Err(error) => self.apply("the run", PREDICATE, Answer::Unknown(error)),
        }
    }

    /// Returns the hazards that a request must name, so that its approval covers them.
    pub(crate) async fn start_hazards(&self) -> Vec<Gate> {
        let found = Box::pin(self.hazards_of(&self.steps_from(0))).await;
        found.unwrap_or_else(|error| vec![unknown_gate("the run", PREDICATE, &error)])
    }

    async fn hazards_of(&self, steps: &Steps<'_>) -> Result<Vec<Gate>, ReadError> {
        let mut steps = [&steps.certain[..], &steps.possible[..]].concat();
        let position = |step: &Step| self.playbook.steps.iter().position(|s| s.name == step.name);
        steps.sort_by_key(|step| position(step).unwrap_or(usize::MAX));
        let mut gates = vec![];
        for (subject, mut hazards) in self.endangered(&steps).await? {
            for step in &steps {
                let contact = self.contact(step, &subject).await?;
                let hazards = match &mut hazards {
                    Ok(hazards) => hazards,
                    Err(_) if contact == Contact::None => continue,
                    Err(error) => return Err(error.clone()),
                };
                hazards.retain(|hazard| {
                    let point = hazard.mount_point();
                    // A later step is examined again when it is due, with the mounts of that time.
                    let is_mounted = point.is_some_and(|point| self.mounts(step, point));
                    let writes =
                        |point| contact == Contact::Repairs || self.changes_below(step, point);
                    let objects =
                        contact == Contact::Starts || !is_mounted && point.is_some_and(writes);
                    gates.extend(objects.then(|| hazard.gate(&subject.name)));
                    !objects && !is_mounted
                });
            }
        }
        Ok(gates)
    }

    /// Returns the services and named units that have hazards or an unreadable snapshot.
    async fn endangered(&self, steps: &[&Step]) -> Result<Vec<(Subject, Hazards)>, ReadError> {
        let mut subjects: Vec<Subject> = self.services.keys().map(|s| self.of_service(s)).collect();
        for effect in steps.iter().flat_map(|step| step.effects(self.env)) {
            if let Some(Target::Unit(unit)) = target_of(&effect)
                && subjects.iter().all(|known| known.name != *unit)
            {
                subjects.extend(Some(self.of_unit(unit)).filter(|s| s.service.is_none()));
            }
        }
        let store = self.tools.resources.known_good.clone();
        let read = move || {
            let (mounted, mut found) = (mounts::all(), vec![]);
            for subject in subjects {
                let snapshot = match &subject.service {
                    Some(service) => store.latest(service),
                    None => store.of_unit(&subject.name),
                };
                let hazards = match (snapshot, &mounted) {
                    (Ok(None), _) => continue,
                    (Ok(Some(snapshot)), Ok(mounted)) => Ok(Hazard::all(&snapshot, mounted)),
                    (Err(error), _) => Err(error),
                    (_, Err(error)) => Err(error.clone()),
                };
                if !hazards.as_ref().is_ok_and(Vec::is_empty) {
                    found.push((subject, hazards));
                }
            }
            Ok(found)
        };
        reading::scan("the mounts", read).await
    }

    async fn contact(&self, step: &Step, subject: &Subject) -> Result<Contact, ReadError> {
        let mut effects = step.effects(self.env);
        if step.action.runs_a_script(self.env) {
            effects.push(Effect::Restart(Target::Service));
        }
        for effect in &effects {
            if Box::pin(self.starts(effect, subject)).await? {
                return Ok(Contact::Starts);
            }
        }
        let is_own = subject.service.is_some() && subject.service == self.intent.plan.service;
        Ok(match is_own && step.is_change(self.env) {
            true => Contact::Repairs,
            false => Contact::None,
        })
    }

    /// Returns whether an effect leads to a new process of the subject. A stop does: systemd, a
    /// later step or the rollback starts the service again.
    async fn starts(&self, effect: &Effect, subject: &Subject) -> Result<bool, ReadError> {
        let (Effect::Start(target) | Effect::Restart(target) | Effect::Stop(target)) = effect
        else {
            return Ok(false);
        };
        let named = self.subject(target).await?;
        if let Some(chosen) = &named.chosen {
            let processes = proc::existing(&subject.pids().await?)?;
            let main = processes.iter().min_by_key(|p| (p.started_ticks, p.pid));
            return Ok(main.is_some_and(|main| chosen.contains(&main.pid)));
        }
        if !matches!(effect, Effect::Start(_))
            && self
                .propagates(&named, subject, propagation::RESTARTS)
                .await?
        {
            return Ok(true);
        }
        let is_up = match subject.unit {
            Some(_) => self.unit(subject).await?.get("ActiveState") == "active",
            None => !subject.pids().await?.is_empty(),
        };
        Ok(!is_up
            && !matches!(effect, Effect::Stop(_))
            && self
                .propagates(&named, subject, propagation::STARTS)
                .await?)
    }

    async fn propagates(
        &self,
        from: &Subject,
        to: &Subject,
        relations: &str,
    ) -> Result<bool, ReadError> {
        let is_same = from.name == to.name || from.service.is_some() && from.service == to.service;
        match (&from.unit, &to.unit) {
            (Some(from), Some(to)) if !is_same => {
                propagation::reaches(from, to, relations, runner(&self.stop)).await
            }
            _ => Ok(is_same),
        }
    }

    /// Returns whether a step may mount the file system at a point.
    fn mounts(&self, step: &Step, point: &Path) -> bool {
        step.effects(self.env).iter().any(|effect| match effect {
            Effect::Reverse(w) if w.verbs.contains(&"umount") => {
                w.object.is_empty() || point == Path::new(&w.object)
            }
            Effect::Start(Target::Unit(unit)) | Effect::Restart(Target::Unit(unit)) => {
                unit.ends_with(".mount")
            }
            _ => false,
        })
    }

    /// Returns whether a step is a change that names a path at or below another.
    pub(super) fn changes_below(&self, step: &Step, point: &Path) -> bool {
        let is_below = |value: &Value| {
            let text = value.as_str().unwrap_or_default();
            let mut words = text.split([' ', '=', '"', '\'', ';']).chain([text]);
            words.any(|word| Path::new(word).starts_with(point))
        };
        let mut values = step
            .action
            .templates()
            .into_iter()
            .flat_map(|t| t.render(self.env));
        step.is_change(self.env)
            && values
                .any(|v| is_below(&v) || v.as_array().is_some_and(|all| all.iter().any(is_below)))
    }
}
