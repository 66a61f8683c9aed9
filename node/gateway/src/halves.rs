//! Wraps a stream's halves for ractor_cluster: filters incoming frames, counts outgoing ones, and
//! ends both directions on shutdown.

use crate::frame_filter::{Flow, FrameFilter, HEAD_BYTES, Refusal};
use ractor_cluster::{BoxRead, BoxWrite, ClusterBidiStream};
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of a frame's length prefix.
const LEN_BYTES: usize = 8;

/// Ends a session from outside. The reader returns EOF and the writer fails, even if it is blocked
/// on the peer. ractor_cluster then stops the session's actors.
#[derive(Default)]
pub(crate) struct Shutdown {
    is_triggered: AtomicBool,
    wakers: Mutex<[Option<Waker>; 2]>,
}

impl Shutdown {
    pub(crate) fn trigger(&self) {
        self.is_triggered.store(true, Ordering::SeqCst);
        let mut wakers = hale_model::sync::lock(&self.wakers);
        wakers
            .iter_mut()
            .filter_map(Option::take)
            .for_each(Waker::wake);
    }

    /// Returns whether shutdown was triggered, and registers the task to be woken when it is.
    fn poll(&self, half: usize, cx: &Context<'_>) -> bool {
        let mut wakers = hale_model::sync::lock(&self.wakers);
        if let Some(slot) = wakers.get_mut(half) {
            *slot = Some(cx.waker().clone());
        }
        self.is_triggered.load(Ordering::SeqCst)
    }
}

/// A stream with its frame filter.
pub(crate) struct FilteredStream<R, W> {
    label: String,
    reader: Reader<R>,
    writer: Writer<W>,
}

impl<R, W> FilteredStream<R, W> {
    /// Wraps a stream. `label` identifies the session in ractor_cluster's events. `on_end` is
    /// called once, with the peer's violation if there was one.
    pub(crate) fn new(
        label: String,
        (read, write): (R, W),
        (filter, flow): (FrameFilter, Arc<Flow>),
        max_frame: usize,
        shutdown: Arc<Shutdown>,
        on_end: impl FnOnce(Option<Refusal>) + Send + 'static,
    ) -> Self {
        let reader = Reader {
            inner: read,
            filter,
            flow: flow.clone(),
            shutdown: shutdown.clone(),
            since: Instant::now(),
            max_frame,
            head: Vec::with_capacity(LEN_BYTES + HEAD_BYTES),
            head_pos: 0,
            body_left: 0,
            refusal: None,
            on_end: Some(Box::new(on_end)),
        };
        let writer = Writer {
            inner: write,
            flow,
            shutdown,
            head: Vec::with_capacity(LEN_BYTES + HEAD_BYTES),
            left: 0,
        };
        Self {
            label,
            reader,
            writer,
        }
    }
}

impl<R, W> ClusterBidiStream for FilteredStream<R, W>
where
    R: AsyncRead + Unpin + Send + 'static,
    W: AsyncWrite + Unpin + Send + 'static,
{
    fn split(self: Box<Self>) -> (BoxRead, BoxWrite) {
        (Box::new(self.reader), Box::new(self.writer))
    }

    fn peer_label(&self) -> Option<String> {
        Some(self.label.clone())
    }
}

type OnEnd = Box<dyn FnOnce(Option<Refusal>) + Send>;

struct Reader<R> {
    inner: R,
    filter: FrameFilter,
    flow: Arc<Flow>,
    shutdown: Arc<Shutdown>,
    since: Instant,
    max_frame: usize,
    /// The length prefix and head of the current frame.
    head: Vec<u8>,
    /// The bytes of the validated head that were already returned.
    head_pos: usize,
    /// The bytes of the frame that remain after its head.
    body_left: usize,
    refusal: Option<Refusal>,
    on_end: Option<OnEnd>,
}

impl<R> Reader<R> {
    /// Returns the frame's length once its prefix has been read.
    fn len(&self) -> Option<u64> {
        self.head
            .first_chunk::<LEN_BYTES>()
            .map(|len| u64::from_be_bytes(*len))
    }

    /// Returns how many more bytes are needed to validate the head.
    fn missing(&self) -> Result<usize, Refusal> {
        let Some(len) = self.len() else {
            return Ok(LEN_BYTES - self.head.len());
        };
        let len = usize::try_from(len)
            .ok()
            .filter(|len| *len <= self.max_frame)
            .ok_or(Refusal::Frame("frame too large"))?;
        Ok(LEN_BYTES + len.min(HEAD_BYTES) - self.head.len())
    }

    fn check(&mut self) -> Result<(), Refusal> {
        let len = self.len().unwrap_or_default() as usize;
        let head = &self.head[LEN_BYTES..];
        self.body_left = len - head.len();
        self.filter
            .check(self.since.elapsed(), len, head, &self.flow)
    }
}

impl<R: AsyncRead + Unpin> Reader<R> {
    /// Reads and validates a head. Returns `false` at the end of the stream.
    fn poll_head(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        loop {
            let missing = match self.missing() {
                Ok(missing) => missing,
                Err(why) => return Poll::Ready(Ok(self.refuse(why))),
            };
            if missing == 0 {
                return Poll::Ready(Ok(match self.check() {
                    Ok(()) => true,
                    Err(why) => self.refuse(why),
                }));
            }
            let mut buffer = [0; HEAD_BYTES];
            let mut part = ReadBuf::new(&mut buffer[..missing.min(HEAD_BYTES)]);
            ready!(Pin::new(&mut self.inner).poll_read(cx, &mut part))?;
            if part.filled().is_empty() {
                return Poll::Ready(Ok(false));
            }
            self.head.extend_from_slice(part.filled());
        }
    }

    fn refuse(&mut self, why: Refusal) -> bool {
        self.refusal = Some(why);
        self.shutdown.trigger();
        false
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for Reader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.shutdown.poll(0, cx) || buf.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        // Return the validated head, then the rest of its frame, before reading the next head.
        if this.head_pos == 0 && this.body_left == 0 && !ready!(this.poll_head(cx))? {
            return Poll::Ready(Ok(()));
        }
        if this.head_pos < this.head.len() {
            let n = buf.remaining().min(this.head.len() - this.head_pos);
            buf.put_slice(&this.head[this.head_pos..this.head_pos + n]);
            this.head_pos += n;
        } else {
            let n = buf.remaining().min(this.body_left);
            let mut part = ReadBuf::new(buf.initialize_unfilled_to(n));
            ready!(Pin::new(&mut this.inner).poll_read(cx, &mut part))?;
            let n = part.filled().len();
            buf.advance(n);
            this.body_left -= n;
        }
        if this.head_pos == this.head.len() && this.body_left == 0 {
            this.head.clear();
            this.head_pos = 0;
        }
        Poll::Ready(Ok(()))
    }
}

impl<R> Drop for Reader<R> {
    fn drop(&mut self) {
        self.shutdown.trigger();
        if let Some(on_end) = self.on_end.take() {
            on_end(self.refusal);
        }
    }
}

struct Writer<W> {
    inner: W,
    flow: Arc<Flow>,
    shutdown: Arc<Shutdown>,
    /// The length and the head of the frame that is being written.
    head: Vec<u8>,
    left: usize,
}

impl<W> Writer<W> {
    fn wrote(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let missing = LEN_BYTES.saturating_sub(self.head.len());
            let (n, keep) = if missing > 0 {
                (missing.min(bytes.len()), missing)
            } else {
                let keep = LEN_BYTES + HEAD_BYTES - self.head.len();
                (self.left.min(bytes.len()), keep)
            };
            let (now, rest) = bytes.split_at(n);
            self.head.extend_from_slice(&now[..n.min(keep)]);
            bytes = rest;
            if missing == 0 {
                self.left -= n;
            } else if n == missing {
                self.left = self.len();
            }
            if self.head.len() >= LEN_BYTES && self.left == 0 {
                self.flow.written(self.len(), &self.head[LEN_BYTES..]);
                self.head.clear();
            }
        }
    }

    fn len(&self) -> usize {
        let len = self.head.first_chunk::<LEN_BYTES>();
        len.map_or(0, |len| u64::from_be_bytes(*len) as usize)
    }
}

impl<W: AsyncWrite + Unpin> AsyncWrite for Writer<W> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if this.shutdown.poll(1, cx) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let n = ready!(Pin::new(&mut this.inner).poll_write(cx, buf))?;
        this.wrote(&buf[..n]);
        Poll::Ready(Ok(n))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
