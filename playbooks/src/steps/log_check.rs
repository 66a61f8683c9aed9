//! `log_check`: counts matching log lines.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<Written>(Probing::Forbidden).with(check);

fields! {
    /// Counts matching log lines written since the run started. Result: `{count}`.
    struct Written {
        /// A regular expression.
        pattern: String = must(Want::Regex),
        /// The log file. Default: the logs watched for the incident's service.
        path: Option<Template> = may(Want::Template),
        /// The maximum number of matches. Default 0, or unlimited if `min_count` is set.
        max_count: Option<u64> = may(Want::Whole(0, 1_000_000_000)),
        /// The minimum number of matches. Default 0.
        min_count: u64 = may(Want::Whole(0, 1_000_000_000)) or 0,
    }
}

/// A `log_check` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct LogStep {
    /// A file to use instead of the service's log.
    pub path: Option<Template>,
    /// A regular expression.
    pub pattern: String,
    /// The maximum number of matches.
    pub max_count: u64,
    /// The minimum number of matches.
    pub min_count: u64,
}

impl From<Written> for Action {
    fn from(step: Written) -> Self {
        let default_max = if step.min_count > 0 { u64::MAX } else { 0 };
        Self::LogCheck(LogStep {
            path: step.path,
            pattern: step.pattern,
            max_count: step.max_count.unwrap_or(default_max),
            min_count: step.min_count,
        })
    }
}

impl StepType for LogStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::LogText).input(Use::Path, &self.path)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}

fn check(_: &str, node: &Node, _: &Node, findings: &mut Findings) {
    let count = |name| node.get(name).and_then(|n| n.json().as_u64());
    if let (Some(min), Some(max)) = (count("min_count"), count("max_count"))
        && min > max
    {
        findings.error(
            node.at,
            "`min_count` exceeds `max_count`, so the check cannot pass",
            "lower `min_count` or raise `max_count`",
        );
    }
}
