//! The routes that serve the console.

use crate::client::{TOKEN, node};
use crate::fixtures::incident;
use hale_api::{Fleet, HostHealth, IncidentRow};
use hale_model::{OutcomeStatus, Route, Severity, Urgency};
use serde_json::json;

#[tokio::test]
async fn an_open_incident_makes_its_host_unhealthy() {
    let node = node().await;
    let fleet = node.request("GET", "/v1/fleet", Some(TOKEN), "").await;
    let host = &fleet.json()["hosts"][0];
    assert!(host["health"] != "healthy" && host["incidents_open"] == 1);
}

#[test]
fn a_deviation_colors_its_host_only_with_a_plan_and_never_red() {
    use HostHealth::{Critical, Healthy, Warning};
    use OutcomeStatus::{Escalated, Failed};

    for (urgency, route, outcome, expected) in [
        (Urgency::None, None, None, (Healthy, 0)),
        (
            Urgency::None,
            Some(Route::Escalate),
            Some(Escalated),
            (Healthy, 0),
        ),
        (
            Urgency::None,
            Some(Route::Escalate),
            Some(Failed),
            (Warning, 1),
        ),
        (Urgency::None, Some(Route::Ask), None, (Warning, 1)),
        (Urgency::Page, None, None, (Critical, 1)),
    ] {
        let row = IncidentRow {
            severity: Severity::Critical,
            urgency,
            route,
            ..IncidentRow::of(&incident(), None, outcome)
        };
        let host =
            json!({"host": row.host, "health": "healthy", "problems": [], "incidents_open": 0});
        let mut fleet = Fleet {
            hosts: vec![serde_json::from_value(host).unwrap()],
            incidents: vec![row],
            ..Fleet::default()
        };

        fleet.count_incidents(|_| true);
        let host = &fleet.hosts[0];
        assert_eq!(
            (host.health, host.incidents_open),
            expected,
            "{route:?} {outcome:?}"
        );
    }
}

#[tokio::test]
async fn a_search_needs_every_word_and_counts_all_pages() {
    let node = node().await;
    for (query, total, listed) in [
        ("search=DB-01+pool_reset", 1, 1),
        ("search=db-01+nginx", 0, 0),
        ("host=db-01&search=nginx", 0, 0),
        ("outcome=failed", 0, 0),
        ("harmless=false", 1, 1),
        ("harmless=true", 0, 0),
        ("offset=1", 1, 0),
    ] {
        let path = format!("/v1/fleet/incidents?state=all&{query}");
        let found = node.request("GET", &path, Some(TOKEN), "").await.json();
        let rows = found["incidents"].as_array().unwrap().len();
        assert_eq!((&found["total"], rows), (&total.into(), listed), "{query}");
    }
}
