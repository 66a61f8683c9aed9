//! The accounts that can change a file.

use crate::account::Names;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// A user or a set of users to whom a file's permissions grant something.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Principal {
    /// The user with this ID.
    User(u32),
    /// The members of the group with this ID.
    Group(u32),
    /// Every user.
    Anyone,
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(uid) => write!(f, "user {}", Names::of_users().get(*uid)),
            Self::Group(gid) => write!(f, "group {}", Names::of_groups().get(*gid)),
            Self::Anyone => f.write_str("any user"),
        }
    }
}

/// Returns whether a user has all the rights of this process, and so cannot gain any through it.
pub(super) fn is_trusted(uid: u32) -> bool {
    uid == 0 || uid == rustix::process::geteuid().as_raw()
}

/// Who controls a path, apart from root and the user that this process runs as.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Control(BTreeSet<Principal>);

impl Control {
    /// Returns the control of one user.
    pub fn of_user(uid: u32) -> Self {
        let mut control = Self::default();
        control.add(Principal::User(uid));
        control
    }

    /// Returns the control of a group's members.
    pub fn of_group(gid: u32) -> Self {
        let mut control = Self::default();
        control.add(Principal::Group(gid));
        control
    }

    /// Returns whether no other account has any control.
    pub fn is_root_alone(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the user who has control, if there is exactly one.
    pub fn sole_user(&self) -> Option<u32> {
        match self.0.first() {
            Some(Principal::User(uid)) if self.0.len() == 1 => Some(*uid),
            _ => None,
        }
    }

    /// Returns everyone who has control. A group appears as its members if it has local ones.
    pub fn principals(&self) -> impl Iterator<Item = Principal> + '_ {
        self.0.iter().copied()
    }

    /// Adds those who control another path.
    pub fn merge(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    pub(super) fn includes(&self, uid: u32) -> bool {
        self.0.contains(&Principal::User(uid)) || self.0.contains(&Principal::Anyone)
    }

    pub(super) fn add(&mut self, principal: Principal) {
        let users: Vec<u32> = match principal {
            Principal::User(uid) => vec![uid],
            Principal::Group(gid) => {
                let members = memberships().into_iter().filter(|(_, of)| *of == gid);
                members.map(|(uid, _)| uid).collect()
            }
            Principal::Anyone => vec![],
        };
        if users.is_empty() {
            self.0.insert(principal);
        }
        let others = users.into_iter().filter(|uid| !is_trusted(*uid));
        self.0.extend(others.map(Principal::User));
    }
}

impl fmt::Display for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_root_alone() {
            return f.write_str("root");
        }
        let names: Vec<String> = self.0.iter().map(Principal::to_string).collect();
        f.write_str(&names.join(" and "))
    }
}

/// The credentials that a file's permissions are compared with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Account {
    /// The user, or `None` for one who owns nothing.
    pub uid: Option<u32>,
    /// The groups.
    pub groups: Vec<u32>,
}

impl Account {
    /// Returns the credentials that a principal is known to have.
    pub fn of(principal: Principal) -> Self {
        let (uid, groups) = match principal {
            Principal::User(uid) => {
                let own = memberships().into_iter().filter(|(user, _)| *user == uid);
                (Some(uid), own.map(|(_, gid)| gid).collect())
            }
            Principal::Group(gid) => (None, vec![gid]),
            Principal::Anyone => (None, vec![]),
        };
        Self { uid, groups }
    }
}

/// Returns the local pairs of a user and a group that it belongs to.
fn memberships() -> Vec<(u32, u32)> {
    let text = |bytes: std::io::Result<Vec<u8>>| {
        String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
    };
    let passwd = text(std::fs::read("/etc/passwd"));
    let group = text(std::fs::read("/etc/group"));
    let users: Vec<_> = passwd.lines().filter_map(record).collect();
    let primary = (users.iter()).filter_map(|(_, uid, gid)| Some((*uid, gid.parse().ok()?)));
    let mut pairs: Vec<(u32, u32)> = primary.collect();
    for (_, gid, members) in group.lines().filter_map(record) {
        for member in members.split_terminator(',') {
            let user = users.iter().find(|(name, ..)| *name == member);
            pairs.extend(user.map(|(_, uid, _)| (*uid, gid)));
        }
    }
    pairs
}

/// Returns the name, the ID and the fourth field of a line of passwd(5) or group(5).
fn record(line: &str) -> Option<(&str, u32, &str)> {
    let mut fields = line.split(':');
    Some((fields.next()?, fields.nth(1)?.parse().ok()?, fields.next()?))
}
