//! A real node: a `hale node` process with a configuration and a data directory of its own.

use super::chain::Chain;
use super::events::Events;
use super::http::Client;
use super::process::{Guarded, ProcessOutput, run};
use super::program::hale_command;
use super::scene::WAIT_TIMEOUT;
use super::scratch::{Scratch, free_port};
use serde_json::{Value, json};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

/// A node that can be started, stopped, killed and started again on the same data.
#[derive(Debug)]
pub struct Node {
    name: String,
    dir: PathBuf,
    addr: SocketAddr,
    settings: String,
    sections: String,
    process: Option<Guarded>,
}

impl Node {
    /// Creates a node without starting it. `sections` is the configuration after `[node]`.
    pub fn new(scratch: &Scratch, sections: &str) -> Self {
        Self::named(scratch, "node", sections)
    }

    /// Like [`Self::new`], for tests with several nodes.
    pub fn named(scratch: &Scratch, name: &str, sections: &str) -> Self {
        Self {
            name: name.to_owned(),
            dir: scratch.dir().to_owned(),
            addr: SocketAddr::from(([127, 0, 0, 1], free_port())),
            settings: String::new(),
            sections: sections.to_owned(),
            process: None,
        }
    }

    /// Adds lines to the `[node]` section, such as `tags = { … }`.
    pub fn with(mut self, settings: &str) -> Self {
        self.settings = settings.to_owned();
        self
    }

    /// Replaces the configuration after `[node]` for the next start.
    pub fn reconfigure(&mut self, sections: &str) {
        sections.clone_into(&mut self.sections);
    }

    /// Returns the configuration after `[node]`.
    pub fn sections(&self) -> &str {
        &self.sections
    }

    /// Starts the node and waits until it is ready.
    ///
    /// # Panics
    /// If it exits or the wait times out.
    #[track_caller]
    pub fn start(mut self) -> Self {
        self.start_again();
        self
    }

    /// Starts the node on its existing data.
    ///
    /// # Panics
    /// If it is already running, exits or is not ready in time.
    #[track_caller]
    pub fn start_again(&mut self) {
        if let Err(result) = self.try_start() {
            panic!("the node did not start: {result}");
        }
    }

    /// Starts the node and waits until it is ready.
    ///
    /// # Errors
    /// Returns the exit code and the log if the node exits instead.
    ///
    /// # Panics
    /// If it is already running or the wait times out.
    #[track_caller]
    pub fn try_start(&mut self) -> Result<(), ProcessOutput> {
        assert!(self.process.is_none(), "the node is already running");
        let config = self.write_config();
        let log_offset = self.log().len();
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.log_path())
            .unwrap();
        let mut command = hale_command(&["node", "--config"]);
        command
            .arg(&config)
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        let mut process = Guarded::spawn(&mut command);
        let (started_at, client) = (
            Instant::now(),
            Client {
                addr: self.addr,
                token: None,
            },
        );
        while !client
            .send("GET", "/readyz", &[], b"")
            .is_ok_and(|a| a.status == 200)
        {
            if let Some(status) = process.exit_status() {
                let stderr = self.log().get(log_offset..).unwrap_or_default().to_owned();
                let (stdout, took) = (String::new(), started_at.elapsed());
                return Err(ProcessOutput {
                    code: status.code(),
                    stdout,
                    stderr,
                    took,
                });
            }
            if started_at.elapsed() > WAIT_TIMEOUT {
                let last = client.send("GET", "/readyz", &[], b"").map(|a| a.text());
                panic!(
                    "the node was not ready in {WAIT_TIMEOUT:?}: {last:?}\n{}",
                    self.log_tail()
                );
            }
            std::thread::park_timeout(Duration::from_millis(20));
        }
        self.process = Some(process);
        Ok(())
    }

    /// Runs a node that is expected to exit during startup.
    ///
    /// # Panics
    /// If it starts.
    #[track_caller]
    pub fn refuses_to_start(&mut self) -> ProcessOutput {
        match self.try_start() {
            Err(result) => result,
            Ok(()) => panic!("the node started\n{}", self.log_tail()),
        }
    }

    fn write_config(&self) -> PathBuf {
        let path = self.dir.join(format!("{}.toml", self.name));
        let Self {
            settings,
            sections,
            addr,
            ..
        } = self;
        let data = self.data_dir();
        // Other load on the test machine must not open incidents.
        let quiet = ["system.*", "process.*"]
            .map(|s| format!("[[baseline.overrides]]\nseries = {s:?}\nignore = true\n"))
            .concat();
        let text = format!(
            "[node]\nhost = \"test-host\"\nenvironment = \"test\"\ndata_dir = {data:?}\n\
             listen = \"{addr}\"\n{settings}\n{sections}\n{quiet}",
        );
        fs::write(&path, text).unwrap();
        path
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join(format!("{}-data", self.name))
    }

    /// Returns the API address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns the process ID.
    ///
    /// # Panics
    /// If the node is not running.
    pub fn pid(&self) -> u32 {
        self.process.as_ref().unwrap().pid()
    }

    /// Returns whether the process is running.
    pub fn is_running(&mut self) -> bool {
        self.process
            .as_mut()
            .is_some_and(|p| p.exit_status().is_none())
    }

    /// Kills the node with SIGKILL.
    ///
    /// # Panics
    /// If it is not running.
    pub fn kill9(&mut self) {
        self.process.take().unwrap().kill();
    }

    /// Stops the node with SIGTERM. Returns `None` if it did not exit in time.
    ///
    /// # Panics
    /// If it is not running.
    pub fn stop(&mut self) -> Option<ExitStatus> {
        self.process.take().unwrap().stop(WAIT_TIMEOUT)
    }

    /// Returns a client with the node's token.
    ///
    /// # Panics
    /// If the node wrote none.
    pub fn client(&self) -> Client {
        Client {
            addr: self.addr,
            token: Some(self.token()),
        }
    }

    /// Returns the node's local API token.
    ///
    /// # Panics
    /// If there is none.
    pub fn token(&self) -> String {
        let path = self.data_dir().join("api.json");
        let api = fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
        let api: Value = serde_json::from_str(&api).unwrap();
        api["token"]
            .as_str()
            .expect("api.json holds a token")
            .to_owned()
    }

    /// Calls [`Client::get`] with the node's token.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        self.client().get(path)
    }

    /// Calls [`Client::post`] with the node's token.
    #[track_caller]
    pub fn post(&self, path: &str, body: &Value) -> Value {
        self.client().post(path, body)
    }

    /// Subscribes to the node's events.
    pub fn events(&self) -> Events {
        Events::follow(&self.client())
    }

    /// Reads the audit log.
    #[track_caller]
    pub fn chain(&self) -> Chain {
        Chain::read(&self.client())
    }

    /// Starts a manual run and approves it if necessary. Returns the response to the start.
    #[track_caller]
    pub fn run_playbook(&self, playbook: &str, service: &str) -> Value {
        let body = json!({ "service": service, "by": "a tester" });
        let run = self.post(&format!("/v1/playbooks/{playbook}/run"), &body);
        if let Some(approval) = run["approval"].as_str() {
            let approver = json!({ "by": "a tester" });
            self.post(&format!("/v1/approvals/{approval}/approve"), &approver);
        }
        run
    }

    /// Runs a CLI command against this node.
    #[track_caller]
    pub fn cli(&self, args: &[&str]) -> ProcessOutput {
        let mut command = hale_command(args);
        command.arg("--data-dir").arg(self.data_dir());
        run(&mut command, WAIT_TIMEOUT)
    }

    /// Returns the path of the node's log.
    pub fn log_path(&self) -> PathBuf {
        self.dir.join(format!("{}.log", self.name))
    }

    /// Returns the node's log.
    pub fn log(&self) -> String {
        fs::read(self.log_path()).map_or_else(
            |_| String::new(),
            |b| String::from_utf8_lossy(&b).into_owned(),
        )
    }

    fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    /// Returns the path of the configuration file.
    pub fn config_path(&self) -> PathBuf {
        Path::new(&self.dir).join(format!("{}.toml", self.name))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let mut err = std::io::stderr();
            let _ = std::io::Write::write_fmt(
                &mut err,
                format_args!(
                    "the end of the log of {}:\n{}\n",
                    self.name,
                    self.log_tail()
                ),
            );
        }
    }
}
