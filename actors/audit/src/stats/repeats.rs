//! Tells repeated outages from first ones, and finds those that wake people most often.

use super::NO_SERVICE;
use super::outages::{Outage, join};
use hale_model::cause::Kind;
use hale_model::history::IncidentSummary;
use hale_model::stats::{NextMeasure, PagedOutage};
use hale_model::{IncidentId, Timestamp};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

/// An outage is a repetition if the same one occurred within this time before it.
pub const REPEAT_PERIOD: Duration = Duration::from_secs(30 * 86_400);
const MAX_LISTED: usize = 5;

/// Returns whether 2 incidents are the same failure of one service, on any hosts.
pub(super) fn is_same_outage(a: &IncidentSummary, b: &IncidentSummary) -> bool {
    a.service == b.service
        && match (&a.harm.evidence, &b.harm.evidence) {
            (Some(a), Some(b)) => a.explains(b) || b.explains(a),
            _ => a.harm.cause == b.harm.cause,
        }
}

/// Returns the outages that woke people most often in a range. `settled` are the incidents whose
/// remedy has a standing approval since.
pub fn most_paged(
    incidents: &[IncidentSummary],
    range: &Range<Timestamp>,
    settled: &BTreeSet<IncidentId>,
) -> Vec<PagedOutage> {
    rank(&join(incidents, range.end), range, settled)
}

pub(super) fn rank(
    outages: &[Outage<'_>],
    range: &Range<Timestamp>,
    settled: &BTreeSet<IncidentId>,
) -> Vec<PagedOutage> {
    // Each outage with the number of times that it paged, its last page, and whether that is history.
    let mut groups: Vec<(u64, &IncidentSummary, bool)> = vec![];
    for outage in outages {
        let Some(lead) = outage.lead().filter(|i| range.contains(&i.opened_at)) else {
            continue;
        };
        let is_settled = outage.incidents.iter().any(|i| settled.contains(&i.id));
        let known = groups
            .iter_mut()
            .find(|group| is_same_outage(group.1, lead));
        match known {
            Some(group) if outage.has_paged() => *group = (group.0 + 1, lead, is_settled),
            Some(group) => group.2 |= lead.is_fixed,
            None if outage.has_paged() => groups.push((1, lead, is_settled)),
            None => {}
        }
    }

    groups.retain(|(.., is_over)| !is_over);
    groups.sort_by_key(|(times, latest, _)| std::cmp::Reverse((*times, latest.opened_at)));
    let first = groups.into_iter().take(MAX_LISTED);
    first
        .map(|(times, latest, _)| describe(times, latest))
        .collect()
}

fn describe(times: u64, latest: &IncidentSummary) -> PagedOutage {
    let harm = &latest.harm;
    let service = latest
        .service
        .as_ref()
        .map_or(NO_SERVICE, |name| name.as_str());
    let cause = harm.cause.as_deref().unwrap_or(Kind::Unknown.description());

    let can_repeat = harm.resolution.iter().any(|end| !end.actions().is_empty())
        || latest.approved.iter().any(|run| !run.is_beyond_standing);
    let is_understood = harm.manual_fix.is_some() || latest.approved.is_some();
    let (step, advice) = if latest.service.is_some() && cause == Kind::Stopped.description() {
        let advice = "if it must always run, set `keep_running = true` for it";
        (NextMeasure::Setting, advice.into())
    } else if latest.service.is_some() && can_repeat {
        let advice = "answer its next request with `hale approve ID --always`";
        (NextMeasure::StandingApproval, advice.into())
    } else if latest.service.is_some() && !harm.has_check && !is_understood {
        (
            NextMeasure::Check,
            format!("add a check with `hale watch {service} --url URL`"),
        )
    } else {
        let has_commands = harm.resolution.iter().any(|end| !end.commands.is_empty());
        let (id, script) = (&latest.id, if has_commands { "" } else { " --script FILE" });
        let command = format!("hale playbook new NAME --from-incident {id}{script}");
        (
            NextMeasure::Runbook,
            format!("write a runbook with `{command}`"),
        )
    };

    PagedOutage {
        service: service.into(),
        cause: cause.into(),
        times,
        latest: latest.id.clone(),
        step,
        advice,
    }
}

#[cfg(test)]
mod tests {
    use super::super::Collector;
    use super::*;
    use serde_json::{Value, json};

    /// Returns an outage of 1 min that paged, with further members of its `harm`.
    fn paged(hour: i64, host: &str, service: &str, mut harm: Value) -> IncidentSummary {
        let [from, until] = [0, 60].map(|second| Timestamp::from_secs(hour * 3600 + second));
        harm["periods"] = json!([{"kind": "check", "from": from, "until": until}]);
        let summary = json!({
            "id": format!("inc_{hour}"), "host": host, "service": service, "title": "", "symptom": "",
            "urgency": "page", "opened_at": from, "is_announced": true, "harm": harm,
            "pages": [{"at": from, "key": service}],
        });
        serde_json::from_value(summary).unwrap()
    }

    fn hours(range: Range<i64>) -> Range<Timestamp> {
        Timestamp::from_secs(range.start * 3600)..Timestamp::from_secs(range.end * 3600)
    }

    #[test]
    fn each_frequent_outage_gets_the_step_that_would_end_its_pages() {
        let act =
            json!({"action": {"verb": "restart", "target": "dns"}, "at": Timestamp::default()});
        let end = json!({"at": Timestamp::default(), "acts": [act], "edits": [], "commands": []});
        let all = [
            paged(1, "a", "shop", json!({})),
            paged(2, "b", "shop", json!({"resolution": end})),
            paged(3, "a", "mail", json!({})),
            paged(4, "a", "wiki", json!({"has_check": true})),
        ];
        let listed = |settled: &[&IncidentSummary]| {
            let settled = settled.iter().map(|i| i.id.clone()).collect();
            let found = most_paged(&all, &hours(0..9), &settled);
            Vec::from_iter(
                found
                    .iter()
                    .map(|o| format!("{} {} {:?}", o.service, o.times, o.step)),
            )
        };

        let rest = ["wiki 1 Runbook", "mail 1 Check"];
        assert_eq!(
            listed(&[]),
            [&["shop 2 StandingApproval"][..], &rest[..]].concat()
        );
        assert_eq!(listed(&[&all[1]]), rest);
    }

    #[test]
    fn an_outage_repeats_the_same_one_of_the_last_30_days_on_any_host() {
        let all = [
            paged(1, "a", "shop", json!({"cause": "hung"})),
            paged(20, "b", "shop", json!({"cause": "hung"})),
            paged(21, "b", "shop", json!({"cause": "disk"})),
            paged(900, "b", "shop", json!({"cause": "hung"})),
        ];
        let found = Collector::default()
            .outages_of(&all, hours(10..999))
            .autonomy;
        assert_eq!((found.first.outages, found.repeated.outages), (2, 1));
    }
}
