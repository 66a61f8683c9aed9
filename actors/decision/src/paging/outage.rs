//! Measures for how long harm has lasted, through the pauses of a check that flaps.

use hale_model::diagnosis::Explanation;
use hale_model::{Symptom, SymptomKind, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Symptoms that appear within this time of the first are one fault. So is harm that returns this
/// soon after a fix or ordinary work.
pub(super) const ONSET_PERIOD: Duration = Duration::from_secs(10);
/// The time in which every sensor sees a fault begin or end. Until it has passed, a further symptom
/// or a return is the same outage, and neither a recovery nor a new cause is certain.
pub(super) const SENSOR_LAG: Duration = Duration::from_secs(30);
/// A unit that goes down within this time of its failing check, or of being down, is the same fault.
const COLLAPSE_PERIOD: Duration = Duration::from_secs(300);
/// Harm that has returned this often is flapping.
const MIN_RETURNS: u32 = 2;

/// The symptoms of urgency `page` that last, or have ended only recently.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Outage(BTreeMap<String, Harm>);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Harm {
    pub(super) kind: SymptomKind,
    /// The start of its deadline.
    pub(super) since: Timestamp,
    /// When it last appeared.
    pub(super) seen_at: Timestamp,
    pub(super) explanation: Option<Explanation>,
    /// The cause has been measured since it last appeared.
    pub(super) is_measured: bool,
    ended_at: Option<Timestamp>,
    /// When the unit was last down during this harm.
    down_at: Option<Timestamp>,
    returns: u32,
    longest_pause: Duration,
    is_fixed: bool,
    is_paged: bool,
}

impl Harm {
    fn new(kind: SymptomKind, since: Timestamp) -> Self {
        Self {
            kind,
            since,
            seen_at: since,
            explanation: None,
            is_measured: false,
            ended_at: None,
            down_at: None,
            returns: 0,
            longest_pause: Duration::ZERO,
            is_fixed: false,
            is_paged: false,
        }
    }

    pub(super) fn is_lasting(&self) -> bool {
        self.ended_at.is_none()
    }

    fn is_flapping(&self) -> bool {
        self.returns >= MIN_RETURNS && !self.is_fixed
    }

    /// Returns whether it lasts, or flaps and is expected back.
    fn is_present(&self, now: Timestamp) -> bool {
        self.ended_at.is_none_or(|at| {
            self.is_flapping() && now.since(at) <= self.longest_pause + super::rules::SETTLE_DELAY
        })
    }

    /// Returns whether a return would be a new outage.
    fn is_over(&self, now: Timestamp) -> bool {
        let window = match self.explanation {
            _ if self.is_fixed && self.is_paged => Duration::ZERO,
            _ if self.is_fixed => ONSET_PERIOD,
            _ if self.is_paged && self.is_flapping() => SENSOR_LAG,
            _ if self.is_paged => ONSET_PERIOD,
            Some(Explanation::Deliberate) => Duration::ZERO,
            Some(Explanation::Passing | Explanation::Recovering) | None => SENSOR_LAG,
            Some(_) => ONSET_PERIOD,
        };
        self.ended_at.is_some_and(|at| now.since(at) >= window)
    }

    /// Returns whether a new symptom only shows this fault in another way.
    fn implies(&self, kind: SymptomKind, since: Timestamp, is_same_sensor: bool) -> bool {
        use SymptomKind::{Alert, Check, Down, Requests};
        match (self.kind, kind) {
            (Alert, _) | (_, Alert) => false,
            (Down, Check | Requests) | (Check, Requests) => true,
            // The check may be a minor one that has failed for days.
            (Check, Down) => since.since(self.down_at.unwrap_or(self.since)) <= COLLAPSE_PERIOD,
            (Check, Check) if !is_same_sensor => since.since(self.since) <= SENSOR_LAG,
            _ => since.since(self.since) <= ONSET_PERIOD,
        }
    }
}

/// Returns whether a stop or start of a service can cause a kind of symptom.
pub(super) fn is_explicable(kind: SymptomKind) -> bool {
    !matches!(kind, SymptomKind::Alert | SymptomKind::Limit)
}

impl Outage {
    /// Takes the harm that lasts now. Returns whether any has appeared or returned.
    /// With `keeps_paged`, harm that has paged is remembered however long ago it ended.
    pub(super) fn observe(
        &mut self,
        now: Timestamp,
        lasting: &[&Symptom],
        keeps_paged: bool,
    ) -> bool {
        (self.0).retain(|_, harm| keeps_paged && harm.is_paged || !harm.is_over(now));
        let mut has_appeared = false;
        for symptom in lasting {
            match self.0.get_mut(&symptom.key) {
                Some(harm) => {
                    let Some(ended_at) = harm.ended_at else {
                        continue;
                    };
                    *harm = Harm {
                        since: harm.since,
                        returns: harm.returns.saturating_add(1),
                        longest_pause: harm.longest_pause.max(now.since(ended_at)),
                        is_paged: harm.is_paged,
                        ..Harm::new(symptom.kind, now)
                    };
                }
                None => self.add(now, symptom),
            }
            has_appeared = true;
        }
        let is_down = lasting.iter().any(|s| s.kind == SymptomKind::Down);
        for (key, harm) in &mut self.0 {
            harm.down_at = is_down.then_some(now).or(harm.down_at);
            // The clock may have been set back.
            (harm.since, harm.seen_at) = (harm.since.min(now), harm.seen_at.min(now));
            if lasting.iter().all(|symptom| symptom.key != *key) {
                harm.ended_at = Some(harm.ended_at.unwrap_or(now).min(now));
            }
        }
        has_appeared
    }

    /// Adds a symptom. It shares the deadline and the page of a fault that implies it, so a unit that
    /// is down, starts and then fails its check is one outage.
    fn add(&mut self, now: Timestamp, symptom: &Symptom) {
        let (kind, mut since) = (symptom.kind, symptom.since.min(now));
        if now.since(since) > SENSOR_LAG {
            // It was only a warning until now.
            since = now;
        }
        let mut new = Harm {
            since,
            ..Harm::new(kind, now)
        };

        // What Hale infers from clients is reported as a check, and follows the team's own much later.
        let is_inferred = symptom.is_inferred();
        for (key, known) in &self.0 {
            let is_same_sensor = key.split(':').next() == symptom.key.split(':').next();
            let is_echo = is_inferred
                && known.kind == SymptomKind::Check
                && since.since(known.since) <= COLLAPSE_PERIOD;
            if known.is_lasting() && (is_echo || known.implies(kind, since, is_same_sensor)) {
                new.since = new.since.min(known.since);
                new.is_paged |= known.is_paged;
                new.explanation = new.explanation.or(known.explanation);
            }
        }
        self.0.insert(symptom.key.clone(), new);
    }

    /// Passes an alert's deadline and page to the measured harm that has just taken its place.
    pub(super) fn hand_over(&mut self, now: Timestamp, alert: &str) {
        let Some(alert) = self.0.remove(alert) else {
            return;
        };
        let is_successor = |h: &&mut Harm| h.kind != SymptomKind::Alert && h.seen_at == now;
        for harm in self.0.values_mut().filter(is_successor) {
            harm.since = harm.since.min(alert.since);
            harm.is_paged |= alert.is_paged;
        }
    }

    /// Records the result of a measurement. `is_failing` says whether it found a fault.
    pub(super) fn explain(&mut self, now: Timestamp, found: Option<Explanation>, is_failing: bool) {
        // The person who has the page for a check may stop the service to repair it.
        let is_repair = found == Some(Explanation::Deliberate)
            && (self.0.values())
                .any(|h| h.kind == SymptomKind::Check && h.is_paged && h.is_lasting());
        for harm in self.0.values_mut() {
            harm.is_paged |= is_repair && harm.kind == SymptomKind::Down;
            harm.is_measured = true;

            // What Hale decided while the service was starting says nothing about the fault that shows now.
            let was_starting = harm.explanation == Some(Explanation::Starting);
            if was_starting && found.is_none() && !harm.is_paged {
                harm.seen_at = now;
            }
            harm.explanation = match found {
                _ if !is_explicable(harm.kind) => None,
                _ if is_failing && harm.is_lasting() => found,
                // The measurement does not repeat every check, or what a sensor has reported.
                Some(Explanation::Passing)
                    if matches!(harm.kind, SymptomKind::Check | SymptomKind::Report) =>
                {
                    harm.explanation
                }
                _ => harm.explanation.max(found),
            };
        }
    }

    /// Starts the deadlines again.
    pub(super) fn postpone(&mut self, now: Timestamp) {
        self.0.retain(|_, harm| harm.is_lasting() || harm.is_paged);
        for harm in self.0.values_mut().filter(|harm| !harm.is_paged) {
            (harm.since, harm.seen_at, harm.returns) = (now, now, 0);
        }
    }

    /// Starts the deadline no later than `since`.
    pub(super) fn hasten(&mut self, since: Timestamp) {
        for harm in self.0.values_mut() {
            harm.since = harm.since.min(since);
        }
    }

    /// Gives lasting harm a new deadline, because its page no longer covers it.
    pub(super) fn unpage(&mut self, now: Timestamp) {
        for harm in self.0.values_mut().filter(|h| h.is_paged && h.is_lasting()) {
            *harm = Harm::new(harm.kind, now);
        }
    }

    pub(super) fn mark_fixed(&mut self) {
        self.0.values_mut().for_each(|harm| harm.is_fixed = true);
    }

    pub(super) fn mark_paged(&mut self, now: Timestamp) {
        for harm in self.0.values_mut().filter(|harm| harm.is_present(now)) {
            harm.is_paged = true;
        }
    }

    /// Returns whether a failure has paged, and a restart can explain all harm that has not.
    pub(super) fn may_only_restart(&self, now: Timestamp) -> bool {
        let is_covered =
            |harm: &Harm| harm.is_paged && harm.is_lasting() && is_explicable(harm.kind);
        self.0.values().any(is_covered)
            && self.unpaged(now).all(|(_, harm)| is_explicable(harm.kind))
    }

    /// Forgets the harm whose alert has closed, so that its return pages again.
    pub(super) fn forget_paged(&mut self) {
        self.0.retain(|_, harm| !harm.is_paged);
    }

    /// Returns the present harm that no page has covered, by key.
    pub(super) fn unpaged(&self, now: Timestamp) -> impl Iterator<Item = (&String, &Harm)> {
        (self.0.iter()).filter(move |(_, harm)| !harm.is_paged && harm.is_present(now))
    }

    pub(super) fn includes(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn is_lasting(&self) -> bool {
        self.0.values().any(Harm::is_lasting)
    }

    pub(super) fn is_flapping(&self) -> bool {
        self.0.values().any(Harm::is_flapping)
    }

    pub(super) fn is_ordinary_work(&self) -> bool {
        (self.0.values()).any(|h| !h.is_paged && h.explanation > Some(Explanation::Recovering))
    }

    pub(super) fn has_paged(&self) -> bool {
        self.0
            .values()
            .any(|harm| harm.is_paged && harm.is_lasting())
    }

    /// Returns whether paged harm that has returned is more than a restart or a late reading.
    /// `needed_at` is when Hale last asked for a person.
    pub(super) fn has_relapsed(&self, now: Timestamp, needed_at: Option<Timestamp>) -> bool {
        let mut paged = self.0.values().filter(|h| h.is_paged && h.is_lasting());
        paged.any(|harm| {
            let has_lasted = !harm.is_fixed && now.since(harm.seen_at) >= SENSOR_LAG;
            let has_given_up = needed_at >= Some(harm.seen_at) && harm.explanation.is_none();
            has_lasted || has_given_up || harm.is_flapping()
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
