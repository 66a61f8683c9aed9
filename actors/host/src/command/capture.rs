//! Keeps the start and the end of an output stream.

use tokio::io::{AsyncRead, AsyncReadExt};

const MAX_END_BYTES: usize = 2048;

pub(super) struct Capture<P> {
    /// The stream, until it has ended.
    pub(super) pipe: Option<P>,
    max_bytes: usize,
    start: Vec<u8>,
    end: Vec<u8>,
    total_bytes: u64,
}

impl<P: AsyncRead + Unpin> Capture<P> {
    pub(super) fn new(pipe: Option<P>, max_bytes: usize) -> Self {
        Self {
            pipe,
            max_bytes,
            start: vec![],
            end: vec![],
            total_bytes: 0,
        }
    }

    /// Reads until the stream ends. It can be canceled and resumed.
    pub(super) async fn read(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        let mut buffer = vec![0; 8192];
        while let Ok(n @ 1..) = pipe.read(&mut buffer).await {
            let kept = self.max_bytes.saturating_sub(self.start.len()).min(n);
            self.start.extend_from_slice(&buffer[..kept]);
            self.end.extend_from_slice(&buffer[..n]);
            self.end
                .drain(..self.end.len().saturating_sub(MAX_END_BYTES));
            self.total_bytes += n as u64;
        }
        self.pipe = None;
    }

    pub(super) fn start(&self) -> String {
        String::from_utf8_lossy(&self.start).into_owned()
    }

    /// Returns the last lines of a long stream. The line that was cut is left out, because the rest
    /// of a secret in it could not be recognized.
    pub(super) fn end(&self) -> Option<String> {
        let end = String::from_utf8_lossy(&self.end);
        let (_, whole) = end
            .trim_end()
            .split_once(['\n', '\r'])
            .or(end.split_once(' '))?;
        (self.total_bytes > MAX_END_BYTES as u64).then(|| whole.trim_end().to_owned())
    }

    pub(super) fn dropped_bytes(&self) -> u64 {
        self.total_bytes - self.start.len() as u64
    }
}
