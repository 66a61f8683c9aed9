//! Ties changes to a fault. The rules are pure; `facts.restore` gathers their input.
//!
//! A change that a test or an error names is the cause. Only if there is none does Hale reason by
//! elimination. `docs/restores.md` lists the rules.

mod edit;
mod mention;
mod modules;
#[cfg(test)]
mod tests;

pub use edit::Edit;
pub use mention::contains_path;
pub use modules::Modules;

use crate::known_good::layout;
use crate::known_good::revert::is_private_key;
use hale_model::Timestamp;
use hale_model::cause::Kind as Cause;
use hale_model::change::{Change, Kind, Part, State};
use hale_model::log_meaning::Meaning;
use std::path::Path;
use std::time::Duration;

/// Changes that are at most this far apart belong to one deploy.
const DEPLOY_PERIOD: Duration = Duration::from_secs(60);
/// Log files are dated to the second.
const DATING_ERROR: Duration = Duration::from_secs(2);

/// A change, with what an error could say about it.
#[derive(Debug, Clone)]
pub struct Suspect {
    /// The change.
    pub change: Change,
    /// Its other paths: where it leads, and the links that lead to it.
    pub aliases: Vec<String>,
    /// How its text changed, if both versions are known.
    pub edit: Option<Edit>,
    /// The modules and packages that it has touched, if it is a deploy.
    pub modules: Modules,
    /// Whether it has taken a right from the service's account.
    pub locks_out: bool,
}

/// What is known about a service's failure.
#[derive(Debug, Clone, Default)]
pub struct Fault {
    /// The kind of its cause.
    pub cause: Cause,
    /// The cause in words.
    pub summary: String,
    /// Whether a check or the unit is failing now.
    pub is_failing: bool,
    /// Whether it has a process that is not about to fail.
    pub is_running: bool,
    /// Its processes.
    pub pids: Vec<i32>,
    /// Whether it responds in a way that a working service could, or passes another check.
    pub may_serve: bool,
    /// The percentage of its latest requests that were served, if an access log shows any.
    pub served_percent: Option<u8>,
    /// Whether only such failures were measured as a client can cause.
    pub is_provokable: bool,
    /// Whether it listens on other addresses than it did.
    pub has_moved: bool,
    /// Whether a service that depends on it is failing.
    pub has_failing_client: bool,
    /// When its process started, unless that is a proxy's, which applies every setting in a reload.
    pub started_at: Option<Timestamp>,
    /// Whether its check gets no response at all.
    pub is_silent: bool,
    /// The HTTP status with which it fails.
    pub status: Option<u16>,
    /// Whether Hale has seen that a process of the new version has ended.
    pub has_exited: bool,
    /// Whether the process with which it last worked still runs.
    pub has_good_process: bool,
    /// Whether its last run was ended from outside: by a timeout or a kill.
    pub was_interrupted: bool,
    /// Whether its manager keeps starting it, and it exits without an error.
    pub has_finished: bool,
    /// Whether Hale has already run a playbook for this fault.
    pub was_treated: bool,
    /// The failed unit of its supervisor.
    pub manager_unit: Option<String>,
    /// Whether it crashed or hung once, so that a restart is the first thing to try.
    pub is_isolated: bool,
    /// Whether it has failed again after a restart.
    pub was_restarted: bool,
    /// When a run ended after which this fault has returned.
    pub failed_fix_at: Option<Timestamp>,
    /// Whether a server or unit that it used while it was healthy is down.
    pub has_lost_peer: bool,
    /// The server that it cannot reach.
    pub peer: Option<String>,
    /// When the incident began.
    pub began_at: Option<Timestamp>,
    /// Its error messages, newest first.
    pub errors: Vec<(Timestamp, String)>,
    /// The stack frames of those errors.
    pub frames: Vec<String>,
    /// The output of the product's test, if that rejects the configuration.
    pub rejection: Option<String>,
}

/// Why a change counts as the cause.
#[derive(Debug, Clone, PartialEq)]
pub struct Tie {
    /// What Hale says, which no mask may alter.
    pub statement: String,
    /// The text that follows it, such as the service's error. Not yet redacted.
    pub quote: String,
    /// Whether the product's own test shows it.
    pub is_tested: bool,
    /// Why a person must confirm it, whatever the service's settings allow.
    pub doubt: Option<&'static str>,
}

impl Tie {
    fn quoting(line: &str) -> Self {
        Self::new("", line)
    }

    /// Creates a tie that is neither tested nor in doubt.
    pub fn new(statement: &str, quote: &str) -> Self {
        Self {
            statement: statement.into(),
            quote: quote.into(),
            is_tested: false,
            doubt: None,
        }
    }

    fn doubted_if(self, applies: bool, doubt: &'static str) -> Self {
        let doubt = self.doubt.or(applies.then_some(doubt));
        Self { doubt, ..self }
    }
}

/// Returns the tie of each suspect, if it has one.
pub fn ties(suspects: &[Suspect], fault: &Fault) -> Vec<Option<Tie>> {
    // Files on a volume that is gone only appear to have changed.
    let is_unmounted = |s: &Suspect| s.change.part == Part::Mount && s.change.state != State::Good;
    if suspects.iter().any(is_unmounted) {
        return vec![None; suspects.len()];
    }
    let rules = [
        named,
        implied,
        rejected,
        eliminated,
        locked_out,
        fails_clients,
        failed_later,
        relapsed,
    ];
    let mut by_rule = rules.iter().map(|rule| {
        let ties = suspects.iter().map(|one| rule(one, suspects, fault));
        ties.collect::<Vec<_>>()
    });
    let found = by_rule.find(|ties| ties.iter().any(Option::is_some));
    let direct = found.unwrap_or_else(|| vec![None; suspects.len()]);
    let inherited = |suspect: &Suspect| {
        let mut pairs = suspects.iter().zip(&direct);
        let (lead, tie) = pairs.find(|(lead, tie)| tie.is_some() && suspect.belongs_to(lead))?;
        Some(Tie {
            doubt: tie.as_ref()?.doubt,
            ..Tie::new("it changed together with ", &lead.change.subject)
        })
    };
    let pairs = suspects.iter().zip(&direct);
    pairs
        .map(|(suspect, tie)| tie.clone().or_else(|| inherited(suspect)))
        .collect()
}

/// The test or an error names the change.
fn named(suspect: &Suspect, _: &[Suspect], fault: &Fault) -> Option<Tie> {
    let change = &suspect.change;
    let mut tested = fault.rejection.iter().flat_map(|output| output.lines());
    if matches!(change.part, Part::Permissions | Part::Directory) {
        let mut lines = suspect.errors(fault).chain(tested);
        let line = lines.find(|line| !fault.is_isolated && mention::of_place(suspect, line))?;
        return Some(Tie::quoting(line).doubted_if(!fault.is_failing, "its checks still pass"));
    }
    if !suspect.is_content() || change.state == State::Good {
        return None;
    }
    if let Some(line) = tested.find(|line| mention::of_content(suspect, line)) {
        return Some(test_failed(line));
    }
    if !fault.is_failing || fault.is_isolated || suspect.is_cosmetic() {
        return None;
    }
    let is_code = change.part == Part::Release;
    let names = |line: &&str| {
        let is_outage = fault.has_lost_peer && mention::is_about_a_peer(line);
        !is_outage
            && !mention::may_miss(suspect, line)
            && (mention::of_content(suspect, line)
                || is_code && Meaning::NoModuleOrDevice.matches(line))
    };
    let tie = Tie::quoting(suspect.errors(fault).find(names)?);
    // A service may read its configuration again at any time, but not its code.
    let is_unloaded = is_code && change.state == State::Pending;
    (!is_unloaded && !fault.is_explained_by_the_host())
        .then(|| tie.doubted_if(fault.has_lost_peer, "a dependency is down as well"))
}

/// An error that names no path is of the kind that a changed place causes.
fn implied(suspect: &Suspect, all: &[Suspect], fault: &Fault) -> Option<Tie> {
    let is_place = matches!(suspect.change.part, Part::Permissions | Part::Directory);
    if !is_place || suspect.change.state == State::Good || !fault.is_failing || fault.is_isolated {
        return None;
    }
    let line = suspect
        .errors(fault)
        .find(|line| mention::of_some_place(suspect, line))?;

    // A program may report the failed call in one line, and its path in the next.
    let mut errors = suspect.errors(fault).chain([fault.summary.as_str()]);
    let is_named = errors.any(|error| mention::of_path(suspect, error));
    let is_blocked = suspect.locks_out || is_named && suspect.change.part == Part::Directory;
    let has_rival = all.iter().any(Suspect::is_loaded);
    let doubt = match (is_named, has_rival) {
        (false, _) => "the error does not name the path",
        (true, true) => "the error does not show which change is the cause",
        (true, false) => "the service's account may still have access to the path",
    };
    Some(Tie::quoting(line).doubted_if(!is_blocked || has_rival, doubt))
}

/// The test rejects the configuration without naming a changed file.
fn rejected(suspect: &Suspect, _: &[Suspect], fault: &Fault) -> Option<Tie> {
    let output = fault.rejection.as_ref()?;
    let is_new = suspect.change.part == Part::Configuration && suspect.change.state != State::Good;
    (is_new && !suspect.is_cosmetic() && !mention::is_about_the_host(output))
        .then(|| test_failed(output))
}

fn test_failed(output: &str) -> Tie {
    Tie {
        is_tested: true,
        ..Tie::new("the configuration test fails: ", output)
    }
}

/// The service has failed ever since it loaded the change, and nothing else explains that.
fn eliminated(suspect: &Suspect, all: &[Suspect], fault: &Fault) -> Option<Tie> {
    if !fault.is_failing || fault.is_isolated || fault.has_lost_peer || !suspect.may_cause(fault) {
        return None;
    }
    let change = &suspect.change;
    let rivals = Vec::from_iter(all.iter().filter(|other| other.may_cause(fault)));
    let is_one_deploy = rivals.len() == 1
        || rivals
            .iter()
            .any(|lead| rivals.iter().all(|one| one.belongs_to(lead)));
    let is_indirect = match fault.cause {
        Cause::DependencyDown => !suspect.edit.iter().any(|e| e.replaces_a_live_address),
        // The summary has the measured path, which the error itself may lack.
        Cause::MissingFile | Cause::PermissionDenied => {
            all.iter()
                .filter(|one| one.change.state != State::Good)
                .count()
                > 1
                && !suspect
                    .edit
                    .iter()
                    .any(|edit| edit.shows_in(&fault.summary))
        }
        Cause::OutOfMemory | Cause::ResourceLimit => change.part == Part::Release,
        _ => false,
    };
    let is_late = fault
        .began_at
        .is_some_and(|at| change.at.since(at) > DEPLOY_PERIOD);
    let error = suspect.errors(fault).next().unwrap_or(&fault.summary);
    // The change is the cause, so only what was measured remains of an unknown one.
    let detail = match error.strip_prefix(Cause::Unknown.description()) {
        Some(detail) => detail.to_owned(),
        None => format!(": {error}"),
    };
    let tie = Tie::new("it has failed ever since it loaded this change", &detail);
    Some(
        tie.doubted_if(is_late, "it first failed before it loaded the change")
            .doubted_if(
                !is_one_deploy,
                "the error does not show which change is the cause",
            )
            .doubted_if(is_indirect, "the error may have another cause"),
    )
}

/// The running service has lost access to a place that it uses, and has logged nothing about that.
fn locked_out(suspect: &Suspect, _: &[Suspect], fault: &Fault) -> Option<Tie> {
    let is_unexplained = matches!(
        fault.cause,
        Cause::PermissionDenied
            | Cause::Erroring
            | Cause::Unknown
            | Cause::CrashLoop
            | Cause::Crashed
    );
    let is_own = fault.is_failing && is_unexplained && !fault.is_isolated && !fault.has_lost_peer;
    (is_own && fault.is_running && suspect.locks_out && suspect.change.state != State::Good).then(
        || {
            Tie::new("the service's account has lost access to it", "")
                .doubted_if(true, "no error names the path")
        },
    )
}

/// The service runs, but its clients have failed ever since it loaded the change.
fn fails_clients(suspect: &Suspect, _: &[Suspect], fault: &Fault) -> Option<Tie> {
    (fault.has_failing_client
        && fault.cause != Cause::DependencyDown
        && fault.is_running
        && !fault.is_isolated
        && !fault.has_lost_peer
        && !fault.is_explained_by_the_host()
        && suspect.is_loaded())
    .then(|| {
        Tie::new(
            "its clients have failed ever since it loaded this change",
            "",
        )
        .doubted_if(true, "no error names the change")
    })
}

/// The change passed the checks, but a restart has not helped and the error points to it.
fn failed_later(suspect: &Suspect, _: &[Suspect], fault: &Fault) -> Option<Tie> {
    if suspect.change.state != State::Good || !suspect.is_content() || suspect.is_cosmetic() {
        return None;
    }
    let is_own = fault.is_failing && fault.was_restarted && !fault.has_lost_peer;
    let is_in_code = matches!(
        fault.cause,
        Cause::Crashed | Cause::CrashLoop | Cause::Erroring
    );
    let is_in_frames = suspect.change.part == Part::Release
        && fault
            .frames
            .iter()
            .any(|frame| mention::of_path(suspect, frame));
    let points = |line: &&str| {
        !mention::is_about_a_peer(line)
            && (mention::of_content(suspect, line) || is_in_code && is_in_frames)
    };
    let line = suspect.errors(fault).find(points)?;
    let tie = Tie::new("a restart has not helped: ", line);
    (is_own && !fault.is_explained_by_the_host())
        .then(|| tie.doubted_if(true, "the service passed its checks after the change"))
}

/// The fault has returned after a fix, and this is the last change before that fix.
fn relapsed(suspect: &Suspect, all: &[Suspect], fault: &Fault) -> Option<Tie> {
    let fixed_at = fault.failed_fix_at?;
    let counts = |one: &&Suspect| {
        one.change.state == State::Good
            && one.change.at < fixed_at
            && one.is_content()
            && !one.is_cosmetic()
    };
    let last = all.iter().filter(counts).map(|one| one.change.at).max()?;
    let is_own = fault.is_failing && !fault.has_lost_peer && !fault.is_explained_by_the_host();
    let tie = Tie::new(
        "the fault has returned after a fix, and this was the last change",
        "",
    );
    (is_own && counts(&suspect) && suspect.change.at == last)
        .then(|| tie.doubted_if(true, "the service passed its checks after the change"))
}

impl Fault {
    /// Returns whether the service would fail with any version of its files.
    fn is_explained_by_the_host(&self) -> bool {
        use Cause::{DataCorrupt, DiskFull, Locked, ReadOnlyFilesystem, StaleLock};
        matches!(
            self.cause,
            DiskFull | ReadOnlyFilesystem | DataCorrupt | StaleLock | Locked
        )
    }
}

impl Suspect {
    fn is_content(&self) -> bool {
        matches!(
            self.change.part,
            Part::Release | Part::Definition | Part::Configuration
        )
    }

    /// Returns whether it is an edit that changes nothing that the service acts on.
    pub fn is_cosmetic(&self) -> bool {
        self.change.kind == Kind::Modified && self.edit.iter().any(|edit| edit.is_cosmetic)
    }

    fn is_loaded(&self) -> bool {
        self.is_content() && self.change.state == State::Unverified && !self.is_cosmetic()
    }

    /// Returns the errors since the change. The time of a removal or of new permissions is inexact.
    pub fn errors<'a>(&self, fault: &'a Fault) -> impl Iterator<Item = &'a str> + use<'a> {
        let is_dated = self.is_content() && self.change.kind != Kind::Removed;
        let since = is_dated.then(|| self.change.at.minus(DATING_ERROR));
        let errors = fault
            .errors
            .iter()
            .filter(move |(at, _)| Some(*at) >= since);
        errors.map(|(_, text)| text.as_str())
    }

    /// Returns whether an error or a stack frame points to the change, as opposed to its timing.
    pub fn is_named_in(&self, fault: &Fault) -> bool {
        let is_code = self.change.part == Part::Release;
        let names = |line: &str| match self.change.part {
            Part::Permissions | Part::Directory => {
                mention::of_place(self, line) || mention::of_some_place(self, line)
            }
            _ => {
                mention::of_content(self, line)
                    || is_code && Meaning::NoModuleOrDevice.matches(line)
            }
        };
        let mut frames = fault.frames.iter();
        self.errors(fault).any(names)
            || is_code && frames.any(|frame| mention::of_path(self, frame))
    }

    /// Returns whether a change of this kind can lead to this kind of failure.
    fn may_cause(&self, fault: &Fault) -> bool {
        let explains = |edit: &Edit| {
            edit.changes_an_address && fault.peer.iter().all(|peer| edit.has_part_of(peer))
        };
        let is_setting = self.change.part != Part::Release;
        let is_outage = || self.errors(fault).any(mention::is_about_a_peer);
        self.is_loaded()
            && match fault.cause {
                Cause::DependencyDown => is_setting && self.edit.iter().any(explains),
                Cause::Unreachable => self.edit.iter().any(|edit| edit.changes_an_address),
                Cause::AuthFailed => is_setting,
                Cause::BadConfig | Cause::Moved | Cause::QueryRejected | Cause::MissingFile => true,
                Cause::PermissionDenied | Cause::OutOfMemory | Cause::ResourceLimit => true,
                Cause::Crashed
                | Cause::CrashLoop
                | Cause::Hung
                | Cause::Erroring
                | Cause::Unknown => !is_outage() || is_setting && self.edit.iter().any(explains),
                _ => false,
            }
    }

    /// Returns whether restoring `lead` without this change would leave a state that never ran.
    fn belongs_to(&self, lead: &Self) -> bool {
        let (own, other) = (&self.change, &lead.change);
        let is_close = own.at.since(other.at).max(other.at.since(own.at)) <= DEPLOY_PERIOD;
        let (path, leading) = (Path::new(&own.subject), Path::new(&other.subject));
        let took_away = |test: fn(&Edit) -> bool| {
            own.state == other.state && !self.is_cosmetic() && self.edit.iter().any(test)
        };
        // One start loads the code and its dependencies, however long their installation took.
        let is_one_release = [own, other]
            .iter()
            .all(|one| (one.part, one.state) == (Part::Release, State::Unverified));
        is_one_release
            || is_close
                && match (other.part, own.part) {
                    (Part::Release, Part::Release) => own.state == other.state,
                    (Part::Release, Part::Definition) => took_away(|edit| edit.removes_a_line),
                    (Part::Release, Part::Configuration) => took_away(|edit| edit.removes_a_name),
                    (Part::Configuration, Part::Configuration) => {
                        (own.state == State::Good) == (other.state == State::Good)
                            && is_key_pair(path, leading)
                    }
                    // One `chown` often covers several files, and a start fails on the first.
                    (Part::Permissions, Part::Permissions) => {
                        path.starts_with(leading) || path.parent() == leading.parent()
                    }
                    (Part::Directory, Part::Directory) => path.starts_with(leading),
                    _ => false,
                }
    }
}

/// Returns whether two paths look like a certificate and its private key, in either order.
fn is_key_pair(a: &Path, b: &Path) -> bool {
    layout::is_key(a)
        && layout::is_key(b)
        && is_private_key(a) != is_private_key(b)
        && (a.parent() == b.parent() || a.file_stem() == b.file_stem())
}
