//! Chooses the account that runs a configuration test.
//!
//! A test loads modules and creates the files that the configuration names, so a user who can write the
//! configuration gets the privileges of the test. It runs as root only if root alone controls it.

mod exec_start;
pub mod includes;
mod inputs;
mod product_test;
mod service;

pub use service::{Service, Verdict, lacking_rights};

use crate::account::Names;
use crate::belonging::User;
use crate::command::{PATH, find_binary};
use crate::path::{Control, Principal};
use crate::proc::system::stretched;
use crate::{Output, Properties, ReadError, Target, tool};
use hale_model::config_test::{name_of, unwrapped};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Leaves time for the probe that waits for the test.
const CONFIG_TEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The group of a user ID that has no entry: the kernel's `overflowgid`.
const NO_GROUP: u32 = 65_534;
const BIND_CAPABILITY: [&str; 2] = [
    "--inh-caps=+net_bind_service",
    "--ambient-caps=+net_bind_service",
];

/// Why a test must not run.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// No single account controls the configuration.
    #[error(
        "a configuration test runs as the one account that controls its files, but {control} can \
         change them (see {}); let only one account write them, or set `User=` in the unit",
        file.display()
    )]
    Shared {
        /// Who controls the files.
        control: Control,
        /// One of them.
        file: PathBuf,
    },
    /// The files cannot all be examined.
    #[error(
        "a configuration test runs as root only if root alone controls its files, but there are more \
         than {} to check; set `User=` in the unit, or start `config_test` with `runuser -u`",
        inputs::MAX_FILES
    )]
    TooManyFiles,
    /// The program that drops privileges is missing.
    #[error(
        "the configuration test must not run as root, but `setpriv` is missing; install util-linux"
    )]
    NoSetpriv,
    /// The node is shutting down.
    #[error("failed to examine the configuration: {0}")]
    Interrupted(#[from] tokio::task::JoinError),
}

/// A command that evaluates a configuration.
#[derive(Debug, Clone, Default)]
pub struct ConfigTest {
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// Its working directory. The default is `/`.
    pub directory: PathBuf,
    /// Files that it may read although it does not name them.
    pub files: Vec<PathBuf>,
    /// Other commands whose files it may read.
    pub related: Vec<Vec<String>>,
    /// `User`, `Group` and `AmbientCapabilities` of the unit whose configuration it tests.
    pub unit: Properties,
    /// Whether the unit itself reads the same files, so that their authors gain nothing from its user.
    pub is_units_own: bool,
    /// Variables to set after privileges are dropped. They appear in the command line.
    pub env: BTreeMap<String, String>,
}

/// A test that is ready to run.
#[derive(Debug, Clone)]
pub struct Prepared {
    /// The command line, which drops privileges if it must.
    pub argv: Vec<String>,
    /// The user that it switches to.
    pub user: Option<String>,
    /// The file for whose sake it switches, unless the user is the unit's.
    pub controlled_file: Option<PathBuf>,
}

impl ConfigTest {
    /// Returns the command line that runs the test as the right account.
    ///
    /// # Errors
    /// If there is no such account, or no way to switch to it.
    pub async fn prepare(&self) -> Result<Prepared, Refusal> {
        let (mut argv, mut user, mut controlled_file) = (vec![], None, None);
        if rustix::process::geteuid().is_root()
            && !names_its_user(&self.argv)
            && let Some((uid, file)) = self.account().await?
        {
            argv = self.switch_to(uid, file.is_none()).await?;
            (user, controlled_file) = (Some(Names::of_users().get(uid)), file);
        }
        argv.extend(self.argv.iter().cloned());
        Ok(Prepared {
            argv,
            user,
            controlled_file,
        })
    }

    /// Returns the account unless it is root, and the file that it controls unless it is the unit's.
    async fn account(&self) -> Result<Option<(u32, Option<PathBuf>)>, Refusal> {
        let of_unit = User::id(self.unit.get("User"))
            .await
            .filter(|uid| *uid != 0);
        let as_unit = of_unit.map(|uid| (uid, None));
        if of_unit.is_some() && self.is_units_own {
            return Ok(as_unit);
        }
        let test = self.clone();
        let (control, file) = tokio::task::spawn_blocking(move || inputs::control(&test)).await??;
        let is_units = |principal| Some(principal) == of_unit.map(Principal::User);
        if control.is_root_alone() || control.principals().any(is_units) {
            return Ok(as_unit);
        }
        match control.sole_user() {
            Some(uid) => Ok(Some((uid, Some(file)))),
            None => Err(Refusal::Shared { control, file }),
        }
    }

    async fn switch_to(&self, uid: u32, is_units: bool) -> Result<Vec<String>, Refusal> {
        let setpriv = find_binary("setpriv", PATH).ok_or(Refusal::NoSetpriv)?;
        let (gid, groups, home) = match User::find(&uid.to_string()).await {
            Some(user) => (user.gid, "--init-groups", user.home),
            None => (NO_GROUP, "--clear-groups", "/".to_owned()),
        };
        let group = Some(self.unit.get("Group")).filter(|group| is_units && !group.is_empty());
        let mut argv = vec![
            setpriv.to_string_lossy().into_owned(),
            format!("--reuid={uid}"),
            format!("--regid={}", group.unwrap_or(&gid.to_string())),
            groups.to_owned(),
        ];
        // nginx binds its ports during a test.
        if is_units
            && self
                .unit
                .get("AmbientCapabilities")
                .contains("cap_net_bind_service")
        {
            argv.extend(BIND_CAPABILITY.map(str::to_owned));
        }
        argv.extend(["--".to_owned(), "env".to_owned(), format!("HOME={home}")]);
        argv.extend(
            self.env
                .iter()
                .map(|(name, value)| format!("{name}={value}")),
        );
        Ok(argv)
    }
}

/// Returns whether a command starts by switching to a user other than root.
fn names_its_user(argv: &[String]) -> bool {
    let start = argv.len() - unwrapped(argv).len();
    let sudo = argv[..start]
        .iter()
        .position(|word| name_of(word) == "sudo");
    let mut words = argv[sudo.unwrap_or(start)..]
        .iter()
        .flat_map(|word| word.splitn(2, '='));
    if !matches!(
        words.next().map(name_of),
        Some("runuser" | "su" | "sudo" | "setpriv")
    ) {
        return false;
    }
    let user = match words.find(|word| !matches!(*word, "-" | "-l" | "-n" | "-H")) {
        Some("-u" | "--user" | "--reuid") => words.next(),
        operand => operand.filter(|word| {
            sudo.is_none() && !word.starts_with('-') && name_of(&argv[start]) != "setpriv"
        }),
    };
    user.is_some_and(|user| !matches!(user, "root" | "0" | "#0"))
}

/// Returns whether the service's configuration test passes, with its output, if it can run.
pub async fn of_target(target: &Target) -> Option<(bool, String)> {
    let given = target.settings.get("config_test").cloned();
    let given = given.and_then(|argv| serde_json::from_value::<Vec<String>>(argv).ok());
    let runner = tool::runner().timeout(stretched(CONFIG_TEST_TIMEOUT));
    let service = Service::read(target.text("unit"), &target.settings, runner.clone())
        .await
        .ok()?;
    let verdict = service
        .run(given.filter(|argv| !argv.is_empty()), runner)
        .await
        .ok()?;
    Some((verdict.is_valid?, verdict.output))
}

/// Returns the output of `chronyd -p`, which prints the configuration.
pub async fn chrony_config() -> Result<Output, ReadError> {
    let test = ConfigTest {
        argv: vec!["chronyd".into(), "-p".into()],
        ..ConfigTest::default()
    };
    let prepared = Box::pin(test.prepare()).await;
    let prepared = prepared.map_err(|e| ReadError::Unreadable(e.to_string()))?;
    Ok(tool::runner().run(&prepared.argv).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_switch_to_another_user_than_root_is_left_to_the_command() {
        for (line, expected) in [
            ("timeout 5 runuser -u postgres -- postgres -C port", true),
            ("sudo -n --user=www nginx -t", true),
            ("su - www -c check", true),
            ("runuser -u root -- nginx -t", false),
            ("sudo nginx -t", false),
            ("su -c check", false),
            ("setpriv nginx -t", false),
            ("timeout 5", false),
        ] {
            let argv: Vec<_> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(names_its_user(&argv), expected, "{line}");
        }
    }
}
