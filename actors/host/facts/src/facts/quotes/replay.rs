//! Replays the recordings of first pages in `tests/detection`, and compares their score with the saved one.

use super::choice::{Logs, Output};
use flate2::read::GzDecoder;
use hale_model::Timestamp;
use hale_model::circumstances::MERELY_NEW;
use hale_monitor::{Input, Monitors};
use regex::RegexBuilder;
use serde::Deserialize;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

#[derive(Deserialize)]
struct Header {
    case: String,
    /// The pattern that a statement of the right cause matches.
    cause: String,
    /// The first lines of the host's logs that match it.
    logged: Vec<String>,
    page: Option<Page>,
}

#[derive(Deserialize)]
struct Page {
    written_at: Timestamp,
    service: Option<String>,
    headline: String,
    affects: Vec<String>,
    cause: Vec<String>,
    changes: Vec<String>,
}

#[derive(Deserialize)]
struct Line {
    at: i64,
    service: String,
    input: Option<Input>,
    logs: Option<Logs>,
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/detection")
}

/// Returns the page's statements, with the quotes that today's rules choose in place of the recorded ones.
fn replay(page: Page, lines: impl Iterator<Item = Line>) -> Vec<String> {
    let (monitors, mut quotes) = (RefCell::new(Monitors::default()), vec![]);
    for line in lines.take_while(|line| line.at <= page.written_at.as_millis()) {
        if let Some(input) = line.input {
            let now = Timestamp::from_millis(line.at);
            monitors.borrow_mut().take(now, &line.service, input);
        }

        // As in an incident, a reading without any quote erases none.
        let select = |own: &Output| own.select(monitors.borrow_mut().get_mut(&own.service));
        let logs = line.logs.filter(|_| Some(line.service) == page.service);
        let Some(logs) = logs else { continue };
        let chosen = logs.quotes(select);
        if !chosen.is_empty() || logs.evidence.is_some() {
            quotes = chosen.iter().map(ToString::to_string).collect();
        }
    }

    let is_quote = |line: &String| {
        let (_, rest) = line.split_once(' ').unwrap_or_default();
        ["logs: ", "logs, ", MERELY_NEW]
            .iter()
            .any(|verb| rest.starts_with(verb))
    };
    let measured = Vec::from_iter(page.cause.into_iter().filter(|line| !is_quote(line)));
    let headline = vec![page.headline];
    [headline, page.affects, measured, quotes, page.changes].concat()
}

#[test]
fn the_first_pages_get_their_saved_score() {
    let recordings = directory().join("recordings/pages").read_dir().unwrap();
    let mut table = "case\tin the logs\tin the first page\n".to_owned();
    let mut pages = String::new();
    for path in BTreeSet::from_iter(recordings.map(|entry| entry.unwrap().path())) {
        let file = GzDecoder::new(std::fs::File::open(path).unwrap());
        let mut lines = BufReader::new(file).lines().map(Result::unwrap);
        let header: Header = serde_json::from_str(&lines.next().unwrap()).unwrap();
        let lines = lines.map(|text| serde_json::from_str(&text).unwrap());
        let page = header.page.map(|page| replay(page, lines));

        let cause = RegexBuilder::new(&header.cause)
            .case_insensitive(true)
            .build();
        let cause = cause.unwrap();
        let word = |holds: bool| if holds { "yes" } else { "no" };
        let named = page.as_ref().map_or("no page", |page| {
            word(page.iter().any(|line| cause.is_match(line)))
        });
        let logged = word(!header.logged.is_empty());
        writeln!(table, "{}\t{logged}\t{named}", header.case).unwrap();
        writeln!(pages, "{}", header.case).unwrap();
        for line in page.into_iter().flatten() {
            writeln!(pages, "  {line}").unwrap();
        }
    }

    println!("{pages}");
    expect_test::expect_file![directory().join("pages.tsv")].assert_eq(&table);
}
