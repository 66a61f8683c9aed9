//! A response body that a task writes in pieces, such as an export or the live events.

use axum::body::Body;
use hyper::body::{Bytes, Frame};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::mpsc;

/// The number of pieces that are buffered for a slow client.
const QUEUE: usize = 16;
/// A client that reads nothing for this long is disconnected.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The writing end of a body.
pub(crate) struct Pieces(mpsc::Sender<Result<Bytes, Broken>>);

/// An aborted body. The connection closes without the last chunk, so that a client cannot mistake a
/// part for the whole.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the stream was aborted: {0}")]
pub(crate) struct Broken(pub(crate) String);

impl Pieces {
    /// Sends a piece. Returns `false` if the client has disconnected or stalled.
    pub(crate) async fn send(&self, piece: impl Into<Bytes>) -> bool {
        let sent = tokio::time::timeout(STALL_TIMEOUT, self.0.send(Ok(piece.into())));
        matches!(sent.await, Ok(Ok(())))
    }

    /// Aborts the body.
    pub(crate) async fn abort(&self, why: String) {
        tokio::time::timeout(STALL_TIMEOUT, self.0.send(Err(Broken(why))))
            .await
            .ok();
    }

    /// Waits until the client has disconnected.
    pub(crate) async fn closed(&self) {
        self.0.closed().await;
    }
}

struct Lines(mpsc::Receiver<Result<Bytes, Broken>>);

impl hyper::body::Body for Lines {
    type Data = Bytes;
    type Error = Broken;
    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Broken>>> {
        self.0
            .poll_recv(cx)
            .map(|piece| piece.map(|p| p.map(Frame::data)))
    }
}

/// Creates a body and its writing end.
pub(crate) fn channel() -> (Pieces, Body) {
    let (pieces, lines) = mpsc::channel(QUEUE);
    (Pieces(pieces), Body::new(Lines(lines)))
}
