//! Handlers of the routes that combine several hosts.

use super::{Answered, size};
use crate::call::Call;
use crate::problem::Problem;
use crate::request::{IncidentFilter, IncidentQuery};

pub(crate) async fn cluster_summary(c: Call) -> Answered {
    c.json(&c.backend().cluster_summary().await?)
}

pub(crate) async fn incidents(c: Call) -> Answered {
    let query = incident_query(&c)?;
    let limit = query.limit;
    let mut found = c.backend().incidents(query).await?;
    found.incidents.truncate(limit);
    c.json(&found)
}

pub(crate) async fn recorded_incidents(c: Call) -> Answered {
    c.json(&c.backend().recorded_incidents(incident_query(&c)?).await?)
}

pub(crate) async fn recorded_incident(c: Call) -> Answered {
    c.json(&c.backend().recorded_incident(c.part("id")?).await?)
}

fn incident_query(c: &Call) -> Result<IncidentQuery, Problem> {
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
