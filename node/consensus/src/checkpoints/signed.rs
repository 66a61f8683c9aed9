//! A voter's rule: it cosigns only its own committed log, and only a tree that extends the last one
//! that it signed for that origin.

use hale_audit::merkle::Tree;
use hale_model::Digest;
use serde::{Deserialize, Serialize};

/// The maximum number of origins remembered.
const MAX_ORIGINS: usize = 16;

/// The reason why a voter does not cosign.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The voter's log is shorter, or cannot be read.
    #[error("its audit log does not have {0} entries yet")]
    Behind(u64),
    /// The tree is smaller than one that the voter signed.
    #[error("it has already cosigned {0} entries")]
    Stale(u64),
    /// The voter's log has another root at that size.
    #[error("its audit log differs from the checkpoint")]
    Differs,
    /// The voter's log no longer has the tree that it signed last.
    #[error("its audit log does not extend the {0} entries that it cosigned before")]
    Rewritten(u64),
}

/// The largest tree that a voter has cosigned, for each origin. It must be stored durably before a
/// cosignature leaves the node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningState(Vec<(String, Tree)>);

impl SigningState {
    /// Checks a tree and remembers it. `root_at` returns the root of the voter's own log at a size.
    /// The result is whether the state changed.
    ///
    /// # Errors
    /// Fails if the voter must not cosign.
    pub fn advance(
        &mut self,
        origin: &str,
        tree: Tree,
        mut root_at: impl FnMut(u64) -> Option<Digest>,
    ) -> Result<bool, Refused> {
        if root_at(tree.size).ok_or(Refused::Behind(tree.size))? != tree.root {
            return Err(Refused::Differs);
        }
        match self.0.iter().find(|(name, _)| name == origin) {
            Some((_, last)) if *last == tree => return Ok(false),
            Some((_, last)) if last.size > tree.size => return Err(Refused::Stale(last.size)),
            Some((_, last)) if root_at(last.size) != Some(last.root) => {
                return Err(Refused::Rewritten(last.size));
            }
            _ => {}
        }
        self.0.retain(|(name, _)| name != origin);
        self.0.insert(0, (origin.to_owned(), tree));
        self.0.truncate(MAX_ORIGINS);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tree of a log whose entries are the bytes of `log`.
    fn tree(log: &str) -> Tree {
        Tree {
            size: log.len() as u64,
            root: Digest::of(log.as_bytes()),
        }
    }

    #[test]
    fn a_voter_signs_only_extensions_of_what_it_signed_before() {
        let mut signed = SigningState::default();
        let mut sign = |origin, own: &str, requested| {
            signed.advance(origin, tree(requested), |size| {
                Some(tree(own.get(..size as usize)?).root)
            })
        };
        assert_eq!(sign("a", "xyz", "xy"), Ok(true));
        assert_eq!(sign("a", "xyz", "xy"), Ok(false));
        assert_eq!(sign("a", "xyz", "x"), Err(Refused::Stale(2)));
        assert_eq!(sign("a", "xyz", "xyq"), Err(Refused::Differs));
        assert_eq!(sign("a", "xyz", "xyzz"), Err(Refused::Behind(4)));
        assert_eq!(sign("b", "xqz", "xqz"), Ok(true));
        assert_eq!(sign("a", "xqz", "xqz"), Err(Refused::Rewritten(2)));
    }
}
