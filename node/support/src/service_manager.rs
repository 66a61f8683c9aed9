//! Reports the node's state to systemd, in the protocol of `sd_notify(3)`. Programs that the node
//! starts do not inherit the socket, because `hale_host` builds their environment from scratch.

use crate::liveness::Liveness;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// How long a message waits for room in the manager's queue.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// How long after a stall systemd restarts the node. Its peers report the stall before that.
const WATCHDOG_TIMEOUT: Duration = Duration::from_secs(60);
const MIN_FEED_INTERVAL: Duration = Duration::from_millis(100);
/// Keeps a message below the 4,096 bytes beyond which systemd discards it.
const MAX_STATUS_CHARS: usize = 800;

/// Reports what the node is doing, for `systemctl status`.
pub fn status(text: &str) {
    notify(&status_line(text));
}

/// Reports that the node has started.
pub fn ready() {
    notify("READY=1\nSTATUS=running");
}

/// Reports that the node has begun to stop.
pub fn stopping() {
    notify("STOPPING=1\nSTATUS=stopping");
}

/// Feeds systemd's watchdog for as long as no part has stalled. This never returns.
///
/// Unless the unit sets `WatchdogSec`, the node starts the watchdog itself. That also covers copies
/// of an earlier unit, and the unit still suits an earlier binary, which would not feed it.
pub async fn feed_watchdog(liveness: &Liveness) {
    let configured = std::env::var("WATCHDOG_USEC")
        .ok()
        .and_then(|text| text.parse().ok());
    let timeout = configured.map_or(WATCHDOG_TIMEOUT, Duration::from_micros);
    let mut last = None;
    notify(&format!("WATCHDOG_USEC={}", timeout.as_micros()));
    loop {
        crate::next_tick((timeout / 5).max(MIN_FEED_INTERVAL)).await;
        let problem = liveness.problem();
        if problem != last {
            problem.iter().for_each(|why| tracing::error!("{why}"));
            status(problem.as_deref().unwrap_or("running"));
        }
        if problem.is_none() {
            notify("WATCHDOG=1");
        }
        last = problem;
    }
}

/// The text can quote a peer, whose line breaks must not start further assignments.
fn status_line(text: &str) -> String {
    let printable = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let text: String = printable.take(MAX_STATUS_CHARS).collect();
    format!("STATUS={text}")
}

fn notify(message: &str) {
    let socket = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty());
    if let Some(socket) = socket
        && let Err(error) = send(&socket, message)
    {
        tracing::warn!(?socket, %error, "failed to notify the service manager");
    }
}

fn send(socket: &OsStr, message: &str) -> io::Result<()> {
    let addr = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_write_timeout(Some(SEND_TIMEOUT))?;
    sender.send_to_addr(message.as_bytes(), &addr).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_one_bounded_assignment() {
        assert_eq!(status_line("busy\nREADY=1"), "STATUS=busy READY=1");
        assert!(status_line(&"\u{10ffff}".repeat(5000)).len() < 4096);
    }

    #[test]
    fn a_name_that_starts_with_an_at_sign_is_abstract() {
        let name = format!("hale-test-{}", std::process::id());
        let addr = SocketAddr::from_abstract_name(&name).unwrap();
        let manager = UnixDatagram::bind_addr(&addr).unwrap();
        send(format!("@{name}").as_ref(), "READY=1").unwrap();
        let mut buffer = [0; 16];
        let len = manager.recv(&mut buffer).unwrap();
        assert_eq!(&buffer[..len], b"READY=1");
    }
}
