//! The rules for pages, notices and closing messages.

use super::outage::{SENSOR_LAG, is_explicable};
use super::tracked::{Need, OpenAlert, Tracked};
use super::{Message, Settings};
use crate::incident::first_report;
use hale_model::notify::NoticeKind;
use hale_model::{Incident, OutcomeStatus, Symptom, SymptomKind, Timestamp, Urgency};
use std::time::Duration;

/// Time in which a recovery or the next playbook may make a request or an outcome obsolete.
pub(super) const SETTLE_DELAY: Duration = Duration::from_secs(2);
/// Time in which the symptoms of one fault gather for one message.
pub(super) const GATHER_DELAY: Duration = Duration::from_secs(5);
/// Log lines and deviations outlast an outage or a restart by up to this time.
const AFTERMATH_PERIOD: Duration = Duration::from_secs(125);

pub(super) const ESCALATED: NoticeKind = NoticeKind::Unresolved(OutcomeStatus::Escalated);

/// Returns the symptom that an incident's title states.
fn lead(incident: &Incident) -> Option<&Symptom> {
    let mut symptoms = incident.symptoms.iter();
    let stated = symptoms.find(|symptom| incident.title.starts_with(&symptom.text));
    stated.or(incident.symptoms.first())
}

impl<M: Clone> Tracked<M> {
    /// Returns the messages that are due.
    pub(super) fn poll(
        &mut self,
        now: Timestamp,
        settings: &Settings,
        is_held: bool,
    ) -> Vec<Message<M>> {
        self.observe(now);
        if self.outage.is_empty() && self.ending.is_none() && !self.may_have_root() {
            // The next outage may have another cause.
            (self.grouping.link, self.grouping.blame) = (None, None);
            self.grouping.clue = None;
            self.original_causes.clear();
            self.copy_root();
        }
        let member = self.companion_id();
        let mut messages = Vec::from_iter(self.leave());
        messages.extend(self.announce_return(now, is_held));
        if is_held {
            self.outage.postpone(now);
            (self.warnings.values_mut().flatten()).for_each(|since| *since = now);
        } else {
            messages.extend(self.join(now));
            messages.extend(self.page(now, settings));
            messages.extend(self.announce_downstream());
        }
        if !is_held || self.need.as_ref().is_some_and(Need::is_failed_run) {
            messages.extend(self.notice(now, settings));
        }
        if !is_held {
            messages.extend(self.revise_page(now));
        }
        messages.extend(self.announce_earlier_fix());
        messages.extend(self.conclude(now, settings, is_held));
        self.leave_as_predecessor(member, &mut messages);
        messages
    }

    /// Returns why Hale needs a person, once that is unlikely to change.
    pub(super) fn settled_need(&self, now: Timestamp) -> Option<&Need<M>> {
        let is_settled = |need: &&Need<M>| now < need.at || now.since(need.at) >= SETTLE_DELAY;
        self.need.as_ref().filter(is_settled)
    }

    pub(super) fn is_paged(&self) -> bool {
        self.alert.iter().any(|a| a.urgency == Urgency::Page)
    }

    fn page(&mut self, now: Timestamp, settings: &Settings) -> Option<Message<M>> {
        let unpaged = Vec::from_iter(self.outage.unpaged(now));
        let since = unpaged.iter().map(|(_, harm)| harm.since).min()?;
        let link = self.grouping.shared().cloned();
        if self.held_by(now, settings, false).is_some() {
            return None;
        }
        let mut symptoms = self.incident.symptoms.iter();
        let about = symptoms.find(|s| unpaged.iter().any(|(key, _)| **key == s.key));
        let about = about.cloned();
        let is_worse = match &link {
            Some(link) => link.is_worse || self.outage.has_paged(),
            None => self.was_announced,
        };
        self.grouping.is_independent = link.is_none();
        // That Hale knew no fix for an earlier warning says nothing about this harm.
        let is_outdated = |need: &mut Need<M>| {
            need.at < since && need.report.kind == ESCALATED && !need.is_failed_run()
        };
        if !self.is_paged() && self.need.take_if(is_outdated).is_some() {
            self.activity = None;
        }
        self.outage.mark_paged(now);
        Some(Message {
            is_worse,
            is_due: settings.is_due(now.plus(settings.page_delay), since),
            ..self.announce(Urgency::Page, about.as_ref())
        })
    }

    fn notice(&mut self, now: Timestamp, settings: &Settings) -> Option<Message<M>> {
        let need = self.settled_need(now).filter(|need| !need.is_sent);
        if need.is_some_and(Need::is_failed_run) {
            // The person who has the page may rely on the run.
            let is_worse = self.grouping.is_independent && self.outage.is_lasting();
            let urgency = if is_worse {
                Urgency::Page
            } else {
                Urgency::Notice
            };
            let mut message = self.announce(urgency, None);
            (message.is_worse, message.news.is_only_failure) = (is_worse, is_worse);
            return Some(message);
        }
        // An outcome, such as an expired request, may be what has closed the incident.
        let is_outcome = need.is_some_and(|need| !need.is_request());
        let is_over = self.ending.iter().any(|e| e.doubt.is_none() || !is_outcome);
        // The page, if there will be one, carries the request.
        if is_over || self.outage.unpaged(now).next().is_some() {
            return None;
        }
        let warning = self.due_warning(now, settings).cloned();
        let is_new = need.is_some_and(|need| settings.every_anomaly || self.is_news(now, need));
        let is_revision = warning.is_none() && self.cause_news().is_some();
        (warning.is_some() || is_new).then(|| Message {
            is_revision,
            ..self.announce(Urgency::Notice, warning.as_ref())
        })
    }

    /// Returns whether log lines and requests only echo an outage, its own or that of its root.
    pub(super) fn is_aftermath(&self, now: Timestamp) -> bool {
        let at = self.disturbed_at.max(self.fixed_at);
        self.grouping.shared().is_some() && self.may_have_root()
            || !self.outage.is_lasting() && at.is_some_and(|at| now.since(at) < AFTERMATH_PERIOD)
    }

    /// Returns whether a request or an outcome deserves a notice of its own.
    fn is_news(&self, now: Timestamp, need: &Need<M>) -> bool {
        // An incident whose fault has come and gone stays open for a while, and so may its request.
        let is_over = |s: &Symptom| s.ended_at.is_some() || s.urgency == Urgency::None;
        let is_informational = self
            .incident
            .events
            .iter()
            .any(hale_model::Event::is_informational);
        if (is_informational || self.incident.urgency == Urgency::Page)
            && self.incident.symptoms.iter().all(is_over)
        {
            return false;
        }
        let kind = &need.report.kind;
        let is_proposal =
            need.is_request() || *kind == NoticeKind::Unresolved(OutcomeStatus::WouldHaveRun);
        let replaces_request = |alert: &OpenAlert| match kind {
            NoticeKind::Update => now.since(need.at) >= GATHER_DELAY,
            _ => *kind != ESCALATED || matches!(alert.kind, NoticeKind::Approval { .. }),
        };
        !self.is_aftermath(now)
            && (is_proposal || need.is_relapse || self.alert.iter().any(replaces_request))
    }

    /// Returns the worst warning that is due.
    fn due_warning(&self, now: Timestamp, settings: &Settings) -> Option<&Symptom> {
        self.incident.symptoms.iter().find(|symptom| {
            let Some(Some(since)) = self.warnings.get(&symptom.key).copied() else {
                return false;
            };
            let is_evidence = is_explicable(symptom.kind) && symptom.kind != SymptomKind::Check;
            if is_evidence && self.alert.is_some()
                || is_explicable(symptom.kind) && self.is_aftermath(now)
                || Some(since) <= self.fixed_at && self.incident.urgency < Urgency::Page
            {
                return false;
            }
            // A single burst of log lines lasts until the deadline, so that alone sends nothing.
            let has_given_up = self.settled_need(now).is_some() || self.alert.is_some();
            has_given_up && now.since(since) >= GATHER_DELAY
                || settings.is_due(now, since) && symptom.kind != SymptomKind::Logged
        })
    }

    /// Opens or updates the alert. `about` is the new symptom, if there is one.
    pub(super) fn announce(&mut self, urgency: Urgency, about: Option<&Symptom>) -> Message<M> {
        let (is_open, has_ended) = (self.alert.is_some(), self.ending.is_some());
        let is_worse = self.was_announced && about.is_some();
        let need = self.need.as_mut().filter(|need| {
            let is_obsolete = has_ended && need.is_request()
                || about.is_some() && need.report.kind == NoticeKind::Update;
            (!need.is_sent || need.is_request() && urgency == Urgency::Page) && !is_obsolete
        });
        let (kind, content) = match need {
            Some(need) => {
                need.is_sent = true;
                (need.report.kind.clone(), Some(need.report.content.clone()))
            }
            None if is_open => (ESCALATED, self.activity.clone()),
            None => (NoticeKind::Raised, self.activity.clone()),
        };
        // Each outside alert is sent in its own words.
        let lead = about.or(lead(&self.incident));
        for symptom in &self.incident.symptoms {
            if let Some(since) = self.warnings.get_mut(&symptom.key)
                && (symptom.kind != SymptomKind::Alert || lead == Some(symptom))
            {
                *since = None;
            }
        }
        let mut message = self.message(kind.clone(), content);
        if let Some(symptom) = about {
            self.focus(&mut message, symptom);
        }
        // A run can end after its incident was closed in doubt, which was no recovery.
        if self.doubt().is_some() {
            message.incident.resolved_at = None;
        }
        self.key = Some(message.key.clone());
        if kind.opens() {
            (self.was_announced, self.grouping.joined) = (true, None);
            self.alert = Some(OpenAlert {
                incident: self.incident.id.clone(),
                urgency: if self.is_paged() {
                    Urgency::Page
                } else {
                    urgency
                },
                kind,
                title: match &self.alert {
                    Some(alert) if alert.urgency > urgency => alert.title.clone(),
                    _ => message.incident.title.clone(),
                },
                downstream: self.downstream(),
                causes: Some(
                    self.alert
                        .iter()
                        .flat_map(|alert| alert.causes.iter().flatten().cloned())
                        .chain(self.incident.cause_ids())
                        .collect(),
                ),
                cause: Some(self.incident.cause.clone().unwrap_or_default()),
                has_clue: self.grouping.clue.is_some(),
                has_log_lines: self.has_log_lines(),
                new_cause_since: None,
                began_at: self
                    .alert
                    .as_ref()
                    .and_then(|alert| alert.began_at)
                    .or((urgency == Urgency::Page).then(|| self.incident.began_at())),
            });
        }
        Message {
            urgency,
            is_worse,
            ..message
        }
    }

    /// Announces a fix, which is also the closing message.
    pub(super) fn announce_fix(&mut self) -> Option<Message<M>> {
        let fix = self.fix.take()?;
        // The fix of an outage does not resolve the warning that its incident was announced for.
        let symptoms = &self.incident.symptoms;
        let is_outlasted = symptoms.iter().any(Symptom::is_measured_harm)
            && symptoms
                .iter()
                .any(|s| s.kind == SymptomKind::Alert && s.ended_at.is_none());
        let warning = self
            .alert
            .take_if(|alert| is_outlasted && alert.urgency < Urgency::Page);
        let resolves = warning.is_none() && (self.alert.is_some() || self.is_adopted);
        let message = Message {
            kind: fix.kind,
            urgency: Urgency::Notice,
            resolves,
            content: Some(fix.content),
            ..self.recovered()
        };
        self.alert = warning;
        Some(message)
    }

    /// Makes a symptom the subject of a message.
    fn focus(&self, message: &mut Message<M>, symptom: &Symptom) {
        if lead(&self.incident) != Some(symptom) {
            message.incident.title.clone_from(&symptom.text);
        }
        (message.incident.symptoms).sort_by_key(|s| s.key != symptom.key);
        message.key = self.key.clone().unwrap_or_else(|| symptom.key.clone());
    }

    fn downstream(&self) -> Option<String> {
        Some(
            self.incident
                .traces
                .as_ref()?
                .downstream
                .as_ref()?
                .to_string(),
        )
    }

    /// Sends the failing downstream if its spans have arrived after the alert.
    fn announce_downstream(&mut self) -> Option<Message<M>> {
        let downstream = self
            .downstream()
            .filter(|_| self.ending.is_none() && self.grouping.shared().is_none())?;
        let before = self.alert.as_mut()?.downstream.replace(downstream.clone());
        (before != Some(downstream))
            .then(|| self.message(NoticeKind::Update, self.activity.clone()))
    }

    pub(super) fn close(
        &mut self,
        now: Timestamp,
        settings: &Settings,
        is_held: bool,
    ) -> Option<Message<M>> {
        let is_settling = self.need.is_some() && self.settled_need(now).is_none();
        let Some(ending) = &mut self.ending else {
            // A warning may keep the incident open for days after its outage.
            let has_recovered = self.is_paged() && self.outage.is_empty() && !self.is_running;
            let is_outlasted =
                !self.warnings.is_empty() && !self.need.as_ref().is_some_and(Need::is_failed_run);
            return (has_recovered && is_outlasted).then(|| self.recovered());
        };
        let Some(doubt) = ending.doubt.clone() else {
            let awaits_outcome = self.is_running && now.since(ending.at) < SENSOR_LAG;
            let is_announced = self.alert.is_some() || self.is_adopted;
            let is_stable = !awaits_outcome && !self.outage.is_flapping();
            return (is_announced && is_stable).then(|| self.recovered());
        };
        if is_settling {
            return None;
        }
        // Nothing more can be measured for errors that have stopped, or for a service that is gone.
        let has_ended = |alert: &OpenAlert| {
            ending.is_retired || ending.is_log_quiet && alert.urgency < Urgency::Page
        };
        if self.alert.iter().any(has_ended) {
            return Some(Message {
                doubt: Some(doubt),
                ..self.recovered()
            });
        }
        let hides_harm = std::mem::take(&mut ending.hides_harm) && !self.is_paged();
        let expects_more = |alert: OpenAlert| {
            let was_warning = [ESCALATED, NoticeKind::Raised].contains(&alert.kind);
            alert.urgency == Urgency::Page || !was_warning || settings.every_anomaly
        };
        self.outage.forget_paged();
        let (kind, urgency) = match self.alert.take().is_some_and(expects_more) {
            _ if is_held => return None,
            _ if hides_harm => (ESCALATED, Urgency::Page),
            true => (NoticeKind::Update, Urgency::Notice),
            false => return None,
        };
        Some(Message {
            urgency,
            is_due: hides_harm,
            doubt: Some(doubt),
            ..self.message(kind, None)
        })
    }

    pub(super) fn recovered(&mut self) -> Message<M> {
        let activity = self.activity.clone();
        let mut message = self.message(NoticeKind::Recovered, activity);
        // Name the harm that has ended, and not a warning that outlasts it.
        let lead = lead(&self.incident).map(|symptom| symptom.urgency);
        let symptoms = self.incident.symptoms.iter().rev();
        if let Some(worst) = symptoms
            .max_by_key(|s| s.urgency)
            .filter(|s| Some(s.urgency) > lead && first_report(&self.incident).is_none())
        {
            self.focus(&mut message, worst);
        }
        if let Some(alert) = self.alert.take() {
            (message.incident.id, message.urgency) = (alert.incident, alert.urgency);
            message.incident.title = alert.title;
            if let Some(at) = alert.began_at {
                message.incident.opened_at = message.incident.opened_at.min(at);
                message
                    .incident
                    .symptoms
                    .iter_mut()
                    .for_each(|symptom| symptom.first_at = Some(at));
            }
        }
        (self.is_adopted, self.grouping.is_independent) = (false, false);
        self.outage.forget_paged();
        message
    }

    /// Returns the key of the symptom that identifies its alert.
    pub(super) fn signal(&self) -> &str {
        let lead = lead(&self.incident).map(|symptom| &symptom.key);
        self.key.as_ref().or(lead).unwrap_or(&self.incident.title)
    }

    pub(super) fn message(&self, kind: NoticeKind, content: Option<M>) -> Message<M> {
        let link = self
            .grouping
            .shared()
            .filter(|_| kind.opens() && !self.outage.is_empty());
        let mut causes = self.incident.cause_ids();
        causes.extend(self.original_causes.iter().cloned());
        Message {
            incident: self.incident.clone(),
            key: self.signal().to_owned(),
            root: link.map(|link| link.root.clone()),
            is_quiet: false,
            news: hale_model::notify::News {
                causes,
                began_at: self.incident.began_at(),
                is_link_guessed: link.is_some_and(|link| link.is_guess)
                    && self.grouping.blame == Some(hale_model::diagnosis::Blame::Unknown),
                has_paged: self.outage.has_paged(),
                ..Default::default()
            },
            kind,
            urgency: Urgency::Notice,
            is_worse: false,
            is_due: false,
            resolves: false,
            content,
            doubt: None,
            is_revision: false,
            is_preparing: self.is_running && !self.is_acting,
            clue: self.grouping.clue.clone().filter(|_| link.is_none()),
        }
    }
}
