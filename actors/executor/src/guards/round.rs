//! One pass through the guards: whether it may wait, what it has read, and what has objected.

use super::subject::Subject;
use super::{Guards, Verdict, runner};
use crate::actions::lock;
use crate::facts::Cache;
use hale_facts::facts::Facts;
use hale_host::unit::state;
use hale_host::{Properties, ReadError};
use hale_model::Route;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Why the guards are asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A run is about to act. The guards wait if that may help, and the first objection ends it.
    Run,
    /// A plan would run unattended. The pass ends at the first objection, or where a run would wait.
    FirstObjection,
    /// A person will read the plan, so the pass goes on after an objection and skips the waits.
    AllObjections,
}

/// The state of one pass.
pub(crate) struct Round {
    pub(super) purpose: Purpose,
    facts: Mutex<Arc<Cache>>,
    units: Mutex<BTreeMap<String, Properties>>,
    objections: Mutex<Vec<Verdict>>,
    has_skipped_a_wait: AtomicBool,
}

impl Round {
    /// Starts a pass with what has been read already.
    pub(crate) fn new(purpose: Purpose, facts: Arc<Cache>) -> Self {
        Self {
            purpose,
            facts: Mutex::new(facts),
            units: Mutex::default(),
            objections: Mutex::default(),
            has_skipped_a_wait: AtomicBool::new(false),
        }
    }

    /// Returns the current reading of the host.
    pub(crate) fn facts(&self) -> Arc<Cache> {
        Arc::clone(&lock(&self.facts))
    }

    /// Returns the objections that [`Purpose::AllObjections`] has collected.
    pub(crate) fn take_objections(&self) -> Vec<Verdict> {
        std::mem::take(&mut lock(&self.objections))
    }

    /// Returns whether a run would wait here. What it would find afterwards is unknown.
    pub(crate) fn is_inconclusive(&self) -> bool {
        self.purpose == Purpose::FirstObjection && self.has_skipped_a_wait.load(Ordering::Relaxed)
    }
}

impl Guards<'_> {
    /// Ends the pass with an objection, unless it collects them.
    pub(super) fn object(&self, verdict: Verdict) -> Result<(), Verdict> {
        if self.round.purpose != Purpose::AllObjections {
            return Err(verdict);
        }
        lock(&self.round.objections).push(verdict);
        Ok(())
    }

    pub(super) fn is_run(&self) -> bool {
        self.round.purpose == Purpose::Run
    }

    /// Returns whether the pass is for a plan that needs approval whatever the guards answer.
    pub(super) fn asks_anyway(&self) -> bool {
        let mut decision = self.intent.decision.iter();
        !self.is_run() && decision.any(|decision| decision.route != Route::Execute)
    }

    /// Returns whether a guard that needs to wait may do so. Only a run waits.
    pub(super) fn may_wait(&self) -> bool {
        let skipped = &self.round.has_skipped_a_wait;
        skipped.store(!self.is_run(), Ordering::Relaxed);
        self.is_run()
    }

    /// Lets time pass, after which the facts are read again.
    pub(super) async fn pause(&self, delay: Duration) {
        tokio::time::sleep(delay).await;
        self.forget_facts();
    }

    pub(super) fn forget_facts(&self) {
        *lock(&self.round.facts) = Arc::new(Cache::new(Arc::clone(&self.tools.resources)));
        lock(&self.round.units).clear();
    }

    /// Returns the properties of the subject's unit. They are empty if it has none.
    pub(super) async fn unit(&self, subject: &Subject) -> Result<Properties, ReadError> {
        let Some(name) = &subject.unit else {
            return Ok(Properties::default());
        };
        if let Some(known) = lock(&self.round.units).get(name) {
            return Ok(known.clone());
        }

        let mut shown = state::show(&[name], runner(&self.stop)).await?;
        let unit = shown.pop().unwrap_or_default();
        lock(&self.round.units).insert(name.clone(), unit.clone());
        Ok(unit)
    }

    /// Returns the facts about a subject, without the incident.
    pub(super) fn facts_about(&self, subject: &Subject) -> Arc<Facts> {
        self.round.facts().of(subject.config.clone())
    }

    /// Returns the same for a subject that may be a unit without a configured service.
    pub(super) fn facts_with_unit(&self, subject: &Subject) -> Arc<Facts> {
        let mut config = subject.config.clone();
        if let Some(unit) = &subject.unit {
            config.settings.insert("unit".into(), unit.as_str().into());
        }
        self.round.facts().of(config)
    }

    /// Returns the facts as the playbook's checks see them.
    pub(super) fn facts_of_target(&self) -> Arc<Facts> {
        self.round.facts().about(self.env)
    }
}
