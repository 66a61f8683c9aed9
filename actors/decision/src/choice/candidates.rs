//! Probes the playbooks that a row lists, and applies the gates. Text similarity has no say here.

use super::situation::Listed;
use super::table::{FAILING_RESTART, Fault, GENERAL_RESTART, Remedy, Row};
use super::{Choice, Chooser, Observer};
use crate::catalogue::Entry;
use crate::confidence::{self, GateInput, Policy, ProbeStatus, last_resort};
use crate::ranking::evidence::applies;
use crate::ranking::query::Query;
use crate::ranking::{Candidate, Ranking, evidence};
use crate::schedule::RecheckState;
use crate::schedule::delays::MAX_REMEDY_WAIT;
use crate::text::words;
use hale_model::cause::Kind;
use hale_model::log_meaning::{Meaning, is_any, is_os_error};
use hale_model::{EarlyStop, Finding, Route};

/// Besides errors of the operating system, the lines that report what can block a start for a time.
const BLOCKERS: [Meaning; 10] = [
    Meaning::BadConfig,
    Meaning::BackendDown,
    Meaning::ConnectFailed,
    Meaning::DatabaseNotReady,
    Meaning::LockHeld,
    Meaning::NameNotResolved,
    Meaning::NoRoute,
    Meaning::PeerUnresponsive,
    Meaning::StorageQuota,
    Meaning::TooManyClients,
];

/// The playbooks of a row with their findings, in the row's order.
pub(super) struct Probed {
    all: Vec<(Listed, Candidate)>,
    status: ProbeStatus,
    /// A phrase that reports damage which a run could make worse.
    danger: Option<&'static str>,
}

impl Probed {
    /// Returns the playbooks that their probes allow.
    pub(super) fn confirmed(&self, entries: &[Entry]) -> Vec<&Listed> {
        let all = self.all.iter();
        let confirmed = all.filter(|(l, c)| is_confirmed(&entries[l.entry], l.remedy, c));
        confirmed.map(|(listed, _)| listed).collect()
    }

    /// Returns a ranking that begins with one of the playbooks.
    fn ranking(&self, first: &Listed) -> Ranking {
        let mut candidates = Vec::from_iter(self.all.iter().map(|(_, c)| c.clone()));
        candidates.sort_by_key(|candidate| candidate.entry != first.entry);
        Ranking::nominated(candidates, first.reason.clone(), self.danger)
    }
}

/// Returns whether the probes confirm a playbook. They stand in for the match by text.
fn is_confirmed(entry: &Entry, remedy: Remedy, candidate: &Candidate) -> bool {
    let findings = &candidate.findings;
    if candidate.evidence.is_refuted || findings.iter().any(|f| f.is_strong && f.timed_out) {
        return false;
    }

    // A playbook that declares the fault needs no probe to find it.
    if remedy == Remedy::Declared {
        return candidate.has_strong_match() || findings.iter().all(|f| !f.is_strong);
    }

    // That a unit has failed is true for most playbooks, so the probe for the fault itself must agree.
    let is_measuring = |f: &&Finding| entry.measuring.contains(&f.probe);
    let mut measuring = findings.iter().filter(is_measuring).peekable();
    let is_measured = measuring.peek().is_none() || measuring.any(|f| f.found == Some(true));
    candidate.has_strong_match() && is_measured
}

/// Returns a phrase in the logs that reports damage.
fn danger(query: &Query, fault: Fault) -> Option<&'static str> {
    match fault {
        Fault::Shortage | Fault::Report | Fault::FullDisk => query.danger(&words::split(""), true),
        // The lines about a blocker that is gone do not count.
        Fault::BlockerGone => {
            let mut query = query.clone();
            let is_about_blocker = |line: &String| is_os_error(line) || is_any(line, &BLOCKERS);
            query.logs.retain(|line| !is_about_blocker(line));
            query.damage()
        }
        _ => query.damage(),
    }
}

impl<'a, O: Observer> Chooser<'a, O> {
    /// Runs the probes of a row's playbooks, unless it has none.
    pub(super) async fn probe_row(&mut self, row: &Row, listed: Vec<Listed>) -> Option<Probed> {
        if listed.is_empty() {
            return None;
        }
        let entries = self.situation.entries;
        let incident = self.attempts.annotate(self.situation.incident);
        let asked = listed.iter().map(|playbook| playbook.entry).collect();
        let never = EarlyStop::new(|_, _| false);
        let (mut findings, status) = self.observer.probe(&incident, asked, never).await;

        // A round that times out as a whole has no findings, and is repeated later.
        let evidence_of = evidence::of(self.situation.query);
        let mut all = vec![];
        for playbook in listed {
            let entry = &entries[playbook.entry];
            let findings = findings.remove(&playbook.entry);
            if findings.is_none() && status != ProbeStatus::TimedOut {
                continue;
            }
            let mut candidate = Candidate {
                entry: playbook.entry,
                evidence: evidence_of(entry),
                findings: findings.unwrap_or_default(),
                ..Candidate::default()
            };
            candidate.evidence.diagnosed(entry, &candidate.findings);
            all.push((playbook, candidate));
        }

        // Among the playbooks of one remedy, a product's own has checks that a general one lacks.
        for same in all.chunk_by_mut(|a, b| a.0.remedy == b.0.remedy) {
            same.sort_by(|a, b| b.1.evidence.score().total_cmp(&a.1.evidence.score()));
            same.sort_by_key(|(_, candidate)| entries[candidate.entry].services.is_empty());
        }

        // The scheduler learns of every probe that is pending or has timed out.
        let probed = Probed {
            all,
            status,
            danger: danger(self.situation.query, row.fault),
        };
        let policy = Policy::default();
        for (playbook, _) in &probed.all {
            let ranking = probed.ranking(playbook);
            let input = self.gate_input(&ranking, &probed.status, &policy);
            self.unchosen.add_pending(RecheckState::of(&input));
        }
        (probed.status != ProbeStatus::TimedOut).then_some(probed)
    }

    /// Applies the gates to a playbook that its probes allow. Returns none if it is not offered.
    pub(super) async fn weigh(&self, playbook: &Listed, probed: &Probed) -> Option<Choice<'a>> {
        let ranking = probed.ranking(playbook);
        let mut choice = self.apply_gates(&ranking, &probed.status).await;
        choice.is_second_best = playbook.remedy != Remedy::Declared;
        if playbook.remedy != Remedy::LastResort {
            let is_guess = choice
                .entry
                .is_some_and(|e| e.name.as_str() == FAILING_RESTART);
            return (!(is_guess && self.awaits_programs_remedy())).then_some(choice);
        }

        // Nothing shows that this restart will help, so it runs alone only if nothing is at stake, or
        // on a person's word.
        let findings = &ranking.playbooks.first()?.findings;
        let is_harmless = self.situation.diagnosis.serves_nothing
            && findings.iter().all(|finding| finding.found == Some(true));
        let is_approved = choice
            .decision
            .standing
            .iter()
            .any(|one| one.is_same_outage);
        let may_run_alone = (is_harmless || is_approved)
            && !self.exclusions.needs_operator()
            && !self.expects_other_remedy();
        let unmatched = &self.best_match.as_ref()?.decision;
        match choice.decision.route {
            Route::Escalate => return None,
            Route::Execute if may_run_alone => {}
            _ => choice.decision = last_resort::offer(choice.decision, unmatched),
        }
        choice.probes.confirmed = None;

        // An offer pages, so it waits too, and Hale comes back to the restart that needs no one.
        let is_waiting = self.awaits_programs_remedy();
        choice.probes.is_top_candidate_pending |= is_waiting;
        choice.probes.is_refused |= is_waiting;
        Some(choice)
    }

    /// Returns whether a restart waits, because a check program may report a fault before the probes of its
    /// own remedy can confirm it.
    fn awaits_programs_remedy(&self) -> bool {
        let incident = self.situation.incident;
        let harm = incident.symptoms.iter().filter(|s| s.is_measured_harm());
        let since = harm.map(|s| s.since).min().unwrap_or(incident.opened_at);
        self.situation.is_only_reported()
            && incident.updated_at.since(since) < MAX_REMEDY_WAIT
            && self.expects_other_remedy()
    }

    /// Returns whether the probes of a better playbook may yet confirm it. One that only a hint
    /// suggests is not worth the wait, and one more start of a crash loop takes nothing from it.
    fn expects_other_remedy(&self) -> bool {
        let diagnosis = self.situation.diagnosis;
        let is_worth_waiting = !diagnosis.is_hint && diagnosis.kind != Some(Kind::CrashLoop);
        let matched = self.best_match.as_ref().map(|choice| &choice.probes);
        matched.is_some_and(|probes| {
            probes.is_top_candidate_pending && is_worth_waiting || !probes.timed_out.is_empty()
        })
    }

    /// Builds the decision for the first playbook of a ranking.
    pub(super) async fn apply_gates(&self, ranking: &Ranking, status: &ProbeStatus) -> Choice<'a> {
        let entries = self.situation.entries;
        let first = ranking.playbooks.first();
        let entry = first.map(|first| &entries[first.entry]);
        let (history, policy) = match entry {
            Some(entry) => self.policy_of(entry).await,
            None => Default::default(),
        };

        let input = GateInput {
            history,
            ..self.gate_input(ranking, status, &policy)
        };
        let mut decision = confidence::route(&input);
        confidence::apply_standing(&mut decision, self.situation.incident, &policy);
        let entry = entry.filter(|_| decision.proposed().is_some());

        // Advice for any service counts only if a probe has measured its fault.
        let is_advice = entry.zip(first).is_some_and(|(entry, first)| {
            let mut found = first.findings.iter().filter(|f| f.found == Some(true));
            let is_measured = found.any(|f| f.is_strong && entry.measuring.contains(&f.probe));
            entry.is_advice() && (is_measured || !entry.services.is_empty())
        });
        Choice {
            entry,
            decision,
            probes: RecheckState::of(&input),
            is_advice,
            is_second_best: false,
            is_one_of_many: false,
        }
    }

    /// Returns a playbook's history and policy. A general restart gets the strictest level of the
    /// service's restarts, so that it does not circumvent a rule for one of them.
    async fn policy_of(&self, entry: &Entry) -> (hale_model::ledger::History, Policy) {
        let situation = &self.situation;
        let query = |entry: &Entry| {
            let name = entry.name.clone();
            async move { self.observer.query_ledger(situation.incident, &name).await }
        };
        let (history, mut policy) = query(entry).await;

        // The policy of an extended repair includes those rules already, as does one with a standing approval.
        let is_extended = super::table::extension(entry.name.as_str()).is_some();
        if !entry.is_generic_restart() && entry.is_ranked
            || is_extended
            || !policy.standing.is_empty()
        {
            return (history, policy);
        }

        let is_equivalent = |other: &&Entry| {
            let is_for_product = !other.services.is_empty() && applies(other, situation.query);
            let is_own = other.is_ranked && other.is_restart() && is_for_product;
            (is_own || other.name.as_str() == GENERAL_RESTART) && other.name != entry.name
        };
        for other in situation.entries.iter().filter(is_equivalent) {
            let (_, stricter) = query(other).await;
            if stricter.max_route < policy.max_route {
                policy.max_route = stricter.max_route;
                policy.level = stricter.level;
                policy.restriction = stricter.restriction;
            }
        }
        (history, policy)
    }

    fn gate_input<'g>(
        &'g self,
        ranking: &'g Ranking,
        probe_status: &'g ProbeStatus,
        policy: &'g Policy,
    ) -> GateInput<'g> {
        GateInput {
            incident: self.situation.incident,
            text: &self.situation.query.text,
            ranking,
            probe_status,
            entries: self.situation.entries,
            history: Default::default(),
            policy,
        }
    }
}
