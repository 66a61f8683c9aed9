//! Notifications of real nodes, sent to mocks of Slack, PagerDuty and webhooks.

mod receivers;

use hale_harness::{
    Fleet, Member, Playbook, ProcessOutput, SETTLE_TIMEOUT, Scene, Scratch, Service, WAIT_TIMEOUT,
    check, command, hale, pause, wait_for, wait_until,
};
use receivers::{Receivers, SECRET};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const POST_MESSAGE: &str = "/api/chat.postMessage";

#[track_caller]
fn json_of(ended: ProcessOutput) -> Value {
    assert_eq!(ended.code, Some(0), "{ended:?}");
    serde_json::from_str(&ended.stdout).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// A cluster in which each host has its own service `shop`, whose repair needs approval.
struct Shops {
    fleet: Fleet,
    services: Vec<Service>,
    receivers: Receivers,
}

impl Shops {
    fn start(hosts: usize, interval: &str) -> Self {
        let (mut fleet, receivers) = (Fleet::new(None), Receivers::start());
        let repaired = fleet.scratch.text_path("repaired");
        Playbook::of("shop_revive", "shop")
            .not_idempotent()
            .step(command("repair", &["/usr/bin/touch", &repaired]))
            .verify(check("repaired", "steps.repair.exit == 0"))
            .write(&fleet.scratch);
        let mut services = vec![];
        let mut watch = |fleet: &mut Fleet, n: usize| {
            let service = Service::start(&fleet.scratch.path(&format!("{n}.broken")));
            let member = &mut fleet.members[n];
            member.sections = member.sections.replace("\"2s\"", &format!("{interval:?}"))
                + "[decision]\nexecute_at = 0.05\nask_at = 0.05\n"
                + "[[telemetry.health]]\nservice = \"shop\"\ntimeout = \"10s\"\n"
                + &format!("http = {:?}\n{}", service.url(), receivers.config());
            services.push(service);
        };
        watch(&mut fleet, 0);
        fleet.found();
        for batch in Vec::from_iter(1..hosts).chunks(4) {
            for _ in batch {
                let n = fleet.add(fleet.joining());
                watch(&mut fleet, n);
                fleet.members[n].spawn();
            }
            batch.iter().for_each(|n| fleet.members[*n].ready());
        }
        fleet.settle();
        for member in fleet.running() {
            let path = format!("/v1/hosts/{}/baselines?series=health.up", member.host);
            wait_until(
                "the health check has a baseline",
                2 * SETTLE_TIMEOUT,
                || member.get(&path)["baselines"][0]["baseline"]["samples"].as_u64() >= Some(10),
            );
        }
        Self {
            fleet,
            services,
            receivers,
        }
    }

    fn any(&self) -> &Member {
        self.fleet.running().next().unwrap()
    }

    fn heal(&self, n: usize) {
        std::fs::remove_file(&self.services[n].broken).unwrap();
    }

    /// Waits until the alert about `shop` is open on so many hosts, and returns it.
    #[track_caller]
    fn alert_on(&self, hosts: usize) -> Value {
        wait_for(
            &format!("{hosts} hosts need a person"),
            2 * SETTLE_TIMEOUT,
            || {
                let alerts = self.any().get_ok("/v1/alerts")?;
                let mut alerts = list(&alerts["alerts"]).iter();
                let alert = alerts.find(|alert| alert["service"] == "shop");
                let open = alert.map_or(0, |alert| list(&alert["hosts"]).len());
                (open == hosts).then(|| alert.cloned().unwrap_or_default())
            },
        )
    }

    #[track_caller]
    fn wait_until_delivered(&self) {
        wait_until("every queue is empty", 2 * SETTLE_TIMEOUT, || {
            self.any().get_ok("/v1/alerts").is_some()
                && self.fleet.running().all(|member| {
                    let notifiers = member.get("/v1/notifiers");
                    list(&notifiers["notifiers"])
                        .iter()
                        .all(|n| n["queued"] == 0)
                })
        });
    }

    /// Returns the events that PagerDuty received for `shop`.
    fn pages(&self) -> Vec<String> {
        let triggers = self
            .receivers
            .accepted("/v2/enqueue", "\"component\":\"shop\"");
        let keys = triggers.iter().map(|t| t["dedup_key"].as_str().unwrap());
        let keys: BTreeSet<_> = keys.collect();
        let events = keys
            .iter()
            .flat_map(|key| self.receivers.accepted("/v2/enqueue", key));
        events
            .map(|e| e["event_action"].as_str().unwrap().into())
            .collect()
    }

    /// Runs a playbook manually, and waits until its result is queued in the ledger.
    fn run_manually(&self, node: usize, name: &str) {
        let queued = || {
            let notifiers = self.fleet.members[(node + 1) % 3].get_ok("/v1/notifiers");
            let notifiers = notifiers.or_else(|| self.fleet.members[node].get_ok("/v1/notifiers"));
            list(&notifiers.unwrap()["notifiers"]).last().unwrap()["queued"].as_u64()
        };
        let before = queued();
        wait_for("the run starts", WAIT_TIMEOUT, || {
            self.fleet.hold(node, name)
        });
        self.fleet.wait_until_idle();
        wait_until("its result is queued", WAIT_TIMEOUT, || queued() > before);
    }
}

/// Breaks 3 hosts while every receiver is down for at least `outage`, and kills the sender.
fn survive_an_outage(outage: Duration) {
    let mut shops = Shops::start(3, "250ms");
    let leader = shops.fleet.leader();
    let (a, b) = ((leader + 1) % 3, (leader + 2) % 3);
    wait_until("the leader connects to Slack", WAIT_TIMEOUT, || {
        shops.receivers.connections() > 0
    });
    let connections = shops.receivers.connections();

    shops.receivers.set_down(true);
    let started_at = Instant::now();
    shops.services.iter().for_each(Service::break_it);
    shops.run_manually(leader, "a");
    let alert = shops.alert_on(3);
    wait_until("the leader fails to send", WAIT_TIMEOUT, || {
        let notifiers = shops.fleet.members[leader].get("/v1/notifiers");
        list(&notifiers["notifiers"])
            .iter()
            .all(|n| n["error"].is_string())
    });
    shops.fleet.members[leader].kill9();
    wait_until("another node leads", SETTLE_TIMEOUT, || {
        shops.fleet.agreed_leader().is_some_and(|new| new != leader)
    });
    let mut runs = 1;
    while started_at.elapsed() < outage {
        shops.run_manually(a, "b");
        runs += 1;
        pause(Duration::from_secs(20));
    }
    shops.receivers.set_down(false);
    shops.wait_until_delivered();

    let receivers = &shops.receivers;
    for path in ["/hook", "/text", POST_MESSAGE] {
        assert_eq!(receivers.accepted(path, "hold_").len(), runs, "{path}");
    }
    let hooks = receivers.accepted("/hook", "\"service\":\"shop\"");
    assert_eq!(hooks.len(), 1, "{hooks:#?}");
    assert_eq!(hooks[0]["type"], "alert.triggered");
    assert_eq!(hooks[0]["host_count"], 3);
    let texts = receivers.accepted("/text", "shop_revive");
    let text = texts[0]["text"].as_str().unwrap();
    assert!(text.contains("Approval required* on 3 hosts"), "{text}");
    assert!(
        text.contains("/usr/bin/touch") && texts.len() == 1,
        "{text}"
    );
    assert_eq!(shops.pages(), ["trigger"]);
    let requests = receivers.accepted(POST_MESSAGE, "hale_approve");
    let threads: Vec<_> = requests.iter().map(|m| &m["thread_ts"]).collect();
    let root = &requests[0]["ts"];
    assert_eq!(threads, [&Value::Null, root, root]);

    let id = alert["id"].as_str().unwrap();
    let acked = json_of(shops.fleet.members[b].cli(&["ack", id, "--reason", "on it", "--json"]));
    assert!(acked["acknowledged"]["by"].is_string());
    wait_until("the new leader connects to Slack", SETTLE_TIMEOUT, || {
        receivers.connections() > connections
    });
    let host = format!("required on {}", shops.fleet.members[a].host);
    approve_in_slack(&shops, &receivers.accepted(POST_MESSAGE, &host)[0]);

    shops.heal(a);
    shops.heal(b);
    shops.alert_on(1);
    shops.wait_until_delivered();
    assert_eq!(shops.pages(), ["trigger", "acknowledge"]);

    // The killed host recovers while it is down.
    shops.heal(leader);
    shops.fleet.members[leader].run();
    shops.alert_on(0);
    shops.wait_until_delivered();
    assert_eq!(shops.pages().last().unwrap(), "resolve");
    // The approved fix is the one closing message.
    let recovered = shops
        .receivers
        .accepted(POST_MESSAGE, "Resolved on 3 hosts");
    assert_eq!((recovered.len(), &recovered[0]["thread_ts"]), (1, root));
    for member in &shops.fleet.members {
        assert!(!member.log().contains(SECRET));
    }
}

fn approve_in_slack(shops: &Shops, request: &Value) {
    let receivers = &shops.receivers;
    let repaired = shops.fleet.scratch.path("repaired");
    for (user, why) in [("UNOBODY", "has no role"), ("UVIEW", "needs approver")] {
        receivers.click(user, request, "Approve");
        wait_until(why, WAIT_TIMEOUT, || {
            !receivers
                .accepted("/api/chat.postEphemeral", why)
                .is_empty()
        });
    }
    assert!(!repaired.exists());
    receivers.click("UADA", request, "Approve");
    let updated = wait_for("the message shows the answer", WAIT_TIMEOUT, || {
        receivers
            .accepted("/api/chat.update", "Approved by ada")
            .pop()
    });
    assert!(updated["ts"] == request["ts"] && !updated.to_string().contains("hale_approve"));
    wait_until("the playbook runs", WAIT_TIMEOUT, || repaired.exists());
    let entries = shops.any().get("/v1/audit/entries?kind=approval");
    let mut actors = list(&entries["entries"])
        .iter()
        .map(|e| &e["body"]["actor"]);
    let actor = actors.find(|actor| actor["method"] == "slack").unwrap();
    assert!(
        actor["name"] == "ada" && actor["subject"] == "UADA",
        "{actor}"
    );
}

#[test]
fn every_notification_arrives_after_an_outage_and_the_senders_death() {
    survive_an_outage(Duration::ZERO);
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn every_notification_arrives_after_an_outage_of_10_minutes() {
    survive_an_outage(Duration::from_secs(600));
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn fifty_hosts_with_the_same_fault_produce_one_page() {
    let shops = Shops::start(50, "2s");
    shops.services.iter().for_each(Service::break_it);
    shops.alert_on(50);
    (0..49).for_each(|n| shops.heal(n));
    shops.alert_on(1);
    shops.wait_until_delivered();
    assert_eq!(shops.pages(), ["trigger"]);
    shops.heal(49);
    shops.alert_on(0);
    shops.wait_until_delivered();
    assert_eq!(shops.pages(), ["trigger", "resolve"]);
    let hooks = shops.receivers.accepted("/hook", "\"service\":\"shop\"");
    // Hosts that join after the page are named in updates, which wake no one.
    let is_update = |hook: &Value| hook["type"] == "alert.updated" && hook["worse"] == false;
    let types: Vec<_> = hooks
        .iter()
        .filter(|hook| !is_update(hook))
        .map(|hook| &hook["type"])
        .collect();
    assert_eq!(types, ["alert.triggered", "alert.resolved"]);
}

/// Starts a node that repairs the service `echo`, with approval or without.
fn scene(receivers: &Receivers, needs_approval: bool, routes: &str) -> Scene {
    let scratch = Scratch::new();
    let broken = scratch.text_path("echo.broken");
    let playbook = Playbook::of("echo_revive", "echo")
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("repaired", "steps.repair.exit == 0"));
    match needs_approval {
        true => playbook.not_idempotent().write(&scratch),
        false => playbook.write(&scratch),
    };
    let config = receivers.config() + routes;
    let mut scene = Scene::prepare("echo", scratch, &config, "tags = { team = \"a\" }");
    scene.node.start_again();
    scene.learn();
    scene
}

fn has_metric(scene: &Scene, line: &str) -> bool {
    let metrics = scene.node.client().try_get("/metrics").text();
    metrics.lines().any(|metric| metric == line)
}

#[test]
fn notifiers_are_tested_and_an_unattended_fix_is_a_routed_change_event() {
    let receivers = Receivers::start();
    let routes = "[[notify.routes]]\nto = [\"pagerduty.oncall\"]\ntags = { team = \"a\" }\n\
        outcome = [\"success\"]\n\
        [[notify.routes]]\nto = [\"webhook.main\"]\noutcome = [\"failed\"]\n";
    let mut scene = scene(&receivers, false, routes);
    let results = json_of(scene.node.cli(&["notify", "test", "--json"]));
    assert_eq!(list(&results).len(), 4);
    for path in ["/hook", "/text", "/v2/enqueue", POST_MESSAGE] {
        assert_eq!(receivers.accepted(path, "").len(), 2, "{path}");
    }
    let unknown = scene.node.cli(&["notify", "test", "slack.typo"]);
    assert!(
        unknown.stderr.contains("slack.typo not found"),
        "{unknown:?}"
    );
    receivers.clear();

    wait_until("Slack is connected", WAIT_TIMEOUT, || {
        receivers.connections() == 1
    });
    receivers.push(&json!({"type": "interactive", "envelope_id": "1", "payload": [null]}));
    receivers.push(&json!({"type": "disconnect", "reason": "refresh_requested"}));
    wait_until("Slack is reconnected", WAIT_TIMEOUT, || {
        receivers.connections() == 2
    });

    receivers.set_down(true);
    let failed = scene.node.cli(&["notify", "test", "webhook_url"]);
    assert!(
        failed.code == Some(1) && failed.stdout.contains("503"),
        "{failed:?}"
    );
    scene.service.break_it();
    let queued = r#"hale_notifications_queued{notifier="pagerduty.oncall",outbox="cluster"} 1"#;
    wait_until("the fix is queued", WAIT_TIMEOUT, || {
        has_metric(&scene, queued)
    });
    scene.node.kill9();
    receivers.set_down(false);
    scene.node.start_again();
    for path in ["/v2/change/enqueue", "/text", POST_MESSAGE] {
        wait_until(path, WAIT_TIMEOUT, || {
            !receivers.accepted(path, "echo_revive").is_empty()
        });
    }
    assert!(receivers.accepted("/hook", "echo").is_empty());
    assert!(receivers.accepted("/v2/enqueue", "echo").is_empty());
}

#[test]
fn a_request_that_is_too_long_for_slack_arrives_shorter_and_can_be_approved() {
    let (receivers, scratch) = (Receivers::start(), Scratch::new());
    let mut playbook = Playbook::of("echo_revive", "echo").not_idempotent();
    for n in 0..30 {
        let argument = format!("argument {n} ").repeat(12);
        playbook = playbook.step(command(&format!("step_{n}"), &["/bin/echo", &argument]));
    }
    playbook
        .step(command(
            "repair",
            &["/bin/rm", "-f", &scratch.text_path("echo.broken")],
        ))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(&scratch);
    receivers.limit_messages(2800);
    let mut scene = Scene::prepare("echo", scratch, &receivers.config(), "");
    scene.node.start_again();
    scene.learn();
    scene.service.break_it();
    let [request, _] = [POST_MESSAGE, "/text"].map(|path| {
        let message = wait_for(path, 2 * SETTLE_TIMEOUT, || {
            receivers.accepted(path, "Approval required").pop()
        });
        for kept in ["may not show everything that will run", "`hale approve a"] {
            assert!(message.to_string().contains(kept), "{message}");
        }
        message
    });

    wait_until("Slack is connected", WAIT_TIMEOUT, || {
        receivers.connections() == 1
    });
    // The message that Slack returns with a click now exceeds the limit, even without its buttons.
    let mut grown = request.clone();
    let padding =
        json!({"type": "section", "text": {"type": "plain_text", "text": "x".repeat(2900)}});
    grown["blocks"].as_array_mut().unwrap().insert(1, padding);
    receivers.click("UADA", &grown, "Approve");
    let updated = wait_for("the message shows the answer", WAIT_TIMEOUT, || {
        receivers
            .accepted("/api/chat.update", "Approved by ada")
            .pop()
    });
    assert!(!updated.to_string().contains("hale_approve"), "{updated}");
}

#[test]
fn a_request_can_be_approved_for_good_in_slack() {
    let (receivers, scratch) = (Receivers::start(), Scratch::new());
    let broken = scratch.text_path("echo.broken");
    Playbook::of("echo_revive", "echo")
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(&scratch);
    let config = format!("[decision.autonomy]\nnew = \"ask\"\n{}", receivers.config());
    let mut scene = Scene::prepare("echo", scratch, &config, "");
    scene.node.start_again();
    scene.learn();
    scene.service.break_it();

    let request = wait_for("the request", 2 * SETTLE_TIMEOUT, || {
        receivers.accepted(POST_MESSAGE, "Approve always").pop()
    });
    wait_until("Slack is connected", WAIT_TIMEOUT, || {
        receivers.connections() == 1
    });
    receivers.click("UADA", &request, "Approve always");
    wait_until("ada's approval stands", WAIT_TIMEOUT, || {
        let listed = &scene.node.get("/v1/standing-approvals")["standing_approvals"][0];
        listed["state"] == "active" && listed["approvers"][0]["name"] == "ada"
    });
}

#[test]
fn a_page_that_pagerduty_refuses_shows_why_and_is_sent_with_the_corrected_key() {
    let (receivers, keys) = (Receivers::start(), Scratch::new());
    let file = keys.write("key", format!("wrong-{SECRET}"));
    let config = receivers.config().replace(
        &format!("\"key-{SECRET}\""),
        &format!("{{ file = {file:?} }}"),
    );
    let mut scene = Scene::prepare("echo", Scratch::new(), &config, "");
    scene.node.start_again();
    scene.learn();
    scene.service.break_it();
    for command in ["ls", "test"] {
        let shown = wait_for("the reason is shown", 2 * SETTLE_TIMEOUT, || {
            let shown = scene.node.cli(&["notify", command]).stdout;
            shown.contains("Invalid routing key").then_some(shown)
        });
        assert!(!shown.contains(SECRET), "{shown}");
    }
    keys.write("key", format!("key-{SECRET}"));
    scene.node.kill9();
    scene.node.start_again();
    wait_for("the page is sent", WAIT_TIMEOUT, || {
        receivers.accepted("/v2/enqueue", "echo").pop()
    });
}

#[test]
fn a_silence_withholds_a_page_until_it_ends_and_is_audited() {
    let receivers = Receivers::start();
    let scene = scene(&receivers, true, "");
    let cli = |line: &str| scene.node.cli(&line.split(' ').collect::<Vec<_>>());
    let run = |line: &str| json_of(cli(&format!("{line} --json")));
    for (line, why) in [
        ("silence add --host typo --for 1h --reason x", "not in this"),
        ("silence add --for 31d --reason x", "from 1s to 30d"),
        ("silence rm sil_0", "not found"),
        ("ack alr_0", "not found"),
    ] {
        let ended = cli(line);
        assert!(
            ended.code != Some(0) && ended.stderr.contains(why),
            "{ended:?}"
        );
    }
    let silence = run("silence add --service echo --tag team=a --for 1h --reason password=hunter2");
    assert!(!silence.to_string().contains("hunter2"));
    assert_eq!(run("silence ls"), json!([silence]));
    scene.service.break_it();
    let silenced = r#"hale_notifications_silenced_total{outbox="cluster"} 1"#;
    wait_until("the page is withheld", WAIT_TIMEOUT, || {
        has_metric(&scene, silenced)
    });
    assert!(receivers.accepted("/", "echo").is_empty());

    run("silence add --service other --for 1s --reason expires");
    run(&format!("silence rm {}", silence["id"].as_str().unwrap()));
    let page = wait_for("the page is sent", WAIT_TIMEOUT, || {
        receivers.accepted("/hook", "echo").pop()
    });
    wait_until("the silence expires", WAIT_TIMEOUT, || {
        run("silence ls") == json!([])
    });
    assert!(cli("ack").stdout.contains(page["alert"].as_str().unwrap()));
    run(&format!(
        "ack {} --resolve",
        page["incident"].as_str().unwrap()
    ));
    wait_for("the page is resolved", WAIT_TIMEOUT, || {
        receivers.accepted("/v2/enqueue", "\"resolve\"").pop()
    });

    let logged = scene.node.get("/v1/audit/entries?kind=notification");
    let actions = list(&logged["entries"])
        .iter()
        .map(|e| &e["body"]["action"]);
    let expected = ["silence", "silence", "unsilence", "resolve"];
    assert_eq!(actions.collect::<Vec<_>>(), expected);
    let export = scene.scratch.text_path("audit.jsonl");
    run(&format!("audit export {export}"));
    assert_eq!(hale(&["audit", "verify", &export]).code, Some(0));
}
