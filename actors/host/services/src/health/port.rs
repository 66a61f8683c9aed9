//! The check of a TCP port whose protocol is unknown.

use super::Failure;
use hale_host::proc::{self, net};
use hale_host::{address, tcp};
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

/// Finding a port's process reads the descriptors of all processes.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(600);

/// The process that listens on each checked port, if it is visible, and when it was looked up.
static LISTENERS: Mutex<BTreeMap<u16, (Option<i32>, Instant)>> = Mutex::new(BTreeMap::new());

pub(super) async fn check(address: &str) -> Result<(), Failure> {
    let address = tcp::probe(address).await?;
    // The kernel responds for a suspended server until its accept queue is full. Complete
    // connections fill it even if the server has no other clients.
    if address::is_own_address(address.ip()) && is_suspended(address.port()) {
        TcpStream::connect(address).await?;
    }
    Ok(())
}

fn is_suspended(port: u16) -> bool {
    let known = lock(&LISTENERS).get(&port).copied();
    match known.filter(|(_, at)| at.elapsed() < LOOKUP_INTERVAL) {
        Some((None, _)) => return false,
        Some((Some(pid), _)) => {
            if let Ok(process) = proc::of(pid).stat() {
                return matches!(process.state, 'T' | 't');
            }
        }
        None => {}
    }
    lock(&LISTENERS).insert(port, (None, Instant::now()));
    // The check does not wait, because its latency is a measurement of the service.
    tokio::task::spawn_blocking(move || {
        let holders = net::listeners_on(port).and_then(|sockets| net::holders(&sockets));
        let pid = holders.into_iter().flatten().filter(|pid| *pid != 1).min();
        lock(&LISTENERS).insert(port, (pid, Instant::now()));
    });
    false
}
