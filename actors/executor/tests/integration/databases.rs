//! `redis_command`, `mysql_query` and the facts about both, on real servers.

use crate::support::{context, env, perform, step, stop, tools, until};
use hale_executor::actions::{Context, Tools};
use hale_executor::{ActionResult, ExecutorConfig, Perform};
use hale_model::{ServiceName, StepStatus};
use hale_playbooks::language::Action;
use hale_playbooks::steps::facts::FactsStep;
use hale_playbooks::{Playbook, Step};
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The value of the secret `token`.
const PASSWORD: &str = "s3cr3t-value";

/// A server that is the service `db`, and a run for the application `shop`.
struct Server {
    process: Child,
    tools: Tools,
    context: Context,
}

impl Server {
    fn start(command: &mut Command, settings: Value) -> std::io::Result<Self> {
        let name = ServiceName::new("db").unwrap();
        let config = ExecutorConfig {
            services: [(name.clone(), serde_json::from_value(settings).unwrap())].into(),
            passwords: [(name, "token".to_owned())].into(),
            ..ExecutorConfig::default()
        };
        Ok(Self {
            process: command
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()?,
            tools: tools(config),
            context: context(),
        })
    }

    async fn perform(&self, step: &Step, facts: Option<Vec<String>>) -> ActionResult {
        let mut env = env();
        env.insert("service".into(), json!({ "name": "shop" }));
        let perform = Perform {
            step: step.clone(),
            facts,
            ..perform(Action::Facts(FactsStep {}), env)
        };
        let (_running, stop) = stop();
        self.tools.perform(&self.context, perform, stop).await
    }

    async fn attempt(&self, step: Value) -> ActionResult {
        self.perform(&playbook(step).steps[0], None).await
    }

    async fn run(&self, step: Value) -> Value {
        let done = self.attempt(step).await;
        assert_eq!(done.status, StepStatus::Success, "{}", done.message);
        done.result
    }

    async fn roll_back(&self, step: Value) {
        let undone = self.perform(&playbook(step).rollback[0], None).await;
        assert_eq!(undone.result["changed"], true, "{}", undone.message);
    }

    async fn fact(&self, name: &str) -> Value {
        let step = step("read", Action::Facts(FactsStep {}));
        let read = self.perform(&step, Some(vec![name.into()])).await;
        read.result["facts"][name].clone()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn playbook(mut step: Value) -> Playbook {
    step["name"] = "it".into();
    let text = json!({
        "metadata": {
            "name": "db_repair", "version": "1.0.0", "idempotent": true,
            "description": "The database does not respond, and its clients fail again and again with errors. Repairs it.",
        },
        "steps": [step],
        "verification": [{ "name": "done", "type": "condition", "condition": "true" }],
        "no_rollback_reason": "It is a test.",
    });
    hale_playbooks::parse("p.yaml", &text.to_string()).unwrap()
}

fn redis(argv: &[&str]) -> Value {
    json!({ "type": "redis_command", "argv": argv, "writes": true })
}

#[tokio::test]
async fn redis_is_read_changed_and_restored_with_its_password() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("redis.sock");
    let mut command = Command::new("redis-server");
    command.args(["--port", "0", "--save", "", "--requirepass", PASSWORD]);
    command.arg("--unixsocket").arg(&socket).current_dir(&dir);
    let settings = json!({ "redis_connect": ["-s", socket] });
    let Ok(mut server) = Server::start(&mut command, settings) else {
        return hale_hostile::skipped("redis_command: redis-server is not installed");
    };
    until("Redis listens", || socket.exists()).await;

    let text = "a b\r\nFLUSHALL\r\n";
    server
        .run(redis(&["SET", "key", "${'a b\\r\\nFLUSHALL\\r\\n'}"]))
        .await;
    assert_eq!(server.run(redis(&["GET", "key"])).await["reply"], text);
    assert_eq!(server.run(redis(&["INFO"])).await["info"]["db0"]["keys"], 1);
    let wrong = server.attempt(redis(&["LLEN", "key"])).await;
    assert!(wrong.message.starts_with("WRONGTYPE"), "{}", wrong.message);
    let config = server.run(redis(&["CONFIG", "GET", "*"])).await;
    assert!(config["config"]["port"] == 0 && !config.to_string().contains(PASSWORD));

    let raise = redis(&["CONFIG", "SET", "maxmemory", "100mb"]);
    assert_eq!(server.run(raise.clone()).await["value"], 100 << 20);
    server.roll_back(raise).await;
    let fact = server.fact("redis").await;
    assert!(
        fact["state"] == "ready" && fact["is_target"] == false,
        "{fact}"
    );
    assert!(
        fact["info"]["max_memory_bytes"] == 0 && fact["info"]["keys"] == 1,
        "{fact}"
    );

    server.process.kill().unwrap();
    server.process.wait().unwrap();
    assert_eq!(server.fact("redis").await["state"], "refused");
}

async fn start_mysql(dir: &Path) -> Option<Server> {
    let programs = Path::new(&std::env::var("HOME").ok()?).join(".cache/hale/mysql-8.4/bin");
    let socket = dir.join("mysql.sock");
    let option = format!("--socket={}", socket.display());
    let mysqld = || {
        let mut command = Command::new(programs.join("mysqld"));
        command.args([
            "--no-defaults",
            "--skip-log-bin",
            "--mysqlx=OFF",
            "--user=root",
        ]);
        command.args(["--innodb-flush-method=nosync", "--auto-generate-certs=OFF"]);
        command.arg("--datadir").arg(dir.join("data"));
        command
    };
    let initialized = mysqld().arg("--initialize-insecure").output().ok()?;
    assert!(initialized.status.success(), "{initialized:?}");
    let connect = ["--no-defaults", "--user=root", &option];
    let settings = json!({ "mysql_client": programs.join("mysql"), "mysql_connect": connect });
    let server = Server::start(mysqld().args(["--skip-networking", &option]), settings).unwrap();
    until("MySQL listens", || socket.exists()).await;
    Some(server)
}

fn mysql(query: &str, bind: &[&str], writes: bool) -> Value {
    json!({ "type": "mysql_query", "query": query, "bind": bind, "writes": writes })
}

#[tokio::test]
#[ignore = "slow: run with tests/slow"]
async fn mysql_keeps_values_as_text_and_restores_a_setting() {
    let dir = tempfile::tempdir().unwrap();
    let Some(server) = start_mysql(dir.path()).await else {
        return hale_hostile::skipped("mysql_query: MySQL 8.4 is not installed");
    };
    let table = "${['shop', 'a`; b']}";
    server
        .run(mysql("CREATE DATABASE ??", &["shop"], true))
        .await;
    server
        .run(mysql("CREATE TABLE ?? (t text)", &[table], true))
        .await;
    let texts = ["'); DROP DATABASE shop; --", "\\'\n\\! id\n<é>", "NULL"];
    let mut insert = mysql("INSERT INTO shop.`a``; b` VALUES (?)", &[], true);
    insert["for_each"] = format!("${{{}}}", json!(texts)).into();
    assert_eq!(server.run(insert).await["affected"], 3);
    let read = server
        .run(mysql("SELECT t, 7 AS n FROM ??", &[table], false))
        .await;
    assert_eq!(
        read["rows"],
        json!(texts.map(|t| json!({ "t": t, "n": 7 })))
    );

    let sneaky = mysql("WITH x AS (SELECT 1) DELETE FROM ??", &[table], false);
    let refused = server.attempt(sneaky).await.message;
    assert!(refused.contains("READ ONLY"), "{refused}");
    let gone = server.run(mysql("KILL ?", &["${99999}"], true)).await;
    assert_eq!(gone["affected"], 0);

    let raise = mysql("SET GLOBAL max_connections = ?", &["${200}"], true);
    assert_eq!(server.run(raise.clone()).await["previous"], 151);
    assert_eq!(server.fact("mysql").await["pool"]["limit"], 200);
    server.roll_back(raise).await;
    let fact = server.fact("mysql").await;
    assert!(
        fact["pool"]["limit"] == 151 && fact["is_read_only"] == false,
        "{fact}"
    );
}
