//! The `[notify]` section of the configuration file.

use crate::DigestTime;
use crate::routes::{self, Route};
use hale_model::ConfigDuration;
use hale_model::access::Role;
use hale_model::notify::Receiver;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

/// The maximum size of a file with a secret.
const MAX_SECRET_BYTES: u64 = 64 << 10;
/// The length of a PagerDuty integration key.
const ROUTING_KEY_CHARS: usize = 32;
/// How long a page waits for the ledger before its node sends it alone.
pub(crate) const PAGE_LEDGER_TIMEOUT: Duration = Duration::from_secs(3);

/// The `[notify]` section.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NotifyConfig {
    /// The longest time from the detection of harm that is not fixed to its page.
    pub deadline: ConfigDuration,
    /// Whether every anomaly is sent, to PagerDuty too. If unset, the data directory decides.
    pub every_anomaly: Option<bool>,
    /// The risks that are accepted, each as `SERVICE:KIND:SUBJECT` or the first parts of that.
    pub silence_risks: Vec<String>,
    /// When the daily digest is sent.
    pub digest: DigestTime,
    /// A Slack-compatible webhook.
    pub(crate) webhook_url: Option<Secret>,
    /// The environment variable that contains that webhook's URL.
    pub(crate) webhook_url_env: Option<String>,
    /// How long a message waits for other hosts with the same fault.
    pub(crate) group_wait: ConfigDuration,
    /// The base URL of the links to the console. It can contain a password by mistake.
    pub(crate) console_url: Option<Secret>,
    pub(crate) slack: BTreeMap<String, SlackConfig>,
    pub(crate) pagerduty: BTreeMap<String, PagerDutyConfig>,
    pub(crate) webhook: BTreeMap<String, WebhookConfig>,
    pub(crate) routes: Vec<Route>,
}

impl NotifyConfig {
    /// Returns how long a page can wait before its first attempt, unless it is marked as due.
    pub fn page_delay(&self) -> Duration {
        self.page_group_wait() + PAGE_LEDGER_TIMEOUT + Duration::from_secs(2)
    }

    /// Returns how long a page waits for other hosts.
    pub(crate) fn page_group_wait(&self) -> Duration {
        self.group_wait.0.min(self.deadline.0 / 2)
    }

    /// Returns why no page of a host with these tags can reach anyone. This reads no secret.
    pub fn paging_gap(&self, tags: &BTreeMap<String, String>) -> Option<&'static str> {
        let mut names = Vec::from_iter(self.slack.keys().map(|name| format!("slack.{name}")));
        names.extend(
            self.pagerduty
                .keys()
                .map(|name| format!("pagerduty.{name}")),
        );
        names.extend(self.webhook.keys().map(|name| format!("webhook.{name}")));
        if self.webhook_url.is_some() || self.webhook_url_env.is_some() {
            names.push(Receiver::TEXT_WEBHOOK.to_owned());
        }

        let gets_pages = |name: &String| routes::admits_pages(&self.routes, name, tags);
        match names.is_empty() {
            true => Some("it has no notifier"),
            false => (!names.iter().any(gets_pages))
                .then_some("its routes keep its pages from every notifier"),
        }
    }

    /// Returns the settings that are valid but probably wrong.
    pub fn warnings(&self) -> Vec<String> {
        let warning = |(name, section): (&String, &PagerDutyConfig)| {
            let length = section.routing_key.read().ok()?.0.chars().count();
            (length != ROUTING_KEY_CHARS).then(|| {
                format!(
                    "notify.pagerduty.{name}.routing_key has {length} characters, but the key of an \
                     Events API v2 integration has {ROUTING_KEY_CHARS}"
                )
            })
        };
        self.pagerduty.iter().filter_map(warning).collect()
    }
}

impl Default for NotifyConfig {
    fn default() -> Self {
        Self {
            deadline: ConfigDuration::secs(60),
            every_anomaly: None,
            silence_risks: vec![],
            digest: DigestTime::default(),
            webhook_url: None,
            webhook_url_env: None,
            group_wait: ConfigDuration::secs(3),
            console_url: None,
            slack: BTreeMap::new(),
            pagerduty: BTreeMap::new(),
            webhook: BTreeMap::new(),
            routes: vec![],
        }
    }
}

/// A `[notify.slack.NAME]` section.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SlackConfig {
    pub(crate) bot_token: SecretSource,
    /// Enables the buttons.
    pub(crate) app_token: Option<SecretSource>,
    pub(crate) channel: String,
    pub(crate) api_url: Option<String>,
    /// By Slack member ID.
    #[serde(default)]
    pub(crate) users: BTreeMap<String, SlackUser>,
}

/// What a Slack user may do.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SlackUser {
    pub(crate) role: Role,
    /// The person's name in Hale, so that they count as one approver in Slack and in the CLI.
    pub(crate) name: Option<String>,
}

/// A `[notify.pagerduty.NAME]` section.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PagerDutyConfig {
    pub(crate) routing_key: SecretSource,
    pub(crate) api_url: Option<String>,
}

/// A `[notify.webhook.NAME]` section.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WebhookConfig {
    pub(crate) url: SecretSource,
    pub(crate) secret: SecretSource,
}

/// Text that `Debug` does not reveal.
#[derive(Clone, PartialEq, Deserialize)]
#[serde(transparent)]
pub(crate) struct Secret(pub(crate) String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(hale_model::redact::MASK)
    }
}

/// A secret, or the place to read it from.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "expected { env = \"VARIABLE\" }, { file = \"PATH\" } or a string"
)]
pub(crate) enum SecretSource {
    Literal(Secret),
    Env { env: String },
    File { file: PathBuf },
}

impl SecretSource {
    /// Reads the secret. The error contains no part of it.
    pub(crate) fn read(&self) -> Result<Secret, String> {
        let text = match self {
            Self::Literal(secret) => secret.0.clone(),
            Self::Env { env } => std::env::var(env).map_err(|_| {
                format!("names {env}, which is not set; set it in the node's environment")
            })?,
            Self::File { file } => {
                let mut text = String::new();
                std::fs::File::open(file)
                    .and_then(|f| f.take(MAX_SECRET_BYTES + 1).read_to_string(&mut text))
                    .map_err(|e| format!("names {}, which cannot be read: {e}", file.display()))?;
                text
            }
        };
        match text.trim() {
            "" => Err("is empty".into()),
            _ if text.len() as u64 > MAX_SECRET_BYTES => Err("is larger than 64 KiB".into()),
            text if text.chars().any(char::is_control) => Err("has more than one line".into()),
            text => Ok(Secret(text.to_owned())),
        }
    }
}
