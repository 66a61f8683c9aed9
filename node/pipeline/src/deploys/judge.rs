//! Decides from a series of looks whether a release works. No I/O.

use hale_facts::release::Look;
use hale_model::human::span;
use std::time::Duration;

/// A release has started when it has been up for this long. A port may open before the code has loaded.
const SETTLE_PERIOD: Duration = Duration::from_secs(5);
/// It is broken if this many looks say so over at least this time. Its manager may start it again.
const BROKEN_LOOKS: usize = 3;
const BROKEN_PERIOD: Duration = Duration::from_secs(4);
/// How long a release that has started may be silent, and how long a broken look counts.
const SILENCE_PERIOD: Duration = Duration::from_secs(20);
/// A dependent gets this long to reconnect, or to be restarted.
const DEPENDENT_PERIOD: Duration = Duration::from_secs(30);
/// One restart may be the deploy's own.
const MAX_RESTARTS: u64 = 1;
/// The probes are slow if this many in a row take 10 times as long as before, and at least this time.
const SLOW_LOOKS: u32 = 5;
const MIN_SLOW_LATENCY: Duration = Duration::from_millis(500);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// It has not started yet, for this reason.
    Starting(String),
    /// It has been up for this long.
    Watching(Duration),
    Works,
    Fails(String),
}

/// All times are since the end of the deploy's steps.
#[derive(Debug, Default)]
pub(super) struct Judge {
    start_timeout: Duration,
    watch: Duration,
    usual_latency: Duration,
    /// The first and the latest look of its present run at which it was up.
    up: Option<[Duration; 2]>,
    broken_at: Vec<Duration>,
    dependent_failed_at: Option<Duration>,
    /// The process with which it was last up, and how often that has changed.
    pid: Option<i32>,
    replacements: u64,
    first_restarts: Option<u64>,
    slow_looks: u32,
}

impl Judge {
    pub(super) fn new(start_timeout: Duration, watch: Duration, usual_latency: Duration) -> Self {
        Self {
            start_timeout,
            watch,
            usual_latency,
            ..Self::default()
        }
    }

    /// Takes a look, and the name of a dependent that fails.
    pub(super) fn take(&mut self, at: Duration, look: Look, dependent: Option<String>) -> Finding {
        if look.failure.is_none()
            && let Some(pid) = look.pid
            && self.pid.replace(pid).is_some_and(|old| old != pid)
        {
            self.replacements += 1;
            self.up = None;
        }
        let restarts = look
            .restarts
            .saturating_sub(*self.first_restarts.get_or_insert(look.restarts));
        if restarts.max(self.replacements) > MAX_RESTARTS {
            return Finding::Fails("it keeps restarting".into());
        }

        match look.failure {
            None => self.take_up(at, look.latency, dependent),
            Some(why) if look.rules_out_start && self.is_broken(at) => Finding::Fails(why),
            Some(why) => {
                self.up
                    .take_if(|[first, last]| *last - *first < SETTLE_PERIOD);
                match self.up {
                    Some([_, last]) if at - last >= SILENCE_PERIOD => Finding::Fails(why),
                    Some([first, _]) => Finding::Watching(at - first),
                    None if at >= self.start_timeout => Finding::Fails(format!(
                        "it has not started within {}: {why}",
                        span(self.start_timeout)
                    )),
                    None => Finding::Starting(why),
                }
            }
        }
    }

    fn is_broken(&mut self, at: Duration) -> bool {
        self.broken_at
            .retain(|earlier| at - *earlier < SILENCE_PERIOD);
        self.broken_at.push(at);
        self.broken_at.len() >= BROKEN_LOOKS && at - self.broken_at[0] >= BROKEN_PERIOD
    }

    fn take_up(&mut self, at: Duration, latency: Duration, dependent: Option<String>) -> Finding {
        let first = self.up.map_or(at, |[first, _]| first);
        self.up = Some([first, at]);
        let is_slow = latency > MIN_SLOW_LATENCY.max(10 * self.usual_latency);
        self.slow_looks = if is_slow { self.slow_looks + 1 } else { 0 };
        self.dependent_failed_at = dependent
            .as_ref()
            .map(|_| self.dependent_failed_at.unwrap_or(at).max(first));

        // Caches are cold at first, so only the end of the watch shows whether it is slow.
        let age = at - first;
        match dependent.zip(self.dependent_failed_at) {
            _ if age < SETTLE_PERIOD => Finding::Starting("it has just begun to respond".into()),
            Some((name, since)) if at - since >= DEPENDENT_PERIOD => {
                Finding::Fails(format!("{name} depends on it, and has begun to fail"))
            }
            Some(_) => Finding::Watching(age),
            None if age < self.watch => Finding::Watching(age),
            None if self.slow_looks >= SLOW_LOOKS => Finding::Fails(format!(
                "a request takes {}, against {} before",
                span(latency),
                span(self.usual_latency)
            )),
            None if is_slow => Finding::Watching(age),
            None => Finding::Works,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays one look every 2 s, and repeats the last. Returns the second of the result, and whether it is good.
    ///
    /// `.` is silent, `x` broken, `s` slow, `d` up with a failing dependent, and a digit up with that process.
    fn play(looks: &str) -> (u64, bool) {
        let [start, watch] = [300, 20].map(Duration::from_secs);
        let mut judge = Judge::new(start, watch, Duration::from_millis(5));
        let signs = looks
            .chars()
            .chain(std::iter::repeat(looks.chars().last().unwrap()));
        for (second, sign) in (0..1000).step_by(2).zip(signs) {
            let look = Look {
                failure: matches!(sign, '.' | 'x').then(String::new),
                rules_out_start: sign == 'x',
                pid: Some(sign.to_digit(10).unwrap_or(1) as i32),
                latency: Duration::from_secs((sign == 's').into()),
                restarts: 0,
            };

            match judge.take(
                Duration::from_secs(second),
                look,
                (sign == 'd').then(String::new),
            ) {
                Finding::Works => return (second, true),
                Finding::Fails(_) => return (second, false),
                _ => {}
            }
        }
        panic!("{looks} has no result");
    }

    #[test]
    fn a_good_release_may_start_slowly_and_stumble() {
        assert_eq!(play("1"), (20, true));
        assert_eq!(play(&format!("1{}1", ".".repeat(100))), (222, true));
        assert_eq!(play("x1"), (22, true));
        assert_eq!(play("1111..1"), (20, true));
        assert_eq!(play("11112"), (28, true));
        assert_eq!(play("sssssss1"), (20, true));
        assert_eq!(play("dddddddddddd1"), (24, true));
    }

    #[test]
    fn a_bad_release_fails_as_soon_as_that_is_certain() {
        assert_eq!(play("x"), (4, false));
        assert_eq!(play("x.x1x"), (8, false));
        assert_eq!(play("."), (300, false));
        assert_eq!(play("1111."), (26, false));
        assert_eq!(play("111122223"), (16, false));
        assert_eq!(play("s"), (20, false));
        assert_eq!(play("111111111d"), (48, false));
    }
}
