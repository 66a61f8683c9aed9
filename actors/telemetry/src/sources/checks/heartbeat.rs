//! Judges a heartbeat by the time of its latest beat.

use hale_model::Timestamp;
use std::time::Duration;

/// The state of a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pulse {
    /// It has beaten in time.
    Regular,
    /// It has not, but has not had its time since the check was added or something was started.
    Unknown,
    /// It has been late since this time.
    Late(Timestamp),
    /// The same, but its service has been restarted since, and has not had its time yet.
    Awaited(Timestamp),
}

/// What is known at one time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    pub(super) now: Timestamp,
    pub(super) beat_at: Option<Timestamp>,
    /// When a beat could first have come: the host's boot, or without any beat the start of the check.
    pub(super) expected_from: Timestamp,
    /// When its service last started.
    pub(super) started_at: Option<Timestamp>,
}

impl Pulse {
    /// Returns the state that follows this one.
    pub(super) fn next(self, max_age: Duration, times: Times) -> Self {
        let is_recent = |at: &Timestamp| times.now.since(*at) <= max_age;
        if times.beat_at.as_ref().is_some_and(is_recent) {
            return Self::Regular;
        }

        // A start resets the timers of a service, but starts that keep coming must not hide its silence.
        let silent_since = times.beat_at.unwrap_or_default().max(times.expected_from);
        let recent_start = times.started_at.filter(is_recent);
        let patience = max_age * if recent_start.is_some() { 2 } else { 1 };
        match self {
            Self::Late(since) | Self::Awaited(since) if recent_start > Some(since) => {
                Self::Awaited(since)
            }
            Self::Late(since) | Self::Awaited(since) => Self::Late(since),
            _ if times.now.since(silent_since) <= patience => Self::Unknown,
            _ => Self::Late(times.now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Timestamp {
        Timestamp::default().plus(Duration::from_secs(second))
    }

    /// Returns the changes of a heartbeat that may be 100 s old, on a host that has booted at `boot`.
    fn course(boot: u64, beats: &[u64], starts: &[u64]) -> Vec<(u64, Pulse)> {
        let (mut pulse, mut changes) = (Pulse::Unknown, vec![]);
        for second in boot..1000 {
            let latest = |all: &[u64]| all.iter().copied().rfind(|one| *one <= second).map(at);
            let times = Times {
                now: at(second),
                beat_at: latest(beats),
                expected_from: at(boot),
                started_at: latest(starts),
            };
            let next = pulse.next(Duration::from_secs(100), times);
            if std::mem::replace(&mut pulse, next) != next {
                changes.push((second, next));
            }
        }
        changes
    }

    #[test]
    fn it_is_late_once_it_has_had_its_time() {
        let late = |second| (second, Pulse::Late(at(second)));
        assert_eq!(course(0, &[10, 90], &[]), [(10, Pulse::Regular), late(191)]);
        assert_eq!(course(0, &[], &[]), [late(101)]);
        // The host was down in between.
        assert_eq!(course(500, &[10], &[]), [late(601)]);
    }

    #[test]
    fn a_start_gives_it_time_but_repeated_starts_do_not() {
        let regular = |second| (second, Pulse::Regular);
        let once = course(0, &[0, 170], &[90]);
        assert_eq!(once[..3], [regular(0), (101, Pulse::Unknown), regular(170)]);

        let repeated = course(0, &[0], &[90, 180]);
        assert_eq!(repeated[2..], [(201, Pulse::Late(at(201)))]);
    }

    #[test]
    fn only_a_beat_shows_that_a_restart_has_helped() {
        let (late, awaited) = (Pulse::Late(at(101)), Pulse::Awaited(at(101)));
        let failed = course(0, &[0], &[120]);
        assert_eq!(failed[1..], [(101, late), (120, awaited), (221, late)]);
        assert_eq!(course(0, &[0, 150], &[120])[3], (150, Pulse::Regular));
    }
}
