//! Tests file and log steps against real files.

use crate::support::*;
use crate::world::{World, incident, playbook};
use hale_executor::{ActionResult, ExecutorConfig};
use hale_model::ledger::ApprovalState;
use hale_model::{Route, StepStatus};
use hale_playbooks::language::Action;
use hale_playbooks::steps::file::{FileOperation, FileStep};
use hale_playbooks::steps::log_check::LogStep;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

fn file(path: impl AsRef<Path>, operation: FileOperation) -> Action {
    Action::File(FileStep {
        path: text(&path.as_ref().display().to_string()),
        operation,
        older_than: None,
        min_bytes: None,
        limit: 10,
    })
}

async fn done(path: impl AsRef<Path>, operation: FileOperation) -> ActionResult {
    act(&tools(ExecutorConfig::default()), file(path, operation)).await
}

fn truncate(keep_bytes: u64, record_bytes: Option<u64>) -> FileOperation {
    FileOperation::Truncate {
        keep_bytes,
        record_bytes,
    }
}

fn age(path: &Path, seconds: u64) {
    let then = SystemTime::now() - Duration::from_secs(seconds);
    fs::File::options()
        .write(true)
        .open(path)
        .unwrap()
        .set_modified(then)
        .unwrap();
}

#[tokio::test]
async fn files_below_a_marker_are_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    fs::create_dir_all(at("a/b")).unwrap();
    for name in ["a/.hale-keep", "a/b/x.log", "x.log"] {
        fs::write(at(name), "line\n").unwrap();
    }
    for operation in [truncate(0, None), FileOperation::Delete] {
        let r = done(at("**"), operation).await;
        assert_eq!((number(&r, "count"), number(&r, "left_alone")), (1, 2));
    }
    assert_eq!(fs::read(at("a/b/x.log")).unwrap(), b"line\n");
}

#[tokio::test]
async fn an_open_log_is_truncated_in_place_at_a_line_boundary() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("app.log");
    let mut writer = fs::File::options()
        .create(true)
        .append(true)
        .open(&path)
        .unwrap();
    for n in 0..10_000 {
        writeln!(writer, "line {n}").unwrap();
    }
    let before = fs::metadata(&path).unwrap().len();
    let r = done(&path, truncate(100, None)).await;
    assert_eq!(r.status, StepStatus::Success, "{r:?}");
    writeln!(writer, "after").unwrap();
    let content = fs::read_to_string(&path).unwrap();
    assert!(
        content.starts_with("line 99") && content.ends_with("line 9999\nafter\n"),
        "{content}"
    );
    let left = fs::metadata(&path).unwrap().len() - 6;
    assert!(left <= 100);
    assert_eq!(number(&r, "freed_bytes"), before - left);
}

#[tokio::test]
async fn only_old_and_large_files_that_match_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    for name in ["old.log", "new.log", "old.txt", "small.log"] {
        fs::write(
            at(name),
            if name == "small.log" {
                "x".into()
            } else {
                "x".repeat(2000)
            },
        )
        .unwrap();
    }
    for name in ["old.log", "old.txt", "small.log"] {
        age(&at(name), 7200);
    }
    let action = Action::File(FileStep {
        path: text(&at("*.log").display().to_string()),
        operation: FileOperation::Delete,
        older_than: Some(Duration::from_secs(3600)),
        min_bytes: Some(1000),
        limit: 10,
    });
    let r = act(&tools(ExecutorConfig::default()), action).await;
    assert_eq!(
        (r.status, number(&r, "count"), number(&r, "freed_bytes")),
        (StepStatus::Success, 1, 2000),
        "{r:?}"
    );
    assert!(!at("old.log").exists());
    assert!(
        ["new.log", "old.txt", "small.log"]
            .iter()
            .all(|n| at(n).exists())
    );
}

#[tokio::test]
async fn no_file_is_deleted_if_the_limit_is_exceeded() {
    let dir = tempfile::tempdir().unwrap();
    for n in 0..11 {
        fs::write(dir.path().join(format!("{n}.tmp")), "x").unwrap();
    }
    let r = done(dir.path().join("*.tmp"), FileOperation::Delete).await;
    assert_eq!(r.status, StepStatus::Failed);
    assert!(r.message.contains("11 files match"), "{}", r.message);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 11);
}

#[tokio::test]
async fn links_are_never_followed() {
    let dir = tempfile::tempdir().unwrap();
    let outside = tempfile::tempdir().unwrap();
    let precious = outside.path().join("precious.log");
    fs::write(&precious, "keep me").unwrap();
    symlink(&precious, dir.path().join("link.log")).unwrap();
    symlink(outside.path(), dir.path().join("sub")).unwrap();
    for pattern in ["*.log", "**/*.log", "sub/*.log", "link.log"] {
        for operation in [
            FileOperation::Delete,
            truncate(0, None),
            FileOperation::Compress,
        ] {
            // A path may explicitly name a directory that an operator has linked.
            if pattern == "sub/*.log" {
                continue;
            }
            let r = done(dir.path().join(pattern), operation).await;
            assert_eq!(number(&r, "count"), 0, "{pattern}: {r:?}");
        }
    }
    fs::hard_link(&precious, dir.path().join("hard.log")).unwrap();
    let r = done(dir.path().join("hard.log"), truncate(0, None)).await;
    assert_eq!(r.status, StepStatus::Failed, "{r:?}");
    assert_eq!(fs::read_to_string(&precious).unwrap(), "keep me");
}

#[tokio::test]
async fn protected_paths_and_path_traversal_are_refused() {
    let own = tempfile::tempdir().unwrap();
    fs::write(own.path().join("raft.log"), "x").unwrap();
    let via = tempfile::tempdir().unwrap();
    symlink("/etc", via.path().join("e")).unwrap();
    let config = ExecutorConfig {
        protected: vec![own.path().into()],
        ..ExecutorConfig::default()
    };
    let tools = tools(config);
    let paths = [
        "/etc/passwd".to_owned(),
        "/*".into(),
        "/usr/bin/*".into(),
        "/tmp/../etc/*".into(),
        "relative/*".into(),
        "/".into(),
        format!("{}/*", own.path().display()),
        // A link to a protected directory.
        format!("{}/e/hostname", via.path().display()),
    ];
    for path in paths {
        let r = act(&tools, file(&path, FileOperation::Delete)).await;
        assert_eq!(r.status, StepStatus::Failed, "{path}: {r:?}");
        assert!(!r.message.is_empty());
    }
    assert!(own.path().join("raft.log").exists());
    // A directory walk also skips the node's own directory.
    let above = own.path().parent().unwrap().join("*/raft.log");
    let r = act(&tools, file(&above, FileOperation::Stat)).await;
    assert_eq!(number(&r, "count"), 0, "{r:?}");
}

#[tokio::test]
async fn files_are_compressed_and_can_be_read_again() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("app.log");
    let content = "the same line again and again\n".repeat(5000);
    fs::write(&path, &content).unwrap();
    let r = done(dir.path().join("*.log"), FileOperation::Compress).await;
    assert_eq!(r.status, StepStatus::Success, "{r:?}");
    assert!(!path.exists() && number(&r, "freed_bytes") > 100_000);
    let out = Command::new("gzip")
        .arg("-dc")
        .arg(dir.path().join("app.log.gz"))
        .output()
        .unwrap();
    assert_eq!(String::from_utf8(out.stdout).unwrap(), content);
    // An existing archive is not overwritten.
    fs::write(&path, "new").unwrap();
    let r = done(&path, FileOperation::Compress).await;
    assert_eq!(r.status, StepStatus::Failed);
    assert_eq!(fs::read_to_string(&path).unwrap(), "new");
    // A file that is open for writing is skipped.
    let written = dir.path().join("written.log");
    let _writer = fs::File::create(&written).unwrap();
    let r = done(&written, FileOperation::Compress).await;
    assert_eq!(
        (r.status, written.exists()),
        (StepStatus::Success, true),
        "{r:?}"
    );
}

/// Requires root in order to mount a small tmpfs.
#[tokio::test]
async fn compression_on_a_full_disk_loses_no_data() {
    let disk = tempfile::tempdir().unwrap();
    let mount = ["-t", "tmpfs", "-o", "size=48m", "tmpfs"];
    let mounted = Command::new("mount").args(mount).arg(disk.path()).output();
    if !mounted.is_ok_and(|m| m.status.success()) {
        hale_hostile::skipped("a tmpfs can't be mounted here; run as root to test a full disk");
        return;
    }
    let path = disk.path().join("app.log.1");
    let mut log = std::io::BufWriter::new(fs::File::create(&path).unwrap());
    let mut lines = 0;
    while writeln!(log, "{lines} the shop has sold a thing").is_ok() && log.flush().is_ok() {
        lines += 1;
    }
    let (log, _) = log.into_parts();
    drop(log);
    let before = fs::read(&path).unwrap();
    let r = done(&path, FileOperation::Compress).await;
    let out = Command::new("gzip")
        .arg("-dc")
        .arg(disk.path().join("app.log.1.gz"))
        .output()
        .unwrap();
    let left = path.exists();
    let _ = Command::new("umount").arg("-l").arg(disk.path()).status();
    assert_eq!(r.status, StepStatus::Success, "{r:?}");
    assert!(!left && number(&r, "freed_bytes") > 30_000_000, "{r:?}");
    assert!(before.len() > 40_000_000 && out.stdout == before);
}

#[tokio::test]
async fn stat_reports_sizes_and_free_space() {
    let dir = tempfile::tempdir().unwrap();
    let r = done(dir.path().join("nothing"), FileOperation::Stat).await;
    assert_eq!(r.result["exists"], false);
    assert!(number(&r, "free_bytes") > 0 && r.result["used_percent"].as_f64().unwrap() > 0.0);
    fs::write(dir.path().join("a"), "12345").unwrap();
    let r = done(dir.path().join("a"), FileOperation::Stat).await;
    assert_eq!((number(&r, "count"), number(&r, "size_bytes")), (1, 5));
    let r = done("/no/such/directory/x", FileOperation::Stat).await;
    assert_eq!(
        (r.status, &r.result["exists"]),
        (StepStatus::Success, &false.into())
    );
}

#[tokio::test]
async fn only_lines_written_since_the_run_began_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("app.log");
    fs::write(&path, "ERROR old\nERROR older\n").unwrap();
    let tools = tools(ExecutorConfig::default());
    let context = context();
    context.offsets.lock().unwrap().remember(&path);
    let check = |min_count, max_count| {
        Action::LogCheck(LogStep {
            path: Some(text(&path.display().to_string())),
            pattern: "error".into(),
            max_count,
            min_count,
        })
    };
    let r = act_in(&tools, &context, check(0, 0), env()).await;
    assert_eq!(r.status, StepStatus::Success, "{r:?}");
    let mut log = fs::File::options().append(true).open(&path).unwrap();
    log.write_all(b"ERROR new\nfine\n\xff\xfe error in bad bytes\n")
        .unwrap();
    log.write_all(&[b'x'; 2_000_000]).unwrap();
    let r = act_in(&tools, &context, check(0, 0), env()).await;
    assert_eq!(
        (r.status, number(&r, "count")),
        (StepStatus::Failed, 2),
        "{}",
        r.message
    );
    let r = act_in(&tools, &context, check(2, 5), env()).await;
    assert_eq!(r.status, StepStatus::Success);
    // After a rotation, the new file is read from the start.
    fs::rename(&path, dir.path().join("app.log.1")).unwrap();
    fs::write(&path, "ERROR after rotation\n").unwrap();
    let r = act_in(&tools, &context, check(0, 0), env()).await;
    assert_eq!(number(&r, "count"), 1);
    let mut text = String::new();
    fs::File::open(&path)
        .unwrap()
        .read_to_string(&mut text)
        .unwrap();
    assert!(r.message.contains(text.trim()), "{}", r.message);
}

/// Starts a process that has `file` as its standard output.
fn holder(file: fs::File) -> tokio::process::Child {
    let mut sleep = tokio::process::Command::new("sleep");
    sleep
        .arg("120")
        .stdout(file)
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

#[tokio::test]
async fn listed_files_are_exact_and_are_checked_again() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    fs::create_dir(path("data")).unwrap();
    for name in ["*.gz", "unlisted.gz", "open.gz", "data/a.gz"] {
        fs::write(path(name), "x").unwrap();
    }
    symlink(path("data"), path("link")).unwrap();
    let _holder = holder(fs::File::open(path("open.gz")).unwrap());
    let list = ["*.gz", "open.gz", "link/a.gz", "gone.gz", "data"].map(path);
    let r = done(format!("${{{list:?}}}"), FileOperation::Delete).await;
    assert_eq!(
        r.result["paths"],
        serde_json::json!([path("*.gz")]),
        "{r:?}"
    );
    assert!(
        ["unlisted.gz", "open.gz", "data/a.gz"]
            .iter()
            .all(|name| path(name).exists())
    );
    let r = done("${['/etc/no-such-file']}", FileOperation::Delete).await;
    assert!(r.message.contains("is protected"), "{r:?}");
}

#[tokio::test]
async fn without_approval_a_log_that_a_process_has_yet_to_read_is_left_alone() {
    let sweep = FileOperation::Sweep {
        filter: hale_playbooks::Expr::parse("true").unwrap(),
        skip: None,
        depth: None,
    };
    for (operation, glob) in [
        (truncate(5, None), "*"),
        (FileOperation::Delete, "*"),
        (FileOperation::Compress, "*"),
        (sweep, "."),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let [unread, read] = ["unread.log", "read.log"].map(|name| dir.path().join(name));
        let mut holders = vec![];
        for (path, count) in [(&unread, 5), (&read, 10)] {
            fs::write(path, "line\nline\n").unwrap();
            let mut file = fs::File::open(path).unwrap();
            file.read_exact(&mut vec![0; count]).unwrap();
            holders.push(holder(file));
        }

        let path: PathBuf = dir.path().join(glob).components().collect();
        let mut step = perform(file(path, operation), env());
        step.timeout = Duration::from_secs(6);
        let (tools, (_stopper, stop)) = (tools(ExecutorConfig::default()), stop());
        let r = tools.perform(&context(), step, stop).await;
        assert_eq!(r.result["paths"], serde_json::json!([read]), "{r:?}");
        assert_eq!(fs::read(unread).unwrap(), b"line\nline\n");
    }
}

#[tokio::test]
async fn the_cut_of_an_unread_log_needs_approval() {
    let dir = tempfile::tempdir().unwrap();
    let (log, notes) = (dir.path().join("usage.log"), dir.path().join("notes"));
    fs::write(&log, "line\nline\n").unwrap();
    let _shipper = holder(fs::File::open(&log).unwrap());
    let mut playbook = playbook("trim", &notes);
    playbook.steps[1] = step("second", file(&log, truncate(5, None)));

    let world = World::with(Default::default(), vec![playbook], Default::default()).await;
    world.decide(&incident(1), Route::Execute, "trim").await;
    let request = world.pending_request().await;
    assert!(request.rationale.contains("yet to read"), "{request:?}");
    assert_eq!(fs::read(&log).unwrap(), b"line\nline\n");

    world.answer(&request, ApprovalState::Approved);
    until("the log is cut", || fs::metadata(&log).unwrap().len() <= 5).await;
}

#[tokio::test]
async fn only_a_deleted_log_is_released() {
    let dir = tempfile::tempdir().unwrap();
    for (name, is_deleted, left) in [("a.log", true, 0), ("b.log", false, 5), ("c.wav", true, 5)] {
        let path = dir.path().join(name);
        fs::write(&path, "line\n").unwrap();
        let holder = holder(fs::File::options().append(true).open(&path).unwrap());
        if is_deleted {
            fs::remove_file(&path).unwrap();
        }
        let descriptor = format!("/proc/{}/fd/1", holder.id().unwrap());
        done(format!("${{[{descriptor:?}]}}"), FileOperation::Release).await;
        assert_eq!(fs::metadata(descriptor).unwrap().len(), left, "{name}");
    }
}

#[tokio::test]
async fn a_file_of_records_is_truncated_at_a_record_boundary() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("btmp");
    fs::write(&path, "aaa\nbb\nbcccc").unwrap();
    done(&path, truncate(10, Some(4))).await;
    assert_eq!(fs::read_to_string(&path).unwrap(), "bb\nbcccc");
    fs::write(&path, "aaaabbbbccccdd").unwrap();
    done(&path, truncate(7, Some(4))).await;
    assert_eq!(fs::read_to_string(&path).unwrap(), "cccc");
}
