//! Finds an address of a service's health checks on which the service no longer listens.

use hale_host::proc::net;
use hale_host::{ReadError, Target, address, path, reading, tool};
use hale_services::health::Probe;
use hale_services::health::configured::Check;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

/// The kernel refuses a local connection at once. One that takes longer waits in a backlog.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a local port or socket that refuses connections and that none of the processes listens
/// on. A firewall rule or a deleted socket file therefore does not count.
pub async fn closed(target: &Target, pids: &[i32]) -> Result<Option<String>, ReadError> {
    for check in Check::all(target) {
        let Some(probe) = check.probe() else { continue };
        if let Probe::Unix(socket) = &probe
            && is_refused(path::connect(socket)).await
            && !is_bound(socket).await?
        {
            return Ok(Some(socket.display().to_string()));
        }
        if let Some((host, port)) = probe.endpoint()
            && !is_held(port, pids.to_vec()).await?
            && address::is_this_host(&host).await
            && is_refused(hale_host::tcp::probe((host, port))).await
        {
            return Ok(Some(format!("port {port}")));
        }
    }
    Ok(None)
}

async fn is_held(port: u16, pids: Vec<i32>) -> Result<bool, ReadError> {
    let read = move || {
        let listeners = net::listeners_on(port)?;
        hale_host::proc::each(&pids, |pid| net::is_holder(pid, &listeners))
    };
    Ok(reading::scan("its sockets", read).await?.contains(&true))
}

async fn is_bound(socket: &Path) -> Result<bool, ReadError> {
    let mut all = tool::sockets().await?.into_iter();
    Ok(all.any(|c| c.is_listening && Path::new(&c.path) == socket))
}

async fn is_refused<T>(connect: impl Future<Output = io::Result<T>>) -> bool {
    // The last address of `localhost` is unavailable on a host without IPv6.
    use ErrorKind::{AddrNotAvailable, ConnectionRefused, NotFound};
    let result = tokio::time::timeout(CONNECT_TIMEOUT, connect).await;
    matches!(result, Ok(Err(e)) if matches!(e.kind(), ConnectionRefused | NotFound | AddrNotAvailable))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::health::tests::facts;

    #[tokio::test]
    async fn a_deleted_socket_is_closed_only_once_its_listener_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("socket");
        let facts = facts(serde_json::json!({"health_checks": [{"unix": socket}]}));
        let listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        std::fs::remove_file(&socket).unwrap();
        assert_eq!(closed(facts.target(), &[]).await, Ok(None));
        drop(listener);
        assert!(closed(facts.target(), &[]).await.unwrap().is_some());
    }
}
