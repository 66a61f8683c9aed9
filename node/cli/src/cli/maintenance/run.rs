//! `hale maintenance run`: covers a command with a series of short, overlapping windows. If this
//! process is killed, the last one soon expires.

use super::{PATH, reason};
use crate::cli::client::part;
use crate::cli::out::Out;
use crate::cli::{CliError, Client, Exit, Globals, operator};
use clap::Args;
use hale_api::{StartWindowRequest, StartedWindow};
use hale_model::ledger::Window;
use hale_model::{HostName, ServiceName, human};
use hale_support::text::one_line;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::time::timeout;

const WINDOW_DURATION: Duration = Duration::from_secs(60);
const RENEW_INTERVAL: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// How long ending a window may delay the exit.
const END_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_PROGRAM_BYTES: usize = 200;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale maintenance run --service shop -- ./reindex.sh
  hale maintenance run --reason 'security updates' -- apt-get -y upgrade

The window lasts as long as the command, which runs without a shell and receives this process's
signals; in a terminal, SIGINT and SIGQUIT come only from the keyboard. If this process is killed,
the window expires within 60 s. Hale then handles whatever is still broken.

The exit code is the command's, 128+N after signal N, 126 if it cannot be run, and 127 if it does
not exist. If no window can be started, the command does not run, unless --best-effort is given.")]
pub(crate) struct RunArgs {
    /// Cover only the incidents of this service [default: all incidents of the host]
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    /// Host to cover [default: the node's host]
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// Reason, recorded in the audit log [default: the program's name]
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    reason: Option<String>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
    /// Run the command even if no window can be started, and keep trying
    #[arg(long)]
    best_effort: bool,
    /// The program and its arguments
    #[arg(value_name = "PROGRAM", required = true, last = true)]
    command: Vec<OsString>,
}

impl RunArgs {
    /// Returns the program's name. Its arguments may hold secrets.
    fn program(&self) -> String {
        let name = self.command.first().map(|name| name.to_string_lossy());
        human::truncate(&one_line(&name.unwrap_or_default()), MAX_PROGRAM_BYTES)
    }
}

pub(super) async fn run(args: RunArgs, globals: &Globals, out: &Out) -> Exit {
    let mut windows = Windows {
        args: &args,
        globals,
        out,
        active: vec![],
    };
    match windows.start().await {
        Ok(warnings) => warnings.iter().for_each(|warning| out.warn(warning)),
        Err(error) if args.best_effort => {
            out.warn(&format!("running without a maintenance window: {error}"))
        }
        Err(error) => {
            out.warn("the command was not run; --best-effort runs it without a maintenance window");
            return Err(error);
        }
    }
    let (running, ended) = oneshot::channel();
    let command = async {
        let result =
            hale_host::foreground::run(&args.command, &[], std::process::Stdio::inherit()).await;
        drop(running);
        result
    };
    let (result, ()) = tokio::join!(command, windows.renew_until(ended));
    windows.end().await;
    Ok(ExitCode::from(result.unwrap_or_else(|error| {
        let code = if error.kind() == ErrorKind::NotFound {
            127
        } else {
            126
        };
        let next = "check the program's path and permissions";
        let error = CliError::failure(format!("cannot run {}: {error}", args.program()), next);
        out.failed(&error, next, code);
        code
    })))
}

/// The windows that this process has started.
struct Windows<'a> {
    args: &'a RunArgs,
    /// Each request finds the node again, because the command may restart it.
    globals: &'a Globals,
    out: &'a Out,
    /// Their IDs and start times, oldest first.
    active: Vec<(String, Instant)>,
}

impl Windows<'_> {
    /// Starts another window, and returns the node's warnings.
    async fn start(&mut self) -> Result<Vec<String>, CliError> {
        let (args, client) = (self.args, Client::new(self.globals)?);
        let host = match &args.host {
            Some(host) => host.clone(),
            None => client.local_status().await?.host,
        };
        let request = StartWindowRequest {
            host: Some(host),
            service: args.service.clone(),
            duration_seconds: WINDOW_DURATION.as_secs(),
            by: operator(args.by.clone()),
            reason: args
                .reason
                .clone()
                .unwrap_or_else(|| format!("running {}", args.program())),
        };
        let started: StartedWindow = client.post(PATH, &request).await?;
        self.active.retain(|(_, at)| at.elapsed() < WINDOW_DURATION);
        self.active.push((started.window.id, Instant::now()));
        Ok(started.warnings)
    }

    /// A request in progress is completed, because its window could not be ended otherwise.
    async fn renew_until(&mut self, mut ended: oneshot::Receiver<()>) {
        let mut is_failing = self.active.is_empty();
        loop {
            let delay = if is_failing {
                RETRY_DELAY
            } else {
                RENEW_INTERVAL
            };
            if timeout(delay, &mut ended).await.is_ok() {
                return;
            }
            let result = self.start().await;
            if let (Err(error), false) = (&result, is_failing) {
                self.out.warn(&format!(
                    "cannot renew the maintenance window: {error}; retrying"
                ));
            }
            is_failing = result.is_err();
        }
    }

    async fn end(&self) {
        for (id, _) in &self.active {
            let end = async {
                let (client, path) = (Client::new(self.globals)?, format!("{PATH}/{}", part(id)));
                client.delete::<Window>(&path, self.args.by.clone()).await
            };
            let why = match timeout(END_TIMEOUT, end).await {
                // It has expired, or an operator has ended it.
                Ok(Ok(_) | Err(CliError::Api { status: 404, .. })) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(_) => "timed out".to_owned(),
            };
            let seconds = WINDOW_DURATION.as_secs();
            self.out.warn(&format!(
                "cannot end the maintenance window {id}: {why}; it expires within {seconds} s"
            ));
        }
    }
}
