//! Finds an editor, a deploy or a package manager that is at work on some paths. This blocks.

use super::operator::scripts::{EDITORS, language, script_text};
use super::packages;
use crate::proc::{self, Process};
use crate::{Optional, ReadError, files, path};
use std::path::Path;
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

fn lists(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

/// Describes the work, apart from that of the service's own processes.
pub(crate) fn on(
    paths: &[&Path],
    own: &[i32],
    unit: Option<&str>,
) -> Result<Option<String>, ReadError> {
    if paths.is_empty() {
        return Ok(None);
    } else if let Some(line) = packages::installer()? {
        return Ok(Some(format!("a package manager is at work: {line:.80}")));
    }
    let node = std::process::id() as i32;
    let above = std::iter::successors(Some(node), |pid| {
        Some(proc::of(*pid).stat().ok()?.parent).filter(|parent| *parent > 0)
    });
    let exempt = Vec::from_iter(above.chain(own.iter().copied()));
    for (process, line) in super::commands()? {
        let is_own = || unit.is_some_and(|unit| proc::of(process.pid).is_in_unit(unit) == Ok(true));
        if !exempt.contains(&process.pid)
            && process.parent != node
            && process.is_running()
            && let Some(work) = activity(&process, &line, paths).if_visible()?.flatten()
            && proc::is_on_host(process.pid)
            && !is_own()
        {
            return Ok(Some(format!(
                "{work} (`{:.60}`, process {})",
                line.trim(),
                process.pid
            )));
        }
    }
    let lock = paths
        .iter()
        .map(|path| path.join(".git/index.lock"))
        .find(|lock| path::is_file(lock));
    Ok(lock.map(|lock| format!("Git is at work: {} exists", lock.display())))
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
    if let Some(shell) = language(&program).filter(|name| name.ends_with("sh")) {
        let arguments = directory.arguments()?;
        let text = script_text(
            process.pid,
            shell,
            &Vec::from_iter(arguments.iter().skip(1).map(String::as_str)),
        )?;
        let writes = text
            .split(|c: char| !c.is_alphanumeric())
            .any(|word| lists(TOOLS, word) || lists("ln mv sed reload restart", word));
        is_deploy |= writes
            && (paths
                .iter()
                .any(|path| text.contains(&*path.to_string_lossy()))
                || touches(false)?);
    }
    Ok(is_deploy.then_some("a deploy is still in progress"))
}
