//! Tests the checker with constructed histories.

use super::*;
use crate::oracle;

struct Log(Vec<Happened>);

impl Log {
    fn emit(&mut self, what: What) {
        let at_ms = self.0.len() as u64;
        self.0.push(Happened { at_ms, what });
    }

    fn request(&mut self, ask: u64, operation: Operation) {
        let host = 0;
        self.emit(What::Asked {
            ask,
            host,
            operation,
        });
    }

    fn respond(&mut self, ask: u64, outcome: Outcome) {
        self.emit(What::Answered { ask, outcome });
    }

    /// Records a request and its immediate response.
    fn call(&mut self, operation: Operation, outcome: Outcome) {
        let ask = 1_000 + self.0.len() as u64;
        self.request(ask, operation);
        self.respond(ask, outcome);
    }
}

fn violations(build: impl FnOnce(&mut Log)) -> Vec<String> {
    let mut log = Log(vec![]);
    build(&mut log);
    let violations = oracle::judge(&log.0);
    violations.iter().map(ToString::to_string).collect()
}

fn assert_linearizable(build: impl FnOnce(&mut Log)) {
    assert_eq!(violations(build), Vec::<String>::new());
}

fn assert_violation(expected: &str, build: impl FnOnce(&mut Log)) {
    let violations = violations(build);
    assert_eq!(violations.len(), 1, "{violations:?}");
    assert!(violations[0].contains(expected), "{}", violations[0]);
}

fn write(value: u64) -> Operation {
    let key = "k".to_owned();
    Operation::Write { key, value }
}

fn read() -> Operation {
    let key = "k".to_owned();
    Operation::Read { key }
}

fn value(value: u64) -> Outcome {
    Outcome::Value(Some(value))
}

fn scope() -> Scope {
    Scope::Custom("s".into())
}

fn run(n: u32) -> ExecutionId {
    ExecutionId::at(hale_model::Timestamp::from_secs(0), n)
}

fn acquire(n: u32) -> Operation {
    let (scope, execution) = (scope(), run(n));
    Operation::Acquire { scope, execution }
}

fn renew(n: u32, fence: u64) -> Operation {
    let (execution, fence) = (run(n), Fence(fence));
    Operation::Renew { execution, fence }
}

fn close(n: u32, fence: u64) -> Operation {
    let (execution, fence) = (run(n), Fence(fence));
    Operation::Close { execution, fence }
}

fn granted(fence: u64) -> Outcome {
    Outcome::Granted(Fence(fence))
}

fn watch(log: &mut Log, live: Option<u64>) {
    let watch = Operation::Watch { scope: scope() };
    log.call(watch, Outcome::Live(live.map(Fence)));
}

#[test]
fn a_read_returns_the_latest_or_a_concurrent_write() {
    assert_linearizable(|log| {
        log.call(read(), Outcome::Value(None));
        log.call(write(1), Outcome::Written);
        log.request(1, write(2));
        log.call(read(), value(1));
        log.call(read(), value(2));
        log.respond(1, Outcome::Written);
        log.call(read(), value(2));
    });
}

#[test]
fn a_stale_read_is_found() {
    assert_violation("answered Value(Some(1))", |log| {
        log.call(write(1), Outcome::Written);
        log.call(write(2), Outcome::Written);
        log.call(read(), value(1));
        log.call(read(), value(2));
    });
    assert_violation("answered Value(None)", |log| {
        log.call(write(1), Outcome::Written);
        log.call(read(), Outcome::Value(None));
    });
    // Reads must not go back in time, even while the write is pending.
    assert_violation("answered Value(Some(1))", |log| {
        log.call(write(1), Outcome::Written);
        log.request(1, write(2));
        log.call(read(), value(2));
        log.call(read(), value(1));
    });
}

#[test]
fn a_lost_write_is_found() {
    assert_violation("answered Value(Some(1))", |log| {
        log.call(write(1), Outcome::Written);
        log.request(1, write(2));
        log.request(2, write(3));
        log.respond(1, Outcome::Written);
        log.respond(2, Outcome::Written);
        log.call(read(), value(1));
    });
}

#[test]
fn a_write_that_takes_effect_twice_is_found() {
    assert_violation("answered Value(Some(1))", |log| {
        log.request(1, write(1));
        log.call(read(), value(1));
        log.call(write(2), Outcome::Written);
        log.respond(1, Outcome::Written);
        log.call(read(), value(1));
    });
}

#[test]
fn a_read_of_an_unwritten_value_is_found() {
    assert_violation("answered Value(Some(7))", |log| {
        log.call(write(1), Outcome::Written);
        log.call(read(), value(7));
    });
    // A value must not be read before it is written.
    assert_violation("answered Value(Some(7))", |log| {
        log.call(read(), value(7));
        log.call(write(7), Outcome::Written);
    });
    assert_violation("answered Value(Some(7))", |log| {
        log.call(read(), value(7));
        log.request(1, write(7));
    });
}

#[test]
fn an_unanswered_write_may_take_effect_late_or_never() {
    assert_linearizable(|log| {
        log.request(1, write(1));
        log.emit(What::Unanswered { ask: 1 });
        log.request(2, write(2));
        log.emit(What::Unanswered { ask: 2 });
        log.request(4, write(4));
        log.respond(4, Outcome::Other);
        log.call(write(3), Outcome::Written);
        log.call(read(), value(3));
        log.call(read(), value(1));
        log.call(read(), value(4));
    });
}

#[test]
fn keys_are_independent() {
    assert_linearizable(|log| {
        log.call(write(1), Outcome::Written);
        let key = "other".to_owned();
        log.call(Operation::Read { key }, Outcome::Value(None));
    });
}

#[test]
fn sequential_leases_are_linearizable() {
    assert_linearizable(|log| {
        log.call(acquire(1), granted(3));
        log.call(acquire(2), Outcome::Held(Fence(3)));
        log.call(renew(1, 3), Outcome::Renewed);
        // The request is repeated, and only one of 2 closes gets a response.
        log.call(acquire(1), granted(3));
        log.request(1, close(1, 3));
        log.call(acquire(2), granted(5));
        log.call(close(1, 3), Outcome::Closed);
        log.call(close(2, 5), Outcome::Closed);
    });
}

#[test]
fn overlapping_leases_are_found() {
    assert_violation("answered Granted", |log| {
        log.call(acquire(1), granted(3));
        log.call(acquire(2), granted(5));
    });
    // The first lease is renewed after the second was granted.
    assert_violation("answered Renewed", |log| {
        log.call(acquire(1), granted(3));
        log.request(1, close(1, 3));
        log.call(acquire(2), granted(5));
        log.call(renew(1, 3), Outcome::Renewed);
    });
    assert_violation("answered Granted", |log| {
        log.call(acquire(1), granted(3));
        log.call(close(1, 3), Outcome::Closed);
        log.call(acquire(1), granted(3));
    });
}

#[test]
fn a_decreasing_fencing_token_is_found() {
    assert_violation("answered Granted(Fence(4))", |log| {
        log.call(acquire(1), granted(5));
        log.call(close(1, 5), Outcome::Closed);
        log.call(acquire(2), granted(4));
    });
}

#[test]
fn a_grant_whose_response_was_lost_is_inferred_from_its_close() {
    let before = |log: &mut Log| {
        log.request(1, acquire(1));
        log.call(acquire(2), Outcome::Held(Fence(3)));
        log.request(2, close(1, 3));
    };
    assert_linearizable(|log| {
        before(log);
        log.respond(2, Outcome::Closed);
        log.call(acquire(2), granted(5));
    });
    assert_violation("answered Held(Fence(3))", |log| {
        before(log);
        log.respond(2, Outcome::Closed);
        log.call(acquire(2), Outcome::Held(Fence(3)));
    });
}

#[test]
fn a_scope_is_free_only_after_its_lease_expires() {
    let grant = |log: &mut Log| {
        let (scope, execution) = (scope(), run(1));
        log.request(1, acquire(1));
        log.emit(What::Granted {
            fence: Fence(3),
            scope,
            host: 0,
            execution,
        });
        log.respond(1, granted(3));
    };
    let expired = What::Expired { fence: Fence(3) };
    assert_linearizable(|log| {
        grant(log);
        log.emit(expired.clone());
        log.call(acquire(2), granted(5));
        log.call(close(1, 3), Outcome::Closed);
    });
    assert_violation("answered Granted(Fence(5))", |log| {
        grant(log);
        log.call(acquire(2), granted(5));
        log.emit(expired.clone());
    });
    assert_violation("answered Held(Fence(3))", |log| {
        grant(log);
        log.emit(expired.clone());
        log.call(acquire(2), Outcome::Held(Fence(3)));
    });
}

#[test]
fn a_lease_that_reappears_is_found_across_windows() {
    for between in [0, 1, WINDOW - 2, WINDOW, 3 * WINDOW + 1] {
        let see = |log: &mut Log, again: u64| {
            watch(log, Some(3));
            (0..between).for_each(|_| watch(log, Some(3)));
            watch(log, None);
            (0..between).for_each(|_| watch(log, None));
            watch(log, Some(again));
        };
        assert_linearizable(|log| see(log, 4));
        assert_violation("answered Live(Some(Fence(3)))", |log| see(log, 3));
        assert_violation("answered Live(Some(Fence(2)))", |log| see(log, 2));
    }
}

#[test]
fn concurrent_observations_may_take_any_order() {
    assert_linearizable(|log| {
        log.request(1, Operation::Watch { scope: scope() });
        watch(log, Some(3));
        watch(log, None);
        watch(log, Some(5));
        log.respond(1, Outcome::Live(Some(Fence(3))));
    });
}
