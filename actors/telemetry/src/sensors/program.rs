//! Runs a sensor's program with [`Runner::isolated`] and reduces the result to the text that
//! sensors put into events.

use hale_host::{Error, Output, Runner};
use hale_model::ConfigDuration;
use std::io::ErrorKind;
use std::time::Duration;

/// The result of a program that ran to completion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProgramOutput {
    /// The exit status; `None` if a signal terminated the program.
    pub(crate) exit: Option<i32>,
    /// The start of standard output, or of standard error if standard output is blank.
    pub(crate) text: String,
    /// Whether standard output is blank.
    pub(crate) is_silent: bool,
    /// The last line of standard error, if the program wrote to both streams.
    pub(crate) last_error: String,
}

impl From<Output> for ProgramOutput {
    fn from(output: Output) -> Self {
        let is_silent = output.stdout.trim_ascii().is_empty();
        let last = output.stderr.trim_end().lines().next_back();
        let last = last.filter(|_| !is_silent).unwrap_or_default();
        Self {
            exit: output.exit,
            last_error: last.trim().to_owned(),
            text: if is_silent {
                output.stderr
            } else {
                output.stdout
            },
            is_silent,
        }
    }
}

/// Runs a program to completion.
///
/// # Errors
/// The text for an event, if the program cannot be started or times out.
pub(crate) async fn run(argv: &[String], timeout: Duration) -> Result<ProgramOutput, String> {
    let output = Runner::isolated().timeout(timeout).run(argv).await;
    output.map(ProgramOutput::from).map_err(event_text)
}

/// Describes an error in a sensor event. Playbook patterns and the ranking model depend on this
/// wording.
pub(crate) fn event_text(error: Error) -> String {
    match error {
        Error::Empty => "there is no program to run".to_owned(),
        Error::Spawn { program, source } if source.kind() == ErrorKind::NotFound => {
            format!("there is no program {program}")
        }
        Error::Spawn { program, source } => format!("{program} can't be started: {source}"),
        Error::Io { program, source } => format!("{program} can't be read: {source}"),
        Error::Timeout { program, timeout } => {
            format!("{program} did not end within {}", ConfigDuration(timeout))
        }
        Error::Failed(_) => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn sh(script: &str, timeout: Duration) -> Result<ProgramOutput, String> {
        run(&["sh", "-c", script].map(str::to_owned), timeout).await
    }

    #[tokio::test]
    async fn output_and_exit_status_are_reported() {
        let output = sh("echo one; echo two >&2; exit 2", Duration::from_secs(60)).await;
        let text = "one\n".to_owned();
        assert_eq!(
            output,
            Ok(ProgramOutput {
                exit: Some(2),
                text,
                is_silent: false,
                last_error: "two".to_owned(),
            })
        );
        let output = sh("echo no answer >&2; exit 7", Duration::from_secs(60)).await;
        let output = output.unwrap();
        assert_eq!(
            (output.text.as_str(), output.is_silent),
            ("no answer\n", true)
        );
        let output = sh("kill -9 $$", Duration::from_secs(60)).await.unwrap();
        assert_eq!(output.exit, None);
        let missing = run(&["/no/such".to_owned()], Duration::from_secs(1)).await;
        assert_eq!(missing, Err("there is no program /no/such".to_owned()));
    }

    #[tokio::test]
    async fn the_environment_is_isolated_and_the_output_is_bounded() {
        let output = sh("env | grep -c CARGO", Duration::from_secs(60)).await;
        assert_eq!(output.unwrap().text, "0\n");
        let output = sh("head -c 1000000 /dev/zero", Duration::from_secs(60)).await;
        let output = output.unwrap();
        assert_eq!(output.exit, Some(0));
        assert_eq!(output.text.len(), hale_host::command::MAX_OUTPUT_BYTES);
    }

    #[tokio::test]
    async fn a_timeout_kills_the_program_and_its_children() {
        let dir = tempfile::tempdir().unwrap();
        let pid = dir.path().join("pid");
        let script = format!("sleep 60 & echo $! > {}; wait", pid.display());
        let timeout = Duration::from_secs(50);
        let running = tokio::spawn(async move { sh(&script, timeout).await });
        while !std::fs::read(&pid).is_ok_and(|text| text.ends_with(b"\n")) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        tokio::time::pause();
        tokio::time::advance(timeout).await;
        tokio::time::resume();
        let error = running.await.unwrap().unwrap_err();
        assert!(error.contains("did not end within 50s"), "{error}");
        let pid = std::fs::read_to_string(pid).unwrap();
        let stat = || std::fs::read_to_string(format!("/proc/{}/stat", pid.trim()));
        for _ in 0..1_000 {
            match stat() {
                Ok(stat) if !stat.contains(") Z ") => {}
                _ => return,
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the child process is still running: {:?}", stat());
    }
}
