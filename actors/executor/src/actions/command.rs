//! `command`: runs a program with its arguments, without a shell, and converts its output to a step
//! result.

mod locale;
pub(super) mod transient;

use super::service::config_test;
use super::{Attempt, MAX_TEXT_BYTES, Stop, Tried, text};
use crate::actions::ActionError::{self, Invalid, Refused};
use crate::journal::Phase;
use crate::plan::cut;
use crate::run::ActionResult;
use hale_host::command::Locale;
use hale_host::{Error, Output, Runner, proc};
use hale_model::{ExecutionId, StepStatus};
use hale_playbooks::steps::command::CommandStep;
use hale_playbooks::{Env, Template};
use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const EXECUTION: &str = "HALE_EXECUTION";
const STEP: &str = "HALE_STEP";
/// The Redis client, and the variable from which it reads the password.
const REDIS_CLIENT: &str = "redis-cli";
const REDIS_PASSWORD: &str = "REDISCLI_AUTH";
/// The longest excerpt of a program's output in a message.
const MAX_EXCERPT_BYTES: usize = 300;

/// A command with its templates rendered. It is serialized for the helper of a transient unit,
/// which may be of a different version.
#[derive(Serialize, Deserialize)]
pub(crate) struct Invocation {
    argv: Vec<String>,
    cwd: String,
    env: BTreeMap<String, String>,
    stdin: Option<String>,
    #[serde(rename = "kept")]
    max_output_bytes: usize,
}

/// Renders a command's arguments.
pub(super) fn arguments(argv: &[Template], env: &Env) -> Result<Vec<String>, ActionError> {
    let mut arguments = vec![];
    for template in argv {
        // A configured command (`${service.restart_command}`) is a list. Each item stays one
        // argument, whatever it contains.
        match template.render(env)? {
            Value::Array(items) if template.is_single() => {
                for item in items {
                    match item {
                        Value::String(s) => arguments.push(s),
                        Value::Number(_) | Value::Bool(_) => arguments.push(item.to_string()),
                        other => {
                            return Err(Invalid(format!(
                                "invalid command argument {other}: expected a string, number or boolean"
                            )));
                        }
                    }
                }
            }
            _ => arguments.push(text(template, env)?),
        }
    }
    Ok(arguments)
}

impl Invocation {
    pub(super) fn new(argv: Vec<String>, locale: Locale) -> Self {
        Self {
            argv,
            cwd: "/".into(),
            env: locale.env(),
            stdin: None,
            max_output_bytes: MAX_TEXT_BYTES,
        }
    }

    fn render(step: &CommandStep, env: &Env, is_built_in: bool) -> Result<Self, ActionError> {
        let argv = arguments(&step.argv, env)?;
        let locale = locale::of(step, &argv, env, is_built_in);
        let mut invocation = Self::new(argv, locale);
        if let Some(cwd) = &step.cwd {
            invocation.cwd = text(cwd, env)?;
        }
        invocation.set_env(&step.env, env)?;
        Ok(invocation)
    }

    /// Renders and sets environment variables.
    pub(super) fn set_env(
        &mut self,
        variables: &[(String, Template)],
        env: &Env,
    ) -> Result<(), ActionError> {
        for (name, value) in variables {
            self.env.insert(name.clone(), text(value, env)?);
        }
        Ok(())
    }

    /// Sets standard input to a literal text.
    pub(super) fn with_input(mut self, text: &str) -> Self {
        self.stdin = Some(text.to_owned());
        self
    }

    /// Returns whether the command runs this program, directly or through a wrapper like `timeout`.
    pub(crate) fn runs(&self, program: &str) -> bool {
        let is_it = |argument: &String| argument.rsplit('/').next() == Some(program);
        self.argv.iter().any(is_it)
    }

    /// Makes a configuration test run as the account that controls the configuration.
    pub(super) async fn confine(&mut self, attempt: &Attempt<'_>) -> Result<(), ActionError> {
        self.argv = config_test::confined(attempt, self.argv.clone(), &self.cwd).await?;
        Ok(())
    }

    /// Sets standard input to a text, or to a list with one line per item.
    pub(crate) fn set_stdin(&mut self, template: &Template, env: &Env) -> Result<(), ActionError> {
        let text = match template.render(env)? {
            Value::Array(items) if template.is_single() => {
                let line = |item: Value| match item {
                    Value::String(line) => line + "\n",
                    other => format!("{other}\n"),
                };
                items.into_iter().map(line).collect()
            }
            _ => text(template, env)?,
        };
        if text.len() > MAX_TEXT_BYTES {
            let len = text.len();
            return Err(Refused(format!(
                "`stdin` is {len} bytes, but the limit is {MAX_TEXT_BYTES}"
            )));
        }
        self.stdin = Some(text);
        Ok(())
    }

    /// Sets an environment variable unless it is already set.
    pub(crate) fn set_default_env(&mut self, name: &str, value: String) {
        self.env.entry(name.to_owned()).or_insert(value);
    }

    /// Marks the command, so that [`end_leftovers`] finds it if the node dies first.
    pub(crate) fn tag(&mut self, execution: &ExecutionId, phase: Phase, step: &str) {
        self.env.insert(EXECUTION.into(), execution.to_string());
        self.env.insert(STEP.into(), tag_of(phase, step));
    }
}

fn tag_of(phase: Phase, step: &str) -> String {
    format!("{phase:?}/{step}")
}

/// Returns the runner for the programs of a step.
pub(crate) fn runner(stop: &Stop) -> Runner {
    let runner = Runner::inherited().max_output_bytes(MAX_TEXT_BYTES);
    runner.stop(stop.clone())
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &CommandStep) -> Tried {
    let (tools, context, env) = (attempt.tools, attempt.context, attempt.env);
    let mut wanted = Invocation::render(step, env, context.is_built_in)?;
    if let Some(stdin) = &step.stdin {
        wanted.set_stdin(stdin, env)?;
    }
    let service = context.service.as_ref();
    if wanted.runs(REDIS_CLIENT)
        && let Some(name) = service.and_then(|service| tools.passwords.get(service))
    {
        wanted.set_default_env(REDIS_PASSWORD, tools.secret(context, name).await?);
    }
    Box::pin(wanted.confine(attempt)).await?;
    Ok(attempt.invoke(wanted, &step.expect_exit).await)
}

/// Runs the command. Unless it exited by itself, its process group is gone when this returns.
pub(super) async fn execute(
    invocation: Invocation,
    expect_exit: &[i32],
    stop: Stop,
) -> ActionResult {
    let runner = runner(&stop).env(invocation.env).cwd(&invocation.cwd);
    let runner = runner.max_output_bytes(invocation.max_output_bytes);
    let output = match &invocation.stdin {
        Some(input) => {
            runner
                .run_with_input(&invocation.argv, input.as_bytes())
                .await
        }
        None => runner.run(&invocation.argv).await,
    };
    match output {
        Ok(output) => result_of(&output, expect_exit),
        // The cause may be the working directory rather than the program.
        Err(Error::Spawn { program, source }) => {
            let message = format!(
                "failed to start `{program}` in {}: {source}",
                invocation.cwd
            );
            ActionResult::failed(Value::Null, message)
        }
        Err(error) => failure(&error),
    }
}

/// Returns the result of a step whose program failed.
pub(super) fn failure(error: &Error) -> ActionResult {
    match error {
        Error::Failed(output) => result_of(output, &[0]),
        _ => ActionResult::failed(Value::Null, error.to_string()),
    }
}

fn result_of(output: &Output, expect_exit: &[i32]) -> ActionResult {
    let program = &output.program;
    let (stdout, stderr) = (output.stdout.trim_end(), output.stderr.trim_end());
    let [stdout_end, stderr_end] = output.ends.each_ref().map(Option::as_deref);
    let streams = [stderr_end.unwrap_or(stderr), stdout_end.unwrap_or(stdout)];
    let last_line = streams.iter().find_map(|text| text.lines().next_back());
    let excerpt = last_line.map(|line| format!(": {}", cut(line, MAX_EXCERPT_BYTES)));
    let excerpt = excerpt.unwrap_or_default();
    let mut result = json!({
        "exit": output.exit,
        "signal": output.signal,
        "stdout": stdout,
        "stderr": stderr,
        "dropped_bytes": output.dropped_bytes,
    });
    let (status, ending) = match (output.was_stopped, output.exit) {
        (true, _) if !output.survivors.is_empty() => (
            StepStatus::Interrupted,
            format!(
                "was terminated, but its child processes {:?} belong to another user and remain{excerpt}",
                output.survivors
            ),
        ),
        (true, _) => (
            StepStatus::Interrupted,
            format!("and its child processes were terminated{excerpt}"),
        ),
        (_, Some(code)) if expect_exit.contains(&code) => {
            (StepStatus::Success, format!("exited with status {code}"))
        }
        (_, Some(code)) => {
            let expected: Vec<String> = expect_exit.iter().map(i32::to_string).collect();
            let expected = expected.join(" or ");
            let ending = format!("exited with status {code}, expected {expected}{excerpt}");
            (StepStatus::Failed, ending)
        }
        (_, None) => {
            let signal = output.signal.map_or("unknown".into(), |s| s.to_string());
            let ending = format!("was killed by signal {signal}{excerpt}");
            (StepStatus::Failed, ending)
        }
    };
    for (name, end) in [("stdout_end", stdout_end), ("stderr_end", stderr_end)] {
        if end.is_some() && (status != StepStatus::Success || output.dropped_bytes > 0) {
            result[name] = end.into();
        }
    }
    ActionResult::new(status, result, format!("`{program}` {ending}"))
}

/// A process that an interrupted run left behind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leftover {
    /// Its PID.
    pub pid: i32,
    /// Its step.
    pub step: String,
}

/// Kills the remaining processes of a step that was interrupted, and returns them.
/// Recovery calls this before it does anything else for the run.
pub fn end_leftovers(execution: &ExecutionId, phase: Phase, step: &str) -> Vec<Leftover> {
    let tag = tag_of(phase, step);
    let markers = [format!("{EXECUTION}={execution}"), format!("{STEP}={tag}")];
    let mut found = vec![];
    // The next pass finds a child that a process forked just before it was killed.
    for _ in 0..5 {
        let living: Vec<i32> = tagged(&markers);
        if living.is_empty() {
            break;
        }
        for pid in living {
            if let Some(p) = Pid::from_raw(pid) {
                let _ = rustix::process::kill_process(p, Signal::KILL);
            }
            found.push(Leftover {
                pid,
                step: step.to_owned(),
            });
        }
    }
    found.dedup();
    found
}

fn tagged(markers: &[String]) -> Vec<i32> {
    let is_tagged = |pid| {
        let variables = proc::of(pid).environment().unwrap_or_default();
        Ok(pid != std::process::id() as i32 && markers.iter().all(|m| variables.contains(m)))
    };
    proc::select(is_tagged).unwrap_or_default()
}
