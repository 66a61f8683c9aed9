//! Runs a check program as its account, and interprets the result.

use super::CheckConfig;
use super::plugin::{self, State, Value};
use crate::sensors::program::{ProgramOutput, event_text};
use hale_host::belonging::User;
use hale_host::{Error, Runner};

/// The result of one run.
#[derive(Debug, Clone)]
pub(super) struct Outcome {
    pub(super) state: State,
    /// The field `cause` of its event.
    pub(super) cause: &'static str,
    pub(super) line: String,
    /// Its performance data, and the number of values that were dropped from that.
    pub(super) values: (Vec<Value>, usize),
}

impl Outcome {
    pub(super) fn new(state: State, cause: &'static str, line: String) -> Self {
        Self {
            state,
            cause,
            line,
            values: (vec![], 0),
        }
    }
}

/// Runs a check program once, as a node would, and returns its summary.
///
/// # Errors
/// What it has reported, if it does not pass.
pub async fn try_program(config: &CheckConfig) -> Result<String, String> {
    let outcome = run(config).await;
    match outcome.state {
        State::Ok if outcome.cause == "silent" => Ok(String::new()),
        State::Ok => Ok(outcome.line),
        _ => Err(outcome.line),
    }
}

pub(super) async fn run(config: &CheckConfig) -> Outcome {
    let mut runner = Runner::isolated().timeout(config.timeout.0);
    let mut argv = vec![];
    if let Some(name) = &config.user {
        let Some(user) = User::find(name).await else {
            return Outcome::new(
                State::Unknown,
                "silent",
                format!("there is no account {name}"),
            );
        };

        if user.uid != rustix::process::geteuid().as_raw() {
            // `runuser` would log a session for each run.
            let ids = [
                format!("--reuid={}", user.uid),
                format!("--regid={}", user.gid),
            ];
            argv.extend(["setpriv", &ids[0], &ids[1], "--init-groups", "--"].map(str::to_owned));
        }
        runner = runner.cwd("/").variable("HOME", user.home);
    }

    argv.extend(config.argv.iter().cloned());

    match runner.run(&argv).await {
        Ok(output) => interpret(&config.argv, &output.into()),
        Err(Error::Timeout { timeout, .. }) => {
            let program = config.argv.first().cloned().unwrap_or_default();
            let why = event_text(Error::Timeout { program, timeout });
            Outcome::new(State::Critical, "timeout", why)
        }
        Err(error) => Outcome::new(State::Unknown, "silent", event_text(error)),
    }
}

fn interpret(argv: &[String], output: &ProgramOutput) -> Outcome {
    let (line, values, dropped) = plugin::parse(&output.text);
    let error_line = plugin::error_line(&output.text).filter(|_| output.is_silent);
    let line = error_line.map_or(line, str::to_owned);

    // A script usually prints what failed, and its commands print the cause.
    let (cause, line) = match output.last_error.as_str() {
        "" if line.is_empty() => describe_exit(argv, output.exit),
        "" => ("output", line),
        why if line.contains(why) => ("output", line),
        why => ("output", format!("{line} ({why})")),
    };
    Outcome {
        state: State::of(output.exit, &output.text, output.is_silent),
        cause,
        line,
        values: (values, dropped),
    }
}

/// Returns the cause and the text for the exit code of a silent program, such as `curl --silent`.
fn describe_exit(argv: &[String], exit: Option<i32>) -> (&'static str, String) {
    let runs = |program: &str| {
        argv.iter()
            .any(|word| word.rsplit('/').next() == Some(program))
    };

    let (cause, why) = match exit {
        Some(124) if runs("timeout") => ("timeout", "timed out"),
        // curl(1)
        Some(code) if runs("curl") => match code {
            6 => ("unresolved", "could not resolve host"),
            7 => ("refused", "connection refused"),
            22 => ("http_error", "it answers with an error"),
            28 => ("timeout", "no answer, timed out"),
            35 | 60 => ("tls", "TLS handshake failed"),
            52 | 56 => ("closed", "connection closed without an answer"),
            _ => ("silent", ""),
        },
        _ => ("silent", ""),
    };

    let text = match (why, exit) {
        ("", None | Some(0)) => "it says nothing".to_owned(),
        ("", Some(code)) => format!("it says nothing and ends with {code}"),
        (why, _) => why.to_owned(),
    };
    (cause, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    async fn run_as(user: &str, argv: &[&str]) -> Outcome {
        let config = json!({"name": "orders", "user": user, "argv": argv, "timeout": "1m"});
        run(&serde_json::from_value(config).unwrap()).await
    }

    #[tokio::test]
    async fn a_program_runs_as_its_account_or_not_at_all() {
        let outcome = run_as("nobody", &["id", "-un"]).await;
        match rustix::process::geteuid().is_root() {
            true => assert_eq!((outcome.state, &*outcome.line), (State::Ok, "nobody")),
            false => assert_eq!(outcome.state, State::Unknown),
        }

        assert_eq!(
            run_as("nobody", &["/no/such/plugin"]).await.state,
            State::Unknown
        );
        let outcome = run_as("no-such-account", &["true"]).await;
        let why = "there is no account no-such-account";
        assert_eq!((outcome.state, &*outcome.line), (State::Unknown, why));
    }

    #[test]
    fn the_exit_code_explains_a_failure_without_output() {
        let output = |argv: &[&str], exit| {
            let argv: Vec<String> = argv.iter().map(|word| (*word).to_owned()).collect();
            describe_exit(&argv, exit).1
        };
        assert_eq!(
            output(&["/usr/bin/curl", "-sf", "x"], Some(7)),
            "connection refused"
        );
        assert_eq!(
            output(&["timeout", "2", "shop-check"], Some(124)),
            "timed out"
        );
        assert_eq!(
            output(&["shop-check"], Some(7)),
            "it says nothing and ends with 7"
        );
        assert_eq!(output(&["shop-check"], None), "it says nothing");
    }
}
