//! The whole path on a virtual clock: signals, the scheduler, the policy, the outboxes and delivery.
//! The executor and the engine's choice of outbox are modeled. A failure names its seed.

mod fleet;
mod hosts;
mod node;

use hale_model::{Digest, Urgency};
use node::Node;
use std::ops::Range;

const DEADLINE: u64 = 60;
const END: u64 = 420;
const SERVICES: [&str; 3] = ["db", "shop", "cache"];

struct Random(Digest);

impl Random {
    fn within(&mut self, range: Range<u64>) -> u64 {
        self.0 = Digest::of(self.0.as_bytes());
        range.start + u64::from_str_radix(&self.0.short(), 16).unwrap() % (range.end - range.start)
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.within(0..all.len() as u64) as usize]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Crash,
    /// A second check fails 80 s after the first.
    Spreading,
    Flapping,
    LongStop,
    ShortStops,
    /// It fails with its dependency, and names no cause.
    Dependent,
}

/// What becomes of a service's evaluations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Response {
    Stuck,
    Escalate,
    Request,
    EndlessRun,
    FailedRun,
    Fix,
}

#[derive(Debug, Clone)]
struct Story {
    service: &'static str,
    fault: Fault,
    response: Response,
    during: Range<u64>,
    /// The seconds of failure and of health in each round of a fault that comes and goes.
    round: (u64, u64),
    /// A warning has opened the incident before.
    has_warning: bool,
    is_fixed: bool,
}

impl Story {
    fn new(service: &'static str, random: &mut Random) -> Self {
        use {Fault::*, Response::*};
        let fault = random.pick(&[Crash, Crash, Spreading, Flapping, LongStop, ShortStops]);
        let response = match fault {
            LongStop | ShortStops => random.pick(&[Escalate, Request]),
            Crash => random.pick(&[Stuck, Escalate, Request, EndlessRun, FailedRun, Fix]),
            _ => random.pick(&[Stuck, Escalate, Request]),
        };
        let start = random.within(20..60);
        Self {
            service,
            fault,
            response,
            during: start..start + random.within(160..200),
            round: match fault {
                Flapping => (random.within(2..10), random.within(2..12)),
                ShortStops => (random.within(3..50), random.within(6..30)),
                _ => (1, 0),
            },
            has_warning: fault != ShortStops
                && response < EndlessRun
                && random.pick(&[true, false]),
            is_fixed: false,
        }
    }

    /// Returns whether each of the service's two checks fails.
    fn fails(&self, second: u64) -> [bool; 2] {
        let lasted = second.saturating_sub(self.during.start);
        let (down, up) = self.round;
        let first = self.during.contains(&second) && lasted % (down + up) < down && !self.is_fixed;
        [
            first,
            first && self.fault == Fault::Spreading && lasted >= 80,
        ]
    }
}

/// Compares what a service's receiver got with what happened to the service.
fn judge(seed: u64, story: &Story, node: &Node) {
    let service = story.service.parse().ok();
    let all = Vec::from_iter(node.delivered.iter().filter(|(_, n)| n.service == service));
    let shown = Vec::from_iter(
        all.iter()
            .map(|(at, n)| (at, n.kind.outcome(), n.urgency())),
    );
    let context = format!("seed {seed}: {story:?}: {shown:?}");
    let pages = Vec::from_iter(all.iter().filter(|(_, notice)| notice.is_page()));
    let is_paged = |from: u64| {
        pages
            .iter()
            .any(|(at, _)| (from..=from + DEADLINE).contains(at))
    };
    let start = story.during.start;
    if story.fault == Fault::ShortStops {
        assert!(all.is_empty(), "{context}");
        return;
    }
    if story.is_fixed {
        assert!(
            matches!(shown[..], [(_, "success", Urgency::Notice)]),
            "{context}"
        );
        return;
    }
    assert!(is_paged(start) && pages[0].0 >= start, "{context}");
    match story.fault {
        Fault::Spreading => assert!(pages.len() == 2 && is_paged(start + 80), "{context}"),
        Fault::LongStop => assert!(pages.len() == 1 && pages[0].0 >= start + 57, "{context}"),
        Fault::Crash if story.response != Response::FailedRun => {
            assert_eq!(pages.len(), 1, "{context}")
        }
        _ => {}
    }
    assert!(all[0].1.kind.opens(), "{context}");
    assert!(all.last().unwrap().1.closes(), "{context}");
}

#[test]
fn every_outage_pages_by_the_deadline_and_ordinary_work_sends_nothing() {
    let mut covered = std::collections::BTreeSet::new();
    for seed in 0..150_u64 {
        let mut random = Random(Digest::of(&seed.to_be_bytes()));
        let mut node = Node::new(
            "web-1",
            SERVICES
                .map(|service| Story::new(service, &mut random))
                .into(),
        );
        for second in 0..END {
            match random.within(0..80) {
                0 => node.restart(),
                1 => node.has_quorum = !node.has_quorum,
                _ => {}
            }
            node.has_quorum |= second + 10 > END;
            node.tick(second);
        }
        for story in &node.stories {
            judge(seed, story, &node);
            covered.insert((story.fault, story.is_fixed));
        }
        assert!(!node.has_open_alert(), "seed {seed}");
    }
    assert_eq!(covered.len(), 6, "{covered:?}");
}
