//! Finds the programs that Supervisor, pm2 and a user's systemd keep running.

use super::listeners::{Tables, has_lasted};
use crate::discovery::applications::{Application, Program};
use crate::discovery::running;
use hale_host::manager::{self, Daemon, State, Status, Supervisor};
use hale_host::{ReadError, account, belonging, proc};
use hale_model::ServiceName;
use hale_model::products::{self, roles};
use std::collections::BTreeMap;

/// The result of a scan.
#[derive(Debug, Default)]
pub struct Programs {
    /// The programs that run.
    pub running: Vec<Application>,
    /// The state of each program of each manager that responded.
    pub(in crate::discovery) listed: BTreeMap<String, BTreeMap<String, State>>,
    /// The process of each pm2 among them.
    pm2_daemons: BTreeMap<String, i32>,
    /// What was skipped, and why.
    pub notes: Vec<String>,
}

impl Programs {
    /// Asks each manager for its programs. Those that are `known` keep their names.
    pub fn scan(known: &[Application]) -> Self {
        let mut found = Self::default();
        for daemon in manager::daemons() {
            if let Err(why) = found.add(&daemon) {
                found.notes.push(format!(
                    "skipped the programs of process {}: {why}",
                    daemon.pid
                ));
            }
        }

        // A manager that someone has started in place of its unit has the same programs.
        let identity = |a: &Application| a.program.clone().map(|own| (own.manager, own.program));
        for seen in &mut found.running {
            if let Some(known) = known.iter().find(|known| identity(known) == identity(seen)) {
                seen.unit.clone_from(&known.unit);
            }
        }
        found
    }

    /// Returns whether an application is a program that someone has removed from its manager. A new
    /// daemon of pm2 starts without programs, so it shows nothing.
    pub fn is_removed(&self, application: &Application) -> bool {
        application.program.as_ref().is_some_and(|own| {
            let (listed, pm2) = (
                self.listed.get(&own.manager),
                self.pm2_daemons.get(&own.manager),
            );
            listed.is_some_and(|all| !all.contains_key(&own.program))
                && pm2.is_none_or(|pid| *pid == application.manager_pid)
        })
    }

    fn add(&mut self, daemon: &Daemon) -> Result<(), ReadError> {
        let skipped = |why: &str| ReadError::Unreadable(why.into());
        let is_dedicated = |unit: String| {
            unit.starts_with("pm2")
                || unit.starts_with("supervisor")
                || !roles::is_system_unit(unit.trim_end_matches(".service"))
        };
        let is_trusted = [0, rustix::process::geteuid().as_raw()].contains(&daemon.uid)
            || running::unit_of(proc::of(daemon.pid)).is_some_and(is_dedicated);
        let manager = daemon
            .manager
            .as_ref()
            .ok_or_else(|| skipped("it has no Unix socket that Hale can see"))?;
        let is_users = !is_trusted || matches!(manager, Supervisor::User(_));
        let unnamed = || skipped("its account is not in /etc/passwd");
        let user = is_users.then(|| account::name(daemon.uid).ok_or_else(unnamed));
        let user = user.transpose()?;

        let (programs, tables) = (daemon.programs(manager)?, Tables::read()?);
        self.listed.insert(
            manager.to_string(),
            programs.iter().map(|p| (p.name.clone(), p.state)).collect(),
        );
        if matches!(manager, Supervisor::Pm2(_)) {
            self.pm2_daemons.insert(manager.to_string(), daemon.pid);
        }
        for status in programs {
            match describe(daemon, user.as_deref(), &status, &tables).filter(|new| self.running.iter().all(|known| known.unit != new.unit)) {
                Some(application) => self.running.push(application),
                None => self.notes.push(format!("skipped the program {}: it has not been running, is a server with its own discovery, or has no usable name", status.name)),
            }
        }
        Ok(())
    }
}

/// Returns the name of a service that a user has named. With the account in front, it cannot select a
/// product's playbooks, which run as root.
pub(in crate::discovery) fn users_service(user: &str, name: &str) -> Option<String> {
    let name = name.strip_suffix(".service").unwrap_or(name);
    let mut service = format!("{user}-{name}").replace([':', ' ', '.'], "-");
    if products::of_service(&service).is_some() {
        service.insert_str(0, "user-");
    }
    Some(ServiceName::new(service).ok()?.to_string())
}

fn describe(
    daemon: &Daemon,
    user: Option<&str>,
    status: &Status,
    tables: &Tables,
) -> Option<Application> {
    let unit = match user {
        Some(user) => users_service(user, &status.name)?,
        None => ServiceName::new(status.name.replace([':', ' ', '.'], "-"))
            .ok()?
            .to_string(),
    };
    let mut processes =
        proc::existing(&belonging::without_unit(None, status.pids.clone()).ok()?).ok()?;
    processes.sort_by_key(|process| (process.started_ticks, process.pid));
    let logs = status.logs.iter().filter(|log| super::logs::is_plain(log));
    let declared = Application {
        unit,
        manager_pid: daemon.pid,
        is_enabled: status.is_enabled,
        logs: logs
            .filter_map(|log| Some(log.to_str()?.to_owned()))
            .collect(),
        program: Some(Program {
            manager: daemon.manager.as_ref()?.to_string(),
            program: status.name.clone(),
            restart_command: daemon.restart_command(&status.name)?,
            user: user.map(str::to_owned),
        }),
        ..Application::default()
    };
    tables.describe(declared, &processes).filter(|found| {
        status.state == State::Running && (!found.is_worker || has_lasted(&processes))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_cannot_give_a_service_the_name_of_a_product() {
        assert_eq!(users_service("ada", "shop.service").unwrap(), "ada-shop");
        for (user, name) in [
            ("ada", "nginx"),
            ("redis", "cache"),
            ("prometheus", "mysql"),
        ] {
            let service = users_service(user, name).unwrap();
            assert_eq!(products::of_service(&service), None, "{service}");
        }
    }
}
