//! The hosts that a join token admits, and whether they may replace dead ones.

use super::Signed;
use crate::crypto::NodeId;
use crate::id::{HostName, TokenId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The maximum number of host patterns of a join token.
pub const MAX_HOST_PATTERNS: usize = 16;

/// The terms of a join token, which the audit log entry of its creation states. The default is that
/// of a token from before these terms: any name, and no replacements.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TokenTerms {
    /// The names under which a host may join. If there are none, any name is allowed.
    pub hosts: Vec<HostPattern>,
    /// Whether a joining host may take the name of a member that is dead or stopped.
    pub may_replace: bool,
}

impl TokenTerms {
    /// Returns whether a host may join under this name.
    pub fn admits(&self, host: &HostName) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|pattern| pattern.matches(host))
    }
}

/// The admission of a node under the name of a dead member, which is removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// The join token's ID.
    pub token: TokenId,
    /// The new node's key.
    pub node: NodeId,
    /// The host name.
    pub host: HostName,
    /// The enrolment entry, signed by the member that admitted the node.
    pub entry: Signed,
    /// The member that has the name.
    pub old: NodeId,
    /// Its removal entry, with the same signer.
    pub removal: Signed,
}

/// A host name in which each `*` stands for any text. The ledger evaluates it, so its meaning must
/// not depend on the version of a glob library.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HostPattern(String);

/// A text is not a host pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a host pattern has 1 to 255 ASCII letters, digits or -_.:@/, and `*` for any text")]
pub struct InvalidPattern;

impl HostPattern {
    /// Returns whether the pattern matches the whole name.
    pub fn matches(&self, host: &HostName) -> bool {
        let Some((prefix, rest)) = self.0.split_once('*') else {
            return self.0 == host.as_str();
        };
        let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
        let inner = host.as_str().strip_prefix(prefix);
        let inner = inner.and_then(|text| text.strip_suffix(suffix));
        let after = |text, part| str::split_once(text, part).map(|(_, after)| after);
        inner.is_some_and(|inner| middle.split('*').try_fold(inner, after).is_some())
    }
}

impl TryFrom<String> for HostPattern {
    type Error = InvalidPattern;

    fn try_from(text: String) -> Result<Self, InvalidPattern> {
        match HostName::new(text.replace('*', "x")) {
            Ok(_) => Ok(Self(text)),
            Err(_) => Err(InvalidPattern),
        }
    }
}

impl FromStr for HostPattern {
    type Err = InvalidPattern;

    fn from_str(text: &str) -> Result<Self, InvalidPattern> {
        text.to_owned().try_into()
    }
}

impl From<HostPattern> for String {
    fn from(pattern: HostPattern) -> Self {
        pattern.0
    }
}

impl fmt::Display for HostPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_pattern_matches_like_the_anchored_regular_expression(
            pattern in "[ab*]{1,6}",
            host in "[ab]{1,6}",
        ) {
            let regex = regex::Regex::new(&format!("^{}$", pattern.replace('*', "[ab]*"))).unwrap();
            let pattern: HostPattern = pattern.parse().unwrap();
            prop_assert_eq!(pattern.matches(&host.parse().unwrap()), regex.is_match(&host));
        }
    }

    #[test]
    fn other_wildcards_are_rejected() {
        for bad in ["", "web-?", "web-[12]", "a,b", &"*".repeat(256)] {
            assert!(bad.parse::<HostPattern>().is_err(), "{bad}");
        }
    }
}
