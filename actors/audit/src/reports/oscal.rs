//! A report as OSCAL assessment results. Evidence becomes observations and gaps become open risks.
//! There are no findings, because a finding states whether a control is satisfied.

use super::{Control, Report, pretty};
use base64::Engine as _;
use hale_model::Digest;
use serde_json::{Value, json};

const OSCAL_VERSION: &str = "1.1.3";
const NAMESPACE: &str = "urn:hale:audit";

/// Returns a version 4 UUID whose bits are derived from the report and a name.
fn uuid(report: &Report, name: &str) -> String {
    let seed = format!(
        "{} {} {} {name}",
        report.framework, report.generated_at, report.log.root
    );
    let hash = Digest::of(seed.as_bytes()).to_string();
    let hex = hash.trim_start_matches("sha256:");
    format!(
        "{}-{}-4{}-a{}-{}",
        &hex[..8],
        &hex[8..12],
        &hex[12..15],
        &hex[15..18],
        &hex[18..30]
    )
}

/// Returns an OSCAL token, such as `hipaa-164.312.b` for `164.312(b)`.
fn token(report: &Report, control: &Control) -> String {
    let id = control.id.replace('(', ".").replace(')', "");
    format!("{}-{}", report.framework, id.to_ascii_lowercase())
}

/// Escapes text for OSCAL's Markdown fields.
fn plain(text: &str) -> String {
    let escape = |c: char| {
        "\\`*_{}[]<>#!|~^&\""
            .contains(c)
            .then_some('\\')
            .into_iter()
            .chain([c])
    };
    text.chars().flat_map(escape).collect()
}

fn prop(name: &str, value: impl ToString) -> Value {
    json!({ "name": name, "ns": NAMESPACE, "value": value.to_string() })
}

/// Removes empty arrays and nulls, which OSCAL does not allow.
fn prune(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(prune),
        Value::Object(members) => {
            members.retain(|_, v| !v.is_null() && v.as_array().is_none_or(|a| !a.is_empty()));
            members.values_mut().for_each(prune);
        }
        _ => {}
    }
}

fn observation(report: &Report, control: &Control) -> Value {
    let proof = report
        .proof
        .as_ref()
        .map(|_| format!("#{}", uuid(report, "proof")));
    let entries = control
        .entries
        .iter()
        .filter_map(|index| report.entry(*index));
    let evidence = entries.map(|e| {
        json!({
            "href": proof,
            "description": plain(&format!("Entry {}: {}", e.index, e.line())),
            "props": [prop("entry-index", e.index), prop("entry-hash", e.hash)],
        })
    });
    json!({
        "uuid": uuid(report, control.id),
        "title": format!("{} {}", control.id, control.title),
        "description": plain(&control.evidence.join(" ")),
        "props": [prop("control-id", token(report, control)), prop("entry-count", control.entry_count)],
        "methods": ["EXAMINE"],
        "relevant-evidence": evidence.collect::<Vec<_>>(),
        "collected": report.generated_at,
    })
}

fn risks(report: &Report, control: &Control) -> Vec<Value> {
    let risks = control.gaps.iter().enumerate().map(|(n, gap)| {
        let entries = gap.entries.iter().map(|index| prop("entry-index", index));
        json!({
            "uuid": uuid(report, &format!("{} gap {n}", control.id)),
            "title": format!("Gap in the evidence for {}", control.id),
            "description": plain(&gap.text),
            "statement": format!("The evidence for {} is weaker because of this gap.", control.id),
            "props": Vec::from_iter([prop("gap", gap.code)].into_iter().chain(entries)),
            "status": "open",
            "related-observations": [{ "observation-uuid": uuid(report, control.id) }],
        })
    });
    risks.collect()
}

pub(super) fn document(report: &Report) -> Value {
    let title = format!("Evidence for {}", report.title);
    let controls = || report.controls.iter();
    let plan = json!({
        "uuid": uuid(report, "plan"),
        "title": "No assessment plan",
        "description": "Hale collected this evidence without an assessment plan. Replace this reference with yours.",
    });
    let proof = report.proof.as_ref().map(|proof| {
        json!({
            "uuid": uuid(report, "proof"),
            "title": "Proof of the audit log entries",
            "description": "Decode this file and run `hale audit verify proof.json --trust FILE`.",
            "base64": {
                "filename": "proof.json",
                "media-type": "application/json",
                "value": base64::engine::general_purpose::STANDARD.encode(pretty(proof)),
            },
        })
    });
    let first_entry = report.entries.iter().filter_map(|e| e.at).min();
    let mut document = json!({ "assessment-results": {
        "uuid": uuid(report, "document"),
        "metadata": {
            "title": title,
            "last-modified": report.generated_at,
            "version": report.generated_at,
            "oscal-version": OSCAL_VERSION,
            "remarks": report.disclaimer,
        },
        "import-ap": { "href": format!("#{}", uuid(report, "plan")) },
        "results": [{
            "uuid": uuid(report, "result"),
            "title": title,
            "description": report.disclaimer,
            "start": report.from.or(first_entry).unwrap_or(report.until),
            "end": report.until,
            "reviewed-controls": { "control-selections": [{
                "include-controls": Vec::from_iter(controls().map(|c| json!({ "control-id": token(report, c) }))),
            }] },
            "observations": Vec::from_iter(controls().map(|c| observation(report, c))),
            "risks": Vec::from_iter(controls().flat_map(|c| risks(report, c))),
        }],
        "back-matter": { "resources": Vec::from_iter([plan].into_iter().chain(proof)) },
    } });
    prune(&mut document);
    document
}
