//! The log sensor on real files: rotation, truncation, restarts and malformed content.

use hale_model::{ServiceName, SourceState, Timestamp};
use hale_telemetry::config::{LimitsConfig, LogConfig};
use hale_telemetry::sensors::{Found, Sensor};
use hale_telemetry::sources::logs::sensor::Logs;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};

struct Host {
    directory: tempfile::TempDir,
    logs: Logs,
}

impl Host {
    fn new(pattern: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let logs = follow(directory.path(), pattern, LimitsConfig::default());
        Self { directory, logs }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, text: &[u8]) {
        let mut file = OpenOptions::new()
            .append(true)
            .create(true)
            .open(self.path(name))
            .unwrap();
        file.write_all(text).unwrap();
    }

    /// Reads and commits. Returns the messages with their counts.
    async fn read(&mut self) -> Vec<(String, u64)> {
        let found = self.logs.read(Timestamp::from_secs(1)).await;
        self.logs.commit().await;
        messages(&found)
    }

    /// Simulates a crash and restart of the node.
    fn restart(&mut self, pattern: &str) {
        self.logs = follow(self.directory.path(), pattern, LimitsConfig::default());
    }
}

fn follow(directory: &Path, pattern: &str, limits: LimitsConfig) -> Logs {
    let path = directory.join(pattern).to_string_lossy().into_owned();
    let config = LogConfig {
        is_directory: pattern.is_empty(),
        ..LogConfig::new(path, ServiceName::new("shop").ok())
    };
    Logs::new(vec![config], limits, Some(directory.join("positions.json")))
}

fn messages(found: &Found) -> Vec<(String, u64)> {
    let mut all: Vec<_> = found
        .events
        .iter()
        .map(|e| (e.message.clone(), e.count))
        .collect();
    all.sort();
    all
}

fn counted(all: &[(&str, u64)]) -> Vec<(String, u64)> {
    all.iter().map(|(m, n)| ((*m).to_owned(), *n)).collect()
}

#[tokio::test]
async fn only_new_lines_are_reported() {
    let mut host = Host::new("app.log");
    host.write("app.log", b"ERROR: old\nERROR: ha");
    assert_eq!(host.read().await, counted(&[]));
    host.write("app.log", b"lf\nERROR: new 1\nINFO: fine\nERROR: new 2\n");
    assert_eq!(host.read().await, counted(&[("half", 1), ("new 1", 2)]));
    assert_eq!(host.read().await, counted(&[]));
}

#[tokio::test]
async fn rotation_loses_and_repeats_no_line() {
    let mut host = Host::new("app.log*");
    host.write("app.log", b"start\n");
    host.read().await;
    host.write("app.log", b"ERROR: before the rotation\n");
    fs::rename(host.path("app.log"), host.path("app.log.1")).unwrap();
    // The writer still has the old file open for a while.
    host.write("app.log.1", b"ERROR: late to the old file\n");
    host.write("app.log", b"ERROR: first in the new file\n");
    assert_eq!(
        host.read().await,
        counted(&[
            ("before the rotation", 1),
            ("first in the new file", 1),
            ("late to the old file", 1)
        ])
    );
    host.write("app.log.1", b"ERROR: later still\n");
    assert_eq!(host.read().await, counted(&[("later still", 1)]));
    fs::remove_file(host.path("app.log.1")).unwrap();
    host.write("app.log", b"ERROR: and on\n");
    assert_eq!(host.read().await, counted(&[("and on", 1)]));
}

#[tokio::test]
async fn a_rotation_out_of_the_pattern_is_followed_to_its_end() {
    let mut host = Host::new("app.log");
    host.write("app.log", b"start\n");
    host.read().await;
    for round in 0..30 {
        host.write("app.log", b"ERROR: old file\n");
        fs::rename(host.path("app.log"), host.path(&format!("app.{round}"))).unwrap();
        host.write("app.log", b"ERROR: new file\n");
        assert_eq!(
            host.read().await,
            counted(&[("new file", 1), ("old file", 1)]),
            "{round}"
        );
    }
}

#[tokio::test]
async fn a_truncated_log_is_read_from_its_beginning() {
    let mut host = Host::new("app.log");
    host.write("app.log", &b"a long line of the past\n".repeat(100));
    host.read().await;
    fs::write(host.path("app.log"), "ERROR: short\n").unwrap();
    assert_eq!(host.read().await, counted(&[("short", 1)]));
    // The truncated file is already longer than before, so only its first bytes reveal that.
    fs::write(
        host.path("app.log"),
        format!("ERROR: longer\n{}", "x\n".repeat(5_000)),
    )
    .unwrap();
    assert_eq!(host.read().await, counted(&[("longer", 1)]));
}

#[tokio::test]
async fn a_restarted_node_resumes_at_its_position() {
    let mut host = Host::new("app.log");
    host.write("app.log", b"start\n");
    host.read().await;
    host.write("app.log", b"ERROR: one\nERROR: in the mid");
    assert_eq!(host.read().await, counted(&[("one", 1)]));
    host.write("app.log", b"dle\nERROR: two\n");
    host.restart("app.log");
    assert_eq!(
        host.read().await,
        counted(&[("in the middle", 1), ("two", 1)])
    );
}

#[tokio::test]
async fn undelivered_lines_are_read_again_after_a_crash() {
    let mut host = Host::new("app.log");
    host.write("app.log", b"start\n");
    host.read().await;
    host.write("app.log", b"ERROR: one\n");
    assert_eq!(
        messages(&host.logs.read(Timestamp::from_secs(1)).await),
        counted(&[("one", 1)])
    );
    host.restart("app.log");
    assert_eq!(host.read().await, counted(&[("one", 1)]));
}

#[tokio::test]
async fn a_log_rotated_while_the_node_was_down_is_read_to_its_end_and_then_its_successor() {
    let mut host = Host::new("app.log");
    host.write("app.log", b"start\nERROR: seen\n");
    host.read().await;
    host.write("app.log", b"ERROR: unseen\n");
    fs::rename(host.path("app.log"), host.path("app.log.1")).unwrap();
    host.write("app.log", b"ERROR: successor\n");
    host.restart("app.log");
    assert_eq!(
        host.read().await,
        counted(&[("successor", 1), ("unseen", 1)])
    );
}

#[tokio::test]
async fn a_new_file_of_a_known_pattern_is_read_from_its_beginning_after_a_restart() {
    let mut host = Host::new("*.log");
    host.write("monday.log", b"start\n");
    host.read().await;
    host.write("tuesday.log", b"ERROR: new day\n");
    host.restart("*.log");
    assert_eq!(host.read().await, counted(&[("new day", 1)]));
}

#[tokio::test]
async fn a_corrupt_positions_file_is_ignored() {
    let mut host = Host::new("app.log");
    fs::write(host.path("positions.json"), b"\xff{not json").unwrap();
    host.write("app.log", b"ERROR: old\n");
    host.restart("app.log");
    assert_eq!(host.read().await, counted(&[]));
    host.write("app.log", b"ERROR: new\n");
    assert_eq!(host.read().await, counted(&[("new", 1)]));
}

#[tokio::test]
async fn a_huge_line_is_truncated_and_invalid_utf8_is_replaced() {
    let mut host = Host::new("app.log");
    host.write("app.log", b"start\n");
    host.read().await;
    let mut text = b"ERROR: ".to_vec();
    text.extend(std::iter::repeat_n(b'x', 1 << 20));
    text.extend_from_slice(b"\nERROR: caf\xe9 is closed\n");
    host.write("app.log", &text);
    let found = host.logs.read(Timestamp::from_secs(1)).await;
    assert_eq!(found.events.len(), 2);
    assert!(
        found
            .events
            .iter()
            .all(|e| e.message.len() <= 1024 && e.template.len() <= 300)
    );
    assert!(
        found
            .events
            .iter()
            .any(|e| e.message == "caf\u{fffd} is closed")
    );
    assert_eq!(found.drops.by_reason().get("log_line_cut"), Some(&1));
}

#[tokio::test]
async fn an_excessive_backlog_is_skipped_and_counted() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("app.log");
    fs::write(&path, "start\n").unwrap();
    let limits = LimitsConfig {
        read_bytes: 64 << 10,
        backlog_bytes: 1 << 20,
        ..LimitsConfig::default()
    };
    let mut logs = follow(directory.path(), "app.log", limits);
    logs.read(Timestamp::from_secs(1)).await;
    let flood = b"ERROR: the same again\n".repeat(100_000);
    OpenOptions::new()
        .append(true)
        .open(&path)
        .unwrap()
        .write_all(&flood)
        .unwrap();
    let found = logs.read(Timestamp::from_secs(2)).await;
    assert_eq!(found.drops.by_reason().get("log_backlog"), Some(&1));
    assert!(found.events[0].count > 1_000 && found.events[0].count < 4_000);
}

#[tokio::test]
async fn special_files_and_files_over_the_limit_are_skipped() {
    let directory = tempfile::tempdir().unwrap();
    for i in 0..5 {
        fs::write(directory.path().join(format!("{i}.log")), "x\n").unwrap();
    }
    // Opening a FIFO would block.
    let created = std::process::Command::new("mkfifo")
        .arg(directory.path().join("0.pipe.log"))
        .status();
    assert!(created.is_ok_and(|s| s.success()));
    let limits = LimitsConfig {
        files: 3,
        ..LimitsConfig::default()
    };
    let mut logs = follow(directory.path(), "*.log", limits);
    let found = logs.read(Timestamp::from_secs(1)).await;
    let files = found
        .samples
        .iter()
        .filter(|s| s.series.metric == "log.lines")
        .count();
    assert_eq!(files, 3);
    assert!(found.status[0].detail.contains("limits.files"));
}

#[tokio::test]
async fn copytruncate_repeats_no_line_and_loses_none() {
    for (pattern, restarts) in [("app.log*", false), ("app.log", false), ("app.log*", true)] {
        let mut host = Host::new(pattern);
        host.write("app.log", b"ERROR: old\n");
        host.read().await;
        for day in ["monday", "tuesday", "friday"] {
            host.write("app.log", format!("ERROR: late {day}\n").as_bytes());
            fs::copy(host.path("app.log"), host.path("app.log.1")).unwrap();
            fs::write(host.path("app.log"), format!("ERROR: after {day}\n")).unwrap();
            let expected = [(format!("after {day}"), 1), (format!("late {day}"), 1)];
            if restarts {
                host.restart(pattern);
            }
            assert_eq!(host.read().await, expected, "{pattern} {restarts}");
            assert_eq!(host.read().await, counted(&[]));
        }
    }
}

#[tokio::test]
async fn a_copy_that_is_seen_before_the_truncation_is_not_read() {
    let mut host = Host::new("app*");
    host.write("app.log", b"ERROR: old\n");
    host.read().await;
    fs::copy(host.path("app.log"), host.path("app-20260304.log")).unwrap();
    host.write("app-2.log", b"ERROR: another worker\n");
    assert_eq!(host.read().await, counted(&[("another worker", 1)]));
    fs::write(host.path("app.log"), "").unwrap();
    assert_eq!(host.read().await, counted(&[]));
}

#[tokio::test]
async fn a_writer_that_does_not_append_loses_no_line_to_the_hole() {
    use std::os::unix::fs::FileExt;
    let mut host = Host::new("app.log");
    let writer = fs::File::create(host.path("app.log")).unwrap();
    writer.write_all_at(b"start\n", 0).unwrap();
    host.read().await;
    writer.set_len(0).unwrap();
    writer
        .write_all_at(b"FATAL gone\n", (100 << 20) + 100)
        .unwrap();
    assert_eq!(host.read().await, counted(&[("gone", 1)]));
}

#[tokio::test]
async fn a_directory_stands_for_its_logs_but_not_for_links_or_other_files() {
    let mut host = Host::new("");
    host.read().await;
    for name in ["app.log", "error_log", "app.log.1", "orders.csv"] {
        host.write(name, format!("ERROR: in {name}\n").as_bytes());
    }
    std::os::unix::fs::symlink(host.path("orders.csv"), host.path("link.log")).unwrap();
    let expected = [("in app.log", 1), ("in error_log", 1)];
    assert_eq!(host.read().await, counted(&expected));
}

#[tokio::test]
async fn a_file_without_the_configured_format_is_a_failing_source() {
    let mut host = Host::new("app.log");
    host.write("app.log", b"ERROR: text\n");
    let config = serde_json::json!({
        "path": host.path("app.log"), "format": "json", "from_beginning": true,
    });
    let config = serde_json::from_value(config).unwrap();
    host.logs = Logs::new(vec![config], LimitsConfig::default(), None);
    let found = host.logs.read(Timestamp::default()).await;
    assert_eq!(messages(&found), counted(&[("text", 1)]));
    assert!(found.status[0].detail.contains("the format json"));
    let line = r#"{"log":"{\"level\":50,\"msg\":\"inner\"}\n","stream":"stdout","time":"t"}"#;
    host.write("app.log", format!("{line}\n").as_bytes());
    let found = host.logs.read(Timestamp::default()).await;
    assert_eq!(messages(&found), counted(&[("inner", 1)]));
    assert_eq!(found.status[0].state, SourceState::Working);
}
