//! What a snapshot can undo, and what it must not.

use super::*;

/// Returns the reverts that the latest snapshot allows after an amendment.
fn reverts(host: &Host, amend: impl FnOnce(&mut Snapshot)) -> Vec<Revert> {
    let mut snapshot = Snapshot::clone(&host.latest());
    amend(&mut snapshot);
    let all = Revert::all(&host.changes(), &[Arc::new(snapshot)], &host.store);
    all.into_iter().flatten().collect()
}

#[test]
fn a_link_returns_only_to_a_release_that_still_exists() {
    let host = started();
    host.write("releases/42/shop.py", "import b\n");
    host.link("current", "releases/42");
    assert!(
        reverts(&host, |_| {})[0]
            .description
            .ends_with("current back to releases/41")
    );
    fs::remove_dir_all(host.path("releases/41")).unwrap();
    assert_eq!(reverts(&host, |_| {}), []);
}

#[test]
fn a_directory_returns_unless_it_held_data_or_its_mount_is_gone() {
    let host = started();
    fs::remove_dir_all(host.path("logs")).unwrap();
    let count = |amend: fn(&mut Place)| {
        let log = host.path("logs/shop.log");
        reverts(&host, |known| amend(known.places.get_mut(&log).unwrap())).len()
    };
    assert_eq!(count(|_| {}), 1);
    assert_eq!(count(|place| place.purpose = Purpose::Data), 0);
    assert_eq!(
        count(|place| place.mount.as_mut().unwrap().point = "/no/such".into()),
        0
    );
}

#[test]
fn a_file_that_another_account_named_is_not_replaced_for_it() {
    let host = started();
    host.write("etc/shop.conf", "port 81\n");
    assert_eq!(reverts(&host, |_| {}).len(), 1);
    let named = |known: &mut Snapshot| {
        let origin = known.origins.get_mut(&host.path("etc/shop.conf")).unwrap();
        origin.named_by = Control::of_user(54_321);
    };
    assert_eq!(reverts(&host, named), []);
}

#[test]
fn a_removed_execute_bit_is_a_withdrawal() {
    let host = Host::new();
    let chmod = |mode| {
        fs::set_permissions(
            host.path("releases/41/shop.py"),
            PermissionsExt::from_mode(mode),
        )
        .unwrap()
    };
    chmod(0o755);
    host.record(later(), None);
    chmod(0o644);
    let withdrawal = reverts(&host, |_| {}).remove(0).withdrawal;
    assert!(withdrawal.unwrap().contains("execute bit"));
}

#[test]
fn a_restored_file_is_recognized_in_any_encoding() {
    let host = Host::new();
    let path = host.path("etc/shop.conf");
    fs::write(&path, b"# caf\xe9\n").unwrap();
    host.record(later(), None);
    host.write("etc/shop.conf", "port 81\n");
    let changes = host.changes();
    assert_eq!(
        Revert::all(&changes, &[host.latest()], &host.store)[0].len(),
        1
    );
    fs::write(&path, b"# caf\xe9\n").unwrap();
    assert_eq!(Revert::all(&changes, &[host.latest()], &host.store)[0], []);
}

#[test]
fn what_another_account_wrote_is_not_given_to_root() {
    let host = started();
    let path = host.path("etc/shop.conf");
    // Without root this fails, and the file is another account's already.
    let _ = std::os::unix::fs::chown(&path, Some(54_321), None);
    fs::set_permissions(&path, PermissionsExt::from_mode(0o604)).unwrap();
    let returns_to_root = || {
        let all = reverts(&host, |known| {
            known.files.get_mut(&path).unwrap().attributes.uid = 0;
        });
        all.iter().any(|one| one.part == Part::Permissions)
    };
    assert!(returns_to_root());
    host.write("etc/shop.conf", "port 81\n");
    assert!(!returns_to_root());
}

#[test]
fn the_last_edit_is_undone_first_also_after_a_restart_of_the_node() {
    let mut host = started();
    for text in ["port 81\n", "port 82\n", "prot 82\n"] {
        host.write("etc/shop.conf", text);
        host.record(None, None);
    }
    host.store.flush(&shop()).unwrap();
    host.store = Store::open(host.path("store"));
    let goals = || {
        let all = reverts(&host, |_| {}).into_iter();
        Vec::from_iter(all.map(|one| one.texts(&host.store, &shop()).unwrap().0[..7].to_owned()))
    };
    assert_eq!(goals(), ["port 82", "port 81", "port 80"]);
    host.record(later(), None);
    host.write("etc/shop.conf", "port 83\n");
    assert_eq!(goals(), ["prot 82"]);
}

#[test]
fn a_release_link_does_not_bring_back_a_credential_unnoticed() {
    let host = Host::new();
    host.write("releases/41/.env", "API_TOKEN=swordfish\n");
    host.record(later(), None);
    host.link("current", "releases/42");
    for (value, has_hazard) in [("swordfish", false), ("hunter2", true)] {
        host.write(
            "releases/42/.env",
            &format!("API_TOKEN={value}\nWORKERS=2\n"),
        );
        let mut safety = crate::safety::Safety::default();
        reverts(&host, |_| {})[0].add_hazards(&host.store, &shop(), &host.latest(), &mut safety);
        let hazard = safety.reasons(&[crate::safety::Question::Access]);
        assert_eq!(hazard.is_some(), has_hazard);
    }
}
