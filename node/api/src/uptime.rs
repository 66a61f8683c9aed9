//! The webhooks of Uptime Kuma and Gatus. Each message becomes an alert like those of Alertmanager.

use crate::alertmanager::{AlertmanagerAlert, AlertmanagerMessage, AlertmanagerStatus};
use crate::problem::Problem;
use crate::request::{Validate, object};
use schemars::JsonSchema;
use serde::Deserialize;

/// The statuses of a heartbeat that Uptime Kuma sends. The others are pending and maintenance.
const KUMA_DOWN: u8 = 0;
const KUMA_UP: u8 = 1;
/// The types of its monitors that request their `url`. The others keep a stale or empty one.
const KUMA_URL_TYPES: [&str; 5] = [
    "http",
    "keyword",
    "json-query",
    "real-browser",
    "websocket-upgrade",
];
/// Its tags that become labels.
const KUMA_TAGS: [&str; 3] = ["hale_host", "hale_service", "severity"];

/// A message of Uptime Kuma's webhook, with the body `application/json`. Other fields are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct KumaMessage {
    /// The result of a probe. A test and a warning about a certificate have none, and are ignored.
    #[serde(default)]
    heartbeat: Option<KumaHeartbeat>,
    /// What was probed.
    #[serde(default)]
    monitor: Option<KumaMonitor>,
    /// The text of the notification.
    msg: String,
}

/// The result of one of Uptime Kuma's probes.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
struct KumaHeartbeat {
    /// 0 if the monitor is down, and 1 if it is up. Any other status is ignored.
    status: u8,
    /// Why it is down.
    #[serde(default)]
    msg: Option<String>,
}

/// A monitor of Uptime Kuma.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct KumaMonitor {
    /// Its number.
    id: u64,
    /// Its name.
    name: String,
    /// Its type, such as `http`, `port` or `ping`.
    r#type: String,
    /// The URL that it requests.
    #[serde(default)]
    url: Option<String>,
    /// The host to which it connects.
    #[serde(default)]
    hostname: Option<String>,
    /// The port to which it connects.
    #[serde(default)]
    port: Option<u16>,
    /// Whether it is down while its target answers.
    #[serde(default)]
    upside_down: bool,
    /// Its tags. Those named `hale_host`, `hale_service` and `severity` become labels.
    #[serde(default, deserialize_with = "object::list")]
    tags: Vec<KumaTag>,
}

/// A tag of a monitor of Uptime Kuma.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
struct KumaTag {
    /// Its name.
    name: String,
    /// Its value.
    #[serde(default)]
    value: Option<String>,
}

/// The body that Gatus's `custom` provider must be configured to send. Other fields are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct GatusMessage {
    /// The placeholder `[ALERT_TRIGGERED_OR_RESOLVED]`.
    status: GatusStatus,
    /// The placeholder `[ENDPOINT_NAME]`.
    name: String,
    /// The placeholder `[ENDPOINT_GROUP]`.
    #[serde(default)]
    group: String,
    /// The placeholder `[ENDPOINT_URL]`.
    url: String,
}

/// The state of an alert in Gatus.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
enum GatusStatus {
    /// The endpoint fails.
    Triggered,
    /// It works again.
    Resolved,
}

impl Validate for KumaMessage {
    fn validate(&self) -> Result<(), Problem> {
        match (&self.heartbeat, &self.monitor) {
            (Some(_), None) => Err(Problem::invalid(
                "the message has a heartbeat, but no monitor",
                "in Uptime Kuma, choose the request body application/json",
            )),
            _ => Ok(()),
        }
    }
}

impl Validate for GatusMessage {
    fn validate(&self) -> Result<(), Problem> {
        Ok(())
    }
}

impl From<KumaMessage> for AlertmanagerMessage {
    fn from(message: KumaMessage) -> Self {
        let alert = message
            .heartbeat
            .zip(message.monitor)
            .and_then(|(heartbeat, monitor)| {
                let status = match heartbeat.status {
                    KUMA_DOWN => AlertmanagerStatus::Firing,
                    KUMA_UP => AlertmanagerStatus::Resolved,
                    _ => return None,
                };
                let summary = match heartbeat.msg {
                    Some(why) => format!("{} is down: {why}", monitor.name),
                    None => message.msg,
                };
                Some(alert(status, monitor.labels(), summary))
            });
        Self {
            alerts: Vec::from_iter(alert),
            truncated_alerts: 0,
        }
    }
}

impl KumaMonitor {
    /// Returns the labels, which identify the alert. The name is none, so that it can change.
    fn labels(&self) -> Vec<(String, String)> {
        let host = self.hostname.as_deref().unwrap_or_default();
        let address = match (self.r#type.as_str(), self.port) {
            (kind, _) if KUMA_URL_TYPES.contains(&kind) => self.url.as_deref().map(public_part),
            ("port" | "smtp", Some(port)) if host.contains(':') => Some(format!("[{host}]:{port}")),
            ("port" | "smtp", Some(port)) => Some(format!("{host}:{port}")),
            ("ping", _) => Some(host.to_owned()),
            _ => None,
        };

        // An inverted monitor reports that something answers, which is no outage.
        let name = match self.upside_down {
            true => "UptimeKumaInverted",
            false => "UptimeKumaDown",
        };
        let mut labels = vec![
            ("alertname".to_owned(), name.to_owned()),
            ("monitor".to_owned(), self.id.to_string()),
        ];
        labels.extend(address.map(|address| ("instance".to_owned(), address)));

        let tags = self
            .tags
            .iter()
            .filter(|tag| KUMA_TAGS.contains(&tag.name.as_str()));
        labels.extend(tags.filter_map(|tag| Some((tag.name.clone(), tag.value.clone()?))));
        labels
    }
}

impl From<GatusMessage> for AlertmanagerMessage {
    fn from(message: GatusMessage) -> Self {
        let status = match message.status {
            GatusStatus::Triggered => AlertmanagerStatus::Firing,
            GatusStatus::Resolved => AlertmanagerStatus::Resolved,
        };
        let summary = format!("{} is down", message.name);
        let labels = [
            ("alertname", "GatusDown".to_owned()),
            ("endpoint", message.name),
            ("group", message.group),
            ("instance", public_part(&message.url)),
        ];
        let labels = labels.map(|(name, value)| (name.to_owned(), value));
        Self {
            alerts: vec![alert(status, labels.into(), summary)],
            truncated_alerts: 0,
        }
    }
}

/// Creates an alert that begins now, and is critical unless its labels say otherwise.
fn alert(
    status: AlertmanagerStatus,
    labels: Vec<(String, String)>,
    summary: String,
) -> AlertmanagerAlert {
    let severity = ("severity".to_owned(), "critical".to_owned());
    AlertmanagerAlert {
        status,
        labels: std::iter::once(severity).chain(labels).collect(),
        annotations: Some([("summary".to_owned(), summary)].into()),
        starts_at: None,
    }
}

/// Returns a URL without its login and query. A label with a secret would be left out.
pub fn public_part(url: &str) -> String {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    let Some((scheme, rest)) = url.split_once("://") else {
        return url.to_owned();
    };
    let authority = rest.split('/').next().unwrap_or_default();
    let host_at = authority.rfind('@').map_or(0, |at| at + 1);
    format!("{scheme}://{}", &rest[host_at..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Level;
    use hale_model::signal::{Signal, SignalState};
    use serde_json::{Value, json};

    fn signals(message: impl Into<AlertmanagerMessage>) -> Vec<Signal> {
        let alerts = message.into().alerts;
        alerts.iter().map(|alert| alert.signal(None)).collect()
    }

    fn kuma(status: u8, changes: &Value) -> Vec<Signal> {
        let mut monitor = json!({
            "id": 7, "name": "Shop", "type": "http", "url": "https://u:hunter2@shop.example/up?key=hunter2",
            "hostname": "old.example", "port": null, "upsideDown": false, "interval": 60,
            "tags": [{"tag_id": 1, "name": "team", "value": ""}],
        });
        (monitor.as_object_mut().unwrap()).extend(changes.as_object().unwrap().clone());
        let heartbeat =
            json!({"monitorID": 7, "status": status, "msg": "timeout of 48000ms exceeded"});
        let message = json!({"heartbeat": heartbeat, "monitor": monitor, "msg": "[Shop] [Down]"});
        signals(serde_json::from_value::<KumaMessage>(message).unwrap())
    }

    #[test]
    fn a_monitor_of_uptime_kuma_fires_and_resolves_one_alert() {
        let down = kuma(KUMA_DOWN, &json!({})).remove(0);
        let expected = "UptimeKumaDown: Shop is down: timeout of 48000ms exceeded  \
                        (instance=https://shop.example/up, monitor=7)";
        assert_eq!(
            (down.message.as_str(), down.level),
            (expected, Level::Critical)
        );

        let up = kuma(KUMA_UP, &json!({"name": "Renamed"})).remove(0);
        assert_eq!((up.key, up.state), (down.key, SignalState::Resolved));
        assert_eq!(kuma(3, &json!({})), []);
    }

    #[test]
    fn only_the_address_that_a_monitor_uses_is_its_instance() {
        for (changes, expected) in [
            (json!({"type": "port", "port": 25}), Some("old.example:25")),
            (
                json!({"type": "port", "hostname": "::1", "port": 25}),
                Some("[::1]:25"),
            ),
            (json!({"type": "ping", "port": 25}), Some("old.example")),
            (json!({"type": "dns", "port": 53}), None),
            (json!({"type": "push"}), None),
        ] {
            let instance = kuma(KUMA_DOWN, &changes)[0].labels().remove("instance");
            assert_eq!(instance.as_deref(), expected, "{changes}");
        }
    }

    #[test]
    fn a_monitor_can_name_its_service_and_be_less_than_an_outage() {
        let tags = json!([{"name": "hale_service", "value": "cart"}, {"name": "severity", "value": "warning"}]);
        let signal = kuma(KUMA_DOWN, &json!({"tags": tags, "upsideDown": true})).remove(0);
        assert_eq!(signal.service.unwrap().as_str(), "cart");
        assert_eq!(
            (signal.name.as_str(), signal.level),
            ("UptimeKumaInverted", Level::Error)
        );
    }

    #[test]
    fn the_test_message_of_uptime_kuma_is_accepted_and_is_no_alert() {
        let message = json!({"heartbeat": null, "monitor": null, "msg": "Hale Testing"});
        let message: KumaMessage = serde_json::from_value(message).unwrap();
        assert!(message.validate().is_ok());
        assert_eq!(signals(message), []);
    }

    #[test]
    fn endpoints_of_gatus_with_one_url_are_separate_alerts() {
        let gatus = |status: &str, name: &str| {
            let message =
                json!({"status": status, "name": name, "group": "", "url": "tcp://db-1:5432"});
            signals(serde_json::from_value::<GatusMessage>(message).unwrap()).remove(0)
        };
        let (down, up) = (gatus("TRIGGERED", "db"), gatus("RESOLVED", "db"));
        assert_eq!(
            (down.state, up.state),
            (SignalState::Firing, SignalState::Resolved)
        );
        assert_eq!(down.key, up.key);
        assert_ne!(down.key, gatus("TRIGGERED", "db latency").key);
    }
}
