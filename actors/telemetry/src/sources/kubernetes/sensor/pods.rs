//! Looks up the node and the owner of the pod that an event is about.

use super::api::{Api, Failure, Permission};
use crate::sensors::reader::is_name;
use crate::sources::kubernetes::labels::{self, Owner};
use crate::sources::kubernetes::objects::{Object, Reference};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

const GET_PODS: Permission = Permission("get", "pods");
const MAX_PODS: usize = 4096;
/// How long a result is used. A pod of the same name can be created on another node.
const CACHE_TTL: Duration = Duration::from_secs(60);
/// The pause after a failed lookup, so that lookups cannot hold up the watch.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// What is known of a pod.
#[derive(Debug, Clone, Default)]
pub(super) struct Placement {
    pub(super) node: Option<String>,
    pub(super) owner: Option<Owner>,
}

#[derive(Debug, Default)]
pub(super) struct Pods {
    cache: BTreeMap<String, (Instant, Placement)>,
    failure: Option<(Instant, String)>,
}

impl Pods {
    /// Returns why the last lookup failed.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_ref().map(|(_, cause)| cause.as_str())
    }

    pub(super) async fn find(&mut self, api: &Api, pod: &Reference) -> Placement {
        if !is_name(&pod.namespace) || !is_name(&pod.name) {
            return Placement::default();
        }
        let path = format!("api/v1/namespaces/{}/pods/{}", pod.namespace, pod.name);
        let uid = Some(pod.uid.as_str()).filter(|uid| is_name(uid));
        let key = format!("{path}/{}", uid.unwrap_or_default());
        if let Some((at, placement)) = self.cache.get(&key)
            && at.elapsed() < CACHE_TTL
        {
            return placement.clone();
        }
        if matches!(&self.failure, Some((at, _)) if at.elapsed() < RETRY_DELAY) {
            return Placement::default();
        }
        let found: Option<Object> = match api.get(GET_PODS, &path, &[]).await {
            Ok(body) => serde_json::from_slice(&body).ok(),
            Err(Failure::NotFound) => None,
            Err(failure) => {
                self.failure = Some((Instant::now(), failure.to_string()));
                return Placement::default();
            }
        };
        self.failure = None;
        let found = found.filter(|found| uid.is_none_or(|uid| uid == found.metadata.uid));
        let placement = Placement {
            owner: found.as_ref().and_then(labels::owner),
            node: found.map(|pod| pod.spec.node_name).filter(|n| is_name(n)),
        };
        if self.cache.len() >= MAX_PODS {
            self.cache.clear();
        }
        self.cache.insert(key, (Instant::now(), placement.clone()));
        placement
    }
}
