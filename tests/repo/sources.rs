//! Reads the repository's source files.

use regex::Regex;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap()
        .to_path_buf()
}

pub(crate) fn files(under: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(under).unwrap().flatten() {
        let (path, name) = (entry.path(), entry.file_name());
        let name = name.to_string_lossy();
        if path.is_dir() {
            if !["target", ".git", "node_modules"].contains(&&*name) {
                files(&path, ending, found);
            }
        } else if name.ends_with(ending) {
            found.push(path);
        }
    }
}

/// Returns the path (relative to the root) and text of every Rust file.
pub(crate) fn sources() -> Vec<(String, String)> {
    let mut found = vec![];
    files(&root(), ".rs", &mut found);
    found.sort();
    found
        .into_iter()
        .map(|p| {
            let short = p
                .strip_prefix(root())
                .unwrap()
                .to_string_lossy()
                .into_owned();
            (short, read(&p))
        })
        .collect()
}

/// Reads a file that may not be valid UTF-8.
pub(crate) fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned()
}

/// Returns whether the path is that of a test. [`test_modules`] finds the modules that are declared
/// under `#[cfg(test)]`.
fn is_test_file(path: &str) -> bool {
    path.starts_with("tests/")
        || path.contains("/tests/")
        || path.contains("/benches/")
        || path.contains("/examples/")
        || path.ends_with("/tests.rs")
        || path.ends_with("_tests.rs")
}

/// Returns the modules declared under `#[cfg(test)]`, as paths without `.rs`.
fn test_modules(sources: &[(String, String)]) -> BTreeSet<String> {
    let declared =
        Regex::new(r"#\[cfg\((?:test|any\(test, fuzzing\))\)\]\s*(?:#\[[^\]]*\]\s*)*(?:pub(?:\([^)]*\))? )?mod (\w+);")
            .unwrap();
    let mut found = BTreeSet::new();
    for (path, text) in sources {
        let is_root = ["lib.rs", "main.rs"]
            .iter()
            .any(|n| path.ends_with(&format!("/{n}")));
        let dir = if is_root {
            path.rsplit_once('/').unwrap().0
        } else {
            path.trim_end_matches(".rs")
        };
        found.extend(
            declared
                .captures_iter(text)
                .map(|c| format!("{dir}/{}", &c[1])),
        );
    }
    found
}

/// Returns the sources without test files and test modules.
pub(crate) fn shipped_sources() -> Vec<(String, String)> {
    let all = sources();
    let tests = test_modules(&all);
    let is_shipped = |path: &str| {
        let module = path.trim_end_matches(".rs");
        !is_test_file(path)
            && !tests
                .iter()
                .any(|t| module == t || module.starts_with(&format!("{t}/")))
    };
    all.into_iter()
        .filter(|(path, _)| is_shipped(path))
        .collect()
}

/// Returns the numbered lines of shipped code, without comments and test modules.
pub(crate) fn shipped(text: &str) -> Vec<(usize, String)> {
    let mut out = vec![];
    let mut lines = text.lines().enumerate().peekable();
    while let Some((i, line)) = lines.next() {
        if line.trim_start().starts_with("#[cfg(test)]") {
            // The item that follows, up to the closing brace at the same depth.
            let indent = line.len() - line.trim_start().len();
            let close = format!("{}}}", " ".repeat(indent));
            for (_, l) in lines.by_ref() {
                let is_outermost = l.len() - l.trim_start().len() == indent;
                let ends_string = l.ends_with("\";") || l.ends_with("\"#;");
                if l == close || (l.ends_with(';') && is_outermost && !ends_string) {
                    break;
                }
            }
            continue;
        }
        let code = match line.find("//") {
            Some(at) if !line[..at].contains('"') => &line[..at],
            _ => line,
        };
        out.push((i + 1, code.to_owned()));
    }
    out
}

pub(crate) fn report(rule: &str, wrong: &[String]) {
    assert!(wrong.is_empty(), "{rule}\n  {}\n", wrong.join("\n  "));
}
