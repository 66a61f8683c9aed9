//! `/ui/alerts` and `/ui/alerts/{id}`: the recent alerts, and one with its plans and incidents.

use super::{Visit, list};
use crate::params::segment;
use crate::router::Reply;
use crate::view::layout::Page;
use crate::view::text::{clock, utc};
use crate::view::{self, alerts, approval, changes, forms, section};
use axum::response::{IntoResponse, Redirect};
use hale_api::explain::Postmortem;
use hale_api::{AlertView, Code, Problem, Why};
use hale_model::Analysis;
use maud::{Markup, html};
use std::time::Duration;

/// The time for the host of the cause to provide its diffs and steps. It may be the host that is down.
const CAUSE_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_MOMENTS: usize = 50;

/// Returns how to read alerts. Without a leader, only a fresh read gathers those of other nodes.
fn consistency(v: &Visit) -> &'static str {
    if v.status.ready {
        "stale"
    } else {
        "linearizable"
    }
}

/// Gets the alerts in a state, the most pressing first.
pub(super) async fn fetch(v: &Visit, state: &str) -> Result<Vec<AlertView>, Problem> {
    let path = format!("/v1/alerts?state={state}&consistency={}", consistency(v));
    let mut all: Vec<AlertView> = list(&v.api, &path).await?;
    alerts::sort(&mut all);
    Ok(all)
}

pub(crate) async fn all(v: &Visit) -> Result<Page, Problem> {
    let all = fetch(v, "all").await?;
    let body = html! {
        h1 { "Alerts" }
        @if all.is_empty() { (view::empty("No alert is open or was resolved recently.")) }
        @else { ul.rows { (alerts::items(v, forms::page_of(&v.params, &all))) } }
        (forms::pager("/ui/alerts", &v.params, all.len()))
    };
    Ok(Page::live("Alerts", body))
}

pub(crate) async fn one(v: &Visit) -> Result<Reply, Problem> {
    let path = format!(
        "/v1/alerts/{}?consistency={}",
        segment(&v.id),
        consistency(v)
    );
    match (
        v.api.get::<AlertView>(&path).await,
        v.params.get("incident"),
    ) {
        // A message's link outlives its alert.
        (Err(problem), Some(id)) if problem.code == Code::NotFound => {
            let incident = format!("/ui/incidents/{}", segment(id));
            Ok(Reply::Raw(Redirect::to(&incident).into_response()))
        }
        (alert, _) => {
            let alert = alert?;
            let account = Postmortem::of_alert(&alert, cause(v, &alert).await.as_slice());
            Ok(Reply::Page(page(v, &alert, &account)))
        }
    }
}

async fn cause(v: &Visit, alert: &AlertView) -> Option<Why> {
    let path = format!(
        "/v1/incidents/{}/why",
        alert.members.first()?.incident.as_ref()?
    );
    tokio::time::timeout(CAUSE_TIMEOUT, v.api.get::<Why>(&path))
        .await
        .ok()?
        .ok()
}

fn page(v: &Visit, alert: &AlertView, account: &Postmortem) -> Page {
    let analysis = Analysis {
        changes: account.changes.clone(),
        ..Analysis::default()
    };
    let mut requests = v.approvals.clone();
    requests.retain(|request| alert.requests().any(|id| *id == request.id));
    let (path, headline) = (alerts::path(alert), &account.briefing.headline);
    // On a phone, the buttons and the start of the cause must fit the first screen.
    let mut rest = account.briefing.clone();
    let cause = std::mem::take(&mut rest.cause);
    let body = html! {
        p.crumb { a href="/ui/alerts" { "Alerts" } " / " (alert.id) }
        h1.long { (headline) }
        (alerts::meta(v, alert))
        div #summary .card {
            (alerts::buttons(v, alert))
            @if !cause.is_empty() { dl { dt { "Cause" } dd { @for line in &cause { p { (line) } } } } }
            dl { (changes::briefing(&rest, &analysis, v.now)) }
        }
        div #plans { @if !requests.is_empty() { (approval::of_alert(v, alert, &requests)) } }
        (view::harm::chart(alert, account, v.now))
        (section("Timeline (UTC)", &timeline(account)))
        (section("Incidents", &html! {
            (alerts::members(v, forms::page_of(&v.params, &alert.members)))
            (forms::pager(&path, &v.params, alert.members.len()))
        }))
    };
    Page::live(headline, body)
}

fn timeline(account: &Postmortem) -> Markup {
    html! {
        ol.timeline {
            @for moment in account.timeline.iter().take(MAX_MOMENTS) {
                li {
                    time datetime=(moment.at) title=(utc(moment.at)) { (clock(moment.at)) }
                    p { strong { (moment.place()) } " " (moment.text) }
                }
            }
        }
        p.muted {
            @if account.timeline.len() > MAX_MOMENTS { (account.timeline.len() - MAX_MOMENTS) " later events are not shown. " }
            "For a postmortem with the steps of each host, run " code { "hale why " (account.id) " --format markdown" } "."
        }
    }
}
