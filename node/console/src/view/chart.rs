//! Draws a series as SVG: its values, the band of its baseline, anomalies, changes and other marks.

use super::text::{clock, label};
use crate::client::Client;
use crate::params::{segment, url};
use hale_api::{PointView, Problem, SeriesView};
use hale_model::quantity::{Quantity, Unit};
use hale_model::{HostName, SeriesKey, Timestamp};
use maud::{Markup, html};
use std::time::Duration;
use tokio::task::JoinSet;

/// The width and height of the plot's coordinates. The browser stretches it to fit.
const SIZE: f64 = 1000.0;
/// The share of the value range that is left free above and below.
const PADDING: f64 = 0.08;
/// The line is interrupted where more than this many samples are missing.
const MAX_GAP_STEPS: f64 = 5.0;

/// A moment that a chart marks.
pub(crate) struct Mark {
    pub(crate) at: Timestamp,
    pub(crate) label: String,
    /// Whether Hale acted then.
    pub(crate) is_action: bool,
}

/// Gets several series of a host at once, in their order.
pub(crate) async fn fetch(
    api: &Client,
    host: &HostName,
    series: impl IntoIterator<Item = &SeriesKey>,
) -> Vec<Result<SeriesView, Problem>> {
    let mut requests = JoinSet::new();
    for (n, key) in series.into_iter().enumerate() {
        let (api, key) = (api.clone(), segment(key));
        let path = format!("/v1/hosts/{host}/series/{key}");
        requests.spawn(async move { (n, api.get(&path).await) });
    }
    let mut views = requests.join_all().await;
    views.sort_by_key(|(n, _)| *n);
    views.into_iter().map(|(_, view)| view).collect()
}

/// Maps times and values to coordinates.
struct Scale {
    from: Timestamp,
    until: Timestamp,
    low: f64,
    high: f64,
}

impl Scale {
    /// Fits the values and the band. A flat series gets a range around its value.
    fn of(points: &[PointView]) -> Option<Self> {
        let values = points.iter().flat_map(|p| [p.value, p.low, p.high]);
        let (low, high) = values.fold((f64::MAX, f64::MIN), |(l, h), v| (l.min(v), h.max(v)));
        let flat = if high > low {
            0.0
        } else {
            (low.abs() * 0.1).max(1.0)
        };
        Some(Self {
            from: points.first()?.at,
            until: points.last()?.at,
            low: if low >= 0.0 {
                (low - flat).max(0.0)
            } else {
                low - flat
            },
            high: high + flat,
        })
    }

    fn x(&self, at: Timestamp) -> f64 {
        let all = self.until.since(self.from).as_secs_f64().max(0.001);
        (at.since(self.from).as_secs_f64() / all).min(1.0) * SIZE
    }

    fn y(&self, value: f64) -> f64 {
        // Halving first keeps the difference of extreme values finite.
        let share = (value / 2.0 - self.low / 2.0) / (self.high / 2.0 - self.low / 2.0);
        (1.0 - PADDING - share * (1.0 - 2.0 * PADDING)) * SIZE
    }

    fn path<'a>(
        &self,
        points: impl Iterator<Item = &'a PointView>,
        of: fn(&PointView) -> f64,
    ) -> String {
        let pairs = points.map(|p| format!("{:.0},{:.0}", self.x(p.at), self.y(of(p))));
        pairs.collect::<Vec<_>>().join(" ")
    }
}

/// Returns the points of a period, with the band cut to the values that the series can have.
fn visible(view: &SeriesView, period: Option<(Timestamp, Timestamp)>) -> Vec<PointView> {
    let is_within = |p: &&PointView| period.is_none_or(|(from, to)| (from..=to).contains(&p.at));
    let is_finite = |p: &&PointView| [p.value, p.low, p.high].iter().all(|v| v.is_finite());
    let is_positive = view.points.iter().all(|p| p.value >= 0.0);
    let unbounded = (if is_positive { 0.0 } else { f64::MIN }, f64::MAX);
    let (min, max) = view.reading.bounds.map_or(unbounded, |b| (b.min, b.max));
    let cut = |p: &PointView| PointView {
        low: p.low.max(min).min(max),
        high: p.high.max(min).min(max),
        ..*p
    };
    let points = view.points.iter().filter(is_within).filter(is_finite);
    points.map(cut).collect()
}

fn readout(point: &PointView, unit: Unit) -> String {
    let [value, low, high] = [point.value, point.low, point.high].map(|value| unit.format(value));
    match low == high {
        true => format!("{value} at {}, normally {low}", clock(point.at)),
        false => format!("{value} at {}, normally {low} to {high}", clock(point.at)),
    }
}

/// Draws a series, or the part of it that is within a period.
pub(crate) fn chart(
    view: &SeriesView,
    period: Option<(Timestamp, Timestamp)>,
    marks: &[Mark],
) -> Markup {
    let Quantity { name, unit } = Quantity::of(&view.reading.series);
    let (name, points) = (label(&name), visible(view, period));
    let (Some(scale), [_, .., last]) = (Scale::of(&points), &points[..]) else {
        let why = match period {
            Some(_) => "The host no longer has the samples of this period.",
            None => "There are too few samples for a chart.",
        };
        return html! { figure.chart { figcaption { strong { (name) } } p.muted { (why) } } };
    };
    let marks = marks
        .iter()
        .filter(|m| (scale.from..=scale.until).contains(&m.at));
    let mut changes = Vec::from_iter(&view.changes);
    changes.retain(|change| (scale.from..=scale.until).contains(&change.at));
    let readouts = points
        .iter()
        .map(|p| format!("{:.0} {}", scale.x(p.at), readout(p, unit)));
    html! {
        figure.chart data-readouts=(readouts.collect::<Vec<_>>().join("|")) {
            figcaption { strong title=(view.reading.series) { (name) } span.readout { (readout(last, unit)) } }
            div.plot {
                div.y-axis aria-hidden="true" { span { (unit.format(scale.high)) } span { (unit.format(scale.low)) } }
                svg role="img" aria-label={ "Chart of " (name) } viewBox="0 0 1000 1000" preserveAspectRatio="none" {
                    (plot(view, &points, &scale))
                    @for mark in marks.clone() {
                        @let x = format!("{:.0}", scale.x(mark.at));
                        line.mark.action[mark.is_action] x1=(x) x2=(x) y1="0" y2="1000" {}
                    }
                    @for change in &changes {
                        @let x = format!("{:.0}", scale.x(change.at));
                        line.mark.change x1=(x) x2=(x) y1="0" y2="1000" { title { (change.summary) } }
                    }
                    line.cursor x1="-10" x2="-10" y1="0" y2="1000" {}
                }
                div.x-axis aria-hidden="true" { span { (clock(scale.from)) } span { (clock(scale.until)) " UTC" } }
            }
            p.key {
                span.key-value { "Value" } span.key-band { "Normal range" }
                @if let Some(newest) = changes.first() {
                    span.key-mark.change {
                        a href=(url("/ui/changes", "host", &view.host)) title=(newest.summary) {
                            (newest.service) " changed " (clock(newest.at))
                            @if changes.len() > 1 { " and " (changes.len() - 1) " earlier" }
                        }
                    }
                }
                @for mark in marks {
                    span.key-mark.action[mark.is_action] { (mark.label) " " (clock(mark.at)) }
                }
            }
        }
    }
}

fn plot(view: &SeriesView, points: &[PointView], scale: &Scale) -> Markup {
    let max_gap = Duration::try_from_secs_f64(view.step_seconds * MAX_GAP_STEPS);
    let max_gap = max_gap.ok().filter(|gap| !gap.is_zero());
    let runs = points.chunk_by(|a, b| max_gap.is_none_or(|gap| b.at.since(a.at) <= gap));
    html! {
        @for anomaly in &view.anomalies {
            @let (from, until) = (scale.x(anomaly.from), scale.x(anomaly.until.unwrap_or(scale.until)));
            @if until > from {
                rect.anomaly x=(from.round()) width=((until - from).ceil()) y="0" height="1000" {}
            }
        }
        @for run in runs {
            polygon.band points={ (scale.path(run.iter(), |p| p.high)) " " (scale.path(run.iter().rev(), |p| p.low)) } {}
            // The first point is repeated, so that a single one is drawn as a dot.
            polyline.value points=(scale.path(run.iter().take(1).chain(run), |p| p.value)) {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_finite_series_stays_within_the_plot() {
        for values in [[0.0, 0.0], [-5.0, -5.0], [3.0, 1e9], [f64::MIN, f64::MAX]] {
            let point = |(value, second)| PointView {
                at: Timestamp::from_secs(second),
                value,
                expected: value,
                low: value,
                high: value,
                sigma: 0.0,
            };
            let points = Vec::from_iter(values.into_iter().zip(0..).map(point));
            let scale = Scale::of(&points).unwrap();
            for point in &points {
                let coordinates = [scale.x(point.at), scale.y(point.value)];
                assert!(
                    coordinates.iter().all(|c| (0.0..=SIZE).contains(c)),
                    "{values:?}"
                );
            }
        }
    }
}
