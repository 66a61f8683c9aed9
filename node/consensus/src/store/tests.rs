//! Tests the store with openraft's suite and with log files from before 0.5.0.

use super::StoreError;
use super::event_bus::EventBus;
use super::live_ledger::LiveLedger;
use super::log::LogStore;
use super::machine::Machine;
use super::wal::Wal;
use super::wal_types::WalId;
use crate::chain_store::tests::InMemory;
use crate::types::{StorageError, Types};
use openraft::testing::{StoreBuilder, Suite};
use std::fs;
use std::sync::Arc;
use tempfile::TempDir;

struct Fresh;

impl StoreBuilder<Types, LogStore, Machine, TempDir> for Fresh {
    async fn build(&self) -> Result<(TempDir, LogStore, Machine), StorageError> {
        let dir = tempfile::tempdir().unwrap();
        let log = LogStore::open(&dir.path().join("log"), u64::MAX).unwrap();
        let chain = Arc::new(InMemory::default());
        let machine = Machine::open(
            dir.path(),
            LiveLedger::default(),
            chain,
            Arc::new(EventBus::new(16)),
        )
        .unwrap();
        Ok((dir, log, machine))
    }
}

#[test]
fn the_store_passes_openrafts_own_suite() {
    Suite::test_all(Fresh).unwrap();
}

const OLD_FILE: &str = "r-00_000_000_000_000_000_000.wal";

#[test]
fn a_log_from_before_0_5_is_rejected_and_preserved() {
    // Segment 2 without segment 1: the conversion stopped while it moved the new segments.
    for files in [&[OLD_FILE][..], &[OLD_FILE, "00000000000000000002.wal"]] {
        let dir = tempfile::tempdir().unwrap();
        for name in files {
            fs::write(dir.path().join(name), b"entries").unwrap();
        }
        // The first attempt must not create anything that lets the second one succeed.
        for _ in 0..2 {
            let error = LogStore::open(dir.path(), 1).err().unwrap();
            assert!(matches!(error, StoreError::OldLogFormat { .. }), "{error}");
            assert!(error.to_string().contains("once with Hale 0.5.0"));
        }
        for name in files {
            assert_eq!(fs::read(dir.path().join(name)).unwrap(), b"entries");
        }
    }
}

#[test]
fn a_converted_log_opens_and_leftover_files_are_deleted() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("log");
    fs::create_dir(&dir).unwrap();
    let id = WalId {
        term: 2,
        node: 5,
        index: 0,
    };
    let wal = Wal::open(&dir).unwrap();
    wal.append(vec![(id, b"entry".to_vec())]).unwrap();
    wal.sync_and_wait().unwrap();
    drop(wal);
    fs::write(dir.join(OLD_FILE), b"entries").unwrap();

    let log = LogStore::open(&dir, 1).unwrap();
    assert_eq!(log.last(), Some(id.into()));
    assert!(!dir.join(OLD_FILE).exists());
}
