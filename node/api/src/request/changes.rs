//! The query for changes of services.

use hale_model::{HostName, ServiceName, Timestamp};

/// Selects changes of services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeQuery {
    /// The only host to query.
    pub host: Option<HostName>,
    /// The only service.
    pub service: Option<ServiceName>,
    /// The earliest time.
    pub since: Option<Timestamp>,
    /// The maximum number of changes.
    pub limit: usize,
}

impl ChangeQuery {
    /// The highest limit.
    pub const MAX_LIMIT: usize = 500;

    /// Returns the route's path with this query.
    pub fn path(&self) -> String {
        let filters = [
            self.host.as_ref().map(|name| format!("&host={name}")),
            self.service.as_ref().map(|name| format!("&service={name}")),
            self.since.map(|time| format!("&since={time}")),
        ];
        let filters: String = filters.into_iter().flatten().collect();
        format!("/v1/changes?limit={}{filters}", self.limit)
    }
}
