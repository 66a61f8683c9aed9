//! The HTTP check. The status and the expected text decide it, and the rest of the response is read
//! in the background.

use super::response::{Response, Start, Stream};
use super::{Attempt, Failure, FailureKind};
use hale_host::http::{Access, Options, Request};
use hale_host::{linger, tls};
use hale_model::sync::lock;
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, SignatureScheme};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How much of a body is searched for the expected text.
pub const MAX_SEARCHED_BYTES: usize = 1 << 20;
/// How much of an error response's body is kept.
const MAX_BODY_BYTES: usize = 8192;
/// How long the caller waits for that body after the status.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_millis(300);
/// How long the rest of a response is read. An endless one occupies a worker for this time.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// What an attempt has learned about the server, even if it then timed out.
#[derive(Debug, Clone, Default)]
pub(super) struct Seen {
    pub(super) has_connected: bool,
    pub(super) has_handshake: bool,
    pub(super) asked_for_certificate: bool,
    pub(super) tls_error: Option<rustls::Error>,
    /// Whether the response was in another protocol.
    pub(super) is_foreign: bool,
    /// Whether the search for the expected text ended at its limit.
    pub(super) is_too_long: bool,
}

/// One request.
pub(super) struct Exchange {
    pub(super) request: Request,
    pub(super) access: Access,
    pub(super) attempt: Attempt,
    /// How long a TLS handshake may take, with or without the caller.
    pub(super) handshake_timeout: Duration,
    pub(super) seen: Arc<Mutex<Seen>>,
}

impl Exchange {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let stream = hale_host::tcp::connect(self.request.endpoint()).await?;
        lock(&self.seen).has_connected = true;
        let stream = self.secure(stream).await?;
        self.over(stream).await.map_err(|failure| Failure {
            response: failure
                .response
                .as_deref()
                .map(|text| self.access.mask(text)),
            ..failure
        })
    }

    /// Performs the TLS handshake, if the URL has one. No certificate may have expired.
    async fn secure(&self, stream: TcpStream) -> Result<Box<dyn Stream>, Failure> {
        let Some(mut config) = self.access.tls.clone() else {
            return Ok(Box::new(stream));
        };
        config.client_auth_cert_resolver = Arc::new(Noting {
            own: Arc::clone(&config.client_auth_cert_resolver),
            seen: Arc::clone(&self.seen),
        });
        let handshake = tls::connect(config, stream, &self.access.server_name);
        let stream = timeout(self.handshake_timeout, handshake).await;
        let stream = stream.map_err(|_| Failure::timeout(self.attempt.timeout))?;
        let stream = stream.map_err(|error| self.failure(error))?;
        lock(&self.seen).has_handshake = true;
        if tls::has_expired(stream.get_ref().1.peer_certificates().unwrap_or_default()) {
            linger::close(stream);
            return Err(expired());
        }
        Ok(stream)
    }

    fn failure(&self, error: io::Error) -> Failure {
        use CertificateError::{Expired, ExpiredContext};
        let cause = error
            .get_ref()
            .and_then(|cause| cause.downcast_ref::<rustls::Error>());
        if let Some(rustls::Error::InvalidCertificate(Expired | ExpiredContext { .. })) = cause {
            return expired();
        }
        lock(&self.seen).tls_error = cause.cloned();
        error.into()
    }

    async fn over(&self, mut stream: Box<dyn Stream>) -> Result<(), Failure> {
        let (options, failed) = (&self.request.options, |error| self.failure(error));
        let head = self.request.head(&self.access.headers);
        stream.write_all(head.as_bytes()).await.map_err(failed)?;
        stream.flush().await.map_err(failed)?;
        let mut response = Response::new(stream, options.is_head);
        let start = response.start().await.map_err(failed)?;
        let Start::Status(status) = start else {
            lock(&self.seen).is_foreign = start == Start::Foreign;
            return Err(Failure::new(
                FailureKind::NotHttp,
                "it does not answer in HTTP",
            ));
        };
        let (mut failure, mut body) = (unexpected(status, options), vec![]);
        if let Some(text) = options.expect_body.as_ref().filter(|_| failure.is_none())
            && !search(&mut response, text.as_bytes(), &mut body)
                .await
                .map_err(failed)?
        {
            let is_too_long = body.len() >= MAX_SEARCHED_BYTES;
            lock(&self.seen).is_too_long = is_too_long;
            let part = if is_too_long {
                "the first 1 MiB of "
            } else {
                ""
            };
            let message = format!("{part}its response does not contain `{text}`");
            failure = Some(Failure::new(FailureKind::WrongBody, message));
        }
        body.truncate(MAX_BODY_BYTES);
        let (body, ended) = drain(response, body);
        let Some(mut failure) = failure else {
            return Ok(());
        };
        if self.attempt.reads_body {
            let _ = timeout(BODY_TIMEOUT, ended).await;
            failure.response = Some(String::from_utf8_lossy(&lock(&body)).into_owned());
        }
        Err(failure)
    }
}

fn expired() -> Failure {
    Failure::new(
        FailureKind::CertificateExpired,
        "its certificate has expired",
    )
}

/// Returns the failure for an unexpected status.
pub(super) fn unexpected(status: u16, options: &Options) -> Option<Failure> {
    let is_success = (200..400).contains(&status);
    let passes = options.expect_status.map_or(is_success, |s| s == status);
    let message = || format!("it answers with HTTP status {status}");
    (!passes).then(|| Failure {
        status: Some(status),
        ..Failure::new(FailureKind::HttpStatus, message())
    })
}

/// Reads the body until it contains `text`, and returns whether it does.
async fn search(response: &mut Response, text: &[u8], body: &mut Vec<u8>) -> io::Result<bool> {
    while body.len() < MAX_SEARCHED_BYTES
        && let Some(part) = response.part().await?
    {
        let from = body.len().saturating_sub(text.len());
        body.extend(part);
        if body[from..]
            .windows(text.len().max(1))
            .any(|bytes| bytes == text)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads the rest in the background. Returns the body's beginning, and a signal of its end.
pub(super) fn drain(
    response: Response,
    body: Vec<u8>,
) -> (Arc<Mutex<Vec<u8>>>, oneshot::Receiver<()>) {
    let (body, (reading, ended)) = (Arc::new(Mutex::new(body)), oneshot::channel::<()>());
    let shared = Arc::clone(&body);
    let keep = move |part: &[u8]| {
        let mut body = lock(&shared);
        let free = MAX_BODY_BYTES.saturating_sub(body.len());
        body.extend(part.iter().take(free));
    };
    linger::detach(Box::pin(async move {
        let _ = timeout(DRAIN_TIMEOUT, response.finish(keep)).await;
        drop(reading);
    }));
    (body, ended)
}

/// Notes that the server has asked for a client certificate.
#[derive(Debug)]
struct Noting {
    own: Arc<dyn ResolvesClientCert>,
    seen: Arc<Mutex<Seen>>,
}

impl ResolvesClientCert for Noting {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        lock(&self.seen).asked_for_certificate = true;
        self.own.resolve(issuers, schemes)
    }

    fn has_certs(&self) -> bool {
        self.own.has_certs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    const OK: &str = "HTTP/1.1 200 OK\r\n";
    const FRAMINGS: [[&str; 3]; 3] = [
        ["Content-Length: 7\r\n\r\n", "db ", "down"],
        [
            "Transfer-Encoding: chunked\r\n\r\n",
            "3\r\ndb \r\n",
            "4;a\r\ndown\r\n0\r\nA: 1\r\n\r\n",
        ],
        ["\r\n", "db ", "down"],
    ];

    /// Checks a server that writes its parts slowly and then waits for the client to close. Returns
    /// the failure, and whether the server had an error.
    async fn check(options: Options, parts: Vec<&str>) -> (Option<Failure>, bool) {
        let (client, mut server) = tokio::io::duplex(256);
        let parts: Vec<String> = parts.into_iter().map(str::to_owned).collect();
        let served = tokio::spawn(async move {
            for part in parts {
                tokio::time::sleep(Duration::from_millis(50)).await;
                server.write_all(part.as_bytes()).await?;
            }
            let closed = timeout(DRAIN_TIMEOUT / 2, server.read_to_end(&mut vec![])).await;
            closed?
        });
        let mut request = Request::new("http://shop/").unwrap();
        request.options = options;
        let exchange = Exchange {
            access: request.read_access().unwrap(),
            request,
            attempt: Attempt {
                timeout: DRAIN_TIMEOUT,
                reads_body: true,
            },
            handshake_timeout: DRAIN_TIMEOUT,
            seen: Arc::default(),
        };
        let failure = exchange.over(Box::new(client)).await.err();
        (failure, served.await.unwrap().is_err())
    }

    fn expecting(text: &str) -> Options {
        Options {
            expect_body: Some(text.into()),
            ..Options::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_is_read_to_its_end_whatever_its_framing() {
        for rest in FRAMINGS {
            let after = |status| check(Options::default(), [&[status][..], &rest[..]].concat());
            assert_eq!(after(OK).await, (None, false));
            let (failure, has_error) = after("HTTP/1.0 503\r\n").await;
            let body = failure.unwrap().response;
            assert_eq!((body.as_deref(), has_error), (Some("db down"), false));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_expected_text_is_found_across_parts_and_only_in_the_body() {
        for rest in FRAMINGS {
            let parts = [&[OK][..], &rest[..]].concat();
            assert_eq!(check(expecting("b d"), parts).await, (None, false));
        }
        for rest in &FRAMINGS[..2] {
            let (failure, has_error) =
                check(expecting("OK"), [&[OK][..], &rest[..]].concat()).await;
            let Failure { kind, response, .. } = failure.unwrap();
            assert_eq!((kind, has_error), (FailureKind::WrongBody, false));
            assert_eq!(response.as_deref(), Some("db down"));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_without_a_body_ends_after_its_headers() {
        let head = Options {
            is_head: true,
            ..Options::default()
        };
        let length = "Content-Length: 7\r\n\r\n";
        assert_eq!(check(head, vec![OK, length]).await, (None, false));
        let unmodified = vec!["HTTP/1.1 304 Not Modified\r\n", length];
        assert_eq!(check(Options::default(), unmodified).await, (None, false));
    }

    #[tokio::test(start_paused = true)]
    async fn interim_responses_are_skipped_up_to_a_limit() {
        let interim = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n";
        for (count, expected) in [(500, None), (20_000, Some(FailureKind::Other))] {
            let all = interim.repeat(count);
            let (failure, _) = check(Options::default(), vec![all.as_str(), OK, "\r\n"]).await;
            assert_eq!(failure.map(|failure| failure.kind), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_endless_response_passes_and_is_cut_off() {
        for options in [Options::default(), expecting("200")] {
            let parts = vec!["HTTP/1.1 200 OK\r\n\r\n"; 200];
            assert_eq!(check(options, parts).await, (None, true));
        }
    }
}
