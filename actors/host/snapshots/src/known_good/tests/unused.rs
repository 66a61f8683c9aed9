//! Changes that pass their checks before any client has used them.

use super::*;

fn after_edits(ports: &[&str]) -> Host {
    let mut host = started();
    host.awaits_clients = true;
    for port in ports {
        host.write("etc/shop.conf", port);
        host.record(later(), None);
    }
    assert_eq!(host.summaries(), "");
    host
}

#[test]
fn the_snapshot_that_clients_used_outlasts_later_ones_and_a_restart_and_returns_if_they_fail() {
    let mut host = after_edits(&["port 1", "port 2", "port 3", "port 4"]);
    assert_eq!(host.store.all(&shop()).unwrap().len(), 3);
    host.store.flush(&shop()).unwrap();
    host.store = Store::open(host.path("store"));

    assert!(host.store.retract_unused(&shop(), now()));
    let changes = host.changes();
    let diff = changes[0].diff.as_deref().unwrap();
    assert!(
        diff.contains("-port 80") && diff.contains("+port 4"),
        "{diff}"
    );
    let listed = host.store.changes(&shop(), Timestamp::default()).changes;
    assert!(listed.iter().all(|change| change.state != State::Good));
    assert!(!host.store.retract_unused(&shop(), now()));
}

#[test]
fn a_directorys_new_mode_that_passes_the_checks_can_be_undone_if_clients_fail() {
    let host = after_edits(&[]);
    fs::set_permissions(host.path("logs"), PermissionsExt::from_mode(0o700)).unwrap();
    host.record(later(), None);
    assert_eq!(host.summaries(), "");

    assert!(host.store.retract_unused(&shop(), now()));
    let parts = Vec::from_iter(host.changes().into_iter().map(|change| change.part));
    assert_eq!(parts, [Part::Permissions]);
}

#[test]
fn a_failure_long_after_a_change_leaves_it_good_if_hale_cannot_see_the_clients() {
    let host = after_edits(&["port 1"]);
    let next_hour = now().plus(Duration::from_secs(3600));
    assert!(!host.store.retract_unused(&shop(), next_hour));
    assert_eq!(host.summaries(), "");
}

#[test]
fn a_return_to_the_snapshot_that_clients_used_leaves_nothing_to_retract() {
    let host = after_edits(&["port 1", "port 80\ninclude d/*.conf\n"]);
    assert!(!host.store.retract_unused(&shop(), now()));
    assert_eq!(host.summaries(), "");
}
