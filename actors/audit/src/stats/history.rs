//! Adds what the audit log lacks: incidents without a record, pages, and the time observed.

use super::{Collector, Ending, Groups, Incident, first_day};
use crate::log::Filter;
use hale_model::history::{self, HostHistory, IncidentSummary, ObservedPeriod};
use hale_model::{HostName, ServiceName, Timestamp, Urgency};
use std::collections::BTreeMap;
use std::time::Duration;

const DAY_MS: i64 = 86_400_000;
const WEEK: Duration = Duration::from_secs(7 * 86_400);
/// Bounds the work for a period from a host with a wrong clock.
const MAX_PERIOD: Duration = Duration::from_secs(1000 * 86_400);

impl Collector {
    /// Counts the hosts' histories. Call it once, after the entries.
    pub fn add_histories(&mut self, histories: &[HostHistory], filter: &Filter) {
        let from = filter.from.unwrap_or_default();
        let until = filter.until.unwrap_or(Timestamp::from_millis(i64::MAX));
        let is_selected = |host: &HostName| filter.host.as_ref().is_none_or(|only| only == host);
        let selected = histories
            .iter()
            .filter(|history| is_selected(&history.host));
        for period in selected.flat_map(|history| &history.observed) {
            self.add_observed(ObservedPeriod {
                from: period.from.max(from),
                until: period.until.min(until),
            });
        }
        let mut incidents = history::incidents(histories);
        incidents.retain(|incident| is_selected(&incident.host));
        for summary in &incidents {
            let detect_seconds = summary.detect_ms.map(|ms| ms as f64 / 1000.0);
            let is_harmless = summary.urgency == Urgency::None && !summary.is_fixed;
            if let Some(recorded) = self.incidents.get_mut(&summary.id) {
                // A record has the urgency of its time, which may have risen since.
                recorded.is_harmless &= is_harmless;
                recorded.detect_seconds = detect_seconds.or(recorded.detect_seconds);
            } else if (from..until).contains(&summary.opened_at) {
                let ending = match summary.ended_at {
                    _ if !summary.pages.is_empty() => Ending::Escalated,
                    Some(_) => Ending::SelfResolved,
                    None => Ending::Open,
                };
                let groups = self.groups_of(summary, summary.opened_at);
                let incident = Incident {
                    groups,
                    ending,
                    is_harmless,
                    detect_seconds,
                    resolve_seconds: None,
                };
                self.incidents.insert(summary.id.clone(), incident);
            }
        }
        let seen = histories
            .iter()
            .flat_map(|h| &h.observed)
            .map(|period| period.until)
            .max();
        self.outages = self.outages_of(&incidents, from..until.min(seen.unwrap_or(until)));
        self.suggestions = self.suggestions_of(&incidents);
        for (at, summary) in distinct_pages(&incidents) {
            if (from..until).contains(&at) {
                self.count(&self.groups_of(summary, at), |tally| {
                    tally.figures.pages += 1
                });
            }
        }
    }

    pub(super) fn groups_of(&self, summary: &IncidentSummary, at: Timestamp) -> Groups {
        let playbook = self
            .incidents
            .get(&summary.id)
            .map(|i| i.groups.playbook.as_str());
        Groups::new(
            at,
            summary.service.as_ref().map(ServiceName::as_str),
            playbook,
        )
    }

    fn add_observed(&mut self, period: ObservedPeriod) {
        let mut from = period.from.max(period.until.minus(MAX_PERIOD));
        while from < period.until {
            let midnight = (from.as_millis().div_euclid(DAY_MS) + 1).saturating_mul(DAY_MS);
            let until = Timestamp::from_millis(midnight).min(period.until);
            let weeks = self
                .observed
                .entry(first_day(from, self.period))
                .or_default();
            *weeks += until.since(from).div_duration_f64(WEEK);
            from = until;
        }
    }

    /// Gives each period its own time, and every other group the total.
    pub(super) fn share_observed_time(&mut self) {
        let total = self.observed.values().fold(0.0, |sum, weeks| sum + weeks);
        let [periods, services, playbooks] = &mut self.groups;
        for (name, tally) in periods {
            tally.figures.host_weeks = self.observed.get(name).copied().unwrap_or(0.0);
        }
        for tally in services.values_mut().chain(playbooks.values_mut()) {
            tally.figures.host_weeks = total;
        }
        self.total.figures.host_weeks = total;
    }
}

/// Leaves out the pages that joined an alert which another incident had opened.
fn distinct_pages(incidents: &[IncidentSummary]) -> Vec<(Timestamp, &IncidentSummary)> {
    let mut pages: Vec<_> = incidents
        .iter()
        .flat_map(|i| i.pages.iter().map(move |page| (page, i)))
        .collect();
    pages.sort_by_key(|(page, _)| page.at);
    let mut openers: BTreeMap<&str, &IncidentSummary> = BTreeMap::new();
    let mut distinct = vec![];
    for (page, incident) in pages {
        let opener = openers
            .get(page.key.as_str())
            .filter(|opener| opener.id != incident.id);
        if opener.is_none_or(|opener| opener.ended_at.is_some_and(|end| end <= page.at)) {
            openers.insert(&page.key, incident);
            distinct.push((page.at, incident));
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::history::AnnouncedPage;

    fn day(n: i64) -> Timestamp {
        Timestamp::from_millis(n * DAY_MS)
    }

    /// Returns 2 weeks from a Monday, with incidents that last for a day.
    fn host(name: &str, incidents: &[(i64, bool)]) -> HostHistory {
        let incident = |&(n, has_paged): &(i64, bool)| IncidentSummary {
            id: format!("inc_{name}_{n}").parse().unwrap(),
            host: name.parse().unwrap(),
            service: None,
            title: String::new(),
            symptom: String::new(),
            urgency: Urgency::Page,
            opened_at: day(n),
            ended_at: Some(day(n + 1)),
            detect_ms: Some(1500),
            is_announced: has_paged,
            is_fixed: false,
            harm: Default::default(),
            approved: None,
            pages: Vec::from_iter(has_paged.then(|| AnnouncedPage {
                at: day(n),
                key: "down".into(),
            })),
        };
        HostHistory {
            host: name.parse().unwrap(),
            observed: vec![ObservedPeriod {
                from: day(4),
                until: day(18),
            }],
            incidents: incidents.iter().map(incident).collect(),
            digest_until: None,
            risks: vec![],
        }
    }

    #[test]
    fn a_deviation_without_harm_does_not_count() {
        let mut host = host("a", &[(5, false), (7, false), (9, false)]);
        host.incidents[0].urgency = Urgency::None;
        host.incidents[1].urgency = Urgency::Notice;

        let mut collector = Collector::default();
        collector.add_histories(&[host], &Filter::default());
        let total = collector.finish(None, None).total;
        assert_eq!((total.incidents, total.self_resolved), (2, 2));
    }

    #[test]
    fn every_incident_counts_and_a_shared_page_counts_once() {
        let hosts = [
            host("a", &[(5, true), (7, false), (12, true), (14, true)]),
            host("b", &[(5, true)]),
        ];
        for (from, only, expected) in [
            (None, None, "5 3 0.75"),
            (Some(day(11)), None, "2 2 1.00"),
            (None, "b".parse().ok(), "1 1 0.50"),
        ] {
            let mut collector = Collector::default();
            collector.add_histories(
                &hosts,
                &Filter {
                    from,
                    host: only,
                    ..Filter::default()
                },
            );
            let total = collector.finish(from, None).total;
            let rate = total.pages_per_host_week.unwrap();
            assert_eq!(
                format!("{} {} {rate:.2}", total.incidents, total.pages),
                expected
            );
            assert_eq!(total.time_to_detect.unwrap().median_seconds, 1.5);
        }
    }
}
