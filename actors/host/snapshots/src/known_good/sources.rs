//! Finds the paths that a service's unit, processes, settings and name lead to. Everything here
//! blocks.
//!
//! A process can forge its command line, environment and name, so what they lead to is read with
//! the rights of its account.

mod launch;
mod owners;

use super::layout::{self, is_in};
use super::places::Candidate;
use super::running::Running;
use super::{Purpose, Snapshot};
use hale_host::belonging::account_of;
use hale_host::path::{self, Control, Last};
use hale_host::proc::{self, View};
use hale_host::{Properties, Target};
use hale_model::config_test::{default_files, name_of};
use hale_model::products;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const MAX_SOURCES: usize = 256;
const MAX_WORDS: usize = 512;
/// The account `nobody`, used in place of an unknown account.
const UNPRIVILEGED_USER: u32 = 65_534;
const UNIT_DIRS: &str = "/etc/systemd/system /etc/systemd/system.control /run/systemd/system \
    /run/systemd/system.control /usr/lib/systemd/system";
const INTERPRETERS: &str = "python node nodejs ruby perl php sh bash dash lua exec";
/// Options and variables that name the directory of an application's code.
const CODE_DIR_OPTIONS: &str = "cd --chdir --app-dir --pythonpath PYTHONPATH PWD";
const IGNORED_VARIABLES: &str = "_ HOME PATH SHELL OLDPWD MAIL NOTIFY_SOCKET LD_LIBRARY_PATH";

/// What a source is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    /// A program or script.
    Program,
    /// A directory with code, and perhaps configuration.
    CodeDirectory,
    /// A directory in which only the files that are evidently configuration count.
    MixedDirectory,
    /// A configuration file, or a directory of them.
    Configuration,
    Unit,
    Environment,
}

/// A path or glob, which need not exist.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Source {
    /// Its path.
    pub path: PathBuf,
    pub(crate) role: Role,
    pub(crate) named_by: Control,
}

/// Where the search for a service's files starts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sources {
    /// The paths, each with its role.
    pub list: Vec<Source>,
    /// Files that look like configuration, but that the service has open for writing.
    pub(super) written: BTreeSet<PathBuf>,
    /// The directories that systemd creates for each start.
    pub managed: Vec<PathBuf>,
}

impl Sources {
    pub(crate) fn add(&mut self, path: impl Into<PathBuf>, role: Role, named_by: &Control) {
        let (path, named_by) = (path.into(), named_by.clone());
        let is_known = self.list.iter().any(|s| s.path == path && s.role == role);
        let is_wanted = layout::is_recordable(&path) && !layout::is_shared(&path);
        if is_wanted && !is_known && self.list.len() < MAX_SOURCES {
            self.list.push(Source {
                path,
                role,
                named_by,
            });
        }
    }
}

#[derive(Default)]
pub(crate) struct Found {
    pub(crate) sources: Sources,
    pub(crate) places: Vec<Candidate>,
    pub(crate) program: Option<PathBuf>,
    pub(crate) manager_unit: Option<String>,
    /// Whether a command line names a configuration file, which replaces a product's default.
    names_configuration: bool,
}

pub(crate) fn find(target: &Target, running: &Running) -> Found {
    let mut found = Found::default();
    if let Some(unit) = &running.unit {
        found.add_unit(unit);
    }
    found.add_supervisor(target, running);
    let account = running.main().and_then(|main| author(main.pid));
    found.add_settings(target, &account.clone().unwrap_or_default());
    let is_managed =
        running.unit.is_some() || hale_host::manager::Managed::program(target).is_some();
    for process in running.main().into_iter().chain(&running.server) {
        found.add_process(process.pid, is_managed);
    }
    if is_managed {
        found.add_loaded(running);
    }
    if let Some(account) = account {
        found.add_conventions(target, running, account);
    }
    found.add_open_files(running);
    found
}

/// Like [`find`], for a service without a process. Its snapshot or its unit names the program.
pub(crate) fn find_stopped(target: &Target, running: &Running, old: Option<&Snapshot>) -> Found {
    let mut found = find(target, running);
    if let Some(old) = old {
        for source in &old.sources.list {
            found
                .sources
                .add(&source.path, source.role, &source.named_by);
        }
        found.sources.written.clone_from(&old.sources.written);
        found.program.clone_from(&old.program);
    } else {
        let first = found.sources.list.iter().find(|s| s.role == Role::Program);
        let program =
            first.and_then(|s| path::resolve_for(&s.named_by, &s.path, Last::Follow).ok());
        found.program = program.map(|program| program.path());
        found.add_conventions(target, running, Control::of_user(UNPRIVILEGED_USER));
    }
    found
}

/// Returns the account of a process, unless it is gone or its paths are a container's.
fn author(pid: i32) -> Option<Control> {
    let account = account_of(pid).map(Control::of_user);
    account.filter(|_| proc::of(pid).shares(View::Root) != Ok(false))
}

/// Returns the words of a unit's `ExecStart`, from `{ path=… ; argv[]=… ; ignore_errors=… }`.
pub fn command_line(exec_start: &str) -> &str {
    let rest = exec_start.split_once("argv[]=").unwrap_or_default().1;
    rest.split(" ; ignore_errors").next().unwrap_or_default()
}

impl Found {
    fn add_place(&mut self, path: impl Into<PathBuf>, purpose: Option<Purpose>, by: &Control) {
        self.places.push(Candidate::named(path.into(), purpose, by));
    }

    fn add_unit(&mut self, unit: &Properties) {
        let (root, mut by) = (Control::default(), Control::default());
        for file in unit.list("FragmentPath").chain(unit.list("DropInPaths")) {
            self.sources.add(file, Role::Unit, &root);
            if let Ok(file) = path::resolve(file, Last::Follow) {
                by.merge(&file.authors());
            }
        }
        let template = unit.id().split_once('@');
        let template = template.map(|(stem, _)| format!("{stem}@.service"));
        for name in template.as_deref().into_iter().chain([unit.id()]) {
            self.add_drop_ins(name);
        }
        for file in unit.all("EnvironmentFiles") {
            let file = file.split(" (ignore_errors").next().unwrap_or_default();
            self.sources.add(file, Role::Environment, &by);
        }
        let directory = unit.get("WorkingDirectory").trim_start_matches(['!', '-']);
        let directory = Path::new("/").join(directory);
        self.add_code_directory(&directory, &by);
        let search = unit
            .list("Environment")
            .find_map(|one| one.strip_prefix("PATH="));
        for command in unit.all("ExecStart").map(command_line) {
            self.add_command(command, &directory, &by);
            self.add_launched(command, search.unwrap_or(launch::DEFAULT_PATH), &by);
        }
        for variable in unit.list("Environment") {
            self.add_variable(variable.trim_matches('"'), &directory, &by);
        }
        self.add_unit_directories(unit, &by);
    }

    fn add_drop_ins(&mut self, unit: &str) {
        let drop_ins = UNIT_DIRS.split(' ').map(|d| format!("{d}/{unit}.d/*.conf"));
        for path in drop_ins.chain([format!("/etc/systemd/system/{unit}")]) {
            self.sources.add(path, Role::Unit, &Control::default());
        }
    }

    fn add_unit_directories(&mut self, unit: &Properties, by: &Control) {
        for (property, base, purpose) in [
            ("StateDirectory", "/var/lib", Some(Purpose::Data)),
            ("CacheDirectory", "/var/cache", Some(Purpose::Data)),
            ("LogsDirectory", "/var/log", Some(Purpose::Log)),
            ("RuntimeDirectory", "/run", Some(Purpose::Runtime)),
            ("PIDFile", "/run", Some(Purpose::Runtime)),
            ("ReadWritePaths", "/", None),
            ("RequiresMountsFor", "/", None),
        ] {
            for name in unit.list(property) {
                let path = Path::new(base).join(name.trim_start_matches(['-', '+']));
                if property == "RuntimeDirectory" {
                    self.sources.managed.push(path.clone());
                }
                self.add_place(path, purpose, by);
            }
        }
        for name in unit.list("ConfigurationDirectory") {
            let path = Path::new("/etc").join(name);
            self.sources.add(path, Role::Configuration, by);
        }
    }

    fn add_settings(&mut self, target: &Target, account: &Control) {
        let root = Control::default();
        for (key, value) in &target.settings {
            let listed = value.as_array().into_iter().flatten().chain([value]);
            for text in listed.filter_map(|value| value.as_str()) {
                let place = path::before_wildcards(Path::new(text));
                match key.as_str() {
                    "config_paths" | "config_path" | "config_dir" => {
                        self.sources.add(text, Role::Configuration, &root);
                    }
                    _ if key.ends_with("_conf") => {
                        self.sources.add(text, Role::Configuration, &root)
                    }
                    "release_link" => self.add_code_directory(&place, &root),
                    "log_dir" | "log_path" => self.add_place(place, Some(Purpose::Log), &root),
                    "pid_file" | "socket" | "lock_file" | "runtime_dir" | "tmp_dir" => {
                        self.add_place(place, Some(Purpose::Runtime), &root);
                    }
                    // Discovery takes this one from the process.
                    "data_dir" => self.add_place(place, Some(Purpose::Data), account),
                    "spool_dir" | "mount" => {
                        self.add_place(place, Some(Purpose::Data), &root);
                    }
                    _ => {}
                }
            }
        }
    }

    /// Without a unit, the directory and most of the environment are those of an operator's shell.
    fn add_process(&mut self, pid: i32, has_unit: bool) {
        let (Some(by), process) = (author(pid), proc::of(pid)) else {
            return;
        };
        let directory = process.cwd().unwrap_or_else(|_| "/".into());
        for variable in process
            .environment()
            .unwrap_or_default()
            .iter()
            .take(MAX_WORDS)
        {
            if has_unit
                || variable
                    .split('=')
                    .next()
                    .is_some_and(layout::names_settings)
            {
                self.add_variable(variable, &directory, &by);
            }
        }
        self.add_command(&process.cmdline().unwrap_or_default(), &directory, &by);
        let program = process.exe().unwrap_or_default();
        let program = program.to_str().unwrap_or_default();
        let program = Path::new(program.trim_end_matches(" (deleted)"));
        if layout::is_recordable(program) {
            self.sources.add(program, Role::Program, &by);
            self.program = Some(program.to_owned());
        }
        let software = products::name_of_program(layout::name(program));
        if has_unit || software.is_some_and(products::works_in_data_dir) {
            self.add_code_directory(&directory, &by);
        }
    }

    fn add_code_directory(&mut self, directory: &Path, by: &Control) {
        // The kernel reports a working directory without the link through which it was entered.
        let links = directory.ancestors().skip(1).map(|d| d.join("current"));
        for link in links.take(3).filter(|link| link.is_absolute()) {
            let release = path::resolve(&link, Last::Follow);
            if release.is_ok_and(|release| directory.starts_with(release.path())) {
                self.sources.add(link, Role::CodeDirectory, by);
            }
        }

        // A home directory also has its owner's scripts and notes.
        let role = match layout::is_home(directory) {
            true => Role::MixedDirectory,
            false => Role::CodeDirectory,
        };
        self.sources.add(directory, role, by);
        self.add_place(directory, None, by);
    }

    fn add_variable(&mut self, variable: &str, directory: &Path, by: &Control) {
        let (name, value) = variable.split_once('=').unwrap_or_default();
        let value = value.trim_start_matches("sqlite://");
        if is_in(CODE_DIR_OPTIONS, name) {
            for part in value.split(':') {
                self.add_code_directory(&directory.join(part), by);
            }
        } else if !is_in(IGNORED_VARIABLES, name) {
            self.add_argument(name, value, directory, by);
        }
    }

    fn add_command(&mut self, line: &str, directory: &Path, by: &Control) {
        let words = line.split([' ', '=', ';', '"', '\'']);
        let words: Vec<&str> = words.filter(|w| !w.is_empty()).take(MAX_WORDS).collect();
        let pairs = || {
            std::iter::once("")
                .chain(words.iter().copied())
                .zip(words.iter().copied())
        };
        let mut directory = directory.to_owned();
        for (_, word) in pairs().filter(|(option, _)| is_in(CODE_DIR_OPTIONS, option)) {
            directory.push(word);
            self.add_code_directory(&directory, by);
        }
        for (option, word) in pairs() {
            let path = directory.join(word);
            let is_program = option.is_empty()
                || is_in(INTERPRETERS, name_of(option))
                || layout::is_code(&path) && !layout::is_settings(&path) && option != "-c";
            if is_program && path::metadata(&path).is_ok_and(|m| m.is_file()) {
                self.add_program(&path, by);
            } else if let Some(module) = python_module(option, word, &directory) {
                self.add_program(&module, by);
            } else {
                self.names_configuration |= self.add_argument(option, word, &directory, by);
            }
        }
    }

    fn add_program(&mut self, program: &Path, by: &Control) {
        self.sources.add(program, Role::Program, by);
        let directory = program.parent().unwrap_or(program);
        let is_hale = std::env::current_exe().is_ok_and(|own| own == program);
        if !is_hale && !is_in("bin sbin", layout::name(directory)) {
            self.sources.add(directory, Role::CodeDirectory, by);
        }
    }

    /// Adds the value of an option or variable, and returns whether it is a configuration file.
    fn add_argument(&mut self, option: &str, value: &str, directory: &Path, by: &Control) -> bool {
        let path = directory.join(value.trim_start_matches("file:"));
        let found = path::metadata(&path).ok();
        let Some(found) = found.filter(|_| value.contains(['/', '.'])) else {
            return false;
        };
        let is_settings = layout::is_settings(&path)
            || layout::has_extension(&path, "yaml yml")
            || layout::names_settings(option)
            || option == "-c" && found.mode() & 0o111 == 0;
        if is_settings || layout::is_key(&path) || layout::is_below(&path, "/etc /usr/local/etc") {
            self.sources.add(path, Role::Configuration, by);
            return is_settings && found.is_file();
        }
        if found.is_dir() {
            let has_dependencies = ["pyvenv.cfg", "node_modules"]
                .iter()
                .any(|name| path::metadata(path.join(name)).is_ok());
            if has_dependencies && !layout::is_home(&path) {
                self.sources.add(&path, Role::CodeDirectory, by);
            }
            self.sources.add(&path, Role::MixedDirectory, by);
        } else if found.is_file() && found.mode() & 0o111 != 0 {
            self.sources.add(&path, Role::Program, by);
        }
        self.add_place(path, None, by);
        false
    }

    /// Adds a product's default files, or else those that are named after the service.
    fn add_conventions(&mut self, target: &Target, running: &Running, account: Control) {
        let stem = running.property("Id").trim_end_matches(".service");
        let stem = stem.split('@').next().unwrap_or_default();
        let (root, program) = (Control::default(), self.program.clone().unwrap_or_default());
        let defaults = default_files(layout::name(&program));
        if !self.names_configuration {
            let product = products::name_of_program(name_of(layout::name(&program)));
            let is_packaged = product.is_some() && product == products::name_of_service(stem);
            let by = if is_packaged { &root } else { &account };
            for file in &defaults {
                self.sources.add(*file, Role::Configuration, by);
            }
        }
        let own = target.text("name").unwrap_or_default();
        for (name, by) in [(stem.trim_end_matches("-server"), &root), (own, &account)] {
            // Another instance of the product may own the default directories.
            let is_instance = self.names_configuration && products::of_service(name).is_some()
                || is_other_instance(name, running.property("Id"));
            if is_instance || !name.starts_with(char::is_alphanumeric) || name.contains('/') {
                continue;
            }
            for base in ["/etc", "/etc/opt", "/usr/local/etc"] {
                if defaults.is_empty() {
                    let files = format!("{base}/{name}.{{conf,cfg,ini,env,toml,json,yaml,yml}}");
                    self.sources
                        .add(format!("{base}/{name}"), Role::Configuration, by);
                    self.sources.add(files, Role::Configuration, by);
                }
            }
            for base in "/var/lib /var/log /var/cache /var/spool /run /srv /data /mnt".split(' ') {
                self.add_place(format!("{base}/{name}"), None, by);
            }
        }
    }

    fn add_open_files(&mut self, running: &Running) {
        let mut seen = BTreeSet::new();
        for (pid, open) in &running.descriptors {
            let Some(by) = author(*pid) else { continue };
            for (socket, _) in running.sockets.iter().filter(|(_, of)| *of == pid) {
                self.add_place(socket, Some(Purpose::Runtime), &by);
            }
            for descriptor in open {
                let path = &descriptor.target;
                if !layout::is_recordable(path) || !descriptor.is_writable() || !seen.insert(path) {
                    continue;
                }
                if layout::is_settings(path) && self.sources.written.len() < MAX_SOURCES {
                    self.sources.written.insert(path.clone());
                }
                self.places.push(Candidate {
                    is_open: true,
                    ..Candidate::named(path.clone(), Some(layout::purpose(path)), &by)
                });
            }
        }
    }
}

/// Returns whether a service that is named after a backend runs outside that product's default unit.
pub(super) fn is_other_instance(name: &str, unit: &str) -> bool {
    let is_packaged =
        products::of_service(name) == products::of_service(unit.trim_end_matches(".service"));
    products::of_service(name)
        .is_some_and(|product| product.is_backend() && (unit.contains('@') || !is_packaged))
}

/// Returns the file behind `shop.wsgi:app` or `-m shop`.
fn python_module(option: &str, word: &str, directory: &Path) -> Option<PathBuf> {
    let module = word.split_once(':').map(|(module, _)| module);
    let module = module
        .or((option == "-m").then_some(word))?
        .replace('.', "/");
    let files = [".py", "/__main__.py", "/__init__.py"].into_iter();
    let mut files = files.map(|suffix| directory.join(format!("{module}{suffix}")));
    files.find(|file| path::metadata(file).is_ok())
}
