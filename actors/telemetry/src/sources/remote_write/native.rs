//! Native histograms, which have the same message in both versions of remote write.

use super::STALE_MARKER;
use crate::metrics::{Bucket, Point, Value, buckets};
use hale_model::Timestamp;
use prost::Message;

/// A histogram within the store's bucket limit is smaller than this.
const MAX_MESSAGE_BYTES: usize = 16 << 10;
/// The schema of a classic histogram in native form.
const CUSTOM_BOUNDS: i32 = -53;
/// The reset hint of a gauge histogram, whose buckets are not counters.
const GAUGE: i32 = 3;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Histogram {
    #[prost(uint64, tag = "1")]
    count_int: u64,
    #[prost(double, tag = "2")]
    count_float: f64,
    #[prost(double, tag = "3")]
    sum: f64,
    #[prost(sint32, tag = "4")]
    schema: i32,
    #[prost(double, tag = "5")]
    zero_threshold: f64,
    #[prost(uint64, tag = "6")]
    zero_count_int: u64,
    #[prost(double, tag = "7")]
    zero_count_float: f64,
    #[prost(message, repeated, tag = "8")]
    negative_spans: Vec<Span>,
    #[prost(sint64, repeated, tag = "9")]
    negative_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "10")]
    negative_counts: Vec<f64>,
    #[prost(message, repeated, tag = "11")]
    positive_spans: Vec<Span>,
    #[prost(sint64, repeated, tag = "12")]
    positive_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "13")]
    positive_counts: Vec<f64>,
    #[prost(int32, tag = "14")]
    reset_hint: i32,
    #[prost(int64, tag = "15")]
    timestamp: i64,
    #[prost(double, repeated, tag = "16")]
    custom_values: Vec<f64>,
}

#[derive(Clone, PartialEq, Message)]
struct Span {
    #[prost(sint32, tag = "1")]
    offset: i32,
    #[prost(uint32, tag = "2")]
    length: u32,
}

/// Returns `None` for a histogram that is malformed, too large or of an unsupported kind.
pub(super) fn decode<'a>(message: &[u8], out: &'a mut Vec<Bucket>) -> Option<Point<'a>> {
    let message = Some(message).filter(|m| m.len() <= MAX_MESSAGE_BYTES)?;
    let h = Histogram::decode(message)
        .ok()
        .filter(|h| h.reset_hint != GAUGE)?;
    let at = Timestamp::from_millis(h.timestamp);
    if h.sum.to_bits() == STALE_MARKER {
        return Some(Point {
            at,
            start: None,
            value: Value::Stale,
        });
    }
    out.clear();
    let positive = counts(&h.positive_spans, &h.positive_deltas, &h.positive_counts);
    if h.schema == CUSTOM_BOUNDS {
        buckets::explicit(&h.custom_values, std::iter::repeat(0.0), out);
        for (index, count) in positive {
            out.get_mut(usize::try_from(index).ok()?)?.count = count;
        }
    } else if (-9..=52).contains(&h.schema) {
        let bucket =
            |(i, count): (i32, f64)| Bucket::exponential(h.schema, i.saturating_sub(1), count);
        let negative = counts(&h.negative_spans, &h.negative_deltas, &h.negative_counts);
        out.extend(negative.into_iter().map(|b| bucket(b).negated()));
        out.push(Bucket::zero(
            h.zero_threshold,
            h.zero_count_int as f64 + h.zero_count_float,
        ));
        out.extend(positive.into_iter().map(bucket));
    } else {
        return None;
    }
    let count = h.count_int as f64 + h.count_float;
    let value = Value::Histogram {
        count,
        sum: Some(h.sum),
        buckets: out,
    };
    Some(Point {
        at,
        start: None,
        value,
    })
}

/// Returns the index and count of each bucket. Integer counts are sent as differences.
fn counts(spans: &[Span], deltas: &[i64], floats: &[f64]) -> Vec<(i32, f64)> {
    let integers = deltas.iter().scan(0.0, |count, delta| {
        *count += *delta as f64;
        Some(*count)
    });
    let mut counts = integers.chain(floats.iter().copied());
    let (mut index, mut all) = (0_i32, Vec::new());
    for span in spans {
        index = index.saturating_add(span.offset);
        for count in counts.by_ref().take(span.length as usize) {
            all.push((index, count));
            index = index.saturating_add(1);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_and_deltas_become_buckets() {
        let span = |offset, length| Span { offset, length };
        let histogram = Histogram {
            positive_spans: vec![span(0, 2), span(1, 1)],
            positive_deltas: vec![2, 3, -4],
            ..Histogram::default()
        };
        let mut buckets = Vec::new();
        decode(&histogram.encode_to_vec(), &mut buckets).unwrap();
        let buckets: Vec<_> = buckets
            .iter()
            .map(|b| (b.lower, b.upper, b.count))
            .collect();
        assert_eq!(
            buckets[1..],
            [(0.5, 1.0, 2.0), (1.0, 2.0, 5.0), (4.0, 8.0, 1.0)]
        );
    }
}
