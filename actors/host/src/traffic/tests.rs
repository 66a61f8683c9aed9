use super::*;
use crate::proc::closed::Closed;

const SHOP: &str = r#"users:(("shop",pid=7,fd=3))"#;
const PENDING: &str = "bytes_received:80 lastsnd:900 lastrcv:900";

struct Scene {
    tracker: Tracker,
    listener: String,
}

impl Scene {
    fn of(listener: &str) -> Self {
        Self {
            tracker: Tracker::new([7].into(), 99),
            listener: format!("{listener} {SHOP}"),
        }
    }

    fn tcp() -> Self {
        Self::of("tcp LISTEN 0 128 0.0.0.0:81 0.0.0.0:*")
    }

    fn at(&mut self, second: u64, lines: &[String], closed: &[Closed]) -> Traffic {
        let lines = lines.iter().chain([&self.listener]);
        let all: Vec<_> = lines.map(|line| sockets::parse(line).unwrap()).collect();
        self.tracker
            .update(Duration::from_secs(second), &all, closed)
    }
}

fn client(state: &str, port: u16, info: &str) -> String {
    format!("tcp {state} 0 0 127.0.0.1:81 127.0.0.1:{port} {info}")
}

fn waiting(port: u16) -> String {
    client("ESTAB", port, PENDING)
}

fn closed(port: u16, bytes_sent: u64, bytes_acked: u64) -> Closed {
    Closed {
        port: 81,
        peer: format!("127.0.0.1:{port}"),
        bytes_sent,
        bytes_acked,
        bytes_received: 81,
    }
}

#[test]
fn one_slow_response_disproves_a_hang_until_it_is_too_old() {
    for duration in [1, 5, 20] {
        let mut scene = Scene::tcp();
        for second in 0..duration {
            let seen = scene.at(second, &[waiting(1), waiting(2)], &[]);
            assert!(!seen.is_conclusive(HANG_TIMEOUT));
        }
        let seen = scene.at(duration, &[waiting(2)], &[closed(1, 200, 201)]);
        let expected = format!(
            "is overloaded and still completed 1 request in {duration} s, with 2 clients waiting"
        );
        assert_eq!(seen.to_string(), expected);
        let later = scene.at(duration + 26, &[waiting(2)], &[]);
        assert!(later.is_conclusive(HANG_TIMEOUT) && !later.is_served());
    }
}

#[test]
fn a_client_that_gives_up_was_not_served() {
    for reaction_bytes in [0, 24, 200] {
        let mut scene = Scene::tcp();
        scene.at(0, &[waiting(1)], &[]);
        scene.at(1, &[waiting(2)], &[closed(1, reaction_bytes, 1)]);
        assert!(!scene.at(4, &[waiting(2)], &[]).is_served());
    }
}

#[test]
fn late_work_for_a_client_that_has_left_counts_unless_the_worker_was_killed() {
    for (worker, expected) in [(7, true), (8, false)] {
        let mut scene = Scene::tcp();
        let info = format!(r#"users:(("shop",pid={worker},fd=3)) bytes_received:81 lastrcv:29000"#);
        for second in 0..3 {
            scene.at(second, &[client("CLOSE-WAIT", 1, &info), waiting(2)], &[]);
        }
        let seen = scene.at(3, &[waiting(2)], &[closed(1, 200, 0)]);
        assert_eq!(seen.is_served(), expected);
    }
}

#[test]
fn a_lost_event_errs_on_the_side_of_overload() {
    let mut scene = Scene::tcp();
    scene.at(0, &[waiting(1)], &[]);
    scene.tracker.record_lost_events(Duration::from_secs(1));
    assert!(!scene.at(1, &[], &[]).is_served());
    assert!(scene.at(3, &[], &[]).is_served());
}

#[test]
fn a_request_whose_client_sent_a_reset_counts_only_once_its_worker_ends_it() {
    for (worker, expected) in [(7, true), (8, false)] {
        let mut scene = Scene::tcp();
        let info = format!(r#"users:(("shop",pid={worker},fd=3)) {PENDING}"#);
        scene.at(0, &[client("ESTAB", 1, &info)], &[]);
        for second in 1..10 {
            assert!(!scene.at(second, &[waiting(2)], &[]).is_served());
        }
        let seen = scene.at(10, &[waiting(2)], &[closed(1, 0, 0)]);
        assert_eq!(seen.is_served(), expected);
    }
}

#[test]
fn the_nodes_checks_are_no_clients_even_through_a_proxy() {
    let end = |from: u16, to: u16, name: &str, pid: i32, info: &str| {
        format!(
            r#"tcp ESTAB 0 0 127.0.0.1:{from} 127.0.0.1:{to} users:(("{name}",pid={pid},fd=3)) {info}"#
        )
    };
    let mut lines = vec![
        end(1, 81, "hale", 99, ""),
        waiting(1),
        end(2, 80, "hale", 99, ""),
        end(80, 2, "nginx", 5, PENDING),
        end(3, 81, "nginx", 5, "bytes_sent:80 lastsnd:896"),
        waiting(3),
    ];
    let seen = Scene::tcp().at(2, &lines, &[]);
    assert!(seen.waiting == 0 && seen.is_conclusive(HANG_TIMEOUT));
    lines.extend([
        end(4, 81, "nginx", 5, "bytes_sent:80 lastsnd:880"),
        waiting(4),
    ]);
    assert_eq!(Scene::tcp().at(2, &lines, &[]).waiting, 1);
}

#[test]
fn responses_on_persistent_connections_count_unless_one_monitor_explains_them() {
    let reused = |port, bytes: u64| {
        client(
            "ESTAB",
            port,
            &format!("{PENDING} bytes_sent:{bytes} bytes_acked:{bytes}"),
        )
    };
    let mut scene = Scene::tcp();
    scene.at(0, &[reused(1, 100), reused(2, 100)], &[]);
    assert!(
        !scene
            .at(5, &[reused(1, 200), reused(2, 100)], &[])
            .is_served()
    );
    assert!(
        scene
            .at(6, &[reused(1, 200), reused(2, 200)], &[])
            .is_served()
    );
}

#[test]
fn prompt_responses_count_on_the_checked_port_if_few_clients_wait() {
    let prompt = [1, 2, 3].map(|port| closed(port, 200, 201));
    let is_served = |lines: &[String], port| {
        Scene::tcp()
            .at(1, lines, &prompt)
            .with_prompt(Some(port))
            .is_served()
    };
    assert!(is_served(&[], 81));
    assert!(!is_served(&[], 9100) && !is_served(&[waiting(9)], 81));
}

#[test]
fn a_unix_socket_is_judged_by_the_turnover_of_its_connections() {
    let mut scene = Scene::of("u_str LISTEN 9 511 /run/php.sock 40 * 0");
    let held = |inode: u8, peer: u8| {
        [format!(
            "u_str ESTAB 0 0 /run/php.sock {inode} * {peer} {SHOP}"
        )]
    };
    assert_eq!(scene.at(0, &held(41, 42), &[]).waiting, 10);
    assert!(!scene.at(3, &held(41, 0), &[]).is_served());
    assert!(!scene.at(4, &held(41, 0), &[]).is_served());
    assert!(scene.at(5, &held(43, 44), &[]).is_served());
}

#[test]
fn connections_that_end_with_the_server_were_not_served() {
    let mut scene = Scene::tcp();
    scene.at(0, &[waiting(1), waiting(2)], &[]);
    scene.tracker.update(Duration::from_secs(1), &[], &[]);
    assert!(!scene.at(3, &[waiting(3)], &[]).is_served());
}

#[tokio::test]
async fn sampling_ends_with_a_query_that_was_given_up_before_any_evidence() {
    let own = std::process::id() as i32;
    let (sender, mut results) = watch::channel(Ok(Traffic::default()));
    let query = results.clone();
    let sampling = tokio::spawn(sample((Duration::ZERO, own), BTreeSet::new(), sender));
    results.changed().await.unwrap();
    // On a busy machine, even the first sample can be late enough to be evidence.
    let has_evidence = results.borrow().as_ref().unwrap().has_evidence();
    drop(query);
    assert_eq!(results.changed().await.is_ok(), has_evidence);
    sampling.abort();
}
