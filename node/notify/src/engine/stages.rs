//! The stages between a notice and its receivers. See [`Stage`] for the whole list.

use super::{Cluster, Engine};
use hale_consensus::Ledger;
use hale_consensus::ledger::{RULES_WITH_FAILURES, RULES_WITH_NEWS, RULES_WITH_ONE_PAGE};
use hale_model::Urgency;
use hale_model::notify::{Notice, NoticeKind, Receiver, Stage};
use std::collections::BTreeSet;

impl<C: Cluster> Engine<C> {
    /// Returns the receivers that the routes select for a notice, unless a silence covers it.
    pub fn reached_by(&self, notice: &Notice) -> Vec<Receiver> {
        match self.is_silenced(notice) {
            true => vec![],
            false => self.routed(notice.clone()).receivers,
        }
    }

    /// Returns the first stage that would hold a notice, according to this node's copy of the ledger.
    pub fn held_by(&self, notice: &Notice) -> Option<Stage> {
        let notice = self.routed(notice.clone());
        [
            (Stage::Silence, self.is_silenced(&notice)),
            (Stage::Route, notice.receivers.is_empty()),
            (
                Stage::Group,
                self.read_alerts(|outbox, _| outbox.would_group(&notice)),
            ),
        ]
        .into_iter()
        .find_map(|(stage, holds)| holds.then_some(stage))
    }

    fn is_silenced(&self, notice: &Notice) -> bool {
        let silences = self.cluster.read(|ledger| ledger.silences(notice.at));
        silences.iter().any(|s| s.covers(notice, notice.at))
    }

    /// Adds the receivers, and what else the outbox needs.
    pub(super) fn routed(&self, mut notice: Notice) -> Notice {
        let settings = self.settings();
        notice.detail.urgency = notice.urgency();
        notice.detail.delivery.every_anomaly = self.every_anomaly();
        notice.detail.news.take_if(|_| !self.has_news());
        if let Some(news) = &mut notice.detail.news {
            let rules = self.cluster.read(Ledger::rules);
            news.joins_recent_page = rules >= RULES_WITH_ONE_PAGE;
            if rules < RULES_WITH_FAILURES {
                (news.failure, news.is_only_failure) = (None, false);
            }
        }
        if notice.kind != NoticeKind::Recovered {
            let mut receivers = BTreeSet::from_iter(settings.route(&notice));
            // A receiver that takes only pages must learn of the fix for one.
            if matches!(notice.kind, NoticeKind::Approval { .. })
                && notice.detail.news.iter().any(|news| news.has_paged)
            {
                let mut page = notice.clone();
                page.detail.urgency = Urgency::Page;
                receivers.extend(settings.route(&page));
            }
            notice.receivers = receivers.iter().map(|name| self.bound(name)).collect();
        }
        notice
    }

    /// Returns this node's receivers as the outboxes know them.
    pub(super) fn receivers(&self) -> BTreeSet<Receiver> {
        self.settings()
            .notifiers
            .keys()
            .map(|name| self.bound(name))
            .collect()
    }

    /// Ties a notifier's name to its destination, so that a page to one does not count for another.
    pub(super) fn bound(&self, name: &Receiver) -> Receiver {
        match self.settings().notifiers.get(name) {
            Some(notifier) if !name.is_bound() && self.has_news() => {
                name.bound_to(&notifier.destination())
            }
            _ => name.clone(),
        }
    }

    fn has_news(&self) -> bool {
        self.cluster.read(Ledger::rules) >= RULES_WITH_NEWS
    }
}
