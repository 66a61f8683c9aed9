//! Finds who controls the files that a test reads. Everything here blocks.

use super::{ConfigTest, Refusal, includes};
use crate::command::{find_binary, inherited_env};
use crate::path::{self, Control, Last};
use hale_model::config_test::{KnownTest, unwrapped};
use std::collections::BTreeSet;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) const MAX_FILES: usize = 50_000;
const STICKY: u32 = 0o1000;

/// Returns who controls a test's files, and one file that root does not control alone.
pub(super) fn control(test: &ConfigTest) -> Result<(Control, PathBuf), Refusal> {
    let mut search = Search {
        directory: Path::new("/").join(&test.directory),
        ..Search::default()
    };
    for argv in test.related.iter().chain([&test.argv]) {
        search.add_command(&Vec::from_iter(argv.iter().map(String::as_str)));
    }
    for file in &test.files {
        search.add(file, None);
    }
    while let Some((path, base)) = search.pending.pop() {
        if search.seen.len() > MAX_FILES {
            return Err(Refusal::TooManyFiles);
        }
        search.visit(&path, &base);
    }
    Ok((search.control, search.example))
}

#[derive(Default)]
struct Search {
    directory: PathBuf,
    /// Files to visit, each with the directory of the main file that led to it.
    pending: Vec<(PathBuf, PathBuf)>,
    seen: BTreeSet<(PathBuf, PathBuf)>,
    control: Control,
    example: PathBuf,
}

impl Search {
    fn add_command(&mut self, argv: &[&str]) {
        let words = unwrapped(argv);
        let Some((program, arguments)) = words.split_first() else {
            return;
        };
        let file = match program.contains('/') {
            true => Some(self.directory.join(program)),
            false => inherited_env()
                .get("PATH")
                .and_then(|path| find_binary(program, path)),
        };
        if let Some(known) = KnownTest::of(argv) {
            if let Some(file) = file.filter(|_| program.contains('/')) {
                self.record(&file);
            }
            return self.add_known(&known, arguments);
        }
        if let Some(file) = file {
            self.add(&file, None);
        }
        self.add_script(&arguments.join(" "));
        let parts = arguments
            .iter()
            .flat_map(|word| includes::words(word).chain([*word]));
        for part in parts {
            // Any other path may be an output, or no path at all.
            let is_input = |m: std::fs::Metadata| {
                m.is_file() || m.is_dir() && m.mode() & STICKY == 0 && part.contains('/')
            };
            let file = self.directory.join(part);
            if path::metadata(&file)
                .map_or_else(|e| e.kind() != std::io::ErrorKind::NotFound, is_input)
            {
                self.add(&file, None);
            }
        }
    }

    fn add_known(&mut self, known: &KnownTest, arguments: &[&str]) {
        let mut values: Vec<&str> = known.default_files.clone();
        let mut prefix = self.directory.clone();
        for (previous, word) in [""].iter().chain(arguments).zip(arguments) {
            match (known.program, *previous) {
                ("nginx" | "openresty", "-e" | "-s") => {}
                ("nginx" | "openresty", "-g") | ("apachectl", "-C" | "-c") => {
                    values.extend(includes::parse(word).paths)
                }
                ("nginx" | "openresty", "-p") | ("apachectl", "-d") | ("haproxy", "-C") => {
                    prefix.push(word);
                    values.extend(
                        known
                            .default_files
                            .iter()
                            .filter_map(|f| f.get(f.find("conf/")?..)),
                    );
                }
                _ if word.starts_with("--") => {
                    values.extend(word.split_once('=').map(|(_, value)| value))
                }
                _ if word.starts_with('-') => values.extend(word.get(2..).filter(|v| v.len() > 1)),
                _ => values.push(word),
            }
        }
        for value in values {
            self.add(&prefix.join(value.trim_start_matches("file:")), None);
        }
    }

    /// Adds the files of the known tests in a shell script.
    fn add_script(&mut self, text: &str) {
        for command in text.replace("\\\n", " ").split(['\n', ';', '&', '|', '>']) {
            let words: Vec<&str> = includes::words(command)
                .take_while(|w| !w.starts_with('#'))
                .collect();
            let mut tails = (0..words.len()).map(|start| &words[start..]);
            if let Some((known, tail)) = tails.find_map(|tail| Some((KnownTest::of(tail)?, tail))) {
                self.add_known(&known, &unwrapped(tail)[1..]);
            }
        }
    }

    /// Queues the files that match a glob. A user who can add a match controls the configuration.
    fn add(&mut self, glob: &Path, base: Option<&Path>) {
        let mut matches = vec![self.directory.clone()];
        for component in glob {
            let pattern = component.to_string_lossy();
            if !pattern.contains(['*', '?', '[']) {
                matches.iter_mut().for_each(|path| path.push(component));
                continue;
            }
            matches.retain(|directory| self.record(directory));
            let entries = matches
                .into_iter()
                .filter_map(|d| path::list(d).ok())
                .flatten();
            let fits = |path: &PathBuf| {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                name == pattern || glob_match::glob_match(&pattern, &name)
            };
            matches = entries.filter(fits).take(MAX_FILES + 1).collect();
        }
        for path in matches {
            let base = base.or(path.parent()).unwrap_or(&path).to_owned();
            self.pending.push((path, base));
        }
    }

    /// Records who controls a path, and returns whether that is root alone.
    fn record(&mut self, path: &Path) -> bool {
        // A path that does not resolve is up to those who control the part that does.
        let control = path
            .ancestors()
            .find_map(|path| path::control(path).ok())
            .unwrap_or_default();
        if !control.is_root_alone() {
            self.control.merge(&control);
            path.clone_into(&mut self.example);
        }
        control.is_root_alone()
    }

    /// Records a file and queues what it includes. An account's own file is not read: what that
    /// includes is the account's choice, and must not decide who runs the test.
    fn visit(&mut self, path: &Path, base: &Path) {
        let is_special = [
            "/",
            "/proc",
            "/dev/null",
            "/dev/stdin",
            "/dev/stdout",
            "/dev/stderr",
        ]
        .map(Path::new)
        .contains(&path);
        if is_special || !self.record(path) {
            return;
        }
        let Ok(file) = path::resolve(path, Last::Follow) else {
            return;
        };
        if !self.seen.insert((file.path(), base.to_owned())) {
            return;
        }
        if file.metadata().is_ok_and(std::fs::Metadata::is_dir) {
            return self.add(&path.join("*"), Some(base));
        }
        let mut magic = [0; 4];
        if file
            .open()
            .and_then(|mut f| f.read_exact(&mut magic))
            .is_err()
            || magic == *b"\x7fELF"
        {
            return;
        }
        let text = file.read_to_string().unwrap_or_default();
        if text.starts_with("#!") {
            self.add_script(&text);
        }
        let found = includes::parse(&text);
        let base = base.join(found.server_root.unwrap_or_default());
        // Products differ in the directory to which an include is relative.
        let directories = BTreeSet::from([base.as_path(), path.parent().unwrap_or(path)]);
        let globs = found
            .paths
            .iter()
            .flat_map(|name| directories.iter().map(move |d| d.join(name)));
        for glob in globs.collect::<BTreeSet<_>>() {
            self.add(&glob, Some(&base));
        }
    }
}
