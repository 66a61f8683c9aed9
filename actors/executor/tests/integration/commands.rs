//! Tests command and process steps against real processes.

use crate::support::*;
use hale_executor::actions::{Level, end_leftovers};
use hale_executor::journal::Phase;
use hale_executor::{ActionResult, ExecutorConfig};
use hale_model::StepStatus;
use hale_playbooks::language::Action;
use hale_playbooks::steps::command::CommandStep;
use hale_playbooks::steps::process::{ProcessMatch, ProcessOperation, ProcessStep};
use hale_playbooks::steps::systemd_unit::{UnitOperation, UnitStep};
use serde_json::json;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

fn stdout(result: &ActionResult) -> &str {
    result.result["stdout"].as_str().unwrap()
}

/// A child process that is killed on drop.
struct Victim(Child);

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Victim {
    fn start(argv: &[&str]) -> Self {
        let child = Command::new(argv[0])
            .args(&argv[1..])
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        Self(child)
    }

    fn pid(&self) -> i32 {
        self.0.id() as i32
    }
}

#[tokio::test]
async fn arguments_are_not_split_or_expanded() {
    let tools = tools(ExecutorConfig::default());
    let nasty = "a b; touch /tmp/x $(id) `id` | > & '\"";
    let mut env = env();
    env.insert(
        "params".into(),
        json!({"nasty": nasty, "list": ["one two", 3]}),
    );
    let action = command(&["printf", "%s|", "${params.nasty}", "${params.list}"]);
    let done = act_in(&tools, &context(), action, env).await;
    assert_eq!(stdout(&done), format!("{nasty}|one two|3|"));
}

#[tokio::test]
async fn a_command_receives_only_the_configured_stdin() {
    let tools = tools(ExecutorConfig::default());
    let read = async |given: serde_json::Value| {
        let mut action = command(&["wc", "--bytes"]);
        if let Action::Command(CommandStep { stdin, .. }) = &mut action {
            *stdin = (!given.is_null()).then(|| text("${params.given}"));
        }
        let mut env = env();
        env.insert("params".into(), json!({ "given": given }));
        act_in(&tools, &context(), action, env).await
    };
    assert_eq!(stdout(&read(json!(null)).await), "0");
    assert_eq!(stdout(&read(json!(["one", "two"])).await), "8");
    assert_eq!(stdout(&read(json!("x".repeat(1 << 16))).await), "65536");
    let too_much = read(json!("x".repeat((1 << 16) + 1))).await;
    assert_failed(&too_much, "the limit is 65536");
}

#[tokio::test]
async fn a_command_inherits_nothing_but_path_login_and_language() {
    let tools = tools(ExecutorConfig::default());
    let mut action = command(&["env"]);
    if let Action::Command(CommandStep { env, .. }) = &mut action {
        env.push(("MINE".to_owned(), text("yes")));
    }
    let done = act(&tools, action).await;
    let names: Vec<&str> = stdout(&done)
        .lines()
        .filter_map(|l| l.split('=').next())
        .collect();
    assert!(
        names.contains(&"MINE") && names.contains(&"HALE_EXECUTION"),
        "{names:?}"
    );
    let known = [
        "PATH",
        "HOME",
        "USER",
        "LOGNAME",
        "SHELL",
        "LANG",
        "MINE",
        "HALE_EXECUTION",
        "HALE_STEP",
    ];
    assert!(names.iter().all(|n| known.contains(n)), "{names:?}");
}

#[tokio::test]
async fn only_a_built_in_playbooks_own_commands_run_in_the_fixed_locale() {
    let tools = tools(ExecutorConfig::default());
    for (is_built_in, argv, is_fixed) in [
        (true, &["env"][..], true),
        (true, &["${service.backup_command}"], false),
        (true, &["nice", "${service.backup_command}"], false),
        (false, &["env"], false),
    ] {
        let (mut context, mut env) = (context(), env());
        context.is_built_in = is_built_in;
        let service = json!({"backup_command": ["env", "-u", 7], "run_command": []});
        env.insert("service".into(), service);
        let done = act_in(&tools, &context, command(argv), env).await;
        let value = |name: &str| stdout(&done).lines().find_map(|l| l.strip_prefix(name));
        let inherited = std::env::var("LANG").ok();
        let expected = match is_fixed {
            true => (Some("C.UTF-8"), Some("C.UTF-8")),
            false => (None, inherited.as_deref()),
        };
        assert_eq!((value("LC_ALL="), value("LANG=")), expected, "{argv:?}");
    }
}

#[tokio::test]
async fn a_failed_or_missing_command_reports_the_cause() {
    let tools = tools(ExecutorConfig::default());
    let done = act(
        &tools,
        command(&["sh", "-c", "echo disk on fire >&2; exit 7"]),
    )
    .await;
    assert_eq!(
        (done.status, &done.result["exit"]),
        (StepStatus::Failed, &json!(7))
    );
    assert!(
        done.message.contains("disk on fire") && done.message.contains("7"),
        "{}",
        done.message
    );
    let done = act(&tools, command(&["/no/such/program"])).await;
    assert_failed(&done, "/no/such/program");
}

#[tokio::test]
async fn excess_output_is_dropped_without_blocking_the_command() {
    let tools = tools(ExecutorConfig::default());
    let done = act(&tools, command(&["head", "-c", "3000000", "/dev/zero"])).await;
    assert_eq!(done.status, StepStatus::Success);
    assert_eq!(stdout(&done).len(), 64 << 10);
    assert_eq!(number(&done, "dropped_bytes"), 3_000_000 - (64 << 10));
}

#[tokio::test]
async fn a_child_that_ignores_sigterm_is_killed_with_its_descendants() {
    for level in [Level::Gently, Level::AtOnce] {
        let tools = tools(ExecutorConfig::default());
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("grandchild");
        let script = format!(
            "trap '' TERM; (trap '' TERM; sleep 1000) & echo $! > {}; wait; sleep 1000",
            file.display()
        );
        let (stopper, stop) = stop();
        let interrupt = async {
            until("the grandchild has started", || pid_in(&file).is_some()).await;
            stopper.send(level).unwrap();
        };
        let perform = perform(command(&["sh", "-c", &script]), env());
        let context = context();
        let (done, ()) = tokio::join!(tools.perform(&context, perform, stop), interrupt);
        assert_eq!(done.status, StepStatus::Interrupted, "{}", done.message);
        let pid = pid_in(&file).unwrap();
        until("the grandchild has exited", || !is_running(pid)).await;
    }
}

#[tokio::test]
async fn dropping_an_action_kills_its_processes() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("pid");
    let script = format!("echo $$ > {}; sleep 1000", file.display());
    let task = tokio::spawn(async move {
        let tools = tools(ExecutorConfig::default());
        let (_stopper, stop) = stop();
        tools
            .perform(
                &context(),
                perform(command(&["sh", "-c", &script]), env()),
                stop,
            )
            .await
    });
    until("the process has started", || pid_in(&file).is_some()).await;
    let pid = pid_in(&file).unwrap();
    task.abort();
    until("the process has exited", || !is_running(pid)).await;
}

#[tokio::test]
async fn leftover_processes_of_an_interrupted_step_are_killed() {
    let context = context();
    let start = |step: &str| {
        let mut command = Command::new("sleep");
        command
            .arg("1000")
            .env("HALE_EXECUTION", context.execution.as_str());
        command.env("HALE_STEP", step).process_group(0);
        Victim(command.spawn().unwrap())
    };
    let (left, other) = (start("Steps/restart"), start("Steps/earlier"));
    let found = end_leftovers(&context.execution, Phase::Steps, "restart");
    assert_eq!(
        found.iter().map(|l| l.pid).collect::<Vec<_>>(),
        [left.pid()]
    );
    until("the process has exited", || !is_running(left.pid())).await;
    assert!(
        is_running(other.pid()),
        "a process from an earlier step may be a service and must survive"
    );
}

#[tokio::test]
async fn a_secret_is_passed_to_the_command_and_masked_in_its_output() {
    let tools = tools(ExecutorConfig::default());
    let context = context();
    let action = command(&[
        "sh",
        "-c",
        "echo got $0; echo $0 >&2; exit 3",
        "${secret.token}",
    ]);
    let done = act_in(&tools, &context, action, env()).await;
    assert_eq!(stdout(&done), "got ***");
    assert!(!format!("{done:?}").contains("s3cr3t-value"), "{done:?}");
    // The secret stays masked in the output of later steps.
    let done = act_in(&tools, &context, command(&["echo", "s3cr3t-value"]), env()).await;
    assert_eq!(stdout(&done), "***");
    let done = act(&tools, command(&["echo", "${secret.nowhere}"])).await;
    assert_failed(&done, "secret `nowhere`");
}

#[tokio::test]
async fn a_unit_that_cannot_be_restarted_is_a_clear_error() {
    let tools = tools(ExecutorConfig::default());
    let action = |unit: &str| {
        Action::SystemdUnit(UnitStep {
            unit: text(unit),
            operation: UnitOperation::Restart,
            expect_state: Some("active".into()),
        })
    };
    let unit = "hale-test-no-such-unit.service";
    let done = act(&tools, action(unit)).await;
    assert_eq!(done.status, StepStatus::Failed, "{}", done.message);
    assert_eq!(
        done.message.contains("not managed by systemd"),
        !Path::new("/run/systemd/system").exists(),
        "{}",
        done.message
    );
    let done = act(&tools, action("--now")).await;
    assert_failed(&done, "invalid unit name");
}

fn signal(matching: ProcessMatch, kill_after: bool) -> Action {
    let operation = ProcessOperation::Signal {
        signal: "TERM".into(),
        grace: Duration::from_millis(300),
        kill_after,
    };
    Action::Process(ProcessStep {
        matching,
        operation,
    })
}

fn by_cmdline(pattern: &str, limit: u32) -> ProcessMatch {
    ProcessMatch {
        cmdline: Some(text(pattern)),
        limit,
        ..ProcessMatch::default()
    }
}

#[tokio::test]
async fn a_process_that_ignores_sigterm_is_killed_only_with_kill_after() {
    let tools = tools(ExecutorConfig::default());
    // An ignored signal stays ignored across `exec`.
    let mark = format!("98{}", std::process::id());
    let stubborn = Victim::start(&["sh", "-c", &format!("trap '' TERM; exec sleep {mark}")]);
    let pattern = format!("^sleep {mark}$");
    let cmdline = format!("/proc/{}/cmdline", stubborn.pid());
    until("the process ignores SIGTERM", || {
        std::fs::read(&cmdline).is_ok_and(|c| c.starts_with(b"sleep"))
    })
    .await;
    let done = act(&tools, signal(by_cmdline(&pattern, 1), false)).await;
    assert_eq!(
        (done.status, number(&done, "left")),
        (StepStatus::Failed, 1),
        "{done:?}"
    );
    assert!(is_running(stubborn.pid()));
    let done = act(&tools, signal(by_cmdline(&pattern, 1), true)).await;
    assert_eq!(
        (done.status, number(&done, "killed")),
        (StepStatus::Success, 1),
        "{done:?}"
    );
    assert!(!is_running(stubborn.pid()));
    let done = act(&tools, signal(by_cmdline(&pattern, 1), true)).await;
    assert_eq!(
        done.status,
        StepStatus::Success,
        "repeating the step is a no-op"
    );
}

#[tokio::test]
async fn no_process_is_signalled_if_the_limit_is_exceeded() {
    let tools = tools(ExecutorConfig::default());
    let mark = format!("97{}", std::process::id());
    let victims = [
        Victim::start(&["sleep", &mark]),
        Victim::start(&["sleep", &mark]),
    ];
    let done = act(
        &tools,
        signal(by_cmdline(&format!("^sleep {mark}$"), 1), true),
    )
    .await;
    assert_eq!(
        (done.status, number(&done, "count")),
        (StepStatus::Failed, 2),
        "{done:?}"
    );
    assert!(victims.iter().all(|v| is_running(v.pid())));
}

#[tokio::test]
async fn init_and_the_node_itself_are_never_signalled() {
    let tools = tools(ExecutorConfig::default());
    for pid in [1, std::process::id()] {
        let pid = Some(text(&pid.to_string()));
        let matching = ProcessMatch {
            pid,
            limit: 5,
            ..ProcessMatch::default()
        };
        let done = act(&tools, signal(matching, true)).await;
        assert!(
            done.message.contains("protected process"),
            "{}",
            done.message
        );
    }
}

#[tokio::test]
async fn a_process_is_matched_by_its_pid_file() {
    let tools = tools(ExecutorConfig::default());
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("it.pid");
    let victim = Victim::start(&["sleep", "1000"]);
    let matching = |limit| ProcessMatch {
        pid_file: Some(text(&file.display().to_string())),
        limit,
        ..ProcessMatch::default()
    };
    let count = || {
        Action::Process(ProcessStep {
            matching: matching(1),
            operation: ProcessOperation::Count,
        })
    };
    assert_eq!(number(&act(&tools, count()).await, "count"), 0);
    std::fs::write(&file, format!("{}\n", victim.pid())).unwrap();
    assert_eq!(number(&act(&tools, count()).await, "count"), 1);
    let operation = ProcessOperation::Renice { nice: 7 };
    let done = act(
        &tools,
        Action::Process(ProcessStep {
            matching: matching(1),
            operation,
        }),
    )
    .await;
    assert_eq!(done.status, StepStatus::Success, "{done:?}");
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", victim.pid())).unwrap();
    assert_eq!(stat.split(' ').nth(18), Some("7"));
}

#[tokio::test]
async fn a_zombie_is_reaped_through_its_parent() {
    let tools = tools(ExecutorConfig::default());
    let dir = tempfile::tempdir().unwrap();
    let name = format!("zz{}", std::process::id());
    let program = dir.path().join(&name);
    std::fs::copy("/bin/sleep", &program).unwrap();
    // The child exits only after its parent has become `sleep`, which never reaps it.
    let script = format!(
        "(until grep -qx sleep /proc/$$/comm; do sleep 0.01; done; exec {} 0) & exec sleep 1000",
        program.display()
    );
    let parent = Victim::start(&["sh", "-c", &script]);
    let zombies = || ProcessMatch {
        name: Some(text(&name)),
        state: Some("Z".into()),
        limit: 3,
        ..ProcessMatch::default()
    };
    let started = Instant::now();
    loop {
        let action = Action::Process(ProcessStep {
            matching: zombies(),
            operation: ProcessOperation::Count,
        });
        if number(&act(&tools, action).await, "count") == 1 {
            break;
        }
        assert!(started.elapsed() < TIMEOUT, "no zombie appeared");
    }
    let done = act(
        &tools,
        signal(
            ProcessMatch {
                parent: true,
                ..zombies()
            },
            true,
        ),
    )
    .await;
    assert_eq!(done.status, StepStatus::Success, "{done:?}");
    assert!(!is_running(parent.pid()));
}

#[tokio::test]
async fn the_cpu_threshold_distinguishes_busy_from_idle_processes() {
    let tools = tools(ExecutorConfig::default());
    let mark = format!("busy{}", std::process::id());
    let _busy = Victim::start(&["sh", "-c", "while :; do :; done", &mark]);
    let _idle = Victim::start(&["sh", "-c", "kill -STOP $$", &mark]);
    let matching = ProcessMatch {
        min_cpu_percent: Some(0.5),
        ..by_cmdline(&mark, 1)
    };
    let action = Action::Process(ProcessStep {
        matching,
        operation: ProcessOperation::Count,
    });
    let done = act(&tools, action).await;
    assert_eq!(number(&done, "count"), 1, "{done:?}");
}
