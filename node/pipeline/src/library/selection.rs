//! Keeps the built-in playbooks that are retired or were never tested out of the ranking, unless something
//! opts in. They stay loaded, so their names resolve and an operator can run them.

use super::{Library, LoadReport, LoadedPlaybook, error_finding};
use hale_config::PlaybooksConfig;
use hale_decision::autonomy::is_match;
use hale_model::{PlaybookName, products};
use hale_playbooks::{Proof, Remedy, built_in_names, nearest};
use std::collections::BTreeSet;

impl Library {
    /// Applies `playbooks.experimental`. It may list a playbook that has been proven since.
    pub(super) fn select(&mut self, config: &PlaybooksConfig, report: &mut LoadReport) {
        self.set_aside(config);
        for pattern in config.experimental_patterns() {
            if built_in_names().any(|name| is_match(pattern, name)) {
                continue;
            }
            let instead = match nearest(pattern, built_in_names()) {
                Some(near) => format!("did you mean `{near}`?"),
                None => "`hale playbook ls` lists the playbooks".into(),
            };
            let why = format!("no built-in playbook matches `{pattern}`");
            let error = error_finding("[playbooks] experimental", why, instead);
            report.config_errors.push(error);
        }
    }

    fn set_aside(&mut self, config: &PlaybooksConfig) {
        for (playbook, loaded) in &mut self.active {
            let name = playbook.as_str();
            loaded.is_set_aside = match loaded.group.replacement() {
                Some(replacement) => {
                    let was_ranked = loaded.entry.is_ranked && loaded.proof() == Proof::Proven;
                    let is_relied_on =
                        self.earned.contains(playbook) || config.distinguishes(name, replacement);
                    !(config.names(name) || was_ranked && is_relied_on)
                }
                None => loaded.is_experimental && !config.opts_in(name),
            };
        }
    }

    /// Returns the retired playbooks that have earned autonomy.
    pub(crate) fn earned(&self) -> &BTreeSet<PlaybookName> {
        &self.earned
    }

    pub(crate) fn set_earned(&mut self, earned: BTreeSet<PlaybookName>, config: &PlaybooksConfig) {
        self.earned = earned;
        self.set_aside(config);
    }

    /// Returns the retired playbooks, also the disabled ones, each with its replacement.
    pub(crate) fn retired(&self) -> impl Iterator<Item = (&LoadedPlaybook, &str)> {
        let all = self.built_in.iter();
        all.filter_map(|loaded| Some((loaded, loaded.group.replacement()?)))
    }

    /// Returns whether a playbook is a general restart, and the restart that has the checks for this
    /// software is set aside. That one needs approval, so the general one must need it too: it would
    /// not notice, for example, that a restart costs a cluster its quorum.
    pub(crate) fn stands_in(&self, playbook: &PlaybookName, software: &str) -> bool {
        let names = [
            Some(software),
            products::name_of_service(software),
            products::of_service(software).map(products::Product::name),
        ];
        let is_named = |service: &String| {
            let mut names = names.iter().flatten();
            names.any(|name| name.eq_ignore_ascii_case(service))
        };
        let is_replaced = |k: &LoadedPlaybook| {
            k.is_set_aside
                && k.is_experimental
                && k.is_product_restart
                && k.entry.services.iter().any(is_named)
        };
        self.is_general_restart(playbook) && self.all().any(is_replaced)
    }

    pub(crate) fn is_general_restart(&self, playbook: &PlaybookName) -> bool {
        self.get(playbook)
            .is_some_and(|k| k.entry.remedy == Remedy::GenericRestart)
    }
}
