//! Generates `docs/thresholds.md` from `thresholds.txt` and the constants that it names.
//!
//! In that template, a line `@ PATH` selects a source file, and `{NAME}` stands for one of its
//! constants. `{NAME:percent}` prints a share, and `{NAME:bytes}` a size.

use crate::sources::{read, root};
use regex::{Captures, Regex};
use std::fs;

const TEMPLATE: &str = "tests/repo/thresholds.txt";
const PAGE: &str = "docs/thresholds.md";
/// Starts the table whose rows a test of `hale-monitor` writes.
const MONITOR_HEAD: &str = "| Observation |";

const HOUR: f64 = 3600.0;
const DAY: f64 = 24.0 * HOUR;
/// Each unit with its size, and the smallest value that is printed in it.
const TIME_UNITS: [(&str, f64, f64); 3] = [
    ("days", DAY, 2.0 * DAY),
    ("h", HOUR, HOUR),
    ("min", 60.0, 60.0),
];

/// Evaluates a number, a product or a left shift, such as `30 * 86_400` or `8 << 20`.
fn evaluate(expression: &str) -> Option<f64> {
    if let Some((base, bits)) = expression.split_once("<<") {
        return Some(evaluate(base)? * evaluate(bits)?.exp2());
    }
    let number = |factor: &str| factor.trim().replace('_', "").parse::<f64>().ok();
    expression.split('*').map(number).product()
}

fn with_separators(number: f64) -> String {
    let mut text = number.to_string();
    let mut end = text.find('.').unwrap_or(text.len());
    while end > 3 {
        end -= 3;
        text.insert(end, ',');
    }
    text
}

fn duration(seconds: f64) -> String {
    let fitting = TIME_UNITS
        .iter()
        .find(|(_, size, min)| seconds >= *min && seconds % size == 0.0);
    match fitting {
        Some((unit, size, _)) => format!("{} {unit}", seconds / size),
        None => format!("{seconds} s"),
    }
}

/// Formats a constant's expression, or returns `None` if it cannot be evaluated.
fn human(expression: &str, unit: Option<&str>) -> Option<String> {
    if let Some((function, argument)) = expression.split_once('(') {
        let count = evaluate(argument.strip_suffix(')')?)?;
        return match function.trim_start_matches("Duration::from_") {
            "millis" => Some(duration(count / 1000.0)),
            "secs" => Some(duration(count)),
            "mins" => Some(duration(count * 60.0)),
            "hours" => Some(duration(count * HOUR)),
            _ => None,
        };
    }

    let value = evaluate(expression)?;
    match unit {
        None => Some(with_separators(value)),
        Some("percent") => Some(format!("{} %", (value * 100.0).round())),
        Some("bytes") => Some(format!("{} MiB", value / f64::from(1 << 20))),
        Some(_) => None,
    }
}

fn constant(source: &str, name: &str, unit: Option<&str>) -> Option<String> {
    let (_, declaration) = source.split_once(&format!("const {name}:"))?;
    let (_, rest) = declaration.split_once('=')?;
    let (expression, _) = rest.split_once(';')?;
    human(expression.trim(), unit)
}

/// Fills in the template, and keeps the monitor's table as the current page has it.
fn render(template: &str, current: &str) -> String {
    let placeholder = Regex::new(r"\{([A-Z_]+)(?::(\w+))?\}").unwrap();
    let (mut path, mut source) = ("", String::new());
    let mut page = String::new();

    for line in template.lines() {
        if let Some(selected) = line.strip_prefix("@ ") {
            path = selected;
            source = fs::read_to_string(root().join(path)).unwrap_or_default();
        } else if line == MONITOR_HEAD {
            let rows = current.lines().skip_while(|l| !l.starts_with(MONITOR_HEAD));
            for row in rows.take_while(|row| !row.is_empty()) {
                page += row;
                page.push('\n');
            }
        } else {
            page += &placeholder.replace_all(line, |found: &Captures<'_>| {
                let value = constant(&source, &found[1], found.get(2).map(|unit| unit.as_str()));
                assert!(
                    value.is_some(),
                    "failed to evaluate {} in {path}; correct {TEMPLATE}",
                    &found[0]
                );
                value.unwrap()
            });
            page.push('\n');
        }
    }
    page
}

#[test]
fn values_are_printed_in_human_units() {
    for (expression, unit, expected) in [
        ("Duration::from_millis(1500)", None, Some("1.5 s")),
        ("secs(90)", None, Some("90 s")),
        ("Duration::from_secs(600)", None, Some("10 min")),
        ("Duration::from_secs(86_400)", None, Some("24 h")),
        ("Duration::from_hours(7 * 24)", None, Some("7 days")),
        ("120_000", None, Some("120,000")),
        ("0.05", Some("percent"), Some("5 %")),
        ("8 << 20", Some("bytes"), Some("8 MiB")),
        ("OTHER + 1", None, None),
    ] {
        assert_eq!(human(expression, unit).as_deref(), expected);
    }
}

#[test]
fn the_manual_has_the_thresholds_of_the_source() {
    let path = root().join(PAGE);
    let current = read(&path);
    let page = render(&read(&root().join(TEMPLATE)), &current);
    if page == current {
        return;
    }

    assert!(
        std::env::var_os("UPDATE_EXPECT").is_some(),
        "{PAGE} is out of date; run `UPDATE_EXPECT=1 cargo t --test repo thresholds`"
    );
    fs::write(path, page).unwrap();
}
