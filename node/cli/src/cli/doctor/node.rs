//! Finds the node that runs in the data directory, and reports its own problems.

use super::{Finding, Verdict};
use crate::cli::CliError;
use crate::cli::args::Globals;
use crate::cli::client::Client;
use hale_api::{MemberView, Status};
use hale_host::proc;
use hale_model::error::with_causes;
use std::path::Path;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known about the node.
pub(super) struct Node {
    /// The process that has the data directory's lock file open, if it is visible.
    pub(super) pid: Option<i32>,
    /// Its API's response, or why there is none.
    pub(super) api: Result<Api, String>,
}

/// The state that a running node reports.
pub(super) struct Api {
    pub(super) url: String,
    pub(super) status: Status,
    /// `None` if a node before 0.14.0 refuses to list them for a confined local token.
    pub(super) members: Option<Vec<MemberView>>,
}

impl Node {
    pub(super) async fn find(data_dir: &Path, globals: &Globals) -> Self {
        let local = Globals {
            data_dir: Some(data_dir.to_owned()),
            ca_file: globals.ca_file.clone(),
            ..Globals::default()
        };
        let api = match tokio::time::timeout(REQUEST_TIMEOUT, query(&local)).await {
            Ok(api) => api.map_err(|error| with_causes(&error)),
            Err(_) => Err(format!("no response in {} s", REQUEST_TIMEOUT.as_secs())),
        };
        let pid = lock_holder(data_dir);
        Self { pid, api }
    }

    pub(super) fn is_running(&self) -> bool {
        self.pid.is_some() || self.api.is_ok()
    }

    pub(super) fn check(&self, data_dir: &Path) -> Vec<Finding> {
        let dir = data_dir.display();
        match (&self.api, self.pid) {
            (Ok(api), _) => problems(&api.status),
            (Err(why), Some(pid)) => vec![Finding::new(
                Verdict::Failed,
                format!("process {pid} uses {dir}, but its API does not respond: {why}"),
                "read its log with `journalctl --unit hale`; if it is not starting, restart it",
            )],
            (Err(_), None) if is_hidden(data_dir) => vec![Finding::new(
                Verdict::Skipped,
                format!("cannot tell whether a node is running, because {dir} is not readable"),
                "run this as the node's user, usually with sudo",
            )],
            (Err(_), None) => vec![Finding::ok(format!("no node is running in {dir}"))],
        }
    }
}

fn is_hidden(data_dir: &Path) -> bool {
    std::fs::read_dir(data_dir).is_err_and(|e| e.kind() == std::io::ErrorKind::PermissionDenied)
}

async fn query(local: &Globals) -> Result<Api, CliError> {
    let client = Client::new(local)?;
    Ok(Api {
        url: client.base().to_owned(),
        status: client.local_status().await?,
        members: match client
            .list("/v1/members?consistency=stale", "members")
            .await
        {
            Err(CliError::Api { status: 403, .. }) => None,
            response => Some(response?),
        },
    })
}

/// Searches the open files of all processes. Trying the lock could keep a node from starting.
fn lock_holder(data_dir: &Path) -> Option<i32> {
    let lock = data_dir.join("lock").canonicalize().ok()?;
    proc::list().ok()?.into_iter().find(|pid| {
        let open = proc::of(*pid).descriptors();
        open.is_ok_and(|open| open.iter().any(|fd| fd.target == lock))
    })
}

fn problems(status: &Status) -> Vec<Finding> {
    let verdict = if status.ready {
        Verdict::Warning
    } else {
        Verdict::Failed
    };
    let fix = "see `hale status`, `hale voters` and the node's log";
    let problems = status.problems.iter();
    let mut findings: Vec<_> = problems.map(|p| Finding::new(verdict, p, fix)).collect();
    if !status.config.needs_restart.is_empty() {
        let keys = status.config.needs_restart.join(", ");
        let message = format!("changed settings are not in force yet: {keys}");
        findings.push(Finding::new(Verdict::Warning, message, "restart the node"));
    }
    if let Some(warning) = &status.access_warning {
        findings.push(Finding::new(
            Verdict::Warning,
            &warning.message,
            &warning.fix,
        ));
    }
    if status.ready {
        let (version, mode) = (&status.version, status.mode);
        findings.insert(
            0,
            Finding::ok(format!("Hale {version} is ready, in mode {mode}")),
        );
    }
    findings
}
