//! Lets a message report a fix or a recovery only once the service works.
//!
//! Symptoms also end when another process opens the port, a sensor falls silent or the service is
//! uninstalled, and a playbook verifies only what it knows. So the driver examines the service
//! after its symptoms have ended, and its [`Verdict`] decides what is sent.
//!
//! | Verdict | Message |
//! | --- | --- |
//! | has worked for the recovery period | the fix or the recovery |
//! | serves clients, and had not run out of a resource | the same |
//! | in doubt for [`MAX_DOUBT_PERIOD`] | the same with the doubt, and without claiming an end |
//! | the same, while an alert about the outage has yet to end | a run with the doubt; the wait goes on |
//! | fails for [`SENSOR_LAG`] | a page, unless one is open; it stays open until the service works |
//! | removed | an update, if it was announced; a page stays open |
//!
//! Until then, a symptom that has paged and returns is the same outage.

use super::outage::{ONSET_PERIOD, SENSOR_LAG};
use super::rules::{ESCALATED, SETTLE_DELAY};
use super::tracked::{Need, Tracked};
use super::{Message, Pager, Report, Settings};
use crate::incident::ended_at;
use hale_model::cause::{Kind, Origin};
use hale_model::diagnosis::Verdict;
use hale_model::{Incident, IncidentId, ServiceName, SymptomKind, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// A doubt holds a message for at most this long. By then, a dependent has a page of its own.
const MAX_DOUBT_PERIOD: Duration = Duration::from_secs(90);
/// A service that still fails after this time is no longer examined.
const MAX_FAILURE_PERIOD: Duration = Duration::from_secs(24 * 3600);
/// The limits of the time between two examinations, which grows with the wait.
const MIN_EXAMINATION_INTERVAL: Duration = Duration::from_secs(2);
const MAX_EXAMINATION_INTERVAL: Duration = Duration::from_secs(30);
/// The interval is the time since the symptoms ended, divided by this.
const BACKOFF_DIVISOR: u32 = 15;
/// Limit on the dependents that an incident remembers.
const MAX_DEPENDENTS: usize = 64;

/// A service for which the driver must obtain a verdict. It ends in [`super::Event::Examined`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Examination {
    /// The incident.
    pub incident: IncidentId,
    /// Its service.
    pub service: ServiceName,
    /// Only the clients after this time show a recovery.
    pub since: Timestamp,
}

/// The wait for a service to work.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Recovery {
    began_at: Timestamp,
    /// When the symptoms ended, or the service last failed since.
    failed_at: Timestamp,
    /// Since when every verdict has been a failure.
    failing_since: Option<Timestamp>,
    result: Option<Conclusion>,
    /// The driver has been notified that the end of the incident was no recovery.
    is_disproved: bool,
    /// A restart of the node makes it obsolete.
    #[serde(skip)]
    verdict: Option<Verdict>,
    #[serde(skip)]
    examine_at: Option<Timestamp>,
    /// A local service that failed with this one, and when it was last seen to fail.
    #[serde(skip)]
    failing_dependent: Option<(ServiceName, Timestamp)>,
    /// Another incident has shown that the service fails. That one pages, and has its own recovery.
    has_successor: bool,
    /// A message has said that the fix is not confirmed yet.
    #[serde(default)]
    is_doubt_sent: bool,
    /// An alert said at the last poll that the service is down.
    #[serde(skip)]
    awaits_alert: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Conclusion {
    Works,
    /// It may work, so its alert closes.
    Doubtful(String),
    /// It does not work and is no longer examined, so its page stays open.
    Removed(String),
}

impl Recovery {
    fn new(now: Timestamp) -> Self {
        Self {
            began_at: now,
            failed_at: now,
            failing_since: None,
            result: None,
            is_disproved: false,
            verdict: None,
            examine_at: None,
            failing_dependent: None,
            has_successor: false,
            is_doubt_sent: false,
            awaits_alert: false,
        }
    }

    pub(super) fn is_settled(&self) -> bool {
        self.result.is_some()
    }

    pub(super) fn record(&mut self, now: Timestamp, verdict: Verdict) {
        let fails = matches!(verdict, Verdict::Fails(_));
        self.failing_since = fails.then(|| self.failing_since.unwrap_or(now));
        if fails {
            self.failed_at = now;
        }

        let interval = now.since(self.began_at) / BACKOFF_DIVISOR;
        let interval = interval.clamp(MIN_EXAMINATION_INTERVAL, MAX_EXAMINATION_INTERVAL);
        self.examine_at = Some(now.plus(interval));
        self.verdict = Some(verdict);
    }

    /// Returns the end of the wait, if it has come.
    fn conclusion(
        &self,
        now: Timestamp,
        period: Duration,
        cause: Option<Kind>,
    ) -> Option<Conclusion> {
        // Whatever has used up a resource may be filling it again while the first clients are served.
        let was_exhausted = matches!(
            cause.map(Kind::origin),
            Some(Origin::Disk | Origin::Memory | Origin::Limit)
        );

        let lasted = now.since(self.failed_at);
        let doubt = match (self.verdict.as_ref()?, &self.failing_dependent) {
            (Verdict::Removed(why), _) => return Some(Conclusion::Removed(why.clone())),
            (Verdict::Fails(why), _) => {
                let is_futile = now.since(self.began_at) >= MAX_FAILURE_PERIOD;
                return is_futile.then(|| Conclusion::Removed(why.clone()));
            }
            (Verdict::Doubtful(why), _) => why.clone(),
            (_, Some((dependent, _))) => format!("{dependent}, which failed with it, still fails"),
            (Verdict::Serves, None) if !was_exhausted => return Some(Conclusion::Works),
            (Verdict::Serves | Verdict::Works, None) => {
                return (lasted >= period).then_some(Conclusion::Works);
            }
        };
        (lasted >= MAX_DOUBT_PERIOD).then_some(Conclusion::Doubtful(doubt))
    }

    /// Returns how the service fails, once the sensors have had time to report that.
    fn lasting_failure(&self, now: Timestamp) -> Option<String> {
        let Verdict::Fails(why) = self.verdict.as_ref()? else {
            return None;
        };
        (now.since(self.failing_since?) >= SENSOR_LAG).then(|| why.clone())
    }
}

/// Returns whether 2 services have failed at once and for the same cause, as the parts of an
/// application do that a reboot leaves down. The fix of one then does not end the outage.
fn are_one_outage(one: &Incident, other: &Incident) -> bool {
    let are_services = one.service.is_some() && other.service.is_some();
    let has_same_cause = one.cause_kind.is_some() && one.cause_kind == other.cause_kind;
    if !are_services || !has_same_cause || one.service == other.service {
        return false;
    }

    let starts = [one.began_at(), other.began_at()];
    starts[0].max(starts[1]).since(starts[0].min(starts[1])) <= ONSET_PERIOD
}

impl<M: Clone> Pager<M> {
    /// Returns the examinations that are due. One without a result is repeated after a while.
    pub fn take_examinations(&mut self, now: Timestamp) -> Vec<Examination> {
        let timeout = now.plus(MAX_EXAMINATION_INTERVAL);
        let due = self.incidents.values_mut().filter_map(|tracked| {
            let recovery = tracked.recovery.as_mut().filter(|r| !r.is_settled())?;
            // The clock may have been set back.
            if (recovery.examine_at).is_some_and(|at| now < at && at <= timeout) {
                return None;
            }

            recovery.examine_at = Some(timeout);
            Some(Examination {
                incident: tracked.incident.id.clone(),
                service: tracked.incident.service.clone()?,
                since: recovery.failed_at,
            })
        });
        due.collect()
    }

    /// Returns, once each, the ended incidents whose service was not seen to work, with the reason.
    pub fn take_disproved(&mut self, now: Timestamp) -> Vec<(Incident, String)> {
        let ended = self.incidents.values_mut().filter(|t| t.ending.is_some());
        let disproved = ended.filter_map(|tracked| {
            let recovery = tracked.recovery.as_mut().filter(|r| !r.is_disproved)?;
            let why = match &recovery.result {
                Some(Conclusion::Works) => return None,
                Some(Conclusion::Doubtful(why) | Conclusion::Removed(why)) => why.clone(),
                None => recovery.lasting_failure(now)?,
            };
            recovery.is_disproved = true;
            Some((tracked.incident.clone(), why))
        });
        disproved.collect()
    }

    /// Tells each recovery of the outages that last on this host.
    pub(super) fn relate_recoveries(&mut self, now: Timestamp) {
        let lasting = Vec::from_iter(self.incidents.values().filter(|t| t.outage.is_lasting()));
        let failing = Vec::from_iter(lasting.iter().map(|tracked| {
            let incident = &tracked.incident;
            let roots = tracked.grouping.link.iter().flat_map(|link| &link.path);
            let others = lasting.iter().map(|other| &other.incident);
            let siblings = others.filter(|other| are_one_outage(incident, other));
            let roots = Vec::from_iter(roots.chain(siblings.map(|other| &other.id)).cloned());
            (incident.id.clone(), incident.service.clone(), roots)
        }));

        // A link ends with the outage of its root, so the root has to remember it.
        for (dependent, _, roots) in &failing {
            for root in roots {
                if let Some(root) = self.incidents.get_mut(root)
                    && root.dependents.len() < MAX_DEPENDENTS
                {
                    root.dependents.insert(dependent.clone());
                }
            }
        }

        let lasting = self.incidents.values().filter(|t| t.outage.is_lasting());
        let affected = BTreeSet::from_iter(lasting.flat_map(|t| t.dependents.iter().cloned()));
        for tracked in self.incidents.values_mut() {
            tracked.grouping.is_root_failing = affected.contains(&tracked.incident.id);
            if let Some(recovery) = &mut tracked.recovery {
                let own = &tracked.incident.service;
                let fails_again = failing.iter().any(|(_, service, _)| service == own);
                recovery.has_successor |= fails_again;

                // A sensor can see what an examination does not, such as a full database.
                if fails_again && !recovery.is_settled() {
                    recovery.record(now, Verdict::Fails("the fault has returned".into()));
                }

                // A dependent must leave the alert first, or the message would list it as failing.
                let recent = recovery.failing_dependent.take();
                let recent = recent.filter(|(_, at)| *at <= now && now.since(*at) < SETTLE_DELAY);
                recovery.failing_dependent = failing
                    .iter()
                    .filter(|(id, ..)| tracked.dependents.contains(id))
                    .find_map(|(_, service, _)| Some((service.clone()?, now)))
                    .or(recent);
            }
        }
    }
}

impl<M: Clone> Tracked<M> {
    /// Returns whether its outage or its run has ended, and the service has yet to be seen to work.
    pub(super) fn awaits_verdict(&self) -> bool {
        use SymptomKind::{Check, Down, Requests};
        if let Some(recovery) = &self.recovery {
            return !recovery.is_settled();
        }

        let mut harm = (self.incident.symptoms.iter()).filter(|s| s.is_measured_harm());
        let had_outage = harm.any(|s| matches!(s.kind, Down | Check | Requests));
        // An incident that was closed in doubt claims no recovery.
        let is_in_doubt = self.ending.iter().any(|ending| ending.doubt.is_some());
        self.incident.service.is_some()
            && !self.outage.is_lasting()
            && (self.fix.is_some() || had_outage && !is_in_doubt)
    }

    /// Returns whether an alert still says that its service is down.
    fn awaits_alert(&self) -> bool {
        let mut alerts = self
            .incident
            .events
            .iter()
            .filter(|e| e.outage_alert().is_some());
        self.ending.is_none() && alerts.any(|alert| ended_at(&self.incident, alert).is_none())
    }

    /// Returns why its end is no measured recovery, if it is not.
    pub(super) fn doubt(&self) -> Option<&str> {
        let of_verdict = match self.recovery.as_ref().and_then(|r| r.result.as_ref()) {
            Some(Conclusion::Doubtful(why) | Conclusion::Removed(why)) => Some(why.as_str()),
            Some(Conclusion::Works) | None => None,
        };
        of_verdict.or_else(|| self.ending.as_ref()?.doubt.as_deref())
    }

    /// Returns how its service was removed, if it was.
    pub(super) fn removal(&self) -> Option<&str> {
        match self.recovery.as_ref()?.result.as_ref()? {
            Conclusion::Removed(why) => Some(why),
            Conclusion::Works | Conclusion::Doubtful(_) => None,
        }
    }

    /// Returns whether it has an open page of its own, and no failed run. A run that fails while the
    /// symptoms pause sends only a notice, so their return must page.
    fn rests_on_page(&self) -> bool {
        let has_failed = self.need.as_ref().is_some_and(Need::is_failed_run);
        self.is_paged() && self.grouping.is_independent && !has_failed
    }

    /// Returns whether a paged symptom that returns is still the outage of that page.
    pub(super) fn page_covers_return(&self, now: Timestamp) -> bool {
        // The symptoms of a restart can outlast its run.
        let was_just_fixed = self.fixed_at.is_some_and(|at| now.since(at) < SENSOR_LAG);
        let is_unconfirmed = match self.is_running {
            // The next incident would not get the outcome of that run.
            true => self.ending.is_none(),
            false => was_just_fixed || self.awaits_verdict(),
        };
        is_unconfirmed && self.rests_on_page()
    }

    /// Ends the wait for a verdict if harm has returned, and reports the run that preceded it.
    pub(super) fn announce_return(&mut self, now: Timestamp, is_held: bool) -> Option<Message<M>> {
        if !self.outage.is_lasting() || self.recovery.is_none() {
            return None;
        }

        // The run has yet to end, and what follows it must still page.
        if self.is_running && self.fix.is_none() && !is_held && self.rests_on_page() {
            return None;
        }
        if is_held || self.fix.is_none() || !self.outage.has_paged() || !self.rests_on_page() {
            self.recovery = None;
            return self.announce_doubtful_fix(match self.awaits_alert() {
                true => "its alert is still firing",
                false => "the fault has returned",
            });
        }

        // No other page follows for this harm, and the person who has the first may rely on the run.
        let needed_at = self.settled_need(now).map(|need| need.at);
        if !self.outage.has_relapsed(now, needed_at) {
            return None;
        }
        let fix = self.fix.take()?;
        (self.recovery, self.fixed_at) = (None, None);

        // It takes the place of an escalation, which may not name the run. A request follows it.
        let need = self.need.take();
        let mut message = self.announce(Urgency::Page, None);
        self.need = need.map(|need| Need {
            is_sent: need.is_sent || need.report.kind == ESCALATED,
            ..need
        });
        message.content = Some(fix.content);
        (message.is_worse, message.news.is_only_failure) = (true, true);
        Some(message)
    }

    /// Returns the messages about its fix and its end that are due.
    pub(super) fn conclude(
        &mut self,
        now: Timestamp,
        settings: &Settings,
        is_held: bool,
    ) -> Vec<Message<M>> {
        if self.outage.is_lasting() {
            return vec![];
        }

        if self.awaits_verdict() {
            let awaits_alert = self.awaits_alert();
            let recovery = self.recovery.get_or_insert_with(|| Recovery::new(now));
            // The end of an alert outdates the verdict that rested on it.
            if std::mem::replace(&mut recovery.awaits_alert, awaits_alert) && !awaits_alert {
                (recovery.verdict, recovery.examine_at) = (None, None);
            }
            // The clock may have been set back.
            recovery.failed_at = recovery.failed_at.min(now);
            recovery.result = match settings.recovery_period {
                Some(period) => recovery.conclusion(now, period, self.incident.cause_kind),
                None => Some(Conclusion::Works),
            };

            // The end of the alert decides. The monitor finds a failure once that is overdue.
            if awaits_alert && let Some(Conclusion::Doubtful(why)) = recovery.result.clone() {
                recovery.result = None;
                let is_news = !std::mem::replace(&mut recovery.is_doubt_sent, true);
                let fix = self.fix.clone().filter(|_| is_news);
                return Vec::from_iter(fix.map(|fix| self.doubtful_fix(fix, &why)));
            }
            if !recovery.is_settled() {
                return self.await_verdict(now, settings, is_held);
            }
        }

        let mut messages = vec![];
        match self.recovery.as_ref().and_then(|r| r.result.clone()) {
            None | Some(Conclusion::Works) => {
                messages.extend(self.announce_fix());
                messages.extend(self.close(now, settings, is_held));
            }
            Some(Conclusion::Doubtful(why)) => {
                messages.extend(self.announce_doubtful_fix(&why));
                if let Some(mut closing) = self.close(now, settings, is_held) {
                    closing.doubt.get_or_insert(why);
                    messages.push(closing);
                }
            }
            Some(Conclusion::Removed(why)) => {
                messages.extend(self.announce_doubtful_fix(&why));
                if let Some(ending) = &mut self.ending {
                    ending.doubt = Some(why);
                    messages.extend(self.close(now, settings, is_held));
                }
            }
        }
        messages
    }

    /// Returns the messages that must not wait for the service to work.
    fn await_verdict(
        &mut self,
        now: Timestamp,
        settings: &Settings,
        is_held: bool,
    ) -> Vec<Message<M>> {
        let mut messages = vec![];
        if self.ending.iter().any(|ending| ending.hides_harm) {
            messages.extend(self.close(now, settings, is_held));
        }

        let Some(recovery) = &self.recovery else {
            return messages;
        };
        let Some(why) = recovery.lasting_failure(now) else {
            return messages;
        };
        let is_reported = recovery.has_successor || self.is_paged();
        if let Some(fix) = self.announce_doubtful_fix(&why) {
            // This notice wakes no one who relies on the run, so a symptom that returns must.
            self.outage.forget_paged();
            messages.push(fix);
        }

        // No sensor reports this outage, so no other rule would page for it.
        if !is_reported && !is_held && !self.is_running {
            self.grouping.is_independent = true;
            messages.push(Message {
                is_due: true,
                doubt: Some(why),
                ..self.announce(Urgency::Page, None)
            });
        }
        messages
    }

    /// Announces a successful run that another has followed before its confirmation.
    pub(super) fn announce_earlier_fix(&mut self) -> Option<Message<M>> {
        let fix = self.earlier_fix.take()?;
        Some(self.doubtful_fix(fix, "another run has followed"))
    }

    fn announce_doubtful_fix(&mut self, doubt: &str) -> Option<Message<M>> {
        let fix = self.fix.take()?;
        Some(self.doubtful_fix(fix, doubt))
    }

    /// Describes a successful run without closing the alert, because every change must be reported.
    fn doubtful_fix(&self, fix: Report<M>, doubt: &str) -> Message<M> {
        Message {
            doubt: Some(doubt.to_owned()),
            ..self.message(fix.kind, Some(fix.content))
        }
    }
}
