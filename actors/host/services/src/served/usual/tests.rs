//! Simulated traffic. Each scenario gets 45 s of healthy clients to learn from.

use super::super::exchanges::Reply;
use super::super::signs::agreement;
use super::*;

const REGULAR: u16 = 1;
const MONITOR: u16 = 2;

/// One connection, with what the service logs about it.
type Visit = (Exchange, &'static [&'static str]);

fn visit(client: u16, bytes: [u64; 2], lines: &'static [&'static str]) -> Visit {
    let reply = Reply::Prompt;
    let exchange = Exchange {
        client,
        bytes,
        turns: 1,
        reply,
    };
    (exchange, lines)
}

fn abandoned(client: u16) -> Visit {
    let (exchange, lines) = visit(client, [90, 0], &[]);
    let reply = Reply::Missing;
    (Exchange { reply, ..exchange }, lines)
}

fn mail() -> Visit {
    let lines = &[
        "connect from mx.chandler.example[192.0.2.7]",
        "DB5DA590: client=mx.chandler.example[192.0.2.7]",
        "DB5DA590: to=<ines@quay.example>, delay=0.01, dsn=2.0.0, status=sent (250 Saved)",
        "DB5DA590: removed",
    ];
    visit(REGULAR, [161, 330], lines)
}

fn refused_mail(client: u16) -> Visit {
    let lines = &[
        "connect from unknown[192.0.2.7]",
        "NOQUEUE: reject: RCPT from unknown[192.0.2.7]: 454 4.7.1 Relay access denied",
    ];
    visit(client, [96, 275], lines)
}

fn guess(client: u16) -> Visit {
    let lines = &["warning: unknown[192.0.2.9]: SASL LOGIN authentication failed: UGFzc3dvcmQ6"];
    visit(client, [70, 290], lines)
}

fn page() -> Visit {
    visit(REGULAR, [90, 9000], &["rendered the front page in 12 ms"])
}

fn with_turns(turns: u32, (exchange, lines): Visit) -> Visit {
    (Exchange { turns, ..exchange }, lines)
}

fn download() -> Visit {
    let lines = &["CONNECT: Client", "OK LOGIN: Client", "OK DOWNLOAD: Client"];
    with_turns(8, visit(REGULAR, [94, 310], lines))
}

fn login(client: u16) -> Visit {
    let lines = &["CONNECT: Client", "OK LOGIN: Client"];
    with_turns(2, visit(client, [39, 125], lines))
}

#[derive(Default)]
struct Service {
    usual: Usual,
    failure: Option<String>,
    assessment: Assessment,
}

impl Service {
    /// Returns a service that has had these clients every 2.5 s for 45 s.
    fn after(visits: &[Visit]) -> Self {
        let mut service = Self::default();
        assert_eq!(service.run(45, |_| visits.to_vec()), None);
        service
    }

    fn poll(&mut self, visits: &[Visit]) {
        let mut closed = BTreeMap::<_, Vec<_>>::new();
        for (exchange, lines) in visits {
            closed.entry(25).or_default().push(*exchange);
            for line in *lines {
                self.usual.messages.take(line);
            }
        }
        let circumstances = Circumstances {
            is_failing: self.failure.is_some(),
            ..Circumstances::default()
        };
        self.assessment = self.usual.poll(&closed, circumstances);
        let signs = [&self.assessment.connections, &self.assessment.lines];
        self.failure = agreement(&Vec::from_iter(signs.into_iter().flatten()));
    }

    /// Lets the clients of each poll come, except in every fifth. Returns the second of the first failure.
    fn run(&mut self, seconds: u16, visits: impl Fn(u16) -> Vec<Visit>) -> Option<u16> {
        let mut first = None;
        for poll in 1..=seconds / 2 {
            self.poll(&if poll % 5 == 0 { vec![] } else { visits(poll) });
            first = first.or(self.failure.as_ref().map(|_| 2 * poll));
        }
        first
    }

    fn is_in_doubt(&self) -> bool {
        let signs = [&self.assessment.connections, &self.assessment.lines];
        self.assessment.is_in_doubt || signs.into_iter().flatten().any(Sign::is_deviation)
    }
}

#[test]
fn a_mail_server_that_refuses_its_regular_senders_fails_until_it_accepts_one() {
    let mut server = Service::after(&[mail()]);
    assert_eq!(server.run(4, |_| vec![refused_mail(REGULAR)]), None);
    assert!(server.is_in_doubt() && !server.assessment.has_served);

    assert!(server.run(3600, |_| vec![refused_mail(REGULAR)]).unwrap() <= 30);
    assert_eq!(
        server.failure.as_deref().unwrap(),
        "its clients on port 25 leave earlier than usual, and an error has replaced its usual log lines"
    );
    let line = server.assessment.telling_line.as_deref().unwrap();
    assert!(line.ends_with("Relay access denied"));

    server.poll(&[mail()]);
    assert!(server.failure.is_none() && !server.is_in_doubt());
    assert!(server.assessment.has_served);
    server.run(20, |_| vec![mail()]);
    assert!(server.run(60, |_| vec![refused_mail(REGULAR)]).is_some());
}

#[test]
fn spam_neither_hides_an_outage_of_another_kind_nor_is_quoted_for_it() {
    let mut server = Service::after(&[mail(), guess(77)]);
    let outage = |_| vec![refused_mail(REGULAR), guess(77)];
    assert!(server.run(60, outage).is_some());
    assert!(server.assessment.telling_line.unwrap().contains("Relay"));
}

#[test]
fn spam_and_password_guessing_are_no_outage_by_day_or_by_night() {
    let attack = |poll: u16| vec![refused_mail(100 + poll), refused_mail(66), guess(77)];
    let mut by_night = Service::after(&[mail()]);
    assert_eq!(by_night.run(7200, attack), None);
    assert!(!by_night.is_in_doubt());

    // Behind a proxy, they have the address of the regular senders.
    let mut by_day = Service::after(&[mail()]);
    let mixed = |poll: u16| {
        let real = poll.is_multiple_of(3).then(mail);
        Vec::from_iter(
            [refused_mail(REGULAR), guess(REGULAR)]
                .into_iter()
                .chain(real),
        )
    };
    assert_eq!(by_day.run(7200, mixed), None);
}

#[test]
fn sessions_that_end_at_the_login_are_an_outage_although_no_error_is_logged() {
    let mut server = Service::after(&[download()]);
    assert!(server.run(3600, |_| vec![login(REGULAR)]).unwrap() <= 32);
    assert_eq!(
        server.failure.as_deref().unwrap(),
        "its clients' sessions on port 25 end right after they begin, and its usual log lines have stopped"
    );

    server.poll(&[download()]);
    assert!(server.failure.is_none() && server.assessment.has_served);
    server.run(20, |_| vec![download()]);
    assert!(server.run(60, |_| vec![login(REGULAR)]).is_some());
}

#[test]
fn sessions_that_lack_their_last_step_are_an_outage_only_if_that_began_with_a_start() {
    let no_file = |_| vec![with_turns(7, visit(REGULAR, [79, 234], login(REGULAR).1))];
    let mut server = Service::after(&[download()]);
    server.usual.restart();
    server.poll(&[download()]);
    assert!(server.run(60, no_file).unwrap() <= 32);
    assert!(server.failure.as_ref().unwrap().contains("since its start"));

    server.usual.restart();
    server.run(60, no_file);
    assert!(server.failure.is_some());
    server.poll(&[download()]);
    assert!(server.failure.is_none());

    let mut idle = Service::after(&[download()]);
    idle.usual.restart();
    idle.run(20, |_| vec![download()]);
    assert_eq!(idle.run(60, no_file), None);
    idle.usual.restart();
    assert_eq!(idle.run(7200, no_file), None);
}

#[test]
fn short_sessions_are_no_outage_at_night_or_after_a_deploy() {
    let guess = |client| with_turns(3, visit(client, [50, 110], &["FAIL LOGIN: Client"]));
    let listing = with_turns(5, login(REGULAR));
    let reworded = with_turns(2, visit(REGULAR, [39, 125], &["request served"]));
    let by_day = [download(), login(REGULAR)];
    for (case, day, night, period) in [
        ("guessing", &[download()][..], guess(77), 1),
        ("lasting guessing", &[download(), guess(77)], guess(77), 1),
        (
            "an unknown client's login",
            &[download()],
            login(MONITOR),
            1,
        ),
        ("a client with nothing to fetch", &[download()], listing, 1),
        ("a monitor", &by_day, login(REGULAR), 1),
        ("a rare monitor", &[download()], login(REGULAR), 151),
        ("a deploy", &[download()], reworded, 1),
    ] {
        let visits = |poll: u16| Vec::from_iter(poll.is_multiple_of(period).then_some(night));
        assert_eq!(Service::after(day).run(7200, visits), None, "{case}");
    }
}

#[test]
fn dead_names_are_no_outage_of_a_resolver() {
    let mut resolver = Service::after(&[visit(REGULAR, [45, 95], &["reply a.example A NOERROR"])]);
    let dead = visit(REGULAR, [40, 40], &["error: SERVFAIL <b.example. A IN>"]);
    assert_eq!(resolver.run(600, |_| vec![dead]), None);
}

#[test]
fn traffic_that_stops_at_night_is_no_outage_even_if_a_monitor_goes_on() {
    for client in [None, Some(MONITOR), Some(REGULAR)] {
        let monitor = Vec::from_iter(client.map(|client| visit(client, [60, 120], &["pinged"])));
        let mut site = Service::after(&[&monitor[..], &[page()]].concat());
        assert_eq!(site.run(40, |_| monitor.clone()), None);
        assert!(!site.is_in_doubt());
        assert_eq!(site.run(8 * 3600, |_| monitor.clone()), None);
    }
}

#[test]
fn a_scan_is_no_outage() {
    let mut site = Service::after(&[page()]);
    let malformed = visit(66, [200, 150], &["error: invalid request line"]);
    assert_eq!(site.run(600, |_| vec![malformed, abandoned(66)]), None);
}

#[test]
fn a_deploy_that_changes_every_line_and_the_front_page_is_no_outage() {
    let lines = &[
        r#"{"level":"info","msg":"request handled","error":null}"#,
        "DeprecationWarning: utcnow() is deprecated",
    ];
    for bytes in [300, 6000, 90_000] {
        let mut site = Service::after(&[page()]);
        site.poll(&[visit(
            REGULAR,
            [90, 200],
            &["error: the cache is not ready"],
        )]);
        assert_eq!(
            site.run(40, |_| vec![visit(REGULAR, [90, bytes], lines)]),
            None
        );
        assert!(!site.is_in_doubt());
        assert_eq!(
            site.run(600, |_| vec![visit(REGULAR, [90, bytes], lines)]),
            None
        );
    }
}

#[test]
fn a_deploy_is_not_blamed_for_an_error_that_was_always_logged() {
    const CHRONIC: &str = "error: cannot send metrics";
    let mut site = Service::after(&[visit(REGULAR, [90, 9000], &["rendered", CHRONIC])]);
    let deployed = visit(REGULAR, [90, 400], &["served", CHRONIC]);
    assert_eq!(site.run(600, |_| vec![deployed]), None);
}

#[test]
fn a_new_error_is_no_outage_while_clients_get_what_they_did() {
    let mut site = Service::after(&[page()]);
    let noisy = visit(REGULAR, [90, 9000], &["error: cannot send metrics"]);
    assert_eq!(site.run(600, |_| vec![noisy]), None);
    assert!(!site.is_in_doubt());
}

#[test]
fn a_cache_that_turns_warm_is_no_outage() {
    let miss = visit(
        REGULAR,
        [90, 9000],
        &["lookup failed", "fetched from the origin"],
    );
    let mut cache = Service::after(&[miss]);
    let unchanged = visit(REGULAR, [130, 180], &["cache hit"]);
    assert_eq!(cache.run(600, |_| vec![unchanged]), None);
}

#[test]
fn clients_that_give_up_are_an_outage_unless_they_usually_poll() {
    let mut frozen = Service::after(&[page()]);
    assert!(frozen.run(60, |_| vec![abandoned(REGULAR)]).unwrap() <= 40);
    assert!(frozen.failure.unwrap().contains("give up without a reply"));

    let mut chat = Service::after(&[page(), abandoned(REGULAR)]);
    assert_eq!(chat.run(7200, |_| vec![abandoned(REGULAR)]), None);
    assert!(!chat.is_in_doubt());
}

#[test]
fn an_exception_inside_a_successful_response_is_found_without_usual_lines() {
    let mut site = Service::after(&[visit(REGULAR, [90, 9000], &[])]);
    let lines = &[
        "Traceback (most recent call last):",
        "  File \"/srv/site/views.py\", line 9, in front",
        "KeyError: 'teaser'",
    ];
    assert!(
        site.run(60, |_| vec![visit(REGULAR, [90, 700], lines)])
            .is_some()
    );
    assert_eq!(site.assessment.telling_line.unwrap(), "KeyError: 'teaser'");
}

#[test]
fn a_failure_ends_once_no_client_has_come_for_15_minutes() {
    let mut server = Service::after(&[mail()]);
    server.run(60, |_| vec![refused_mail(REGULAR)]);
    server.run(800, |_| vec![]);
    assert!(server.failure.is_some());
    server.run(200, |_| vec![]);
    assert!(server.failure.is_none());
}

#[test]
fn what_is_stored_has_no_text_and_finds_an_outage_after_a_restart() {
    let before = Service::after(&[mail(), guess(77)]);
    let stored = serde_json::to_string(&before.usual).unwrap();
    assert!(!stored.contains("SASL") && !stored.contains("quay"));

    let mut server = Service {
        usual: serde_json::from_str(&stored).unwrap(),
        ..Service::default()
    };
    assert!(server.run(60, |_| vec![refused_mail(REGULAR)]).is_some());
}
