//! A simulated host's responses to forwarded API requests.

use crate::history::Incident;
use hale_model::{Digest, HostName, NodeId};
use serde_json::{Value, json};

/// The responses of one host. The frequent ones are prepared, to keep the simulation cheap.
pub(crate) struct Responses {
    status: String,
    /// The incidents with their rows, newest first.
    incidents: Vec<(Incident, String)>,
}

impl Responses {
    /// Creates the responses from the status of a real node.
    pub(crate) fn new(
        mut status: Value,
        host: &HostName,
        node: NodeId,
        incidents: Vec<Incident>,
    ) -> Self {
        status["host"] = json!(host);
        status["node"] = json!(node);
        status["incidents_open"] = json!(incidents.iter().filter(|i| i.is_open).count());
        status["incidents_digest"] = json!(Digest::of(host.as_str().as_bytes()));
        let with_row = |incident: Incident| {
            let row = incident.documents().row.fill(&incident.values());
            (incident, row)
        };
        Self {
            status: status.to_string(),
            incidents: incidents.into_iter().map(with_row).collect(),
        }
    }

    /// Returns the status code and the body for a GET request.
    pub(crate) fn get(&self, target: &str) -> (u16, String) {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let incident = |id: &str| {
            let mut incidents = self.incidents.iter().map(|(incident, _)| incident);
            incidents.find(|incident| incident.id.as_str() == id)
        };
        let body = match path.split('/').skip(2).collect::<Vec<_>>()[..] {
            ["status"] => Some(self.status.clone()),
            ["executions"] => Some(json!({ "executions": [] }).to_string()),
            ["incidents"] => Some(self.list(query)),
            ["incidents", id] => incident(id).map(|i| i.documents().view.fill(&i.values())),
            ["incidents", id, "why"] => incident(id).map(|i| i.documents().why.fill(&i.values())),
            _ => None,
        };
        let not_found = || {
            let message = format!("the simulated host does not have {path}");
            let error = json!({ "code": "not_found", "message": message, "next": "hale members" });
            (404, json!({ "error": error }).to_string())
        };
        body.map_or_else(not_found, |body| (200, body))
    }

    fn list(&self, query: &str) -> String {
        let parameter = |name| query.split('&').find_map(|pair| pair.strip_prefix(name));
        let state = parameter("state=").unwrap_or("open");
        let limit = parameter("limit=").map_or(usize::MAX, |limit| limit.parse().unwrap());
        let is_wanted =
            |incident: &Incident| state == "all" || incident.is_open == (state == "open");
        let wanted = self.incidents.iter().filter(|(i, _)| is_wanted(i));
        let rows: Vec<&str> = wanted.take(limit).map(|(_, row)| row.as_str()).collect();
        format!("{{\"incidents\":[{}]}}", rows.join(","))
    }
}
