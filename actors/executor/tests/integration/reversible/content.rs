//! Lists of paths, symbolic modes, and the operations that replace text or create files and links.

use super::{CONFIG, Site, changed};
use hale_model::StepStatus;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

/// Runs a step twice, checks the site, and checks that the rollback restores it.
async fn round_trip(site: &Site, step: &str, check: impl Fn()) {
    let before = site.snapshot();
    let step = format!("type: file, {step}");
    assert!(changed(&site.step(&step).await), "{step}");
    assert!(!changed(&site.step(&step).await), "{step}");
    check();
    assert!(changed(&site.undo(&step).await), "{step}");
    assert_eq!(site.snapshot(), before, "{step}");
}

#[tokio::test]
async fn a_replacement_uses_groups_and_is_not_applied_twice() {
    let site = Site::new();
    let step = r"path: DIR/shop.conf, operation: replace, pattern: '^port = (\d+)', replacement: '# $was \1\n\0'";
    let expected = format!("# $was 80\n{CONFIG}");
    round_trip(&site, step, || assert_eq!(site.read("shop.conf"), expected)).await;
    let site = Site::new();
    let replace = "type: file, path: DIR/shop.conf, operation: replace";
    for (keys, reason) in [
        ("pattern: ^absent, replacement: x", "nothing matches"),
        (r"pattern: port, replacement: '\1'", "group 1"),
        (r"pattern: port, replacement: '\q'", "unknown escape"),
        (
            "pattern: port, replacement: x, validate: ['false']",
            "restored",
        ),
    ] {
        site.refuses(&format!("{replace}, {keys}"), reason).await;
    }
}

#[tokio::test]
async fn files_and_links_are_created_and_removed_again() {
    let site = Site::new();
    let step = "path: DIR/new, operation: write, content: text, mode: '0600'";
    round_trip(&site, step, || {
        assert_eq!(
            (site.read("new"), site.attributes("new").2),
            ("text".into(), 0o600)
        );
    })
    .await;
    let site = Site::new();
    let step = "path: DIR/shop.conf, operation: write, content: text";
    round_trip(&site, step, || assert_eq!(site.read("shop.conf"), "text")).await;
    let site = Site::new();
    site.chmod("cache", 0o604);
    let step = "path: DIR/both, operation: copy, source: [DIR/shop.conf, DIR/cache]";
    round_trip(&site, step, || {
        assert_eq!(site.read("both"), format!("{CONFIG}\nold"));
        assert_eq!(site.attributes("both").2, 0o600);
    })
    .await;
    let site = Site::new();
    symlink("cache", site.path("current")).unwrap();
    let target = || fs::read_link(site.path("current")).unwrap();
    let step = "path: DIR/current, operation: symlink, target: shop.conf";
    round_trip(&site, step, || assert_eq!(target(), Path::new("shop.conf"))).await;
    assert_eq!(target(), Path::new("cache"));
}

#[tokio::test]
async fn nothing_is_overwritten_or_copied_that_should_not_be() {
    let site = Site::new();
    fs::create_dir(site.path("node")).unwrap();
    fs::write(site.path("node/key"), "secret").unwrap();
    for (step, reason) in [
        (
            "path: DIR/cache, operation: copy, source: DIR/shop.conf",
            "other content",
        ),
        (
            "path: DIR/new, operation: copy, source: DIR/node/key",
            "protected",
        ),
        (
            "path: DIR/new, operation: copy, source: DIR/missing",
            "No such file",
        ),
        (
            "path: DIR/cache, operation: symlink, target: x",
            "not a symbolic link",
        ),
        (
            "path: DIR/node/new, operation: write, content: x",
            "protected",
        ),
    ] {
        site.refuses(&format!("type: file, {step}"), reason).await;
    }
    let step = "type: file, path: DIR/new, operation: write, content: ours";
    assert!(changed(&site.step(step).await));
    fs::write(site.path("new"), "theirs").unwrap();
    assert_eq!(site.undo(step).await.status, StepStatus::Failed);
    assert_eq!(site.read("new"), "theirs");
}

#[tokio::test]
async fn an_operation_applies_to_each_path_of_a_list() {
    let both = r#"path: "${['DIR/cache', 'DIR/shop.conf']}""#;
    let site = Site::new();
    site.chmod("cache", 0o500);
    round_trip(
        &site,
        &format!("{both}, operation: mode, mode: 'u+w,o+rX'"),
        || {
            assert_eq!(
                ["cache", "shop.conf"].map(|name| site.attributes(name).2),
                [0o705, 0o644]
            );
        },
    )
    .await;
    let step = format!("type: file, {both}, operation: mode, mode: '0400', limit: 1");
    site.refuses(&step, "`limit` is 1").await;
    let site = Site::new();
    fs::create_dir(site.path("aside")).unwrap();
    site.chmod("aside", 0o777);
    let step = format!("type: file, {both}, operation: move_aside, to: DIR/aside");
    site.refuses(&step, "another user can write").await;
    site.chmod("aside", 0o755);
    round_trip(
        &site,
        &format!("{both}, operation: move_aside, to: DIR/aside"),
        || {
            assert_eq!(fs::read_dir(site.path("aside")).unwrap().count(), 2);
        },
    )
    .await;
    assert!(!changed(
        &site
            .step(r#"type: file, path: "${[]}", operation: move_aside"#)
            .await
    ));
}
