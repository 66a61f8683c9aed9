//! Property tests of parsers against hostile input.
//!
//! A crate that reads untrusted bytes lists its [`Parser`]s in `src/fuzz.rs`. Its tests call
//! [`hold`], which feeds them random bytes and mutations of valid inputs, reproducibly for a seed.
//! The targets in `tests/fuzz/` run the same functions under libFuzzer.

mod memory;
mod mutate;
mod skip;

pub use skip::skipped;

use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};

/// A parser of untrusted bytes.
pub struct Parser {
    /// The name of the parser and of its fuzz target.
    pub name: &'static str,
    /// Returns valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Parses arbitrary bytes, and panics if an invariant is violated.
    pub feed: fn(&[u8]),
}

/// How many inputs of each kind [`hold`] tries.
const CASES: u32 = 384;
/// The maximum length of a random input.
const MAX_RANDOM_BYTES: usize = 300;
/// The environment variable that overrides [`DEFAULT_SEED`].
const SEED_VARIABLE: &str = "HALE_HOSTILE_SEED";
const DEFAULT_SEED: u64 = 7118;

/// Tests a parser with random and mutated inputs.
///
/// # Panics
/// If the parser panics. The message has the seed and the minimized input.
pub fn hold(parser: &Parser) {
    hold_for(parser, CASES);
}

/// Like [`hold`], with `cases` inputs of each kind, for slow parsers.
///
/// # Panics
/// As [`hold`].
pub fn hold_for(parser: &Parser, cases: u32) {
    memory::bound();
    let seeds = (parser.seeds)();
    assert!(
        !seeds.is_empty(),
        "{} has no valid input to mutate",
        parser.name
    );
    for seed in &seeds {
        (parser.feed)(seed);
    }
    run(parser, cases, &mutate::random(MAX_RANDOM_BYTES));
    run(parser, cases, &mutate::mutated(seeds));
}

fn run(parser: &Parser, cases: u32, strategy: &impl proptest::strategy::Strategy<Value = Vec<u8>>) {
    let seed = std::env::var(SEED_VARIABLE)
        .ok()
        .and_then(|t| t.parse().ok());
    let seed: u64 = seed.unwrap_or(DEFAULT_SEED);
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = Config {
        cases,
        failure_persistence: None,
        max_shrink_iters: 2_000,
        ..Config::default()
    };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let result = TestRunner::new_with_rng(config, rng).run(strategy, |bytes| {
        (parser.feed)(&bytes);
        Ok::<(), TestCaseError>(())
    });
    match result {
        Ok(()) => {}
        Err(TestError::Fail(why, bytes)) => panic!(
            "{}: {why}\ninput: b\"{}\"\nreproduce with: {SEED_VARIABLE}={seed}",
            parser.name,
            bytes.escape_ascii()
        ),
        Err(TestError::Abort(why)) => panic!("{}: {why}", parser.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PICKY: Parser = Parser {
        name: "picky",
        seeds: || vec![b"HALE\x01\x00".to_vec()],
        feed: |bytes| assert!(!bytes.starts_with(b"HALE") || bytes.get(4) != Some(&0xff)),
    };

    #[test]
    fn a_panic_on_a_mutated_input_is_reported_with_the_seed() {
        let message = std::panic::catch_unwind(|| hold_for(&PICKY, 3_000)).unwrap_err();
        let message = message.downcast_ref::<String>().unwrap();
        assert!(
            message.contains("HALE\\xff") && message.contains("HALE_HOSTILE_SEED=7118"),
            "{message}"
        );
    }

    #[test]
    fn a_parser_that_never_panics_passes() {
        hold(&Parser {
            name: "all",
            seeds: || vec![vec![]],
            feed: |_| {},
        });
    }
}
