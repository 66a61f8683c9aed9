//! Parses the output of a monitoring plugin: a summary, and performance data after a `|`.
//!
//! The Monitoring Plugins Development Guidelines ("Plugin Output for Nagios") define the format:
//! `DISK OK - free 40% | /=2643MB;5948;5958;0;5968`.

use hale_model::{Bounds, Harm, SeriesKind};

/// Further values of one run are dropped.
const MAX_VALUES: usize = 50;
const MAX_LABEL_BYTES: usize = 128;

/// The result of a plugin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Ok,
    Warning,
    Critical,
    Unknown,
}

impl State {
    /// Interprets an exit code. Other programs than plugins report only failure: they exit with 1
    /// without mentioning a warning, or with a code that plugins do not use, as `curl --fail` does.
    pub(crate) fn of(exit: Option<i32>, output: &str, is_silent: bool) -> Self {
        let is_plugin = || output.contains('|') || output.to_ascii_lowercase().contains("warn");
        match exit {
            Some(0) => Self::Ok,
            Some(1) if !is_silent && is_plugin() => Self::Warning,
            // A shell or wrapper exits with the last 2 codes if it cannot run the program.
            Some(3 | 126 | 127) | None => Self::Unknown,
            Some(_) => Self::Critical,
        }
    }
}

/// One value of the performance data.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Value {
    pub(crate) label: String,
    pub(crate) value: f64,
    pub(crate) kind: SeriesKind,
    pub(crate) bounds: Option<Bounds>,
    pub(crate) harm: Harm,
}

/// Returns the summary, the values, and the number of dropped values.
pub(crate) fn parse(text: &str) -> (String, Vec<Value>, usize) {
    let mut lines = text.lines();
    // Some programs print a separator line first.
    let has_text = |line: &&str| line.chars().any(char::is_alphanumeric);
    let first = lines.find(has_text).unwrap_or_default();
    let (line, mut data) = match first.split_once('|') {
        Some((line, data)) => (line, data.to_owned()),
        None => (first, String::new()),
    };
    // In multi-line output, more values follow the second `|`.
    if let Some((_, more)) = lines.collect::<Vec<_>>().join(" ").split_once('|') {
        data.push(' ');
        data.push_str(more);
    }
    let mut items = items(&data);
    // `U` says that the plugin could not determine the value.
    items.retain(|item| !item.ends_with("=U") && !item.contains("=U;"));
    let values: Vec<_> = items
        .iter()
        .filter_map(|i| value(i))
        .take(MAX_VALUES)
        .collect();
    let dropped = items.len() - values.len();
    (line.trim().to_owned(), values, dropped)
}

/// Returns the line of standard error with the error. Database clients echo the query first.
pub(crate) fn error_line(text: &str) -> Option<&str> {
    let is_error = |line: &&str| {
        let line = line.to_ascii_lowercase();
        line.contains("error") || line.contains("fatal")
    };
    text.lines().find(is_error).map(str::trim)
}

/// Splits at spaces, except those in single quotes or around `=`.
fn items(data: &str) -> Vec<String> {
    let mut is_quoted = false;
    let words = data.split(|c: char| {
        is_quoted ^= c == '\'';
        c.is_whitespace() && !is_quoted
    });
    let mut all: Vec<String> = vec![];
    for word in words.filter(|word| !word.is_empty()) {
        let is_value = word.starts_with(|c: char| c.is_ascii_digit() || "-.U".contains(c));
        match all.last_mut() {
            Some(last) if word.starts_with('=') || last.ends_with('=') && is_value => *last += word,
            _ => all.push(word.to_owned()),
        }
    }
    all
}

/// Splits a measurement into its number and its unit. A digit in the unit would belong to the number.
fn measurement(text: &str) -> Option<(f64, &str)> {
    let (number, unit) = text.split_at(text.rfind(|c: char| c.is_ascii_digit())? + 1);
    Some((number.parse().ok().filter(|v: &f64| v.is_finite())?, unit))
}

fn value(item: &str) -> Option<Value> {
    let (label, rest) = item.rsplit_once('=')?;
    if label.contains('=') && !label.starts_with('\'') {
        return None;
    }
    let label = label.trim_matches('\'').replace("''", "'");
    // The format has no thousands separator, so a comma is a locale's decimal mark.
    let rest = rest.trim_end_matches(',').replace(',', ".");
    let mut fields = rest.split(';');
    let (value, unit) = measurement(fields.next()?)?;
    let (warning, critical) = (fields.next(), fields.next());
    let number = |f: Option<&str>| {
        f.and_then(|f| f.parse::<f64>().ok())
            .filter(|v| v.is_finite())
    };
    let (min, max) = (number(fields.next()), number(fields.next()));
    let max = max.or((unit == "%").then_some(100.0));
    let min = min.unwrap_or(0.0);
    if label.is_empty() || label.len() > MAX_LABEL_BYTES {
        return None;
    }
    Some(Value {
        label,
        value,
        kind: if unit == "c" {
            SeriesKind::Counter
        } else {
            SeriesKind::Gauge
        },
        bounds: max.filter(|max| *max > min).map(|max| Bounds { min, max }),
        harm: harm(critical.or(warning).or(Some("")).unwrap_or_default()),
    })
}

/// Derives the unhealthy direction from a range: `80` and `0:80` alert above, `20:` below, and
/// `10:80` on both sides. Without a range, neither direction is unhealthy.
fn harm(range: &str) -> Harm {
    let range = range.trim();
    let is_number = |t: &str| t.parse::<f64>().is_ok();
    match range.split_once(':') {
        None if is_number(range) => Harm::High,
        Some((from, "")) if is_number(from) => Harm::Low,
        Some(("~" | "0", to)) if is_number(to) => Harm::High,
        Some((from, to)) if is_number(from) && is_number(to) => Harm::Both,
        _ => Harm::Neither,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_error_is_found_after_an_echoed_query() {
        let output = "--------------\nUPDATE orders SET n = 1\n--------------\n\n\
                    ERROR 1205 (HY000) at line 1: Lock wait timeout exceeded\n";
        assert!(error_line(output).is_some_and(|line| line.starts_with("ERROR 1205")));
        assert_eq!(error_line("curl: (7) Failed to connect"), None);
    }

    #[test]
    fn the_summary_and_the_values_are_parsed() {
        let (line, values, _) = parse(
            "DISK OK - free 40% | /=2643MB;5948;5958;0;5968 'my var'=40%;20:;10:\nmore\n| a=1c",
        );
        assert_eq!(line, "DISK OK - free 40%");
        let reported = values
            .iter()
            .map(|v| (v.label.as_str(), v.value, v.kind, v.harm));
        assert_eq!(
            reported.collect::<Vec<_>>(),
            [
                ("/", 2643.0, SeriesKind::Gauge, Harm::High),
                ("my var", 40.0, SeriesKind::Gauge, Harm::Low),
                ("a", 1.0, SeriesKind::Counter, Harm::Neither),
            ]
        );
        assert_eq!(
            values[0].bounds,
            Some(Bounds {
                min: 0.0,
                max: 5968.0
            })
        );
        assert_eq!(
            values[1].bounds,
            Some(Bounds {
                min: 0.0,
                max: 100.0
            })
        );
        assert_eq!(values[2].bounds, None);
    }

    #[test]
    fn invalid_values_are_skipped() {
        for bad in ["a", "a=", "=1", "a=U", "a=1e999", "| | |", "a=nan"] {
            assert_eq!(parse(&format!("OK|{bad}")).1, [], "{bad}");
        }
        assert_eq!(parse(""), (String::new(), vec![], 0));
    }

    #[test]
    fn a_number_is_read_whole_or_counted_as_dropped() {
        let text = "OK|time=0,734s;0,5:;;0;1,5 'a b' = 11.5% n=10events, big=1.234,5 a=1,b=2 u=U";
        let (_, values, dropped) = parse(text);
        let read: Vec<_> = values.iter().map(|v| (v.label.as_str(), v.value)).collect();
        assert_eq!(read, [("time", 0.734), ("a b", 11.5), ("n", 10.0)]);
        assert_eq!((values[0].bounds.map(|b| b.max), dropped), (Some(1.5), 2));
    }

    proptest! {
        #[test]
        fn any_text_can_be_read(text in "(.|\n){0,200}") {
            let (_, values, _) = parse(&text);
            prop_assert!(values.len() <= MAX_VALUES && values.iter().all(|v| v.value.is_finite()));
        }
    }
}
