//! Draws a series and its normal range in the terminal, one column per time bucket.

use super::CliError;
use super::out::{Out, Style, number};
use hale_api::{PointView, SeriesView};
use hale_model::Timestamp;
use hale_model::human::utc;
use hale_support::text::one_line;

const COLUMNS: usize = 72;
const ROWS: usize = 12;
/// Anomaly scores below this are not worth explaining.
const MIN_NOTABLE_SCORE: f64 = 0.25;

/// The values in one time bucket.
#[derive(Debug, Clone, Copy)]
struct Column {
    least: f64,
    most: f64,
    low: f64,
    high: f64,
    is_anomalous: bool,
}

/// Draws the points, then lists the changes and anomalies, and explains the latest reading.
pub(super) fn draw(series: &SeriesView, out: &Out) -> Result<(), CliError> {
    let points = &series.points;
    let (Some(first), Some(last)) = (points.first(), points.last()) else {
        return Ok(());
    };
    let width = points.len().clamp(2, COLUMNS);
    let columns = columns(points, first.at, last.at, width);
    let seen = columns.iter().flatten();
    let (bottom, top) = seen.fold((f64::MAX, f64::MIN), |(a, b), c| {
        (a.min(c.least).min(c.low), b.max(c.most).max(c.high))
    });
    let height = (top - bottom).max(1e-9 * top.abs().max(1.0));
    out.line("")?;
    for row in (0..ROWS).rev() {
        let edge = |n: usize| bottom + height * n as f64 / ROWS as f64;
        let (from, until) = (edge(row), edge(row + 1));
        let label = match row {
            0 => number(bottom),
            r if r == ROWS - 1 => number(top),
            r if r == ROWS / 2 => number(bottom + height / 2.0),
            _ => String::new(),
        };
        let is_top = row == ROWS - 1;
        let within =
            |low: f64, high: f64| high >= from && (low < until || (is_top && low <= until));
        let mut line = format!("{label:>10} │");
        for column in &columns {
            let mark = match column {
                Some(c) if within(c.least, c.most) && c.is_anomalous => out.paint(Style::Bad, "×"),
                Some(c) if within(c.least, c.most) => "•".to_owned(),
                Some(c) if within(c.low, c.high) => out.paint(Style::Dim, "░"),
                _ => " ".to_owned(),
            };
            line.push_str(&mark);
        }
        out.line(line.trim_end())?;
    }
    let mut axis = vec!['─'; width];
    for change in &series.changes {
        axis[column_of(change.at, first.at, last.at, width)] = '▲';
    }
    out.line(format!("{:>10} └{}", "", String::from_iter(axis)))?;
    let (from, until) = (first.at.to_string(), last.at.to_string());
    let gap = width.saturating_sub(from.len() + until.len()).max(2);
    out.line(format!("{:>12}{from}{}{until}", "", " ".repeat(gap)))?;
    out.line(format!(
        "{:>12}• value  × 3σ or more  ░ normal range; {} points, {} s apart",
        "",
        points.len(),
        number(series.step_seconds)
    ))?;
    for change in series.changes.iter().rev() {
        let text = format!("{}: {}", change.service, one_line(&change.summary));
        out.wrapped(&format!("  ▲ {}  ", utc(change.at)), &text)?;
    }
    for a in series.anomalies.iter().rev().take(5) {
        let until = a.until.map_or("now".to_owned(), |t| t.to_string());
        out.line(format!(
            "  {} from {} to {until}",
            a.severity.as_str(),
            a.from
        ))?;
        if let Some(ratio) = a.burst {
            let size = hale_model::burst_in_words(ratio);
            out.line(format!("    a burst: the series {size}"))?;
        }
    }
    out.line("")?;
    for why in &series.explanation.why {
        out.wrapped("  ", &out.paint(Style::Plain, why))?;
    }
    if series.explanation.surprise >= MIN_NOTABLE_SCORE {
        out.line(format!(
            "  Anomaly score {}: alerting at this score would give about {} false alerts per week.",
            number(series.explanation.surprise),
            number(series.explanation.false_alerts_per_week)
        ))?;
    }
    Ok(())
}

/// Returns the time bucket of a moment, or the nearest one.
fn column_of(at: Timestamp, first: Timestamp, last: Timestamp, width: usize) -> usize {
    let part = at.since(first).as_secs_f64() / last.since(first).as_secs_f64().max(0.001);
    ((part * width as f64) as usize).min(width - 1)
}

/// Groups the points into time buckets.
fn columns(
    points: &[PointView],
    first: Timestamp,
    last: Timestamp,
    width: usize,
) -> Vec<Option<Column>> {
    let mut columns: Vec<Option<Column>> = vec![None; width];
    for p in points {
        let at = column_of(p.at, first, last, width);
        let is_anomalous = p.sigma.abs() >= 3.0;
        let own = Column {
            least: p.value,
            most: p.value,
            low: p.low,
            high: p.high,
            is_anomalous,
        };
        let column = columns[at].get_or_insert(own);
        column.least = column.least.min(p.value);
        column.most = column.most.max(p.value);
        column.low = column.low.min(p.low);
        column.high = column.high.max(p.high);
        column.is_anomalous |= is_anomalous;
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(n: i64) -> Vec<PointView> {
        let point = |i: i64| PointView {
            at: Timestamp::from_secs(1000 + 30 * i),
            value: i as f64,
            expected: 0.0,
            low: -1.0,
            high: 1.0,
            sigma: if i == 3 { 4.0 } else { 0.0 },
        };
        (0..n).map(point).collect()
    }

    #[test]
    fn every_point_is_in_a_column_and_the_strange_ones_are_marked() {
        for n in [1, 2, 5, 72, 1000] {
            let points = points(n);
            let width = points.len().clamp(2, COLUMNS);
            let last = points[points.len() - 1].at;
            let columns = columns(&points, points[0].at, last, width);
            let most = columns
                .iter()
                .flatten()
                .fold(-1.0, |a, c| f64::max(a, c.most));
            assert_eq!(most, (n - 1) as f64);
            let is_anomalous = columns.iter().flatten().filter(|c| c.is_anomalous).count();
            assert_eq!(is_anomalous, usize::from(n > 3));
        }
    }
}
