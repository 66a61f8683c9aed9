//! Follows log files by device and inode, across rotation, truncation and restarts of the node.

mod find;
mod positions;
mod sink;
mod tail;

use crate::config::{LimitsConfig, LogConfig};
use crate::fold::Origin;
use crate::limits::Drops;
use crate::sensors::status::Status;
use crate::sensors::{Found, Sensor, blocking, lock};
use crate::sources::syslog::Router;
use find::{Candidate, FileId};
use hale_model::Timestamp;
use hale_model::error::with_causes;
use positions::Positions;
use sink::{Lines, Sink};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tail::Tail;

/// A renamed or deleted file is read for this many cycles, until its writer has reopened the log.
const GRACE_CYCLES: u32 = 10;

/// All followed files.
#[derive(Debug)]
pub struct Logs {
    follower: Arc<Mutex<Follower>>,
}

#[derive(Debug)]
struct Follower {
    configs: Vec<LogConfig>,
    limits: LimitsConfig,
    sink: Sink,
    /// One for each of `configs`.
    status: Vec<Status>,
    tails: BTreeMap<FileId, Followed>,
    /// The file that stores the positions, and its contents when the sensor started.
    positions_file: Option<PathBuf>,
    before: Positions,
    saved: Positions,
    started: bool,
}

#[derive(Debug)]
struct Followed {
    tail: Tail,
    /// The index of the file's configuration.
    config: usize,
    lines: Lines,
    /// The number of cycles since a configured path last matched the file.
    gone: u32,
}

impl Followed {
    /// Returns whether rotation could have given a copy of this file the name of `other`.
    fn is_original_of(&self, other: &Path) -> bool {
        find::is_rotated_name(self.tail.path(), other)
    }
}

impl Logs {
    /// Creates the sensor. Without a `positions_file`, a restart begins at the end of each log.
    pub fn new(
        configs: Vec<LogConfig>,
        limits: LimitsConfig,
        positions_file: Option<PathBuf>,
    ) -> Self {
        let before = positions_file
            .as_deref()
            .map(Positions::load)
            .unwrap_or_default();
        let sink = Sink::new(&configs, &limits);
        let status = configs.iter().map(|c| Status::new("logs", &c.path));
        let follower = Follower {
            status: status.collect(),
            configs,
            limits,
            sink,
            tails: BTreeMap::new(),
            positions_file,
            saved: before.clone(),
            before,
            started: false,
        };
        Self {
            follower: Arc::new(Mutex::new(follower)),
        }
    }
}

#[async_trait::async_trait]
impl Sensor for Logs {
    async fn read(&mut self, at: Timestamp) -> Found {
        blocking(&self.follower, move |f| f.read(at))
            .await
            .unwrap_or_default()
    }

    async fn commit(&mut self) {
        let _ = blocking(&self.follower, Follower::commit).await;
    }

    fn set_router(&mut self, router: &Router) {
        lock(&self.follower).sink.router.clone_from(router);
    }

    fn paths(&self) -> Vec<PathBuf> {
        let follower = lock(&self.follower);
        let tails = follower.tails.values();
        tails.map(|f| f.tail.path().to_owned()).collect()
    }
}

impl Follower {
    fn read(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        self.restart_truncated();
        let mut failures = self.find(&mut found.drops);
        for followed in self.tails.values_mut() {
            let (config, lines) = (&self.configs[followed.config], &mut followed.lines);
            let sink = &mut self.sink;
            sink.follow(config, lines);
            let mut take = |line: &str| sink.take(config, lines, line, at);
            let read = followed
                .tail
                .read(&self.limits, &mut found.drops, &mut take);
            let failure = read
                .err()
                .map(|e| format!("cannot read {}: {e}", lines.origin.path));
            if let Some(failure) = failure.or_else(|| lines.mismatch(config)) {
                failures[followed.config] = Some(failure);
            }
        }
        self.close_removed(at);
        self.started = true;
        self.sink.flush(at, &mut found);
        for (i, (status, failure)) in self.status.iter_mut().zip(failures).enumerate() {
            let is_idle = failure.is_none() && self.tails.values().all(|f| f.config != i);
            status.set(failure);
            found
                .status
                .push(match is_idle && self.configs[i].is_directory {
                    true => status.get().with_detail("it has no further log file"),
                    false => status.get(),
                });
        }
        found
    }

    /// Starts to follow new files. Returns the failure, if any, of each configured path.
    fn find(&mut self, drops: &mut Drops) -> Vec<Option<String>> {
        for followed in self.tails.values_mut() {
            followed.gone += 1;
        }
        // A file that is configured by name keeps its settings if it is also in a directory.
        let mut order: Vec<usize> = (0..self.configs.len()).collect();
        order.sort_by_key(|i| self.configs[*i].is_directory);
        let mut failures = vec![None; order.len()];
        for i in order {
            failures[i] = self.find_files(i, drops).err();
        }
        failures
    }

    fn find_files(&mut self, index: usize, drops: &mut Drops) -> Result<(), String> {
        let mut found = find::files(&self.configs[index])?;
        let mut left_out = find::keep_newest(&mut found, self.limits.files);
        let mut result = Ok(());
        for candidate in found {
            if let Some(followed) = self.tails.get_mut(&candidate.id) {
                followed.gone = 0;
            } else if self.tails.len() < self.limits.files {
                result = result.and(self.begin(index, &candidate));
            } else {
                left_out += 1;
            }
        }
        if left_out > 0 {
            drops.add("log_files", left_out as u64);
            return Err("too many files; raise telemetry.limits.files".to_owned());
        }
        result
    }

    fn begin(&mut self, index: usize, candidate: &Candidate) -> Result<(), String> {
        let config = &self.configs[index];
        let path = candidate.path.to_string_lossy().into_owned();
        let from_start = config.from_beginning || self.started || self.before.knows(&config.path);
        let known = self.before.of(candidate.id).cloned();
        let origin = Origin {
            path: path.clone(),
            service: config.service.clone(),
            min_level: config.min_level,
        };
        if !self.started && known.is_none() {
            // It was rotated while this node was down, so its predecessor can have unread lines.
            self.begin_predecessor(index, &candidate.path, &origin);
        }
        let tail = Tail::open(
            candidate,
            known.as_ref(),
            from_start,
            self.limits.line_bytes,
        );
        let tail = tail.map_err(|e| format!("cannot open {path}: {e}"))?;
        let is_original = |f: &Followed| f.is_original_of(&candidate.path) && f.tail.covers(&tail);
        // The lines of a copy are read from the original, until that is truncated.
        if known.is_some() || !from_start || !self.tails.values().any(is_original) {
            self.follow(candidate.id, tail, index, origin, 0);
            self.restart_if_truncated(candidate.id);
        }
        Ok(())
    }

    fn follow(&mut self, id: FileId, tail: Tail, config: usize, origin: Origin, gone: u32) {
        let lines = Lines::new(origin, &self.configs[config], &self.limits);
        let followed = Followed {
            tail,
            config,
            lines,
            gone,
        };
        self.tails.insert(id, followed);
    }

    fn begin_predecessor(&mut self, config: usize, at: &Path, origin: &Origin) {
        let Some(known) = self.before.of_path(&origin.path).cloned() else {
            return;
        };
        let is_wanted = |c: &Candidate| c.id == known.id() && !self.tails.contains_key(&c.id);
        let Some(renamed) = find::neighbors(at).find(is_wanted) else {
            return;
        };
        if let Ok(tail) = Tail::open(&renamed, Some(&known), false, self.limits.line_bytes) {
            self.follow(renamed.id, tail, config, origin.clone(), 1);
        }
    }

    /// Handles rotation by `copytruncate`, which can also overwrite an earlier copy.
    fn restart_truncated(&mut self) {
        let truncated = self.tails.iter().filter(|(_, f)| f.tail.is_truncated());
        let truncated: Vec<_> = truncated
            .map(|(id, f)| (*id, f.tail.path().to_owned()))
            .collect();
        for (id, path) in &truncated {
            if self.tails.values().any(|f| f.is_original_of(path)) {
                self.tails.remove(id);
            }
        }
        for (id, _) in truncated {
            self.restart_if_truncated(id);
        }
    }

    /// Reads a truncated file from its start, and from its copy the lines that were still unread.
    fn restart_if_truncated(&mut self, id: FileId) {
        let Some(original) = self.tails.get(&id).filter(|f| f.tail.is_truncated()) else {
            return;
        };
        let is_new = |c: &Candidate| !self.tails.contains_key(&c.id);
        let near = find::neighbors(original.tail.path());
        let matching = find::files(&self.configs[original.config]).unwrap_or_default();
        let mut copies: Vec<_> = near.chain(matching).filter(is_new).collect();
        copies.retain(|copy| original.is_original_of(&copy.path));
        copies.sort_by_key(|copy| std::cmp::Reverse(copy.modified));
        let continued = |copy: &Candidate| Some((copy.id, original.tail.continue_in(copy)?));
        if let Some((copy, tail)) = copies.iter().find_map(continued) {
            self.follow(
                copy,
                tail,
                original.config,
                original.lines.origin.clone(),
                1,
            );
        }
        if let Some(original) = self.tails.get_mut(&id) {
            original.tail.restart();
        }
    }

    /// Closes the files that have been gone for a while and are fully read.
    fn close_removed(&mut self, at: Timestamp) {
        let (sink, configs) = (&mut self.sink, &self.configs);
        self.tails.retain(|_, followed| {
            let stays = followed.gone < GRACE_CYCLES || !followed.tail.is_at_end();
            if !stays {
                let (config, lines) = (&configs[followed.config], &mut followed.lines);
                followed
                    .tail
                    .finish(&mut |line| sink.take(config, lines, line, at));
            }
            stays
        });
    }

    fn commit(&mut self) {
        let Some(path) = &self.positions_file else {
            return;
        };
        let files = self
            .tails
            .iter()
            .map(|(id, f)| f.tail.position(*id, &f.lines.origin.path));
        let patterns = self.configs.iter().map(|c| c.path.clone());
        let now = Positions::new(patterns.collect(), files.collect());
        if now == self.saved {
            return;
        }
        match now.save(path) {
            Ok(()) => self.saved = now,
            Err(e) => {
                tracing::warn!(error = %with_causes(&e), "failed to save log positions; lines may be read twice after a restart")
            }
        }
    }
}
