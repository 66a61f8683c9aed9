//! The response with the risks of services.

use hale_model::risk::Risk;
use hale_model::{HostName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The risks in the caller's scope.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RiskList {
    /// The first 1,000 risks, the most urgent first.
    pub risks: Vec<HostRisk>,
    /// Whether there are more.
    pub truncated: bool,
    /// The selected services, on any host.
    pub services: std::collections::BTreeSet<ServiceName>,
    /// What could not be examined, so that its risks are unknown.
    pub unexamined: Vec<Unexamined>,
}

impl RiskList {
    /// Returns the route's path with these filters.
    pub fn path(host: Option<&HostName>, service: Option<&ServiceName>) -> String {
        filtered("/v1/risks", host, service)
    }
}

pub(super) fn filtered(
    path: &str,
    host: Option<&HostName>,
    service: Option<&ServiceName>,
) -> String {
    let filters = [
        host.map(|name| format!("host={name}")),
        service.map(|name| format!("service={name}")),
    ];
    format!(
        "{path}?{}",
        Vec::from_iter(filters.into_iter().flatten()).join("&")
    )
}

/// A risk on one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HostRisk {
    /// The host.
    pub host: HostName,
    /// Its name in `notify.silence_risks`.
    pub id: String,
    /// Whether that setting names it.
    pub is_silenced: bool,
    /// The risk.
    #[serde(flatten)]
    pub risk: Risk,
}

/// A host or service whose risks are unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unexamined {
    /// The host.
    pub host: HostName,
    /// The service. Null for the host itself.
    pub service: Option<ServiceName>,
    /// Why.
    pub reason: String,
}

impl std::fmt::Display for Unexamined {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let service = self
            .service
            .as_ref()
            .map(|name| format!("{name} on "))
            .unwrap_or_default();
        write!(
            f,
            "{service}{} was not fully examined: {}",
            self.host, self.reason
        )
    }
}
