//! The `restore` step, for a service whose test rejects the word `broken`.

use super::*;
use crate::support::assert_failed;
use hale_model::ServiceName;
use hale_snapshots::known_good::Store;
use serde_json::{Value, json};

const RESTORE: &str =
    "type: restore, actions: '${facts.restore.actions}', version: '${facts.restore.version}'";
const TEST: &str = "! grep -q broken \"$0\"/*.conf";

/// Returns a site whose `shop.conf` is known good.
fn recorded() -> Site {
    let (mut site, store, shop) = (
        Site::new(),
        Store::default(),
        ServiceName::new("shop").unwrap(),
    );
    let (path, (uid, gid, mode)) = (site.path("shop.conf"), site.attributes("shop.conf"));
    let (path, content) = (
        path.to_str().unwrap(),
        store.add_content(&shop, CONFIG.as_bytes()),
    );
    let attributes = json!({"uid": uid, "gid": gid, "mode": mode});
    let snapshot = json!({
        "files": {path: {"part": "configuration", "attributes": attributes, "content": content}},
        "origins": {path: {}},
        "sources": {"list": [{"path": site.path("*.conf"), "role": "configuration", "named_by": []}]},
    });
    store
        .save(&shop, serde_json::from_value(snapshot).unwrap())
        .unwrap();
    fs::create_dir(site.path("node")).unwrap();
    site.tools = tools(ExecutorConfig {
        known_good: store,
        data_dir: Some(site.path("node")),
        ..ExecutorConfig::default()
    });
    site
}

/// Performs the step with the given facts, or else with new ones.
async fn restore(site: &Site, test: &str, facts: Option<&Value>) -> ActionResult {
    let step = site.playbook(&[RESTORE]).steps.remove(0);
    let mut env = env();
    let service = json!({
        "name": "shop",
        "pid_file": site.path("pid"),
        "config_test": ["sh", "-c", test, site.dir.path()],
    });
    env.insert("service".into(), service);
    env.extend(facts.map(|facts| ("facts".to_owned(), facts.clone())));
    let perform = Perform {
        facts: facts.is_none().then(|| vec!["restore".to_owned()]),
        step: step.clone(),
        ..perform(step.action, env)
    };
    let (_running, stop) = stop();
    Box::pin(site.tools.perform(&site.context, perform, stop)).await
}

#[tokio::test]
async fn the_rejected_versions_are_kept_and_a_rollback_puts_them_back() {
    let site = recorded();
    fs::write(site.path("shop.conf"), "broken hunter3").unwrap();
    fs::write(site.path("new.conf"), "broken").unwrap();
    site.chmod("shop.conf", 0o600);
    let before = site.snapshot();
    let done = restore(&site, TEST, None).await;
    assert!(changed(&done) && !format!("{done:?}").contains("hunter"));
    assert_eq!(site.read("shop.conf"), CONFIG);
    assert!(!site.path("new.conf").exists());
    let kept = done.result["rejected"][0].as_str().unwrap();
    assert_eq!(site.read(kept), "broken hunter3");
    assert!(Path::new(kept).starts_with(site.path("node/rejected")));
    assert_eq!(site.attributes(kept).2 & 0o077, 0);
    assert_eq!(site.attributes("shop.conf").2, 0o600, "it stays closed");
    assert_eq!(
        site.snapshot().len(),
        before.len() - 1,
        "no copy is beside it"
    );
    assert!(changed(&site.undo(RESTORE).await));
    assert_eq!(site.snapshot(), before);
    let again = restore(&site, TEST, None).await;
    assert_eq!(again.result["facts"]["restore"]["has_returned"], false);
}

#[tokio::test]
async fn a_plan_covers_one_version_and_a_change_that_returns_is_recognized() {
    let mut site = recorded();
    fs::write(site.path("shop.conf"), "broken").unwrap();
    let first = restore(&site, TEST, None).await;
    assert!(changed(&first));
    site.context = context();
    fs::write(site.path("shop.conf"), "broken\n# 10:15").unwrap();
    assert_failed(
        &restore(&site, TEST, Some(&first.result["facts"])).await,
        "have changed since",
    );
    assert_eq!(site.read("shop.conf"), "broken\n# 10:15");
    let second = restore(&site, TEST, None).await;
    assert_eq!(second.result["facts"]["restore"]["has_returned"], true);
}

#[tokio::test]
async fn a_removed_file_returns_unless_the_test_rejects_it_too() {
    let site = recorded();
    fs::remove_file(site.path("shop.conf")).unwrap();
    assert_failed(&restore(&site, "false", None).await, "fails too");
    assert!(!site.path("shop.conf").exists());
    assert!(changed(
        &restore(&site, "test -f \"$0\"/shop.conf", None).await
    ));
    assert_eq!(
        (
            site.read("shop.conf").as_str(),
            site.attributes("shop.conf").2
        ),
        (CONFIG, 0o640)
    );
}
