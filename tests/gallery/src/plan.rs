//! Selects the cases to run, their modes and their order.

use super::case::{Case, Expect};
use super::config;
use super::mode::Mode;
use super::options::Sample;
use super::runner::QUIET_PERIOD;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

/// One case in one mode.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Run<'a> {
    pub(crate) case: &'a Case,
    /// `None` if the binary has no modes.
    pub(crate) mode: Option<Mode>,
}

/// Keeps a random sample of the cases.
///
/// A case's rank depends only on the seed and its name, so adding a case to the gallery replaces at
/// most one case of a sample.
pub(crate) fn sample(cases: &mut Vec<Case>, sample: Sample) {
    cases.sort_by_cached_key(|case| {
        let bytes = case.name.bytes();
        bytes.fold(mix(sample.seed), |hash, byte| mix(hash ^ u64::from(byte)))
    });
    cases.truncate(sample.size);
}

/// Applies one step of SplitMix64. The standard hasher may change between Rust releases.
fn mix(state: u64) -> u64 {
    let z = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Returns each case in each of its modes, longest first, so that no long run starts last.
pub(crate) fn runs<'a>(
    cases: &'a [Case],
    requested: &BTreeSet<Mode>,
    has_modes: bool,
) -> Result<Vec<Run<'a>>, String> {
    let mut runs = vec![];
    for case in cases {
        if has_modes {
            let modes = modes(case, requested).map_err(|e| format!("{}: {e}", case.name))?;
            runs.extend(modes.into_iter().map(Some).map(|mode| Run { case, mode }));
        } else {
            runs.push(Run { case, mode: None });
        }
    }
    runs.sort_by_key(|run| (Reverse(estimate(run.case)), &run.case.name));
    Ok(runs)
}

/// Returns the first of: `--mode`, `modes` in `case.toml`, the mode in `hale.toml`, `auto`.
fn modes(case: &Case, requested: &BTreeSet<Mode>) -> Result<BTreeSet<Mode>, String> {
    if !requested.is_empty() {
        return Ok(requested.clone());
    }
    if !case.spec.modes.is_empty() {
        return Ok(case.spec.modes.clone());
    }
    Ok([config::mode(case)?.unwrap_or(Mode::Auto)].into())
}

/// Estimates the duration of a passing run. Only `nothing` waits for all of `within`; for the other
/// outcomes it is a timeout with a wide margin.
fn estimate(case: &Case) -> Duration {
    let within = case.spec.within;
    let watched = match case.spec.expect {
        _ if case.approves() => within,
        Expect::Nothing => within,
        Expect::Resolved | Expect::RolledBack => within / 3,
        Expect::Asked | Expect::Escalated | Expect::Person => within / 3 + QUIET_PERIOD,
    };
    super::warm_up::min_period(case) + watched
}
