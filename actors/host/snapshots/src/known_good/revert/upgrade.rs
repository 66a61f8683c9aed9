//! Finds out how a new package or image was installed, and whether for more than its features.

use crate::known_good::Snapshot;
use crate::known_good::jobs::Act;
use crate::known_good::packages::history::Transaction;
use crate::known_good::packages::{Package, bare};
use hale_host::container::{Container, Image};
use hale_host::tool::Tool;
use hale_host::{Optional, ReadError, Runner, blocking, path};
use hale_model::Timestamp;
use std::path::PathBuf;

/// What the rows of a restore need to know of an upgrade.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Upgrade {
    /// Why the earlier version may not be wanted back.
    pub(crate) objection: Option<String>,
    /// The earliest time at which a new image may have run.
    pub began_at: Option<Timestamp>,
    /// The places on the host to which its container writes.
    pub volumes: Vec<PathBuf>,
    /// What was done and when, apart from the work of the distribution's updater.
    pub acts: Vec<(Act, Timestamp)>,
    /// Whether apt has logged a person who requested it.
    pub is_requested: bool,
}

impl Upgrade {
    /// Adds a package that was replaced at a time.
    pub(super) async fn add_package(&mut self, old: &Package, new: &Package, at: Timestamp) {
        let found = Box::pin(objection(old, new)).await.unwrap_or_else(|error| {
            let label = new.label();
            Some(format!(
                "Hale cannot see whether {label} is a security update: {error}"
            ))
        });
        self.objection = self.objection.take().or(found);

        let versions = (old.clone(), new.clone());
        let logged = blocking(move || Transaction::of(&versions.0, &versions.1)).await;
        let logged = logged.ok().flatten();
        self.is_requested |= logged.as_ref().is_some_and(|run| run.is_requested);
        match logged {
            Some(run) if run.is_unattended() => {}
            Some(run) => self.acts.push((Act::Apt(run.command), at)),
            None => self.acts.push((Act::Dpkg, at)),
        }
    }

    pub(super) async fn of_image(
        container: &Container,
        [old, new]: &[String; 2],
        known: &Snapshot,
    ) -> Result<Self, ReadError> {
        let old = Image::inspect(old).await?;
        let new = Image::inspect(new).await?;
        let is_rollback = new.built_at < old.built_at;

        // A migration may have run in a container of its own, at any time since the image arrived.
        let arrived_at = new.named_at.unwrap_or(new.built_at);
        let project = container.compose.as_ref().map(|member| member.project());
        let creation = Act::Container(project.unwrap_or(&container.name).to_owned());
        Ok(Self {
            acts: vec![(creation, container.created_at().await?)],
            is_requested: false,
            objection: is_rollback
                .then(|| format!("{} was rolled back to an earlier image", container.name)),
            began_at: Some(arrived_at.max(known.taken_at)),
            volumes: container.volumes.clone(),
        })
    }
}

async fn is_older(a: &str, b: &str) -> Result<bool, ReadError> {
    Ok(Box::pin(Tool::DpkgCompare.run(&["--", a, "lt", b]))
        .await?
        .exit
        == Some(0))
}

async fn objection(known: &Package, now: &Package) -> Result<Option<String>, ReadError> {
    let (name, old, new) = (now.name.as_str(), &known.version, &now.version);
    if !is_older(old, new).await? {
        return Ok(Some(format!(
            "{name} was rolled back to an earlier version"
        )));
    }

    // A later version includes the fix, and a source lists only its latest.
    let listed = Box::pin(Tool::AptVersions.run(&["--", name]))
        .await?
        .checked()?;
    for version in security_versions(&listed.stdout) {
        if is_older(old, version).await? {
            return Ok(Some(format!(
                "{name} {version} comes from a security source, so {old} lacks a security fix"
            )));
        }
    }

    // A point release or a mirror hides the source, but the changelog still has it.
    let file = format!("/usr/share/doc/{}/changelog.Debian.gz", bare(name));
    let read = move || {
        // Minimal images leave it out.
        let packed = path::read(&file)
            .map_err(|error| ReadError::io(&file, &error))
            .optional()?;
        let unpack = |packed: Vec<u8>| {
            Runner::isolated().filter_blocking(&["gzip", "--decompress"], &packed)
        };
        packed
            .map(unpack)
            .transpose()
            .map_err(|error| ReadError::Unreadable(format!("{file}: {error}")))
    };
    let changelog = blocking(read).await??.unwrap_or_default();
    let changelog = String::from_utf8_lossy(&changelog);
    Ok(has_security_fix(&changelog, &known.source_version)
        .then(|| format!("the changelog of {name} {new} has a security fix")))
}

/// Parses the lines `NAME | VERSION | SOURCE` of `apt-cache madison`.
fn security_versions(listed: &str) -> Vec<&str> {
    let rows = listed
        .lines()
        .filter_map(|line| line.split_once('|')?.1.split_once('|'));
    let found = rows.filter(|(_, source)| source.to_lowercase().contains("security"));
    found.map(|(version, _)| version.trim()).collect()
}

fn has_security_fix(changelog: &str, old: &str) -> bool {
    let heading = format!("({old})");
    let mut newer = changelog
        .lines()
        .take_while(|line| !line.contains(&heading));
    newer.any(|line| line.contains("-security") || line.contains("CVE-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_makes_a_security_update_and_the_name_does_not() {
        let listed = "mod-security | 2.0 | http://mirror/debian bookworm/main amd64 Packages\n\
                      mod-security | 2.1 | http://mirror/ubuntu noble-security/main amd64 Packages\n";
        assert_eq!(security_versions(listed), ["2.1"]);
    }

    #[test]
    fn only_the_entries_since_the_earlier_version_count() {
        let changelog =
            "a (3) stable\n  * Faster.\na (2) stable\n  * Fix CVE-2026-1.\na (1) stable\n";
        assert!(has_security_fix(changelog, "1"));
        assert!(!has_security_fix(changelog, "2"));
    }
}
