//! `hale ui`: prints a link that logs a browser in to the web console.

use super::out::{Out, until};
use super::{Client, Exit, operator};
use clap::Args;
use hale_api::{ByRequest, LoginLink};
use hale_support::text::one_line;
use serde_json::json;
use std::io::Write;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale ui
  hale ui --addr https://db-1.example.com:7117

The link works once, within 10 minutes, and only on the node that created it. The browser gets your
role and scope, but not your token. To reach a node that listens on loopback from another machine,
run `ssh -L 7117:127.0.0.1:7117 HOST` there first.")]
pub(crate) struct UiArgs {
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn run(args: UiArgs, client: &Client, out: &Out) -> Exit {
    let by = operator(args.by);
    let link: LoginLink = client.post("/v1/console/links", &ByRequest { by }).await?;
    let url = one_line(&format!("{}{}", client.base(), link.path));
    out.value(&json!({ "url": url, "expires_at": link.expires_at }))?;
    out.line(&url)?;
    if !out.json {
        // On standard error, so that `xdg-open "$(hale ui)"` works.
        let expiry = until(link.expires_at);
        let hint = format!("Open this link in a browser. It works once, and expires {expiry}.");
        let _ = writeln!(std::io::stderr(), "{hint}");
    }
    Ok(ExitCode::SUCCESS)
}
