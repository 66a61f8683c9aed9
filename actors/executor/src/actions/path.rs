//! The `file` operations that roll themselves back.

mod attributes;
mod content;
mod create;
mod entry;
pub(super) mod revert;
pub(super) mod tree;

use super::attempt::blocking;
use super::file::Selection;
use super::{Attempt, Tried, undo};
use crate::actions::ActionError::{self, Failed, Invalid, Refused};
use crate::run::ActionResult;
use attributes::{Change, Wanted};
use entry::Entry;
use hale_host::path::{Access, Last};
use hale_model::{Digest, StepStatus};
use hale_playbooks::Template;
use hale_playbooks::steps::file::path::{PathOperation, PathStep};
use rustix::fs::{AtFlags, Mode, RenameFlags, mkdirat, renameat_with, unlinkat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::path::{Path, PathBuf};

pub(super) use entry::mount_point;

const DEFAULT_DIRECTORY_MODE: u32 = 0o755;
const DEFAULT_LIMIT: u32 = 1000;
/// The limit for operations that write to the journal once for each path.
const MAX_PATHS: usize = 100;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    Attributes(Vec<Change>),
    Content(content::Patch),
    Directory {
        path: PathBuf,
        exists: bool,
    },
    /// The file with this content does not exist.
    Absent {
        path: PathBuf,
        content: Digest,
    },
    /// The link that points to `from` points to `to`. `None` stands for no link.
    Link {
        path: PathBuf,
        from: Option<PathBuf>,
        to: Option<PathBuf>,
    },
    /// The entry at `from` is at `to`.
    Moved {
        from: PathBuf,
        to: PathBuf,
    },
    Rejected(Box<revert::Rejected>),
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &PathStep) -> Tried {
    let validator = attempt.argv(step.validator())?;
    let paths = paths(attempt, &step.path)?;
    let done = match &step.operation {
        PathOperation::Owner {
            owner,
            recursive,
            limit,
        } => {
            let wanted = Wanted::parse(attempt, Some(owner), None).await?;
            set_attributes(attempt, paths, wanted, *recursive, *limit).await?
        }
        PathOperation::Mode {
            mode,
            recursive,
            limit,
        } => {
            let wanted = Wanted::parse(attempt, None, Some(mode)).await?;
            set_attributes(
                attempt,
                paths,
                wanted,
                *recursive,
                limit.unwrap_or(DEFAULT_LIMIT),
            )
            .await?
        }
        operation => change_each(attempt, paths, operation).await?,
    };
    // An earlier attempt may have been interrupted between its change and the validation.
    let name = &attempt.perform.step.name;
    if validator.is_empty() || attempt.context.undo.of_step(name).is_empty() {
        return Ok(done);
    }
    let changed = self::paths(attempt, &step.path)?;
    let mut verdict = super::service::config_test::validate(attempt, validator, changed).await;
    if verdict.status == StepStatus::Success {
        return Ok(done);
    }
    verdict.message = match attempt.restore(name).await {
        Ok(_) => format!(
            "{}; restored {}",
            verdict.message,
            self::name(&self::paths(attempt, &step.path)?)
        ),
        Err(why) => format!("{}; {why}", verdict.message),
    };
    Ok(verdict)
}

fn paths(attempt: &Attempt<'_>, template: &Template) -> Result<Vec<PathBuf>, ActionError> {
    Ok(match Selection::render(template, attempt.env)? {
        Selection::Glob(path) => vec![path.into()],
        Selection::List(paths) => paths.into_iter().map(PathBuf::from).collect(),
    })
}

fn name(paths: &[PathBuf]) -> String {
    match paths {
        [one] => one.display().to_string(),
        _ => format!("{} paths", paths.len()),
    }
}

async fn change_each(
    attempt: &Attempt<'_>,
    paths: Vec<PathBuf>,
    operation: &PathOperation,
) -> Tried {
    if paths.len() > MAX_PATHS {
        return Err(Refused(format!(
            "`path` has {} items, but the limit is {MAX_PATHS}",
            paths.len()
        )));
    }
    let (mut all, mut count) = (vec![], 0);
    for path in paths {
        let one = change_one(attempt, path, operation).await?;
        count += one.result["count"].as_u64().unwrap_or(0);
        all.push(one);
    }
    if let [_] = all.as_slice() {
        return Ok(all.remove(0));
    }
    let result = json!({"changed": count > 0, "count": count});
    Ok(ActionResult::success(
        result,
        format!("made {count} changes to {} paths", all.len()),
    ))
}

async fn change_one(attempt: &Attempt<'_>, path: PathBuf, operation: &PathOperation) -> Tried {
    match operation {
        PathOperation::Directory { owner, mode } => {
            let wanted = Wanted::parse(attempt, owner.as_ref(), mode.as_ref()).await?;
            directory(attempt, path, wanted).await
        }
        PathOperation::MoveAside { to } => {
            let to = to.as_ref().map(|to| attempt.text(to)).transpose()?;
            move_aside(attempt, path, to).await
        }
        PathOperation::Edit {
            pattern,
            line,
            append,
            ..
        } => {
            let edit = content::Edit::lines(&attempt.text(pattern)?, attempt.text(line)?, *append)?;
            self::edit(attempt, path, edit).await
        }
        PathOperation::Replace {
            pattern,
            replacement,
            ..
        } => {
            let edit =
                content::Edit::matches(&attempt.text(pattern)?, &attempt.text(replacement)?)?;
            self::edit(attempt, path, edit).await
        }
        PathOperation::Write {
            content,
            owner,
            mode,
            ..
        } => {
            let wanted = Wanted::parse(attempt, owner.as_ref(), mode.as_ref()).await?;
            create::write(attempt, path, attempt.text(content)?, wanted).await
        }
        PathOperation::Copy {
            source,
            owner,
            mode,
            ..
        } => {
            let wanted = Wanted::parse(attempt, owner.as_ref(), mode.as_ref()).await?;
            let sources: Result<Vec<_>, _> = source.iter().map(|one| paths(attempt, one)).collect();
            create::copy(attempt, path, sources?.concat(), wanted).await
        }
        PathOperation::Symlink { target } => {
            create::symlink(attempt, path, attempt.text(target)?.into()).await
        }
        PathOperation::Owner { .. } | PathOperation::Mode { .. } => Err(Invalid(
            "internal error: operation dispatched to the wrong handler".into(),
        )),
    }
}

fn counted(count: usize, message: String) -> ActionResult {
    ActionResult::success(json!({"changed": count > 0, "count": count}), message)
}

/// Runs file system calls that need the list of protected directories.
pub(super) async fn with_protected<T: Send + 'static>(
    attempt: &Attempt<'_>,
    work: impl FnOnce(&[PathBuf]) -> Result<T, ActionError> + Send + 'static,
) -> Result<T, ActionError> {
    let protected = attempt.tools.protected.clone();
    blocking(move || work(&protected)).await
}

async fn change(
    attempt: &Attempt<'_>,
    previous: State,
    wanted: State,
) -> Result<bool, ActionError> {
    let (previous, wanted) = (undo::State::Path(previous), undo::State::Path(wanted));
    attempt.change(previous, wanted).await
}

async fn set_attributes(
    attempt: &Attempt<'_>,
    paths: Vec<PathBuf>,
    wanted: Wanted,
    is_recursive: bool,
    limit: u32,
) -> Tried {
    let (name, described) = (name(&paths), wanted.to_string());
    let plan = move |protected: &[PathBuf]| {
        attributes::plan(&paths, &wanted, is_recursive, limit as usize, protected)
    };
    let (changes, skipped) = with_protected(attempt, plan).await?;
    let count = changes.len();
    let previous = State::Attributes(changes.iter().rev().map(Change::reversed).collect());
    let changed = change(attempt, previous, State::Attributes(changes)).await?;
    let message = match count {
        0 => format!("{name} needs no change"),
        _ if is_recursive => format!("set {described} on {count} files in {name}"),
        _ => format!("set {described} on {name}"),
    };
    let result = json!({"changed": changed, "count": count, "skipped": skipped});
    Ok(ActionResult::success(result, message))
}

async fn directory(attempt: &Attempt<'_>, path: PathBuf, wanted: Wanted) -> Tried {
    let requested = path.clone();
    let missing =
        with_protected(attempt, move |p| entry::missing_directories(&requested, p)).await?;
    for (at, new) in missing.iter().enumerate() {
        let state = |exists| State::Directory {
            path: new.clone(),
            exists,
        };
        change(attempt, state(false), state(true)).await?;
        // An explicit mode overrides the node's umask.
        let own = if at + 1 == missing.len() {
            wanted.clone()
        } else {
            Wanted::default()
        };
        let own = own.or_mode(DEFAULT_DIRECTORY_MODE);
        set_attributes(attempt, vec![new.clone()], own, false, 1).await?;
    }
    if missing.is_empty() {
        return set_attributes(attempt, vec![path], wanted, false, 1).await;
    }
    let result = json!({"changed": true, "count": missing.len(), "skipped": 0});
    Ok(ActionResult::success(
        result,
        format!("created {}", path.display()),
    ))
}

async fn move_aside(attempt: &Attempt<'_>, path: PathBuf, directory: Option<String>) -> Tried {
    let suffix = format!(".hale-{}", attempt.context.execution);
    let (from, to, exists, was_moved) = with_protected(attempt, move |protected| {
        let from = Entry::open(&path, Last::Keep, Access::Replace, protected)?;
        let beside = directory.map_or(from.path.clone(), |to| Path::new(&to).join(&from.name));
        let to =
            Entry::open(&beside, Last::Keep, Access::Replace, protected)?.with_suffix(&suffix)?;
        // The rollback would put back whatever another user had left there.
        if to.path.parent() != from.path.parent() && !to.is_in_own_directory() {
            return Err(from.error("move", "another user can write to the directory `to`"));
        }
        let (exists, was_moved) = (from.stat()?.is_some(), to.stat()?.is_some());
        Ok((from.path, to.path, exists, was_moved))
    })
    .await?;
    let (old, new) = (from.display().to_string(), to.display().to_string());
    let (changed, moved_to, message) = match (exists, was_moved) {
        (true, true) => return Err(Failed(format!("failed to move {old}: {new} exists"))),
        (false, true) => (
            false,
            new.as_str(),
            format!("{old} was already moved to {new}"),
        ),
        (false, false) => (false, "", format!("{old} does not exist")),
        (true, false) => {
            let previous = State::Moved {
                from: to.clone(),
                to: from.clone(),
            };
            let changed = change(attempt, previous, State::Moved { from, to }).await?;
            (changed, new.as_str(), format!("moved {old} to {new}"))
        }
    };
    let result = json!({"changed": changed, "count": u8::from(changed), "moved_to": moved_to});
    Ok(ActionResult::success(result, message))
}

async fn edit(attempt: &Attempt<'_>, path: PathBuf, edit: content::Edit) -> Tried {
    let name = path.display().to_string();
    let earlier = attempt.context.undo.of_step(&attempt.perform.step.name);
    let plan = move |protected: &[PathBuf]| {
        let entry = Entry::open(&path, Last::Follow, Access::Write, protected)?;
        // A repeated attempt must not insert its text twice.
        let is_done = |state: &undo::State| matches!(state, undo::State::Path(State::Content(patch)) if patch.applies_to(&entry));
        let is_done = matches!(edit, content::Edit::Matches { .. }) && earlier.iter().any(is_done);
        (!is_done).then(|| edit.plan(&entry)).transpose()
    };
    let Some((previous, wanted)) = with_protected(attempt, plan).await? else {
        return Ok(counted(0, format!("{name} was already changed")));
    };
    let count = wanted.line_count().max(previous.line_count());
    change(attempt, State::Content(previous), State::Content(wanted)).await?;
    Ok(counted(count, format!("changed {count} lines in {name}")))
}

pub(super) async fn set(attempt: &Attempt<'_>, state: State) -> Result<bool, ActionError> {
    with_protected(attempt, move |protected| match state {
        State::Attributes(changes) => attributes::apply(&changes, protected),
        State::Content(patch) => patch.apply(protected),
        State::Directory { path, exists } => set_directory(&path, exists, protected),
        State::Absent { path, content } => create::remove(&path, content, protected),
        State::Link { path, from, to } => create::set_link(&path, from, to, protected),
        State::Moved { from, to } => rename(&from, &to, protected),
        State::Rejected(rejected) => rejected.put_back(protected),
    })
    .await
}

fn set_directory(path: &Path, exists: bool, protected: &[PathBuf]) -> Result<bool, ActionError> {
    let Some(entry) = Entry::find(path, Last::Keep, Access::Replace, protected)? else {
        return Ok(false);
    };
    let (verb, done) = match exists {
        true => ("create", mkdirat(&entry.directory, &entry.name, Mode::RWXU)),
        false => (
            "remove",
            unlinkat(&entry.directory, &entry.name, AtFlags::REMOVEDIR),
        ),
    };
    match done {
        Err(Errno::NOENT) if !exists => Ok(false),
        done => done.map(|()| true).map_err(|e| entry.error(verb, e)),
    }
}

/// Renames an entry. One that has taken the new name meanwhile is kept as `FROM.new`.
fn rename(from: &Path, to: &Path, protected: &[PathBuf]) -> Result<bool, ActionError> {
    let from = Entry::open(from, Last::Keep, Access::Replace, protected)?;
    let to = Entry::open(to, Last::Keep, Access::Replace, protected)?;
    let rename = |from: &Entry, to: &Entry| {
        let flags = RenameFlags::NOREPLACE;
        renameat_with(&from.directory, &from.name, &to.directory, &to.name, flags)
            .map_err(|e| from.error("move", e))
    };
    if from.stat()?.is_none() {
        return Ok(false);
    }
    if to.stat()?.is_some() {
        rename(&to, &from.with_suffix(".new")?)?;
    }
    rename(&from, &to).map(|()| true)
}
