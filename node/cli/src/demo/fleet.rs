//! The demo's nodes: real processes with their own directories. The first creates the cluster and
//! the others join it. Each can be killed and restarted with the same command line. Dropping the
//! fleet stops them all.

use crate::demo::client::{self, NodeClient};
use crate::demo::ports::FreePorts;
use crate::demo::{DemoError, cannot, service};
use serde_json::{Value, json};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Time for a node to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(20);
/// Time for all nodes to exit after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Variables of the user's shell that must not reach the demo's nodes.
const VARIABLES: [&str; 7] = [
    "HALE_DATA_DIR",
    "HALE_CONFIG",
    "HALE_ADDR",
    "HALE_TOKEN",
    "HALE_HOST",
    "HALE_LOG",
    "HALE_JOIN_TOKEN",
];

pub(super) struct Member {
    pub(super) host: String,
    pub(super) data_dir: PathBuf,
    pub(super) api: NodeClient,
    pub(super) config: PathBuf,
    log: PathBuf,
    /// The arguments, which are the same at every start.
    args: Vec<String>,
    join_token: Option<String>,
    process: Option<Child>,
}

/// All nodes. The first creates the cluster.
pub(super) struct Fleet {
    program: PathBuf,
    ports: Vec<Ports>,
    pub(super) members: Vec<Member>,
}

/// The API and cluster addresses of a node.
struct Ports {
    http: SocketAddr,
    peers: SocketAddr,
}

fn addresses(ports: &mut FreePorts, count: usize) -> Result<Vec<Ports>, DemoError> {
    let mut at = || {
        let port = ports.take().map_err(cannot("find free ports"))?;
        Ok(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
    };
    (0..count)
        .map(|_| {
            Ok(Ports {
                http: at()?,
                peers: at()?,
            })
        })
        .collect()
}

impl Member {
    fn command(&self, program: &Path, args: &[String]) -> Result<Command, DemoError> {
        let mut options = std::fs::File::options();
        let log = options.create(true).append(true).open(&self.log);
        let log = log.map_err(cannot("write a node's log"))?;
        let mut command = Command::new(program);
        for name in VARIABLES {
            command.env_remove(name);
        }
        // The demo must not watch or repair the user's own servers.
        command.env(hale_node::daemon::DISCOVER_VARIABLE, "false");
        if let Some(token) = &self.join_token {
            command.env("HALE_JOIN_TOKEN", token);
        }
        command
            .args(args)
            .arg("--config")
            .arg(&self.config)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log);
        Ok(command)
    }

    async fn ready(&mut self) -> Result<(), DemoError> {
        let began = Instant::now();
        while began.elapsed() < READY_TIMEOUT {
            if self.api.is_ready().await {
                return self.read_token();
            }
            if let Some(Ok(Some(status))) = self.process.as_mut().map(Child::try_wait) {
                let text = format!("{} exited with {status}", self.host);
                return Err(DemoError::Failed(text));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let text = format!(
            "{} was not ready after {} s",
            self.host,
            READY_TIMEOUT.as_secs()
        );
        Err(DemoError::Failed(text))
    }

    fn read_token(&mut self) -> Result<(), DemoError> {
        let path = self.data_dir.join("api.json");
        let text = std::fs::read_to_string(&path).map_err(cannot("read the node's token"))?;
        let known: Value = serde_json::from_str(&text)
            .map_err(|e| DemoError::Failed(format!("{} is not JSON: {e}", path.display())))?;
        self.api
            .set_token(known["token"].as_str().unwrap_or_default());
        Ok(())
    }

    /// Kills the process with SIGKILL.
    pub(super) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().ok();
            process.wait().ok();
        }
    }

    pub(super) fn resident_bytes(&self) -> Option<u64> {
        let pid = self.process.as_ref()?.id();
        let kib = hale_host::proc::of(pid as i32).status().ok()?.vmrss?;
        Some(kib * 1024)
    }

    /// Returns the length and head hash of the node's copy of the audit log.
    pub(super) async fn tip(&self) -> Result<(u64, String), DemoError> {
        let status = self.api.get("/v1/status?consistency=stale").await?;
        let ledger = &status["ledger"];
        let tip = ledger["tip"].as_str().unwrap_or_default().to_owned();
        Ok((ledger["entries"].as_u64().unwrap_or_default(), tip))
    }

    /// Returns the last lines of the node's log.
    fn log_end(&self) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        let end = lines[lines.len().saturating_sub(8)..].join("\n    ");
        format!("Last log lines of {}:\n    {end}", self.host)
    }
}

impl Fleet {
    /// Plans `count` nodes in a directory without starting them.
    pub(super) fn plan(dir: &Path, count: usize, free: &mut FreePorts) -> Result<Self, DemoError> {
        let http = client::http()?;
        let ports = addresses(free, count)?;
        let mut members = Vec::new();
        for (number, at) in (1..).zip(&ports) {
            let host = match count {
                1 => "demo-host".to_owned(),
                _ => format!("demo-{number}"),
            };
            members.push(Member {
                data_dir: dir.join(&host),
                config: dir.join(format!("{host}.toml")),
                log: dir.join(format!("{host}.log")),
                args: vec!["node".into()],
                api: NodeClient::new(http.clone(), at.http),
                join_token: None,
                process: None,
                host,
            });
        }
        Ok(Self {
            program: std::env::current_exe().map_err(cannot("find this program"))?,
            ports,
            members,
        })
    }

    /// Writes each node's configuration. Only one node gets the services.
    pub(super) fn configure(&self, services_on: usize, services: &str) -> Result<(), DemoError> {
        for (number, (member, at)) in self.members.iter().zip(&self.ports).enumerate() {
            let (interval, own) = match number == services_on {
                true => ("250ms", services),
                false => ("1s", ""),
            };
            let cluster = match self.members.len() {
                1 => String::new(),
                _ => format!("[cluster]\nbind = \"{}\"\n", at.peers),
            };
            let text = format!(
                r#"[node]
host = "{host}"
environment = "demo"
data_dir = {data:?}
listen = "{listen}"
terminals = false

{cluster}
[telemetry]
interval = "{interval}"
kernel = false
systemd = false

# The demo remediates only its own faults, never those of the machine that it runs on.
[[baseline.overrides]]
series = "system.*"
ignore = true

[[baseline.overrides]]
series = "process.*"
ignore = true

[decision]
learn_first = "5s"

{own}"#,
                host = member.host,
                data = member.data_dir.to_string_lossy(),
                listen = at.http,
            );
            service::write(&member.config, &text)?;
        }
        Ok(())
    }

    /// Creates a cluster on the first node and starts it. A single node needs no `hale init`.
    pub(super) async fn found(&mut self) -> Result<(), DemoError> {
        if self.members.len() > 1 {
            let init = ["init".to_owned()];
            let mut command: tokio::process::Command =
                self.members[0].command(&self.program, &init)?.into();
            let founded = command.kill_on_drop(true).status().await;
            let founded = founded.map_err(cannot("run `hale init`"))?;
            if !founded.success() {
                let text = format!("`hale init` exited with {founded}");
                return Err(DemoError::Failed(text));
            }
        }
        self.start(0)?;
        self.members[0].ready().await
    }

    /// Returns the join command without the token.
    pub(super) fn join_line(&self) -> String {
        format!("hale join {} --token …", self.ports[0].peers)
    }

    /// Joins the other nodes concurrently.
    pub(super) async fn join(&mut self) -> Result<(), DemoError> {
        let wanted = json!({
            "ttl_seconds": 300,
            "uses": self.members.len() - 1,
            "by": "hale demo",
        });
        let made = self.members[0].api.post("/v1/tokens", &wanted).await?;
        let seed = self.ports[0].peers.to_string();
        for number in 1..self.members.len() {
            let member = &mut self.members[number];
            member.args = vec!["join".into(), seed.clone()];
            // Other users can see arguments, but not environment variables.
            member.join_token = made["token"].as_str().map(str::to_owned);
            self.start(number)?;
        }
        for member in &mut self.members[1..] {
            member.ready().await?;
        }
        Ok(())
    }

    fn start(&mut self, number: usize) -> Result<(), DemoError> {
        let member = &mut self.members[number];
        let mut command = member.command(&self.program, &member.args)?;
        member.process = Some(command.spawn().map_err(cannot("start a node"))?);
        Ok(())
    }

    /// Restarts a killed node and waits until it is ready.
    pub(super) async fn restart(&mut self, number: usize) -> Result<(), DemoError> {
        self.start(number)?;
        self.members[number].ready().await
    }

    pub(super) fn hosts_except(&self, number: usize) -> Vec<&str> {
        let others = self
            .members
            .iter()
            .enumerate()
            .filter(|(n, _)| *n != number);
        others.map(|(_, m)| m.host.as_str()).collect()
    }

    /// Returns the index of a host.
    pub(super) fn number_of(&self, host: &str) -> Option<usize> {
        self.members.iter().position(|m| m.host == host)
    }

    /// Returns the command that runs this program from the user's shell.
    pub(super) fn called(&self) -> String {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let first = std::env::split_paths(&path).map(|d| d.join("hale"));
        let first = first.into_iter().find(|p| p.is_file());
        match first.and_then(|p| p.canonicalize().ok()) {
            Some(found) if found == self.program => "hale".into(),
            _ => self.program.display().to_string(),
        }
    }

    /// Returns the last lines of every node's log.
    pub(super) fn logs(&self) -> String {
        let ends: Vec<String> = self.members.iter().map(Member::log_end).collect();
        ends.join("\n  ")
    }

    pub(super) fn stop(&mut self) {
        let mut running: Vec<Child> = self
            .members
            .iter_mut()
            .filter_map(|m| m.process.take())
            .collect();
        for node in &running {
            let pid = rustix::process::Pid::from_child(node);
            rustix::process::kill_process(pid, rustix::process::Signal::TERM).ok();
        }
        // Give the nodes time to close their stores, but do not wait for one that hangs.
        let began = Instant::now();
        while began.elapsed() < STOP_TIMEOUT {
            running.retain_mut(|node| matches!(node.try_wait(), Ok(None)));
            if running.is_empty() {
                return;
            }
            std::thread::park_timeout(Duration::from_millis(20));
        }
        for node in &mut running {
            node.kill().ok();
            node.wait().ok();
        }
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.stop();
    }
}
