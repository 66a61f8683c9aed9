//! Draws a chart as SVG, in the layout and with the classes of the console's charts.

use super::{length, name, time};
use crate::offline::backtest::charts::Chart;
use crate::offline::backtest::trace::{Column, Extremes};
use crate::offline::recorded::Zone;
use hale_model::Timestamp;
use hale_model::quantity::Quantity;
use maud::{Markup, html};
use std::fmt::Write as _;

/// The width and height of the plot's coordinates. The browser stretches it to fit.
const SIZE: f64 = 1000.0;
/// The share of the height that is left free above and below.
const PADDING: f64 = 0.08;
/// The narrowest shaded period, in coordinates.
const MIN_SHADE_WIDTH: f64 = 3.0;

/// The time of a message.
pub(super) struct Mark {
    pub(super) at: Timestamp,
    pub(super) is_page: bool,
    /// The anchor that links to this mark use.
    pub(super) id: Option<String>,
}

/// Maps times and values to coordinates.
struct Scale {
    from: Timestamp,
    until: Timestamp,
    range: Extremes,
}

impl Scale {
    /// Fits the values, and as much of the normal range as leaves them a third of the height.
    fn of(chart: &Chart, values: Extremes) -> Self {
        let normal = chart.columns.iter().filter_map(|c| c.normal);
        let mut range = normal.fold(values, Extremes::with);
        let mut room = values.high - values.low;
        if room <= 0.0 {
            room = (values.low.abs() * 0.1).max(1.0);
        }
        range.low = range.low.max(values.low - room);
        range.high = range.high.min(values.high + room);
        if range.high <= range.low {
            range.high = (range.low + room).min(f64::MAX);
        }
        Self {
            from: chart.from,
            until: chart.until,
            range,
        }
    }

    fn x(&self, at: Timestamp) -> f64 {
        let all = self.until.since(self.from).as_secs_f64().max(0.001);
        ((at.since(self.from).as_secs_f64() / all).min(1.0) * SIZE).round()
    }

    fn y(&self, value: f64) -> f64 {
        // Halving first keeps the difference of extreme values finite.
        let Extremes { low, high } = self.range;
        let share = (value / 2.0 - low / 2.0) / (high / 2.0 - low / 2.0).max(f64::MIN_POSITIVE);
        ((1.0 - PADDING - share * (1.0 - 2.0 * PADDING)).clamp(0.0, 1.0) * SIZE).round()
    }

    /// Returns a path that covers periods at full height.
    fn shade(&self, periods: impl IntoIterator<Item = (Timestamp, Timestamp)>) -> String {
        let mut path = String::new();
        for (from, until) in periods {
            let x = self.x(from).min(SIZE - MIN_SHADE_WIDTH);
            let width = (self.x(until) - x).max(MIN_SHADE_WIDTH);
            // Writing to a String cannot fail.
            let _ = write!(path, "M{x} 0h{width}V{SIZE}H{x}z");
        }
        path
    }

    /// Returns a line through the extremes of each column, in the order that is shorter.
    fn line(&self, run: &[Column]) -> String {
        let (mut path, mut last) = (String::new(), None::<f64>);
        for column in run {
            let (mut a, mut b) = (self.y(column.values.low), self.y(column.values.high));
            if last.is_some_and(|y| (y - b).abs() < (y - a).abs()) {
                (a, b) = (b, a);
            }
            let command = if last.is_none() { 'M' } else { ' ' };
            let _ = write!(path, "{command}{},{a}", self.x(column.from));
            // A single reading needs a second point to be drawn as a dot.
            if a != b || column.until > column.from || run.len() == 1 {
                let _ = write!(path, " {},{b}", self.x(column.until));
            }
            last = Some(b);
        }
        path
    }

    /// Returns the outline of the normal range.
    fn band(&self, run: &[Column]) -> String {
        let known = || run.iter().filter_map(|c| Some((c, c.normal?)));
        let upper = known().map(|(c, normal)| (c.from, normal.high));
        let end = known().next_back().map(|(c, normal)| (c.until, normal));
        let end = end
            .into_iter()
            .flat_map(|(at, n)| [(at, n.high), (at, n.low)]);
        let lower = known().rev().map(|(c, normal)| (c.from, normal.low));
        let mut path = String::new();
        for (at, value) in upper.chain(end).chain(lower) {
            let command = if path.is_empty() { 'M' } else { ' ' };
            let _ = write!(path, "{command}{},{}", self.x(at), self.y(value));
        }
        path
    }
}

/// Returns the periods without readings, including those at the ends of the chart.
fn gaps(chart: &Chart) -> Vec<(Timestamp, Timestamp)> {
    let starts = std::iter::once(chart.from).chain(chart.columns.iter().map(|c| c.until));
    let ends = chart.columns.iter().map(|c| c.from).chain([chart.until]);
    let is_gap = |(from, until): &(Timestamp, Timestamp)| until.since(*from) > chart.max_gap;
    starts.zip(ends).filter(is_gap).collect()
}

/// Draws a chart with its caption and key. `links` follows the key.
pub(super) fn figure(chart: &Chart, marks: &[Mark], zone: &Zone, links: &Markup) -> Markup {
    let title = name(&Quantity::of(&chart.series).name);
    let values = chart.columns.iter().map(|c| c.values);
    let values = values.reduce(Extremes::with);
    html! {
        figure.chart {
            figcaption {
                strong.title title=(name(&chart.series.to_string())) { (title) }
                span.readout {
                    bdi { (name(&chart.host)) }
                    @if let Some(Extremes { low, high }) = values {
                        @let (low, high) = (chart.unit.format(low), chart.unit.format(high));
                        " · " (low) @if low != high { " to " (high) }
                    }
                    " · " (length(chart.until.since(chart.from)))
                }
            }
            @match values {
                Some(values) => { (plot(chart, &Scale::of(chart, values), marks, zone, &title)) }
                None => { p.muted { "This period has no readings that Hale could evaluate." } }
            }
            (links)
        }
    }
}

fn plot(chart: &Chart, scale: &Scale, marks: &[Mark], zone: &Zone, title: &str) -> Markup {
    let is_joined = |a: &Column, b: &Column| b.from.since(a.until) <= chart.max_gap;
    let runs = || chart.columns.chunk_by(is_joined);
    let anomalies = runs().flat_map(|run| run.chunk_by(|a, b| a.is_anomalous == b.is_anomalous));
    let anomalies = anomalies.filter_map(|run| {
        let (first, last) = run.first().zip(run.last())?;
        first.is_anomalous.then_some((first.from, last.until))
    });
    let warm_up = (chart.counted_from > chart.from).then_some((chart.from, chart.counted_from));
    let shades = [
        ("warm-up", "Warm-up", scale.shade(warm_up)),
        ("gap", "No data", scale.shade(gaps(chart))),
        ("anomaly", "Anomaly", scale.shade(anomalies)),
    ];
    let shades = Vec::from_iter(shades.iter().filter(|(.., path)| !path.is_empty()));
    let band = String::from_iter(runs().map(|run| scale.band(run)));
    let middle = chart.from.plus(chart.until.since(chart.from) / 2);
    html! {
        div.plot {
            div.y-axis aria-hidden="true" {
                span { (chart.unit.format(scale.range.high)) }
                span { (chart.unit.format(scale.range.low)) }
            }
            svg role="img" aria-label={ "Chart of " (title) } viewBox="0 0 1000 1000" preserveAspectRatio="none" {
                @for (class, _, path) in &shades { path class=(class) d=(path) {} }
                path.band d=(band) {}
                @for mark in marks {
                    @let x = scale.x(mark.at);
                    line.mark.page[mark.is_page] id=[mark.id.as_deref()] x1=(x) x2=(x) y1="0" y2="1000" {}
                }
                path.values d=(String::from_iter(runs().map(|run| scale.line(run)))) {}
            }
            div.x-axis aria-hidden="true" {
                span { (zone.format(chart.from, "%b %-d %H:%M")) }
                span.middle { (zone.format(middle, "%b %-d %H:%M")) }
                span title=(time(chart.until, zone)) { (zone.format(chart.until, "%b %-d %H:%M %Z")) }
            }
        }
        p.key {
            span.key-value { "Value" }
            @if !band.is_empty() { span.key-band { "Normal range" } }
            @for (class, label, _) in &shades { span class={ "key-" (class) } { (label) } }
            @if marks.iter().any(|m| m.is_page) { span.key-mark.page { "Page" } }
            @if marks.iter().any(|m| !m.is_page) { span.key-mark { "Notice" } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::SeriesKey;
    use hale_model::quantity::Unit;
    use std::time::Duration;

    fn chart(readings: &[(i64, f64)]) -> Chart {
        let column = |&(second, value): &(i64, f64)| {
            let (at, low, high) = (Timestamp::from_secs(second), value, value);
            Column {
                from: at,
                until: at,
                values: Extremes { low, high },
                normal: Some(Extremes { low, high }),
                is_anomalous: false,
            }
        };
        Chart {
            id: 0,
            host: "db".into(),
            series: SeriesKey::new("x"),
            unit: Unit::Number,
            from: Timestamp::from_secs(0),
            until: Timestamp::from_secs(100),
            counted_from: Timestamp::from_secs(0),
            max_gap: Duration::from_secs(10),
            columns: readings.iter().map(column).collect(),
        }
    }

    fn drawn(chart: &Chart) -> String {
        figure(chart, &[], &Zone::default(), &html! {}).into_string()
    }

    #[test]
    fn the_line_breaks_at_a_gap_and_the_gap_is_shaded() {
        let svg = drawn(&chart(&[(0, 0.0), (10, 1.0), (70, 1.0), (80, 0.0)]));
        let line = r#"class="values" d="M0,920 100,80M700,80 800,920""#;
        let gaps = r#"class="gap" d="M100 0h600V1000H100zM800 0h200V1000H800z""#;
        assert!(svg.contains(line) && svg.contains(gaps), "{svg}");
    }

    #[test]
    fn flat_and_extreme_series_have_finite_coordinates() {
        let (min, max) = (f64::MIN, f64::MAX);
        for [a, b] in [
            [0.0, 0.0],
            [-5.0, -5.0],
            [min, max],
            [max, max],
            [0.0, 5e-324],
        ] {
            let svg = drawn(&chart(&[(0, a), (1, b)]));
            assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
        }
    }
}
