//! Damaged input. `tests/e2e/cli/import.rs` compares the results for the intact samples.

use crate::{Error, Format, Host, Options, import};
use hale_config::Config;
use std::fs;

const SAMPLES: [(Format, &str); 5] = [
    (Format::Monit, include_str!("../samples/monit/conf.d/shop")),
    (
        Format::Monit,
        include_str!("../samples/monit/conf.d/others"),
    ),
    (
        Format::Nrpe,
        include_str!("../samples/nrpe/nrpe.d/local.cfg"),
    ),
    (Format::Consul, include_str!("../samples/consul/agent.hcl")),
    (
        Format::Consul,
        include_str!("../samples/consul/checks.json"),
    ),
];

fn convert(format: Format, text: &str) -> Result<String, Error> {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("sample");
    fs::write(&file, text.replace("SELF", &file.to_string_lossy())).unwrap();

    let host = Host::of(Config::default(), &[], vec![]);
    let report = import(&[(format, vec![file])], &host, Options::default())?;
    Ok(report.to_toml())
}

#[test]
fn a_damaged_file_gives_a_valid_configuration_or_a_syntax_error() {
    for (format, text) in SAMPLES {
        for (at, _) in text.match_indices([' ', '"', '\n']).step_by(3) {
            let (before, after) = text.split_at(at);
            for damaged in [before.to_owned(), format!("{before}ü\u{1b}{}", &after[1..])] {
                match convert(format, &damaged) {
                    Ok(toml) => assert!(!toml.contains('\u{1b}'), "{damaged}"),
                    Err(error) => {
                        assert!(matches!(error, Error::Syntax { .. }), "{error}: {damaged}")
                    }
                }
            }
        }
    }
}

#[test]
fn windows_line_ends_and_a_byte_order_mark_change_nothing() {
    let without_paths = |toml: String| {
        let lines = toml.lines().filter(|line| !line.starts_with('#'));
        Vec::from_iter(lines.map(str::to_owned))
    };
    for (format, text) in SAMPLES {
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let [plain, saved] =
            [text, &saved].map(|text| without_paths(convert(format, text).unwrap()));
        assert_eq!(plain, saved);
    }
}

#[test]
fn a_file_with_old_macintosh_line_ends_is_not_taken_for_one_comment() {
    let result = convert(
        Format::Monit,
        "# shop\rcheck process shop pidfile /run/shop.pid\r",
    );
    assert!(matches!(result, Err(Error::Syntax { .. })));
}

#[test]
fn loops_and_deep_nesting_are_errors() {
    let result = convert(Format::Monit, "include SELF");
    assert!(matches!(result, Err(Error::Loop(_))));
    let result = convert(Format::Nrpe, "include=SELF");
    assert!(matches!(result, Err(Error::Loop(_))));
    for opening in ["[", "{a=", "\"a\" "] {
        let result = convert(
            Format::Consul,
            &format!("a = {{ a {}", opening.repeat(100_000)),
        );
        assert!(matches!(result, Err(Error::Syntax { .. })));
    }
}

#[test]
fn checks_beyond_the_limit_are_named() {
    let command = |n| format!("command[check_{n}]=/usr/local/bin/check {n}\n");
    let toml = convert(Format::Nrpe, &String::from_iter((0..101).map(command))).unwrap();
    assert_eq!(toml.matches("[[telemetry.checks]]").count(), 100);
    assert!(toml.contains(":101: command[check_100]"), "{toml}");
}
