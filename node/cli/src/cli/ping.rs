//! `hale ping`: feeds a heartbeat.

use super::client::part;
use super::out::Out;
use super::{Client, Exit};
use clap::Args;
use hale_api::Ping;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo hale watch export --every 5m      create the heartbeat
  ./export && hale ping export           feed it after each success

It prints nothing, so that cron sends no mail. An account other than root needs --addr, and the
token from `hale watch --http` in HALE_TOKEN.")]
pub(crate) struct PingArgs {
    /// Name of the heartbeat
    name: String,
}

pub(super) async fn run(args: PingArgs, client: &Client, out: &Out) -> Exit {
    let path = format!("/v1/heartbeats/{}", part(&args.name));
    let ping: Ping = client.post(&path, &serde_json::json!({})).await?;
    out.value(&ping)?;
    Ok(ExitCode::SUCCESS)
}
