//! The pages, one file each, and the request that they render.

pub(crate) mod alerts;
pub(crate) mod approvals;
pub(crate) mod audit;
pub(crate) mod audit_entry;
pub(crate) mod autonomy;
pub(crate) mod changes;
pub(crate) mod cluster;
pub(crate) mod dry_run;
pub(crate) mod host;
pub(crate) mod hosts;
pub(crate) mod incident;
pub(crate) mod incidents;
pub(crate) mod map;
pub(crate) mod overview;
pub(crate) mod playbook;
pub(crate) mod playbooks;
pub(crate) mod risks;
pub(crate) mod services;

use crate::client::Client;
use crate::params::Params;
use crate::session::Session;
use axum::http::Method;
use hale_api::identity::Identity;
use hale_api::routes::{ROUTES, Reach};
use hale_api::{ApprovalView, Problem, Status};
use hale_model::Timestamp;
use maud::{Markup, html};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// An authenticated request.
pub(crate) struct Visit {
    pub(crate) api: Client,
    pub(crate) session: Arc<Session>,
    pub(crate) me: Identity,
    /// The status of this node.
    pub(crate) status: Status,
    /// The pending approvals in the visitor's scope.
    pub(crate) approvals: Vec<ApprovalView>,
    pub(crate) now: Timestamp,
    /// The page's path and query. For a form, that of the page that it was on.
    pub(crate) url: String,
    /// The variable part of the path.
    pub(crate) id: String,
    /// The query, or the form.
    pub(crate) params: Params,
    /// The result of the form that led here.
    pub(crate) notice: Option<String>,
    pub(crate) is_form: bool,
}

/// Reads what every page shows.
pub(crate) async fn common_data(
    api: &Client,
    follows_write: bool,
) -> Result<(Status, Vec<ApprovalView>), Problem> {
    // Pages read this node's copy of the ledger, so that they work without a quorum. One
    // linearizable read brings that copy up to date, so that visitors see their own writes.
    if follows_write {
        drop(api.get::<Value>("/v1/freeze").await);
    }
    tokio::try_join!(
        api.get("/v1/status?consistency=stale"),
        list(api, "/v1/approvals?consistency=stale"),
    )
}

/// Gets an object whose only field is a list.
pub(crate) async fn list<T: DeserializeOwned>(api: &Client, path: &str) -> Result<Vec<T>, Problem> {
    let object: BTreeMap<String, Vec<T>> = api.get(path).await?;
    Ok(object.into_values().next().unwrap_or_default())
}

impl Visit {
    /// Returns whether the visitor's role, and for a route about the whole cluster their scope,
    /// allows a route of the API.
    pub(crate) fn may(&self, route: &str) -> bool {
        let needed = ROUTES.iter().find(|r| r.name == route);
        needed.map(|r| r.permission).is_some_and(|needed| {
            self.me.role.includes(needed.role)
                && (needed.reach != Reach::Cluster || self.me.scope.is_everything())
        })
    }

    /// Sends a write, with the visitor's name as `by`.
    pub(crate) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        mut body: Value,
    ) -> Result<T, Problem> {
        let claimed = self.session.credentials.claimed_name.as_ref();
        body["by"] = claimed.unwrap_or(&self.me.name).as_str().into();
        self.api.send(method, path, body).await
    }

    /// Returns the hidden fields of a form that changes something.
    pub(crate) fn form_fields(&self) -> Markup {
        html! {
            input type="hidden" name="csrf" value=(self.session.csrf_token);
            input type="hidden" name="back" value=(self.url);
        }
    }
}
