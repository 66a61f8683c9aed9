//! The states between which a revert moves.

use crate::known_good::{Attributes, apt};
use hale_host::account::Names;
use hale_model::change::PINS;
use hale_model::{Digest, Timestamp};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The state to which a path returns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Goal {
    /// A file with the stored content.
    File(Digest, Attributes),
    /// A symbolic link with this target.
    Link(PathBuf, Attributes),
    /// No file.
    Absent,
    /// The same file, with this owner and mode.
    Attributes(Attributes),
    /// A directory, which is the last of [`super::Revert::directories`].
    Directory,
    /// This version of a code tree.
    Tree(Digest),
    /// These packages, each as `NAME=VERSION` and as the argument that installs it. One without a
    /// version is removed.
    Packages(Vec<(String, String)>),
    /// The same container with the image of this ID.
    Image(String),
}

impl Goal {
    /// Returns the digest of a file.
    pub fn content(&self) -> Option<Digest> {
        match self {
            Self::File(digest, _) => Some(*digest),
            _ => None,
        }
    }

    /// Returns the owner and mode of a file or link.
    pub fn attributes(&self) -> Option<Attributes> {
        match self {
            Self::File(_, attributes) | Self::Link(_, attributes) => Some(*attributes),
            _ => None,
        }
    }

    /// Returns whether two states differ at most in a file's owner and mode.
    pub fn has_content_of(&self, other: &Self) -> bool {
        self.fingerprint(Path::new("")) == other.fingerprint(Path::new(""))
    }

    pub(in crate::known_good) fn fingerprint(&self, path: &Path) -> Digest {
        let state = match self {
            Self::File(content, _) => format!("file {content}"),
            Self::Link(target, _) => format!("link {}", target.display()),
            Self::Attributes(Attributes { uid, gid, mode }) => format!("mode {uid} {gid} {mode}"),
            Self::Absent => "absent".into(),
            Self::Directory => "directory".into(),
            Self::Tree(version) => format!("tree {version}"),
            Self::Packages(all) => names(all),
            Self::Image(id) => id.clone(),
        };
        Digest::of_parts(&[path.as_os_str().as_encoded_bytes(), state.as_bytes()])
    }
}

fn names(packages: &[(String, String)]) -> String {
    Vec::from_iter(packages.iter().map(|(name, _)| name.replace('=', " "))).join(", ")
}

fn describe_packages(all: &[(String, String)]) -> String {
    let (removed, installed): (Vec<_>, Vec<_>) = all.iter().cloned().partition(apt::is_removal);
    let removal = match removed.is_empty() {
        true => String::new(),
        false => format!(", remove {}", names(&removed)),
    };
    format!(
        "install {} again{removal}, and block the newer version with a pin in {PINS}",
        names(&installed)
    )
}

pub(super) fn describe(path: &Path, goal: &Goal, taken_at: Timestamp) -> String {
    let path = path.display();
    let text = match goal {
        Goal::Packages(all) => describe_packages(all),
        Goal::Image(id) => format!("run the container with the image {id} again"),
        Goal::File(..) | Goal::Tree(_) => format!("restore {path} as of {taken_at}"),
        Goal::Link(target, _) => format!("point {path} back to {}", target.display()),
        Goal::Absent => format!("set {path} aside"),
        Goal::Directory => format!("create {path} again, empty"),
        Goal::Attributes(Attributes { uid, gid, mode }) => format!(
            "return {path} to {}:{} and mode {mode:04o}",
            Names::of_users().get(*uid),
            Names::of_groups().get(*gid)
        ),
    };
    hale_model::redact::text(&text).replace(char::is_control, "?")
}
