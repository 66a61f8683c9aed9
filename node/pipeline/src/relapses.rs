//! Notices a fault that returns soon after its fix, also in another incident.

use super::autonomy::shadow::Evidence;
use hale_consensus::ledger::rollout::RELAPSE_PERIOD;
use hale_model::cause::{Kind, Origin, Restart};
use hale_model::change::State;
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::ledger::Sighting;
use hale_model::sync::lock;
use hale_model::{ExecutionId, PlaybookName, ServiceName, Timestamp};
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The last fault and fix of each service. A restart of the node forgets them.
#[derive(Debug, Default)]
pub(super) struct Relapses(Mutex<BTreeMap<ServiceName, Course>>);

#[derive(Debug, Default)]
struct Course {
    /// The cause at the last measurement that found a failure, if it is one that can relapse.
    measured: Option<Kind>,
    /// That cause at the last decision.
    treated: Option<Kind>,
    fix: Option<Fix>,
}

#[derive(Debug)]
struct Fix {
    playbook: PlaybookName,
    execution: ExecutionId,
    cause: Kind,
    ended_at: Timestamp,
    has_failed: bool,
    /// It repeats a playbook whose failure for this fault has been counted.
    is_repeat: bool,
}

impl Course {
    /// Returns the fix after which the current fault has returned.
    fn failed_fix(&self) -> Option<&Fix> {
        self.fix
            .as_ref()
            .filter(|fix| fix.has_failed && Some(fix.cause) == self.measured)
    }
}

/// Returns the cause of a failure, unless something new from outside has brought it about.
fn own_cause(diagnosis: &Diagnosis) -> Option<Kind> {
    let is_new = diagnosis.may_be_killed
        || diagnosis.condition == Condition::Unblocked
        || diagnosis
            .changes
            .iter()
            .flatten()
            .any(|change| change.state == State::Unverified);
    diagnosis.kind.filter(|kind| {
        !is_new
            && *kind != Kind::Unknown
            && kind.restart() != Restart::Harms
            && kind.origin() != Origin::Dependency
    })
}

impl Relapses {
    /// Records a measurement that began at `at`. Returns the failure to count, once per series of relapses.
    pub(super) fn measured(
        &self,
        service: &ServiceName,
        diagnosis: &Diagnosis,
        at: Timestamp,
    ) -> Option<Evidence> {
        if !diagnosis.is_failing() {
            return None;
        }
        let (mut all, cause) = (lock(&self.0), own_cause(diagnosis));
        let course = match cause {
            Some(_) => all.entry(service.clone()).or_default(),
            None => all.get_mut(service)?,
        };
        course.measured = cause;
        course
            .fix
            .take_if(|fix| !fix.has_failed && at.since(fix.ended_at) > RELAPSE_PERIOD);
        let fix = course
            .fix
            .as_mut()
            .filter(|fix| Some(fix.cause) == cause && at > fix.ended_at)?;
        let is_counted = std::mem::replace(&mut fix.has_failed, true) || fix.is_repeat;
        (!is_counted).then(|| Evidence {
            playbook: fix.playbook.clone(),
            service: Some(service.clone()),
            what: Sighting::Relapsed,
        })
    }

    /// Forgets a fix that is too old to have a bearing on a new incident.
    pub(super) fn opened(&self, service: &ServiceName, at: Timestamp) {
        if let Some(course) = lock(&self.0).get_mut(service) {
            course.measured = None;
            course
                .fix
                .take_if(|fix| at.since(fix.ended_at) > RELAPSE_PERIOD);
        }
    }

    /// Records a decision. Returns the sentence with which its record reports a relapse.
    pub(super) fn decided(&self, service: &ServiceName) -> Option<String> {
        let mut all = lock(&self.0);
        let course = all.get_mut(service)?;
        course.treated = course.measured;
        let Fix {
            playbook,
            execution,
            ..
        } = course.failed_fix()?;
        Some(format!(
            "The fix by `{playbook}` ({execution}) did not hold."
        ))
    }

    /// Records a successful run. Returns whether it only repeats a fix that did not hold.
    pub(super) fn fixed(
        &self,
        service: &ServiceName,
        playbook: &PlaybookName,
        execution: &ExecutionId,
        ended_at: Timestamp,
    ) -> bool {
        let mut all = lock(&self.0);
        let Some(course) = all.get_mut(service) else {
            return false;
        };
        let cause = course.treated.take();
        let is_repeat = course.fix.as_ref().is_some_and(|fix| {
            fix.has_failed && fix.playbook == *playbook && Some(fix.cause) == cause
        });
        course.fix = cause.map(|cause| Fix {
            playbook: playbook.clone(),
            execution: execution.clone(),
            cause,
            ended_at,
            has_failed: false,
            is_repeat,
        });
        is_repeat
    }

    /// Returns when the run ended after which the service's current fault has returned.
    pub(super) fn failed_fix_at(&self, service: &ServiceName) -> Option<Timestamp> {
        Some(lock(&self.0).get(service)?.failed_fix()?.ended_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failing(kind: Kind) -> Diagnosis {
        Diagnosis {
            kind: Some(kind),
            condition: Condition::Failing,
            ..Diagnosis::default()
        }
    }

    /// Returns for each outage and its fix whether a failure was counted, and whether it was a relapse.
    fn course(outages: &[(i64, &Diagnosis)]) -> Vec<(bool, bool)> {
        let (all, service) = (Relapses::default(), "shop".parse().unwrap());
        let outage = |(seconds, diagnosis): &(i64, &Diagnosis)| {
            let at = Timestamp::from_secs(*seconds);
            all.opened(&service, at);
            let is_counted = all.measured(&service, diagnosis, at).is_some();
            assert!(all.measured(&service, diagnosis, at).is_none());
            let is_relapse = all.decided(&service).is_some();
            assert_eq!(all.failed_fix_at(&service).is_some(), is_relapse);
            let is_repeat = all.fixed(
                &service,
                &"revive".parse().unwrap(),
                &ExecutionId::at(at, 1),
                at,
            );
            assert_eq!(is_repeat, is_relapse);
            (is_counted, is_relapse)
        };
        outages.iter().map(outage).collect()
    }

    #[test]
    fn a_series_of_relapses_is_one_failure_and_ends_after_ten_quiet_minutes() {
        let hung = failing(Kind::Hung);
        let found = course(&[(0, &hung), (590, &hung), (700, &hung), (1400, &hung)]);
        assert_eq!(
            found,
            [(false, false), (true, true), (false, true), (false, false)]
        );
    }

    #[test]
    fn another_cause_a_kill_or_a_stop_is_no_relapse() {
        let killed = Diagnosis {
            may_be_killed: true,
            ..failing(Kind::Crashed)
        };
        let (hung, erroring, stopped) = (
            failing(Kind::Hung),
            failing(Kind::Erroring),
            failing(Kind::Stopped),
        );
        for (first, second) in [(&hung, &erroring), (&killed, &killed), (&stopped, &stopped)] {
            assert_eq!(course(&[(0, first), (30, second)]), [(false, false); 2]);
        }
    }
}
