//! The playbooks that end MySQL sessions, run manually against MySQL 8.4.

use hale_harness::{Mysql, MysqlSession, Node, Scratch, WAIT_TIMEOUT, wait_until};
use hale_model::Stage;
use serde_json::{Value, json};

const POOL_RESET: &str = "mysql_connection_pool_reset";
const TABLES: &str = "USE shop; CREATE TABLE stock (id int PRIMARY KEY, n int); \
                      INSERT INTO stock VALUES (1, 0), (2, 0); CREATE TABLE prices (id int)";

/// Runs a playbook and returns its audit record.
fn run(node: &Node, playbook: &str, service: &str, params: &Value) -> Value {
    let mut events = node.events();
    let body = json!({ "service": service, "by": "a tester", "params": params });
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

/// Waits until every session of `app` has passed an `idle_seconds` of 1.
fn wait_until_idle(mysql: &Mysql) {
    let young = "SELECT id FROM information_schema.processlist WHERE user = 'app' AND time < 2";
    wait_until("all sessions are idle", WAIT_TIMEOUT, || {
        mysql.sql(young).is_empty()
    });
}

fn leak(mysql: &Mysql) -> Vec<MysqlSession> {
    std::iter::from_fn(|| mysql.session("SELECT * FROM stock")).collect()
}

#[test]
fn only_the_idle_transaction_that_blocks_others_is_killed() {
    let test = "only_the_idle_transaction_that_blocks_others_is_killed";
    let Some(mysql) = Mysql::start(test, 20) else {
        return;
    };
    mysql.sql(TABLES);
    let scratch = Scratch::new();
    let node = Node::new(&scratch, &mysql.service("db", "root")).start();
    let check = |playbook: &str, [holds, waits, unrelated]: [&str; 3]| {
        let mut bystander = mysql.session(&format!("BEGIN; {unrelated}")).unwrap();
        let mut blocker = mysql.session(&format!("BEGIN; {holds}")).unwrap();
        let mut waiter = mysql.session("DO 0").unwrap();
        assert!(waiter.send(waits));
        wait_until_idle(&mysql);

        let record = run(&node, playbook, "db", &json!({ "idle_seconds": 1 }));

        assert!(bystander.run("COMMIT"), "{playbook} killed a bystander");
        assert_eq!(record["outcome"]["status"], "success", "{record:#}");
        assert!(!blocker.is_open());
        assert!(waiter.is_open());
    };
    check(
        "mysql_idle_transaction_kill",
        [
            "UPDATE stock SET n = 1 WHERE id = 1",
            "UPDATE stock SET n = 2 WHERE id = 1",
            "UPDATE stock SET n = 3 WHERE id = 2",
        ],
    );
    check(
        "mysql_metadata_lock_relief",
        [
            "SELECT * FROM stock",
            "ALTER TABLE stock ADD note text",
            "INSERT INTO prices VALUES (1)",
        ],
    );
}

#[test]
fn a_pool_reset_kills_only_long_idle_sessions_without_state() {
    let test = "a_pool_reset_kills_only_long_idle_sessions_without_state";
    let Some(mysql) = Mysql::start(test, 25) else {
        return;
    };
    mysql.sql(TABLES);
    mysql.sql("CREATE USER hale; GRANT PROCESS, CONNECTION_ADMIN ON *.* TO hale");
    let scratch = Scratch::new();
    let services = mysql.service("db", "root") + &mysql.service("restricted", "hale");
    let node = Node::new(&scratch, &services).start();
    let states = [
        "BEGIN; UPDATE stock SET n = 1 WHERE id = 1",
        "CREATE TEMPORARY TABLE staged (n int)",
        "CREATE TEMPORARY TABLE staged (n int) ENGINE = MEMORY",
        "BEGIN",
        "DO GET_LOCK('payout', 0)",
        "LOCK TABLES prices READ",
        "PREPARE next FROM 'SELECT 1'",
        "SET @position = 7",
    ];
    let mut stateful = states.map(|state| mysql.session(state).unwrap());
    let mut leaked = leak(&mysql);
    let short = json!({ "idle_seconds": 1 });

    let record = run(&node, POOL_RESET, "db", &json!({}));
    assert_eq!(record["outcome"]["status"], "escalated", "{record:#}");
    assert_eq!(record["execution_log"], json!([]), "{record:#}");

    let record = run(&node, POOL_RESET, "db", &short);
    for (session, state) in stateful.iter_mut().zip(states) {
        assert!(session.is_open(), "killed after {state}");
    }
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    assert!(!leaked.iter_mut().any(MysqlSession::is_open));

    // Without access to performance_schema, only InnoDB's own state is visible.
    let _leaked = leak(&mysql);
    let record = run(&node, POOL_RESET, "restricted", &short);
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    assert!(stateful[..2].iter_mut().all(MysqlSession::is_open));
}
