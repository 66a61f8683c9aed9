//! Computes each playbook's autonomy level on this node from the operator's rules, its proof level
//! and its history in this environment. A demotion applies immediately; a promotion applies once it
//! is signed on the ledger.

use crate::library::Library;
use hale_config::Config;
use hale_consensus::Ledger;
use hale_consensus::ledger::RULES_WITH_LEVELS;
use hale_decision::autonomy::{self, Autonomy, Level, Origin, Place, Rule};
use hale_decision::choice::table::{self, GENERAL_RESTART, LAST_RESORT};
use hale_decision::confidence::Policy;
use hale_executor::guards::{AUTO_REVERT, AutoRevert, NOT_EXTENDED, Permit};
use hale_model::briefing::reasons::NEVER_TESTED;
use hale_model::change::Part;
use hale_model::history::Restriction;
use hale_model::learned::LEARNED_PLAYBOOK;
use hale_model::ledger::{History, LEVEL_SCHEMA, LevelChange};
use hale_model::{NodeMode, PlaybookName, Route, ServiceName, Timestamp};
use hale_playbooks::Impact;
use std::collections::BTreeSet;

/// A snapshot of the inputs that determine autonomy levels.
#[derive(Clone, Copy)]
pub struct Levels<'a> {
    /// The mode and the rules.
    pub config: &'a Config,
    /// The playbooks.
    pub library: &'a Library,
    /// The run history and the earned levels.
    pub ledger: &'a Ledger,
}

impl Levels<'_> {
    /// Returns a playbook's history. The history of another revision does not count.
    pub fn history(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> History {
        match self.is_other_revision(playbook) {
            true => History::default(),
            false => self
                .ledger
                .history_in(playbook, service, self.environment()),
        }
    }

    /// Returns whether the ledger tracks a different revision of the playbook than this node has.
    pub(crate) fn is_other_revision(&self, playbook: &PlaybookName) -> bool {
        let local = self.library.get(playbook).map(|k| k.playbook.digest);
        let tracked = self.ledger.edition(playbook);
        tracked.is_some() && local.is_some() && tracked != local
    }

    /// Returns the level, and the policy with its thresholds and the reason for the level.
    pub fn of(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> (Level, Policy) {
        let standing = self.standing(playbook, service);
        let (level, policy, _) = self.with_restriction(playbook, service, !standing.is_empty());
        (level, Policy { standing, ..policy })
    }

    /// Returns whether a standing approval would let a playbook run unattended.
    fn may_stand(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> bool {
        let entry = self.library.get(playbook).map(|known| known.entry());
        entry.is_some_and(|own| own.idempotent && own.max_route == Route::Execute)
            && self.with_restriction(playbook, service, true).0 == Level::Auto
    }

    /// Returns what an operator would have to change for a playbook to run unattended.
    pub(crate) fn restriction(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> Restriction {
        let (_, policy, restriction) = self.with_restriction(playbook, service, false);
        match self.library.get(playbook) {
            Some(known) if known.entry().max_route < policy.max_route => Restriction::Fixed,
            _ => restriction,
        }
    }

    fn with_restriction(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
        has_standing: bool,
    ) -> (Level, Policy, Restriction) {
        let decision = &self.config.decision;
        let ruled = autonomy::ruled(&decision.rules, &self.place(playbook, service));
        let asks = |why: &str| (Level::Ask, why.to_owned(), why.to_owned());
        let mut configured = match ruled.level {
            Some(level) => (
                level,
                "set in `[[decision.rules]]`".into(),
                format!("a rule in the configuration restricts {playbook}"),
            ),
            None if has_standing && !self.is_switched_off(playbook, service) => {
                (Level::Auto, "a standing approval".into(), String::new())
            }
            None => match self.within_safe_mode(playbook, service) {
                (Level::Auto, ..) if self.lacks_extension(playbook, service) => asks(NOT_EXTENDED),
                (Level::Auto, ..) if self.stands_in(playbook, service) => {
                    asks("a general restart lacks this product's own safety checks")
                }
                (Level::Auto, ..)
                    if service.is_some_and(|s| {
                        decision.holds_worker(s.as_str(), self.ledger.predates_workers())
                    }) =>
                {
                    asks("`repair_workers` is off for this kind of service")
                }
                (Level::Auto, ..)
                    if service.is_some_and(|s| {
                        decision
                            .held_user_services(self.ledger.predates_extended_repairs())
                            .iter()
                            .any(|name| name == s.as_str())
                    }) =>
                {
                    asks("`repair_user_services` is off for this kind of service")
                }
                (Level::Auto, ..)
                    if service
                        .is_some_and(|s| decision.by_hand.iter().any(|n| n == s.as_str())) =>
                {
                    asks("a person has started this server")
                }
                (Level::Auto, ..) if self.may_undo_hardening(playbook, service) => {
                    asks("the SSH server controls access to the host")
                }
                earned => earned,
            },
        };

        // The rules for a retired playbook still restrict the one that replaces it.
        let mut source = Restriction::Level;
        let mut execute = ruled.execute_at.unwrap_or(decision.execute_at);
        let mut ask = ruled.ask_at.unwrap_or(decision.ask_at);
        let mut inherited = self.inherited(playbook, service);
        if has_standing || self.is_extended(playbook) || playbook.as_str() == LEARNED_PLAYBOOK {
            inherited.extend(self.rules_for_restarts(playbook, service));
        }
        for (subject, rule) in inherited {
            if let Some(level) = rule.level.filter(|level| *level < configured.0) {
                let why = format!("a rule restricts {subject}");
                configured = (level, why.clone(), why);
                source = Restriction::Fixed;
            }
            execute = execute.max(rule.execute_at.unwrap_or_default());
            ask = ask.max(rule.ask_at.unwrap_or_default());
        }
        if decision.mode() == NodeMode::Ask && configured.0 > Level::Ask {
            configured = asks("the node is in `ask` mode");
            source = Restriction::Mode;
        }

        let (level, why, restriction) = configured;
        let frozen = self.ledger.frozen();
        let policy = Policy {
            execute,
            ask: ask.min(execute),
            max_route: level.max_route(),
            level: format!("{}, {why}", level.as_str()),
            restriction: Some(restriction),
            root_cause_after: decision.autonomy.root_cause_after,
            fixes_recurring: self.has_extended_repairs(),
            is_extended_repair: self.is_extended(playbook),
            learn_first_seconds: decision.learn_first.0.as_secs(),
            frozen: frozen.map(|f| format!("{}, by {}", f.reason, f.by)),
            needs_measurement: self
                .library
                .get(playbook)
                .is_none_or(|k| k.origin() != Origin::Own),
            ..Policy::default()
        };
        (level, policy, source)
    }

    /// Returns the rules that can only restrict a playbook, each with what it names: a retired
    /// playbook that this one replaces on the service, or the service's socket.
    fn inherited(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> Vec<(String, Rule)> {
        let (rules, place) = (&self.config.decision.rules, self.place(playbook, service));
        let retired = self
            .library
            .retired()
            .filter(|(_, by)| *by == playbook.as_str());
        let found = retired.filter_map(|(loaded, _)| {
            let name = loaded.playbook.name.as_str();
            let rule = autonomy::inherited(rules, name, &place);
            (rule != Rule::default() && loaded.entry().is_for(&self.software(service)))
                .then(|| (format!("{name}, which {playbook} replaces"), rule))
        });
        let of_socket = autonomy::of_socket(rules, &place);
        let of_socket = ("the service's socket".to_owned(), of_socket);
        found.chain([of_socket]).collect()
    }

    /// Returns the rules for the plain restarts, which a playbook that includes one must not circumvent.
    fn rules_for_restarts(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> Vec<(String, Rule)> {
        let rules = &self.config.decision.rules;
        let restarts = self
            .library
            .get(playbook)
            .is_some_and(|k| k.entry().restarts);
        if rules.is_empty() || !restarts {
            return vec![];
        }

        let software = self.software(service);
        let place = self.place(playbook, service);
        let mut found = vec![];
        for entry in self.library.all().map(|loaded| loaded.entry()) {
            let is_general = [GENERAL_RESTART, LAST_RESORT].contains(&entry.name.as_str());
            let is_own =
                entry.is_restart() && !entry.services.is_empty() && entry.is_for(&software);
            if is_general || is_own {
                let rule = autonomy::inherited(rules, entry.name.as_str(), &place);
                found.push((entry.name.to_string(), rule));
            }
        }
        found
    }

    /// Returns the retired playbooks whose runs on some service have earned autonomy.
    pub(crate) fn retired_with_autonomy(&self) -> BTreeSet<PlaybookName> {
        let names = self
            .library
            .retired()
            .map(|(loaded, _)| &loaded.playbook.name);
        let has_earned = |name: &&PlaybookName| {
            let mut services = self.ledger.services_of(name).into_iter();
            services.any(|service| self.earned_from_ask(name, service).0 == Level::Auto)
        };
        names.filter(has_earned).cloned().collect()
    }

    pub(super) fn software(&self, service: Option<&ServiceName>) -> String {
        let of = |name: &ServiceName| {
            self.config
                .software()
                .remove(name)
                .unwrap_or_else(|| name.to_string())
        };
        service.map(of).unwrap_or_default()
    }

    /// Returns what the guards allow a playbook to do without approval.
    pub fn permit(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> Permit {
        let (decision, place) = (&self.config.decision, self.place(playbook, service));
        let is_ruled = autonomy::ruled(&decision.rules, &place).level == Some(Level::Auto);
        let names_playbook = |rule: &Rule| {
            rule.fits(&place)
                && rule.playbook.as_deref() == Some(playbook.as_str())
                && rule.level == Some(Level::Auto)
        };
        Permit {
            mode: decision.mode(),
            // A `change` playbook reaches the guards unattended only with the level to run.
            may_change: decision.mode() == NodeMode::Auto
                || is_ruled
                || self.is_change(playbook)
                || !self.standing(playbook, service).is_empty(),
            may_stand: self.may_stand(playbook, service),
            may_reverse: is_ruled && decision.rules.iter().any(names_playbook),
            auto_revert: self.auto_revert(service),
            has_extended_repairs: self.has_extended_repairs(),
            may_restart: self.with_restriction(playbook, service, false).0 == Level::Auto,
            // Restores that were measured safe earn no trust for those that are not.
            is_trusted: decision.mode() == NodeMode::Auto
                || is_ruled
                || !self.is_allowed_revert(playbook, service)
                    && self.earned_from_ask(playbook, service).0 == Level::Auto,
        }
    }

    /// Returns the operator's setting that the consent of a deploy's author cannot override.
    pub(crate) fn forbids_undo(&self, service: &ServiceName) -> Option<String> {
        let decision = &self.config.decision;
        let is_restricted = |playbook: &&str| {
            let place = Place {
                playbook,
                service: Some(service.as_str()),
                environment: self.environment(),
            };
            autonomy::ruled(&decision.rules, &place)
                .level
                .is_some_and(|level| level != Level::Auto)
        };
        let restores = [
            hale_model::deploy::UNDO_PLAYBOOK,
            "release_restore",
            "definition_restore",
            "config_restore",
        ];

        if let Some(freeze) = self.ledger.frozen() {
            Some(format!("remediation was frozen by {}", freeze.by))
        } else if decision.mode() < NodeMode::Safe {
            Some(format!("the node is in `{}` mode", decision.mode()))
        } else if self.auto_revert(Some(service)) == Some(AutoRevert::Never) {
            Some("`auto_revert` is false".into())
        } else {
            restores
                .into_iter()
                .find(is_restricted)
                .map(|name| format!("a rule keeps {name} from running unattended"))
        }
    }

    /// Returns the setting `extended_repairs`, which an upgrade does not turn on.
    pub(crate) fn has_extended_repairs(&self) -> bool {
        let setting = self.config.decision.extended_repairs;
        setting.unwrap_or(!self.ledger.predates_extended_repairs())
    }

    /// Returns whether that setting holds a playbook back.
    fn lacks_extension(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> bool {
        let is_restart = table::extension(playbook.as_str()).is_some_and(|own| own.is_restart);
        let is_allowed = match is_restart {
            true => self.has_extended_restarts(service),
            false => self.has_extended_repairs(),
        };
        self.is_extended(playbook) && !is_allowed
    }

    /// Returns whether a playbook is a built-in one that depends on that setting.
    pub(super) fn is_extended(&self, playbook: &PlaybookName) -> bool {
        let loaded = self.library.get(playbook);
        table::extension(playbook.as_str()).is_some()
            && loaded.is_some_and(|k| k.origin() != Origin::Own)
    }

    pub(super) fn place<'a>(
        &'a self,
        playbook: &'a PlaybookName,
        service: Option<&'a ServiceName>,
    ) -> Place<'a> {
        Place {
            playbook: playbook.as_str(),
            service: service.map(ServiceName::as_str),
            environment: self.environment(),
        }
    }

    /// Returns whether a general restart replaces an experimental one of the service's product.
    fn stands_in(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> bool {
        // A container has its engine as its software, but its restart is not that of the engine.
        let settings = service.and_then(|name| self.config.executor.services.get(name));
        let software = self.software(service);
        let is_in_engine = settings.is_some_and(|own| own.contains_key("container"))
            && ["docker", "podman"].contains(&software.as_str());
        !is_in_engine && self.library.stands_in(playbook, &software)
    }

    /// Returns whether a general playbook would act on the discovered SSH server. A change that shuts
    /// out Hale's probe may be meant to do so.
    pub(super) fn may_undo_hardening(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> bool {
        let ssh = self.config.decision.ssh_service.as_deref();
        let loaded = self.library.get(playbook);
        service.is_some_and(|service| Some(service.as_str()) == ssh)
            && loaded.is_none_or(|loaded| loaded.entry().services.is_empty())
    }

    pub(super) fn is_change(&self, playbook: &PlaybookName) -> bool {
        let known = self.library.get(playbook);
        known.is_some_and(|k| k.impact == Impact::Change)
    }

    fn auto_revert(&self, service: Option<&ServiceName>) -> Option<AutoRevert> {
        let own = service.and_then(|name| {
            self.config
                .executor
                .services
                .get(name)?
                .get(AUTO_REVERT)?
                .clone()
                .try_into()
                .ok()
        });
        own.or(self.config.decision.auto_revert)
            .or((!self.ledger.predates_workers()).then_some(AutoRevert::Measured))
    }

    /// Returns whether a playbook is a built-in restore, which its measurements may allow in `safe` mode.
    fn is_allowed_revert(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> bool {
        let built_in = self
            .library
            .get(playbook)
            .filter(|k| k.origin() != Origin::Own);
        let parts = built_in.map_or(&[][..], |known| &known.entry().changes);
        let is_content = |part: &Part| !matches!(part, Part::Permissions | Part::Directory);
        match self.auto_revert(service) {
            None | Some(AutoRevert::Never) => false,
            Some(AutoRevert::Always) if self.auto_revert(None).is_none() => {
                parts.iter().any(is_content)
            }
            Some(_) => !parts.is_empty(),
        }
    }

    /// Returns the level that a change has earned in `safe` mode.
    fn earned_from_ask(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> (Level, String) {
        let from_ask = Autonomy {
            new: Level::Ask,
            ..self.config.decision.autonomy
        };
        autonomy::level(&from_ask, Origin::Own, self.history(playbook, service))
    }

    /// Returns whether `auto_revert = false` holds back a repair that would otherwise run unattended.
    pub(super) fn is_repair_forbidden(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> bool {
        self.is_extended(playbook)
            && self.is_change(playbook)
            && self.auto_revert(service) == Some(AutoRevert::Never)
    }

    /// Below `auto` mode, a change runs unattended only after it has resolved incidents on the
    /// service. Returns the level, its source, and that source in plain words.
    fn within_safe_mode(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> (Level, String, String) {
        let (level, why) = self.effective(playbook, service);
        if level < Level::Auto
            || self.config.decision.mode() == NodeMode::Auto
            || !self.is_change(playbook)
            || self.is_allowed_revert(playbook, service)
            || self.is_extended(playbook) && self.auto_revert(service) != Some(AutoRevert::Never)
        {
            let plain = match self.library.get(playbook).map(|k| k.origin()) {
                Some(Origin::Experimental) => NEVER_TESTED.into(),
                _ => format!("{playbook} is not trusted to run unattended here"),
            };
            return (level, why, plain);
        }
        let (level, why) = self.earned_from_ask(playbook, service);
        (
            level,
            format!("a change in `safe` mode, {why}"),
            "this is not a routine fix".into(),
        )
    }

    /// Returns the promotions and demotions that a playbook's history justifies but that are not
    /// signed yet.
    pub(crate) fn unsigned(&self, playbook: &PlaybookName, at: Timestamp) -> Vec<LevelChange> {
        let local = self.library.get(playbook).map(|k| k.playbook.digest);
        let Some(digest) = local.filter(|_| local == self.ledger.edition(playbook)) else {
            return vec![];
        };
        let change = |service: Option<&ServiceName>| {
            let evidence = self.history(playbook, service);
            let from = self.signed(playbook, service);
            let (to, reason) = self.earned(playbook, evidence);
            (from != to).then(|| LevelChange {
                schema: LEVEL_SCHEMA.into(),
                playbook: playbook.clone(),
                digest,
                service: service.cloned(),
                environment: self.environment().to_owned(),
                from,
                to,
                evidence,
                policy: self.config.decision.autonomy.to_string(),
                reason,
                at,
            })
        };
        let services = self.ledger.services_of(playbook);
        services.into_iter().filter_map(change).collect()
    }

    fn effective(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> (Level, String) {
        let (earned, why) = self.earned(playbook, self.history(playbook, service));
        let signed = self.signed(playbook, service);
        if signed < earned && self.ledger.rules() >= RULES_WITH_LEVELS {
            let earned = earned.as_str();
            return (
                signed,
                format!("until the promotion to `{earned}` is in the audit log; {why}"),
            );
        }
        (earned, why)
    }

    fn earned(&self, playbook: &PlaybookName, history: History) -> (Level, String) {
        let origin = self
            .library
            .get(playbook)
            .map_or(Origin::Linted, |k| k.origin());
        autonomy::level(&self.config.decision.autonomy, origin, history)
    }

    /// Returns the last signed level, or the initial level.
    fn signed(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> Level {
        let signed = self.ledger.level(playbook, service, self.environment());
        signed.unwrap_or_else(|| self.earned(playbook, History::default()).0)
    }

    fn environment(&self) -> &str {
        &self.config.node.environment
    }
}
