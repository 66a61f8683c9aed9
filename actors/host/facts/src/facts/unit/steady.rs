//! Spares systemd the questions of those who watch a unit that keeps running. A verification asks
//! several times a second, and each question starts a program.
//!
//! Only a verification and a verdict use this. Guards and measurements always ask systemd, because
//! a stop or a reload that has only begun leaves no sign.

use hale_host::{Properties, proc, systemd};
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long an answer stands while the unit's main process runs.
const TTL: Duration = Duration::from_secs(5);

static ANSWERS: Mutex<Answers> = Mutex::new(Answers {
    units: BTreeMap::new(),
    changed_at: None,
});

#[derive(Default)]
struct Answers {
    /// The properties of each unit, with the time at which systemd was asked for them.
    units: BTreeMap<String, (Instant, Properties)>,
    /// When a step last ended that may have changed a unit.
    changed_at: Option<Instant>,
}

impl Answers {
    fn add(&mut self, name: &str, asked_at: Instant, shown: Properties) {
        self.units.retain(|_, (at, _)| asked_at < *at + TTL);
        self.units.insert(name.to_owned(), (asked_at, shown));
    }

    fn recent(&self, name: &str, now: Instant) -> Option<&Properties> {
        let (asked_at, shown) = self.units.get(name)?;
        let is_current = now < *asked_at + TTL && self.changed_at < Some(*asked_at);
        (is_current && shown.get("ActiveState") == "active").then_some(shown)
    }
}

/// Discards what is known of running units. Call this after any change to the host.
pub fn forget_units() {
    lock(&ANSWERS).changed_at = Some(Instant::now());
}

pub(super) fn remember(name: &str, asked_at: Instant, shown: &Properties) {
    lock(&ANSWERS).add(name, asked_at, shown.clone());
}

/// Returns a recent answer about an active unit, if it is still in the same run.
pub(super) fn recall(name: &str) -> Option<Properties> {
    let shown = lock(&ANSWERS).recent(name, Instant::now())?.clone();
    let invocation = systemd::invocation(shown.id());
    is_same_run(&shown, invocation.as_deref()).then_some(shown)
}

fn is_same_run(shown: &Properties, invocation: Option<&str>) -> bool {
    let main = shown.number("MainPID").and_then(|pid| pid.try_into().ok());
    let main = main.and_then(|pid| proc::of(pid).stat().ok());
    invocation == Some(shown.get("InvocationID")) && main.is_some_and(|main| main.is_active())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_stands_only_for_an_active_unit_and_until_a_change_or_its_ttl() {
        let mut answers = Answers::default();
        let start = Instant::now();
        answers.add("mill", start, Properties::parse("ActiveState=active"));
        answers.add("shop", start, Properties::parse("ActiveState=activating"));

        assert!(answers.recent("mill", start + TTL / 2).is_some());
        assert!(answers.recent("mill", start + TTL).is_none());
        assert!(answers.recent("shop", start).is_none());
        answers.changed_at = Some(start + TTL / 4);
        assert!(answers.recent("mill", start + TTL / 2).is_none());
    }

    #[test]
    fn a_run_ends_with_its_invocation_or_its_main_process() {
        let shown = |pid: u32| Properties::parse(&format!("InvocationID=a1\nMainPID={pid}"));
        let running = shown(std::process::id());

        assert!(is_same_run(&running, Some("a1")));
        assert!(!is_same_run(&running, Some("b2")) && !is_same_run(&running, None));
        // The second is higher than any `pid_max`.
        for pid in [0, 99_999_999] {
            assert!(!is_same_run(&shown(pid), Some("a1")), "{pid}");
        }
    }
}
