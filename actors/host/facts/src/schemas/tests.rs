//! Runs ordinary operation and migrations on real servers, and checks which of them show.

use super::{mysql, postgres};
use hale_host::clients::postgres::Instance;
use hale_snapshots::known_good::data::Schema;
use serde_json::json;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// A server that listens only on a socket in its directory.
struct Server {
    directory: tempfile::TempDir,
    programs: PathBuf,
    process: Option<Child>,
}

impl Server {
    /// Finds `program` in a directory, which may be relative to the cache of `tests/set-up`.
    fn new(programs: &str, program: &str) -> Option<Self> {
        let home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache"));
        let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
        let programs = cache.or_else(home)?.join("hale").join(programs);
        if !programs.join(program).exists() {
            hale_hostile::skipped(&format!("{} has no {program}", programs.display()));
            return None;
        }
        Some(Self {
            directory: tempfile::tempdir().unwrap(),
            programs,
            process: None,
        })
    }

    /// The servers refuse to run as root, and no other account can read root's cache.
    fn shell(&self, script: &str, argument: &str) -> Command {
        let path = std::env::var("PATH").unwrap();
        let mut command = Command::new("unshare");
        command.args(["--map-user=65534", "--map-group=65534", "sh", "-ec"]);
        command.args([script, "sh", argument]);
        command.env("PATH", format!("{}:{path}", self.programs.display()));
        command.env("PGHOST", self.directory.path());
        command.env("PGUSER", "postgres");
        command.current_dir(&self.directory).stdin(Stdio::null());
        command
    }

    fn run(&self, script: &str, argument: &str) -> String {
        let output = self.shell(script, argument).output().unwrap();
        assert!(output.status.success(), "{script} {argument}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Starts the server, waits until `probe` succeeds, and returns the server's process ID.
    async fn start(&mut self, command: &str, probe: &str) -> i32 {
        let mut command = self.shell(&format!("exec {command} >log 2>&1"), "");
        let pid = self.process.insert(command.spawn().unwrap()).id();
        let deadline = Instant::now() + START_TIMEOUT;
        while !self.shell(probe, "").output().unwrap().status.success() {
            assert!(Instant::now() < deadline, "{}", self.run("cat log", ""));
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        pid.try_into().unwrap()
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

/// Returns the set-up, the ordinary statements and the migrations whose condition `applies`.
fn sections(script: &str, applies: impl Fn(&str) -> bool) -> [Vec<&str>; 3] {
    let is_wanted = |line: &&str| match line.strip_prefix("/*") {
        Some(rest) => applies(rest.split_once('*').unwrap().0),
        None => !line.starts_with("--"),
    };
    let sections = script.split("\n\n");
    let sections = sections.map(|lines| Vec::from_iter(lines.lines().filter(is_wanted)));
    Vec::from_iter(sections).try_into().unwrap()
}

/// Checks that exactly the migrations show. If there is an `oracle`, it must agree.
async fn check(
    [set_up, ordinary, migrations]: [Vec<&str>; 3],
    run: impl Fn(&str),
    read: impl AsyncFn() -> Schema,
    oracle: impl Fn() -> Option<String>,
) {
    set_up.into_iter().for_each(&run);
    let mut before = (read().await, oracle());
    let ordinary = ordinary.into_iter().map(|line| (line, false));
    for (line, is_migration) in ordinary.chain(migrations.into_iter().map(|line| (line, true))) {
        run(line);
        let after = (read().await, oracle());
        let change = after.0.change_since(&before.0);
        assert_eq!(after.0.gap_since(&before.0), None);
        assert_eq!(change.is_some(), is_migration, "{line}: {change:?}");

        // A dump lists the partitions of a range, which Hale ignores.
        if after.1.is_some() && !line.contains("for values from") {
            assert_eq!(after.1 != before.1, is_migration, "the dump: {line}");
        }
        before = after;
    }
}

/// Unless it `is_thorough`, this runs only the first migrations, and no dump.
async fn check_postgres(programs: &str, version: u32, is_thorough: bool) {
    let Some(mut server) = Server::new(programs, "initdb") else {
        return;
    };
    server.run("initdb -N -U postgres -A trust -E UTF8 --locale=C data", "");
    let start = "postgres -D data -k $PWD -c listen_addresses= -c fsync=off";
    let pid = server.start(start, "pg_isready").await;

    let script = include_str!("fixtures/postgres.sql");
    let run = |line: &str| drop(server.run("psql -Xqc \"$1\"", line));
    let read = async || Box::pin(postgres::of_process(pid)).await.unwrap();
    // Newer versions print a random key.
    let dump = "pg_dump --schema-only --create >dump; grep -v '^.[un]*restrict ' dump";
    let oracle = || is_thorough.then(|| server.run(dump, ""));
    let mut script = sections(script, |since| version >= since.parse::<u32>().unwrap());
    if !is_thorough {
        script[2].truncate(8);
    }
    Box::pin(check(script, run, &read, oracle)).await;

    // A session that stays open has temporary objects, and holds locks.
    let before = read().await;
    let instance = Instance::of_process(pid).unwrap();
    let session = instance.session(None).await.unwrap();
    let ordinary = "create temp table cart (id serial primary key); create type pg_temp.span as range (subtype = int);
        create function pg_temp.one() returns int language sql as 'select 1'; commit;
        begin; refresh materialized view public.totals";
    session.batch_execute(ordinary).await.unwrap();
    assert_eq!(read().await.change_since(&before), None);
    let migration = "alter table public.dishes add stars int";
    session.batch_execute(migration).await.unwrap();
    assert_eq!(
        read().await.change_since(&before).unwrap(),
        "a migration may be altering the locked table postgres.dishes"
    );
}

#[tokio::test]
async fn a_migration_of_postgresql_shows_and_ordinary_operation_does_not() {
    Box::pin(check_postgres("/usr/lib/postgresql/15/bin", 15, false)).await;
}

#[tokio::test]
#[ignore = "slow: run with tests/slow"]
async fn a_schema_of_postgresql_changes_when_its_dump_does() {
    Box::pin(check_postgres("postgresql-13/bin", 13, true)).await;
    Box::pin(check_postgres("/usr/lib/postgresql/15/bin", 15, true)).await;
    Box::pin(check_postgres("postgresql-18/bin", 18, true)).await;
}

async fn check_mysql(mut server: Server, product: &str, client: &str) {
    let login = format!("{client} --no-defaults --socket=$PWD/socket --user=root");
    let start = "mysqld --no-defaults --datadir=$PWD/data --socket=$PWD/socket --skip-networking \
        --skip-log-bin --loose-mysqlx=OFF --innodb-flush-method=nosync --event-scheduler=ON";
    let probe = format!("{login} -e 'create database shop'");
    server.start(start, &probe).await;

    let run = |line: &str| drop(server.run(&format!("{login} shop -e \"$1\""), line));
    let program = server.run("command -v $1", client);
    let socket = format!("--socket={}/socket", server.directory.path().display());
    let read_as = async |user: &str| {
        let connect = ["--no-defaults", &socket, &format!("--user={user}")];
        let server = hale_host::clients::mysql::Server {
            client: program.trim().into(),
            connect: connect.map(str::to_owned).into(),
        };
        Box::pin(mysql::Reader(server, None).schema()).await
    };
    let read = async || read_as("root").await.unwrap();
    let script = sections(include_str!("fixtures/mysql.sql"), |only| only == product);
    Box::pin(check(script, run, &read, || None)).await;

    // What a login may not see does not count as compared, and the stated privileges show all.
    run("create user hale@localhost");
    assert!(read_as("hale").await.is_err());
    run("grant select, show view on *.* to hale@localhost");
    let whole = read().await;
    let partial = read_as("hale").await.unwrap();
    assert_eq!(partial.change_since(&whole), None);
    assert_eq!(
        partial.gap_since(&whole),
        Some("Hale's login lacks TRIGGER, EVENT on *.*")
    );
    run("grant trigger, event on *.* to hale@localhost");
    assert_eq!(read_as("hale").await.unwrap(), whole);
}

#[tokio::test]
#[ignore = "slow: run with tests/slow"]
async fn each_migration_of_mysql_shows_and_ordinary_operation_does_not() {
    if let Some(server) = Server::new("mysql-8.4/bin", "mysqld") {
        let initialize = "mysqld --no-defaults --datadir=$PWD/data --initialize-insecure --innodb-flush-method=nosync";
        server.run(initialize, "");
        Box::pin(check_mysql(server, "MySQL", "mysql")).await;
    }
}

#[tokio::test]
#[ignore = "slow: run with tests/slow"]
async fn each_migration_of_mariadb_shows_and_ordinary_operation_does_not() {
    if let Some(server) = Server::new("/usr/sbin", "mariadbd") {
        let initialize = "mariadb-install-db --no-defaults --datadir=$PWD/data --auth-root-authentication-method=normal";
        server.run(initialize, "");
        Box::pin(check_mysql(server, "MariaDB", "mariadb")).await;
    }
}

#[test]
fn a_partial_revoke_or_a_grant_on_one_database_hides_definitions() {
    let is_enough = |lines: &[&str]| {
        let lines = Vec::from_iter(lines.iter().map(|line| (*line).to_owned()));
        mysql::require_privileges(&lines).is_ok()
    };
    let all = "GRANT ALL PRIVILEGES ON *.* TO `a`@`%`";
    assert!(is_enough(&[all]));
    assert!(!is_enough(&[all, "REVOKE TRIGGER ON `b`.* FROM `a`@`%`"]));
    assert!(!is_enough(&["GRANT ALL PRIVILEGES ON `b`.* TO `a`@`%`"]));
}

fn schema(outline: &str, definition: &str) -> Schema {
    let mut schema = Schema::empty();
    schema.add_outline("shop.items", outline).unwrap();
    schema.add_definition("shop.items", definition);
    schema
}

#[test]
fn a_schema_from_an_older_release_shows_a_migration_but_rules_none_out() {
    let outline = hale_model::Digest::of(b"id").short();
    let old = json!({ "tables": { "shop.items": outline }, "migrations": {} });
    let old: Schema = serde_json::from_value(old).unwrap();

    let same = schema("id", "id, a policy");
    assert_eq!(same.change_since(&old), None);
    assert_eq!(old.change_since(&same), None);
    assert!(same.gap_since(&old).unwrap().contains("the snapshot"));
    assert!(old.gap_since(&same).unwrap().contains("upgrade that node"));
    assert!(same.completes(&old));

    // Renewing the snapshot must not absorb a migration.
    let migrated = schema("id, name", "id, name, a policy");
    assert!(migrated.change_since(&old).is_some());
    assert!(!migrated.completes(&old));
    assert!(!schema("id", "id").completes(&same));
}

#[test]
fn a_schema_that_is_too_large_to_send_keeps_its_outline() {
    let mut large = schema("id", "id");
    for number in 0..10_000 {
        large.add_definition(&format!("{number:0100}"), "");
    }
    let large = large.bounded();
    assert!(large.gap_since(&large).unwrap().contains("1 MB"));
    assert!(large.change_since(&schema("name", "name")).is_some());
}

#[test]
fn a_local_socket_does_not_stand_for_a_server_that_a_setting_places_elsewhere() {
    for (line, expected) in [
        ("define('DB_HOST', 'db.example.net:3306');", true),
        ("PGHOST=10.0.0.7", true),
        ("'dbhost' => 'sql-1',", true),
        (
            "define('DB_HOST', 'localhost:/run/mysqld/mysqld.sock');",
            false,
        ),
        ("DB_HOST=127.0.0.1", false),
        ("DB_HOST = os.environ['DB_HOST']", false),
    ] {
        assert_eq!(
            hale_snapshots::known_good::data::names_a_remote_server(line),
            expected,
            "{line}"
        );
    }

    let lacks = |all: &str| {
        hale_snapshots::known_good::data::lacks_a_remote_server(
            &all.split(' ').map(Into::into).collect(),
        )
    };
    assert!(lacks("/run/db.sock 192.0.2.1:443"));
    assert!(!lacks("/run/db.sock 192.0.2.1:3306"));
}
