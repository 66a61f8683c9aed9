//! Finds the programs that Supervisor and pm2 keep running.

use super::listeners::{Tables, has_lasted};
use crate::discovery::applications::{Application, Program};
use crate::discovery::running;
use hale_host::manager::{self, Daemon, State, Status};
use hale_host::{ReadError, belonging, proc};
use hale_model::ServiceName;
use hale_model::products::roles;
use std::collections::BTreeMap;

/// The result of a scan.
#[derive(Debug, Default)]
pub struct Programs {
    /// The programs that run.
    pub running: Vec<Application>,
    /// The names of the programs of each manager that responded.
    listed: BTreeMap<String, Vec<String>>,
    /// What was skipped, and why.
    pub notes: Vec<String>,
}

impl Programs {
    /// Asks each manager for its programs.
    pub fn scan() -> Self {
        let mut found = Self::default();
        for daemon in manager::daemons() {
            if let Err(why) = found.add(&daemon) {
                found.notes.push(format!(
                    "skipped the programs of process {}: {why}",
                    daemon.pid
                ));
            }
        }
        found
    }

    /// Returns whether an application is a program that its manager no longer has.
    pub fn is_removed(&self, application: &Application) -> bool {
        application.program.as_ref().is_some_and(|own| {
            self.listed
                .get(&own.manager)
                .is_some_and(|all| !all.contains(&own.program))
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
        if !is_trusted {
            return Err(skipped(
                "any user can start such a manager; give it a system unit",
            ));
        }
        let manager = daemon
            .manager
            .as_ref()
            .ok_or_else(|| skipped("it has no Unix socket that Hale can see"))?;
        let (programs, tables) = (manager.programs_blocking()?, Tables::read()?);
        self.listed.insert(
            manager.to_string(),
            programs.iter().map(|p| p.name.clone()).collect(),
        );
        for status in programs {
            match describe(daemon, &status, &tables).filter(|new| self.running.iter().all(|known| known.unit != new.unit)) {
                Some(application) => self.running.push(application),
                None => self.notes.push(format!("skipped the program {}: it has not been running, is a server with its own discovery, or has no usable name", status.name)),
            }
        }
        Ok(())
    }
}

fn describe(daemon: &Daemon, status: &Status, tables: &Tables) -> Option<Application> {
    let mut processes =
        proc::existing(&belonging::without_unit(None, status.pids.clone()).ok()?).ok()?;
    processes.sort_by_key(|process| (process.started_ticks, process.pid));
    let logs = status.logs.iter().filter(|log| super::logs::is_plain(log));
    let declared = Application {
        unit: ServiceName::new(status.name.replace([':', ' ', '.'], "-"))
            .ok()?
            .to_string(),
        logs: logs
            .filter_map(|log| Some(log.to_str()?.to_owned()))
            .collect(),
        program: Some(Program {
            manager: daemon.manager.as_ref()?.to_string(),
            program: status.name.clone(),
            restart_command: daemon.restart_command(&status.name)?,
        }),
        ..Application::default()
    };
    tables.describe(declared, &processes).filter(|found| {
        status.state == State::Running && (!found.is_worker || has_lasted(&processes))
    })
}
