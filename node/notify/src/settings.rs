//! Validates the configuration and reads its secrets.

use crate::config::{NotifyConfig, Secret, SecretSource};
use crate::notifiers::Notifier;
use crate::notifiers::{pagerduty::PagerDuty, slack::Slack, text::TextWebhook, webhook::Webhook};
use crate::routes::{self, OUTCOMES, Route};
use hale_consensus::ledger::limits::MAX_RECEIVERS;
use hale_model::notify::{Notice, Receiver};
use reqwest::Url;
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest `group_wait`.
const MAX_GROUP_WAIT: Duration = Duration::from_secs(300);
/// The shortest and the longest `deadline`.
const MIN_DEADLINE: Duration = Duration::from_secs(1);
const MAX_DEADLINE: Duration = Duration::from_secs(3600);

/// An invalid key of `[notify]`. The message contains no secret.
#[derive(Debug, thiserror::Error)]
#[error("notify.{key} {why}")]
pub struct ConfigError {
    key: String,
    why: String,
}

impl ConfigError {
    pub(crate) fn new(key: impl Into<String>, why: impl Into<String>) -> Self {
        Self {
            key: key.into(),
            why: why.into(),
        }
    }

    fn within(self, section: &str) -> Self {
        Self::new(format!("{section}.{}", self.key), self.why)
    }
}

/// Validates a configuration and reads its secrets, without sending anything.
///
/// # Errors
/// Names the first invalid key.
pub fn check(config: &NotifyConfig) -> Result<(), ConfigError> {
    Settings::new(config).map(drop)
}

/// A valid configuration.
pub(crate) struct Settings {
    pub(crate) notifiers: BTreeMap<Receiver, Notifier>,
    pub(crate) group_wait: Duration,
    pub(crate) page_group_wait: Duration,
    pub(crate) every_anomaly: Option<bool>,
    console_url: Option<String>,
    routes: Vec<Route>,
}

impl Settings {
    pub(crate) fn new(config: &NotifyConfig) -> Result<Self, ConfigError> {
        let mut settings = Self {
            notifiers: text_webhook(config)?.into_iter().collect(),
            group_wait: config.group_wait.0,
            page_group_wait: config.page_group_wait(),
            every_anomaly: config.every_anomaly,
            console_url: (config.console_url.as_ref().map(|url| console_url(&url.0)))
                .transpose()?,
            routes: config.routes.clone(),
        };
        for (name, section) in &config.slack {
            settings.add("slack", name, Slack::new(section).map(Notifier::Slack))?;
        }
        for (name, section) in &config.pagerduty {
            let notifier = PagerDuty::new(section).map(Notifier::PagerDuty);
            settings.add("pagerduty", name, notifier)?;
        }
        for (name, section) in &config.webhook {
            let notifier = Webhook::new(section).map(Notifier::Webhook);
            settings.add("webhook", name, notifier)?;
        }
        let names = Vec::from_iter(settings.notifiers.keys().map(Receiver::name));
        check_policy(config, &names)?;
        Ok(settings)
    }

    /// Returns the console's page for a notice. Without a configured URL it is on the sending node,
    /// which is known to be running.
    pub(crate) fn link(&self, notice: &Notice, alert: &str, own_url: &str) -> String {
        let base = self.console_url.as_deref().unwrap_or(own_url);
        match &notice.incident {
            // The console shows the incident once the alert is forgotten.
            Some(id) if notice.kind.opens() || notice.closes() => {
                format!("{base}/ui/alerts/{alert}?incident={id}")
            }
            Some(id) => format!("{base}/ui/incidents/{id}"),
            None => format!("{base}/ui/"),
        }
    }

    /// Returns the notifier with a receiver's name.
    pub(crate) fn notifier(&self, receiver: &Receiver) -> Option<&Notifier> {
        self.notifiers
            .get(receiver)
            .or_else(|| self.notifiers.get(&Receiver(receiver.name().into())))
    }

    /// Returns the receivers of a notice.
    pub(crate) fn route(&self, notice: &Notice) -> Vec<Receiver> {
        routes::route(&self.routes, self.notifiers.keys(), notice)
    }

    fn add(
        &mut self,
        kind: &str,
        name: &str,
        notifier: Result<Notifier, ConfigError>,
    ) -> Result<(), ConfigError> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        if !(1..=48).contains(&name.len()) || !name.chars().all(is_allowed) {
            let why = format!("has the name {name:?}; use 1 to 48 ASCII letters, digits, - or _");
            return Err(ConfigError::new(kind, why));
        }
        let name = format!("{kind}.{name}");
        if self.notifiers.len() >= MAX_RECEIVERS {
            let why = format!("exceeds the limit of {MAX_RECEIVERS} notifiers");
            return Err(ConfigError::new(name, why));
        }
        let notifier = notifier.map_err(|e| e.within(&name))?;
        self.notifiers.insert(Receiver(name), notifier);
        Ok(())
    }
}

/// Checks the delays, and the routes against the names of the notifiers.
pub(crate) fn check_policy(config: &NotifyConfig, names: &[&str]) -> Result<(), ConfigError> {
    if config.group_wait.0 > MAX_GROUP_WAIT {
        return Err(ConfigError::new("group_wait", "must be at most 5m"));
    }
    if !(MIN_DEADLINE..=MAX_DEADLINE).contains(&config.deadline.0) {
        return Err(ConfigError::new("deadline", "must be from 1s to 1h"));
    }
    for (i, route) in config.routes.iter().enumerate() {
        check_route(route, names).map_err(|e| e.within(&format!("routes[{i}]")))?;
    }
    Ok(())
}

fn check_route(route: &Route, names: &[&str]) -> Result<(), ConfigError> {
    if route.to.is_empty() {
        return Err(ConfigError::new("to", "is empty; name a notifier"));
    }
    if let Some(unknown) = route.to.iter().find(|to| !names.contains(&to.as_str())) {
        let why = format!("names {unknown:?}, but the configured notifiers are {names:?}");
        return Err(ConfigError::new("to", why));
    }
    match (route.outcome.iter()).find(|outcome| !OUTCOMES.contains(&outcome.as_str())) {
        Some(unknown) => Err(ConfigError::new(
            "outcome",
            format!("has {unknown:?}; use {}", OUTCOMES.join(", ")),
        )),
        None => Ok(()),
    }
}

fn text_webhook(config: &NotifyConfig) -> Result<Option<(Receiver, Notifier)>, ConfigError> {
    let (key, source) = match (config.webhook_url.clone(), config.webhook_url_env.clone()) {
        (None, None) => return Ok(None),
        (Some(url), None) => ("webhook_url", SecretSource::Literal(url)),
        (None, Some(env)) => ("webhook_url_env", SecretSource::Env { env }),
        (Some(_), Some(_)) => {
            let why = "and notify.webhook_url_env are both set; keep only webhook_url_env, since \
                       the URL is a secret";
            return Err(ConfigError::new("webhook_url", why));
        }
    };
    let url = url(key, &secret(key, &source)?.0)?;
    let receiver = Receiver::text_webhook(url.as_str());
    Ok(Some((receiver, Notifier::Text(TextWebhook(url)))))
}

pub(crate) fn secret(key: &str, source: &SecretSource) -> Result<Secret, ConfigError> {
    source.read().map_err(|why| ConfigError::new(key, why))
}

pub(crate) fn url(key: &str, text: &str) -> Result<Url, ConfigError> {
    let url = Url::parse(text).ok();
    url.filter(|url| ["http", "https"].contains(&url.scheme()))
        .ok_or_else(|| ConfigError::new(key, "is not an http or https URL"))
}

/// Returns the scheme, host and port of a URL of the console.
fn console_url(text: &str) -> Result<String, ConfigError> {
    let url = url("console_url", text)?;
    let is_root = ["", "/ui"].contains(&url.path().trim_end_matches('/'));
    if !is_root || url.query().is_some() || !url.username().is_empty() {
        let why = "must have only a scheme, host and port, such as https://hale.example.com:7117";
        return Err(ConfigError::new("console_url", why));
    }
    Ok(url.origin().ascii_serialization())
}

/// Returns an API's base URL without a trailing slash.
pub(crate) fn api_url(configured: Option<&str>, default: &str) -> Result<String, ConfigError> {
    let url = url("api_url", configured.unwrap_or(default))?;
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn pagerduty_gets_pages_and_only_the_fixes_that_a_route_names() {
        use hale_model::{Urgency, notify::NoticeKind};
        let gets = |outcome: &[&str], kind, urgency, every_anomaly| {
            let routes = json!([{"to": ["pagerduty.a"], "outcome": outcome}]);
            let config = json!({"pagerduty": {"a": {"routing_key": "key"}}, "routes": routes});
            let config: NotifyConfig = serde_json::from_value(config).unwrap();
            assert!(config.warnings()[0].contains("has 3 characters"));
            let mut notice = crate::notifiers::tests::notice(kind, 1);
            notice.detail.urgency = urgency;
            notice.detail.delivery.every_anomaly = every_anomaly;
            !Settings::new(&config).unwrap().route(&notice).is_empty()
        };
        let fixed = || NoticeKind::Fixed {
            is_unattended: true,
        };
        for all in [false, true] {
            assert!(gets(&[], NoticeKind::Raised, Urgency::Page, all));
            assert_eq!(gets(&[], NoticeKind::Raised, Urgency::Notice, all), all);
            assert_eq!(gets(&[], fixed(), Urgency::Notice, all), all);
            assert!(gets(&["success"], fixed(), Urgency::Notice, all));
            assert!(!gets(&["digest"], NoticeKind::Digest, Urgency::None, all));
        }
    }

    #[test]
    fn a_link_names_the_configured_console_or_the_sending_node() {
        let notice = crate::notifiers::tests::notice(hale_model::notify::NoticeKind::Raised, 1);
        for (config, base) in [
            (json!({}), "http://node:1"),
            (
                json!({"console_url": "https://hale.example/ui/"}),
                "https://hale.example",
            ),
        ] {
            let settings = Settings::new(&serde_json::from_value(config).unwrap()).unwrap();
            let link = settings.link(&notice, "alr_1", "http://node:1");
            assert!(
                link.starts_with(&format!("{base}/ui/alerts/alr_1?incident=inc_")),
                "{link}"
            );
        }
    }

    #[test]
    fn an_error_names_its_key_and_reveals_no_secret() {
        let url = "https://hooks.example/s3cret";
        let slack = |key: &str, value| {
            let mut section = json!({"bot_token": "s3cret", "channel": "#ops"});
            section[key] = value;
            json!({"slack": {"ops": section}})
        };
        let route = |route| json!({"webhook_url": url, "routes": [route]});
        let cases = [
            (
                json!({"webhook_url": "ftp://x/s3cret"}),
                "webhook_url is not",
            ),
            (json!({"webhook_url_env": "HALE_UNSET"}), "names HALE_UNSET"),
            (json!({"webhook_url": url, "webhook_url_env": "X"}), "both"),
            (json!({"console_url": "hale.example:7117"}), "console_url"),
            (
                json!({"console_url": "https://a:s3cret@b"}),
                "only a scheme",
            ),
            (json!({"console_url": "https://b/hale"}), "only a scheme"),
            (json!({"deadline": "0s"}), "notify.deadline"),
            (json!({"deadline": "2h"}), "notify.deadline"),
            (json!({"group_wait": "1h"}), "notify.group_wait"),
            (slack("channel", json!("")), "slack.ops.channel is empty"),
            (slack("bot_token", json!("s3cret\nx")), "bot_token has more"),
            (slack("app_token", json!({"file": "/none"})), "names /none"),
            (slack("api_url", json!("slack.com")), "slack.ops.api_url"),
            (
                slack("users", json!({"U1": {"role": "approver"}})),
                "needs app_token",
            ),
            (
                json!({"pagerduty": {"a b": {"routing_key": "s3cret"}}}),
                "has the name",
            ),
            (
                json!({"webhook": {"a": {"url": url, "secret": "whsec_s3cret!"}}}),
                "webhook.a.secret",
            ),
            (route(json!({"to": ["slack.ops"]})), "routes[0].to names"),
            (
                route(json!({"to": ["webhook_url"], "outcome": ["fixed"]})),
                "routes[0].outcome",
            ),
        ];
        for (config, expected) in cases {
            let config: NotifyConfig = serde_json::from_value(config).unwrap();
            let error = check(&config).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            assert!(!format!("{error} {config:?}").contains("s3cret"), "{error}");
        }
    }
}
