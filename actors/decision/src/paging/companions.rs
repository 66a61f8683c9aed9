//! Adds a first page to the alert that has just paged for the same outage on this host.
//!
//! That alert is not the incident's cause, so this is no link: it delays no message, extends no
//! maintenance window and holds no repair. The outbox sends the page as an update of that alert,
//! pages the receivers that it has not reached, and keeps it open while either incident lasts.

use super::outage::SENSOR_LAG;
use super::root_cause::MAX_LAG;
use super::tracked::{Need, Tracked};
use super::{Effect, Message, Pager};
use hale_model::map::Root;
use hale_model::notify::NoticeKind;
use hale_model::{IncidentId, ServiceName, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How an incident's open page was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Role {
    /// It opened an alert at this time, which others may join.
    Leader(Timestamp),
    /// It joined the alert of a leader.
    Companion,
    /// It belongs to the alert of its root, or has left that of a leader.
    Other,
}

impl<M: Clone> Pager<M> {
    /// Returns the incidents of an incident's local dependencies that opened about when it began.
    pub(super) fn suspects(
        &self,
        id: &IncidentId,
        dependencies: &[ServiceName],
    ) -> BTreeSet<IncidentId> {
        let Some(began_at) = self.incidents.get(id).map(|t| t.incident.began_at()) else {
            return BTreeSet::new();
        };

        let open = self.incidents.values().filter(|t| t.ending.is_none());
        let near = open.map(|tracked| &tracked.incident).filter(|other| {
            other.service.iter().any(|s| dependencies.contains(s))
                && (began_at.since(other.opened_at)).max(other.opened_at.since(began_at)) <= MAX_LAG
        });
        near.map(|other| other.id.clone()).collect()
    }

    /// Assigns the pages among these effects to their alerts, in the order in which they are sent.
    pub(super) fn share_pages(&mut self, now: Timestamp, effects: &mut [Effect<M>]) {
        for tracked in self.incidents.values_mut().filter(|t| !t.is_paged()) {
            tracked.grouping.role = None;
        }

        for effect in effects {
            if let Effect::Send(message) = effect
                && message.kind.opens()
                && !message.is_quiet
            {
                let role = self.share_page(now, message);
                if let Some(tracked) = self.incidents.get_mut(&message.incident.id) {
                    tracked.grouping.role = role;
                }
            }
        }
    }

    /// Adapts a message, and returns the role that its incident has afterwards.
    fn share_page(&self, now: Timestamp, message: &mut Message<M>) -> Option<Role> {
        let tracked = self.incidents.get(&message.incident.id)?;
        let is_page = message.urgency == Urgency::Page;
        let is_request = matches!(message.kind, NoticeKind::Approval { .. });

        match tracked.grouping.role {
            // Some receivers get no later request of an alert's further members, so it pages.
            Some(Role::Companion) if is_page || is_request => {
                message.urgency = Urgency::Page;
                Some(Role::Other)
            }
            None if is_page && message.root.is_some() => Some(Role::Other),
            None if is_page => match self.leader_of(now, tracked) {
                Some(root) => {
                    message.root = Some(root);
                    message.is_worse = false;
                    Some(Role::Companion)
                }
                None => Some(Role::Leader(now)),
            },
            role => role,
        }
    }

    /// Returns the incident whose recent page is about the same outage.
    fn leader_of(&self, now: Timestamp, own: &Tracked<M>) -> Option<Root> {
        // Without a quorum, no outbox would send the update. A failed run always needs a person,
        // and so does harm that can no longer be measured.
        let has_failed_run = own.need.as_ref().is_some_and(Need::is_failed_run);
        if own.blocked_since.is_some() || has_failed_run || own.ending.is_some() {
            return None;
        }

        let leader = self.incidents.values().find(|other| {
            let is_recent = matches!(
                other.grouping.role,
                Some(Role::Leader(at)) if at <= now && now.since(at) <= MAX_LAG
            );
            let began = [own, other].map(|one| one.incident.began_at());
            let is_near = began[0].max(began[1]).since(began[0].min(began[1])) <= SENSOR_LAG;
            let is_same_outage = other.grouping.suspects.contains(&own.incident.id)
                || is_near && (own.may_check(other) || other.may_check(own))
                || own.grouping.is_missing_since_boot && other.grouping.is_missing_since_boot;
            is_recent && is_same_outage && other.outage.is_lasting()
        })?;
        Some(leader.failure(now).root)
    }
}

impl<M: Clone> Tracked<M> {
    /// Returns whether its check may be about the service of another incident.
    fn may_check(&self, other: &Self) -> bool {
        self.grouping.is_loose_check && other.grouping.is_started_by_hand
    }

    /// Returns the incident under which it has joined the alert of a leader.
    pub(super) fn companion_id(&self) -> Option<IncidentId> {
        let is_companion = self.grouping.role == Some(Role::Companion);
        let alert = self.alert.as_ref().filter(|_| is_companion)?;
        Some(alert.incident.clone())
    }

    /// Takes that incident out of the leader's alert if its successor opens an alert of its own.
    /// No later message would name it, so the leader's alert would never close.
    pub(super) fn leave_as_predecessor(
        &self,
        member: Option<IncidentId>,
        messages: &mut Vec<Message<M>>,
    ) {
        let is_replaced = |id: &IncidentId| self.alert.iter().any(|alert| alert.incident != *id);
        let Some(id) = member.filter(is_replaced) else {
            return;
        };

        for message in messages.iter_mut().filter(|message| message.kind.opens()) {
            message.urgency = Urgency::Page;
        }
        let mut end = self.message(NoticeKind::Recovered, None);
        end.incident.id = id;
        messages.push(end);
    }
}

/// Sharing a page does harm if it hides an unrelated outage, or a request, behind an alert that a
/// person believes to understand. Each of those must still page.
#[cfg(test)]
mod tests {
    use super::super::tests::failed_check;
    use super::super::{Event, Report, Settings, Upstreams};
    use super::*;
    use crate::incident::Change;
    use hale_model::diagnosis::{Blame, Condition, Diagnosis};
    use hale_model::{Digest, Incident, Symptom, SymptomKind};
    use std::time::Duration;

    const MISSING: &str = "it has not started since the reboot, because it is not enabled";

    const LOGGED: &str = "its output suggests that a file is missing";
    /// Stands for the failure of a check whose service is only a name.
    const LOOSE: &str = "";
    const BY_HAND: &str = "it was started by hand, and has ended";

    #[derive(Clone, Copy)]
    enum Step {
        /// An incident opens without harm.
        Warn,
        /// It fails, with this cause.
        Fail(&'static str),
        Request,
        LoseQuorum,
    }
    use Step::*;

    fn incident(service: &str, at: Timestamp) -> Incident {
        let incident = serde_json::json!({
            "id": IncidentId::at(at, 1), "host": "web-1", "environment": "", "service": service,
            "tags": {}, "opened_at": at, "updated_at": at, "state": "open", "severity": "critical",
            "title": "", "anomalies": [], "events": [], "top_consumers": [],
            "signature": Digest::ZERO, "recurrence_30d": 0,
        });
        serde_json::from_value(incident).unwrap()
    }

    fn apply(pager: &mut Pager<u8>, now: Timestamp, service: &str, step: Step) {
        let is_its = |i: &&Incident| i.service.iter().any(|s| s.as_str() == service);
        let known = pager.incidents().find(is_its).cloned();
        let mut incident = known.unwrap_or_else(|| incident(service, now));
        pager.on_change(now, &Change::Opened(incident.clone()));

        match step {
            Warn => {}
            LoseQuorum => pager.set_quorum(now, false),
            Fail(cause) => {
                incident.urgency = Urgency::Page;
                incident.symptoms.push(Symptom {
                    first_at: None,
                    key: format!("check:{service}"),
                    kind: SymptomKind::Check,
                    urgency: Urgency::Page,
                    since: now,
                    ended_at: None,
                    text: String::new(),
                    extent: None,
                });
                incident.events.push(failed_check(now));
                pager.on_change(now, &Change::Updated(incident.clone()));

                let found = Diagnosis {
                    condition: Condition::Failing,
                    cause: Some(cause.into()),
                    is_missing_since_boot: cause == MISSING,
                    is_only_a_name: cause == LOOSE,
                    is_started_by_hand: cause == BY_HAND,
                    is_hint: cause == LOGGED,
                    blame: match cause {
                        LOGGED | "it crashed" => Blame::Own,
                        _ => Blame::Unknown,
                    },
                    ..Diagnosis::default()
                };
                pager.on(now, &incident.id, Event::Measured(found.into()));
            }
            Request => {
                let report = Report {
                    id: Digest::of(now.to_string().as_bytes()),
                    kind: NoticeKind::Approval {
                        id: "apr_77c0a1ee".parse().unwrap(),
                        plan_digest: Digest::ZERO,
                    },
                    has_acted: false,
                    content: 0,
                };
                pager.on(now, &incident.id, Event::Reported(report));
            }
        }
    }

    /// Returns the pages. `b>a` joins the alert of `a`, and `?` carries a request. The service
    /// `proxy` depends on `app`.
    fn pages(steps: &[(i64, &str, Step)]) -> String {
        let settings = Settings {
            deadline: Duration::from_secs(60),
            page_delay: Duration::ZERO,
            every_anomaly: false,
            recovery_period: None,
        };
        let upstreams = Upstreams {
            local: vec!["app".parse().unwrap()],
            ..Upstreams::default()
        };
        let mut pager = Pager::<u8>::default();
        let mut log = vec![];

        for second in 0..400 {
            let now = Timestamp::from_secs(second);
            for (_, service, step) in steps.iter().filter(|(at, ..)| *at == second) {
                apply(&mut pager, now, service, *step);
            }
            for inquiry in pager.inquiries(now) {
                if inquiry.service.iter().any(|s| s.as_str() == "proxy") {
                    pager.link(now, &inquiry.incident, &upstreams);
                }
            }

            for effect in pager.poll(now, &settings, |_| false) {
                if let Effect::Send(m) = effect
                    && m.urgency == Urgency::Page
                {
                    assert_eq!(m.incident.root, None, "a leader must hold no repair");
                    let leader = m.root.clone().and_then(|root| root.service);
                    let leader = leader.map(|name| format!(">{name}")).unwrap_or_default();
                    let is_request = matches!(m.kind, NoticeKind::Approval { .. });
                    let mark = if is_request { "?" } else { "" };
                    let service = m.incident.service.clone().unwrap();
                    log.push(format!("{service}{leader}{mark}"));
                }
            }
        }
        log.join(" ")
    }

    #[test]
    fn services_that_one_reboot_left_out_share_a_page_and_keep_their_requests() {
        let both = [(0, "a", Fail(MISSING)), (1, "b", Fail(MISSING))];
        let with = |more: &[(i64, &'static str, Step)]| pages(&[&both[..], more].concat());

        assert_eq!(with(&[(9, "a", Request), (9, "b", Request)]), "a? b>a?");
        assert_eq!(with(&[(70, "b", Request)]), "a b>a b?");
        assert_eq!(with(&[(2, "b", LoseQuorum)]), "a b");
    }

    #[test]
    fn another_cause_or_a_much_later_failure_has_its_own_page() {
        let first = (0, "a", Fail(MISSING));
        assert_eq!(pages(&[first, (1, "b", Fail("it crashed"))]), "a b");
        assert_eq!(pages(&[first, (200, "b", Fail(MISSING))]), "a b");
    }

    #[test]
    fn a_pause_closes_no_alert_of_a_dependent_while_its_root_fails() {
        let at = Timestamp::from_secs;
        let [db, app] = [0, 1].map(|second| IncidentId::at(at(second), 1));
        let mut pager = Pager::<u8>::default();
        apply(&mut pager, at(0), "db", Fail("it crashed"));
        apply(&mut pager, at(1), "app", Warn);

        let root = pager.incidents.get_mut(&db).unwrap();
        root.dependents.insert(app.clone());
        let dependent = pager.incidents.get_mut(&app).unwrap();
        dependent.announce(Urgency::Notice, None);
        dependent.grouping.joined = Some((app.clone(), "db".into()));

        let leaves = |pager: &mut Pager<u8>| {
            pager.relate_recoveries(at(2));
            pager.incidents.get_mut(&app).unwrap().leave().is_some()
        };
        assert!(!leaves(&mut pager));
        pager.incidents.remove(&db);
        assert!(leaves(&mut pager));
    }

    #[test]
    fn a_dependency_joins_the_page_only_if_it_was_already_amiss() {
        let proxy = (30, "proxy", Fail("errors"));
        let late = |service: &'static str| (90, service, Fail("it crashed"));

        let warned = pages(&[(0, "app", Warn), proxy, late("app")]);
        assert_eq!(warned, "proxy app>proxy");
        assert_eq!(pages(&[proxy, late("app")]), "proxy app");
        let unrelated = pages(&[(0, "mail", Warn), proxy, late("mail")]);
        assert_eq!(unrelated, "proxy mail");

        let blamed = |cause| pages(&[(0, "app", Warn), (30, "proxy", Fail(cause)), late("app")]);
        assert_eq!(blamed(LOGGED), "proxy app>proxy");
        assert_eq!(blamed("it crashed"), "proxy app");
    }

    #[test]
    fn a_check_of_a_mere_name_shares_a_page_only_with_a_nameless_process_that_failed_too() {
        let (loose, ended) = (Fail(LOOSE), Fail(BY_HAND));
        assert_eq!(pages(&[(0, "a", loose), (20, "b", ended)]), "a b>a");
        assert_eq!(pages(&[(0, "b", ended), (20, "a", loose)]), "b a>b");

        assert_eq!(pages(&[(0, "a", loose), (40, "b", ended)]), "a b");
        assert_eq!(
            pages(&[(0, "a", loose), (1, "b", Fail("it crashed"))]),
            "a b"
        );
    }
}
