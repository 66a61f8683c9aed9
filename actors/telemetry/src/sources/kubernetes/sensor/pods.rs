//! Looks up the node of a pod, for events that name none.

use super::api::{Api, Failure, Permission};
use crate::sensors::reader::is_name;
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

#[derive(Debug, Default)]
pub(super) struct Pods {
    cache: BTreeMap<String, (Instant, Option<String>)>,
    failure: Option<(Instant, String)>,
}

impl Pods {
    /// Returns why the last lookup failed.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_ref().map(|(_, cause)| cause.as_str())
    }

    pub(super) async fn node(&mut self, api: &Api, pod: &Reference) -> Option<String> {
        if !is_name(&pod.namespace) || !is_name(&pod.name) {
            return None;
        }
        let path = format!("namespaces/{}/pods/{}", pod.namespace, pod.name);
        let uid = Some(pod.uid.as_str()).filter(|uid| is_name(uid));
        let key = format!("{path}/{}", uid.unwrap_or_default());
        if let Some((at, node)) = self.cache.get(&key)
            && at.elapsed() < CACHE_TTL
        {
            return node.clone();
        }
        if matches!(&self.failure, Some((at, _)) if at.elapsed() < RETRY_DELAY) {
            return None;
        }
        let found: Option<Object> = match api.get(GET_PODS, &path, &[]).await {
            Ok(body) => serde_json::from_slice(&body).ok(),
            Err(Failure::NotFound) => None,
            Err(failure) => {
                self.failure = Some((Instant::now(), failure.to_string()));
                return None;
            }
        };
        self.failure = None;
        let found = found.filter(|found| uid.is_none_or(|uid| uid == found.metadata.uid));
        let node = found.map(|pod| pod.spec.node_name).filter(|n| is_name(n));
        if self.cache.len() >= MAX_PODS {
            self.cache.clear();
        }
        self.cache.insert(key, (Instant::now(), node.clone()));
        node
    }
}
