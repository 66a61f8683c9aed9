//! Exports the features of labelled incidents for `model/fit.py`, which fits the coefficients and the
//! learned relation.
//!
//! `cargo run --release -p hale-decision --example signals -- INCIDENTS.jsonl CATALOGUE.jsonl OUT.jsonl`
//!
//! The catalogue `library` is the built-in library. The first output line has the entries with their
//! vectors, and each further line has one incident.

use hale_decision::catalogue::Entry;
use hale_decision::embed::Embedder;
use hale_decision::ranking::features::{NAMES, index_of};
use hale_decision::ranking::query::Query;
use hale_decision::replay::{self, Replay};
use hale_decision::text::words;
use hale_library as _;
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
            "is_person": e.is_escalation,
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
        for candidate in ranking.playbooks.iter().chain(&ranking.escalations) {
            features[candidate.entry] = candidate.features.map(|f| (f * 1e4).round() / 1e4);
            // The previous fit must not be an input of the next one.
            features[candidate.entry][index_of("learned")] = 0.0;
        }
        let line = json!({
            "query_id": incident.query_id,
            "vector": embedding.values(),
            "glance": ranker.fast_vector(&ranker.search_text(&query)).values(),
            "terms": words::terms(&ranker.search_text(&query)).iter().collect::<Vec<_>>(),
            "features": features,
            "harmless_fall": query.is_harmless_fall(),
            "danger": ranking.danger.is_some(),
        });
        writeln!(out, "{line}")?;
    }
    Ok(())
}
