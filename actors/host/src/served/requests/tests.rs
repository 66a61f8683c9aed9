//! Traffic on a virtual clock. Something changes from second 100 to second 300.

use super::*;
use crate::served::line::route;

fn get(client: u64, target: &str, status: u16) -> Request {
    Request {
        status,
        route: route("GET", target),
        client,
        bytes: Some(9000),
        seconds: Some(0.02),
    }
}

/// Returns the kind of the fault with its first and last second. `change` alters a poll's requests.
fn fault(
    interval: u64,
    restarts: bool,
    change: impl Fn(u64, &mut Vec<Request>),
) -> Option<(FailureKind, u64, u64)> {
    let (origin, mut requests, mut found) = (Instant::now(), Requests::default(), None);
    for second in (0..600).step_by(2) {
        let now = origin + Duration::from_secs(second);
        let usual = [
            (1, "/"),
            (2, "/"),
            (1, "/item/7"),
            (2, "/item/8"),
            (1, "/order"),
        ];
        let mut all = Vec::from(usual.map(|(client, target)| get(client, target, 200)));
        all.truncate(if interval == 2 {
            5
        } else {
            usize::from(second % interval == 0)
        });
        if (100..300).contains(&second) {
            change(second, &mut all);
        }
        all.into_iter()
            .for_each(|request| requests.record(request, 1.0, now));
        requests.judge(
            now,
            (restarts && second >= 100).then(|| origin + Duration::from_secs(100)),
        );
        if let Some(failure) = requests.failure() {
            found.get_or_insert((failure.kind, second, 0)).2 = second;
        }
    }
    found
}

fn each(change: impl Fn(&mut Request)) -> impl Fn(u64, &mut Vec<Request>) {
    move |_, all| all.iter_mut().for_each(&change)
}

#[test]
fn a_lasting_fault_is_found_within_45_seconds_and_ends_soon_after_it() {
    for (found, expected) in [
        (
            fault(2, false, each(|r| r.status = 500)),
            FailureKind::RequestsFail,
        ),
        (
            fault(2, false, |_, all| all[4].status = 503),
            FailureKind::SomeRequestsFail,
        ),
        (
            fault(4, false, each(|r| r.status = 500)),
            FailureKind::SomeRequestsFail,
        ),
        (
            fault(2, false, each(|r| r.seconds = Some(2.5))),
            FailureKind::RequestsSlow,
        ),
        (
            fault(2, true, each(|r| r.status = 403)),
            FailureKind::SomeRequestsFail,
        ),
        (
            fault(2, true, each(|r| r.bytes = Some(0))),
            FailureKind::SomeRequestsFail,
        ),
    ] {
        let (kind, first, last) = found.unwrap();
        assert!(
            kind == expected && (120..=145).contains(&first) && (298..320).contains(&last),
            "{found:?}"
        );
    }
}

#[test]
fn a_scanner_a_short_burst_and_a_few_requests_are_no_fault() {
    for (client, target) in [
        (1, "/wp-login.php"),
        (1, "/item/7%27"),
        (1, "/?id=1"),
        (9, "/order"),
    ] {
        assert_eq!(
            fault(2, true, |_, all| all.extend([get(client, target, 500); 50])),
            None,
            "{target}"
        );
    }
    assert_eq!(
        fault(2, true, |second, all| all[0].status =
            if second < 118 { 502 } else { 200 }),
        None
    );
    assert_eq!(fault(60, false, each(|r| r.status = 500)), None);
    assert_eq!(fault(2, false, each(|r| r.bytes = Some(2))), None);
}

#[test]
fn a_crawler_that_is_also_served_is_no_fault() {
    for target in ["/item/9", "/search?page=1"] {
        let crawl = |_, all: &mut Vec<Request>| {
            all.extend([200, 500, 500, 500].map(|status| get(9, target, status)));
        };
        assert_eq!(fault(2, false, crawl), None, "{target}");
    }
}

#[test]
fn occasional_failures_count_if_all_clients_share_one_address() {
    let behind_balancer = |_, all: &mut Vec<Request>| {
        all.iter_mut().for_each(|request| request.client = 5);
        all[0].status = 500;
        all.push(get(6, "/health", 200));
    };
    assert!(fault(2, false, behind_balancer).is_some());
}

#[test]
fn memory_is_bounded_whatever_the_rate() {
    let (origin, mut requests) = (Instant::now(), Requests::default());
    for n in 0..200_000 {
        let now = origin + Duration::from_secs(n / 200 * 2);
        requests.record(
            Request {
                route: n / 2,
                ..get(n, "/", [200, 500][n as usize % 2])
            },
            1.0,
            now,
        );
        if n % 200 == 0 {
            requests.judge(now, None);
        }
    }
    assert!(requests.routes.len() <= MAX_ROUTES && requests.polls.len() <= 451);
    assert!(
        requests
            .polls
            .iter()
            .all(|(_, counts)| counts.clients.len() <= 2)
    );
}
