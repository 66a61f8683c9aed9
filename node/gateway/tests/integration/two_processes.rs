//! RPCs between nodes that each run in a child process; see [`crate::peer`].

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

struct Node {
    seed: u8,
    addr: String,
    process: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
}

impl Node {
    fn start(seed: u8, settings: &[(&str, &str)]) -> Self {
        let settings = settings
            .iter()
            .map(|(name, value)| (format!("HALE_TEST_PEER_{name}"), value));
        let mut process = Command::new(std::env::current_exe().unwrap())
            .args([
                "peer::child_process",
                "--exact",
                "--nocapture",
                "--test-threads=1",
            ])
            .env("HALE_TEST_PEER_SEED", seed.to_string())
            .envs(settings)
            .env("RUST_BACKTRACE", "0")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let to = process.stdin.take().unwrap();
        let mut from = BufReader::new(process.stdout.take().unwrap());
        // Skip the output of the test harness.
        let addr = (&mut from)
            .lines()
            .find_map(|line| line.unwrap().strip_prefix("listening ").map(str::to_owned))
            .unwrap();
        Self {
            seed,
            addr,
            process,
            to,
            from,
        }
    }

    fn send(&mut self, line: &str) {
        writeln!(self.to, "{line}").unwrap();
    }

    fn read(&mut self) -> String {
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    fn command(&mut self, line: &str) -> String {
        self.send(line);
        self.read()
    }

    fn request(&mut self, target: &Node, text: &str) -> String {
        self.request_within(target, 60_000, text)
    }

    fn request_within(&mut self, target: &Node, ms: u64, text: &str) -> String {
        self.command(&format!("ask {} {} {ms} {text}", target.seed, target.addr))
    }

    /// Returns a counter by name.
    fn count(&mut self, name: &str) -> u64 {
        let counts = self.command("counts");
        let (_, rest) = counts.split_once(&format!(" {name}: ")).unwrap();
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().unwrap()
    }

    fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // This fails only if the process has already exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn pair() -> (Node, Node) {
    (Node::start(1, &[]), Node::start(2, &[]))
}

fn until(mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_secs(60), "timed out");
        std::thread::park_timeout(Duration::from_millis(10));
    }
}

#[test]
fn one_session_carries_requests_in_both_directions() {
    let (mut a, mut b) = pair();
    let response = a.request(&b, "how are you");
    assert!(response.ends_with(" sent how are you"), "{response}");
    let back = b.request(&a, "fine");
    assert!(back.ends_with(" sent fine"), "{back}");
    // Each handler saw the other node as the sender.
    assert_ne!(response.split(' ').nth(2), back.split(' ').nth(2));
    for node in [&mut a, &mut b] {
        assert_eq!(node.command("sessions"), "ok 1");
        assert_eq!(node.count("answers_given"), 1);
    }
    assert_eq!((a.count("opened"), b.count("accepted")), (1, 1));
}

#[test]
fn concurrent_requests_share_one_session() {
    let (mut a, b) = pair();
    assert!(a.request(&b, "warm up").starts_with("ok"));
    for (n, width) in [(100, 1), (1_000, 64), (1_000, 200)] {
        let output = a.command(&format!("many 2 {} {n} {width}", b.addr));
        assert_eq!(output, format!("ok {n}"));
    }
    assert_eq!(a.command("sessions"), "ok 1");
}

#[test]
fn responses_are_delivered_up_to_the_size_limit() {
    let (mut a, mut b) = pair();
    let big = 4 << 20;
    assert!(
        a.request(&b, &format!("big {big}"))
            .starts_with(&format!("ok {big} yyy"))
    );
    let largest = 8 << 20;
    assert!(
        a.request(&b, &format!("big {largest}"))
            .starts_with(&format!("ok {largest} "))
    );
    let over = a.request(&b, &format!("big {}", largest + 1));
    assert!(over.starts_with("err the response from "), "{over}");
    assert_eq!(
        (a.command("sessions"), b.count("unanswered")),
        ("ok 1".to_owned(), 1)
    );
}

#[test]
fn an_oversized_request_is_rejected_locally() {
    let (mut a, mut b) = pair();
    let limit = 256 << 10;
    let output = a.command(&format!("long 2 {} {}", b.addr, limit + 1));
    assert_eq!(
        output,
        format!(
            "err the request has {} bytes; the limit is {limit}. Send a smaller request",
            limit + 1
        )
    );
    assert_eq!(a.command("sessions"), "ok 0");
    let largest = a.command(&format!("long 2 {} {limit}", b.addr));
    assert!(largest.starts_with("ok "), "{largest}");
    assert_eq!(b.count("answers_given"), 1);
}

#[test]
fn a_stuck_or_panicking_handler_fails_only_its_request() {
    let mut a = Node::start(1, &[]);
    let mut b = Node::start(2, &[("HANDLER_MS", "2000")]);
    assert!(a.request(&b, "hi").starts_with("ok"));
    let late = a.request_within(&b, 300, "never");
    assert!(
        late.contains("within 300ms") || late.contains("did not complete it in time"),
        "{late}"
    );
    // The peer's own timeout ends a handler that never returns.
    let never = a.request(&b, "never");
    assert!(never.contains("did not complete it in time"), "{never}");
    let broken = a.request(&b, "break");
    assert!(broken.contains("did not complete it in time"), "{broken}");
    assert!(a.request(&b, "and now").contains("sent and now"));
    assert_eq!(
        (a.command("sessions"), b.count("unanswered")),
        ("ok 1".to_owned(), 3)
    );
}

#[test]
fn reconnects_to_a_restarted_peer() {
    let (mut a, mut b) = pair();
    assert!(a.request(&b, "hi").starts_with("ok"));
    for round in 0..3 {
        b.kill();
        b = Node::start(2, &[("ADDR", &b.addr)]);
        // In round 1 the restarted node sends first, unaware of the old session.
        let output = if round == 1 {
            b.request(&a, "back")
        } else {
            a.request(&b, "back")
        };
        assert!(output.ends_with(" sent back"), "{output}");
        assert!(
            a.request(&b, "still").starts_with("ok") && b.request(&a, "still").starts_with("ok")
        );
    }
}

#[test]
fn a_request_to_a_dead_peer_fails() {
    let (mut a, mut b) = pair();
    assert!(a.request(&b, "hi").starts_with("ok"));
    b.kill();
    let output = a.request_within(&b, 300, "hello?");
    assert!(output.starts_with("err "), "{output}");
}

#[test]
fn simultaneous_opens_converge_on_one_session() {
    for _ in 0..8 {
        let (mut a, mut b) = pair();
        a.send(&format!("many 2 {} 50 8", b.addr));
        b.send(&format!("many 1 {} 50 8", a.addr));
        for output in [a.read(), b.read()] {
            assert_eq!(output, "ok 50");
        }
        until(|| a.command("sessions") == "ok 1" && b.command("sessions") == "ok 1");
    }
}

#[test]
fn an_impostor_is_rejected_without_affecting_the_real_node() {
    let mut a = Node::start(1, &[]);
    let mut honest = Node::start(3, &[]);
    assert!(a.request(&honest, "hi").starts_with("ok"));
    // Node 2 claims to be node 3.
    let mut impostor = Node::start(2, &[("CLAIMED_SEED", "3")]);
    until(|| {
        let output = impostor.request_within(&a, 300, "hi");
        assert!(output.starts_with("err "), "{output}");
        a.count("wrong_names") > 0
    });
    let rejected = a.count("wrong_names");
    until(|| {
        let output = a.request_within(&impostor, 300, "hi");
        assert!(output.starts_with("err "), "{output}");
        a.count("wrong_names") > rejected
    });
    assert!(
        a.request(&honest, "still there")
            .contains("sent still there")
    );
    assert!(
        honest
            .request(&a, "still there")
            .contains("sent still there")
    );
    assert_eq!(honest.count("ended"), 0);
}

#[test]
fn forgetting_a_peer_closes_its_session() {
    let (mut a, mut b) = pair();
    assert!(a.request(&b, "hi").starts_with("ok"));
    assert_eq!(a.command("forget 2"), "ok");
    assert_eq!(a.command("sessions"), "ok 0");
    until(|| b.command("sessions") == "ok 0");
    assert!(a.request(&b, "hi again").starts_with("ok"));
    assert_eq!(b.command("sessions"), "ok 1");
}

#[test]
fn an_idle_session_is_closed() {
    let [mut a, mut b] = [1, 2].map(|seed| Node::start(seed, &[("IDLE_MS", "3000")]));
    assert!(a.request(&b, "hi").starts_with("ok"));
    // Pings do not reset the idle timer.
    until(|| a.command("sessions") == "ok 0" && b.command("sessions") == "ok 0");
    assert!(a.count("idle") + b.count("idle") >= 1);
    assert!(b.request(&a, "and again").starts_with("ok"));
}

#[test]
fn a_stopped_gateway_neither_sends_nor_serves_requests() {
    let (mut a, mut b) = pair();
    assert!(a.request(&b, "hi").starts_with("ok"));
    assert_eq!(b.command("stop"), "ok 0");
    assert_eq!(b.request(&a, "hi"), "err this node is stopping");
    until(|| a.command("sessions") == "ok 0");
    assert!(a.request_within(&b, 500, "hello?").starts_with("err "));
}
