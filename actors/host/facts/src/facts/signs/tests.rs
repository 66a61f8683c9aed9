use super::*;
use crate::facts::service::Service;
use crate::facts::unit::Unit;
use hale_host::Target;
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;

/// Returns facts that have measured this cause.
fn measured(cause: Cause) -> Facts {
    let mut target = Target::default();
    target.settings.insert("name".into(), "mill".into());
    let facts = Facts::new(target, Arc::default());
    facts.cache.cause.set(Ok(Some(cause))).unwrap();
    facts
}

fn blaming(kind: Kind, path: &Path) -> Cause {
    Cause {
        kind,
        path: Some(path.display().to_string()),
        ..Cause::default()
    }
}

/// Returns whether an action changes the digest of a cause's signs.
async fn notices(cause: Cause, action: impl FnOnce()) -> bool {
    let signs = Signs::of(&measured(cause)).await.unwrap();
    let before = signs.digest().await.unwrap();
    action();
    signs.digest().await.unwrap() != before
}

#[tokio::test]
async fn without_a_cause_there_are_no_signs() {
    let facts = Facts::new(Target::default(), Arc::default());
    assert!(Signs::of(&facts).await.is_none());
}

#[tokio::test]
async fn an_edit_of_a_rejected_file_is_a_sign() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("mill.conf");
    fs::write(&file, "oops").unwrap();

    let cause = blaming(Kind::BadConfig, &file);
    assert!(!notices(cause.clone(), || ()).await);
    assert!(notices(cause, || fs::write(&file, "port = 80").unwrap()).await);
}

#[tokio::test]
async fn a_blamed_path_counts_by_its_presence_and_access_but_not_by_its_size() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("mill.log");
    let cause = || blaming(Kind::PermissionDenied, &log);
    let set_mode = |path: &Path| fs::set_permissions(path, PermissionsExt::from_mode(0o751));

    assert!(notices(cause(), || fs::write(&log, "").unwrap()).await);
    assert!(!notices(cause(), || fs::write(&log, "a line\n").unwrap()).await);
    assert!(notices(cause(), || set_mode(&log).unwrap()).await);
    assert!(notices(cause(), || set_mode(dir.path()).unwrap()).await);
    assert!(notices(cause(), || fs::remove_file(&log).unwrap()).await);
}

#[tokio::test]
async fn the_end_of_a_listener_is_a_sign_for_its_port_and_for_its_clients() {
    for kind in [Kind::PortInUse, Kind::DependencyDown] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let cause = Cause {
            kind,
            port: (kind == Kind::PortInUse).then(|| address.port()),
            peer: (kind == Kind::DependencyDown).then(|| address.to_string()),
            ..Cause::default()
        };
        assert!(!notices(cause.clone(), || ()).await, "{kind:?}");
        assert!(notices(cause, || drop(listener)).await, "{kind:?}");
    }
}

#[test]
fn only_an_address_in_the_snapshot_is_tested_by_connecting() {
    let cause = Cause {
        kind: Kind::DependencyDown,
        is_confirmed: true,
        peer: Some("127.0.0.1:5432".into()),
        ..Cause::default()
    };
    let lost_peer = |snapshot: &Snapshot| {
        let mut inputs = Inputs::default();
        inputs.add_blocker(&measured(cause.clone()), &cause, Some(snapshot));
        inputs.lost_peer
    };

    let mut snapshot = Snapshot::default();
    assert_eq!(lost_peer(&snapshot), None);
    snapshot.peers.extend(cause.peer.clone());
    assert_eq!(lost_peer(&snapshot), cause.peer);
}

#[tokio::test]
async fn the_runs_of_a_loop_are_no_sign_until_systemd_gives_up() {
    let mut child = std::process::Command::new("sleep")
        .arg("60")
        .spawn()
        .unwrap();
    let signs_of = async |is_failed: bool| {
        let facts = measured(Cause::default());
        let unit = Unit {
            name: "mill.service".into(),
            is_crash_looping: true,
            is_failed,
            ..Unit::default()
        };
        let service = Service {
            pids: vec![child.id().try_into().unwrap()],
            ..Service::default()
        };
        facts.cache.unit.set(Ok(Some(unit))).unwrap();
        facts.cache.service.set(Ok(Some(service))).unwrap();
        Signs::of(&facts).await.unwrap()
    };

    let given_up = signs_of(true).await;
    assert_eq!(given_up.inputs.units, ["mill.service"]);
    let looping = signs_of(false).await;
    assert_eq!(looping.inputs.restless_units, ["mill.service"]);
    assert!(looping.inputs.units.is_empty() && looping.inputs.checked.is_none());

    let before = looping.digest().await.unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(looping.digest().await, Some(before));
}

#[tokio::test]
async fn the_end_of_a_watched_process_is_a_sign() {
    let mut child = std::process::Command::new("sleep")
        .arg("60")
        .spawn()
        .unwrap();
    let signs = Signs::from(Inputs {
        pid: Some(child.id().try_into().unwrap()),
        ..Inputs::default()
    });

    let before = signs.digest().await.unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_ne!(signs.digest().await.unwrap(), before);
}

#[test]
fn a_disk_has_only_a_few_levels_of_room() {
    let room = |free_blocks: u64| {
        let mut found = system::file_system(Path::new("/")).unwrap();
        found.f_flag = rustix::fs::StatVfsMountFlags::empty();
        found.f_files = 0;
        found.f_frsize = 4096;
        found.f_blocks = 1_000_000;
        found.f_bavail = free_blocks;
        Room::of(&found)
    };
    let expected = [Room::Full, Room::NearlyFull, Room::NearlyFull, Room::Enough];
    assert_eq!([200, 300, 99_000, 101_000].map(room), expected);
}
