//! The routes that serve the console.

use crate::client::{TOKEN, node};

#[tokio::test]
async fn an_open_incident_makes_its_host_unhealthy() {
    let node = node().await;
    let fleet = node.request("GET", "/v1/fleet", Some(TOKEN), "").await;
    let host = &fleet.json()["hosts"][0];
    assert!(host["health"] != "healthy" && host["incidents_open"] == 1);
}

#[tokio::test]
async fn a_search_needs_every_word_and_counts_all_pages() {
    let node = node().await;
    for (query, total, listed) in [
        ("search=DB-01+pool_reset", 1, 1),
        ("search=db-01+nginx", 0, 0),
        ("host=db-01&search=nginx", 0, 0),
        ("outcome=failed", 0, 0),
        ("offset=1", 1, 0),
    ] {
        let path = format!("/v1/fleet/incidents?state=all&{query}");
        let found = node.request("GET", &path, Some(TOKEN), "").await.json();
        let rows = found["incidents"].as_array().unwrap().len();
        assert_eq!((&found["total"], rows), (&total.into(), listed), "{query}");
    }
}
