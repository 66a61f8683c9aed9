//! Finds the sessions of one port that end early, by their number of turns. No I/O.
//!
//! A server that refuses a login or a file may log no error, and send almost as much as usual.

use super::exchanges::Exchange;
use super::habit::Habit;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A session has at least this many turns. A login, or a single request, has at most that many.
const MIN_SESSION_TURNS: u32 = 6;
const MAX_OPENING_TURNS: u32 = 3;
/// The mere openings among sessions that show a monitor, or a client that often has nothing to do.
const MIN_USUAL_OPENINGS: u16 = 3;
/// The polls by which a start may be seen before or after its effect.
const MAX_START_LAG_POLLS: u16 = 3;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Sessions {
    /// The most turns of each client that has had a session.
    pub(super) clients: BTreeMap<u16, u32>,
    /// The sessions that get past their opening.
    opened: Habit,
    /// The connections of the same clients that do not, while those sessions go on.
    openings: Habit,
    /// The sessions that are as long as their client's longest.
    whole: Habit,
    /// The polls since a start that no whole session has followed.
    polls_since_start: Option<u16>,
}

impl Sessions {
    /// Records the answered connections of one poll.
    pub(super) fn record<'a>(
        &mut self,
        exchanges: impl Iterator<Item = &'a Exchange>,
        is_failing: bool,
    ) {
        let mut has_session = false;
        let mut has_opening = false;
        let mut has_whole = false;
        let mut has_regular = false;
        for exchange in exchanges {
            let is_regular = self.clients.contains_key(&exchange.client);
            has_regular |= is_regular;
            match exchange.turns {
                MIN_SESSION_TURNS.. => {
                    let most = self.clients.entry(exchange.client).or_default();
                    has_session = true;
                    has_whole |= exchange.turns >= *most;
                    *most = exchange.turns.max(*most);
                }
                1..=MAX_OPENING_TURNS => has_opening |= is_regular,
                // A client that gets past the opening is not turned away.
                _ if is_regular => self.opened.excuse(),
                _ => {}
            }
        }

        self.opened.record(has_session, has_opening, is_failing);
        let is_harmless = has_opening && !self.opened.is_overdue();
        self.openings.record(is_harmless, has_session, false);

        self.whole.record(has_whole, has_regular, is_failing);
        let polls = self.polls_since_start.map(|polls| polls.saturating_add(1));
        self.polls_since_start = polls.filter(|polls| !has_whole || *polls <= MAX_START_LAG_POLLS);
    }

    /// Records that the service has started again.
    pub(super) fn restart(&mut self) {
        if self.whole.missed <= MAX_START_LAG_POLLS {
            self.polls_since_start = Some(0);
        }
    }

    pub(super) fn excuse(&mut self) {
        self.opened.excuse();
        self.whole.excuse();
    }

    /// Says how the sessions of its regular clients end, if that is early. Until the service
    /// `is_failing`, they must come about as often as before, which a monitor at night does not.
    pub(super) fn early_end(&self, is_failing: bool) -> Option<&'static str> {
        let has_ceased =
            |habit: &Habit| habit.has_ceased() && (is_failing || habit.has_usual_demand());
        if self.openings.has_hits(MIN_USUAL_OPENINGS) {
            return None;
        }
        if has_ceased(&self.opened) {
            return Some("end right after they begin");
        }

        // A client that has nothing to fetch also leaves earlier, but not because of a start.
        let follows_start = self.polls_since_start.is_some();
        (follows_start && has_ceased(&self.whole)).then_some("have ended early since its start")
    }
}
