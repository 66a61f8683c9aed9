//! Rules for the modules and test programs within a crate.

use crate::sources::{read, report, root, shipped, shipped_sources, sources};
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};

/// The crates whose `lib.rs` has a table of their modules, from the top layer down.
const LAYERED: &[&str] = &[
    "node/cli/src/",
    "node/daemon/src/",
    "actors/decision/src/",
    "actors/host/src/",
    "actors/host/monitor/src/",
    "actors/host/services/src/",
    "actors/host/snapshots/src/",
    "actors/host/facts/src/",
];

/// Returns the top-level modules that a file imports, by `crate::` or by enough
/// `super::` to reach the crate's root.
fn imported_modules(path: &str, text: &str) -> BTreeSet<String> {
    let code: Vec<_> = shipped(text).into_iter().map(|(_, line)| line).collect();
    let code = code.join("\n");
    let module = path.trim_end_matches(".rs");
    let depth = module.split('/').count();
    let to_root = Regex::new(&format!(r"\b(?:crate::|(?:super::){{{depth}}})")).unwrap();
    let name = Regex::new(r"^\s*(\w+|\*)").unwrap();
    let mut found = BTreeSet::new();
    for prefix in to_root.find_iter(&code) {
        let rest = &code[prefix.end()..];
        let mut starts = vec![0];
        let mut nesting = 0;
        for (at, c) in rest.char_indices() {
            nesting += i32::from(c == '{') - i32::from(c == '}');
            if nesting == 0 {
                break;
            }
            if nesting == 1 && matches!(c, '{' | ',') {
                starts.push(at + 1);
            }
        }
        let names = starts.iter().filter_map(|at| name.captures(&rest[*at..]));
        found.extend(names.map(|c| c[1].to_owned()));
    }
    found
}

/// Returns the module of each item that a crate's root exports.
fn exported_items(lib: &str) -> BTreeMap<&str, &str> {
    let export = Regex::new(r"(?m)^pub\S* use (\w+)::\{?([\w\s,]+)\}?;").unwrap();
    let mut found = BTreeMap::new();
    for (_, [module, items]) in export.captures_iter(lib).map(|c| c.extract()) {
        found.extend(items.split(',').map(|item| (item.trim(), module)));
    }
    found
}

#[test]
fn imports_are_found_in_every_spelling() {
    let check = |path, text, expected: &[&str]| {
        assert_eq!(Vec::from_iter(imported_modules(path, text)), expected);
    };
    check("a/b.rs", "let x = crate::cli::run();", &["cli"]);
    check("a/b.rs", "use crate::{\nb::{c, d},\ne};", &["b", "e"]);
    check("a.rs", "use super::cli::Out;", &["cli"]);
    check("a/b.rs", "use super::super::*;", &["*"]);
    check("a/b.rs", "use super::sibling; // crate::cli", &[]);
}

#[test]
fn modules_import_only_the_layers_below_them() {
    let sources = shipped_sources();
    let mut wrong = vec![];
    for dir in LAYERED {
        let lib = read(&root().join(dir).join("lib.rs"));
        let names = |pattern: &str| -> Vec<String> {
            let pattern = Regex::new(pattern).unwrap();
            pattern.captures_iter(&lib).map(|c| c[1].into()).collect()
        };
        let layers = names(r"(?m)^//! \| `(\w+)` \|");
        let declared = BTreeSet::from_iter(names(r"(?m)^(?:pub\S* )?mod (\w+)"));
        assert_eq!(BTreeSet::from_iter(layers.clone()), declared, "{dir}");
        let exported = exported_items(&lib);
        for (path, text) in &sources {
            let Some(inner) = path.strip_prefix(dir) else {
                continue;
            };
            let top = inner.split(['/', '.']).next().unwrap();
            let Some(layer) = layers.iter().position(|l| l == top) else {
                continue;
            };
            for imported in imported_modules(inner, text) {
                let module = exported.get(&*imported).copied().unwrap_or(&imported);
                if !layers[layer..].iter().any(|lower| lower == module) {
                    wrong.push(format!("{path} imports crate::{imported}"));
                }
            }
        }
    }
    report(
        "move the item to a lower layer or pass it in; lib.rs lists the order:",
        &wrong,
    );
}

fn paths_matching(pattern: &str) -> Vec<String> {
    let pattern = Regex::new(pattern).unwrap();
    let paths = sources().into_iter().map(|(path, _)| path);
    paths.filter(|path| pattern.is_match(path)).collect()
}

#[test]
fn a_module_is_a_file_beside_its_folder() {
    report(
        "rename NAME/mod.rs to NAME.rs:",
        &paths_matching(r"/mod\.rs$"),
    );
}

#[test]
fn a_crate_has_one_integration_program() {
    let mut wrong = paths_matching(r"(^|/)tests/\w+\.rs$|/tests/\w+/main\.rs$");
    wrong.retain(|path| !path.contains("/src/") && !path.contains("/tests/integration/"));
    report(
        "make it a module of the crate's tests/integration/, or of tests/e2e/:",
        &wrong,
    );
}
