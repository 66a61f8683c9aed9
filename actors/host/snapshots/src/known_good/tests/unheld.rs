//! The changes that an application makes to itself.

use super::*;
use crate::known_good::tree::Tree;
use crate::unheld::{Failure, Search};

/// Returns the snapshot of a service that has started after its files were written.
fn working(host: &Host) -> Snapshot {
    for name in [
        "index.php",
        "rules.json",
        "extensions/old/main.php",
        "lib/cart.php",
    ] {
        host.write(&format!("app/{name}"), "old");
    }
    let started_at = next_tick(host);
    host.write("app/orders.json", "busy");

    let (mut tree, root) = (Tree::default(), host.path("app"));
    tree.note_documents(&root, started_at, now());
    Snapshot {
        trees: [(root, tree)].into(),
        started_at,
        ..Snapshot::default()
    }
}

/// Returns a time that follows all earlier writes and precedes all later ones.
fn next_tick(host: &Host) -> Timestamp {
    let read = || {
        host.write("clock", "tick");
        tree::written_at(&fs::metadata(host.path("clock")).unwrap())
    };
    let first = read();
    while read() == first {}
    first
}

fn report(host: &Host, known: &Snapshot, failure: Failure, listed: &[Change]) -> String {
    let search = Search {
        service: shop(),
        known: Arc::new(known.clone()),
        failure,
        listed: listed.to_vec(),
    };
    let line = |change: Change| {
        let tie = change.evidence.map_or("", |_| " (tied)");
        format!("{}{tie}", change.summary)
    };
    let lines = Vec::from_iter(search.changes().into_iter().map(line));
    lines
        .join("|")
        .replace(host.path("app/").to_str().unwrap(), "")
}

fn failing(errors: Vec<String>) -> Failure {
    Failure {
        began_at: now(),
        errors,
        ..Failure::default()
    }
}

#[test]
fn a_new_plugin_is_listed_and_tied_if_an_error_names_it() {
    let host = Host::new();
    let known = working(&host);
    host.write("app/extensions/old/debug.log", "noise");
    assert_eq!(report(&host, &known, failing(vec![]), &[]), "");

    host.write("app/extensions/maps/src/tiles.php", "new");
    assert_eq!(
        report(&host, &known, failing(vec![]), &[]),
        "extensions/maps was installed or updated"
    );

    let file = host.path("app/extensions/maps/src/tiles.php");
    let error = format!("Uncaught TypeError in {}:4", file.display());
    assert_eq!(
        report(&host, &known, failing(vec![error]), &[]),
        "extensions/maps was installed or updated (tied)"
    );
}

#[test]
fn code_that_an_error_names_is_listed_wherever_it_is_if_it_is_new() {
    let host = Host::new();
    let known = working(&host);
    host.write("app/hooks/a.js", "new");
    let errors = ["app/lib/cart.php", "app/hooks/a.js"]
        .map(|name| format!("  at run ({}:1:2)", host.path(name).display()));
    assert_eq!(
        report(&host, &known, failing(errors.into()), &[]),
        "hooks/a.js was installed or updated (tied)"
    );
}

#[test]
fn what_a_listed_deploy_has_written_is_not_repeated() {
    let host = Host::new();
    let known = working(&host);
    host.write("app/extensions/old/main.php", "new");
    host.write("app/rules.json", "new");
    let root = host.path("app");
    let deploy = compare::change(&shop(), Part::Release, root.to_str().unwrap(), "changed");
    assert_eq!(report(&host, &known, failing(vec![]), &[deploy]), "");
}

#[test]
fn a_quiet_document_explains_a_crash_loop_and_a_busy_one_does_not() {
    let host = Host::new();
    let known = working(&host);
    host.write("app/rules.json", "new");
    host.write("app/orders.json", "new");
    assert_eq!(
        report(&host, &known, failing(vec![]), &[]),
        "rules.json was rewritten"
    );

    let looping = |after: u64| Failure {
        began_at: now().plus(Duration::from_secs(after)),
        looping_since: Some(now().plus(Duration::from_secs(after))),
        errors: vec![],
    };
    assert_eq!(
        report(&host, &known, looping(1), &[]),
        "rules.json was rewritten (tied)"
    );
    assert_eq!(report(&host, &known, looping(900), &[]), "");
}
