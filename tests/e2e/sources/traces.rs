//! Trace evidence and the guard that spares a caller, with services that the OpenTelemetry SDK
//! traces: shop calls payments, which calls ledger. Only shop has a health check.

use hale_harness::{
    Guarded, Node, Playbook, Scratch, WAIT_TIMEOUT, check, command, free_port, library_names,
    skipped, wait_for, wait_until, webhook,
};
use serde_json::{Value, json};
use std::net::TcpStream;
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

const SERVICE: &str = "tests/gallery/cases/app/traced_downstream_fails/traced.py";
const BLAME: &str = "downstream ledger is failing (via payments)";
const TIMEOUT: Duration = Duration::from_secs(60);

struct Shop {
    node: Node,
    /// ledger, payments and shop.
    services: Vec<Guarded>,
    notices: mpsc::Receiver<String>,
    scratch: Scratch,
}

impl Shop {
    /// Starts the services and a node that has seen their spans, or skips the test.
    fn start(test: &str) -> Option<Self> {
        let python = std::env::home_dir()?.join(".cache/hale/otel/bin/python");
        if !python.exists() {
            skipped(
                test,
                "the OpenTelemetry SDK is not installed; run tests/run",
            );
            return None;
        }
        let (scratch, otlp) = (Scratch::new(), free_port());
        let (mut services, mut url) = (vec![], None);
        for name in ["ledger", "payments", "shop"] {
            let port = free_port();
            let mut service = Command::new(&python);
            let fault = scratch.text_path(&format!("{name}.fault"));
            service.arg(hale_harness::repository().join(SERVICE));
            service.args([name, &port.to_string(), &fault]);
            let endpoint = format!("http://127.0.0.1:{otlp}");
            service
                .env_clear()
                .env("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint);
            service.args(url.replace(format!("http://127.0.0.1:{port}/")));
            services.push(Guarded::spawn(&mut service));
            let is_up = || TcpStream::connect(("127.0.0.1", port)).is_ok();
            wait_until("the service listens", TIMEOUT, is_up);
        }
        let (webhook, notices) = webhook();
        let config = configure(&scratch, &url?, otlp, &webhook);
        let node = Node::new(&scratch, &config).start();
        wait_until("the graph has both edges", TIMEOUT, || {
            let all = node.get("/v1/hosts/test-host/baselines?series=trace.calls");
            let all = all.to_string();
            all.contains("payments") && all.contains("ledger") && all.contains("shop")
        });
        Some(Self {
            node,
            services,
            notices,
            scratch,
        })
    }

    fn incident(&self) -> Value {
        let all = self.node.get("/v1/incidents?state=all&service=shop");
        let id = all["incidents"][0]["id"].as_str().unwrap();
        self.node.get(&format!("/v1/incidents/{id}"))["incident"].clone()
    }

    /// Waits for the request to restart shop.
    fn request(&self) -> Value {
        wait_for("approval is requested", TIMEOUT, || {
            assert!(!self.is_restarted());
            let all = self.node.get("/v1/approvals");
            let mut all = all["approvals"].as_array()?.iter();
            all.find(|request| request["playbook"] == "shop_restart")
                .cloned()
        })
    }

    fn is_restarted(&self) -> bool {
        self.scratch.path("restarted").exists()
    }
}

/// Writes a playbook that restarts shop without any check, and returns the node's configuration.
fn configure(scratch: &Scratch, url: &str, otlp: u16, webhook: &str) -> String {
    let (fault, restarted) = (scratch.path("shop.fault"), scratch.path("restarted"));
    let restart = scratch.script("restart", &format!("rm -f {fault:?}; touch {restarted:?}"));
    Playbook::of("shop_restart", "shop")
        .step(command("restart", &["${service.restart_command}"]))
        .verify(check("restarted", "steps.restart.exit == 0"))
        .write(scratch);
    let (playbooks, disabled) = (scratch.path("playbooks"), library_names());
    format!(
        "[services.shop]\nhealth_url = {url:?}\nrestart_command = [{restart:?}]\n\
         [telemetry]\ninterval = \"250ms\"\n\
         [[telemetry.health]]\nservice = \"shop\"\nhttp = {url:?}\n\
         [telemetry.otlp]\nhttp = \"127.0.0.1:{otlp}\"\n\
         [decision]\nexecute_at = 0.05\nask_at = 0.05\n[decision.autonomy]\nnew = \"auto\"\n\
         [playbooks]\ndirectory = {playbooks:?}\ndisabled = {disabled:?}\n\
         [notify]\nwebhook_url = {webhook:?}\n"
    )
}

#[test]
fn a_caller_whose_downstream_fails_is_restarted_only_with_approval() {
    let Some(shop) = Shop::start("traces::a_caller_whose_downstream_fails") else {
        return;
    };
    // The spans have just been exported, so the check fails 5 s before the next ones arrive.
    shop.scratch.write("ledger.fault", "");
    let request = shop.request();
    let rationale = request["rationale"].as_str().unwrap();
    assert!(
        rationale.contains("restarting shop would not help"),
        "{rationale}"
    );
    let incident = wait_for("the incident names the end of the chain", TIMEOUT, || {
        Some(shop.incident()).filter(|i| i["traces"]["downstream"]["name"] == "ledger")
    });
    assert_eq!(incident["traces"]["downstream"]["via"], json!(["payments"]));
    let trace = incident["traces"]["trace_ids"][0].as_str().unwrap();
    let why = shop
        .node
        .cli(&["why", incident["id"].as_str().unwrap()])
        .stdout;
    let why = why.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(why.contains(BLAME) && why.contains(trace), "{why}");
    wait_for("a notice has the downstream and traces", TIMEOUT, || {
        let mut notices = shop.notices.try_iter();
        notices.find(|text| text.contains(BLAME) && text.contains("example traces"))
    });
    assert!(!shop.is_restarted());
    shop.node
        .cli(&["approve", request["id"].as_str().unwrap()])
        .succeeded();
    wait_until("shop is restarted", WAIT_TIMEOUT, || shop.is_restarted());
}

#[test]
fn a_caller_that_fails_by_itself_is_restarted() {
    let Some(shop) = Shop::start("traces::a_caller_that_fails_by_itself") else {
        return;
    };
    shop.scratch.write("shop.fault", "");
    wait_until("shop is restarted", TIMEOUT, || shop.is_restarted());
    let traces = &shop.incident()["traces"];
    assert!(
        traces["trace_ids"][0].is_string() && traces["downstream"].is_null(),
        "{traces}"
    );
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn a_caller_that_still_fails_after_its_downstream_has_recovered_is_restarted() {
    let Some(shop) = Shop::start("traces::a_caller_that_still_fails") else {
        return;
    };
    let fault = shop.scratch.write("ledger.fault", "");
    shop.request();
    shop.scratch.write("shop.fault", "");
    std::fs::remove_file(fault).unwrap();
    wait_until("shop is restarted", TIMEOUT, || shop.is_restarted());
    assert!(shop.incident()["traces"]["downstream"].is_null());
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn a_caller_that_crashes_while_its_downstream_fails_is_restarted() {
    let Some(mut shop) = Shop::start("traces::a_caller_that_crashes") else {
        return;
    };
    shop.scratch.write("ledger.fault", "");
    shop.request();
    shop.services[2].kill();
    wait_until("shop is restarted", TIMEOUT, || shop.is_restarted());
}
