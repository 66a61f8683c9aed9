//! Collects what the team has said about restarts of a service.

use super::levels::Levels;
use crate::Context;
use hale_decision::autonomy::{self, Level, Origin};
use hale_executor::consent::{RESTART, Restart, TeamCheck, Terms};
use hale_executor::guards::AutoRevert;
use hale_model::{PlaybookName, ServiceName};
use hale_monitor::Source;

/// A check consents to a restart once it has failed this many times in a row.
const MIN_FAILURES: u32 = 2;

impl Context {
    /// Returns the terms for a service, with the latest results of its checks.
    pub(crate) fn terms(
        &self,
        playbook: Option<&PlaybookName>,
        service: Option<&ServiceName>,
    ) -> Terms {
        let mut terms = self.levels(|levels| levels.terms(playbook, service));
        let report = service.map(|name| self.report(name)).unwrap_or_default();

        // Release 0.13 restarted nothing on the word of outside monitoring, whatever it was allowed.
        terms.has_opted_in &= !terms.is_upgraded || report.outside_fault().is_none();
        for check in &mut terms.checks {
            let source = if check.is_program {
                Source::Sensor
            } else {
                Source::Url
            };
            let mut own = report
                .findings
                .iter()
                .filter(|one| one.source == source && one.subject == check.name);
            check.is_failing = own.any(|one| one.count >= MIN_FAILURES);
        }
        terms
    }
}

impl Levels<'_> {
    fn terms(&self, playbook: Option<&PlaybookName>, service: Option<&ServiceName>) -> Terms {
        let check = |name: &String, is_program| TeamCheck {
            name: name.clone(),
            is_program,
            is_failing: false,
        };
        let urls = service.into_iter().flat_map(|s| self.config.url_checks(s));
        let programs = self.config.telemetry.checks.iter();
        let programs = programs.filter(|c| service.is_some() && c.service.as_ref() == service);
        let checks = urls.map(|name| check(name, false));

        Terms {
            service: service.cloned(),
            own: self.own_restart(service),
            default: self.config.decision.restart,
            has_opted_in: self.config.decision.extended_repairs == Some(true),
            has_extended_restarts: self.has_extended_restarts(service),
            is_upgraded: self.ledger.predates_consent(),
            allowance: playbook.and_then(|playbook| self.allowance(playbook, service)),
            checks: checks
                .chain(programs.map(|c| check(&c.name, true)))
                .collect(),
        }
    }

    fn own_restart(&self, service: Option<&ServiceName>) -> Option<Restart> {
        let settings = self.config.executor.services.get(service?)?;
        settings.get(RESTART)?.clone().try_into().ok()
    }

    /// Returns whether the extended repairs may restart a service. In an older cluster, a team that
    /// sets `restart` has asked for them.
    pub(super) fn has_extended_restarts(&self, service: Option<&ServiceName>) -> bool {
        let setting = self.own_restart(service).or(self.config.decision.restart);
        let is_requested = setting.is_some() && self.config.decision.extended_repairs.is_none();
        self.has_extended_repairs() || is_requested
    }

    /// Says how the team has allowed a playbook, and with it the restarts that it has. A built-in
    /// routine playbook runs by default, which is no one's word.
    fn allowance(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> Option<&'static str> {
        let ruled = autonomy::ruled(&self.config.decision.rules, &self.place(playbook, service));
        let loaded = self.library.get(playbook)?;
        let permit = self.permit(playbook, service);
        let is_restore = !loaded.entry().changes.is_empty();

        if ruled.level == Some(Level::Auto) {
            Some("a rule allows the playbook")
        } else if loaded.origin() == Origin::Own {
            Some("the playbook is the team's own")
        } else if is_restore && permit.auto_revert == Some(AutoRevert::Always) {
            Some("`auto_revert` is true")
        } else {
            let is_trusted = self.is_change(playbook) && permit.is_trusted;
            is_trusted.then_some("the mode or its earned autonomy allows the change")
        }
    }
}
