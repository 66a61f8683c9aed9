//! The requests and handlers of deploys.

use crate::backend::Reply;
use crate::call::Call;
use crate::problem::Problem;
use crate::request::{MAX_BY_BYTES, Validate, validate_line, validate_name, validate_operator};
use async_trait::async_trait;
use hale_model::deploy::{Deploy, DeployCheck, MAX_PERIOD, MAX_SERVICES};
use hale_model::{HostName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const MAX_COMMIT_BYTES: usize = 128;

/// A request to begin a deploy.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BeginDeployRequest {
    /// The host. Defaults to that of the node.
    pub host: Option<HostName>,
    /// The service.
    pub service: ServiceName,
    /// Further services of that host, which are watched and undone with it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_SERVICES - 1))]
    pub other_services: Vec<ServiceName>,
    /// The author's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The commit or version. Defaults to that of the service's checkout after the deploy.
    #[schemars(length(max = MAX_COMMIT_BYTES))]
    pub commit: Option<String>,
    /// Whether Hale must never go back beyond this release unattended.
    #[serde(default)]
    pub no_undo: bool,
    /// Whether to begin even if the service fails or has no snapshot. Hale then undoes nothing.
    #[serde(default)]
    pub force: bool,
    /// Whether to refuse the deploy if Hale could not undo it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub require_undo: bool,
    /// Whether the author undoes a failed release, once the deploy says `awaits_undo_command`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_undo_command: bool,
    /// Whether there are no steps, and Hale returns to the previous release at once.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_return: bool,
    /// Whether the deploy also expires if it is not polled for 45 s before its end.
    #[serde(default)]
    pub is_polled: bool,
    /// The time until it expires. Defaults to 15 min, or to 1 h with `is_polled`.
    #[schemars(range(min = 1, max = MAX_PERIOD.as_secs()))]
    pub timeout_seconds: Option<u64>,
    /// How long the release may take to respond. Defaults to 5 min, or with a check of the team to
    /// 3 times the usual start for a release that does nothing.
    #[schemars(range(min = 1, max = MAX_PERIOD.as_secs()))]
    pub start_timeout_seconds: Option<u64>,
    /// How long it must work from then on. Defaults to 1 min.
    #[schemars(range(min = 1, max = MAX_PERIOD.as_secs()))]
    pub watch_seconds: Option<u64>,
}

/// A request to poll a deploy, or to end its steps.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FollowDeployRequest {
    /// The host. Defaults to that of the node.
    pub host: Option<HostName>,
    /// The service.
    pub service: ServiceName,
    /// The deploy. Defaults to the service's latest, if the caller began it and it is open or has expired.
    pub id: Option<String>,
    /// The exit code of the steps. It ends them, and is ignored if they have ended before.
    pub exit: Option<u8>,
    /// With `exit`, the same as when a deploy begins.
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_undo_command: bool,
    /// The exit code of the author's undo command. It is ignored unless the deploy waits for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo_exit: Option<u8>,
}

/// A node of 0.13 refuses a field that it does not know, so one is sent only if it is used.
fn is_false(value: &bool) -> bool {
    !value
}

impl BeginDeployRequest {
    /// Returns all of its services.
    pub fn services(&self) -> Vec<ServiceName> {
        [std::slice::from_ref(&self.service), &self.other_services].concat()
    }

    fn validate_services(&self) -> Result<(), Problem> {
        let all = self.services();
        if all.len() > MAX_SERVICES {
            let why = format!("the deploy names {} services", all.len());
            return Err(Problem::invalid(
                why,
                format!("name at most {MAX_SERVICES}"),
            ));
        }

        let mut numbered = all.iter().enumerate();
        match numbered.find(|(at, name)| all[..*at].contains(name)) {
            Some((_, name)) => Err(Problem::invalid(
                format!("the deploy names {name} twice"),
                "name each service once",
            )),
            None => Ok(()),
        }
    }
}

impl Validate for BeginDeployRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        self.validate_services()?;
        if self.no_undo && (self.require_undo || self.has_undo_command || self.is_return) {
            let why = "`no_undo` forbids the undo that the request also asks for";
            return Err(Problem::invalid(why, "leave one of them out"));
        }

        let max = MAX_PERIOD.as_secs();
        for (name, seconds) in [
            ("timeout_seconds", self.timeout_seconds),
            ("start_timeout_seconds", self.start_timeout_seconds),
            ("watch_seconds", self.watch_seconds),
        ] {
            if let Some(seconds) = seconds.filter(|seconds| !(1..=max).contains(seconds)) {
                return Err(Problem::invalid(
                    format!("`{name}` is {seconds}"),
                    format!("give a number from 1 to {max}"),
                ));
            }
        }
        validate_line(
            "commit",
            self.commit.as_deref().unwrap_or_default(),
            MAX_COMMIT_BYTES,
        )
    }
}

impl Validate for FollowDeployRequest {
    fn validate(&self) -> Result<(), Problem> {
        self.id
            .iter()
            .try_for_each(|id| validate_name("deploy ID", id))
    }
}

/// Deploys. The request names its host, and the caller's scope has been checked.
#[async_trait]
pub trait DeployBackend {
    /// Begins a deploy.
    async fn begin_deploy(&self, host: HostName, request: BeginDeployRequest) -> Reply<Deploy>;

    /// Returns whether such a deploy could be undone.
    async fn check_deploy(&self, host: HostName, request: BeginDeployRequest)
    -> Reply<DeployCheck>;

    /// Returns a deploy, after it has taken note of the request.
    async fn follow_deploy(&self, host: HostName, request: FollowDeployRequest) -> Reply<Deploy>;
}

/// Returns the host that a request is for, if the caller may deploy the services there.
fn host(c: &Call, named: Option<HostName>, services: &[ServiceName]) -> Reply<HostName> {
    let host = c.resolve(named).unwrap_or_else(|| c.backend().host());
    for service in services {
        c.check_scope(&host, Some(service))?;
    }
    Ok(host)
}

pub(crate) async fn begin(c: Call) -> Reply<Deploy> {
    let request: BeginDeployRequest = c.body()?;
    let host = host(&c, request.host.clone(), &request.services())?;
    c.backend().begin_deploy(host, request).await
}

pub(crate) async fn check(c: Call) -> Reply<DeployCheck> {
    let request: BeginDeployRequest = c.body()?;
    let host = host(&c, request.host.clone(), &request.services())?;
    c.backend().check_deploy(host, request).await
}

pub(crate) async fn follow(c: Call) -> Reply<Deploy> {
    let request: FollowDeployRequest = c.body()?;
    let host = host(
        &c,
        request.host.clone(),
        std::slice::from_ref(&request.service),
    )?;
    c.backend().follow_deploy(host, request).await
}
