//! The fuzz target for the responses of CloudWatch and SQS.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use super::points::{Points, array};
use super::sensor::client;
use super::{MetricConfig, events};
use crate::sensors::reader::MAX_MESSAGE_BYTES;
use hale_hostile::Parser;
use hale_model::Timestamp;
use serde_json::{Value, json};

pub(crate) const PARSER: Parser = Parser {
    name: "aws",
    seeds: || {
        let received: Value = serde_json::from_str(include_str!("fixtures/messages.json")).unwrap();
        let bodies = array(&received["Messages"]).iter();
        let others = [
            include_str!("fixtures/health.json"),
            include_str!("fixtures/metric_data.json"),
            include_str!("fixtures/no_queue.json"),
        ];
        let bodies = bodies.filter_map(|message| message["Body"].as_str());
        bodies.chain(others).map(Vec::from).collect()
    },
    feed,
};

/// Signals stay within their limits, and no point is reported twice.
fn feed(bytes: &[u8]) {
    let (text, now) = (String::from_utf8_lossy(bytes), 1_772_359_500);
    let signals = events::signals(&text, Timestamp::from_secs(now)).unwrap_or_default();
    assert!(signals.len() <= events::MAX_RESOURCES);
    for signal in signals {
        assert!(signal.message.len() <= MAX_MESSAGE_BYTES);
        assert!(!signal.message.contains(char::is_control));
    }
    assert!(client::refusal(400, bytes).starts_with("HTTP 400"));
    let metric = json!({"namespace": "AWS/EC2", "name": "CPUUtilization"});
    let metrics: [MetricConfig; 1] = [serde_json::from_value(metric).unwrap()];
    let mut points = Points::new(&metrics, Some(&text));
    let pages = [serde_json::from_slice(bytes).unwrap_or_default()];
    for sample in points.accept(&[0], &pages, now) {
        assert!(f64::from_bits(sample.value_bits).is_finite());
    }
    assert!(points.accept(&[0], &pages, now).is_empty());
}
