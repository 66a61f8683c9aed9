//! Converts one `check` entry of Monit, with its tests.

use super::UNKNOWN;
use super::connection::Connection;
use super::methods::{Methods, Program};
use super::statements::{Statement, Words};
use crate::Format;
use crate::commands::{checked_by, controlled_by, named_by};
use crate::inventory::{Check, Clue, Inventory, Line, Subject, Target, UNPRIVILEGED_USER};
use std::time::Duration;

/// Monit's default for `programTimeout`.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(300);
const RESOURCES: &str = "Hale takes no thresholds for resources. It compares the host and each service with their own baselines.";
const FILES: &str = "Hale tests only the age of a file. `hale changes` lists what has changed in a service's files.";
const SCHEDULED: &str = "Hale checks around the clock, and the entry has a schedule. Use a maintenance window for a pause.";
const STARTS_ANYWAY: &str =
    "Monit did not restart this process after a crash. Hale does, unless a rule makes it ask.";

/// What an entry watches.
#[derive(Debug)]
enum Kind {
    Process,
    Host(String),
    Program(Program),
    File(String),
    /// Anything else, with the reason why Hale has no such check.
    Other(&'static str),
}

/// What a test does when it fails.
#[derive(Debug, PartialEq)]
enum Action {
    Alert,
    Restart,
    /// It starts the service unless that is running.
    Start,
    Other,
}

struct Entry<'a> {
    kind: Kind,
    subject: Subject,
    methods: Methods,
    interval: Duration,
    is_passive: bool,
    is_scheduled: bool,
    /// Whether a test replaces the implicit restart of what does not exist.
    tests_existence: bool,
    inventory: &'a mut Inventory,
}

/// Adds an entry to the inventory. `cycle` is Monit's interval.
pub(super) fn convert(
    header: &Statement<'_>,
    body: &[&Statement<'_>],
    cycle: Duration,
    inventory: &mut Inventory,
) {
    let mut subject = Subject::new(Format::Monit, header.line(), "");
    let Some(kind) = read_header(header.words(), &mut subject) else {
        let why = "Hale does not understand the first line of this entry.";
        let lines = [header].into_iter().chain(body.iter().copied());
        inventory
            .unconverted
            .extend(lines.map(|one| one.line().because(why)));
        return;
    };

    let mut entry = Entry {
        kind,
        subject,
        methods: Methods::default(),
        interval: cycle,
        is_passive: false,
        is_scheduled: false,
        tests_existence: false,
        inventory,
    };

    // The properties apply to all tests, wherever they stand.
    let is_test = |statement: &&Statement<'_>| statement.words().eat(&["if"]);
    let (tests, properties): (Vec<_>, Vec<_>) = body.iter().copied().partition(is_test);
    for property in properties {
        if let Err(why) = entry.read_property(property) {
            entry.reject(&property.line(), why);
        }
    }
    for test in tests {
        if let Err(why) = entry.read_test(test) {
            entry.reject(&test.line(), why);
        }
    }

    entry.finish();
}

fn read_header(mut words: Words<'_>, subject: &mut Subject) -> Option<Kind> {
    words.eat(&["check"]);
    let kind = words.keyword()?;
    subject.name = words.text()?.to_owned();

    let attribute = words.keyword().unwrap_or_default();
    let kind = match (kind.as_str(), attribute.as_str()) {
        ("process", "pidfile" | "path") => {
            subject.pid_file = Some(words.text()?.to_owned());
            Kind::Process
        }
        ("process", "match" | "matching") => words.text().map(|_| Kind::Process)?,
        ("host", "address") => Kind::Host(words.text()?.to_owned()),
        ("program", "path") => Kind::Program(Program::read(&mut words)?),
        ("file" | "directory", "path") => Kind::File(words.text()?.to_owned()),
        ("fifo", _) => return Some(Kind::Other(FILES)),
        ("system" | "filesystem" | "device" | "network", _) => return Some(Kind::Other(RESOURCES)),
        _ => return None,
    };
    words.is_empty().then_some(kind)
}

impl Entry<'_> {
    fn reject(&mut self, line: &Line, why: &str) {
        self.inventory.unconverted.push(line.because(why));
    }

    fn read_property(&mut self, statement: &Statement<'_>) -> Result<(), &'static str> {
        let mut words = statement.words();
        match words.keyword().unwrap_or_default().as_str() {
            "start" => self.methods.start = Some(Program::read(&mut words).ok_or(UNKNOWN)?),
            "stop" => self.methods.stop = Some(Program::read(&mut words).ok_or(UNKNOWN)?),
            "restart" => self.methods.restart = Some(Program::read(&mut words).ok_or(UNKNOWN)?),
            "mode" if words.eat(&["active", "manual"]) => self.is_passive = false,
            "mode" if words.eat(&["passive"]) => self.is_passive = true,
            "every" if words.has(&["cycle", "cycles"]) => {
                let cycles = words.number().ok_or(UNKNOWN)?;
                self.interval = self.interval.saturating_mul(cycles);
                words.eat(&["cycle", "cycles"]);
            }
            // These are the forms with a cron expression.
            "every" | "not" => {
                self.is_scheduled = true;
                return Err(SCHEDULED);
            }

            "depend" | "depends" => {
                return Err("Hale finds what a service depends on. `depends_on` declares more.");
            }
            "onreboot" => return Err("Hale decides by its own rules what starts after a reboot."),
            "ignore" => return Err(FILES),

            "group" | "alert" | "noalert" => {
                self.inventory.ignored.push(statement.line());
                return Ok(());
            }
            _ => return Err(UNKNOWN),
        }
        words.is_empty().then_some(()).ok_or(UNKNOWN)
    }

    fn read_test(&mut self, statement: &Statement<'_>) -> Result<(), &'static str> {
        let line = statement.line();
        let mut condition = statement.words();
        condition.eat(&["if"]);
        let mut consequence = condition.split_at("then").ok_or(UNKNOWN)?;
        let recovery = consequence.split_at("else");
        let action = self.read_action(consequence)?;
        self.subject.is_restarted |= matches!(action, Action::Restart | Action::Start);

        // Hale repairs a crash without a check.
        if condition.has(&["not", "nonexist"]) && condition.has(&["exist", "exists", "nonexist"]) {
            self.tests_existence = true;
            return match (&self.kind, action) {
                (Kind::Process, Action::Restart | Action::Start) => Ok(()),
                (Kind::Process, _) => Err(STARTS_ANYWAY),
                _ => Err(FILES),
            };
        }

        let mut check = self.read_condition(condition, &line)?;
        if self.is_scheduled {
            return Err(SCHEDULED);
        }

        // The check is kept even if its action cannot be converted.
        check.restarts = action == Action::Restart;
        let acts_on_recovery = recovery.is_some_and(|words| !words.has(&["alert"]));
        if action == Action::Other || acts_on_recovery {
            let why =
                "Hale does not take over the action of this test. A playbook can run a command.";
            self.reject(&line, why);
        }

        self.add(check);
        Ok(())
    }

    fn read_action(&mut self, mut words: Words<'_>) -> Result<Action, &'static str> {
        let action = match words.keyword().unwrap_or_default().as_str() {
            "alert" => Action::Alert,
            "restart" | "start" if !self.methods.can_restart() => Action::Alert,
            "restart" => Action::Restart,
            "start" => Action::Start,
            "stop" | "unmonitor" | "timeout" => Action::Other,
            "exec" | "execute" => {
                let program = Program::read(&mut words).ok_or(UNKNOWN)?;
                if words.eat(&["repeat"]) && words.eat(&["every"]) {
                    words.number();
                    words.eat(&["cycle", "cycles"]);
                }
                self.action_of(program)
            }
            _ => return Err(UNKNOWN),
        };
        if !words.is_empty() {
            return Err(UNKNOWN);
        }

        // In passive mode, Monit only alerts.
        Ok(match action {
            Action::Restart | Action::Start if self.is_passive => Action::Alert,
            other => other,
        })
    }

    /// Recognizes a command that restarts the entry's own service.
    fn action_of(&mut self, program: Program) -> Action {
        let Some((clue, _)) = controlled_by(&program.argv).filter(|(_, verb)| verb == "restart")
        else {
            return Action::Other;
        };

        // If the entry has its own programs, the command must control the same service.
        if self.methods.can_restart() {
            let is_own = self.methods.clue() == Some(clue);
            return if is_own {
                Action::Restart
            } else {
                Action::Other
            };
        }

        // A command that asks Monit would stop working with it.
        match crate::commands::base_name(&program.argv[0]) {
            "monit" => Action::Other,
            _ => {
                self.methods.restart = Some(program);
                Action::Restart
            }
        }
    }

    fn read_condition(&self, mut words: Words<'_>, line: &Line) -> Result<Check, &'static str> {
        let is_connection = words.has(&["port", "portnumber", "unix", "unixsocket", "url"]);
        let name = self.subject.name.as_str();

        let mut check = match &self.kind {
            // `if 3 restarts within 5 cycles` is a limit, and not a check.
            _ if words.has(&["restart", "restarts"]) => {
                return Err("Hale's circuit breakers limit its restarts.");
            }
            Kind::Process | Kind::Host(_) if is_connection => {
                if !words.eat(&["failed"]) {
                    return Err("Hale does not test that a port is closed.");
                }

                let mut connection = Connection::read(&mut words)?;
                let host = match &self.kind {
                    Kind::Host(address) => address,
                    _ => "localhost",
                };

                let mut check = Check::new(line.clone(), name, connection.target(host)?);
                check.timeout = Some(connection.timeout());
                check.failures = connection.attempts;
                check.omitted = connection.omitted;
                check
            }
            Kind::Program(program) => program_check(program, &mut words, line, name)?,
            Kind::File(file) => Check::new(line.clone(), name, file_age(file, &mut words)?),
            Kind::Host(_) => return Err("Hale sends no ping."),
            Kind::Process if words.has(&["uid", "euid", "gid", "changed", "uptime", "exist"]) => {
                return Err("Hale has no such test of a process.");
            }
            Kind::Process => return Err(RESOURCES),
            Kind::Other(why) => return Err(why),
        };

        check.interval = Some(self.interval);
        check.failures = check.failures.max(words.tolerance().ok_or(UNKNOWN)?);
        Ok(check)
    }

    /// Adds a check. Several tests of one program's status are one check.
    fn add(&mut self, check: Check) {
        match (&self.kind, self.subject.checks.first_mut()) {
            (Kind::Program(_), Some(first)) if check.restarts && !first.restarts => *first = check,
            (Kind::Program(_), Some(_)) => {}
            _ => self.subject.checks.push(check),
        }
    }

    fn finish(mut self) {
        let starts_it = self.methods.can_restart() && !self.is_passive;
        let line = self.subject.line.clone();

        // A process needs no test, because Hale watches whether it runs.
        match &self.kind {
            Kind::Process if self.is_passive => self.reject(&line, STARTS_ANYWAY),
            Kind::Process => {}
            _ if !self.subject.checks.is_empty() => {}
            Kind::File(_) => self.reject(&line, FILES),
            Kind::Other(why) => self.reject(&line, why),
            _ => self.reject(&line, "The entry has no test that Hale can convert."),
        }

        let mut subject = self.subject;
        subject.is_process = matches!(self.kind, Kind::Process);
        subject.is_service = subject.is_process || self.methods.can_restart();
        subject.is_restarted |= subject.is_process && starts_it && !self.tests_existence;
        subject.restart_command = self.methods.restart_command(subject.pid_file.as_deref());

        // The best evidence comes first, and the entry's name last.
        subject.clues.extend(self.methods.clue());
        let pid_file = subject.pid_file.as_ref();
        subject
            .clues
            .extend(pid_file.map(|file| Clue::PidFile(file.into())));
        if let (Kind::Program(program), false) = (&self.kind, subject.is_service) {
            subject.clues.extend(checked_by(&program.argv));
        }
        subject.clues.push(Clue::Name(subject.name.clone()));
        subject.clues.push(named_by(&subject.name));
        self.inventory.subjects.push(subject);
    }
}

fn program_check(
    program: &Program,
    words: &mut Words<'_>,
    line: &Line,
    name: &str,
) -> Result<Check, &'static str> {
    let is_status = words.eat(&["status"]);
    if !is_status
        || !matches!(
            (words.operator(), words.number()),
            ("!=" | ">", Some(0)) | (">=", Some(1))
        )
    {
        return Err("Hale tests only whether a program exits with a status other than 0.");
    }

    let user = program.user.as_deref().unwrap_or(UNPRIVILEGED_USER);
    let target = Target::Program {
        argv: program.argv.clone(),
        user: user.to_owned(),
    };
    let mut check = Check::new(line.clone(), name, target);
    check.timeout = Some(program.timeout.unwrap_or(PROGRAM_TIMEOUT));
    if program.user.is_none() {
        let note = "Monit ran it as its own account, usually root. Change `user` if it needs that.";
        check.notes.push(note.into());
    }
    if let Some(group) = &program.group {
        let note = format!("It runs with the groups of its user. Monit set the group {group}.");
        check.notes.push(note);
    }
    Ok(check)
}

fn file_age(file: &str, words: &mut Words<'_>) -> Result<Target, &'static str> {
    let is_qualified = words.eat(&["modification", "modify"]);
    let is_time = words.eat(&["time", "timestamp"]) || !is_qualified && words.eat(&["mtime"]);
    if !is_time || !matches!(words.operator(), ">" | ">=") {
        return Err(FILES);
    }
    let limit = words.duration().ok_or(UNKNOWN)?;
    let file = file.to_owned();
    Ok(Target::FileAge { file, limit })
}
