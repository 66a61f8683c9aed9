//! Runs a Docker container again with another image, and with the same settings and volumes.

mod request;
#[cfg(test)]
mod tests;

use super::docker::{json, send, stored};
use super::state::text;
use super::{Definition, Image};
use crate::{Optional, ReadError, blocking};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use request::{REPLACES, Sources, is_of_compose};
use serde_json::{Value, json};
use std::path::PathBuf;

/// The limit for the files of a replaced container that are copied into an image.
const MAX_KEPT_BYTES: u64 = 1_000_000_000;

/// The label with the tag that follows the container's image.
const TAG: &str = "hale.tag";
/// The label with the name under which the image has worked, for a container that Hale creates by its ID.
const NAME: &str = "hale.image";

/// The request that creates the new container.
pub struct Replacement {
    name: String,
    current: Value,
    request: Value,
}

pub(super) async fn get(resource: String) -> Result<Value, ReadError> {
    json(&send("GET", &resource, "").await?)
}

pub(super) async fn post(resource: String, body: &str) -> Result<(), ReadError> {
    Box::pin(send("POST", &resource, body)).await.map(drop)
}

pub(super) async fn remove(container: &str) -> Result<(), ReadError> {
    let removed = Box::pin(send("DELETE", &format!("/containers/{container}"), "")).await;
    removed.optional().map(drop)
}

/// Returns the name of the image in a container's `Config`.
pub(super) fn image_name(config: &Value) -> &str {
    let given = text(&config["Image"]).unwrap_or_default();
    let label = text(&config["Labels"][NAME]).filter(|_| given.starts_with("sha256:"));
    label.unwrap_or(given)
}

/// Creates a container that was removed, from its earlier inspection. It does not start it.
pub(super) async fn create_again(name: &str, inspected: &Value) -> Result<(), ReadError> {
    let id = text(&inspected["Image"]).unwrap_or_default();
    let image = get(format!("/images/{id}/json")).await?;
    let sources = Sources {
        container: inspected,
        stored: &Value::Null,
        image: &image,
        target: &image,
        known: None,
    };
    let mut request = sources.request()?;

    // A pull may have given the tag to another image.
    let tag = image_name(&inspected["Config"]);
    match is_tag(tag) && Image::inspect(tag).await.is_ok_and(|named| named.id == id) {
        true => request["Image"] = tag.into(),
        false => request["Labels"][NAME] = tag.into(),
    }
    Box::pin(create(name, request)).await
}

impl Replacement {
    /// Reads what a replacement needs. This changes nothing. `known` is the container that has
    /// worked with the image.
    ///
    /// # Errors
    /// If the image is gone, or the container cannot be created again as it is.
    pub async fn plan(
        name: &str,
        image: &str,
        known: Option<&Definition>,
    ) -> Result<Self, ReadError> {
        let current = get(format!("/containers/{name}/json")).await?;
        let field = |key: &str| text(&current[key]).unwrap_or_default().to_owned();
        let own_image = get(format!("/images/{}/json", field("Image"))).await?;
        let target = get(format!("/images/{image}/json")).await?;

        let beside = PathBuf::from(field("HostnamePath"));
        let id = field("Id");
        let record = blocking(move || stored(&beside, &id)).await?;

        let sources = Sources {
            container: &current,
            stored: &record.unwrap_or_default(),
            image: &own_image,
            target: &target,
            known,
        };
        Ok(Self {
            name: field("Name").trim_start_matches('/').into(),
            request: sources.request()?,
            current,
        })
    }

    /// Replaces a container unless it has the image, and starts it. An interrupted call can be repeated.
    /// `tag` is the name under which the image has worked.
    ///
    /// # Errors
    /// If Docker refuses a step.
    pub async fn apply(
        name: &str,
        image: &str,
        known: Option<&Definition>,
        tag: Option<&str>,
    ) -> Result<(), ReadError> {
        let own = format!("/containers/{name}");
        let take_name = format!("{own}.hale-new/rename?name={name}");
        if get(format!("{own}/json")).await.optional()?.is_none() {
            post(take_name.clone(), "").await?;
        }
        let mut plan = Box::pin(Self::plan(name, image, known)).await?;
        if plan.name != name {
            return Err(ReadError::Unreadable(
                "the service names its container by an ID, which would change".into(),
            ));
        }

        plan.request["Labels"][NAME] = tag.filter(|_| known.is_some()).unwrap_or("").into();

        // A tag that both versions had, such as `latest`, would bring the rejected one back.
        let config = &plan.current["Config"];
        let tag = text(&config["Labels"][TAG]).or(tag.filter(|tag| config["Image"] == *tag));
        if let Some(tag) = tag {
            plan.request["Labels"][TAG] = tag.into();
        }

        // Docker checks the request while the old container is still untouched.
        remove(&format!("{name}.hale-new")).await?;
        let mut replaced = text(&plan.current["Config"]["Labels"][REPLACES]);
        if plan.current["Image"] != plan.request["Image"] {
            let id = text(&plan.current["Id"]).unwrap_or_default();
            Box::pin(create(&format!("{name}.hale-new"), plan.request.clone())).await?;
            if let Some(tag) = tag {
                Box::pin(move_tag(tag, &plan.current["Image"], image)).await?;
            }
            post(format!("/containers/{id}/stop"), "").await?;
            post(
                format!("/containers/{id}/rename?name={name}.hale-{id:.12}"),
                "",
            )
            .await?;
            post(take_name, "").await?;
            replaced = Some(id);
        }

        // An image can set any label, so this one only completes a name that Hale gives.
        let Some(id) = replaced.filter(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit())) else {
            return post(format!("{own}/start"), "").await;
        };
        let old = format!("{name}.hale-{id:.12}");
        Box::pin(disable(&old)).await.optional()?;
        let started = post(format!("{own}/start"), "").await;

        // The service runs again, so a failure here must not roll the restore back.
        if let Err(error) = Box::pin(hide_from_compose(&old)).await.optional() {
            tracing::warn!(container = old, %error, "failed to set a replaced container aside; remove it, or Compose may start it");
        }
        started
    }
}

/// Creates a container. Before version 25, Docker accepts only one network in that request.
async fn create(name: &str, mut request: Value) -> Result<(), ReadError> {
    let first = match text(&request["HostConfig"]["NetworkMode"]) {
        Some("default") | None => "bridge".to_owned(),
        Some(mode) => mode.to_owned(),
    };
    let endpoints = &mut request["NetworkingConfig"]["EndpointsConfig"];
    let mut others = endpoints.as_object().cloned().unwrap_or_default();
    *endpoints = Value::Object(others.remove_entry(&first).into_iter().collect());
    post(
        format!("/containers/create?name={name}"),
        &request.to_string(),
    )
    .await?;

    for (network, endpoint) in others {
        let network = utf8_percent_encode(&network, NON_ALPHANUMERIC).to_string();
        let body = json!({ "Container": name, "EndpointConfig": endpoint });
        post(format!("/networks/{network}/connect"), &body.to_string()).await?;
    }
    Ok(())
}

/// An image can set any label, and a digest cannot move.
fn is_tag(name: &str) -> bool {
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"._-/:".contains(&b);
    name.bytes().all(is_plain) && !name.starts_with("sha256:")
}

/// Gives a tag to another image, unless it names a newer one than `from` by now.
async fn move_tag(tag: &str, from: &Value, to: &str) -> Result<(), ReadError> {
    if !is_tag(tag) {
        return Ok(());
    }

    match Image::inspect(tag).await.optional()? {
        Some(named) if *from == named.id => post(format!("/images/{to}/tag?repo={tag}"), "").await,
        _ => Ok(()),
    }
}

/// Keeps a container down, also after a reboot. One may have started it during an interrupted call.
async fn disable(container: &str) -> Result<(), ReadError> {
    let policy = r#"{"RestartPolicy": {"Name": "no"}}"#;
    post(format!("/containers/{container}/update"), policy).await?;
    post(format!("/containers/{container}/stop"), "").await
}

/// Turns a container of Compose into an image, which keeps its files. Compose starts every
/// container that has its labels, and labels cannot be changed.
async fn hide_from_compose(container: &str) -> Result<(), ReadError> {
    if !is_of_compose(&get(format!("/containers/{container}/json")).await?) {
        return Ok(());
    }
    let sized = get(format!("/containers/{container}/json?size=1")).await?;
    if sized["SizeRw"].as_u64() > Some(MAX_KEPT_BYTES) {
        return Err(ReadError::Unreadable("its files exceed 1 GB".into()));
    }

    // The image would pass the project's label on to a container that someone runs from it.
    let config = json!({ "Labels": { "com.docker.compose.project": "" } });
    let commit = format!("/commit?container={container}&repo=hale-replaced&tag={container}");
    post(commit, &config.to_string()).await?;
    remove(container).await
}
