//! `facts.nats`: a NATS server's own view of its subscribers and streams.

use super::{Facts, Read, process};
use hale_host::{ReadError, http, tool};
use serde::Serialize;
use serde_json::Value;
use std::time::Duration;

const DEFAULT_URL: &str = "http://127.0.0.1:8222";
/// A page that takes longer than this hangs.
const PAGE_TIMEOUT: Duration = Duration::from_millis(1500);

/// The NATS server at the target's `monitoring_url`, or on port 8222 if the target is NATS. Absent if
/// its page `/varz` does not respond.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Nats {
    /// Whether the target's processes serve the monitoring pages.
    pub is_target: bool,
    /// The number of slow consumers since the server started.
    pub slow_consumers: u64,
    /// The number of subscriptions that match the target's `subject`, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscribers: Option<u64>,
    /// The state of JetStream, from the page `/jsz`.
    pub jetstream: JetStream,
    /// The directory of JetStream's store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store_dir: Option<String>,
}

/// The state of JetStream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum JetStream {
    /// It reports its streams.
    Running,
    /// It is turned off.
    Disabled,
    /// Its page does not respond.
    Hung,
    /// Its page responds with something else.
    Unknown,
}

pub(super) async fn read(facts: &Facts) -> Read<Nats> {
    let target = facts.target();
    let is_nats = facts.service().await?.is_some_and(|s| s.product == "nats");
    let default = is_nats.then_some(DEFAULT_URL);
    let Some(base) = target.text("monitoring_url").or(default) else {
        return Ok(None);
    };
    let (server, streams) = tokio::join!(page(base, "varz"), page(base, "jsz"));
    let Some(server) = server.filter(|page| page["slow_consumers"].is_u64()) else {
        return Ok(None);
    };
    let (pids, all) = (process::pids(facts).await?, tool::sockets().await?);
    let is_its_port = |port: Option<u16>| port.is_some_and(|port| server["http_port"] == port);
    let mut listeners = all
        .iter()
        .filter(|c| c.is_listening && is_its_port(c.port()));
    let store = server["jetstream"]["config"]["store_dir"].as_str();
    Ok(Some(Nats {
        is_target: listeners.any(|c| c.pids().any(|pid| pids.contains(&pid))),
        slow_consumers: server["slow_consumers"].as_u64().unwrap_or(0),
        subscribers: match target.text("subject") {
            Some(subject) => Some(subscribers(base, subject).await?),
            None => None,
        },
        jetstream: jetstream(streams.as_ref()),
        store_dir: store.map(str::to_owned),
    }))
}

/// Returns a page; `null` if it is unreadable, and `None` if it hangs.
async fn page(base: &str, path: &str) -> Option<Value> {
    let url = format!("{base}/{path}");
    let response = tokio::time::timeout(
        PAGE_TIMEOUT,
        http::get(&url, None, hale_host::reading::TIMEOUT),
    );
    let body = response.await.ok()?.map(|r| r.body).unwrap_or_default();
    Some(serde_json::from_str(&body).unwrap_or_default())
}

/// The server matches only a literal subject, so each wildcard is replaced by a token.
async fn subscribers(base: &str, subject: &str) -> Result<u64, ReadError> {
    let encoded = subject.replace(['*', '>'], "_").into_bytes();
    let encoded: String = encoded.iter().map(|byte| format!("%{byte:02X}")).collect();
    let page = page(base, &format!("subsz?subs=1&limit=10&test={encoded}")).await;
    let count = page.as_ref().and_then(matching_subscriptions);
    count.ok_or_else(|| ReadError::Unreadable("failed to read the page /subsz".into()))
}

fn matching_subscriptions(page: &Value) -> Option<u64> {
    page.get("num_subscriptions")?;
    Some(page["subscriptions_list"].as_array().map_or(0, Vec::len) as u64)
}

fn jetstream(page: Option<&Value>) -> JetStream {
    match page {
        None => JetStream::Hung,
        Some(page) if page["disabled"] == true => JetStream::Disabled,
        Some(page) if page["streams"].is_u64() => JetStream::Running,
        Some(_) => JetStream::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> Value {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn only_a_page_that_does_not_respond_means_that_jetstream_hangs() {
        let running = json(r#"{"server_id": "NB", "storage": 42, "streams": 1, "consumers": 0}"#);
        let disabled = json(r#"{"server_id": "NB", "disabled": true, "streams": 0}"#);
        assert_eq!(jetstream(Some(&running)), JetStream::Running);
        assert_eq!(jetstream(Some(&disabled)), JetStream::Disabled);
        assert_eq!(jetstream(Some(&Value::Null)), JetStream::Unknown);
        assert_eq!(jetstream(None), JetStream::Hung);
    }

    #[test]
    fn an_unreadable_page_does_not_mean_that_there_are_no_subscribers() {
        let one = r#"{"num_subscriptions": 44, "subscriptions_list": [{"subject": "orders"}]}"#;
        assert_eq!(matching_subscriptions(&json(one)), Some(1));
        let none = json(r#"{"num_subscriptions": 43, "total": 0}"#);
        assert_eq!(matching_subscriptions(&none), Some(0));
        assert_eq!(matching_subscriptions(&Value::Null), None);
    }
}
