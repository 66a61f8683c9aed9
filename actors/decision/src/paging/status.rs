//! The state of each tracked incident, for notices that precede a page.

use super::Pager;
use hale_model::Incident;

/// What is known of an incident now.
#[derive(Debug, Clone)]
pub struct Status<'a, M> {
    /// The incident.
    pub incident: &'a Incident,
    /// What Hale last did or does, if anything.
    pub activity: Option<&'a M>,
    /// Why it has ended without a measured recovery, if it has.
    pub doubt: Option<&'a str>,
    /// Whether a restart, a deploy or other ordinary work explains its harm.
    pub is_ordinary_work: bool,
    /// Whether its symptoms have ended, and its service has yet to be seen to work.
    pub is_unconfirmed: bool,
}

impl<M: Clone> Pager<M> {
    /// Returns the state of the tracked incidents, including those that have just ended.
    pub fn statuses(&self) -> impl Iterator<Item = Status<'_, M>> {
        self.incidents.values().map(|tracked| Status {
            incident: &tracked.incident,
            activity: tracked.activity.as_ref(),
            doubt: tracked.doubt(),
            is_unconfirmed: tracked.awaits_verdict(),
            is_ordinary_work: tracked.outage.is_ordinary_work(),
        })
    }
}
