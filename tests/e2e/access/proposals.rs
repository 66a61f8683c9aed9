//! What the node enforces for a proposed run, whatever its client does.

use hale_harness::{Client, Node, Playbook, Scratch, WAIT_TIMEOUT, check, command, wait_for};
use serde_json::{Value, json};

struct Host {
    node: Node,
    scratch: Scratch,
}

impl Host {
    fn start(mode: &str) -> Self {
        let scratch = Scratch::new();
        let (ran, checked) = (scratch.text_path("ran"), scratch.text_path("checked"));
        Playbook::of("mark", "shop")
            .step(command("mark", &["/usr/bin/touch", &ran]))
            .verify(check("done", "true"))
            .write(&scratch);
        Playbook::of("mark_result", "shop")
            .pre_check(command("find", &["/usr/bin/touch", &checked]))
            .step(command(
                "mark",
                &["/usr/bin/touch", &format!("{ran}${{checks.find.stdout}}")],
            ))
            .verify(check("done", "true"))
            .write(&scratch);
        let sections = format!(
            "[decision]\nmode = '{mode}'\n[playbooks]\ndirectory = {:?}\n\
             [telemetry]\ndiscover = false\nsystemd = false\ninterval = '1h'\n\
             [services.shop]\nrestart_command = ['true']\n",
            scratch.path("playbooks")
        );
        let node = Node::new(&scratch, &sections).start();
        Self { node, scratch }
    }

    fn user(&self, options: &str) -> String {
        let line = format!("user add {options} --json");
        let added = self.node.cli(&Vec::from_iter(line.split(' '))).succeeded();
        added.json()["token"].as_str().unwrap().to_owned()
    }

    /// Returns the ID of the approval request, or the refusal.
    fn propose(&self, token: &str, playbook: &str, body: Value) -> Result<String, String> {
        let client = Client {
            addr: self.node.addr(),
            token: Some(token.to_owned()),
        };
        let path = format!("/v1/playbooks/{playbook}/propose");
        let headers = [("content-type", "application/json")];
        let response = client.send("POST", &path, &headers, body.to_string().as_bytes());
        let view = response.unwrap().json();
        (view["approval"].as_str().map(str::to_owned)).ok_or_else(|| view.to_string())
    }

    fn decision_of(&self, status: &str) -> Value {
        wait_for("the outcome is recorded", WAIT_TIMEOUT, || {
            let chain = self.node.chain();
            let mut records = chain.records().into_iter();
            Some(records.find(|r| r["outcome"]["status"] == status)?["decision"].clone())
        })
    }
}

#[test]
fn even_an_admins_proposal_waits_for_someone_else_in_every_mode_and_across_a_restart() {
    for mode in ["observe", "ask", "safe", "auto"] {
        let mut host = Host::start(mode);
        let admin = host.user("ada --role admin");
        let id = host
            .propose(&admin, "mark", json!({"reason": "password=hunter2"}))
            .unwrap();
        host.node.stop();
        host.node.start_again();
        let own = host.node.cli(&["approve", &id, "--token", &admin]);
        assert!(
            own.code == Some(4) && own.stderr.contains("someone else"),
            "{own}"
        );
        assert!(!host.scratch.path("ran").exists());
        host.node.cli(&["approve", &id]).succeeded();
        let decision = host.decision_of("success");
        assert_eq!(
            [&decision["proposed_by"], &decision["approved_by"]],
            ["ada", "local:test-host"]
        );
        assert!(host.scratch.path("ran").exists());
        assert!(
            !host
                .node
                .get("/v1/audit/entries")
                .to_string()
                .contains("hunter2")
        );
    }
}

#[test]
fn a_command_check_waits_for_the_approval_and_a_renewed_request_stays_a_proposal() {
    let host = Host::start("observe");
    let admin = host.user("ada --role admin");
    let first = host.propose(&admin, "mark_result", json!({})).unwrap();
    assert!(!host.scratch.path("checked").exists());
    host.node.cli(&["approve", &first]).succeeded();
    let second = wait_for("the resolved plan is requested", WAIT_TIMEOUT, || {
        let pending = host.node.get("/v1/approvals");
        let mut ids = pending["approvals"]
            .as_array()?
            .iter()
            .filter_map(|a| a["id"].as_str());
        ids.find(|id| *id != first).map(str::to_owned)
    });
    assert!(host.scratch.path("checked").exists());
    assert_eq!(
        host.node.cli(&["approve", &second, "--token", &admin]).code,
        Some(4)
    );
    host.node.cli(&["deny", &second]).succeeded();
    assert_eq!(host.decision_of("denied")["proposed_by"], "ada");
    assert!(!host.scratch.path("ran").exists());
}

#[test]
fn a_proposal_is_refused_beyond_its_scope_with_code_or_over_the_limit() {
    let host = Host::start("observe");
    let admin = host.user("ada --role admin");
    let blogger = host.user("bot --role proposer --service blog");
    let assert_refused = |token: &str, playbook, body, why| {
        let refusal = host.propose(token, playbook, body).unwrap_err();
        assert!(refusal.contains(why), "{refusal}");
    };
    assert_refused(&blogger, "mark", json!({}), "is limited to service blog");
    let code = json!({"service": "shop", "params": {"config_test": ["id"]}});
    assert_refused(&admin, "service_restart", code, "becomes a program");
    assert_refused(
        &admin,
        "mark",
        json!({"reason": "x".repeat(2001)}),
        "the limit is 2000",
    );
    let on = |n: u8| json!({"service": format!("shop-{n}")});
    let ids = Vec::from_iter((0..8).map(|n| host.propose(&admin, "mark", on(n)).unwrap()));
    assert_refused(&admin, "mark", on(0), "already proposed");
    assert_refused(&admin, "mark", on(8), "8 pending proposals");
    host.node.cli(&["deny", &ids[0]]).succeeded();
    host.decision_of("denied");
    host.propose(&admin, "mark", on(8)).unwrap();
    host.node.cli(&["freeze", "--reason", "audit"]).succeeded();
    assert_refused(&admin, "mark", on(9), "frozen");
}
