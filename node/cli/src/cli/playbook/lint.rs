//! `hale playbook lint`: checks playbooks, their scripts and their test files.

use super::read;
use crate::cli::out::{Out, Style, many};
use crate::cli::{CliError, Exit, ok_unless};
use clap::Args;
use hale_pipeline::library::{Contents, Skip, with_scripts};
use hale_playbooks::{Finding, testing};
use serde_json::json;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook lint playbooks/
  hale playbook lint shop_cache_clear.yaml
  hale playbook lint -                 read standard input

A directory is searched as `hale playbook publish` searches it, and its playbooks must have
different names. Exits with 1 if any file has errors, or a directory has no playbook.")]
pub(crate) struct LintArgs {
    /// Playbook files, test files, directories, or - for standard input
    #[arg(required = true, value_name = "FILE|DIR")]
    files: Vec<PathBuf>,
    /// Apply the rules of the built-in library: warnings are errors, and `summary` is required
    #[arg(long)]
    library: bool,
}

#[derive(Default)]
struct Linter {
    is_library: bool,
    findings: Vec<Finding>,
    playbooks: u64,
    tests: u64,
}

impl Linter {
    fn file(&mut self, path: &Path) -> Result<(), CliError> {
        let (name, text) = read(path)?;
        if testing::is_test_file(&name, &text) {
            self.tests += 1;
            self.findings.extend(testing::lint_cases(&name, &text));
        } else {
            self.playbook(&name, &with_scripts(path, &text, |_| {}));
        }
        Ok(())
    }

    fn playbook(&mut self, name: &str, source: &Result<String, Vec<Finding>>) {
        self.playbooks += 1;
        self.findings.extend(match source {
            Ok(text) if self.is_library => hale_playbooks::lint_for_library(name, text),
            Ok(text) => hale_playbooks::lint(name, text),
            Err(findings) => findings.clone(),
        });
    }

    fn directory(&mut self, directory: &Path, out: &Out) -> Result<(), CliError> {
        let Contents { playbooks, skipped } = Contents::read(directory);
        if playbooks.is_empty() {
            let what = format!("cannot lint {}: it has no playbooks", directory.display());
            return Err(CliError::failure(
                what,
                "name a directory with *.yaml or *.yml files",
            ));
        }
        let mut valid = vec![];
        for (path, source) in &playbooks {
            let name = path.to_string_lossy();
            self.playbook(&name, source);
            let text = source
                .iter()
                .find(|text| hale_playbooks::parse(&name, text).is_ok());
            valid.extend(text.map(|text| (name, text)));
        }
        // Each of these is valid alone, so the only errors are names that are used twice.
        let together = hale_playbooks::load_all(valid).err().unwrap_or_default();
        self.findings
            .extend(together.into_iter().filter(Finding::is_error));
        for (path, why) in skipped {
            match why {
                Skip::Test => self.file(&path)?,
                Skip::Hidden => {}
                _ => out.note(&format!("skipped {}: {why}", path.display())),
            }
        }
        Ok(())
    }
}

pub(super) fn run(args: &LintArgs, out: &Out) -> Exit {
    let mut linter = Linter {
        is_library: args.library,
        ..Linter::default()
    };
    for path in &args.files {
        match path.is_dir() {
            true => linter.directory(path, out)?,
            false => linter.file(path)?,
        }
    }
    let (findings, playbooks) = (linter.findings, linter.playbooks);
    let files = playbooks + linter.tests;
    let errors = findings.iter().filter(|f| f.is_error()).count();
    out.value(&json!({ "valid": errors == 0, "files": files, "findings": findings }))?;
    print_findings(&findings, out)?;
    let files = many(playbooks, "playbook", "playbooks");
    match (errors, findings.len()) {
        (0, 0) => out.line(format!(
            "{files}, {}",
            out.paint(Style::Good, "no problems found")
        ))?,
        (errors, all) => out.line(format!(
            "{files}, {errors} errors, {} warnings",
            all - errors
        ))?,
    }
    Ok(ok_unless(errors > 0))
}

pub(super) fn print_findings(findings: &[Finding], out: &Out) -> Result<(), CliError> {
    for f in findings {
        let (style, word) = if f.is_error() {
            (Style::Bad, "error")
        } else {
            (Style::Warn, "warning")
        };
        let place = format!("{}:{}:{}", f.file, f.line, f.column);
        let place = out.paint(Style::Bold, &place);
        out.line(format!(
            "{place}: {}: {}",
            out.paint(style, word),
            out.paint(Style::Plain, &f.message)
        ))?;
        out.line(format!(
            "  {} {}",
            out.paint(Style::Dim, "fix:"),
            out.paint(Style::Plain, &f.instead)
        ))?;
    }
    Ok(())
}
