//! Reads the state of services that Supervisor or a container engine manages.

use crate::{ReadError, Runner};

/// Returns the name and state of each Supervisor program that `name` selects.
pub async fn programs(
    client: &[String],
    name: &str,
    runner: Runner,
) -> Result<Vec<(String, String)>, ReadError> {
    let argv = [client, &["status".into(), name.into()]].concat();
    // The exit status is not 0 if a program is down.
    let output = runner.run(&argv).await?;
    let parse = |line: &str| {
        let mut words = line.split_ascii_whitespace().map(str::to_owned);
        let is_state = |word: &String| word.chars().all(|c| c.is_ascii_uppercase());
        words.next().zip(words.next().filter(is_state))
    };
    let programs: Vec<_> = output.stdout.lines().filter_map(parse).collect();
    if programs.is_empty() {
        output.checked()?;
    }
    Ok(programs)
}

/// Returns a container's status, exit code and OOM flag, as in `exited 137 false`.
pub async fn container(engine: &str, name: &str, runner: Runner) -> Result<String, ReadError> {
    let format = "--format={{.State.Status}} {{.State.ExitCode}} {{.State.OOMKilled}}";
    let argv = [engine, "container", "inspect", format, name];
    let output = runner.run(&argv).await?;
    if output.stderr.to_lowercase().contains("no such container") {
        return Err(ReadError::Absent(output.stderr));
    }
    Ok(output.checked()?.stdout.trim_end().to_owned())
}
