//! Records which accounts decided where a path leads, and explains a refusal.

use super::control::{Account, Control, Principal};
use super::inode::Inode;
use std::io;
use std::path::{Path, PathBuf};

/// What a caller is about to do with a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Read its metadata, or learn that it is missing.
    Stat,
    /// Read the names in a directory.
    List,
    /// Read a file's content.
    Read,
    /// Connect to a socket.
    Connect,
    /// Change a file's content, or create the file.
    Write,
    /// Create, delete or rename the entry in its directory.
    Replace,
    /// Change its owner or mode.
    Own,
}

impl Access {
    fn verb(self) -> &'static str {
        match self {
            Self::Stat => "reach",
            Self::List | Self::Read => "read",
            Self::Connect => "connect to",
            Self::Write | Self::Replace | Self::Own => "change",
        }
    }
}

/// How an account decided where a path leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Means {
    SymbolicLink,
    HardLink,
    Rename,
    /// It can write to the file that names the path.
    Name,
}

/// One account's influence on where a path leads.
#[derive(Debug)]
pub(super) struct Steering {
    pub(super) principal: Principal,
    pub(super) account: Account,
    pub(super) means: Means,
    at: PathBuf,
    /// The account's outermost directory around `at`. The account evidently gets there, even if a
    /// directory above is closed, as systemd's `/var/lib/private` is.
    pub(super) home: Option<PathBuf>,
}

impl Steering {
    pub(super) fn all(control: &Control, means: Means, at: &Path, within: &Inode) -> Vec<Self> {
        let steering = |principal| {
            let account = Account::of(principal);
            let own = within.ancestors().filter(|i| i.is_owned_by(&account));
            Self {
                home: own.last().map(|inode| inode.path.clone()),
                at: at.to_owned(),
                principal,
                account,
                means,
            }
        };
        control.principals().map(steering).collect()
    }

    pub(super) fn limits(&self, access: Access) -> bool {
        match self.means {
            Means::SymbolicLink | Means::Name => true,
            // A file that root restored into an account's directory looks the same as a renamed
            // one. It must remain possible to find it and to give it back. Servers rename
            // their own sockets into place.
            Means::HardLink | Means::Rename => !matches!(
                access,
                Access::Stat | Access::List | Access::Own | Access::Connect
            ),
        }
    }

    pub(super) fn refuse(&self, access: Access) -> io::Error {
        let (who, at) = (self.principal, self.at.display());
        let (finding, remedy) = match self.means {
            Means::SymbolicLink => (
                format!("{at} is a symbolic link that another user controls ({who})"),
                "use the real path, or create the link as root",
            ),
            Means::HardLink => (
                format!("{at} has other hard links, and {who} may have placed this one"),
                "use a path that only root controls",
            ),
            Means::Rename => (
                format!("{who} may have renamed another user's file to {at}"),
                "confirm the name by running `touch` on it as root",
            ),
            Means::Name => (
                format!("{at} is named in a file that {who} controls"),
                "let only root write to that file",
            ),
        };
        let refusal = Refusal {
            finding,
            verb: access.verb(),
            remedy,
        };
        io::Error::new(io::ErrorKind::PermissionDenied, refusal)
    }
}

/// The error for a path that would lend an account the rights of this process. It is carried in an
/// [`io::Error`], and does not reveal the target.
#[derive(Debug, thiserror::Error)]
#[error(
    "{finding}, and that account cannot {verb} the target. Hale goes only where the account \
     could go: grant it access, or {remedy}"
)]
pub struct Refusal {
    finding: String,
    verb: &'static str,
    remedy: &'static str,
}

impl Refusal {
    /// Returns whether an error is a refusal.
    pub fn is(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|inner| inner.is::<Self>())
    }
}
