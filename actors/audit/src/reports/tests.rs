use super::*;
use crate::record;
use crate::tests_support::{CosignedLog, at, key, report_of};
use crate::verify::{FileVerifier, Trust, Verifier};
use hale_model::{Fence, OutcomeStatus};
use serde_json::Value;

const HOSTILE: &str = "=cmd|<script>alert(1)</script>[x](javascript:1)";
const YEAR: Duration = Duration::from_secs(366 * 86_400);

/// A log with an approved run, and a failed one whose title is hostile.
fn log(voters: u8) -> CosignedLog {
    let mut log = CosignedLog::new(voters);
    log.approved_run(1, "inc_a", "ada");
    let mut failed = report_of(OutcomeStatus::Failed);
    failed.incident.title = HOSTILE.into();
    let change = serde_json::json!({
        "service": "shop", "at": "2026-02-12T11:25:00Z", "part": "configuration",
        "kind": "modified", "state": "unverified", "subject": "/etc/shop",
        "summary": "the shop was reconfigured", "diff": format!("+workers 0 {HOSTILE}"),
    });
    failed.incident.changes = vec![serde_json::from_value(change).unwrap()];
    failed.incident.host = "@SUM".parse().unwrap();
    let fence = log.begin(1, "inc_b");
    log.push(
        fence,
        record::sign(
            &record::of(&failed, key(1).node_id(), Some(Fence(fence))),
            &key(1),
        ),
    );
    log
}

fn report(log: &CosignedLog, framework: Framework, archives: Vec<ArchiveState>) -> Report {
    let mut verifier = Verifier::new(Trust::default());
    verifier.batch(log.entries.clone());
    verifier.note(&log.note().to_string());
    let context = Context {
        host: "db-1".parse().unwrap(),
        now: at(100),
        verification: verifier.finish(),
        pruned: 0,
        archives,
    };
    let mut collector = Collector::new(framework, None, None);
    log.entries.iter().for_each(|entry| collector.add(entry));
    let prove = |indexes: Vec<u64>| {
        let entries: Vec<_> = indexes
            .iter()
            .map(|i| log.entries[*i as usize].clone())
            .collect();
        let proof = log.prove(None, &entries);
        Ok::<_, ()>((entries, Some(proof)))
    };
    collector.finish(&context, prove).unwrap()
}

fn gaps(report: &Report, id: &str) -> Vec<&'static str> {
    let control = report.controls.iter().find(|c| c.id == id).unwrap();
    control.gaps.iter().map(|gap| gap.code).collect()
}

fn bucket(retention: Duration, lag_seconds: u64) -> Vec<ArchiveState> {
    vec![ArchiveState {
        destination: "s3://audit/hale".into(),
        entries: 5,
        lag: Duration::from_secs(lag_seconds),
        error: None,
        retention: Some(retention),
        deep_archive_after: Some(YEAR),
    }]
}

#[test]
fn gaps_follow_the_state_of_the_log_and_the_archive() {
    let soc2 = report(&log(3), Framework::Soc2, vec![]);
    assert_eq!(gaps(&soc2, "CC7.2"), ["no_archive"]);
    assert_eq!(
        gaps(&soc2, "CC8.1"),
        ["unverified_approvers", "failed_verifications"]
    );
    let retention = |archives| {
        gaps(
            &report(&log(3), Framework::Hipaa, archives),
            "164.316(b)(2)(i)",
        )
    };
    assert_eq!(retention(bucket(YEAR * 6, 5)), [""; 0]);
    assert_eq!(
        retention(bucket(YEAR, 500)),
        ["archive_behind", "short_retention"]
    );
    let mut refusing = bucket(YEAR * 6, 5);
    (refusing[0].entries, refusing[0].error) = (0, Some("no Object Lock".into()));
    assert_eq!(
        retention(refusing),
        ["archive_behind", "no_object_lock", "short_retention"]
    );
    let mut alone = log(1);
    assert_eq!(
        gaps(&report(&alone, Framework::PciDss, vec![]), "10.3.4"),
        ["single_voter"]
    );
    alone.entries[3].body[2] ^= 1;
    assert!(
        gaps(&report(&alone, Framework::PciDss, vec![]), "10.3.4")
            .contains(&"log_verification_failed")
    );
}

#[test]
fn the_proof_of_a_report_verifies_and_covers_every_reference() {
    let log = log(3);
    for framework in Framework::NAMES {
        let report = report(&log, framework.parse().unwrap(), vec![]);
        let json: Value = serde_json::from_slice(&report.render(Format::Json)).unwrap();
        let mut verifier = FileVerifier::new(Trust {
            file: Some(log.trust()),
            ..Trust::default()
        });
        verifier.feed(json["proof"].to_string().as_bytes());
        assert_eq!(verifier.finish().faults, []);
        let of_gaps = report
            .controls
            .iter()
            .flat_map(|c| &c.gaps)
            .flat_map(|g| &g.entries);
        for index in report
            .controls
            .iter()
            .flat_map(|c| &c.entries)
            .chain(of_gaps)
        {
            assert!(report.entry(*index).is_some() && report.proof_of(*index).is_some());
        }
    }
}

#[test]
fn text_from_the_log_stays_text_in_every_format() {
    let report = report(&log(3), Framework::Soc2, vec![]);
    let render = |format| String::from_utf8(report.render(format)).unwrap();
    let page = render(Format::Html);
    assert!(page.contains("&lt;script&gt;") && !page.contains("<script"));
    assert!(render(Format::Oscal).contains(r"\\<script\\>alert(1)\\</script\\>\\[x\\]"));
    let table = render(Format::Csv);
    let rows = ::csv::Reader::from_reader(table.as_bytes()).into_records();
    let cells: Vec<String> = rows
        .flat_map(|row| Vec::from_iter(row.unwrap().iter().map(str::to_owned)))
        .collect();
    assert!(cells.contains(&"'@SUM".to_owned()));
    assert!(
        !cells
            .iter()
            .any(|cell| cell.starts_with(['=', '+', '-', '@']))
    );
}

#[test]
fn every_oscal_reference_resolves_and_no_control_is_judged() {
    let text = report(&log(3), Framework::Hipaa, vec![]).render(Format::Oscal);
    let text = String::from_utf8(text).unwrap();
    let after = |marker: &'static str| {
        text.split(marker)
            .skip(1)
            .map(|rest| &rest[..36])
            .collect::<Vec<_>>()
    };
    let defined = after("\"uuid\": \"");
    let used = [after("\"href\": \"#"), after("\"observation-uuid\": \"")].concat();
    assert_eq!(
        std::collections::BTreeSet::from_iter(&defined).len(),
        defined.len()
    );
    assert!(used.len() > 5 && used.iter().all(|uuid| defined.contains(uuid)));
    assert!(
        text.contains("\"hipaa-164.312.b\"") && !text.contains("satisfied") && !text.contains("[]")
    );
}

#[test]
fn a_control_lists_the_newest_entries_and_counts_all() {
    let mut log = CosignedLog::new(1);
    (0..MAX_REFERENCES).for_each(|n| log.run(1, &format!("inc_{n}")));
    let report = report(&log, Framework::Hipaa, vec![]);
    let control = &report.controls[1];
    assert_eq!(
        (control.entry_count, control.entries.len()),
        (log.size(), MAX_REFERENCES)
    );
    assert_eq!(control.entries.last(), Some(&(log.size() - 1)));
}

#[test]
fn every_format_lists_the_changes_of_a_record() {
    let report = report(&log(3), Framework::Soc2, vec![]);
    for (format, has_diff) in [
        (Format::Html, true),
        (Format::Json, true),
        (Format::Csv, false),
        (Format::Oscal, false),
    ] {
        let text = String::from_utf8(report.render(format)).unwrap();
        assert!(text.contains("the shop was reconfigured"), "{text}");
        assert_eq!(text.contains("+workers 0"), has_diff, "{text}");
    }
}
