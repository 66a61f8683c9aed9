//! `hale deploy`: runs a deploy's command, or marks its beginning and end, and reports the result.

mod report;

use super::out::{Out, Style};
use super::{CliError, Client, Exit, Globals, operator};
use clap::{Args, Subcommand};
use hale_api::{BeginDeployRequest, FollowDeployRequest};
use hale_model::deploy::{Deploy, MAX_PERIOD};
use hale_model::duration::ConfigDuration;
use hale_model::{HostName, ServiceName};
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

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "\
Examples:
  hale deploy --service shop -- ./deploy.sh v42
  hale deploy --service shop --no-undo --watch 5m -- ./migrate-and-deploy.sh
  hale deploy --service shop --host web-1 -- ssh web-1 ./deploy.sh v42

The command runs here, with your rights and without a shell. It gets this process's input, output
and signals; with --json, its output goes to standard error. If it fails, so does the deploy.

Exit codes:
  0  the release works
  5  it failed, and was undone
  6  it failed, and could not be undone
  7  the deploy expired, and was not undone
With 1 to 4, the command has not run, or the message says that the result is unknown."
)]
pub(crate) struct DeployArgs {
    #[command(subcommand)]
    step: Option<Step>,
    #[command(flatten)]
    begin: Option<BeginArgs>,
    /// The program and its arguments
    #[arg(value_name = "PROGRAM", required = true, last = true)]
    command: Vec<OsString>,
}

#[derive(Debug, Subcommand)]
enum Step {
    /// Begin a deploy whose steps you run yourself
    #[command(after_help = "\
Examples:
  hale deploy begin --service shop
  hale deploy begin --service shop --host web-1 --timeout 30m --json | jq -r .id

Hale holds the service's repairs and pages until `hale deploy end`, or until the deploy expires.")]
    Begin(BeginArgs),
    /// End the steps of a deploy, and wait for its result
    #[command(after_help = "\
Examples:
  hale deploy end --service shop
  hale deploy end --service shop --host web-1 --failed

The exit codes are those of `hale deploy`.")]
    End(EndArgs),
}

#[derive(Debug, Args)]
struct BeginArgs {
    /// Service to deploy
    #[arg(long, value_name = "NAME")]
    service: ServiceName,
    /// Host of the service [default: the node's host]
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// How long the release must work after its start [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    watch: Option<u64>,
    /// How long the release may take to respond [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    start_timeout: Option<u64>,
    /// Time for the steps, after which the deploy expires [default: 1h, or 15m for `begin`]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    timeout: Option<u64>,
    /// Never go back beyond this release unattended, as for a migration or a security fix
    #[arg(long)]
    no_undo: bool,
    /// Deploy even if the service fails or has no snapshot; Hale then undoes nothing
    #[arg(long)]
    force: bool,
    /// Commit or version to record [default: that of the service's Git checkout]
    #[arg(long, value_name = "TEXT")]
    commit: Option<String>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

#[derive(Debug, Args)]
struct EndArgs {
    /// Service that was deployed
    #[arg(long, value_name = "NAME")]
    service: ServiceName,
    /// Host of the service [default: the node's host]
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// Deploy to end [default: your open deploy of the service]
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// Report that a step has failed, so that Hale undoes the others
    #[arg(long)]
    failed: bool,
}

fn seconds(text: &str) -> Result<u64, String> {
    let ConfigDuration(period) = text.parse().map_err(|e| format!("{e}"))?;
    match (Duration::from_secs(1)..=MAX_PERIOD).contains(&period) {
        true => Ok(period.as_secs()),
        false => Err("must be from 1s to 6h".into()),
    }
}

pub(super) async fn run(args: DeployArgs, globals: &Globals, out: &Out) -> Exit {
    match (args.step, args.begin) {
        (Some(Step::Begin(args)), _) => {
            let deploy = begin(args, false, globals, out).await?;
            out.value(&deploy)?;
            let Deploy {
                id,
                service,
                host,
                expires_at,
                ..
            } = deploy;

            out.done(
                Style::Good,
                "Began",
                &format!(
                    "the deploy {id} of {service} on {host}, which expires {}",
                    super::out::until(expires_at)
                ),
            )?;
            out.hint(&format!(
                "End it with `hale deploy end --service {service} --host {host}`."
            ))?;
            Ok(ExitCode::SUCCESS)
        }
        (
            Some(Step::End(EndArgs {
                service,
                host,
                id,
                failed,
            })),
            _,
        ) => {
            let request = FollowDeployRequest {
                host,
                service,
                id,
                exit: Some(failed.into()),
            };
            let deploy = poll_patiently(&request, globals, out).await?;
            await_result(about(&deploy, None), 0, globals, out).await
        }
        (None, Some(options)) => {
            let begun = begin(options, true, globals, out).await;
            let deploy = begun.inspect_err(|_| out.warn("the command was not run"))?;
            let exit = run_command(&args.command, &deploy, globals, out).await;
            await_result(
                about(&deploy, Some(exit)),
                deploy.warnings.len(),
                globals,
                out,
            )
            .await
        }
        (None, None) => Err(CliError::usage(
            "--service is missing",
            "hale deploy --help",
        )),
    }
}

async fn begin(
    args: BeginArgs,
    is_polled: bool,
    globals: &Globals,
    out: &Out,
) -> Result<Deploy, CliError> {
    let request = BeginDeployRequest {
        host: args.host,
        service: args.service,
        by: operator(args.by),
        commit: args.commit,
        no_undo: args.no_undo,
        force: args.force,
        is_polled,
        timeout_seconds: args.timeout,
        start_timeout_seconds: args.start_timeout,
        watch_seconds: args.watch,
    };
    let send = async || Client::new(globals)?.post("/v1/deploys", &request).await;
    let deploy = retry(
        send,
        |error| matches!(error, CliError::Api { status: 503, .. }),
        out,
    )
    .await?;
    deploy.warnings.iter().for_each(|warning| out.warn(warning));
    Ok(deploy)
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
    let ended = tokio::select! {
        ended = hale_host::foreground::run(argv, output) => ended,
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

/// Polls until there is a result, and prints it without the first `shown` warnings.
async fn await_result(
    mut request: FollowDeployRequest,
    shown: usize,
    globals: &Globals,
    out: &Out,
) -> Exit {
    let mut progress = report::Progress::new(out);
    let result = async {
        loop {
            let deploy = poll_patiently(&request, globals, out).await?;
            if !deploy.state.is_open() {
                return Ok(deploy);
            }
            progress.show(&deploy);
            request.exit = None;
            sleep(POLL_INTERVAL).await;
        }
    };
    let result = tokio::select! {
        result = result => result,
        () = crate::demo::shutdown_signal() => Err(CliError::failure("interrupted; the node continues without this process", "hale changes")),
    };
    drop(progress);

    let deploy = result.inspect_err(|_| {
        let (id, service) = (request.id.unwrap_or_default(), request.service);
        let host = request.host.as_ref().map_or("", HostName::as_str);
        let failed = if request.exit > Some(0) { " --failed" } else { "" };
        out.warn(&format!("the result is unknown; `hale deploy end --service {service} --host {host} --id {id}{failed}` waits for it"));
    })?;
    // A closed pipe must not turn a failed deploy into a success.
    let _ = report::print(&deploy, shown, out);
    Ok(report::exit_code(deploy.state))
}

fn about(deploy: &Deploy, exit: Option<u8>) -> FollowDeployRequest {
    FollowDeployRequest {
        host: Some(deploy.host.clone()),
        service: deploy.service.clone(),
        id: Some(deploy.id.clone()),
        exit,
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

async fn retry(
    send: impl AsyncFn() -> Result<Deploy, CliError>,
    may_pass: fn(&CliError) -> bool,
    out: &Out,
) -> Result<Deploy, CliError> {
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
