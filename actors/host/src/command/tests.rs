use super::*;
use crate::stop::Level;
use std::path::Path;

async fn sh(runner: &Runner, script: &str) -> Result<Output, Error> {
    runner.run(&["sh", "-c", script]).await
}

async fn eventually(what: &str, condition: impl Fn() -> bool) {
    for _ in 0..3000 {
        if condition() {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting until {what}");
}

fn is_running(pid: &str) -> bool {
    let process = crate::proc::of(pid.trim().parse().unwrap()).stat();
    process.is_ok_and(|process| process.is_running())
}

async fn pid_in(path: &Path) -> String {
    let read = || std::fs::read_to_string(path).unwrap_or_default();
    eventually("the PID is written", || read().ends_with('\n')).await;
    read()
}

#[tokio::test]
async fn output_and_exit_status_are_returned() {
    let runner = Runner::isolated();
    let output = sh(&runner, "echo one; echo two >&2; exit 2").await.unwrap();
    assert_eq!((&*output.stdout, &*output.stderr), ("one\n", "two\n"));
    let error = output.checked().unwrap_err();
    assert_eq!(error.stdout(), "one\n");
    assert_eq!(error.to_string(), "`sh` exited with status 2: two");
    let killed = sh(&runner, "kill -9 $$").await.unwrap();
    assert_eq!((killed.exit, killed.signal), (None, Some(9)));
}

#[tokio::test]
async fn a_missing_program_is_an_error() {
    let runner = Runner::isolated();
    let missing = runner.run(&["/no/such"]).await;
    assert!(matches!(missing, Err(Error::Spawn { .. })), "{missing:?}");
    assert!(matches!(runner.run(&[""]).await, Err(Error::Empty)));
}

#[tokio::test]
async fn only_the_configured_environment_is_passed() {
    let output = Runner::isolated().run(&["env"]).await.unwrap();
    assert_eq!(output.stdout, format!("LANG=C.UTF-8\nPATH={PATH}\n"));
    let output = Runner::inherited().run(&["pwd"]).await.unwrap();
    assert_eq!(output.stdout, "/\n");
}

#[tokio::test]
async fn a_wrapper_that_sets_the_hosts_language_does_not_change_the_locale() {
    let argv = ["env", "LANG=de_DE.UTF-8", "LC_TIME=de_DE.UTF-8", "locale"];
    let output = Runner::inherited().run(&argv).await.unwrap();
    for category in ["LC_MESSAGES", "LC_NUMERIC", "LC_TIME"] {
        let line = format!("{category}=\"C.UTF-8\"");
        assert!(output.stdout.contains(&line), "{output:?}");
    }
}

#[tokio::test]
async fn output_beyond_the_limit_is_counted() {
    let runner = Runner::isolated().max_output_bytes(10);
    let output = sh(&runner, "head -c 1000000 /dev/zero").await.unwrap();
    assert_eq!(output.exit, Some(0));
    assert_eq!((output.stdout.len(), output.dropped_bytes), (10, 999_990));
}

#[tokio::test]
async fn input_larger_than_a_pipe_is_delivered() {
    let (runner, input) = (Runner::isolated(), vec![b'x'; 300_000]);
    let output = runner.run_with_input(&["wc", "-c"], &input).await.unwrap();
    assert_eq!(output.stdout.trim(), "300000");
    assert_eq!(runner.filter_blocking(&["cat"], &input).unwrap(), input);
    let failed = runner.filter_blocking(&["false"], &input);
    assert!(matches!(failed, Err(Error::Failed(_))));
}

#[tokio::test]
async fn a_timeout_kills_the_process_group() {
    let dir = tempfile::tempdir().unwrap();
    let runner = Runner::isolated().cwd(dir.path());
    let runner = runner.timeout(Duration::from_secs(3600));
    let running = sh(&runner, "sleep 600 & echo $! > pid; wait");
    let (error, pid) = tokio::join!(running, async {
        let pid = pid_in(&dir.path().join("pid")).await;
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(3600)).await;
        tokio::time::resume();
        pid
    });
    assert_eq!(error.unwrap_err().to_string(), "`sh` timed out after 1h");
    eventually("the child is killed", || !is_running(&pid)).await;
}

#[tokio::test]
async fn a_stop_request_kills_a_group_that_ignores_sigterm() {
    let dir = tempfile::tempdir().unwrap();
    let (level, stop) = Stop::channel();
    let runner = Runner::inherited().cwd(dir.path()).stop(stop);
    let running = sh(&runner, "trap '' TERM; sleep 60 & echo $! > pid; wait");
    let (output, pid) = tokio::join!(running, async {
        let pid = pid_in(&dir.path().join("pid")).await;
        level.send_replace(Level::Gently);
        pid
    });
    let output = output.unwrap();
    assert_eq!((output.was_stopped, output.signal), (true, Some(9)));
    eventually("the child is killed", || !is_running(&pid)).await;
}

#[tokio::test]
async fn a_daemon_outlives_a_step_but_not_a_sensor() {
    let script = "sleep 60 >/dev/null 2>&1 & echo $!";
    let pid = sh(&Runner::isolated(), script).await.unwrap().stdout;
    eventually("the daemon is killed", || !is_running(&pid)).await;

    // This daemon also holds the output pipes open.
    let output = sh(&Runner::inherited(), "sleep 60 & echo $!").await;
    let pid = output.unwrap().stdout;
    assert!(is_running(&pid));
    let pid = Pid::from_raw(pid.trim().parse().unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
}
