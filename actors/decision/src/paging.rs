//! Decides whether, when and how urgently anything about an incident is sent.
//!
//! [`Pager::on`] records what happens, and [`Pager::poll`] returns what is due. Neither reads a clock
//! or performs I/O. A page needs only a symptom and the time, so no evaluation, run or quorum can
//! delay it. `M` is the driver's description of what Hale did, which the policy only passes on.
//!
//! | Situation | Message |
//! | --- | --- |
//! | harm, and a request, an escalation or a failed run | a page |
//! | harm at the deadline, also if it comes and goes | a page |
//! | harm that ordinary work explains | nothing before the deadline |
//! | other harm or a relapse after a page | a page that is marked as worse |
//! | harm that another failure explains | none of its own, unless it outlasts that failure |
//! | harm that a recent page of this host already covers | an update of that page |
//! | a fix, a warning, or a request without new harm | a notice |
//! | the end of an incident | a closing message, if it was announced |
//! | a fix or an end, while the service is not seen to work | none that claims a recovery |
//! | a cause that is found after the page | a revision of that page |
//! | mere deviations, and requests about them | one notice for the host's whole episode |

mod companions;
mod dependents;
mod episode;
mod outage;
mod recovery;
mod revision;
mod root_cause;
mod rules;
mod stages;
mod status;
#[cfg(test)]
mod tests;
mod tracked;

pub use dependents::Inquiry;
pub use episode::Withheld;
pub use recovery::Examination;
pub use root_cause::{Failure, Upstream, Upstreams};
pub use status::Status;

use crate::incident::{Change, Doubt};
use episode::Episode;
use hale_model::diagnosis::{Diagnosis, Verdict};
use hale_model::map::Root;
use hale_model::notify::NoticeKind;
use hale_model::{ApprovalId, Digest, Incident, IncidentId, SymptomKind, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tracked::{Ending, Tracked};

/// The part of the deadline that is left for delivery.
const DELIVERY_MARGIN: Duration = Duration::from_secs(3);
/// Limit on tracked incidents. It exceeds that on open ones, so only ended ones are dropped.
const MAX_TRACKED: usize = 512;

/// The settings of `[notify]` that the policy uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// The time within which harm reaches a person.
    pub deadline: Duration,
    /// The time that a page may wait for other hosts and for the ledger, unless it is due.
    pub page_delay: Duration,
    /// Whether every request and outcome is sent, whatever its urgency or explanation.
    pub every_anomaly: bool,
    /// How long a service must work before a message says so, unless it serves clients. Its sensors
    /// also need that long to see a fault. It is `None` if there is no host to examine, and the end of
    /// the symptoms then counts.
    pub recovery_period: Option<Duration>,
}

impl Settings {
    fn is_due(&self, now: Timestamp, since: Timestamp) -> bool {
        now.since(since) >= self.deadline.saturating_sub(DELIVERY_MARGIN)
    }
}

/// An approval request or an outcome.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Report<M> {
    /// Identifies a report that is repeated after a restart.
    pub id: Digest,
    /// `Approval`, `Unresolved` or `Fixed`.
    pub kind: NoticeKind,
    /// Whether a step has run.
    pub has_acted: bool,
    /// Its description.
    pub content: M,
}

/// What Hale has learned or done about an incident.
#[derive(Debug, Clone)]
pub enum Event<M> {
    /// Its cause was measured.
    Measured(Box<Diagnosis>),
    /// The result of an [`Examination`].
    Examined(Verdict),
    /// A run is about to start.
    Running(M),
    /// That run begins to change the host.
    Acting,
    /// A run has ended without anything to report.
    Idle(M),
    /// An operator approved the request, so its run is about to start.
    Approved(M),
    /// An operator asked for a run, so its request must reach an approver.
    Manual,
    /// An operator denied the request.
    Denied(M),
    /// Approval was requested, or there is an outcome.
    Reported(Report<M>),
    /// A run has ended, and the service fails for another cause. The report is announced as the fix
    /// only if the service recovers before another run acts.
    Progressed(M, Report<M>),
    /// A request was withdrawn.
    Withdrawn(ApprovalId, M),
}

/// An action for the driver.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect<M> {
    /// Sends a message.
    Send(Box<Message<M>>),
    /// Starts a measurement in the background. It ends in [`Event::Measured`].
    Measure(Box<Incident>),
    /// Records why nothing is sent.
    Withhold(Box<Incident>, Withheld),
}

/// A message that is due.
#[derive(Debug, Clone, PartialEq)]
pub struct Message<M> {
    /// The incident. Its title is that of the symptom which the message is about.
    pub incident: Incident,
    /// The key of the symptom that was announced first; see [`alert_key`].
    pub key: String,
    /// The kind of notice.
    pub kind: NoticeKind,
    /// Its urgency.
    pub urgency: Urgency,
    /// Whether it notifies again, also after an acknowledgment.
    pub is_worse: bool,
    /// Whether the deadline leaves no time for grouping.
    pub is_due: bool,
    /// The root cause whose alert it belongs to.
    pub root: Option<Root>,
    /// Whether it only joins that alert, and notifies no receiver.
    pub is_quiet: bool,
    /// What may distinguish it from the reports of other hosts.
    pub news: hale_model::notify::News,
    /// Whether a fix also closes the alert.
    pub resolves: bool,
    /// What Hale did or does, if anything.
    pub content: Option<M>,
    /// Why the incident has ended without a measured recovery, if it has.
    pub doubt: Option<String>,
    /// Whether it adds a cause to a page, so that it belongs to the receivers of that page.
    pub is_revision: bool,
    /// Whether a run is under way and has changed nothing yet.
    pub is_preparing: bool,
    /// What is wrong with a dependency that has no outage of its own.
    pub clue: Option<String>,
}

/// Returns the key under which the same symptom on any host shares an alert.
pub fn alert_key(incident: &Incident, symptom: &str) -> String {
    let service = incident.service.as_ref().map_or("", |name| name.as_str());
    // The ID of an outside alert differs from host to host.
    let signal = symptom.split('#').next().unwrap_or_default();
    format!("{}/{service}/{signal}", incident.environment)
}

/// The paging state of one host. The driver persists it after it has queued the messages.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Pager<M> {
    incidents: BTreeMap<IncidentId, Tracked<M>>,
    episode: Option<Episode<M>>,
}

impl<M> Default for Pager<M> {
    fn default() -> Self {
        Self {
            incidents: BTreeMap::new(),
            episode: None,
        }
    }
}

impl<M: Clone> Pager<M> {
    /// Records a change of an incident. One that is repeated has no effect.
    pub fn on_change(&mut self, now: Timestamp, change: &Change) {
        let incident = change.incident();
        let mut tracked = (self.incidents.remove(&incident.id))
            .or_else(|| self.take_predecessor(incident))
            .unwrap_or_else(|| Tracked::new(incident, !matches!(change, Change::Opened(_))));
        let ending = |doubt: Option<&Doubt>| Ending {
            at: now,
            doubt: doubt.map(Doubt::to_string),
            is_log_quiet: doubt == Some(&Doubt::OnlyLogged),
            is_retired: doubt == Some(&Doubt::Retired),
            hides_harm: tracked.outage.is_lasting()
                && doubt.is_some_and(|doubt| !matches!(doubt, Doubt::OnlyLogged | Doubt::Retired)),
        };
        if tracked.ending.is_none() {
            tracked.ending = match change {
                Change::Opened(_) | Change::Updated(_) => None,
                Change::Resolved(_) => Some(ending(None)),
                Change::Closed(_, doubt) => Some(ending(Some(doubt))),
            };
            tracked.update(now, incident);
        }
        self.incidents.insert(incident.id.clone(), tracked);
        if self.incidents.len() > MAX_TRACKED {
            let rank = |t: &&Tracked<M>| (t.ending.is_none(), t.incident.urgency);
            let least = self.incidents.values().min_by_key(rank);
            if let Some(id) = least.map(|tracked| tracked.incident.id.clone()) {
                self.incidents.remove(&id);
            }
        }
    }

    /// Takes the scheduler's incidents after a restart, because either may have been saved last.
    /// `now` is the time at which they were requested.
    pub fn resume(&mut self, now: Timestamp, stored: Vec<Incident>) {
        let is_lost = |i: &&Incident| i.updated_at < now && stored.iter().all(|s| s.id != i.id);
        for mut lost in Vec::from_iter(self.incidents().filter(is_lost).cloned()) {
            lost.resolved_at = Some(now);
            self.on_change(now, &Change::Closed(lost, Doubt::StateLost));
        }
        for incident in stored {
            let known = self.incidents.get(&incident.id);
            let known_at = known.map(|tracked| tracked.incident.updated_at);
            if incident.resolved_at.is_none() && known_at < Some(incident.updated_at) {
                self.on_change(now, &Change::Updated(incident));
            } else if incident.resolved_at.is_some() && known_at.is_some() {
                self.on_change(now, &Change::Resolved(incident));
            }
        }
    }

    /// Records whether the cluster has a quorum, without which Hale can fix nothing.
    pub fn set_quorum(&mut self, now: Timestamp, has_quorum: bool) {
        for tracked in self.incidents.values_mut() {
            let since = tracked.blocked_since.unwrap_or(now);
            tracked.blocked_since = (!has_quorum).then_some(since);
        }
    }

    /// Lets a symptom that returns page again if a person has resolved its alert meanwhile.
    pub fn forget_resolved(&mut self, is_resolved: impl Fn(&IncidentId) -> bool) {
        for tracked in self.incidents.values_mut() {
            let mut alerts = tracked.alert.iter();
            if !tracked.outage.is_lasting() && alerts.any(|alert| is_resolved(&alert.incident)) {
                tracked.outage.forget_paged();
            }
        }
    }

    /// Records an event. Returns false if the incident is not tracked.
    pub fn on(&mut self, now: Timestamp, id: &IncidentId, event: Event<M>) -> bool {
        let tracked = self.incidents.get_mut(id);
        tracked.map(|tracked| tracked.on(now, event)).is_some()
    }

    /// Returns what is due, the most urgent incident first. `is_held` says whether a maintenance
    /// window covers an incident. Call it at least once per second while an incident is tracked,
    /// and about once per minute during the rest of an episode.
    pub fn poll(
        &mut self,
        now: Timestamp,
        settings: &Settings,
        is_held: impl Fn(&Incident) -> bool,
    ) -> Vec<Effect<M>> {
        self.relate_recoveries(now);
        let mut all = Vec::from_iter(self.incidents.values_mut());
        all.sort_by_key(|tracked| std::cmp::Reverse(tracked.incident.urgency));
        let (mut effects, mut deviations, mut is_disturbed) = (vec![], vec![], false);
        let is_at_work = all.iter().any(|tracked| tracked.outage.is_ordinary_work());
        for tracked in all {
            // The clients of a service log errors while it is away.
            let lead = tracked.incident.symptoms.first();
            if is_at_work && lead.is_some_and(|symptom| symptom.kind == SymptomKind::Logged) {
                tracked.disturbed_at = Some(now);
            }
            let is_held = tracked.is_in_window(&is_held);
            if tracked.is_mere_deviation() && !settings.every_anomaly {
                deviations.push((tracked, is_held));
                continue;
            }
            let messages = tracked.poll(now, settings, is_held);
            effects.extend(tracked.note_stage(now, settings, is_held));
            is_disturbed |= tracked.explains_deviations(now);
            effects.extend(messages.into_iter().map(|m| Effect::Send(Box::new(m))));
            if std::mem::take(&mut tracked.needs_measurement) {
                effects.push(Effect::Measure(Box::new(tracked.incident.clone())));
            }
        }
        let episode = &mut self.episode;
        effects.extend(episode::poll(
            now,
            settings,
            episode,
            deviations,
            is_disturbed,
        ));
        if !settings.every_anomaly {
            self.share_pages(now, &mut effects);
        }
        self.incidents.retain(|_, tracked| !tracked.is_over(now));
        effects
    }

    /// Returns whether an episode of deviations was announced and has not ended.
    pub fn has_episode(&self) -> bool {
        self.episode.is_some()
    }

    /// Returns whether an incident has only deviations, on which no run and no operator has acted.
    pub fn is_mere_deviation(&self, id: &IncidentId) -> bool {
        (self.incidents.get(id)).is_some_and(Tracked::is_mere_deviation)
    }

    /// Returns the tracked incidents, including those that have just ended.
    pub fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.incidents.values().map(|tracked| &tracked.incident)
    }

    /// Returns whether ordinary work explains an incident's harm, which has not paged.
    pub fn is_ordinary_work(&self, id: &IncidentId) -> bool {
        self.incidents
            .get(id)
            .is_some_and(|t| t.outage.is_ordinary_work())
    }

    /// Removes the ended incident whose outage a new one continues. A flapping check would otherwise
    /// get a new deadline with each incident.
    fn take_predecessor(&mut self, incident: &Incident) -> Option<Tracked<M>> {
        let continues = |tracked: &&Tracked<M>| {
            let mut symptoms = incident.symptoms.iter();
            tracked.ending.is_some()
                && tracked.incident.service == incident.service
                && symptoms.any(|symptom| tracked.outage.includes(&symptom.key))
        };
        let id = self.incidents.values().find(continues)?.incident.id.clone();
        self.incidents.remove(&id).map(Tracked::reopened)
    }
}
