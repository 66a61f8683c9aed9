//! `hale mcp`, as the official Python SDK sees it.

use hale_harness::{
    Fleet, Playbook, Service, WAIT_TIMEOUT, binary, check, command, free_port, repository, run,
    skipped, wait_for, wait_until,
};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;

struct Assistant {
    python: PathBuf,
    address: String,
    token: String,
}

fn sdk(test: &str) -> Option<PathBuf> {
    let python = std::env::home_dir()?.join(".cache/hale/mcp/bin/python");
    if !python.exists() {
        skipped(test, "the MCP SDK is not installed; run tests/run");
        return None;
    }
    Some(python)
}

impl Assistant {
    fn session(&self, calls: &Value) -> Value {
        let mut client = Command::new(&self.python);
        client
            .arg(repository().join("tests/e2e/access/assistant.py"))
            .arg(binary())
            .args([&self.address, &self.token, &calls.to_string()]);
        run(&mut client, 4 * WAIT_TIMEOUT).succeeded().json()
    }

    /// Returns the data of calls that must succeed.
    fn call<const N: usize>(&self, calls: [(&str, Value); N]) -> [Value; N] {
        let session = self.session(&json!(calls.as_slice()));
        std::array::from_fn(|n| {
            let reply = &session["replies"][n];
            assert_eq!(reply["is_error"], false, "{}: {reply}", calls[n].0);
            reply["untrusted_data"].clone()
        })
    }
}

#[test]
fn an_assistant_reads_an_alert_and_its_proposal_runs_once_a_person_approves() {
    let Some(python) = sdk("assistant_proposes") else {
        return;
    };
    let mut fleet = Fleet::new(None);
    let shop = Service::start(&fleet.scratch.path("broken"));
    // Hale asks for the first playbook by itself. Only the second one helps.
    Playbook::of("shop_nudge", "shop")
        .not_idempotent()
        .step(command("nudge", &["/bin/true"]))
        .verify(check("nudged", "true"))
        .write(&fleet.scratch);
    Playbook::of("flag_remove", "shop")
        .probe(check("never_matches", "false"))
        .step(command(
            "repair",
            &["/bin/rm", &fleet.scratch.text_path("broken")],
        ))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(&fleet.scratch);
    fleet.found();
    let n = fleet.add(fleet.joining());
    fleet.members[n].sections += &format!("[services.shop]\nhealth_url = '{}'\n", shop.url());
    let log = fleet.scratch.text_path("shop.log");
    std::fs::write(&log, "").unwrap();
    fleet.members[n].sections += &format!("log_path = '{log}'\n");
    fleet.members[n].run();
    fleet.grow(1);
    fleet.settle();
    let desk = &fleet.members[0];
    let cli = |line: &str| desk.cli(&Vec::from_iter(line.split(' ')));
    let token = |user: &str| {
        let added = cli(&format!("user add {user} --json")).succeeded().json();
        added["token"].as_str().unwrap().to_owned()
    };
    let ada = token("ada --role approver");
    let assistant = Assistant {
        python,
        address: desk.http.to_string(),
        token: token("bot --role proposer"),
    };
    wait_until("the check has passed", WAIT_TIMEOUT, || {
        shop.requests() >= 5
    });
    std::fs::write(&log, "login with password=hunter2\n").unwrap();
    shop.break_it();
    let own_request = wait_for("an alert has a request", 2 * WAIT_TIMEOUT, || {
        let open = desk.get("/v1/alerts");
        Some(
            open["alerts"][0]["members"][0]["requests"][0]
                .as_str()?
                .to_owned(),
        )
    });

    let subject = || json!({"host": "host-2", "service": "shop"});
    let [facts, logs, risks] =
        assistant.call(["facts", "logs", "risks"].map(|tool| (tool, subject())));
    assert_eq!(facts["facts"]["health"]["is_up"], false, "{facts}");
    assert_eq!(
        logs["lines"][0]["text"], "login with password=***",
        "{logs}"
    );
    assert_eq!(risks["services"], json!(["shop"]), "{risks}");
    let outsider = Assistant {
        python: assistant.python.clone(),
        address: assistant.address.clone(),
        token: token("eve --role viewer --service billing"),
    };
    let session = outsider.session(&json!(
        ["facts", "logs", "risks"].map(|tool| (tool, subject()))
    ));
    assert!(
        (0..3).all(|n| session["replies"][n]["is_error"] == true),
        "{session}"
    );

    let [alerts] = assistant.call([("alerts", json!({}))]);
    let alert = &alerts["alerts"][0];
    let incident = &alert["incidents"][0];
    let run = json!({"playbook": "flag_remove", "incident": incident, "reason": "a stale\nflag"});
    let [
        listed,
        of_alert,
        of_incident,
        changes,
        map,
        series,
        found,
        preview,
        proposal,
        status,
    ] = assistant.call([
        ("incidents", json!({"service": "shop", "since": "1h"})),
        ("why", json!({"id": alert["id"]})),
        ("why", json!({"id": incident})),
        ("changes", json!({"service": "shop"})),
        ("map", json!({"host": "host-2"})),
        ("series", json!({"host": "host-2", "series": "health.up"})),
        ("playbook_search", json!({"query": "Remove the flag"})),
        ("preview", run.clone()),
        ("propose_run", run),
        ("status", json!({})),
    ]);
    assert_eq!(listed["incidents"][0]["id"], *incident);
    assert_eq!(of_alert["incidents"][0]["host"], "host-2");
    assert!(of_incident["evidence"].to_string().contains("HTTP status"));
    assert_eq!(changes["changes"], json!([]));
    assert_eq!(map["services"][0]["host"], "host-2");
    assert_eq!(series["reading"]["value"], 0.0, "{series}");
    assert_eq!(found["playbooks"][0]["name"], "flag_remove");
    assert!(preview["steps"].to_string().contains("/bin/rm"));
    assert_eq!(status["cluster"]["hosts"], 3);

    let id = proposal["approval"].as_str().unwrap();
    let pending = cli("approve").succeeded().stdout;
    assert!(pending.contains(&own_request), "{pending}");
    assert!(
        pending.contains(r#"bot wrote (not verified): "a stale flag""#),
        "{pending}"
    );
    assert_eq!(
        cli(&format!("approve {id} --token {}", assistant.token)).code,
        Some(4)
    );
    cli(&format!("deny {own_request}")).succeeded();
    let for_alert = cli(&format!("approve {}", alert["id"].as_str().unwrap()));
    assert!(
        for_alert.stderr.contains("needs its own answer"),
        "{for_alert}"
    );
    assert_eq!(
        desk.get("/v1/audit/entries?kind=intent")["entries"],
        json!([])
    );
    assert!(shop.is_broken());

    cli(&format!("approve {id} --token {ada}")).succeeded();
    wait_until("the run is recorded", 2 * WAIT_TIMEOUT, || {
        (desk.chain().records().iter()).any(|r| r["outcome"]["status"] == "success")
    });
    assert!(!shop.is_broken());
    let search = json!({"kind": "record", "incident": incident, "query": "STALE FLAG"});
    let [audit] = assistant.call([("audit_search", search)]);
    let decision = &audit["entries"][0]["decision"];
    assert_eq!(
        [&decision["proposed_by"], &decision["approved_by"]],
        ["bot", "ada"]
    );
    cli("audit verify").succeeded();
}

#[test]
fn only_one_tool_writes_and_each_failure_names_its_cause() {
    let Some(python) = sdk("assistant_fails") else {
        return;
    };
    let assistant = Assistant {
        python,
        address: format!("127.0.0.1:{}", free_port()),
        token: "unused".into(),
    };
    let cases = [
        ("status", json!({}), "cannot reach a node"),
        ("why", json!({}), "missing field `id`"),
        ("why", json!({"id": ".."}), "must start with"),
        ("changes", json!({"limit": 101}), "from 1 to 100"),
        ("incidents", json!({"since": "lately"}), "`since`"),
        (
            "preview",
            json!({"playbook": "a", "dry_run": false}),
            "unknown field",
        ),
        (
            "propose_run",
            json!({"playbook": "a/run?"}),
            "invalid arguments",
        ),
    ];
    let session = assistant.session(&cases.iter().map(|c| json!([c.0, c.1])).collect());
    let tools = session["tools"].as_object().unwrap().iter();
    let writers = tools.filter(|(_, is_read_only)| **is_read_only != true);
    assert_eq!(
        Vec::from_iter(writers.map(|(name, _)| name)),
        ["propose_run"]
    );
    for (n, (.., cause)) in cases.iter().enumerate() {
        let reply = &session["replies"][n];
        assert!(
            reply["is_error"] == true && reply.to_string().contains(cause),
            "{reply}"
        );
    }
}
