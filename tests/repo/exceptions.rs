//! Keeps the lists of exceptions from growing.
//!
//! `exceptions.txt` has a fingerprint of each entry that the lists may still have, so the rule needs
//! no Git history. `UPDATE_EXPECT=1` removes fingerprints from that file, and never adds one.

use crate::sources::{files, read, report, root};
use std::collections::BTreeSet;
use std::fs;

/// The only way to add an entry: its list, its name, and why the case cannot be fixed yet.
///
/// This keeps a newly failing case in its suite, where it would otherwise be softened or deleted.
const ADMITTED: &[Admission<'static>] = &[
    (
        "tests/gallery/expected-failures.toml",
        "docker/stop_in_progress",
        "Ignoring the probes of a stopped container would hide a mistaken stop.",
    ),
    (
        "tests/hosts/expected-failures.toml",
        "deploy_irreversible",
        "The cause is not traced yet, and a shorter wait would change every page after a release.",
    ),
    (
        "tests/remedies/expected-failures.toml",
        "probe/zone_not_served",
        "Restoring the file unasked would also interrupt a name server that still serves other zones.",
    ),
    (
        "tests/restores/expected-failures.toml",
        "servers/php_fpm",
        "Restarting without consent would interrupt the proxy's other sites, and restores cannot yet skip that step.",
    ),
];

type Admission<'a> = (&'a str, &'a str, &'a str);

const FINGERPRINTS: &str = "tests/repo/exceptions.txt";
/// Any script can be made to pass the lints, so this list admits nothing.
const LINT_EXEMPTIONS: &str = "tests/lint/exempt.txt";

/// An entry of a list of exceptions.
struct Entry {
    list: String,
    name: String,
}

impl Entry {
    /// Returns a 32-bit FNV-1a hash. The standard hasher may change between Rust releases.
    fn fingerprint(&self) -> String {
        let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        let text = format!("{} {}", self.list, self.name);
        format!("{:08x}", text.bytes().fold(0x811c_9dc5, step))
    }

    fn is_admitted_by(&self, (list, name, reason): Admission<'_>) -> bool {
        self.list == list && self.name == name && list != LINT_EXEMPTIONS && !reason.is_empty()
    }
}

/// Parses a list. A name is the key in TOML, and otherwise up to 3 columns, joined by spaces.
fn parse(list: &str, text: &str) -> Vec<Entry> {
    let name = |line: &str| match line.split_once('=') {
        Some((key, _)) if list.ends_with(".toml") => key.trim().replace(['"', '\''], ""),
        _ => Vec::from_iter(line.split('\t').take(3)).join(" "),
    };
    let entry = |line: &str| Entry {
        list: list.to_owned(),
        name: name(line),
    };
    let lines = text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(entry).collect()
}

/// Returns the entries of all lists, including those of a suite that is added later.
fn all_entries() -> Vec<Entry> {
    let mut paths = vec![root().join(LINT_EXEMPTIONS)];
    files(&root().join("tests"), "expected-failures.toml", &mut paths);

    let mut entries = vec![];
    for path in paths {
        let list = path.strip_prefix(root()).unwrap().to_str().unwrap();
        entries.extend(parse(list, &read(&path)));
    }
    entries
}

/// Returns the entries that are neither known nor admitted.
fn additions(entries: &[Entry], known: &str, admitted: &[Admission<'_>]) -> Vec<String> {
    let known = BTreeSet::from_iter(known.split_whitespace());
    let is_new = |entry: &&Entry| {
        !known.contains(entry.fingerprint().as_str())
            && !admitted.iter().any(|row| entry.is_admitted_by(*row))
    };
    let describe = |entry: &Entry| format!("{}: {}", entry.list, entry.name);
    entries.iter().filter(is_new).map(describe).collect()
}

/// Returns the file of fingerprints without those whose entries are gone.
fn pruned(entries: &[Entry], known: &str) -> String {
    let listed = BTreeSet::from_iter(entries.iter().map(Entry::fingerprint));
    let mut kept = String::new();
    for line in known.lines() {
        let fingerprints = Vec::from_iter(line.split(' ').filter(|word| listed.contains(*word)));
        if !fingerprints.is_empty() {
            kept += &fingerprints.join(" ");
            kept.push('\n');
        }
    }
    kept
}

#[test]
fn no_list_of_exceptions_has_grown() {
    let known = read(&root().join(FINGERPRINTS));
    report(
        "fix these; a case that cannot be fixed yet needs a row in ADMITTED of tests/repo/exceptions.rs:",
        &additions(&all_entries(), &known, ADMITTED),
    );
}

#[test]
fn an_entry_that_has_left_its_list_cannot_return() {
    let entries = all_entries();
    let is_unused = |row: &&Admission<'_>| !entries.iter().any(|entry| entry.is_admitted_by(**row));
    let unused = ADMITTED.iter().filter(is_unused);
    report(
        "remove these rows from ADMITTED, because they admit nothing:",
        &Vec::from_iter(unused.map(|(list, name, _)| format!("{list}: {name}"))),
    );

    let path = root().join(FINGERPRINTS);
    let kept = pruned(&entries, &read(&path));
    if kept != read(&path) {
        assert!(
            std::env::var_os("UPDATE_EXPECT").is_some(),
            "a list has shrunk; run `UPDATE_EXPECT=1 cargo t --test repo exceptions`"
        );
        // The other test may be reading the file.
        let unfinished = path.with_extension("unfinished");
        fs::write(&unfinished, kept).unwrap();
        fs::rename(unfinished, path).unwrap();
    }
}

#[test]
fn an_entry_that_replaces_another_is_an_addition_unless_it_is_admitted() {
    let list = "expected-failures.toml";
    let before = parse(
        list,
        "# A comment\n\n\"a/old\" = \"x\"\n\"a/kept\" = \"x\"\n",
    );
    let known = format!("{} {}\n", before[0].fingerprint(), before[1].fingerprint());
    let after = parse(list, "'a/kept' = 'reworded'\n'a/new' = 'x'\n");

    assert_eq!(additions(&after, &known, &[]), [format!("{list}: a/new")]);
    assert_eq!(additions(&after, &known, &[(list, "a/new", "")]).len(), 1);
    assert!(additions(&after, &known, &[(list, "a/new", "why")]).is_empty());
    assert_eq!(pruned(&after, &known), before[1].fingerprint() + "\n");
}

#[test]
fn no_script_is_admitted_to_the_lint_exemptions() {
    let entries = parse(LINT_EXEMPTIONS, "new.py\n");
    let admitted = [(LINT_EXEMPTIONS, "new.py", "why")];
    assert_eq!(additions(&entries, "", &admitted).len(), 1);
}
