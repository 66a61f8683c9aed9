//! `hale deploy`, with the demo's service. `tests/hosts` has real applications.

use hale_harness::{
    Node, ProcessOutput, Scratch, WAIT_TIMEOUT, hale, hale_command, library_names, wait_until,
};
use serde_json::{Value, json};

struct Shop {
    node: Node,
    scratch: Scratch,
    restart: String,
}

impl Shop {
    fn start(settings: &str) -> Self {
        let scratch = Scratch::new();
        scratch.write("shop/app/service.conf", "timeout_ms = 2000\n");
        scratch.write("shop/app/prices.sh", "rate=19\n");
        let (home, port) = (
            scratch.text_path("shop"),
            hale_harness::free_port().to_string(),
        );
        let program = hale_command(&[]).get_program().display().to_string();
        let restart = [
            &program,
            "demo-service",
            "restart",
            "--port",
            &port,
            "--dir",
            &home,
        ];
        hale(&restart[1..]).succeeded();

        let mut disabled = library_names();
        disabled.retain(|name| name != "deploy_undo");
        let sections = format!(
            "[playbooks]\ndisabled = {disabled:?}\n[services.shop]\nhealth_url = 'http://127.0.0.1:{port}/health'\n\
             pid_file = '{home}/service.pid'\nlog_path = '{home}/error.log'\nrelease_link = '{home}/app'\n\
             restart_command = {restart:?}\n{settings}"
        );
        Self {
            node: Node::new(&scratch, &sections).start(),
            restart: restart.join(" "),
            scratch,
        }
    }

    fn cli(&self, line: &str) -> ProcessOutput {
        self.node.cli(&Vec::from_iter(line.split(' ')))
    }

    /// Runs a script in the service's directory, and returns the deploy.
    #[track_caller]
    fn deploy(&self, options: &str, script: &str, code: i32) -> Value {
        let line = format!(
            "deploy --json --service shop --watch 1s --data-dir {} {options} -- sh -ec",
            self.node.data_dir().display()
        );
        let script = format!(
            "echo begun; cd {}; {script}",
            self.scratch.text_path("shop/app")
        );
        let ended = hale(&Vec::from_iter(line.split_whitespace().chain([&*script])));
        assert!(
            ended.code == Some(code) && ended.stderr.contains("begun"),
            "{ended:?}"
        );
        serde_json::from_str(&ended.stdout).unwrap()
    }

    fn prices(&self) -> String {
        self.scratch.read("shop/app/prices.sh")
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        let pid = self.scratch.read("shop/service.pid");
        std::process::Command::new("kill").arg(pid).output().ok();
    }
}

#[track_caller]
fn assert_exit(ended: ProcessOutput, code: i32, text: &str) {
    let has_text = ended.stdout.contains(text) || ended.stderr.contains(text);
    assert!(ended.code == Some(code) && has_text, "{ended:?}");
}

#[test]
fn a_release_stays_or_goes_back_and_is_recorded() {
    let mut shop = Shop::start("");
    let good = shop.deploy(
        "--commit v2",
        &format!("echo rate=20 >prices.sh; {}", shop.restart),
        0,
    );
    assert!(
        good["warnings"].to_string().contains("too little traffic"),
        "{good}"
    );

    let bad = format!(
        "echo 'rate=(' >prices.sh; timeout 2 {} || true",
        shop.restart
    );
    let undone = shop.deploy("", &bad, 5);
    assert!(
        undone["error"].to_string().contains("prices.sh"),
        "{undone}"
    );
    assert_eq!(shop.prices(), "rate=20\n");

    // The mark outlasts the node.
    shop.deploy("--no-undo", &bad, 6);
    assert_eq!(shop.prices(), "rate=(\n");
    assert_exit(shop.cli("deploy begin --service shop"), 4, "--force");
    shop.node.stop();
    shop.node.start_again();
    wait_until("a restore needs approval", WAIT_TIMEOUT, || {
        shop.cli("facts --service shop --json")
            .stdout
            .contains("irreversible")
    });

    let entries = shop.node.get("/v1/audit/entries?kind=deploy")["entries"].clone();
    let mut states = Vec::from_iter(
        entries
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|entry| entry["body"]["state"].as_str()),
    );
    states.sort_unstable();
    assert_eq!(
        states,
        [
            "not_undone",
            "running",
            "running",
            "running",
            "undone",
            "works"
        ]
    );
    assert_exit(shop.cli("changes"), 0, "shop at v2");
    assert_exit(shop.cli("stats"), 0, "67 % of deploys failed (2 of 3)");
    assert_eq!(shop.node.get("/v1/status")["maintenance"], json!([]));
    shop.cli("audit verify").succeeded();
}

#[test]
fn an_outage_that_an_undo_ends_is_not_credited_to_a_person() {
    let shop = Shop::start("");

    // Only an outage of 15 s or more gets an account of its end.
    let bad = format!(
        "echo 'rate=(' >prices.sh; timeout 2 {} || true; sleep 20",
        shop.restart
    );
    let undone = shop.deploy("", &bad, 5);

    let stories = || {
        let all = shop.node.get("/v1/incidents?state=all&service=shop")["incidents"].clone();
        let ids = all.as_array().unwrap().iter();
        let story = |one: &Value| shop.cli(&format!("why {}", one["id"].as_str().unwrap()));
        let text = String::from_iter(ids.map(|one| story(one).stdout));
        Vec::from_iter(text.split_whitespace()).join(" ")
    };
    let credit = format!("Hale undid the deploy {}", undone["id"].as_str().unwrap());
    wait_until("the timeline names the undo", WAIT_TIMEOUT, || {
        stories().contains(&credit)
    });
    assert!(!stories().contains("by hand"), "{}", stories());
}

#[test]
fn a_pipeline_deploys_its_service_alone_and_overrides_no_setting() {
    let shop = Shop::start("auto_revert = false\n");
    let added = shop
        .cli("user add ci --role deployer --service shop --json")
        .succeeded();
    let added: Value = serde_json::from_str(&added.stdout).unwrap();
    let as_ci = |line: &str| {
        shop.cli(&format!(
            "{line} --token {}",
            added["token"].as_str().unwrap()
        ))
    };
    for line in [
        "status",
        "changes",
        "metrics",
        "deploy begin --service other",
        "maintenance start --service shop --for 1h --reason x",
    ] {
        assert_exit(as_ci(line), 4, "ci");
    }
    assert_exit(shop.cli("deploy begin --service other"), 1, "no service");
    assert_exit(as_ci("deploy begin --service shop --watch 7h"), 2, "6h");
    assert_exit(as_ci("deploy end --service shop"), 1, "no open deploy");

    assert_exit(
        as_ci("deploy begin --service shop --by ana"),
        0,
        "will not undo",
    );
    assert_exit(shop.cli("deploy begin --service shop"), 4, "ana (ci)");
    assert_exit(shop.cli("deploy end --service shop"), 4, "ana (ci)");
    shop.scratch.write("shop/app/prices.sh", "rate=(");
    assert_exit(
        as_ci("deploy end --service shop --failed"),
        6,
        "auto_revert",
    );

    as_ci("deploy begin --service shop --timeout 1s").succeeded();
    wait_until("the deploy expires", WAIT_TIMEOUT, || {
        shop.node.get("/v1/status")["maintenance"] == json!([])
    });
    assert_exit(as_ci("deploy end --service shop"), 7, "not ended within");
    assert_eq!(shop.prices(), "rate=(");
}

#[test]
fn the_author_learns_before_the_command_whether_it_could_be_undone() {
    let shop = Shop::start("");
    let check: Value = shop
        .cli("deploy --service shop --check --json")
        .succeeded()
        .json();
    assert_eq!(
        (&check["can_undo"], &check["obstacles"]),
        (&json!(true), &json!([]))
    );
    assert_exit(
        shop.cli("deploy --service shop --service other --check"),
        1,
        "no service",
    );

    let marker = shop.scratch.text_path("ran");
    let touch = |options: &str| {
        let directory = shop.node.data_dir().display().to_string();
        let line =
            format!("deploy --service shop {options} --data-dir {directory} -- touch {marker}");
        hale(&Vec::from_iter(line.split(' ')))
    };
    assert_exit(touch("--check"), 0, "could undo");
    assert_exit(touch("--no-undo --undo true"), 2, "--no-undo");

    shop.cli("freeze --reason audit").succeeded();
    assert_exit(touch("--check"), 4, "frozen");
    assert_exit(touch("--require-undo"), 4, "frozen");
    assert!(!std::path::Path::new(&marker).exists());
    assert_eq!(
        shop.node.get("/v1/audit/entries?kind=deploy")["entries"],
        json!([])
    );
}

#[test]
fn the_authors_own_undo_runs_only_for_a_release_and_is_verified() {
    let shop = Shop::start("auto_revert = false\n");
    let prices = shop.scratch.text_path("shop/app/prices.sh");
    let undo = |name: &str, script: &str| {
        shop.scratch.write(name, script);
        format!("--undo /bin/sh<{}", shop.scratch.text_path(name))
    };

    let back = undo("back", &format!("echo rate=18 >{prices}; {}", shop.restart));
    shop.deploy(&back, "false", 5);
    assert_eq!(shop.prices(), "rate=19\n");

    let bad = format!(
        "echo 'rate=(' >prices.sh; timeout 2 {} || true",
        shop.restart
    );
    let back = undo("back", &format!("echo rate=19 >{prices}; {}", shop.restart));
    let undone = shop.deploy(&back, &bad, 5);
    assert_eq!(
        (&undone["undo_exit"], &undone["incident"]),
        (&json!(0), &Value::Null)
    );

    let left = shop.deploy("--undo true", &bad, 6);
    assert!(
        left["obstacle"].to_string().contains("still fails"),
        "{left}"
    );
}

#[test]
fn a_release_that_works_goes_back_on_request() {
    let shop = Shop::start("");
    shop.cli("deploy --service shop --check").succeeded();
    assert_exit(
        shop.cli("deploy undo --service shop"),
        4,
        "no snapshot of an earlier release",
    );

    shop.deploy("", &format!("echo rate=20 >prices.sh; {}", shop.restart), 0);
    assert_exit(shop.cli("deploy undo --service shop"), 0, "succeeded");
    assert_eq!(shop.prices(), "rate=19\n");

    shop.deploy(
        "--no-undo",
        &format!("echo rate=21 >prices.sh; {}", shop.restart),
        0,
    );
    assert_exit(shop.cli("deploy undo --service shop"), 4, "irreversible");
    assert_eq!(shop.prices(), "rate=21\n");
    shop.cli("audit verify").succeeded();
}
