//! Replicas of a service and their dependency, with windows, several causes and relapses. The oracle
//! knows only what was broken, and reads the delivered messages as a person would.

use super::hosts::story;
use super::node::Node;
use super::{DEADLINE, END, Fault, Random, Response};
use hale_consensus::ledger::outbox::Outbox;
use hale_decision::paging::{Upstream, Upstreams};
use hale_model::Digest;
use hale_model::cause::Kind;
use hale_model::diagnosis::Blame;
use hale_model::planted::{Mistake, plant};

const SEEDS: u64 = 40;

/// Returns the cache's host, followed by the 3 hosts of its client.
fn fleet(random: &mut Random) -> Vec<Node> {
    let start = random.within(20..40);
    let mut nodes = vec![Node::new(
        "cache-1",
        vec![story("cache", Fault::Crash, Response::Escalate, start..380)],
    )];
    nodes[0].finding = Some((Kind::Crashed, Blame::Own));
    for host in ["web-1", "web-2", "web-3"] {
        let (kind, blame) = match random.within(0..4) {
            0 => (
                Kind::DependencyDown,
                Blame::Dependency(Some("cache-1:6379".into())),
            ),
            1 => (Kind::Erroring, Blame::Unknown),
            2 => (Kind::BadConfig, Blame::Own),
            _ => (Kind::AuthFailed, Blame::Own),
        };
        let delay = match kind {
            Kind::DependencyDown => 2,
            _ => random.pick(&[1, 3, 12, 50, 110]),
        };
        let response = random.pick(&[Response::Escalate, Response::Request]);
        let mut story = story("shop", Fault::Crash, response, start + delay..380);
        if blame == Blame::Own && random.pick(&[true, false]) {
            story.round = (80, 60);
        }
        let mut node = Node::new(host, vec![story]);
        (node.finding, node.replicas) = (Some((kind, blame)), 3);
        nodes.push(node);
    }
    let window = random.pick(&[None, Some("cache-1")]);
    nodes.iter_mut().for_each(|node| node.window = window);
    nodes
}

fn cause(node: &Node) -> Kind {
    node.finding.as_ref().unwrap().0
}

fn run(nodes: &mut [Node]) {
    let mut ledger = Outbox::default();
    for second in 0..END {
        for node in nodes.iter_mut() {
            node.ledger = ledger;
            node.tick(second);
            ledger = std::mem::take(&mut node.ledger);
        }
        let at = nodes[0].at();
        let failures = Vec::from_iter(
            nodes[0]
                .pager
                .failures(at)
                .into_iter()
                .map(Upstream::Failing),
        );
        for node in &mut nodes[1..] {
            for inquiry in node.pager.inquiries(at) {
                let (named, others) = failures
                    .iter()
                    .cloned()
                    .partition(|_| inquiry.peer.is_some());
                node.pager.link(
                    at,
                    &inquiry.incident,
                    &Upstreams {
                        named,
                        others,
                        ..Upstreams::default()
                    },
                );
            }
        }
    }
}

/// Returns the first outage of which the person on call did not learn in time.
fn hidden(seed: u64) -> Option<String> {
    let mut nodes = fleet(&mut Random(Digest::of(&seed.to_be_bytes())));
    run(&mut nodes);
    let sent = nodes
        .iter()
        .flat_map(|node| &node.delivered)
        .filter(|(_, n)| !n.closes());
    let sent =
        Vec::from_iter(sent.map(|(at, n)| (*at, n.is_page(), format!("{}\n{}", n.title, n.text))));
    for node in &nodes {
        let story = &node.stories[0];
        let origin = if cause(node) == Kind::DependencyDown {
            &nodes[0]
        } else {
            node
        };
        let why = cause(origin).description();
        let is_long =
            |at: &u64| !story.fails(at - 1)[0] && (*at..at + DEADLINE).all(|s| story.fails(s)[0]);
        for start in (1..END)
            .filter(is_long)
            .filter(|_| node.window != Some(origin.host))
        {
            let so_far = || {
                sent.iter().filter(|(at, _, text)| {
                    *at <= start + DEADLINE && text.contains(why) && text.contains(story.service)
                })
            };
            // A service that fails together with its dependency may share that page.
            let may_share = matches!(cause(node), Kind::DependencyDown | Kind::Erroring)
                && node.window.is_none();
            let is_named =
                so_far().any(|(at, _, text)| may_share || *at >= start && text.contains(node.host));
            if !is_named || !may_share && !so_far().any(|(_, is_page, _)| *is_page) {
                return Some(format!(
                    "seed {seed}: {} at {start}: {why}: {sent:#?}",
                    node.host
                ));
            }
        }
    }
    None
}

#[test]
fn every_lasting_outage_is_named_with_its_cause() {
    if let Some(outage) = (0..SEEDS).find_map(hidden) {
        panic!("{outage}");
    }
}

#[test]
fn the_oracle_finds_planted_bugs() {
    for mistake in [
        Mistake::GuessHoldsPage,
        Mistake::CauseGrouped,
        Mistake::TargetGrouped,
    ] {
        plant(Some(mistake));
        assert!((0..SEEDS).any(|seed| hidden(seed).is_some()), "{mistake:?}");
    }
}

#[test]
fn one_cause_pages_again_only_if_it_later_takes_the_last_host() {
    for (starts, pages) in [([20, 24, 31], 1), ([20, 90, 999], 1), ([20, 90, 150], 2)] {
        let mut nodes = vec![Node::new("cache-1", vec![])];
        for (host, start) in ["web-1", "web-2", "web-3"].into_iter().zip(starts) {
            let mut node = Node::new(
                host,
                vec![story("shop", Fault::Crash, Response::Request, start..1000)],
            );
            (node.finding, node.replicas) = (Some((Kind::BadConfig, Blame::Own)), 3);
            nodes.push(node);
        }
        run(&mut nodes);
        let sent = || {
            nodes
                .iter()
                .flat_map(|node| &node.delivered)
                .map(|(_, notice)| notice)
        };
        assert_eq!(sent().filter(|n| n.is_page()).count(), pages, "{starts:?}");
        assert_eq!(
            sent().any(|n| n.text.contains("no healthy one")),
            starts[2] < END
        );
    }
}
