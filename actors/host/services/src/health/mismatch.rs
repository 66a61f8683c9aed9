//! Finds out whether a server that failed an HTTP check is running, and needs other settings.
//!
//! Only a response counts as evidence. A server that resets, closes or ignores every connection may
//! be broken, so it stays an outage.

use super::http::Seen;
use super::response::status;
use super::{Failure, FailureKind};
use hale_host::clients::postgres::SSL_REQUEST;
use hale_host::http::Request;
use hale_host::{linger, tls};
use rustls::{AlertDescription, Error};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Trying another protocol may take as long as the check, within these bounds.
const MIN_TRIAL_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_TRIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The client's preface and an empty `SETTINGS` frame (RFC 9113 section 3.4).
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Returns what is wrong with the check and what to change, if the failure shows that.
pub(super) async fn find(
    request: &Request,
    failure: &Failure,
    seen: &Seen,
    limit: Duration,
) -> Option<String> {
    if failure.kind == FailureKind::CertificateExpired {
        return None;
    }
    if seen.is_too_long {
        return Some(format!("{}; check a smaller page", failure.message));
    }
    let limit = limit.clamp(MIN_TRIAL_TIMEOUT, MAX_TRIAL_TIMEOUT);
    if let Some(problem) = of_tls(request, failure, seen) {
        return Some(problem);
    }
    let is_not_tls = matches!(seen.tls_error, Some(Error::InvalidMessage(_)));
    let is_cut = matches!(
        failure.kind,
        FailureKind::Reset | FailureKind::NotHttp | FailureKind::Other
    );
    if request.is_https()
        && !seen.has_handshake
        && speaks_plain_http(request, limit, is_not_tls).await
    {
        return Some("the server speaks plain HTTP; use http:// in the URL".into());
    }
    // nginx, Apache and Go respond to plain HTTP on a TLS port with 400; nginx can be set to 497.
    let may_be_tls = is_cut || matches!(failure.status, Some(400 | 497));
    if !request.is_https() && may_be_tls && speaks_tls(request, limit).await {
        return Some("the server speaks TLS; use https:// in the URL".into());
    }
    if let Some(status) = failure.status {
        return of_status(request, status);
    }
    // Redis waits for the end of a TLS greeting.
    let is_ignored = request.is_https() && failure.kind == FailureKind::Timeout;
    let protocol = match seen.is_foreign || is_not_tls {
        true => "another protocol",
        false if (is_cut || is_ignored) && !seen.has_handshake => {
            other_protocol(request, limit).await?
        }
        false if is_cut && speaks_only_http2(request, limit).await => "only HTTP/2",
        false => return None,
    };
    Some(format!(
        "the server speaks {protocol}, not HTTP/1.1; correct the port, or use a `tcp` check"
    ))
}

fn of_tls(request: &Request, failure: &Failure, seen: &Seen) -> Option<String> {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    // nginx completes the handshake and responds with 400, or with 495 or 496 if it is set to. With
    // TLS 1.3, a reset can overtake the server's alert.
    let is_turned_away = matches!(failure.status, Some(400 | 495 | 496))
        || matches!(failure.kind, FailureKind::Reset | FailureKind::Other);
    let has_certificate = request.options.credentials.tls_cert.is_some();
    Some(match &seen.tls_error {
        Some(Error::InvalidCertificate(cause)) => format!(
            "the server's certificate is not trusted ({cause}); set `ca_file` to its issuer, and \
             name the server in the URL or in a `Host` header"
        ),
        _ if seen.asked_for_certificate && is_turned_away && !has_certificate => {
            "the server asks for a client certificate; set `tls_cert` and `tls_key`".into()
        }
        _ if seen.asked_for_certificate && is_turned_away => {
            "the server seems to reject the client certificate; correct `tls_cert` and `tls_key`"
                .into()
        }
        Some(
            Error::AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion)
            | Error::PeerIncompatible(_),
        ) => "the server and Hale have no TLS version or cipher suite in common; enable TLS 1.3, \
              or TLS 1.2 with ECDHE and AES-GCM, or use a `tcp` check"
            .into(),
        Some(Error::AlertReceived(alert)) => format!(
            "the server refuses the TLS handshake ({alert:?}); name the server in the URL or in a \
             `Host` header"
        ),
        _ => return None,
    })
}

/// Explains the statuses that blame the request, and not the server's state or load.
fn of_status(request: &Request, status: u16) -> Option<String> {
    let advice = match status {
        401 | 403 if request.has_login() => "correct the check's credentials",
        401 | 403 => "set `token_file`, or `username` and `password_file`, or check an open path",
        404 | 410 => "correct the URL's path, or set `Host` in `headers`",
        405 => "change `method`, or the URL's path",
        400 | 406 | 407 | 415 | 421 | 426 | 431 => {
            "correct the URL, or set `Host` and what else it needs in `headers`"
        }
        _ => return None,
    };
    Some(format!(
        "the server responds with HTTP status {status}; {advice}"
    ))
}

async fn speaks_tls(request: &Request, limit: Duration) -> bool {
    let handshake = async {
        let stream = TcpStream::connect(request.endpoint()).await?;
        tls::unverified::connect(stream, &request.server_name()).await
    };
    match timeout(limit, Box::pin(handshake)).await {
        Ok(Ok(stream)) => {
            linger::close(stream);
            true
        }
        Ok(Err(error)) => matches!(
            error
                .get_ref()
                .and_then(|cause| cause.downcast_ref::<Error>()),
            Some(Error::AlertReceived(_) | Error::PeerIncompatible(_))
        ),
        Err(_) => false,
    }
}

/// Sends no configured header, because the connection is not encrypted.
async fn speaks_plain_http(request: &Request, limit: Duration, is_not_tls: bool) -> bool {
    let host = request.url().host_str().unwrap_or_default();
    let head = format!("HEAD / HTTP/1.0\r\nHost: {host}\r\nUser-Agent: hale\r\n\r\n");
    // A TLS server whose handshake only failed responds with 400.
    let status = status(&reply(request, limit, head.as_bytes()).await);
    status.is_some_and(|status| status != 400 || is_not_tls)
}

/// Recognizes the servers that do not respond to HTTP or TLS.
async fn other_protocol(request: &Request, limit: Duration) -> Option<&'static str> {
    let (redis, postgres, http2) = tokio::join!(
        reply(request, limit, b"PING\r\n"),
        reply(request, limit, SSL_REQUEST),
        reply(request, limit, HTTP2_PREFACE)
    );
    match (&redis[..], &postgres[..], &http2[..]) {
        ([b'+' | b'-', b'A'..=b'Z', ..], ..) => Some("the Redis protocol"),
        (_, b"S" | b"N", _) => Some("the PostgreSQL protocol"),
        (.., [_, _, _, 4, _, 0, 0, 0, 0, ..]) => Some("only HTTP/2"),
        _ => None,
    }
}

/// Returns whether a TLS server negotiates HTTP/2 and refuses HTTP/1.1, as gRPC servers do.
async fn speaks_only_http2(request: &Request, limit: Duration) -> bool {
    let both = async { negotiates(request, "h2").await && !negotiates(request, "http/1.1").await };
    timeout(limit, Box::pin(both)).await == Ok(true)
}

async fn negotiates(request: &Request, protocol: &str) -> bool {
    let handshake = async {
        let mut config = request.access().await.ok()?.tls?;
        config.alpn_protocols = vec![protocol.into()];
        let stream = TcpStream::connect(request.endpoint()).await.ok()?;
        tls::connect(config, stream, &request.server_name())
            .await
            .ok()
    };
    handshake.await.is_some_and(|stream| {
        let agrees = stream.get_ref().1.alpn_protocol().is_some();
        linger::close(stream);
        agrees
    })
}

/// Returns the first bytes with which the server responds, if any.
async fn reply(request: &Request, limit: Duration, greeting: &[u8]) -> Vec<u8> {
    let exchange = async {
        let mut stream = TcpStream::connect(request.endpoint()).await?;
        stream.write_all(greeting).await?;
        let mut bytes = Vec::with_capacity(256);
        stream.read_buf(&mut bytes).await?;
        linger::close(stream);
        std::io::Result::Ok(bytes)
    };
    let result = timeout(limit, exchange).await;
    result.ok().and_then(Result::ok).unwrap_or_default()
}
