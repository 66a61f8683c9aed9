//! Measures a large audit log: verification beside this machine's Ed25519 rate, searches beside a
//! scan of the summaries, and proofs.
//!
//! `cargo run --profile dist -p hale-audit --example audit_speed -- target/dist/hale [ENTRIES]`
//!
//! The default of 1,000,000 entries needs 3 GB in the temporary directory.
#![allow(clippy::print_stdout, reason = "the figures are the output")]

use hale_audit::checkpoint::Checkpoint;
use hale_audit::enrolment;
use hale_audit::export::{ExportEnd, Line};
use hale_audit::log::{Filter, Options, Order, Segments};
use hale_audit::note::Note;
use hale_audit::prove::Proof;
use hale_audit::trust::TrustFile;
use hale_audit::voters::{self, Voter, VoterSet};
use hale_model::chain::Entry;
use hale_model::ledger::{EntryKind, Signed};
use hale_model::{Fence, HostName, Keypair, Timestamp};
use rayon::prelude::*;
use serde_json::json;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const AT: Timestamp = Timestamp::from_millis(1_770_000_000_000);
/// At this interval, 1,000,000 entries span about a year.
const ENTRY_INTERVAL_MS: i64 = 30_000;
const BATCH: u64 = 4096;
const ROUNDS: usize = 3;

/// A log of 3 voters.
struct Log {
    segments: Segments,
    keys: Vec<Keypair>,
    log_key: Keypair,
    set: VoterSet,
}

impl Log {
    fn found(dir: &Path) -> Result<Self> {
        let keys: Vec<Keypair> = (1..=3).map(|n| Keypair::from_seed(&[n; 32])).collect();
        let (log_key, mut members) = (Keypair::from_seed(&[9; 32]), vec![]);
        for (n, key) in keys.iter().enumerate() {
            let (host, node) = (HostName::new(format!("db-{n}"))?, key.node_id());
            members.push(Voter { host, node });
        }
        let set = VoterSet::founding(1, log_key.node_id(), members);
        let log = Self {
            segments: Segments::open(dir, Options::default())?,
            keys,
            log_key,
            set,
        };
        let enrol = |voter: &Voter| (0, enrolment::sign(voter.node, &voter.host, &log.keys[0]));
        log.append(log.set.voters.iter().map(enrol).collect())?;
        log.append(vec![(0, log.set.propose(None, AT, &log.keys[0]))])?;
        log.append(vec![(0, voters::handover(&log.note(), AT, &log.keys[0]))])?;
        Ok(log)
    }

    fn append(&self, batch: Vec<(u64, Signed)>) -> Result<()> {
        let (mut previous, mut entries) = (self.segments.tip(), vec![]);
        for (index, (fence, signed)) in (self.segments.len()..).zip(batch) {
            let entry = Entry::after(index, previous, Fence(fence), signed);
            previous = entry.hash();
            entries.push(entry);
        }
        Ok(self.segments.append(&entries)?)
    }

    /// Returns the entry at an index, with its fence. Intents and records of about 1 kB alternate.
    fn sign(&self, index: u64) -> (u64, Signed) {
        let run = index.div_ceil(2);
        let (key, host) = (
            &self.keys[run as usize % 3],
            &self.set.voters[run as usize % 3].host,
        );
        let (incident, at) = (format!("inc_{run}"), time_at(index));
        let steps = vec![
            json!({ "argv": ["systemctl", "restart", "nginx"], "name": "restart", "ok": true });
            12
        ];
        let (kind, body) = match index % 2 {
            1 => (
                EntryKind::Intent,
                json!({ "at": at, "plan": { "host": host, "incident": incident, "steps": steps } }),
            ),
            _ => (
                EntryKind::Record,
                json!({
                    "audit_metadata": { "fence": run, "node_id": key.node_id() },
                    "execution_log": steps,
                    "incident_context": { "host": host },
                    "incident_id": incident,
                    "timestamp_end": at,
                }),
            ),
        };
        (run, Signed::new(kind, body.to_string().into_bytes(), key))
    }

    fn grow_to(&self, size: u64) -> Result<()> {
        while self.segments.len() < size {
            let indexes = self.segments.len()..size.min(self.segments.len() + BATCH);
            self.append(
                indexes
                    .into_par_iter()
                    .map(|index| self.sign(index))
                    .collect(),
            )?;
        }
        Ok(self.segments.summarize()?)
    }

    fn note(&self) -> Note {
        let mut note = Note::new(&self.set.origin, self.segments.state().0.tree());
        note.signatures
            .push(self.set.log_verifier().sign(&note, &self.log_key, 0));
        for (voter, key) in self.set.voters.iter().zip(&self.keys) {
            note.signatures
                .push(self.set.cosigner(voter).sign(&note, key, 1));
        }
        note
    }

    fn export(&self, path: &Path) -> Result<()> {
        let (mut file, note) = (BufWriter::new(File::create(path)?), self.note());
        let mut write = |line: Line| {
            let mut bytes = vec![];
            line.write(&mut bytes);
            file.write_all(&bytes)
        };
        write(Line::EXPORT_HEADER)?;
        for entry in self.segments.read(0..note.tree.size) {
            write(Line::entry(&entry?)?)?;
        }
        let checkpoint = Checkpoint::sign(note.tree, self.segments.tip(), &self.keys[0]);
        write(Line::ExportEnd(ExportEnd {
            checkpoint,
            note: Some(note.to_string()),
            consistency: None,
        }))?;
        Ok(file.into_inner()?.sync_all()?)
    }
}

fn time_at(index: u64) -> Timestamp {
    Timestamp::from_millis(AT.as_millis() + index.cast_signed() * ENTRY_INTERVAL_MS)
}

/// Returns the number of bytes that this thread has read.
fn bytes_read() -> Result<u64> {
    let io = fs::read_to_string("/proc/thread-self/io")?;
    let count = io.lines().find_map(|line| line.strip_prefix("rchar: "));
    Ok(count.ok_or("the kernel does not count reads")?.parse()?)
}

/// Times searches. The first matches every run, so it reads every summary, as any search would
/// without the index.
fn compare_searches(log: &Segments, incident: &Filter) -> Result<()> {
    let (size, any) = (log.len(), Filter::default);
    let scan = Filter {
        kinds: vec![EntryKind::Record],
        ..any()
    };
    let host = Filter {
        host: Some("db-1".parse()?),
        ..any()
    };
    let day = Filter {
        from: Some(time_at(size / 2)),
        until: Some(time_at(size / 2 + 2880)),
        ..any()
    };
    // The first search summarizes the active segment.
    log.select(incident, size)?;
    for (name, filter, limit) in [
        ("scan of all summaries", &scan, usize::MAX),
        ("one incident", incident, usize::MAX),
        ("newest page of 1 host in 3", &host, 100),
        ("one day", &day, usize::MAX),
    ] {
        for _ in 0..ROUNDS {
            let (before, started) = (bytes_read()?, Instant::now());
            let found = log.search(filter, 0..size, Order::NewestFirst, limit)?;
            let (took, kb) = (started.elapsed(), (bytes_read()? - before) / 1000);
            println!("{name}: {} entries, {took:.1?}, {kb} kB read", found.len());
        }
    }
    Ok(())
}

/// Runs `hale audit verify`, and returns its time and its peak resident memory in kB.
fn verify(hale: &str, file: &Path, trust: &Path) -> Result<(Duration, u64)> {
    let (started, mut peak) = (Instant::now(), 0);
    let mut command = Command::new(hale);
    command
        .args(["audit", "verify", "--trust"])
        .arg(trust)
        .arg(file);
    let mut child = command.stdout(Stdio::null()).spawn()?;
    while child.try_wait()?.is_none() {
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let value = status
            .split_whitespace()
            .skip_while(|word| *word != "VmHWM:")
            .nth(1);
        peak = value.and_then(|kb| kb.parse().ok()).unwrap_or(peak);
        std::thread::park_timeout(Duration::from_millis(20));
    }
    match child.wait()?.success() {
        true => Ok((started.elapsed(), peak)),
        false => Err(format!("{} does not verify", file.display()).into()),
    }
}

/// Returns the signatures per second that all cores check, on bodies in memory.
fn ed25519_rate(sample: &[Signed]) -> Result<f64> {
    let started = Instant::now();
    let is_valid = |s: &Signed| s.signer.verify_as_openssl(&s.body, &s.signature).is_ok();
    match sample.par_iter().all(is_valid) {
        true => Ok(sample.len() as f64 / started.elapsed().as_secs_f64()),
        false => Err("a signature is invalid".into()),
    }
}

fn main() -> Result<()> {
    let mut args = std::env::args().skip(1);
    let hale = args.next().ok_or("usage: audit_speed HALE [ENTRIES]")?;
    let size: u64 = args.next().map_or(Ok(1_000_000), |n| n.parse())?;
    let dir = tempfile::tempdir()?;
    let [segments, export, trust] = ["log", "export", "trust"].map(|name| dir.path().join(name));
    let log = Log::found(&segments)?;
    let (set, pin) = (log.set.clone(), log.note().tree);
    fs::write(
        &trust,
        TrustFile {
            set,
            pin,
            witnesses: vec![],
            required_witnesses: 0,
        }
        .to_string(),
    )?;
    let sample: Vec<Signed> = (1..=100_000)
        .into_par_iter()
        .map(|index| {
            let entry = log.sign(index).1;
            Signed {
                signer: log.log_key.node_id(),
                signature: log.log_key.sign(&entry.body),
                ..entry
            }
        })
        .collect();
    println!("{} cores", rayon::current_num_threads());
    for size in [size / 10, size] {
        log.grow_to(size)?;
        log.export(&export)?;
        for _ in 0..ROUNDS {
            let (peer, (took, peak)) = (ed25519_rate(&sample)?, verify(&hale, &export, &trust)?);
            let rate = size as f64 / took.as_secs_f64();
            let share = 100.0 * rate / peer;
            println!(
                "verify {size} entries: {rate:.0}/s, {share:.0} % of Ed25519 ({peer:.0}/s), peak {peak} kB"
            );
        }
    }

    let (note, incident) = (log.note(), format!("inc_{}", size / 4).parse()?);
    drop(log);
    let log = Segments::open(&segments, Options::default())?;
    let filter = Filter {
        incident: Some(incident),
        ..Filter::default()
    };
    compare_searches(&log, &filter)?;
    for _ in 0..ROUNDS {
        let (started, mut entries) = (Instant::now(), vec![]);
        for index in log.select(&filter, size)? {
            entries.extend(log.read(index..index + 1).next().transpose()?);
        }
        let proof = Proof::new(
            filter.incident.clone(),
            &entries,
            &log.membership()?,
            &note,
            &mut log.tree(),
        )?;
        let (bytes, took) = (serde_json::to_vec_pretty(&proof)?, started.elapsed());
        fs::write(&export, &bytes)?;
        verify(&hale, &export, &trust)?;
        println!(
            "prove {} of {size} entries: {took:.0?}, {} bytes",
            entries.len(),
            bytes.len()
        );
    }
    Ok(())
}
