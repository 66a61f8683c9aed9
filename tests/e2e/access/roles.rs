//! Users, roles and approval policies on a cluster of three real nodes.

mod first_admin;
mod manual_runs;

use hale_harness::{
    Client, Fleet, Playbook, ProcessOutput, Response, WAIT_TIMEOUT, check, command, wait_for,
    wait_until,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};

const ROLES: [&str; 7] = [
    "deployer", "metrics", "viewer", "proposer", "operator", "approver", "admin",
];

/// The lowest role of every route that needs a token.
const PERMISSIONS: &str = include_str!("permissions.txt");

struct Site {
    fleet: Fleet,
    /// The tokens by user name.
    tokens: BTreeMap<String, String>,
}

impl Site {
    fn start() -> Self {
        let mut fleet = Fleet::new(None);
        let touched = fleet.scratch.text_path("touched");
        Playbook::of("touch_file", "shop")
            .step(command(
                "touch",
                &["/usr/bin/touch", &format!("{touched} ${{incident.host}}")],
            ))
            .undo(command("remove", &["/bin/rm", "-f", &touched]))
            .verify(check("done", "true"))
            .write(&fleet.scratch);
        fleet.members[0].sections += "[node.tags]\nteam = \"web\"\n";
        fleet.found();
        fleet.grow(2);
        fleet.settle();
        let mut site = Self {
            fleet,
            tokens: BTreeMap::new(),
        };
        for role in ROLES {
            site.add(role, &["--role", role]);
        }
        site
    }

    fn add(&mut self, name: &str, options: &[&str]) {
        let args = [&["user", "add", name, "--json"], options].concat();
        let added = self.fleet.members[1].cli(&args).succeeded().json();
        self.tokens
            .insert(name.into(), added["token"].as_str().unwrap().into());
    }

    fn client(&self, user: &str, node: usize) -> Client {
        let token = Some(self.tokens[user].clone());
        Client {
            addr: self.fleet.members[node].http,
            token,
        }
    }

    fn send(&self, user: &str, node: usize, method: &str, path: &str, body: &Value) -> Response {
        let body = if method == "GET" {
            vec![]
        } else {
            body.to_string().into_bytes()
        };
        self.client(user, node)
            .send(method, path, &[("content-type", "application/json")], &body)
            .unwrap()
    }

    fn cli(&self, user: &str, node: usize, args: &[&str]) -> ProcessOutput {
        self.fleet.members[node].cli(&[args, &["--token", &self.tokens[user]]].concat())
    }

    fn bodies(&self, kind: &str) -> Vec<Value> {
        let page = self
            .client("admin", 0)
            .get(&format!("/v1/audit/entries?kind={kind}&limit=1000"));
        page["entries"]
            .as_array()
            .unwrap()
            .iter()
            .map(|e| e["body"].clone())
            .collect()
    }

    /// Allowed writes get an invalid body, so that they change nothing.
    fn every_route_needs_its_role(&self) {
        let node = self.fleet.follower();
        let other = &self.fleet.members[(node + 1) % 3].host;
        let mut listed = BTreeSet::new();
        for line in PERMISSIONS.lines() {
            let [lowest, method, route] = line.split_whitespace().collect::<Vec<_>>()[..] else {
                panic!("{line}");
            };
            listed.insert(format!("{method} {route}"));
            let parts = [
                ("{host}", other.as_str()),
                ("{index}", "0"),
                ("{framework}", "soc2"),
            ];
            let path = parts.iter().fold(route.to_owned(), |path, (part, value)| {
                path.replace(part, value)
            });
            let path = path.replace(['{', '}'], "");
            for (rank, role) in ROLES.iter().enumerate() {
                let response = self.send(role, node, method, &path, &json!({"unknown": 1}));
                let is_allowed = match lowest {
                    "deployer" => *role == lowest || ROLES[..=rank].contains(&"operator"),
                    _ if path == "/v1/whoami" => true,
                    _ => ROLES[..=rank].contains(&lowest),
                };
                assert_eq!(
                    response.status == 403,
                    !is_allowed,
                    "{role} {method} {path}: {}",
                    response.text()
                );
                assert!(
                    response.status != 401 && response.status < 500,
                    "{role} {method} {path}: {}",
                    response.text()
                );
            }
        }
        let document = self.fleet.members[0].get("/openapi.json");
        let mut protected = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            let methods = methods
                .as_object()
                .unwrap()
                .iter()
                .filter(|(_, m)| m["security"] != json!([]));
            protected
                .extend(methods.map(|(method, _)| format!("{} {path}", method.to_uppercase())));
        }
        assert_eq!(listed, protected);
    }

    fn forwarded_writes_keep_their_caller(&self) {
        let (node, leader) = (self.fleet.follower(), self.fleet.leader());
        let host = &self.fleet.members[leader].host;
        let period = json!({"from": "2026-01-01T00:00:00Z", "until": "2026-01-02T00:00:00Z"});
        for (lowest, method, path, body) in [
            (
                "operator",
                "POST",
                "/v1/playbooks/touch_file/run".into(),
                json!({"host": host, "dry_run": true}),
            ),
            (
                "operator",
                "POST",
                format!("/v1/hosts/{host}/baselines/exclude"),
                period,
            ),
            (
                "admin",
                "POST",
                "/v1/leader/transfer".into(),
                json!({"to": host}),
            ),
            (
                "operator",
                "POST",
                "/v1/freeze".into(),
                json!({"by": "ANY NAME"}),
            ),
            ("operator", "DELETE", "/v1/freeze".into(), json!({})),
            (
                "admin",
                "POST",
                "/v1/budgets".into(),
                json!({"name": "b", "at_most": 9}),
            ),
        ] {
            for (rank, role) in ROLES.iter().enumerate() {
                let response = self.send(role, node, method, &path, &body);
                let expected = if ROLES[..=rank].contains(&lowest) {
                    200
                } else {
                    403
                };
                assert_eq!(
                    response.status,
                    expected,
                    "{role} {method} {path}: {}",
                    response.text()
                );
            }
        }
        let freeze = &self.bodies("freeze")[0];
        let actor = json!({"name": "operator", "role": "operator", "method": "token", "subject": null, "claimed_name": "ANY NAME"});
        assert_eq!(
            (&freeze["by"], &freeze["actor"]),
            (&json!("operator"), &actor)
        );

        self.cli(
            "operator",
            node,
            &["playbook", "run", "touch_file", "--host", host],
        )
        .succeeded();
        let intent = wait_for("the run starts", WAIT_TIMEOUT, || {
            self.bodies("intent").pop()
        });
        assert_eq!(
            (&intent["actor"]["name"], &intent["plan"]["host"]),
            (&json!("operator"), &json!(host))
        );
        self.fleet.wait_until_idle();
    }

    fn refusals_exports_and_role_changes_are_logged(&self) {
        let access = self.bodies("access");
        let has = |event: &str, by: &str, request: &str| {
            access
                .iter()
                .any(|b| b["event"] == event && b["by"] == by && b["request"] == request)
        };
        assert!(has("refused", "viewer", "POST /v1/freeze"));
        assert!(
            has("exported", "viewer", "GET /v1/audit/export")
                && has("exported", "admin", "GET /v1/backup")
        );
        assert!(!has("exported", "viewer", "GET /v1/backup"));
        let added = &self.bodies("user")[0];
        assert_eq!(
            (&added["event"], &added["by"]),
            (&json!("user_added"), &json!("local:host-2"))
        );
    }

    fn a_scope_limits_reads_and_writes(&mut self) {
        self.add(
            "web",
            &[
                "--role",
                "operator",
                "--tag",
                "team=web",
                "--environment",
                "test",
            ],
        );
        self.add("shop", &["--role", "operator", "--service", "shop"]);
        let hosts = self.client("web", 2).get("/v1/hosts");
        assert_eq!(hosts["hosts"].as_array().unwrap().len(), 1, "{hosts}");
        let window = |host: Value, service: Value| json!({"host": host, "service": service, "reason": "update", "duration_seconds": 1});
        let run =
            |host: &str, service: &str| json!({"host": host, "service": service, "dry_run": true});
        for (user, method, path, body, expected) in [
            ("web", "GET", "/v1/hosts/host-1/telemetry", Value::Null, 200),
            ("web", "GET", "/v1/hosts/host-2/telemetry", Value::Null, 403),
            ("web", "GET", "/v1/audit/export", Value::Null, 403),
            ("web", "POST", "/v1/freeze", json!({}), 403),
            (
                "web",
                "POST",
                "/v1/playbooks/touch_file/run",
                run("host-1", "shop"),
                200,
            ),
            (
                "web",
                "POST",
                "/v1/playbooks/touch_file/run",
                run("host-2", "shop"),
                403,
            ),
            (
                "shop",
                "POST",
                "/v1/playbooks/touch_file/run",
                run("host-2", "shop"),
                200,
            ),
            (
                "shop",
                "POST",
                "/v1/playbooks/touch_file/run",
                run("host-2", "mail"),
                403,
            ),
            (
                "shop",
                "POST",
                "/v1/playbooks/hold_a/run",
                run("host-2", "shop"),
                403,
            ),
            (
                "web",
                "POST",
                "/v1/maintenance",
                window(json!("host-1"), json!("mail")),
                200,
            ),
            (
                "web",
                "POST",
                "/v1/maintenance",
                window(Value::Null, Value::Null),
                403,
            ),
            (
                "shop",
                "POST",
                "/v1/maintenance",
                window(json!("host-1"), Value::Null),
                403,
            ),
        ] {
            let response = self.send(user, 2, method, path, &body);
            assert_eq!(
                response.status,
                expected,
                "{user} {path} {body}: {}",
                response.text()
            );
        }
    }

    fn two_other_people_approve_what_they_are_shown(&mut self) {
        self.add("ada", &["--role", "approver"]);
        self.cli(
            "admin",
            0,
            &[
                "policy",
                "set",
                "two",
                "--approvers",
                "2",
                "--exclude-requester",
            ],
        )
        .succeeded();
        let file = self.fleet.scratch.path("touched host-3");
        std::fs::remove_file(&file).ok();
        let run = self
            .cli(
                "ada",
                0,
                &[
                    "playbook",
                    "run",
                    "touch_file",
                    "--host",
                    "host-3",
                    "--json",
                ],
            )
            .succeeded()
            .json();
        let id = run["approval"].as_str().unwrap();

        self.fleet.members[2].kill9();
        self.fleet.members[2].run();
        self.fleet.settle();
        let shown = self.cli("viewer", 1, &["approve"]).succeeded().stdout;
        let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
        let command = format!("touch: /usr/bin/touch '{}'", file.display());
        for part in [
            &command,
            "started touch_file manually",
            "requester ada",
            "impact routine",
            "remove: /bin/rm -f",
            "0 of 2",
        ] {
            assert!(shown.contains(part), "{part} in {shown}");
        }
        let refused = |ended: ProcessOutput, why: &str| {
            assert!(
                ended.code == Some(4) && ended.stderr.contains(why),
                "{ended}"
            )
        };
        refused(self.cli("ada", 1, &["approve", id]), "someone else");
        refused(
            self.fleet.members[1].cli(&["approve", id, "--by", "bo"]),
            "not a person",
        );
        let first = self
            .cli(
                "approver",
                1,
                &["approve", id, "--comment", "checked the path"],
            )
            .succeeded();
        assert!(
            first.stdout.contains("waits for another approver"),
            "{first}"
        );
        refused(
            self.cli("approver", 2, &["approve", id]),
            "already approved",
        );
        assert!(!file.exists());
        self.cli("admin", 0, &["approve", id]).succeeded();
        wait_until("the plan runs", WAIT_TIMEOUT, || file.exists());
        self.fleet.wait_until_idle();

        let trail = self.bodies("approval");
        assert_eq!(trail[0]["actor"]["name"], "ada");
        let stated = [
            "/actor/name",
            "/actor/role",
            "/actor/method",
            "/reason",
            "/plan_digest",
        ]
        .map(|p| trail[1].pointer(p).unwrap().clone());
        assert_eq!(
            json!(stated),
            json!([
                "approver",
                "approver",
                "token",
                "checked the path",
                run["plan_digest"]
            ])
        );
        assert_eq!(
            self.bodies("record").pop().unwrap()["decision"]["approved_by"],
            "approver, admin"
        );
    }

    fn a_token_ends_on_every_node(&mut self) {
        let statuses = |site: &Self, user: &str| {
            [0, 1, 2].map(|n| site.client(user, n).try_get("/v1/whoami").status)
        };
        self.add("temp", &["--role", "viewer", "--ttl", "2s"]);
        wait_until("the token expires", WAIT_TIMEOUT, || {
            statuses(self, "temp") == [401; 3]
        });
        let rotated = self
            .cli(
                "admin",
                2,
                &["user", "rotate", "temp", "--ttl", "1h", "--json"],
            )
            .succeeded()
            .json();
        self.tokens
            .insert("temp".into(), rotated["token"].as_str().unwrap().into());
        assert_eq!(statuses(self, "temp"), [200; 3]);

        let mut stream = std::net::TcpStream::connect(self.fleet.members[0].http).unwrap();
        let token = &self.tokens["temp"];
        let head = format!("host: localhost\r\nconnection: close\r\nauthorization: Bearer {token}");
        write!(stream, "GET /v1/events?follow HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
        stream
            .set_read_timeout(Some(hale_harness::WAIT_TIMEOUT))
            .unwrap();
        stream.read_exact(&mut [0; 12]).unwrap();
        self.cli("admin", 1, &["user", "rm", "temp"]).succeeded();
        wait_until("the token is revoked", WAIT_TIMEOUT, || {
            statuses(self, "temp") == [401; 3]
        });
        stream.read_to_end(&mut vec![]).unwrap();
    }

    fn a_confined_local_token_reaches_only_its_host(&self) {
        self.cli("admin", 0, &["policy", "local-token", "own-host"])
            .succeeded();
        let node = &self.fleet.members[2];
        wait_until("the node knows", WAIT_TIMEOUT, || {
            node.get("/v1/whoami")["scope"]["hosts"] == json!(["host-3"])
        });
        let dry_run = |host| ["playbook", "run", "touch_file", "--dry-run", "--host", host];
        node.cli(&dry_run("host-3")).succeeded();
        for args in [
            &dry_run("host-1")[..],
            &["freeze", "--reason", "x"],
            &["token", "create"],
            &["policy", "local-token", "cluster"],
        ] {
            let refused = node.cli(args);
            assert!(
                refused.code == Some(4) && refused.stderr.contains("limited to host host-3"),
                "{refused}"
            );
        }
        self.cli("viewer", 2, &["audit", "verify"]).succeeded();
    }

    fn the_report_matches_what_happened(&self) {
        let args = ["audit", "report", "--framework=soc2", "--format=json"];
        let report = self.cli("viewer", 0, &args).succeeded().json();
        let list = |value: &Value| value.as_array().unwrap().clone();
        let (entries, controls) = (list(&report["entries"]), list(&report["controls"]));
        let gaps = controls.iter().flat_map(|control| list(&control["gaps"]));
        let unverified: Vec<Value> = gaps
            .filter(|gap| gap["code"] == "unverified_approvers")
            .flat_map(|gap| list(&gap["entries"]))
            .collect();
        assert!(!unverified.is_empty(), "a local token added the users");
        for entry in entries.iter().filter(|e| unverified.contains(&e["index"])) {
            let summary = entry["summary"].as_str().unwrap();
            assert!(
                summary.contains("by local:") && !summary.contains("refused"),
                "{summary}"
            );
        }
        let logged = |kind| {
            let page = self
                .client("viewer", 0)
                .get(&format!("/v1/audit/entries?kind={kind}"));
            list(&page["entries"]).len()
        };
        let of_nodes = logged("token") + logged("enrolment") + logged("removal");
        let evidence = controls[0]["evidence"].to_string();
        assert!(
            evidence.contains(&format!("of nodes: {of_nodes} entries")),
            "{evidence}"
        );
        let stats = self.cli("viewer", 0, &["stats", "--json"]).json();
        let manual = &stats["by_playbook"]["touch_file"];
        assert!(manual["runs"] != 0 && manual["incidents"] == 0, "{manual}");
    }

    fn no_token_is_stored(&self) {
        let mut grep = std::process::Command::new("grep");
        for token in self.tokens.values() {
            grep.args(["-e", token.trim_start_matches("hale_")]);
        }
        let found = hale_harness::run(grep.arg("-rlF").arg(self.fleet.scratch.dir()), WAIT_TIMEOUT);
        assert_eq!(found.code, Some(1), "{found}");
    }

    fn without_a_quorum_only_metrics_are_served(&mut self) {
        self.fleet.members[0].kill9();
        self.fleet.members[1].kill9();
        wait_until("the node cannot know of revocations", WAIT_TIMEOUT, || {
            self.client("admin", 2).try_get("/v1/whoami").status == 503
        });
        assert_eq!(self.client("metrics", 2).try_get("/metrics").status, 200);
        self.fleet.members[2].get("/v1/status?consistency=stale");
    }
}

#[test]
fn roles_scopes_and_policies_hold_on_every_node() {
    let mut site = Site::start();
    site.every_route_needs_its_role();
    site.forwarded_writes_keep_their_caller();
    site.refusals_exports_and_role_changes_are_logged();
    site.a_scope_limits_reads_and_writes();
    site.two_other_people_approve_what_they_are_shown();
    site.a_token_ends_on_every_node();
    site.a_confined_local_token_reaches_only_its_host();
    site.the_report_matches_what_happened();
    site.no_token_is_stored();
    site.without_a_quorum_only_metrics_are_served();
}
