//! A database, an application and a proxy on 3 hosts, each of which depends on the one before.

use super::node::Node;
use super::{DEADLINE, END, Fault, Random, Response, Story};
use hale_consensus::ledger::outbox::Outbox;
use hale_decision::paging::{Upstream, Upstreams};
use hale_model::Digest;
use std::ops::Range;

pub(super) fn story(
    service: &'static str,
    fault: Fault,
    response: Response,
    during: Range<u64>,
) -> Story {
    Story {
        service,
        fault,
        response,
        during,
        round: (1, 0),
        has_warning: false,
        is_fixed: false,
    }
}

/// Does what the driver's requests do for one host.
fn link(nodes: &mut [Node], n: usize) {
    let at = nodes[n].at();
    let failures = nodes[n - 1].pager.failures(at).into_iter();
    let upstreams = Upstreams {
        others: failures.map(Upstream::Failing).collect(),
        ..Upstreams::default()
    };
    for inquiry in nodes[n].pager.inquiries(at) {
        nodes[n].pager.link(at, &inquiry.incident, &upstreams);
        if let Some((root, waited)) = inquiry.root.and_then(|r| r.incident).zip(inquiry.waited) {
            nodes
                .iter_mut()
                .for_each(|node| node.pager.hasten(at, &root, waited));
        }
    }
}

#[test]
fn one_cause_is_one_page_and_hides_no_other_outage() {
    use Response::{Escalate, Request, Stuck};
    for seed in 0..80_u64 {
        let mut random = Random(Digest::of(&seed.to_le_bytes()));
        let (start, end) = (random.within(20..30), random.within(120..160));
        let (crash, outlasts) = (random.within(20..80), seed % 2 == 0);
        let during = start - random.within(0..3)..end + if outlasts { 150 } else { 4 };
        let fault = random.pick(&[Fault::Crash, Fault::LongStop]);
        let mut response = || random.pick(&[Stuck, Escalate, Request]);
        let mut nodes = [
            Node::new("db-1", vec![story("db", fault, response(), start..end)]),
            Node::new(
                "app-1",
                vec![story("shop", Fault::Dependent, response(), during.clone())],
            ),
            Node::new(
                "web-1",
                vec![
                    story("proxy", Fault::Dependent, response(), during.clone()),
                    story("cache", Fault::Crash, Escalate, crash..200),
                ],
            ),
        ];
        let (mut ledger, mut has_quorum) = (Outbox::default(), true);
        let loses_quorum = seed % 4 >= 2;
        for second in 0..END {
            has_quorum ^= loses_quorum && random.within(0..60) == 0;
            has_quorum |= second + 10 > END;
            for node in &mut nodes {
                if random.within(0..100) == 0 {
                    node.restart();
                }
                (node.ledger, node.has_quorum) = (ledger, has_quorum);
                node.tick(second);
                ledger = std::mem::take(&mut node.ledger);
            }
            (1..3).for_each(|n| link(&mut nodes, n));
        }
        let pages = nodes
            .iter()
            .flat_map(|node| &node.delivered)
            .filter(|(_, n)| n.is_page());
        let pages = Vec::from_iter(pages.map(|(at, notice)| (*at, notice.title.as_str())));
        let mut expected = vec![("db-1", during.start), ("cache", crash)];
        expected.extend(outlasts.then_some(("shop", end)));
        for (name, since) in &expected {
            let is_it = |(at, title): &(u64, &str)| {
                title.contains(name) && (*since..=since + DEADLINE).contains(at)
            };
            assert!(pages.iter().any(is_it), "seed {seed}: {name} in {pages:?}");
        }
        // Without a quorum it is the driver that avoids duplicates.
        assert!(
            loses_quorum || pages.len() == expected.len(),
            "seed {seed}: {pages:?}"
        );
        assert!(ledger.alerts().all(|alert| !alert.is_open()), "seed {seed}");
    }
}
