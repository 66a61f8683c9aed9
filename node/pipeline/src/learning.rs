//! Records what ended an outage that Hale did not fix, and recalls it when the outage returns.

mod stages;
mod suspects;

use super::{Context, timeline};
use hale_consensus::ledger::RULES_WITH_STANDING;
use hale_facts::facts::{recent_acts, snapshots};
use hale_model::cause::Kind;
use hale_model::change::Change;
use hale_model::diagnosis::{Diagnosis, Verdict};
use hale_model::history::Harm;
use hale_model::learned::{Action, EarlierFix, Evidence, LearnedFix, Resolution, Verb};
use hale_model::ledger::Command;
use hale_model::notify::{Notice, NoticeKind};
use hale_model::sync::lock;
use hale_model::{Incident, IncidentId, ServiceName, Timestamp, Urgency};
use hale_support::now;
use stages::Stages;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use suspects::Suspects;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};

const MAX_NAMED_CHANGES: usize = 3;
/// How long a closing message waits for the reading of what ended its outage.
const READING_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known of the current outages. A restart of the node forgets it.
#[derive(Debug, Default)]
pub(super) struct Learning {
    stages: Mutex<BTreeMap<IncidentId, Stages>>,
    /// Shared while the end of an outage is read.
    reading: Arc<RwLock<()>>,
}

impl Learning {
    /// Waits until the outages that have just ended have their resolution.
    pub(super) async fn settled(&self) {
        let _ = tokio::time::timeout(READING_TIMEOUT, self.reading.write()).await;
    }
}

impl Context {
    /// Adds to a measurement what ended the last outage with its evidence.
    pub(super) fn recall_fix(&self, mut incident: Incident, measurement: &mut Diagnosis) {
        measurement.apply_to(&mut incident);
        let Some((service, evidence)) = self.note_evidence(&incident, false) else {
            return;
        };
        let mut fix = self.read_stale(|ledger| ledger.earlier_fix(service, &evidence).cloned());

        // Another host may run services that this one lacks.
        let is_here = |action: &Action| action.unit().is_some() || self.is_watched(&action.target);
        if let Some(fix) = fix.as_mut().filter(|fix| !fix.actions.iter().all(is_here)) {
            fix.actions.clear();
        }
        measurement.earlier_fix = fix.filter(|fix| fix.incident != incident.id).map(Box::new);
    }

    /// Remembers how an outage shows now. Returns its service and that evidence.
    pub(super) fn note_evidence<'a>(
        &self,
        incident: &'a Incident,
        is_decision: bool,
    ) -> Option<(&'a ServiceName, Evidence)> {
        let service = incident.service.as_ref()?;
        incident.failures().find(|one| one.ended_at.is_none())?;
        let evidence = Evidence::of(incident);
        if is_decision {
            let has_check = !self.terms(None, Some(service)).checks.is_empty();
            self.deps.history.change(&incident.id, |summary| {
                summary
                    .harm
                    .evidence
                    .get_or_insert_with(|| evidence.clone());
                summary.harm.has_check = has_check;
            });
        }

        // Of a change that no snapshot holds, Hale cannot tell later whether it is still in place.
        let held = self.known_good.store.changes(service, Timestamp::default());
        let mut changes = incident.changes.clone();
        changes.retain(|one| {
            held.changes
                .iter()
                .any(|known| known.subject == one.subject)
        });

        let tracked = self.paging.select(|known| Some(known.id.clone()));
        let mut all = lock(&self.learning.stages);
        all.retain(|id, _| tracked.contains(id));
        let stages = all.entry(incident.id.clone()).or_default();
        stages.add(now(), incident.cause_kind, evidence.clone(), is_decision);
        stages.suspects.add(&changes);
        Some((service, evidence))
    }

    /// Records what preceded the end of an outage, and learns from it once the service has held.
    pub(super) fn note_resolution(self: &Arc<Self>, incident: Incident) {
        let reading = Arc::clone(&self.learning.reading).try_read_owned().ok();
        tokio::spawn(Arc::clone(self).learn_from(incident, reading));
    }

    async fn learn_from(
        self: Arc<Self>,
        incident: Incident,
        reading: Option<OwnedRwLockReadGuard<()>>,
    ) -> Option<()> {
        let (id, service) = (&incident.id, incident.service.as_ref()?);
        let history = &self.deps.history;

        // The undo of a deploy runs in its author's name, and is Hale's work all the same.
        let harm = history.harm(id)?;
        let undone = self.deploys.undone_at(harm.span(now())?.1);
        let is_dependent = harm.root.is_some() || incident.root.is_some();
        if let Some(deploy) =
            undone.filter(|one| one.services().any(|own| own == service) || is_dependent)
        {
            self.publish(timeline::undone_deploy(&incident, &deploy, now()));
            return None;
        }

        let stages = lock(&self.learning.stages).get(id).cloned();
        let suspects = stages.clone().unwrap_or_default().suspects;
        let resolution = Box::pin(self.resolution(&incident, service, &suspects)).await?;
        history.change(id, |known| known.harm.resolution = Some(resolution.clone()));
        drop(reading);

        // A service in a crash loop also has a new process whenever its symptoms pause.
        tokio::time::sleep(self.recovery_period()).await;
        let is_failing =
            |(_, name, urgency): &(_, ServiceName, _)| name == service && *urgency == Urgency::Page;
        let has_held = !self.paging.failing_services().iter().any(is_failing)
            && matches!(
                Box::pin(self.verdict(service, incident.began_at())).await,
                Verdict::Serves | Verdict::Works
            );
        let is_current = |harm: &Harm| harm.resolution.as_ref() == Some(&resolution);
        let harm = history.harm(id).filter(is_current)?;
        if !has_held {
            history.change(id, |known| known.harm.resolution = None);
            return None;
        }
        lock(&self.learning.stages).remove(id);
        if resolution.is_spontaneous() {
            return None;
        }

        let account = resolution.account();
        self.publish(timeline::manual_fix(&incident, account.clone(), now()));
        history.change(id, |known| known.harm.manual_fix = Some(account));

        // The outage of a dependency has a fix of its own, and planned work needs none.
        let is_deliberate =
            harm.is_planned || harm.cause.as_deref() == Some(Kind::Stopped.description());
        (harm.root.is_none() && !is_deliberate).then_some(())?;

        // A command that merely preceded the end is no reason to forget a fix.
        let is_weak = resolution.acts.is_empty() && resolution.edits.is_empty();
        (!is_weak || incident.learned_actions().is_empty()).then_some(())?;
        self.share_fix(&incident, &resolution, &stages?).await
    }

    /// Reads what has happened on the host. Returns none if that is unknown, or if Hale had a part in the end.
    async fn resolution(
        &self,
        incident: &Incident,
        service: &ServiceName,
        suspects: &Suspects,
    ) -> Option<Resolution> {
        let (facts, history) = (self.known_good.facts(service), &self.deps.history);
        let harm = history.harm(&incident.id)?;
        let at = harm.span(now())?.1;
        let mut changes = Box::pin(snapshots::differences(&facts)).await.ok()?;
        let (mut acts, commands) = recent_acts::since(&facts, incident.began_at()).await.ok()?;

        // A boot starts every unit. That is no fix to repeat, so only what a person did counts.
        let has_rebooted = hale_host::boot::age() < now().since(incident.began_at());
        acts.retain(|act| !has_rebooted || act.by.is_some());

        let mut edits = suspects.removed(&changes);
        changes.retain(|change| !history.was_acting(change.at));
        let mut made = made_since(incident.began_at(), &changes);
        made.retain(|edit| !edits.contains(edit));
        edits.extend(made);

        let mut resolution = Resolution {
            at,
            acts: vec![],
            edits,
            commands,
        };
        resolution.set_acts(acts.clone());
        let may_be_hale = !resolution.acts.is_empty();
        acts.retain(|act| act.by.is_some() || !history.was_acting(act.at));
        resolution.set_acts(acts);

        // A restart of another service may only have loaded its new configuration.
        let others = resolution.acts.iter().map(|act| &act.action.target);
        for other in Vec::from_iter(others.filter(|name| *name != service).cloned()) {
            let facts = self.known_good.facts(&other);
            let changes = Box::pin(snapshots::differences(&facts)).await;
            let made = made_since(incident.began_at(), &changes.unwrap_or_default());
            resolution.edits.extend(made);
        }
        resolution.edits.truncate(MAX_NAMED_CHANGES);

        let has_other_reason =
            may_be_hale || has_rebooted || harm.root.is_some() || history.was_acting(at);
        (!resolution.is_spontaneous() || !has_other_reason).then_some(resolution)
    }

    /// Lets every host recognize the outage.
    async fn share_fix(
        &self,
        incident: &Incident,
        resolution: &Resolution,
        stages: &Stages,
    ) -> Option<()> {
        let acted_at = resolution.acts.first().map_or(resolution.at, |act| act.at);
        let (service, actions) = (incident.service.clone()?, resolution.actions());

        // If the person has only repeated Hale's restart at a better time, that restart was not useless.
        let is_own_restart = |one: &Action| one.target == service && one.verb != Verb::Reload;
        let has_tried = self.deps.history.has_acted_for(&incident.id)
            && (actions.is_empty() || !actions.iter().all(is_own_restart));
        let fix = Box::new(LearnedFix {
            service,
            evidence: stages.before(acted_at),
            fix: EarlierFix {
                incident: incident.id.clone(),
                host: self.deps.host.clone(),
                at: resolution.at,
                account: resolution.account(),
                actions,
                has_tried,
            },
        });
        let rules = self.read_stale(hale_consensus::Ledger::rules);
        (rules >= RULES_WITH_STANDING && !fix.evidence.is_empty()).then_some(())?;

        let node = self.deps.key.node_id();
        if let Err(error) = self
            .submit("a learned fix", Command::Learn { node, fix })
            .await
        {
            tracing::warn!(%error, incident = %incident.id, "failed to store what ended the outage");
        }
        Some(())
    }

    /// Says in a closing message how the outage ended.
    pub(super) fn add_resolution(&self, incident: &Incident, notice: &mut Notice) {
        self.deps.history.note_cause(incident);
        if notice.kind == NoticeKind::Recovered
            && let Some(resolution) = self.deps.history.resolution(&incident.id)
            && let Some(briefing) = &mut notice.detail.briefing
        {
            *briefing = briefing.clone().with_resolution(&resolution);
            notice.text = briefing.text();
        }
    }

    pub(super) fn is_in_maintenance(&self, service: Option<&ServiceName>) -> bool {
        let windows: Vec<_> = self.read_stale(|l| self.deps.windows.active(l));
        windows
            .iter()
            .any(|window| window.covers(&self.deps.host, service))
    }
}

fn made_since(began_at: Timestamp, changes: &[Change]) -> Vec<String> {
    let is_edit = |change: &&Change| change.at > began_at && change.subject.starts_with('/');
    let made = changes.iter().filter(is_edit);
    made.map(|change| change.summary.clone()).collect()
}
