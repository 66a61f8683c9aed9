//! A client leaks connections until a real PostgreSQL server refuses new ones, and the node
//! remediates that unattended.

use hale_harness::{
    Cluster, Node, PgError, Scratch, Service, Session, WAIT_TIMEOUT, wait_for, wait_until,
};
use hale_model::Stage;
use serde_json::{Value, json};
use std::io::Write;
use std::time::{Duration, Instant};

/// The server's limit, of which 3 connections are reserved for superusers.
const MAX_CONNECTIONS: u32 = 100;
/// The number of baseline samples before the fault.
const LEARN_READINGS: u64 = 12;
/// The number of sessions that stay active throughout.
const BUSY: usize = 3;
const POOL_RESET: &str = "postgres_connection_pool_reset";
/// The role that the documentation recommends: it has no reserved connection slot.
const MONITOR_ROLE: &str = "CREATE ROLE monitor LOGIN IN ROLE pg_monitor, pg_signal_backend";

fn configuration(cluster: &Cluster, shop: &Service) -> String {
    let (url, log, port) = (cluster.url("hale"), cluster.log(), cluster.port);
    let health = shop.url();
    format!(
        r#"
[telemetry]
interval = "1s"

[[telemetry.postgres]]
url = "{url}"
service = "postgresql"

[[telemetry.logs]]
path = {log:?}
service = "postgresql"

[services.postgresql]
port = {port}
health_url = "{health}"

[playbooks.params.postgres_connection_pool_reset]
idle_seconds = 2
"#
    )
}

/// Creates the application's role and table. The node's role is a superuser, so that it can use a
/// reserved slot.
fn prepare(cluster: &Cluster) {
    cluster.sql("CREATE ROLE app LOGIN");
    cluster.sql("CREATE ROLE hale LOGIN SUPERUSER");
    cluster.sql("CREATE TABLE orders (id serial PRIMARY KEY, what text NOT NULL)");
    cluster.sql("GRANT ALL ON orders, orders_id_seq TO app");
}

fn leak(cluster: &Cluster) -> (Vec<Session>, Instant, PgError) {
    let mut leaked = vec![];
    for _ in 0..=MAX_CONNECTIONS {
        match cluster.session("app", "checkout-leak") {
            Ok(mut session) => {
                session.query("SELECT 1").unwrap();
                leaked.push(session);
            }
            Err(refusal) => return (leaked, Instant::now(), refusal),
        }
    }
    panic!("the server exceeded max_connections");
}

/// Returns the number of samples in a series' baseline.
fn readings(node: &Node, series: &str) -> u64 {
    let path = format!("/v1/hosts/test-host/baselines?series={series}");
    let response = node.get(&path);
    response["baselines"][0]["baseline"]["samples"]
        .as_u64()
        .unwrap_or(0)
}

#[test]
fn an_exhausted_connection_pool_is_remediated_unattended() {
    let test = "an_exhausted_connection_pool_is_remediated_unattended";
    let Some(cluster) = Cluster::start(test, MAX_CONNECTIONS) else {
        return;
    };
    prepare(&cluster);
    let scratch = Scratch::new();
    let shop = Service::start(&scratch.path("shop.broken"));
    let node = Node::new(&scratch, &configuration(&cluster, &shop)).start();

    // Normal operation: a few active sessions.
    let mut busy: Vec<Session> = (0..BUSY)
        .map(|_| cluster.session("app", "checkout-report").unwrap())
        .collect();
    busy.iter_mut()
        .for_each(|s| s.begin("SELECT pg_sleep(300)").unwrap());
    wait_until("the node has a baseline", WAIT_TIMEOUT, || {
        readings(&node, "database.connections_utilization") >= LEARN_READINGS
    });
    let mut events = node.events();

    let (leaked, refused_at, refusal) = leak(&cluster);
    assert!(refusal.is_full(), "{refusal:?}");

    // The application keeps retrying until a connection is accepted.
    let mut served_again = None;
    let (recorded_at, recorded) = loop {
        if served_again.is_none() && cluster.session("app", "checkout-retry").is_ok() {
            served_again = Some(refused_at.elapsed());
        }
        let found = events.seen().iter().rev().find(|(_, h)| {
            h.stage == Stage::Recorded
                && h.service
                    .as_ref()
                    .is_some_and(|s| s.as_str() == "postgresql")
        });
        if let Some(found) = found {
            break found.clone();
        }
        assert!(
            refused_at.elapsed() < WAIT_TIMEOUT,
            "no record\n{}",
            events.timeline()
        );
        std::thread::park_timeout(Duration::from_millis(200));
    };
    let took = recorded_at - refused_at;
    let incident = recorded.incident.unwrap().to_string();
    let chain = node.chain();
    let record = chain.record_of(&incident);
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    let served_again = served_again.unwrap_or_else(|| {
        wait_for("a new connection", WAIT_TIMEOUT, || {
            cluster
                .session("app", "checkout-retry")
                .ok()
                .map(|_| refused_at.elapsed())
        })
    });

    assert_still_active(&cluster, &busy);
    let terminated = count_terminated(&cluster, &leaked);
    let mut fresh = cluster.session("app", "checkout").unwrap();
    fresh
        .query("INSERT INTO orders (what) VALUES ('tea')")
        .unwrap();
    assert_verified_by_connection_write_and_health(&node, record);
    assert_eq!(
        record["decision"]["execution_mode"], "autonomous",
        "{record:#}"
    );
    chain.assert_sound();
    let verified = node.cli(&["audit", "verify", "--json"]).succeeded().json();
    assert_eq!(verified["valid"], true, "{verified}");
    wait_until(
        "the refusal of clients counts as an outage",
        WAIT_TIMEOUT,
        || node.get("/v1/stats")["outages"]["by_service"]["postgresql"]["count"] == 1,
    );
    print_timings(took, served_again, (leaked.len(), terminated), &mut events);
}

fn assert_still_active(cluster: &Cluster, busy: &[Session]) {
    let pids: Vec<String> = busy.iter().map(|s| s.pid.to_string()).collect();
    let left = cluster.sql(&format!(
        "SELECT pid FROM pg_stat_activity WHERE state = 'active' AND pid IN ({})",
        pids.join(",")
    ));
    assert_eq!(
        left.len(),
        BUSY,
        "an active session was terminated: {left:?}"
    );
}

/// Checks that enough leaked sessions were terminated to free capacity, and returns their number.
fn count_terminated(cluster: &Cluster, leaked: &[Session]) -> usize {
    let left = cluster
        .sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'checkout-leak'");
    let left: usize = left[0][0].as_deref().unwrap().parse().unwrap();
    assert!(
        left * 10 < leaked.len() * 8,
        "{left} of {} leaked sessions are left",
        leaked.len()
    );
    leaked.len() - left
}

/// Checks the kinds of verification that passed, using the playbook's definition and the record.
fn assert_verified_by_connection_write_and_health(node: &Node, record: &Value) {
    let name = record["decision"]["playbook_selected"].as_str().unwrap();
    let playbook = node.get(&format!("/v1/playbooks/{name}"));
    let checks = playbook["definition"]["verification"].as_array().unwrap();
    let log = record["verification_log"].as_array().unwrap();
    let passed = |what: &str, is: &dyn Fn(&Value) -> bool| {
        let names: Vec<&Value> = checks
            .iter()
            .filter(|c| is(&c["action"]))
            .map(|c| &c["name"])
            .collect();
        let ran = log
            .iter()
            .any(|l| names.contains(&&l["step"]) && l["status"] == "success");
        assert!(ran, "no verification by {what}: {log:#?}");
    };
    passed("a new connection", &|a| a["new_connection"] == true);
    passed("a write", &|a| a["writes"] == true);
    passed("a health check", &|a| a["type"] == "http_check");
}

fn print_timings(
    took: Duration,
    served_again: Duration,
    (leaked, terminated): (usize, usize),
    events: &mut hale_harness::Events,
) {
    let mut out = std::io::stderr();
    let text = format!(
        "\npool: {leaked} idle sessions leaked, {terminated} ended; from the first refusal to a served connection {:.2} s, \
         to the record of success {:.2} s\n{}\n",
        served_again.as_secs_f64(),
        took.as_secs_f64(),
        events
            .timeline()
            .lines()
            .map(|l| format!("    {:.160}\n", l))
            .collect::<String>(),
    );
    out.write_all(text.as_bytes()).unwrap();
}

#[test]
fn a_stopped_database_is_escalated() {
    let test = "a_stopped_database_is_escalated";
    let Some(cluster) = Cluster::start(test, 30) else {
        return;
    };
    prepare(&cluster);
    let scratch = Scratch::new();
    let shop = Service::start(&scratch.path("shop.broken"));
    let node = Node::new(&scratch, &configuration(&cluster, &shop)).start();
    wait_until("the node reads the database", WAIT_TIMEOUT, || {
        readings(&node, "database.connections_utilization") >= 2
    });
    let mut events = node.events();
    cluster.stop();
    let recorded = events.recorded("postgresql", WAIT_TIMEOUT);
    let incident = recorded.incident.unwrap().to_string();
    let chain = node.chain();
    let record = chain.record_of(&incident);
    let status = record["outcome"]["status"].as_str().unwrap();
    assert!(
        ["escalated", "failed", "aborted"].contains(&status),
        "{record:#}"
    );
    assert_eq!(
        record["outcome"]["human_intervention_required"], true,
        "{record:#}"
    );
    assert_eq!(node.get("/v1/leases")["leases"], json!([]));
    chain.assert_sound();
}

/// Starts a node that can query `database` as `role` but does not monitor it, so that only
/// manual runs act on it.
fn manual_node(scratch: &Scratch, cluster: &Cluster, role: &str, database: &str) -> Node {
    let port = cluster.port;
    let url = format!("postgres://{role}@127.0.0.1:{port}/{database}");
    let sections = format!("[executor.databases.postgresql]\nurl = {url:?}\n");
    let node = Node::new(scratch, &sections).start();
    let connected = format!(
        "SELECT 1 FROM pg_stat_activity WHERE application_name = 'hale-executor' \
         AND usename = '{role}' AND datname = '{database}'"
    );
    wait_until("the node is connected", WAIT_TIMEOUT, || {
        !cluster.sql(&connected).is_empty()
    });
    node
}

/// Runs a playbook and returns its audit record.
fn run(node: &Node, playbook: &str, params: &Value) -> Value {
    let mut events = node.events();
    let body = json!({ "service": "postgresql", "by": "a tester", "params": params });
    let started = node.post(&format!("/v1/playbooks/{playbook}/run"), &body);
    let incident = started["plan"]["incident"].as_str().unwrap();
    events.wait("the record", WAIT_TIMEOUT, |h| {
        h.stage == Stage::Recorded
            && h.incident
                .as_ref()
                .is_some_and(|i| i.to_string() == incident)
    });
    node.chain().record_of(incident).clone()
}

fn session_after(cluster: &Cluster, role: &str, statements: &[&str]) -> Session {
    let mut session = cluster.session(role, "worker").unwrap();
    for statement in statements {
        session.query(statement).unwrap();
    }
    session
}

/// Waits until every idle session has passed an `idle_seconds` of 1.
fn wait_until_leaked(cluster: &Cluster) {
    let young = "SELECT 1 FROM pg_stat_activity WHERE application_name = 'checkout-leak' \
                 AND state_change > now() - interval '1 second'";
    wait_until("all are due", WAIT_TIMEOUT, || {
        cluster.sql(young).is_empty()
    });
}

fn is_open(session: &mut Session) -> bool {
    session.query("SELECT 1").is_ok()
}

#[test]
fn sessions_with_state_survive_a_pool_reset() {
    let Some(cluster) = Cluster::start("sessions_with_state_survive_a_pool_reset", 40) else {
        return;
    };
    prepare(&cluster);
    cluster.sql(MONITOR_ROLE);
    cluster.sql("CREATE ROLE batch LOGIN");
    let scratch = Scratch::new();
    let node = manual_node(&scratch, &cluster, "monitor", "postgres");
    let states: [(&str, &[&str]); 8] = [
        ("app", &["SELECT pg_advisory_lock(1)", "SELECT 1"]),
        ("app", &["LISTEN jobs"]),
        ("app", &["-- comment\nPREPARE next AS SELECT 1"]),
        ("app", &["PREPARE next AS SELECT 1", "EXECUTE next"]),
        ("app", &["DECLARE page CURSOR WITH HOLD FOR SELECT 1"]),
        ("app", &["BEGIN", "SELECT 1"]),
        ("batch", &["SELECT 1 AS n INTO TEMP staged"]),
        ("batch", &["CREATE TEMP TABLE staged (n int)", "SELECT 1"]),
    ];
    let mut stateful = states.map(|(role, statements)| session_after(&cluster, role, statements));
    let (mut leaked, ..) = leak(&cluster);
    wait_until_leaked(&cluster);

    let record = run(&node, POOL_RESET, &json!({ "idle_seconds": 1 }));

    for (session, state) in stateful.iter_mut().zip(states) {
        assert!(is_open(session), "ended after {state:?}");
    }
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    assert!(!leaked.iter_mut().any(is_open));
}

#[test]
fn a_pool_reset_sees_temporary_tables_in_other_databases() {
    let test = "a_pool_reset_sees_temporary_tables_in_other_databases";
    let Some(cluster) = Cluster::start(test, 20) else {
        return;
    };
    prepare(&cluster);
    cluster.sql(MONITOR_ROLE);
    cluster.sql("CREATE DATABASE monitoring");
    let params = json!({ "idle_seconds": 1 });
    // The superuser lists files through the server; the other role's node reads the directory.
    let scratches = [Scratch::new(), Scratch::new()];
    let by_sql = manual_node(&scratches[0], &cluster, "hale", "monitoring");
    let on_disk = manual_node(&scratches[1], &cluster, "monitor", "monitoring");
    let statements = ["CREATE TEMP TABLE staged (n int)", "SELECT 1"];
    let mut staging = session_after(&cluster, "app", &statements);
    let leaked = leak(&cluster);

    std::thread::scope(|scope| {
        scope.spawn(|| run(&by_sql, POOL_RESET, &params));
        run(&on_disk, POOL_RESET, &params);
    });

    staging.query("DROP TABLE staged").unwrap();
    // PostgreSQL 16 and later have ended the other sessions already; older servers spared them.
    let (mut leaked, mut more) = (leaked.0, leak(&cluster).0);
    wait_until_leaked(&cluster);
    let record = run(&on_disk, POOL_RESET, &params);
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    assert!(!leaked.iter_mut().chain(&mut more).any(is_open));
}

#[test]
fn a_fresh_leak_is_escalated_by_default() {
    let Some(cluster) = Cluster::start("a_fresh_leak_is_escalated_by_default", 20) else {
        return;
    };
    prepare(&cluster);
    let scratch = Scratch::new();
    let node = manual_node(&scratch, &cluster, "hale", "postgres");
    let (mut leaked, ..) = leak(&cluster);

    let record = run(&node, POOL_RESET, &json!({}));

    assert_eq!(record["outcome"]["status"], "escalated", "{record:#}");
    assert_eq!(record["execution_log"], json!([]), "{record:#}");
    assert!(leaked.iter_mut().all(is_open));
}

#[test]
fn idle_transactions_with_state_are_ended_by_their_own_step() {
    let test = "idle_transactions_with_state_are_ended_by_their_own_step";
    let Some(cluster) = Cluster::start(test, 20) else {
        return;
    };
    prepare(&cluster);
    cluster.sql(MONITOR_ROLE);
    cluster.sql("CREATE ROLE batch LOGIN");
    let scratch = Scratch::new();
    let node = manual_node(&scratch, &cluster, "monitor", "postgres");
    let check = |transactions: &[(&str, &str)], expected: Value| {
        let open = |(role, sql): &(&str, &str)| session_after(&cluster, role, &[sql, "SELECT 1"]);
        let mut sessions: Vec<Session> = transactions.iter().map(open).collect();
        let young = "SELECT 1 FROM pg_stat_activity WHERE application_name = 'worker' \
                     AND state_change > now() - interval '1 second'";
        wait_until("all are due", WAIT_TIMEOUT, || {
            cluster.sql(young).is_empty()
        });
        let params = json!({ "idle_seconds": 1 });
        let record = run(&node, "postgres_idle_in_transaction_kill", &params);
        assert_eq!(record["outcome"]["status"], "success", "{record:#}");
        let steps = record["execution_log"].as_array().unwrap().iter();
        let terminated = steps.map(|s| json!([s["step"], s["result"]["rows"][0]["terminated"]]));
        assert_eq!(terminated.collect::<Value>(), expected, "{record:#}");
        assert!(!sessions.iter_mut().any(is_open));
    };
    let (with_state, without_state) = (
        "terminate_transactions_with_state",
        "terminate_forgotten_transactions",
    );
    let reader = ("app", "BEGIN; SELECT * FROM orders");
    check(&[reader], json!([[with_state, null], [without_state, 1]]));
    check(
        &[
            reader,
            ("app", "BEGIN; INSERT INTO orders (what) VALUES ('tea')"),
            ("app", "BEGIN; SELECT pg_advisory_lock(1)"),
            ("batch", "CREATE TEMP TABLE staged (n int); COMMIT; BEGIN"),
        ],
        json!([[with_state, 3], [without_state, 1]]),
    );
}

#[test]
fn the_facts_of_a_full_server_are_read_over_the_kept_connection() {
    let Some(cluster) = Cluster::start("the_facts_of_a_full_server_are_read", 20) else {
        return;
    };
    prepare(&cluster);
    cluster.sql(MONITOR_ROLE);
    let scratch = Scratch::new();
    let node = manual_node(&scratch, &cluster, "monitor", "postgres");
    let _locking = session_after(&cluster, "app", &["SELECT pg_advisory_lock(1)"]);
    let (leaked, ..) = leak(&cluster);

    let facts = node.cli(&["facts", "--json"]).succeeded().json();

    let postgres = &facts["facts"]["postgres"];
    assert_eq!(postgres["state"], "full", "{facts:#}");
    let sessions = postgres["idle_sessions"].as_array().unwrap().iter();
    let listed: Vec<String> = sessions.map(|s| s["pid"].to_string()).collect();
    let leaked: Vec<String> = leaked.iter().map(|s| s.pid.to_string()).collect();
    assert_eq!(listed, leaked);
}

/// Playbooks compare these times with their limits, so a coarser one would spare an overdue session.
#[test]
fn idle_times_are_not_rounded_down_by_more_than_a_millisecond() {
    let Some(cluster) = Cluster::start("idle_times_are_not_rounded_down", 60) else {
        return;
    };
    prepare(&cluster);
    let scratch = Scratch::new();
    let node = manual_node(&scratch, &cluster, "hale", "postgres");
    let statements = ["SELECT 1", "BEGIN"].repeat(20).into_iter();
    let _sessions: Vec<Session> = statements
        .map(|sql| session_after(&cluster, "app", &[sql]))
        .collect();

    let facts = node.cli(&["facts", "--json"]).succeeded().json();

    let postgres = &facts["facts"]["postgres"];
    for list in ["idle_sessions", "idle_transactions"] {
        let sessions = postgres[list].as_array().unwrap();
        assert_eq!(sessions.len(), 20, "{postgres:#}");
        for session in sessions {
            let rows = cluster.sql(&format!(
                "SELECT {} - extract(epoch FROM state_change) FROM pg_stat_activity WHERE pid = {}",
                postgres["read_at"], session["pid"]
            ));
            let at_least: f64 = rows[0][0].as_deref().unwrap().parse().unwrap();
            let reported = session["idle_seconds"].as_f64().unwrap();
            assert!(
                reported + 0.001 >= at_least,
                "{list}: {reported} s for {at_least} s"
            );
        }
    }
}
