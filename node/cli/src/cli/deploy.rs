//! `hale deploy`: runs a deploy's command, or marks its beginning and end, and reports the result.

mod args;
mod report;

pub(crate) use args::DeployArgs;

use super::out::{Out, Style};
use super::{CliError, Client, Exit, Globals};
use args::{EndArgs, Step};
use hale_api::{BeginDeployRequest, FollowDeployRequest};
use hale_model::HostName;
use hale_model::deploy::{Deploy, ID_VARIABLE};
use serde::de::DeserializeOwned;
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often the node hears from this process while the command runs.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a snapshot, a leader or a node that restarts may take.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) async fn run(args: DeployArgs, globals: &Globals, out: &Out) -> Exit {
    let missing = || CliError::usage("--service is missing", "hale deploy --help");
    let options = match args.step {
        None => args
            .begin
            .and_then(args::BeginArgs::request)
            .ok_or_else(missing)?,
        Some(Step::Begin(args)) => {
            return begin_steps(args.request().ok_or_else(missing)?, globals, out).await;
        }
        Some(Step::End(args)) => return end_steps(args, globals, out).await,
        Some(Step::Undo(args)) => {
            let deploy = begin(&args.request().ok_or_else(missing)?, globals, out).await?;
            return await_result(about(&deploy, None), None, 0, globals, out).await;
        }
    };

    let request = BeginDeployRequest {
        is_polled: true,
        has_undo_command: args.undo.is_some(),
        ..options
    };
    if args.check {
        let check = post_when_ready("/v1/deploys/check", &request, globals, out).await?;
        return report::print_check(&check, args.undo.is_some(), out);
    }

    let begun = begin(&request, globals, out).await;
    let deploy = begun.inspect_err(|_| out.warn("the command was not run"))?;
    let exit = run_command(&args.command, &deploy, globals, out).await;
    let shown = deploy.warnings.len();
    await_result(about(&deploy, Some(exit)), args.undo, shown, globals, out).await
}

async fn begin_steps(request: BeginDeployRequest, globals: &Globals, out: &Out) -> Exit {
    let deploy = begin(&request, globals, out).await?;
    out.value(&deploy)?;

    let Deploy {
        id, service, host, ..
    } = &deploy;
    let expiry = super::out::until(deploy.expires_at);
    let object = format!("the deploy {id} of {service} on {host}, which expires {expiry}");
    out.done(Style::Good, "Began", &object)?;
    out.hint(&format!(
        "End it with `hale deploy end --service {service} --host {host}`."
    ))?;
    Ok(ExitCode::SUCCESS)
}

async fn end_steps(args: EndArgs, globals: &Globals, out: &Out) -> Exit {
    let missing = || CliError::usage("--service is missing", "hale deploy end --help");
    let request = FollowDeployRequest {
        host: args.host,
        service: args.service.into_iter().next().ok_or_else(missing)?,
        id: args.id,
        exit: Some(args.failed.into()),
        has_undo_command: args.undo.is_some(),
        undo_exit: None,
    };
    let deploy = poll_patiently(&request, globals, out).await?;
    let request = FollowDeployRequest {
        service: request.service,
        ..about(&deploy, None)
    };
    await_result(request, args.undo, 0, globals, out).await
}

async fn begin(
    request: &BeginDeployRequest,
    globals: &Globals,
    out: &Out,
) -> Result<Deploy, CliError> {
    let deploy: Deploy = post_when_ready("/v1/deploys", request, globals, out).await?;
    deploy.warnings.iter().for_each(|warning| out.warn(warning));
    Ok(deploy)
}

/// Repeats a request while the service starts, or its snapshot is being taken.
async fn post_when_ready<T: DeserializeOwned>(
    path: &str,
    request: &BeginDeployRequest,
    globals: &Globals,
    out: &Out,
) -> Result<T, CliError> {
    let send = async || Client::new(globals)?.post(path, request).await;
    retry(
        send,
        |error| matches!(error, CliError::Api { status: 503, .. }),
        out,
    )
    .await
}

/// Runs the command, and returns its exit code as a shell would.
async fn run_command(argv: &[OsString], deploy: &Deploy, globals: &Globals, out: &Out) -> u8 {
    let output = if globals.json {
        io::stderr().into()
    } else {
        Stdio::inherit()
    };
    let heartbeats = async {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            // The command goes on without the node, because half a deploy is worse than an unwatched one.
            let _ = poll(&about(deploy, None), globals).await;
        }
    };

    let variables = [(ID_VARIABLE, deploy.id.as_str())];
    let ended = tokio::select! {
        ended = hale_host::foreground::run(argv, &variables, output) => ended,
        never = heartbeats => never,
    };
    ended.unwrap_or_else(|error| {
        let program = argv
            .first()
            .map(|name| name.to_string_lossy())
            .unwrap_or_default();
        out.warn(&format!("cannot run {program}: {error}"));
        if error.kind() == ErrorKind::NotFound {
            127
        } else {
            126
        }
    })
}

/// Polls until there is a result, and prints it without the first `shown` warnings. It runs the shell
/// command `undo` when the node asks for that.
async fn await_result(
    mut request: FollowDeployRequest,
    mut undo: Option<String>,
    shown: usize,
    globals: &Globals,
    out: &Out,
) -> Exit {
    let deploy = loop {
        let deploy = await_turn(&mut request, undo.is_some(), globals, out).await?;
        let Some(command) = undo.take().filter(|_| deploy.awaits_undo_command) else {
            break deploy;
        };

        out.note("the release has failed; running the undo command");
        let argv = ["/bin/sh", "-c", &command].map(OsString::from);
        request.undo_exit = Some(run_command(&argv, &deploy, globals, out).await);
    };

    // A closed pipe must not turn a failed deploy into a success.
    let _ = report::print(&deploy, shown, out);
    Ok(report::exit_code(&deploy))
}

/// Polls until there is a result, or the node waits for the undo command that this process has.
async fn await_turn(
    request: &mut FollowDeployRequest,
    has_undo_command: bool,
    globals: &Globals,
    out: &Out,
) -> Result<Deploy, CliError> {
    let mut progress = report::Progress::new(out);
    let result = async {
        loop {
            let deploy = poll_patiently(request, globals, out).await?;
            if !deploy.state.is_open() || deploy.awaits_undo_command && has_undo_command {
                return Ok(deploy);
            }
            progress.show(&deploy);
            (request.exit, request.undo_exit) = (None, None);
            sleep(POLL_INTERVAL).await;
        }
    };
    let result = tokio::select! {
        result = result => result,
        () = crate::demo::shutdown_signal() => Err(CliError::failure("interrupted; the node continues without this process", "run the command above")),
    };
    drop(progress);

    result.inspect_err(|_| {
        let (id, service) = (request.id.as_deref().unwrap_or_default(), &request.service);
        let host = request.host.as_ref().map_or("", HostName::as_str);
        let failed = if request.exit > Some(0) { " --failed" } else { "" };
        let undo = if has_undo_command { " --undo COMMAND" } else { "" };
        out.warn(&format!("the result is unknown; `hale deploy end --service {service} --host {host} --id {id}{failed}{undo}` waits for it"));
    })
}

fn about(deploy: &Deploy, exit: Option<u8>) -> FollowDeployRequest {
    FollowDeployRequest {
        host: Some(deploy.host.clone()),
        service: deploy.service.clone(),
        id: Some(deploy.id.clone()),
        exit,
        has_undo_command: false,
        undo_exit: None,
    }
}

/// Each request finds the node again, because that may have restarted.
async fn poll(request: &FollowDeployRequest, globals: &Globals) -> Result<Deploy, CliError> {
    Client::new(globals)?
        .post("/v1/deploys/follow", request)
        .await
}

async fn poll_patiently(
    request: &FollowDeployRequest,
    globals: &Globals,
    out: &Out,
) -> Result<Deploy, CliError> {
    use CliError::{Api, BadResponse, Unreachable};
    let may_pass = |error: &CliError| {
        matches!(
            error,
            Unreachable { .. } | BadResponse { .. } | Api { status: 500.., .. }
        )
    };
    retry(async || poll(request, globals).await, may_pass, out).await
}

async fn retry<T>(
    send: impl AsyncFn() -> Result<T, CliError>,
    may_pass: fn(&CliError) -> bool,
    out: &Out,
) -> Result<T, CliError> {
    let (began, mut is_first) = (Instant::now(), true);
    loop {
        match send().await {
            Err(error) if may_pass(&error) && began.elapsed() < RETRY_TIMEOUT => {
                if std::mem::take(&mut is_first) {
                    out.note(&format!(
                        "{error}; retrying for {} s",
                        RETRY_TIMEOUT.as_secs()
                    ));
                }
                sleep(2 * POLL_INTERVAL).await;
            }
            result => return result,
        }
    }
}
