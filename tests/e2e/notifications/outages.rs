//! An outage reaches a person in its own words, whatever else is open and without a quorum.

use hale_harness::{
    Fleet, Playbook, Scene, Scratch, Service, WAIT_TIMEOUT, check, command, free_port, wait_until,
    webhook,
};
use serde_json::{Value, json};
use std::net::UdpSocket;
use std::sync::mpsc::Receiver;
use std::time::Instant;

/// More than a host keeps open.
const MANY_INCIDENTS: usize = 45;

/// A signed webhook.
struct OnCall {
    url: String,
    requests: Receiver<String>,
    messages: Vec<Value>,
}

impl OnCall {
    fn start() -> Self {
        let (url, requests) = webhook();
        Self {
            url,
            requests,
            messages: vec![],
        }
    }

    fn config(&self) -> String {
        format!(
            "[notify]\ndeadline = '10s'\ngroup_wait = '100ms'\nevery_anomaly = false\ndigest = false\n\
             [notify.webhook.oncall]\nurl = '{}'\nsecret = 'unverified'\n",
            self.url
        )
    }

    /// Waits for a message whose fields contain these texts.
    #[track_caller]
    fn message(&mut self, fields: &[(&str, &str)]) -> Value {
        let matches = |message: &&Value| {
            let mut fields = fields.iter();
            fields.all(|&(key, text)| message[key].as_str().is_some_and(|v| v.contains(text)))
        };
        let started_at = Instant::now();
        loop {
            if let Some(message) = self.messages.iter().find(matches) {
                return message.clone();
            }
            let left = (2 * WAIT_TIMEOUT).saturating_sub(started_at.elapsed());
            let Ok(request) = self.requests.recv_timeout(left) else {
                panic!("no message has {fields:?}: {:#}", json!(self.messages));
            };
            let (_, body) = request.split_once("\r\n\r\n").unwrap();
            self.messages.push(serde_json::from_str(body).unwrap());
        }
    }
}

/// Starts a node that checks the service `billing`.
fn scene(scratch: Scratch, config: &str) -> Scene {
    let mut scene = Scene::prepare("billing", scratch, config, "");
    scene.node.start_again();
    scene.learn();
    scene
}

/// Writes a playbook that repairs `billing`.
fn write_repair(scratch: &Scratch) {
    let broken = scratch.text_path("billing.broken");
    Playbook::of("billing_revive", "billing")
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(scratch);
}

/// Posts a warning as Alertmanager does.
fn warn(scene: &Scene, mut labels: Value, summary: &str) {
    labels["instance"] = json!("test-host");
    labels["severity"] = json!("warning");
    let alert = json!({"status": "firing", "labels": labels, "annotations": {"summary": summary}});
    let body = json!({ "alerts": [alert] });
    scene.node.post("/v1/alerts/alertmanager", &body);
}

#[test]
fn an_acknowledged_warning_hides_neither_a_new_alert_nor_an_outage() {
    let (mut on_call, mut at_night) = (OnCall::start(), OnCall::start());
    let route = format!(
        "[notify.webhook.night]\nurl = '{}'\nsecret = 'unverified'\n\
         [[notify.routes]]\nto = ['webhook.night']\nseverity = ['critical']\n",
        at_night.url
    );
    let scene = scene(Scratch::new(), &(on_call.config() + &route));
    for queue in ["invoices", "refunds"] {
        let labels = json!({"alertname": "QueueGrows", "service": "billing", "queue": queue});
        let summary = format!("{queue} has 1200 entries");
        warn(&scene, labels, &summary);
        let warning = on_call.message(&[("summary", summary.as_str()), ("urgency", "notice")]);
        let alert = warning["alert"].as_str().unwrap();
        scene.node.cli(&["ack", alert]).succeeded();
    }

    scene.service.break_it();
    let page = on_call.message(&[("service", "billing"), ("urgency", "page")]);
    assert_eq!(page["severity"], "critical");
    at_night.message(&[("service", "billing"), ("title", "503")]);
    assert!(at_night.messages.iter().all(|m| m["severity"] != "warning"));
    wait_until("the outage has its own record", WAIT_TIMEOUT, || {
        let records = scene.node.get("/v1/audit/entries?kind=record");
        records.to_string().contains("HTTP 503")
    });
    let path = format!("/v1/incidents/{}", page["incident"].as_str().unwrap());
    let shown = scene.node.get(&path);
    for title in [&page["title"], &shown["incident"]["title"]] {
        let title = title.as_str().unwrap();
        assert!(title.contains("503") && !title.contains("1200"), "{title}");
    }
}

#[test]
fn an_outage_is_fixed_and_notified_at_the_limit_of_open_incidents() {
    let (mut on_call, scratch) = (OnCall::start(), Scratch::new());
    write_repair(&scratch);
    let scene = scene(scratch, &on_call.config());
    for n in 0..MANY_INCIDENTS {
        let labels = json!({"alertname": "DomainExpires", "service": format!("tenant{n}")});
        warn(&scene, labels, "the domain expires in 3 weeks");
    }
    on_call.message(&[("summary", "limit")]);
    wait_until("the status shows waiting signals", WAIT_TIMEOUT, || {
        let status = scene.node.cli(&["status"]).stdout;
        let mut lines = status.lines();
        lines.any(|line| line.contains("signals") && line.contains("wait"))
    });

    scene.service.break_it();
    on_call.message(&[("service", "billing"), ("outcome", "success")]);
    assert!(!scene.service.is_broken());
    let summaries = on_call.messages.iter().map(|m| m["summary"].to_string());
    assert_eq!(summaries.filter(|s| s.contains("limit")).count(), 1);
}

#[test]
fn messages_keep_numbers_paths_and_the_sending_host_but_no_secret() {
    let (mut on_call, port) = (OnCall::start(), free_port());
    let syslog = format!("[telemetry.syslog]\nudp = '127.0.0.1:{port}'\n");
    let scene = scene(Scratch::new(), &(on_call.config() + &syslog));
    let alerts = [
        ("KeyAges", "the signing key expires in 17 days"),
        ("CopyLags", "/data/scans on 198.51.100.4 lags by 3.75 h"),
    ];
    for (name, text) in alerts {
        let summary = format!("{text}, password=hunter2");
        warn(&scene, json!({ "alertname": name }), &summary);
    }
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for _ in 0..4 {
        let line = b"<11>Jun 19 08:30:00 ups-3 powerd: battery 2 is at 14 %";
        socket.send_to(line, ("127.0.0.1", port)).unwrap();
    }

    for (_, text) in alerts {
        let message = on_call.message(&[("summary", text)]).to_string();
        assert!(!message.contains("hunter2"), "{message}");
    }
    let logged = on_call.message(&[("summary", "battery 2 is at 14 %"), ("summary", "ups-3")]);
    let incident = logged["incident"].as_str().unwrap();
    let why = scene.node.cli(&["why", incident]).stdout;
    assert!(why.contains("ups-3"), "{why}");
}

#[test]
fn a_dependent_on_another_node_joins_the_alert_until_it_outlasts_the_cause() {
    let (mut on_call, mut fleet) = (OnCall::start(), Fleet::new(None));
    let [stock, billing] =
        ["stock.broken", "billing.broken"].map(|file| Service::start(&fleet.scratch.path(file)));
    // The deadline leaves a busy machine enough time to find the cause.
    let notify = on_call.config().replace("'10s'", "'30s'");
    let config = |name: &str, service: &Service| {
        format!(
            "{notify}[services.{name}]\nhealth_url = '{}'\n",
            service.url()
        )
    };
    fleet.members[0].sections += &config("stock", &stock);
    fleet.found();
    let second = fleet.add(fleet.joining());
    fleet.members[second].sections += &config("billing", &billing);
    fleet.members[second].sections += "depends_on = ['stock@host-1']\n";
    fleet.members[second].run();
    wait_until("both checks have passed", WAIT_TIMEOUT, || {
        stock.requests().min(billing.requests()) >= 5
    });

    stock.break_it();
    billing.break_it();
    let page = on_call.message(&[("urgency", "page")]);
    assert!(
        page["summary"].to_string().contains("stock on host-1"),
        "{page:#}"
    );
    wait_until("both incidents have that alert", WAIT_TIMEOUT, || {
        let open = fleet.members[0].get("/v1/incidents");
        let rows = open["incidents"].as_array().unwrap().iter();
        rows.filter(|row| row["alert"] == page["alert"]).count() == 2
    });

    std::fs::remove_file(&stock.broken).unwrap();
    let own = on_call.message(&[("urgency", "page"), ("summary", "billing on host-2")]);
    assert_ne!(own["alert"], page["alert"]);
    let wakes = |m: &&Value| m["type"] == "alert.triggered" || m["worse"] == true;
    let pages = on_call.messages.iter().filter(|m| m["urgency"] == "page");
    let pages = pages.filter(wakes);
    assert_eq!(pages.count(), 2, "{:#}", json!(on_call.messages));
}

#[test]
fn an_outage_pages_and_resolves_without_a_quorum() {
    let (mut on_call, mut fleet) = (OnCall::start(), Fleet::new(None));
    write_repair(&fleet.scratch);
    let service = Service::start(&fleet.scratch.path("billing.broken"));
    fleet.members[0].sections += &format!(
        "[decision]\nexecute_at = 0.05\nask_at = 0.05\nautonomy.new = 'auto'\n\
         [[telemetry.health]]\nservice = 'billing'\nhttp = '{}'\ntimeout = '10s'\n{}",
        service.url(),
        on_call.config()
    );
    fleet.found();
    fleet.grow(2);
    fleet.settle();
    wait_until("the check has passed", WAIT_TIMEOUT, || {
        service.requests() >= 3
    });
    fleet.members[1].kill9();
    fleet.members[2].kill9();

    service.break_it();
    let page = on_call.message(&[("service", "billing"), ("urgency", "page")]);
    assert!(page["title"].to_string().contains("503"), "{page:#}");
    assert!(service.is_broken(), "a minority must not act");
    std::fs::remove_file(&service.broken).unwrap();
    let end = on_call.message(&[("service", "billing"), ("type", "alert.resolved")]);
    assert_eq!(end["alert"], page["alert"]);
}
