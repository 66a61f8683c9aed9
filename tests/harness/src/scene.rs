//! A node that monitors a small web service, with playbooks that the test supplies.

use super::events::Events;
use super::node::Node;
use super::scratch::Scratch;
use super::service::Service;
use super::wait::wait_for;
use serde_json::Value;
use std::fmt::Write;
use std::time::Duration;

/// The default timeout of a wait. It only detects hangs, so it allows for a very busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// A node and its service. The node is dropped, and therefore killed, first.
#[derive(Debug)]
pub struct Scene {
    /// The node.
    pub node: Node,
    /// The monitored service.
    pub service: Service,
    /// The directory for the files of both.
    pub scratch: Scratch,
}

impl Scene {
    /// Creates a node that monitors the service `name`, without starting it. It loads only the
    /// playbooks in `scratch`, and runs any that matches at all. `extra` is appended to the
    /// configuration, and `settings` to its `[node]` section.
    pub fn prepare(name: &str, scratch: Scratch, extra: &str, settings: &str) -> Self {
        let service = Service::start(&scratch.path(&format!("{name}.broken")));
        std::fs::create_dir_all(scratch.path("playbooks")).unwrap();
        let mut sections = format!(
            "[telemetry]\ninterval = \"250ms\"\n\
             [[telemetry.health]]\nservice = \"{name}\"\nhttp = \"{}\"\ntimeout = \"1s\"\n",
            service.url()
        );
        if !extra.contains("[decision]") {
            sections.push_str("[decision]\nexecute_at = 0.05\nask_at = 0.05\n");
        }
        let directory = scratch.path("playbooks");
        // Library playbooks must not act on the test machine.
        let disabled = library_names();
        // The test's playbooks need not earn autonomy first.
        if !extra.contains("[decision.autonomy]") {
            sections.push_str("[decision.autonomy]\nnew = \"auto\"\n");
        }
        writeln!(
            sections,
            "[playbooks]\ndirectory = {directory:?}\ndisabled = {disabled:?}"
        )
        .ok();
        sections.push_str(extra);
        let node = Node::new(&scratch, &sections).with(settings);
        Self {
            node,
            service,
            scratch,
        }
    }

    /// Waits until the health check has a baseline.
    #[track_caller]
    pub fn learn(&self) {
        wait_for("the health check has a baseline", WAIT_TIMEOUT, || {
            let view = self
                .node
                .get("/v1/hosts/test-host/baselines?series=health.up");
            let samples = view["baselines"][0]["baseline"]["samples"].as_u64();
            samples.filter(|n| *n >= 10)
        });
    }

    /// Writes a script that appends its arguments as a line to the file `step_log`. Returns its path.
    pub fn note(scratch: &Scratch) -> String {
        scratch.script(
            "note",
            &format!("echo \"$*\" >> '{}'", scratch.text_path("did")),
        )
    }

    /// Returns the lines that steps have written to the file `step_log`.
    pub fn step_log(&self) -> Vec<String> {
        self.scratch.lines("did")
    }

    /// Subscribes to the node's events, then breaks the service.
    pub fn break_it(&self) -> Events {
        let events = self.node.events();
        self.service.break_it();
        events
    }

    /// Waits until no incident of a service is open.
    #[track_caller]
    pub fn wait_until_resolved(&self) {
        wait_for("the incident resolves", WAIT_TIMEOUT, || {
            let open = self.node.get("/v1/incidents");
            let mut open = open["incidents"].as_array().unwrap().iter();
            open.all(|incident| incident["service"].is_null())
                .then_some(())
        });
    }

    /// Waits for a pending approval request and returns it.
    #[track_caller]
    pub fn pending_approval(&self) -> Value {
        wait_for("approval is requested", WAIT_TIMEOUT, || {
            let waiting = self.node.get("/v1/approvals");
            waiting["approvals"].as_array().unwrap().first().cloned()
        })
    }

    /// Waits for the record of an incident of `service` and returns it.
    #[track_caller]
    pub fn record(&self, events: &mut Events, service: &str) -> Value {
        let recorded = events.recorded(service, WAIT_TIMEOUT);
        let incident = recorded.incident.unwrap().to_string();
        self.node.chain().record_of(&incident).clone()
    }

    /// Checks that no lease or grant is open and that the audit log verifies.
    ///
    /// # Panics
    /// If a check fails.
    #[track_caller]
    pub fn assert_nothing_is_left(&self) {
        assert_eq!(self.node.get("/v1/leases")["leases"], serde_json::json!([]));
        self.node.chain().assert_sound();
        let verified = self.node.get("/v1/audit/verify");
        assert_eq!(verified["valid"], true, "{verified:#}");
    }
}

/// Returns the names of the library's playbooks, taken from their file names.
pub fn library_names() -> Vec<String> {
    let mut names = vec![];
    let mut pending = Vec::from(
        ["playbooks/library", "playbooks/legacy"].map(|dir| crate::repository().join(dir)),
    );
    while let Some(dir) = pending.pop() {
        for entry in std::fs::read_dir(dir).unwrap().flatten() {
            let path = entry.path();
            if path.is_dir() {
                pending.push(path);
            } else if let Some(name) = path.file_stem() {
                names.push(name.to_string_lossy().into_owned());
            }
        }
    }
    names.sort();
    names
}
