//! `hale doctor`: checks whether this host can run a node, and says how to fix each problem. Each
//! group of checks has its own file. None of them writes a file or takes the data directory's lock.

mod clock;
mod disk;
mod node;
mod notify;
mod ports;
mod privileges;
mod restarters;
mod sources;
mod system;

use super::args::Globals;
use super::out::{Out, Style, many};
use super::{CliError, Exit, ok_unless};
use clap::Args;
use hale_config::Config;
use hale_node::daemon::{ConfigSource, Overrides};
use hale_support::text::one_line;
use serde::Serialize;
use serde_json::json;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sudo hale doctor                         check this host, before or after the node starts
  hale doctor --config hale.toml --data-dir data
  sudo hale doctor --json | jq '.findings[] | select(.fix)'

Checks the system, the configuration, the node, privileges, sources, the clock, ports and the disk,
and warns if the node can page no one, or if Monit or autoheal restarts a service that Hale repairs.
It changes nothing. Run it as the node's user. It always examines this host, so it ignores --addr.

Exits with 1 if a check fails. Warnings do not change the exit code.")]
pub(crate) struct DoctorArgs {
    /// Configuration file [default: /etc/hale/hale.toml, if it exists]
    #[arg(long, short, value_name = "FILE", env = "HALE_CONFIG")]
    config: Option<PathBuf>,
}

/// How a check ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Ok,
    /// The check could not be made.
    Skipped,
    /// A node runs, but cannot do everything or has a risky setting.
    Warning,
    /// A node does not start, or cannot use something that it is configured to use.
    Failed,
}

/// One result of a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Finding {
    status: Verdict,
    message: String,
    /// What to do. Only `Ok` has none.
    fix: Option<String>,
}

impl Finding {
    fn ok(message: impl Into<String>) -> Self {
        Self {
            status: Verdict::Ok,
            message: message.into(),
            fix: None,
        }
    }

    fn new(status: Verdict, message: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            status,
            message: message.into(),
            fix: Some(fix.into()),
        }
    }
}

/// A finding with the name of its check.
#[derive(Debug, Serialize)]
struct Row {
    check: &'static str,
    #[serde(flatten)]
    finding: Finding,
}

pub(super) async fn run(args: DoctorArgs, globals: &Globals, out: &Out) -> Exit {
    let rows = Box::pin(examine(args, globals)).await;
    let count = |status| rows.iter().filter(|r| r.finding.status == status).count() as u64;
    let (failed, warnings) = (count(Verdict::Failed), count(Verdict::Warning));
    out.value(&json!({ "ok": failed == 0, "findings": rows }))?;
    let style = match (failed, warnings) {
        (0, 0) => Style::Good,
        (0, _) => Style::Warn,
        _ => Style::Bad,
    };
    let (failures, warnings) = (
        many(failed, "failure", "failures"),
        many(warnings, "warning", "warnings"),
    );
    out.line(out.paint(style, &format!("{failures}, {warnings}")))?;
    out.line("")?;
    rows.iter().try_for_each(|row| print(row, out))?;
    Ok(ok_unless(failed > 0))
}

async fn examine(args: DoctorArgs, globals: &Globals) -> Vec<Row> {
    let default = Path::new(super::config::DEFAULT_FILE);
    let file = args
        .config
        .or_else(|| default.exists().then(|| default.into()));
    let (config, loaded) = load(file, globals);
    let data_dir = config.as_ref().and_then(|c| c.node.data_dir.clone());
    let data_dir = data_dir.unwrap_or_else(|| globals.data_dir());
    let node = node::Node::find(&data_dir, globals).await;
    let checks = [
        ("system", system::check().await),
        ("config", vec![loaded]),
        ("config", config.iter().flat_map(unread_keys).collect()),
        ("notify", notify::check(config.as_ref(), &data_dir)),
        ("node", node.check(&data_dir)),
        ("privileges", privileges::check(node.pid)),
        ("sources", sources::check(config.as_ref(), &node).await),
        ("restarts", restarters::check(config.as_ref())),
        ("clock", clock::check(&data_dir).await),
        ("ports", ports::check(config.as_ref(), &data_dir, &node)),
        ("disk", disk::check(&data_dir)),
    ];
    let rows = |(check, findings): (_, Vec<Finding>)| {
        findings
            .into_iter()
            .map(move |finding| Row { check, finding })
    };
    checks.into_iter().flat_map(rows).collect()
}

/// Loads the configuration as a node would, with the servers that it would discover.
fn load(file: Option<PathBuf>, globals: &Globals) -> (Option<Config>, Finding) {
    let valid = match &file {
        Some(file) => format!("{} is valid", file.display()),
        None => "there is no configuration file, so the defaults apply".to_owned(),
    };
    let mut source = ConfigSource::new(Overrides {
        config: file,
        data_dir: globals.data_dir.clone(),
        ..Overrides::default()
    });
    match source.load_and_discover() {
        Ok(config) => (Some(config), Finding::ok(valid)),
        Err(error) => {
            let fix = "correct the file or its permissions, or name another with --config; \
                       `hale config check FILE` shows the details";
            (None, Finding::new(Verdict::Failed, error.summary(), fix))
        }
    }
}

/// Warns about each key of a service that nothing reads.
fn unread_keys(config: &Config) -> Vec<Finding> {
    let (library, _) = super::config::shared_library(config, None).reload(&config.playbooks);
    let unread = library.unread_keys(&config.playbooks).into_iter();
    unread
        .map(|k| {
            Finding::new(
                Verdict::Warning,
                format!("{}: {}", k.file, k.message),
                k.instead,
            )
        })
        .collect()
}

/// Returns the finding of a check that needs the configuration, which could not be loaded.
fn without_config() -> Vec<Finding> {
    let message = "not checked, because the configuration could not be loaded";
    vec![Finding::new(
        Verdict::Skipped,
        message,
        "correct the configuration and run this again",
    )]
}

fn print(Row { check, finding }: &Row, out: &Out) -> Result<(), CliError> {
    let (word, style) = match finding.status {
        Verdict::Ok => ("ok", Style::Good),
        Verdict::Skipped => ("skipped", Style::Dim),
        Verdict::Warning => ("warning", Style::Warn),
        Verdict::Failed => ("failed", Style::Bad),
    };
    let prefix = format!("{}  {check:<10}  ", out.paint(style, &format!("{word:<7}")));
    out.wrapped(
        &prefix,
        &out.paint(Style::Plain, &one_line(&finding.message)),
    )?;
    match &finding.fix {
        Some(fix) => out.wrapped(&format!("{:21}fix: ", ""), &out.paint(Style::Plain, fix)),
        None => Ok(()),
    }
}
