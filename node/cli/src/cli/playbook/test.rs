//! `hale playbook test`: evaluates playbooks against recorded facts.

use super::lint::print_findings;
use super::{parameter, read};
use crate::cli::out::{Out, Style, many};
use crate::cli::{CliError, Exit, ok_unless};
use clap::Args;
use hale_model::error::with_causes;
use hale_pipeline::library::with_scripts;
use hale_playbooks::testing::{self, Case, Line, Outcome, Report, Status};
use hale_playbooks::{Finding, Playbook};
use serde::Serialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook test shop_cache_clear.yaml        run the cases in shop_cache_clear.test.yaml
  hale playbook test playbooks/*.test.yaml
  hale facts --service shop --json > facts.json
  hale playbook test service_restart --facts facts.json

Evaluates parameters, probes, checks and `when` conditions, and prints the steps that would run.
It runs nothing, and marks what only a host can answer. It does not test whether an incident would
be matched to the playbook. --verbose prints every case in full, not only those that fail.

Exits with 1 if a file is invalid, an expectation is not met, or a step cannot be evaluated.")]
pub(crate) struct TestArgs {
    /// Playbook files, test files, or names of playbooks that are built in or in this directory
    #[arg(required = true, value_name = "FILE|NAME")]
    playbooks: Vec<PathBuf>,
    /// Use the output of `hale facts --json` instead of the test file; - for standard input
    #[arg(long, value_name = "FILE")]
    facts: Option<PathBuf>,
    /// Set a parameter; repeatable
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameter)]
    params: Vec<(String, Value)>,
}

/// A playbook's source, and the path at which its tests would be.
struct Subject {
    file: String,
    text: String,
    tests: PathBuf,
}

#[derive(Serialize)]
struct Tested {
    playbook: String,
    case: String,
    passed: bool,
    differences: Vec<String>,
    #[serde(flatten)]
    report: Report,
}

pub(super) fn run(args: &TestArgs, out: &Out) -> Exit {
    let recorded = args.facts.as_deref().map(recorded_case).transpose()?;
    let (mut seen, mut tested, mut findings) = (vec![], vec![], vec![]);
    for argument in &args.playbooks {
        let subject = Subject::find(argument)?;
        // `*.yaml` names both a playbook and its tests.
        if seen.contains(&subject.tests) {
            continue;
        }
        let cases = match &recorded {
            Some(case) => Ok(vec![case.clone()]),
            None => subject.cases()?,
        };
        let source = with_scripts(Path::new(&subject.file), &subject.text, |_| {});
        let parsed = source.and_then(|text| hale_playbooks::parse(&subject.file, &text));
        match (parsed, cases) {
            (Ok(playbook), Ok(cases)) => {
                tested.extend(cases.into_iter().map(|c| test(&playbook, c, &args.params)));
            }
            (playbook, cases) => findings.extend(playbook.err().into_iter().chain(cases.err())),
        }
        seen.push(subject.tests);
    }
    let findings: Vec<Finding> = findings.concat();
    let failed = tested.iter().filter(|case| !case.passed).count();
    let passed = failed == 0 && findings.is_empty();
    out.value(&json!({ "passed": passed, "cases": tested, "findings": findings }))?;
    for case in &tested {
        print(case, recorded.is_some(), out)?;
    }
    print_findings(&findings, out)?;
    if recorded.is_none() && !tested.is_empty() {
        let cases = many(tested.len() as u64, "case", "cases");
        out.line(format!("{cases}, {failed} failed"))?;
    }
    Ok(ok_unless(!passed))
}

fn test(playbook: &Playbook, mut case: Case, params: &[(String, Value)]) -> Tested {
    case.params.extend(params.iter().cloned());
    let report = testing::evaluate(playbook, &case);
    let differences = case.expect.compare(&report);
    Tested {
        playbook: playbook.name.to_string(),
        case: case.name,
        passed: differences.is_empty(),
        differences,
        report,
    }
}

fn recorded_case(path: &Path) -> Result<Case, CliError> {
    let (name, text) = read(path)?;
    Case::from_recording(&name, &text).map_err(|why| {
        let next = "record them with `hale facts --service NAME --json > FILE`";
        CliError::failure(format!("cannot read facts from {name}: {why}"), next)
    })
}

impl Subject {
    /// Finds the playbook for a playbook file, a test file or a name.
    fn find(argument: &Path) -> Result<Self, CliError> {
        let given = argument.to_string_lossy();
        let mut stem = given.as_ref();
        let mut tests = None;
        if argument.extension().is_some() || argument.is_file() {
            let (file, text) = read(argument)?;
            if !testing::is_test_file(&file, &text) {
                let tests = tests_of(&argument.with_extension(""));
                return Ok(Self { file, text, tests });
            }
            stem = given.rsplit_once(".test.").map_or(stem, |(stem, _)| stem);
            tests = Some(argument.to_owned());
        }
        let tests = tests.unwrap_or_else(|| tests_of(Path::new(stem)));
        let beside = ["yaml", "yml"].map(|extension| PathBuf::from(format!("{stem}.{extension}")));
        let name = stem.rsplit('/').next().unwrap_or(stem);
        let (file, text) = match beside.iter().find(|path| path.exists()) {
            Some(path) => read(path)?,
            None => (name.to_owned(), hale_playbooks::built_in(name).ok_or_else(|| {
                let what = format!("cannot test `{name}`: {stem}.yaml does not exist, and no built-in playbook has that name");
                CliError::failure(what, "pass the playbook's file; `hale playbook ls` lists the names")
            })?),
        };
        Ok(Self { file, text, tests })
    }

    fn cases(&self) -> Result<Result<Vec<Case>, Vec<Finding>>, CliError> {
        if !self.tests.exists() {
            let what = format!(
                "cannot test {}: {} does not exist",
                self.file,
                self.tests.display()
            );
            return Err(CliError::failure(
                what,
                "write that file, or pass recorded facts with --facts",
            ));
        }
        let (file, text) = read(&self.tests)?;
        let recording = |path: &str| {
            let path = self.tests.parent().unwrap_or(Path::new("")).join(path);
            read(&path)
                .map(|(_, text)| text)
                .map_err(|e| with_causes(&e))
        };
        Ok(testing::read_cases(&file, &text, &recording))
    }
}

/// Returns the test file for a playbook's path without its extension.
fn tests_of(stem: &Path) -> PathBuf {
    let [usual, other] = testing::TEST_SUFFIXES.map(|suffix| format!("{}{suffix}", stem.display()));
    let is_other = Path::new(&other).exists() && !Path::new(&usual).exists();
    PathBuf::from(if is_other { other } else { usual })
}

fn print(tested: &Tested, is_recording: bool, out: &Out) -> Result<(), CliError> {
    let Tested {
        playbook,
        case,
        report,
        ..
    } = tested;
    let (label, title) = match (is_recording, tested.passed) {
        (true, _) => (String::new(), format!("{playbook} {}", outcome(report))),
        (false, passed) => (
            if passed {
                out.paint(Style::Good, "ok    ")
            } else {
                out.paint(Style::Bad, "FAIL  ")
            },
            format!("{playbook}: {case}: {}", outcome(report)),
        ),
    };
    let is_detailed = is_recording || out.verbose || !tested.passed;
    let style = Style::Bold.when(is_detailed);
    out.wrapped(&label, &out.paint(style, &title))?;
    report.warnings.iter().for_each(|warning| out.warn(warning));
    for difference in tested.differences.iter().filter(|_| !is_recording) {
        out.fact("mismatch", &out.paint(Style::Bad, difference))?;
    }
    if is_detailed {
        print_report(report, out)?;
    }
    Ok(())
}

fn outcome(report: &Report) -> String {
    let because = report.because.as_deref().unwrap_or_default();
    let lines = report.probes.iter().chain(&report.checks);
    let open = lines
        .filter(|line| line.status == Status::NeedsHost)
        .count();
    let steps: Vec<&str> = report.planned_steps().map(|line| &*line.name).collect();
    let steps = if steps.is_empty() {
        "no step".into()
    } else {
        steps.join(", ")
    };
    match report.outcome {
        Outcome::Runs if open == 0 => format!("would run {steps}"),
        Outcome::Runs => {
            let open = many(open as u64, "check needs", "checks need");
            format!("would run {steps} ({open} a host)")
        }
        Outcome::Declines => format!("declines at {because}"),
        Outcome::Fails => format!("fails at {because}"),
        Outcome::Escalates => "would escalate to an operator".into(),
    }
}

fn print_report(report: &Report, out: &Out) -> Result<(), CliError> {
    let fact = |label: &str, text: &str| out.fact(label, &out.paint(Style::Plain, text));
    for (name, value) in &report.params {
        fact(
            "parameter",
            &out.shortened(&format!("{name} = {value}"), 160),
        )?;
    }
    report.unit.iter().try_for_each(|unit| fact("unit", unit))?;
    let sections = [
        ("probe", &report.probes),
        ("check", &report.checks),
        ("step", &report.steps),
        ("verify", &report.verification),
    ];
    for (label, lines) in sections {
        lines.iter().try_for_each(|l| print_line(label, l, out))?;
    }
    let mut lines = sections.iter().flat_map(|(_, lines)| *lines);
    if !lines.any(|line| Some(&line.name) == report.because.as_ref()) {
        report
            .reason
            .iter()
            .try_for_each(|why| fact("reason", why))?;
    }
    out.line("")
}

fn print_line(label: &str, line: &Line, out: &Out) -> Result<(), CliError> {
    let (style, status) = match line.status {
        Status::Contradicts | Status::Fails => (Style::Bad, line.status.as_str()),
        Status::Inconclusive => (Style::Warn, "inconclusive"),
        Status::Matches | Status::Passes => (Style::Good, line.status.as_str()),
        Status::Runs => (Style::Good, "would run"),
        Status::MayRun => (Style::Warn, "may run"),
        Status::NeedsHost => (Style::Dim, "needs a host"),
        Status::Skipped => (Style::Dim, "skipped"),
    };
    let name = out.paint(Style::Plain, &line.name);
    out.fact(label, &format!("{name}: {}", out.paint(style, status)))?;
    let is_routine = matches!(line.status, Status::Passes | Status::Skipped)
        || line.status == Status::NeedsHost && label != "probe";
    if is_routine && !out.verbose {
        return Ok(());
    }
    let facts = line.facts.iter().map(|(path, value)| match value {
        Value::Null => format!("{path} is absent"),
        value => out.shortened(&format!("{path} = {value}"), 160),
    });
    let mut details = std::iter::once(line.detail.clone()).chain(facts);
    details.try_for_each(|detail| out.wrapped(&" ".repeat(16), &out.paint(Style::Dim, &detail)))
}
