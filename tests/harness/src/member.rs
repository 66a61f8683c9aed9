//! One node of a cluster: a `hale` process with a host name, ports and a data directory of its own,
//! on loopback or in a network namespace.

use super::chain::Chain;
use super::http::Client;
use super::process::{Guarded, ProcessOutput, run};
use super::program::hale_command;
use super::scene::WAIT_TIMEOUT;
use super::scratch::free_port;
use serde_json::Value;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// How the process is started.
#[derive(Debug, Clone)]
pub enum Start {
    /// `hale node`.
    Node,
    /// `hale join` with these seeds and, if given, this token.
    Join(Vec<String>, Option<String>),
}

/// A node of a cluster.
#[derive(Debug)]
pub struct Member {
    /// The host name.
    pub host: String,
    /// The host's aliases.
    pub aliases: Vec<String>,
    /// The command for the next start.
    pub start: Start,
    /// The API address.
    pub http: SocketAddr,
    /// The cluster address.
    pub udp: SocketAddr,
    /// The address at which other nodes reach it, if that is not `udp`.
    pub advertise: Option<SocketAddr>,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
    /// The configuration after `[node]` and `[cluster]`.
    pub sections: String,
    /// The data directory.
    pub data: PathBuf,
    /// The timeout for reaching a seed.
    pub join_timeout: &'static str,
    dir: PathBuf,
    namespace: Option<String>,
    process: Option<Guarded>,
}

impl Member {
    /// Creates a node on loopback, without starting it.
    pub fn new(dir: &Path, host: &str, start: Start, sections: &str) -> Self {
        let loopback = IpAddr::from([127, 0, 0, 1]);
        Self {
            host: host.to_owned(),
            aliases: vec![],
            start,
            http: SocketAddr::new(loopback, free_port()),
            udp: SocketAddr::new(loopback, free_port()),
            advertise: None,
            env: vec![],
            sections: sections.to_owned(),
            data: dir.join(format!("{host}-data")),
            join_timeout: "20s",
            dir: dir.to_owned(),
            namespace: None,
            process: None,
        }
    }

    /// Moves the node into a network namespace with the address `ip`.
    pub fn within(mut self, namespace: String, ip: IpAddr) -> Self {
        self.namespace = Some(namespace);
        self.http.set_ip(ip);
        self.udp.set_ip(ip);
        self
    }

    /// Selects new ports for the next start.
    pub fn move_ports(&mut self) {
        self.http.set_port(free_port());
        self.udp.set_port(free_port());
    }

    /// Returns the address that other nodes use as a seed.
    pub fn seed(&self) -> String {
        self.advertise.unwrap_or(self.udp).to_string()
    }

    fn write_config(&self) -> PathBuf {
        let path = self.dir.join(format!("{}.toml", self.host));
        let Self {
            host,
            http,
            udp,
            sections,
            data,
            join_timeout,
            ..
        } = self;
        let quiet = ["system.*", "process.*"]
            .map(|s| format!("[[baseline.overrides]]\nseries = {s:?}\nignore = true\n"))
            .concat();
        // Older releases do not know the key.
        let aliases = match &self.aliases[..] {
            [] => String::new(),
            names => format!("aliases = {names:?}\n"),
        };
        let advertise =
            (self.advertise).map_or(String::new(), |a| format!("advertise = \"{a}\"\n"));
        let text = format!(
            "[node]\n{aliases}host = {host:?}\nenvironment = \"test\"\ndata_dir = {data:?}\n\
             listen = \"{http}\"\n\n[cluster]\nbind = \"{udp}\"\njoin_timeout = \"{join_timeout}\"\n\
             {advertise}\n{sections}\n{quiet}",
        );
        fs::write(&path, text).unwrap();
        path
    }

    /// Builds a `hale` command with this node's namespace and environment.
    fn command(&self, args: &[&str]) -> Command {
        let hale = hale_command(args);
        let mut command = match &self.namespace {
            None => hale,
            Some(namespace) => {
                let mut command = Command::new("ip");
                command
                    .args(["netns", "exec", namespace])
                    .arg(hale.get_program());
                command.args(hale.get_args());
                for (name, value) in hale.get_envs() {
                    match value {
                        Some(value) => command.env(name, value),
                        None => command.env_remove(name),
                    };
                }
                command
            }
        };
        command.envs(self.env.iter().map(|(n, v)| (n, v)));
        command
    }

    /// Runs `hale init`.
    #[track_caller]
    pub fn init(&self) -> ProcessOutput {
        let mut command = self.command(&["init", "--config"]);
        run(command.arg(self.write_config()), WAIT_TIMEOUT)
    }

    fn start_command(&self) -> Command {
        let config = self.write_config();
        let mut args = vec![];
        match &self.start {
            Start::Node => args.push("node"),
            Start::Join(seeds, token) => {
                args.push("join");
                args.extend(seeds.iter().map(String::as_str));
                if let Some(token) = token {
                    args.extend(["--token", token]);
                }
            }
        }
        let mut command = self.command(&args);
        command.arg("--config").arg(config);
        command
    }

    /// Starts the node without waiting for readiness.
    ///
    /// # Panics
    /// If it is already running.
    #[track_caller]
    pub fn spawn(&mut self) {
        assert!(self.process.is_none(), "{} is already running", self.host);
        let mut command = self.start_command();
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.log_path())
            .unwrap();
        command.stdout(log.try_clone().unwrap()).stderr(log);
        self.process = Some(Guarded::spawn(&mut command));
    }

    /// Runs a node that is expected to exit, and returns its output.
    ///
    /// # Panics
    /// If it keeps running.
    #[track_caller]
    pub fn refuses_to_start(&self) -> ProcessOutput {
        run(&mut self.start_command(), WAIT_TIMEOUT)
    }

    /// Waits until the node is ready.
    ///
    /// # Panics
    /// If it exits or the wait times out.
    #[track_caller]
    pub fn ready(&mut self) {
        let (started_at, client) = (Instant::now(), self.anonymous_client());
        let mut last = String::new();
        loop {
            if let Ok(response) = client.send("GET", "/readyz", &[], b"") {
                if response.status == 200 {
                    return;
                }
                last = response.text();
            }
            let (host, log) = (&self.host, self.log_tail());
            if let Some(status) = self.process.as_mut().unwrap().exit_status() {
                panic!("{host} exited with {status} before it was ready\n{log}");
            }
            assert!(
                started_at.elapsed() < WAIT_TIMEOUT,
                "{host} was not ready in {WAIT_TIMEOUT:?}: {last}\n{log}"
            );
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Starts the node and waits until it is ready.
    #[track_caller]
    pub fn run(&mut self) {
        self.spawn();
        self.ready();
    }

    /// Returns whether the node was started and not stopped since.
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Kills the node with SIGKILL.
    ///
    /// # Panics
    /// If it is not running.
    pub fn kill9(&mut self) {
        self.process.take().unwrap().kill();
    }

    /// Stops the node with SIGTERM.
    ///
    /// # Panics
    /// If it is not running, or does not exit with 0 in time.
    #[track_caller]
    pub fn stop(&mut self) {
        let status = self.process.take().unwrap().stop(WAIT_TIMEOUT);
        assert!(
            status.is_some_and(|s| s.success()),
            "{} exited with {status:?}\n{}",
            self.host,
            self.log_tail()
        );
    }

    /// Waits until the node exits, and returns its exit code.
    ///
    /// # Panics
    /// If the wait times out.
    #[track_caller]
    pub fn wait_for_exit(&mut self, timeout: Duration) -> Option<i32> {
        let mut process = self.process.take().unwrap();
        let what = format!("{} exits", self.host);
        super::wait::wait_for(&what, timeout, || process.exit_status()).code()
    }

    /// Suspends the process, to simulate a hung machine.
    pub fn freeze(&self) {
        let process = self.process.as_ref().unwrap();
        process.signal(rustix::process::Signal::STOP);
    }

    /// Returns the ID of the running process.
    pub fn pid(&self) -> u32 {
        self.process.as_ref().unwrap().pid()
    }

    /// Resumes the suspended process.
    pub fn resume(&self) {
        let process = self.process.as_ref().unwrap();
        process.signal(rustix::process::Signal::CONT);
    }

    /// Returns a client without a token.
    pub fn anonymous_client(&self) -> Client {
        Client {
            addr: self.http,
            token: None,
        }
    }

    /// Returns a client with the node's token.
    pub fn client(&self) -> Client {
        let token = fs::read_to_string(self.data.join("api.token"));
        Client {
            addr: self.http,
            token: token.ok().map(|t| t.trim().to_owned()),
        }
    }

    /// Calls [`Client::get`] with the node's token.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        self.client().get(path)
    }

    /// Sends a GET request, and returns the body if the status is 200.
    pub fn get_ok(&self, path: &str) -> Option<Value> {
        let response = self.client().send("GET", path, &[], b"").ok()?;
        (response.status == 200).then(|| response.json())
    }

    /// Posts JSON, and returns the body if the status is 2xx.
    pub fn post_ok(&self, path: &str, body: &Value) -> Option<Value> {
        let json = [("content-type", "application/json")];
        let body = body.to_string();
        let response = self
            .client()
            .send("POST", path, &json, body.as_bytes())
            .ok()?;
        (200..300)
            .contains(&response.status)
            .then(|| serde_json::from_slice(&response.body).unwrap_or_default())
    }

    /// Calls [`Client::post`] with the node's token.
    #[track_caller]
    pub fn post(&self, path: &str, body: &Value) -> Value {
        self.client().post(path, body)
    }

    /// Returns the age of the node's copy of the ledger, in milliseconds.
    #[track_caller]
    pub fn ledger_age_ms(&self) -> u64 {
        let stale = self.client().try_get("/v1/leases?consistency=stale");
        assert_eq!(stale.status, 200, "{}", stale.text());
        stale.headers["hale-age-ms"].parse().unwrap()
    }

    /// Returns the node's local copy of the audit log, which may be stale.
    #[track_caller]
    pub fn chain(&self) -> Chain {
        Chain::read_stale(&self.client())
    }

    /// Runs a CLI command against this node, in its namespace.
    #[track_caller]
    pub fn cli(&self, args: &[&str]) -> ProcessOutput {
        let mut command = self.command(args);
        command.arg("--data-dir").arg(&self.data);
        run(&mut command, WAIT_TIMEOUT)
    }

    /// Returns the path of the node's log.
    pub fn log_path(&self) -> PathBuf {
        self.dir.join(format!("{}.log", self.host))
    }

    /// Returns the node's log.
    pub fn log(&self) -> String {
        let bytes = fs::read(self.log_path()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if std::thread::panicking() && self.log_path().exists() {
            let (mut err, log) = (std::io::stderr(), self.log_tail());
            let text = format_args!("the end of the log of {}:\n{log}\n", self.host).to_string();
            let _ = std::io::Write::write_all(&mut err, text.as_bytes());
        }
    }
}
