//! Runs an operator's command as `env` or `nice` would: without a shell, and with this process's
//! environment, standard streams and process group.

use futures_util::future::select_all;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::unix::process::ExitStatusExt;
use tokio::signal::unix::{self, SignalKind};

const FORWARDED: [Signal; 6] = [
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::TERM,
    Signal::USR1,
    Signal::USR2,
];

/// Runs a command to its end, and returns its exit code, or 128 plus the signal that ended it. From
/// now on, the usual signals do not end this process; they are passed to the command. `output` is
/// its standard output, and `variables` are added to its environment.
///
/// # Errors
/// If the command cannot be started.
pub async fn run(
    argv: &[OsString],
    variables: &[(&str, &str)],
    output: std::process::Stdio,
) -> io::Result<u8> {
    let (program, arguments) = argv.split_first().ok_or(ErrorKind::InvalidInput)?;
    let mut handlers = handlers()?;
    let mut child = tokio::process::Command::new(program)
        .args(arguments)
        .envs(variables.iter().copied())
        .stdout(output)
        .spawn()?;
    let status = loop {
        let signal = tokio::select! {
            status = child.wait() => break status?,
            signal = next(&mut handlers) => signal,
        };
        let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        if let Some(pid) = pid.filter(|_| !is_from_terminal(signal)) {
            // The command may have exited meanwhile.
            let _ = kill_process(pid, signal);
        }
    };
    let code = status.code().or(status.signal().map(|number| 128 + number));
    Ok(code
        .and_then(|code| code.try_into().ok())
        .unwrap_or(u8::MAX))
}

/// A signal that is ignored, as under `nohup`, gets no handler, so the command ignores it too.
fn handlers() -> io::Result<Vec<(Signal, unix::Signal)>> {
    let ignored = crate::proc::own()
        .status()
        .map_or(0, |status| status.sigign);
    let handled = FORWARDED
        .into_iter()
        .filter(|signal| ignored & (1 << (signal.as_raw() - 1)) == 0);
    handled
        .map(|signal| Ok((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?)))
        .collect()
}

async fn next(handlers: &mut [(Signal, unix::Signal)]) -> Signal {
    if handlers.is_empty() {
        return std::future::pending().await;
    }
    let mut waits = vec![];
    for (_, handler) in handlers.iter_mut() {
        waits.push(Box::pin(handler.recv()));
    }
    let index = select_all(waits).await.1;
    handlers[index].0
}

/// A terminal signals its whole foreground group, and a second interrupt aborts many programs' cleanup.
fn is_from_terminal(signal: Signal) -> bool {
    let own = procfs::process::Process::myself().and_then(|own| own.stat());
    [Signal::INT, Signal::QUIT].contains(&signal) && own.is_ok_and(|own| own.tpgid == own.pgrp)
}
