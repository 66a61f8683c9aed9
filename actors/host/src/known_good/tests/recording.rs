//! The recorder with a real process that has no unit.

use super::*;
use crate::facts::Resources;
use std::process::Stdio;
use tokio::process::{Child, Command};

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
            let verdict = Verdict {
                passed_at: Some(now()),
                ..Verdict::default()
            };
            recorder.step(verdict).await;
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
