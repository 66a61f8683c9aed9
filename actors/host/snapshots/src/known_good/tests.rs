//! Captures of real files, for a service whose starts and reloads the tests declare.

mod peers;
mod reverts;
mod storage;
mod trees;
mod unheld;
mod unused;

use super::running::Running;
use super::*;
use crate::adopt::{self, Loads};
use crate::capture::Capture;
use hale_host::Target;
use hale_host::path::Control;
use hale_host::time::now;
use hale_model::change::{Change, Kind, Part, State};
use hale_model::{ServiceName, Timestamp};
use serde_json::json;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::sync::Arc;

struct Host {
    directory: tempfile::TempDir,
    store: Store,
    /// Whether a good change keeps the earlier snapshot, as the recorder does.
    awaits_clients: bool,
}

fn shop() -> ServiceName {
    ServiceName::new("shop").unwrap()
}

/// A load that follows all edits.
fn later() -> Option<Timestamp> {
    Some(now().plus(Duration::from_secs(60)))
}

impl Host {
    fn new() -> Self {
        let directory = tempfile::TempDir::with_prefix("host-").unwrap();
        let store = Store::open(directory.path().join("store"));
        let host = Self {
            directory,
            store,
            awaits_clients: false,
        };
        host.write("etc/shop.conf", "port 80\ninclude d/*.conf\n");
        host.write("releases/41/shop.py", "import a\n");
        host.write("logs/shop.log", "");
        host.link("current", "releases/41");
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().canonicalize().unwrap().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn link(&self, name: &str, target: &str) {
        let _ = fs::remove_file(self.path(name));
        symlink(target, self.path(name)).unwrap();
    }

    fn latest(&self) -> Arc<Snapshot> {
        self.store.latest(&shop()).unwrap().unwrap_or_default()
    }

    fn target(&self) -> Target {
        let settings = json!({
            "config_paths": [self.path("etc/shop.conf"), self.path("etc/shop.env")],
            "release_link": self.path("current"),
            "log_dir": self.path("logs"),
        });
        Target {
            settings: settings.as_object().unwrap().clone(),
            ..Target::default()
        }
    }

    /// Records the service as healthy.
    fn record(&self, start: Option<Timestamp>, reload: Option<Timestamp>) {
        let target = self.target();
        let (old, running) = (self.latest(), Running::default());
        let mut capture = Capture::read(&self.store, &shop(), &target, &running, &old).unwrap();
        let inherited = capture.differences.iter().map(|d| d.0.clone()).collect();
        let loads = Loads {
            start,
            reload,
            inherited,
            ..Loads::default()
        };
        let [good, _] = capture.settle(&old, &running, &loads);
        // The edits that follow are newer than this start, however coarse the file system's clock is.
        capture.scan.state.started_at = Timestamp::from_secs(1);
        self.store.keep_edits(&shop(), capture.edits);
        if self.awaits_clients {
            self.store.await_clients(&shop(), &good, now(), now());
        }
        self.store
            .adopt(&shop(), capture.scan.state, capture.scan.contents, good);
    }

    fn changes(&self) -> Vec<Change> {
        compare::with_host(&self.store, &shop(), &self.latest()).unwrap()
    }

    fn summaries(&self) -> String {
        let all: Vec<String> = self.changes().into_iter().map(|c| c.summary).collect();
        all.join("|").replace(self.path("").to_str().unwrap(), "")
    }
}

fn started() -> Host {
    let host = Host::new();
    host.record(later(), None);
    assert_eq!(host.summaries(), "");
    host
}

#[test]
fn a_data_file_that_has_moved_during_a_deploy_is_gone() {
    let host = Host::new();
    for name in ["data/book.db", "data/book.db-wal", "data/tmp/part"] {
        host.write(name, "rows");
    }
    let list = |known: Snapshot| known.with_data_files(vec![host.path("data")], true);
    let known = list(Snapshot::default());
    let gone = |known: &Snapshot| {
        known
            .data_gone_since(Timestamp::default())
            .map(PathBuf::from)
    };

    fs::remove_file(host.path("data/book.db-wal")).unwrap();
    fs::remove_dir_all(host.path("data/tmp")).unwrap();
    assert_eq!(gone(&known), None);

    // The old process is still seen to work after the move.
    fs::rename(host.path("data/book.db"), host.path("data/book-2.db")).unwrap();
    let known = list(known);
    assert_eq!(gone(&known), Some(host.path("data/book.db")));
    assert_eq!(known.data_gone_since(later().unwrap()), None);

    host.write("data/book.db", "");
    assert_eq!(gone(&known), Some(host.path("data/book.db")));
}

#[test]
fn an_edit_stays_pending_until_it_is_loaded() {
    let host = started();
    host.write("etc/shop.conf", "port 81\ninclude d/*.conf\n");
    host.write("etc/d/new.conf", "requirepass swordfish\n");
    host.record(None, None);
    assert_eq!(
        host.summaries(),
        "etc/d/new.conf was added|etc/shop.conf changed"
    );
    let diffs: Vec<_> = host.changes().into_iter().filter_map(|c| c.diff).collect();
    assert_eq!(diffs[0], "@@ -0,0 +1,1 @@\n+requirepass ***");
    assert!(diffs[1].contains("-port 80\n+port 81"), "{diffs:?}");
    host.record(None, later());
    assert_eq!(host.summaries(), "");
    assert_eq!(host.store.all(&shop()).unwrap().len(), 2);
}

#[test]
fn the_first_snapshot_keeps_nothing_that_is_newer_than_the_process() {
    let host = Host::new();
    host.record(Some(Timestamp::from_secs(1)), None);
    host.record(None, None);
    assert!(host.latest().files.values().all(|f| f.content.is_none()));
    assert!(!host.latest().links.contains_key(&host.path("current")));
    assert_eq!(host.changes().len(), 2, "{}", host.summaries());
    host.record(later(), None);
    assert_eq!(host.summaries(), "");
}

#[test]
fn a_generated_unit_is_kept_although_it_is_newer_than_the_process() {
    let host = started();
    let (known, conf) = (host.latest(), host.path("etc/shop.conf"));
    for (path, is_kept) in [
        ("/run/systemd/generator.late/shop.service", true),
        ("/run/systemd/system/shop.service", false),
    ] {
        let (path, mut next) = (PathBuf::from(path), Snapshot::default());
        next.files.insert(path.clone(), known.files[&conf].clone());
        next.origins
            .insert(path.clone(), known.origins[&conf].clone());
        adopt::merge(&mut next, &Snapshot::default(), &[], &[]);
        assert_eq!(next.unloaded.is_empty(), is_kept);
        assert_eq!(next.files[&path].content.is_some(), is_kept);
    }
}

#[test]
fn a_release_is_one_change_and_needs_a_start() {
    let host = started();
    host.write("releases/42/shop.py", "import b\n");
    host.write("releases/42/shop.ini", "port = 1\n");
    host.link("current", "releases/42");
    host.record(None, later());
    assert_eq!(
        host.summaries(),
        "current changed from releases/41 to releases/42"
    );
    host.record(later(), None);
    fs::remove_dir_all(host.path("releases/41")).unwrap();
    assert_eq!(host.summaries(), "");
}

#[test]
fn rotation_is_no_change_and_a_lost_directory_remains_one() {
    let host = started();
    fs::rename(host.path("logs/shop.log"), host.path("logs/shop.log.1")).unwrap();
    assert_eq!(host.summaries(), "");
    fs::remove_dir_all(host.path("logs")).unwrap();
    host.record(None, later());
    assert_eq!(host.summaries(), "logs was removed");
    host.record(later(), None);
    assert_eq!(host.summaries(), "");
}

#[test]
fn a_file_that_the_start_copies_again_is_no_change_unless_it_evidently_differs() {
    let uptime = || rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    let uptime = || Duration::try_from(uptime()).unwrap();
    let start = |from: Duration, to: Duration| {
        let [from, to] = [from, to].map(|time| time.as_micros());
        let shown =
            format!("InactiveExitTimestampMonotonic={from}\nActiveEnterTimestampMonotonic={to}");
        Running {
            unit: Some(hale_host::Properties::parse(&shown)),
            ..Running::default()
        }
    };

    let second = Duration::from_secs(1);
    for (before, after, is_rewritten) in [
        ("TZif\0one", "TZif\0one", true),
        ("TZif\0one", "TZif\0three", false),
        ("port 80", "port 81", false),
    ] {
        let host = Host::new();
        host.write("etc/d/copy.conf", before);
        host.record(later(), None);
        let began = uptime() - second;
        host.write("copy", after);
        fs::rename(host.path("copy"), host.path("etc/d/copy.conf")).unwrap();

        let change = host.changes().remove(0);
        let is_explained = |start: Running| start.has_rewritten(&host.latest(), &change);
        assert_eq!(is_explained(start(began, uptime() + second)), is_rewritten);
        assert!(!is_explained(start(began - second, began)), "{after}");
    }
}

#[test]
fn a_lost_mount_explains_everything_below_it() {
    let host = started();
    let (mut snapshot, point) = (Snapshot::clone(&host.latest()), host.path("logs"));
    let place = snapshot.places.get_mut(&point).unwrap();
    place.mount.as_mut().unwrap().point.clone_from(&point);
    host.store.save(&shop(), snapshot).unwrap();
    fs::remove_dir_all(point).unwrap();
    host.record(None, later());
    let found: Vec<_> = host.changes().iter().map(|c| (c.part, c.kind)).collect();
    assert_eq!(found, [(Part::Mount, Kind::Removed)]);
}

#[test]
fn an_environment_file_shows_only_names() {
    let host = Host::new();
    host.write("etc/shop.env", "DB_HOST=a\nPORT=1\nOLD=1\n");
    host.record(later(), None);
    host.write("etc/shop.env", "DB_HOST=b\nPORT=1\nNEW=\"a\ninner=b\"\n");
    assert_eq!(
        host.summaries(),
        "etc/shop.env changed (new value of DB_HOST, added NEW, removed OLD)"
    );
    assert_eq!(host.changes()[0].diff, None);
}

#[test]
fn large_binary_and_special_files_are_named_and_still_compared() {
    let host = Host::new();
    host.write("etc/d/binary.conf", "a\0");
    host.write(
        "etc/d/large.conf",
        &"a".repeat(scan::MAX_FILE_BYTES as usize + 1),
    );
    std::os::unix::net::UnixListener::bind(host.path("etc/d/socket.conf")).unwrap();
    host.link("etc/d/loop.conf", "loop.conf");
    host.record(later(), None);
    assert_eq!(host.latest().skipped.len(), 4);
    host.write("etc/d/binary.conf", "ab\0");
    assert!(host.summaries().starts_with("etc/d/binary.conf changed ("));
}

#[test]
fn an_account_gets_no_copy_of_what_it_cannot_read() {
    let host = Host::new();
    host.write("etc/private", "port 1\n");
    host.write("etc/d/private.conf", "port 2\n");
    host.link("etc/d/link.conf", "../private");
    for (names, mode) in [
        (". etc etc/d etc/shop.conf", 0o755),
        ("etc/private etc/d/private.conf", 0o600),
    ] {
        for name in names.split(' ') {
            fs::set_permissions(host.path(name), fs::Permissions::from_mode(mode)).unwrap();
        }
    }
    let copies = |by: Control| {
        let mut sources = Sources::default();
        sources.add(
            host.path("etc/shop.conf"),
            sources::Role::Configuration,
            &by,
        );
        let scan = scan::Scan::of(&sources);
        (scan.contents.len(), scan.state.skipped.len())
    };
    assert_eq!(copies(Control::default()), (3, 0));
    assert_eq!(copies(Control::of_user(54_321)), (1, 2));
}

#[test]
fn a_glob_through_looping_links_stops_listing_at_the_limit() {
    let host = Host::new();
    host.write("etc/shop.conf", "include loop/*/*/*/none.conf\n");
    fs::create_dir(host.path("etc/loop")).unwrap();
    for n in 0..20 {
        host.link(&format!("etc/loop/{n}"), ".");
    }
    host.record(later(), None);
    let latest = host.latest();
    assert!(
        latest
            .skipped
            .iter()
            .any(|s| s.reason.ends_with("too large"))
    );
}

#[test]
fn only_the_default_instance_of_a_backend_owns_its_directories() {
    for unit in ["", "reports.service", "postgresql@15-reports.service"] {
        assert!(sources::is_other_instance("postgresql", unit), "{unit}");
        assert!(!sources::is_other_instance("shop", unit), "{unit}");
    }
    assert!(!sources::is_other_instance(
        "postgresql",
        "postgresql.service"
    ));
}

#[tokio::test]
async fn a_new_environment_file_beside_the_code_is_masked() {
    let (host, secret) = (started(), "Zq8xT3vLm9Rw");
    assert_eq!(host.store.mask(&shop()).await.apply(secret), secret);
    host.write("releases/41/.env", &format!("API_TOKEN={secret}\n"));
    assert_eq!(host.store.mask(&shop()).await.apply(secret), "***");
}
