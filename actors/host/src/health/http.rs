//! The HTTP check. The status line decides it, and the rest of the response is read in the background.

use super::{Attempt, Failure, FailureKind};
use crate::{linger, tls};
use hale_model::sync::lock;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use url::{Position, Url};

const MAX_LINE_BYTES: u64 = 16 << 10;
/// How much of an error response's body is kept.
const MAX_BODY_BYTES: usize = 8192;
/// How long the caller waits for that body after the status.
const BODY_TIMEOUT: Duration = Duration::from_millis(300);
/// How long the rest of a response is read. An endless one occupies a worker for this time.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time, a server that gave no length may be waiting for the client to close its side.
const HALF_CLOSE_DELAY: Duration = Duration::from_millis(500);

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

pub(super) fn request(host: &str, path: &str) -> String {
    let headers = "User-Agent: hale\r\nAccept: */*\r\nConnection: close";
    format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n\r\n")
}

pub(super) async fn plain(
    address: String,
    request: String,
    attempt: Attempt,
) -> Result<(), Failure> {
    let stream = TcpStream::connect(address).await?;
    exchange(Box::new(stream), &request, attempt).await
}

/// Accepts any certificate that has not expired. A service is often checked under another name than
/// its clients use.
pub(super) async fn secure(url: String, attempt: Attempt) -> Result<(), Failure> {
    let url = Url::parse(&url).map_err(|e| Failure::new(FailureKind::Other, e.to_string()))?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let port = url.port_or_known_default().unwrap_or_default();
    let stream = TcpStream::connect((host, port)).await?;
    let stream = tls::unverified::connect(stream, host).await?;
    if tls::has_expired(stream.get_ref().1.peer_certificates().unwrap_or_default()) {
        linger::close(stream);
        return Err(Failure::new(
            FailureKind::CertificateExpired,
            "its certificate has expired",
        ));
    }
    let request = request(
        &url[Position::BeforeHost..Position::AfterPort],
        &url[Position::BeforePath..Position::AfterQuery],
    );
    exchange(stream, &request, attempt).await
}

async fn exchange(
    mut stream: Box<dyn Stream>,
    request: &str,
    attempt: Attempt,
) -> Result<(), Failure> {
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut response = Response::new(stream);
    let not_http = || Failure::new(FailureKind::NotHttp, "it does not answer in HTTP");
    let status = response.status().await?.ok_or_else(not_http)?;
    let body = Arc::clone(&response.body);
    let (reading, ended) = oneshot::channel::<()>();
    linger::detach(Box::pin(async move {
        if let Ok(Ok(())) = timeout(DRAIN_TIMEOUT, response.read_to_end()).await {
            linger::close(response.stream);
        }
        drop(reading);
    }));
    let Some(mut failure) = unexpected(status, attempt) else {
        return Ok(());
    };
    if attempt.reads_body {
        let _ = timeout(BODY_TIMEOUT, ended).await;
        failure.response = Some(String::from_utf8_lossy(&lock(&body)).into_owned());
    }
    Err(failure)
}

/// Returns the failure for an unexpected status.
fn unexpected(status: u16, attempt: Attempt) -> Option<Failure> {
    let is_success = (200..400).contains(&status);
    let passes = attempt.expect_status.map_or(is_success, |s| s == status);
    let message = || format!("it answers with HTTP status {status}");
    (!passes).then(|| Failure {
        status: Some(status),
        ..Failure::new(FailureKind::HttpStatus, message())
    })
}

/// Returns the status of a response that begins like `HTTP/1.1 200 OK`.
pub fn status(response: &[u8]) -> Option<u16> {
    let head = String::from_utf8_lossy(response);
    let mut words = head.lines().next()?.split(' ');
    words.next().filter(|v| v.starts_with("HTTP/1."))?;
    let status = words.next()?.parse().ok();
    status.filter(|status| (100..600).contains(status))
}

/// A response whose end is found as in RFC 9112 section 6.3. Not every server closes after it.
struct Response {
    stream: BufReader<Box<dyn Stream>>,
    /// How many more bytes may be read.
    budget: u64,
    /// The beginning of the body.
    body: Arc<Mutex<Vec<u8>>>,
}

impl Response {
    fn new(stream: Box<dyn Stream>) -> Self {
        Self {
            stream: BufReader::new(stream),
            budget: linger::MAX_DISCARDED_BYTES,
            body: Arc::default(),
        }
    }

    /// Returns the status, after any interim responses such as early hints.
    async fn status(&mut self) -> io::Result<Option<u16>> {
        loop {
            match status(self.line().await?.as_bytes()) {
                Some(100 | 102..200) => while !self.line().await?.is_empty() {},
                other => return Ok(other),
            }
        }
    }

    async fn read_to_end(&mut self) -> io::Result<()> {
        let (mut length, mut is_chunked) = (None, false);
        loop {
            let line = self.line().await?.to_ascii_lowercase();
            match line.split_once(':') {
                Some(("content-length", value)) => length = value.trim().parse().ok(),
                Some(("transfer-encoding", value)) => is_chunked = value.contains("chunked"),
                _ if line.is_empty() => break,
                _ => {}
            }
        }
        match length {
            _ if is_chunked => self.chunks().await,
            Some(length) => self.content(length).await,
            None => {
                if let Ok(ended) = timeout(HALF_CLOSE_DELAY, self.content(u64::MAX)).await {
                    return ended;
                }
                self.stream.shutdown().await?;
                self.content(u64::MAX).await
            }
        }
    }

    async fn chunks(&mut self) -> io::Result<()> {
        loop {
            let line = self.line().await?;
            let size = line.split(';').next().unwrap_or_default();
            let Ok(size @ 1..) = u64::from_str_radix(size.trim(), 16) else {
                return Ok(());
            };
            self.content(size).await?;
            self.line().await?;
        }
    }

    /// Reads this many bytes of the body, or up to the end of the connection.
    async fn content(&mut self, mut length: u64) -> io::Result<()> {
        let mut buffer = vec![0; MAX_BODY_BYTES];
        loop {
            let read = (&mut self.stream).take(length).read(&mut buffer).await?;
            if read == 0 {
                return Ok(());
            }
            length -= read as u64;
            self.spend(read)?;
            self.keep(&buffer[..read]);
        }
    }

    fn keep(&self, bytes: &[u8]) {
        let mut body = lock(&self.body);
        let free = MAX_BODY_BYTES.saturating_sub(body.len());
        body.extend(bytes.iter().take(free));
    }

    async fn line(&mut self) -> io::Result<String> {
        let mut bytes = vec![];
        let mut limited = (&mut self.stream).take(MAX_LINE_BYTES);
        limited.read_until(b'\n', &mut bytes).await?;
        self.spend(bytes.len())?;
        Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
    }

    fn spend(&mut self, bytes: usize) -> io::Result<()> {
        let rest = self.budget.checked_sub(bytes as u64);
        self.budget = rest.ok_or_else(|| io::Error::other("the response is too large"))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a server that writes its parts slowly and then waits for the client to close. Returns
    /// the failure, and whether the server had an error.
    async fn check(parts: Vec<&'static str>) -> (Option<Failure>, bool) {
        let (client, mut server) = tokio::io::duplex(64);
        let served = tokio::spawn(async move {
            for part in parts {
                tokio::time::sleep(Duration::from_millis(50)).await;
                server.write_all(part.as_bytes()).await?;
            }
            let closed = timeout(DRAIN_TIMEOUT / 2, server.read_to_end(&mut vec![])).await;
            closed?
        });
        let attempt = Attempt {
            expect_status: None,
            timeout: DRAIN_TIMEOUT,
            reads_body: true,
        };
        let failure = exchange(Box::new(client), "GET", attempt).await.err();
        (failure, served.await.unwrap().is_err())
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_is_read_to_its_end_whatever_its_framing() {
        for rest in [
            ["Content-Length: 7\r\n\r\n", "db ", "down"],
            [
                "Transfer-Encoding: chunked\r\n\r\n",
                "3\r\ndb \r\n",
                "4;a\r\ndown\r\n0\r\n\r\n",
            ],
            ["\r\n", "db ", "down"],
        ] {
            let after = |status| check([&[status][..], &rest[..]].concat());
            assert_eq!(
                after("HTTP/1.1 103\r\n\r\nHTTP/1.1 200 OK\r\n").await,
                (None, false)
            );
            let (failure, has_error) = after("HTTP/1.0 503\r\n").await;
            assert_eq!(
                (failure.unwrap().response.as_deref(), has_error),
                (Some("db down"), false)
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_endless_response_passes_and_is_cut_off() {
        assert_eq!(
            check(vec!["HTTP/1.1 200 OK\r\n\r\n"; 200]).await,
            (None, true)
        );
    }
}
