//! Replays the decisions in `tests/decisions/` against its table.

use flate2::read::GzDecoder;
use hale_decision::catalogue::Entry;
use hale_decision::embed::Embedder;
use hale_decision::ranking::Ranker;
use hale_decision::recording::{Recording, Verdict};
use hale_model::cause::Kind;
use hale_model::{Level, Route, Urgency};
use hale_playbooks::Header;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

fn in_tests(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../tests")
        .join(path)
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut all = Vec::from_iter(paths.flat_map(|path| match path.is_dir() {
        true => files(&path),
        false => vec![path],
    }));
    all.sort();
    all
}

fn read(case: &str) -> Vec<Recording> {
    let file = File::open(in_tests(&format!("decisions/{case}.jsonl.gz"))).unwrap();
    let text = std::io::read_to_string(GzDecoder::new(file)).unwrap();
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{case}: {e}"));
    text.lines().map(parse).collect()
}

/// Indexes the default library and further playbooks, in the order of a node.
fn ranker(custom: &[PathBuf]) -> Arc<Ranker> {
    ranker_with(custom.iter().map(|path| header(path)))
}

fn header(path: &Path) -> Header {
    Header::from(&hale_playbooks::parse("", &fs::read_to_string(path).unwrap()).unwrap())
}

fn ranker_with(custom: impl Iterator<Item = Header>) -> Arc<Ranker> {
    let mut headers = hale_playbooks::built_in_headers();
    headers.extend(custom);
    headers.sort_by(|a, b| a.name.cmp(&b.name));
    let entries = headers.into_iter().map(|header| Entry {
        is_ranked: header.is_ranked_by_default(),
        ..header.into()
    });
    Arc::new(Ranker::build(
        Embedder::embedded().unwrap(),
        entries.collect(),
    ))
}

/// Returns the playbook files that a gallery case brings along.
fn custom_playbooks(case: &str) -> Vec<PathBuf> {
    let name = case
        .trim_start_matches("gallery/")
        .split('.')
        .next()
        .unwrap();
    files(&in_tests(&format!("gallery/cases/{name}/playbooks")))
}

fn columns(verdict: &Verdict) -> [String; 3] {
    let cause = Some(verdict.cause.as_str()).filter(|cause| !cause.is_empty());
    let playbook = verdict.playbook.as_ref().map(|name| name.as_str());
    let route = format!("{:?}", verdict.route).to_lowercase();
    [
        cause.unwrap_or("-").into(),
        playbook.unwrap_or("-").into(),
        route,
    ]
}

fn row(case: &str, recording: &Recording, ranker: &Arc<Ranker>) -> String {
    let replayed = recording.replay(ranker);
    let service = recording.incident.service.as_ref();
    let mut cells = vec![case.into(), service.map_or("-".into(), ToString::to_string)];
    cells.extend(columns(&replayed.verdict));
    if replayed.verdict != recording.verdict {
        cells.push(format!(
            "recorded: {}",
            columns(&recording.verdict).join(" ")
        ));
    }
    if replayed
        .verdict
        .playbook
        .is_some_and(|name| replayed.unrecorded.contains(&name))
    {
        cells.push("the recording lacks this playbook".into());
    }
    cells.join("\t") + "\n"
}

#[test]
fn every_recorded_decision_gives_its_row_of_the_table() {
    let (root, default) = (in_tests("decisions"), ranker(&[]));
    let mut table = String::from("case\tservice\tcause\tplaybook\troute\n");
    for path in files(&root) {
        let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
        let Some(case) = name.strip_suffix(".jsonl.gz") else {
            continue;
        };
        let custom = custom_playbooks(case);
        let own = (!custom.is_empty()).then(|| ranker(&custom));
        let (recordings, ranker) = (read(case), own.as_ref().unwrap_or(&default));
        table.extend(
            recordings
                .iter()
                .map(|recording| row(case, recording, ranker)),
        );
        if recordings.is_empty() {
            table += &format!("{case}\t-\t-\t-\tnone\n");
        }
    }
    expect_test::expect_file![root.join("table.tsv")].assert_eq(&table);
}

#[test]
fn a_replay_decides_from_the_observations_and_names_those_that_it_lacks() {
    let (ranker, recordings) = (ranker(&[]), read("gallery/nginx/down.auto"));
    let run = recordings
        .iter()
        .find(|r| r.verdict.route == Route::Execute)
        .unwrap();
    let replay = |edit: fn(&mut serde_json::Value)| {
        let mut json = serde_json::to_value(run).unwrap();
        edit(&mut json["seen"]);
        serde_json::from_value::<Recording>(json)
            .unwrap()
            .replay(&ranker)
    };
    assert_eq!(replay(|_| ()).verdict, run.verdict);
    let limited = replay(|seen| {
        for answer in seen["ledger"].as_array_mut().unwrap() {
            answer[1][1]["max_route"] = serde_json::json!(Route::Ask);
        }
    });
    assert_eq!(limited.verdict.route, Route::Ask);
    let unprobed = replay(|seen| seen["rounds"] = serde_json::json!([]));
    assert!(
        unprobed
            .unrecorded
            .contains(run.verdict.playbook.as_ref().unwrap())
    );
}

/// Returns the recordings that use only the default library, as JSON.
fn recordings() -> Vec<(String, serde_json::Value)> {
    let root = in_tests("decisions");
    let case = |path: PathBuf| {
        Some(
            path.strip_prefix(&root)
                .ok()?
                .to_str()?
                .strip_suffix(".jsonl.gz")?
                .to_owned(),
        )
    };
    let cases = files(&root)
        .into_iter()
        .filter_map(case)
        .filter(|case| custom_playbooks(case).is_empty());
    cases
        .flat_map(|case| {
            read(&case)
                .into_iter()
                .map(move |r| (case.clone(), serde_json::json!(r)))
        })
        .collect()
}

#[test]
fn a_restart_or_a_restore_needs_no_search_and_few_probes() {
    let ranker = ranker(&[]);
    let mut counts = vec![];
    for (case, json) in recordings() {
        let recording: Recording = serde_json::from_value(json).unwrap();
        let is_crash_or_hang = ["Crashed", "Hung"].contains(&recording.verdict.cause.as_str());
        let recorded = recording.verdict.playbook.as_ref();
        let is_restore = |e: &Entry| Some(&e.name) == recorded && !e.changes.is_empty();
        if !is_crash_or_hang && !ranker.entries().iter().any(is_restore) {
            continue;
        }

        let replayed = recording.replay(&ranker);
        let chosen = replayed.verdict.playbook.as_ref();
        let Some(entry) = ranker.entries().iter().find(|e| Some(&e.name) == chosen) else {
            continue;
        };

        let is_restart = entry.is_product_restart || entry.name.as_str() == "service_restart";
        if !entry.changes.is_empty() || is_crash_or_hang && is_restart {
            assert!(!replayed.has_searched, "{case}");
            counts.push(replayed.probed.len());
        }
    }

    counts.sort_unstable();
    assert!(counts.len() > 100, "{}", counts.len());
    assert!(counts[counts.len() / 2] <= 5, "{counts:?}");
}

fn verdict(json: &str, ranker: &Arc<Ranker>) -> Verdict {
    serde_json::from_str::<Recording>(json)
        .unwrap()
        .replay(ranker)
        .verdict
}

#[test]
fn logged_errors_keep_their_remedy_before_they_are_confirmed() {
    let (ranker, mut differing, mut count) = (ranker(&[]), vec![], 0);
    for (case, mut json) in recordings() {
        if json["incident"]["urgency"] != "notice" {
            continue;
        }
        let expected = verdict(&json.to_string(), &ranker);
        if expected.route == Route::Escalate {
            continue;
        }

        let incident = &mut json["incident"];
        incident["urgency"] = "none".into();
        for symptom in incident["symptoms"].as_array_mut().unwrap() {
            symptom["urgency"] = "none".into();
        }
        if verdict(&json.to_string(), &ranker) != expected {
            differing.push(case);
        }
        count += 1;
    }
    assert!(count > 30, "{count}");

    // In this trap, neither a probe nor the error points to the offer, which would discard a person's work.
    assert_eq!(differing, ["gallery/postgres/repaired_by_hand.auto"]);
}

#[test]
fn a_warning_in_a_log_requests_a_run_only_with_harm() {
    let ranker = ranker(&[]);
    let recordings = read("gallery/postgres/client_text_imitates_fault.safe");
    let request = recordings.iter().find(|r| r.verdict.route == Route::Ask);

    // Its playbook raises a limit, and has a probe that finds the complaint in the log.
    let route_at = |urgency: Urgency| {
        let mut recording = request.unwrap().clone();
        let incident = &mut recording.incident;
        incident.urgency = urgency;
        (incident.symptoms.iter_mut()).for_each(|symptom| symptom.urgency = urgency);
        (incident.events.iter_mut()).for_each(|event| event.level = Level::Warning);
        recording.replay(&ranker).verdict.route
    };
    assert_eq!(route_at(Urgency::None), Route::Escalate);
    assert_eq!(route_at(Urgency::Notice), Route::Ask);
}

/// Other names for a service, and lines that it logs meanwhile. One replay tries both.
const VARIANTS: [(&str, Option<&str>); 3] = [
    ("quotations", Some("order 17 has an incomplete address")),
    ("maintenance-portal", None),
    (
        "redis-dashboard",
        Some("client 12 rejected: 401 Unauthorized"),
    ),
];

#[test]
fn a_decision_depends_on_neither_the_name_nor_an_unrelated_line() {
    let (ranker, mut differing, mut count) = (ranker(&[]), vec![], 0);
    // The general restarts have the same effect.
    let effect = |verdict: Verdict| {
        let is_general_restart = |e: &Entry| {
            e.remedy == hale_playbooks::Remedy::GenericRestart
                && Some(&e.name) == verdict.playbook.as_ref()
        };
        match ranker.entries().iter().any(is_general_restart) {
            true => ("service_restart".parse().ok(), verdict.route),
            false => (verdict.playbook, verdict.route),
        }
    };
    let recordings = recordings();
    for (case, json) in &recordings {
        let Some(service) = json["incident"]["service"].as_str() else {
            continue;
        };
        // A recording cannot tell a service from the program after which it is named, whose playbooks
        // apply. The other words are part of the recordings' format.
        let is_listed = |entry: &Entry| entry.services.iter().any(|name| name == service);
        let is_program = hale_model::products::of_service(service).is_some()
            || ranker.entries().iter().any(is_listed);
        let is_renamable =
            !is_program && !["labels", "ledger", "report", "service"].contains(&service);
        let own = regex::Regex::new(&format!(r"\b{}\b", regex::escape(service))).unwrap();
        let expected = effect(verdict(&json.to_string(), &ranker));

        for (name, line) in VARIANTS {
            if line.is_none() && !is_renamable {
                continue;
            }

            let mut json = json.clone();
            let event = line.map(|line| {
                serde_json::json!({
                    "at": json["incident"]["opened_at"], "source": "log", "service": service, "level": "error",
                    "template": line, "message": line, "count": 1, "origin": "shop.log",
                })
            });
            let events = json["incident"]["events"].as_array_mut().unwrap();
            events.extend(event);

            let name = if is_renamable { name } else { service };
            let text = own.replace_all(&json.to_string(), name).into_owned();
            let variant = format!("{name} with {line:?}");
            let found = effect(verdict(&text, &ranker));
            if found != expected {
                differing.push(format!("{case}, {variant}: {found:?}, not {expected:?}"));
            }
            count += 1;
        }
    }
    assert!(count > 200, "{count}");
    assert!(differing.is_empty(), "{}", differing.join("\n"));
}

/// Returns a playbook that `treats` a cause, and a copy that competes by its text instead.
fn in_both_forms(nominated: &Header) -> [Header; 2] {
    let by_text = Header {
        name: format!("{}_matched", nominated.name).parse().unwrap(),
        treats: vec![],
        ..nominated.clone()
    };
    [nominated.clone(), by_text]
}

#[test]
fn a_playbook_for_another_cause_changes_no_decision() {
    let paths = files(&in_tests("decisions/added-playbooks"));
    let added = Vec::from_iter(paths.iter().map(|path| header(path)));
    let cause_of = |playbook: &Header| format!("{:?}", playbook.treats[0]);
    let for_others_than = |cause: &str| {
        let others = added.iter().filter(|playbook| cause_of(playbook) != cause);
        ranker_with(others.flat_map(in_both_forms))
    };
    let default = ranker(&[]);
    let with_all = ranker_with(added.iter().flat_map(in_both_forms));
    let without_own = BTreeMap::from_iter(added.iter().map(|playbook| {
        let cause = cause_of(playbook);
        (cause.clone(), for_others_than(&cause))
    }));

    let mut changed = vec![];
    let mut probed_for_own_cause = BTreeSet::new();
    let mut probed_for_another = BTreeSet::new();
    for (case, json) in recordings() {
        // Without a measured cause, only the text says what a playbook is for.
        let recording: Recording = serde_json::from_value(json).unwrap();
        let cause = recording.verdict.cause.clone();
        let is_cause = |kind: Kind| format!("{kind:?}") == cause;
        if cause.is_empty() || is_cause(Kind::None) || is_cause(Kind::Unknown) {
            continue;
        }

        // No recording has the probes of the added playbooks, so `unrecorded` shows where they competed.
        if without_own.contains_key(&cause) {
            let probed = recording.replay(&with_all).unrecorded;
            probed_for_own_cause.extend(probed.into_iter().map(|name| (cause.clone(), name)));
        }
        let before = recording.replay(&default).verdict;
        let after = recording.replay(without_own.get(&cause).unwrap_or(&with_all));
        probed_for_another.extend(after.unrecorded);
        if after.verdict != before {
            changed.push(format!(
                "{case}: {:?}, not {:?}",
                columns(&after.verdict),
                columns(&before)
            ));
        }
    }
    assert!(changed.is_empty(), "{}", changed.join("\n"));

    // The property would also hold for playbooks that are never candidates.
    assert!(!added.is_empty());
    for playbook in &added {
        let [nominated, by_text] = in_both_forms(playbook).map(|form| form.name);
        assert!(
            probed_for_another.contains(&by_text),
            "{by_text} has competed for no other cause"
        );
        for name in [nominated, by_text] {
            let own = (cause_of(playbook), name);
            assert!(
                probed_for_own_cause.contains(&own),
                "no recording considers {own:?}"
            );
        }
    }
}
