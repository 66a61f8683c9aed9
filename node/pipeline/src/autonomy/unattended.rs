//! Lists where a playbook may run by itself on this host, for a person who audits the settings.

use super::levels::Levels;
use crate::library::LoadedPlaybook;
use hale_api::UnattendedUse;
use hale_decision::autonomy::Level;
use hale_decision::choice::table::{GENERAL_RESTART, LAST_RESORT};
use hale_decision::text::products::Products;
use hale_executor::guards::AutoRevert;
use hale_model::{NodeMode, Route, ServiceName};
use hale_playbooks::effects::Effect;
use hale_playbooks::steps::Subject;
use hale_playbooks::{Env, Playbook, Step};

impl Levels<'_> {
    /// Returns the steps that need approval even so, if a playbook may run unattended on a service.
    pub fn unattended(&self, p: &Playbook, service: Option<&ServiceName>) -> Option<Vec<String>> {
        let permit = self.permit(&p.name, service);
        let restores = |step: &Step| matches!(step.action.subject(), Subject::Snapshot(_));
        let may_run = permit.mode >= NodeMode::Safe
            && p.idempotent
            && p.max_route == Route::Execute
            && self.of(&p.name, service).0 == Level::Auto
            && !(p.steps.iter().any(restores) && permit.auto_revert == Some(AutoRevert::Never))
            && (permit.may_reverse || !p.always_reverses() || self.keeps_running(service));
        let needs_approval = |step: &&Step| {
            let (env, is_reversal) = (Env::new(), |e: &Effect| matches!(e, Effect::Reverse(_)));
            !permit.may_change && step.is_change(&env)
                || !permit.may_reverse && step.effects(&env).iter().any(is_reversal)
        };
        may_run.then(|| {
            p.steps
                .iter()
                .filter(needs_approval)
                .map(|step| step.name.clone())
                .collect()
        })
    }

    /// Returns the services for which Hale may choose and run a playbook by itself.
    pub fn unattended_uses(&self, loaded: &LoadedPlaybook, p: &Playbook) -> Vec<UnattendedUse> {
        let (entry, software) = (loaded.entry(), self.config.software());
        let is_last_resort = p.name.as_str() == LAST_RESORT;
        let is_present = entry.applies_among(Products::of(software.values()));
        let watched = self
            .config
            .telemetry
            .services
            .iter()
            .map(|service| &service.name);
        let names = self
            .config
            .executor
            .services
            .keys()
            .chain(software.keys())
            .chain(watched);
        let services = std::collections::BTreeSet::from_iter(names.map(Some).chain([None]));
        let usable = |service: Option<&ServiceName>| {
            let own = service.map(|name| software.get(name).map_or(name.as_str(), String::as_str));
            let applies = match own.filter(|_| !entry.services.is_empty()) {
                Some(own) => entry.is_for(own),
                None => is_present,
            };
            let is_chosen = loaded.is_ranked()
                || self.is_extended(&p.name)
                || !self.standing(&p.name, service).is_empty()
                || is_last_resort && self.may_restart(service, own.unwrap_or_default());
            (applies && is_chosen).then_some(())?;
            Some(UnattendedUse {
                service: service.cloned(),
                steps_needing_approval: self.unattended(p, service)?,
            })
        };
        services.into_iter().filter_map(usable).collect()
    }

    fn may_restart(&self, service: Option<&ServiceName>, software: &str) -> bool {
        let entries = self.library.all().map(LoadedPlaybook::entry);
        let mut restarts = entries.filter(|e| {
            e.name.as_str() == GENERAL_RESTART || e.is_product_restart && e.is_for(software)
        });
        restarts.all(|entry| self.of(&entry.name, service).0 == Level::Auto)
    }

    pub(super) fn keeps_running(&self, service: Option<&ServiceName>) -> bool {
        let settings = service.and_then(|name| self.config.executor.services.get(name));
        settings.and_then(|all| all.get("keep_running")?.as_bool()) == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::library::Library;
    use hale_config::Config;
    use hale_consensus::Ledger;

    const SERVICES: &str =
        "[services.front]\nunit = 'nginx.service'\n[services.shop]\nunit = 'shop.service'";

    /// Returns the services on which a playbook runs alone. `-` is the host.
    fn uses(settings: &str, playbook: &str) -> String {
        uses_with(&configured(settings), playbook)
    }

    fn configured(settings: &str) -> Config {
        let config = Config::parse("hale.toml".as_ref(), &format!("{settings}\n{SERVICES}"));
        config.unwrap().settled("web-1").unwrap()
    }

    fn uses_with(config: &Config, playbook: &str) -> String {
        let (library, ledger) = (&Library::load(&config.playbooks).0, &Ledger::default());
        let loaded = library.get(&playbook.parse().unwrap()).unwrap();
        let uses = Levels {
            config,
            library,
            ledger,
        }
        .unattended_uses(loaded, &loaded.playbook.get().unwrap());
        Vec::from_iter(
            uses.iter()
                .map(|u| u.service.as_ref().map_or("-", ServiceName::as_str)),
        )
        .join(" ")
    }

    #[test]
    fn the_list_follows_the_mode_and_the_products() {
        assert_eq!(uses("", "service_restart"), "- front shop");
        assert_eq!(uses("decision.mode = 'ask'", "service_restart"), "");
        assert_eq!(uses("", "nginx_reload"), "- front");
        assert_eq!(uses("", "redis_service_restart"), "");
        assert_eq!(
            uses("playbooks.experimental = true", "nginx_service_restart"),
            ""
        );
        assert_eq!(
            uses(
                "playbooks.params.nginx_service_restart = {}",
                "nginx_service_restart"
            ),
            "- front"
        );
    }

    #[test]
    fn a_rule_for_a_retired_playbook_restricts_its_replacement_and_grants_it_nothing() {
        for (rules, expected) in [
            ("{playbook = 'nginx_*', level = 'ask'}", "- shop"),
            (
                "{playbook = 'systemd_unit_restart', service = 'shop', level = 'shadow'}",
                "- front",
            ),
            (
                "{playbook = 'nginx_*', level = 'ask'}, {playbook = 'service_*', level = 'auto'}",
                "- shop",
            ),
            (
                "{playbook = 'nginx_*', level = 'ask'}, {service = 'front', level = 'auto'}",
                "- front shop",
            ),
            (
                "{level = 'ask'}, {playbook = 'nginx_service_restart', level = 'auto'}",
                "",
            ),
        ] {
            for playbook in ["service_restart", LAST_RESORT] {
                assert_eq!(
                    uses(&format!("decision.rules = [{rules}]"), playbook),
                    expected,
                    "{rules}"
                );
            }
        }
    }

    #[test]
    fn the_extended_repairs_follow_their_setting_and_the_rules_for_restarts() {
        let no_restart = "decision.rules = [{playbook = 'service_restart', level = 'ask'}]";
        for playbook in ["stack_restart", "data_owner_restore"] {
            assert_eq!(
                uses("decision.extended_repairs = true", playbook),
                "- front shop"
            );
            assert_eq!(uses("decision.extended_repairs = false", playbook), "");
            assert_eq!(uses(no_restart, playbook), "");
        }
        assert_eq!(
            uses("decision.auto_revert = false", "data_owner_restore"),
            ""
        );
    }

    #[test]
    fn the_discovered_ssh_server_is_repaired_unattended_only_by_a_rule() {
        let allowed = "decision.rules = [{service = 'shop', level = 'auto'}]";
        for (settings, expected) in [("", "- front"), (allowed, "- front shop")] {
            let mut config = configured(settings);
            config.decision.ssh_service = Some("shop".into());
            assert_eq!(uses_with(&config, "service_restart"), expected);
        }
    }

    #[test]
    fn a_rule_for_a_socket_restricts_its_service_and_grants_it_nothing() {
        for (rules, expected) in [
            ("{service = 'shop.socket', level = 'ask'}", "- front"),
            ("{service = 'sh*.socket', level = 'shadow'}", "- front"),
            ("{service = '*.socket', level = 'ask'}", "- front shop"),
            (
                "{level = 'ask'}, {service = 'shop.socket', level = 'auto'}",
                "",
            ),
        ] {
            let settings = format!("decision.rules = [{rules}]");
            assert_eq!(uses(&settings, "service_restart"), expected, "{rules}");
        }
    }
}
