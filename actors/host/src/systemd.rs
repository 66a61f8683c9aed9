//! The systemd client, built on `systemctl`, `systemd-run` and `systemd-analyze`. [`Bus`] follows
//! the units without starting a program.

mod bus;

pub use bus::Bus;

use crate::{Error, Output, ReadError, Runner};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The directory in which systemd keeps a link for each unit that runs.
pub const RUNNING_UNITS: &str = "/run/systemd/units";
const TRANSIENT_UNITS: &str = "/run/systemd/transient";
/// The limits of [`show_blocking`].
const SHOW_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_SHOW_BYTES: usize = 1 << 20;

/// Returns whether systemd manages this host (`sd_booted(3)`).
pub fn is_booted() -> bool {
    Path::new("/run/systemd/system").exists()
}

/// Returns whether a package or an administrator has installed a unit. This starts no program.
pub fn is_installed(unit: &str) -> bool {
    let has_file = |root: &&str| Path::new(root).join("systemd/system").join(unit).is_file();
    is_booted() && ["/etc", "/usr/lib", "/lib"].iter().any(has_file)
}

/// Returns the invocation ID of a running unit. This starts no program.
pub fn invocation(unit: &str) -> Option<String> {
    let id = invocation_link(unit).read_link().ok()?;
    Some(id.to_string_lossy().into_owned())
}

/// Returns the time since a running unit's invocation began. This starts no program.
pub fn invocation_age(unit: &str) -> Option<Duration> {
    let link = invocation_link(unit).symlink_metadata().ok()?;
    link.modified().ok()?.elapsed().ok()
}

fn invocation_link(unit: &str) -> PathBuf {
    Path::new(RUNNING_UNITS).join(format!("invocation:{unit}"))
}

/// Returns when any unit with a process last started or ended.
pub fn last_start_or_end() -> Option<SystemTime> {
    crate::path::identify(RUNNING_UNITS).ok()?.modified().ok()
}

/// Returns the invocation ID of each running unit that is not transient. This starts no program.
pub fn invocations() -> Result<BTreeMap<String, String>, ReadError> {
    let links = crate::path::list(RUNNING_UNITS).map_err(|e| ReadError::io(RUNNING_UNITS, &e))?;
    let invocations = links.filter_map(|link| {
        let unit = link.file_name()?.to_str()?.strip_prefix("invocation:")?;
        let id = invocation(unit)?;
        (!is_transient(unit)).then(|| (unit.to_owned(), id))
    });
    Ok(invocations.collect())
}

/// Returns whether a unit was created for one run, as by `systemd-run`. This starts no program.
pub fn is_transient(unit: &str) -> bool {
    Path::new(TRANSIENT_UNITS).join(unit).exists()
}

/// Returns the name of the service that a unit without its type stands for. A service's name cannot
/// hold the escapes of systemd.unit(5), so `\x2d` becomes a hyphen and any other an underscore.
pub fn service_name(stem: &str) -> String {
    let mut parts = stem.split("\\x");
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        name.push(if part.starts_with("2d") { '-' } else { '_' });
        name.push_str(part.get(2..).unwrap_or_default());
    }
    name
}

/// Like [`Systemd::show`], for code that is not async. A name may be a pattern.
pub fn show_blocking(units: &[String], properties: &str) -> Result<Vec<Properties>, ReadError> {
    let runner = Runner::isolated().timeout(SHOW_TIMEOUT);
    let systemd = Systemd::new(runner.max_output_bytes(MAX_SHOW_BYTES));
    let shown = crate::command::block_on(Box::pin(systemd.show(units, properties)))?;
    Ok(shown?)
}

/// Returns the command prefix that runs a program in a scope of its own, outside the caller's
/// cgroup.
pub const fn scope_prefix() -> [&'static str; 5] {
    ["systemd-run", "--scope", "--quiet", "--collect", "--"]
}

/// An operation that changes the state of a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Starts the unit.
    Start,
    /// Stops the unit.
    Stop,
    /// Stops and starts the unit.
    Restart,
    /// Reloads the service's configuration.
    Reload,
    /// Clears the failed state and the start rate limit.
    ResetFailed,
}

impl Operation {
    fn verb(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Restart => "restart",
            Self::Reload => "reload",
            Self::ResetFailed => "reset-failed",
        }
    }
}

/// The properties of one unit, in the order of `systemctl show`. A name can repeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Properties(Vec<(String, String)>);

impl Properties {
    /// Parses the `Name=value` lines of one unit.
    pub fn parse(text: &str) -> Self {
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        Self(pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect())
    }

    /// Parses the properties of several units, separated by empty lines.
    pub fn parse_all(text: &str) -> Vec<Self> {
        let blocks = text.split("\n\n").filter(|block| !block.trim().is_empty());
        blocks.map(Self::parse).collect()
    }

    /// Returns every name and value.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(k, v)| (k.as_str(), v.as_str()))
    }

    /// Returns the first value of a property; an empty string if it is absent.
    pub fn get(&self, name: &str) -> &str {
        let found = self.iter().find(|(found, _)| *found == name);
        found.map_or("", |(_, value)| value)
    }

    /// Returns every value of a repeated property, such as `EnvironmentFiles`.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.iter()
            .filter_map(move |(found, value)| (found == name).then_some(value))
    }

    /// Returns the items of a space-separated property, such as `Wants`.
    pub fn list(&self, name: &str) -> std::str::SplitAsciiWhitespace<'_> {
        self.get(name).split_ascii_whitespace()
    }

    /// Returns a numeric property; `None` if it is absent or not a number.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.get(name).parse().ok()
    }

    /// Returns the unit's full name, from the property `Id`.
    pub fn id(&self) -> &str {
        self.get("Id")
    }
}

/// A service to start without a unit file.
#[derive(Debug, Clone, Copy)]
pub struct TransientUnit<'a> {
    /// The unit's name.
    pub name: &'a str,
    /// The unit's description.
    pub description: &'a str,
    /// Unit settings, each as `Name=value`.
    pub properties: &'a [&'a str],
    /// The program and its arguments.
    pub argv: &'a [&'a str],
}

/// The client. Unless stated otherwise, a method fails if its tool does not exit with status 0.
#[derive(Debug, Clone)]
pub struct Systemd(Runner);

impl Systemd {
    /// Returns a client that runs its tools with `runner`.
    pub fn new(runner: Runner) -> Self {
        Self(runner)
    }

    /// Returns the comma-separated `properties` of each unit, in the order of `units`.
    pub async fn show(
        &self,
        units: &[impl AsRef<str>],
        properties: &str,
    ) -> Result<Vec<Properties>, Error> {
        // Without a unit, `systemctl show` would describe the manager.
        if units.is_empty() {
            return Ok(vec![]);
        }
        let properties = format!("--property={properties}");
        let mut arguments = vec!["show", &properties, "--"];
        arguments.extend(units.iter().map(AsRef::as_ref));
        let output = self.systemctl(&arguments).await?;
        Ok(Properties::parse_all(&output.stdout))
    }

    /// Returns the comma-separated `properties` of one unit.
    pub async fn show_one(&self, unit: &str, properties: &str) -> Result<Properties, Error> {
        let units = self.show(&[unit], properties).await?;
        Ok(units.into_iter().next().unwrap_or_default())
    }

    /// Returns the state of the whole system, such as `starting`, `degraded` or `stopping`.
    pub async fn system_state(&self) -> Result<String, Error> {
        let output = self.systemctl(&["show", "--property=SystemState"]).await?;
        Ok(Properties::parse(&output.stdout).get("SystemState").into())
    }

    /// Returns the stop timeout of a unit that sets none, as `systemctl show` prints it.
    pub async fn default_stop_timeout(&self) -> Result<String, Error> {
        let arguments = ["show", "--value", "--property=DefaultTimeoutStopUSec"];
        Ok(self.systemctl(&arguments).await?.stdout.trim().into())
    }

    /// Returns the names of the units in a state, such as `failed`.
    pub async fn list_units(&self, state: &str) -> Result<Vec<String>, Error> {
        let state = format!("--state={state}");
        let arguments = ["list-units", &state, "--plain", "--no-legend"];
        Ok(parse_unit_names(&self.systemctl(&arguments).await?.stdout))
    }

    /// Returns the types of the unit's queued and running jobs, such as `restart`.
    pub async fn job_types(&self, unit: &str) -> Result<Vec<String>, Error> {
        let arguments = ["--no-legend", "list-jobs", "--", unit];
        Ok(parse_job_types(&self.systemctl(&arguments).await?.stdout))
    }

    /// Applies an operation to a unit and waits for its job to finish.
    pub async fn apply(&self, operation: Operation, unit: &str) -> Result<(), Error> {
        self.systemctl(&[operation.verb(), "--", unit]).await?;
        Ok(())
    }

    /// Enables a unit, starts it and waits for its job to finish.
    pub async fn enable_now(&self, unit: &str) -> Result<(), Error> {
        self.systemctl(&["enable", "--now", "--", unit]).await?;
        Ok(())
    }

    /// Kills all processes of a unit.
    pub async fn kill(&self, unit: &str) -> Result<(), Error> {
        self.systemctl(&["kill", "--signal=KILL", "--", unit])
            .await?;
        Ok(())
    }

    /// Queues the start of a transient unit. systemd unloads it when it exits, even after a failure.
    pub async fn start_transient(&self, unit: TransientUnit<'_>) -> Result<(), Error> {
        let properties = unit.properties.iter().map(|p| format!("--property={p}"));
        let properties: Vec<String> = properties.collect();
        let mut argv = vec!["systemd-run", "--quiet", "--collect", "--no-block"];
        argv.extend(["--unit", unit.name, "--description", unit.description]);
        argv.extend(properties.iter().map(String::as_str));
        argv.push("--");
        argv.extend(unit.argv);
        self.0.run(&argv).await?.checked()?;
        Ok(())
    }

    /// Evaluates the unit's `Condition*=` settings and returns systemd's report. An unmet
    /// condition is not an error.
    pub async fn condition_report(&self, unit: &str) -> Result<String, Error> {
        let argv = ["systemd-analyze", "condition", &format!("--unit={unit}")];
        let output = self.0.run(&argv).await?;
        Ok(format!("{}\n{}", output.stdout, output.stderr))
    }

    async fn systemctl(&self, arguments: &[&str]) -> Result<Output, Error> {
        let mut argv = vec!["systemctl", "--no-ask-password", "--no-pager", "--full"];
        argv.extend(arguments);
        self.0.run(&argv).await?.checked()
    }
}

/// Parses the output of `systemctl list-units`. Some versions mark failed units with a bullet.
pub fn parse_unit_names(text: &str) -> Vec<String> {
    let names = text.lines().filter_map(|line| {
        let line = line.trim_start_matches(['●', '*', ' ']);
        line.split_whitespace().next()
    });
    names.map(str::to_owned).collect()
}

/// Parses the output of `systemctl list-jobs`, whose columns are JOB, UNIT, TYPE and STATE.
fn parse_job_types(text: &str) -> Vec<String> {
    let types = text.lines().filter_map(|l| l.split_whitespace().nth(2));
    types.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_properties_of_several_units_are_parsed() {
        let units = Properties::parse_all(
            "MainPID=612\nEnvironmentFiles=/etc/default/ssh (ignore_errors=yes)\n\
             EnvironmentFiles=/etc/ssh/env (ignore_errors=no)\nId=ssh.service\n\
             Wants=network.target sshd-keygen.service\n\nMainPID=0\nId=cron.service\nWants=\n",
        );
        let [ssh, cron] = &units[..] else {
            panic!("{units:?}");
        };
        assert_eq!((ssh.id(), cron.id()), ("ssh.service", "cron.service"));
        assert_eq!((ssh.number("MainPID"), ssh.number("Id")), (Some(612), None));
        assert_eq!(
            ssh.all("EnvironmentFiles").last(),
            Some("/etc/ssh/env (ignore_errors=no)")
        );
        assert_eq!(ssh.list("Wants").count(), 2);
        assert_eq!((cron.list("Wants").count(), cron.get("User")), (0, ""));
        assert_eq!(Properties::parse_all("\n"), []);
    }

    #[test]
    fn unit_and_job_lists_are_parsed() {
        let units = "● shop.service loaded failed failed The shop\n\
                     backup.timer   loaded failed failed Nightly backup\n\n";
        assert_eq!(parse_unit_names(units), ["shop.service", "backup.timer"]);
        let jobs = "1432 shop.service restart running\n";
        assert_eq!(parse_job_types(jobs), ["restart"]);
    }
}
