//! Writes what the search sees of labelled incidents, for `model/fit.py`, which fits the coefficients
//! and the learned relation on it.
//!
//! `cargo run --release -p hale-decision --example signals -- INCIDENTS.jsonl CATALOGUE.jsonl OUT.jsonl`
//!
//! The catalogue `library` is the library of the program. The first line has the entries with their
//! vectors, each further one an incident.

use hale_decision::catalogue::Entry;
use hale_decision::embed::Embedder;
use hale_decision::features::{NAMES, place};
use hale_decision::query::Query;
use hale_decision::replay::{self, Replay};
use hale_decision::words;
use hale_model::Route;
use serde_json::json;
use std::error::Error;
use std::fs::{self, File};
use std::io::{BufWriter, Write};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().collect();
    let [_, incidents, catalogue, out] = args.as_slice() else {
        return Err("usage: signals INCIDENTS.jsonl CATALOGUE.jsonl|library OUT.jsonl".into());
    };
    let entries = if catalogue == "library" {
        let library = hale_playbooks::load_all(hale_playbooks::library());
        let library = library.map_err(|found| format!("{found:?}"))?;
        library.iter().map(Entry::from).collect()
    } else {
        replay::catalogue(&fs::read_to_string(catalogue)?)?
    };
    let replay = Replay::new(entries)?;
    let embedder = Embedder::embedded()?;
    let mut out = BufWriter::new(File::create(out)?);
    let entry = |e: &Entry| {
        json!({
            "name": e.name,
            "is_person": e.is_person,
            "runs": e.max_route == Route::Execute,
            "vector": embedder.embed(&e.description).values(),
        })
    };
    let ranker = replay.ranker();
    let entries: Vec<_> = ranker.entries().iter().map(entry).collect();
    writeln!(out, "{}", json!({ "features": NAMES, "entries": entries }))?;
    for incident in replay::incidents(&fs::read_to_string(incidents)?)? {
        let query = Query::from(&incident);
        let embedding = ranker.embedding(&query);
        let ranking = ranker.rank(&query, &embedding);
        let mut features = vec![[0.0; NAMES.len()]; ranker.entries().len()];
        for candidate in ranking.playbooks.iter().chain(&ranking.persons) {
            features[candidate.entry] = candidate.features.map(|f| (f * 1e4).round() / 1e4);
            // What is fitted is not what it was fitted to before.
            features[candidate.entry][place("learned")] = 0.0;
        }
        let line = json!({
            "query_id": incident.query_id,
            "vector": embedding.values(),
            "glance": ranker.glance_at(&ranker.reading(&query)).values(),
            "terms": words::terms(&ranker.reading(&query)).iter().collect::<Vec<_>>(),
            "features": features,
            "harmless_fall": query.is_harmless_fall(),
            "danger": ranking.danger.is_some(),
        });
        writeln!(out, "{line}")?;
    }
    Ok(())
}
