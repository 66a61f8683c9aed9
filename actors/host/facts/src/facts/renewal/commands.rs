//! Collects what a job would run: its definition, and the scripts and settings that this leads to.

use hale_host::files;
use std::collections::BTreeSet;

const MAX_FILE_BYTES: usize = 64 << 10;
/// The most paths that are read for one job.
const MAX_FILES: usize = 64;
/// The longest chain of scripts, functions and variables that is followed.
const MAX_DEPTH: usize = 8;

/// A variable or function of a sourced file. Several jobs may share that file, so each gets only
/// those that it uses.
struct Declaration {
    names: Vec<String>,
    text: String,
}

/// Returns a job's definition and the text that it leads to, without comments. This blocks.
pub(super) fn of(definition: &str) -> String {
    let mut all = String::new();
    let mut added = definition.to_owned();
    let mut unused = Vec::<Declaration>::new();
    let mut seen = BTreeSet::new();

    for depth in 0..MAX_DEPTH {
        let mut next = String::new();
        for (file, is_sourced) in added.lines().flat_map(files_in) {
            if seen.len() >= MAX_FILES || !seen.insert(file.to_owned()) {
                continue;
            }
            // A file on the job's own command line may hold its settings.
            match read(file) {
                Some(text) if is_sourced => next += &split(&text, &mut unused),
                Some(text) if depth == 0 || text.starts_with("#!") => next += &code(&text),
                _ => {}
            }
        }

        all += &added;
        all.push('\n');
        let words = BTreeSet::from_iter(all.split(|c| !is_in_name(c)));
        let is_used = |it: &mut Declaration| it.names.iter().any(|name| words.contains(&**name));
        next.extend(unused.extract_if(.., is_used).map(|it| it.text));
        added = next;
    }
    all
}

/// Returns the absolute paths and the other words of a text.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_in_word = |c: char| c.is_alphanumeric() || "/._-+@*".contains(c);
    let all = text.split(move |c| !is_in_word(c));
    all.filter(|word| !word.is_empty())
}

/// Returns the absolute paths of a line, each with whether a shell sources it.
fn files_in(line: &str) -> impl Iterator<Item = (&str, bool)> {
    let previous = std::iter::once("").chain(words(line));
    let paths = words(line).zip(previous);
    paths
        .filter(|(word, _)| word.starts_with('/'))
        .map(|(path, previous)| (path, matches!(previous, "." | "source")))
}

/// Returns the start of a text file.
fn read(file: &str) -> Option<String> {
    let bytes = files::read_at(file, 0, MAX_FILE_BYTES)?;
    (!bytes.contains(&0)).then(|| String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns a text without its comment lines.
fn code(text: &str) -> String {
    let lines = text.lines().filter(|it| !it.trim_start().starts_with('#'));
    let joined: String = lines.flat_map(|line| [line, "\n"]).collect();
    joined.replace("\\\n", " ")
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Moves the declarations of a shell's file to a list, and returns the commands that remain.
fn split(text: &str, declarations: &mut Vec<Declaration>) -> String {
    let text = code(text);
    let mut lines = text.lines();
    let mut commands = String::new();
    let is_name = |name: &&str| !name.is_empty() && name.chars().all(is_in_name);

    while let Some(line) = lines.next() {
        let mut text = format!("{line}\n");
        let function = line.split_once("()").map(|(name, _)| name.trim_end());
        let function = function.map(|name| name.trim_start_matches("function "));
        let function = function.filter(is_name);
        if function.is_some() && !line.trim_end().ends_with('}') {
            let body = lines.by_ref().take_while(|line| !line.starts_with('}'));
            text.extend(body.flat_map(|line| [line, "\n"]));
        }

        let words = line
            .split(' ')
            .skip_while(|it| matches!(*it, "export" | "readonly"));
        let variables = words.map_while(|word| Some(word.split_once('=')?.0).filter(is_name));
        let names = Vec::from_iter(function.into_iter().chain(variables).map(str::to_owned));
        match names.is_empty() {
            true => commands += &text,
            false => declarations.push(Declaration { names, text }),
        }
    }
    commands
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::test_files::create;

    #[test]
    fn a_job_gets_its_scripts_and_only_the_shared_declarations_that_it_uses() {
        let root = tempfile::tempdir().unwrap();
        let file = |name, text: &str| create(root.path(), name, text.as_bytes(), 0);
        let shared = file(
            "shared.sh",
            "WEB=/tls/web\nexport MAIL=/tls/mail\nweb() {\n  issue $WEB\n}\nmail() { issue $MAIL; }\n",
        );
        let server = file("server.conf", "certificate /tls/server");
        let hook = file("hook", "#!/bin/sh\ncp new /tls/copy");
        let settings = file("job.conf", "out = /tls/configured");
        let script = file(
            "job",
            &format!("#!/bin/sh\n. {shared}\n# not /tls/old\nweb\n{hook}\ncheck {server}"),
        );

        let text = of(&format!(
            "{{ path={script} ; argv[]={script} --config={settings} }}"
        ));
        let found = BTreeSet::from_iter(words(&text).filter_map(|it| it.strip_prefix("/tls/")));
        assert_eq!(found, ["configured", "copy", "web"].into());
    }
}
