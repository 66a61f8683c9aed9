//! The work of honest nodes: checkpoints, uploads, pruning and membership changes.

use super::{Failure, Host, World};
use crate::event::What;
use hale_audit::archive::History;
use hale_audit::merkle::{Subtrees, Tree};
use hale_audit::note::Note;
use hale_audit::voters::{self, VoterSet};
use hale_audit::{enrolment, removal};
use hale_consensus::checkpoints::plan::{self, Step};
use hale_model::ledger::Command;
use hale_model::{HostName, NodeId};

const MAX_HOSTS: usize = 7;

impl World {
    /// Takes the leader's next step. It may lose the leadership before it commits the result.
    pub(super) fn lead(&mut self, leader: usize) -> Result<(), Failure> {
        self.catch_up(leader, usize::MAX)?;
        let (key, now) = (self.hosts[&leader].key.clone(), self.now());
        let propose = |set: VoterSet| {
            Some(Command::Voters {
                entry: set.propose(None, now, &key),
            })
        };
        let command = match plan::next(&self.ledger, Some(&self.voter_keys())) {
            Step::Wait => None,
            Step::Found(voters) => {
                let (_, log_key, _) = self.create();
                let set = VoterSet::founding(1, log_key.node_id(), voters);
                self.log_keys.insert(set.log_key, log_key);
                propose(set)
            }
            Step::Propose(set) => propose(set),
            Step::HandOver { size, old, new } => {
                let tree = self.hosts[&leader].log.tree().tree(size)?;
                let note =
                    self.collect(tree, &Vec::from_iter(old.into_iter().chain([new])), None)?;
                note.map(|note| Command::Handover {
                    entry: voters::handover(&note, now, &key),
                })
            }
            Step::Cosign { size, set } => {
                let tree = self.hosts[&leader].log.tree().tree(size)?;
                let note = self.collect(tree, &[set], None)?;
                note.map(|note| Command::Checkpoint {
                    note: note.to_string(),
                })
            }
        };
        if let Some(command) = command.filter(|_| self.rng.chance(850)) {
            let is_handover = matches!(command, Command::Handover { .. });
            if self.commit(command) && is_handover {
                let count = self
                    .ledger
                    .cosigners()
                    .active
                    .as_ref()
                    .map_or(0, |a| a.set.voters.len());
                self.fault(&format!("handover to {count} voters"));
            }
        }
        Ok(())
    }

    fn voter_keys(&self) -> Vec<NodeId> {
        self.raft_voters
            .iter()
            .map(|n| self.hosts[n].key.node_id())
            .collect()
    }

    /// Asks the voters to cosign a tree, and returns the checkpoint if every set endorses it. Some
    /// are unreachable or lag. The host `compromised` signs without any check.
    pub(super) fn collect(
        &mut self,
        tree: Tree,
        sets: &[VoterSet],
        compromised: Option<usize>,
    ) -> Result<Option<Note>, Failure> {
        let mut note = Note::new(&sets[0].origin, tree);
        let line = sets[0]
            .log_verifier()
            .sign(&note, &self.log_keys[&sets[0].log_key], 0);
        note.signatures.push(line);
        for (number, host) in &mut self.hosts {
            let node = host.key.node_id();
            let Some((set, voter)) = sets.iter().find_map(|set| Some((set, set.voter(&node)?)))
            else {
                continue;
            };
            if self.rng.chance(700) {
                host.apply(&self.committed, usize::MAX)?;
            }
            let line = match compromised == Some(*number) {
                true => Some(set.cosigner(voter).sign(&note, &host.key, 1)),
                false => host.cosign(set, &note).filter(|_| self.rng.chance(900)),
            };
            note.signatures.extend(line);
        }
        if sets.iter().any(|set| set.endorses(&note).is_err()) {
            return Ok(None);
        }
        let (origin, Tree { size, root }) = (note.origin.clone(), tree);
        self.emit(What::Cosigned { origin, size, root });
        Ok(Some(note))
    }

    /// Uploads a segment. The writer may crash before it commits the receipt.
    pub(super) fn upload(&mut self, voter: usize) -> Result<(), Failure> {
        self.catch_up(voter, usize::MAX)?;
        let (host, archive) = (&self.hosts[&voter], &self.archives[0]);
        let Some(note) = host.ledger.checkpoint() else {
            return Ok(());
        };
        let cursor = archive.find_cursor(&host.log, &note.origin)?;
        let mut receipt = cursor.clone();
        if cursor.as_ref().is_none_or(|c| c.end < note.tree.size) {
            let mut history = History::new(&host.log, &self.archives);
            let target = (note.origin.as_str(), note.tree.size);
            receipt = Some(archive.upload(
                &mut history,
                cursor.as_ref(),
                target,
                Some(&note),
                self.now(),
            )?);
        }
        let node = host.key.node_id();
        if let Some(archived) = self.watch.scan(&self.dir.path().join("archive")) {
            self.emit(archived);
        }
        if let Some(mut receipt) = receipt.filter(|_| self.rng.chance(800)) {
            // The name must not depend on the temporary directory.
            receipt.destination = super::faults::DESTINATION.into();
            receipt.first = self
                .ledger
                .archive_cursor(&receipt.destination)
                .map_or(0, |c| c.end);
            self.commit(Command::Archived { node, receipt });
        }
        Ok(())
    }

    /// Prunes what the host's ledger reports as archived.
    pub(super) fn prune(&mut self, number: usize) -> Result<(), Failure> {
        let host = &self.hosts[&number];
        let cursor = host.ledger.archive_cursor(super::faults::DESTINATION);
        let (mut history, before) = (History::new(&host.log, &self.archives), host.log.pruned());
        host.log.summarize()?;
        let refused = loop {
            match history.prune_oldest(cursor.map_or(0, |c| c.end)) {
                Ok(true) => {}
                result => break result.is_err(),
            }
        };
        let entries = host.log.pruned();
        if entries > before {
            self.emit(What::Pruned {
                host: number,
                entries,
            });
        }
        if refused {
            self.fault("pruning refused");
        }
        Ok(())
    }

    /// Adds a member and returns its number.
    pub(super) fn enrol(&mut self) -> Result<usize, Failure> {
        let (number, key, dir) = self.create();
        let (node, host) = (key.node_id(), HostName::new(format!("host-{number}"))?);
        let sponsor = self.hosts.values().next().map_or(&key, |host| &host.key);
        let entry = enrolment::sign(node, &host, sponsor);
        self.commit(Command::Enrol {
            node,
            host: host.clone(),
            entry,
        });
        self.hosts
            .insert(number, Host::new(host, key, &dir, self.committed.len())?);
        Ok(number)
    }

    /// Gives the votes to 1, 3 or 5 random members. It usually waits for the previous handover.
    pub(super) fn change_voters(&mut self) -> Result<(), Failure> {
        if plan::is_behind(&self.ledger, &self.voter_keys()) && self.rng.chance(700) {
            return Ok(());
        }
        let count = self.pick(&[1, 3, 3, 5]);
        while self.hosts.len() < count || (self.hosts.len() < MAX_HOSTS && self.rng.chance(300)) {
            self.enrol()?;
        }
        self.raft_voters = self.hosts.keys().copied().collect();
        while self.raft_voters.len() > count {
            let at = self.rng.within(0, self.raft_voters.len() as u64);
            self.raft_voters.remove(at as usize);
        }
        Ok(())
    }

    /// Removes a member, which may be a voter or a cosigner.
    pub(super) fn remove(&mut self, number: usize) {
        let Some(by) = self.raft_voters.iter().find(|n| **n != number) else {
            return;
        };
        let host = &self.hosts[&number];
        let node = host.key.node_id();
        let entry = removal::sign(node, &host.name, "sim", "", self.now(), &self.hosts[by].key);
        let (by, reason) = ("sim".into(), String::new());
        if self.commit(Command::Remove {
            node,
            by,
            reason,
            entry,
        }) {
            self.hosts.remove(&number);
            self.raft_voters.retain(|n| *n != number);
        }
    }
}
