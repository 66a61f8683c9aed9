//! Engines that share a real ledger state in memory, and send to a webhook on a real socket.

mod pages;

use super::*;
use crate::notifiers::tests::notice;
use hale_audit::enrolment;
use hale_model::ledger::Command;
use hale_model::{HostName, Keypair, NodeId};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// Returns the status with which the webhook responds to a body.
type Respond = fn(&Value) -> u16;

#[derive(Default)]
struct World {
    ledger: Mutex<Ledger>,
    has_no_quorum: AtomicBool,
    disks: Mutex<BTreeMap<u8, Vec<u8>>>,
    status: Mutex<Option<Respond>>,
    accepted: Mutex<Vec<Value>>,
    url: OnceLock<String>,
    engines: Mutex<Vec<std::sync::Weak<Engine<Node>>>>,
}

fn key(n: u8) -> Keypair {
    Keypair::from_seed(&[n + 1; 32])
}

struct Node(u8, Arc<World>);

impl Cluster for Node {
    fn id(&self) -> u64 {
        1
    }

    fn url(&self) -> &str {
        "http://node:7117"
    }

    fn now(&self) -> Timestamp {
        notice(NoticeKind::Raised, 0).at
    }

    fn is_leader(&self) -> bool {
        self.0 == 0
    }

    fn topology(&self) -> Topology {
        let alive = self.read(|l| l.roster().map(|(node, _)| *node).collect());
        let leader: NodeId = key(0).node_id();
        Topology {
            me: key(self.0).node_id(),
            leader: Some(leader),
            raft_members: [leader].into(),
            alive,
        }
    }

    fn read<T>(&self, view: impl FnOnce(&Ledger) -> T) -> T {
        view(&lock(&self.1.ledger))
    }

    async fn refresh(&self) -> bool {
        !self.1.has_no_quorum.load(Relaxed)
    }

    async fn propose(&self, change: OutboxChange) -> Result<Answer, LedgerError> {
        if !self.refresh().await {
            return Err(LedgerError::NoLeader(0));
        }
        let node = key(self.0).node_id();
        let command = Command::Outbox { node, change };
        let answer = lock(&self.1.ledger).apply(1, command).answer;
        for engine in lock(&self.1.engines).iter().filter_map(|e| e.upgrade()) {
            engine.wake();
        }
        Ok(answer)
    }

    async fn save(&self, state: Vec<u8>) -> Result<(), String> {
        lock(&self.1.disks).insert(self.0, state);
        Ok(())
    }

    async fn answer(&self, _: Click) -> Result<(String, bool), String> {
        Err("these tests have no Slack".into())
    }
}

impl World {
    async fn new(nodes: u8, rules: u32) -> Arc<Self> {
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        provider.install_default().ok();
        let world = Arc::new(Self::default());
        for n in 0..nodes {
            let (node, host) = (key(n).node_id(), format!("host-{n}"));
            let host = HostName::new(host).unwrap();
            let entry = enrolment::sign(node, &host, &key(0));
            lock(&world.ledger).apply(1, Command::Enrol { node, host, entry });
        }
        lock(&world.ledger).apply(1, Command::Rules { version: rules });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        world.url.set(url).unwrap();
        tokio::spawn(Arc::clone(&world).serve(listener));
        world
    }

    async fn serve(self: Arc<Self>, listener: TcpListener) {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = vec![];
            let body = loop {
                let count = stream.read_buf(&mut request).await.unwrap_or(0);
                let text = String::from_utf8_lossy(&request);
                let body = text.split_once("\r\n\r\n").map(|(_, body)| body);
                let body = body.and_then(|body| serde_json::from_str::<Value>(body).ok());
                if body.is_some() || count == 0 {
                    break body;
                }
            };
            let Some(body) = body else { continue };
            let status = lock(&self.status).map_or(200, |status| status(&body));
            if status == 200 {
                lock(&self.accepted).push(body);
            }
            let head = "content-length: 0\r\nconnection: close";
            let response = format!("HTTP/1.1 {status} X\r\n{head}\r\n\r\n");
            stream.write_all(response.as_bytes()).await.ok();
        }
    }

    fn config(&self) -> NotifyConfig {
        let hook = json!({"url": self.url.get(), "secret": "s"});
        serde_json::from_value(json!({"group_wait": "0s", "webhook": {"a": hook}})).unwrap()
    }

    fn start(self: &Arc<Self>, n: u8) -> Arc<Engine<Node>> {
        let saved = lock(&self.disks).get(&n).cloned();
        let node = Node(n, Arc::clone(self));
        let engine = Engine::start(node, &self.config(), saved.as_deref()).unwrap();
        lock(&self.engines).push(Arc::downgrade(&engine));
        engine
    }

    /// Waits until the webhook has accepted as many messages, and compares their types and hosts.
    async fn expect(&self, expected: &[&str]) {
        until(|| lock(&self.accepted).len() >= expected.len()).await;
        let describe = |m: &Value| format!("{} {}", m["type"].as_str().unwrap(), m["host_count"]);
        let accepted: Vec<_> = lock(&self.accepted).iter().map(describe).collect();
        assert_eq!(accepted, expected);
    }

    fn open_hosts(&self) -> usize {
        let ledger = lock(&self.ledger);
        let alerts = ledger.outbox().alerts();
        alerts.flat_map(|alert| alert.open_hosts()).count()
    }
}

async fn until(holds: impl Fn() -> bool) {
    let polling = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let limit = Duration::from_secs(60);
    tokio::time::timeout(limit, polling).await.unwrap();
}

#[tokio::test]
async fn fifty_nodes_send_one_page_and_one_resolution() {
    let world = World::new(50, RULES_WITH_USERS).await;
    *lock(&world.status) = Some(|_| 503);
    let engines: Vec<_> = (0..50).map(|n| world.start(n)).collect();
    for (n, engine) in (0..).zip(&engines) {
        assert!(engine.submit(notice(NoticeKind::Raised, n)).await);
    }
    until(|| world.open_hosts() == 50).await;
    // An attempt in progress may name fewer hosts.
    let failures = || engines[0].status().receivers["webhook.a"].failed;
    let before = failures();
    until(|| failures() > before).await;
    *lock(&world.status) = None;
    world.expect(&["alert.triggered 50"]).await;
    for (n, engine) in (0..49).zip(&engines) {
        engine.submit(notice(NoticeKind::Recovered, n)).await;
    }
    until(|| world.open_hosts() == 1).await;
    assert_eq!(engines[0].status().cluster.queued, 1);
    engines[49].submit(notice(NoticeKind::Recovered, 49)).await;
    (world.expect(&["alert.triggered 50", "alert.resolved 50"])).await;
}

#[tokio::test]
async fn under_older_rules_a_node_sends_by_itself_and_resumes_after_a_restart() {
    let world = World::new(2, RULES_WITH_USERS - 1).await;
    *lock(&world.status) = Some(|_| 401);
    let engine = world.start(1);
    engine.submit(notice(NoticeKind::Raised, 1)).await;
    engine.submit(notice(NoticeKind::Recovered, 1)).await;
    until(|| engine.status().receivers["webhook.a"].failed > 0).await;
    assert_eq!(engine.status().receivers["webhook.a"].queued_locally, 2);
    engine.stop(Duration::ZERO).await;
    *lock(&world.status) = None;
    let _restarted = world.start(1);
    (world.expect(&["alert.triggered 1", "alert.resolved 1"])).await;
}

#[tokio::test]
async fn an_alert_sent_without_a_quorum_is_later_resolved_by_another_node() {
    let world = World::new(2, RULES_WITH_USERS).await;
    world.has_no_quorum.store(true, Relaxed);
    let engines = [world.start(0), world.start(1)];
    engines[1].submit(notice(NoticeKind::Raised, 7)).await;
    world.expect(&["alert.triggered 1"]).await;
    world.has_no_quorum.store(false, Relaxed);
    until(|| world.open_hosts() == 1).await;
    engines[0].submit(notice(NoticeKind::Recovered, 7)).await;
    (world.expect(&["alert.triggered 1", "alert.resolved 1"])).await;
}

#[tokio::test]
async fn a_recovery_without_a_quorum_resolves_the_ledgers_alert_later() {
    let world = World::new(2, RULES_WITH_USERS).await;
    // The leader has no notifier, so the other node sends.
    let engine = world.start(1);
    engine.submit(notice(NoticeKind::Raised, 1)).await;
    world.expect(&["alert.triggered 1"]).await;
    world.has_no_quorum.store(true, Relaxed);
    engine.submit(notice(NoticeKind::Recovered, 1)).await;
    until(|| lock(&engine.state).local.next_recovery().is_some()).await;
    world.has_no_quorum.store(false, Relaxed);
    (world.expect(&["alert.triggered 1", "alert.resolved 1"])).await;
}

#[tokio::test]
async fn a_rejected_notice_is_counted_and_a_failing_one_blocks_no_other() {
    let world = World::new(1, RULES_WITH_USERS).await;
    *lock(&world.status) = Some(|body| body["title"].as_str().unwrap().parse().unwrap());
    let engine = world.start(0);
    for (host, status) in (0..).zip(["500", "400", "200"]) {
        let mut raised = notice(NoticeKind::Raised, host);
        (raised.key, raised.title) = (status.into(), status.into());
        raised.severity = hale_model::Severity::Warning;
        engine.submit(raised).await;
    }
    world.expect(&["alert.triggered 1"]).await;
    until(|| engine.status().receivers["webhook.a"].queued_in_cluster == 1).await;
    assert_eq!(engine.status().cluster.rejected, 1);
}

#[tokio::test]
async fn a_corrected_configuration_delivers_what_is_queued() {
    let world = World::new(1, RULES_WITH_USERS).await;
    let engine = world.start(0);
    let with_url = |url| json!({"webhook": {"a": {"url": url, "secret": "s"}}});
    let with_url = |url| serde_json::from_value(with_url(url)).unwrap();
    // A listener that is dropped leaves a port on which nothing listens.
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr();
    let wrong = format!("http://{}/s3cret", closed.unwrap());
    engine.reconfigure(&with_url(wrong)).unwrap();
    engine.submit(notice(NoticeKind::Raised, 0)).await;
    let error = || engine.status().receivers["webhook.a"].error.clone();
    until(|| error().is_some()).await;
    assert!(!error().unwrap().contains("s3cret"));
    assert!(engine.reconfigure(&with_url("no URL".into())).is_err());
    engine.reconfigure(&world.config()).unwrap();
    world.expect(&["alert.triggered 1"]).await;
}
