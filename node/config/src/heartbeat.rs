//! The `[heartbeat]` section.

use super::error::{ConfigError, invalid};
use hale_model::ConfigDuration;
use reqwest::Url;
use serde::Deserialize;
use std::time::Duration;

const INTERVALS: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(3600);

/// A URL that the leader requests regularly, so that another service notices a dead cluster.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HeartbeatConfig {
    url: Option<String>,
    /// The environment variable that contains the URL, which is a secret.
    url_env: Option<String>,
    /// The time between requests.
    pub interval: ConfigDuration,
}

impl Default for HeartbeatConfig {
    fn default() -> Self {
        Self {
            url: None,
            url_env: None,
            interval: ConfigDuration(Duration::from_secs(30)),
        }
    }
}

impl HeartbeatConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if self.url.is_some() && self.url_env.is_some() {
            return Err(invalid("heartbeat", "set only one of `url` and `url_env`"));
        }
        if !INTERVALS.contains(&self.interval.0) {
            return Err(invalid("heartbeat.interval", "must be from 1s to 1h"));
        }
        let url = self.url.as_deref().map(|url| parse("heartbeat.url", url));
        url.transpose().map(drop)
    }

    /// Returns the URL, if one is configured. No error contains it.
    pub fn url(&self) -> Result<Option<Url>, ConfigError> {
        let Some(name) = &self.url_env else {
            let url = self.url.as_deref().map(|url| parse("heartbeat.url", url));
            return url.transpose();
        };
        let key = "heartbeat.url_env";
        let unset = |_| invalid(key, format!("{name} is not set in the node's environment"));
        parse(key, &std::env::var(name).map_err(unset)?).map(Some)
    }
}

fn parse(key: &str, text: &str) -> Result<Url, ConfigError> {
    let url = Url::parse(text.trim()).ok();
    url.filter(|url| ["http", "https"].contains(&url.scheme()))
        .ok_or_else(|| invalid(key, "the heartbeat URL must start with http:// or https://"))
}
