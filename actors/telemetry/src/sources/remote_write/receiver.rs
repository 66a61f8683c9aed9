//! The Prometheus remote write receiver.

use super::{Ingester, Outcome, RemoteWriteConfig, Version};
use crate::metrics::Limits;
use crate::receivers::http::{Handler, Receiver, Refusal, Request, Response};
use crate::sensors::{Found, Sensor, blocking, lock};
use crate::sources::prometheus::Ownership;
use hale_model::{SourceState, SourceStatus, Timestamp};
use http::StatusCode;
use std::sync::{Arc, Mutex};

const NAME: &str = "remote_write";
const PATH: &str = "/api/v1/write";

#[derive(Debug)]
pub(crate) struct RemoteWrite {
    receiver: Receiver,
    ingester: Arc<Mutex<Ingester>>,
    has_only_foreign_series: bool,
}

impl RemoteWrite {
    /// Starts to listen. A failure appears in the status.
    pub(crate) async fn start(
        config: &RemoteWriteConfig,
        limits: Limits,
        ownership: Ownership,
    ) -> Self {
        let ingester = Arc::new(Mutex::new(Ingester::new(config, limits, ownership)));
        let handler = Arc::new(Protocol(Arc::clone(&ingester)));
        let mut receiver = Receiver::new(NAME, config.listen, config.access(), handler);
        receiver.listen().await;
        Self {
            receiver,
            ingester,
            has_only_foreign_series: false,
        }
    }
}

#[async_trait::async_trait]
impl Sensor for RemoteWrite {
    async fn read(&mut self, at: Timestamp) -> Found {
        let flush = move |i: &mut Ingester| (i.flush(at), i.summary(), i.has_only_foreign_series());
        let flushed = blocking(&self.ingester, flush).await;
        let ((external, drops), summary, is_foreign) = flushed.unwrap_or_default();
        let mut found = Found {
            external,
            drops,
            ..Found::default()
        };
        self.receiver.report(&mut found).await;
        if is_foreign && !self.has_only_foreign_series {
            tracing::warn!("remote write delivers only series of other hosts; see `hale status`");
        }
        self.has_only_foreign_series = is_foreign;
        for status in found
            .status
            .iter_mut()
            .filter(|s| s.state == SourceState::Working)
        {
            let detail = format!("{summary}; {}", status.detail);
            *status = match is_foreign {
                true => SourceStatus::failing(NAME, &status.target, &detail),
                false => status.clone().with_detail(&detail),
            };
        }
        found
    }
}

struct Protocol(Arc<Mutex<Ingester>>);

impl Handler for Protocol {
    fn accepts(&self, path: &str, content_type: &str) -> Result<(), Refusal> {
        if path != PATH {
            let message = format!("unknown path; remote write is at {PATH}");
            return Err(Refusal::new(StatusCode::NOT_FOUND, "path", message));
        }
        version(content_type).map(drop)
    }

    fn handle(&self, request: Request) -> Result<Response, Refusal> {
        let version = version(&request.content_type)?;
        let outcome = lock(&self.0).sent_by(request.sender).write(
            &request.body,
            version,
            request.is_local,
            request.at,
        );
        outcome.map(respond).ok_or_else(|| {
            let message = "the body is not a remote write request of the declared version, \
                           or Content-Encoding: snappy is missing";
            Refusal::new(StatusCode::BAD_REQUEST, "malformed", message)
        })
    }
}

fn version(content_type: &str) -> Result<Version, Refusal> {
    Version::from_content_type(content_type).ok_or_else(|| {
        let message = "expected application/x-protobuf with remote write 1.0 or 2.0";
        Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "content_type", message)
    })
}

/// A partial write must not get a 2xx status. Senders do not retry a 400.
fn respond(outcome: Outcome) -> Response {
    let mut response = match outcome.refusal {
        None => Response::empty(StatusCode::NO_CONTENT),
        Some(refusal) => {
            let body = format!("some samples were dropped: {refusal}\n").into_bytes();
            Response::new(StatusCode::BAD_REQUEST, "text/plain; charset=utf-8", body)
        }
    };
    for (header, count) in [
        ("x-prometheus-remote-write-samples-written", outcome.samples),
        (
            "x-prometheus-remote-write-histograms-written",
            outcome.histograms,
        ),
        ("x-prometheus-remote-write-exemplars-written", 0),
    ] {
        response.headers.insert(header, count.into());
    }
    response
}
