//! The recorder with a real process that has no unit.

use super::Recorder;
use crate::facts::snapshots::differences;
use crate::facts::{Facts, Resources};
use hale_host::Target;
use hale_host::time::now;
use hale_model::change::State;
use hale_model::{ServiceName, Timestamp};
use hale_monitor::Report;
use hale_snapshots::known_good::{Snapshot, Store};
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::process::{Child, Command};

struct Host {
    directory: tempfile::TempDir,
    store: Store,
}

fn shop() -> ServiceName {
    ServiceName::new("shop").unwrap()
}

impl Host {
    fn new() -> Self {
        let directory = tempfile::TempDir::with_prefix("host-").unwrap();
        let store = Store::open(directory.path().join("store"));
        let host = Self { directory, store };
        host.write("etc/shop.conf", "port 80\ninclude d/*.conf\n");
        host.write("releases/41/shop.py", "import a\n");
        std::os::unix::fs::symlink("releases/41", host.path("current")).unwrap();
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().canonicalize().unwrap().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn latest(&self) -> Arc<Snapshot> {
        self.store.latest(&shop()).unwrap().unwrap_or_default()
    }
}

fn start(host: &Host) -> Child {
    let mut command = Command::new("/bin/sh");
    command.arg(host.path("current/run.sh"));
    command.arg("--config").arg(host.path("etc/shop.conf"));
    command.env_clear().stdin(Stdio::piped()).kill_on_drop(true);
    let child = command.spawn().unwrap();
    host.write("shop.pid", &child.id().unwrap().to_string());
    child
}

async fn record_until(recorder: &mut Recorder, is_done: impl Fn() -> bool) {
    let record = async {
        while !is_done() {
            let report = Report {
                passed_at: Some(now()),
                ..Report::default()
            };
            recorder.step(report).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(90), record)
        .await
        .unwrap();
}

#[tokio::test]
async fn an_edit_is_pending_then_unverified_then_good() {
    let host = Host::new();
    host.write("current/run.sh", "read line\n");
    let mut child = start(&host);
    let mut target = Target::default();
    target.settings.insert("name".into(), json!("shop"));
    target
        .settings
        .insert("pid_file".into(), json!(host.path("shop.pid")));
    let resources = Arc::new(Resources {
        known_good: host.store.clone(),
        ..Resources::default()
    });
    let facts = move || Facts::new(target.clone(), Arc::clone(&resources));
    let mut recorder = Recorder::new(shop(), Duration::ZERO, facts.clone());
    record_until(&mut recorder, || host.latest().process.is_some()).await;
    assert!(host.latest().links.contains_key(&host.path("current")));

    let states = || {
        let all = host.store.changes(&shop(), Timestamp::default()).changes;
        Vec::from_iter(all.iter().map(|change| change.state))
    };
    host.write("etc/shop.conf", "port 81\n");
    record_until(&mut recorder, || !states().is_empty()).await;
    assert_eq!(states(), [State::Pending]);

    child.kill().await.unwrap();
    let _child = start(&host);
    Box::pin(differences(&facts())).await.unwrap();
    assert_eq!(states(), [State::Unverified]);
    record_until(&mut recorder, || states() == [State::Good]).await;
    assert_eq!(host.store.all(&shop()).unwrap().len(), 2);
}
