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
        is_write: false,
    }
}

/// Returns the kind of the fault with its first and last second. `change` alters a poll's requests.
fn fault(
    interval: u64,
    restarts: bool,
    change: impl Fn(u64, &mut Vec<Request>),
) -> Option<(FailureKind, u64, u64)> {
    let mut found = None;
    play(interval, restarts, 300, change, |second, requests, _| {
        if let Some(failure) = requests.failure() {
            found.get_or_insert((failure.kind, second, 0)).2 = second;
        }
    });
    found
}

/// Returns the first and the last second of the deviation, for a change that lasts `until` then.
fn deviation(
    interval: u64,
    until: u64,
    change: impl Fn(u64, &mut Vec<Request>),
) -> Option<(u64, u64)> {
    let mut found = None;
    play(interval, false, until, change, |second, requests, now| {
        if requests.deviation(now).is_some() {
            found.get_or_insert((second, 0)).1 = second;
        }
    });
    found
}

fn play(
    interval: u64,
    restarts: bool,
    until: u64,
    change: impl Fn(u64, &mut Vec<Request>),
    mut observe: impl FnMut(u64, &Requests, Instant),
) {
    let origin = Instant::now();
    let mut requests = Requests::default();
    for second in (0..until + 300).step_by(2) {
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
        if (100..until).contains(&second) {
            change(second, &mut all);
        }
        all.into_iter()
            .for_each(|request| requests.record(request, 1.0, now));
        requests.judge(
            now,
            (restarts && second >= 100).then(|| origin + Duration::from_secs(100)),
        );
        observe(second, &requests, now);
    }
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

fn abandon(request: &mut Request) {
    request.status = ABANDONED;
    request.seconds = None;
}

#[test]
fn sparse_requests_show_a_fault_within_45_seconds() {
    let (_, first, _) = fault(6, false, each(|r| r.status = 500)).unwrap();
    assert!(first <= 145, "{first}");
}

#[test]
fn answers_that_change_for_all_clients_are_a_deviation_and_no_fault() {
    let changes: [fn(&mut Request); 7] = [
        abandon,
        |r| r.status = 301,
        |r| r.status = 400,
        |r| r.status = 401,
        |r| r.status = 404,
        |r| r.bytes = Some(0),
        |r| r.bytes = Some(400),
    ];
    for (n, change) in changes.into_iter().enumerate() {
        for interval in [2, 6] {
            let (first, last) = deviation(interval, 300, each(change)).unwrap();
            assert!((115..=130).contains(&first), "{n}: {first}");
            assert!((298..=312).contains(&last), "{n}: {last}");
            assert_eq!(fault(interval, false, each(change)), None, "{n}");
        }
    }
}

#[test]
fn denials_are_a_fault_only_if_they_replace_all_of_the_usual_traffic() {
    let moved = |request: &mut Request| {
        request.client += 10;
        request.status = 403;
    };
    for interval in [2, 4] {
        let (kind, first, last) = fault(interval, false, each(moved)).unwrap();
        assert_eq!(kind, FailureKind::SomeRequestsFail);
        assert!(first <= 145 && last < 320, "{first} {last}");
    }

    let one_is_banned = |_, all: &mut Vec<Request>| all[..4].iter_mut().for_each(moved);
    assert_eq!(fault(2, false, one_is_banned), None);

    // The traffic stops for the night, and leaves a slow monitor or a fast scanner.
    for (period, count) in [(4, 1), (2, 50)] {
        let night = |second: u64, all: &mut Vec<Request>| {
            let count = count * usize::from(second.is_multiple_of(period));
            *all = vec![get(9, "/", 403); count];
        };
        assert_eq!(fault(2, false, night), None, "{count}");
    }
}

#[test]
fn one_route_deviates_while_the_others_work() {
    let changes: [fn(&mut Request); 3] = [abandon, |r| r.status = 404, |r| r.bytes = Some(0)];
    for change in changes {
        assert!(deviation(2, 300, |_, all| all[2..4].iter_mut().for_each(change)).is_some());
    }

    let error_in_reply = |_, all: &mut Vec<Request>| {
        for request in &mut all[2..4] {
            request.is_write = true;
            request.bytes = Some(14_000);
        }
    };
    assert!(deviation(2, 300, error_in_reply).is_some());
}

#[test]
fn a_new_front_page_a_login_and_a_warm_cache_are_no_deviation() {
    for bytes in [300, 3000, 90_000] {
        let front_page = |_, all: &mut Vec<Request>| {
            all[..2].iter_mut().for_each(|r| r.bytes = Some(bytes));
        };
        assert_eq!(deviation(2, 300, front_page), None, "{bytes}");
    }

    let login = |_, all: &mut Vec<Request>| {
        all.iter_mut().for_each(|r| r.status = 302);
        let followed = Vec::from_iter(all.iter().map(|r| get(r.client, "/login", 200)));
        all.extend(followed);
    };
    let cached = |r: &mut Request| {
        r.status = 304;
        r.bytes = Some(0);
    };
    for interval in [2, 6] {
        assert_eq!(deviation(interval, 300, login), None);
        assert_eq!(deviation(interval, 300, each(cached)), None);
        assert_eq!(fault(interval, true, login), None);
        assert_eq!(fault(interval, true, each(cached)), None);
    }
}

#[test]
fn impatient_crawlers_are_no_deviation() {
    // They share a route with other clients, or have one to themselves.
    for target in ["/item/9", "/archive"] {
        let crawl = |second, all: &mut Vec<Request>| {
            for client in 10..60 {
                let mut request = get(client, target, 200);
                if second > 104 {
                    abandon(&mut request);
                }
                all.extend((second > 104 || client < 12).then_some(request));
            }
        };
        assert_eq!(deviation(2, 300, crawl), None, "{target}");
    }

    let leave_at_once = |r: &mut Request| r.status = ABANDONED;
    assert_eq!(deviation(2, 300, each(leave_at_once)), None);

    let waits_2_seconds = Request {
        seconds: Some(2.0),
        ..get(9, "/item/9", ABANDONED)
    };
    let crawl = |_, all: &mut Vec<Request>| all.extend([waits_2_seconds; 50]);
    assert_eq!(fault(2, false, crawl), None);
}

#[test]
fn clients_that_give_up_waiting_are_a_fault_if_the_log_has_durations() {
    let hang = |r: &mut Request| {
        r.status = ABANDONED;
        r.seconds = Some(4.0);
    };
    for interval in [2, 4] {
        let (kind, first, _) = fault(interval, false, each(hang)).unwrap();
        assert!(kind == FailureKind::RequestsSlow && first <= 145, "{first}");
    }
}

#[test]
fn a_change_that_nothing_confirms_becomes_the_norm() {
    let (_, last) = deviation(2, 2000, each(|r| r.bytes = Some(400))).unwrap();
    assert!((390..460).contains(&last), "{last}");
}

#[test]
fn a_stream_that_lasts_longer_and_sends_more_is_not_slow() {
    for (bytes, is_fault) in [(900_000, false), (9000, true)] {
        let streams = |second, all: &mut Vec<Request>| {
            let is_long = second > 150;
            let stream = Request {
                seconds: Some(if is_long { 100.0 } else { 1.0 }),
                bytes: Some(if is_long { bytes } else { 9000 }),
                ..get(3, "/events", 200)
            };
            all.extend([stream; 20]);
        };
        assert_eq!(fault(2, false, streams).is_some(), is_fault, "{bytes}");
    }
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
