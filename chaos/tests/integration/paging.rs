//! Every measured outage reaches a person within the deadline, whatever happens to the cluster.

use hale_chaos::{Happened, Scenario, Violation, What, World, judge};

fn simulate(seed: u64) -> Vec<Happened> {
    World::run_paging(seed, &Scenario::default())
}

#[test]
fn every_outage_pages_by_the_deadline_through_leader_changes_and_partitions() {
    let (mut pages, mut leaders, mut partitions) = (0, 0, 0);
    for seed in 1..=8 {
        let log = simulate(seed);
        assert_eq!(judge(&log), [], "seed {seed}");
        for happened in &log {
            match &happened.what {
                What::Paged { .. } => pages += 1,
                What::Leads { .. } => leaders += 1,
                What::Fault { fault } if fault.contains("begins: Partition") => partitions += 1,
                _ => {}
            }
        }
    }
    assert!(
        pages > 80 && leaders > 16 && partitions > 8,
        "{pages} {leaders} {partitions}"
    );
}

#[test]
fn every_outage_pages_by_the_deadline_on_a_wide_area_network() {
    let scenario = Scenario {
        wide_area: true,
        ..Scenario::default()
    };
    for seed in 1..=2 {
        let log = World::run_paging(seed, &scenario);
        assert_eq!(judge(&log), [], "seed {seed}");
        assert!(log.iter().any(|h| matches!(h.what, What::Paged { .. })));
    }
}

#[test]
fn a_seed_repeats_its_pages_and_the_oracle_notices_late_ones() {
    let mut log = simulate(1);
    assert!(log == simulate(1));
    for happened in &mut log {
        if matches!(happened.what, What::Paged { .. }) {
            happened.at_ms += 4_000;
        }
    }
    log.sort_by_key(|happened| happened.at_ms);
    assert!(matches!(judge(&log)[..], [Violation::NotPaged { .. }, ..]));
}
