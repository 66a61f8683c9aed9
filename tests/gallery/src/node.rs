//! A host's node: `hale` under the shipped unit, and a client for its API.

use super::case::Expect;
use super::config;
use super::host::{Host, ProcessOutput};
use super::messages::Inbox;
use super::options::Options;
use super::plan::Run;
use super::recordings;
use super::rollback;
use super::stop;
use hale_harness::Client;
use serde_json::Value;
use std::cell::RefCell;
use std::fs;
use std::time::Duration;

/// Allows for a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const CLI_TIMEOUT: Duration = Duration::from_secs(40);
/// The pause between two looks at a node. More frequent requests would cost more than its own work.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The path of the node's log in the host.
pub(crate) const LOG: &str = "/gallery/node.log";

/// A node. It is reachable only from a thread that has joined its host's network.
#[derive(Debug)]
pub(crate) struct Node<'a> {
    pub(crate) host: &'a Host,
    client: Client,
    /// The audit entries that were read so far.
    entries: RefCell<Vec<Value>>,
    pub(crate) inbox: &'a Inbox,
}

impl<'a> Node<'a> {
    /// Starts the node and waits until it is ready.
    pub(crate) fn start(
        host: &'a Host,
        inbox: &'a Inbox,
        run: Run<'_>,
        options: &Options,
    ) -> Result<Self, String> {
        let unit = hale_harness::repository().join("deploy/systemd/hale.service");
        let unit = fs::read_to_string(&unit)
            .map_err(|e| format!("cannot read {}: {e}", unit.display()))?;
        let mut config = config::of(run, options.library.is_some())?;
        if let Some(url) = inbox.url() {
            config = config::with_webhook(run, &config, &host.url_of(url))?;
        }
        if let Some(url) = inbox.recorder_url() {
            config = config::with_signed_webhook(&config, "transcript", &host.url_of(url))?;
        }
        host.write("/etc/hale/hale.toml", &config)?;
        if run.case.spec.expect == Expect::RolledBack {
            let (name, text) = rollback::playbook(run.case)?;
            host.write(&format!("{}/{name}", rollback::PLAYBOOKS), &text)?;
        }
        host.write("/etc/systemd/system/hale.service", &unit)?;
        host.write(
            "/etc/systemd/system/hale.service.d/gallery.conf",
            &(drop_in() + &recordings::unit_setting(options)),
        )?;
        for argv in [
            &["systemctl", "daemon-reload"][..],
            // Earlier releases never report to systemd that they are ready.
            &["systemctl", "start", "--no-block", "hale"],
        ] {
            let ended = host.run(argv, READY_TIMEOUT)?;
            if !ended.success() {
                return Err(format!("cannot start the node: {}", ended.output));
            }
        }
        let addr = ([127, 0, 0, 1], 7117).into();
        let mut node = Self {
            host,
            inbox,
            client: Client { addr, token: None },
            entries: RefCell::default(),
        };
        stop::wait_for("the node is ready", host.stretch(READY_TIMEOUT), || {
            stop::sleep(host.request_delay()).ok()?;
            let response = node.client.send("GET", "/readyz", &[], b"").ok()?;
            (response.status == 200).then_some(())
        })?;
        let known = host.read("/var/lib/hale/api.json")?;
        let known: Value = serde_json::from_str(&known).map_err(|e| e.to_string())?;
        node.client.token = known["token"].as_str().map(str::to_owned);
        Ok(node)
    }

    /// Sends a GET request and parses the JSON response.
    pub(crate) fn get(&self, path: &str) -> Result<Value, String> {
        // Retries, because some faults drop connections and a busy node responds with 503.
        let response = stop::wait_for(
            &format!("the node responds to GET {path}"),
            self.host.stretch(RESPONSE_TIMEOUT),
            || {
                stop::sleep(self.host.request_delay()).ok()?;
                self.client
                    .send("GET", path, &[], b"")
                    .ok()
                    .filter(|r| r.status != 503)
            },
        )?;
        match response.status {
            200 => serde_json::from_slice(&response.body)
                .map_err(|e| format!("GET {path} returned invalid JSON: {e}")),
            status => Err(format!("GET {path} returned {status}: {}", response.text())),
        }
    }

    /// Returns the array `name` of a response.
    pub(crate) fn list(&self, path: &str, name: &str) -> Result<Vec<Value>, String> {
        Ok(self.get(path)?[name]
            .as_array()
            .cloned()
            .unwrap_or_default())
    }

    /// Returns the open and the resolved incidents.
    pub(crate) fn incidents(&self) -> Result<Vec<Value>, String> {
        self.list("/v1/incidents?state=all&limit=100", "incidents")
    }

    /// Returns the records of the audit log, in order.
    pub(crate) fn records(&self) -> Result<Vec<Value>, String> {
        let mut entries = self.entries.borrow_mut();
        loop {
            let page = self.get(&format!(
                "/v1/audit/entries?from={}&limit=500",
                entries.len()
            ))?;
            entries.extend(page["entries"].as_array().cloned().unwrap_or_default());
            if page["next"].is_null() {
                let records = entries.iter().filter(|e| e["kind"] == "record");
                return Ok(records.map(|e| e["body"].clone()).collect());
            }
        }
    }

    /// Runs `hale` in the host, as an operator would.
    pub(crate) fn cli(&self, args: &[&str]) -> Result<ProcessOutput, String> {
        self.host.run(&[&["hale"], args].concat(), CLI_TIMEOUT)
    }
}

/// Returns a drop-in that overrides the paths of the binary and the log in the shipped unit.
fn drop_in() -> String {
    format!(
        "[Service]\nExecStart=\nExecStart=/usr/local/bin/hale node --config /etc/hale/hale.toml\n\
         StandardOutput=append:{LOG}\nStandardError=append:{LOG}\nEnvironment=NO_COLOR=1\n"
    )
}
