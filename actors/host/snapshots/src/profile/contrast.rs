//! Finds what the healthy hosts have in common and the failing one does not. It performs no I/O.

use super::{HOST, Item, Profile};
use hale_model::human::truncate;
use hale_model::peers::{Kind, PeerDifference};
use hale_model::{HostName, redact};
use std::collections::BTreeSet;
use std::path::Path;

const MAX_DIFFERENCES: usize = 10;
const MAX_TEXT_BYTES: usize = 300;
/// The limit for the files of a healthy host that are looked for, as for those of a snapshot.
const MAX_FILES: usize = 1000;

/// The healthy hosts of a service.
#[derive(Debug, Clone, Default)]
pub struct Peers {
    /// Their profiles.
    pub profiles: Vec<Profile>,
    /// Whether the service has further hosts, which were not asked.
    pub is_sample: bool,
}

struct Contrast<'a> {
    host: &'a HostName,
    peers: &'a Peers,
    /// The subject of a sentence about the healthy hosts.
    they: String,
    found: Vec<PeerDifference>,
}

/// Returns the value on which all agree.
fn agreed<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Option<T> {
    let first = values.next()?;
    values.all(|value| value == first).then_some(first)
}

impl Peers {
    /// Returns the differences, most telling first. `past` is the failing host's last healthy state.
    pub(super) fn contrast(
        &self,
        host: &HostName,
        own: &Profile,
        past: Option<&Profile>,
        is_missing: &dyn Fn(&str) -> bool,
    ) -> Vec<PeerDifference> {
        let sampled = if self.is_sample { "sampled " } else { "" };
        let they = match self.profiles.len() {
            1 => format!("the {sampled}healthy host"),
            count => format!("the {count} {sampled}healthy hosts"),
        };
        let mut contrast = Contrast {
            host,
            peers: self,
            they,
            found: vec![],
        };
        contrast.versions(own);
        let has_other_version = !contrast.found.is_empty();
        // One host alone does not show which files differ from host to host.
        let past = past.filter(|_| self.profiles.len() == 1);
        let witnesses = Vec::from_iter(self.profiles.iter().chain(past));
        if let [first, _, ..] = witnesses[..] {
            for name in
                BTreeSet::from_iter(own.files.keys().chain(first.files.keys().take(MAX_FILES)))
            {
                contrast.file(name, own.files.get(name), &witnesses, is_missing);
            }
        }
        let mut found = contrast.found;
        found.retain(|difference| !has_other_version || difference.kind != Kind::Program);
        found.sort_by_key(|difference| difference.kind);
        found.truncate(MAX_DIFFERENCES);
        found
    }
}

impl Contrast<'_> {
    fn shown(&self, text: &str) -> String {
        let text = text
            .replace(HOST, self.host.as_str())
            .replace(char::is_control, " ");
        truncate(&redact::text(&text), MAX_TEXT_BYTES)
    }

    fn add(&mut self, kind: Kind, subject: &str, summary: &str, versions: Option<(&str, &str)>) {
        self.found.push(PeerDifference {
            kind,
            subject: self.shown(subject),
            summary: self.shown(summary),
            version: versions.map(|(own, _)| self.shown(own)),
            healthy_version: versions.map(|(_, theirs)| self.shown(theirs)),
            healthy_hosts: self.peers.profiles.len(),
        });
    }

    fn versions(&mut self, own: &Profile) {
        let (host, profiles) = (self.host, &self.peers.profiles);
        let run = if profiles.len() == 1 { "runs" } else { "run" };
        for (kind, versions) in &own.versions {
            for (name, version) in versions {
                let theirs = agreed(profiles.iter().map(|p| p.versions.get(kind)?.get(name)));
                let Some(theirs) = theirs.flatten().filter(|theirs| *theirs != version) else {
                    continue;
                };
                let (what, (own, theirs)) = match kind {
                    Kind::Release => ("release", without_common_directories(version, theirs)),
                    _ => (name.as_str(), (version.as_str(), theirs.as_str())),
                };
                let summary = format!("{host} runs {what} {own}; {} {run} {theirs}", self.they);
                self.add(*kind, name, &summary, Some((own, theirs)));
            }
        }
    }

    fn file(
        &mut self,
        name: &str,
        own: Option<&Item>,
        witnesses: &[&Profile],
        is_missing: &dyn Fn(&str) -> bool,
    ) {
        let theirs = Vec::from_iter(witnesses.iter().filter_map(|p| p.files.get(name)));
        let (host, they, is_common) = (
            self.host,
            self.they.clone(),
            theirs.len() == witnesses.len(),
        );
        let (kind, summary) = match (own, theirs.first()) {
            (Some(own), Some(_)) if is_common => {
                if self.variables(name, own, &theirs) || !differs(own, &theirs) {
                    return;
                }
                (
                    own.kind,
                    format!("{name} on {host} differs from that on {they}"),
                )
            }
            // Without a process, Hale finds fewer of a service's files.
            (None, Some(item)) if is_common && is_missing(&name.replace(HOST, host.as_str())) => {
                (item.kind, format!("{host} lacks {name}, unlike {they}"))
            }
            (Some(own), None) if is_extra(name, own.kind, witnesses) => {
                (own.kind, format!("{host} uses {name}, unlike {they}"))
            }
            _ => return,
        };
        self.add(kind, name, &summary, None);
    }

    /// Adds the variables of a file that differ. Returns whether there are any.
    fn variables(&mut self, file: &str, own: &Item, theirs: &[&Item]) -> bool {
        let theirs: Option<Vec<_>> = theirs.iter().map(|item| item.variables.as_ref()).collect();
        let Some((own, theirs)) = own.variables.as_ref().zip(theirs) else {
            return false;
        };
        let (host, they, before) = (self.host, self.they.clone(), self.found.len());
        for name in BTreeSet::from_iter(
            own.keys()
                .chain(theirs.iter().take(1).flat_map(|all| all.keys())),
        ) {
            let values = theirs.iter().map(|all| all.get(name));
            let summary = match (own.get(name), agreed(values.clone())) {
                (None, _) if values.flatten().count() == theirs.len() => {
                    format!("{host} does not set {name} in {file}, unlike {they}")
                }
                (Some(_), Some(None)) => format!("{host} sets {name} in {file}, unlike {they}"),
                (Some(own), Some(Some(theirs))) if own != theirs => {
                    format!("{name} in {file} on {host} differs from that on {they}")
                }
                _ => continue,
            };
            self.add(Kind::Variable, name, &summary, None);
        }
        self.found.len() > before
    }
}

fn differs(own: &Item, theirs: &[&Item]) -> bool {
    let common = agreed(theirs.iter().map(|item| (item.content, item.size)));
    let pair = common.and_then(|(content, size)| own.content.zip(content).or(own.size.zip(size)));
    pair.is_some_and(|(own, theirs)| own != theirs)
}

/// Returns whether a file is in a directory whose entries are otherwise the same on every host.
fn is_extra(name: &str, kind: Kind, witnesses: &[&Profile]) -> bool {
    let directory = Path::new(name).parent();
    let listings = witnesses.iter().map(|profile| {
        Vec::from_iter(
            profile
                .files
                .keys()
                .filter(|other| Path::new(other).parent() == directory),
        )
    });
    let is_drop_in = directory
        .and_then(Path::extension)
        .is_some_and(|end| end == "d");
    kind != Kind::Program
        && agreed(listings)
            .is_some_and(|files| !files.is_empty() || is_drop_in || kind == Kind::Definition)
}

/// Turns `releases/42` and `releases/41` into `42` and `41`.
fn without_common_directories<'a>(mut a: &'a str, mut b: &'a str) -> (&'a str, &'a str) {
    while let Some((x, y)) = a
        .split_once('/')
        .zip(b.split_once('/'))
        .filter(|(x, y)| x.0 == y.0)
    {
        (a, b) = (x.1, y.1);
    }
    (a, b)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known_good::Snapshot;
    use crate::profile::Profiler;

    #[test]
    fn a_package_is_compared_only_with_the_same_package() {
        let profiler = Profiler {
            host: "web-3".parse().unwrap(),
            key: [1; 32],
        };
        let profile = |package: &str| {
            let state = Snapshot {
                package: Some(package.into()),
                ..Snapshot::default()
            };
            profiler.profile(&state, |_: &Path| None)
        };
        let peers = Peers {
            profiles: vec![profile("nginx-core 1.22-9"); 16],
            is_sample: true,
        };
        let compare =
            |package: &str| peers.contrast(&profiler.host, &profile(package), None, &|_| false);
        for package in ["nginx-core 1.24-1", "nginx-core-1.24-1"] {
            assert_eq!(
                compare(package)[0].summary,
                "web-3 runs nginx-core 1.24-1; the 16 sampled healthy hosts run 1.22-9"
            );
        }
        assert!(compare("dash 0.5").is_empty() && compare("nginx-core 1.22-9").is_empty());
    }
}
