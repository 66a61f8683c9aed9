//! Keeps the built-in playbooks that were never tested out of the ranking, unless the configuration
//! opts in. They stay loaded, so their names resolve and an operator can run them.

use super::{Library, LoadReport, LoadedPlaybook, error_finding};
use hale_config::PlaybooksConfig;
use hale_decision::autonomy::is_match;
use hale_model::{PlaybookName, products};
use hale_playbooks::{Remedy, built_in_names, nearest};

impl Library {
    /// Applies `playbooks.experimental`. It may list a playbook that has been proven since.
    pub(super) fn set_aside_experimental(
        &mut self,
        config: &PlaybooksConfig,
        report: &mut LoadReport,
    ) {
        for (name, loaded) in &mut self.active {
            loaded.is_set_aside = loaded.is_experimental && !config.opts_in(name.as_str());
        }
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
            k.is_set_aside && k.is_product_restart && k.entry.services.iter().any(is_named)
        };
        let general = self.get(playbook);
        general.is_some_and(|k| k.entry.remedy == Remedy::GenericRestart)
            && self.all().any(is_replaced)
    }
}
