//! Disaster recovery of 3 nodes: `hale recover` after the permanent loss of 2 voters, and
//! `hale restore` after the loss of all nodes.

use hale_harness::{
    Client, Guarded, ProcessOutput, Scratch, free_port, hale_command, run, wait_until,
};
use serde_json::{Value, json};
use std::fs::File;
use std::net::{SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::time::Duration;

/// The timeout for a node to start, join or become a voter.
const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// A member, running or not.
struct Member {
    name: String,
    dir: PathBuf,
    log: PathBuf,
    api: SocketAddr,
    udp: u16,
    process: Option<Guarded>,
}

impl Member {
    fn new(scratch: &Scratch, name: &str) -> Self {
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        Self {
            name: name.into(),
            dir: scratch.path(name),
            log: scratch.path(&format!("{name}.log")),
            api: SocketAddr::from(([127, 0, 0, 1], free_port())),
            udp: udp.local_addr().unwrap().port(),
            process: None,
        }
    }

    /// Runs `hale node` or `hale join` and waits until the node is ready.
    fn start(&mut self, args: &[&str]) {
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.unwrap();
        let mut command = hale_command(args);
        command
            .args(["--host", &self.name, "--interval", "1s"])
            .arg("--listen")
            .arg(self.api.to_string())
            .arg("--bind")
            .arg(format!("127.0.0.1:{}", self.udp))
            .arg("--data-dir")
            .arg(&self.dir)
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        self.process = Some(Guarded::spawn(&mut command));
        let client = Client {
            addr: self.api,
            token: None,
        };
        wait_until(&format!("{} is ready", self.name), WAIT_TIMEOUT, || {
            let ready = client.send("GET", "/readyz", &[], b"");
            assert!(
                self.process.as_mut().unwrap().exit_status().is_none(),
                "{} ended: {}",
                self.name,
                std::fs::read_to_string(&self.log).unwrap_or_default()
            );
            ready.is_ok_and(|a| a.status == 200)
        });
    }

    fn kill9(&mut self) {
        self.process.take().unwrap().kill();
    }

    fn cli(&self, args: &[&str]) -> ProcessOutput {
        let mut command = hale_command(args);
        command.arg("--data-dir").arg(&self.dir);
        run(&mut command, Duration::from_secs(60))
    }

    fn json(&self, args: &[&str]) -> Value {
        let args: Vec<_> = args.iter().copied().chain(["--json"]).collect();
        let result = self.cli(&args);
        // `status` exits with 1 if the host has an incident, which is likely on a busy machine.
        match args[0] {
            "status" => result.json(),
            _ => result.succeeded().json(),
        }
    }

    fn token(&self) -> String {
        let created = self.json(&["token", "create", "--uses", "5"]);
        let texts = created
            .as_object()
            .unwrap()
            .values()
            .filter_map(Value::as_str);
        let found = texts
            .filter(|t| t.starts_with("tok_") && t.contains('.'))
            .max();
        found.unwrap().to_owned()
    }

    fn seed(&self) -> String {
        format!("127.0.0.1:{}", self.udp)
    }

    fn join(&mut self, seed: &str, token: &str) {
        self.start(&["join", seed, "--token", token]);
    }

    fn voters(&self) -> usize {
        let view = self.cli(&["voters", "--json"]);
        let view: Option<Value> = serde_json::from_str(&view.stdout).ok();
        let view = view.unwrap_or_default();
        let seats = view["voters"].as_array().cloned().unwrap_or_default();
        seats.iter().filter(|v| v["seat"] != "learner").count()
    }

    /// Appends 2 entries to the audit log.
    fn freeze_and_thaw(&self) {
        self.cli(&["freeze", "--reason", "a test"]).succeeded();
        self.cli(&["thaw"]).succeeded();
    }

    fn entries(&self) -> u64 {
        let status = self.json(&["status"]);
        status["ledger"]["entries"].as_u64().unwrap()
    }
}

fn start_cluster(scratch: &Scratch) -> Vec<Member> {
    let mut all: Vec<_> = ["alpha", "beta", "gamma"]
        .iter()
        .map(|n| Member::new(scratch, n))
        .collect();
    let bind = all[0].seed();
    all[0]
        .cli(&["init", "--host", "alpha", "--bind", &bind])
        .succeeded();
    all[0].start(&["node"]);
    let (seed, token) = (all[0].seed(), all[0].token());
    for member in &mut all[1..] {
        member.join(&seed, &token);
    }
    wait_until("all three vote", WAIT_TIMEOUT, || all[0].voters() == 3);
    all
}

#[test]
fn a_sole_survivor_recovers_and_the_others_rejoin() {
    let scratch = Scratch::new();
    let mut all = start_cluster(&scratch);
    all[0].freeze_and_thaw();
    let before = all[0].entries();
    let running = all[0].cli(&["recover"]);
    assert_eq!(running.code, Some(1), "{running}");
    assert!(
        running.stderr.contains("another node is running"),
        "{running}"
    );
    for member in &mut all {
        member.kill9();
    }

    // Without flags, `recover` reports the log position and changes nothing.
    let positions: Vec<Value> = all.iter().map(|m| m.json(&["recover"])).collect();
    for (member, position) in all.iter().zip(&positions) {
        assert_eq!(
            position["voters"].as_array().unwrap().len(),
            3,
            "{position}"
        );
        assert_eq!(
            &member.json(&["recover"])["last_log"],
            &position["last_log"]
        );
    }
    let position_of = |v: &Value| {
        let number = |k: &str| v["last_log"][k].as_u64().unwrap();
        (number("term"), number("index"))
    };
    let best = (0..3).max_by_key(|n| position_of(&positions[*n])).unwrap();
    let mut survivor = all.remove(best);
    let text = survivor.cli(&["recover"]).succeeded().stdout;
    for part in [
        "voter",
        "log end",
        "committed",
        "--as-sole-voter",
        "cannot be counted",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let unconfirmed = survivor.cli(&["recover", "--as-sole-voter"]);
    assert_eq!(unconfirmed.code, Some(2), "{unconfirmed}");
    let done = survivor.json(&["recover", "--as-sole-voter", "--yes"]);
    assert_eq!(done["told"]["lost"].as_array().unwrap().len(), 2, "{done}");
    let again = survivor.cli(&["recover", "--as-sole-voter", "--yes"]);
    assert_eq!(again.code, Some(1), "{again}");

    survivor.start(&["node"]);
    assert!(survivor.entries() > before, "entries are missing");
    let verified = survivor.cli(&["audit", "verify"]).succeeded();
    assert!(verified.stdout.contains("NOTE"), "{verified}");
    survivor.freeze_and_thaw();

    // A lost node needs an empty directory to join again, with a new key and its old name.
    let mut other = all.remove(0);
    let (seed, token) = (survivor.seed(), survivor.token());
    std::fs::rename(&other.dir, scratch.path("old")).unwrap();
    other.join(&seed, &token);
    std::fs::remove_dir_all(&all[0].dir).unwrap();
    all[0].join(&seed, &token);
    wait_until("all three vote again", WAIT_TIMEOUT, || {
        survivor.voters() == 3
    });
    survivor.freeze_and_thaw();
    let members = survivor.json(&["members"]);
    let members = members["members"].as_array().or(members.as_array());
    assert_eq!(members.unwrap().len(), 3);
    other.cli(&["audit", "verify"]).succeeded();
}

#[test]
fn a_backup_becomes_a_cluster_after_all_nodes_are_lost() {
    let scratch = Scratch::new();
    let mut all = start_cluster(&scratch);
    all[0].freeze_and_thaw();
    let file = scratch.text_path("hale.backup");
    let created = all[2].json(&["backup", &file]);
    let entries = created["entries"].as_u64().unwrap();
    assert!(entries >= 5, "{created}");
    for member in &mut all {
        member.kill9();
    }

    // A damaged backup creates no cluster.
    let intact = std::fs::read(&file).unwrap();
    let mut forged = intact.clone();
    forged[intact.len() / 2] ^= 1;
    let broken = scratch.write("broken.backup", &forged);
    let mut new = Member::new(&scratch, "alpha-2");
    let restore = |file: &str, more: &[&str]| {
        let bind = new.seed();
        let args = ["restore", file, "--host", "alpha-2", "--bind", &bind];
        new.cli(&[&args, more].concat())
    };
    let refused = restore(&broken.to_string_lossy(), &["--yes"]);
    assert_eq!(refused.code, Some(1), "{refused}");
    assert!(!new.dir.join("cluster.id").exists());
    let unconfirmed = restore(&file, &[]);
    assert_eq!(unconfirmed.code, Some(2), "{unconfirmed}");
    let done = restore(&file, &["--yes", "--json"]).succeeded().json();
    assert_eq!(done["told"]["lost"].as_array().unwrap().len(), 3, "{done}");
    let again = restore(&file, &["--yes"]);
    assert!(again.stderr.contains("is not empty"), "{again}");

    new.start(&["node"]);
    // The restored log is followed by the recovery, and by the founding of a new set of cosigners.
    wait_until("the new voter cosigns", WAIT_TIMEOUT, || {
        new.entries() >= entries + 3
    });
    let export = new.cli(&["audit", "export"]).succeeded().stdout;
    let lines = export
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    let kinds: Vec<Value> = lines
        .filter(|line: &Value| line["index"].as_u64() >= Some(entries))
        .map(|entry| entry["kind"].clone())
        .collect();
    assert_eq!(kinds, ["recovery", "voters", "handover"]);
    let report = new.json(&["audit", "verify"]);
    assert_eq!(report["valid"], json!(true), "{report}");
    assert_eq!(report["recoveries"][0]["vouched"], json!(false), "{report}");
    assert_eq!(report["roster"].as_array().unwrap().len(), 1, "{report}");
    new.freeze_and_thaw();

    // The other hosts join as new nodes under their old names.
    let (seed, token) = (new.seed(), new.token());
    for member in &mut all[..2] {
        std::fs::remove_dir_all(&member.dir).unwrap();
        member.join(&seed, &token);
    }
    wait_until("three vote", WAIT_TIMEOUT, || new.voters() == 3);
    let second = new.json(&["backup", &scratch.text_path("second.backup")]);
    assert!(second["entries"].as_u64().unwrap() > entries, "{second}");
}
