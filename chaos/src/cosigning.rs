//! Simulates checkpoints, the archive and pruning while voters change, lag, lie and are recovered.
//!
//! The ledger, the leader's plan, the voters' signing rule, the segment files and the archive protocol
//! are the product's. Raft is reduced to one list of committed commands, which hosts apply with delays.

mod faults;
mod host;
mod leader;

use crate::archived::{self, ArchiveWatch};
use crate::event::{Happened, What};
use crate::rng::Rng;
use hale_audit::archive::Archive;
use hale_consensus::Ledger;
use hale_consensus::ledger::RULES;
use hale_model::ledger::{Answer, Command, EntryKind, Signed};
use hale_model::{Keypair, NodeId, Timestamp};
use host::Host;
use std::collections::BTreeMap;
use std::error::Error;
use std::path::PathBuf;
use tempfile::TempDir;

/// The number of steps in a simulation. A step stands for one second.
const STEPS: u64 = 240;

/// A failure of the product or of the file system, which ends the simulation.
type Failure = Box<dyn Error>;

struct World {
    rng: Rng,
    now_ms: u64,
    events: Vec<Happened>,
    committed: Vec<Command>,
    /// The ledger after all committed commands.
    ledger: Ledger,
    /// The members, by number.
    hosts: BTreeMap<usize, Host>,
    raft_voters: Vec<usize>,
    log_keys: BTreeMap<NodeId, Keypair>,
    /// The number of hosts, disks and log keys created so far.
    created: usize,
    archives: [Archive; 1],
    watch: ArchiveWatch,
    dir: TempDir,
}

/// Runs the simulation of a seed and returns its events. A step that fails in a way that no fault
/// explains ends it with [`What::Failed`].
pub fn run(seed: u64) -> Vec<Happened> {
    let mut events = vec![];
    if let Err(error) = World::simulate(seed, &mut events) {
        let at_ms = events.last().map_or(0, |last| last.at_ms);
        let error = error.to_string();
        let what = What::Failed { error };
        events.push(Happened { at_ms, what });
    }
    events
}

impl World {
    fn simulate(seed: u64, events: &mut Vec<Happened>) -> Result<(), Failure> {
        // The segment files are synced often, which is free in memory.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
        let mut world = Self {
            rng: Rng::new(seed),
            now_ms: 0,
            events: vec![],
            committed: vec![],
            ledger: Ledger::default(),
            hosts: BTreeMap::new(),
            raft_voters: vec![],
            log_keys: BTreeMap::new(),
            created: 0,
            archives: [Archive::directory(&dir.path().join("archive"))],
            watch: ArchiveWatch::default(),
            dir,
        };
        world.commit(Command::Rules { version: RULES });
        let founder = world.enrol()?;
        world.raft_voters.push(founder);
        let result = (0..STEPS).try_for_each(|step| {
            world.now_ms = step * 1000;
            world.step()
        });
        *events = world.events;
        result
    }

    fn step(&mut self) -> Result<(), Failure> {
        let host = self.pick(&Vec::from_iter(self.hosts.keys().copied()));
        let voter = self.pick(&self.raft_voters.clone());
        match self.rng.within(0, 100) {
            0..20 => self.write(host),
            20..50 => self.lead(voter)?,
            50..62 => {
                let commands = self.rng.within(1, 8) as usize;
                self.catch_up(host, commands)?;
            }
            62..70 => self.upload(voter)?,
            70..78 => self.prune(host)?,
            78..86 => self.change_voters()?,
            86..89 => self.remove(host),
            89..92 => self.cosign_stale_tree(host)?,
            92..95 => self.cosign_forged_tree(voter)?,
            95..97 => self.forge_receipt(voter),
            97..99 => self.recover(host)?,
            _ => self.restore(host)?,
        }
        Ok(())
    }

    fn pick(&mut self, among: &[usize]) -> usize {
        among[self.rng.within(0, among.len() as u64) as usize]
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.now_ms.cast_signed())
    }

    fn emit(&mut self, what: What) {
        let at_ms = self.now_ms;
        self.events.push(Happened { at_ms, what });
    }

    fn fault(&mut self, fault: &str) {
        let fault = fault.to_owned();
        self.emit(What::Fault { fault });
    }

    /// Returns an unused number, with a key and a directory for it.
    fn create(&mut self) -> (usize, Keypair, PathBuf) {
        self.created += 1;
        let seed = hale_model::Digest::of(&self.created.to_be_bytes());
        let dir = self.dir.path().join(self.created.to_string());
        (self.created, Keypair::from_seed(seed.as_bytes()), dir)
    }

    /// Commits a command, and returns whether the ledger accepted it.
    fn commit(&mut self, command: Command) -> bool {
        self.committed.push(command.clone());
        let applied = self.ledger.apply(self.committed.len() as u64, command);
        if let Some(first) = applied.entries.first().map(|entry| entry.index) {
            let leaves = applied.entries.iter().map(archived::leaf).collect();
            self.emit(What::Logged { first, leaves });
        }
        !matches!(applied.answer, Answer::Refused(_))
    }

    fn catch_up(&mut self, host: usize, commands: usize) -> Result<(), Failure> {
        let host = self.hosts.get_mut(&host).ok_or("unknown host")?;
        host.apply(&self.committed, commands)
    }

    fn write(&mut self, host: usize) {
        let body = format!(r#"{{"at":"{}"}}"#, self.now()).into_bytes();
        let entry = Signed::new(EntryKind::Record, body, &self.hosts[&host].key);
        self.commit(Command::Append { entry });
    }
}
