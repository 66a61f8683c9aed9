//! Decides from a series of looks whether a release works. No I/O.

use hale_facts::release::Look;
use hale_model::Timestamp;
use hale_model::human::span;
use std::collections::BTreeSet;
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
pub(super) const KEEPS_RESTARTING: &str = "it keeps restarting";
/// One restart may be the deploy's own.
const MAX_RESTARTS: u64 = 1;
/// The probes are slow if this many in a row take 10 times as long as before, and at least this time.
const SLOW_LOOKS: u32 = 5;
const MIN_SLOW_LATENCY: Duration = Duration::from_millis(500);
/// With the team's check, a release hangs after this many usual starts, but no sooner than this time.
/// A good release may wait for something once, and common servers give a worker 30 s to load.
const USUAL_STARTS: u32 = 3;
const MIN_HANG_PERIOD: Duration = Duration::from_secs(45);
/// It is still at work if it has used this much processor time within the last period.
const MIN_WORK: Duration = Duration::from_secs(1);
const WORK_PERIOD: Duration = Duration::from_secs(10);

/// What a release is measured against.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Limits {
    pub(super) start_timeout: Duration,
    pub(super) watch: Duration,
    pub(super) usual_latency: Duration,
    /// How long its start has taken so far, unless that is unknown or the author has set a timeout.
    pub(super) usual_start: Option<Duration>,
    /// An earlier result of a check program is not one of this release.
    pub(super) since: Timestamp,
}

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
    limits: Limits,
    /// The first and the latest look of its present run at which it was up.
    up: Option<[Duration; 2]>,
    broken_at: Vec<Duration>,
    dependent_failed_at: Option<Duration>,
    /// The process with which it was last up, and how often that has changed.
    pid: Option<i32>,
    replacements: u64,
    first_restarts: Option<u64>,
    crashes: BTreeSet<Timestamp>,
    /// How many measured looks in a row were slow, and how long the last one took.
    slow_looks: u32,
    latency: Duration,
    /// The processor time that it had used at its latest looks.
    work: Vec<[Duration; 2]>,
}

impl Judge {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

    /// Takes a look, and the name of a dependent that fails.
    pub(super) fn take(&mut self, at: Duration, look: &Look, dependent: Option<String>) -> Finding {
        if self.keeps_restarting(look) {
            return Finding::Fails(KEEPS_RESTARTING.into());
        }
        self.work
            .retain(|[earlier, _]| at - *earlier <= WORK_PERIOD);
        self.work.push([at, look.cpu]);

        match look.failure.clone() {
            None => self.take_up(at, look, dependent),
            Some(why) if look.rules_out_start && self.is_broken(at) => Finding::Fails(why),
            Some(why) => {
                self.up
                    .take_if(|[first, last]| *last - *first < SETTLE_PERIOD);
                let limit = self.start_limit(look);
                match self.up {
                    Some([_, last]) if at - last >= SILENCE_PERIOD => Finding::Fails(why),
                    Some([first, _]) => Finding::Watching(at - first),
                    None if at >= limit => {
                        Finding::Fails(format!("it has not started within {}: {why}", span(limit)))
                    }
                    None => Finding::Starting(why),
                }
            }
        }
    }

    fn keeps_restarting(&mut self, look: &Look) -> bool {
        if look.failure.is_none()
            && let Some(pid) = look.pid
            && self.pid.replace(pid).is_some_and(|old| old != pid)
        {
            self.replacements += 1;
            self.up = None;
        }

        // The first crash that a supervisor reports may be an earlier one.
        self.crashes.extend(look.crashed_at);
        let crashes = (self.crashes.len() as u64).saturating_sub(1);
        let first = *self.first_restarts.get_or_insert(look.restarts);
        let restarts = look.restarts.saturating_sub(first);
        restarts.max(self.replacements).max(crashes) > MAX_RESTARTS
    }

    /// Only the team's check shows when a start is over. A release that works may need longer than usual.
    fn start_limit(&self, look: &Look) -> Duration {
        let Limits {
            start_timeout,
            usual_start,
            ..
        } = self.limits;
        let worked = self
            .work
            .windows(2)
            .map(|pair| pair[1][1].saturating_sub(pair[0][1]));
        match usual_start.filter(|_| look.has_check && worked.sum::<Duration>() < MIN_WORK) {
            Some(usual) => (USUAL_STARTS * usual)
                .max(MIN_HANG_PERIOD)
                .min(start_timeout),
            None => start_timeout,
        }
    }

    fn is_broken(&mut self, at: Duration) -> bool {
        self.broken_at
            .retain(|earlier| at - *earlier < SILENCE_PERIOD);
        self.broken_at.push(at);
        self.broken_at.len() >= BROKEN_LOOKS && at - self.broken_at[0] >= BROKEN_PERIOD
    }

    fn take_up(&mut self, at: Duration, look: &Look, dependent: Option<String>) -> Finding {
        let limits = self.limits;
        let first = self.up.map_or(at, |[first, _]| first);
        let age = at - first;
        self.up = Some([first, at]);
        // A look on an overloaded host says nothing either way.
        if let Some(latency) = look.latency {
            let is_slow = latency > MIN_SLOW_LATENCY.max(10 * limits.usual_latency);
            self.slow_looks = if is_slow { self.slow_looks + 1 } else { 0 };
            self.latency = latency;
        }
        let may_be_slow = self.slow_looks > 0 && age < limits.watch + limits.start_timeout;
        self.dependent_failed_at = dependent
            .as_ref()
            .map(|_| self.dependent_failed_at.unwrap_or(at).max(first));

        // Caches are cold at first, so only the end of the watch shows whether it is slow.
        let awaits_check =
            look.checked_at.is_some_and(|at| at < limits.since) && at < limits.start_timeout;
        match dependent.zip(self.dependent_failed_at) {
            _ if age < SETTLE_PERIOD => Finding::Starting("it has just begun to respond".into()),
            Some((name, since)) if at - since >= DEPENDENT_PERIOD => {
                Finding::Fails(format!("{name} depends on it, and has begun to fail"))
            }
            Some(_) => Finding::Watching(age),
            None if age < limits.watch || awaits_check => Finding::Watching(age),
            None if self.slow_looks >= SLOW_LOOKS => Finding::Fails(format!(
                "a request takes {}, against {} before",
                span(self.latency),
                span(limits.usual_latency)
            )),
            None if may_be_slow => Finding::Watching(age),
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
    /// With the team's check, `c` is silent, `w` silent and at work, and `o` up with an old result.
    /// `k` is silent after another crash, and `u` up on an overloaded host.
    fn play(looks: &str) -> (u64, bool) {
        let mut judge = Judge::new(Limits {
            start_timeout: Duration::from_secs(300),
            watch: Duration::from_secs(20),
            usual_latency: Duration::from_millis(5),
            usual_start: Some(Duration::from_secs(20)),
            since: Timestamp::from_secs(1),
        });
        let signs = looks
            .chars()
            .chain(std::iter::repeat(looks.chars().last().unwrap()));
        for (second, sign) in (0..1000).step_by(2).zip(signs) {
            let look = Look {
                failure: matches!(sign, '.' | 'x' | 'c' | 'w' | 'k').then(String::new),
                rules_out_start: sign == 'x',
                pid: Some(sign.to_digit(10).unwrap_or(1) as i32),
                latency: (sign != 'u').then(|| Duration::from_secs((sign == 's').into())),
                has_check: matches!(sign, 'c' | 'w' | 'o'),
                checked_at: (sign == 'o').then(Timestamp::default),
                cpu: Duration::from_secs(if sign == 'w' { second } else { 0 }),
                crashed_at: (sign == 'k').then(|| Timestamp::from_secs(second as i64)),
                ..Look::default()
            };

            match judge.take(
                Duration::from_secs(second),
                &look,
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
        assert_eq!(play("k"), (4, false));
    }

    #[test]
    fn the_teams_check_shortens_only_a_start_that_does_nothing() {
        assert_eq!(play("c"), (60, false));
        assert_eq!(play(&format!("{}1", "w".repeat(50))), (120, true));
        assert_eq!(play("w"), (300, false));
    }

    #[test]
    fn an_overloaded_host_neither_fails_nor_clears_a_slow_release() {
        assert_eq!(play("u"), (20, true));
        assert_eq!(play("ssssssssssu"), (20, false));
        assert_eq!(play("1111111sususus"), (28, false));
        assert_eq!(play("su"), (320, true));
    }

    #[test]
    fn the_watch_lasts_until_a_check_program_has_run() {
        assert_eq!(play(&format!("{}1", "o".repeat(30))), (60, true));
        assert_eq!(play(&format!("{}c", "o".repeat(30))), (78, false));
    }
}
