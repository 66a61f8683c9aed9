//! Hosts that join, start and replace each other without an operator.

use hale_harness::{
    Auditor, Fleet, Member, SETTLE_TIMEOUT, Start, WAIT_TIMEOUT, free_port, wait_for, wait_until,
};
use serde_json::{Value, json};
use std::os::unix::net::UnixDatagram;
use std::sync::{Arc, Mutex};

/// The notification socket of a service manager, and the lines that it has received.
struct Manager(Arc<Mutex<Vec<String>>>);

impl Manager {
    fn of(member: &mut Member) -> Self {
        let path = member.data.with_extension("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        let path = path.to_str().unwrap().to_owned();
        member.env.push(("NOTIFY_SOCKET".into(), path));
        let lines = Arc::new(Mutex::new(vec![]));
        let received = Arc::clone(&lines);
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(len) = socket.recv(&mut buffer) {
                let text = String::from_utf8_lossy(&buffer[..len]);
                (received.lock().unwrap()).extend(text.lines().map(str::to_owned));
            }
        });
        Self(lines)
    }

    fn count(&self, text: &str) -> usize {
        let lines = self.0.lock().unwrap();
        lines.iter().filter(|line| line.contains(text)).count()
    }

    #[track_caller]
    fn wait_for(&self, text: &str, times: usize) {
        let what = format!("the node has reported `{text}` {times} times");
        wait_until(&what, SETTLE_TIMEOUT, || self.count(text) >= times);
    }
}

/// Returns a host that is not a member yet, with a data directory and a log of its own.
fn new_host(fleet: &Fleet, host: &str, token: &str) -> Member {
    let dir = fleet.scratch.path(&free_port().to_string());
    std::fs::create_dir(&dir).unwrap();
    let start = Start::Join(vec![fleet.members[0].seed()], Some(token.to_owned()));
    let mut member = Member::new(&dir, host, start, &fleet.members[0].sections);
    member.join_timeout = "10m";
    member
}

fn create_token(fleet: &Fleet, options: &str) -> Value {
    let line = format!("token create --json {options}");
    let args: Vec<&str> = line.split_whitespace().collect();
    fleet.members[0].cli(&args).succeeded().json()
}

#[track_caller]
fn wait_for_log(member: &Member, text: &str) {
    let what = format!("{} logs `{text}`", member.host);
    wait_until(&what, SETTLE_TIMEOUT, || member.log().contains(text));
}

#[test]
fn a_lasting_token_admits_its_hosts_until_it_is_revoked() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let unlimited = fleet.members[0].cli(&["token", "create", "--ttl", "31d"]);
    assert_eq!(unlimited.code, Some(2), "{unlimited}");
    assert!(unlimited.stderr.contains("--hosts"), "{unlimited}");
    let created = create_token(&fleet, "--ttl 3650d --uses 1000000 --hosts web-*");
    let token = created["token"].as_str().unwrap();
    let id = created["view"]["id"].as_str().unwrap();
    fleet.members[0].stop();
    fleet.members[0].run();

    let refused = new_host(&fleet, "db-1", token).refuses_to_start();
    assert_eq!(refused.code, Some(1), "{refused}");
    let cause = "admits only hosts named web-*";
    assert!(refused.stderr.contains(cause), "{refused}");
    let mut web = new_host(&fleet, "web-1", token);
    web.run();
    let row = || {
        let table = fleet.members[0].cli(&["token", "ls"]).succeeded().stdout;
        table.lines().find(|l| l.contains(id)).unwrap().to_owned()
    };
    for cell in ["valid", "999999", "web-*"] {
        assert!(row().contains(cell), "{}", row());
    }
    let log = fleet.members[0].chain();
    let mut bodies = log.entries.iter().map(|entry| &entry["body"]);
    let logged = bodies.find(|body| body["token"] == id).unwrap();
    assert_eq!(logged["hosts"], json!(["web-*"]));

    fleet.members[0].cli(&["token", "revoke", id]).succeeded();
    assert!(row().contains("revoked"), "{}", row());
    let mut late = new_host(&fleet, "web-2", token);
    late.start = Start::Join(vec![web.seed()], Some(token.to_owned()));
    let refused = late.refuses_to_start();
    assert!(refused.stderr.contains("was revoked"), "{refused}");
}

#[test]
fn a_node_is_ready_once_it_has_joined_and_needs_no_quorum_to_restart() {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let token = fleet.token(1);
    fleet.members[0].stop();
    let mut joiner = new_host(&fleet, "patient", &token);
    let manager = Manager::of(&mut joiner);
    joiner.spawn();
    manager.wait_for("STATUS=waiting to join", 2);
    joiner.stop();
    manager.wait_for("STOPPING=1", 1);
    assert_eq!(manager.count("READY=1"), 0);
    assert!(joiner.log().contains(&fleet.members[0].seed()));

    let before = manager.count("STATUS=waiting to join");
    joiner.spawn();
    manager.wait_for("STATUS=waiting to join", before + 1);
    fleet.members[0].run();
    manager.wait_for("READY=1", 1);
    assert_eq!(joiner.anonymous_client().try_get("/healthz").status, 200);

    // The first node is the only voter.
    fleet.members[0].kill9();
    joiner.stop();
    manager.wait_for("STOPPING=1", 2);
    joiner.spawn();
    manager.wait_for("READY=1", 2);
}

#[test]
fn a_step_does_not_inherit_the_notification_socket() {
    let mut fleet = Fleet::new(None);
    let manager = Manager::of(&mut fleet.members[0]);
    let file = fleet.scratch.text_path("environment");
    fleet.scratch.script("hold-a", &format!("env > '{file}'"));
    fleet.found();
    manager.wait_for("READY=1", 1);
    fleet.hold(0, "a").unwrap();
    let environment = wait_for("the step has run", WAIT_TIMEOUT, || {
        Some(fleet.scratch.read("environment")).filter(|text| text.contains("PATH="))
    });
    assert!(!environment.contains("NOTIFY_SOCKET"), "{environment}");
}

#[test]
fn init_and_user_add_change_nothing_the_second_time() {
    let mut fleet = Fleet::new(None);
    let member = &mut fleet.members[0];
    let bind = member.seed();
    let line = format!("init --if-missing --json --admin ana --host host-1 --bind {bind}");
    let init: Vec<&str> = line.split(' ').collect();
    let first = member.cli(&init).succeeded().json();
    assert_eq!(first["created"], true);
    let admin = first["admin"]["token"].as_str().unwrap();
    let stopped = member.cli(&init).succeeded().json();
    member.run();
    for again in [stopped, member.cli(&init).succeeded().json()] {
        assert_eq!(again["created"], false);
        assert_eq!(again["admin"], Value::Null);
        for field in ["cluster", "node", "advertise"] {
            assert_eq!(again[field], first[field]);
        }
    }

    member.env.push(("HALE_TOKEN".into(), admin.to_owned()));
    let add = |options: &[&str]| member.cli(&[&["user", "add", "bo", "--json"], options].concat());
    let added = add(&["--role", "viewer", "--if-missing"]).json();
    assert_eq!(added["created"], true);
    let kept = add(&["--role", "admin", "--if-missing"]).succeeded().json();
    assert_eq!(kept["created"], false);
    assert_eq!(kept["token"], Value::Null);
    assert_eq!(kept["role"], "viewer");
    assert_eq!(kept["issued_at"], added["issued_at"]);
    assert_eq!(add(&["--role", "viewer"]).code, Some(4));
}

#[test]
fn a_replacement_waits_for_a_voter_to_die_and_the_old_host_cannot_return() {
    let Some(auditor) = Auditor::find("a_replacement_waits_for_a_voter_to_die") else {
        return;
    };
    let mut fleet = Fleet::of(3);
    fleet.hold(2, "a").unwrap();
    wait_until("the run is recorded", SETTLE_TIMEOUT, || {
        !fleet.members[0].chain().records().is_empty()
    });
    let token = create_token(&fleet, "--ttl 365d --hosts host-*");
    let mut new = new_host(&fleet, "host-3", token["token"].as_str().unwrap());
    let refused = new.refuses_to_start();
    assert!(refused.stderr.contains("which is running"), "{refused}");
    fleet.members[2].kill9();
    new.spawn();
    wait_for_log(&new, "cannot join yet");
    wait_for_log(&new, "node started");
    let mut old = std::mem::replace(&mut fleet.members[2], new);
    fleet.settle();

    let code = ("HALE_PERMANENT_FAILURE_CODE".into(), "78".into());
    old.env.push(code);
    old.start = Start::Node;
    old.spawn();
    assert_eq!(old.wait_for_exit(SETTLE_TIMEOUT), Some(78));
    assert!(old.log().contains("has taken this host's name"));
    assert_eq!(old.refuses_to_start().code, Some(78));

    fleet.hold(2, "b").unwrap();
    wait_until("both keys have signed a record", SETTLE_TIMEOUT, || {
        fleet.members[0].chain().records().len() >= 2
    });
    let log = fleet.converged_chain();
    let removal = log.entries.iter().find(|e| e["kind"] == "removal").unwrap();
    let reason = removal["body"]["reason"].as_str().unwrap();
    assert!(reason.starts_with("replaced by node"), "{removal}");
    let export = fleet.members[0].cli(&["audit", "export"]).succeeded();
    let path = fleet.scratch.write("export", export.stdout);
    auditor.expect(0, "the log", &[path.to_str().unwrap()]);
}

#[test]
fn only_a_token_that_may_replace_takes_the_name_of_a_stopped_host() {
    let mut fleet = Fleet::of(2);
    fleet.members[1].stop();
    let token = create_token(&fleet, "--no-replace");
    let refused = new_host(&fleet, "host-2", token["token"].as_str().unwrap()).refuses_to_start();
    assert!(refused.stderr.contains("may not replace"), "{refused}");
    let mut new = new_host(&fleet, "host-2", &fleet.token(1));
    new.spawn();
    wait_for_log(&new, "node started");
    wait_for_log(&fleet.members[0], "replaced a member");
}

#[test]
fn a_stalled_node_fails_its_probes_starves_the_watchdog_and_is_reported_by_a_peer() {
    let mut fleet = Fleet::new(None);
    let (url, pages) = hale_harness::webhook();
    fleet.members[0].sections += &format!("[notify]\nwebhook_url = \"{url}\"\n");
    fleet.found();
    let n = fleet.add(fleet.joining());
    let manager = Manager::of(&mut fleet.members[n]);
    fleet.members[n]
        .env
        .push(("WATCHDOG_USEC".into(), "5000000".into()));
    fleet.members[n].run();
    manager.wait_for("WATCHDOG=1", 1);
    let node = &fleet.members[n];
    let hang = hale_harness::Tampering::start(
        node.pid(),
        &node.data.join("state/db"),
        "fdatasync",
        "delay_enter=600s",
    );
    fleet.hold(n, "a");
    let probes =
        || ["/healthz", "/readyz"].map(|path| node.anonymous_client().try_get(path).status);
    wait_until("both probes fail", WAIT_TIMEOUT * 2, || {
        probes() == [503; 2]
    });
    manager.wait_for("STATUS=the node has stalled", 1);
    let fed = manager.count("WATCHDOG=1");
    wait_until("the peer pages", WAIT_TIMEOUT, || {
        pages
            .try_iter()
            .any(|page| page.contains("node has stalled") && page.contains(&node.host))
    });
    assert_eq!(manager.count("WATCHDOG=1"), fed);
    assert!(
        node.get("/v1/status")["problems"]
            .to_string()
            .contains("local store")
    );
    drop(hang);
    wait_until("it recovers", WAIT_TIMEOUT, || probes() == [200; 2]);
    manager.wait_for("WATCHDOG=1", fed + 1);
}
