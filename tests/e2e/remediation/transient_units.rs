//! Playbook steps run in transient units. Each test boots a gallery container and runs a node in it
//! under the shipped `hale.service`.

#[allow(dead_code, reason = "the gallery uses the rest")]
#[path = "../../gallery/src/host.rs"]
mod host;
#[allow(dead_code, reason = "the gallery uses the rest")]
#[path = "../../gallery/src/image.rs"]
mod image;
mod rollback;
#[allow(dead_code, reason = "the gallery uses the rest")]
#[path = "../../gallery/src/stop.rs"]
mod stop;

use hale_harness::{Playbook, Scratch, binary, check, command, pause, skipped};
use host::{Host, Parts};
use image::Image;
use rustix::process::{Pid, Signal, geteuid, kill_process};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const LEASE_TTL: Duration = Duration::from_secs(4);

const INSTALL: &str = "
mkdir -p /etc/hale
cp /case/hale.toml /etc/hale/
cp /case/hale.service /etc/systemd/system/
ln -s /usr/local/bin/hale /usr/bin/hale
systemctl daemon-reload
systemctl start hale";

/// Prints the run's audit record, and fails while there is none.
const RECORD: &str = r#"
curl --silent --oauth2-bearer "$(jq -r .token /var/lib/hale/api.json)" \
  'http://127.0.0.1:7117/v1/audit/entries?from=0&limit=500' |
  jq -ce '.entries[] | select(.kind == "record") | .body'"#;

/// Starts a child, and a daemon that has neither the step's process group nor its environment. All
/// three ignore SIGTERM. A second attempt at the step does nothing.
const PROCESS_TREE: &str = "
mkdir /gallery/once || exit 0
trap '' TERM
setsid env -i /bin/sleep 600 &
sleep 600 &
exec sleep 600";

/// A container with a running node that has one playbook, `trial`.
struct Node {
    host: Host,
    _case: Scratch,
}

impl Node {
    /// Boots a container in which `/case/script` has the given text. Returns `None` after a skip.
    fn start(playbook: Playbook, script: &str) -> Option<Self> {
        if !geteuid().is_root() {
            skipped("transient units", "containers need root");
            return None;
        }
        let image = Image::Base.build();
        if let Err(why) = &image {
            skipped("transient units", why);
            return None;
        }
        let parts = Parts {
            images: [(Image::Base, image)].into(),
            hale: binary().canonicalize().unwrap(),
            library: None,
        };
        let case = Scratch::new();
        playbook.verify(check("done", "true")).write(&case);
        case.write("hale.toml", config());
        case.write(
            "hale.service",
            include_str!("../../../deploy/systemd/hale.service"),
        );
        case.write("script", format!("#!/bin/bash\n{script}\n"));
        fs::set_permissions(case.path("script"), fs::Permissions::from_mode(0o755)).unwrap();
        let host = Host::boot(&parts, Image::Base, case.dir(), "256m").unwrap();
        let node = Self { host, _case: case };
        node.shell(INSTALL);
        node.wait_until("curl --fail --silent http://127.0.0.1:7117/readyz");
        Some(node)
    }

    /// Boots a container and returns once a step's three processes are running.
    fn with_process_tree(timeout: &str) -> Option<Self> {
        let step = script_step("tree").replace("10s", timeout);
        let node = Self::start(playbook().step(step), PROCESS_TREE)?;
        node.run_playbook();
        node.wait_until("[ $(pgrep --count --exact sleep) = 3 ]");
        Some(node)
    }

    /// Runs a script that must succeed, and returns its output.
    fn shell(&self, script: &str) -> String {
        let ended = self.host.run(&["bash", "-ec", script], TIMEOUT).unwrap();
        assert!(ended.success(), "{script}\n{}", ended.output);
        ended.output.trim().to_owned()
    }

    fn wait_until(&self, script: &str) {
        let holds = || {
            let ended = self.host.run(&["bash", "-ec", script], TIMEOUT).unwrap();
            ended.success().then_some(())
        };
        if let Err(error) = stop::wait_for(script, TIMEOUT, holds) {
            panic!("{error}\n{}", self.shell("ps -ef; journalctl --lines=40"));
        }
    }

    fn run_playbook(&self) {
        self.shell("hale playbook run trial --service shop");
    }

    /// Waits for the run's audit record and returns it.
    fn record(&self) -> Value {
        self.wait_until(RECORD);
        serde_json::from_str(&self.shell(RECORD)).unwrap()
    }

    /// Waits until neither a process nor a unit of the step is left.
    fn wait_for_cleanup(&self) {
        self.wait_until("! pgrep --exact sleep");
        self.wait_until("[ -z \"$(systemctl list-units --all --no-legend 'hale-step-*')\" ]");
    }

    fn property(&self, name: &str) -> String {
        self.shell(&format!("systemctl show --value --property={name} hale"))
    }

    /// Returns the PID of the container's systemd as seen from outside.
    fn systemd_pid(&self) -> i32 {
        self.host.leader().try_into().unwrap()
    }

    /// Signals systemd from outside, because PID 1 ignores SIGSTOP from its own namespace.
    fn signal_systemd(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.systemd_pid()).unwrap(), signal).unwrap();
    }

    /// Limits the whole container under cgroup v1, where its systemd cannot enforce `MemoryMax=`.
    fn limit_memory_from_outside(&self, limit: &str) {
        let cgroups = fs::read_to_string(format!("/proc/{}/cgroup", self.systemd_pid())).unwrap();
        if let Some((_, path)) = cgroups.lines().find_map(|l| l.split_once(":memory:/")) {
            assert!(path.starts_with("hale-gallery/"), "{path}");
            let group = Path::new("/sys/fs/cgroup/memory").join(path);
            fs::write(group.join("memory.swappiness"), "0").unwrap();
            fs::write(group.join("memory.limit_in_bytes"), limit).unwrap();
        }
    }
}

fn config() -> String {
    format!(
        r#"
[playbooks]
directory = "/case/playbooks"
[executor]
lease_ttl = "{}s"
[services.shop]
[[baseline.overrides]]
series = "*"
ignore = true
"#,
        LEASE_TTL.as_secs()
    )
}

fn playbook() -> Playbook {
    Playbook::of("trial", "shop")
}

fn script_step(name: &str) -> String {
    command(name, &["/case/script", name])
}

/// Returns the log line of a step or check.
fn line<'a>(record: &'a Value, name: &str) -> &'a Value {
    let logs = record.as_object().unwrap().values();
    let mut lines = logs.filter_map(Value::as_array).flatten();
    let line = lines.find(|line| line["step"] == name);
    line.unwrap_or_else(|| panic!("{name} is not in {record:#}"))
}

fn stdout<'a>(record: &'a Value, name: &str) -> &'a str {
    line(record, name)["result"]["stdout"].as_str().unwrap()
}

#[test]
fn a_step_runs_outside_the_sandbox_with_the_result_of_a_direct_run() {
    let script = r#"
case $1 in
  *_limits) cat /proc/self/cgroup /proc/self/status; echo "oom=$(cat /proc/self/oom_score_adj)"
            echo "tags=$HALE_STEP,${HALE_EXECUTION:+set}" ;;
  unit) cat /proc/$PPID/{cmdline,environ}; systemctl show 'hale-step-*' ;;
  daemon) setsid sleep 600 >/dev/null 2>&1 & ;;
  echo) printf '%s|' "$@" "$PWD" "$WORD"; cat; yes | head -c 100000 >&2; exit 3 ;;
  signal) kill -USR1 $$ ;;
esac"#;
    let options = "\nenv: {WORD: hunter2}\nstdin: input\ncwd: /tmp\nfail_action: warn";
    let cases: [(&str, &[&str]); 3] = [
        ("echo", &["/case/script", "echo", "$HOME %n ; ' \\", ""]),
        ("signal", &["/case/script", "signal"]),
        ("missing", &["/no/such/program"]),
    ];
    // Pre-checks run directly, which makes them the reference.
    let mut playbook = playbook()
        .pre_check(script_step("direct_limits"))
        .step(script_step("step_limits"))
        .step(script_step("unit") + options)
        .step(script_step("daemon"));
    for (name, argv) in cases {
        playbook = playbook
            .pre_check(command(&format!("direct_{name}"), argv) + options)
            .step(command(name, argv) + options);
    }
    let Some(node) = Node::start(playbook, script) else {
        return;
    };
    node.run_playbook();
    let record = node.record();

    for (name, _) in cases {
        let (direct, step) = (
            line(&record, &format!("direct_{name}")),
            line(&record, name),
        );
        for field in ["status", "result", "message"] {
            assert_eq!(step[field], direct[field], "{name}");
        }
    }
    assert_eq!(
        stdout(&record, "echo"),
        "echo|$HOME %n ; ' \\||/tmp|hunter2|input"
    );
    let (direct, step) = (
        stdout(&record, "direct_limits"),
        stdout(&record, "step_limits"),
    );
    for restriction in ["/hale.service", "NoNewPrivs:\t1"] {
        assert!(direct.contains(restriction), "{direct}");
        assert!(!step.contains(restriction), "{step}");
    }
    assert!(step.contains("/hale-step-"), "{step}");
    assert!(step.contains("tags=Steps/step_limits,set"), "{step}");
    let unit = stdout(&record, "unit");
    assert!(unit.contains("\nMemoryMax=infinity\n"), "{unit}");
    assert!(
        unit.contains(", step unit\n") && !unit.contains("hunter2"),
        "{unit}"
    );
    node.shell("systemctl stop hale; pgrep --exact sleep");
}

#[test]
fn a_step_and_its_descendants_die_with_the_node() {
    let Some(node) = Node::with_process_tree("10m") else {
        return;
    };
    // A restarted node would end leftovers itself.
    node.shell(
        "mkdir /etc/systemd/system/hale.service.d
         printf '[Service]\\nRestart=no\\n' > /etc/systemd/system/hale.service.d/test.conf
         systemctl daemon-reload",
    );
    node.shell(&format!("kill -KILL {}", node.property("MainPID")));
    node.wait_for_cleanup();
}

#[test]
fn a_step_and_its_descendants_die_when_it_times_out() {
    let Some(node) = Node::with_process_tree("4s") else {
        return;
    };
    node.wait_for_cleanup();
    assert_eq!(line(&node.record(), "tree")["status"], "timed_out");
}

#[test]
fn a_step_and_its_descendants_die_when_the_lease_is_lost() {
    let Some(node) = Node::with_process_tree("10m") else {
        return;
    };
    let pid = node.property("MainPID");
    node.shell(&format!("kill -STOP {pid}"));
    pause(LEASE_TTL);
    node.shell(&format!("kill -CONT {pid}"));
    node.wait_for_cleanup();
    assert_eq!(node.property("MainPID"), pid);
}

#[test]
fn a_step_and_its_descendants_die_with_the_helper() {
    let Some(node) = Node::with_process_tree("10m") else {
        return;
    };
    node.shell("systemctl kill --kill-whom=main --signal=KILL 'hale-step-*'");
    node.wait_for_cleanup();
    assert_eq!(line(&node.record(), "tree")["status"], "failed");
}

#[test]
fn a_step_runs_once_in_the_node_when_systemd_hangs() {
    let script = "cat /proc/self/cgroup; echo ran >> /gallery/runs";
    let Some(node) = Node::start(playbook().step(script_step("once")), script) else {
        return;
    };
    node.signal_systemd(Signal::STOP);
    node.run_playbook();
    let record = node.record();
    node.signal_systemd(Signal::CONT);
    assert_eq!(line(&record, "once")["status"], "success");
    assert!(stdout(&record, "once").contains("/hale.service"));
    node.wait_until("journalctl --unit hale --grep 'failed to start a transient unit'");
    node.wait_for_cleanup();
    assert_eq!(node.shell("cat /gallery/runs"), "ran");
}

#[test]
fn an_oom_killed_command_leaves_the_node_running() {
    // The pre-check runs in the node's unit and the step in its own. Each exceeds a limit of 384 MB.
    let script = r#"
unit=$(grep -oE -m1 'hale[^/]*\.service' /proc/self/cgroup)
systemctl set-property --runtime "$unit" MemoryMax=384M MemoryHigh=infinity MemorySwapMax=0
echo 1000 > /proc/self/oom_score_adj
exec python3 -c 'b"x" * (700 << 20)'"#;
    let hog = |name| script_step(name).replace("10s", "50s") + "\nfail_action: warn";
    let playbook = playbook().pre_check(hog("in_node")).step(hog("in_unit"));
    let Some(node) = Node::start(playbook, script) else {
        return;
    };
    node.limit_memory_from_outside("384M");
    let pid = node.property("MainPID");
    node.run_playbook();
    let record = node.record();
    for name in ["in_node", "in_unit"] {
        assert_eq!(line(&record, name)["result"]["signal"], 9, "{record:#}");
    }
    assert_eq!(node.property("MainPID"), pid);
    // systemd acts on OOM kills only with cgroup v2, which the test machine may lack.
    assert_eq!(node.property("OOMPolicy"), "continue");
}
