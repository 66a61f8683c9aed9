//! A node without configuration on a host of its own: namespaces in which only the test's servers
//! and its journald run.

use hale_harness::{Guarded, ProcessOutput, Scratch, binary, run, skipped, wait_for, wait_until};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(90);
const JOURNALD: &str = "/lib/systemd/systemd-journald";
/// Hides the machine's sockets and logs, and gives journald a machine ID.
const SET_UP: &str = "mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /var/log && \
    ip link set lo up && echo 0123456789abcdef0123456789abcdef >id && \
    { [ ! -e /etc/machine-id ] || mount --bind id /etc/machine-id; } && touch ready && \
    while :; do sleep 600 & wait; done";
/// Only what a test provokes opens an incident.
const CONFIG: &str = "[decision]\nmode = 'observe'\n\
    [[baseline.overrides]]\nseries = '*'\nignore = true\n\
    [telemetry]\ninterval = '500ms'\nkernel = false\n";
const POSTGRES: &str = "install -d -o postgres /run/pg && bin=$(ls -d /usr/lib/postgresql/*/bin | tail -1) && \
    runuser -u postgres -- sh -c \"$bin/initdb -D /run/pg/data -A peer --no-sync && \
    $bin/pg_ctl -D /run/pg/data -w -l /run/pg/start.log start \
    -o '-p 5544 -k /run/pg -c logging_collector=on -c shared_buffers=8MB'\"";
const NGINX: &str = "echo 'pid /run/nginx.pid; error_log /run/nginx.log; events {} \
    http { access_log /run/access.log; server { listen 127.0.0.1:8088; } }' >nginx.conf && \
    nginx -e /run/nginx.log -c $PWD/nginx.conf";

/// Process, network and mount namespaces. Everything in them ends when this is dropped.
struct Host {
    init: Guarded,
    scratch: Scratch,
}

impl Host {
    fn start(test: &str, needs: &[&str]) -> Option<Self> {
        if let Some(missing) = needs.iter().find(|path| !Path::new(path).exists()) {
            skipped(test, &format!("{missing} is not installed"));
            return None;
        }
        let scratch = Scratch::new();
        std::fs::set_permissions(scratch.dir(), PermissionsExt::from_mode(0o755)).unwrap();
        let mut unshare = Command::new("unshare");
        unshare.args([
            "--pid",
            "--net",
            "--mount-proc",
            "--kill-child",
            "sh",
            "-c",
            SET_UP,
        ]);
        let mut init = Guarded::spawn(unshare.current_dir(scratch.dir()));
        let is_ready = || scratch.path("ready").exists();
        wait_until("the namespaces exist", TIMEOUT, || {
            is_ready() || init.exit_status().is_some()
        });
        if !is_ready() {
            skipped(test, "creating namespaces needs root");
            return None;
        }
        Some(Self { init, scratch })
    }

    /// Runs a script in the namespaces. `$HALE` is the program.
    fn try_sh(&self, script: &str) -> ProcessOutput {
        let pid = self.init.pid();
        let mut nsenter = Command::new("nsenter");
        nsenter.args(["--target", &pid.to_string(), "--net", "--mount"]);
        nsenter.arg(format!("--pid=/proc/{pid}/ns/pid_for_children"));
        nsenter.args(["sh", "-c", &format!("cd \"$DIR\" || exit; {script}")]);
        nsenter
            .env("DIR", self.scratch.dir())
            .env("HALE", binary().canonicalize().unwrap());
        nsenter.env("HALE_DATA_DIR", self.scratch.path("data"));
        run(nsenter.env_remove("HALE_DISCOVER"), TIMEOUT)
    }

    #[track_caller]
    fn sh(&self, script: &str) -> String {
        self.try_sh(script).succeeded().stdout
    }

    fn redis(&self, port: u16, user: &str, options: &str) {
        self.sh(&format!(
            "install -o {user} /dev/null /run/{port}.log && runuser -u {user} -- redis-server \
             --port {port} --dir /run --save '' --logfile {port}.log --daemonize yes {options} && \
             until redis-cli -p {port} ping; do sleep 0.05; done"
        ));
    }

    fn start_node(&self, keys: &str) {
        self.scratch.write("hale.toml", format!("{CONFIG}{keys}"));
        self.sh("\"$HALE\" node --config hale.toml >>node.log 2>&1 & echo $! >node.pid");
    }

    fn stop_node(&self) {
        self.sh("pid=$(cat node.pid); kill $pid; while kill -0 $pid; do sleep 0.05; done");
    }

    fn hale(&self, arguments: &str) -> Value {
        let output = self.try_sh(&format!("\"$HALE\" {arguments} --json")).stdout;
        serde_json::from_str(&output).unwrap_or_default()
    }

    /// Returns `NAME TARGET STATE DETAIL` for each source, once `is_expected` accepts that.
    #[track_caller]
    fn sources(&self, what: &str, is_expected: impl Fn(&str) -> bool) -> String {
        wait_for(what, TIMEOUT, || {
            let status = self.hale("status");
            let lines = status["sources"].as_array()?.iter().map(|source| {
                let fields = ["name", "target", "state", "detail"];
                fields.map(|f| source[f].as_str().unwrap()).join(" ") + "\n"
            });
            Some(lines.collect::<String>()).filter(|s| !s.is_empty() && is_expected(s))
        })
    }

    /// Returns the incidents in full.
    fn incidents(&self) -> Vec<Value> {
        let list = self.hale("incidents");
        let summaries = list.as_array().into_iter().flatten();
        let show = |s: &Value| self.hale(&format!("incidents {}", s["id"]))["incident"].clone();
        summaries.map(show).collect()
    }

    #[track_caller]
    fn wait_for_incident(&self, service: &str, text: &str) {
        let is_it = |i: &Value| i["service"] == service && i.to_string().contains(text);
        let what = format!("an incident of {service} with {text:?}");
        wait_until(&what, TIMEOUT, || self.incidents().iter().any(is_it));
    }
}

#[test]
fn a_node_watches_the_servers_that_it_finds_and_forgets_a_removed_one() {
    let needs = [
        "/usr/lib/postgresql",
        "/usr/bin/redis-server",
        "/usr/sbin/nginx",
    ];
    let Some(host) = Host::start("a_node_watches_the_servers_that_it_finds", &needs) else {
        return;
    };
    host.sh(POSTGRES);
    host.redis(7001, "root", "--requirepass s3cret");
    host.redis(7002, "nobody", "");
    host.start_node("forget_after = '4s'");
    host.sources("PostgreSQL is read", |s| s.contains("/run/pg:5544 working"));
    host.sh(NGINX);
    host.redis(7003, "root", "");
    let sources = host.sources("the later servers are read", |s| {
        s.contains("/run/7003.log working") && s.contains("/run/nginx.log working")
    });
    assert!(sources.contains("127.0.0.1:7003 working"), "{sources}");
    assert!(
        sources.contains("127.0.0.1:7001 failing -NOAUTH"),
        "{sources}"
    );
    assert!(
        !sources.contains("7002") && !sources.contains("logs /run/access.log"),
        "{sources}"
    );
    assert_eq!(host.incidents(), [] as [Value; 0]);

    let printed = host
        .sh("\"$HALE\" discover >found.toml; \"$HALE\" config check found.toml; cat found.toml");
    for part in [
        "is valid",
        "port = 5544",
        "[services.nginx]",
        "# skipped redis-server",
    ] {
        assert!(printed.contains(part), "no {part:?} in {printed}");
    }
    let limited = host.sh("install \"$HALE\" /run/hale; runuser -u nobody -- /run/hale discover");
    assert!(limited.contains("run as root to see them"), "{limited}");

    host.sh(
        "for i in 1 2 3; do ! runuser -u postgres -- psql -h /run/pg -p 5544 -c 'TABLE lost'; done",
    );
    host.sh("redis-cli -p 7003 shutdown");
    host.wait_for_incident("postgresql", "does not exist");
    host.wait_for_incident("redis-7003", "Connection refused");
    host.sources("the removed server is forgotten", |s| !s.contains("7003"));
}

#[test]
fn the_journal_is_followed_across_restarts_and_other_programs_stay_quiet() {
    let Some(host) = Host::start("the_journal_is_followed_across_restarts", &[JOURNALD]) else {
        return;
    };
    // `tail` outlives its lines, so that journald can record its name.
    host.sh(&format!(
        "{JOURNALD} >journald.log 2>&1 & until [ -S /run/systemd/journal/stdout ]; do sleep 0.05; done; \
         cp $(command -v tail) shop; echo 'ERROR: history' >lines; \
         systemd-cat ./shop -n +1 -f lines >/dev/null 2>&1 & \
         until journalctl -q | grep history; do sleep 0.05; done"
    ));
    let service = "[[telemetry.services]]\nname = 'shop'\nprocesses = ['shop']";
    host.start_node(service);
    host.sources("the journal is read", |s| s.contains("journal  working"));
    host.sh("for i in 1 2 3 4; do echo no printer | systemd-cat -t cups -p err; done");
    host.sh("yes disk failed | head -20 | runuser -u nobody -- systemd-cat -t raid -p crit");
    host.stop_node();
    host.sh("echo 'ERROR: while down' >>lines");
    host.start_node(service);
    host.sources("the journal is read", |s| s.contains("journal  working"));
    host.sh(
        "until pid=$(pgrep -P $(cat node.pid) journalctl); do sleep 0.05; done; kill -9 $pid; \
             printf 'ERROR: one\\nERROR: two\\n' >>lines",
    );

    host.wait_for_incident("shop", "two");
    let [incident] = &host.incidents()[..] else {
        panic!("{:#?}", host.incidents());
    };
    let events = incident["events"].as_array().unwrap().iter();
    let mut events: Vec<_> = events
        .map(|e| format!("{} {}", e["message"], e["count"]))
        .collect();
    events.sort();
    assert_eq!(events, ["\"one\" 1", "\"two\" 1", "\"while down\" 1"]);
}

#[test]
fn data_of_an_earlier_version_discovers_only_when_configured_to() {
    let Some(host) = Host::start("data_of_an_earlier_version", &["/usr/bin/redis-server"]) else {
        return;
    };
    host.redis(6379, "root", "");
    host.sh("touch /var/log/messages; \"$HALE\" init --bind 127.0.0.1:7118; rm data/discover-by-default");
    host.start_node("");
    let sources = host.sources("the node runs", |_| true);
    assert!(
        !sources.contains("redis") && !sources.contains("messages"),
        "{sources}"
    );

    host.sh("echo 'discover = true' >>hale.toml; kill -HUP $(cat node.pid)");
    host.sources("both are read", |s| {
        s.contains("6379 working") && s.contains("/var/log/messages working")
    });
    host.sh("for i in 1 2 3; do echo \"$(date -Is) $(uname -n) redis[7]: fork error\"; done >>/var/log/messages");
    host.wait_for_incident("redis", "syslog:redis");
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn mysql_is_found_and_a_password_is_no_outage() {
    let cache = std::env::var("XDG_CACHE_HOME");
    let cache = cache.unwrap_or_else(|_| std::env::var("HOME").unwrap() + "/.cache");
    let bin = format!("{cache}/hale/mysql-8.4/bin");
    let Some(host) = Host::start("mysql_is_found_and_a_password_is_no_outage", &[&bin]) else {
        return;
    };
    let mysqld = format!(
        "{bin}/mysqld --no-defaults --user=root --datadir=/run/my --innodb-redo-log-capacity=8M \
         --mysqlx=OFF --port=3399 --socket=/run/my.sock --log-error=/run/my.err"
    );
    host.start_node("");
    host.sh(&format!(
        "{mysqld} --initialize-insecure && {mysqld} --daemonize --pid-file=/run/my.pid"
    ));
    host.sources("MySQL is read", |s| {
        s.contains("mysql mysql working") && s.contains("/run/my.err working")
    });
    host.sh(&format!(
        "{bin}/mysql --no-defaults -S /run/my.sock -e \"SET PASSWORD = 's3cret'\""
    ));
    host.sources("the login fails", |s| s.contains("--defaults-file"));
    assert_eq!(host.incidents(), [] as [Value; 0]);
    host.sh("kill -9 $(cat /run/my.pid)");
    host.wait_for_incident("mysql", "ERROR 2002");
}
