//! A small real service for the demo to break and fix: one process, one port, one health check.

use crate::demo::{DemoError, cannot};
use hale_host::proc;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;

pub(super) const GOOD_CONFIG: &str = "timeout_ms = 2000\n";
const NEW_CONFIG: &str = "timeout_ms = 5000\n";
pub(super) const GOOD_SCRIPT: &str = "rate=19\n";
const BAD_SCRIPT: &str = "rate=(19\n";
/// A file in a service's directory, which makes its dependents fail until it starts again.
const STUCK: &str = "stuck";
/// A link to the directory of the service on which one depends.
const UPSTREAM: &str = "upstream";

pub(super) fn pid_file(dir: &Path) -> PathBuf {
    dir.join("service.pid")
}

pub(super) fn config_file(dir: &Path) -> PathBuf {
    release_dir(dir).join("service.conf")
}

pub(super) fn release_dir(dir: &Path) -> PathBuf {
    dir.join("app")
}

/// Returns the script that the service runs at each start.
pub(super) fn script(dir: &Path) -> PathBuf {
    release_dir(dir).join("prices.sh")
}

pub(super) fn log_file(dir: &Path) -> PathBuf {
    dir.join("error.log")
}

/// Returns the configuration's only setting. Implements `hale demo-service check`.
pub(crate) fn read_config(path: &Path) -> Result<Duration, DemoError> {
    let name = path.display();
    let text = fs::read_to_string(path).map_err(cannot(&format!("read {name}")))?;
    let value = text.trim().strip_prefix("timeout_ms = ");
    let timeout = value
        .and_then(|value| value.parse().ok())
        .map(Duration::from_millis);
    let why = format!("invalid configuration in {name}:1: timeout_ms must be a number");
    timeout.ok_or(DemoError::Failed(why))
}

/// Creates a service's directory and configuration, starts it and waits until it is healthy.
pub(super) async fn install(dir: &Path, port: u16) -> Result<(), DemoError> {
    fs::create_dir_all(release_dir(dir)).map_err(cannot("create a scratch directory"))?;
    write(&config_file(dir), GOOD_CONFIG)?;
    write(&script(dir), GOOD_SCRIPT)?;
    start(dir, port)?;
    wait_until_healthy(port, Duration::from_secs(5)).await
}

/// Deploys a setting and a broken script in place, and restarts the service, which then exits.
pub(super) fn deploy(dir: &Path, port: u16) -> Result<(), DemoError> {
    write(&config_file(dir), NEW_CONFIG)?;
    write(&script(dir), BAD_SCRIPT)?;
    stop(dir);
    start(dir, port)
}

/// Serves `200 ok` on loopback, and deadlocks on SIGUSR1. Implements `hale demo-service run`.
pub(crate) async fn run(dir: &Path, port: u16) -> Result<(), DemoError> {
    write(&pid_file(dir), &std::process::id().to_string())?;
    fs::remove_file(dir.join(STUCK)).ok();
    let timeout = read_config(&config_file(dir))?;
    let loaded = std::process::Command::new("/bin/sh")
        .arg(script(dir))
        .status();
    if !loaded.is_ok_and(|status| status.success()) {
        return Err(DemoError::Failed(format!(
            "syntax error in {}",
            script(dir).display()
        )));
    }
    let listener = TcpListener::bind(("127.0.0.1", port))
        .await
        .map_err(cannot(&format!("listen on 127.0.0.1:{port}")))?;
    let mut hang = signal(SignalKind::user_defined1()).map_err(cannot("handle SIGUSR1"))?;
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = hang.recv() => {
                deadlock().await;
                continue;
            }
        };
        let Ok((stream, _)) = accepted else {
            continue;
        };
        let is_failing = dir.join(UPSTREAM).join(STUCK).exists();
        tokio::spawn(async move {
            // The timeout drops a client that sends nothing.
            tokio::time::timeout(timeout, answer(stream, is_failing))
                .await
                .ok();
        });
    }
}

/// Waits for a lock that it already holds. The process sleeps: it uses no CPU and logs nothing.
async fn deadlock() {
    let lock = Mutex::new(());
    let _held = lock.lock().await;
    let _never = lock.lock().await;
}

async fn answer(mut stream: TcpStream, is_failing: bool) -> std::io::Result<()> {
    let mut request = [0; 2048];
    if stream.read(&mut request).await? == 0 {
        return Ok(());
    }
    let response = match is_failing {
        true => "HTTP/1.1 500 Failed\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
        false => "HTTP/1.1 200 OK\r\ncontent-length: 3\r\nconnection: close\r\n\r\nok\n",
    };
    stream.write_all(response.as_bytes()).await
}

/// Kills the service, starts it again and waits until it is healthy, as an init script would.
/// Implements `hale demo-service restart`.
pub(crate) async fn restart(dir: &Path, port: u16) -> Result<(), DemoError> {
    stop(dir);
    // A killed process holds its port until it has exited.
    let deadline = tokio::time::Instant::now() + Duration::from_secs(5);
    while TcpListener::bind(("127.0.0.1", port)).await.is_err()
        && tokio::time::Instant::now() < deadline
    {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    start(dir, port)?;
    wait_until_healthy(port, Duration::from_secs(8)).await
}

/// Starts the service in the background, in a process group of its own.
fn start(dir: &Path, port: u16) -> Result<(), DemoError> {
    let io = cannot("start the demo's service");
    let program = std::env::current_exe().map_err(io)?;
    let log = fs::File::options()
        .create(true)
        .append(true)
        .open(log_file(dir));
    let mut command = std::process::Command::new(program);
    command
        .args(["demo-service", "run", "--port", &port.to_string(), "--dir"])
        .arg(dir)
        // Snapshots include the settings in a working directory, which must not be the user's.
        .current_dir(dir)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log.map_err(io)?);
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    command.spawn().map(drop).map_err(io)
}

/// Returns the process in the PID file, unless another program has reused the ID.
pub(super) fn pid(dir: &Path) -> Option<rustix::process::Pid> {
    let raw: i32 = fs::read_to_string(pid_file(dir))
        .ok()?
        .trim()
        .parse()
        .ok()?;
    let command = proc::of(raw).cmdline().ok()?;
    let ours = command.contains("demo-service");
    rustix::process::Pid::from_raw(raw).filter(|_| ours)
}

/// Kills the service if it is running.
pub(super) fn stop(dir: &Path) {
    if let Some(pid) = pid(dir) {
        rustix::process::kill_process(pid, rustix::process::Signal::KILL).ok();
    }
    fs::remove_file(pid_file(dir)).ok();
}

/// Kills the services in a directory, and any restart command that an interrupted playbook left running.
pub(super) fn sweep(dir: &Path) {
    let is_ours = |pid: &rustix::process::Pid| {
        let args = proc::of(pid.as_raw_pid()).arguments().unwrap_or_default();
        let mut args = args.iter().map(String::as_str).skip(1);
        args.next() == Some("demo-service") && args.any(|a| Path::new(a).starts_with(dir))
    };
    let all = || {
        let pids = proc::list().unwrap_or_default().into_iter();
        pids.filter_map(rustix::process::Pid::from_raw)
    };
    // The second pass finds a process that started during the first.
    for _ in 0..2 {
        for pid in all().filter(is_ours) {
            rustix::process::kill_process(pid, rustix::process::Signal::KILL).ok();
        }
    }
}

/// Deadlocks the service. SIGSTOP would not do: Hale treats a paused process as an operator's decision.
pub(super) fn hang(dir: &Path) -> Result<(), DemoError> {
    let pid =
        pid(dir).ok_or_else(|| DemoError::Failed("the demo's service is not running".into()))?;
    rustix::process::kill_process(pid, rustix::process::Signal::USR1)
        .map_err(|e| cannot("signal the demo's service")(e.into()))
}

/// Makes the service in `dir` depend on another, without a connection that would show it.
pub(super) fn depend(dir: &Path, upstream: &Path) -> std::io::Result<()> {
    std::os::unix::fs::symlink(upstream, dir.join(UPSTREAM))
}

/// Makes the dependents of a service fail until it is restarted.
pub(super) fn wedge(dir: &Path) -> Result<(), DemoError> {
    write(&dir.join(STUCK), "")
}

/// Waits until the service answers.
pub(super) async fn wait_until_healthy(port: u16, timeout: Duration) -> Result<(), DemoError> {
    let deadline = tokio::time::Instant::now() + timeout;
    while tokio::time::Instant::now() < deadline {
        let asked = tokio::time::timeout(Duration::from_millis(500), is_healthy(port)).await;
        if asked.is_ok_and(|answer| answer) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(DemoError::Failed(format!(
        "the demo's service did not become healthy on port {port}"
    )))
}

async fn is_healthy(port: u16) -> bool {
    let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)).await else {
        return false;
    };
    let mut answer = Vec::new();
    stream
        .write_all(b"GET /health HTTP/1.1\r\nhost: shop\r\nconnection: close\r\n\r\n")
        .await
        .is_ok()
        && stream.read_to_end(&mut answer).await.is_ok()
        && answer.starts_with(b"HTTP/1.1 200")
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), DemoError> {
    fs::write(path, text).map_err(cannot(&format!("write {}", path.display())))
}
