//! `process`: counts, signals or renices processes.

use super::prelude::*;
use crate::fields::FromNode;

pub(super) const DEFINITION: Definition =
    Definition::of::<Written>(Probing::NeedsExpect).with(check);

fields! {
    /// Counts, signals or renices processes on this host. Result: `{count, pids}`.
    struct Written {
        /// Selects the processes. All given criteria must match.
        matching as "match": ProcessMatch = must(Want::Object(ProcessMatch::FIELDS)),
        /// The operation. Default `count`.
        operation: String = may(Want::OneOf(&["count", "signal", "renice"])),
        /// With `signal`: the signal's name. Default `TERM`.
        signal: String = may(Want::OneOf(&[
            "TERM", "HUP", "INT", "KILL", "USR1", "USR2", "CHLD", "CONT", "STOP", "QUIT",
        ])) or "TERM".into(),
        /// With `signal`: the time allowed for the processes to exit. Default 5s.
        grace: Duration = may(Want::Duration(600)) or Duration::from_secs(5),
        /// With `signal`: whether to send `KILL` after `grace`. Default false.
        kill_after: bool = may(Want::Bool),
        /// With `renice`: the nice value. Default 10.
        nice: i32 = may(Want::Whole(0, 19)) or 10,
    }
}

fields! {
    /// Selects processes. At least one of `name`, `pid_file`, `pid`, `cmdline` and `job` is set.
    #[derive(Default)]
    pub struct ProcessMatch {
        /// The process name, as in /proc/PID/comm.
        name: Option<Template> = may(Want::Template),
        /// A file that contains the PID.
        pid_file: Option<Template> = may(Want::Template),
        /// The PID.
        pid: Option<Template> = may(Want::Template),
        /// A regular expression that matches the command line.
        cmdline: Option<Template> = may(Want::Template),
        /// The ID of a job in `facts.holders`. It selects the processes of all of its runs.
        #[serde(skip_serializing_if = "Option::is_none")]
        job: Option<Template> = may(Want::Template),
        /// The process state letter, as in /proc.
        state: Option<String> = may(Want::OneOf(&["R", "S", "D", "T", "Z", "I"])),
        /// The minimum CPU usage in percent of one core, measured over 1 s.
        min_cpu_percent: Option<f64> = may(Want::Decimal(0.0, 100_000.0)),
        /// The minimum process age.
        min_age: Option<Duration> = may(Want::Duration(YEAR_SECONDS)),
        /// Whether to act on the parent of each match instead, for example to reap zombies.
        parent: bool = may(Want::Bool),
        /// The maximum number of processes. If more match, the step fails without changing any.
        /// Default 10.
        limit: u32 = may(Want::Whole(1, 50_000)) or 10,
    }
}

impl FromNode for ProcessMatch {
    fn from_node(node: &Node, _: Want) -> Option<Self> {
        Self::parse(node).ok()
    }
}

/// A `process` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ProcessStep {
    /// The criteria that select the processes.
    #[serde(rename = "match")]
    pub matching: ProcessMatch,
    /// The operation.
    #[serde(flatten)]
    pub operation: ProcessOperation,
}

/// The operation of a `process` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "operation")]
pub enum ProcessOperation {
    /// Counts the processes.
    Count,
    /// Sends a signal.
    Signal {
        /// Its name without SIG.
        signal: String,
        /// The time allowed for the processes to exit.
        grace: Duration,
        /// Whether to send `KILL` to those that remain.
        kill_after: bool,
    },
    /// Sets the nice value (0..=19).
    Renice {
        /// The value.
        nice: i32,
    },
}

impl From<Written> for Action {
    fn from(step: Written) -> Self {
        Self::Process(ProcessStep {
            matching: step.matching,
            operation: match step.operation.as_str() {
                "signal" => ProcessOperation::Signal {
                    signal: step.signal,
                    grace: step.grace,
                    kill_after: step.kill_after,
                },
                "renice" => ProcessOperation::Renice { nice: step.nice },
                _ => ProcessOperation::Count,
            },
        })
    }
}

impl ProcessStep {
    /// Returns the last signal that the step may send.
    fn last_signal(&self) -> Option<&str> {
        match &self.operation {
            ProcessOperation::Signal { kill_after, .. } if *kill_after => Some("KILL"),
            ProcessOperation::Signal { signal, .. } => Some(signal),
            ProcessOperation::Count | ProcessOperation::Renice { .. } => None,
        }
    }
}

impl StepType for ProcessStep {
    fn flow(&self) -> Flow<'_> {
        let by = &self.matching;
        let criteria = [&by.name, &by.pid_file, &by.pid, &by.cmdline, &by.job];
        Flow::new(Output::Measured).input(Use::Target, criteria.into_iter().flatten())
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Processes(&self.matching).only_if(self.operation != ProcessOperation::Count)
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        let target = Target::Matching(Box::new(self.matching.clone()));
        self.last_signal()
            .map_or(vec![], |signal| commands::on_signal(signal, target))
    }

    fn is_reload(&self) -> bool {
        self.last_signal().is_some_and(|name| name.ends_with("HUP"))
    }
}

fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    let Some(matching) = node.get("match") else {
        return;
    };
    let names = ["name", "pid_file", "pid", "cmdline", "job"];
    if !names.iter().any(|n| matching.get(n).is_some()) {
        let instead = "add `name:`, `pid_file:`, `pid:` or `cmdline:`";
        findings.error(matching.at, "`match` selects every process", instead);
    }
    if let Some(operation) = node.get("operation").filter(|o| o.text() != Some("count")) {
        rules::read_only(section, "change processes", operation.at, findings);
    }
    let of_signal = ["signal", "grace", "kill_after"];
    rules::only_with(node, "count", "signal", &of_signal, findings);
    rules::only_with(node, "count", "renice", &["nice"], findings);
}
