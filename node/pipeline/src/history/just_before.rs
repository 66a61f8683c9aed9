//! Adds to the measurement of an outage what only the node remembers: a reboot, and its own last run.

use super::{History, State};
use hale_model::cause::Kind;
use hale_model::circumstances::{Circumstances, LEAD_PERIOD};
use hale_model::diagnosis::Diagnosis;
use hale_model::human::clock;
use hale_model::sync::lock;
use hale_model::{Incident, Timestamp};

impl History {
    /// Completes the circumstances of an outage.
    pub(crate) fn recount(&self, incident: &Incident, booted_at: Timestamp, found: &mut Diagnosis) {
        // Hale's own restart is no cause of the outage for which it has run.
        if found.kind == Some(Kind::Starting) && self.has_acted_for(&incident.id) {
            found.cause = None;
        }
        if incident.failures().next().is_none() {
            return;
        }

        let (began_at, circumstances) = (incident.began_at(), &mut found.circumstances);
        {
            let state = lock(&self.state);
            state.add_reboot(began_at, booted_at, circumstances);
            state.add_own_run(began_at, circumstances);
        }
        if circumstances.follows_own_run {
            self.change(&incident.id, |known| known.harm.follows_own_run = true);
        }
    }
}

impl State {
    /// Mentions a recent boot, unless it is the first that the node has seen.
    fn add_reboot(&self, began_at: Timestamp, booted_at: Timestamp, to: &mut Circumstances) {
        let has_run_before = self.header.observed.iter().any(|one| one.from < booted_at);
        if has_run_before && began_at.since(booted_at) < LEAD_PERIOD {
            let line = format!("the host was rebooted at {}", clock(booted_at));
            to.just_before.push(line);
        }
    }

    fn add_own_run(&self, began_at: Timestamp, to: &mut Circumstances) -> Option<()> {
        let run = self.runs.before(began_at)?;
        let treated = self.incidents.get(&run.incident)?;
        let playbook = run.playbook.as_ref().map_or("a playbook", |p| p.as_str());
        let subject = treated.service.as_ref().map_or("the host", |s| s.as_str());
        let at = clock(run.began_at);
        let line = format!("Hale ran {playbook} for {subject} at {at}");
        to.just_before.push(line);

        // A failure that is noticed during the repair of another one most likely belongs to that one.
        let was_working = treated.harm.periods.iter().all(|p| p.from > run.began_at);
        to.follows_own_run = run.covers(began_at) && treated.service.is_some() && was_working;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::history::{IncidentSummary, ObservedPeriod};
    use serde_json::json;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_secs(second)
    }

    /// Returns the circumstances of an outage, after a run from 100 to 110 s for a service that had
    /// been failing since a time.
    fn after_run(failing_since: Option<i64>, began_at: i64) -> Circumstances {
        let period = |from| json!({"kind": "check", "from": at(from), "until": null});
        let treated: IncidentSummary = serde_json::from_value(json!({
            "id": "inc_1", "host": "web-1", "service": "cache", "title": "", "symptom": "",
            "urgency": "notice", "opened_at": at(0), "ended_at": null, "detect_ms": null,
            "is_announced": false, "is_fixed": false, "pages": [],
            "harm": {"periods": Vec::from_iter(failing_since.map(period))},
        }))
        .unwrap();

        let mut state = State::default();
        state.runs.begin(&treated.id, at(100));
        state.runs.name(&treated.id, &"restart".parse().unwrap());
        state.runs.end(&treated.id, true, at(110));
        state.incidents.insert(treated.id.clone(), treated);

        let mut found = Circumstances::default();
        state.add_own_run(at(began_at), &mut found);
        found
    }

    #[test]
    fn only_a_run_on_a_working_service_accounts_for_an_outage_that_begins_during_it() {
        assert!(after_run(None, 105).follows_own_run);
        assert!(after_run(Some(102), 105).follows_own_run);
        assert!(!after_run(Some(90), 105).follows_own_run);

        let later = after_run(None, 300);
        assert!(!later.follows_own_run);
        assert!(later.just_before[0].starts_with("Hale ran restart for cache at 00:01:40"));
        assert!(after_run(None, 95).is_empty() && after_run(None, 2000).is_empty());
    }

    #[test]
    fn the_first_boot_of_a_new_host_is_no_reboot() {
        let mut state = State::default();
        let is_mentioned = |state: &State, began_at| {
            let mut found = Circumstances::default();
            state.add_reboot(at(began_at), at(100), &mut found);
            !found.is_empty()
        };
        assert!(!is_mentioned(&state, 160));

        let (from, until) = (at(0), at(90));
        state.header.observed.push(ObservedPeriod { from, until });
        assert!(is_mentioned(&state, 160) && !is_mentioned(&state, 2000));
    }
}
