//! Replays the recordings of `tests/detection`, and compares the score with the saved one.

use flate2::read::GzDecoder;
use hale_model::Timestamp;
use hale_monitor::{Input, Monitors, Source};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A client's result is known only every few seconds, and a fault may be reported as it ends.
const MARGIN: Duration = Duration::from_secs(15);

#[derive(Deserialize)]
struct Header {
    case: String,
    outages: Vec<Outage>,
}

#[derive(Deserialize)]
struct Outage {
    from: i64,
    until: Option<i64>,
    fault: Option<i64>,
}

#[derive(Deserialize)]
struct Line {
    at: i64,
    service: String,
    /// A line with the logs for a page has none.
    input: Option<Input>,
}

#[derive(Default)]
struct Score {
    /// For each outage, the seconds after which each source first confirmed it.
    outages: Vec<BTreeMap<Source, i64>>,
    false_pages: Vec<String>,
}

impl Outage {
    fn includes(&self, at: Timestamp) -> bool {
        let began = self.fault.unwrap_or(self.from).min(self.from);
        at.as_millis() >= began
            && self
                .until
                .is_none_or(|until| at.minus(MARGIN).as_millis() <= until)
    }
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/detection")
}

fn recordings() -> BTreeSet<PathBuf> {
    let list = |path: PathBuf| path.read_dir().unwrap().map(|entry| entry.unwrap().path());

    // The suite `pages` ends at the first page, and has no client's results.
    list(directory().join("recordings"))
        .filter(|suite| !suite.ends_with("pages"))
        .flat_map(list)
        .collect()
}

/// Plays one recording. With `HALE_TRACE=CASE`, it prints each change of that case's findings.
fn replay(path: &Path) -> (String, Score) {
    let file = GzDecoder::new(std::fs::File::open(path).unwrap());
    let mut lines = BufReader::new(file).lines().map(Result::unwrap);
    let header: Header = serde_json::from_str(&lines.next().unwrap()).unwrap();
    let is_traced = std::env::var("HALE_TRACE").is_ok_and(|case| case == header.case);

    let mut score = Score::default();
    score.outages.resize(header.outages.len(), BTreeMap::new());
    let mut monitors = Monitors::default();
    let mut states = BTreeMap::new();
    for text in lines {
        let line: Line = serde_json::from_str(&text).unwrap_or_else(|e| panic!("{e}: {text}"));
        let now = Timestamp::from_millis(line.at);
        let Some(input) = line.input else { continue };
        monitors.take(now, &line.service, input);

        let mut findings = monitors.report(now, &line.service).findings;
        findings.retain(|one| !matches!(one.source, Source::Stopped | Source::Transition));
        let state = Vec::from_iter(findings.iter().map(|one| (one.source, one.is_confirmed)));
        let before = states
            .insert(line.service.clone(), state.clone())
            .unwrap_or_default();
        if is_traced && before != state {
            eprintln!("{now} {}: {findings:#?}", line.service);
        }

        let confirmed = Vec::from_iter(findings.iter().filter(|one| one.is_confirmed));
        let was_failing = before.iter().any(|(_, is_confirmed)| *is_confirmed);
        match header
            .outages
            .iter()
            .position(|outage| outage.includes(now))
        {
            Some(at) => {
                let delay = (line.at - header.outages[at].from).max(0) / 1000;
                for finding in confirmed {
                    score.outages[at].entry(finding.source).or_insert(delay);
                }
            }
            None if was_failing => {}
            None => {
                let text = |one: &&hale_monitor::Finding| {
                    format!("{}: {}", line.service, one.failure.message)
                };
                score.false_pages.extend(confirmed.first().map(text));
            }
        }
    }
    (header.case, score)
}

#[test]
fn the_recordings_get_their_saved_score_and_no_quiet_one_pages() {
    let mut table = "case\toutages\tmissed\tdelay\tfalse pages\tsources\n".to_owned();
    let mut false_pages = vec![];
    for (case, score) in recordings().iter().map(|path| replay(path)) {
        let first = score
            .outages
            .iter()
            .filter_map(|sources| sources.values().min());
        let delays = Vec::from_iter(first.map(i64::to_string));
        let sources = score.outages.iter().flat_map(BTreeMap::keys);
        let sources = Vec::from_iter(sources.map(|source| format!("{source:?}")));
        let [delay, sources] = [&delays, &sources].map(|all| match all.is_empty() {
            true => "-".to_owned(),
            false => all.join(" "),
        });

        let (count, wrong) = (score.outages.len(), score.false_pages.len());
        let missed = count - delays.len();
        writeln!(
            table,
            "{case}\t{count}\t{missed}\t{delay}\t{wrong}\t{sources}"
        )
        .unwrap();
        if case.starts_with("quiet/") {
            false_pages.extend(
                score
                    .false_pages
                    .iter()
                    .map(|page| format!("{case}: {page}")),
            );
        }
    }

    expect_test::expect_file![directory().join("score.tsv")].assert_eq(&table);
    assert_eq!(false_pages, [""; 0]);
}
