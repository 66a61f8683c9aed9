//! Turns a state into a profile, under names that are the same on every host. It performs no I/O.

use super::{HOST, Item, Profile, Profiler};
use crate::known_good::{Snapshot, diff, layout};
use hale_model::change::Part;
use hale_model::peers::Kind;
use hale_model::{Digest, redact};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

/// The limit for all files together. A file that would exceed it is compared as a whole.
const MAX_VARIABLES: usize = 512;

impl Profiler {
    pub(super) fn profile(
        &self,
        state: &Snapshot,
        text: impl Fn(&Path) -> Option<String>,
    ) -> Profile {
        let links = release_links(state);
        let (mut files, mut room) = (BTreeMap::new(), MAX_VARIABLES);
        for (path, file) in &state.files {
            let name = self.name(&through_link(path, &links));
            // With the name, equal values in two places have different digests.
            let keyed = |label: &str, value: &[u8]| {
                Digest::keyed(&self.key, &[format!("{name}\0{label}\0").as_bytes(), value])
            };
            let origin = state
                .origins
                .get(path)
                .filter(|_| !state.unloaded.contains(path));
            let variables = origin
                .filter(|origin| origin.is_environment || file.part == Part::Definition)
                .and_then(|origin| Some(variables(&text(path)?, origin.is_environment)))
                .filter(|all| all.len() <= room);
            room -= variables.as_ref().map_or(0, BTreeMap::len);
            let hide = |(name, value): (String, String)| {
                let digest = keyed(&name, value.as_bytes());
                (name, digest)
            };
            let item = Item {
                kind: match file.part {
                    Part::Release => Kind::Program,
                    Part::Definition => Kind::Definition,
                    _ => Kind::Configuration,
                },
                content: origin
                    .and(file.content)
                    .map(|hash| keyed("", hash.as_bytes())),
                size: origin.map(|origin| keyed("", &origin.version.1.to_be_bytes())),
                variables: variables.map(|all| all.into_iter().map(hide).collect()),
            };
            files.insert(name, item);
        }
        let entry =
            |(name, version): (&str, &str)| (name.to_owned(), redact::text(version).into_owned());
        let package = state
            .package
            .as_deref()
            .and_then(|text| text.split_once(' ').or_else(|| rpm(text)));
        let image = state.image.as_deref().map(|image| ("image", image));
        let versions = BTreeMap::from([
            (Kind::Release, self.releases(state, &links)),
            (Kind::Package, package.into_iter().map(entry).collect()),
            (Kind::Image, image.into_iter().map(entry).collect()),
        ]);
        Profile { versions, files }
    }

    /// Returns the links' targets. Hosts may keep their releases in different places, so a link to a
    /// directory goes by its own name if that is unique.
    fn releases(&self, state: &Snapshot, links: &[(&Path, PathBuf)]) -> BTreeMap<String, String> {
        let mut releases = BTreeMap::new();
        for (link, target) in links
            .iter()
            .filter(|(link, _)| !state.unloaded.contains(*link))
        {
            let namesakes = links
                .iter()
                .filter(|(other, _)| other.file_name() == link.file_name());
            let is_directory =
                !state.files.contains_key(target) && !state.links.contains_key(target);
            let name = match is_directory && namesakes.count() == 1 {
                true => self.name(Path::new(layout::name(link))),
                false => self.name(&through_link(link, links)),
            };
            let relative = link
                .parent()
                .and_then(|base| target.strip_prefix(base).ok());
            releases.insert(name, self.name(relative.unwrap_or(target)));
        }
        releases
    }

    /// Returns a redacted path without the host's name.
    fn name(&self, path: &Path) -> String {
        let path = path.to_string_lossy();
        let parts = path
            .split('/')
            .map(|part| match part.strip_prefix(self.host.as_str()) {
                Some(rest) if rest.is_empty() || rest.starts_with('.') => format!("{HOST}{rest}"),
                _ => part.to_owned(),
            });
        redact::text(&Vec::from_iter(parts).join("/")).into_owned()
    }
}

/// Splits `NAME-VERSION-RELEASE` after the name.
fn rpm(package: &str) -> Option<(&str, &str)> {
    let (at, _) = package.rmatch_indices('-').nth(1)?;
    Some((&package[..at], &package[at + 1..]))
}

/// Returns the links of the release, each with its absolute target.
fn release_links(state: &Snapshot) -> Vec<(&Path, PathBuf)> {
    let mut links = vec![];
    for (path, link) in state
        .links
        .iter()
        .filter(|(_, link)| link.part == Part::Release)
    {
        let mut target = path.with_file_name("");
        for component in link.target.components() {
            if component == Component::ParentDir {
                target.pop();
            } else if component != Component::CurDir {
                target.push(component);
            }
        }
        links.push((path.as_path(), target));
    }
    links
}

/// Turns `releases/41/shop.py` into `current/shop.py`.
fn through_link(path: &Path, links: &[(&Path, PathBuf)]) -> PathBuf {
    let mut above = links.iter().filter(|(_, target)| target.as_path() != path);
    let found = above.find_map(|(link, target)| Some(link.join(path.strip_prefix(target).ok()?)));
    found.unwrap_or_else(|| path.to_owned())
}

/// Returns what an environment file or a unit assigns to each variable.
fn variables(text: &str, is_environment: bool) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    if is_environment {
        let found = diff::variables(text).into_iter();
        all.extend(found.map(|(name, lines)| (name.to_owned(), lines.join("\n"))));
    } else {
        let joined = text.replace("\\\n", " ");
        let lines = joined
            .lines()
            .filter_map(|line| line.trim().strip_prefix("Environment="));
        for word in lines.flat_map(words) {
            all.extend(
                word.split_once('=')
                    .map(|(name, value)| (name.to_owned(), value.to_owned())),
            );
        }
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
    all.retain(|name, _| {
        !name.is_empty() && name.chars().all(is_plain) && redact::text(name) == name.as_str()
    });
    all
}

/// Splits a line at the spaces outside quotes, so that no part of a value is taken for a name.
fn words(line: &str) -> Vec<String> {
    let (mut all, mut word, mut quote) = (vec![], String::new(), None);
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => word.extend(chars.next()),
            _ if quote == Some(c) => quote = None,
            '"' | '\'' if quote.is_none() => quote = Some(c),
            ' ' | '\t' if quote.is_none() => all.push(std::mem::take(&mut word)),
            _ => word.push(c),
        }
    }
    all.push(word);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_a_quoted_value_becomes_a_name() {
        let unit =
            "[Service]\nEnvironment=\"DSN=a \\\" hunter2=x\" \\\n  PORT=80\n#Environment=OLD=1\n";
        assert_eq!(
            Vec::from_iter(variables(unit, false).into_keys()),
            ["DSN", "PORT"]
        );
    }
}
