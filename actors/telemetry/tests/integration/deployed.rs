//! The database sensors and the steps' clients, against servers that are set up as in production:
//! TLS, limited roles and replication.

use hale_host::clients::postgres::{DatabaseConfig, Query};
use hale_host::clients::{Clients, Settings};
use hale_model::{SourceState, Timestamp};
use hale_telemetry::config::{PostgresConfig, RedisConfig};
use hale_telemetry::sensors::{Found, Sensor};
use hale_telemetry::sources::mysql::sensor::Mysql;
use hale_telemetry::sources::postgres::sensor::Postgres;
use hale_telemetry::sources::redis::sensor::Redis;
use serde_json::{Value, from_value, json};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Creates an authority, a certificate from it as PostgreSQL's manual does, and another authority of the
/// same name. The system's OpenSSL, if older than 3.2, makes that certificate one of version 1.
const CERTIFICATES: &str = "
    PATH=/usr/bin
    key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    openssl req -x509 $key -keyout ca.key -out ca.pem -subj /CN=ca
    openssl req -x509 $key -keyout other.key -out other.pem -subj /CN=ca
    openssl req $key -keyout key.pem -subj /CN=localhost |
        openssl x509 -req -CA ca.pem -CAkey ca.key -out cert.pem";

struct Server {
    directory: tempfile::TempDir,
    programs: PathBuf,
    port: u16,
    process: Option<Child>,
}

impl Server {
    fn new(package: &str) -> Option<Self> {
        let home = || Some(Path::new(&std::env::var_os("HOME")?).join(".cache"));
        let cache = std::env::var_os("XDG_CACHE_HOME")
            .map(PathBuf::from)
            .or_else(home)?;
        let programs = cache.join("hale").join(package).join("bin");
        if !programs.exists() {
            hale_hostile::skipped(&format!("{package} is not installed; run tests/run"));
            return None;
        }
        let port = std::net::TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let (directory, process) = (tempfile::tempdir().unwrap(), None);
        let server = Self {
            directory,
            programs,
            port,
            process,
        };
        server.run(CERTIFICATES);
        Some(server)
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// PostgreSQL refuses to run as root, and no other account can read root's cache.
    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("unshare");
        let path = format!(
            "{}:{}",
            self.programs.display(),
            std::env::var("PATH").unwrap()
        );
        command.args(["--map-user=65534", "--map-group=65534", "sh", "-ec", script]);
        command.env("PATH", path).env("PORT", self.port.to_string());
        command
            .current_dir(self.directory.path())
            .stdin(Stdio::null());
        command
    }

    fn run(&self, script: &str) {
        let output = self.shell(script).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
    }

    /// Starts the server, and waits until the script `probe` succeeds.
    async fn start(&mut self, command: &str, probe: &str) {
        self.process = Some(
            self.shell(&format!("exec {command} >log 2>&1"))
                .spawn()
                .unwrap(),
        );
        let deadline = Instant::now() + Duration::from_secs(120);
        while !self.shell(probe).output().unwrap().status.success() {
            assert!(
                Instant::now() < deadline,
                "{:?}",
                std::fs::read_to_string(self.path("log"))
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }
}

fn value(found: &Found, metric: &str) -> Option<f64> {
    Some(
        found
            .samples
            .iter()
            .find(|s| s.series.metric == metric)?
            .value,
    )
}

/// Checks that a source works, or else that it fails for `cause`. Neither is an outage.
fn assert_source(found: &Found, cause: Option<&str>, context: &Value) {
    let status = &found.status[0];
    let state = cause.map_or(SourceState::Working, |_| SourceState::Failing);
    assert_eq!(status.state, state, "{context}: {status:?}");
    assert!(
        status.detail.contains(cause.unwrap_or_default()),
        "{context}: {status:?}"
    );
    assert_eq!(found.events, [], "{context}");
    assert!(
        found
            .samples
            .iter()
            .all(|s| !s.series.metric.ends_with(".up") || s.value == 1.0)
    );
}

/// Returns whether a step's connection is encrypted.
async fn step_uses_tls(url: String) -> Option<bool> {
    let database: DatabaseConfig = from_value(json!({ "url": url })).unwrap();
    let settings = Settings {
        databases: [("db".to_owned(), database)].into(),
        ..Settings::default()
    };
    let clients = Clients::new(
        settings,
        hale_model::port::port(|name| async { Err(hale_host::ReadError::Absent(name)) }),
    );
    let text = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    let query = Query::read_only(text, vec![], Duration::from_secs(30));
    let (_running, stop) = hale_host::Stop::channel();
    Box::pin(clients.postgres.run("db", &query, stop))
        .await
        .ok()?
        .rows[0]["ssl"]
        .as_bool()
}

async fn check_postgresql(package: &str) {
    let Some(mut server) = Server::new(package) else {
        return;
    };
    server.run(
        "initdb -D data -U postgres --no-sync
         printf 'local all all trust\\nhostnossl all plain all trust\\nhostssl all tls all scram-sha-256\\n' >data/pg_hba.conf",
    );
    let psql = "psql -h $PWD -p $PORT -U postgres -v ON_ERROR_STOP=1 -c";
    server.start(
        "postgres -D data -h 127.0.0.1 -p $PORT -k $PWD -l -c fsync=off -c password_encryption=scram-sha-256 \
         -c ssl_cert_file=$PWD/cert.pem -c ssl_key_file=$PWD/key.pem",
        &format!("{psql} \"CREATE USER tls PASSWORD 'pw' IN ROLE pg_monitor; CREATE USER plain\""),
    ).await;
    let (ca, other) = (server.path("ca.pem"), server.path("other.pem"));
    for (login, options, failure) in [
        (
            "tls:pw@localhost",
            "sslmode=disable".into(),
            Some("pg_hba.conf"),
        ),
        ("tls:pw@localhost", "sslmode=allow".into(), None),
        (
            "tls:pw@localhost",
            "target_session_attrs=primary".into(),
            None,
        ),
        (
            "tls:pw@localhost",
            "sslmode=require&channel_binding=require".into(),
            None,
        ),
        (
            "tls:pw@127.0.0.1",
            format!("sslmode=verify-ca&sslrootcert={ca}"),
            None,
        ),
        (
            "tls:pw@localhost",
            format!("sslmode=verify-full&sslrootcert={ca}"),
            None,
        ),
        (
            "tls:pw@127.0.0.1",
            format!("sslmode=verify-full&sslrootcert={ca}"),
            Some("not valid for name"),
        ),
        (
            "tls:pw@localhost",
            format!("sslmode=require&sslrootcert={other}"),
            Some("invalid peer certificate"),
        ),
        (
            "tls:pw@localhost",
            "sslmode=verify-ca&sslrootcert=/none".into(),
            Some("/none"),
        ),
        (
            "tls:no@localhost",
            "sslmode=require".into(),
            Some("password"),
        ),
        ("plain@localhost", "sslmode=prefer".into(), None),
    ] {
        let url = format!("postgres://{login}:{}/postgres?{options}", server.port);
        let config = json!({ "url": url, "timeout": "30s" });
        let mut sensor = Postgres::new(from_value(config.clone()).unwrap(), Arc::default());
        assert_source(
            &Box::pin(sensor.read(Timestamp::default())).await,
            failure,
            &config,
        );
        let expected = failure.is_none().then_some(login.starts_with("tls"));
        assert_eq!(step_uses_tls(url).await, expected, "{config}");
    }

    let sensor = |user| {
        let config =
            json!({ "host": server.path(""), "port": server.port, "user": user, "timeout": "30s" });
        Postgres::new(
            from_value::<PostgresConfig>(config).unwrap(),
            Arc::default(),
        )
    };
    let (mut monitor, mut limited) = (sensor("tls"), sensor("plain"));
    let full = Box::pin(monitor.read(Timestamp::default())).await;
    assert!(full.status[0].detail.is_empty() && value(&full, "database.wal_size_bytes").is_some());
    let partial = Box::pin(limited.read(Timestamp::default())).await;
    assert!(partial.status[0].detail.contains("pg_monitor"));
    assert!(
        value(&partial, "database.connections_total") >= Some(2.0),
        "both roles count"
    );
    assert_eq!(value(&partial, "database.connections_idle"), None);
    assert!(
        !std::fs::read_to_string(server.path("log"))
            .unwrap()
            .contains("ERROR")
    );
    server.run("pg_ctl -D data -m immediate stop");
}

#[tokio::test]
async fn postgresql_13_is_read_with_every_sslmode_and_without_pg_monitor() {
    Box::pin(check_postgresql("postgresql-13")).await;
}

#[tokio::test]
async fn postgresql_18_is_read_with_every_sslmode_and_without_pg_monitor() {
    Box::pin(check_postgresql("postgresql-18")).await;
}

#[tokio::test]
async fn valkey_is_read_with_an_acl_user_over_tls_and_a_socket() {
    let Some(mut server) = Server::new("valkey") else {
        return;
    };
    server.start(
        "valkey-server --port 0 --bind 127.0.0.1 --tls-port $PORT --unixsocket $PWD/s --save '' \
         --tls-cert-file other.pem --tls-key-file other.key --tls-ca-cert-file ca.pem \
         --user default off --user ops on '>p@ss' +info +select --user app on nopass +get",
        "test -S s && echo p@ss >password",
    ).await;
    let (port, socket) = (server.port, server.path("s"));
    let tls = |address: String, ca: &str| {
        json!({ "address": address, "ca_file": server.path(ca),
                "cert_file": server.path("cert.pem"), "key_file": server.path("key.pem") })
    };
    let url = format!("rediss://ops:p%40ss@127.0.0.1:{port}/1");
    for (mut config, failure) in [
        (tls(url.clone(), "other.pem"), None),
        (tls(url, "ca.pem"), Some("certificate")),
        (
            json!({ "address": format!("127.0.0.1:{port}") }),
            Some("TLS"),
        ),
        (
            json!({ "address": socket, "user": "ops", "password_file": server.path("password") }),
            None,
        ),
        (
            json!({ "address": format!("unix://{socket}?user=ops&pass=no") }),
            Some("WRONGPASS"),
        ),
        (json!({ "address": socket, "user": "app" }), Some("+info")),
        (
            json!({ "address": socket, "password_file": "/none" }),
            Some("/none"),
        ),
    ] {
        config["timeout"] = "30s".into();
        let settings: RedisConfig = from_value(config.clone()).unwrap();
        let found = Box::pin(Redis::new(settings).read(Timestamp::default())).await;
        assert_source(&found, failure, &config);
        assert_eq!(
            value(&found, "redis.used_memory_bytes").is_some(),
            failure.is_none()
        );
    }
}

#[tokio::test]
async fn a_stopped_replica_of_mysql_8_4_is_seen_and_a_missing_privilege_is_reported() {
    let Some(mut server) = Server::new("mysql-8.4") else {
        return;
    };
    let mysqld = "mysqld --no-defaults --datadir=$PWD/data --mysqlx=OFF --skip-networking \
                  --socket=$PWD/s --innodb-flush-method=nosync --auto-generate-certs=OFF";
    server.run(&format!("{mysqld} --initialize-insecure"));
    server.start(
        mysqld,
        "mysql --no-defaults -S s -u root -e \"CHANGE REPLICATION SOURCE TO SOURCE_HOST='localhost';
         CREATE USER app; GRANT PROCESS ON *.* TO app\"",
    ).await;
    let read = async |user: &str| {
        let connect = ["--no-defaults", "-S", &server.path("s"), "-u", user];
        let config = json!({ "client": server.programs.join("mysql"), "connect": connect, "timeout": "30s" });
        let mut sensor = Mysql::new(from_value(config).unwrap(), Duration::from_secs(1));
        Box::pin(sensor.read(Timestamp::default())).await
    };
    let found = read("root").await;
    assert_eq!(
        (
            value(&found, "mysql.replication_runs"),
            &*found.status[0].detail
        ),
        (Some(0.0), "")
    );
    let found = read("app").await;
    assert!(
        found.status[0].detail.contains("REPLICATION CLIENT"),
        "{:?}",
        found.status
    );
    assert!(value(&found, "mysql.connections_total").is_some());
}
