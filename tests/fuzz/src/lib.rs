//! Looks up the parsers that the crates list in their `src/fuzz.rs`. The API's parser is shared
//! with its integration tests.

use hale_hostile::Parser;
use std::path::Path;
use std::sync::Once;

#[path = "../../../node/api/tests/integration/fake.rs"]
mod fake;
#[path = "../../../node/api/tests/integration/fake_identities.rs"]
mod fake_identities;
#[path = "../../../node/api/tests/integration/fake_notifications.rs"]
mod fake_notifications;
#[path = "../../../node/api/tests/integration/hostile.rs"]
mod hostile;
#[path = "../../../node/api/tests/integration/fixtures.rs"]
mod fixtures;

/// Returns all parsers.
pub fn parsers() -> impl Iterator<Item = &'static Parser> {
    let api: &[Parser] = &[hostile::REQUEST];
    let all = [
        hale_model::fuzz::PARSERS,
        hale_consensus::fuzz::PARSERS,
        hale_baseline::fuzz::PARSERS,
        hale_audit::fuzz::PARSERS,
        hale_telemetry::fuzz::PARSERS,
        hale_executor::fuzz::PARSERS,
        hale_playbooks::fuzz::PARSERS,
        hale_membership::fuzz::PARSERS,
        hale_gateway::fuzz::PARSERS,
        hale_cli::fuzz::PARSERS,
        hale_node::fuzz::PARSERS,
        api,
    ];
    all.into_iter().flatten()
}

fn named(name: &str) -> &'static Parser {
    let parser = parsers().find(|p| p.name == name);
    parser.expect("a parser of that name")
}

/// Writes the parser's seed inputs to libFuzzer's corpus.
///
/// # Panics
/// If they can't be written.
pub fn begin(name: &str) {
    let arguments = std::env::args().skip(1);
    let corpus = arguments
        .filter(|a| !a.starts_with('-'))
        .find(|a| Path::new(a).is_dir());
    let Some(corpus) = corpus else { return };
    for (n, bytes) in (named(name).seeds)().iter().enumerate() {
        std::fs::write(Path::new(&corpus).join(format!("seed-{n}")), bytes).expect("a seed");
    }
}

/// Feeds bytes to the named parser, and aborts if it panics. Replaces libFuzzer's panic hook, so
/// that the product can still catch panics of third-party code.
pub fn feed(name: &str, bytes: &[u8]) {
    static QUIET: Once = Once::new();
    QUIET.call_once(|| std::panic::set_hook(Box::new(|info| eprintln!("{info}"))));
    let parser = named(name);
    if std::panic::catch_unwind(|| (parser.feed)(bytes)).is_err() {
        std::process::abort();
    }
}
