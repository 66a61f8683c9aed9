//! Describes a deploy as its author knows it.

use super::{Step, Tree, is_dependency};
use crate::known_good::scan::MAX_FILE_BYTES;
use crate::known_good::{Goal, Store};
use hale_model::human::many;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

const MAX_NAMES: usize = 3;

impl Step {
    /// Returns the known good and the current text, unless one is binary, large or unreadable.
    pub fn texts(&self, store: &Store, tree: &Tree, root: &Path) -> Option<(String, String)> {
        let (mut old, mut new) = (vec![0; MAX_FILE_BYTES as usize], vec![]);
        let mut room = &mut old[..];
        if self.states[0] != Goal::Absent {
            store
                .objects()
                .copy(&self.states[0].content()?, &mut room)
                .ok()?;
        }
        let length = MAX_FILE_BYTES as usize - room.len();
        if self.states[1] != Goal::Absent {
            tree.open(root, &self.name)
                .ok()?
                .open()
                .ok()?
                .take(MAX_FILE_BYTES + 1)
                .read_to_end(&mut new)
                .ok()?;
        }
        let text = |bytes: &[u8]| {
            (bytes.len() as u64 <= MAX_FILE_BYTES && !bytes.contains(&0))
                .then(|| String::from_utf8_lossy(bytes).into_owned())
        };
        text(&old[..length]).zip(text(&new))
    }
}

fn listed(names: &[String]) -> String {
    let (shown, rest) = names.split_at(names.len().min(MAX_NAMES));
    match rest.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

pub(super) fn deploy(
    store: &Store,
    tree: &Tree,
    root: &Path,
    steps: &[Step],
    commits: Option<[&str; 2]>,
) -> String {
    if steps.iter().any(|step| step.name.is_empty()) {
        return "was replaced".into();
    }
    let mut versions = BTreeMap::<String, [Option<String>; 2]>::new();
    for step in steps.iter().filter(|step| is_dependency(&step.name)) {
        for (side, name, version) in
            dependencies(step, || step.texts(store, tree, root)).unwrap_or_default()
        {
            versions.entry(name.to_lowercase()).or_default()[side] = Some(version);
        }
    }
    let packages = Vec::from_iter(versions.into_iter().filter_map(
        |(name, versions)| match versions {
            [Some(old), Some(new)] => (old != new).then(|| format!("{name} from {old} to {new}")),
            [Some(old), None] => Some(format!("{name} {old} removed")),
            [None, new] => Some(format!("{name} {} added", new?)),
        },
    ));
    let files = steps
        .iter()
        .filter(|step| packages.is_empty() || !is_dependency(&step.name));
    let files = Vec::from_iter(files.map(|step| step.name.clone()));
    let parts = [
        commits.map(|[old, new]| format!("from commit {old:.7} to {new:.7}")),
        (!packages.is_empty()).then(|| listed(&packages)),
        (!files.is_empty()).then(|| {
            format!(
                "{} ({})",
                many(files.len() as u64, "file", "files"),
                listed(&files)
            )
        }),
    ];
    format!(
        "changed: {}",
        Vec::from_iter(parts.into_iter().flatten()).join("; ")
    )
}

/// Returns the versions that a file of pip, RubyGems, npm or Composer records, each with its side.
fn dependencies(
    step: &Step,
    texts: impl FnOnce() -> Option<(String, String)>,
) -> Option<Vec<(usize, String, String)>> {
    if let Some(stem) = step
        .name
        .strip_suffix(".dist-info/METADATA")
        .or(step.name.strip_suffix(".gemspec"))
    {
        let (name, version) = stem
            .rsplit('/')
            .next()?
            .rsplit_once('-')
            .filter(|(_, version)| version.starts_with(char::is_numeric))?;
        let sides = (0..2).filter(|side| step.states[*side] != Goal::Absent);
        return Some(
            sides
                .map(|side| (side, name.into(), version.into()))
                .collect(),
        );
    }
    let is_record =
        step.name.ends_with("/package.json") || step.name.ends_with("composer/installed.json");
    let (old, new) = is_record.then(texts)??;
    let mut all = vec![];
    for (side, text) in [old, new].iter().enumerate() {
        let record: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
        let packages = record["packages"]
            .as_array()
            .into_iter()
            .flatten()
            .chain([&record]);
        all.extend(packages.filter_map(|one| {
            Some((
                side,
                one["name"].as_str()?.into(),
                one["version"].as_str()?.into(),
            ))
        }));
    }
    Some(all)
}
