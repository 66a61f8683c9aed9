//! Runs the parser that `HALE_FUZZ_TARGET` names under libFuzzer. Without the variable, it lists the
//! parsers.
#![no_main]
#![allow(dead_code, reason = "the API's tests use more of the fake backend")]

use hale_library as _;
use hale_hostile::Parser;
use std::path::Path;
use std::sync::OnceLock;

#[path = "../../../node/api/tests/integration/fake.rs"]
mod fake;
#[path = "../../../node/api/tests/integration/fake_changes.rs"]
mod fake_changes;
#[path = "../../../node/api/tests/integration/fake_identities.rs"]
mod fake_identities;
#[path = "../../../node/api/tests/integration/fake_map.rs"]
mod fake_map;
#[path = "../../../node/api/tests/integration/fake_notifications.rs"]
mod fake_notifications;
#[path = "../../../node/api/tests/integration/fixtures.rs"]
mod fixtures;
#[path = "../../../node/api/tests/integration/hostile.rs"]
mod hostile;

const PARSERS: &[&[Parser]] = &[
    hale_model::fuzz::PARSERS,
    hale_consensus::fuzz::PARSERS,
    hale_baseline::fuzz::PARSERS,
    hale_audit::fuzz::PARSERS,
    hale_telemetry::fuzz::PARSERS,
    hale_executor::fuzz::PARSERS,
    hale_host::fuzz::PARSERS,
    hale_services::fuzz::PARSERS,
    hale_snapshots::fuzz::PARSERS,
    hale_facts::fuzz::PARSERS,
    hale_notify::fuzz::PARSERS,
    hale_playbooks::fuzz::PARSERS,
    hale_membership::fuzz::PARSERS,
    hale_gateway::fuzz::PARSERS,
    hale_cli::fuzz::PARSERS,
    hale_config::fuzz::PARSERS,
    hale_storage::fuzz::PARSERS,
    hale_cluster::fuzz::PARSERS,
    hale_pipeline::fuzz::PARSERS,
    hale_node::fuzz::PARSERS,
    &[hostile::REQUEST],
];

static TARGET: OnceLock<&Parser> = OnceLock::new();

libfuzzer_sys::fuzz_target!(init: begin(), |bytes: &[u8]| feed(bytes));

/// Selects the parser, and writes its seeds to the corpus that the command line names.
fn begin() {
    // libFuzzer's hook aborts, but the product catches some panics of third-party code.
    std::panic::set_hook(Box::new(|info| {
        eprintln!("{info}\n{}", std::backtrace::Backtrace::capture());
    }));
    let mut parsers = PARSERS.iter().copied().flatten();
    let Ok(name) = std::env::var("HALE_FUZZ_TARGET") else {
        parsers.for_each(|parser| println!("{}", parser.name));
        std::process::exit(0);
    };
    let Some(parser) = parsers.find(|parser| parser.name == name) else {
        eprintln!("unknown target {name}; see tests/fuzz/run --list");
        std::process::exit(2);
    };
    TARGET.get_or_init(|| parser);
    if let Some(corpus) = std::env::args().skip(1).find(|a| Path::new(a).is_dir()) {
        for (n, bytes) in (parser.seeds)().iter().enumerate() {
            let file = Path::new(&corpus).join(format!("seed-{n}"));
            std::fs::write(file, bytes).expect("the corpus is writable");
        }
    }
}

/// Aborts if the parser panics.
fn feed(bytes: &[u8]) {
    let parser = TARGET.get().expect("`begin` ran");
    if std::panic::catch_unwind(|| (parser.feed)(bytes)).is_err() {
        std::process::abort();
    }
}
