//! Each rule of the table, with the fault that it finds and the harmless case that resembles it.

use hale_model::Timestamp;
use hale_model::diagnosis::Verdict;
use hale_monitor::{
    Connection, Endpoint, Failure, FailureKind, Input, Monitors, Observation, Report, Request,
    Role, Source, Standing,
};

/// A host that is polled every 2 s. `shop` may be the upstream of `proxy`.
#[derive(Default)]
struct Host {
    monitors: Monitors,
    second: i64,
    role: Role,
}

impl Host {
    fn now(&self) -> Timestamp {
        Timestamp::from_secs(1_000_000 + self.second)
    }

    fn take(&mut self, input: Input) -> Standing {
        self.monitors.take(self.now(), "shop", input)
    }

    fn report(&self, service: &str) -> Report {
        self.monitors.report(self.now(), service)
    }

    /// Polls for a time, and returns the second and the source of the first fault of `shop`.
    fn run(&mut self, seconds: i64, inputs: impl Fn(i64) -> Vec<Input>) -> Option<(i64, Source)> {
        self.run_behind_proxy(seconds, |_| vec![], inputs)
    }

    fn run_behind_proxy(
        &mut self,
        seconds: i64,
        of_proxy: impl Fn(i64) -> Vec<Input>,
        of_shop: impl Fn(i64) -> Vec<Input>,
    ) -> Option<(i64, Source)> {
        let proxy = Role {
            upstream: Some("shop".into()),
            is_proxy: true,
            ..Role::default()
        };
        let mut first = None;
        for second in (0..seconds).step_by(2) {
            self.second += 2;
            for input in of_shop(second)
                .into_iter()
                .chain([Input::Polled(self.role.clone())])
            {
                self.take(input);
            }
            for input in of_proxy(second)
                .into_iter()
                .chain([Input::Polled(proxy.clone())])
            {
                self.monitors.take(self.now(), "proxy", input);
            }
            first = first.or(self.report("shop").fault().map(|one| (second, one.source)));
        }
        first
    }
}

/// Returns requests, each with its client, route and status.
fn requests(all: &[(u32, u32, u16)]) -> Input {
    let request = |&(client, route, status): &(u32, u32, u16)| Request {
        client,
        route,
        status,
        bytes: Some(5000),
        seconds: Some(0.01),
    };
    Input::Requests {
        is_past: false,
        all: all.iter().map(request).collect(),
    }
}

/// Returns connections to port 25, each with its client and the bytes in both directions.
fn connections(all: &[(u32, [u64; 2])]) -> Input {
    let connection = |&(client, bytes): &(u32, [u64; 2])| Connection {
        port: 25,
        client,
        bytes,
        ..Connection::default()
    };
    Input::Connections(all.iter().map(connection).collect())
}

fn error() -> Input {
    Input::Errors(vec!["cannot open the ledger".into()])
}

fn observed(source: Source, failure: Option<FailureKind>) -> Input {
    let failure = failure.map(|kind| Failure::new(kind, "no"));
    Input::Observed(Observation {
        port: Some(25),
        ..Observation::new(source, format!("{source:?}"), failure)
    })
}

/// Returns a host on which client 1 has been served on routes 1 and 2, and on port 25.
fn in_use() -> Host {
    let mut host = Host::default();
    host.run(60, |_| vec![requests(&[(1, 1, 200), (1, 2, 200)])]);
    host
}

fn mail_in_use() -> Host {
    let mut host = Host::default();
    host.run(60, |_| {
        vec![connections(&[(1, [5000, 400]), (9, [60, 200])])]
    });
    host
}

#[test]
fn a_request_that_worked_for_a_client_must_fail_for_30_seconds() {
    for (status, expected) in [
        (404, Some((30, Source::Refusals))),
        (403, Some((30, Source::Refusals))),
        (499, None),
        (429, None),
        (410, None),
        (401, None),
    ] {
        let found = in_use().run(120, |_| vec![requests(&[(1, 1, status)])]);
        assert_eq!(found, expected, "{status}");
    }
    assert_eq!(
        in_use()
            .run(120, |_| vec![requests(&[(1, 1, 500)])])
            .unwrap()
            .0,
        30
    );

    let mut host = in_use();
    let burst = |second| {
        vec![requests(&vec![
            (1, 1, 404);
            if second == 0 { 50 } else { 0 }
        ])]
    };
    assert_eq!(host.run(120, burst), None, "one burst, and then the night");
}

#[test]
fn a_scanner_shows_nothing_even_from_a_known_address() {
    for scan in [(7, 1, 404), (1, 99, 404), (1, 99, 500)] {
        assert_eq!(
            in_use().run(600, |_| vec![requests(&[scan])]),
            None,
            "{scan:?}"
        );
    }
}

#[test]
fn one_path_needs_a_change_or_a_new_error_and_yields_to_the_teams_check() {
    let lost = || requests(&[(1, 1, 200), (1, 2, 404)]);
    assert_eq!(in_use().run(120, |_| vec![lost()]), None);
    assert!(in_use().run(120, |_| vec![lost(), error()]).is_some());

    let mut host = in_use();
    host.take(Input::Changed);
    assert_eq!(
        host.run(120, |_| vec![lost()]),
        Some((30, Source::Refusals))
    );

    let passes = || observed(Source::Url, None);
    assert_eq!(in_use().run(120, |_| vec![lost(), error(), passes()]), None);
}

#[test]
fn a_share_of_errors_counts_unless_one_client_provokes_them() {
    let found = in_use().run(120, |_| {
        vec![requests(&[(1, 1, 200), (1, 1, 200), (1, 2, 500)])]
    });
    assert_eq!(found.map(|(_, source)| source), Some(Source::ErrorRate));

    let provoked = |_| vec![requests(&[(1, 1, 200), (7, 1, 500)])];
    assert_eq!(in_use().run(600, provoked), None);
}

#[test]
fn a_burst_on_other_routes_does_not_end_a_share_of_errors() {
    let failing = |_| vec![requests(&[(1, 1, 200), (1, 1, 200), (1, 2, 500)])];
    let has_ended = |seconds, all: &[(u32, u32, u16)]| {
        let mut host = in_use();
        host.run(90, failing);
        assert!(host.report("shop").fault().is_some());
        host.run(seconds, |_| vec![requests(all)]);
        host.report("shop").fault().is_none()
    };

    assert!(!has_ended(2, &[(1, 1, 200); 14]));
    assert!(has_ended(2, &[(1, 2, 200); 14]));

    // No client may ask for the route again.
    assert!(has_ended(32, &[(1, 1, 200)]));
}

#[test]
fn an_undo_accounts_for_the_errors_before_it_and_not_for_later_ones() {
    let failing = |_| vec![requests(&[(1, 1, 200), (1, 1, 200), (1, 2, 500)])];
    let served = |_| vec![requests(&[(1, 1, 200)])];
    let [mut left, mut undone] = [in_use(), in_use()];
    left.run(60, failing);
    undone.run(60, failing);
    undone.take(Input::Undone);

    assert!(left.run(2, served).is_some());
    assert_eq!(undone.run(2, served), None);
    assert!(undone.run(120, failing).is_some());
}

#[test]
fn an_outage_ends_with_served_clients_and_not_with_a_restart() {
    let mut host = in_use();
    host.run(60, |_| vec![requests(&[(1, 1, 500), (1, 2, 500)])]);
    host.take(Input::Started);
    assert!(host.run(2, |_| vec![]).is_some());

    let since = host.now();
    host.run(4, |_| vec![requests(&[(1, 1, 200), (1, 2, 200)])]);
    assert_eq!(host.report("shop").verdict(since), Verdict::Serves);
}

#[test]
fn a_refusal_becomes_the_norm_after_an_hour_and_a_server_error_never() {
    for (status, is_failing) in [(404, false), (500, true)] {
        let mut host = in_use();
        host.run(3700, |_| vec![requests(&[(1, 1, status)])]);
        assert_eq!(
            host.report("shop").fault().is_some(),
            is_failing,
            "{status}"
        );
    }
}

#[test]
fn smaller_exchanges_need_a_new_error_and_spammers_do_not_hide_them() {
    let refused = || connections(&[(1, [80, 300]), (9, [60, 200])]);
    assert_eq!(mail_in_use().run(600, |_| vec![refused()]), None);
    let found = mail_in_use().run(120, |_| vec![refused(), error()]);
    assert_eq!(found, Some((30, Source::SmallerReplies)));

    let night = |_| vec![connections(&[(9, [60, 200])]), error()];
    assert_eq!(mail_in_use().run(600, night), None);
    let scan = |second| {
        Vec::from_iter(
            (second % 10 == 0)
                .then(refused)
                .into_iter()
                .chain([error()]),
        )
    };
    assert_eq!(mail_in_use().run(600, scan), None, "from the same address");
}

#[test]
fn smaller_exchanges_with_a_new_error_cast_doubt_before_they_count() {
    let refused = || connections(&[(1, [80, 300])]);
    let (mut plain, mut erring) = (mail_in_use(), mail_in_use());
    assert_eq!(plain.run(12, |_| vec![refused()]), None);
    assert_eq!(erring.run(12, |_| vec![refused(), error()]), None);

    assert!(!plain.report("shop").is_amiss());
    let verdict = erring.report("shop").verdict(erring.now());
    assert!(matches!(verdict, Verdict::Doubtful(_)), "{verdict:?}");
}

#[test]
fn a_short_message_in_place_of_every_page_counts_after_a_change() {
    for (sizes, has_changed, fails) in [
        ([300, 300], true, true),
        ([300, 300], false, false),
        ([300, 5000], true, false),
    ] {
        let request = |route: u32| Request {
            route,
            client: 1,
            status: 200,
            bytes: Some(sizes[route as usize - 1]),
            seconds: None,
        };
        let mut host = in_use();
        if has_changed {
            host.take(Input::Changed);
        }
        let found = host.run(120, |_| {
            vec![Input::Requests {
                is_past: false,
                all: vec![request(1), request(2)],
            }]
        });
        assert_eq!(found.is_some(), fails, "{sizes:?} {has_changed}");
    }
}

#[test]
fn short_messages_serve_no_one_and_a_restart_that_leaves_them_does_not_end_the_outage() {
    let short = |_| {
        let request = |route| Request {
            route,
            client: 1,
            status: 200,
            bytes: Some(300),
            seconds: None,
        };
        vec![Input::Requests {
            is_past: false,
            all: vec![request(1), request(2)],
        }]
    };
    let mut host = in_use();
    let served_at = host.report("shop").served_at;
    host.take(Input::Started);
    assert!(host.run(70, short).is_some());
    assert_eq!(host.report("shop").served_at, served_at);

    host.take(Input::Started);
    host.run(120, short);
    assert!(host.report("shop").fault().is_some());

    host.run(2, |_| vec![requests(&[(1, 1, 200), (1, 2, 200)])]);
    assert!(host.report("shop").fault().is_none());
}

#[test]
fn an_error_that_came_while_it_worked_confirms_nothing() {
    let mut host = mail_in_use();
    host.run(400, |_| vec![connections(&[(1, [5000, 400])]), error()]);
    host.run(100, |_| vec![connections(&[(1, [5000, 400])])]);
    assert_eq!(
        host.run(120, |_| vec![connections(&[(1, [80, 300])]), error()]),
        None
    );
}

#[test]
fn a_probe_that_fails_while_clients_are_served_is_learned_again() {
    let dropped = || observed(Source::Probe, Some(FailureKind::Reset));
    let mut host = mail_in_use();
    assert!(host.monitors.get_mut("shop").is_serving(
        Timestamp::from_secs(1_000_060),
        Some(25),
        false
    ));
    host.take(dropped());
    assert_eq!(
        host.run(14, |_| vec![connections(&[(1, [5000, 400])])]),
        None
    );
    assert_eq!(host.take(dropped()), Standing::Usual);

    assert_eq!(
        mail_in_use().run(60, |_| vec![dropped()]),
        Some((10, Source::Probe))
    );
}

#[test]
fn a_lost_listener_pages_if_it_has_had_clients() {
    for (lost, expected) in [(25, Some((30, Source::Listener))), (9000, None)] {
        let open = |without| {
            let ports = [25, 9000].into_iter().filter(|port| *port != without);
            Input::Listening(ports.map(Endpoint::Tcp).collect())
        };
        let mut host = Host::default();
        host.run(60, |_| vec![open(0), connections(&[(1, [5000, 400])])]);
        assert_eq!(host.run(120, |_| vec![open(lost)]), expected);
    }
}

#[test]
fn a_service_has_taken_a_listener_only_if_it_has_the_lost_one() {
    let open = |ports: &[u16]| Input::Listening(ports.iter().map(|p| Endpoint::Tcp(*p)).collect());
    for (port, expected) in [(25, true), (26, false)] {
        let mut host = Host::default();
        host.run(60, |_| {
            vec![open(&[25, 9000]), connections(&[(1, [5000, 400])])]
        });
        host.run_behind_proxy(4, |_| vec![open(&[port])], |_| vec![open(&[9000])]);

        let lost = host.report("shop").findings.pop().unwrap();
        assert!(!lost.is_confirmed);
        assert_eq!(host.monitors.get_mut("proxy").has_taken(&lost), expected);
    }
}

#[test]
fn a_proxys_errors_blame_its_upstream_only_with_evidence_from_there() {
    for (has_error, expected) in [(true, [false, true]), (false, [true, false])] {
        let mut host = Host::default();
        host.run_behind_proxy(60, |_| vec![requests(&[(1, 1, 200)])], |_| vec![]);
        let of_shop = |_| Vec::from_iter(has_error.then(error));
        host.run_behind_proxy(60, |_| vec![requests(&[(1, 1, 500)])], of_shop);
        assert_eq!(
            ["proxy", "shop"].map(|name| host.report(name).fault().is_some()),
            expected
        );
    }
}

#[test]
fn a_workers_errors_count_only_if_they_begin_with_its_start() {
    for (before, after, fails) in [(0, 0, true), (20, 0, false), (0, 100, false)] {
        let mut host = Host::default();
        host.role.is_worker = true;
        host.run(before, |_| vec![error()]);
        host.take(Input::Started);
        host.run(after, |_| vec![]);
        assert_eq!(
            host.run(100, |_| vec![error()]).is_some(),
            fails,
            "{before} {after}"
        );
    }
}

#[test]
fn a_workers_errors_never_become_the_norm_while_they_are_its_failure() {
    let mut host = Host::default();
    host.role.is_worker = true;
    host.take(Input::Started);
    host.run(4000, |_| vec![error()]);
    assert!(host.report("shop").fault().is_some());
}

#[test]
fn a_check_counts_the_second_time_and_ends_with_its_removal() {
    let mut host = Host::default();
    let refused = || observed(Source::Check, Some(FailureKind::Refused));
    assert_eq!(
        [refused(), refused()].map(|input| host.take(input)),
        [Standing::Suspected, Standing::Confirmed]
    );
    assert!(host.report("shop").is_down());

    host.take(Input::Reconfigured);
    assert_eq!(host.report("shop"), Report::default());
}

#[test]
fn a_check_has_not_passed_because_another_did() {
    let mut host = Host::default();
    host.take(observed(Source::Sensor, None));
    let first = host.now();
    host.second += 2;
    host.take(observed(Source::Url, Some(FailureKind::Refused)));
    assert_eq!(host.report("shop").checks.unwrap().passed_at, None);

    host.take(observed(Source::Url, None));
    assert_eq!(host.report("shop").checks.unwrap().passed_at, Some(first));
}

#[test]
fn an_examination_replaces_health_checks_but_not_programs() {
    let mut host = Host::default();
    host.take(observed(Source::Check, Some(FailureKind::Refused)));
    let verdict = |host: &Host| {
        host.monitors
            .examine(host.now(), "shop", vec![])
            .verdict(host.now())
    };
    assert_eq!(verdict(&host), Verdict::Works);

    host.take(observed(Source::Sensor, Some(FailureKind::Other)));
    assert_eq!(verdict(&host), Verdict::Fails("no".into()));
}

/// Returns the kind of failure of a service with the ports 1 and 2, whose probes have these results.
fn kind_after(
    probes: &[(u16, Option<Failure>)],
    role: Role,
    log: &[(u32, u32, u16)],
) -> FailureKind {
    let mut host = Host::default();
    host.take(Input::Polled(Role {
        port: Some(1),
        ..role
    }));
    host.take(Input::Listening(vec![Endpoint::Tcp(1), Endpoint::Tcp(2)]));
    host.take(requests(log));
    for (port, failure) in probes {
        host.take(Input::Observed(Observation {
            port: Some(*port),
            ..Observation::new(Source::Probe, port.to_string(), failure.clone())
        }));
    }
    host.monitors
        .examine(host.now(), "shop", vec![])
        .fault()
        .unwrap()
        .failure
        .kind
}

#[test]
fn a_hang_leads_to_a_restart_only_if_no_other_address_may_serve() {
    use FailureKind::{Timeout, WrongAnswer};
    for (probes, is_store, expected) in [
        (&[(1, false), (2, false)][..], false, Timeout),
        (&[(1, false)], false, Timeout),
        (&[(1, false), (2, true)], false, WrongAnswer),
        (&[(2, false)], false, WrongAnswer),
        (&[(1, false), (2, false)], true, WrongAnswer),
    ] {
        let result =
            |&(port, passes): &(u16, bool)| (port, (!passes).then(|| Failure::new(Timeout, "")));
        let role = Role {
            is_store,
            ..Role::default()
        };
        assert_eq!(
            kind_after(&Vec::from_iter(probes.iter().map(result)), role, &[]),
            expected,
            "{probes:?} {is_store}"
        );
    }
}

#[test]
fn neither_a_maintenance_page_nor_a_dropped_probe_beside_served_clients_leads_to_a_restart() {
    use FailureKind::{HttpStatus, Reset, WrongAnswer};
    for (kind, status, log, expected) in [
        (HttpStatus, Some(500), &[][..], HttpStatus),
        (HttpStatus, Some(503), &[], WrongAnswer),
        (Reset, None, &[], Reset),
        (Reset, None, &[(1, 1, 200)], WrongAnswer),
    ] {
        let failure = Failure {
            status,
            ..Failure::new(kind, "it fails")
        };
        assert_eq!(
            kind_after(&[(1, Some(failure))], Role::default(), log),
            expected,
            "{kind:?} {status:?}"
        );
    }
}

#[test]
fn a_check_that_fails_soon_after_a_recovery_may_flap() {
    let at = Timestamp::from_secs;
    for (source, kind, again, until) in [
        (Source::Url, FailureKind::WrongBody, 20, Some(50)),
        (Source::Sensor, FailureKind::Other, 20, Some(50)),
        (Source::Url, FailureKind::Refused, 20, None),
        (Source::Sensor, FailureKind::Timeout, 20, Some(50)),
        (Source::Url, FailureKind::Timeout, 20, None),
        (Source::Url, FailureKind::WrongBody, 400, None),
    ] {
        let mut monitors = Monitors::default();
        for second in (0..=again).step_by(2) {
            let fails = (2..8).contains(&second) || second == again;
            let seen = Observation::new(source, "login", fails.then(|| Failure::new(kind, "no")));
            monitors.take(at(second), "shop", Input::Observed(seen));

            let checks = monitors.report(at(second), "shop").checks.unwrap();
            let expected = until.filter(|_| second == again).map(at);
            assert_eq!(checks.may_flap_until, expected, "{kind:?} at {second}");
        }
    }
}
