//! Requests the heartbeat URL while this node leads a quorum. The URL is a secret and appears in no
//! log.

use super::FleetWatch;
use reqwest::{Client, Url};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Timeout for one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Longest delay after a request that failed.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Runs until it is aborted. A new leader sends at once.
pub(super) async fn run(watch: Arc<FleetWatch>) {
    let mut client = None;
    // The start of the last request, and whether it failed.
    let mut last: Option<(Instant, bool)> = None;
    let mut interval = super::TICK_INTERVAL;
    loop {
        hale_support::next_tick(interval).await;
        let config = watch.deps.config.current().heartbeat.clone();
        let is_due = last.is_none_or(|(at, has_failed)| {
            at.elapsed() >= config.interval.0 || has_failed && at.elapsed() >= RETRY_DELAY
        });
        // The configuration is checked before it takes effect.
        let Ok(Some(url)) = config.url() else {
            interval = hale_support::IDLE_INTERVAL;
            continue;
        };
        interval = super::TICK_INTERVAL;
        if !is_due || !watch.deps.consensus.metrics().leads {
            continue;
        }
        let started = Instant::now();
        let result = send(&mut client, url).await;
        if let Err(why) = &result
            && last.is_none_or(|(_, has_failed)| !has_failed)
        {
            tracing::warn!(why, "failed to send the heartbeat; will retry");
        }
        last = Some((started, result.is_err()));
    }
}

async fn send(client: &mut Option<Client>, url: Url) -> Result<(), String> {
    let describe = |e: reqwest::Error| hale_model::error::with_causes(&e.without_url());
    let client = match client {
        Some(client) => client,
        None => {
            let builder = hale_http::remote();
            client.insert(builder.timeout(TIMEOUT).build().map_err(describe)?)
        }
    };
    let status = client.get(url).send().await.map_err(describe)?.status();
    match status.is_success() {
        true => Ok(()),
        false => Err(format!("HTTP status {status}")),
    }
}
