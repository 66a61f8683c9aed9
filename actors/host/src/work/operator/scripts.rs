//! Finds scripts that have stopped a unit and will start it again, and editors that have its
//! configuration open.

use super::script_text::stops_and_starts;
use super::unit_paths::UnitPaths;
use crate::proc::{self, Process};
use crate::{Optional, ReadError};
use std::io::{ErrorKind, Read};
use std::path::Path;

/// The programs with which people edit or view files.
pub const EDITORS: [&str; 10] = [
    "vi",
    "vim",
    "vim.basic",
    "vim.tiny",
    "nvim",
    "nano",
    "emacs",
    "mcedit",
    "joe",
    "micro",
];
const INTERPRETERS: [&str; 9] = [
    "sh", "ash", "bash", "dash", "ksh", "zsh", "python", "perl", "ruby",
];
/// The longest prefix of a script that is read, in bytes.
const MAX_SCRIPT_BYTES: u64 = 64 << 10;

/// Describes what a script or editor does with a unit.
pub(super) fn activity(process: &Process, paths: &UnitPaths) -> Result<Option<String>, ReadError> {
    let words = proc::of(process.pid).arguments().if_visible()?;
    let words: Vec<&str> = words.iter().flatten().map(String::as_str).collect();
    let Some((program, arguments)) = words.split_first() else {
        return Ok(None);
    };
    let program = crate::files::name(program.trim_start_matches('-'));
    if EDITORS.contains(&program) && !paths.predates_outage(process.start_time()) {
        let file = arguments.iter().find(|a| paths.is_named_in(a));
        return Ok(file.map(|file| format!("has {file} open in an editor")));
    }
    let Some(language) = language(program) else {
        return Ok(None);
    };
    // Any host has scripts that the node may not read, so a denial is not a doubt.
    let text = script_text(process.pid, language, arguments).if_visible()?;
    let text = text.unwrap_or_default();
    let passed: Vec<&str> = arguments.iter().copied().filter(|a| *a != text).collect();
    Ok(stops_and_starts(&text, &passed, paths)
        .then(|| "stops the unit and starts it again later".to_owned()))
}

/// Returns the language of an interpreter: `python` for `python3.11`.
pub fn language(program: &str) -> Option<&str> {
    let name = program.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    INTERPRETERS.contains(&name).then_some(name)
}

/// Returns the script that an interpreter runs: an inline text, or the start of a file, which may
/// be its standard input.
pub fn script_text(pid: i32, language: &str, arguments: &[&str]) -> Result<String, ReadError> {
    let inline_option = if matches!(language, "perl" | "ruby") {
        'e'
    } else {
        'c'
    };
    let is_shell = !matches!(language, "python" | "perl" | "ruby");
    let is_short = |a: &str| a.starts_with('-') && !a.starts_with("--");
    let starts_script = |at: &usize| {
        let argument = arguments[*at];
        // The argument after `-eo` is the option's value.
        let before = at.checked_sub(1).map(|before| arguments[before]);
        let is_value = is_shell && before.is_some_and(|b| is_short(b) && b.ends_with('o'));
        !argument.starts_with('-') && !is_value
            || is_short(argument) && argument.ends_with(inline_option)
    };
    let at = (0..arguments.len()).find(starts_script);
    let reads_stdin = |at: &usize| is_shell && arguments[..*at].contains(&"-s");
    let file = match at.filter(|at| !reads_stdin(at)) {
        Some(at) if arguments[at].starts_with('-') => {
            return Ok(arguments.get(at + 1).copied().unwrap_or_default().into());
        }
        Some(at) => proc::of(pid).cwd_link().join(arguments[at]),
        None => proc::of(pid).descriptor_link(0),
    };
    read_script(&file).map_err(|error| ReadError::io(file.display(), &error))
}

/// Reads the start of a script. A terminal, a pipe or an argument that is not a path has no text.
fn read_script(file: &Path) -> std::io::Result<String> {
    let mut text = vec![];
    match crate::path::open(file) {
        Err(e)
            if matches!(
                e.kind(),
                ErrorKind::InvalidInput | ErrorKind::InvalidFilename
            ) =>
        {
            0
        }
        opened => opened?.take(MAX_SCRIPT_BYTES).read_to_end(&mut text)?,
    };
    Ok(String::from_utf8_lossy(&text).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    #[test]
    fn an_unreadable_script_is_not_empty() {
        let read = |file: &str| script_text(std::process::id() as i32, "sh", &[file]);
        // Nothing is mapped at address 0, so the read fails with EIO.
        assert!(read("/proc/self/mem").if_visible().is_err());
        assert!(read("/no/such/script").unwrap_err().is_absent());
        assert_eq!(read("/dev/null").unwrap(), "");
        assert_eq!(read(&"x".repeat(300)).unwrap(), "");
    }

    #[test]
    fn a_script_is_read_where_its_interpreter_finds_it() {
        let directory = tempfile::tempdir().unwrap();
        let script = "systemctl() { sleep 60; }\nsystemctl stop shop\nsystemctl start shop\n";
        std::fs::write(directory.path().join("deploy"), script).unwrap();
        let mut deploy = Command::new("sh");
        let mut deploy = deploy
            .args(["-eo", "noglob", "deploy", "-s"])
            .current_dir(&directory)
            .process_group(0)
            .spawn()
            .unwrap();
        let pid = deploy.id() as i32;
        let process = proc::of(pid).stat().unwrap();
        let activity = |unit| activity(&process, &UnitPaths::parse(unit, "")).unwrap();
        // The child has this test's command line until it executes the shell.
        while !proc::of(pid).cmdline().unwrap().starts_with("sh ") {
            std::thread::yield_now();
        }
        let found = (activity("shop.service"), activity("stock.service"));
        let group = rustix::process::Pid::from_raw(pid).unwrap();
        rustix::process::kill_process_group(group, rustix::process::Signal::KILL).unwrap();
        deploy.wait().unwrap();
        assert!(found.0.is_some() && found.1.is_none(), "{found:?}");
    }
}
