//! Checks linearizability (Herlihy and Wing, "Linearizability: a correctness condition for
//! concurrent objects", TOPLAS 1990).
//!
//! `todc-utils` provides the search of Wing and Gong with Lowe's memoization. This module specifies
//! the objects: a register, a lease, and a lease that is only observed.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use std::rc::Rc;
use todc_utils::{Action, History, Specification, WGLChecker};

/// The step limits of the first and second search. A short history usually takes hundreds of steps,
/// but a few in many thousands take millions.
const MAX_STEPS: [u64; 2] = [400_000, 20_000_000];

/// The sequential specification of an object, as its operations with their responses.
pub(crate) trait Object: Clone + Debug {
    /// The object's state. The default is the initial state.
    type State: Clone + Debug + Default + Eq + Hash;

    /// Returns the next state, or `None` if the response is impossible in this one.
    fn apply(&self, state: &Self::State) -> Option<Self::State>;

    /// Decides a history without a search, where the object allows it.
    fn decide(_history: &[Timed<Self>]) -> Option<bool> {
        None
    }
}

/// An operation and the range of log indices in which it took effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timed<O> {
    pub(crate) from: usize,
    /// [`NEVER`] if it may take effect at any later time. Such an operation must be valid at the
    /// end of the history, where the search places one that never took effect.
    pub(crate) until: usize,
    pub(crate) what: O,
}

/// The end of an operation without a response.
pub(crate) const NEVER: usize = usize::MAX;

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Finding {
    /// The history is linearizable.
    Linear,
    /// The history is not linearizable.
    Impossible,
    /// The search reached its step limit.
    Undecided,
}

/// Checks whether a history is linearizable.
pub(crate) fn check<O: Object>(history: &[Timed<O>]) -> Finding {
    let [first_limit, second_limit] = MAX_STEPS;
    match check_within(history, first_limit) {
        Finding::Undecided => match O::decide(history) {
            Some(true) => Finding::Linear,
            Some(false) => Finding::Impossible,
            None => check_within(history, second_limit),
        },
        decided => decided,
    }
}

fn check_within<O: Object>(history: &[Timed<O>], steps: u64) -> Finding {
    if history.is_empty() {
        return Finding::Linear;
    }
    let remaining = Rc::new(Cell::new(steps));
    let mut actions = vec![];
    for (client, timed) in history.iter().enumerate() {
        let step = || Step {
            what: timed.what.clone(),
            remaining: Rc::clone(&remaining),
        };
        // Treat each operation as its own client, so that only real-time order constrains it.
        actions.push((timed.from, false, client, Action::Call(step())));
        actions.push((timed.until, true, client, Action::Response(step())));
    }
    actions.sort_by_key(|(at, is_response, client, _)| (*at, *is_response, *client));
    let actions = actions.into_iter().map(|(_, _, client, a)| (client, a));
    let history = History::from_actions(actions.collect());
    match WGLChecker::<Bounded<O>>::is_linearizable(history) {
        true => Finding::Linear,
        false if remaining.get() == 0 => Finding::Undecided,
        false => Finding::Impossible,
    }
}

#[derive(Debug, Clone)]
struct Step<O> {
    what: O,
    remaining: Rc<Cell<u64>>,
}

/// An object that rejects every operation once the step limit is reached, which ends the search.
struct Bounded<O>(PhantomData<O>);

impl<O: Object> Specification for Bounded<O> {
    type State = O::State;
    type Operation = Step<O>;

    fn init() -> O::State {
        O::State::default()
    }

    fn apply(step: &Step<O>, state: &O::State) -> (bool, O::State) {
        let remaining = step.remaining.get();
        step.remaining.set(remaining.saturating_sub(1));
        let next = (remaining > 0).then(|| step.what.apply(state)).flatten();
        (next.is_some(), next.unwrap_or_else(|| state.clone()))
    }
}

/// An operation on one key of the ledger, which is initially unset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Register {
    Write(u64),
    Read(Option<u64>),
}

impl Object for Register {
    type State = Option<u64>;

    fn apply(&self, state: &Option<u64>) -> Option<Option<u64>> {
        match self {
            Self::Write(value) => Some(Some(*value)),
            Self::Read(value) => (value == state).then_some(*state),
        }
    }
}

/// An operation on the leases of one scope, with its fencing token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lease {
    /// The lease is granted.
    Grant(u64),
    /// The lease is reported as live.
    Live(u64),
    /// The lease expires. Its grant stays open.
    Expire(u64),
    /// The grant is closed.
    Close(u64),
}

/// The highest fencing token so far, and the live one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Fences {
    highest: u64,
    live: Option<u64>,
}

impl Object for Lease {
    type State = Fences;

    fn apply(&self, state: &Fences) -> Option<Fences> {
        let Fences { highest, live } = *state;
        let (is_possible, highest, live) = match *self {
            Self::Grant(fence) => (live.is_none() && fence > highest, fence, Some(fence)),
            Self::Live(fence) => (live == Some(fence), highest, live),
            Self::Expire(fence) => (live == Some(fence), highest, None),
            Self::Close(fence) => (fence <= highest, highest, live.filter(|l| *l != fence)),
        };
        is_possible.then_some(Fences { highest, live })
    }

    /// Fencing tokens increase, which fixes the order of the grants and their operations. Placing
    /// each operation as early as possible therefore finds a linearization if one exists.
    fn decide(history: &[Timed<Self>]) -> Option<bool> {
        let mut by_fence: BTreeMap<u64, Vec<&Timed<Self>>> = BTreeMap::new();
        for timed in history {
            by_fence.entry(timed.what.fence()).or_default().push(timed);
        }
        // The index from which the scope is free, or `None` while it is held.
        let mut free = Some(0);
        for of_fence in by_fence.values() {
            match free.and_then(|from| earliest_end(of_fence, from)) {
                Some(end) => free = end,
                None => return Some(false),
            }
        }
        Some(true)
    }
}

impl Lease {
    fn fence(self) -> u64 {
        match self {
            Self::Grant(f) | Self::Live(f) | Self::Expire(f) | Self::Close(f) => f,
        }
    }
}

/// Returns the earliest end of a lease that starts at `free` or later. The result is `None` if its
/// operations cannot be ordered, and `Some(None)` if it never ends.
fn earliest_end(operations: &[&Timed<Lease>], free: usize) -> Option<Option<usize>> {
    let all = |is_kind: fn(&Lease) -> bool| operations.iter().filter(move |t| is_kind(&t.what));
    // The earliest valid index at or after `after`.
    let earliest = |t: &Timed<Lease>, after: usize| {
        let at = t.from.max(after);
        (at <= t.until).then_some(at)
    };
    let mut grants = all(|l| matches!(l, Lease::Grant(_)));
    let grant = earliest(grants.next()?, free)?;
    if grants.next().is_some() {
        return None;
    }
    let mut last_live = grant;
    for observation in all(|l| matches!(l, Lease::Live(_))) {
        last_live = last_live.max(earliest(observation, grant)?);
    }
    let mut expiries = all(|l| matches!(l, Lease::Expire(_)));
    let expired = match expiries.next() {
        Some(expire) => Some(earliest(expire, last_live)?),
        None => None,
    };
    if expiries.next().is_some() {
        return None;
    }
    // A close before the expiry would have ended it.
    let mut closed = None;
    for close in all(|l| matches!(l, Lease::Close(_))) {
        let at = earliest(close, expired.unwrap_or(last_live))?;
        closed = Some(closed.map_or(at, |c: usize| c.min(at)));
    }
    Some(expired.or(closed))
}

/// An observation of the live lease on a scope. Grant and end times are unknown, so the only
/// constraints are that fencing tokens increase and that an ended lease does not reappear.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Watched(pub(crate) Option<u64>);

impl Object for Watched {
    /// The highest fencing token observed, and whether its lease has ended.
    type State = (u64, bool);

    fn apply(&self, &(highest, is_gone): &Self::State) -> Option<Self::State> {
        match self.0 {
            None => Some((highest, true)),
            Some(fence) if fence > highest => Some((fence, false)),
            Some(fence) => (fence == highest && !is_gone).then_some((highest, is_gone)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at<O>(from: usize, until: usize, what: O) -> Timed<O> {
        Timed { from, until, what }
    }

    /// Checks a short history by trying every order.
    fn brute_force(history: &[Timed<Register>], state: Option<u64>) -> bool {
        history.is_empty()
            || (0..history.len()).any(|n| {
                let mut rest = history.to_vec();
                let first = rest.remove(n);
                let is_first = rest.iter().all(|other| other.until > first.from);
                let next = first.what.apply(&state);
                is_first && next.is_some_and(|next| brute_force(&rest, next))
            })
    }

    #[test]
    fn the_search_agrees_with_brute_force() {
        let mut rng = crate::rng::Rng::new(1);
        let mut found = [0, 0];
        for round in 0..3_000 {
            let ops = rng.within(1, 7) as usize;
            let mut indices: Vec<usize> = (0..2 * ops).collect();
            for n in (1..indices.len()).rev() {
                indices.swap(n, rng.within(0, n as u64 + 1) as usize);
            }
            let history: Vec<_> = (0..ops)
                .map(|n| {
                    let (a, b) = (indices[2 * n], indices[2 * n + 1]);
                    let value = rng.within(0, 3);
                    let what = match rng.chance(500) {
                        true => Register::Write(value),
                        false => Register::Read(Some(value).filter(|v| *v > 0)),
                    };
                    let until = if rng.chance(100) { NEVER } else { a.max(b) };
                    at(a.min(b), until, what)
                })
                .collect();
            let linear = brute_force(&history, None);
            found[usize::from(linear)] += 1;
            let actual = check(&history) == Finding::Linear;
            assert_eq!(actual, linear, "round {round}: {history:?}");
        }
        assert!(found.iter().all(|n| *n > 300), "{found:?}");
    }

    #[test]
    fn the_greedy_lease_check_agrees_with_the_search() {
        let mut rng = crate::rng::Rng::new(2);
        let mut found = [0, 0];
        for round in 0..20_000 {
            // Generate a valid history with random timing uncertainty, and sometimes corrupt it.
            let (mut history, mut now, mut fence) = (vec![], 0, 0);
            for _ in 0..rng.within(1, 5) {
                fence += rng.within(1, 3);
                let mut ops = vec![Lease::Grant(fence)];
                ops.extend((0..rng.within(0, 3)).map(|_| Lease::Live(fence)));
                if rng.chance(500) {
                    ops.push(Lease::Expire(fence));
                }
                if rng.chance(700) {
                    ops.push(Lease::Close(fence));
                }
                for op in ops {
                    now += 10;
                    let from = now - rng.within(0, 40).min(now as u64) as usize;
                    let until = match op {
                        Lease::Close(_) if rng.chance(100) => NEVER,
                        _ => now + rng.within(0, 40) as usize,
                    };
                    history.push(at(from, until, op));
                }
            }
            if rng.chance(400) {
                let n = rng.within(0, history.len() as u64) as usize;
                let shift = rng.within(20, 60) as usize;
                history[n].from += shift;
                history[n].until = history[n].until.saturating_add(shift);
            }
            let actual = Lease::decide(&history).unwrap();
            found[usize::from(actual)] += 1;
            match check_within(&history, 2_000_000) {
                Finding::Undecided => {}
                by_search => {
                    let linear = by_search == Finding::Linear;
                    assert_eq!(actual, linear, "round {round}: {history:#?}");
                }
            }
        }
        assert!(found.iter().all(|n| *n > 2_000), "{found:?}");
    }

    #[test]
    fn a_search_that_reaches_its_limit_is_undecided() {
        let mut history: Vec<_> = (0..14).map(|n| at(n, 100, Register::Write(1))).collect();
        history.push(at(101, 102, Register::Read(Some(2))));
        assert_eq!(check_within(&history, 1_000), Finding::Undecided);
        history.pop();
        assert_eq!(check_within(&history, 1_000), Finding::Linear);
        assert_eq!(check_within::<Register>(&[], 0), Finding::Linear);
    }

    #[test]
    fn a_grant_needs_a_free_scope_and_a_higher_fencing_token() {
        use Lease::{Close, Expire, Grant, Live};
        let sequential = |ops: &[Lease]| {
            let history = ops.iter().enumerate().map(|(n, op)| at(n, n, *op));
            check(&history.collect::<Vec<_>>())
        };
        for good in [
            &[Grant(3), Live(3), Close(3), Grant(5), Live(5)][..],
            &[Grant(3), Expire(3), Grant(5), Close(3), Live(5), Close(5)],
        ] {
            assert_eq!(sequential(good), Finding::Linear, "{good:?}");
        }
        for bad in [
            &[Grant(3), Grant(5)][..],
            &[Grant(5), Close(5), Grant(3)],
            &[Grant(3), Close(3), Live(3)],
            &[Grant(3), Expire(3), Live(3)],
            &[Close(3)],
            &[Grant(3), Close(3), Expire(3)],
        ] {
            assert_eq!(sequential(bad), Finding::Impossible, "{bad:?}");
        }
    }
}
