//! Moves incidents into and out of the alerts of their root causes.

use super::companions::Role;
use super::root_cause::{Dependent, Failure, Link, MAX_LAG, Upstream, Upstreams, is_resource};
use super::tracked::Tracked;
use super::{Message, Pager, alert_key};
use hale_model::briefing::headline;
use hale_model::diagnosis::Blame;
use hale_model::map::{Root, RootKind};
use hale_model::notify::NoticeKind;
use hale_model::{Digest, IncidentId, ServiceName, SymptomKind, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// An incident's relation to the failures of its dependencies.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Grouping {
    /// The result of the latest measurement that found a fault.
    pub(super) blame: Option<Blame>,
    #[serde(default)]
    pub(super) is_proxy: bool,
    #[serde(default)]
    pub(super) is_missing_since_boot: bool,
    /// Only log text suggests that blame.
    #[serde(default)]
    pub(super) is_hint: bool,
    /// It is about a check program or a heartbeat whose service is only a name.
    #[serde(default)]
    pub(super) is_loose_check: bool,
    #[serde(default)]
    pub(super) is_started_by_hand: bool,
    pub(super) link: Option<Link>,
    /// The link is a guess, and a window keeps its root from paging.
    #[serde(default)]
    pub(super) is_detached: bool,
    pub(super) recovered_at: Option<Timestamp>,
    is_silent: bool,
    /// A dependency counts it among its own causes.
    #[serde(default)]
    is_in_cycle: bool,
    /// The incident that has joined an alert without a message, and that alert's key.
    pub(super) joined: Option<(IncidentId, String)>,
    /// An incident of this host that has been its root still has lasting harm.
    #[serde(default)]
    pub(super) is_root_failing: bool,
    /// It paged without a root, and so keeps its own alert.
    pub(super) is_independent: bool,
    /// See [`Message::clue`].
    pub(super) clue: Option<String>,
    /// The incidents of its local dependencies that were open and recent when it paged.
    #[serde(default)]
    pub(super) suspects: BTreeSet<IncidentId>,
    /// How its open page was sent, if it has one.
    #[serde(default)]
    pub(super) role: Option<Role>,
}

impl Grouping {
    /// Returns the link to the root under whose alert it is announced.
    pub(super) fn shared(&self) -> Option<&Link> {
        self.link
            .as_ref()
            .filter(|_| !self.is_independent && !self.is_detached)
    }

    /// Returns whether another incident's page probably covers it, so that only its deadline counts.
    pub(super) fn is_waiting(&self, now: Timestamp) -> bool {
        self.shared().is_some_and(|link| !link.is_worse)
            || self.is_detached
            || self.is_silent
            || self
                .recovered_at
                .is_some_and(|at| now.since(at) < super::outage::SENSOR_LAG)
    }
}

/// An open incident whose dependencies must be looked at.
#[derive(Debug, Clone, PartialEq)]
pub struct Inquiry {
    /// The incident.
    pub incident: IncidentId,
    /// Its service.
    pub service: Option<ServiceName>,
    /// The address of a dependency that was measured as down.
    pub peer: Option<String>,
    /// Its root so far.
    pub root: Option<Root>,
    /// The part of its deadline that has passed, unless it has paged.
    pub waited: Option<Duration>,
}

impl<M: Clone> Pager<M> {
    /// Returns the incidents with lasting harm, for their dependents.
    pub fn failures(&self, now: Timestamp) -> Vec<Failure> {
        let failing = self.incidents.values().filter(|t| t.is_failing());
        failing.map(|tracked| tracked.failure(now)).collect()
    }

    /// Returns the incidents for which [`Self::link`] must be called about once per second.
    pub fn inquiries(&self, now: Timestamp) -> Vec<Inquiry> {
        let inquiry = |tracked: &Tracked<M>| Inquiry {
            incident: tracked.incident.id.clone(),
            service: tracked.incident.service.clone(),
            peer: match &tracked.grouping.blame {
                // No other incident would announce an outside address.
                Some(Blame::Dependency(peer)) if tracked.outage.is_lasting() => peer.clone(),
                _ => None,
            },
            root: tracked.grouping.shared().map(|link| link.root.clone()),
            waited: tracked
                .outage
                .unpaged(now)
                .map(|(_, harm)| now.since(harm.since))
                .max(),
        };
        self.incidents
            .values()
            .filter(|t| t.may_have_root())
            .map(inquiry)
            .collect()
    }

    /// Finds an incident's root, given the state of its dependencies.
    pub fn link(&mut self, now: Timestamp, id: &IncidentId, upstreams: &Upstreams) {
        let local = self.failures(now);
        let clue = self.clue(id, &upstreams.local);
        let mut suspects = self.suspects(id, &upstreams.local);
        let Some(tracked) = self.incidents.get_mut(id).filter(|t| t.may_have_root()) else {
            return;
        };
        let blame = match &tracked.grouping.blame {
            Some(blame) => blame.clone(),
            None if tracked.shows(&[SymptomKind::Down, SymptomKind::Limit]) => Blame::Own,
            None => Blame::Unknown,
        };
        let own = tracked.failure(now);
        let dependent = Dependent {
            id,
            own: &own,
            blame: &blame,
            is_proxy: tracked.grouping.is_proxy,
            link: tracked.grouping.link.as_ref(),
        };
        let link = dependent.find(&local, upstreams);

        // A page cannot cover a dependency that was sound when it was sent.
        if !tracked.is_paged() {
            let may_depend = blame.allows_dependency() || tracked.grouping.is_hint;
            suspects.retain(|other| other != id && may_depend);
            tracked.grouping.suspects = suspects;
        }

        let (grouping, may_depend) = (&mut tracked.grouping, blame.allows_dependency());
        grouping.is_silent =
            link.is_none() && may_depend && upstreams.all().any(|u| *u == Upstream::Silent);
        grouping.clue = grouping.clue.take().or(clue).filter(|_| may_depend);
        grouping.is_in_cycle = may_depend && upstreams.lead_back_to(id);
        if link.is_some() {
            grouping.recovered_at = None;
        } else if grouping.link.is_some() && may_depend && !grouping.is_silent {
            grouping.recovered_at = Some(now);
            tracked.disturbed_at = Some(now);
        }
        let is_left = |old: &Link| link.as_ref().is_none_or(|new| new.root.key != old.root.key);
        if grouping.shared().is_some_and(is_left) {
            // The page that it had was about the root.
            tracked.outage.unpage(now);
            // So was the reason for which Hale did nothing.
            if tracked
                .need
                .take_if(|need| !need.is_request() && !need.is_failed_run())
                .is_some()
            {
                tracked.activity = None;
            }
        }
        let has_paged = |link: &Option<Link>| link.iter().any(|link| link.is_paged);
        if let Some((_, key)) = &mut grouping.joined
            && has_paged(&link)
            && !has_paged(&grouping.link)
            && tracked.was_announced
        {
            // The outbox keeps it in its former alert until the new one has paged, so it joins again.
            key.clear();
        }
        grouping.link = link;
        tracked.copy_root();
    }

    /// Describes a local dependency that began to log errors, or was removed, about when an incident
    /// began. Neither is an outage, so no page would name it, and neither can hold one.
    fn clue(&self, id: &IncidentId, dependencies: &[ServiceName]) -> Option<String> {
        let own = &self.incidents.get(id)?.incident;
        let began_at = own.began_at();
        self.incidents.values().find_map(|other| {
            let incident = &other.incident;
            let service = incident.service.as_ref()?;
            let distance =
                (began_at.since(incident.opened_at)).max(incident.opened_at.since(began_at));
            if !dependencies.contains(service) || distance > MAX_LAG || other.outage.is_lasting() {
                return None;
            }

            let logs_errors = other.ending.is_none() && other.shows(&[SymptomKind::Logged]);
            let logged = || incident.cause.as_deref().unwrap_or(&incident.title);
            let is_only_logged = logs_errors
                && incident.urgency < Urgency::Page
                && !own.circumstances.quotes(service);
            let fault = other.removal().or(is_only_logged.then(logged))?;
            Some(format!("it depends on {service}: {fault}"))
        })
    }

    /// Brings a root's deadline forward to that of a dependent, because its own page says more.
    pub fn hasten(&mut self, now: Timestamp, root: &IncidentId, waited: Duration) {
        if let Some(tracked) = self.incidents.get_mut(root).filter(|t| !t.is_paged()) {
            tracked.key = Some(tracked.signal().to_owned());
            tracked.outage.hasten(now.minus(waited));
        }
    }

    /// Returns whether an incident has no root, and the node of a dependency does not respond.
    pub fn is_dependency_silent(&self, id: &IncidentId) -> bool {
        self.incidents.get(id).is_some_and(|t| t.grouping.is_silent)
    }
}

impl<M: Clone> Tracked<M> {
    fn shows(&self, kinds: &[SymptomKind]) -> bool {
        let mut lasting = self
            .incident
            .symptoms
            .iter()
            .filter(|s| s.ended_at.is_none());
        lasting.any(|s| s.urgency > Urgency::None && kinds.contains(&s.kind))
    }

    /// A server with a full disk may pass its checks, and only log that it rejects writes.
    fn is_failing(&self) -> bool {
        self.outage.is_lasting() || self.may_have_root() && self.grouping.link.is_some()
    }

    pub(super) fn may_have_root(&self) -> bool {
        let logs_errors =
            self.incident.urgency < Urgency::Page && self.shows(&[SymptomKind::Logged]);
        self.ending.is_none() && (self.outage.is_lasting() || logs_errors)
    }

    pub(super) fn copy_root(&mut self) {
        self.incident.root = self
            .grouping
            .link
            .as_ref()
            .filter(|_| !self.grouping.is_detached)
            .map(|link| link.root.clone());
        self.incident.dependency_recovered_at = self.grouping.recovered_at;
    }

    pub(super) fn failure(&self, now: Timestamp) -> Failure {
        use SymptomKind::{Check, Down, Requests};
        let (incident, link) = (&self.incident, self.grouping.shared());
        let symptoms = incident.symptoms.iter();
        let harm = symptoms.filter(|s| s.ended_at.is_none() && s.urgency == Urgency::Page);
        let own = || Root {
            kind: RootKind::Incident,
            host: Some(incident.host.clone()),
            service: incident.service.clone(),
            incident: Some(incident.id.clone()),
            title: headline(&incident.title, incident.service.as_ref(), &incident.host),
            key: Digest::of(alert_key(incident, self.signal()).as_bytes()).to_string(),
        };
        let further = link.into_iter().flat_map(|link| &link.path);
        Failure {
            service: incident.service.clone(),
            root: link.map_or_else(own, |link| link.root.clone()),
            path: [&incident.id].into_iter().chain(further).cloned().collect(),
            lasted: now.since(
                harm.clone()
                    .map(|s| s.since)
                    .min()
                    .unwrap_or(incident.opened_at),
            ),
            is_down: harm
                .clone()
                .any(|s| matches!(s.kind, Down | Check | Requests))
                || matches!(self.grouping.blame, Some(Blame::Disk(_))),
            is_paged: link.map_or(self.grouping.is_independent, |link| link.is_paged),
            is_in_cycle: link.map_or(self.grouping.is_in_cycle, |link| link.is_in_cycle),
            is_guess: link.is_some_and(|link| link.is_guess),
            resources: harm
                .map(|s| &s.key)
                .filter(|key| is_resource(key))
                .cloned()
                .collect(),
        }
    }

    /// Joins the root's alert without a message, so that its first page can list who is affected.
    pub(super) fn join(&mut self, now: Timestamp) -> Option<Message<M>> {
        let joined = (
            self.incident.id.clone(),
            self.grouping.shared()?.root.key.clone(),
        );
        let is_waiting = self.outage.unpaged(now).any(|(_, harm)| harm.is_lasting());
        if !is_waiting || self.grouping.joined.as_ref() == Some(&joined) {
            return None;
        }
        self.grouping.joined = Some(joined);
        Some(Message {
            urgency: Urgency::Page,
            is_quiet: true,
            ..self.message(NoticeKind::Raised, self.activity.clone())
        })
    }

    /// Reports the recovery of an incident that has only joined an alert.
    pub(super) fn leave(&mut self) -> Option<Message<M>> {
        // The message would also close its own alert, and a pause is no recovery while its root fails.
        let is_pause = self.alert.is_some() && self.grouping.is_root_failing;
        let is_over = |joined: &mut (IncidentId, String)| {
            joined.0 != self.incident.id || !self.outage.is_lasting() && !is_pause
        };
        let (id, _) = self.grouping.joined.take_if(is_over)?;
        let mut message = self.message(NoticeKind::Recovered, self.activity.clone());
        message.incident.id = id;
        Some(message)
    }
}
