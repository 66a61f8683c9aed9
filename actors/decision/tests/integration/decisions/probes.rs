//! How probe results and timeouts affect a decision.

use super::*;
use crate::common;
use hale_model::EventKind;

#[test]
fn a_decisive_probe_outweighs_text_and_is_never_skipped() {
    let (anomalies, events) = exhausted_pool();
    let incident = incident_of(anomalies, events, vec![]);
    let query = Query::from(&incident);
    let (reset, scale) = (
        "postgres_connection_pool_reset",
        "postgres_connection_pool_scale",
    );
    let mut entries = common::library();
    let at = entries.iter().position(|e| e.name.as_str() == scale);
    entries[at.unwrap()].decisive.push(finding(true).probe);
    let decisive = Ranker::build(Embedder::embedded().unwrap(), entries);
    let odds = |ranker: &Ranker, found: bool| {
        let ranking = ranking_after(ranker, &incident, &[(reset, true), (scale, found)]);
        let share = |name: &str| {
            let mut all = ranking.playbooks.iter();
            let it = all.find(|k| ranker.entries()[k.entry].name.as_str() == name);
            it.unwrap().probability
        };
        share(scale) / share(reset)
    };
    assert!(odds(&decisive, true) > 100.0 * odds(ranker(), true));
    assert!((odds(&decisive, false) / odds(ranker(), false) - 1.0).abs() < 1e-9);

    let all: Vec<usize> = (0..decisive.entries().len()).collect();
    let unprobed = ranking_after(&decisive, &incident, &[]);
    let [reset, scale] = [reset, scale].map(|name| PlaybookName::new(name).unwrap());
    let enough = early_stop::rule(std::sync::Arc::new(decisive), &query, &unprobed, &all);
    assert!(!enough.is_enough(&[(reset, vec![finding(true)])], &[scale]));
}

#[test]
fn a_probe_timeout_needs_approval_unless_another_probe_matches() {
    let (anomalies, events) = exhausted_pool();
    let incident = incident_of(anomalies, events, vec![]);
    let route_after = |findings: Vec<Finding>| {
        let ranking = ranking_after(ranker(), &incident, &[]);
        let found = [(ranking.playbooks[0].entry, findings)].into();
        let ranking = ranker().diagnosed(&Query::from(&incident), ranking, found);
        decide_on(
            ranker(),
            &incident,
            &Policy::default(),
            &ranking,
            &ProbeStatus::NotNeeded,
        )
        .route
    };
    let inconclusive = |timed_out| Finding {
        found: None,
        timed_out,
        ..finding(true)
    };
    assert_eq!(route_after(vec![inconclusive(false)]), Route::Execute);
    assert_eq!(route_after(vec![inconclusive(true)]), Route::Ask);
    assert_eq!(
        route_after(vec![inconclusive(true), finding(true)]),
        Route::Execute
    );
}

/// A custom check that printed `output`, as the sensor reports it.
fn failed_check(service: &str, check: &str, output: &str) -> Event {
    let message = format!("check {check} fails: {output}");
    let event = Event {
        kind: EventKind::CheckFailed,
        ..event(EventSource::Health, Some(service), Level::Error, &message)
    };
    let event = event.with("check", check).with("state", "critical");
    event.with("cause", "output").with("output", output)
}

/// Returns whether two playbooks compete until probes support both, and are then merged.
fn are_merged(reported: &Event, both: [&str; 2]) -> bool {
    let of = reported.service.as_ref().map(ServiceName::as_str);
    let down = anomaly("health.up{check=\"tcp\"}", of, 0.0, 1.0, -20.0);
    let incident = incident_of(vec![down], vec![reported.clone()], vec![]);
    let with_a_share = |probes: &[(&str, bool)]| {
        let ranking = ranking_after(shipped(), &incident, probes);
        let those = ranking.playbooks.iter().filter(|k| k.probability > 0.0);
        let names = those.map(|k| shipped().entries()[k.entry].name.as_str());
        names.filter(|name| both.contains(name)).count()
    };
    with_a_share(&[(both[0], true)]) == 2 && with_a_share(&both.map(|name| (name, true))) == 1
}

#[test]
fn a_specific_restart_is_merged_with_a_partial_one() {
    let restart = "dns_resolver_restart";
    let stopped = "systemd unit dnsmasq.service hangs: its process is stopped by a signal";
    let stopped = Event {
        kind: EventKind::UnitSuspended,
        ..event(EventSource::Unit, Some("dnsmasq"), Level::Error, stopped)
    };
    assert!(are_merged(
        &stopped.with("unit", "dnsmasq.service"),
        [restart, "stopped_process_continue"]
    ));
    let stale = "the cache answers NXDOMAIN for a name that exists";
    let stale = failed_check("unbound", "names", stale);
    assert!(are_merged(&stale, [restart, "dns_cache_flush"]));
}

#[test]
fn the_generic_restart_is_merged_only_with_other_restarts() {
    let timeout = common::health_timeout("claims", "tcp");
    let is_merged = |other| are_merged(&timeout, ["service_restart", other]);
    assert!(is_merged("memory_leak_restart"));
    assert!(!is_merged("conntrack_table_expand"));
}

#[test]
fn restarts_are_merged_only_if_they_target_the_same_service() {
    let output = "the queue has 40 messages and 0 consumers";
    let check = failed_check("mailer", "mail_queue", output);
    let is_merged = |other| are_merged(&check, ["subscriber_restart", other]);
    assert!(is_merged("worker_stands_still_restart"));
    assert!(!is_merged("web_upstream_recycle"));
}
