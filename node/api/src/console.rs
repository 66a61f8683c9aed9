//! What the web console needs of the API: a way to call it within the process, and login links.

mod secrets;

pub use crate::guard::Peer;
pub use secrets::{Secrets, is_same_secret, new_secret};

use crate::call::Api;
use crate::problem::Problem;
use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use hale_model::{HostName, Timestamp};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a login link is valid.
pub(crate) const LINK_LIFETIME: Duration = Duration::from_secs(600);

/// Builds the console's routes, which must all be under `/ui`.
pub type Mount = fn(LocalApi) -> Router;

/// A bearer token, and the name that its holder claims.
#[derive(Clone)]
pub struct Credentials {
    /// The bearer token.
    pub token: String,
    /// The value of `by` in the holder's writes, if it differs from the authenticated name.
    pub claimed_name: Option<String>,
}

/// The listener's API, called without a connection. A request passes the same authentication,
/// roles, limits and access log as one from the network.
#[derive(Clone)]
pub struct LocalApi {
    api: Arc<Api>,
    routes: TowerToHyperService<Router>,
}

impl LocalApi {
    pub(crate) fn new(api: Arc<Api>, routes: Router) -> Self {
        let routes = TowerToHyperService::new(routes);
        Self { api, routes }
    }

    /// Serves a request as if `peer` had sent it.
    pub async fn call(&self, peer: Peer, mut request: Request) -> Response {
        request.extensions_mut().insert(peer);
        let Ok(response) = self.routes.call(request).await;
        response
    }

    /// Returns this node's host.
    pub fn host(&self) -> HostName {
        self.api.backend.host()
    }

    /// Returns the current time.
    pub fn now(&self) -> Timestamp {
        crate::call::now()
    }

    /// Returns the credentials of a login link, which then stops working.
    ///
    /// # Errors
    /// Fails if the link is unknown, used or expired.
    pub fn redeem(&self, code: &str) -> Result<Credentials, Problem> {
        self.api.links.take(code, Instant::now()).ok_or_else(|| {
            Problem::unauthorized(
                "the login link has expired or was already used",
                "run `hale ui` for a new one",
            )
        })
    }
}

impl Api {
    /// Returns the path of a new login link.
    pub(crate) fn login_link(&self, credentials: Credentials) -> Result<String, Problem> {
        let owner = credentials.token.clone();
        let code = self.links.issue(&owner, credentials, Instant::now())?;
        Ok(format!("/ui/login?code={code}"))
    }
}
