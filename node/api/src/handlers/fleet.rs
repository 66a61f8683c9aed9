//! Handlers of the routes that concern all hosts: summaries, incidents and changes.

use super::size;
use crate::backend::Reply;
use crate::call::Call;
use crate::request::{ChangeQuery, IncidentFilter, IncidentQuery};
use crate::response::{ChangeList, ClusterSummary, Incidents};
use hale_model::{HostName, ServiceName};

/// The number of incidents from which those in a limited scope are selected.
const MAX_INCIDENTS: usize = 1000;

pub(crate) async fn cluster_summary(c: Call) -> Reply<ClusterSummary> {
    let mut summary = c.backend().cluster_summary().await?;
    summary.silent.retain(|host| c.check_host(host).is_ok());
    summary
        .unhealthy
        .retain(|view| c.check_host(&view.host).is_ok());
    Ok(summary)
}

pub(crate) async fn incidents(c: Call) -> Reply<Incidents> {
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
    Ok(found)
}

pub(crate) async fn changes(c: Call) -> Reply<ChangeList> {
    let query = ChangeQuery {
        host: c.resolve(c.parsed("host")?),
        service: c.parsed("service")?,
        since: c.parsed("since")?,
        limit: size(&c, 50),
    };
    check_filters(&c, query.host.as_ref(), query.service.as_ref())?;
    c.backend().changes(query).await
}

pub(crate) async fn services(c: Call) -> Reply<crate::ServiceList> {
    let (host, service) = (c.resolve(c.parsed("host")?), c.parsed("service")?);
    check_filters(&c, host.as_ref(), service.as_ref())?;
    c.backend().services(host, service).await
}

pub(crate) async fn risks(c: Call) -> Reply<crate::RiskList> {
    let (host, service) = (c.resolve(c.parsed("host")?), c.parsed("service")?);
    check_filters(&c, host.as_ref(), service.as_ref())?;
    c.backend().risks(host, service).await
}

pub(crate) async fn service_log(c: Call) -> Reply<crate::ServiceLog> {
    let (host, service) = (c.part("host")?, c.part("name")?);
    c.check_scope(&host, Some(&service))?;
    c.backend().service_log(host, service).await
}

fn check_filters(c: &Call, host: Option<&HostName>, service: Option<&ServiceName>) -> Reply<()> {
    match (host, service) {
        (Some(host), Some(service)) => c.check_scope(host, Some(service)),
        (Some(host), None) => c.check_host(host),
        (None, _) => Ok(()),
    }
}

pub(crate) async fn recorded_incidents(c: Call) -> Reply<Incidents> {
    c.backend().recorded_incidents(incident_query(&c)?).await
}

pub(super) fn incident_query(c: &Call) -> Reply<IncidentQuery> {
    Ok(IncidentQuery {
        state: match c.text("state") {
            Some("resolved") => IncidentFilter::Resolved,
            Some("all") => IncidentFilter::All,
            _ => IncidentFilter::Open,
        },
        service: c.parsed("service")?,
        host: c.resolve(c.parsed("host")?),
        since: c.parsed("since")?,
        limit: size(c, 50),
        consistency: c.consistency(),
    })
}
