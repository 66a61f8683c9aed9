//! Minimizes a failing fault schedule by omitting ever smaller groups of faults (Zeller and
//! Hildebrandt, "Simplifying and isolating failure-inducing input", IEEE TSE 2002).

use crate::oracle::judge;
use crate::world::{Scenario, World};

/// The maximum number of simulations for one minimization.
const MAX_TRIES: usize = 400;

/// Returns the scenario with as many faults omitted as possible. The seed must cause a violation.
pub fn shrink(seed: u64, scenario: &Scenario) -> Scenario {
    let fails = |s: &Scenario| !judge(&World::run(seed, s)).is_empty();
    let mut shortest = scenario.clone();
    let mut tries = 0;
    let faults = World::faults(seed, scenario).len();
    let mut size = faults.max(1);
    loop {
        let all = 0..faults;
        let remaining: Vec<usize> = all.filter(|n| !shortest.without.contains(n)).collect();

        // A fault shifts the timing of the later ones, so 2 faults can be needless although
        // neither can be omitted alone.
        let groups = remaining.chunks(size).map(<[usize]>::to_vec);
        let mut parts = groups.chain(pairs(&remaining).filter(|_| size == 1));

        let shorter = parts.find_map(|part| {
            if tries >= MAX_TRIES {
                return None;
            }
            tries += 1;
            let mut without = shortest.clone();
            without.without.extend(part);
            fails(&without).then_some(without)
        });
        match shorter {
            Some(shorter) => shortest = shorter,
            None if size == 1 || tries >= MAX_TRIES => return shortest,
            None => size = size.div_ceil(2),
        }
    }
}

/// Returns each pair of the faults.
fn pairs(faults: &[usize]) -> impl Iterator<Item = Vec<usize>> {
    let firsts = faults.iter().enumerate();
    firsts.flat_map(|(n, a)| faults[..n].iter().map(|b| vec![*a, *b]))
}
