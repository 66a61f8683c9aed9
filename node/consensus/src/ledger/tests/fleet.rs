//! Incidents about the cluster, and planned stops.

use super::record::with_latest_rules;
use super::*;
use hale_model::ledger::{FleetFault, FleetIncident};

pub(super) fn down(number: u32) -> FleetIncident {
    let at = Timestamp::from_secs(number.into());
    FleetIncident {
        id: IncidentId::at(at, number),
        fault: FleetFault::HostDown(host(1)),
        host: host(1),
        detail: "no response".into(),
        opened_at: at,
        resolved_at: None,
        is_reported: false,
    }
}

fn resolved(number: u32) -> FleetIncident {
    FleetIncident {
        resolved_at: Some(Timestamp::from_secs(9_000)),
        is_reported: true,
        ..down(number)
    }
}

fn record(ledger: &mut Ledger, incident: FleetIncident) -> Vec<FleetIncident> {
    ledger.apply(9, Command::FleetIncident(incident));
    let restored = ledger.reopened();
    restored.fleet_incidents().iter().cloned().collect()
}

#[test]
fn a_fault_has_one_open_incident_and_a_late_retry_changes_nothing() {
    let mut ledger = with_latest_rules();
    assert_eq!(record(&mut ledger, down(1)), [down(1)]);
    assert_eq!(record(&mut ledger, down(2)), [down(1)]);
    assert_eq!(record(&mut ledger, resolved(1)), [resolved(1)]);
    assert_eq!(record(&mut ledger, down(1)), [resolved(1)]);
    assert_eq!(record(&mut ledger, down(3)), [resolved(1), down(3)]);
}

#[test]
fn the_oldest_resolved_incidents_are_evicted() {
    let mut ledger = with_latest_rules();
    for incident in (1..300).flat_map(|n| [down(n), resolved(n)]) {
        ledger.apply(9, Command::FleetIncident(incident));
    }
    let kept = record(&mut ledger, down(300));
    assert_eq!((kept.len(), &kept[0]), (257, &resolved(44)));
}

#[test]
fn a_planned_stop_lasts_until_the_node_starts_or_is_removed() {
    let (mut ledger, node) = (with_latest_rules(), key(1).node_id());
    let mut is_stopped_after = |command| {
        ledger.apply(9, command);
        let restored = ledger.reopened();
        restored.is_stopped(&node)
    };
    let stop = |is_stopped| Command::PlannedStop { node, is_stopped };
    assert!(is_stopped_after(stop(true)));
    assert!(!is_stopped_after(stop(false)));
    assert!(is_stopped_after(stop(true)));
    assert!(!is_stopped_after(remove(1, 0)));
}
