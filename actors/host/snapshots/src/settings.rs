//! Counts the settings that undoing an edit would take back, and finds those that an error blames.
//! No I/O.
//!
//! Hale knows no product's grammar. In doubt it counts too many settings and blames too few, which
//! can only make a restore need approval.

use super::blame::Edit;
use crate::known_good::diff::{self, rows};
use crate::known_good::mask;
use hale_model::log_meaning::{Meaning, is_any, is_os_error};
use hale_model::pattern::Pattern;
use rows::{Row, Side};
use std::collections::BTreeSet;
use std::path::Path;

/// More settings than this are not compared with each other.
const MAX_SETTINGS: usize = 200;
/// With more parts than this in its changed lines, each part of an edit counts as a setting.
const MAX_PARTS: usize = 2000;
const ERRORS: [Meaning; 3] = [Meaning::Complaint, Meaning::BadConfig, Meaning::ParseError];
/// The start of a word that begins another setting in the same line.
static OPTION: Pattern = Pattern::new(r#"^["']?(--?[a-z]|[a-z_][\w.-]*=)"#);

/// One setting that an edit has changed. Its texts may be secrets.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Setting {
    /// Its name as far as that may be shown, or else that of its file.
    pub name: String,
    old: String,
    new: String,
    /// The line that opens its block or section.
    parent: String,
    follows_a_comma: bool,
    /// The number of its line in the new version.
    line: Option<usize>,
}

/// Returns the settings in which two versions of a file differ.
pub fn changed(path: &Path, old: &str, new: &str) -> Vec<Setting> {
    // The lines of a key mean nothing by themselves, and no one intends an empty file.
    let file = crate::known_good::layout::name(path);
    if mask::is_key_file(path) || crate::known_good::layout::is_key(path) || new.trim().is_empty() {
        let name = file.to_owned();
        return vec![Setting {
            name,
            ..Setting::default()
        }];
    }

    let rows = rows::rows(old, new);
    let mut gone = parts(&rows, Side::Old, file);
    let added = parts(&rows, Side::New, file);
    if gone.len() + added.len() > MAX_PARTS {
        return gone.into_iter().chain(added).collect();
    }

    let mut all = vec![];
    for mut part in added {
        // A part that both versions have was only moved, or shares its line with a changed one.
        if let Some(at) = gone
            .iter()
            .position(|old| old.old == part.new && old.parent == part.parent)
        {
            gone.remove(at);
        } else {
            part.old.clear();
            all.push(part);
        }
    }

    for setting in all.iter_mut().take(MAX_SETTINGS) {
        if let Some(at) = gone.iter().position(|old| is_same(old, setting)) {
            setting.old = gone.remove(at).old;
        }
    }
    all.extend(gone);
    all
}

/// Returns the settings in the changed lines of one version.
fn parts(rows: &[Row<'_>], side: Side, file: &str) -> Vec<Setting> {
    let changed = |row: &&Row<'_>| row.side == side && row.has_effect();
    let opens_new_block =
        BTreeSet::from_iter(rows.iter().filter(changed).filter_map(|row| row.parent));

    let mut all = vec![];
    for (index, row) in rows.iter().enumerate().filter(|(_, row)| changed(row)) {
        let text = row.text.split(" #").next().unwrap_or_default().trim();
        let is_frame =
            text.ends_with(['{', ':', '[', ']', '>']) && opens_new_block.contains(&index);
        if is_frame || text.starts_with("</") && !text.contains(' ') {
            continue;
        }

        let parent = row.parent.and_then(|parent| rows.get(parent));
        for part in split(text).into_iter().take(MAX_PARTS + 1) {
            // A drop-in empties a list before it sets it.
            all.pop_if(|last: &mut Setting| last.old.ends_with('=') && part.starts_with(&last.old));

            let name = first_word(&part);
            let is_shown = name.contains(char::is_alphabetic) && row.masked.shown.contains(name);
            all.push(Setting {
                name: format!("{:.40}", if is_shown { name } else { file }),
                parent: parent.map_or("", |parent| parent.text.trim()).to_owned(),
                line: (side == Side::New).then_some(row.offsets[1] + 1),
                follows_a_comma: text
                    .split(',')
                    .skip(1)
                    .any(|item| item.trim().starts_with(&part)),
                old: part.clone(),
                new: if side == Side::New {
                    part
                } else {
                    String::new()
                },
            });
        }
    }
    all
}

/// Splits a line into statements, members of an object, options and assignments.
fn split(line: &str) -> Vec<String> {
    let mut all: Vec<String> = vec![];
    for statement in line.split([';', ',']) {
        for (position, word) in statement.split_whitespace().enumerate() {
            let continues = position > 0 && !OPTION.matches(word);
            match all
                .last_mut()
                .filter(|last| continues || position == 1 && *last == "export")
            {
                Some(last) => last.extend([" ", word]),
                None => all.push(word.to_owned()),
            }
        }
    }

    let is_punctuation = |c: char| c.is_whitespace() || "{}[]\\".contains(c);
    let parts = all.iter().map(|part| part.trim_matches(is_punctuation));

    // The start of a comment switches off whatever follows it.
    let counts =
        |part: &&str| part.contains(char::is_alphanumeric) || ["<!--", "/*"].contains(part);
    let parts = parts.filter(counts);
    parts.map(str::to_owned).collect()
}

fn first_word(part: &str) -> &str {
    let mut words = part.split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c));
    let word = words.find(|word| !matches!(*word, "" | "-" | "export" | "Environment"));

    // A short option can have its value attached, as in `-Xmx2g`.
    match word.unwrap_or_default() {
        option if option.starts_with('-') => {
            option.split(char::is_numeric).next().unwrap_or(option)
        }
        name => name,
    }
}

/// Returns whether a new part replaces an old one: it has the same name or misspells it, is another
/// item of the same list, or has only moved to another block.
fn is_same(old: &Setting, new: &Setting) -> bool {
    let [a, b] = [&old.old, &new.new].map(|part| first_word(part));
    let letters = |name: &str| BTreeSet::from_iter(name.chars());
    let is_misspelled = a.len().abs_diff(b.len()) <= 2
        && letters(a).symmetric_difference(&letters(b)).count() <= 2
        && old.old.replacen(a, b, 1) == new.new;
    let is_item =
        |one: &Setting, part: &str| one.follows_a_comma && !part.contains([' ', '=', ':']);
    let are_items = is_item(old, &old.old) && is_item(new, &new.new);
    old.old == new.new || old.parent == new.parent && (a == b || is_misspelled || are_items)
}

/// Returns the settings that no error blames. A line that cites several may only be quoting them.
pub fn unblamed<'a>(all: &'a [Setting], errors: &[&str]) -> Vec<&'a Setting> {
    let compared = &all[..all.len().min(MAX_SETTINGS)];
    let edits = compared
        .iter()
        .map(|one| Edit::between(&one.old, &one.new, &BTreeSet::new()));
    let edits = Vec::from_iter(edits);

    let errors = errors.iter().flat_map(|error| error.lines());
    let errors = Vec::from_iter(errors.filter(|line| is_any(line, &ERRORS) || is_os_error(line)));
    let mut blamed = BTreeSet::new();
    for error in errors {
        // A parser reports a missing delimiter in the next line, so a quoted word counts first.
        let cites = |at: &usize| {
            let name = first_word(&compared[*at].new);
            let is_quoted = ['"', '\'', '`']
                .iter()
                .any(|q| error.contains(&format!("{q}{name}{q}")));
            edits[*at].shows_in(error) || !name.is_empty() && is_quoted
        };
        let mut cited = Vec::from_iter((0..compared.len()).filter(cites));
        if let Some(number) =
            diff::line_number(error).filter(|_| cited.is_empty() && blamed.is_empty())
        {
            cited.extend((0..compared.len()).filter(|at| compared[*at].line == Some(number)));
        }
        if let [only] = cited[..] {
            blamed.insert(only);
        }
    }

    let others = all
        .iter()
        .enumerate()
        .filter(|(at, _)| !blamed.contains(at));
    others.map(|(_, setting)| setting).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names<'a>(all: impl IntoIterator<Item = &'a Setting>) -> String {
        Vec::from_iter(all.into_iter().map(|one| one.name.as_str())).join(" ")
    }

    #[test]
    fn each_changed_setting_counts_once_in_any_syntax() {
        for (old, new, expected) in [
            ("level = INFO", "# why\nlevel = DEBGU", "level"),
            ("greeting = hi", "greting = hi", "greting"),
            ("a 1;", "a 1;\noops ) } \"", "oops"),
            ("gzip on;", "gzip on", ""),
            ("", "[Service]\nNice=high", "Nice"),
            ("", "location /a {\n  retrun 200;\n}", "retrun"),
            (
                "ExecStart=/a --jobs 2",
                "ExecStart=/a --jobs 2 --turbo",
                "--turbo",
            ),
            ("a = 1\nb = 2", " ", "a.conf"),
            ("pay = on\nlevel = 1", "pay = off\nlevel = x", "pay level"),
            ("a:\n  b: 1\n  c: 2", "a:\n  b: 1\n    c: 2", "c"),
            ("OPTS=java -Xmx512m", "OPTS=java -Xmx64g", "a.conf"),
            ("use = a, b", "use = a, xyz", "a.conf"),
            ("", "[Service]\nExecStart=\nExecStart=/x", "ExecStart"),
            ("<a/>\n<n>1</n>", "<!--\n<a/>\n-->\n<n>x</n>", "a.conf n"),
            ("pay = on", "levl = on", "levl pay"),
            ("pay = on\nlevel = 1", "# pay = on\nlevel = x", "level pay"),
            (
                r#"{"pay": true, "n": 1, "b": 2}"#,
                r#"{"pay": false, "n": x, "b": 2}"#,
                "pay n",
            ),
            (
                "ExecStart=/a",
                "ExecStart=/a --dry-run --jbos 2",
                "--dry-run --jbos",
            ),
            ("Environment=A=1 B=2", "Environment=A=0 B=x", "A B"),
            ("a 1;", "a 1; return 503; gzpi on;", "return gzpi"),
            (
                "a:\n  on: 1\nb:\n  on: 0",
                "a:\n  on: 0\nb:\n  on: 1",
                "on b",
            ),
        ] {
            let found = changed(Path::new("/a.conf"), old, new);
            assert_eq!(names(&found), expected, "{new}");
        }
    }

    #[test]
    fn an_error_blames_only_the_setting_that_it_singles_out() {
        let all = changed(
            Path::new("/a.conf"),
            "a 1;",
            "a 1;\ngzip on\nreturn 503;\npool_size five;",
        );
        for (errors, expected) in [
            (
                &["error: invalid arguments in \"gzip\" directive in /a.conf:3"][..],
                "return pool_size",
            ),
            (&["syntax error in /a.conf:2"], "return pool_size"),
            (
                &["error: invalid value 'five'", "error: unknown \"gzip\""],
                "return",
            ),
            (
                &["error near 'gzip' on 'return' 503 'pool_size'"],
                "gzip return pool_size",
            ),
            (&["pool_size five"], "gzip return pool_size"),
        ] {
            assert_eq!(names(unblamed(&all, errors)), expected, "{errors:?}");
        }
    }
}
