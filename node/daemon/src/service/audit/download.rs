//! Streams a file that a blocking thread writes.

use super::{NodeState, problem};
use hale_api::{Pieces, Problem, Reply};
use hale_audit::AuditError;
use hale_audit::archive::History;
use hale_audit::export::Line;
use hale_audit::log::Segments;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

const PIECE_BYTES: usize = 256 << 10;
/// The number of pieces buffered for a slow client.
const QUEUE_PIECES: usize = 4;
/// The response starts after this long even without a piece, before the route's timeout.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// The writing end of a download.
pub(super) struct Download {
    buffer: Vec<u8>,
    pieces: mpsc::Sender<Result<Vec<u8>, Problem>>,
    /// Takes an error before the first piece, which can still be sent as an error response.
    start: Option<oneshot::Sender<Problem>>,
}

impl Download {
    /// Returns whether the client is still reading.
    pub(super) fn is_open(&self) -> bool {
        !self.pieces.is_closed()
    }

    pub(super) fn line(&mut self, line: &Line) {
        line.write(&mut self.buffer);
        if self.buffer.len() >= PIECE_BYTES {
            self.flush();
        }
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        for piece in bytes.chunks(PIECE_BYTES) {
            self.buffer.extend_from_slice(piece);
            self.flush();
        }
    }

    fn flush(&mut self) {
        self.start = None;
        // The writer notices a disconnected client through `is_open`.
        let _ = self
            .pieces
            .blocking_send(Ok(std::mem::take(&mut self.buffer)));
    }

    fn fail(self, problem: Problem) {
        let unsent = match self.start {
            Some(start) => start.send(problem).err(),
            None => Some(problem),
        };
        if let Some(problem) = unsent {
            tracing::warn!(
                cause = problem.message,
                "aborted a download from the audit log"
            );
            let _ = self.pieces.blocking_send(Err(problem));
        }
    }
}

impl NodeState {
    /// Runs `write` on a blocking thread, and returns what it writes.
    pub(super) async fn download(
        self: &Arc<Self>,
        write: impl FnOnce(&Self, &Segments, &mut History<'_>, &mut Download) -> Result<(), AuditError>
        + Send
        + 'static,
    ) -> Reply<Pieces> {
        let (node, log) = (Arc::clone(self), self.segments()?);
        let ((pieces, receiver), (start, started)) =
            (mpsc::channel(QUEUE_PIECES), oneshot::channel());
        let mut download = Download {
            buffer: vec![],
            pieces,
            start: Some(start),
        };
        tokio::task::spawn_blocking(move || {
            match write(
                &node,
                &log,
                &mut History::new(&log, &node.audit.archives),
                &mut download,
            ) {
                Ok(()) if download.buffer.is_empty() => {}
                Ok(()) => download.flush(),
                Err(error) => download.fail(problem(error)),
            }
        });
        match tokio::time::timeout(START_TIMEOUT, started).await {
            Ok(Ok(problem)) => Err(problem),
            _ => Ok(receiver),
        }
    }
}
