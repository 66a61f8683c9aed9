//! A child process that runs a gateway on loopback. It reads commands from standard input and
//! prints one line for each. ractor's registry and groups are global, so each node needs a process.
#![allow(clippy::print_stdout, reason = "the parent test reads the output")]

use hale_gateway::{FRAME_KIND, Gateway, GatewayError, Limits, PeerRequest};
use hale_model::port::port;
use hale_model::{Keypair, NodeId};
use hale_transport::{Arrivals, Config, Endpoint, Lane, Peer, Trust};
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::spawn_blocking;

const CLUSTER: u64 = 0xfeed;

fn key(seed: u8) -> Keypair {
    Keypair::from_seed(&[seed; 32])
}

fn node(seed: &str) -> NodeId {
    key(seed.parse().unwrap()).node_id()
}

/// Echoes the request, unless it is a test command.
async fn respond(request: PeerRequest) -> Vec<u8> {
    let text = String::from_utf8_lossy(&request.bytes).into_owned();
    match text.split_once(' ') {
        Some(("big", n)) => vec![b'y'; n.parse().unwrap()],

        _ if text == "never" => std::future::pending().await,
        _ if text == "break" => panic!("requested by the test"),
        _ => format!("{} sent {text}", request.from.short()).into_bytes(),
    }
}

#[derive(Clone)]
struct Client {
    gateway: Gateway,
    endpoint: Endpoint,
}

impl Client {
    async fn ask(
        &self,
        node: NodeId,
        addr: SocketAddr,
        bytes: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, GatewayError> {
        let open = || async {
            let link = self.endpoint.link(Peer { node, addr }, Lane::Main).await?;
            link.open().await
        };
        self.gateway.ask(node, open, bytes, timeout).await
    }

    /// Sends `n` requests, `width` at a time, and reports how many succeeded.
    async fn many(&self, node: NodeId, addr: SocketAddr, n: usize, width: usize) -> String {
        let (left, succeeded) = (Arc::new(AtomicUsize::new(n)), AtomicUsize::new(0));
        let succeeded = Arc::new(succeeded);
        let mut tasks = vec![];
        for _ in 0..width {
            let (client, left, succeeded) = (self.clone(), left.clone(), succeeded.clone());
            tasks.push(tokio::spawn(async move {
                let take = |n: usize| n.checked_sub(1);
                while left
                    .fetch_update(Ordering::SeqCst, Ordering::SeqCst, take)
                    .is_ok()
                {
                    let timeout = Duration::from_secs(60);
                    match client.ask(node, addr, b"hi".to_vec(), timeout).await {
                        Ok(_) => drop(succeeded.fetch_add(1, Ordering::SeqCst)),
                        Err(e) => eprintln!("{}", error_chain(&e)),
                    }
                }
            }));
        }
        for task in tasks {
            task.await.unwrap();
        }
        let succeeded = succeeded.load(Ordering::SeqCst);
        format!("ok {succeeded}")
    }
}

fn error_chain(error: &dyn Error) -> String {
    let cause = error.source().map(|e| format!(": {}", error_chain(e)));
    format!("{error}{}", cause.unwrap_or_default())
}

fn describe(result: Result<Vec<u8>, GatewayError>) -> String {
    match result {
        Ok(bytes) => {
            let start = &bytes[..bytes.len().min(60)];
            format!("ok {} {}", bytes.len(), String::from_utf8_lossy(start))
        }
        Err(e) => format!("err {}", error_chain(&e)),
    }
}

fn accept_streams(mut arrivals: Arrivals, gateway: Gateway) {
    tokio::spawn(async move {
        while let Some(mut stream) = arrivals.streams.recv().await {
            let gateway = gateway.clone();
            tokio::spawn(async move {
                if let Ok(Some(frame)) = stream.recv().await
                    && frame.kind() == FRAME_KIND
                {
                    gateway.accept(stream);
                }
            });
        }
    });
}

async fn execute(client: &Client, line: &str) -> String {
    let words: Vec<&str> = line.splitn(5, ' ').collect();
    match words[..] {
        ["ask", seed, addr, ms, text] => {
            let (addr, ms) = (addr.parse().unwrap(), ms.parse().unwrap());
            let timeout = Duration::from_millis(ms);
            let response = client.ask(node(seed), addr, text.as_bytes().to_vec(), timeout);
            describe(response.await)
        }
        ["long", seed, addr, bytes] => {
            let bytes = vec![b' '; bytes.parse().unwrap()];
            let timeout = Duration::from_secs(60);
            let response = client.ask(node(seed), addr.parse().unwrap(), bytes, timeout);
            describe(response.await)
        }
        ["many", seed, addr, n, width] => {
            let (n, width) = (n.parse().unwrap(), width.parse().unwrap());
            let addr = addr.parse().unwrap();
            client.many(node(seed), addr, n, width).await
        }
        ["forget", seed] => {
            client.gateway.forget(&node(seed));
            "ok".to_owned()
        }
        ["sessions"] => format!("ok {}", client.gateway.sessions()),
        ["counts"] => format!("ok {:?}", client.gateway.counts()),
        ["stop"] => {
            client.gateway.stop().await;
            format!("ok {}", client.gateway.sessions())
        }
        _ => format!("err unknown command {line:?}"),
    }
}

fn setting(name: &str) -> Option<String> {
    std::env::var(format!("HALE_TEST_PEER_{name}")).ok()
}

/// Returns a configured timeout. The default never elapses during a test.
fn timeout_setting(name: &str) -> Duration {
    Duration::from_millis(setting(name).map_or(3_600_000, |ms| ms.parse().unwrap()))
}

/// The child's entry point. It does nothing unless the parent passes a key seed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child_process() {
    let Some(seed) = setting("SEED") else { return };
    let own = key(seed.parse().unwrap());
    let roster = ["1", "2", "3"].map(node);
    let bind = setting("ADDR").unwrap_or_else(|| "127.0.0.1:0".into());
    let me = node(&setting("CLAIMED_SEED").unwrap_or(seed));
    let config = Config {
        key: own,
        cluster: CLUSTER,
        bind: bind.parse().unwrap(),
        trust: Trust {
            roster: Arc::new(move |id| roster.contains(id)),
            joins: Arc::new(|| false),
        },
        limits: hale_transport::Limits::default(),
    };
    let (endpoint, arrivals) = Endpoint::bind(config).unwrap();
    let limits = Limits {
        handling: timeout_setting("HANDLER_MS"),
        idle: timeout_setting("IDLE_MS"),
        ..Limits::default()
    };
    let gateway = Gateway::start(me, [7; 32], port(respond), limits)
        .await
        .unwrap();
    accept_streams(arrivals, gateway.clone());
    println!("\nlistening {}", endpoint.local_addr().unwrap());
    let client = Client { gateway, endpoint };
    let line = || std::io::stdin().lines().next();
    while let Ok(Some(Ok(line))) = spawn_blocking(line).await {
        println!("{}", execute(&client, &line).await);
    }
    client.gateway.stop().await;
    client.endpoint.close().await;
}
