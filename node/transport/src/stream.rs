//! Size-limited frames on a stream. The header is validated before the payload is read. After its
//! first frames, a stream can switch to raw bytes with [`Stream::into_halves`].

use crate::config::Lane;
use crate::counters::{Counters, count};
use crate::error::TransportError;
use crate::halves::{ReadHalf, WriteHalf};
use crate::link::{Link, lost};
use hale_model::NodeId;
use hale_model::wire::{self, FRAME_HEADER_BYTES, WireError};
use quinn::{ReadExactError, RecvStream, SendStream, VarInt};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::OwnedSemaphorePermit;

/// The maximum allocation for a frame before its payload arrives.
const INITIAL_BUFFER_BYTES: usize = 32 << 10;
/// Once this much of a frame has arrived, its full size is allocated.
const LARGE_FRAME_BYTES: usize = 512 << 10;
/// The error code for a stream that is reset after an invalid frame.
const REFUSED: VarInt = VarInt::from_u32(1);

/// Doubles the buffer as data arrives, and reserves the whole frame once copying becomes costly.
/// Reserved pages use no memory until they are written.
fn grow(bytes: &mut Vec<u8>, additional: usize, frame_len: usize) {
    let needed = bytes.len() + additional;
    if needed > bytes.capacity() {
        let capacity = match needed > LARGE_FRAME_BYTES {
            true => frame_len,
            false => needed.max(2 * bytes.capacity()).min(frame_len),
        };
        bytes.reserve_exact(capacity.saturating_sub(bytes.len()));
    }
}

/// A received frame with a validated header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    bytes: Vec<u8>,
    kind: u8,
}

impl Frame {
    /// Returns the payload type.
    pub fn kind(&self) -> u8 {
        self.kind
    }

    /// Returns the payload.
    pub fn payload(&self) -> &[u8] {
        &self.bytes[FRAME_HEADER_BYTES..]
    }

    /// Returns the whole frame, including its header.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// A guard that marks a connection as busy while a stream is open.
pub(crate) struct Busy(Link);

impl Busy {
    fn new(link: Link) -> Self {
        link.streams.fetch_add(1, Ordering::Relaxed);
        Self(link)
    }
}

impl Deref for Busy {
    type Target = Link;

    fn deref(&self) -> &Link {
        &self.0
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.streams.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A bidirectional stream of frames.
pub struct Stream {
    link: Busy,
    send: SendStream,
    recv: RecvStream,
    /// Whether the peer opened the stream, and so controls how many exist.
    is_accepted: bool,
    /// Held after a large frame arrives, until the request is done or the next frame is read.
    permit: Option<OwnedSemaphorePermit>,
}

impl Stream {
    /// Wraps a locally opened stream.
    pub(crate) fn opened(link: Link, send: SendStream, recv: RecvStream) -> Self {
        Self {
            link: Busy::new(link),
            send,
            recv,
            is_accepted: false,
            permit: None,
        }
    }

    /// Wraps a stream that the peer opened.
    pub(crate) fn accepted(link: Link, send: SendStream, recv: RecvStream) -> Self {
        Self {
            is_accepted: true,
            ..Self::opened(link, send, recv)
        }
    }

    /// Returns the peer's ID.
    pub fn peer(&self) -> NodeId {
        self.link.peer
    }

    /// Returns the connection's lane.
    pub fn lane(&self) -> Lane {
        self.link.lane
    }

    /// Returns the stream ID, which is the same at both ends and unique within the connection.
    pub fn id(&self) -> u64 {
        self.send.id().into()
    }

    /// Returns the underlying connection.
    pub fn link(&self) -> &Link {
        &self.link
    }

    /// Sends a payload as a frame.
    ///
    /// # Errors
    /// Fails if it is over the limit or the connection ended.
    pub async fn send(&mut self, kind: u8, payload: &[u8]) -> Result<(), TransportError> {
        self.send_frame(&wire::frame(kind, self.link.cluster, payload)?)
            .await
    }

    /// Sends an encoded frame.
    ///
    /// # Errors
    /// Fails if the frame is too large or of another cluster, or the connection is closed.
    pub async fn send_frame(&mut self, frame: &[u8]) -> Result<(), TransportError> {
        let header = wire::frame_header(frame, self.link.cluster, self.link.send_limit)?;
        if frame.len() != FRAME_HEADER_BYTES + header.len {
            return Err(WireError::Short.into());
        }
        self.send.write_all(frame).await.map_err(lost)?;
        count(&self.link.counters.frames_out);
        Ok(())
    }

    /// Signals that this end will send no more frames.
    pub fn finish(&mut self) {
        // This fails only if the stream is already finished or reset.
        let _ = self.send.finish();
    }

    /// Returns the next frame, or `None` if the peer has finished the stream.
    ///
    /// # Errors
    /// Fails if the connection is closed, or the frame is malformed, too large, or of another
    /// cluster or version. An invalid frame is counted and resets the stream.
    pub async fn recv(&mut self) -> Result<Option<Frame>, TransportError> {
        let mut head = [0; FRAME_HEADER_BYTES];
        match self.recv.read_exact(&mut head).await {
            Ok(()) => {}
            Err(ReadExactError::FinishedEarly(0)) => return Ok(None),
            Err(ReadExactError::FinishedEarly(_)) => return Err(self.refuse(WireError::Short)),
            Err(ReadExactError::ReadError(e)) => return Err(lost(e)),
        }
        let header = wire::frame_header(&head, self.link.cluster, self.link.frame_limit)
            .map_err(|e| self.refuse(e))?;
        self.permit = None;
        if self.is_accepted && header.len > INITIAL_BUFFER_BYTES {
            // Otherwise a peer could hold an unfinished large frame on every stream. Responses need
            // no permit, because this node controls how many it requests.
            self.permit = self.link.large.clone().acquire_owned().await.ok();
        }
        let mut bytes =
            Vec::with_capacity(FRAME_HEADER_BYTES + header.len.min(INITIAL_BUFFER_BYTES));
        bytes.extend_from_slice(&head);
        let frame_len = FRAME_HEADER_BYTES + header.len;
        while bytes.len() < frame_len {
            let chunk = self.recv.read_chunk(frame_len - bytes.len(), true).await;
            let Some(chunk) = chunk.map_err(lost)? else {
                return Err(self.refuse(WireError::Short));
            };
            grow(&mut bytes, chunk.bytes.len(), frame_len);
            bytes.extend_from_slice(&chunk.bytes);
        }
        count(&self.link.counters.frames_in);
        Ok(Some(Frame {
            bytes,
            kind: header.kind,
        }))
    }

    /// Switches to raw bytes, to which the frame limits do not apply. The connection stays busy
    /// until both halves are dropped.
    pub fn into_halves(self) -> (ReadHalf, WriteHalf) {
        let link = Arc::new(self.link);
        (
            ReadHalf::new(self.recv, link.clone()),
            WriteHalf::new(self.send, link),
        )
    }

    fn refuse(&mut self, why: WireError) -> TransportError {
        let counters: &Counters = &self.link.counters;
        count(match why {
            WireError::ForeignCluster(_) => &counters.frames_foreign,
            WireError::Version(_) => &counters.frames_version,
            WireError::TooLarge { .. } => &counters.frames_oversized,
            _ => &counters.frames_malformed,
        });
        // Both fail only if the stream has ended anyway.
        let _ = self.recv.stop(REFUSED);
        let _ = self.send.reset(REFUSED);
        why.into()
    }
}
