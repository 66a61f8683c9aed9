//! Runs a Docker container again with another image, and with the same settings and volumes.

use super::docker::{json, send};
use super::state::text;
use crate::{Optional, ReadError};
use serde_json::{Value, json};

/// The request that creates the new container.
pub struct Replacement {
    name: String,
    current: Value,
    request: Value,
}

async fn get(resource: String) -> Result<Value, ReadError> {
    json(&send("GET", &resource, "").await?)
}

/// Removes the settings that a container has only because of its image.
fn without_defaults(config: &mut Value, defaults: &Value) {
    let has_own_entry = config["Entrypoint"] != defaults["Entrypoint"];
    for (key, value) in config.as_object_mut().into_iter().flatten() {
        match (value, &defaults[key]) {
            (Value::Array(own), Value::Array(given)) if key == "Env" => {
                own.retain(|one| !given.contains(one))
            }
            (Value::Object(own), given) if key == "Labels" => {
                own.retain(|name, one| *one != given[name])
            }
            _ if key == "ExposedPorts" || key == "Cmd" && has_own_entry => {}
            (own, given) if own == given => *own = Value::Null,
            _ => {}
        }
    }
}

impl Replacement {
    /// Reads what a replacement needs. This changes nothing.
    ///
    /// # Errors
    /// If the image is gone, or the container cannot be created again as it is.
    pub async fn plan(name: &str, image: &str) -> Result<Self, ReadError> {
        let current = get(format!("/containers/{name}/json")).await?;
        let (mut request, mut host) = (current["Config"].clone(), current["HostConfig"].clone());
        let mut networks = current["NetworkSettings"]["Networks"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        if host["AutoRemove"] != false || networks.len() > 1 || !request.is_object() {
            return Err(ReadError::Unreadable(format!(
                "{name} is removed when it stops, or has several networks"
            )));
        }
        let defaults = get(format!(
            "/images/{}/json",
            text(&current["Image"]).unwrap_or_default()
        ))
        .await?;
        without_defaults(&mut request, &defaults["Config"]);
        // An anonymous volume would otherwise be created again, empty.
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let (mut binds, mut mounts) = (list(&host["Binds"]), list(&host["Mounts"]));
        for volume in list(&current["Mounts"])
            .iter()
            .filter(|mount| mount["Type"] == "volume")
        {
            let [source, target] =
                ["Name", "Destination"].map(|key| text(&volume[key]).unwrap_or_default());
            if let Some(mount) = mounts.iter_mut().find(|mount| mount["Target"] == target) {
                mount["Source"] = source.into();
            } else if binds
                .iter()
                .filter_map(text)
                .all(|bind| bind.split(':').next() != Some(source))
            {
                binds.push(
                    format!(
                        "{source}:{target}:{}",
                        if volume["RW"] == false { "ro" } else { "rw" }
                    )
                    .into(),
                );
            }
        }
        for one in networks.values_mut() {
            *one = json!({"IPAMConfig": one["IPAMConfig"], "Aliases": one["Aliases"], "Links": one["Links"]});
        }
        if text(&host["NetworkMode"]).is_some_and(|mode| mode.starts_with("container:")) {
            request["Hostname"] = Value::Null;
        }
        (host["Binds"], host["Mounts"]) = (binds.into(), mounts.into());
        request["Image"] = get(format!("/images/{image}/json")).await?["Id"].clone();
        (request["HostConfig"], request["NetworkingConfig"]) =
            (host, json!({"EndpointsConfig": networks}));
        Ok(Self {
            name: text(&current["Name"])
                .unwrap_or(name)
                .trim_start_matches('/')
                .into(),
            current,
            request,
        })
    }

    /// Replaces a container unless it has the image, and starts it. The old one remains, stopped and
    /// under another name, because it may hold files. An interrupted call can be repeated.
    ///
    /// # Errors
    /// If Docker refuses a step.
    pub async fn apply(name: &str, image: &str) -> Result<(), ReadError> {
        let post = async |resource: String, body: &str| {
            send("POST", &format!("/containers/{resource}"), body)
                .await
                .map(drop)
        };
        let take_name = format!("{name}.hale-new/rename?name={name}");
        if get(format!("/containers/{name}/json"))
            .await
            .optional()?
            .is_none()
        {
            post(take_name.clone(), "").await?;
        }
        let plan = Box::pin(Self::plan(name, image)).await?;
        if plan.name != name {
            return Err(ReadError::Unreadable(
                "the service names its container by an ID, which would change".into(),
            ));
        } else if plan.current["Image"] != plan.request["Image"] {
            let id = text(&plan.current["Id"]).unwrap_or_default();
            send("DELETE", &format!("/containers/{name}.hale-new"), "")
                .await
                .optional()?;
            post(
                format!("create?name={name}.hale-new"),
                &plan.request.to_string(),
            )
            .await?;
            post(format!("{id}/stop"), "").await?;
            post(format!("{id}/rename?name={name}.hale-{id:.12}"), "").await?;
            post(take_name, "").await?;
            post(
                format!("{id}/update"),
                r#"{"RestartPolicy": {"Name": "no"}}"#,
            )
            .await?;
        }
        post(format!("{name}/start"), "").await
    }
}
