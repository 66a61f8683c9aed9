//! Times the stages of a decision. Run it on an otherwise idle machine:
//! `cargo run -p hale-decision --example latency [--release]`.

#![allow(clippy::print_stdout, reason = "a measurement is printed")]

use hale_decision::catalogue::Entry;
use hale_decision::embed::Embedder;
use hale_decision::ranking::Ranker;
use hale_decision::ranking::query::Query;
use hale_library as _;
use std::time::Instant;

fn median_us(rounds: usize, mut f: impl FnMut()) -> f64 {
    let mut times: Vec<f64> = (0..rounds)
        .map(|_| {
            let start = Instant::now();
            f();
            start.elapsed().as_secs_f64() * 1e6
        })
        .collect();
    times.sort_by(f64::total_cmp);
    times[rounds / 2]
}

fn main() {
    let embedder = Embedder::embedded().expect("the model in the binary is readable");
    for words in [4, 12, 30, 60, 100] {
        let text = "connection pool exhausted ".repeat(words / 3 + 1);
        let tokens = embedder.tokens(&text).len();
        let us = median_us(60, || {
            std::hint::black_box(embedder.embed(&text));
        });
        println!("embed {tokens:>4} tokens: {:.2} ms", us / 1000.0);
    }
    let library =
        hale_playbooks::load_all(hale_playbooks::library()).expect("the library is valid");
    let ranker = Ranker::build(embedder, library.iter().map(Entry::from).collect());
    let query = Query {
        text: "PostgreSQL too many connections: 98 of 100 slots are used, clients are refused"
            .into(),
        service: Some("postgresql".into()),
        ..Query::default()
    };
    let us = median_us(20_000, || {
        std::hint::black_box(ranker.rank_fast(&query));
    });
    println!(
        "first stage over {} entries: {us:.0} µs",
        ranker.entries().len()
    );
    let us = median_us(60, || {
        std::hint::black_box(ranker.rank(&query, &ranker.embedding(&query)));
    });
    println!("with the embedding model: {:.2} ms", us / 1000.0);
}
