//! The running actor: cycles, batches, queries, StatsD over UDP, and a database that hangs.

use hale_model::port::port;
use hale_model::{Batch, Consumer};
use hale_telemetry::{Arguments, ConsumersQuery, Message, Stats, Telemetry, TelemetryConfig};
use ractor::{Actor, ActorRef, call_t};
use serde_json::{Value, json};
use std::net::UdpSocket;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

struct Node {
    actor: ActorRef<Message>,
    batches: mpsc::Receiver<Batch>,
}

impl Node {
    /// Starts the actor. Its queue holds 1 batch, so delivery blocks until the test receives that.
    async fn start(config: Value) -> Self {
        let (to, batches) = mpsc::channel(1);
        let config: TelemetryConfig = serde_json::from_value(config).unwrap();
        let hand_on = port(move |batch| {
            let to = to.clone();
            async move {
                let _ = to.send(batch).await;
            }
        });
        let arguments = Arguments {
            config,
            hand_on,
            monitoring: Default::default(),
            log_positions: None,
        };
        let (actor, _) = Actor::spawn(None, Telemetry, arguments).await.unwrap();
        Self { actor, batches }
    }

    async fn batch(&mut self) -> Batch {
        tokio::time::timeout(Duration::from_secs(20), self.batches.recv())
            .await
            .unwrap()
            .unwrap()
    }

    /// Receives batches until one satisfies the condition. A sensor that misses a cycle gets a
    /// batch of its own, so a batch says nothing about the sensors that the condition does not name.
    async fn batch_with(&mut self, is_wanted: impl Fn(&Batch) -> bool) -> Batch {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let batch = self.batch().await;
            if is_wanted(&batch) {
                return batch;
            }
            assert!(Instant::now() < deadline, "{:#}", batch.snapshot);
        }
    }

    /// Sends a query until its response satisfies the condition, while collection continues.
    async fn until<T: std::fmt::Debug + Send + 'static>(
        &mut self,
        query: impl Fn(ractor::RpcReplyPort<T>) -> Message,
        is_wanted: impl Fn(&T) -> bool,
    ) -> T {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let response = self.actor.call(&query, None).await.unwrap().unwrap();
            if is_wanted(&response) {
                return response;
            }
            assert!(Instant::now() < deadline, "{response:?}");
            self.batch().await;
        }
    }

    async fn stats(&self) -> Stats {
        call_t!(self.actor, Message::Stats, 5_000).unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.actor.stop(None);
    }
}

fn value(batch: &Batch, series: &str) -> Option<f64> {
    crate::value_of(&batch.samples, series)
}

fn has_read(source: &'static str) -> impl Fn(&Stats) -> bool {
    move |stats| stats.sources.iter().any(|status| status.name == source)
}

fn free_udp_port() -> u16 {
    UdpSocket::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cycle_yields_a_batch_and_a_snapshot() {
    let mut node = Node::start(json!({
        "interval": "100ms",
        "host": "here",
        "environment": "test",
        "tags": {"role": "primary"},
    }))
    .await;
    let batch = node
        .batch_with(|b| value(b, "system.cpu_percent").is_some())
        .await;
    assert_eq!(batch.host.as_str(), "here");
    for series in [
        "system.memory_percent",
        "system.load_average_1m",
        "process.zombies",
    ] {
        node.batch_with(|b| value(b, series).is_some()).await;
    }
    let is_complete = |snapshot: &Value| {
        let metrics = &snapshot["metrics"];
        metrics["system"]["cpu_percent"].is_number()
            && metrics["system"]["disk_usage_percent"].is_object()
            && metrics["process"]["top_memory"][0]["pid"].is_number()
    };
    let snapshot = node.until(Message::Snapshot, is_complete).await;
    assert_eq!(snapshot["host"], "here");
    assert_eq!(snapshot["environment"], "test");
    assert_eq!(snapshot["tags"], json!({"role": "primary"}));

    let tag = |value: Option<&str>| Message::SetTag {
        name: "maintenance_mode".into(),
        value: value.map(str::to_owned),
    };
    node.actor.cast(tag(Some("true"))).unwrap();
    let snapshot: Value = call_t!(node.actor, Message::Snapshot, 5_000).unwrap();
    assert_eq!(snapshot["tags"]["maintenance_mode"], "true");
    node.actor.cast(tag(None)).unwrap();
    let tags = call_t!(node.actor, Message::Tags, 5_000).unwrap();
    assert_eq!(tags.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_sent_over_udp_arrive_and_malformed_ones_are_counted() {
    let port = free_udp_port();
    let mut node = Node::start(json!({
        "interval": "100ms",
        "statsd": format!("127.0.0.1:{port}"),
        "limits": {"statsd_series": 3},
    }))
    .await;
    let malformed = |count: f64| move |b: &Batch| value(b, "statsd.lines_malformed") == Some(count);
    node.batch_with(malformed(0.0)).await;
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let send = |bytes: &[u8]| socket.send_to(bytes, ("127.0.0.1", port)).unwrap();
    send(b"shop.orders:2|c|@0.5|#region:eu\nshop.queue:7|g\nnonsense\nx:NaN|g");
    send(b"shop.queue:-2|g");
    send(b"a:1|c\nb:1|c\nc:1|c\n\xff\xfe");
    let batch = node
        .batch_with(|b| value(b, "custom.shop.queue") == Some(5.0))
        .await;
    assert_eq!(
        value(&batch, "custom.shop.orders{region=\"eu\"}"),
        Some(4.0)
    );
    let batch = node.batch_with(malformed(3.0)).await;
    assert!(batch.dropped >= 5, "{}", batch.dropped);
    assert_eq!(batch.snapshot["metrics"]["custom"]["shop"]["queue"], 5);
    let drops = node.stats().await.drops;
    assert_eq!(drops.by_reason().get("statsd_series"), Some(&2));
    assert_eq!(drops.by_reason().get("statsd_bad_value"), Some(&1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hung_database_does_not_delay_other_sensors_and_its_late_result_is_delivered() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let mut node = Node::start(json!({
        "interval": "100ms",
        "postgres": [{"host": "127.0.0.1", "port": port, "timeout": "1h"}],
    }))
    .await;
    while node.stats().await.busy_sensors.get("postgres") < Some(&3) {
        assert_eq!(value(&node.batch().await, "database.up"), None);
    }
    drop(silent);
    let batch = node.batch_with(|b| value(b, "database.up").is_some()).await;
    assert_eq!(value(&batch, "database.up"), Some(0.0));
    assert!(!batch.events.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn cycles_are_skipped_and_counted_while_delivery_is_blocked() {
    let mut node = Node::start(json!({"interval": "100ms"})).await;
    let deadline = Instant::now() + Duration::from_secs(20);
    // A slow receiver blocks collection. At most 2 batches wait: 1 queued and 1 being sent.
    loop {
        tokio::time::sleep(Duration::from_millis(350)).await;
        node.batch().await;
        let stats = node.stats().await;
        if stats.skipped_rounds >= 3 {
            assert!(stats.rounds <= stats.skipped_rounds + 3, "{stats:?}");
            break;
        }
        assert!(Instant::now() < deadline, "{stats:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn top_consumers_are_queried_during_collection() {
    let scratch = tempfile::tempdir().unwrap();
    std::fs::write(scratch.path().join("run.log"), vec![b'x'; 1 << 20]).unwrap();
    let path = scratch.path().to_string_lossy().into_owned();
    let mut node = Node::start(json!({"interval": "100ms", "directories": [{"path": path}]})).await;
    let series = format!("disk.directory_bytes{{path=\"{path}\"}}");
    node.batch_with(|b| value(b, &series) >= Some(1e6)).await;
    let key = hale_model::SeriesKey::parse(&series).unwrap();
    let query = ConsumersQuery::for_series(&key, None).unwrap();
    let top = |query: ConsumersQuery| async {
        call_t!(
            node.actor,
            |reply| Message::TopConsumers(query, reply),
            10_000
        )
        .unwrap()
    };
    let disk: Vec<Consumer> = top(query).await;
    assert!(
        disk[0].text.starts_with("run.log 1.0 MB under "),
        "{disk:?}"
    );
    let memory = ConsumersQuery {
        resource: "memory".into(),
        within: None,
        service: None,
        limit: 3,
    };
    // The number of results depends on the host's other processes.
    let query = |reply| Message::TopConsumers(memory.clone(), reply);
    let memory = node
        .until(query, |top: &Vec<Consumer>| !top.is_empty())
        .await;
    assert!((1..=3).contains(&memory.len()), "{memory:?}");
    assert!(memory[0].amount >= memory[memory.len() - 1].amount);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_line_is_reported_before_a_long_interval_ends() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("app.log");
    std::fs::write(&path, "start\n").unwrap();
    let mut node = Node::start(json!({
        "interval": "10m",
        "kernel": false,
        "logs": [{"path": path.to_string_lossy(), "service": "shop", "from_beginning": true}],
    }))
    .await;
    node.until(Message::Stats, has_read("logs")).await;
    std::fs::write(&path, "start\nFATAL: the shop burns\n").unwrap();
    let is_line = |e: &hale_model::Event| e.message == "the shop burns";
    let batch = node.batch_with(|b| b.events.iter().any(is_line)).await;
    let event = batch.events.into_iter().find(is_line).unwrap();
    assert_eq!(event.service.unwrap().as_str(), "shop");
}

#[tokio::test]
async fn an_invalid_configuration_is_refused_with_the_expected_value() {
    let config: TelemetryConfig = serde_json::from_value(json!({"interval": "1ms"})).unwrap();
    let arguments = Arguments {
        config,
        hand_on: port(|_| async {}),
        monitoring: Default::default(),
        log_positions: None,
    };
    let refused = Actor::spawn(None, Telemetry, arguments)
        .await
        .map(|_| ())
        .unwrap_err();
    assert!(
        refused.to_string().contains("expected a duration from"),
        "{refused}"
    );
}

/// With an interval of an hour, every read of a sensor after its first belongs to an extra cycle.
#[tokio::test(flavor = "multi_thread")]
async fn events_and_followed_series_arrive_between_regular_cycles() {
    let dir = tempfile::tempdir().unwrap();
    let (log, pid_file) = (dir.path().join("shop.log"), dir.path().join("shop.pid"));
    std::fs::write(&log, "").unwrap();
    std::fs::write(&pid_file, std::process::id().to_string()).unwrap();
    let mut node = Node::start(json!({
        "interval": "1h",
        "kernel": false,
        "logs": [{ "path": log, "from_beginning": true }],
        "health": [{ "service": "shop", "pid_file": pid_file, "interval": "100ms", "failures": 3 }],
    }))
    .await;
    let has = |series: &'static str| move |b: &Batch| value(b, series).is_some();
    assert!(!node.batch_with(has("system.memory_percent")).await.is_extra);
    node.until(Message::Stats, has_read("logs")).await;

    let reports = |text| move |b: &Batch| b.events.iter().any(|e| e.message.contains(text));
    std::fs::write(&log, "ERROR queue is gone\n").unwrap();
    // A batch that includes the late first result of another sensor is not marked as extra.
    node.batch_with(reports("queue is gone")).await;
    std::fs::remove_file(&pid_file).unwrap();
    let batch = node.batch_with(reports("health check")).await;
    assert!(value(&batch, "system.memory_percent").is_none());

    let incident = "inc_20260101_000000_0123abcd".parse().unwrap();
    let series = vec![hale_model::SeriesKey::new("system.memory_percent")];
    (node.actor.cast(Message::Follow(incident, Some(series)))).unwrap();
    let is_followed = has("system.memory_percent");
    let batch = node.batch_with(|b| b.is_extra && is_followed(b)).await;
    assert!(value(&batch, "system.load_average_1m").is_none());
    assert!(batch.snapshot["metrics"]["system"]["load_average_1m"].is_number());
    assert_eq!(node.stats().await.rounds, 1);
}
