//! Prints the result of a verification: each check, who vouches for the log, and what is not proved.

use crate::cli::out::{Out, Style, ago, count, many};
use crate::cli::{Exit, ok_unless};
use hale_api::{ChainProblem, Verification};
use hale_audit::archive::Inspection;
use hale_audit::recovery::Cause;
use hale_audit::verify::{Basis, Check, RecoveryNote, Report, Scope};
use hale_model::HostName;
use hale_support::text::clean;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Returns the number of entries that link to their predecessor.
fn linked(report: &Report) -> u64 {
    let broken = report.faults.iter().filter(|f| f.check == Check::Chain);
    let broken: BTreeSet<u64> = broken.filter_map(|f| f.place.entry).collect();
    report.entries.saturating_sub(broken.len() as u64)
}

/// Returns the fields of the API's verification, and those that only the client has.
fn to_json(report: &Report, inspection: Option<&Inspection>) -> Value {
    let problems = report.faults.iter().map(|fault| ChainProblem {
        index: fault.place.entry,
        what: fault.to_string(),
    });
    let mut json = json!(Verification {
        valid: report.is_sound(),
        entries: report.entries,
        chain: linked(report),
        signatures: report.signatures,
        tip: report.tip,
        root: report.root,
        problems: problems.collect(),
    });
    let more = json!({
        "kinds": report.kinds,
        "roster": report.roster,
        "open_grants": report.open_grants,
        "recoveries": report.recoveries,
        "checkpoint": report.checkpoint,
        "fault_count": report.fault_count,
        "faults": report.faults,
        "scope": report.scope,
        "incident": report.incident,
        "quorum": report.assurance.basis != Basis::OneSigner,
        "assurance": report.assurance,
        "statement": report.is_sound().then(|| statement(report)),
        "notes": notes(report, inspection),
        "archive": inspection,
    });
    if let (Some(json), Value::Object(more)) = (json.as_object_mut(), more) {
        json.extend(more);
    }
    json
}

pub(super) fn print(
    report: &Report,
    source: &str,
    inspection: Option<&Inspection>,
    out: &Out,
) -> Exit {
    out.value(&to_json(report, inspection))?;
    let is_log_intact = report.failed.iter().all(|check| *check == Check::Archive);
    let verdict = match (report.is_sound(), is_log_intact) {
        (true, _) => out.paint(Style::Good, "Verified"),
        (false, true) => out.paint(
            Style::Bad,
            "The entries verify, but the archive was tampered with",
        ),
        (false, false) => out.paint(Style::Bad, "Verification failed"),
    };
    let entries = many(report.entries, "entry", "entries");
    let incident = report
        .incident
        .as_ref()
        .map(|id| format!(" of {id}"))
        .unwrap_or_default();
    out.wrapped(
        "",
        &format!("{verdict}: {entries}{incident} in {}", clean(source)),
    )?;
    for (check, label, finding) in checks(report, inspection) {
        let is_missing =
            check == Check::Checkpoint && report.scope == Scope::Log && report.checkpoint.is_none();
        let mark = match () {
            () if is_missing || !report.passes(check) => out.paint(Style::Bad, "FAIL"),
            () if check == Check::Quorum && report.assurance.basis == Basis::OneSigner => {
                out.paint(Style::Warn, "NONE")
            }
            () => out.paint(Style::Good, "PASS"),
        };
        out.wrapped(&format!("  {mark}  {label:<10}  "), &clean(&finding))?;
    }
    for note in notes(report, inspection) {
        out.wrapped(&out.paint(Style::Warn, "  NOTE  "), &clean(&note))?;
    }
    out.fact("tree root", &report.root.to_string())?;
    out.fact("head", &report.tip.to_string())?;
    for fault in &report.faults {
        out.wrapped(&out.paint(Style::Bad, "  ✗ "), &clean(&fault.to_string()))?;
    }
    let more = report
        .fault_count
        .saturating_sub(report.faults.len() as u64);
    if more > 0 {
        out.line(format!("  and {} more", count(more)))?;
    }
    match report.is_sound() {
        true => out.wrapped("", &clean(&statement(report)))?,
        false => {
            out.hint("Keep this copy as evidence and compare it with another node's export.")?
        }
    }
    Ok(ok_unless(!report.is_sound()))
}

fn checks(report: &Report, inspection: Option<&Inspection>) -> Vec<(Check, &'static str, String)> {
    let (all, is_whole) = (
        count(report.entries),
        matches!(report.scope, Scope::Log | Scope::Archive),
    );
    let mut checks = vec![(Check::Form, "format", "the file is well-formed".to_owned())];
    // A file that could not be read has nothing else to check.
    if report.entries == 0 && !report.passes(Check::Form) {
        return checks;
    }
    let chain = format!(
        "{} of {all} link to the previous entry",
        count(linked(report))
    );
    let members = format!(
        "only enrolled nodes sign ({})",
        many(report.roster.len() as u64, "key", "keys")
    );
    let leases = format!(
        "each lease is closed at most once, {} still open",
        report.open_grants.len()
    );
    let checkpoint = match &report.checkpoint {
        Some(c) => format!(
            "covers {} entries, signed by {}",
            count(c.size),
            c.signer.short()
        ),
        None if is_whole => "missing: the log may be truncated".into(),
        None => "includes every entry".into(),
    };
    let archive = inspection.map(|i| {
        format!(
            "{}, {} locked, {}, {}",
            many(i.segments, "segment", "segments"),
            count(i.locked),
            many(i.overwrites, "overwrite", "overwrites"),
            many(i.delete_markers, "delete marker", "delete markers")
        )
    });
    let optional = [
        (is_whole, Check::Chain, "hash chain", chain),
        (
            true,
            Check::Signature,
            "signatures",
            format!("{} of {all} are valid", count(report.signatures)),
        ),
        (
            report.scope != Scope::Extract,
            Check::Roster,
            "signers",
            members,
        ),
        (
            true,
            Check::Attribution,
            "hosts",
            "no host signs for another".into(),
        ),
        (is_whole, Check::Grants, "leases", leases),
        (
            report.scope != Scope::Archive,
            Check::Checkpoint,
            "checkpoint",
            checkpoint,
        ),
        (true, Check::Quorum, "quorum", quorum(report)),
        (
            false,
            Check::Since,
            "since",
            "the log extends the earlier checkpoint".into(),
        ),
        (
            archive.is_some(),
            Check::Archive,
            "archive",
            archive.unwrap_or_default(),
        ),
    ];
    let shown = optional
        .into_iter()
        .filter(|(applies, check, ..)| *applies || !report.passes(*check));
    checks.extend(shown.map(|(_, check, label, finding)| (check, label, finding)));
    checks
}

fn quorum(report: &Report) -> String {
    let assurance = &report.assurance;
    if assurance.cosigners.is_empty() {
        return "no checkpoint that a majority of the voters cosigned".into();
    }
    let hosts: Vec<_> = assurance.cosigners.iter().map(HostName::as_str).collect();
    let witnesses = assurance
        .witnesses
        .iter()
        .map(|name| format!(", witnessed by {name}"));
    format!(
        "{} of {} cosigned {}: {}{}",
        hosts.len(),
        many(assurance.voters as u64, "voter", "voters"),
        many(assurance.cosigned_entries, "entry", "entries"),
        hosts.join(", "),
        witnesses.collect::<String>()
    )
}

/// States what a sound result proves, and on whose word.
fn statement(report: &Report) -> String {
    let assurance = &report.assurance;
    let who = match assurance.basis {
        Basis::OneSigner => {
            let first = assurance.cosigned_entries;
            let part = if first == 0 {
                "this log".to_owned()
            } else {
                format!("the entries from {first} on")
            };
            return format!(
                "Only one signer vouches for {part}. Each entry is authentic, but the holder of any \
                 member's key could have removed entries, or replaced them with its own."
            );
        }
        Basis::ListedVoters => "The voters that this file itself lists",
        Basis::PinnedVoters if assurance.voter_changes == 0 => "The pinned voters",
        Basis::PinnedVoters => "The successors of the pinned voters",
    };
    let when = assurance
        .at
        .map(|at| format!("{at} ({})", ago(at)))
        .unwrap_or_default();
    let what = match report.scope {
        Scope::Log | Scope::Archive => {
            format!("that this is the whole log as of {when}. Later entries are not ruled out.")
        }
        Scope::Extract | Scope::Proof => format!(
            "that these entries were in the log at {when}. This does not prove that there are no others."
        ),
    };
    let caveat = match assurance.basis {
        Basis::ListedVoters => " A forger could list its own keys; pin the voters with --trust.",
        _ => "",
    };
    format!("{who} vouch {what}{caveat}")
}

/// Returns the facts that an auditor should ask about.
fn notes(report: &Report, inspection: Option<&Inspection>) -> Vec<String> {
    let (assurance, mut notes) = (
        &report.assurance,
        Vec::from_iter(report.recoveries.iter().map(recovery)),
    );
    notes.extend(assurance.new_origins.iter().map(|entry| {
        format!("entry {entry} starts a new origin, for which the earlier voters do not vouch.")
    }));
    let voters = assurance.fewest_voters.unwrap_or(assurance.voters);
    if voters == 1 && assurance.basis != Basis::OneSigner {
        notes.push("the trust rests on a set of 1 voter, so root on that host could have written another log.".into());
    }
    if let Some(size) = assurance.pinned_later {
        notes.push(format!(
            "this file is older than the trust file: the log has had at least {} entries.",
            count(size)
        ));
    }
    if report.unregistered_hosts > 0 {
        let entries = many(report.unregistered_hosts, "entry names", "entries name");
        notes.push(format!(
            "{entries} a host under which the signer is not enrolled, as after a rename."
        ));
    }
    let Some(inspection) = inspection else {
        return notes;
    };
    if let Some(until) = inspection.locked_until {
        notes.push(format!("the earliest COMPLIANCE lock ends at {until}."));
    }
    if inspection.locked < inspection.segments {
        let segments = many(
            inspection.segments - inspection.locked,
            "segment has",
            "segments have",
        );
        notes.push(format!(
            "{segments} no current lock that this reader can see, and could be deleted."
        ));
    }
    if inspection.superseded > 0 {
        let segments = many(inspection.superseded, "segment", "segments");
        notes.push(format!("{segments} of an earlier origin follow the point at which this log continues it; they may hold lost entries."));
    }
    if !inspection.other_folders.is_empty() {
        notes.push(format!(
            "the cluster has other origins, which --origin selects: {}.",
            inspection.other_folders.join(", ")
        ));
    }
    notes
}

fn recovery(note: &RecoveryNote) -> String {
    let how = match (note.cause, note.vouched) {
        (Cause::QuorumLost, _) => "the cluster lost its quorum and was recovered from",
        (Cause::Restored, true) => "the cluster was restored from a backup as",
        (Cause::Restored, false) => {
            "the cluster was restored from a backup with a key that no member signed for:"
        }
    };
    format!(
        "entry {}: {how} {} ({}) at {}; {} revoked. Entries that other nodes acknowledged but \
         that copy lacked are missing.",
        note.entry,
        note.node,
        note.host,
        note.at,
        many(note.lost, "key", "keys"),
    )
}
