//! The state of a container, derived from the result of `inspect`. Both engines use that format.

use super::{Definition, Engine};
use hale_model::{Timestamp, redact};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// The exit status of a process that SIGTERM ended.
const TERMINATED: i64 = 143;
/// Those of SIGILL, SIGABRT, SIGBUS, SIGFPE and SIGSEGV, with which no stop request ends.
const FAULTS: [i64; 5] = [132, 134, 135, 136, 139];
/// A run that fails within this time has failed to start, as for a unit.
const START_PERIOD: Duration = Duration::from_secs(10);
/// Podman has no state for a pending restart. After this time, its policy has failed to start it.
const RESTART_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for the shutdown of a container that declares none.
const DEFAULT_STOP_TIMEOUT_SECONDS: i64 = 30;
/// The engines' defaults for a health check.
const DEFAULT_RETRIES: u64 = 3;
const DEFAULT_CHECK_INTERVAL: Duration = Duration::from_secs(30);
const MAX_OUTPUT_CHARS: usize = 200;
/// The length of the IDs that the engines print.
const SHORT_ID_BYTES: usize = 12;

/// The labels with which orchestrators mark their containers.
const ORCHESTRATORS: [(&str, &str); 4] = [
    ("io.kubernetes.pod.name", "Kubernetes"),
    ("com.docker.swarm.task.id", "Docker Swarm"),
    ("com.hashicorp.nomad.alloc_id", "Nomad"),
    ("com.amazonaws.ecs.task-arn", "Amazon ECS"),
];

/// The life cycle of a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the engines use these names")]
pub enum State {
    #[default]
    Created,
    Running,
    Paused,
    Restarting,
    Stopping,
    Exited,
}

/// The result of a container's own health check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the engines use these names")]
pub enum Health {
    #[default]
    None,
    Starting,
    Healthy,
    Unhealthy,
}

/// A port that an engine publishes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Forward {
    /// Whether it is for TCP, and not for UDP.
    pub is_tcp: bool,
    /// The address on the host.
    pub host: SocketAddr,
    /// The port in the container.
    pub inner_port: u16,
}

/// The service's Docker or Podman container. It applies if the setting `container` names one that
/// exists, and its engine runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, schemars::JsonSchema)]
pub struct Container {
    /// Its name.
    pub name: String,
    /// Its engine.
    pub engine: Engine,
    /// The name and ID of its image.
    pub image: String,
    /// Its state. It is `restarting` while its restart policy is about to start it again.
    pub state: State,
    /// The result of its own health check. It is `none` unless it has one and is running.
    pub health: Health,
    /// The output of that check, if the container is unhealthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_output: Option<String>,
    /// The exit status of its last run; 128 plus the number of a signal that ended it.
    pub exit_status: i64,
    /// Whether it is down after the kernel killed one of its processes for lack of memory.
    pub was_oom_killed: bool,
    /// Whether it is down because its engine was asked to stop or kill it.
    pub was_stopped: bool,
    /// Whether it has exited, and its engine does not show whether that was requested; or it runs,
    /// and its engine has sent it a signal.
    pub may_be_stopped: bool,
    /// How long its shutdown may take: the time that it declares, or else 30. -1 is no limit.
    pub stop_timeout_seconds: i64,
    /// Whether it declares that time.
    #[serde(skip)]
    pub has_stop_timeout: bool,
    /// The running containers that share its network and can be restarted after it.
    pub sidecars: Vec<String>,
    /// The container whose network it uses.
    #[serde(skip)]
    pub network_of: Option<String>,
    /// Whether one of the recent results of its own health check is a pass.
    #[serde(skip)]
    pub has_passed: bool,
    /// Its restart policy: `no`, `on-failure`, `always` or `unless-stopped`.
    pub restart_policy: String,
    /// How often that policy has restarted it since it was last started on request.
    pub restarts: u64,
    /// Whether it is down and fails again after each automatic restart, or its policy has given up.
    pub is_crash_looping: bool,
    /// Whether it is down because it failed within 10 s of starting.
    pub crashed_on_start: bool,
    /// The time since its start; 0 if it is down.
    pub uptime_seconds: u64,
    /// Whether it was created for one run, with `--rm` or by `compose run`, or Compose awaits its end.
    pub is_job: bool,
    /// The orchestrator, pod or systemd unit that starts and stops it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The value of its label `hale.restart`.
    #[serde(skip)]
    pub restart_label: Option<String>,
    /// The values of its labels `hale.watch.url` and `hale.watch.expect`.
    #[serde(skip)]
    pub watch_labels: [Option<String>; 2],
    /// Its full ID.
    #[serde(skip)]
    pub id: String,
    /// Its main process, or 0.
    #[serde(skip)]
    pub pid: i32,
    /// When its last run began.
    #[serde(skip)]
    pub started_at: Timestamp,
    /// When it last exited.
    #[serde(skip)]
    pub finished_at: Timestamp,
    /// Why the engine failed to start it.
    #[serde(skip)]
    pub error: Option<String>,
    /// Whether it is down because its latest start has failed in the engine.
    #[serde(skip)]
    pub has_failed_start: bool,
    /// The file to which Docker's `json-file` driver writes.
    #[serde(skip)]
    pub json_log: Option<PathBuf>,
    /// The host's ports that lead to it.
    #[serde(skip)]
    pub ports: BTreeSet<u16>,
    /// The host's TCP addresses that lead to it, also while it is down.
    #[serde(skip)]
    pub published: BTreeSet<SocketAddr>,
    /// The names and IDs of its networks.
    #[serde(skip)]
    pub networks: Vec<(String, String)>,
    /// Its published ports.
    #[serde(skip)]
    pub forwards: Vec<Forward>,
    /// Whether it shows that it is meant to keep running.
    #[serde(skip)]
    pub is_server: bool,
    /// Whether it is a Compose service whose image declares a port. A job may share that image.
    #[serde(skip)]
    pub may_be_server: bool,
    /// The settings with which it was created.
    #[serde(skip)]
    pub definition: Definition,
    /// Whether it has a terminal, so that its output is one stream.
    #[serde(skip)]
    pub has_terminal: bool,
    /// Its place in a Compose project.
    #[serde(skip)]
    pub compose: Option<super::Member>,
    /// What it has in common with the containers that replace it under another name.
    #[serde(skip)]
    pub role: Option<super::Role>,
    /// The paths on the host of the mounts that it may write to.
    #[serde(skip)]
    pub volumes: Vec<PathBuf>,
    /// Each of its bind mounts, as a path on the host and one in the container.
    #[serde(skip)]
    pub binds: Vec<[String; 2]>,
}

fn volumes(inspected: &Value) -> Vec<PathBuf> {
    let mounts = inspected["Mounts"].as_array().into_iter().flatten();
    let writable = mounts.filter(|mount| mount["RW"] != false);
    writable
        .filter_map(|mount| text(&mount["Source"]).map(PathBuf::from))
        .collect()
}

fn binds(inspected: &Value) -> Vec<[String; 2]> {
    let mounts = inspected["Mounts"].as_array().into_iter().flatten();
    let ends = |mount: &Value| {
        Some([
            mount["Source"].as_str()?.into(),
            mount["Destination"].as_str()?.into(),
        ])
    };
    mounts
        .filter(|mount| mount["Type"] == "bind")
        .filter_map(ends)
        .collect()
}

impl Container {
    /// The number of automatic restarts in a row that make a crash loop.
    pub const MAX_RESTARTS: u64 = 3;
    /// A run that lasts this long ends a crash loop.
    pub const STABLE_PERIOD: Duration = Duration::from_secs(60);

    /// Converts a result of `inspect`. `is_requested` says whether the engine was asked to end the
    /// last run, if that is known. Returns `None` if it is not a container's.
    pub fn parse(
        engine: Engine,
        inspected: &Value,
        is_requested: Option<bool>,
        now: Timestamp,
    ) -> Option<Self> {
        let (state, config) = (&inspected["State"], &inspected["Config"]);
        let policy = &inspected["HostConfig"]["RestartPolicy"];
        let time = |key: &str| text(&state[key]).and_then(|t| t.parse::<Timestamp>().ok());
        let image = super::replacement::image_name(config);
        let image_id = text(&inspected["Image"]).unwrap_or_default();
        let is_json_log = inspected["HostConfig"]["LogConfig"]["Type"] == "json-file";
        let log_path = text(&inspected["LogPath"]).filter(|_| is_json_log);
        let is_one_off = config["Labels"]["com.docker.compose.oneoff"] == "True";
        let mut container = Self {
            id: text(&inspected["Id"])?.to_owned(),
            name: text(&inspected["Name"])?.trim_start_matches('/').to_owned(),
            engine,
            image: format!("{image} ({image_id:.19})"),
            state: State::parse(text(&state["Status"])?),
            pid: i32::try_from(state["Pid"].as_i64().unwrap_or(0)).unwrap_or(0),
            started_at: time("StartedAt").unwrap_or_default(),
            finished_at: time("FinishedAt").unwrap_or_default(),
            exit_status: state["ExitCode"].as_i64().unwrap_or(0),
            error: text(&state["Error"]).map(without_ids),
            restart_policy: text(&policy["Name"]).unwrap_or("no").to_owned(),
            restarts: inspected["RestartCount"].as_u64().unwrap_or(0),
            is_job: is_one_off || inspected["HostConfig"]["AutoRemove"] == true,
            owner: owner(inspected),
            restart_label: text(&config["Labels"]["hale.restart"]).map(excerpt),
            watch_labels: ["hale.watch.url", "hale.watch.expect"]
                .map(|name| text(&config["Labels"][name]).map(str::to_owned)),
            json_log: log_path.map(PathBuf::from),
            ports: bindings(inspected).map(|own| own.host.port()).collect(),
            published: bindings(inspected)
                .filter_map(|own| own.is_tcp.then_some(own.host))
                .collect(),
            forwards: bindings(inspected).collect(),
            definition: Definition::parse(inspected),
            stop_timeout_seconds: config["StopTimeout"]
                .as_i64()
                .unwrap_or(DEFAULT_STOP_TIMEOUT_SECONDS),
            has_stop_timeout: config["StopTimeout"].is_i64(),
            networks: networks(inspected),
            network_of: network_of(inspected).map(str::to_owned),
            compose: super::Member::parse(&config["Labels"]),
            role: super::Role::parse(&config["Labels"]),
            volumes: volumes(inspected),
            binds: binds(inspected),
            has_terminal: config["Tty"] == true,
            ..Self::default()
        };
        // Docker keeps the record of an earlier stop. Podman also stores the errors of other commands.
        let is_down = container.state == State::Created
            || container.state == State::Exited && engine == Engine::Docker;
        container.has_failed_start = is_down && container.error.is_some();
        match container.state {
            _ if container.has_failed_start => {}
            State::Running => {
                container.may_be_stopped = engine == Engine::Docker && is_requested == Some(true);
                container.read_health(state, &config["Healthcheck"], now);
            }
            State::Exited | State::Restarting => {
                container.was_oom_killed = state["OOMKilled"] == true;
                let max_restarts = policy["MaximumRetryCount"].as_u64().filter(|n| *n > 0);
                container.explain_exit(is_requested, max_restarts, now);
            }
            State::Created | State::Paused | State::Stopping => {}
        }
        // A job inherits its image's ports and health check, but does not pass that check.
        let exposes = config["ExposedPorts"]
            .as_object()
            .is_some_and(|p| !p.is_empty());
        container.is_server = container.restarts_always()
            || !container.ports.is_empty()
            || container.health == Health::Healthy;
        container.may_be_server =
            exposes && text(&config["Labels"]["com.docker.compose.service"]).is_some();
        Some(container)
    }

    fn read_health(&mut self, state: &Value, check: &Value, now: Timestamp) {
        self.uptime_seconds = now.since(self.started_at).as_secs();
        // Podman 3 has the second name.
        let health = state.get("Health").unwrap_or(&state["Healthcheck"]);
        let mut results = health["Log"].as_array().into_iter().flatten();
        self.has_passed =
            health["Status"] == "healthy" || results.any(|result| result["ExitCode"] == 0);
        let setting = |name: &str| check[name].as_u64().filter(|value| *value > 0);
        let failures = health["FailingStreak"].as_u64().unwrap_or(0);
        let has_failed = failures >= setting("Retries").unwrap_or(DEFAULT_RETRIES);
        self.health = match text(&health["Status"]) {
            Some("healthy") => Health::Healthy,
            Some("unhealthy") if has_failed => Health::Unhealthy,
            // Docker also reports this after it has suspended the checks, as for a pause.
            Some("unhealthy") if self.has_passed => Health::Healthy,
            Some("unhealthy" | "starting") => Health::Starting,
            _ => Health::None,
        };
        // Docker has no state for a stop in progress, and records any signal as a request. A
        // failure that outlasts the stop timeout is therefore reported after all.
        let interval = setting("Interval").map_or(DEFAULT_CHECK_INTERVAL, Duration::from_nanos);
        let failing_seconds = interval.as_secs_f64() * failures.saturating_sub(1) as f64;
        if self.may_be_stopped
            && failures > 0
            && failing_seconds <= self.stop_timeout_seconds as f64
        {
            (self.state, self.health) = (State::Stopping, Health::None);
            self.may_be_stopped = false;
        }
        let last = health["Log"].as_array().and_then(|log| log.last());
        let output = last.and_then(|last| text(&last["Output"])).map(excerpt);
        self.health_output = output.filter(|o| self.health == Health::Unhealthy && !o.is_empty());
    }

    fn explain_exit(
        &mut self,
        is_requested: Option<bool>,
        max_restarts: Option<u64>,
        now: Timestamp,
    ) {
        self.pid = 0;
        // A stop request ends with SIGKILL if the process ignores SIGTERM, or with any status that
        // its handler chooses.
        let is_unknown = self.state == State::Exited
            && is_requested.is_none()
            && !self.was_oom_killed
            && !FAULTS.contains(&self.exit_status);
        let is_clean = matches!(self.exit_status, 0 | TERMINATED);
        self.was_stopped =
            self.state == State::Exited && is_requested == Some(true) || is_unknown && is_clean;
        if self.was_stopped {
            return;
        }
        let (has_failed, lasted) = (
            self.exit_status != 0,
            self.finished_at.since(self.started_at),
        );
        let retries = has_failed && self.restart_policy == "on-failure";
        let has_given_up = self.state == State::Exited
            && retries
            && max_restarts.is_some_and(|max| self.restarts >= max);
        let would_restart =
            (self.restarts_always() || retries && !has_given_up) && self.error.is_none();
        if would_restart && now.since(self.finished_at) < RESTART_TIMEOUT {
            self.state = State::Restarting;
        } else if would_restart && is_unknown {
            // Only a request suspends the policy.
            self.was_stopped = true;
            return;
        } else {
            self.may_be_stopped = is_unknown;
        }
        self.crashed_on_start = has_failed && lasted < START_PERIOD;
        self.is_crash_looping = has_given_up
            || has_failed && self.restarts >= Self::MAX_RESTARTS && lasted < Self::STABLE_PERIOD;
    }

    /// Returns whether its restart policy starts it whenever its engine starts.
    pub fn restarts_always(&self) -> bool {
        matches!(self.restart_policy.as_str(), "always" | "unless-stopped")
    }

    /// Returns whether this is its name, or the start of its ID. The engines also accept a shorter
    /// start, with which a name such as `db` could select another container.
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || name.len() >= SHORT_ID_BYTES && self.id.starts_with(name)
    }

    /// Returns whether it runs and, if it has a health check, passes it.
    pub fn is_up(&self) -> bool {
        self.state == State::Running && matches!(self.health, Health::None | Health::Healthy)
    }

    /// Returns whether it has exited with status 0.
    pub fn has_finished(&self) -> bool {
        self.state == State::Exited && self.exit_status == 0 && !self.has_failed_start
    }

    /// Describes a state that an operator or a tool has requested, or may have.
    pub fn withdrawal(&self) -> Option<&'static str> {
        let is_clean = matches!(self.exit_status, 0 | TERMINATED) && !self.was_oom_killed;
        match self.state {
            _ if self.has_failed_start => None,
            State::Paused => Some("is paused"),
            State::Created => Some("was never started"),
            State::Stopping => Some("is being stopped"),
            State::Exited if self.was_stopped => Some("was stopped on request"),
            State::Exited if is_clean => Some("was shut down cleanly"),
            State::Exited if self.may_be_stopped => Some("may have been stopped on request"),
            State::Running if self.may_be_stopped => {
                Some("was asked to stop, or was sent another signal")
            }
            State::Exited | State::Running | State::Restarting => None,
        }
    }
}

impl State {
    pub(super) fn parse(status: &str) -> Self {
        match status {
            "running" => Self::Running,
            "paused" => Self::Paused,
            "restarting" => Self::Restarting,
            "stopping" | "removing" | "dead" => Self::Stopping,
            // Podman's `stopped` precedes its cleanup, whatever ended the process.
            "exited" | "stopped" => Self::Exited,
            _ => Self::Created,
        }
    }
}

/// Returns a string that is not empty.
pub(super) fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

/// Returns the excerpt of an engine's error. The IDs in it would crowd out its end, which has the cause.
fn without_ids(error: &str) -> String {
    let is_id = |word: &&str| {
        let bare = word.trim_matches(['(', ')', ':']);
        bare.len() >= SHORT_ID_BYTES && bare.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let words = error.split_whitespace().filter(|word| !is_id(word));
    excerpt(&Vec::from_iter(words).join(" "))
}

fn excerpt(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let line = redact::output(&line);
    let printable = line.chars().filter(|c| !c.is_control());
    printable.take(MAX_OUTPUT_CHARS).collect()
}

/// Returns the orchestrator that a container's labels name.
pub(super) fn orchestrator(labels: &Value) -> Option<&'static str> {
    let mut all = ORCHESTRATORS.iter();
    let found = all.find(|(label, _)| labels.get(*label).is_some());
    found.map(|(_, name)| *name)
}

pub(super) fn network_of(container: &Value) -> Option<&str> {
    text(&container["HostConfig"]["NetworkMode"])?.strip_prefix("container:")
}

fn owner(inspected: &Value) -> Option<String> {
    let labels = &inspected["Config"]["Labels"];
    // podman-compose sets this label whether or not systemd runs it.
    let unit = text(&labels["PODMAN_SYSTEMD_UNIT"]).filter(|u| !u.starts_with("podman-compose@"));
    let pod = (inspected["IsInfra"] == true).then_some("its pod");
    orchestrator(labels).or(unit).or(pod).map(excerpt)
}

/// Returns the host's addresses that lead to a container.
fn networks(inspected: &Value) -> Vec<(String, String)> {
    let all = inspected["NetworkSettings"]["Networks"].as_object();
    let id = |network: &Value| text(&network["NetworkID"]).unwrap_or_default().to_owned();
    Vec::from_iter(
        all.into_iter()
            .flatten()
            .map(|(name, own)| (name.clone(), id(own))),
    )
}

fn bindings(inspected: &Value) -> impl Iterator<Item = Forward> {
    // The first has the ports that the engine chose, but only while the container runs.
    let tables = [
        &inspected["NetworkSettings"]["Ports"],
        &inspected["HostConfig"]["PortBindings"],
    ];
    let tables = tables.into_iter().filter_map(Value::as_object);

    tables.flatten().flat_map(|(inner, outer)| {
        let is_tcp = inner.ends_with("/tcp");
        let outer = outer.as_array().into_iter().flatten();
        outer.filter_map(move |binding| {
            let port = text(&binding["HostPort"])?.parse::<u16>().ok()?;
            let ip = text(&binding["HostIp"]).and_then(|ip| ip.parse::<IpAddr>().ok());
            let ip = ip.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
            Some(Forward {
                is_tcp,
                host: SocketAddr::new(ip, port),
                inner_port: inner.split('/').next()?.parse().ok()?,
            })
        })
    })
}
