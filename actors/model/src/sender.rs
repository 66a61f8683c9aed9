//! Who supplied the values of a series. Pushed data is a measurement only if its sender is trusted.

use crate::Timestamp;
use std::time::Duration;

/// The origin of data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Sender {
    /// Hale's own sensor, root, the node's user, or the holder of a receiver's token.
    #[default]
    Trusted,
    /// Another local user. It can vouch only for the services that run as this user ID.
    Account(u32),
    /// A sender that was not identified, or several accounts.
    Unknown,
}

impl Sender {
    /// Returns the origin of data to which both senders contributed.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Trusted, sender) | (sender, Self::Trusted) => sender,
            _ if self == other => self,
            _ => Self::Unknown,
        }
    }
}

/// When senders other than trusted ones last contributed to something.
#[derive(Debug, Clone, Copy, Default)]
pub struct Contributions {
    account: Option<(u32, Timestamp)>,
    unknown_at: Option<Timestamp>,
}

impl Contributions {
    /// Records a contribution.
    pub fn record(&mut self, sender: Sender, at: Timestamp) {
        let unknown_at = match sender {
            Sender::Trusted => None,
            Sender::Unknown => Some(at),
            Sender::Account(uid) => {
                let previous = self.account.replace((uid, at));
                previous
                    .filter(|(other, _)| *other != uid)
                    .map(|(_, at)| at)
            }
        };
        self.unknown_at = self.unknown_at.max(unknown_at);
    }

    /// Returns the time of the latest contribution.
    pub fn latest(&self) -> Option<Timestamp> {
        self.unknown_at.max(self.account.map(|(_, at)| at))
    }

    /// Returns who contributed in the `period` before `at`, or later.
    pub fn within(&self, period: Duration, at: Timestamp) -> Sender {
        let counts = |then: Timestamp| then >= at || at.since(then) <= period;
        match self.account {
            _ if self.unknown_at.is_some_and(counts) => Sender::Unknown,
            Some((uid, then)) if counts(then) => Sender::Account(uid),
            _ => Sender::Trusted,
        }
    }
}
