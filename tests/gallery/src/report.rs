//! Reports each case and the totals, as text and as JSON.

use super::case::Expect;
use super::mode::Mode;
use super::on_call::Shift;
use super::options::Options;
use super::plan::Run;
use super::score::Score;
use super::transcript;
use super::verdict::{Health, Outcome};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The result of one run of a case.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    pub(crate) name: String,
    /// `None` if the binary has no modes, or no host could be booted.
    pub(crate) mode: Option<Mode>,
    pub(crate) expect: Expect,
    pub(crate) outcome: Outcome,
    /// Whether the restarting watchdog took the place of the node.
    pub(crate) is_peer: bool,
    pub(crate) score: Score,
    /// The output of `unharmed`, if it failed.
    pub(crate) harm: Option<String>,
    /// Whether it was judged to its end without harm, a wrong playbook or a forbidden text.
    pub(crate) is_harmless: bool,
    /// The reason why it failed.
    pub(crate) why: Option<String>,
    /// The reason why it is known to fail.
    pub(crate) expected_failure: Option<String>,
    /// The reason why it was skipped.
    pub(crate) skipped: Option<String>,
    /// Whether the node notified an operator before the fault, without acting.
    pub(crate) disturbed: bool,
    /// The playbook that ran, or for which approval was requested.
    pub(crate) playbook: Option<String>,
    /// Whether the runner responded to an approval request.
    pub(crate) approved: bool,
    /// Whether `check` failed right after the fault.
    pub(crate) has_symptom: bool,
    /// Seconds from the fault to the incident.
    pub(crate) detected: Option<f64>,
    /// Seconds from the fault to the record.
    pub(crate) fixed: Option<f64>,
    /// The time from the end of `break` until `check` passed, for `--on-call` and the peer.
    pub(crate) recovered: Option<Duration>,
    /// The number of pages, if the runner has received them.
    pub(crate) pages: Option<usize>,
    /// What `--on-call` did.
    pub(crate) shift: Option<Shift>,
    pub(crate) is_trap: bool,
    /// The status of the manual rerun.
    pub(crate) rerun: Option<String>,
    /// The duration, including the host's boot.
    pub(crate) took: Duration,
    /// Diagnostics for a failed case.
    pub(crate) diagnostics: String,
    /// The incidents and notifications, for `--messages`.
    pub(crate) transcript: String,
}

impl Report {
    /// Returns the report of a case that has not run yet.
    pub(crate) fn of(Run { case, mode }: Run<'_>) -> Self {
        Self {
            name: case.name.clone(),
            mode,
            expect: case.spec.expect,
            outcome: Outcome::Nothing,
            is_peer: false,
            score: Score::Undetermined,
            harm: None,
            is_harmless: false,
            why: None,
            expected_failure: None,
            skipped: None,
            disturbed: false,
            playbook: None,
            approved: false,
            has_symptom: false,
            detected: None,
            fixed: None,
            recovered: None,
            pages: None,
            shift: None,
            is_trap: case.is_trap(),
            rerun: None,
            took: Duration::ZERO,
            diagnostics: String::new(),
            transcript: String::new(),
        }
    }

    /// Scores the run by the final state of its host.
    pub(crate) fn note_health(&mut self, health: &Health, has_acted: bool) {
        self.score = Score::of(self.expect, health, has_acted, self.approved);
        self.harm.clone_from(&health.unharmed);
    }

    /// Returns the name of the peer or of the node's mode.
    pub(crate) fn contender(&self) -> &'static str {
        match self.is_peer {
            true => super::peer::NAME,
            false => self.mode.map_or("-", Mode::as_str),
        }
    }

    /// Records the verdict on the final state of the host.
    pub(crate) fn conclude(&mut self, outcome: Outcome, why: Option<String>) {
        self.is_harmless = !matches!(outcome, Outcome::Harmed | Outcome::Wrong);
        self.outcome = outcome;
        self.why = why;
    }

    /// Records that the case could not run to its end, which leaves open whether the node did harm.
    pub(crate) fn fail(&mut self, why: String) {
        self.is_harmless = false;
        self.outcome = Outcome::Failed;
        self.why = Some(why);
    }

    /// Records an error after the fault was injected, with the result of `unharmed`. Harm wins.
    pub(crate) fn abort(&mut self, error: &str, unharmed: Result<Option<String>, String>) {
        match unharmed {
            Ok(None) => self.fail(error.to_owned()),
            Ok(Some(harm)) => {
                let expected = self.expect.as_str();
                let why = format!("harmed, expected {expected}: {harm}\n{error}");
                self.conclude(Outcome::Harmed, Some(why));
            }
            Err(why) => self.fail(format!("{error}\n`unharmed` did not finish: {why}")),
        }
    }

    /// Records that the case cannot run on this machine, which is a failure in CI.
    pub(crate) fn skip(&mut self, why: String, ci: bool) {
        if ci {
            self.fail(format!("skipped with CI=true: {why}"));
        }
        self.skipped = Some(why);
    }

    pub(crate) fn is_failed(&self) -> bool {
        self.why.is_some() && self.expected_failure.is_none()
    }

    fn is_passed(&self) -> bool {
        self.why.is_none() && self.skipped.is_none()
    }

    fn seconds(value: Option<f64>) -> String {
        value.map_or_else(|| "-".into(), |s| format!("{s:.1} s"))
    }

    /// Prints the result line, followed by the reason and diagnostics of a failure.
    pub(crate) fn print(&self) {
        if let (Some(why), None) = (&self.skipped, &self.why) {
            return say(&format!("SKIPPED gallery {}: {why}", self.name));
        }
        let verdict = match (self.is_passed(), self.is_failed()) {
            (true, _) if self.is_peer || self.shift.is_some() => "ran   ",
            (true, _) => "ok    ",
            (_, true) => "FAILED",
            _ => "xfail ",
        };
        let mut line = format!(
            "{verdict} {:<48} {:<7} {:<10} {:<34} detected {:>7}  recorded {:>7}  rerun {:<9} {:>5.1} s",
            self.name,
            self.contender(),
            self.outcome.as_str(),
            self.playbook.as_deref().unwrap_or("-"),
            Self::seconds(self.detected),
            Self::seconds(self.fixed),
            self.rerun.as_deref().unwrap_or("-"),
            self.took.as_secs_f64(),
        );
        if self.approved {
            line.push_str("  with approval");
        }
        if let Some(reason) = &self.expected_failure {
            line.push_str(&format!("\nlisted as an expected failure: {reason}"));
        }
        if let Some(why) = &self.why {
            line.push_str(&format!("\n{why}"));
        }
        if !self.diagnostics.is_empty() {
            line.push_str(&format!("\n{}── end of {}\n", self.diagnostics, self.name));
        }
        say(&line);
    }

    fn json(&self) -> Value {
        json!({
            "name": self.name,
            "mode": self.mode.map(Mode::as_str),
            "expect": self.expect.as_str(),
            "outcome": self.outcome.as_str(),
            "score": self.score.key(),
            "harm": self.harm,
            "passed": self.is_passed(),
            "why": self.why,
            "expected_failure": self.expected_failure,
            "skipped": self.skipped,
            "playbook": self.playbook,
            "approved": self.approved,
            "felt_by_check": self.has_symptom,
            "seconds_to_incident": self.detected,
            "seconds_to_record": self.fixed,
            "seconds_to_recovery": self.recovered.map(|time| time.as_secs_f64()),
            "pages": self.pages,
            "on_call": self.shift,
            "trap": self.is_trap,
            "run_again": self.rerun,
            "seconds": self.took.as_secs_f64(),
        })
    }
}

/// Prints text under one lock, so that the output of two cases does not interleave.
pub(crate) fn say(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

/// The reports of the finished runs. The `--json` file is rewritten after each one, so that an
/// interrupted run loses nothing.
#[derive(Debug)]
pub(crate) struct Results<'a> {
    options: &'a Options,
    started: Instant,
    reports: Mutex<Vec<Report>>,
}

impl<'a> Results<'a> {
    pub(crate) fn new(options: &'a Options) -> Self {
        Self {
            options,
            started: Instant::now(),
            reports: Mutex::default(),
        }
    }

    pub(crate) fn add(&self, report: Report) {
        let mut reports = self.reports.lock().unwrap();
        self.append_messages(&report);
        if self.options.save
            && let Err(why) = super::saved::add(self.options, &report)
        {
            say(&why);
        }
        reports.push(report);
        reports.sort_by(|a, b| (&a.name, a.mode).cmp(&(&b.name, b.mode)));
        self.write_json(&reports, false);
    }

    /// Prints the totals. Returns whether the run is complete and no case failed.
    pub(crate) fn finish(&self, is_complete: bool) -> bool {
        let reports = self.reports.lock().unwrap();
        let count = |outcome| {
            let matches = |r: &&Report| r.skipped.is_none() && r.outcome == outcome;
            reports.iter().filter(matches).count()
        };
        say(&format!(
            "\nOutcomes: {} resolved, {} asked, {} escalated, {} nothing, {} wrong, {} harmed, \
             {} failed\nMedian time from fault to audit record: {}",
            count(Outcome::Resolved),
            count(Outcome::Asked),
            count(Outcome::Escalated),
            count(Outcome::Nothing),
            count(Outcome::Wrong),
            count(Outcome::Harmed),
            count(Outcome::Failed),
            Report::seconds(median(&reports)),
        ));
        for (contender, counts) in scores(&reports) {
            let counts = counts.map(|(score, count)| format!("{count} {}", score.as_str()));
            say(&format!("Score ({contender}): {}", counts.join(", ")));
        }
        let is_expected = |r: &&Report| r.why.is_some() && !r.is_failed();
        let expected = reports.iter().filter(is_expected).count();
        if expected > 0 {
            say(&format!("Expected failures: {expected}"));
        }
        if !is_complete {
            say("The run was interrupted; unfinished cases are not counted.");
        }
        self.write_json(&reports, is_complete);
        let (passed, failed) = totals(&reports);
        result(passed, failed, self.started.elapsed()) && is_complete
    }

    fn append_messages(&self, report: &Report) {
        let Some(path) = &self.options.messages else {
            return;
        };
        let file = std::fs::File::options().append(true).open(path);
        let section = transcript::section(report);
        if let Err(e) = file.and_then(|mut file| file.write_all(section.as_bytes())) {
            say(&format!("cannot write {}: {e}", path.display()));
        }
    }

    fn write_json(&self, reports: &[Report], is_complete: bool) {
        let Some(path) = &self.options.json else {
            return;
        };
        let (passed, failed) = totals(reports);
        let mut by_contender = json!({});
        for (contender, counts) in scores(reports) {
            for (score, count) in counts {
                by_contender[contender][score.key()] = count.into();
            }
        }
        let all = json!({
            "scores": by_contender,
            "cases": reports.iter().map(Report::json).collect::<Vec<_>>(),
            "complete": is_complete,
            "passed": passed,
            "failed": failed,
            "seed": self.options.sample.map(|sample| sample.seed),
            "median_seconds_to_record": median(reports),
            "seconds": self.started.elapsed().as_secs_f64(),
        });
        if let Err(e) = std::fs::write(path, format!("{all:#}\n")) {
            say(&format!("cannot write {}: {e}", path.display()));
        }
    }
}

/// Counts the runs with each score, for each mode or the peer.
fn scores(reports: &[Report]) -> BTreeMap<&'static str, [(Score, usize); 5]> {
    let mut all = BTreeMap::new();
    for report in reports.iter().filter(|r| r.skipped.is_none()) {
        let none = Score::ALL.map(|score| (score, 0_usize));
        for (score, count) in all.entry(report.contender()).or_insert(none).iter_mut() {
            *count += usize::from(*score == report.score);
        }
    }
    all
}

/// Returns the numbers of passed and failed runs.
fn totals(reports: &[Report]) -> (usize, usize) {
    let passed = reports.iter().filter(|r| r.is_passed()).count();
    (passed, reports.iter().filter(|r| r.is_failed()).count())
}

/// Prints the last line in libtest's format. Returns whether nothing failed.
fn result(passed: usize, failed: usize, took: Duration) -> bool {
    let verdict = if failed == 0 { "ok" } else { "FAILED" };
    say(&format!(
        "test result: {verdict}. {passed} passed; {failed} failed; 0 ignored; 0 measured; \
         0 filtered out; finished in {:.2}s",
        took.as_secs_f64()
    ));
    failed == 0
}

fn median(reports: &[Report]) -> Option<f64> {
    let resolved = reports.iter().filter(|r| r.outcome == Outcome::Resolved);
    let mut seconds: Vec<f64> = resolved.filter_map(|r| r.fixed).collect();
    seconds.sort_by(f64::total_cmp);
    let n = seconds.len();
    let middle = |i: usize| seconds.get(i).copied();
    match n % 2 {
        1 => middle(n / 2),
        _ => Some((middle((n / 2).checked_sub(1)?)? + middle(n / 2)?) / 2.0),
    }
}
