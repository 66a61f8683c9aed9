//! Known bugs that a test can inject, to prove that it detects them. Product builds lack the
//! feature `planted`: [`is`] is then constant, and the injected code is compiled out.

/// An injectable bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    /// A write is acknowledged before it is on the disk.
    AckBeforeSync,
    /// A holder continues after learning that its fencing token is stale.
    FenceNotChecked,
    /// A holder takes its deadline from the wall clock.
    WallClockExpiry,
    /// A snapshot omits grants that have expired but are not closed.
    PartialSnapshot,
    /// A lease that has expired can be renewed.
    RenewedAfterExpiry,
    /// A grant stays after it was closed.
    ClosedTwice,
    /// A leader serves a read index without confirming its leadership.
    ReadUnconfirmed,
    /// An exclusive lease is granted despite a conflicting shared lease.
    LookIgnored,
    /// The audit log keeps its origin after a recovery that lost entries.
    OriginKept,
    /// Entries are pruned because the ledger reports them archived, without reading them back.
    PrunedOnReceipt,
    /// A run whose lease expired does not count against its rollout.
    LostTrialForgotten,
    /// A notice whose proposal timed out is taken for committed, so its node does not send it.
    UnconfirmedPageDropped,
    /// A window on a dependency holds the page of a service that only timing links to it.
    GuessHoldsPage,
    /// A second cause with the same symptom does not page.
    CauseGrouped,
    /// No message names a target that joins an announced alert.
    TargetGrouped,
}

impl Mistake {
    /// The bugs that the cluster's simulation must find. The others are for that of paging.
    pub const ALL: [Self; 12] = [
        Self::AckBeforeSync,
        Self::FenceNotChecked,
        Self::WallClockExpiry,
        Self::PartialSnapshot,
        Self::RenewedAfterExpiry,
        Self::ClosedTwice,
        Self::ReadUnconfirmed,
        Self::LookIgnored,
        Self::OriginKept,
        Self::PrunedOnReceipt,
        Self::LostTrialForgotten,
        Self::UnconfirmedPageDropped,
    ];
}

#[cfg(feature = "planted")]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Mistake>> = const { std::cell::Cell::new(None) };
}

/// Sets or clears the injected bug for this thread.
#[cfg(feature = "planted")]
pub fn plant(mistake: Option<Mistake>) {
    PLANTED.set(mistake);
}

/// Returns whether this bug is injected.
#[cfg(feature = "planted")]
pub fn is(mistake: Mistake) -> bool {
    PLANTED.get() == Some(mistake)
}

/// Returns whether this bug is injected.
#[cfg(not(feature = "planted"))]
pub const fn is(_: Mistake) -> bool {
    false
}
