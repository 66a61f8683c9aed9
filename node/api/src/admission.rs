//! Authorization: whether a caller may use a route, and which results it may see.

use crate::backend::Backend;
use crate::call::{Call, now};
use crate::problem::Problem;
use crate::routes::{Reach, Route};
use hale_model::access::{Caller, Role, UserToken, role_refusal, scope_refusal};
use hale_model::{HostName, ServiceName};
use std::time::Duration;

/// The interval at which the caller of an open stream is authenticated again.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Checks a caller's role, and its scope as far as the route and path determine the target.
pub(crate) fn authorize(
    backend: &dyn Backend,
    caller: &Caller,
    route: &Route,
    path_host: Option<&String>,
) -> Result<(), Problem> {
    let needed = route.permission;
    if !needed.admits(caller.actor.role) {
        return Err(Problem::forbidden(role_refusal(&caller.actor, needed.role)));
    }
    let host = match needed.reach {
        Reach::Any => return Ok(()),
        Reach::Cluster => None,
        Reach::Node => Some(backend.host()),
        Reach::Host => path_host.and_then(|host| host.parse().ok()),
    };
    check_scope(backend, caller, host.as_ref(), None)
}

fn check_scope(
    backend: &dyn Backend,
    caller: &Caller,
    host: Option<&HostName>,
    service: Option<&ServiceName>,
) -> Result<(), Problem> {
    match backend.covers(&caller.scope, host, service) {
        true => Ok(()),
        false => Err(Problem::forbidden(scope_refusal(
            &caller.actor,
            &caller.scope,
            host,
            service,
        ))),
    }
}

impl Call {
    pub(crate) fn caller(&self) -> Result<&Caller, Problem> {
        let missing =
            || Problem::unauthorized("the request has no caller", "send it to the node directly");
        self.caller.as_ref().ok_or_else(missing)
    }

    /// Replaces any name of a member with its host name. It must precede the check of the scope.
    pub(crate) fn resolve(&self, host: Option<HostName>) -> Option<HostName> {
        host.map(|host| self.backend().member_host(host.as_str()).unwrap_or(host))
    }

    /// Returns whether the caller sees only a part of the fleet.
    pub(crate) fn is_limited(&self) -> bool {
        self.caller
            .as_ref()
            .is_some_and(|caller| !caller.scope.is_everything())
    }

    /// Fails unless the caller's scope includes a service, or without one the whole host.
    pub(crate) fn check_scope(
        &self,
        host: &HostName,
        service: Option<&ServiceName>,
    ) -> Result<(), Problem> {
        let check = |caller| check_scope(self.backend(), caller, Some(host), service);
        self.caller.as_ref().map_or(Ok(()), check)
    }

    pub(crate) fn sees(&self, host: &HostName, service: Option<&ServiceName>) -> bool {
        self.check_scope(host, service).is_ok()
    }

    /// Fails unless the caller's scope includes a host or some service on it.
    pub(crate) fn check_host(&self, host: &HostName) -> Result<(), Problem> {
        let service = self.caller.as_ref().and_then(|c| c.scope.services.first());
        self.check_scope(host, service)
    }

    /// Returns a future that completes when the caller's token stops being valid, or loses rights.
    pub(crate) fn revoked(&self) -> impl Future<Output = ()> + use<> {
        let (backend, caller) = (self.api.backend.clone(), self.caller.clone());
        async move {
            let Some(Caller {
                key: Some(key),
                scope,
                ..
            }) = caller
            else {
                return std::future::pending().await;
            };
            let token = UserToken::from(key);
            while let Ok(Some(user)) = backend.find_user(&token, false).await
                && !user.is_expired(now())
                && user.role >= Role::Viewer
                && user.scope == scope
            {
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
    }
}
