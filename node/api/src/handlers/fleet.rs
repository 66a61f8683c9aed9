//! Handlers of the routes that concern all hosts: summaries and published playbooks.

use super::{Answered, size};
use crate::call::Call;
use crate::problem::Problem;
use crate::request::{IncidentFilter, IncidentQuery};

/// The number of incidents from which those in a limited scope are selected.
const MAX_INCIDENTS: usize = 1000;

pub(crate) async fn cluster_summary(c: Call) -> Answered {
    let mut summary = c.backend().cluster_summary().await?;
    summary.silent.retain(|host| c.check_host(host).is_ok());
    summary
        .unhealthy
        .retain(|view| c.check_host(&view.host).is_ok());
    c.json(&summary)
}

pub(crate) async fn incidents(c: Call) -> Answered {
    let mut query = incident_query(&c)?;
    let limit = query.limit;
    if c.is_limited() {
        query.limit = MAX_INCIDENTS;
    }
    let mut found = c.backend().incidents(query).await?;
    found
        .incidents
        .retain(|row| c.sees(&row.host, row.service.as_ref()));
    found.incidents.truncate(limit);
    for hosts in [&mut found.silent, &mut found.from_audit_log] {
        hosts.retain(|host| c.check_host(host).is_ok());
    }
    c.json(&found)
}

pub(crate) async fn recorded_incidents(c: Call) -> Answered {
    c.json(&c.backend().recorded_incidents(incident_query(&c)?).await?)
}

pub(crate) async fn recorded_incident(c: Call) -> Answered {
    c.json(&c.backend().recorded_incident(c.part("id")?).await?)
}

pub(super) fn incident_query(c: &Call) -> Result<IncidentQuery, Problem> {
    Ok(IncidentQuery {
        state: match c.text("state") {
            Some("resolved") => IncidentFilter::Resolved,
            Some("all") => IncidentFilter::All,
            _ => IncidentFilter::Open,
        },
        service: c.parsed("service")?,
        host: c.parsed("host")?,
        since: c.parsed("since")?,
        limit: size(c, 50),
        consistency: c.consistency(),
    })
}

pub(crate) async fn playbook_versions(c: Call) -> Answered {
    c.json(&c.backend().playbook_versions(c.consistency()).await?)
}

pub(crate) async fn publish(c: Call) -> Answered {
    c.json(&c.backend().publish(c.body()?).await?)
}

pub(crate) async fn revert(c: Call) -> Answered {
    c.json(&c.backend().revert(c.body()?).await?)
}
