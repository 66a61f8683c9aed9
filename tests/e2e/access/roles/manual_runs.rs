//! The scope and the policies of a manual run follow what it would touch.

use hale_harness::{Node, ProcessOutput, Scratch, WAIT_TIMEOUT, wait_until};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A node with the services `blog` and `pay`. It observes, so it starts nothing by itself.
struct Host {
    node: Node,
    scratch: Scratch,
    tokens: BTreeMap<&'static str, String>,
}

impl Host {
    fn start() -> Self {
        let scratch = Scratch::new();
        let sections = format!(
            "[decision]\nmode = \"observe\"\n[telemetry]\ndiscover = false\nsystemd = false\n\
             [services.blog]\nrestart_command = [\"touch\", {:?}]\n\
             [services.pay]\nunit = \"hale-test-pay.service\"\n",
            scratch.path("restarted")
        );
        let node = Node::new(&scratch, &sections).start();
        let users = [
            ("blogger", "--role operator --service blog"),
            ("blog-admin", "--role admin --service blog"),
            ("operator", "--role operator"),
            ("approver", "--role approver"),
            ("admin", "--role admin"),
        ];
        let tokens = users.map(|(name, options)| {
            let line = format!("user add {name} --json {options}");
            let added = node
                .cli(&Vec::from_iter(line.split(' ')))
                .succeeded()
                .json();
            (name, added["token"].as_str().unwrap().to_owned())
        });
        Self {
            node,
            scratch,
            tokens: tokens.into(),
        }
    }

    fn cli(&self, user: &str, line: &str) -> ProcessOutput {
        let line = format!("{line} --token {}", self.tokens[user]);
        self.node.cli(&Vec::from_iter(line.split(' ')))
    }

    fn run(&self, user: &str, arguments: &str) -> Value {
        self.cli(user, &format!("playbook run {arguments} --json"))
            .succeeded()
            .json()
    }

    fn assert_refused(&self, user: &str, arguments: &str, why: &str) {
        let ended = self.cli(user, &format!("playbook run {arguments}"));
        let message = Vec::from_iter(ended.stderr.split_whitespace()).join(" ");
        assert!(ended.code == Some(4) && message.contains(why), "{ended}");
    }

    fn wait_for_access_entry(&self, is_it: impl Fn(&Value) -> bool) {
        wait_until("the access is logged", WAIT_TIMEOUT, || {
            let page = self.node.get("/v1/audit/entries?kind=access");
            page["entries"]
                .as_array()
                .unwrap()
                .iter()
                .any(|entry| is_it(&entry["body"]))
        });
    }
}

#[test]
fn a_parameter_that_becomes_a_program_needs_an_admin_and_the_policies_of_the_host() {
    let host = Host::start();
    let marker = host.scratch.path("marker");
    let program = json!(["touch", marker]);
    let run = format!(
        "service_restart --service blog --param causes=none,unknown --param config_test={program}"
    );
    let dry_run = format!("{run} --dry-run");
    for user in ["blogger", "blog-admin", "approver"] {
        host.assert_refused(user, &dry_run, "only an admin of all of");
        host.assert_refused(user, &run, "parameter `config_test`");
    }
    host.wait_for_access_entry(|body| body["event"] == "refused" && body["by"] == "blogger");

    host.run("admin", &dry_run);
    host.wait_for_access_entry(|body| {
        body["event"] == "dry_run" && body["params"]["config_test"] == program
    });
    let runs_no_check = || {
        let view = host.run("admin", &dry_run);
        assert!(
            view["warnings"][0]
                .as_str()
                .unwrap()
                .starts_with("no check ran")
        );
        assert!(
            view["steps"]
                .as_array()
                .unwrap()
                .iter()
                .all(|step| step["status"].is_null())
        );
    };
    host.cli("admin", "freeze --reason audit").succeeded();
    runs_no_check();
    host.assert_refused("admin", &run, "frozen");
    host.cli("admin", "thaw").succeeded();

    host.cli("admin", "policy set pay --approvers 1 --service pay")
        .succeeded();
    runs_no_check();
    let request = host.run("admin", &run);
    assert!(!marker.exists());
    host.cli(
        "approver",
        &format!("approve {}", request["approval"].as_str().unwrap()),
    )
    .succeeded();
    wait_until("the approved test runs", WAIT_TIMEOUT, || marker.exists());
}

#[test]
fn scope_policy_and_lease_follow_the_unit_or_path_that_a_parameter_names() {
    let host = Host::start();
    host.cli("admin", "policy set pay --approvers 2 --service pay")
        .succeeded();
    let restart = |unit: &str| {
        format!("systemd_unit_restart --service blog --param unit=hale-test-{unit}.service")
    };
    host.assert_refused("blogger", &restart("pay"), "this concerns pay on");
    host.assert_refused("blogger", &restart("other"), "parameter `unit`");
    host.assert_refused(
        "blogger",
        "disk_log_cleanup --service blog --dry-run",
        "parameter `directory`",
    );
    host.assert_refused(
        "blogger",
        "nginx_reload --service blog --dry-run",
        "is for nginx",
    );
    host.run(
        "blogger",
        "service_restart --service blog --param max_recurrence=3 --dry-run",
    );

    for (unit, lease) in [("pay", "service"), ("other", "host")] {
        let view = host.run("operator", &restart(unit));
        assert!(
            view["approval"].is_string() && view["execution"].is_null(),
            "{view}"
        );
        assert!(view["plan"]["scope"].get(lease).is_some(), "{view}");
        assert_eq!(
            view["plan"]["targets"]["restart"]["units"],
            json!([format!("hale-test-{unit}.service")])
        );
    }
}
