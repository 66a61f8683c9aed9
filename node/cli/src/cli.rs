//! The command line. `args` defines the commands, `entry` dispatches them, and each group of client
//! commands has its own file.

mod alerts;
mod approvals;
mod args;
mod audit;
mod backtest;
mod backup;
mod baseline;
mod budget;
mod changes;
mod chart;
mod client;
mod cluster_summary;
mod config;
mod deploy;
mod discover;
mod doctor;
pub(crate) mod entry;
mod error;
mod facts;
mod freeze;
mod import;
mod incidents;
mod init;
mod join;
mod join_token;
mod leases;
mod login;
mod maintenance;
mod manual;
mod map;
mod mcp;
mod members;
mod metrics;
mod note;
mod notify;
mod out;
mod packaged;
mod period;
mod ping;
mod plan;
mod playbook;
mod policy;
mod publish;
mod recover;
mod restore;
mod risks;
mod running;
mod saved_login;
mod scope;
mod services;
mod silence;
mod standing;
mod stats;
mod status;
mod token;
mod ui;
mod user;
mod voters;
mod watch;
mod why;
mod why_not;

use args::{Cli, ClientCommand, Globals};
use client::Client;
pub(crate) use error::CliError;

/// The result of a command.
type Exit = Result<ExitCode, CliError>;

use out::Out;
use std::error::Error;
use std::process::ExitCode;

/// Runs a client command and prints its error, if any.
pub(crate) async fn run(command: ClientCommand, globals: &Globals) -> ExitCode {
    let out = Out::new(globals.json, globals.verbose);
    conclude(dispatch(command, globals, &out).await, &out)
}

/// Prints a command's error, if any, and returns its exit code.
fn conclude(result: Exit, out: &Out) -> ExitCode {
    match result {
        Ok(code) => code,
        Err(CliError::Closed) => ExitCode::SUCCESS,
        Err(error) => {
            out.failed(&error, &error.next(), error.code());
            ExitCode::from(error.code())
        }
    }
}

/// Prints the error of any other command in the same format.
pub(crate) fn failed(error: &dyn Error, globals: &Globals) -> ExitCode {
    Out::new(globals.json, globals.verbose).failed(error, "", 1);
    ExitCode::FAILURE
}

async fn dispatch(command: ClientCommand, globals: &Globals, out: &Out) -> Exit {
    // Offline commands must work when no node can be found.
    let client = || Client::new(globals);
    match command {
        ClientCommand::Exclude(args) => baseline::exclude(args, &client()?, out).await,
        ClientCommand::Status(args) => status::run(args, &client()?, out).await,
        ClientCommand::Incidents(args) => incidents::run(args, &client()?, out).await,
        ClientCommand::Ui(args) => ui::run(args, &client()?, out).await,
        ClientCommand::Mcp(_) => mcp::run(globals).await,
        ClientCommand::Why(args) => why::run(args, &client()?, out).await,
        ClientCommand::WhyNot(args) => why_not::run(args, &client()?, out).await,
        ClientCommand::Changes(args) => changes::run(args, &client()?, out).await,
        ClientCommand::Map(args) => map::run(args, &client()?, out).await,
        ClientCommand::Services(args) => services::run(args, &client()?, out).await,
        ClientCommand::Watch(args) => Box::pin(watch::run(*args, globals, out)).await,
        ClientCommand::Ping(args) => ping::run(args, &client()?, out).await,
        ClientCommand::Risks(args) => risks::run(args, &client()?, out).await,
        ClientCommand::Facts(args) => facts::run(args, &client()?, out).await,
        ClientCommand::Approve(args) => approvals::approve(args, &client()?, out).await,
        ClientCommand::Deny(args) => approvals::deny(args, &client()?, out).await,
        ClientCommand::Playbook(command) => playbook::run(command, globals, out).await,
        ClientCommand::Leases(args) => leases::run(args, &client()?, out).await,
        ClientCommand::Audit(command) => audit::run(command, globals, out).await,
        ClientCommand::Stats(args) => stats::run(args, &client()?, out).await,
        ClientCommand::Freeze(args) => freeze::freeze(args, &client()?, out).await,
        ClientCommand::Thaw(args) => freeze::thaw(args, &client()?, out).await,
        ClientCommand::Maintenance(command) => maintenance::run(command, globals, out).await,
        ClientCommand::Deploy(args) => Box::pin(deploy::run(args, globals, out)).await,
        ClientCommand::Notify(command) => notify::run(command, &client()?, out).await,
        ClientCommand::Alerts(args) => alerts::run(args, &client()?, out).await,
        ClientCommand::Ack(args) => notify::ack(args, &client()?, out).await,
        ClientCommand::Silence(command) => silence::run(command, &client()?, out).await,
        ClientCommand::Metrics(args) => metrics::run(args, &client()?, out).await,
        ClientCommand::Members(args) => members::run(args, &client()?, out).await,
        ClientCommand::Voters(args) => voters::run(args, &client()?, out).await,
        ClientCommand::Leader(args) => voters::leader(args, &client()?, out).await,
        ClientCommand::TransferLeadership(args) => voters::transfer(args, &client()?, out).await,
        ClientCommand::Token(command) => token::run(command, &client()?, out).await,
        ClientCommand::User(command) => user::run(command, &client()?, out).await,
        ClientCommand::Policy(command) => policy::run(command, &client()?, out).await,
        ClientCommand::Login(_) => login::login(globals, out).await,
        ClientCommand::Logout(_) => login::logout(out).await,
        ClientCommand::Whoami(_) => login::whoami(&client()?, out).await,
        ClientCommand::Leave(args) => members::leave(args, &client()?, out).await,
        ClientCommand::Remove(args) => members::remove(args, &client()?, out).await,
        ClientCommand::Standing(args) => standing::run(args, &client()?, out).await,
        ClientCommand::Note(command) => note::run(command, &client()?, out).await,
        ClientCommand::Budget(command) => budget::run(command, &client()?, out).await,
        ClientCommand::Backup(args) => backup::run(args, &client()?, out).await,
        ClientCommand::Backtest(args) => backtest::run(args, out).await,
        ClientCommand::Restore(args) => restore::run(args, globals, out),
        ClientCommand::Recover(args) => recover::run(args, globals, out),
        ClientCommand::Config(command) => config::run(command, globals, out).await,
        ClientCommand::Discover(_) => discover::run(out).await,
        ClientCommand::Import(args) => import::run(args, globals, out),
        ClientCommand::Doctor(args) => doctor::run(args, globals, out).await,
        ClientCommand::Completions(args) => manual::completions(&args, out),
        ClientCommand::Man(args) => manual::man(&args, out),
    }
}

/// Returns exit code 1 if something is wrong, and otherwise 0.
fn ok_unless(wrong: bool) -> ExitCode {
    if wrong {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    }
}

/// Returns the claimed name for the audit log: `--by`, or else the user's name.
fn operator(by: Option<String>) -> String {
    let known = |name: &str| std::env::var(name).ok().filter(|v| !v.trim().is_empty());
    let named = by
        .or_else(|| known("SUDO_USER"))
        .or_else(|| known("USER"))
        .or_else(|| known("LOGNAME"));
    named.unwrap_or_else(|| match rustix::process::getuid() {
        uid if uid.is_root() => "root".into(),
        uid => format!("uid {}", uid.as_raw()),
    })
}

#[cfg(test)]
mod tests;
