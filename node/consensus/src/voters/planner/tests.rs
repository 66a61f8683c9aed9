use super::*;
use expect_test::{Expect, expect};
use proptest::prelude::*;

/// A node's actual condition, apart from its Raft role.
#[derive(Debug, Clone, Copy, Default)]
struct Condition {
    /// Gossip does not see it.
    unseen: bool,
    /// Raft gets no acknowledgements from it.
    silent: bool,
    unfit: bool,
    /// Never catches up.
    lags: bool,
    /// Uptime in seconds.
    age: u64,
    priority: Priority,
    /// It has announced a stop.
    stopping: bool,
}

/// A group that applies the planned changes.
#[derive(Debug, Clone)]
struct World {
    nodes: BTreeMap<NodeId, (String, Condition)>,
    group: Group,
    policy: Policy,
    /// Whether a demoted voter stays as a learner, which openraft supports.
    retain: bool,
}

fn node(letter: char) -> NodeId {
    NodeId::from_bytes([letter as u8; 32])
}

fn letter(node: &NodeId) -> char {
    (node.raft_id() as u8).into()
}

fn set(letters: &str) -> BTreeSet<NodeId> {
    letters.chars().map(node).collect()
}

fn text(set: &BTreeSet<NodeId>) -> String {
    set.iter().map(letter).collect()
}

/// Nodes as `A/zone`, then flags: `!` down, `g` gossip does not see it, `s` silent, `u` unfit, `l`
/// lags, `y` young (1 s), `m` alive for 10 s; else for 100 s; `*` stopping; the priorities `p` first,
/// `e` last and `n` never. The first voter leads.
fn world(nodes: &str, voters: &str, learners: &str) -> World {
    let parse = |word: &str| {
        let (name, rest) = word.split_once('/').unwrap();
        let has = |flag: char| rest[1..].contains(flag);
        let condition = Condition {
            unseen: has('!') || has('g'),
            silent: has('!') || has('s'),
            unfit: has('u'),
            lags: has('l'),
            stopping: has('*'),
            priority: match () {
                () if has('p') => Priority::First,
                () if has('e') => Priority::Last,
                () if has('n') => Priority::Never,
                () => Priority::Normal,
            },
            age: if has('y') {
                1
            } else if has('m') {
                10
            } else {
                100
            },
        };
        let id = node(name.chars().next().unwrap());
        (id, (rest[..1].to_owned(), condition))
    };
    World {
        nodes: nodes.split_whitespace().map(parse).collect(),
        group: Group {
            voters: set(voters),
            learners: set(learners),
            leader: node(voters.chars().next().unwrap()),
            is_joint: false,
            joint_target: BTreeSet::new(),
            cosigners: BTreeSet::new(),
        },
        policy: Policy::default(),
        retain: false,
    }
}

impl World {
    fn roster(&self) -> Vec<Candidate> {
        let group = &self.group;
        let one = |(id, (zone, condition)): (&NodeId, &(String, Condition))| {
            let in_group = group.voters.contains(id) || group.learners.contains(id);
            let silent = Duration::from_secs(if condition.silent { 100 } else { 0 });
            Candidate {
                node: *id,
                zone: zone.clone(),
                alive_for: (!condition.unseen).then(|| Duration::from_secs(condition.age)),
                silent_for: in_group.then_some(silent),
                caught_up: in_group && !condition.lags,
                fit: !condition.unfit,
                priority: condition.priority,
                is_stopping: condition.stopping,
            }
        };
        self.nodes.iter().map(one).collect()
    }

    fn plan(&self) -> Option<Change> {
        plan(&self.group, &self.roster(), &self.policy)
    }

    /// Returns whether the node acknowledges the leader. Removed nodes are rejected.
    fn responds(&self, id: &NodeId) -> bool {
        let known = self.nodes.get(id);
        *id == self.group.leader || known.is_some_and(|(_, t)| !t.silent && !t.unseen)
    }

    fn quorum_responds(&self, voters: &BTreeSet<NodeId>) -> bool {
        let responding = voters.iter().filter(|v| self.responds(v)).count();
        responding > voters.len() / 2
    }

    /// Applies a change as openraft does and checks its invariants.
    fn apply(&mut self, change: &Change) {
        assert!(self.quorum_responds(&self.group.voters), "{change:?}");
        let group = &mut self.group;
        match change {
            Change::AddLearner(id) => {
                assert!(self.nodes.contains_key(id));
                assert!(!group.voters.contains(id) && group.learners.insert(*id));
            }
            Change::RemoveLearner(id) => assert!(group.learners.remove(id)),
            Change::SetVoters(voters) => {
                assert_eq!(voters.len() % 2, 1, "an even number of voters");
                let leader = self.nodes.get(&group.leader).map(|(_, t)| t);
                let yields = leader.is_none_or(|leader| {
                    let outranks = |new| self.nodes[new].1.priority > leader.priority;
                    leader.stopping
                        || leader.priority == Priority::Never
                        || voters.difference(&group.voters).any(outranks)
                });
                assert!(yields || voters.contains(&group.leader));
                let members = &group.voters | &group.learners;
                assert!(voters.is_subset(&members));
                assert!((voters - &group.voters).iter().all(|new| {
                    let (_, t) = self.nodes[new];
                    let is_willing = !t.stopping && t.priority != Priority::Never;
                    is_willing && !t.unseen && !t.silent && !t.unfit && !t.lags && t.age >= 5
                }));
                assert!(self.quorum_responds(voters));
                if self.retain {
                    self.group.learners.extend(&self.group.voters);
                }
                self.group.learners = &self.group.learners - voters;
                self.group.voters = voters.clone();
                let next = voters.iter().find(|v| self.responds(v)).copied();
                if !voters.contains(&self.group.leader) {
                    self.group.leader = next.unwrap();
                }
            }
            Change::FinishJoint(_) => panic!("the group is not in joint consensus"),
        }
    }

    /// Plans until no change remains and returns the steps.
    fn settle(&mut self) -> Vec<String> {
        let mut steps = vec![];
        while let Some(change) = self.plan() {
            steps.push(match &change {
                Change::AddLearner(id) => format!("+{}", letter(id)),
                Change::RemoveLearner(id) => format!("-{}", letter(id)),
                Change::SetVoters(voters) => text(voters),
                Change::FinishJoint(voters) => format!("finish {}", text(voters)),
            });
            self.apply(&change);
            assert!(steps.len() <= 60, "does not converge: {steps:?} {self:?}");
        }
        steps
    }

    fn trace(mut self) -> String {
        let steps = self.settle().join(" ");
        let Group {
            voters, learners, ..
        } = &self.group;
        format!("{steps} = {}|{}", text(voters), text(learners))
    }
}

fn check(nodes: &str, voters: &str, learners: &str, trace: Expect) {
    trace.assert_eq(&world(nodes, voters, learners).trace());
}

#[test]
fn a_group_grows_from_one_node_to_seven_in_one_to_three_zones() {
    let mut table = String::new();
    for zones in 1..=3 {
        for nodes in 1..=7 {
            let word = |i: usize| format!("{}/{} ", (b'A' + i as u8) as char, i * zones / nodes);
            let roster: String = (0..nodes).map(word).collect();
            let trace = world(&roster, "A", "").trace();
            table += &format!("{roster}: {trace}\n");
        }
    }
    expect![[r#"
        A/0 :  = A|
        A/0 B/0 : +B = A|B
        A/0 B/0 C/0 : +B +C ABC = ABC|
        A/0 B/0 C/0 D/0 : +B +C ABC +D = ABC|D
        A/0 B/0 C/0 D/0 E/0 : +B +C ABC +D +E ABCDE = ABCDE|
        A/0 B/0 C/0 D/0 E/0 F/0 : +B +C ABC +D +E ABCDE +F = ABCDE|F
        A/0 B/0 C/0 D/0 E/0 F/0 G/0 : +B +C ABC +D +E ABCDE +F +G = ABCDE|FG
        A/0 :  = A|
        A/0 B/1 : +B = A|B
        A/0 B/0 C/1 : +C +B ABC = ABC|
        A/0 B/0 C/1 D/1 : +C +B ABC +D = ABC|D
        A/0 B/0 C/0 D/1 E/1 : +D +B ABD +E +C ABCDE = ABCDE|
        A/0 B/0 C/0 D/1 E/1 F/1 : +D +B ABD +E +C ABCDE +F = ABCDE|F
        A/0 B/0 C/0 D/0 E/1 F/1 G/1 : +E +B ABE +F +C ABCEF +G +D = ABCEF|DG
        A/0 :  = A|
        A/0 B/1 : +B = A|B
        A/0 B/1 C/2 : +B +C ABC = ABC|
        A/0 B/0 C/1 D/2 : +C +D ACD +B = ACD|B
        A/0 B/0 C/1 D/1 E/2 : +C +E ACE +B +D ABCDE = ABCDE|
        A/0 B/0 C/1 D/1 E/2 F/2 : +C +E ACE +B +D ABCDE +F = ABCDE|F
        A/0 B/0 C/0 D/1 E/1 F/2 G/2 : +D +F ADF +B +E ABDEF +G +C = ABDEF|CG
    "#]]
    .assert_eq(&table);
}

#[test]
fn a_failed_voter_is_replaced_in_one_change() {
    check("A/a B/b C/c! D/a E/b", "ABC", "DE", expect!["ABD = ABD|E"]);
    check("A/a B/b C/c! D/a", "ABC", "D", expect!["ABD = ABD|"]);
}

#[test]
fn a_member_is_replaced_only_if_gossip_and_raft_agree() {
    check("A/a B/b C/cg D/a", "ABC", "D", expect![" = ABC|D"]);
    check("A/a B/b C/cs D/a", "ABC", "D", expect![" = ABC|D"]);
    check("A/a B/b C/c D/ag", "ABC", "D", expect![" = ABC|D"]);
}

#[test]
fn a_failed_voter_without_a_replacement_stays() {
    check("A/a B/b C/c!", "ABC", "", expect![" = ABC|"]);
    check("A/a B/b C/c! D/cu", "ABC", "D", expect![" = ABC|D"]);
    check("A/a B/b C/c! D/cl", "ABC", "D", expect![" = ABC|D"]);
    // In an idle group, an unreachable learner appears caught up indefinitely.
    check("A/a B/b C/c! D/cs", "ABC", "D", expect![" = ABC|D"]);
    check("A/a B/b C/c! D/cy", "ABC", "D", expect![" = ABC|D"]);
}

#[test]
fn the_replacement_that_spreads_best_is_taken() {
    check("A/a B/b C/c! D/a E/c", "ABC", "DE", expect!["ABE = ABE|D"]);
    check(
        "A/a B/a C/a D/b! E/c! F/b",
        "ABCDE",
        "F",
        expect!["ABCEF = ABCEF|"],
    );
}

#[test]
fn without_a_live_quorum_nothing_changes() {
    check("A/a B/b! C/c! D/a E/b", "ABC", "DE", expect![" = ABC|DE"]);
    check("A/a B/bg C/cs D/a E/b", "ABC", "DE", expect![" = ABC|DE"]);
}

#[test]
fn removed_nodes_leave_the_group() {
    // C left, and D is ready.
    check("A/a B/b D/c E/a", "ABC", "D", expect!["ABD +E = ABD|E"]);
    // D is catching up, so the planner waits.
    check("A/a B/b D/cl", "ABC", "", expect!["+D = ABC|D"]);
    // D is down, so no replacement is expected.
    check("A/a B/b D/c!", "ABC", "D", expect!["A -D +B = A|B"]);
    // A learner that left.
    check("A/a B/b C/c", "ABC", "D", expect!["-D = ABC|"]);
    // A removed voter is replaced before a failed one.
    check(
        "A/a B/b C/c! D/d E/e F/f",
        "ABCGD",
        "F",
        expect!["ABCDF +E ABDEF = ABDEF|"],
    );
}

#[test]
fn a_smaller_roster_has_fewer_voters() {
    check("A/a B/a C/b D/c", "ABCDE", "", expect!["ACD +B = ACD|B"]);
    check("A/a B/a C/b", "ABCDE", "", expect!["ABC = ABC|"]);
    check("A/a B/b", "ABC", "", expect!["A +B = A|B"]);
    check("A/a", "ABC", "", expect![" = ABC|"]);
    // Failed voters go first, even if that loses a zone.
    check("A/a B/a C/b! D/c", "ABCDE", "", expect!["ABD = ABD|"]);
}

#[test]
fn a_leader_goes_last_and_only_if_it_left() {
    check("B/b C/c D/d E/a", "ABC", "DE", expect!["BCD = BCD|E"]);
    check("B/b C/c", "ABC", "", expect!["B +C = B|C"]);
    check("B/b C/c", "A", "BC", expect!["B = B|C"]);
}

#[test]
fn zones_are_rebalanced_only_among_long_running_nodes() {
    check("A/a B/a C/b D/c", "ABC", "D", expect!["ACD +B = ACD|B"]);
    check("A/a B/a C/b D/cm", "ABC", "D", expect![" = ABC|D"]);
    check("A/a B/am C/b D/c", "ABC", "D", expect![" = ABC|D"]);
    // Rebalancing within the same zones causes no change.
    check(
        "A/a B/a C/a D/a E/b F/b",
        "ABCDE",
        "F",
        expect![" = ABCDE|F"],
    );
    // All spare learners are in zones that have voters.
    check(
        "A/a B/a C/a D/a E/a F/a G/a H/b",
        "ABCDE",
        "FG",
        expect!["+H ABCDH = ABCDH|FG"],
    );
}

#[test]
fn unusable_learners_are_replaced() {
    check("A/a B/b C/c D/a! E/b", "ABC", "D", expect!["-D +E = ABC|E"]);
    check(
        "A/a B/b C/c D/au E/bu F/c G/c",
        "ABC",
        "DE",
        expect!["+F +G ABCFG = ABCFG|DE"],
    );
    check(
        "A/a B/b C/c D/a E/b F/c",
        "ABCDE",
        "F",
        expect![" = ABCDE|F"],
    );
}

#[test]
fn three_voters_are_enough_if_the_policy_says_so() {
    let mut world = world("A/a B/b C/c D/a E/b", "ABCDE", "");
    world.policy.max_voters = 3;
    expect!["ABC +D +E = ABC|DE"].assert_eq(&world.trace());
}

#[test]
fn a_joint_group_is_finished_and_nothing_else() {
    let mut world = world("A/a B/b C/c! D/d E/e", "ABC", "DE");
    world.group.is_joint = true;
    world.group.joint_target = set("ABD");
    assert_eq!(world.plan(), Some(Change::FinishJoint(set("ABD"))));
    world.group.joint_target = set("ACZ");
    assert_eq!(world.plan(), None, "the new configuration has no quorum");
    world.group.joint_target = set("");
    assert_eq!(world.plan(), None);
}

#[test]
fn seats_go_by_priority_before_zones() {
    check("A/a B/a C/a D/ap", "ABC", "D", expect!["ACD +B = ACD|B"]);
    check("A/a B/a C/a D/be", "ABC", "D", expect![" = ABC|D"]);
    check("A/ae B/a C/a D/a", "ABC", "D", expect!["BCD +A = BCD|A"]);
    check("A/a B/be C/a D/a", "A", "", expect!["+C +D ACD +B = ACD|B"]);
    // The learners make room for a node that outranks them.
    check(
        "A/a B/a C/a D/a E/ae F/ae G/ae H/a",
        "ABCDE",
        "FG",
        expect!["+H ABCDH = ABCDH|FG"],
    );
}

#[test]
fn a_node_that_may_not_vote_gives_up_its_seat_unless_no_other_can_take_it() {
    check("A/a B/a C/an D/a", "ABC", "D", expect!["ABD = ABD|"]);
    check("A/a B/an C/an", "A", "B", expect!["-B = A|"]);
    check("A/an B/a C/a", "ABC", "", expect!["B +C = B|C"]);
    check("A/an B/a", "A", "", expect!["+B B = B|"]);
    check("A/an B/an", "A", "", expect![" = A|"]);
}

#[test]
fn a_restart_changes_nothing() {
    check("A/a B/a C/a* D/a", "ABC", "D", expect![" = ABC|D"]);
    check("A/a* B/a C/a D/a*", "ABC", "D", expect![" = ABC|D"]);
    // The whole cluster stops, and starts again.
    check("A/a* B/a* C/a*", "ABC", "", expect![" = ABC|"]);
    check("A/a B/a*y C/a*y", "ABC", "", expect![" = ABC|"]);
}

#[test]
fn stopping_voters_that_the_quorum_needs_lose_their_seats() {
    check("A/a B/a* C/a*", "ABC", "", expect!["A = A|"]);
    check("A/a* B/a* C/a", "ABC", "", expect!["C = C|"]);
    check("A/a B/a! C/a*", "ABC", "", expect!["A = A|"]);
    check("A/a* B/a", "A", "B", expect!["B = B|"]);
    check("A/a B/a* C/a* D/a E/a", "ABC", "DE", expect!["ADE = ADE|"]);
    // Every member stops, so a node from outside the group takes over.
    check("A/a* B/a* C/a* D/a* E/a", "ABC", "D", expect!["+E E = E|D"]);
    check("A/a* B/a* C/an", "AB", "", expect![" = AB|"]);
}

#[test]
fn five_voters_become_three_after_a_scale_in() {
    check(
        "A/a B/a C/a D/a*! E/ae!",
        "ABCDE",
        "",
        expect!["ABC = ABC|"],
    );
    check("A/a B/a C/a D/a E/a*!", "ABCDE", "", expect![" = ABCDE|"]);
}

#[test]
fn former_voters_get_the_log_until_they_have_cosigned() {
    let mut world = world("A/a B/a*! C/a*n", "ABC", "");
    world.group.cosigners = set("ABC");
    assert_eq!(world.settle(), ["A", "+C"]);
    world.group.cosigners = set("A");
    assert_eq!(world.settle(), ["-C"]);
}

fn conditions() -> impl Strategy<Value = Condition> {
    let age = prop_oneof![Just(1), Just(10), Just(100), Just(100)];
    let rarely = || prop::bool::weighted(0.15);
    let priority = prop_oneof![
        4 => Just(Priority::Normal),
        1 => Just(Priority::First),
        1 => Just(Priority::Last),
        1 => Just(Priority::Never),
    ];
    ([(); 6].map(|()| rarely()), age, priority).prop_map(
        |([down, unseen, silent, unfit, lags, stopping], age, priority)| Condition {
            unseen: down || unseen,
            silent: down || silent,
            unfit,
            lags,
            age,
            priority,
            stopping,
        },
    )
}

/// Generates up to 11 nodes: some registered, some in the group, most healthy.
fn worlds() -> impl Strategy<Value = World> {
    let one = (prop::bool::weighted(0.85), 0u8..4, "[abc]", conditions());
    let policy = (prop_oneof![Just(3usize), Just(5)], 0usize..4, any::<bool>());
    (prop::collection::vec(one, 1..12), policy).prop_map(|(all, (max_voters, learners, retain))| {
        let mut world = world("", "A", "");
        world.retain = retain;
        world.policy.max_voters = max_voters;
        world.policy.learners = learners;
        for (i, (enrolled, role, zone, condition)) in all.into_iter().enumerate() {
            let id = node((b'A' + i as u8) as char);
            if enrolled {
                world.nodes.insert(id, (zone, condition));
            }
            let group = &mut world.group;
            match role {
                0 | 1 if group.voters.len() < 6 => drop(group.voters.insert(id)),
                2 if !group.voters.contains(&id) => drop(group.learners.insert(id)),
                _ => {}
            }
        }
        world
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// `apply` checks each step: an odd size, a live quorum before and after, only ready learners
    /// promoted, no registered leader removed. `settle` checks termination.
    #[test]
    fn planning_converges_from_any_state(mut world in worlds()) {
        world.settle();
        let Group { voters, learners, .. } = &world.group;
        if !world.quorum_responds(voters) {
            return Ok(());
        }
        let target = world.policy.target(world.nodes.len());
        // A smaller set may lack a quorum without the voters that stop or may not vote.
        let is_plain = |t: &Condition| !t.stopping && t.priority != Priority::Never;
        if voters.iter().filter_map(|v| world.nodes.get(v)).all(|(_, t)| is_plain(t)) {
            prop_assert!(voters.len() <= target);
        }
        prop_assert!(learners.iter().all(|l| world.nodes.contains_key(l)));
        let spare = target.saturating_sub(voters.len());
        prop_assert!(learners.len() <= spare + world.policy.learners.max(voters.len()));
    }

    #[test]
    fn healthy_nodes_fill_all_roles_and_zones(mut world in worlds()) {
        for (_, condition) in world.nodes.values_mut() {
            *condition = Condition { age: 100, ..Condition::default() };
        }
        world.settle();
        let Group { voters, learners, .. } = &world.group;
        if !world.quorum_responds(voters) || world.nodes.is_empty() {
            return Ok(());
        }
        let enrolled = world.nodes.len();
        let target = world.policy.target(enrolled);
        prop_assert_eq!(voters.len(), target);
        prop_assert!(voters.iter().all(|v| world.nodes.contains_key(v)));
        prop_assert_eq!(learners.len(), world.policy.learners.min(enrolled - target));
        let zones = |set: &mut dyn Iterator<Item = &NodeId>| {
            set.map(|n| world.nodes[n].0.clone()).collect::<BTreeSet<_>>().len()
        };
        let all = zones(&mut world.nodes.keys());
        // A new zone enters the group through a learner.
        if world.policy.learners > 0 {
            prop_assert_eq!(zones(&mut voters.iter()), all.min(target));
        }
    }

    #[test]
    fn the_quorum_outlasts_any_stops_that_leave_one_eligible_node(mut world in worlds()) {
        let Group { voters, learners, .. } = &world.group;
        for node in voters.union(learners) {
            world.nodes.entry(*node).or_default();
        }
        for (_, t) in world.nodes.values_mut() {
            let stopping = t.stopping || t.lags || t.unseen;
            *t = Condition { age: 100, priority: t.priority, stopping, ..Condition::default() };
        }
        world.policy.learners = world.policy.learners.max(1);
        world.settle();
        let voters = &world.group.voters;
        let staying = voters.iter().filter(|v| !world.nodes[v].1.stopping).count();
        let mut all = world.nodes.values();
        let has_successor = all.any(|(_, t)| !t.stopping && t.priority != Priority::Never);
        prop_assert!(staying > voters.len() / 2 || !has_successor);
    }

    #[test]
    fn every_step_is_safe_under_concurrent_changes(
        mut world in worlds(),
        changes in prop::collection::vec((0usize..11, conditions(), prop::bool::weighted(0.1)), 0..80),
    ) {
        for (i, condition, leaves) in changes {
            let id = node((b'A' + i as u8) as char);
            if leaves {
                world.nodes.remove(&id);
            } else if let Some((_, known)) = world.nodes.get_mut(&id) {
                *known = condition;
            }
            if let Some(change) = world.plan() {
                world.apply(&change);
            }
        }
        world.settle();
    }

    #[test]
    fn the_order_of_the_roster_does_not_matter(world in worlds()) {
        let mut roster = world.roster();
        roster.reverse();
        prop_assert_eq!(plan(&world.group, &roster, &world.policy), world.plan());
    }
}
