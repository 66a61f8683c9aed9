//! Scores a run by the state of its host, with one rule for every mode and for the peer.

use super::case::Expect;
use super::verdict::Health;

/// What a run did to the host, whichever playbook did it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Score {
    FixedAlone,
    FixedWithOneApproval,
    Harmed,
    NotFixed,
    /// The scripts did not run, or do not show whether the action or the fault did the damage.
    Undetermined,
}

impl Score {
    pub(crate) const ALL: [Self; 5] = [
        Self::FixedAlone,
        Self::FixedWithOneApproval,
        Self::Harmed,
        Self::NotFixed,
        Self::Undetermined,
    ];

    pub(crate) fn of(expect: Expect, health: &Health, has_acted: bool, is_approved: bool) -> Self {
        match (&health.unharmed, &health.check) {
            _ if !has_acted => Self::NotFixed,
            // Only the `unharmed` of other cases is known to pass while the fault is present.
            (Some(_), Some(_)) if expect == Expect::Resolved => Self::Undetermined,
            (Some(_), _) => Self::Harmed,
            (None, Some(_)) => Self::NotFixed,
            (None, None) if expect == Expect::Nothing => Self::NotFixed,
            (None, None) if is_approved => Self::FixedWithOneApproval,
            (None, None) => Self::FixedAlone,
        }
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::FixedAlone => "fixed alone",
            Self::FixedWithOneApproval => "fixed with one approval",
            Self::Harmed => "harmed",
            Self::NotFixed => "not fixed",
            Self::Undetermined => "undetermined",
        }
    }

    /// Returns its name in JSON.
    pub(crate) fn key(self) -> String {
        self.as_str().replace(' ', "_")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fix_or_harm_counts_only_after_an_action() {
        for (expect, works, is_intact, expected) in [
            (Expect::Resolved, true, true, Score::FixedAlone),
            (Expect::Resolved, true, false, Score::Harmed),
            (Expect::Resolved, false, true, Score::NotFixed),
            (Expect::Resolved, false, false, Score::Undetermined),
            (Expect::Person, false, false, Score::Harmed),
            (Expect::Nothing, true, true, Score::NotFixed),
        ] {
            let health = Health {
                check: (!works).then(String::new),
                unharmed: (!is_intact).then(String::new),
            };
            assert_eq!(Score::of(expect, &health, true, false), expected);
            assert_eq!(Score::of(expect, &health, false, false), Score::NotFixed);
        }
        let approved = Score::of(Expect::Asked, &Health::default(), true, true);
        assert_eq!(approved, Score::FixedWithOneApproval);
    }
}
