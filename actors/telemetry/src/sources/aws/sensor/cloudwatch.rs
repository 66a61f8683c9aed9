//! Polls `GetMetricData`.

use super::client::{Client, Service};
use crate::sensors::now;
use crate::sensors::reader::{Backoff, Outbox};
use crate::sources::aws::AwsConfig;
use crate::sources::aws::points::Points;
use serde_json::Value;
use std::time::Duration;

/// A request asks for at most 7,500 points, which CloudWatch returns in far fewer pages.
const MAX_PAGES: usize = 20;
/// Polls start this long after the minute, when the previous minute's data begins to appear.
const POLL_OFFSET_SECONDS: u64 = 5;

pub(super) async fn run(config: &AwsConfig, cursor: Option<&str>, mut outbox: Outbox) {
    let mut client = Client::new(config, Service::CloudWatch);
    let mut points = Points::new(&config.metrics, cursor);
    let mut backoff = Backoff::default();
    loop {
        let polled = poll(&mut client, &mut points, &mut outbox).await;
        let health = polled.clone().and_then(|()| points.health());
        outbox.report(health.as_deref().map_err(String::as_str));
        outbox.flush().await;
        if polled.is_ok() {
            backoff.reset();
            let past = (seconds().unsigned_abs() + 60 - POLL_OFFSET_SECONDS) % 60;
            tokio::time::sleep(Duration::from_secs(60 - past)).await;
        } else {
            backoff.wait().await;
        }
    }
}

fn seconds() -> i64 {
    now().as_millis() / 1000
}

/// Requests every metric that is due.
async fn poll(
    client: &mut Client<'_>,
    points: &mut Points<'_>,
    outbox: &mut Outbox,
) -> Result<(), String> {
    let now = seconds();
    while let due = points.due(now)
        && !due.is_empty()
    {
        let pages = pages(client, points.request(&due, now)).await?;
        let samples = points.accept(&due, &pages, now);
        if !samples.is_empty() {
            outbox.pending.samples.extend(samples);
            outbox.pending.cursor = Some(points.cursor(now));
        }
    }
    Ok(())
}

/// Follows `NextToken`. Metrics that are incomplete after the last page fail by their status.
async fn pages(client: &mut Client<'_>, mut request: Value) -> Result<Vec<Value>, String> {
    let mut pages = Vec::new();
    while pages.len() < MAX_PAGES {
        let page = client.call("GetMetricData", &request).await?;
        let next = page["NextToken"].as_str().unwrap_or_default().to_owned();
        pages.push(page);
        if next.is_empty() {
            break;
        }
        request["NextToken"] = next.into();
    }
    Ok(pages)
}
