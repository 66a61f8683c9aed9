//! Takes one request through authentication, the limits and the handler.

use super::connection::Deadline;
use super::{MAX_BODY_BYTES, Refusal, Request, Response, Shared, grpc};
use crate::inflate::{Encoding, InflateError};
use crate::sensors::{lock, now};
use hale_model::sender::Sender;
use http::header::{
    ALLOW, AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE, ORIGIN, RETRY_AFTER, WWW_AUTHENTICATE,
};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body as _, Bytes, Incoming};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;
use tonic::body::Body;

/// Marks a request whose sender connected from this host.
#[derive(Clone)]
pub(super) struct LocalSender;

const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// The time that a request waits for a decoder before it is refused as retryable.
const DECODER_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for which the rest of a refused body is discarded.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the response to a request, and counts the outcome.
pub(super) async fn respond(
    shared: &Shared,
    deadline: &Deadline,
    request: http::Request<Incoming>,
) -> http::Response<Body> {
    let (head, mut body) = request.into_parts();
    let content_type = header(&head, &CONTENT_TYPE);
    let refusal = match process(shared, deadline, head, &mut body).await {
        Ok(response) => {
            lock(&shared.tally).accepted += 1;
            return response;
        }
        Err(refusal) => refusal,
    };
    shared.count_refusal(refusal.reason, &refusal.message);
    // Closing a socket with unread data resets it, and the sender would not see the response.
    let drain = async move { while let Some(Ok(_)) = body.frame().await {} };
    tokio::spawn(timeout(DRAIN_TIMEOUT, drain));
    if grpc::is_grpc(&content_type) {
        return grpc::refuse(&refusal);
    }
    let mut response = shared.handler.refuse(&content_type, &refusal);
    let advice = match refusal.status {
        StatusCode::SERVICE_UNAVAILABLE => Some((RETRY_AFTER, "1")),
        StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, "Bearer")),
        StatusCode::METHOD_NOT_ALLOWED => Some((ALLOW, "POST")),
        _ => None,
    };
    if let Some((name, value)) = advice {
        let value = HeaderValue::from_static(value);
        response.headers.insert(name, value);
    }
    into_http(response)
}

async fn process(
    shared: &Shared,
    deadline: &Deadline,
    head: Parts,
    body: &mut Incoming,
) -> Result<http::Response<Body>, Refusal> {
    let overloaded = || Refusal::retry_later("overload", "too many requests at once; retry later");
    authenticate(shared, &head)?;
    let content_type = header(&head, &CONTENT_TYPE);
    shared.handler.accepts(head.uri.path(), &content_type)?;
    let encoding = encoding(&head)?;
    deadline.extend();
    if !lock(&shared.rate).take(1, Instant::now()) {
        let message = "too many requests per second; retry later";
        return Err(Refusal::retry_later("rate", message));
    }
    let _in_flight = shared.requests.try_acquire().map_err(|_| overloaded())?;
    let (body, _buffered) = timeout(BODY_TIMEOUT, read(shared, body))
        .await
        .map_err(|_| Refusal::retry_later("timeout", "the request body arrived too slowly"))??;
    let decoder = timeout(
        DECODER_TIMEOUT,
        Arc::clone(&shared.decoders).acquire_owned(),
    )
    .await;
    let decoder = decoder.ok().and_then(Result::ok).ok_or_else(overloaded)?;
    let handler = Arc::clone(&shared.handler);
    let mut request = Request {
        path: head.uri.path().to_owned(),
        content_type,
        body,
        is_local: head.extensions.get::<LocalSender>().is_some(),
        sender: head.extensions.get().copied().unwrap_or(Sender::Unknown),
        at: now(),
    };
    let decode = move || {
        // The permit moves here because this thread continues if the sender disconnects.
        let _decoder = decoder;
        if grpc::is_grpc(&request.content_type) {
            return grpc::call(&*handler, head, request);
        }
        request.body = inflate(encoding, request.body)?;
        handler.handle(request).map(into_http)
    };
    let decoded = tokio::task::spawn_blocking(decode).await;
    decoded
        .map_err(|e| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", e.to_string()))?
}

/// Checks that the request is a `POST` from a sender that may push.
fn authenticate(shared: &Shared, head: &Parts) -> Result<(), Refusal> {
    // Browsers set this header on every POST, so no web page can reach a loopback receiver.
    if head.headers.contains_key(ORIGIN) {
        let message = "requests from web pages (with an Origin header) are not accepted";
        return Err(Refusal::new(StatusCode::FORBIDDEN, "unauthorized", message));
    }
    if let Some(token) = &shared.token {
        if !token.is_loaded() {
            let message = "the receiver cannot read its own token; retry later";
            return Err(Refusal::retry_later("unauthorized", message));
        }
        let value = head.headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
        let presented = value
            .and_then(|value| value.split_at_checked("Bearer ".len()))
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case(b"Bearer "));
        if !presented.is_some_and(|(_, presented)| token.matches(presented.trim_ascii())) {
            let message = match presented {
                Some(_) => "the token is wrong",
                None => "the Authorization header is missing or its scheme is not Bearer",
            };
            let status = StatusCode::UNAUTHORIZED;
            return Err(Refusal::new(status, "unauthorized", message));
        }
    }
    if head.method != Method::POST {
        let status = StatusCode::METHOD_NOT_ALLOWED;
        return Err(Refusal::new(
            status,
            "unsupported",
            "the method must be POST",
        ));
    }
    Ok(())
}

fn encoding(head: &Parts) -> Result<Encoding, Refusal> {
    let name = header(head, &CONTENT_ENCODING);
    Encoding::parse(&name).ok_or_else(|| {
        let message = format!("Content-Encoding {name} is not supported; use gzip or snappy");
        Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported", message)
    })
}

/// Reads a body. Memory is reserved as data arrives, so a stalled sender holds only what it sent.
async fn read<'a>(
    shared: &'a Shared,
    body: &mut Incoming,
) -> Result<(Vec<u8>, Option<SemaphorePermit<'a>>), Refusal> {
    let (mut bytes, mut reserved) = (Vec::new(), None::<SemaphorePermit<'a>>);
    if body.size_hint().lower() > MAX_BODY_BYTES as u64 {
        return Err(Refusal::too_large("the body"));
    }
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|e| malformed(format!("the body is incomplete: {e}")))?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        if bytes.len() + data.len() > MAX_BODY_BYTES {
            return Err(Refusal::too_large("the body"));
        }
        let permit = shared.buffered_bytes.try_acquire_many(data.len() as u32);
        let permit = permit
            .map_err(|_| Refusal::retry_later("overload", "too much data at once; retry later"))?;
        match &mut reserved {
            Some(reserved) => reserved.merge(permit),
            None => reserved = Some(permit),
        }
        bytes.extend_from_slice(&data);
    }
    Ok((bytes, reserved))
}

fn inflate(encoding: Encoding, body: Vec<u8>) -> Result<Vec<u8>, Refusal> {
    encoding.inflate(body, MAX_BODY_BYTES).map_err(|e| match e {
        InflateError::TooLarge => Refusal::too_large("the inflated body"),
        InflateError::Corrupt(cause) => malformed(format!("cannot inflate the body: {cause}")),
    })
}

fn malformed(message: String) -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, "malformed", message)
}

/// Returns a header's value in lower case and without spaces. It is empty if the header is missing.
fn header(head: &Parts, name: &HeaderName) -> String {
    let value = head
        .headers
        .get(name)
        .map_or(&[][..], HeaderValue::as_bytes);
    let visible = value.iter().filter(|b| b.is_ascii_graphic());
    visible
        .map(|b| char::from(b.to_ascii_lowercase()))
        .collect()
}

fn into_http(response: Response) -> http::Response<Body> {
    let mut converted = http::Response::new(Body::new(Full::new(Bytes::from(response.body))));
    *converted.status_mut() = response.status;
    *converted.headers_mut() = response.headers;
    converted
}
