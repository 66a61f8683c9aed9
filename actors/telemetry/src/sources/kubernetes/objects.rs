//! Decodes the API's responses. Only the fields that Hale uses are kept, and most can be null.

use hale_model::Timestamp;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

/// A watched object or a bookmark. Their fields do not conflict, so one type decodes all.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Object {
    pub(super) metadata: Metadata,
    pub(super) spec: Spec,
    pub(super) status: ObjectStatus,
    pub(super) involved_object: Reference,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) source: Source,
    pub(super) reporting_component: String,
    pub(super) reporting_instance: String,
    pub(super) count: i64,
    pub(super) series: Option<Series>,
    pub(super) last_timestamp: Option<Timestamp>,
    pub(super) event_time: Option<Timestamp>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) labels: KnownLabels,
    pub(super) owner_references: Vec<Reference>,
    pub(super) deletion_timestamp: Option<Timestamp>,
    resource_version: String,
    #[serde(rename = "continue")]
    pub(super) next_page: String,
}

impl Metadata {
    /// Returns the resource version. Those of one resource are integers that rise with each write.
    pub(super) fn version(&self) -> Option<u64> {
        self.resource_version.parse().ok()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct KnownLabels {
    pub(super) pod_template_hash: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Spec {
    #[serde(rename = "providerID")]
    pub(super) provider_id: String,
    #[serde(rename = "nodeName")]
    pub(super) node_name: String,
    pub(super) paused: bool,
    pub(super) suspend: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ObjectStatus {
    pub(super) addresses: Vec<Address>,
    pub(super) conditions: Vec<Condition>,
    pub(super) phase: String,
    pub(super) available_replicas: i64,
    pub(super) container_statuses: Vec<ContainerStatus>,
    pub(super) init_container_statuses: Vec<ContainerStatus>,
    /// A CronJob's running Jobs.
    pub(super) active: Vec<IgnoredAny>,
    pub(super) last_schedule_time: Option<Timestamp>,
    pub(super) last_successful_time: Option<Timestamp>,
}

impl ObjectStatus {
    pub(super) fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions.iter().find(|c| c.kind == kind)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ContainerStatus {
    pub(super) name: String,
    pub(super) image: String,
    pub(super) restart_count: i64,
    pub(super) state: ContainerState,
    pub(super) last_state: ContainerState,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ContainerState {
    pub(super) waiting: StateDetail,
    pub(super) terminated: StateDetail,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct StateDetail {
    pub(super) reason: String,
    pub(super) exit_code: i64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Address {
    pub(super) address: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Condition {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) status: String,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) last_transition_time: Option<Timestamp>,
}

/// The object of an event, or an owner.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Reference {
    pub(super) kind: String,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    /// The part of the object, such as `spec.containers{web}`.
    pub(super) field_path: String,
    pub(super) controller: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Source {
    pub(super) host: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Series {
    pub(super) count: i64,
    pub(super) last_observed_time: Option<Timestamp>,
}

/// One page of a list. An item that cannot be decoded is `None`.
#[derive(Debug, Deserialize)]
pub(super) struct Page {
    pub(super) metadata: Metadata,
    #[serde(default, deserialize_with = "items")]
    pub(super) items: Vec<Option<Object>>,
}

fn items<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Option<Object>>, D::Error> {
    #[derive(Deserialize)]
    #[serde(from = "serde_json::Value")]
    struct Item(Option<Object>);
    impl From<serde_json::Value> for Item {
        fn from(value: serde_json::Value) -> Self {
            Self(serde_json::from_value(value).ok())
        }
    }
    let items = Option::<Vec<Item>>::deserialize(from)?.unwrap_or_default();
    Ok(items.into_iter().map(|item| item.0).collect())
}

/// The body of an error response, or the object of a watch's `ERROR` line.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) code: u16,
    pub(super) message: String,
}

impl Status {
    /// Returns whether the server cannot serve a resource version or a continue token.
    pub(super) fn is_expired(&self) -> bool {
        self.code == 410 || self.message.contains("Too large resource version")
    }
}

/// One line of a watch.
#[derive(Debug)]
pub(super) enum Change {
    Applied(Object),
    Deleted(Object),
    Bookmark(Object),
    Error(Status),
}

impl Change {
    pub(super) fn parse(line: &str) -> Option<Self> {
        let mut line: serde_json::Value = serde_json::from_str(line).ok()?;
        let object = line.get_mut("object")?.take();
        let change = match line["type"].as_str()? {
            "ADDED" | "MODIFIED" => Self::Applied,
            "DELETED" => Self::Deleted,
            "BOOKMARK" => Self::Bookmark,
            "ERROR" => return serde_json::from_value(object).ok().map(Self::Error),
            _ => return None,
        };
        serde_json::from_value(object).ok().map(change)
    }
}
