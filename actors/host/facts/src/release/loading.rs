//! Measures whether a service's processes have loaded a release.

use super::open_changes;
use crate::facts::Facts;
use hale_host::path::{self, Last};
use hale_host::proc::{self, Process};
use hale_host::{blocking, files};
use hale_model::change::{Change, Part};
use hale_snapshots::known_good::running::start_of;
use hale_snapshots::known_good::{Snapshot, Store, changed_at};
use std::path::{Path, PathBuf};

/// The interpreters that read a file only once, each with the extensions of its code.
const INTERPRETERS: [(&str, &str); 4] = [
    ("python", "py"),
    ("ruby", "rb"),
    ("node", "js mjs cjs"),
    ("java", "jar"),
];
/// The directories whose scripts are for browsers, or for other programs than the service.
const NOT_LOADED: &str =
    "assets bin docs management migrations public scripts static test tests tools www";
/// Their JavaScript is the server's own only if its command names them.
const FOR_EITHER_SIDE: &str = "build client dist frontend src";

/// Describes a new release that the service has certainly not loaded.
pub async fn unloaded(facts: &Facts) -> Option<String> {
    let (known, store) = (
        facts.known_good().ok()??,
        facts.resources.known_good.clone(),
    );
    let pids = facts.service().await.ok()??.pids.clone();
    let changes = Box::pin(open_changes(facts)).await;

    let find = move || {
        let processes = proc::existing(&pids).ok().filter(|all| !all.is_empty())?;
        let is_code =
            |one: &&Change| one.part == Part::Release && !known.is_live(one.subject.as_ref());
        changes.iter().filter(is_code).find_map(|change| {
            match known.links.contains_key(Path::new(&change.subject)) {
                true => behind_link(change, &known, &processes),
                false => in_place(change, (&known, &store), &processes),
            }
        })
    };
    blocking(find).await.ok()?
}

/// Returns the working directory and the program of a process.
fn places(process: &Process) -> impl Iterator<Item = PathBuf> {
    let own = proc::of(process.pid);
    let shown = [own.cwd(), own.exe()].into_iter().flatten();
    shown.map(|path| path.to_string_lossy().trim_end_matches(" (deleted)").into())
}

/// A server that reloads often stays in the directory in which it has started.
fn behind_link(change: &Change, known: &Snapshot, processes: &[Process]) -> Option<String> {
    let link = Path::new(&change.subject);
    let old = link.with_file_name(&known.links.get(link)?.target);
    let [old, new] =
        [&old, link].map(|one| path::resolve(one, Last::Follow).ok().map(|it| it.path()));
    let (old, new) = (old?, new?);
    let is_in = |release: &Path| {
        processes
            .iter()
            .flat_map(places)
            .any(|it| it.starts_with(release))
    };

    // A server that is given the link itself may follow it, wherever its directory is.
    let names_link = |process: &Process| {
        let own = proc::of(process.pid);
        let mut texts = own.environment().unwrap_or_default();
        texts.retain(|variable| !variable.starts_with("PWD="));
        texts.extend(own.cmdline());
        texts.iter().any(|text| text.contains(&change.subject))
    };
    let is_stale = is_in(&old) && !is_in(&new) && !processes.iter().any(names_link);
    is_stale.then(|| format!("it still runs in {}", old.display()))
}

fn in_place(
    change: &Change,
    (known, store): (&Snapshot, &Store),
    processes: &[Process],
) -> Option<String> {
    let loaded_at = processes.iter().map(start_of).max()?;
    if loaded_at >= change.at {
        return None;
    }

    let (subject, program) = (Path::new(&change.subject), known.program.as_ref()?);
    let names = match known.trees.get(subject).filter(|_| program != subject) {
        Some(tree) => {
            let delta = tree.compare(store, subject).ok()?;
            Vec::from_iter(delta.steps.iter().map(|step| step.name.clone()))
        }
        None => vec![files::name(&change.subject).to_owned()],
    };

    // A later step may have written other files of the tree, after the restart.
    let is_newer = |name: &String| match known.trees.contains_key(subject) {
        true => {
            path::metadata(subject.join(name)).is_ok_and(|found| changed_at(&found) > loaded_at)
        }
        false => true,
    };
    let line =
        Vec::from_iter(processes.iter().flat_map(|one| proc::of(one.pid).cmdline())).join(" ");
    let is_loaded = |name: &String| {
        *program == subject.join(name) || is_read_once(name, program, &line, processes.len())
    };
    let name = names
        .iter()
        .find(|name| program == subject || is_loaded(name) && is_newer(name))?;
    Some(format!(
        "none of its processes has started since {name} changed"
    ))
}

/// Returns whether only a new process can load such a file. `line` has the commands of the `processes`.
fn is_read_once(name: &str, program: &Path, line: &str, processes: usize) -> bool {
    let lists = |list: &str, word: &str| list.split(' ').any(|known| known == word);
    let program = program.file_name().unwrap_or_default().to_string_lossy();
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    let mut interpreters = INTERPRETERS.iter();
    let is_code =
        interpreters.any(|(own, code)| program.starts_with(own) && lists(code, extension));

    // Ruby's servers restart with `exec`, which only new workers reveal. JavaScript is also for browsers.
    let may_have_restarted = extension == "rb" && processes == 1;
    let is_foreign = |directory: &str| {
        let is_for_browsers = program.starts_with("node") && lists(FOR_EITHER_SIDE, directory);
        lists(NOT_LOADED, directory) || is_for_browsers && !line.contains(&format!("{directory}/"))
    };
    is_code
        && !may_have_restarted
        && !name.contains(".config.")
        && !name.rsplit('/').skip(1).any(is_foreign)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_code_of_its_own_interpreter_needs_a_restart() {
        for (name, line, processes, expected) in [
            ("shop/views.py", "/usr/bin/python3.11 -m shop", 1, true),
            ("lib/cart.mjs", "/opt/node/bin/node server.js", 1, true),
            ("dist/cart.js", "/usr/bin/node dist/main.js", 1, true),
            ("app/cart.rb", "/usr/bin/ruby3.1 puma", 3, true),
            ("app/cart.rb", "/usr/bin/ruby3.1 puma", 1, false),
            ("dist/cart.js", "/usr/bin/node server.js", 1, false),
            ("static/app.js", "/usr/bin/node server.js", 1, false),
            ("shop/app.js", "/usr/bin/python3.11 -m shop", 1, false),
            ("scripts/report.py", "/usr/bin/python3.11 -m shop", 1, false),
            ("templates/cart.html", "/usr/bin/ruby3.1 puma", 3, false),
        ] {
            let program = line.split(' ').next().unwrap().as_ref();
            assert_eq!(
                is_read_once(name, program, line, processes),
                expected,
                "{name}"
            );
        }
    }
}
