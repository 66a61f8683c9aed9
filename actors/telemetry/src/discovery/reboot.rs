//! Finds the services that ran before a reboot and are missing afterwards.
//!
//! After a reboot, every known service is *awaited*, and has no checks. That ends when it starts. It
//! also ends once the boot is over: the service is then forgotten if someone took it down on purpose,
//! and is otherwise *missing*. Its checks then fail, and a setting gives the cause.

mod examine;

use super::scan::Programs;
use super::servers::Inventory;
use hale_host::boot::{self, Phase};
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long after systemd's last job a service may still be started, as by cron or by pm2.
const START_DELAY: Duration = Duration::from_secs(20);
/// No service is awaited for longer than this after the boot, whatever systemd waits for.
const BOOT_TIMEOUT: Duration = Duration::from_secs(300);

/// The services that have not started since the last reboot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reboot {
    /// The ID of the boot in which the inventory was last updated.
    boot: Option<String>,
    /// When that boot was first seen to be complete, if any service was awaited.
    completed_at: Option<Timestamp>,
    /// The awaited services, each with whether it was already down before the reboot.
    awaited: BTreeMap<String, bool>,
    missing: BTreeMap<String, Missing>,
    /// The engines and supervisors that have been seen enabled. If one is not now, someone disabled it.
    enabled_managers: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Missing {
    /// Completes the sentence "It has not started because…".
    why: String,
    /// The command that starts it, if it is a program and one is known.
    restart_command: Option<Vec<String>>,
    /// The name of the unit that has to be started first.
    #[serde(default)]
    manager: Option<String>,
}

/// What has become of a service that is not running.
#[derive(Debug, PartialEq, Eq)]
enum Finding {
    /// It was started in this boot, so its manager and its checks report any fault.
    Started,
    /// Its start is queued.
    Pending(Missing),
    /// Nothing is about to start it.
    Absent(Missing),
    /// Someone has taken it down or removed it.
    Withdrawn,
}

impl Reboot {
    /// Returns whether a service is awaited or missing.
    pub fn concerns(&self, service: &str) -> bool {
        self.awaited.contains_key(service) || self.missing.contains_key(service)
    }

    /// Returns whether a service is missing.
    pub fn misses(&self, service: &str) -> bool {
        self.missing.contains_key(service)
    }

    /// Returns whether any service is awaited.
    pub fn is_waiting(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// Adapts the sections that watch a service.
    pub fn adapt(&self, service: &str, mut sections: Value) -> Value {
        if self.awaited.contains_key(service) {
            // The name keeps the service's snapshots, and the unit and the logs show a failed start.
            let keep = |table: &mut Value, key: &str| {
                if let Some(table) = table.as_object_mut() {
                    table.retain(|name, _| name == key);
                }
            };
            keep(&mut sections["services"][service], "unit");
            keep(&mut sections["telemetry"], "logs");
            if let Some(settings) = sections["services"][service].as_object_mut() {
                settings.insert(boot::AWAITED.into(), true.into());
            }
        } else if let Some(missing) = self.missing.get(service)
            && let Some(settings) = sections["services"][service].as_object_mut()
        {
            settings.insert(boot::MISSING.into(), missing.why.as_str().into());
            if let Some(manager) = &missing.manager {
                settings.insert(
                    boot::MISSING_MANAGER.into(),
                    format!("{manager}.service").into(),
                );
            }
            settings.remove("restart_command");
            if let Some(command) = &missing.restart_command {
                settings.insert("restart_command".into(), json!(command));
            }
        }
        sections
    }

    /// Applies a finding, and returns whether the service stays known. `was_stopped` is given whether
    /// the service was down before the reboot.
    fn conclude(
        &mut self,
        service: &str,
        finding: Finding,
        age: Duration,
        now: Timestamp,
        was_stopped: impl FnOnce(bool) -> bool,
    ) -> bool {
        let is_complete = self
            .completed_at
            .is_some_and(|at| now.since(at) >= START_DELAY);
        let may_start = match finding {
            Finding::Started => false,
            Finding::Pending(_) => true,
            Finding::Absent(_) | Finding::Withdrawn => !is_complete,
        };
        if may_start && age < BOOT_TIMEOUT && self.awaited.contains_key(service) {
            return true;
        }

        let was_down = self.awaited.remove(service);
        self.missing.remove(service);
        match finding {
            Finding::Started => true,
            Finding::Withdrawn => false,
            Finding::Absent(_) if was_down.is_some_and(was_stopped) => false,
            Finding::Pending(mut missing) | Finding::Absent(mut missing) => {
                missing.manager.take_if(|name| {
                    self.enabled_managers.contains(name) && !boot::is_enabled(name)
                });
                self.missing.insert(service.to_owned(), missing);
                true
            }
        }
    }
}

impl Inventory {
    /// Awaits every service if the host has rebooted since the last scan. Call it before a scan.
    pub fn note_boot(&mut self, now: Timestamp) {
        let Some(id) = boot::id().filter(|id| self.reboot.boot.as_ref() != Some(id)) else {
            return;
        };
        let before = std::mem::take(&mut self.reboot);
        self.reboot.boot = Some(id);
        self.reboot
            .enabled_managers
            .clone_from(&before.enabled_managers);
        if before.boot.is_none() {
            return;
        }

        let booted_at = now.minus(boot::age());
        self.by_hand.retain(|server| server.was_in_use(booted_at));
        // A second reboot does not make the first one's outage deliberate.
        let awaited = self
            .states()
            .map(|(name, since)| (name.to_owned(), since.is_some() && !before.concerns(name)));
        self.reboot.awaited = awaited.collect();
    }

    /// Examines the services that have not started since the reboot. Call it after a scan.
    pub fn review_boot(&mut self, programs: &Programs, forget_after: Duration, now: Timestamp) {
        let mut reboot = std::mem::take(&mut self.reboot);
        self.by_hand.retain(|server| {
            let is_wanted = server.is_watched || reboot.concerns(&server.name);
            let is_missed = |since| is_wanted && now.since(since) < forget_after;
            server.missing_since.is_none_or(is_missed)
        });
        let down = self.states().filter(|(_, since)| since.is_some());
        let down = Vec::from_iter(down.map(|(name, _)| name.to_owned()));
        reboot.awaited.retain(|name, _| down.contains(name));
        reboot.missing.retain(|name, _| down.contains(name));
        if reboot.is_waiting() && reboot.completed_at.is_none() && boot::phase() == Phase::Running {
            reboot.completed_at = Some(now);
        }

        let enabled = examine::MANAGERS
            .into_iter()
            .filter(|name| boot::is_enabled(name));
        reboot.enabled_managers.extend(enabled.map(str::to_owned));

        let age = boot::age();
        for name in down {
            if reboot.concerns(&name) {
                let (finding, unit) = self.examine(&name, programs, now.minus(age));
                let was_stopped = |was_down| examine::was_stopped(unit.as_deref(), was_down);
                if !reboot.conclude(&name, finding, age, now, was_stopped) {
                    self.forget(&name);
                }
            }
        }
        self.reboot = reboot;
    }

    /// Returns the name of each service, and since when it is down.
    pub(super) fn states(&self) -> impl Iterator<Item = (&str, Option<Timestamp>)> {
        let servers = self
            .servers
            .iter()
            .map(|k| (k.name.as_str(), k.missing_since));
        let applications = self
            .applications
            .iter()
            .map(|a| (a.name(), a.missing_since));
        let containers = self
            .containers
            .iter()
            .map(|k| (k.service.as_str(), k.missing_since));
        let by_hand = self
            .by_hand
            .iter()
            .map(|k| (k.name.as_str(), k.missing_since));
        servers.chain(applications).chain(containers).chain(by_hand)
    }

    /// Returns what has become of a service, and the unit whose stop would have taken it down.
    fn examine(
        &self,
        name: &str,
        programs: &Programs,
        booted_at: Timestamp,
    ) -> (Finding, Option<String>) {
        let of_units = |units: Vec<String>| (examine::units(&units), units.into_iter().next());
        let finding = if let Some(known) = self.servers.iter().find(|k| k.name == name) {
            match &known.server.unit {
                Some(unit) => return of_units(vec![unit.clone()]),
                None => examine::started_by_hand(&known.server.process, &known.server.account),
            }
        } else if let Some(known) = self.applications.iter().find(|a| a.name() == name) {
            match &known.program {
                Some(own) => examine::program(known, own, programs),
                None => return of_units(known.units().cloned().collect()),
            }
        } else if let Some(known) = self.containers.iter().find(|k| k.service == name) {
            examine::container(known, booted_at)
        } else if let Some(known) = self.by_hand.iter().find(|k| k.name == name) {
            examine::started_by_hand(&known.process, &known.account)
        } else {
            Finding::Withdrawn
        };
        (finding, None)
    }

    fn forget(&mut self, name: &str) {
        self.servers.retain(|known| known.name != name);
        self.applications.retain(|known| known.name() != name);
        self.containers.retain(|known| known.service != name);
        self.by_hand.retain(|known| known.name != name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_host::Properties;

    /// Returns the state of an awaited unit at a second after a boot that took 10 s.
    fn state(properties: &str, second: u64, was_stopped: bool) -> String {
        let mut reboot = Reboot {
            completed_at: Some(Timestamp::from_secs(10)),
            awaited: [("shop".to_owned(), false)].into(),
            ..Reboot::default()
        };
        let shown = Properties::parse(&format!("Id=shop.service {properties}").replace(' ', "\n"));
        let age = Duration::from_secs(second);
        let now = Timestamp::from_secs(0).plus(age);
        let is_known = reboot.conclude("shop", examine::of_units(&[shown]), age, now, |_| {
            was_stopped
        });
        match reboot.missing.remove("shop") {
            Some(missing) => missing.why,
            None if reboot.is_waiting() => "awaited".into(),
            None if is_known => "watched".into(),
            None => "forgotten".into(),
        }
    }

    #[test]
    fn a_unit_is_missing_once_nothing_will_start_it_unless_it_was_taken_down() {
        for (properties, second, was_stopped, expected) in [
            ("UnitFileState=disabled", 29, false, "awaited"),
            (
                "UnitFileState=disabled",
                30,
                false,
                "shop.service is not enabled",
            ),
            ("UnitFileState=disabled", 30, true, "forgotten"),
            ("ActiveState=failed", 11, false, "watched"),
            ("InactiveExitTimestampMonotonic=7", 11, true, "watched"),
            ("Job=93", 299, false, "awaited"),
            (
                "Job=93",
                300,
                true,
                "shop.service still waits for other units",
            ),
            (
                "ConditionResult=no ConditionTimestampMonotonic=7",
                30,
                false,
                "forgotten",
            ),
        ] {
            assert_eq!(
                state(properties, second, was_stopped),
                expected,
                "{properties}"
            );
        }
    }

    #[test]
    fn an_awaited_service_has_no_checks_and_a_missing_one_no_restart_that_would_fail() {
        let sections = |name: &str| {
            let settings =
                json!({"manager": "pm2:/a", "restart_command": ["pm2", "restart", name]});
            json!({"services": {name: settings}, "telemetry": {"health": [{"service": name}]}})
        };
        let missing = Missing {
            manager: None,
            why: "of pm2".into(),
            restart_command: None,
        };
        let reboot = Reboot {
            awaited: [("shop".to_owned(), false)].into(),
            missing: [("till".to_owned(), missing)].into(),
            ..Reboot::default()
        };
        let adapted = |name| reboot.adapt(name, sections(name));
        assert_eq!(
            adapted("shop"),
            json!({"services": {"shop": {"awaited_since_boot": true}}, "telemetry": {}})
        );
        let expected = json!({"manager": "pm2:/a", "missing_since_boot": "of pm2"});
        assert_eq!(adapted("till")["services"]["till"], expected);
        assert_eq!(adapted("mail"), sections("mail"));
    }
}
