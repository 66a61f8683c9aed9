//! Rewrites the names of collected series so that `promtool check metrics` accepts them.
//!
//! A sender chooses these names, so nothing here changes a value or guesses what a unit means.

use super::{Family, Kind};

/// Endings that only counters, histograms and summaries may have.
const TYPED_ENDINGS: &[&str] = &["total", "count", "sum", "bucket"];
/// Labels that only histograms and summaries may have.
const TYPED_LABELS: &[&str] = &["le", "quantile"];
const TYPE_NAMES: &str = "counter gauge histogram summary";
const ABBREVIATIONS: &str = "s ms us ns sec b kb mb gb tb pb m h d";
const BASE_UNITS: &str = "amperes bytes celsius grams joules kelvin meters metres seconds volts";
const OTHER_UNITS: &str = "minutes hours days weeks kelvins fahrenheit rankine inches yards miles bits calories pounds ounces";
const UNIT_PREFIXES: &str = "pico nano micro milli centi deci deca hecto kilo kibi mega mebi mibi giga gibi tera tebi peta pebi";

/// Returns the family with a conventional name after `prefix`, and conventional label names.
pub(super) fn apply(prefix: &str, mut family: Family) -> Family {
    let own = family.name.strip_prefix(prefix).unwrap_or(&family.name);
    family.name = format!("{prefix}{}", name(own, family.kind));
    for (label, _) in family.points.iter_mut().flat_map(|p| &mut p.labels) {
        if label.contains(|c: char| c.is_ascii_uppercase()) {
            *label = snake_case(label);
        }
        if TYPED_LABELS.contains(&label.as_str()) {
            label.insert_str(0, "label_");
        }
    }
    family
}

fn name(text: &str, kind: Kind) -> String {
    let text = snake_case(text);
    let mut words: Vec<String> = Vec::new();
    for word in text.split(['_', ':']) {
        let mut word = word.to_owned();
        // Joining can produce another reserved word: `k_b`.
        while is_reserved(&word) {
            word.insert_str(0, &words.pop().unwrap_or_else(|| "value".into()));
        }
        words.push(word);
    }
    let is_typed = |word: &String| TYPED_ENDINGS.contains(&word.as_str());
    if kind == Kind::Gauge && words.last().is_some_and(is_typed) {
        words.push("value".into());
    }
    words.join("_")
}

/// Returns whether a word names a metric type, or a unit other than a base unit.
fn is_reserved(word: &str) -> bool {
    let is_in = |list: &str, word: &str| list.split(' ').any(|known| known == word);
    let mut units = UNIT_PREFIXES
        .split(' ')
        .filter_map(|prefix| word.strip_prefix(prefix));
    let lists = [TYPE_NAMES, ABBREVIATIONS, OTHER_UNITS];
    lists.iter().any(|list| is_in(list, word))
        || units.any(|unit| is_in(BASE_UNITS, unit) || is_in(OTHER_UNITS, unit))
}

fn snake_case(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut follows_lowercase = false;
    for c in text.chars() {
        if follows_lowercase && c.is_ascii_uppercase() {
            out.push('_');
        }
        follows_lowercase = c.is_ascii_lowercase();
        out.push(c.to_ascii_lowercase());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unconventional_names_change() {
        for (kind, text, expected) in [
            (Kind::Gauge, "load_average_1m", "load_average_1m"),
            (Kind::Gauge, "memory_total_bytes", "memory_total_bytes"),
            (Kind::Counter, "lat_count_total", "lat_count_total"),
            (Kind::Gauge, "process_count", "process_count_value"),
            (Kind::Gauge, "MemAvailable_bytes", "mem_available_bytes"),
            (Kind::Gauge, "job:errors:rate5m", "job_errors_rate5m"),
            (Kind::Gauge, "latency_ms_p95", "latencyms_p95"),
            (Kind::Counter, "sent_kilobits_total", "sentkilobits_total"),
            (Kind::Gauge, "size_k_b", "sizekb"),
            (Kind::Gauge, "days_left", "valuedays_left"),
        ] {
            assert_eq!(name(text, kind), expected);
        }
    }
}
