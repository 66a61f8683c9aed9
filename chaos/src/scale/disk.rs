//! Measures sequential appends with `fdatasync`, which is how the Raft log stores a batch.

use serde::Serialize;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// The measurement ends at whichever of these limits it reaches first.
const MAX_SYNCS: usize = 400;
const MAX_DURATION: Duration = Duration::from_secs(20);
/// The approximate size of a batch of a few commands.
const BYTES: usize = 4_096;

/// The latency of a durable append.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Disk {
    /// The median, in microseconds.
    pub sync_p50_us: f64,
    /// The 99th percentile, in microseconds.
    pub sync_p99_us: f64,
    /// The sequential throughput.
    pub syncs_per_second: f64,
}

/// Measures the disk that holds `dir`, using a temporary file.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn measure(dir: &Path) -> io::Result<Disk> {
    let path = dir.join(format!("hale-chaos-sync-{}", std::process::id()));
    let measured = appends(&path);
    let removed = fs::remove_file(&path);
    let mut latencies = measured?;
    removed?;
    latencies.sort();
    let at =
        |percent: usize| latencies.get((latencies.len() * percent / 100).min(latencies.len() - 1));
    let us = |percent| at(percent).map_or(0.0, |d| d.as_secs_f64() * 1e6);
    let all: Duration = latencies.iter().sum();
    Ok(Disk {
        sync_p50_us: us(50),
        sync_p99_us: us(99),
        syncs_per_second: latencies.len() as f64 / all.as_secs_f64().max(f64::MIN_POSITIVE),
    })
}

fn appends(path: &Path) -> io::Result<Vec<Duration>> {
    let mut file = OpenOptions::new()
        .append(true)
        .create_new(true)
        .open(path)?;
    let start = Instant::now();
    let mut latencies = vec![];
    while latencies.len() < MAX_SYNCS && (latencies.is_empty() || start.elapsed() < MAX_DURATION) {
        let write_start = Instant::now();
        file.write_all(&[7; BYTES])?;
        file.sync_data()?;
        latencies.push(write_start.elapsed());
    }
    Ok(latencies)
}
