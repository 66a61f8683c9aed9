//! Handlers of the routes that serve the web console.

use super::{size, typed};
use crate::backend::Reply;
use crate::call::{Call, now};
use crate::console::{Credentials, LINK_LIFETIME};
use crate::request::{ByRequest, IncidentQuery, IncidentSearch};
use crate::response::{FactsView, Fleet, IncidentMatches, LoginLink, Status};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use hale_model::HostName;

/// The number of incidents of one host that a search covers.
const MAX_HOST_INCIDENTS: usize = 1000;
const ROOT_PAGE: &str = "<!doctype html><html lang=\"en\"><title>Hale</title>\
    <meta http-equiv=\"refresh\" content=\"0; url=/ui/\"><a href=\"/ui/\">Open the console</a></html>\n";

pub(crate) async fn fleet(c: Call) -> Reply<Fleet> {
    let mut fleet = c.backend().fleet().await?;
    fleet.hosts.retain(|view| c.check_host(&view.host).is_ok());
    fleet
        .watched
        .retain(|host, service| c.sees(host, Some(service)));
    fleet.watched.sort();
    fleet.count_incidents(|row| c.sees(&row.host, row.service.as_ref()));
    for view in fleet.hosts.iter_mut().filter(|h| !c.sees(&h.host, None)) {
        view.problems.clear();
    }
    Ok(fleet)
}

pub(crate) async fn search_incidents(c: Call) -> Reply<IncidentMatches> {
    let query = super::fleet::incident_query(&c)?;
    let words = c.text("search").unwrap_or_default().split_whitespace();
    let search = IncidentSearch {
        query: query.clone(),
        severity: c.text("severity").map(str::to_owned),
        outcome: c.text("outcome").map(str::to_owned),
        is_harmless: c.text("harmless").map(|_| c.flag("harmless")),
        playbook: c.parsed("playbook")?,
        words: words.map(str::to_lowercase).collect(),
    };
    let mut found = match query.host.clone() {
        None => c.backend().search_incidents(search).await?,
        Some(host) => {
            c.check_host(&host)?;
            let limit = MAX_HOST_INCIDENTS;
            let all = c.backend().incidents(IncidentQuery { limit, ..query });
            let mut all = all.await?;
            all.incidents.retain(|row| search.wants(row));
            IncidentMatches {
                incidents: all.incidents,
                silent: all.silent,
                ..IncidentMatches::default()
            }
        }
    };
    (found.incidents).retain(|row| c.sees(&row.host, row.service.as_ref()));
    for hosts in [&mut found.silent, &mut found.pending] {
        hosts.retain(|host| c.check_host(host).is_ok());
    }
    found.total = found.incidents.len() as u64;
    let offset = usize::try_from(c.number("offset").unwrap_or(0)).unwrap_or(usize::MAX);
    let page = found.incidents.into_iter().skip(offset);
    found.incidents = page.take(size(&c, 50)).collect();
    Ok(found)
}

pub(crate) async fn host_status(c: Call) -> Reply<Status> {
    let host: HostName = c.part("host")?;
    c.check_host(&host)?;
    let mut status = c.backend().host_status(host.clone()).await?;
    if !c.sees(&host, None) {
        status.services.retain(|name| c.sees(&host, Some(name)));
        status.sources.clear();
        status.problems.clear();
    }
    Ok(status)
}

pub(crate) async fn host_facts(c: Call) -> Reply<FactsView> {
    let (host, service) = (c.part("host")?, c.parsed("service")?);
    c.backend().facts(host, service).await
}

pub(crate) async fn create_login_link(c: Call) -> Reply<LoginLink> {
    let ByRequest { by } = c.body()?;
    let path = c.api.login_link(Credentials {
        token: c.api.door.bearer(&c.headers)?.to_owned(),
        claimed_name: c.caller()?.claiming(&by).actor.claimed_name,
    })?;
    let expires_at = now().plus(LINK_LIFETIME);
    Ok(LoginLink { path, expires_at })
}

/// Redirects a browser, which keeps the fragment of `/#token=…`. A probe of `/` still gets 200.
pub(crate) async fn page(c: Call) -> Reply<Response> {
    let accept = c.header("accept");
    Ok(match accept.is_some_and(|a| a.contains("text/html")) {
        true => (StatusCode::FOUND, [(header::LOCATION, "/ui/")]).into_response(),
        false => typed("text/html; charset=utf-8", ROOT_PAGE.into()),
    })
}
