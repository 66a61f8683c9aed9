//! Follows real journal files, which `systemd-journal-remote` writes.

use super::*;
use crate::config::TelemetryConfig;
use crate::sensors::now;
use crate::system_log::Services;
use hale_host::Runner;
use hale_model::SourceState;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const WRITER: &str = "/lib/systemd/systemd-journal-remote";
const TIMEOUT: Duration = Duration::from_secs(20);

struct Host {
    journal: TempDir,
    state: TempDir,
    written: u64,
}

impl Host {
    fn new(test: &str) -> Option<Self> {
        if !Path::new(WRITER).exists() {
            eprintln!("SKIPPED {test}: systemd-journal-remote is not installed");
            return None;
        }
        Some(Self {
            journal: TempDir::new().unwrap(),
            state: TempDir::new().unwrap(),
            written: 0,
        })
    }

    /// Appends an error of `shop.service` to a journal file.
    async fn log(&mut self, file: &str, message: &str) {
        self.written += 1;
        let (n, boot) = (self.written, "1".repeat(32));
        let entry = format!(
            "__REALTIME_TIMESTAMP={}\n__MONOTONIC_TIMESTAMP={n}\n_BOOT_ID={boot}\n\
             _SYSTEMD_UNIT=shop.service\nPRIORITY=3\nMESSAGE={message}\n\n",
            1_700_000_000_000_000 + n
        );
        let file = self.journal.path().join(file);
        let argv = [WRITER, "--output", file.to_str().unwrap(), "-"];
        let runner = Runner::isolated();
        let written = runner.run_with_input(&argv, entry.as_bytes()).await;
        written.unwrap().checked().unwrap();
    }

    async fn follow(&self) -> Journald {
        let config = JournalConfig {
            directory: Some(self.journal.path().to_owned()),
            ..JournalConfig::default()
        };
        let services = serde_json::json!({ "services": [{ "name": "shop" }] });
        let services: TelemetryConfig = serde_json::from_value(services).unwrap();
        let router = Router {
            hosts: vec![hale_model::HostName::new("web-1").unwrap()],
            services: Services::new(&services),
        };
        Journald::start(&config, router, &services.limits, Some(self.state.path())).await
    }
}

/// Returns the sorted messages up to `last`, with repetitions.
async fn read_until(journald: &mut Journald, last: &str) -> Vec<String> {
    let (started, mut messages) = (Instant::now(), Vec::new());
    while !messages.iter().any(|message| message == last) {
        tokio::time::sleep(Duration::from_millis(10)).await;
        let found = journald.read(now()).await;
        assert!(started.elapsed() < TIMEOUT, "{messages:?} {found:?}");
        for event in found.events {
            messages.extend(vec![event.message; event.count as usize]);
        }
    }
    messages.sort();
    messages
}

#[tokio::test]
async fn a_restart_loses_and_repeats_nothing_and_the_history_is_not_replayed() {
    let Some(mut host) = Host::new("a_restart_loses_and_repeats_nothing") else {
        return;
    };
    host.log("a.journal", "history").await;
    drop(host.follow().await);
    host.log("a.journal", "a").await;
    let mut journald = host.follow().await;
    host.log("a.journal", "b").await;
    assert_eq!(read_until(&mut journald, "b").await, ["a", "b"]);
    journald.commit().await;
    host.log("a.journal", "c").await;
    assert_eq!(read_until(&mut journald, "c").await, ["c"]);
    // `c` was not delivered. `--follow` alone would show only the last 10 entries.
    drop(journald);
    for _ in 0..12 {
        host.log("a.journal", "d").await;
    }
    host.log("a.journal", "e").await;
    let messages = read_until(&mut host.follow().await, "e").await;
    assert_eq!(messages.concat(), "cdddddddddddde");
}

#[tokio::test]
async fn a_vacuumed_or_invalid_cursor_resumes_at_the_next_entry() {
    let Some(mut host) = Host::new("a_vacuumed_or_invalid_cursor_resumes") else {
        return;
    };
    host.log("old.journal", "history").await;
    drop(host.follow().await);
    std::fs::remove_file(host.journal.path().join("old.journal")).unwrap();
    host.log("new.journal", "a").await;
    host.log("new.journal", "b").await;
    let mut journald = host.follow().await;
    assert_eq!(read_until(&mut journald, "b").await, ["a", "b"]);
    journald.commit().await;
    drop(journald);

    let file = host.state.path().join(CURSOR_FILE);
    let mut saved: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    saved["position"]["cursor"] = "nonsense".into();
    std::fs::write(file, saved.to_string()).unwrap();
    host.log("new.journal", "c").await;
    assert_eq!(read_until(&mut host.follow().await, "c").await, ["c"]);
}

#[tokio::test]
async fn a_missing_directory_is_a_failing_source_and_an_empty_one_is_followed() {
    let Some(mut host) = Host::new("a_missing_directory_is_a_failing_source") else {
        return;
    };
    let mut journald = host.follow().await;
    host.log("a.journal", "first").await;
    assert_eq!(read_until(&mut journald, "first").await, ["first"]);
    std::fs::remove_dir_all(host.journal.path()).unwrap();
    let found = host.follow().await.read(now()).await;
    assert_eq!(found.status[0].state, SourceState::Failing);
    assert!(found.status[0].detail.contains("No such file"), "{found:?}");
}

#[tokio::test]
async fn a_new_entry_wakes_the_collection_loop() {
    let Some(mut host) = Host::new("a_new_entry_wakes_the_collection_loop") else {
        return;
    };
    let (mut journald, wake) = (host.follow().await, Arc::default());
    journald.notify(&wake);
    host.log("a.journal", "first").await;
    tokio::time::timeout(TIMEOUT, wake.notified())
        .await
        .unwrap();
    assert_eq!(read_until(&mut journald, "first").await, ["first"]);
}
