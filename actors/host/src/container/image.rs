//! An image that Docker holds.

use super::docker::{json, send};
use super::state::text;
use crate::ReadError;
use hale_model::Timestamp;
use serde_json::Value;

/// An image of Docker.
pub struct Image {
    pub(crate) id: String,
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
            built_at: time(&found["Created"]).unwrap_or_default(),
            named_at: time(&found["Metadata"]["LastTagTime"]),
        })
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
