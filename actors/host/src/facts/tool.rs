//! The only programs that facts run. Each has a fixed subcommand that changes nothing.

use crate::ReadError;
use crate::config_test::{ConfigTest, Service};
use crate::proc::system::stretched;
use crate::{Journal, Output, Runner};
use std::time::Duration;

/// The limit for each output stream of a tool.
const MAX_OUTPUT_BYTES: usize = 1 << 20;
/// Leaves time for the probe that waits for the test.
const CONFIG_TEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A read-only command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    /// `rabbitmqctl eval` with the expression in `rabbitmq.erl`. An argument is data for it.
    RabbitmqReport,
    /// `rabbitmqctl eval` with the expression in `rabbitmq_queues.erl`
    RabbitmqQueues,
    /// `systemctl show`
    SystemctlShow,
    /// `systemctl show`, with dates in UTC
    SystemctlShowInUtc,
    /// `dpkg-query --search`
    DpkgSearch,
    /// `dpkg-query --show`
    DpkgShow,
    /// `dpkg --compare-versions`
    DpkgCompare,
    /// `apt-cache madison`
    AptVersions,
    /// `apt-cache show`
    AptShow,
    /// `rpm --query --file`
    RpmOwner,
    /// `getent passwd`
    GetentPasswd,
    /// `chronyc sources`
    ChronySources,
    /// `chronyd -p`, which prints the configuration
    ChronyConfig,
    /// `unbound-control dump_infra`
    UnboundInfra,
}

impl Tool {
    fn prefix(self) -> &'static [&'static str] {
        match self {
            Self::RabbitmqReport => &["rabbitmqctl", "-q", "eval", include_str!("rabbitmq.erl")],
            Self::RabbitmqQueues => &[
                "rabbitmqctl",
                "-q",
                "eval",
                include_str!("rabbitmq_queues.erl"),
            ],
            Self::SystemctlShow => &["systemctl", "show"],
            Self::SystemctlShowInUtc => &["env", "TZ=UTC", "systemctl", "show"],
            Self::DpkgSearch => &["dpkg-query", "--search"],
            Self::DpkgShow => &["dpkg-query", "--show"],
            Self::DpkgCompare => &["dpkg", "--compare-versions"],
            Self::AptVersions => &["apt-cache", "madison"],
            Self::AptShow => &["apt-cache", "show"],
            Self::RpmOwner => &["rpm", "--query", "--file"],
            Self::GetentPasswd => &["getent", "passwd"],
            Self::ChronySources => &["chronyc", "-n", "-c", "sources", "-a"],
            Self::ChronyConfig => &["chronyd", "-p"],
            Self::UnboundInfra => &["unbound-control", "dump_infra"],
        }
    }

    /// Runs the tool. Put `--` before any argument that comes from the target or the host.
    ///
    /// # Errors
    /// If it cannot be started or times out. Any exit status is a result.
    pub async fn run(self, arguments: &[&str]) -> Result<Output, ReadError> {
        let words = self.prefix().iter().chain(arguments);
        let mut argv: Vec<String> = words.map(|word| (*word).to_owned()).collect();
        if self == Self::ChronyConfig {
            let test = ConfigTest {
                argv,
                ..ConfigTest::default()
            };
            let prepared = Box::pin(test.prepare()).await;
            argv = prepared
                .map_err(|e| ReadError::Unreadable(e.to_string()))?
                .argv;
        }
        // Erlang finds its cookie through `HOME`.
        let runner = match self {
            Self::RabbitmqReport | Self::RabbitmqQueues => {
                runner().env(crate::command::inherited_env())
            }
            _ => runner(),
        };
        Ok(runner.run(&argv).await?)
    }
}

/// Returns whether the service's configuration test passes, with its output, if it can run.
pub(crate) async fn config_test(target: &super::Target) -> Option<(bool, String)> {
    let given = target.settings.get("config_test").cloned();
    let given = given.and_then(|argv| serde_json::from_value::<Vec<String>>(argv).ok());
    let runner = runner().timeout(stretched(CONFIG_TEST_TIMEOUT));
    let service = Service::read(target.text("unit"), &target.settings, runner.clone())
        .await
        .ok()?;
    let verdict = service
        .run(given.filter(|argv| !argv.is_empty()), runner)
        .await
        .ok()?;
    Some((verdict.is_valid?, verdict.output))
}

/// Returns the client for reading the journal.
pub fn journal() -> Journal {
    Journal::new(runner())
}

/// Returns the host's TCP and UNIX sockets.
pub(super) async fn sockets() -> Result<Vec<crate::proc::sockets::Connection>, ReadError> {
    crate::proc::sockets::all(runner()).await
}

/// Returns the runner for the read-only queries of [`crate::unit`].
pub(crate) fn runner() -> Runner {
    Runner::isolated()
        .timeout(stretched(super::TIMEOUT))
        .max_output_bytes(MAX_OUTPUT_BYTES)
}
