//! An image that Docker holds.

use super::docker::{download, json, send, upload};
use super::state::text;
use crate::ReadError;
use hale_model::Timestamp;
use serde_json::Value;
use std::fs::File;

/// An image of Docker.
pub struct Image {
    pub(crate) id: String,
    /// The bytes of its files.
    pub size: u64,
    /// When it was built.
    pub built_at: Timestamp,
    /// When it was last given a name on this host. Docker does not record that for every pull.
    pub named_at: Option<Timestamp>,
}

impl Image {
    /// Reads an image by its name or ID.
    pub async fn inspect(name: &str) -> Result<Self, ReadError> {
        let found = json(&Box::pin(send("GET", &format!("/images/{name}/json"), "")).await?)?;
        let time = |value: &Value| {
            let at = text(value)?.parse::<Timestamp>().ok();
            at.filter(|at| *at > Timestamp::default())
        };
        Ok(Self {
            id: text(&found["Id"]).unwrap_or_default().to_owned(),
            size: found["Size"].as_u64().unwrap_or_default(),
            built_at: time(&found["Created"]).unwrap_or_default(),
            named_at: time(&found["Metadata"]["LastTagTime"]),
        })
    }

    /// Writes it to a file, as `docker save` does. The archive has its ID, and none of its names.
    pub async fn save(&self, file: File) -> Result<(), ReadError> {
        download(&format!("/images/{}/get", self.id), file).await
    }

    /// Gives such an archive to Docker.
    pub async fn load(file: File) -> Result<(), ReadError> {
        upload("/images/load?quiet=1", file).await
    }
}

impl super::Container {
    /// Returns when Docker created it from its image.
    pub async fn created_at(&self) -> Result<Timestamp, ReadError> {
        let resource = format!("/containers/{}/json", self.id);
        let found = json(&Box::pin(send("GET", &resource, "")).await?)?;
        let at = text(&found["Created"]).and_then(|at| at.parse().ok());
        Ok(at.unwrap_or_default())
    }
}
