//! Makes a record representable in canonical JSON and small enough for the audit log.

use hale_model::canonical;
use hale_model::execution::{LogLine, StepStatus};
use hale_model::record::Record;
use serde_json::Value;

/// Beyond this, a JSON number is no longer exact in every reader (RFC 7493 section 2.2).
const MAX_EXACT: u64 = 1 << 53;
/// The maximum nesting of a step's result. JSON parsers commonly stop at 128.
const MAX_DEPTH: usize = 32;

/// The bytes per string and items per list to try, in order. The last one always fits.
const LIMITS: [(usize, usize); 5] = [
    (16_384, 200),
    (4_096, 100),
    (1_024, 50),
    (512, 20),
    (128, 6),
];

/// Replaces integers beyond 2^53 with strings, and nesting beyond [`MAX_DEPTH`] with a note.
pub(super) fn make_representable(record: &mut Record) {
    for line in logs(record).into_iter().flatten() {
        representable(&mut line.result, 0);
    }
}

fn representable(value: &mut Value, depth: usize) {
    match value {
        Value::Array(_) | Value::Object(_) if depth >= MAX_DEPTH => {
            *value = Value::from("(omitted: nested too deeply)");
        }
        Value::Array(items) => items.iter_mut().for_each(|v| representable(v, depth + 1)),
        Value::Object(map) => map.values_mut().for_each(|v| representable(v, depth + 1)),
        Value::Number(n) => {
            let whole = n.as_u64().or_else(|| n.as_i64().map(i64::unsigned_abs));
            if whole.is_some_and(|w| w > MAX_EXACT) {
                *value = Value::from(n.to_string());
            }
        }
        _ => {}
    }
}

fn logs(record: &mut Record) -> [&mut Vec<LogLine>; 4] {
    [
        &mut record.pre_check_log,
        &mut record.execution_log,
        &mut record.verification_log,
        &mut record.rollback_log,
    ]
}

/// Returns the record's canonical bytes, shortened to at most `limit`.
pub(super) fn within(record: &Record, limit: usize) -> Vec<u8> {
    let mut bytes = vec![];
    for (max_bytes, max_items) in LIMITS {
        let mut smaller = record.clone();
        shorten(&mut smaller, max_bytes, max_items);
        bytes = canonical::to_bytes(&smaller).unwrap_or_default();
        if !bytes.is_empty() && bytes.len() <= limit {
            return bytes;
        }
    }
    bytes
}

fn shorten(record: &mut Record, max_bytes: usize, max_items: usize) {
    for log in logs(record) {
        for line in log.iter_mut() {
            for text in [&mut line.step, &mut line.kind, &mut line.message] {
                shorten_text(text, max_bytes);
            }
            let size = line.result.to_string().len();
            if size > max_bytes {
                let mut text = line.result.to_string();
                shorten_text(&mut text, max_bytes);
                line.result = Value::from(text);
            }
        }
        shorten_log(log, max_items);
    }
    let about = &mut record.incident_context;
    about.anomalies.truncate(max_items);
    shorten_list(&mut about.events, max_items);
    shorten_list(&mut about.top_consumers, max_items);
    let tags = std::mem::take(&mut about.tags);
    let all = tags.len();
    about.tags = tags
        .into_iter()
        .filter(|(k, _)| k.len() <= max_bytes)
        .take(max_items)
        .collect();
    if about.tags.len() < all {
        let omitted = all - about.tags.len();
        about
            .tags
            .insert("hale_tags_left_out".into(), omitted.to_string());
    }
    let texts = about.events.iter_mut().chain(&mut about.top_consumers);
    let texts = texts.chain(about.tags.values_mut()).chain([
        &mut about.environment,
        &mut about.title,
        &mut record.decision.decision_rationale,
        &mut record.outcome.reason,
    ]);
    let names = record
        .decision
        .playbook_version
        .iter_mut()
        .chain(&mut record.decision.approved_by);
    let texts = texts.chain(names);
    texts.for_each(|t| shorten_text(t, max_bytes));
}

/// Omits the middle of a log, because its start and end are the most informative.
fn shorten_log(log: &mut Vec<LogLine>, max_len: usize) {
    if log.len() <= max_len {
        return;
    }
    let (head, tail) = (max_len / 2, max_len - max_len / 2);
    let omitted = log.len() - head - tail;
    let note = LogLine {
        step: "left_out".into(),
        kind: "note".into(),
        at: log[head].at,
        duration_ms: 0,
        status: StepStatus::Skipped,
        result: Value::Null,
        message: format!("{omitted} lines omitted: the record exceeded the size limit"),
        attempts: 0,
    };
    log.splice(head..head + omitted, [note]);
}

fn shorten_list(list: &mut Vec<String>, max_len: usize) {
    if list.len() > max_len {
        let omitted = list.len() - max_len;
        list.truncate(max_len);
        list.push(format!("({omitted} more omitted)"));
    }
}

/// Omits the middle of a string, at character boundaries.
fn shorten_text(text: &mut String, max_len: usize) {
    if text.len() <= max_len {
        return;
    }
    let head = text.floor_char_boundary(max_len / 2);
    let tail = text.ceil_char_boundary(text.len() - max_len / 2);
    let note = format!("… ({} bytes omitted) …", tail - head);
    text.replace_range(head..tail, &note);
}
