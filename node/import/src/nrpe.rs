//! Reads the commands of NRPE's configuration. The Nagios server decides which of them run, and when.

use crate::Format;
use crate::commands::{base_name, named_by};
use crate::files::{self, Error, Reader};
use crate::inventory::{Check, Inventory, Line, Subject, Target, UNPRIVILEGED_USER};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The `check_interval` of the service templates that come with Nagios and Icinga.
const INTERVAL: Duration = Duration::from_secs(300);
/// NRPE's default for `command_timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// NRPE passes each command to a shell, which these characters need.
const SHELL_CHARACTERS: &str = "|&;<>()$`*?[~";
/// The words that show that a command changes something, as an event handler does.
const ACTIONS: [&str; 9] = [
    "eventhandlers",
    "kill",
    "killall",
    "pkill",
    "reboot",
    "reload",
    "restart",
    "start",
    "stop",
];
/// The commands of the packaged file. They stay there on hosts whose server never asks for them.
const EXAMPLES: [(&str, &str); 6] = [
    ("check_users", "-w 5 -c 10"),
    ("check_load", "-r -w .15,.10,.05 -c .30,.25,.20"),
    ("check_load", "-w 15,10,5 -c 30,25,20"),
    ("check_hda1", "-w 20% -c 10% -p /dev/hda1"),
    ("check_zombie_procs", "-w 5 -c 10 -s Z"),
    ("check_total_procs", "-w 150 -c 200"),
];

#[derive(Debug)]
struct Command {
    line: Line,
    name: String,
    text: String,
}

/// The settings so far. They apply to all commands, wherever they stand.
#[derive(Debug, Default)]
struct Settings {
    reader: Reader,
    commands: Vec<Command>,
    user: Option<String>,
    prefix: Option<String>,
    timeout: Option<Duration>,
    inventory: Inventory,
}

pub(crate) fn read(paths: &[PathBuf]) -> Result<Inventory, Error> {
    let mut settings = Settings::default();
    for path in paths {
        match files::is_directory(path) {
            true => settings.read_directory(path, 0)?,
            false => settings.read_file(path, 0)?,
        }
    }

    for command in std::mem::take(&mut settings.commands) {
        match settings.convert(&command) {
            Ok(subject) => settings.inventory.subjects.push(subject),
            Err(why) => settings.reject(&command.line, why),
        }
    }
    Ok(settings.inventory)
}

impl Settings {
    fn read_directory(&mut self, directory: &Path, depth: usize) -> Result<(), Error> {
        for file in files::below(directory)? {
            if file.extension().is_some_and(|extension| extension == "cfg") {
                self.read_file(&file, depth)?;
            }
        }
        Ok(())
    }

    fn read_file(&mut self, file: &Path, depth: usize) -> Result<(), Error> {
        let text = self.reader.text(file, depth)?;
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }

            let invalid = |why| Error::syntax(file, number, why);
            let (key, value) = line.split_once('=').ok_or(invalid("expected NAME=VALUE"))?;
            let (key, value) = (key.trim(), value.trim());
            let line = Line::new(file, number, key);

            match key {
                "include" | "include_file" | "include_dir" => self.include(&line, value, depth)?,
                "nrpe_user" => self.user = Some(value.to_owned()),
                "command_prefix" => self.prefix = Some(value.to_owned()),
                "command_timeout" => {
                    let seconds = value.parse().or(Err(invalid("expected seconds")))?;
                    self.timeout = Some(Duration::from_secs(seconds));
                }
                _ if key.starts_with("command[") => {
                    let name = key.split(['[', ']']).nth(1).filter(|name| !name.is_empty());
                    self.define(line, name.ok_or(invalid("expected command[NAME]"))?, value);
                }
                _ if key.contains("command[") => self.reject(&line, "The name is malformed."),
                _ => self.inventory.ignored.push(line),
            }
        }
        Ok(())
    }

    /// Reads an included file or directory. Like NRPE, it continues without one that is missing.
    fn include(&mut self, line: &Line, path: &str, depth: usize) -> Result<(), Error> {
        let path = Path::new(path);
        if hale_host::path::is_absent(path) {
            self.reject(line, "The included path does not exist.");
            return Ok(());
        }
        match files::is_directory(path) {
            true => self.read_directory(path, depth + 1),
            false => self.read_file(path, depth + 1),
        }
    }

    /// Adds a command. As in NRPE, the last definition of a name applies.
    fn define(&mut self, line: Line, name: &str, text: &str) {
        if let Some(at) = self.commands.iter().position(|old| old.name == name) {
            let old = self.commands.remove(at);
            self.reject(&old.line, "A later command has the same name.");
        }
        let (name, text) = (name.to_owned(), text.to_owned());
        self.commands.push(Command { line, name, text });
    }

    fn reject(&mut self, line: &Line, why: &str) {
        self.inventory.unconverted.push(line.because(why));
    }

    fn convert(&self, command: &Command) -> Result<Subject, &'static str> {
        let words = checking_words(command)?;
        let user = self.user.as_deref().unwrap_or(UNPRIVILEGED_USER);
        if matches!(user, "root" | "0") {
            return Err("NRPE refuses to run as root. Correct `nrpe_user`.");
        }

        // Hale starts no shell by itself.
        let text = match &self.prefix {
            Some(prefix) => format!("{prefix} {}", command.text),
            None => command.text.clone(),
        };
        let argv = shlex::split(&text).filter(|argv| !needs_shell(&text, argv));
        let argv = argv.unwrap_or_else(|| vec!["/bin/sh".into(), "-c".into(), text]);

        let user = user.to_owned();
        let target = Target::Program { argv, user };
        let mut check = Check::new(command.line.clone(), &command.name, target);
        check.interval = Some(INTERVAL);
        check.timeout = Some(self.timeout.unwrap_or(DEFAULT_TIMEOUT));

        // The arguments are better evidence than the name.
        let mut subject = Subject::new(Format::Nrpe, command.line.clone(), &command.name);
        subject.clues = crate::commands::checked_by(&words);
        subject.clues.push(named_by(&command.name));
        subject.checks.push(check);
        Ok(subject)
    }
}

/// Returns the words of a command, if it is a check that Hale can run at every interval.
fn checking_words(command: &Command) -> Result<Vec<String>, &'static str> {
    let words = shlex::split(&command.text).ok_or("A quote is not closed.")?;
    let program = words.iter().find(|word| base_name(word) != "sudo");
    let program = program.ok_or("The command is empty.")?;

    let arguments = words[1..].join(" ");
    if EXAMPLES.contains(&(&command.name, &arguments)) {
        return Err(
            "This is an unchanged example from NRPE's package. Hale watches the load, the disks \
             and the processes by itself.",
        );
    }
    if command.text.contains("$ARG") {
        return Err(
            "The Nagios server supplies the arguments. Add the complete command with `hale watch`.",
        );
    }

    // NRPE also runs event handlers, and one of those would restart its service at every interval.
    let is_separator = |c: char| !c.is_ascii_alphanumeric();
    let mut parts = command
        .name
        .split(is_separator)
        .chain(program.split(is_separator));
    let mut operands = words
        .iter()
        .flat_map(|word| word.split([' ', ';', '&', '|']));

    let is_action = parts.any(|part| ACTIONS.contains(&part))
        || operands.any(|operand| ACTIONS.contains(&base_name(operand)));
    let is_check = command.name.contains("check")
        || base_name(program).contains("check")
        || program.contains("/plugins/");
    if is_action || !is_check {
        return Err(
            "It may be an event handler, which must not run at every interval. If it only checks, \
             add it with `hale watch`.",
        );
    }
    Ok(words)
}

fn needs_shell(text: &str, argv: &[String]) -> bool {
    let sets_variable = argv.first().is_some_and(|first| first.contains('='));
    sets_variable || text.contains(|c| SHELL_CHARACTERS.contains(c))
}
