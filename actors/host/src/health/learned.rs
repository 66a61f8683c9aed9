//! Sends `GET /` to a local HTTP server for as long as that has been seen to work.
//!
//! The first request decides. If it fails or is slow, Hale sends no other, so that it neither loads
//! the server nor fills its log with errors.

use super::{Attempt, Failure, FailureKind, Request};
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The time between 2 requests that pass.
const INTERVAL: Duration = Duration::from_secs(10);
/// A slower page is too expensive for a check.
const MAX_USUAL_TIME: Duration = Duration::from_secs(1);

/// When each server is due again, or `None` if its first response was unsuitable.
static DUE: Mutex<BTreeMap<SocketAddr, Option<Instant>>> = Mutex::new(BTreeMap::new());

/// The socket on which each server last listened.
static SOCKETS: Mutex<BTreeMap<SocketAddr, u64>> = Mutex::new(BTreeMap::new());

/// Makes the request due if a server has a new socket. Its master may listen long before a worker
/// responds, so an open port does not show that its start has ended.
pub(super) fn note_socket(address: SocketAddr, inode: u64) {
    let is_new = lock(&SOCKETS).insert(address, inode) != Some(inode);
    if is_new && let Some(Some(due)) = lock(&DUE).get_mut(&address) {
        *due = Instant::now();
    }
}

/// Returns whether the request has worked for a server.
pub(crate) fn is_learned(address: SocketAddr) -> bool {
    matches!(lock(&DUE).get(&address), Some(Some(_)))
}

/// Returns how long the response took, or `None` if no request was due.
pub(crate) async fn request(
    address: SocketAddr,
    attempt: Attempt,
) -> Result<Option<Duration>, Failure> {
    let (known, began) = (lock(&DUE).get(&address).copied(), Instant::now());
    // A diagnosis needs a current result, and must not learn during a fault.
    let is_due = match known {
        Some(due) => due.is_some_and(|due| attempt.reads_body || began >= due),
        None => !attempt.reads_body,
    };
    let host = match address.ip().is_unspecified() {
        true => format!("localhost:{}", address.port()),
        false => address.to_string(),
    };
    let Some(request) = Request::new(&format!("http://{host}/")).filter(|_| is_due) else {
        return Ok(None);
    };
    if known.is_none() {
        lock(&DUE).insert(address, None);
    }
    let access = request
        .access()
        .await
        .map_err(|why| Failure::new(FailureKind::Other, why))?;
    let result = super::send(
        &request,
        access,
        attempt,
        attempt.timeout,
        Default::default(),
    )
    .await;
    if known.is_none() && (result.is_err() || began.elapsed() > MAX_USUAL_TIME) {
        return Ok(None);
    }
    // A new login or rate limit is no outage, and further requests could lock out local clients.
    if result
        .as_ref()
        .is_err_and(|failure| matches!(failure.status, Some(401 | 429)))
    {
        lock(&DUE).insert(address, None);
        return Ok(None);
    }
    lock(&DUE).insert(
        address,
        Some(if result.is_ok() {
            began + INTERVAL
        } else {
            began
        }),
    );
    result.map(|()| Some(began.elapsed()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn only_a_request_that_has_worked_can_fail() {
        for (statuses, fails) in [
            ([200, 403], true),
            ([302, 200], false),
            ([404, 500], false),
            ([200, 401], false),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            tokio::spawn(async move {
                for status in statuses.into_iter().cycle() {
                    let (mut client, _) = listener.accept().await.unwrap();
                    let _ = client.read(&mut [0; 1024]).await;
                    let _ = client
                        .write_all(format!("HTTP/1.1 {status} X\r\n\r\n").as_bytes())
                        .await;
                }
            });
            let attempt = |reads_body| Attempt {
                timeout: Duration::from_secs(60),
                reads_body,
            };
            assert!(request(address, attempt(false)).await.is_ok());
            assert_eq!(
                request(address, attempt(true)).await.is_err(),
                fails,
                "{statuses:?}"
            );
        }
    }
}
