//! Draws how many of an alert's incidents were open over time, with the changes that preceded them.

use super::text::clock;
use hale_api::AlertView;
use hale_api::explain::Postmortem;
use hale_model::Timestamp;
use maud::{Markup, html};
use std::collections::BTreeMap;
use std::time::Duration;

/// An earlier change would leave no room for the harm.
const MAX_CHANGE_AGE: Duration = Duration::from_secs(3600);

pub(crate) fn chart(alert: &AlertView, account: &Postmortem, now: Timestamp) -> Markup {
    let mut steps = BTreeMap::<Timestamp, i32>::new();
    for (index, member) in alert.members.iter().enumerate() {
        *steps
            .entry(if index == 0 {
                account.began_at
            } else {
                member.joined_at
            })
            .or_default() += 1;
        if let Some(at) = member.ended_at {
            *steps.entry(at).or_default() -= 1;
        }
    }
    let end = alert.resolved_at.unwrap_or(now);
    let changes = account
        .changes
        .iter()
        .filter(|change| (account.began_at.minus(MAX_CHANGE_AGE)..=end).contains(&change.at));
    let start = changes
        .clone()
        .map(|change| change.at)
        .fold(account.began_at, Ord::min);
    let margin = (end.since(start) / 10).max(Duration::from_secs(1));
    let (from, until) = (start.minus(margin), end.plus(margin).min(now.max(end)));
    let x = |at: Timestamp| {
        (at.since(from).div_duration_f64(until.since(from)).min(1.0) * 1000.0).round()
    };
    let (mut open, mut corners) = (0, vec![(from, 0)]);
    for (at, change) in steps {
        corners.extend([(at, open), (at, open + change)]);
        open += change;
    }
    corners.push((until, open));
    let peak = corners.iter().map(|(_, count)| *count).fold(1, Ord::max);
    let line = Vec::from_iter(
        corners
            .iter()
            .map(|(at, count)| format!("{},{}", x(*at), 920 - 840 * count / peak)),
    )
    .join(" ");
    html! {
        figure #harm .chart {
            figcaption { strong { "Failing instances" } span.readout { (open) " now, " (peak) " at the peak" } }
            div.plot {
                div.y-axis aria-hidden="true" { span { (peak) } span { "0" } }
                svg role="img" aria-label="Chart of the failing instances" viewBox="0 0 1000 1000" preserveAspectRatio="none" {
                    polygon.anomaly points={ (line) " 1000,920" } {}
                    polyline.value points=(line) {}
                    @for change in changes.clone() { line.mark.change x1=(x(change.at)) x2=(x(change.at)) y1="0" y2="1000" {} }
                }
                div.x-axis aria-hidden="true" { span { (clock(from)) } span { (clock(until)) " UTC" } }
            }
            p.key { @for change in changes { span.key-mark.change { (clock(change.at)) " " (change.subject) } } }
        }
    }
}
