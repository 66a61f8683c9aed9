//! Checks that the programs which a playbook needs are installed. A check that times out does not
//! exclude the playbook, so an overloaded host still gets its remediation.

use hale_host::programs;
use hale_playbooks::{Env, Playbook, Requirement};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The timeout of all checks for one diagnosis, plan or request.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A series of checks with a common deadline.
#[derive(Debug, Clone, Copy)]
pub struct Checker {
    deadline: Instant,
}

impl Checker {
    /// Starts the timeout.
    pub fn start() -> Self {
        let deadline = Instant::now() + TIMEOUT;
        Self { deadline }
    }

    /// Returns why this host does not meet a requirement.
    pub async fn problem(self, needed: &Requirement) -> Option<String> {
        let program = &needed.program;
        let check = async {
            if !programs::is_installed(program).await {
                return Some(format!("{program} is not installed"));
            }
            let lowest = needed.min_version_text()?;
            let installed = programs::version(program).await?;
            let is_old = installed.is_below(&needed.min_version);
            let text = installed.text;
            is_old
                .then(|| format!("{program} is version {text}, but {lowest} or later is required"))
        };
        timeout_at(self.deadline, check).await.ok()?
    }

    /// Returns the problems with a playbook's requirements as one text, if there are any.
    pub async fn unmet(self, playbook: &Playbook, env: &Env) -> Option<String> {
        let mut problems = vec![];
        for needed in playbook.requirements(env) {
            problems.extend(self.problem(&needed).await);
        }
        let text = hale_model::redact::text(&problems.join("; ")).into_owned();
        (!problems.is_empty()).then_some(text)
    }
}
