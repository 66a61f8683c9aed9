//! The commands and global options. Each client command defines its own arguments in its file.

use super::baseline::BaselineCommand;
use super::{
    approvals, audit, backtest, backup, baseline, budget, freeze, incidents, leases, maintenance,
    manual, members, metrics, note, playbook, recover, restore, stats, status, token, voters, why,
    why_not,
};
use super::{notify, silence};
use clap::{Args, Parser, Subcommand};
use hale_storage::data_dir::default_data_dir;
use hale_support::text::MAX_WIDTH;
use std::net::SocketAddr;
use std::path::PathBuf;

const AFTER_HELP: &str = "\
Exit codes:
  0  success
  1  failure, or a problem found: an open incident, a broken audit log, a playbook with errors
  2  invalid arguments
  3  the node is unreachable
  4  the node refused the request
  5 to 7: see `hale deploy --help`

Getting started:
  hale demo                 watch Hale fix real faults on this machine, in about a minute
  hale doctor               check this host
  hale node                 run a node on this host
  hale init --admin NAME    create a cluster and its first admin
  hale join                 add this host to a cluster
  hale status               show the node's status
  hale services             list the services, and whether they work
  hale watch NAME --url URL tell Hale what it means that a service works
  hale ui                   print a login link for the web console
  hale changes              list what changed on the services
  hale why INCIDENT         explain what Hale did about an incident
  hale why-not HOST         explain why Hale did not act
  hale audit verify         verify the audit log";

/// Remediate incidents on Linux hosts and record every action in a signed audit log
#[derive(Debug, Parser)]
#[command(name = "hale", version, about, after_help = AFTER_HELP, max_term_width = MAX_WIDTH)]
#[command(subcommand_required = true, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) globals: Globals,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The options of every command.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Globals {
    /// Print only JSON on standard output
    #[arg(long, global = true, display_order = 100)]
    pub(crate) json: bool,
    /// Show internal details and do not shorten long values
    #[arg(long, short, global = true, display_order = 101)]
    pub(crate) verbose: bool,
    /// Address of the node's API, such as 127.0.0.1:7117 [default: read from the data directory]
    #[arg(
        long,
        global = true,
        env = "HALE_ADDR",
        value_name = "ADDR",
        help_heading = "Node"
    )]
    pub(crate) addr: Option<String>,
    /// API token; prefer the variable, because other users can see arguments
    #[arg(
        long,
        global = true,
        env = "HALE_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        help_heading = "Node"
    )]
    pub(crate) token: Option<String>,
    /// Certificate authority to trust for an https address, instead of the system's
    #[arg(
        long,
        global = true,
        env = "HALE_CA_FILE",
        value_name = "FILE",
        help_heading = "Node"
    )]
    pub(crate) ca_file: Option<PathBuf>,
    /// Data directory of the node [default: /var/lib/hale for root, else ~/.local/share/hale]
    #[arg(
        long,
        global = true,
        env = "HALE_DATA_DIR",
        value_name = "DIR",
        help_heading = "Node"
    )]
    pub(crate) data_dir: Option<PathBuf>,
}

impl Globals {
    /// Returns the given data directory, or else the default one.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(default_data_dir)
    }
}

/// The top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node on this host
    Node(NodeArgs),
    /// Create a cluster with this host as its first member
    #[command(after_help = "\
Examples:
  hale init --admin ana                           create a cluster, and print how to start it
  hale init --admin ana --bind 10.0.0.5:7118 --zone rack-1
  hale init --admin ana --config /etc/hale/hale.toml --json | jq -r .admin.token

Without --admin, root on any host of the cluster administers all of its hosts.

Run this once, on one host. Other hosts use `hale join`. The data directory stores --bind,
--advertise and --zone. Pass all other options again at each start; `hale init` prints the command.
For root on a host with the package, --config defaults to /etc/hale/hale.toml.

A standalone node keeps its data and becomes the first member at its next start.")]
    Init(InitArgs),
    /// Join a cluster and run a node on this host
    Join(JoinArgs),
    /// Inject real faults on this machine and watch Hale fix them
    Demo(DemoArgs),
    #[command(flatten)]
    Client(ClientCommand),
    /// Replay and plot baselines, or exclude a period from learning
    #[command(subcommand)]
    Baseline(BaselineCommand),
    /// Replay playbook ranking on recorded incidents
    #[command(subcommand)]
    Decision(DecisionCommand),
    /// Run the service that the demo breaks
    #[command(subcommand, hide = true)]
    DemoService(DemoServiceCommand),
    /// Run one playbook command for the node, inside a transient systemd unit
    #[command(name = hale_pipeline::step_helper::SUBCOMMAND, hide = true)]
    StepHelper {
        /// Name of the unit
        unit: String,
    },
}

/// The commands that query a node or work on files.
#[derive(Debug, Subcommand)]
pub(crate) enum ClientCommand {
    /// Show the status of the node and its cluster
    Status(status::StatusArgs),
    /// Print a one-time login link for the web console
    Ui(super::ui::UiArgs),
    /// Let an AI assistant read incidents and propose runs (Model Context Protocol)
    Mcp(super::mcp::McpArgs),
    /// List the services, or show what Hale sees of one and would do for it
    Services(super::services::ServicesArgs),
    /// Give a service a check, or list the checks of this host
    Watch(Box<super::watch::WatchArgs>),
    /// Tell a heartbeat that its work is done
    Ping(super::ping::PingArgs),
    /// List incidents, or show one with its evidence
    Incidents(incidents::IncidentsArgs),
    /// Explain an incident or an alert: its cause, what Hale did, and its timeline
    Why(why::WhyArgs),
    /// Explain why Hale did not act on a host
    WhyNot(why_not::WhyNotArgs),
    /// List what changed on the services, with redacted diffs
    Changes(super::changes::ChangesArgs),
    /// Check whether the services would survive a restart, a reboot and the next 2 weeks
    Risks(super::risks::RisksArgs),
    /// Show which services depend on which, across hosts
    Map(super::map::MapArgs),
    /// Print the facts that playbooks read about this host or a service
    Facts(super::facts::FactsArgs),
    /// Approve a playbook run, or list pending approvals
    Approve(approvals::ApproveArgs),
    /// List and revoke standing approvals
    Standing(super::standing::StandingArgs),
    /// Deny a playbook run
    Deny(approvals::DenyArgs),
    /// List, show, lint, run and publish playbooks
    #[command(subcommand)]
    Playbook(playbook::PlaybookCommand),
    /// List exclusive and shared leases and running executions
    Leases(leases::LeasesArgs),
    /// Verify, export, prove and report on the audit log
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Show how incidents were resolved, by period, service and playbook
    Stats(stats::StatsArgs),
    /// Pause remediation in the whole cluster
    Freeze(freeze::FreezeArgs),
    /// Resume remediation after a freeze
    Thaw(freeze::ThawArgs),
    /// Run a deploy, watch the release, and undo it if it fails
    Deploy(super::deploy::DeployArgs),
    /// Pause remediation of a host or service for a limited time
    #[command(subcommand)]
    Maintenance(maintenance::MaintenanceCommand),
    /// Test notifiers, or list their queues
    #[command(subcommand)]
    Notify(notify::NotifyCommand),
    /// List alerts: each cause with the incidents that share it
    Alerts(super::alerts::AlertsArgs),
    /// Acknowledge an alert, or list the open alerts
    Ack(notify::AckArgs),
    /// Withhold notifications for a limited time
    #[command(subcommand)]
    Silence(silence::SilenceCommand),
    /// Compare a host's metrics with their baselines
    Metrics(metrics::MetricsArgs),
    /// List cluster members and their health
    Members(members::MembersArgs),
    /// List Raft voters and learners and their replication lag
    Voters(voters::VotersArgs),
    /// Show the Raft leader
    Leader(voters::LeaderArgs),
    /// Transfer Raft leadership to another voter
    TransferLeadership(voters::TransferArgs),
    /// Create, list and revoke join tokens
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Add, list and remove users and their tokens
    #[command(subcommand)]
    User(super::user::UserCommand),
    /// Require several approvers, or confine local tokens
    #[command(subcommand)]
    Policy(super::policy::PolicyCommand),
    /// Log in through your organization's identity provider
    Login(super::login::LoginArgs),
    /// End the session that `hale login` saved
    Logout(super::login::LogoutArgs),
    /// Show your name, role and scope
    Whoami(super::login::WhoamiArgs),
    /// Remove this node from the cluster
    Leave(members::LeaveArgs),
    /// Remove a failed node from the cluster
    Remove(members::RemoveArgs),
    /// List and close problem records for recurring incidents
    #[command(subcommand)]
    Note(note::NoteCommand),
    /// Limit concurrent or hourly playbook runs
    #[command(subcommand)]
    Budget(budget::BudgetCommand),
    /// Back up the cluster state and audit log to a file
    Backup(backup::BackupArgs),
    /// Restore a node from a backup after all nodes were lost
    Restore(restore::RestoreArgs),
    /// Recover from this node's data after the quorum was lost
    Recover(recover::RecoverArgs),
    /// Show what Hale would have detected and done in recorded metrics
    Backtest(backtest::BacktestArgs),
    /// Find the servers and logs on this host, and print them as configuration
    Discover(super::discover::DiscoverArgs),
    /// Convert the checks of Monit, NRPE or Consul, and print them as configuration
    Import(super::import::ImportArgs),
    /// Check this host for problems that would hinder a node
    Doctor(super::doctor::DoctorArgs),
    /// Validate or reload the configuration
    #[command(subcommand)]
    Config(super::config::ConfigCommand),
    /// Print a shell completion script
    Completions(manual::CompletionsArgs),
    /// Print or install the manual pages
    Man(manual::ManArgs),
    /// `hale baseline exclude`, which is dispatched like a client command
    #[command(skip)]
    Exclude(baseline::ExcludeArgs),
}

/// The options of a node.
#[derive(Debug, Clone, Default, Args)]
#[command(after_help = "\
Examples:
  hale node                                   monitor this host with the defaults
  hale node --config /etc/hale/hale.toml      add databases, logs, health checks and notifications
  hale node --interval 1s --listen 127.0.0.1:0

`hale config reload` or SIGHUP reloads the configuration; `hale config check` validates it.

The configuration is TOML. Every key has a default, and configuration.md lists them all. Example:
  [node]
  environment = \"production\"
  tags = { role = \"primary\" }

  [[telemetry.postgres]]
  url = \"postgres://hale@localhost/postgres\"

  [services.shop]
  health_url = \"http://127.0.0.1:8080/health\"
  restart_command = [\"/usr/bin/supervisorctl\", \"restart\", \"shop\"]

  [notify]
  webhook_url_env = \"HALE_WEBHOOK\"")]
pub(crate) struct NodeArgs {
    /// Configuration file
    #[arg(long, short, value_name = "FILE", env = "HALE_CONFIG")]
    pub(crate) config: Option<PathBuf>,
    /// Address of the HTTP API [default: 127.0.0.1:7117]
    #[arg(long, value_name = "ADDR")]
    pub(crate) listen: Option<SocketAddr>,
    /// Collection interval, such as 100ms, 1s or 30s [default: 30s]
    #[arg(long, value_name = "DURATION")]
    pub(crate) interval: Option<hale_model::ConfigDuration>,
    /// Host name [default: this machine's name]
    #[arg(long, value_name = "NAME", env = "HALE_HOST")]
    pub(crate) host: Option<String>,
    /// Automation mode: observe, ask, safe or auto [default: safe]
    ///
    /// observe only records what it would do. ask requests approval for every run. safe runs
    /// routine playbooks and requests approval for changes. auto runs every proven playbook. A data
    /// directory from 0.5.0 stays at auto until a mode is set.
    #[arg(long, value_name = "MODE")]
    pub(crate) mode: Option<hale_model::NodeMode>,
    /// UDP address for cluster traffic [default: 0.0.0.0:7118 in a cluster]
    #[arg(long, value_name = "ADDR", help_heading = "Cluster")]
    pub(crate) bind: Option<SocketAddr>,
    /// Address that other nodes use to reach this one, if it differs from --bind
    #[arg(long, value_name = "ADDR", help_heading = "Cluster")]
    pub(crate) advertise: Option<SocketAddr>,
    /// Failure domain of this host; Raft voters are spread across zones
    #[arg(long, value_name = "ZONE", help_heading = "Cluster")]
    pub(crate) zone: Option<String>,
}

impl NodeArgs {
    /// Formats the options that the data directory does not store, which each start must repeat.
    pub(crate) fn for_each_start(&self) -> String {
        let config = self.config.as_ref().map(|c| c.display().to_string());
        let listen = self.listen.map(|l| l.to_string());
        let interval = self.interval.map(|i| i.to_string());
        [
            ("config", config),
            ("listen", listen),
            ("interval", interval),
            ("host", self.host.clone()),
            ("mode", self.mode.map(|m| m.to_string())),
        ]
        .into_iter()
        .filter_map(|(name, value)| value.map(|v| format!(" --{name} {v}")))
        .collect()
    }
}

/// The options of `hale init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Add this admin, print their token, and confine each node's local token to its own host
    #[arg(long, value_name = "NAME", value_parser = user_name)]
    pub(crate) admin: Option<String>,
    /// Succeed and change nothing if this host already belongs to a cluster
    #[arg(long)]
    pub(crate) if_missing: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

fn user_name(text: &str) -> Result<String, String> {
    hale_model::access::check_name(text).map(|()| text.to_owned())
}

/// The options of `hale join`.
#[derive(Debug, Clone, Default, Args)]
#[command(after_help = "\
Examples:
  hale token create                                as an admin: prints the token
  hale join 10.0.0.5:7118 --token TOKEN --systemd  on a new host with the package, as root
  hale join 10.0.0.5:7118 --token TOKEN            without it: runs the node in the foreground
  hale join db-1:7118 db-2:7118 db-3:7118 --token-file /run/hale.token --config /etc/hale/hale.toml

Any member can be a seed, and one reachable seed is enough. After joining, the token is no longer
needed: the same command, or `hale node`, restarts the node even if its seeds are down.

While no seed can admit the host, it keeps retrying, unless cluster.join_timeout is set. Exits with
1 after that time, or if the token is rejected.")]
pub(crate) struct JoinArgs {
    /// Cluster addresses of existing members (seeds)
    #[arg(value_name = "HOST:PORT")]
    pub(crate) seeds: Vec<String>,
    /// Join token; prefer the variable or --token-file, because sudo and shells keep arguments
    #[arg(
        long,
        env = super::join_token::VARIABLE,
        hide_env_values = true,
        value_name = "TOKEN"
    )]
    pub(crate) token: Option<String>,
    /// File that contains the join token
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// After joining, enable and start hale.service instead of running the node in the foreground
    #[arg(long, conflicts_with_all = ["listen", "interval", "host", "mode"])]
    pub(crate) systemd: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// The options of `hale demo`.
#[derive(Debug, Clone, Default, Args)]
#[command(after_help = "\
Examples:
  hale demo                     all faults that this machine supports, with 3 nodes
  hale demo --nodes 7           a larger cluster; with 1 or 2 nodes, none is killed
  hale demo --only shop         one fault
  hale demo --verbose           every score, pre-check and step
  hale demo --keep              keep the nodes running afterwards
  hale demo --json              print the result as one JSON object

The nodes are real processes on loopback. During the last remediation, the Raft leader is killed and
later restarted. Nothing is installed or left behind.

Exits with 1 if a fault is not fixed, the failover fails, or the nodes' audit logs differ.")]
pub(crate) struct DemoArgs {
    /// Number of nodes, from 1 to 9
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) nodes: u8,
    /// Keep the nodes running afterwards, until Ctrl-C
    #[arg(long)]
    pub(crate) keep: bool,
    /// Inject only faults whose name or service contains this text; repeatable
    #[arg(long, value_name = "FAULT")]
    pub(crate) only: Vec<String>,
    /// Show instead how Hale learns a person's fix, and then repeats it alone
    #[arg(long, conflicts_with_all = ["nodes", "keep", "only"])]
    pub(crate) second_time: bool,
}

/// The subcommands of `hale decision`.
#[derive(Debug, Subcommand)]
pub(crate) enum DecisionCommand {
    /// Rank playbooks for recorded incidents
    ///
    /// Each output line lists playbooks with their confidence, best first. `stage` states whether
    /// the fast first-stage ranker was enough or the embedding model was needed. `glance_us` and
    /// `latency_us` are the microseconds for the first stage and in total.
    #[command(after_help = "\
Examples:
  hale decision replay --incidents incidents.jsonl rankings.jsonl
  hale decision replay --incidents incidents.jsonl --playbooks ours.jsonl rankings.jsonl
  hale decision replay --incidents incidents.jsonl --config hale.toml rankings.jsonl")]
    Replay(crate::offline::replay::decisions::DecisionReplayArgs),
}

/// The demo's own service.
#[derive(Debug, Subcommand)]
pub(crate) enum DemoServiceCommand {
    /// Serve until stopped
    Run(DemoServiceArgs),
    /// Restart the service and wait until it is healthy
    Restart(DemoServiceArgs),
    /// Test the configuration
    Check {
        /// Configuration file
        file: PathBuf,
    },
}

/// The location of the demo's service.
#[derive(Debug, Clone, Args)]
pub(crate) struct DemoServiceArgs {
    /// Port to listen on
    #[arg(long)]
    pub(crate) port: u16,
    /// Working directory
    #[arg(long)]
    pub(crate) dir: PathBuf,
}
