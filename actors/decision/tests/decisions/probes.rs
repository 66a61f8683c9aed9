//! How what the probes found, or did not find in time, is weighed.

use super::*;

#[test]
fn the_fault_itself_outweighs_what_reads_like_it_and_is_waited_for() {
    let (anomalies, events) = exhausted_pool();
    let incident = incident_of(anomalies, events, vec![]);
    let query = describe::query(&incident);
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
    let unlooked = ranking_after(&decisive, &incident, &[]);
    let [reset, scale] = [reset, scale].map(|name| PlaybookName::new(name).unwrap());
    let enough = enough(std::sync::Arc::new(decisive), &query, &unlooked, &all);
    assert!(!enough.is_enough(&[(reset, vec![finding(true)])], &[scale]));
}

#[test]
fn a_playbook_whose_probes_ran_out_of_time_asks_unless_another_of_them_speaks_for_it() {
    let (anomalies, events) = exhausted_pool();
    let incident = incident_of(anomalies, events, vec![]);
    let route_after = |findings: Vec<Finding>| {
        let ranking = ranking_after(ranker(), &incident, &[]);
        let found = [(ranking.playbooks[0].entry, findings)].into();
        let ranking = ranker().diagnosed(&describe::query(&incident), ranking, found);
        decide_on(
            ranker(),
            &incident,
            &Policy::default(),
            &ranking,
            &Looked::Nothing,
        )
        .route
    };
    let silent = |timed_out| Finding {
        found: None,
        timed_out,
        ..finding(true)
    };
    assert_eq!(route_after(vec![silent(false)]), Route::Execute);
    assert_eq!(route_after(vec![silent(true)]), Route::Ask);
    assert_eq!(
        route_after(vec![silent(true), finding(true)]),
        Route::Execute
    );
}

#[test]
fn to_let_a_stopped_service_go_on_and_its_own_restart_are_no_rivals() {
    let of = Some("dnsmasq");
    let down = anomaly("health.up{check=\"dns-tcp\"}", of, 0.0, 1.0, -20.0);
    let message = "systemd unit dnsmasq.service hangs: its process is stopped by a signal";
    let told = event(EventSource::Health, of, Level::Error, message);
    let incident = incident_of(vec![down], vec![told], vec![]);
    let both = ["dns_resolver_restart", "stopped_process_continue"];
    let with_a_share = |probes: &[(&str, bool)]| {
        let ranking = ranking_after(shipped(), &incident, probes);
        let those = ranking.playbooks.iter().filter(|k| k.probability > 0.0);
        let names = those.map(|k| shipped().entries()[k.entry].name.as_str());
        names.filter(|name| both.contains(name)).count()
    };
    assert_eq!(with_a_share(&[(both[0], true)]), 2);
    assert_eq!(with_a_share(&both.map(|name| (name, true))), 1);
}
