use super::*;

fn stored(host: &Host) -> Vec<PathBuf> {
    let service = hale_host::path::list(host.path("store"))
        .unwrap()
        .next()
        .unwrap();
    let mut files = Vec::from_iter(hale_host::path::list(service).unwrap());
    files.sort();
    files
}

fn ports(store: &Store, host: &Host) -> String {
    let text = |snapshot: &Arc<Snapshot>| {
        let digest = snapshot.files[&host.path("etc/shop.conf")].content.unwrap();
        String::from_utf8(store.content(&shop(), &digest).unwrap()).unwrap()
    };
    store.all(&shop()).unwrap().iter().map(text).collect()
}

#[test]
fn the_last_3_distinct_states_survive_a_restart_and_damage_to_one() {
    let host = started();
    for port in ["1", "2", "3", "2"] {
        host.write("etc/shop.conf", port);
        host.record(later(), None);
        let mut update = Snapshot::clone(&host.latest());
        update.peers.insert(port.into());
        host.store.save(&shop(), update).unwrap();
    }
    let reopen = || Store::open(host.path("store"));
    assert_eq!(ports(&reopen(), &host), "231");
    assert_eq!(
        reopen()
            .changes(&shop(), Timestamp::default())
            .changes
            .len(),
        4
    );
    let mut files = stored(&host);
    assert_eq!(files.len(), 3 + 4 + 1, "snapshots, contents and history");
    for path in files.iter().chain([&host.path("store")]) {
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o077, 0);
    }
    files.retain(|path| path.extension().is_some());
    fs::write(&files[0], "{").unwrap();
    assert_eq!(reopen().all(&shop()).unwrap().len(), 2);
    for path in stored(&host) {
        fs::write(path, "{").unwrap();
    }
    assert!(reopen().latest(&shop()).is_err() && reopen().of_unit("shop").is_err());
    assert!(
        reopen()
            .content(&shop(), &hale_model::Digest::of(b"2"))
            .is_err()
    );
}

#[test]
fn a_snapshot_that_cannot_be_written_is_in_effect_and_is_written_later() {
    let host = started();
    host.write("store", "in the way");
    assert!(host.store.flush(&shop()).is_err() && host.store.is_unsaved(&shop()));
    assert!(ports(&host.store, &host).starts_with("port 80"));
    fs::remove_file(host.path("store")).unwrap();
    host.store.flush(&shop()).unwrap();
    assert!(ports(&Store::open(host.path("store")), &host).starts_with("port 80"));
}

#[test]
fn undone_changes_stay_in_a_bounded_history() {
    let host = started();
    for n in 0..300 {
        let change = compare::change(&shop(), Part::Configuration, &format!("/{n}"), "changed");
        host.store.note(&shop(), &host.latest(), vec![change]);
    }
    let all = host.store.changes(&shop(), Timestamp::default()).changes;
    assert_eq!(all.len(), 201);
    assert_eq!(all[1].summary, "/298 changed (since undone)");
    assert_eq!(
        host.store.changes(&shop(), later().unwrap()).changes.len(),
        1
    );
}

#[test]
fn only_a_service_that_is_long_gone_is_pruned() {
    let host = started();
    host.store.flush(&shop()).unwrap();
    let next_year = now().plus(Duration::from_hours(365 * 24));
    host.store.prune([shop()].iter(), next_year);
    host.store.prune([].iter(), now());
    assert!(!stored(&host).is_empty());
    host.store.prune([].iter(), next_year);
    assert_eq!(Store::open(host.path("store")).latest(&shop()), Ok(None));
}
