//! Reads the table for one incident: which rows apply, and which playbooks their remedies stand for.

use super::table::{FAILING_RESTART, Fault, GENERAL_RESTART, LAST_RESORT, Remedy, Row};
use crate::catalogue::Entry;
use crate::catalogue::log_pattern::Lines;
use crate::ranking::evidence::applies;
use crate::ranking::focus;
use crate::ranking::query::Query;
use crate::schedule::transient::shows_failure;
use hale_model::cause::{Kind, Restart};
use hale_model::change::{Part, State};
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::products::roles;
use hale_model::{Event, EventKind, Incident, Level, Route, Urgency};

/// What one evaluation has measured.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) entries: &'a [Entry],
    pub(super) incident: &'a Incident,
    pub(super) diagnosis: &'a Diagnosis,
    pub(super) query: &'a Query,
}

/// A playbook of a row.
#[derive(Debug, Clone)]
pub(super) struct Listed {
    /// Its index in the catalogue.
    pub(super) entry: usize,
    pub(super) remedy: Remedy,
    /// The measurement that calls for it, as a clause.
    pub(super) reason: String,
}

impl Situation<'_> {
    /// Returns whether the rows for a fault apply.
    pub(super) fn shows(&self, fault: Fault) -> bool {
        let Self {
            incident,
            diagnosis,
            ..
        } = self;
        let is_unblocked = diagnosis.condition == Condition::Unblocked;

        match fault {
            // Hale reports a risk only for its own remedy, whose checks a match by text would lack.
            Fault::Any => !self.is_only_a_risk(),
            Fault::Report => true,
            Fault::Repeated => shows_failure(incident) && !incident.learned_actions().is_empty(),
            Fault::Access => {
                let mut untried = incident.changes.iter().filter(|c| c.state != State::Good);
                let has_changed = untried.any(|change| change.part == Part::Permissions);
                shows_failure(incident)
                    && (has_changed || diagnosis.kind == Some(Kind::PermissionDenied))
            }
            Fault::Reboot => diagnosis.is_missing_since_boot,
            Fault::Stall => self.reports(EventKind::HealthCheckFailed, "stalled"),
            Fault::Memory => self.reports(EventKind::RiskFound, "memory"),
            Fault::Certificate => {
                self.reports(EventKind::RiskFound, "certificate")
                    || self.reports(EventKind::HealthCheckFailed, "certificate_expired")
            }
            Fault::TiedChange => incident.changes.iter().any(|c| c.evidence.is_some()),
            Fault::AnyCause => self.cause().is_some(),
            Fault::Shortage => !incident.holders.is_empty(),
            Fault::FullDisk => self.is_disk_full(),
            Fault::BlockerGone => is_unblocked,
            Fault::Job => focus::is_job(incident),
            // A container's own playbook restarts it, and its report leads to that.
            Fault::Cause(kind) => {
                let is_container = incident.events.iter().any(is_container_failure);

                // A job that finds a lock may only log that, and exit without an error.
                let is_failing = shows_failure(incident) || kind == Kind::StaleLock;
                self.cause() == Some(kind) && is_failing && !is_unblocked && !is_container
            }
            Fault::Failure => {
                let would_harm = diagnosis.kind.map(Kind::restart) == Some(Restart::Harms);
                let is_blocked = diagnosis.condition == Condition::Blocked;
                shows_failure(incident) && !would_harm && !is_blocked
            }
        }
    }

    fn reports(&self, kind: EventKind, cause: &str) -> bool {
        let mut events = self.incident.events.iter().filter(|e| e.kind == kind);
        events.any(|e| e.fields.get("cause").is_some_and(|found| found == cause))
    }

    fn is_only_a_risk(&self) -> bool {
        let events = &self.incident.events;
        events.iter().any(|e| e.kind == EventKind::RiskFound)
            && self.incident.urgency < Urgency::Page
    }

    /// Returns the cause, unless only log text suggests it. A hang counts before it is confirmed.
    fn cause(&self) -> Option<Kind> {
        let diagnosis = self.diagnosis;
        diagnosis.calls_for_restart().or(diagnosis.confirmed())
    }

    pub(super) fn fails_a_program(&self) -> bool {
        let mut events = self.incident.events.iter();
        events.any(|e| e.kind == EventKind::CheckFailed)
    }

    /// Returns whether a check program fails, and Hale's own checks find no fault.
    pub(super) fn is_only_reported(&self) -> bool {
        self.fails_a_program()
            && !self
                .incident
                .events
                .iter()
                .any(|e| e.kind == EventKind::HealthCheckFailed)
    }

    /// Returns whether a full disk is the fault. It is not that of a service with another cause.
    fn is_disk_full(&self) -> bool {
        let mut holders = self.incident.holders.iter();
        let has_holder = holders.any(|holder| matches!(&*holder.resource, "disk" | "inodes"));
        let is_of_host = self.incident.service.is_none();
        self.diagnosis.confirmed() == Some(Kind::DiskFull) || has_holder && is_of_host
    }

    /// Returns the playbooks of a row, in order.
    pub(super) fn playbooks(&self, row: &Row) -> Vec<Listed> {
        let mut all: Vec<Listed> = vec![];
        for &remedy in row.remedies {
            for (at, entry) in self.entries.iter().enumerate() {
                let Some(reason) = self.reason(row.fault, remedy, entry) else {
                    continue;
                };
                if all.iter().all(|known| known.entry != at) {
                    all.push(Listed {
                        entry: at,
                        remedy,
                        reason,
                    });
                }
            }
        }
        all
    }

    /// Returns the measurement that calls for a playbook, if a remedy stands for it.
    fn reason(&self, fault: Fault, remedy: Remedy, entry: &Entry) -> Option<String> {
        // A setting or a missing proof takes a playbook out of the table as out of the ranking.
        let is_unranked = matches!(
            remedy,
            Remedy::LastResort | Remedy::Learned | Remedy::Extended(_)
        );
        if !entry.is_ranked && !is_unranked {
            return None;
        }

        let name = entry.name.as_str();
        let is_meant = match remedy {
            // These need a measured cause, and the other causes have had them in their own rows.
            Remedy::Repair | Remedy::Restart
                if fault == Fault::Failure && !self.shows(Fault::Cause(Kind::Erroring)) =>
            {
                false
            }
            Remedy::Declared => return self.declaration(fault, entry),
            // Any software on the host can fill a disk.
            Remedy::Playbook(listed) if fault == Fault::FullDisk => {
                let found = self.query.found;
                name == listed && found.is_none_or(|found| entry.applies_among(found))
            }
            Remedy::Playbook(listed) => name == listed && applies(entry, self.query),
            Remedy::UnattendedRepair => entry.max_route == Route::Execute && self.is_logged(entry),
            // General advice fits most failures, and says nothing against a restart.
            Remedy::Repair => {
                let is_general_advice = entry.is_advice() && entry.services.is_empty();
                !is_general_advice && self.is_logged(entry)
            }
            // The general restart must not overrule the probes of a product's own.
            Remedy::Restart if name == GENERAL_RESTART => {
                !self.entries.iter().any(|e| self.is_own_restart(e))
            }
            Remedy::Restart | Remedy::OwnRestart => self.is_own_restart(entry),
            // Nor must it if only a check program shows the fault, and other services run on the product.
            Remedy::Extended(own) if own.name == FAILING_RESTART && self.is_only_reported() => {
                let is_system =
                    |own: &Entry| own.services.iter().any(|one| roles::is_system_unit(one));
                let has_say = |own: &Entry| self.is_own_restart(own) && is_system(own);
                name == own.name && !self.entries.iter().any(has_say)
            }
            Remedy::Extended(extension) => name == extension.name,
            Remedy::LastResort => name == LAST_RESORT,
            Remedy::Learned => name == hale_model::learned::LEARNED_PLAYBOOK,
            Remedy::CustomMatch | Remedy::BestMatch => false,
        };
        is_meant.then(|| fault.description().into())
    }

    /// Returns whether a playbook restarts the service with the checks of its product.
    fn is_own_restart(&self, entry: &Entry) -> bool {
        entry.is_ranked && entry.is_product_restart && applies(entry, self.query)
    }

    /// Returns whether a playbook other than a restart is for an error that the service logged.
    fn is_logged(&self, entry: &Entry) -> bool {
        let is_specific = entry.remedy == hale_playbooks::Remedy::Other && !entry.is_restart();
        if !is_specific || !entry.is_ranked_by_text() || !applies(entry, self.query) {
            return false;
        }

        // The cause may quote a log that no sensor follows.
        let logs = self.query.logs.iter().chain(&self.diagnosis.cause);
        let lines: Lines<'_> = logs.map(String::as_str).collect();
        entry.logs.iter().any(|pattern| pattern.is_in(&lines))
    }

    /// Returns what the incident shows of a fault that a playbook declares.
    fn declaration(&self, fault: Fault, entry: &Entry) -> Option<String> {
        let incident = self.incident;
        match fault {
            // A report names its object, whatever the incident's service is.
            Fault::Report => {
                let is_declared = |event: &&Event| {
                    is_report(event, entry) && entry.events.iter().any(|p| p.matches(event))
                };
                let event = incident.events.iter().find(is_declared)?;
                Some(match is_container_failure(event) {
                    true => "the service's container has failed".into(),
                    false => format!("{} is reported", event.template),
                })
            }
            _ if !applies(entry, self.query) => None,
            Fault::TiedChange => {
                let mut tied = incident.changes.iter().filter(|c| c.evidence.is_some());
                let subject = &tied.find(|c| entry.changes.contains(&c.part))?.subject;
                Some(format!("the fault is tied to the change of {subject}"))
            }
            Fault::AnyCause => {
                let kind = self.cause()?;
                let description = kind.description();
                entry.treats.contains(&kind).then(|| description.into())
            }
            Fault::Shortage => {
                let is_listed = |word: &str| entry.holders.iter().any(|listed| listed == word);
                let mut holders = incident.holders.iter();
                let held =
                    holders.find(|h| is_listed(&h.resource) || is_listed(h.holder_kind()))?;
                let resource = &held.resource;
                Some(format!("the shortage of {resource} has a measured holder"))
            }
            _ => None,
        }
    }

    /// Returns whether the text could match a custom playbook.
    pub(super) fn has_custom_candidate(&self) -> bool {
        let mut entries = self.entries.iter();
        entries.any(|entry| entry.is_custom && entry.is_ranked_by_text())
    }
}

fn is_container_failure(event: &Event) -> bool {
    event.kind == EventKind::ContainerFailed
}

/// Returns whether an event is about an object that a playbook's probes can read.
fn is_report(event: &Event, entry: &Entry) -> bool {
    let is_from_outside = matches!(event.kind, EventKind::Kubernetes | EventKind::Alert);
    is_container_failure(event)
        || is_from_outside && event.level >= Level::Error && entry.is_for_kubernetes()
}
