//! Dispatches incoming streams from peers by the kind of their first frame.

use super::gossip::EXCHANGE;
use super::{Shared, clocks, failures, join, profiles, remote};
use hale_model::wire;
use hale_transport::{Lane, Stream};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;

/// How long a peer may take to send the first frame.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(10);

/// Accepts streams until the port closes. The transport bounds concurrency by limiting connections
/// and streams per connection.
pub(super) async fn run(mut streams: mpsc::Receiver<Stream>, shared: Weak<Shared>) {
    while let Some(stream) = streams.recv().await {
        let Some(shared) = shared.upgrade() else {
            return;
        };
        tokio::spawn(serve(shared, stream));
    }
}

async fn serve(shared: Arc<Shared>, mut stream: Stream) {
    if stream.lane() == Lane::Join {
        return join::serve(&shared, stream).await;
    }
    let first = tokio::time::timeout(FIRST_FRAME_TIMEOUT, stream.recv()).await;
    // The transport has already rejected and counted malformed frames.
    let Ok(Ok(Some(frame))) = first else { return };
    let from = stream.peer();
    // The peer may have been removed since the connection was opened.
    if !shared.consensus.read_stale(|l| l.is_enrolled(&from)) {
        return;
    }
    match frame.kind() {
        hale_consensus::REQUEST => {
            let reply = shared.consensus.serve(from, &frame.into_bytes()).await;
            respond(&mut stream, &reply).await;
        }
        EXCHANGE => {
            let ours = shared.gossip.exchange(frame.payload()).await;
            let framed = ours.and_then(|o| wire::frame(EXCHANGE, shared.cluster, &o).ok());
            if let Some(framed) = framed {
                respond(&mut stream, &framed).await;
            }
        }
        clocks::CLOCK => {
            if let Some(frame) = shared.clock_frame() {
                respond(&mut stream, &frame).await;
            }
        }
        // These read the host and take the pipeline's locks, which must not delay a heartbeat.
        kind @ (failures::FAILURES | profiles::PROFILE) => {
            shared.api_runtime.clone().spawn(async move {
                let response = match kind {
                    failures::FAILURES => shared.failures_frame(frame.payload()),
                    _ => shared.profile_frame(from, frame.payload()).await,
                };
                if let Some(response) = response {
                    respond(&mut stream, &response).await;
                }
            });
        }
        remote::API | remote::API_DELEGATED => {
            let runtime = shared.api_runtime.clone();
            runtime.spawn(async move {
                if let Some(internal) = shared.internal.get() {
                    remote::serve(&shared, internal, stream, frame.kind(), frame.payload()).await;
                }
            });
        }
        hale_gateway::FRAME_KIND => {
            if let Some(gateway) = shared.gateway.get() {
                let _guard = shared.api_runtime.enter();
                gateway.accept(stream);
            }
        }
        _ => shared.counters.count_stream(),
    }
}

async fn respond(stream: &mut Stream, frame: &[u8]) {
    // A peer that has disconnected needs no response.
    if stream.send_frame(frame).await.is_ok() {
        stream.finish();
    }
}
