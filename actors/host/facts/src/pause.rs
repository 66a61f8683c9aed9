//! Recognizes a service that may have been paused in its own way, by a signal or a control command.
//! A new process would not know of the pause, and would take the work that is being held back.

use crate::facts::service::Service;
use crate::facts::{Facts, log};
use hale_host::journal::Query;
use hale_host::proc::usage::{self, Standstill, Wait};
use hale_host::proc::{self, Process, net};
use hale_host::text::excerpt;
use hale_host::unit::state;
use hale_host::{ReadError, reading, time, tool};
use hale_model::Timestamp;
use hale_model::pattern::Pattern;
use hale_model::products::{PROXY_PROGRAMS, roles};
use std::time::SystemTime;

const MAX_LINES: usize = 20;
const MAX_DESCRIPTORS: usize = 1024;

static PAUSED: Pattern =
    Pattern::new(r"\b(paus(ed|ing)|suspend(ed|ing)|on hold|drain(ed|ing)|quiesc(ed|ing))\b");
/// The signals that mean only what a program makes of them. systemd logs those that it sends.
static SIGNALED: Pattern = Pattern::new(r"\b(sig)?(tstp|usr[12])\b");
static RESUMED: Pattern =
    Pattern::new(r"\b(resum(ed|ing)|unpaus(ed|ing)|continu(ed|ing)|sigcont)\b");

/// Returns whether a running application itself responds with status 503, as it does behind a kill
/// switch or during maintenance. A proxy sends that status for an upstream that is down.
///
/// # Errors
/// If its check, its processes or its port cannot be read.
pub async fn refuses_requests(facts: &Facts) -> Result<bool, ReadError> {
    if facts.health().await?.and_then(|health| health.status) != Some(503) {
        return Ok(false);
    }
    let is_application = |own: &Service| own.is_running && !own.is_proxy;
    let holder = facts.port().await?.and_then(|port| port.holder.as_ref());
    let is_relayed = holder.is_some_and(|holder| PROXY_PROGRAMS.contains(&holder.name.as_str()));
    Ok(facts.service().await?.is_some_and(is_application) && !is_relayed)
}

/// Describes the sign that a service's processes are paused, if there is one.
///
/// # Errors
/// If its processes or its log cannot be read.
pub async fn sign(facts: &Facts, pids: Vec<i32>) -> Result<Option<String>, ReadError> {
    let (main, waiting, is_quiet) = reading::scan("its threads", move || {
        let mut processes = proc::existing(&pids)?;
        processes.retain(Process::is_running);
        processes.sort_by_key(|process| (process.started_ticks, process.pid));
        let pids = Vec::from_iter(processes.iter().map(|process| process.pid));
        let is_busy = usage::threads(&pids)?
            .iter()
            .any(|t| t.wait == Wait::Running);
        let is_quiet = !is_busy && !listens(&pids)?;
        Ok((processes.into_iter().next(), of_threads(&pids)?, is_quiet))
    })
    .await?;
    let Some(main) = main else {
        return Ok(None);
    };

    // Infrastructure uses these words for its own parts, as rsyslog does for an action.
    if roles::is_application(&main.name, &main.name)
        && let Some(line) = announcement(&Box::pin(lines(facts, &main)).await?, is_quiet)
    {
        let mask = crate::facts::snapshots::mask_of(facts).await;
        return Ok(Some(format!(
            "it logged \"{}\"",
            excerpt(&mask.apply(line))
        )));
    }

    // A master that fails at each start sleeps while it waits for its workers to end.
    let is_looping = match waiting {
        Some(_) => facts
            .unit()
            .await?
            .is_some_and(|unit| unit.is_crash_looping),
        None => false,
    };
    Ok(waiting.filter(|_| !is_looping).map(str::to_owned))
}

/// Describes a standstill of a worker that is not known to be a deadlock. This blocks.
fn of_threads(pids: &[i32]) -> Result<Option<&'static str>, ReadError> {
    let all = proc::each(pids, usage::standstill)?;
    let sign = if proc::each(pids, usage::sleeps_for_a_signal)?.contains(&true) {
        Some("it sleeps, and handles a signal that may have quieted it")
    } else if all.contains(&Standstill::None) {
        None
    } else if all.contains(&Standstill::UntilSignal) {
        Some("it waits, and handles a signal that may resume it")
    } else if all.contains(&Standstill::Alone) {
        Some("its only thread waits, which shows no deadlock")
    } else {
        None
    };

    // A server that leaves its clients waiting hangs, however many threads it has.
    Ok(match sign {
        Some(_) if listens(pids)? => None,
        sign => sign,
    })
}

fn listens(pids: &[i32]) -> Result<bool, ReadError> {
    let open = proc::each(pids, |pid| proc::of(pid).first_descriptors(MAX_DESCRIPTORS))?;
    let tcp = net::listeners()?;
    let unix = net::listening_unix_paths()?;

    let mut sockets = open.iter().flatten().filter_map(|fd| fd.socket_inode());
    Ok(sockets.any(|inode| unix.contains_key(&inode) || tcp.iter().any(|s| s.inode == inode)))
}

/// Returns the latest lines of the current run, oldest first.
async fn lines(facts: &Facts, main: &Process) -> Result<Vec<(Timestamp, String)>, ReadError> {
    let mut lines = log::recent(facts, MAX_LINES).await?;

    // A pause may be much older than the period that the log fact covers.
    if let Some(unit) = facts.unit().await?.filter(|_| lines.is_empty()) {
        let own = format!("_SYSTEMD_UNIT={}", unit.name);
        let query = Query::latest(MAX_LINES).this_boot().matching(&[&own]);
        let query = query.or(&["_PID=1", &format!("UNIT={}", unit.name)]);
        let entries = state::journal(&query, tool::runner()).await?;
        let dated = entries
            .iter()
            .filter_map(|entry| Some((entry.time()?, entry.field("MESSAGE")?.to_owned())));
        lines.extend(dated);
    }

    let started_at = time::timestamp(SystemTime::now()).minus(main.elapsed());
    lines.retain(|(at, _)| *at >= started_at);
    Ok(lines)
}

/// Returns the line that announces a pause, unless a later one ends it. A signal counts only for a
/// worker that `is_quiet`, because a server gets signals to reopen its logs.
fn announcement(lines: &[(Timestamp, String)], is_quiet: bool) -> Option<&str> {
    let is_pause = |text: &str| PAUSED.matches(text) || is_quiet && SIGNALED.matches(text);
    let mut texts = lines.iter().map(|(_, text)| text.as_str());
    let latest = texts.rfind(|text| is_pause(text) || RESUMED.matches(text))?;

    // The signal that pauses a worker may also be the one that resumes it.
    (PAUSED.matches(latest) || !RESUMED.matches(latest)).then_some(latest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::process::{Command, Stdio};

    /// Runs Python code, and then a statement in which it waits.
    fn may_be_paused(code: &str, wait: &str) -> bool {
        let code = format!(
            "import signal, socket, threading, time\nevent = threading.Event()\n{code}\n\
             print(flush=True)\n{wait}"
        );
        let mut python = Command::new("/usr/bin/python3");
        python.args(["-c", &code]).stdout(Stdio::piped());
        let mut child = python.spawn().unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();

        let pids = [child.id().cast_signed()];
        let has_settled = || {
            let threads = usage::threads(&pids).unwrap();
            std::thread::yield_now();
            threads.iter().all(|t| t.wait != usage::Wait::Running)
                && threads == usage::threads(&pids).unwrap()
        };
        while !has_settled() {}
        let found = of_threads(&pids);
        child.kill().unwrap();
        child.wait().unwrap();
        found.unwrap().is_some()
    }

    #[test]
    fn only_a_worker_that_a_signal_can_wake_may_be_paused() {
        let thread = "threading.Thread(target=event.wait).start()";
        let handler = "signal.signal(signal.SIGUSR2, lambda *_: event.set())";
        let both = format!("{thread}; {handler}");
        let server = "server = socket.create_server(('127.0.0.1', 0))";
        for (code, wait, expected) in [
            (
                "signal.signal(signal.SIGINT, signal.default_int_handler)",
                "event.wait()",
                true,
            ),
            (both.as_str(), "event.wait()", true),
            (handler, "signal.pause()", true),
            (
                "signal.signal(signal.SIGINT, signal.SIG_DFL)",
                "event.wait()",
                false,
            ),
            (thread, "event.wait()", false),
            (server, "event.wait()", false),
            (handler, "time.sleep(600)", true),
            (&format!("{handler}; {server}"), "time.sleep(600)", false),
            ("", "time.sleep(600)", false),
            ("", "signal.pause()", false),
        ] {
            assert_eq!(may_be_paused(code, wait), expected, "{code}; {wait}");
        }
    }

    #[test]
    fn an_announced_pause_lasts_until_the_worker_reports_its_end() {
        for (texts, expected) in [
            (&["Consumer PAUSED", "heartbeat"][..], true),
            (&["on hold until resumed"], true),
            (&["paused", "resuming", "job 7"], false),
            (&["GC(3) Pause Young 4ms"], false),
        ] {
            let lines = texts
                .iter()
                .map(|t| (Timestamp::default(), (*t).to_owned()));
            let lines = Vec::from_iter(lines);
            assert_eq!(announcement(&lines, false).is_some(), expected, "{texts:?}");
        }
    }

    #[test]
    fn a_control_signal_quiets_a_worker_but_not_a_server() {
        let sent = "mill.service: Sent signal SIGUSR2 to main process 7 (mill) on client request.";
        for (texts, expected) in [
            (&["job 6 done", "Received TSTP"][..], true),
            (&[sent, "heartbeat"], true),
            (&[sent, "got USR2, resuming"], false),
            (&[sent, "Sent signal SIGCONT to main process 7"], false),
            (&["job 6 of user1 done"], false),
        ] {
            let lines = texts
                .iter()
                .map(|t| (Timestamp::default(), (*t).to_owned()));
            let lines = Vec::from_iter(lines);
            assert_eq!(announcement(&lines, true).is_some(), expected, "{texts:?}");
            assert_eq!(announcement(&lines, false), None, "{texts:?}");
        }
    }
}
