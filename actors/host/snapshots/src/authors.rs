//! Finds an editor, a deploy or a package manager that is at work on some paths. This blocks.

use crate::known_good::running::start_of;
use crate::known_good::{self, Revert, Snapshot};
use hale_host::proc::{self, Process};
use hale_host::work::operator::scripts::{EDITORS, language, script_text};
use hale_host::work::packages;
use hale_host::{Optional, ReadError, files, path};
use hale_model::Timestamp;
use hale_model::change::Part;
use hale_model::deploy::ID_VARIABLE;
use hale_model::products::roles::is_system_unit;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The tools that write an application's files.
const TOOLS: &str = "bundle composer cp git install make patch pip pip3 rsync scp svn tar unzip";
/// The tools that also run an application, and so count only with one of [`VERBS`].
const INSTALLERS: &str = "npm pnpm poetry uv yarn";
const VERBS: &str = "add build ci install sync update";
/// The words of a command that may change any path or database.
const ANYWHERE: [&str; 8] = [
    "AnsiballZ_",
    "ansible-pull",
    "puppet agent: applying",
    "puppet apply",
    "chef-client worker",
    "salt-call",
    "alembic upgrade",
    "db:migrate",
];
/// An older script or tool is a daemon.
const MAX_AGE: Duration = Duration::from_secs(1800);
const MAX_DESCRIPTORS: usize = 256;

fn lists(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

/// The paths that a restore would change.
pub struct Site<'a> {
    all: Vec<&'a Path>,
    /// Those with code or settings. Other programs have reasons to use a service's logs and data.
    authored: Vec<&'a Path>,
}

impl<'a> Site<'a> {
    /// Collects the paths of reverts, and the `releases` to which their links lead.
    pub fn of(reverts: &'a [Revert], releases: impl Iterator<Item = &'a Path>) -> Self {
        let mut authored = Vec::from_iter(releases);
        let mut all = authored.clone();
        if reverts
            .iter()
            .any(|revert| !revert.replaced_packages().is_empty())
        {
            all.push(Path::new("/var/lib/dpkg"));
        }
        for revert in reverts.iter().filter(|revert| revert.path.is_absolute()) {
            all.push(&revert.path);
            authored.extend((revert.part <= Part::Configuration).then_some(revert.path.as_path()));
        }
        Self { all, authored }
    }
}

/// Describes the work, apart from that of the service's `own` processes. `known` is its snapshot.
pub fn on(
    site: &Site<'_>,
    own: &[i32],
    known: &Snapshot,
    others: &[Arc<Snapshot>],
) -> Result<Option<String>, ReadError> {
    let paths = &site.all[..];
    if paths.is_empty() {
        return Ok(None);
    } else if let Some(line) = packages::installer()? {
        return Ok(Some(format!(
            "a package manager is at work: {}",
            shown(&line)
        )));
    }
    let node = std::process::id() as i32;
    let exempt = Vec::from_iter(lineage(node).chain(own.iter().copied()));
    for (process, line) in hale_host::proc::commands()? {
        if exempt.contains(&process.pid) || process.parent == node || !process.is_running() {
            continue;
        }

        // Another service can run from the same files, and is at work only if it runs a deploy.
        let mut work = activity(&process, &line, paths).if_visible()?.flatten();
        if work.is_none()
            && is_in(&process, &line, &site.authored).if_visible()? == Some(true)
            && !others.iter().any(|other| is_application(&process, other))
            && !is_application(&process, known)
        {
            work = Some("a process is at work in its files");
        }

        let is_own =
            || (known.unit.iter()).any(|unit| proc::of(process.pid).is_in_unit(unit) == Ok(true));
        if let Some(work) = work
            && proc::is_on_host(process.pid)
            && !is_own()
        {
            let line = shown(&line);
            return Ok(Some(format!("{work} (`{line}`, process {})", process.pid)));
        }
    }
    let lock = paths
        .iter()
        .map(|path| path.join(".git/index.lock"))
        .find(|lock| path::is_file(lock));
    Ok(lock.map(|lock| format!("Git is at work: {} exists", lock.display())))
}

/// The steps of a deploy that have been reported as ended.
#[derive(Debug, Clone)]
pub struct Steps {
    /// The ID of the deploy.
    pub id: String,
    /// When they began.
    pub began_at: Timestamp,
    /// Their exit code.
    pub exit: u8,
    /// The services' code.
    pub paths: Vec<PathBuf>,
    /// The services' processes, which the steps may have started.
    pub pids: Vec<i32>,
}

impl Steps {
    /// Describes a process of theirs that is still at work. `services` are the host's snapshots.
    pub fn remainder(&self, services: &[Arc<Snapshot>]) -> Result<Option<String>, ReadError> {
        let all = proc::commands()?;
        let paths = Vec::from_iter(self.paths.iter().map(PathBuf::as_path));

        // What waits for Hale's result, such as a module of Ansible, would otherwise be waited for.
        let node = proc::own().stat()?;
        let waiting = all.iter().filter(|(one, _)| one.name == node.name);
        let exempt = waiting
            .map(|(one, _)| one.pid)
            .chain(self.pids.iter().copied());
        let exempt = BTreeSet::from_iter(exempt.flat_map(lineage));

        for (process, line) in &all {
            let is_new = process.is_running() && start_of(process) >= self.began_at;
            if !is_new || exempt.contains(&process.pid) || process.parent == node.pid {
                continue;
            }

            // A person who looks into the failure, or another application, is no part of the deploy.
            let is_foreign =
                process.has_terminal || services.iter().any(|one| is_application(process, one));
            let is_at_work = self.has_left(process, line, &paths).if_visible()? == Some(true)
                && !self.is_supervised(process, services)
                || !is_foreign
                    && activity(process, line, &paths)
                        .if_visible()?
                        .flatten()
                        .is_some();
            if is_at_work && proc::is_on_host(process.pid) {
                return Ok(Some(format!("`{}` (process {})", shown(line), process.pid)));
            }
        }
        Ok(None)
    }

    /// Returns whether an application's supervisor has started a process, as pm2 does with the steps' variables.
    fn is_supervised(&self, process: &Process, services: &[Arc<Snapshot>]) -> bool {
        let mut ancestors = lineage(process.parent).filter_map(|pid| proc::of(pid).stat().ok());
        let older = ancestors.find(|one| start_of(one) < self.began_at);
        older.is_some_and(|older| services.iter().any(|one| is_application(&older, one)))
    }

    /// Returns whether a failed command has left a process behind that is no daemon.
    fn has_left(&self, process: &Process, line: &str, paths: &[&Path]) -> Result<bool, ReadError> {
        let program = files::name(line.split(' ').next().unwrap_or_default());
        if self.exit == 0 || language(program).is_none() && !is_in(process, line, paths)? {
            return Ok(false);
        }

        // `ssh` exits with 255 if its connection drops, and passes no variable on.
        let marker = format!("{ID_VARIABLE}={}", self.id);
        let may_be_cut_off = self.exit > 128 && !process.has_terminal;
        let is_sign =
            |one: &String| *one == marker || may_be_cut_off && one.starts_with("SSH_CONNECTION=");
        Ok(proc::of(process.pid).environment()?.iter().any(is_sign))
    }
}

/// Returns a process and its ancestors.
fn lineage(pid: i32) -> impl Iterator<Item = i32> {
    std::iter::successors(Some(pid), |pid| {
        Some(proc::of(*pid).stat().ok()?.parent).filter(|parent| *parent > 0)
    })
}

/// Returns the start of a command line. A cut before the redaction could hide a password's context.
fn shown(line: &str) -> String {
    format!("{:.60}", hale_model::redact::text(line.trim()))
}

/// Returns whether a process belongs to a service, other than one that runs people's commands.
fn is_application(process: &Process, service: &Snapshot) -> bool {
    let unit =
        (service.unit.as_deref()).filter(|unit| !is_system_unit(unit.trim_end_matches(".service")));
    let mut units = unit.into_iter().chain(service.manager_unit.as_deref());
    let main = service.process.filter(|_| service.unit.is_none());
    main.is_some_and(|(pid, _)| [process.pid, process.parent].contains(&pid))
        || units.any(|unit| proc::of(process.pid).is_in_unit(unit) == Ok(true))
}

/// Returns whether a recent process of any kind works in the paths, names one, or writes to one.
fn is_in(process: &Process, line: &str, paths: &[&Path]) -> Result<bool, ReadError> {
    // A shell at its prompt stays where its user has left it. Typing shows whether they are there.
    let words = Vec::from_iter(line.trim().split(' '));
    let program = words
        .first()
        .map(|word| files::name(word.trim_start_matches('-')));
    let is_prompt = process.has_terminal
        && program
            .and_then(language)
            .is_some_and(|name| name.ends_with("sh"))
        && words.iter().skip(1).all(|word| word.starts_with('-'));
    if process.elapsed() > MAX_AGE || process.is_kernel_thread || is_prompt {
        return Ok(false);
    }

    let directory = proc::of(process.pid);
    let is_inside = |path: &Path| paths.iter().any(|own| path.starts_with(own));
    let mut values = words
        .iter()
        .skip(1)
        .filter_map(|word| word.rsplit('=').next());
    if is_inside(&directory.cwd()?) || values.any(|value| is_inside(value.as_ref())) {
        return Ok(true);
    }

    let open = directory.first_descriptors(MAX_DESCRIPTORS)?;
    Ok(open.iter().any(|file| {
        let is_authored =
            known_good::is_code(&file.target) || known_good::is_settings(&file.target);
        is_authored && is_inside(&file.target) && file.is_writable()
    }))
}

fn activity(
    process: &Process,
    line: &str,
    paths: &[&Path],
) -> Result<Option<&'static str>, ReadError> {
    let (directory, words) = (proc::of(process.pid), Vec::from_iter(line.split(' ')));
    let name = |word: &&'_ str| files::name(word.trim_start_matches('-')).to_owned();
    let program = words.first().map(name).unwrap_or_default();
    let tool = match language(&program).is_some() || lists("node php", &program) {
        true => words
            .iter()
            .skip(1)
            .find(|word| !word.starts_with('-'))
            .map(name)
            .unwrap_or_default(),
        false => program.clone(),
    };
    // The empty word stands for the working directory.
    let touches = |also_above: bool| {
        let from = directory.cwd()?;
        let mut named = words.iter().chain(&[""]).map(|word| from.join(word));
        Ok::<_, ReadError>(named.any(|own| {
            paths.iter().any(|path| {
                own.starts_with(path)
                    || also_above && own.iter().count() > 2 && path.starts_with(&own)
            })
        }))
    };
    if [&program, &tool]
        .iter()
        .any(|name| EDITORS.contains(&name.as_str()) || lists("editor sudoedit", name))
    {
        return Ok(touches(false)?.then_some("an editor is open"));
    } else if process.elapsed() > MAX_AGE {
        return Ok(None);
    }
    let is_tool = lists(TOOLS, &tool) && !words.contains(&"exec")
        || lists(INSTALLERS, &tool) && words.iter().any(|word| lists(VERBS, word))
        || words.contains(&"migrate");
    let mut is_deploy =
        ANYWHERE.iter().any(|words| line.contains(words)) || is_tool && touches(true)?;

    // Between its steps, a script shows its work only in its text. Node.js takes `-e` as Perl does.
    if let Some(language) = language(&program).or(lists("node php", &program).then_some("perl")) {
        let arguments = directory.arguments()?;
        let arguments = Vec::from_iter(arguments.iter().skip(1).map(String::as_str));
        let text = script_text(process.pid, language, &arguments)?;
        let writes = text
            .split(|c: char| !c.is_alphanumeric())
            .any(|word| lists(TOOLS, word) || lists("ln mv sed reload restart", word));
        let above = paths.iter().filter_map(|path| path.parent());
        let above = above.filter(|path| !known_good::is_shared(path));
        let mut named = paths.iter().copied().chain(above);
        let is_named = named.any(|path| text.contains(&*path.to_string_lossy()));
        is_deploy |= writes && (is_named || language.ends_with("sh") && touches(false)?);
    }
    Ok(is_deploy.then_some("a deploy is still in progress"))
}
