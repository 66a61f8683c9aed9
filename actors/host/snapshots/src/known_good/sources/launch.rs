//! The code that a command line does not show: behind a launcher, in a home directory, or in a
//! process that has replaced its title.

use super::{Found, INTERPRETERS, MAX_WORDS, Role, author};
use crate::known_good::layout::{self, is_in};
use crate::known_good::running::Running;
use crate::known_good::tree;
use hale_host::path::{self, Control, Last};
use hale_host::proc::{self, Process};
use hale_model::config_test::name_of;
use std::collections::BTreeSet;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Commands that only lead to another one, without the digits at the end of a name such as `pm2`.
const LAUNCHERS: &str = "bash bundle cd chpst chrt dash dumb-init env flock gosu ionice nice nohup npm \
    npx pipenv pm pnpm poetry runuser setpriv setsid sh stdbuf su su-exec sudo taskset timeout tini uv yarn";
/// The `PATH` that systemd gives a service (systemd.exec(5)).
pub(super) const DEFAULT_PATH: &str =
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The files at the top of a project that has dependencies of its own.
const MANIFESTS: &str = "pyvenv.cfg package.json composer.json Gemfile";
/// Where a program keeps its files in a home directory, followed by its name.
const HOME_PREFIXES: [&str; 3] = [".", ".config/", ".local/share/"];
/// The kernel reads no more of a script's first line.
const MAX_SHEBANG_BYTES: u64 = 256;
/// How far above its dependencies a project is, as in `vendor/bundle` or `lib/python3/site-packages`.
const MAX_PROJECT_DEPTH: usize = 3;
/// A process that starts later than this after the main one is a job, and not what it launches.
const MAX_LAUNCH_DELAY: Duration = Duration::from_secs(10);
const MAX_LAUNCHED: usize = 4;
const MAX_LOADED_FILES: usize = 256;

impl Found {
    /// Adds the program that a unit's command runs in the end, and the interpreter that it names.
    pub(super) fn add_launched(&mut self, line: &str, search: &str, by: &Control) -> Option<()> {
        let program = launched(line, search).filter(|path| !layout::is_packaged(path))?;
        let found = path::resolve_for(by, &program, Last::Follow).ok()?;
        self.sources.add(&program, Role::Program, by);
        self.add_project_of(&found.path(), &found.named_by());

        let mut start = vec![];
        let file = found.open().ok()?;
        file.take(MAX_SHEBANG_BYTES).read_to_end(&mut start).ok()?;
        let start = String::from_utf8_lossy(&start);
        let shebang = start.lines().next()?.strip_prefix("#!")?;

        let interpreter = launched(shebang, search).filter(|path| !layout::is_packaged(path))?;
        self.sources
            .add(interpreter, Role::Program, &found.authors());
        Some(())
    }

    /// Adds the code that the processes of a managed service have loaded.
    pub(super) fn add_loaded(&mut self, running: &Running) {
        // A worker has no socket by which to tell it from the script that has started it.
        let mut children = vec![];
        if let Some(main) = running.main().filter(|_| running.server.is_none()) {
            let all = running.processes.iter().skip(1);
            children.extend(all.filter(|one| is_launched(one, main)).take(MAX_LAUNCHED));
        }
        let program = self.program.clone();
        for child in &children {
            self.add_process(child.pid, true);
        }
        self.program = program;

        let leaders = running.main().into_iter().chain(&running.server);
        let workers = running.workers.first();
        for process in leaders.chain(workers).chain(children) {
            let Some(by) = author(process.pid) else {
                continue;
            };
            for file in loaded_dependencies(process.pid, running) {
                self.add_project_of(&file, &by);
            }
            self.add_home_projects(process.pid, running.property("Id"), &by);
        }
    }

    fn add_project_of(&mut self, file: &Path, by: &Control) {
        if let Some(project) = project_of(file) {
            self.sources.add(project, Role::CodeDirectory, by);
        }
    }

    /// Adds a project such as `~/.NAME`, in which a program keeps what its user has installed.
    fn add_home_projects(&mut self, pid: i32, unit: &str, by: &Control) -> Option<()> {
        let process = proc::of(pid);
        let environment = process.environment().ok()?;
        let home = environment
            .iter()
            .find_map(|variable| variable.strip_prefix("HOME="))?;

        let title = process.cmdline().unwrap_or_default();
        let title = title.split([' ', ':']).next().unwrap_or_default();
        let stem = unit.split(['@', '.']).next().unwrap_or_default();
        let sources = self.sources.list.iter();
        let programs = sources.filter(|source| source.role == Role::Program);
        let names = programs.map(|source| layout::name(&source.path));
        let names = names.chain([layout::name(title.as_ref()), stem]);

        for project in home_projects(home.as_ref(), names) {
            self.sources.add(project, Role::CodeDirectory, by);
        }
        Some(())
    }
}

/// Returns the first word of a command that is a program and no launcher.
fn launched(line: &str, search: &str) -> Option<PathBuf> {
    let is_program = |path: &PathBuf| {
        path.is_absolute()
            && path::metadata(path).is_ok_and(|m| m.is_file() && m.mode() & 0o111 != 0)
    };
    let locate = |word: &str| {
        let directories = search.split(':').take(MAX_WORDS);
        directories
            .map(|directory| Path::new(directory).join(word))
            .find(is_program)
    };

    let words = line.split([' ', '\t', ';', '"', '\'']).take(MAX_WORDS);
    let mut words = words.filter(|word| !word.is_empty()).peekable();
    let first = *words.peek()?;
    if !is_in(LAUNCHERS, name_of(first)) {
        return locate(first);
    }
    words
        .filter(|word| !is_in(LAUNCHERS, name_of(word)))
        .find_map(locate)
}

/// Returns whether a process is an application that the main process has started with itself.
fn is_launched(process: &Process, main: &Process) -> bool {
    let is_application = |program: PathBuf| {
        !layout::is_packaged(&program) || is_in(INTERPRETERS, name_of(layout::name(&program)))
    };
    process.start_time().saturating_sub(main.start_time()) <= MAX_LAUNCH_DELAY
        && proc::of(process.pid).exe().is_ok_and(is_application)
}

/// Returns the files of dependencies that a process has mapped or open.
fn loaded_dependencies(pid: i32, running: &Running) -> BTreeSet<PathBuf> {
    let maps = proc::of(pid).maps().unwrap_or_default();
    let mapped = maps.lines().filter_map(|line| line.get(line.find('/')?..));
    let open = running.descriptors.get(&pid).into_iter().flatten();
    let open = open.filter_map(|descriptor| descriptor.target.to_str());

    // A directory for uploads can be called `vendor` too.
    let is_code = |file: &&str| layout::has_extension(file.as_ref(), "so node jar");
    let files = mapped.chain(open).filter(is_code);
    let files =
        files.filter(|file| tree::is_dependency(file) && !layout::is_packaged(file.as_ref()));
    files.take(MAX_LOADED_FILES).map(PathBuf::from).collect()
}

/// Returns the project among whose dependencies a file is, or the package if it is a global one.
fn project_of(file: &Path) -> Option<PathBuf> {
    let dependencies = Path::new(tree::dependency_directory(file.to_str()?)?);
    let candidates = match dependencies.ends_with("lib/node_modules") {
        // The package may be in the directory of a scope.
        true => {
            let below = file.ancestors().take_while(|above| *above != dependencies);
            Vec::from_iter(below).into_iter().rev().take(2).collect()
        }
        false => Vec::from_iter(dependencies.ancestors().skip(1).take(MAX_PROJECT_DEPTH)),
    };
    let project = candidates.into_iter().find(|one| has_manifest(one))?;
    (!layout::is_home(project) && !layout::is_packaged(project)).then(|| project.to_owned())
}

/// Returns the projects in a home directory that are named after a program. Its other directories,
/// such as `.ssh` or `.docker`, have no manifest.
fn home_projects<'a>(home: &Path, names: impl Iterator<Item = &'a str>) -> Vec<PathBuf> {
    let is_own =
        |name: &&str| name.starts_with(char::is_alphanumeric) && !is_in(LAUNCHERS, name_of(name));
    let names = BTreeSet::from_iter(names.filter(is_own));
    let places = names
        .iter()
        .flat_map(|name| HOME_PREFIXES.map(|prefix| home.join(format!("{prefix}{name}"))));
    places.filter(|place| has_manifest(place)).collect()
}

fn has_manifest(directory: &Path) -> bool {
    let mut files = MANIFESTS.split(' ').map(|name| directory.join(name));
    directory.is_absolute() && files.any(path::is_file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn host(files: &[&str]) -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        for file in files.iter().map(|name| top.join(name)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, "").unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        }
        (directory, top)
    }

    #[test]
    fn a_program_is_found_behind_any_launchers() {
        let (_kept, top) = host(&["bin/meter", "bin/report", "bin/npm"]);
        let search = format!("/nonexistent:{}/bin", top.display());
        for (line, expected) in [
            ("/usr/bin/env MODE=1 meter report", Some("bin/meter")),
            ("/usr/bin/nice -n 5 ionice -c 3 meter", Some("bin/meter")),
            ("/bin/sh -c 'cd /tmp; exec meter --fast'", Some("bin/meter")),
            ("/usr/bin/env npm start", None),
            ("/nonexistent/scheduler report", None),
        ] {
            let expected = expected.map(|name| top.join(name));
            assert_eq!(launched(line, &search), expected, "{line}");
        }
    }

    #[test]
    fn a_launched_script_leads_to_its_package_and_its_interpreter() {
        let script = "lib/node_modules/@acme/meter/bin/run";
        let (_kept, top) = host(&[
            script,
            "lib/node_modules/@acme/meter/package.json",
            "runtime/bin/node",
        ]);
        let shebang = format!("#!{}/runtime/bin/node\n", top.display());
        fs::write(top.join(script), shebang).unwrap();
        symlink(top.join(script), top.join("meter")).unwrap();

        let mut found = Found::default();
        found.add_launched(
            "/usr/bin/env meter",
            top.to_str().unwrap(),
            &Control::default(),
        );
        assert_eq!(
            Vec::from_iter(found.sources.list.into_iter().map(|source| source.path)),
            ["meter", "lib/node_modules/@acme/meter", "runtime/bin/node"]
                .map(|name| top.join(name))
        );
    }

    #[test]
    fn a_loaded_library_leads_to_its_project() {
        let (_kept, top) = host(&["env/pyvenv.cfg", "app/package.json", "site/Gemfile"]);
        for (file, expected) in [
            ("env/lib/python3.11/site-packages/a/b.so", Some("env")),
            ("app/node_modules/a/node_modules/b/c.node", Some("app")),
            ("site/vendor/bundle/ruby/3.1.0/gems/a-1/b.so", Some("site")),
            (".local/lib/python3.11/site-packages/a.so", None),
        ] {
            let expected = expected.map(|name| top.join(name));
            assert_eq!(project_of(&top.join(file)), expected, "{file}");
        }
    }

    #[test]
    fn of_a_home_only_the_projects_that_are_named_after_the_program_count() {
        let (_kept, home) = host(&[
            "package.json",
            ".meter/package.json",
            ".config/bridge/composer.json",
            ".diary/package.json",
            ".env/pyvenv.cfg",
            ".ssh/id_ed25519",
        ]);
        let names = ["meter", "bridge", "env", "ssh", "", "."].into_iter();
        assert_eq!(
            home_projects(&home, names),
            [".config/bridge", ".meter"].map(|name| home.join(name))
        );
    }
}
