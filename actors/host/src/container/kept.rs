//! Keeps the containers that a deploy script may remove, and creates them again.

use super::replacement::{create_again, get, post, remove};
use super::state::text;
use super::{Container, Engine};
use crate::{Optional, ReadError};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// What a request to create a network shares with its inspection.
const NETWORK_SETTINGS: [&str; 8] = [
    "Name",
    "Driver",
    "IPAM",
    "Internal",
    "Attachable",
    "EnableIPv6",
    "Options",
    "Labels",
];

/// A Docker container and the rest of its Compose project, which `compose down` removes together.
/// It has their variables, so it must stay on the host.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Kept {
    /// The inspections of the containers, in the order in which they had started.
    containers: Vec<Value>,
    networks: BTreeMap<String, Value>,
}

fn name_of(inspected: &Value) -> &str {
    let name = text(&inspected["Name"]).unwrap_or_default();
    name.trim_start_matches('/')
}

fn encoded(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}

async fn exists(resource: String) -> Result<bool, ReadError> {
    Ok(get(resource).await.optional()?.is_some())
}

impl Kept {
    /// Reads a container, and those of its project that run.
    ///
    /// # Errors
    /// If Docker cannot be read.
    pub async fn read(own: &Container) -> Result<Self, ReadError> {
        let project = |one: &Container| Some(one.compose.as_ref()?.project().to_owned());
        let mut all = Box::pin(super::docker::running()).await?;
        all.retain(|one| {
            let is_sibling = project(own).is_some() && project(one) == project(own);
            one.engine == Engine::Docker && (one.id == own.id || is_sibling && one.is_free())
        });
        all.sort_by_key(|one| one.started_at);

        let mut kept = Self::default();
        for one in all {
            for (name, _) in &one.networks {
                let network = get(format!("/networks/{}", encoded(name))).await?;
                kept.networks.insert(name.clone(), network);
            }
            let inspected = get(format!("/containers/{}/json", one.id)).await?;
            kept.containers.push(inspected);
        }
        Ok(kept)
    }

    /// Creates the networks and containers that are gone, and starts none. Returns the containers.
    ///
    /// # Errors
    /// If a volume or an image is gone too, or Docker refuses. No container is left then.
    pub async fn create_missing(&self) -> Result<Vec<String>, ReadError> {
        let mut missing = vec![];
        for inspected in &self.containers {
            if !exists(format!("/containers/{}/json", name_of(inspected))).await? {
                Box::pin(require_volumes(inspected)).await?;
                missing.push(inspected);
            }
        }

        for (name, network) in &self.networks {
            if !exists(format!("/networks/{}", encoded(name))).await? {
                let settings = NETWORK_SETTINGS.map(|key| (key, network[key].clone()));
                let request = Value::from_iter(settings).to_string();
                post("/networks/create".into(), &request).await?;
            }
        }

        let mut created = vec![];
        for inspected in missing {
            let name = name_of(inspected);
            if let Err(error) = Box::pin(create_again(name, inspected)).await {
                Box::pin(Self::discard(&created)).await;
                return Err(error);
            }
            created.push(name.to_owned());
        }
        Ok(created)
    }

    /// Starts a container that [`Self::create_missing`] has returned.
    ///
    /// # Errors
    /// If Docker refuses.
    pub async fn start(name: &str) -> Result<(), ReadError> {
        post(format!("/containers/{name}/start"), "").await
    }

    /// Removes such containers, unless they run by now.
    pub async fn discard(names: &[String]) {
        for name in names {
            if let Err(error) = remove(name).await {
                tracing::warn!(container = name, %error, "failed to remove a container that was created for an undo");
            }
        }
    }
}

/// Docker would create a missing volume, and the service would then run without its data.
async fn require_volumes(inspected: &Value) -> Result<(), ReadError> {
    let mounts = inspected["Mounts"].as_array().into_iter().flatten();
    let volumes = Vec::from_iter(mounts.filter_map(|mount| text(&mount["Name"])));
    for volume in volumes {
        if !exists(format!("/volumes/{}", encoded(volume))).await? {
            let why = format!("the volume {volume} of {} is gone", name_of(inspected));
            return Err(ReadError::Absent(why));
        }
    }
    Ok(())
}
