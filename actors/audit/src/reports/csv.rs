//! A report as one table. `type` is `notice`, `evidence`, `gap`, `entry` or `gap_entry`.

use super::Report;
use std::iter::repeat;

const COLUMNS: [&str; 11] = [
    "framework",
    "control",
    "control_title",
    "type",
    "text",
    "entry",
    "time",
    "kind",
    "host",
    "hash",
    "proof",
];

/// Prefixes text that a spreadsheet would evaluate as a formula.
fn as_text(cell: &str) -> String {
    match cell.trim_start().starts_with(['=', '+', '-', '@']) {
        true => format!("'{cell}"),
        false => cell.to_owned(),
    }
}

pub(super) fn render(report: &Report) -> Vec<u8> {
    let mut writer = ::csv::Writer::from_writer(vec![]);
    let mut write = |cells: &[&str]| {
        let padded = cells
            .iter()
            .copied()
            .chain([""; COLUMNS.len()])
            .take(COLUMNS.len());
        // Every row has the same length, and a vector accepts every write.
        let _ = writer.write_record(padded.map(as_text));
    };
    write(&COLUMNS);
    write(&[report.framework, "", "", "notice", report.disclaimer]);
    for control in &report.controls {
        let mut row = |kind: &str, rest: &[&str]| {
            write(&[&[report.framework, control.id, control.title, kind], rest].concat());
        };
        let (listed, all) = (control.entries.len() as u64, control.entry_count);
        if listed < all {
            row(
                "notice",
                &[&format!("The newest {listed} of {all} entries are listed.")],
            );
        }
        control
            .evidence
            .iter()
            .for_each(|text| row("evidence", &[text]));
        control.gaps.iter().for_each(|gap| row("gap", &[&gap.text]));
        let own = repeat("entry").zip(&control.entries);
        let of_gaps = control.gaps.iter().flat_map(|gap| &gap.entries);
        for (kind, index) in own.chain(repeat("gap_entry").zip(of_gaps)) {
            let Some(e) = report.entry(*index) else {
                continue;
            };
            let time = e.at.map(|at| at.to_string()).unwrap_or_default();
            let (host, proof) = (
                e.host.as_deref().unwrap_or(""),
                report.proof_of(*index).unwrap_or(""),
            );
            row(
                kind,
                &[
                    &e.line(),
                    &index.to_string(),
                    &time,
                    e.kind.as_str(),
                    host,
                    &e.hash.to_string(),
                    proof,
                ],
            );
        }
    }
    writer.into_inner().unwrap_or_default()
}
