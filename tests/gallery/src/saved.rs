//! Maintains `result.tsv`, from which the build derives which playbooks are proven.

use super::options::Options;
use super::report::Report;

const HEADER: &str = "case\tmode\texpected\toutcome\tresult\tplaybook";

/// Replaces the row of a case and mode. A repeat by name does not hide an earlier failure.
pub(crate) fn add(options: &Options, report: &Report) -> Result<(), String> {
    if report.skipped.is_some() {
        return Ok(());
    }
    let path = options.cases.with_file_name("result.tsv");
    let old = std::fs::read_to_string(&path).unwrap_or_default();
    let key = format!("{}\t{}\t", report.name, report.contender());
    let (earlier, mut rows): (Vec<_>, Vec<_>) =
        old.lines().skip(1).partition(|row| row.starts_with(&key));
    let has_failed = earlier
        .iter()
        .any(|row| row.split('\t').nth(4) != Some("passed"));
    let result = match report.why {
        Some(_) => "failed",
        None if has_failed && !options.names.is_empty() => "passed when repeated",
        None => "passed",
    };
    let playbook = report
        .playbook
        .as_deref()
        .filter(|name| !name.is_empty())
        .unwrap_or("-");
    let row = format!(
        "{key}{}\t{}\t{result}\t{playbook}",
        report.expect.as_str(),
        report.outcome.as_str()
    );
    rows.push(&row);
    rows.retain(|row| {
        row.split('\t')
            .next()
            .is_some_and(|case| options.cases.join(case).exists())
    });
    rows.sort_unstable();
    std::fs::write(&path, format!("{HEADER}\n{}\n", rows.join("\n")))
        .map_err(|e| format!("cannot write {}: {e}", path.display()))
}
