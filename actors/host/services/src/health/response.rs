//! Reads an HTTP response. Its end is found as in RFC 9112 section 6.3, because not every server
//! closes the connection after it.

use hale_host::linger;
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::time::timeout;

/// The limit for all interim responses together, and for one line.
const MAX_HEAD_BYTES: u64 = 1 << 20;
const MAX_PART_BYTES: u64 = 8192;
/// Limits for the headers that are kept.
const MAX_KEPT_BYTES: usize = 4096;
const MAX_COOKIES: usize = 8;
/// After this time, a server that gave no length may be waiting for the client to close its side.
const HALF_CLOSE_DELAY: Duration = Duration::from_millis(500);

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Returns the status of a response that begins like `HTTP/1.1 200 OK`.
pub fn status(response: &[u8]) -> Option<u16> {
    let head = String::from_utf8_lossy(response);
    let mut words = head.lines().next()?.split(' ');
    words.next().filter(|v| v.starts_with("HTTP/1."))?;
    let status = words.next()?.parse().ok();
    status.filter(|status| (100..600).contains(status))
}

/// How a response begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// With this final status.
    Status(u16),
    /// In another protocol.
    Foreign,
    /// The server closed the connection without a final response.
    Closed,
}

/// What comes next after the status line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    Headers,
    /// So many bytes of the body.
    Bytes(u64),
    ChunkSize,
    /// So many bytes of a chunk.
    Chunk(u64),
    UntilClose,
    End,
}

/// The headers that a probe needs.
#[derive(Debug, Default)]
pub(super) struct Head {
    pub(super) length: Option<u64>,
    pub(super) location: Option<String>,
    /// Each as `NAME=VALUE`.
    pub(super) cookies: Vec<String>,
}

pub(super) struct Response {
    stream: BufReader<Box<dyn Stream>>,
    /// How many bytes have been read.
    spent: u64,
    has_body: bool,
    next: Next,
}

impl Response {
    pub(super) fn new(stream: Box<dyn Stream>, is_head: bool) -> Self {
        Self {
            stream: BufReader::new(stream),
            spent: 0,
            has_body: !is_head,
            next: Next::Headers,
        }
    }

    /// Reads the status line, after any interim responses such as early hints.
    pub(super) async fn start(&mut self) -> io::Result<Start> {
        while self.spent < MAX_HEAD_BYTES {
            // A binary protocol may never send the end of a line.
            match self.stream.fill_buf().await?.first() {
                None => return Ok(Start::Closed),
                Some(b'H') => {}
                Some(_) => return Ok(Start::Foreign),
            }
            match status(self.line().await?.as_bytes()) {
                Some(100 | 102..200) => while !self.line().await?.is_empty() {},
                Some(status) => {
                    self.has_body &= !matches!(status, 101 | 204 | 304);
                    return Ok(Start::Status(status));
                }
                None => return Ok(Start::Foreign),
            }
        }
        Err(io::Error::other("its interim responses exceed 1 MiB"))
    }

    /// Returns the next part of the body, or `None` at its end.
    pub(super) async fn part(&mut self) -> io::Result<Option<Vec<u8>>> {
        loop {
            self.next = match self.next {
                Next::End | Next::Bytes(0) => return Ok(None),
                Next::Headers => self.head().await.map(|_| self.next)?,
                Next::ChunkSize => self.chunk_size().await?,
                Next::Chunk(0) => self.line().await.map(|_| Next::ChunkSize)?,
                Next::Bytes(rest) => return self.content(rest, Next::Bytes).await,
                Next::Chunk(rest) => return self.content(rest, Next::Chunk).await,
                Next::UntilClose => return self.content(u64::MAX, |_| Next::UntilClose).await,
            };
        }
    }

    /// Passes the rest of the body to `keep`, and then closes the connection in order.
    pub(super) async fn finish(mut self, mut keep: impl FnMut(&[u8])) -> io::Result<()> {
        let mut is_half_closed = false;
        loop {
            if self.next == Next::Headers {
                self.head().await?;
            }
            let part = if self.next == Next::UntilClose && !is_half_closed {
                let Ok(part) = timeout(HALF_CLOSE_DELAY, self.part()).await else {
                    self.stream.shutdown().await?;
                    is_half_closed = true;
                    continue;
                };
                part
            } else {
                self.part().await
            };
            let Some(part) = part? else { break };
            keep(&part);
        }
        linger::close(self.stream);
        Ok(())
    }

    /// Reads the headers. They follow the status line.
    pub(super) async fn head(&mut self) -> io::Result<Head> {
        let mut head = Head::default();
        let mut is_chunked = false;
        loop {
            let line = self.line().await?;
            let (name, value) = line.split_once(':').unwrap_or_default();
            let value = value.trim();
            let is_kept = value.len() <= MAX_KEPT_BYTES && !value.contains(char::is_control);
            match name.to_ascii_lowercase().as_str() {
                "content-length" => head.length = value.parse().ok(),
                "transfer-encoding" => is_chunked = value.to_ascii_lowercase().contains("chunked"),
                "location" if is_kept => head.location = Some(value.into()),
                "set-cookie" if is_kept && head.cookies.len() < MAX_COOKIES => {
                    head.cookies
                        .extend(value.split(';').next().map(str::to_owned));
                }
                _ if line.is_empty() => break,
                _ => {}
            }
        }

        self.next = match head.length {
            _ if !self.has_body => Next::End,
            _ if is_chunked => Next::ChunkSize,
            Some(length) => Next::Bytes(length),
            None => Next::UntilClose,
        };
        Ok(head)
    }

    async fn chunk_size(&mut self) -> io::Result<Next> {
        let line = self.line().await?;
        let size = line.split(';').next().unwrap_or_default();
        match u64::from_str_radix(size.trim(), 16) {
            Ok(0) => while !self.line().await?.is_empty() {},
            Ok(size) => return Ok(Next::Chunk(size)),
            Err(_) => {}
        }
        Ok(Next::End)
    }

    /// Reads some of `rest` bytes. `then` makes the next state from the number that remains.
    async fn content(&mut self, rest: u64, then: fn(u64) -> Next) -> io::Result<Option<Vec<u8>>> {
        let mut part = vec![0; rest.min(MAX_PART_BYTES) as usize];
        let read = match self.stream.read(&mut part).await {
            // Many servers close the connection without ending TLS.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => 0,
            other => other?,
        };
        self.spend(read)?;
        part.truncate(read);
        self.next = match read {
            0 => Next::End,
            _ => then(rest - read as u64),
        };
        Ok((read > 0).then_some(part))
    }

    async fn line(&mut self) -> io::Result<String> {
        let mut bytes = vec![];
        let mut limited = (&mut self.stream).take(MAX_HEAD_BYTES);
        limited.read_until(b'\n', &mut bytes).await?;
        self.spend(bytes.len())?;
        Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
    }

    fn spend(&mut self, bytes: usize) -> io::Result<()> {
        self.spent += bytes as u64;
        match self.spent > linger::MAX_DISCARDED_BYTES {
            true => Err(io::Error::other("the response is too large")),
            false => Ok(()),
        }
    }
}
