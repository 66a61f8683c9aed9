//! Real nodes notify a webhook of faults of the cluster, and of incidents that do not recover.

use hale_harness::{
    Disk, Fleet, Member, Playbook, Scene, Scratch, WAIT_TIMEOUT, check, command, skipped, wait_for,
    wait_until,
};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Some faults must last 60 to 90 s before they page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(180);
const DOWN: &str = "the host is down";
const NO_QUORUM: &str = "lost its quorum";

/// An HTTP server that keeps the path and body of each request.
struct Webhook {
    url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Webhook {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests: Arc<Mutex<Vec<String>>> = Arc::default();
        let received = Arc::clone(&requests);
        std::thread::spawn(move || {
            let served = listener.incoming().flatten().filter_map(serve);
            served.for_each(|request| received.lock().unwrap().push(request));
        });
        Self { url, requests }
    }

    fn config(&self) -> String {
        let url = &self.url;
        format!(
            "[notify]\ndigest = false\nwebhook_url = \"{url}/page\"\n\
             [heartbeat]\nurl = \"{url}/beat\"\ninterval = \"1s\"\n"
        )
    }

    fn with(&self, text: &str) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        let matching = requests.iter().filter(|request| request.contains(text));
        matching.cloned().collect()
    }

    /// Waits for the `n`th request that contains `text`.
    #[track_caller]
    fn nth(&self, n: usize, text: &str, within: Duration) -> String {
        wait_for(&format!("request {n} with `{text}`"), within, || {
            self.with(text).get(n - 1).cloned()
        })
    }

    /// Waits until a leader has sent this many more heartbeats, 1 per second.
    #[track_caller]
    fn await_beats(&self, count: usize) {
        self.nth(
            self.with("GET /beat").len() + count,
            "GET /beat",
            PAGE_TIMEOUT,
        );
    }
}

fn serve(stream: TcpStream) -> Option<String> {
    let mut reader = BufReader::new(&stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|l| l.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(Some(0), |n| n.parse().ok())?];
    reader.read_exact(&mut body).ok()?;
    let response = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
    (&stream).write_all(response).ok()?;
    Some(format!(
        "{} {}",
        head.first()?,
        String::from_utf8(body).ok()?
    ))
}

/// Starts 3 voters with the webhook, after `prepare` has adjusted each of them.
fn cluster(webhook: &Webhook, mut prepare: impl FnMut(usize, &mut Member)) -> Fleet {
    let mut fleet = Fleet::new(None);
    for n in 0..3 {
        if n > 0 {
            fleet.add(fleet.joining());
        }
        fleet.members[n].sections += &webhook.config();
        prepare(n, &mut fleet.members[n]);
        match n {
            0 => fleet.found(),
            _ => fleet.members[n].spawn(),
        }
    }
    fleet.members[1..].iter_mut().for_each(Member::ready);
    fleet.settle();
    fleet
}

/// Transfers the leadership. An election can fail on a busy machine.
fn make_leader(fleet: &Fleet, n: usize) {
    let member = &fleet.members[n];
    wait_until("the leadership moves", PAGE_TIMEOUT, || {
        fleet.leader() == n || member.cli(&["transfer-leadership", &member.host]).success()
    });
}

fn incidents(member: &Member, state: &str) -> Vec<Value> {
    let listed = member.cli(&["incidents", "--state", state, "--json"]);
    serde_json::from_str(&listed.stdout).unwrap()
}

#[test]
fn a_dead_leader_pages_once_across_leaders_and_resolves_when_it_returns() {
    let webhook = Webhook::start();
    let mut fleet = cluster(&webhook, |_, _| {});
    let dead = fleet.leader();
    let host = fleet.members[dead].host.clone();
    // A planned stop ends with the next start.
    fleet.members[dead].stop();
    fleet.members[dead].run();
    fleet.settle();
    make_leader(&fleet, dead);
    webhook.await_beats(3);
    fleet.members[dead].kill9();
    let killed = Instant::now();
    let page = webhook.nth(1, DOWN, PAGE_TIMEOUT);
    eprintln!("paged after {:?}: {page}", killed.elapsed());
    assert!(
        page.contains(&host) && !page.contains("Recovered"),
        "{page}"
    );
    for member in fleet.running() {
        let open = incidents(member, "open");
        assert_eq!(
            (open.len(), &open[0]["host"]),
            (1, &json!(host)),
            "{open:?}"
        );
        let status = member.cli(&["status"]);
        assert!(status.stdout.contains("unhealthy"), "{}", status.stdout);
        let why = member.cli(&["why", open[0]["id"].as_str().unwrap()]);
        assert!(why.stdout.contains("does not respond"), "{}", why.stdout);
    }
    make_leader(&fleet, fleet.follower());
    webhook.await_beats(3);
    fleet.members[dead].run();
    let end = webhook.nth(2, DOWN, PAGE_TIMEOUT);
    assert!(end.contains("Recovered"), "{end}");
    let asked = &fleet.members[dead];
    wait_until("the cluster is healthy", WAIT_TIMEOUT, || {
        asked.cli(&["status"]).code == Some(0)
    });
    assert_eq!(incidents(asked, "all").len(), 1);
    assert_eq!(webhook.with("POST /page").len(), 2);
}

#[test]
fn a_lost_quorum_pages_once_and_a_planned_stop_does_not() {
    let webhook = Webhook::start();
    let mut fleet = cluster(&webhook, |_, _| {});
    webhook.await_beats(1);
    fleet.members[2].stop();
    fleet.members[1].kill9();
    let page = webhook.nth(1, NO_QUORUM, PAGE_TIMEOUT);
    assert!(page.contains("host-2"), "{page}");
    let beats = webhook.with("GET /beat").len();
    assert_eq!(incidents(&fleet.members[0], "open").len(), 1);
    assert_eq!(webhook.with("GET /beat").len(), beats);
    fleet.members[1].run();
    // By then, the stopped host has been missing for long enough to be reported.
    webhook.await_beats(13);
    let end = webhook.nth(2, NO_QUORUM, PAGE_TIMEOUT);
    assert!(end.contains("Recovered"), "{end}");
    assert_eq!(incidents(&fleet.members[0], "all").len(), 1);
    assert_eq!(webhook.with("POST /page").len(), 2);
    let members = fleet.members[0].cli(&["members"]).stdout;
    assert_eq!(members.matches(" stopped ").count(), 1, "{members}");
    assert!(!members.contains(" down "), "{members}");
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn a_full_disk_a_skewed_clock_and_a_stalled_archive_page_and_resolve() {
    let test = "faults of the cluster";
    let faketime = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    if !Path::new(&faketime).exists() {
        return skipped(test, "libfaketime is not installed");
    }
    let (webhook, scratch) = (Webhook::start(), Scratch::new());
    let Some(disk) = Disk::small(test, &scratch.path("disk"), 240) else {
        return;
    };
    // A file in the place of the archive's directory makes every upload fail.
    let (clock, archive) = (scratch.write("clock", "+0"), scratch.write("archive", ""));
    let fleet = cluster(&webhook, |n, member| match n {
        0 => member.sections += &format!("[audit.directory]\npath = {archive:?}\n"),
        1 => member.data = scratch.path("disk/data"),
        _ => member.env.extend(
            [
                ("LD_PRELOAD", faketime.as_str()),
                ("FAKETIME_TIMESTAMP_FILE", clock.to_str().unwrap()),
                ("FAKETIME_CACHE_DURATION", "1"),
                ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            ]
            .map(|(name, value)| (name.into(), value.into())),
        ),
    });
    disk.fill(0);
    scratch.write("clock", "+20");
    let faults = [
        "host-1: the audit archive",
        "host-2: the ledger's disk is full",
        "host-3: the clock is skewed",
    ];
    for fault in faults {
        eprintln!("{}", webhook.nth(1, fault, PAGE_TIMEOUT));
    }
    assert_eq!(incidents(&fleet.members[0], "open").len(), 3);
    disk.empty();
    scratch.write("clock", "+0");
    std::fs::remove_file(&archive).unwrap();
    for fault in faults {
        let end = webhook.nth(2, fault, PAGE_TIMEOUT);
        assert!(end.contains("Recovered"), "{end}");
    }
    // All nodes see the full disk, and share one notice of that risk and one of its end.
    let (messages, risks) = (
        webhook.with("POST /page"),
        webhook.with("is running out of disk space").len(),
    );
    assert!(risks <= 2 && messages.len() == 6 + risks, "{messages:#?}");
}

/// Returns a node that watches the log of `shop`, with a playbook for its errors.
fn logging_scene(webhook: &Webhook, extra: &str, adjust: fn(Playbook) -> Playbook) -> Scene {
    let scratch = Scratch::new();
    let playbook = Playbook::of("shop_revive", "shop")
        .step(command("repair", &[&Scene::note(&scratch), "repaired"]))
        .verify(check("fine", "steps.repair.exit == 0"));
    adjust(playbook).write(&scratch);
    let config = format!(
        "[[telemetry.logs]]\npath = {:?}\nservice = \"shop\"\n{}{extra}",
        scratch.write("shop.log", ""),
        webhook.config()
    );
    let mut scene = Scene::prepare("shop", scratch, &config, "");
    scene.node.start_again();
    scene.learn();
    scene
}

fn log_errors(scene: &Scene) {
    let path = scene.scratch.path("shop.log");
    let mut log = std::fs::File::options().append(true).open(path).unwrap();
    let lines = "ERROR health check web of shop fails: shop answers 503\n".repeat(5);
    log.write_all(lines.as_bytes()).unwrap();
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn a_logged_fault_that_returns_after_its_fix_is_escalated() {
    let webhook = Webhook::start();
    let scene = logging_scene(&webhook, "", |playbook| playbook);
    log_errors(&scene);
    webhook.nth(1, "Fix applied", WAIT_TIMEOUT);
    webhook.await_beats(30);
    assert_eq!(webhook.with("POST /page").len(), 1);
    log_errors(&scene);
    let page = webhook.nth(1, "Action required", WAIT_TIMEOUT);
    assert!(page.contains("has returned after `shop_revive`"), "{page}");
    assert_eq!(scene.step_log(), ["repaired"]);
}

#[test]
fn a_quiet_log_does_not_withdraw_a_request_or_count_as_a_recovery() {
    let webhook = Webhook::start();
    let ttl = "[executor]\napproval_ttl = \"75s\"\n";
    let scene = logging_scene(&webhook, ttl, Playbook::not_idempotent);
    log_errors(&scene);
    webhook.nth(1, "Approval expired", PAGE_TIMEOUT);
    webhook.nth(1, "cannot confirm a recovery", WAIT_TIMEOUT);
    let listed = scene.node.get("/v1/incidents?state=all");
    assert_eq!(listed["incidents"][0]["outcome"], "expired", "{listed:#}");
    assert_eq!(webhook.with("Recovered"), [""; 0]);
}

/// Posts an alert as Alertmanager does.
fn fire(member: &Member, name: &str, severity: &str, instance: &str) {
    let labels = json!({"alertname": name, "severity": severity, "instance": instance});
    member.post(
        "/v1/alerts/alertmanager",
        &json!({"alerts": [{"status": "firing", "labels": labels}]}),
    );
}

#[test]
fn every_target_and_destination_is_notified_except_of_information() {
    let (webhook, named) = (Webhook::start(), Webhook::start());
    let fleet = cluster(&webhook, |n, member| {
        member.sections += &format!(
            "[notify.webhook.team]\nurl = '{}/team-{n}'\nsecret = 'unverified'\n",
            named.url
        );
    });
    let first = &fleet.members[0];
    fire(first, "MostlyIdle", "info", &first.host);
    fire(first, "MostlyIdle", "none", "printer.example");
    for site in ["blog.example", "checkout.example"] {
        fire(first, "ProbeFailed", "critical", site);
        webhook.nth(1, site, PAGE_TIMEOUT);
    }
    assert_eq!(webhook.with("Urgency page").len(), 1);
    for n in [1, 2] {
        fire(first, "LedgerMismatch", "critical", &fleet.members[n].host);
        wait_until("its own destination is paged", PAGE_TIMEOUT, || {
            named
                .with(&format!("/team-{n}"))
                .iter()
                .any(|text| text.contains("LedgerMismatch") && text.contains(r#""urgency":"page""#))
        });
    }
    assert_eq!(webhook.with("MostlyIdle"), [""; 0]);
    assert!(
        first
            .cli(&["notify", "digest"])
            .stdout
            .contains("MostlyIdle")
    );
}

#[test]
fn every_node_shows_the_error_of_the_sender() {
    let webhook = Webhook::start();
    let fleet = cluster(&webhook, |_, member| {
        // The server does not speak TLS.
        let url = webhook.url.replace("http:", "https:");
        member.sections +=
            &format!("[notify.webhook.broken]\nurl = '{url}'\nsecret = 'unverified'\n");
    });
    fire(&fleet.members[0], "ProbeFailed", "critical", "blog.example");
    for member in &fleet.members {
        wait_until("the error is listed", PAGE_TIMEOUT, || {
            let listed: Value =
                serde_json::from_str(&member.cli(&["notify", "ls", "--json"]).stdout).unwrap();
            listed[0]["name"] == "webhook.broken" && listed[0]["error"].is_string()
        });
    }
}
