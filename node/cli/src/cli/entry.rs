//! The entry point: parses the command line, starts the runtime and dispatches the command.

use super::args::{
    Cli, ClientCommand, Command, DecisionCommand, DemoServiceCommand, Globals, InitArgs, JoinArgs,
    NodeArgs,
};
use super::baseline::BaselineCommand;
use crate::offline::replay;
use crate::{cli, demo};
use clap::Parser;
use hale_node::daemon;
use hale_node::daemon::{ConfigSource, Overrides};
use hale_pipeline::step_helper;
use hale_support::tls;
use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

/// Limits the wait for tasks that cannot be cancelled, such as I/O on a hung mount.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs the command line and returns the exit code.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    if let Command::Join(JoinArgs {
        token: Some(token), ..
    }) = &cli.command
    {
        super::join_token::remove_from_arguments(token);
    }
    tls::install_provider();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        // Longer than a collection cycle, which would otherwise start new threads.
        .thread_keep_alive(std::time::Duration::from_secs(45))
        .thread_name("hale")
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(e) => return cli::failed(&e, &cli.globals),
    };
    let code = runtime.block_on(run(cli.command, &cli.globals));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    code
}

async fn run(command: Command, globals: &Globals) -> ExitCode {
    let result: Result<ExitCode, Box<dyn Error>> = match command {
        Command::Node(args) => node(args, globals).await,
        Command::Init(args) => init(args, globals).await,
        Command::Join(args) => cli::join::run(args, globals).await,
        Command::Demo(args) => {
            let options = demo::DemoOptions {
                json: globals.json,
                verbose: globals.verbose,
                keep: args.keep,
                nodes: usize::from(args.nodes),
                only: args.only,
                second_time: args.second_time,
            };
            demo::run(options).await.map_err(Into::into)
        }
        Command::Client(command) => return cli::run(command, globals).await,
        Command::Baseline(BaselineCommand::Replay(args)) => replay::baseline_command(
            &args.input,
            &args.output,
            args.detection.options(),
            globals.json,
        )
        .map_err(Into::into),
        Command::Baseline(BaselineCommand::Plot(args)) => replay::plot_command(
            &args.file,
            &args.output,
            args.detection.options(),
            args.last_days,
            globals.json,
        )
        .map_err(Into::into),
        Command::Baseline(BaselineCommand::Exclude(args)) => {
            return cli::run(ClientCommand::Exclude(args), globals).await;
        }
        Command::Decision(DecisionCommand::Replay(args)) => {
            let replayed = replay::decisions::command(&args, globals.json).await;
            replayed.map_err(Into::into)
        }
        Command::DemoService(DemoServiceCommand::Run(args)) => {
            let served = demo::service::run(&args.dir, args.port).await;
            served.map(|()| ExitCode::SUCCESS).map_err(Into::into)
        }
        Command::DemoService(DemoServiceCommand::Restart(args)) => {
            let served = demo::service::restart(&args.dir, args.port).await;
            served.map(|()| ExitCode::SUCCESS).map_err(Into::into)
        }
        Command::DemoService(DemoServiceCommand::Check { file }) => {
            let read = demo::service::read_config(&file);
            read.map(|_| ExitCode::SUCCESS).map_err(Into::into)
        }
        Command::StepHelper { unit } => return step_helper::run(&unit).await,
    };
    result.unwrap_or_else(|e| cli::failed(&*e, globals))
}

pub(super) fn overrides(args: NodeArgs, globals: &Globals) -> Overrides {
    Overrides {
        config: args.config,
        data_dir: globals.data_dir.clone(),
        listen: args.listen,
        interval: args.interval,
        host: args.host,
        mode: args.mode,
        bind: args.bind,
        advertise: args.advertise,
        zone: args.zone,
        ..Overrides::default()
    }
}

async fn node(args: NodeArgs, globals: &Globals) -> Result<ExitCode, Box<dyn Error>> {
    let file = args.config.clone();
    let Err(error) = daemon::run(ConfigSource::new(overrides(args, globals)), None).await else {
        return Ok(ExitCode::SUCCESS);
    };
    let failure = cli::failed(&error, globals);
    Ok(daemon::permanent_failure_code(&error, file.as_deref()).map_or(failure, ExitCode::from))
}

async fn init(mut args: InitArgs, globals: &Globals) -> Result<ExitCode, Box<dyn Error>> {
    // The unit will start the node with the name and the data directory in its file.
    args.node.config = args
        .node
        .config
        .or_else(|| cli::packaged::config_file(globals));
    let options = args.node.for_each_start();
    let config = ConfigSource::new(overrides(args.node, globals)).load()?;
    if args.if_missing
        && let Some(existing) = daemon::existing_cluster(&config)?
    {
        cli::init::print_existing(&existing, globals);
        return Ok(ExitCode::SUCCESS);
    }
    Box::pin(cli::init::run(
        &config,
        args.admin.as_deref(),
        &options,
        globals,
    ))
    .await?;
    Ok(ExitCode::SUCCESS)
}
