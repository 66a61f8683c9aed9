//! `hale watch`: adds, lists and removes the checks of this host.

mod draft;
mod list;
mod local;
mod target;

use super::client::part;
use super::out::{Out, Style};
use super::{CliError, Exit, Globals, services};
use clap::{ArgGroup, Args};
use draft::Draft;
use hale_api::ServiceList;
use hale_model::{ConfigDuration, ServiceName};
use hale_support::text::clean;
use local::LocalNode;
use serde_json::json;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("kind").args(["url", "every", "program"]))]
#[command(after_help = "\
Examples:
  sudo hale watch shop --url https://shop.example/login --expect \"Sign in\"
  sudo hale watch --url http://127.0.0.1:8080/health
  sudo hale watch mail -- /usr/lib/nagios/plugins/check_smtp -H 127.0.0.1
  sudo hale watch export --every 5m      a heartbeat, which `hale ping export` feeds
  sudo hale watch                        list the checks
  sudo hale watch --remove shop

Tries the check, saves it in conf.d beside the node's configuration file, and reloads the node. The
same name replaces a check. While the check fails, Hale has your consent to restart its service.

Exits with 1 if the check does not pass, and then saves nothing.")]
pub(crate) struct WatchArgs {
    /// Name of the check, and usually of its service [default: the service at the URL's address]
    #[arg(requires = "kind")]
    name: Option<ServiceName>,
    /// Service that it checks, if that has another name
    #[arg(long, value_name = "NAME", requires = "kind")]
    service: Option<ServiceName>,
    /// Check that this URL responds with a status from 200 to 399; redirects are not followed
    #[arg(long)]
    url: Option<String>,
    /// Text that the response must contain
    #[arg(long, value_name = "TEXT", requires = "url", conflicts_with_all = ["every", "program"], allow_hyphen_values = true)]
    expect: Option<String>,
    /// Status that the response must have
    #[arg(long, value_name = "CODE", requires = "url", conflicts_with_all = ["every", "program"], value_parser = clap::value_parser!(u16).range(100..600))]
    status: Option<u16>,
    /// Expect a heartbeat this often, such as 5m
    #[arg(long, value_name = "DURATION")]
    every: Option<ConfigDuration>,
    /// How much later a beat may come [default: half of --every, from 10s to 1h]
    #[arg(long, value_name = "DURATION", requires = "every", conflicts_with_all = ["url", "program"])]
    grace: Option<ConfigDuration>,
    /// Take each change of this file for a beat
    #[arg(long, requires = "every", conflicts_with_all = ["url", "program"])]
    file: Option<PathBuf>,
    /// Print a token that can only ping this heartbeat, for a job that does not run as root
    #[arg(long, requires = "every", conflicts_with_all = ["url", "program", "file"])]
    http: bool,
    /// Account that runs the program [default: `nobody`, if the node runs as root]
    #[arg(long, value_name = "ACCOUNT", requires = "program", conflicts_with_all = ["url", "every"])]
    user: Option<String>,
    /// Time between checks [default: 2s for a URL, 10s for a program]
    #[arg(
        long,
        value_name = "DURATION",
        requires = "kind",
        conflicts_with = "every"
    )]
    interval: Option<ConfigDuration>,
    /// Time limit of a check [default: 5s]
    #[arg(
        long,
        value_name = "DURATION",
        requires = "kind",
        conflicts_with = "every"
    )]
    timeout: Option<ConfigDuration>,
    /// Set the service's consent to restarts too
    #[arg(long, requires = "kind", value_parser = ["auto", "checks", "ask"])]
    restart: Option<String>,
    /// Save the check even if it does not pass now
    #[arg(long, requires = "kind")]
    force: bool,
    /// Remove the check of this name
    #[arg(long, value_name = "NAME", conflicts_with_all = ["kind", "name"])]
    remove: Option<ServiceName>,
    /// Configuration file [default: the running node's, else /etc/hale/hale.toml]
    #[arg(long, short, value_name = "FILE", env = "HALE_CONFIG")]
    config: Option<PathBuf>,
    /// Program and arguments; it exits with 0 if the service works, as a monitoring plugin does
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<String>,
}

pub(super) async fn run(args: WatchArgs, globals: &Globals, out: &Out) -> Exit {
    let node = LocalNode::find(args.config.clone(), globals).await?;
    if let Some(name) = &args.remove {
        remove(name, &node, out).await?;
    } else if args.url.is_some() || args.every.is_some() || !args.program.is_empty() {
        Box::pin(add(&args, &node, out)).await?;
    } else {
        list::print(&node, out).await?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn add(args: &WatchArgs, node: &LocalNode, out: &Out) -> Result<(), CliError> {
    let target = Box::pin(target::find(args, node)).await?;
    let draft = Draft::new(args, &target, node.runs_as_root())?;
    match Box::pin(draft.try_once()).await {
        Ok(Some(summary)) => out.done(Style::Good, "Passes", &summary)?,
        Ok(None) => {}
        Err(why) if args.force => out.warn(&format!("the check does not pass: {why}")),
        Err(why) => {
            let what = format!("the check does not pass, so it was not saved: {why}");
            return Err(CliError::failure(what, draft.advice()));
        }
    }

    let file = node.file_of(&target.name);
    node.replace(&file, Some(&draft.text)).await?;
    out.done(Style::Good, "Saved", &file.to_string_lossy())?;

    let coverage = node.coverage(target.service.as_ref()).await;
    out.value(&json!({
        "name": target.name,
        "service": target.service,
        "file": file.to_string_lossy(),
        "token": draft.token,
        "coverage": coverage,
    }))?;
    if out.json {
        return Ok(());
    }

    if args.every.is_some() && args.file.is_none() {
        print_feeding(&target.name, draft.token.as_deref(), node, out)?;
    }

    match (&target.service, &coverage) {
        _ if node.client().is_none() => {
            out.hint("No node is running. It will use the check once it starts.")
        }
        (Some(service), Some(coverage)) => {
            out.line(format!("\nHale now checks {service}."))?;
            services::print_plan(coverage, out)
        }
        (Some(service), None) => out.hint(&format!(
            "`hale services {service}` shows what Hale will do."
        )),
        (None, _) => out.hint(
            "It belongs to no service, so Hale only pages. To have one restarted, add --service.",
        ),
    }
}

fn print_feeding(
    name: &ServiceName,
    token: Option<&str>,
    node: &LocalNode,
    out: &Out,
) -> Result<(), CliError> {
    let Some(token) = token else {
        return out.line(format!(
            "\nAfter each success, the job must run:\n  hale ping {name}"
        ));
    };
    let base = node
        .client()
        .map_or("http://127.0.0.1:7117", |client| client.base());
    let url = clean(&format!("{base}/v1/heartbeats/{}", part(name.as_str())));
    out.line("\nAfter each success, the job must send this request. The token is shown only now.")?;
    out.line(format!(
        "  curl -fsS -X POST -H 'Authorization: Bearer {token}' {url}"
    ))
}

async fn remove(name: &ServiceName, node: &LocalNode, out: &Out) -> Result<(), CliError> {
    let file = node.file_of(name);
    if !file.exists() {
        let mut all = list::read(node)?.into_iter();
        return Err(match all.find(|row| row.name == name.as_str()) {
            Some(row) => CliError::failure(
                format!("the check {name} was not added by `hale watch`"),
                &format!("remove it from {}, and reload the node", row.file),
            ),
            None => CliError::failure(
                format!("there is no check {name}"),
                "`hale watch` lists the checks",
            ),
        });
    }

    node.replace(&file, None).await?;
    out.value(&json!({"name": name, "file": file.to_string_lossy()}))?;
    out.done(Style::Good, "Removed", &file.to_string_lossy())
}

impl LocalNode {
    /// Asks the node what it would do for a service.
    async fn coverage(&self, service: Option<&ServiceName>) -> Option<hale_api::ServiceCoverage> {
        let path = ServiceList::path(Some(self.host()?), Some(service?));
        let mut list: ServiceList = self.client()?.get(&path).await.ok()?;
        list.services.pop()?.coverage
    }
}
