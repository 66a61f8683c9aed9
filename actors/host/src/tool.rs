//! The read-only commands of facts and readers. Each has a fixed subcommand that changes nothing.

use crate::proc::system::stretched;
use crate::reading::TIMEOUT;
use crate::{Journal, Output, Properties, ReadError, Runner};

/// The limit for each output stream of a tool.
const MAX_OUTPUT_BYTES: usize = 1 << 20;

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
    /// `unbound-control dump_infra`
    UnboundInfra,
}

impl Tool {
    fn prefix(self) -> &'static [&'static str] {
        match self {
            Self::RabbitmqReport => &[
                "rabbitmqctl",
                "-q",
                "eval",
                include_str!("tool/rabbitmq.erl"),
            ],
            Self::RabbitmqQueues => &[
                "rabbitmqctl",
                "-q",
                "eval",
                include_str!("tool/rabbitmq_queues.erl"),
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
            Self::UnboundInfra => &["unbound-control", "dump_infra"],
        }
    }

    /// Runs the tool. Put `--` before any argument that comes from the target or the host.
    ///
    /// # Errors
    /// If it cannot be started or times out. Any exit status is a result.
    pub async fn run(self, arguments: &[&str]) -> Result<Output, ReadError> {
        let words = self.prefix().iter().chain(arguments);
        let argv: Vec<String> = words.map(|word| (*word).to_owned()).collect();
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

/// Returns the client for reading the journal.
pub fn journal() -> Journal {
    Journal::new(runner())
}

/// Returns the host's TCP and UNIX sockets.
pub async fn sockets() -> Result<Vec<crate::sockets::Connection>, ReadError> {
    crate::sockets::all(runner()).await
}

/// Returns the runner for read-only queries.
pub fn runner() -> Runner {
    Runner::isolated()
        .timeout(stretched(TIMEOUT))
        .max_output_bytes(MAX_OUTPUT_BYTES)
}

/// Returns the comma-separated properties of each unit.
pub async fn show(units: &[&str], properties: &str) -> Result<Vec<Properties>, ReadError> {
    if let Some(pattern) = units.iter().find(|unit| unit.contains(['*', '?', '['])) {
        let message = format!("`{pattern}` is a pattern; name a single unit");
        return Err(ReadError::Malformed(message));
    }
    // Without a unit, `systemctl show` would describe the manager.
    if units.is_empty() {
        return Ok(vec![]);
    }
    let properties = format!("--property={properties}");
    let arguments = [&[properties.as_str(), "--"], units].concat();
    let output = Tool::SystemctlShow.run(&arguments).await?.checked();
    Ok(Properties::parse_all(&output?.stdout))
}
