//! The read-only steps that find what the reversible ones change: `inspect` and `value`.

use super::{EDIT, Site};
use crate::support;
use hale_executor::ActionResult;
use hale_model::StepStatus;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

/// Runs a step as the first of a playbook that then changes a file.
async fn run(site: &Site, step: &str) -> ActionResult {
    site.perform(&site.playbook(&[step, EDIT]).steps[0]).await
}

async fn items(site: &Site, keys: &str) -> Value {
    let mut done = run(site, &format!("type: inspect, {keys}")).await;
    assert_eq!(done.status, StepStatus::Success, "{keys}: {done:?}");
    done.result["items"].take()
}

#[tokio::test]
async fn files_are_listed_without_following_links() {
    let site = Site::new();
    fs::create_dir_all(site.path("a/b")).unwrap();
    fs::write(site.path("a/b/deep"), "").unwrap();
    symlink("a", site.path("link")).unwrap();
    symlink("gone", site.path("dangling")).unwrap();
    for (keys, expected) in [
        ("path: DIR/missing", json!([])),
        ("path: DIR/*/b/d??p", json!(["deep", "deep"])),
        ("path: 'DIR/{cache,a}'", json!(["a", "cache"])),
        (
            "path: DIR, depth: 3, where: item.type == 'file'",
            json!(["deep", "cache", "shop.conf"]),
        ),
        (
            "path: DIR/a, depth: 2, skip: item.name == 'b'",
            json!(["a"]),
        ),
        ("path: DIR/link, depth: 1", json!(["link"])),
        (
            "path: DIR/link, depth: 1, follow: true",
            json!(["link", "b"]),
        ),
        (
            "path: DIR/*, where: item.real_path == ''",
            json!(["dangling"]),
        ),
        ("path: DIR/*, where: item.text == 'old'", json!(["cache"])),
        ("path: DIR/*, where: \"'b' in item.entries\"", json!(["a"])),
        (
            "path: DIR/*, where: item.mode == '0640' && item.permissions == 'rw-r-----'",
            json!(["shop.conf"]),
        ),
        (
            "path: DIR/*c*, sort: -item.size_bytes, first: 1",
            json!(["shop.conf"]),
        ),
        (r#"path: "${['DIR/c*']}""#, json!([])),
    ] {
        let found = items(&site, &format!("source: files, select: item.name, {keys}")).await;
        assert_eq!(found, expected, "{keys}");
    }
}

#[tokio::test]
async fn lines_have_their_groups_and_the_nodes_files_are_not_read() {
    let site = Site::new();
    fs::create_dir(site.path("node")).unwrap();
    fs::write(site.path("node/key"), "port = 1").unwrap();
    let keys = r"source: lines, path: DIR, depth: 2, pattern: '^(\w+) = (\d+)$', select: '[item.number, item.groups]'";
    assert_eq!(
        items(&site, keys).await,
        json!([[1, ["port", "80"]], [3, ["workers", "1"]]])
    );
    for (tail, expected) in [(11, json!(["workers = 1"])), (10, json!([]))] {
        let keys = format!("source: lines, path: DIR/shop.conf, tail: {tail}, select: item.text");
        assert_eq!(items(&site, &keys).await, expected);
    }
    let keys = "source: lines, path: /proc/meminfo, pattern: ^MemTotal, select: item.number";
    assert_eq!(items(&site, keys).await, json!([1]));
}

#[tokio::test]
async fn processes_and_their_open_files_are_listed() {
    let site = Site::new();
    let log = File::create(site.path("log")).unwrap();
    let mut child = Command::new("sleep")
        .arg("600.5")
        .stdout(log)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let pid = child.id();
    let is_started = || {
        fs::read(format!("/proc/{pid}/cmdline"))
            .unwrap()
            .starts_with(b"sleep")
    };
    support::until("it has started", is_started).await;
    let keys = format!("source: processes, pattern: '^sleep 600.5', where: item.pid == {pid}");
    let process = items(&site, &keys).await[0].take();
    let keys = "source: open_files, pattern: '^DIR/log$', where: item.name == 'sleep'";
    let open = items(&site, keys).await[0].take();
    let names = items(
        &site,
        "source: files, path: DIR/*, where: item.is_open, select: item.name",
    )
    .await;
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(process["parent"], std::process::id());
    assert_eq!((&open["pid"], &open["writes"]), (&json!(pid), &json!(true)));
    assert!(names.as_array().unwrap().contains(&json!("log")), "{names}");
    assert!(
        !names.as_array().unwrap().contains(&json!("cache")),
        "{names}"
    );
}

#[tokio::test]
async fn a_partial_list_is_a_failure() {
    let site = Site::new();
    File::create(site.path("large"))
        .unwrap()
        .set_len(17 << 20)
        .unwrap();
    fs::write(site.path("long"), "x".repeat(300 << 10)).unwrap();
    for (keys, reason) in [
        ("source: files, path: DIR/*, limit: 1", "more than 1 items"),
        (
            "source: files, path: DIR/*, where: item.name",
            "true or false",
        ),
        ("source: files, path: 'DIR/a{,b}'", "empty alternative"),
        ("source: files, path: relative", "not an absolute path"),
        ("source: lines, path: DIR/large", "use `tail`"),
        ("source: lines, path: DIR/long", "larger than 256 KiB"),
        ("source: list, items: text", "not a list"),
    ] {
        let done = run(&site, &format!("type: inspect, {keys}")).await;
        assert_eq!(done.status, StepStatus::Failed, "{keys}");
        assert!(done.message.contains(reason), "{keys}: {}", done.message);
    }
}

#[tokio::test]
async fn values_are_evaluated_in_order() {
    let site = Site::new();
    let done = run(&site, "type: value, values: { z: '2', a: result.z * 3 }").await;
    assert_eq!(done.result, json!({"z": 2, "a": 6}));
    let done = run(&site, "type: value, values: { a: result.z }").await;
    assert!(done.message.contains("`z` does not exist"), "{done:?}");
    let keys = r#"source: list, items: "${['b1', 'a2', 'c']}", pattern: '\d', sort: item"#;
    assert_eq!(items(&site, keys).await, json!(["a2", "b1"]));
}

#[tokio::test]
async fn a_link_that_others_can_replace_does_not_lead_to_a_private_file_of_root() {
    let site = Site::new();
    fs::create_dir(site.path("open")).unwrap();
    symlink(site.path(""), site.path("open/logs")).unwrap();
    let step = "type: inspect, source: lines, path: DIR/open/logs/shop.conf";
    site.chmod("open", 0o755);
    assert_eq!(run(&site, step).await.result["count"], 3);
    site.chmod("open", 0o777);
    let is_refused = run(&site, step)
        .await
        .message
        .contains("another user controls");
    assert_eq!(is_refused, site.attributes("shop.conf").0 == 0);
}
