//! Resolves what a step would act on, and keeps an approved run within what the approver saw.

use super::attempt::blocking;
use super::{Context, Stop, Tools, file, process, text};
use crate::actions::ActionError::{self, Invalid};
use crate::journal::Phase;
use crate::run::{ActionResult, Perform};
use crate::{reach, review};
use hale_host::path::{self, Last};
use hale_model::targets::{
    FileSet, RuleKind, StepTargets, TargetProcess, TargetRule, Targets, path_label,
};
use hale_model::{Plan, Timestamp, redact};
use hale_playbooks::effects::Target;
use hale_playbooks::steps::file::FileOperation;
use hale_playbooks::steps::file::path::{PathOperation, PathStep};
use hale_playbooks::steps::{Server, Subject};
use hale_playbooks::{Env, Step, Template};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Beyond either limit, a plan describes a step's files as a [`FileSet`].
const MAX_LISTED_PATHS: usize = 100;
const MAX_LISTED_BYTES: usize = 6 << 10;
/// With a higher `limit`, a plan describes the processes of a step by a rule.
const MAX_LISTED_PROCESSES: u32 = 1000;

/// The rule of a step that selects its files or processes when it runs.
pub(crate) const ANY_MATCH: &str = "match";

/// The templates that are evaluated when a step runs, with the limit on their items.
pub(crate) type Rules = BTreeMap<String, TargetRule>;
/// Paths with the times of their last change.
pub(super) type Files = Vec<(PathBuf, Timestamp)>;

/// The targets that were approved for a run.
#[derive(Debug)]
pub struct Approved {
    targets: Targets,
    has_acted: AtomicBool,
}

impl Approved {
    /// Returns the targets of a plan, unless it runs without an approval.
    pub fn of(plan: &Plan) -> Option<Arc<Self>> {
        let (targets, has_acted) = (plan.targets.clone()?, AtomicBool::new(false));
        Some(Arc::new(Self { targets, has_acted }))
    }
}

impl Context {
    /// Returns the files and processes to which a step must limit its matches.
    pub(super) fn approved_matches(&self, perform: &Perform) -> Option<&StepTargets> {
        let approved = self
            .approved
            .as_ref()
            .filter(|_| perform.phase == Phase::Steps)?;
        let targets = approved.targets.get(&perform.step.name)?;
        (!targets.rules.contains_key(ANY_MATCH)).then_some(targets)
    }

    /// Returns how many matches a step may act on, if its approval has a rule instead of a list.
    pub(super) fn approved_limit(&self, perform: &Perform) -> Option<u32> {
        let targets = self.approved.as_ref()?.targets.get(&perform.step.name)?;
        Some(targets.rules.get(ANY_MATCH)?.limit)
    }
}

/// Counts a step's files against its approval, if it has one.
pub(super) struct Allowance<'a> {
    approved: Option<&'a StepTargets>,
    taken: u32,
    pub(super) refused: usize,
}

impl<'a> Allowance<'a> {
    pub(super) fn new(approved: Option<&'a StepTargets>) -> Self {
        Self {
            approved,
            taken: 0,
            refused: 0,
        }
    }

    /// Returns whether the step may act on one more file.
    pub(super) fn take(&mut self, path: &Path, changed_at: Timestamp) -> bool {
        let is_allowed = self.approved.is_none_or(|approved| {
            approved.has_file(path, changed_at)
                && approved.file_set.iter().all(|set| self.taken < set.count)
        });
        self.taken = self.taken.saturating_add(is_allowed.into());
        self.refused += usize::from(!is_allowed);
        is_allowed
    }
}

pub(super) fn file_time(seconds: i64, nanoseconds: i64) -> Timestamp {
    Timestamp::from_millis(
        seconds
            .saturating_mul(1000)
            .saturating_add(nanoseconds / 1_000_000),
    )
}

/// How to treat a `file` or `process` step that matches more than was approved. Such a step leaves
/// the new matches alone when it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewMatches {
    /// Any new match exceeds the approval.
    Refuse,
    /// They exceed it only if no approved match is left.
    Skip,
}

/// What a step would act on now.
#[derive(Debug, Clone)]
pub(crate) struct Resolved {
    /// Its rules hold the current numbers of items.
    pub(crate) targets: StepTargets,
    files: Files,
    can_skip: bool,
}

impl Resolved {
    /// Describes the first target or value that an approval does not cover.
    pub(crate) fn excess(&self, approved: &StepTargets, new: NewMatches) -> Option<String> {
        let now = &self.targets;
        if let Some(unit) = now.units.difference(&approved.units).next() {
            return Some(format!("would act on {unit}"));
        }
        if let Some(server) = now
            .server
            .as_ref()
            .filter(|_| now.server != approved.server)
        {
            return Some(format!("would act on the server {server}"));
        }
        let files = self
            .files
            .iter()
            .filter(|(path, at)| !approved.has_file(path, *at));
        let processes = now.processes.difference(&approved.processes);
        let total = self.files.len() + now.processes.len();
        let is_any_left = files.clone().count() + processes.clone().count() < total;
        let skips = new == NewMatches::Skip || approved.file_set.is_some();
        let processes = processes.map(|p| format!("process {} ({})", p.pid, p.name));
        let first = files
            .map(|(path, _)| path_label(path))
            .chain(processes)
            .next();
        if let Some(first) = first.filter(|_| !(self.can_skip && skips && is_any_left)) {
            return Some(format!("would act on {first}"));
        }
        let rules = now
            .rules
            .iter()
            .map(|(name, rule)| (rule.limit, approved.rules.get(name).map(|r| r.limit)));
        let set = approved.file_set.iter().filter(|_| !self.can_skip);
        let mut counts = rules.chain(set.map(|set| (self.files.len() as u32, Some(set.count))));
        if let Some((count, limit)) =
            counts.find_map(|(count, limit)| Some(count).zip(limit.filter(|l| count > *l)))
        {
            return Some(format!(
                "would act on {count} items instead of at most {limit}"
            ));
        }
        (now.action_digest != approved.action_digest).then(|| "would run with other values".into())
    }
}

impl Tools {
    /// Returns the result of a step that its run's approval does not cover.
    pub(super) async fn refuse_unapproved(
        &self,
        context: &Context,
        perform: &Perform,
        stop: &Stop,
    ) -> Option<ActionResult> {
        let (step, env) = (&perform.step, &perform.env);
        let is_bound = perform.phase == Phase::Steps && step.may_change();
        let approved = context.approved.as_ref().filter(|_| is_bound)?;
        let excess = match approved.targets.get(&step.name) {
            None => Some("had no known targets when it was approved".to_owned()),
            Some(targets) => {
                let now = match selects(step) {
                    true => self.resolve_values(context, step, env, &targets.rules),
                    false => self.resolve(context, step, env, &targets.rules, stop).await,
                };
                match now {
                    Ok(now) => now.excess(targets, NewMatches::Refuse),
                    Err(why) => return Some(ActionResult::failed(Value::Null, why)),
                }
            }
        };
        let has_acted = approved
            .has_acted
            .fetch_or(excess.is_none(), Ordering::Relaxed);
        let message = format!(
            "the step {}, and an approval covers only what its request showed; `hale playbook run` \
             plans it again",
            excess?
        );
        // After an earlier change, the step's `fail_action` decides on the rollback.
        let must_escalate = !has_acted && context.undo.is_empty();
        Some(ActionResult {
            must_escalate,
            ..ActionResult::failed(Value::Null, message)
        })
    }

    /// Returns what a step would act on. This changes nothing.
    pub(crate) async fn resolve(
        &self,
        context: &Context,
        step: &Step,
        env: &Env,
        rules: &Rules,
        stop: &Stop,
    ) -> Result<Resolved, ActionError> {
        let mut resolved = self.resolve_values(context, step, env, rules)?;
        let mut pids = vec![];
        match step.action.subject() {
            _ if rules.contains_key(ANY_MATCH) => {}
            Subject::Files(files) if matches!(files.operation, FileOperation::Sweep { .. }) => {
                let job = file::sweep::Job::new(self, files, env, stop)?;
                (resolved.files, resolved.targets.file_set) = job.survey().await?;
                return Ok(resolved);
            }
            Subject::Files(files) => {
                let wanted = file::Wanted::render(files, env)?;
                resolved.files = file::targets(wanted, &self.protected, stop).await?;
            }
            Subject::Paths(change) if !rules.contains_key(change.path.as_str()) => {
                resolved.files = real_paths(change, env).await?;
            }
            // A job keeps starting runs, and a program with this many processes keeps forking. The
            // criteria and a limit are therefore bound instead of the processes.
            Subject::Processes(matching)
                if matching.job.is_some() || matching.limit > MAX_LISTED_PROCESSES =>
            {
                let limit = process::targets(matching, env).await?.len() as u32;
                let rule = TargetRule {
                    kind: RuleKind::Numbers,
                    limit,
                };
                resolved.targets.rules.insert(ANY_MATCH.into(), rule);
            }
            Subject::Snapshot(restore) => {
                let (_, reverts) = Box::pin(super::restore::select(
                    self, context, &step.name, restore, env,
                ))
                .await?;
                let paths = reverts
                    .into_iter()
                    .map(|revert| revert.path)
                    .filter(|path| path.is_absolute());
                resolved.files = paths.map(|path| (path, Timestamp::default())).collect();
            }
            Subject::Processes(matching) => pids = process::matching(matching, env).await,
            _ if rules.is_empty() => pids = signaled(step, env),
            _ => {}
        }
        let processes = pids.into_iter().filter_map(process::read);
        resolved.targets.processes = processes.map(|p| identity(&p)).collect();
        list(&resolved.files, &mut resolved.targets);
        Ok(resolved)
    }

    /// Resolves everything but the files and processes.
    fn resolve_values(
        &self,
        context: &Context,
        step: &Step,
        env: &Env,
        rules: &Rules,
    ) -> Result<Resolved, ActionError> {
        let mut counts = rules.clone();
        for template in step.action.templates() {
            if let Some(count) = counts.get_mut(template.as_str()) {
                count.limit = item_count(template, env);
            }
        }
        let targets = StepTargets {
            units: reach::units(step, env)
                .into_iter()
                .filter(|_| rules.is_empty())
                .collect(),
            paths: [].into(),
            file_set: None,
            processes: [].into(),
            server: self.server(context, step, env)?,
            action_digest: review::action_digest(step, env, rules).map_err(Invalid)?,
            rules: counts,
        };
        Ok(Resolved {
            targets,
            files: vec![],
            can_skip: selects(step),
        })
    }

    fn server(
        &self,
        context: &Context,
        step: &Step,
        env: &Env,
    ) -> Result<Option<String>, ActionError> {
        let target = || crate::facts::target(env);
        let Subject::Database(server) = step.action.subject() else {
            return Ok(None);
        };
        let words = match server {
            Server::Postgres(database) => {
                let (databases, service) =
                    (&self.resources.clients.postgres, context.service.as_ref());
                let name = database.map(|d| text(d, env)).transpose()?;
                let url = self.database_urls.get(
                    databases
                        .choose(name.as_deref(), service)
                        .map_err(|e| Invalid(e.to_string()))?,
                );
                url.map(|url| vec![url.clone()])
            }
            Server::LocalPostgres(step) => Some(super::sql_query::owner(step, env)?.server()),
            Server::Mysql => (self.resources.clients.mysql(&target()))
                .map(|found| [vec![found.server.client], found.server.connect].concat()),
            Server::Redis => (self.resources.clients.redis(&target()))
                .map(|found| vec![found.server.address().to_owned()]),
        };
        let redacted = serde_json::from_value::<Vec<String>>(redact::value(json!(words)));
        Ok(redacted.ok().map(|words| words.join(" ")))
    }
}

/// Returns whether a step searches for its files or processes itself.
pub(crate) fn selects(step: &Step) -> bool {
    matches!(
        step.action.subject(),
        Subject::Files(_) | Subject::Processes(_)
    )
}

/// Returns the number of items in a template's value, or 0 if it has none yet.
pub(crate) fn item_count(template: &Template, env: &Env) -> u32 {
    let count = |value: Value| value.as_array().map_or(1, Vec::len) as u32;
    template.render(env).map_or(0, count)
}

pub(super) fn identity(process: &hale_host::proc::Process) -> TargetProcess {
    TargetProcess {
        pid: process.pid,
        name: redact::text(&process.name).replace(char::is_control, "?"),
        started_ticks: process.started_ticks,
    }
}

/// Adds to a result the number of matches that an approval did not cover.
pub(super) fn note_unapproved(mut done: ActionResult, count: usize) -> ActionResult {
    if count > 0 {
        done.result["unapproved"] = count.into();
        done.message += &format!("; left {count} alone that the approval request did not show");
    }
    done
}

/// Returns the processes that a command such as `kill` names.
fn signaled(step: &Step, env: &Env) -> Vec<i32> {
    let effects = step.effects(env);
    let pids = |target: &Target| match target {
        Target::Pids(pids) => pids.clone(),
        Target::Named(name) => process::named(name).unwrap_or_default(),
        _ => vec![],
    };
    effects
        .iter()
        .filter_map(crate::guards::target_of)
        .flat_map(pids)
        .collect()
}

/// Returns where the paths of a reversible change lead, so that a link cannot redirect it later.
async fn real_paths(change: &PathStep, env: &Env) -> Result<Files, ActionError> {
    let names = match file::Selection::render(&change.path, env)? {
        file::Selection::Glob(name) => vec![name],
        file::Selection::List(names) => names,
    };
    let follows = !matches!(
        change.operation,
        PathOperation::Symlink { .. } | PathOperation::MoveAside { .. }
    );
    blocking(move || {
        let mut files = BTreeMap::new();
        for name in names {
            let name = Path::new(&name);
            files.extend(real_path(name, Last::Keep));
            files.extend(real_path(name, Last::Follow).filter(|_| follows));
        }
        Ok(Vec::from_iter(files))
    })
    .await
}

/// Resolves as much of a path as leads somewhere now, since an earlier step may replace the rest.
/// Also returns when the file was written.
fn real_path(name: &Path, last: Last) -> Option<(PathBuf, Timestamp)> {
    if let Ok(found) = path::resolve(name, last) {
        let written = found.metadata().map_or(0, MetadataExt::mtime);
        return Some((found.path(), Timestamp::from_secs(written)));
    }
    name.ancestors().skip(1).find_map(|above| {
        let base = path::resolve(above, Last::Follow).ok()?.path();
        Some((
            base.join(name.strip_prefix(above).ok()?),
            Timestamp::from_secs(0),
        ))
    })
}

fn list(files: &Files, targets: &mut StepTargets) {
    let bytes: usize = files.iter().map(|(path, _)| path.as_os_str().len()).sum();
    if files.len() <= MAX_LISTED_PATHS && bytes <= MAX_LISTED_BYTES {
        targets.paths = files.iter().map(|(path, _)| path_label(path)).collect();
    } else if let Some((newest, changed_until)) = files.iter().max_by_key(|(_, at)| at) {
        let holds_all =
            |directory: &&Path| files.iter().all(|(path, _)| path.starts_with(directory));
        targets.file_set = Some(FileSet {
            directory: path_label(newest.ancestors().find(holds_all).unwrap_or(Path::new("/"))),
            count: files.len() as u32,
            changed_until: *changed_until,
        });
    }
}
