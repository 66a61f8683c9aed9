//! Joins incidents into outages, and finds the requests that were always approved.

use super::{Collector, Ending, REPEAT_PERIOD, first_day, repeats};
use hale_model::cause::Kind;
use hale_model::history::{IncidentSummary, MIN_OUTAGE};
use hale_model::stats::{Outages, Suggestion};
use hale_model::{SymptomKind, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// How long the share of failed requests can stay high after a recovery.
const REQUEST_LAG: Duration = Duration::from_secs(60);
/// One approval shows no habit.
const MIN_APPROVALS: u64 = 2;

/// Overlapping periods of incidents that share a cause.
#[derive(Default)]
pub(super) struct Outage<'a> {
    pub(super) incidents: Vec<&'a IncidentSummary>,
    until: Timestamp,
}

fn has_own_cause(incident: &IncidentSummary) -> bool {
    let harm = &incident.harm;
    harm.root.is_none()
        && harm
            .cause
            .as_deref()
            .is_some_and(|cause| cause != Kind::DependencyDown.description())
}

/// Returns whether two incidents at the same time are one outage.
fn are_related(a: &IncidentSummary, b: &IncidentSummary) -> bool {
    let root = |i: &IncidentSummary| i.harm.root.clone().unwrap_or_else(|| i.id.clone());
    root(a) == root(b)
        || a.service == b.service
        || a.host == b.host && !(has_own_cause(a) && has_own_cause(b))
}

/// Returns the outages, oldest first.
pub(super) fn join(incidents: &[IncidentSummary], now: Timestamp) -> Vec<Outage<'_>> {
    let mut harmed = Vec::from_iter(
        incidents
            .iter()
            .filter_map(|i| Some((i.harm.span(now)?, i))),
    );
    harmed.sort_by_key(|(span, _)| *span);
    let (mut ended, mut open) = (vec![], Vec::<Outage<'_>>::new());
    for ((from, until), incident) in harmed {
        // A dependent may show its errors only after a quick fix of their cause.
        let lag = if has_own_cause(incident) {
            Duration::ZERO
        } else {
            MIN_OUTAGE
        };
        ended.extend(open.extract_if(.., |outage| outage.until.plus(MIN_OUTAGE) < from));
        let mut joined = Outage {
            incidents: vec![],
            until,
        };
        for mut other in open.extract_if(.., |o| {
            o.until.plus(lag) >= from && o.incidents.iter().any(|i| are_related(i, incident))
        }) {
            joined.incidents.append(&mut other.incidents);
            joined.until = joined.until.max(other.until);
        }
        joined.incidents.push(incident);
        open.push(joined);
    }
    ended.append(&mut open);
    ended.sort_by_key(|outage| outage.lead().map(|lead| lead.opened_at));
    ended
}

impl<'a> Outage<'a> {
    /// Returns the incident in which it began.
    pub(super) fn lead(&self) -> Option<&'a IncidentSummary> {
        self.incidents
            .iter()
            .copied()
            .min_by_key(|i| !has_own_cause(i))
    }

    pub(super) fn has_paged(&self) -> bool {
        self.incidents.iter().any(|i| !i.pages.is_empty())
    }

    /// Returns the time within a range in which at least one of its services failed.
    fn duration(&self, range: &Range<Timestamp>) -> Duration {
        let periods = || self.incidents.iter().flat_map(|i| &i.harm.periods);
        let exact = periods()
            .filter(|p| p.kind != SymptomKind::Requests)
            .filter_map(|p| p.until)
            .max();
        let mut spans = Vec::from_iter(periods().map(|p| {
            let until = p.until.unwrap_or(range.end);
            let trails = |end: &Timestamp| {
                p.kind == SymptomKind::Requests && until.since(*end) <= REQUEST_LAG
            };
            (
                p.from,
                exact
                    .filter(trails)
                    .unwrap_or(until)
                    .min(until)
                    .min(range.end),
            )
        }));
        spans.sort_unstable();
        let (mut total, mut counted) = (Duration::ZERO, range.start);
        for (from, until) in spans {
            total += until.since(from.max(counted));
            counted = counted.max(until);
        }
        total
    }
}

impl Collector {
    pub(super) fn outages_of(
        &self,
        incidents: &[IncidentSummary],
        range: Range<Timestamp>,
    ) -> Outages {
        let mut all = Outages::default();
        let mut outages = join(incidents, range.end);
        let is_selected = |i: &&IncidentSummary| self.selects(&self.groups_of(i, i.opened_at));
        outages.retain(|outage| outage.incidents.iter().any(is_selected));
        all.most_paged = repeats::rank(&outages, &range, &self.settled);

        let mut earlier: Vec<&IncidentSummary> = vec![];
        for outage in outages {
            let (members, duration) = (|| outage.incidents.iter(), outage.duration(&range));
            let Some(lead) = outage.lead() else {
                continue;
            };
            let has = |ending| {
                let ids = members().flat_map(|i| i.harm.fixed_with.iter().chain([&i.id]));
                ids.filter_map(|id| self.incidents.get(id))
                    .any(|known| known.ending == ending)
            };
            let is_long = outage.duration(&(Timestamp::default()..range.end)) >= MIN_OUTAGE;
            let counts = outage.has_paged()
                || has(Ending::Unattended)
                || has(Ending::Attended)
                || is_long && !lead.harm.is_planned;
            let is_recent =
                |i: &&&IncidentSummary| lead.opened_at.since(i.opened_at) < REPEAT_PERIOD;
            let mut recent = earlier.iter().rev().take_while(is_recent);
            let is_repeated = recent.any(|i| repeats::is_same_outage(i, lead));

            // The records of the outages before the range are not read.
            earlier.extend((counts || lead.is_fixed).then_some(lead));
            if duration.is_zero() || !counts {
                continue;
            }

            let last = members().max_by_key(|i| i.harm.span(range.end).map(|(_, until)| until));
            let has_held = last.is_some_and(|i| !i.harm.is_disproved);
            let alone_before = all.fixed_alone.count;
            let ending = match () {
                () if members().any(|i| i.harm.lasts()) => &mut all.ongoing,
                () if members().all(|i| i.harm.follows_own_run) => &mut all.ended_otherwise,
                () if has_held && has(Ending::Attended) => &mut all.fixed_with_approval,
                () if members().any(|i| i.harm.manual_fix.is_some()) => &mut all.fixed_by_a_person,
                () if has_held && has(Ending::Unattended) => &mut all.fixed_alone,
                () => &mut all.ended_otherwise,
            };
            let rehearsed = match members().filter_map(|i| self.rehearsed.get(&i.id)).max() {
                Some(true) => Some(&mut all.would_run_unattended),
                Some(false) => Some(&mut all.would_ask),
                None => None,
            };
            let cause = lead
                .harm
                .cause
                .as_deref()
                .unwrap_or(Kind::Unknown.description());
            let service = self.groups_of(lead, lead.opened_at).service;
            let groups = [
                all.by_cause.entry(cause.into()).or_default(),
                all.by_service.entry(service).or_default(),
            ];
            for tally in [&mut all.total, ending]
                .into_iter()
                .chain(groups)
                .chain(rehearsed)
            {
                tally.count += 1;
                tally.minutes += duration.as_secs_f64() / 60.0;
            }

            if !members().any(|i| i.harm.lasts()) {
                let period = first_day(lead.opened_at, self.period);
                for shares in [
                    &mut all.autonomy,
                    all.autonomy_by_period.entry(period).or_default(),
                ] {
                    let share = if is_repeated {
                        &mut shares.repeated
                    } else {
                        &mut shares.first
                    };
                    share.outages += 1;
                    share.fixed_alone += all.fixed_alone.count - alone_before;
                }
            }
        }
        all
    }

    pub(super) fn suggestions_of(&self, incidents: &[IncidentSummary]) -> Vec<Suggestion> {
        let mut runs: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for incident in incidents {
            if let Some((run, known)) = incident
                .approved
                .as_ref()
                .zip(self.incidents.get(&incident.id))
                && self.selects(&known.groups)
            {
                runs.entry((run.playbook.to_string(), known.groups.service.clone()))
                    .or_default()
                    .push(&run.settings);
            }
        }
        runs.retain(|key, all| all.len() as u64 >= MIN_APPROVALS && !self.doubted.contains(key));
        let mut found = Vec::from_iter(runs.into_iter().map(|((playbook, service), all)| {
            let spared = || {
                all.iter()
                    .copied()
                    .flatten()
                    .filter(|settings| !settings.is_empty())
            };
            // The last rule wins, so the lowest threshold comes last.
            let settings = BTreeSet::from_iter(spared().flatten().map(String::as_str))
                .into_iter()
                .rev();
            Suggestion {
                playbook,
                service,
                approved: all.len() as u64,
                spared: spared().count() as u64,
                setting: Vec::from_iter(settings).join("\n"),
            }
        }));
        found.sort_by_key(|suggestion| std::cmp::Reverse(suggestion.approved));
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn down(
        host: &str,
        service: &str,
        seconds: Range<i64>,
        root: Option<&IncidentSummary>,
    ) -> IncidentSummary {
        let [from, until] = [seconds.start, seconds.end].map(Timestamp::from_secs);
        let summary = json!({
            "id": format!("inc_{host}_{service}_{}", seconds.start), "host": host, "service": service, "title": "",
            "symptom": "", "urgency": "page", "opened_at": from, "is_announced": false, "pages": [],
            "harm": {"periods": [{"kind": "down", "from": from, "until": until}], "cause": service, "root": root.map(|i| &i.id)},
        });
        serde_json::from_value(summary).unwrap()
    }

    fn total(incidents: &[IncidentSummary], from: i64) -> (u64, f64) {
        let total = Collector::default()
            .outages_of(
                incidents,
                Timestamp::from_secs(from)..Timestamp::from_secs(9000),
            )
            .total;
        (total.count, total.minutes)
    }

    #[test]
    fn a_database_and_its_clients_are_one_outage_whose_minutes_count_once() {
        let db = down("a", "db", 70..170, None);
        let all = [
            down("b", "shop", 60..180, Some(&db)),
            down("c", "api", 65..175, Some(&db)),
            db,
        ];
        assert_eq!(
            [0, 120, 200].map(|from| total(&all, from)),
            [(1, 2.0), (1, 1.0), (0, 0.0)]
        );
    }

    #[test]
    fn an_outage_lasts_for_as_long_as_the_verdict_disproves_its_end() {
        let mut shop = down("a", "shop", 0..60, None);
        shop.harm.still_fails(Timestamp::from_secs(65));
        assert_eq!(total(&[shop.clone()], 0), (1, 1.0));

        shop.harm.is_disproved = true;
        shop.harm.still_fails(Timestamp::from_secs(180));
        assert_eq!(total(&[shop], 0), (1, 3.0));
    }

    #[test]
    fn other_causes_and_later_faults_count_separately() {
        let all = [
            down("a", "db", 0..60, None),
            down("a", "mail", 0..60, None),
            down("a", "db", 70..130, None),
        ];
        assert_eq!(total(&all, 0), (3, 3.0));
    }

    #[test]
    fn a_restart_and_planned_work_are_no_outages() {
        let mut planned = down("a", "db", 100..900, None);
        planned.harm.is_planned = true;
        assert_eq!(
            total(&[down("a", "shop", 0..4, None), planned], 0),
            (0, 0.0)
        );
    }
}
