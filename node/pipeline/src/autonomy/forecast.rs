//! Says what the settings let Hale do for a service, before anything has failed.

use super::levels::Levels;
use crate::library::LoadedPlaybook;
use hale_api::{Handling, PlannedRemedy};
use hale_decision::autonomy::Level;
use hale_decision::choice::table::GENERAL_RESTART;
use hale_executor::consent::Consent;
use hale_executor::guards::AutoRevert;
use hale_facts::facts::traits::Traits;
use hale_model::{NodeMode, Route, ServiceName};

/// What holds a playbook back.
type Obstacle = Option<(Handling, String)>;

fn unless(is_clear: bool, handling: Handling, why: &str) -> Obstacle {
    (!is_clear).then(|| (handling, why.to_owned()))
}

impl Levels<'_> {
    /// Returns the remedies for the common faults. This parses their playbooks.
    pub(crate) fn common_remedies(
        &self,
        service: &ServiceName,
        traits: &Traits,
        consent: &Consent,
    ) -> Vec<PlannedRemedy> {
        use Handling::{Asks, Leaves};
        let own = self
            .playbooks_of(service)
            .find(|loaded| loaded.entry().is_product_restart);
        let restart = own.map_or(GENERAL_RESTART, |loaded| loaded.playbook.name.as_str());
        let restart = if traits.is_container {
            "docker_container_restart"
        } else {
            restart
        };
        let may_reverse = self.keeps_running(Some(service))
            || restart
                .parse()
                .is_ok_and(|name| self.permit(&name, Some(service)).may_reverse);

        // What the service itself rules out.
        let control = unless(
            traits.can_restart,
            Leaves,
            "it has no manager and no `restart_command`",
        );
        let or = |other: Obstacle| control.clone().or(other);
        let seen = or(unless(
            traits.has_snapshot,
            Leaves,
            "Hale has no snapshot of it working yet",
        ));
        let kept = |is_kept, why| seen.clone().or(unless(is_kept, Leaves, why));
        let ban = traits.restart_ban.as_ref().filter(|_| !may_reverse);
        let ban = ban.map(|file| (Asks, format!("{file} says `Restart=no`")));

        // A restart of the running service needs consent, unless it answers no one.
        let refusal =
            matches!(consent, Consent::Refused(_)).then(|| (Asks, "consent is refused".into()));
        let unconsented = refusal.clone().or(unless(
            *consent != Consent::Absent,
            Asks,
            "it has no consent",
        ));

        let mut all = vec![("Restart it after a crash.", restart, or(ban))];
        if traits.is_store {
            all.push((
                "Restart it if it hangs and writes nothing.",
                "stuck_store_restart",
                or(unconsented),
            ));
        } else if traits.is_worker {
            all.push((
                "Restart it if its work stalls.",
                "stalled_worker_restart",
                seen.clone().or(unconsented),
            ));
        } else {
            all.push(("Restart it if it hangs.", restart, or(refusal)));
            all.push((
                "Restart it if it runs and fails its clients or its check.",
                "failing_service_restart",
                seen.clone().or(unconsented),
            ));
        }

        if traits.is_packaged {
            let upgrades = self.upgrade_obstacles(service, traits);
            all.extend(upgrades.map(|(summary, own)| (summary, "release_restore", or(own))));
        }
        if traits.has_release || !traits.is_packaged {
            let code = kept(
                traits.has_release,
                "its snapshot has no code; set `release_link`",
            );
            all.push(("Undo a release that breaks it.", "release_restore", code));
        }

        all.extend([
            (
                "Undo an edit of its configuration that breaks it.",
                "config_restore",
                kept(
                    traits.has_files,
                    "its snapshot has no configuration; set `config_paths`",
                ),
            ),
            // The disk is repaired whatever the service allows.
            (
                "Delete old rotated logs if its disk is full.",
                "old_rotated_logs_delete",
                None,
            ),
        ]);
        if traits.is_managed {
            all.push((
                "Start it after someone has stopped it.",
                restart,
                or(unless(may_reverse, Asks, "a stop may be deliberate")),
            ));
        }

        let planned = all.into_iter().filter_map(|(summary, name, obstacle)| {
            let planned =
                self.planned(self.library.get(&name.parse().ok()?)?, service, obstacle)?;
            Some(PlannedRemedy {
                summary: summary.into(),
                ..planned
            })
        });
        planned.collect()
    }

    /// Returns the two kinds of upgrade, each with what holds its restore back.
    fn upgrade_obstacles(
        &self,
        service: &ServiceName,
        traits: &Traits,
    ) -> [(&'static str, Obstacle); 2] {
        let allowed = unless(
            self.has_extended_repairs(),
            Handling::Asks,
            "`extended_repairs` is off",
        );
        let is_forced = "release_restore".parse().is_ok_and(|name| {
            self.permit(&name, Some(service)).auto_revert == Some(AutoRevert::Always)
        });
        let requested = unless(
            is_forced,
            Handling::Asks,
            "it may be the first of several steps; use `hale deploy`",
        );

        // A script can go back although its interpreter cannot.
        let gaps = &traits.package_gaps;
        let handling = match gaps.iter().all(Option::is_some) {
            true => Handling::Leaves,
            false => Handling::Alone,
        };
        let gap = gaps
            .iter()
            .flatten()
            .next()
            .map(|why| (handling, why.clone()));

        let automatic = gap.max(allowed);
        [
            (
                "Undo an automatic upgrade that breaks it, unless Hale finds a security fix or changed data.",
                automatic.clone(),
            ),
            (
                "Undo an upgrade by a person or a remote tool.",
                automatic.max(requested),
            ),
        ]
    }

    /// Returns the other remedies that are meant for a service. This parses their playbooks.
    pub(crate) fn further_remedies(&self, service: &ServiceName) -> Vec<PlannedRemedy> {
        let repairs = self.playbooks_of(service).filter(|loaded| {
            !loaded.entry().is_product_restart && loaded.entry().max_route != Route::Escalate
        });
        repairs
            .filter_map(|loaded| self.planned(loaded, service, None))
            .collect()
    }

    fn playbooks_of(&self, service: &ServiceName) -> impl Iterator<Item = &LoadedPlaybook> {
        let software = self.software(Some(service));
        self.library.all().filter(move |loaded| {
            let entry = loaded.entry();
            let is_for_it =
                entry.is_for(&software) || entry.is_custom && entry.is_for(service.as_str());
            loaded.is_ranked() && is_for_it && (entry.is_custom || !entry.services.is_empty())
        })
    }

    /// Combines the service's obstacle with that of the settings. The stricter one counts.
    fn planned(
        &self,
        loaded: &LoadedPlaybook,
        service: &ServiceName,
        own: Obstacle,
    ) -> Option<PlannedRemedy> {
        let playbook = loaded.playbook.get()?;
        let (level, policy) = self.of(&playbook.name, Some(service));
        let restriction = policy.restriction.unwrap_or_default();

        let of_settings = match (self.unattended(&playbook, Some(service)), level) {
            _ if self.config.decision.mode() == NodeMode::Observe => {
                Some((Handling::Leaves, "the node is in `observe` mode".into()))
            }
            _ if policy.frozen.is_some() => {
                Some((Handling::Leaves, "remediation is frozen".into()))
            }
            (Some(steps), _) => {
                let why = format!("it asks before the steps {}", steps.join(", "));
                unless(steps.is_empty(), Handling::Alone, &why)
            }
            (None, Level::Shadow) => Some((Handling::Leaves, restriction)),
            (None, Level::Ask) => Some((Handling::Asks, restriction)),
            (None, Level::Auto) => {
                Some((Handling::Asks, "this playbook needs approval here".into()))
            }
        };

        let (handling, reason) = own
            .into_iter()
            .chain(of_settings)
            .max_by_key(|(handling, _)| *handling)
            .unzip();
        Some(PlannedRemedy {
            summary: playbook
                .summary
                .clone()
                .unwrap_or_else(|| format!("Run {}.", playbook.name)),
            playbook: playbook.name.clone(),
            handling: handling.unwrap_or(Handling::Alone),
            reason,
        })
    }
}
