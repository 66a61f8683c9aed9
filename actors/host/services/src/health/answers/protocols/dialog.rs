//! A connection on which lines of text are exchanged, and that may switch to TLS.

use super::{Exchange, tls, wrong};
use crate::health::answers::answer::Answer;
use crate::health::response::Stream;
use crate::health::{Failure, FailureKind};
use hale_host::linger;
use hale_host::text::excerpt;
use std::io;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

/// The limit for all that a server says in one dialog.
const MAX_DIALOG_BYTES: u64 = 64 << 10;

pub(super) struct Dialog {
    pub(super) stream: BufReader<Box<dyn Stream>>,
    /// What the server has shown so far.
    pub(super) answer: Answer,
    remaining_bytes: u64,
}

/// A reply of SMTP or FTP (RFC 5321 section 4.2, RFC 959 section 4.2).
pub(super) struct Reply {
    pub(super) code: u16,
    /// It has at least one.
    lines: Vec<String>,
}

impl Reply {
    /// Returns whether one of its lines lists a feature.
    pub(super) fn offers(&self, feature: &str) -> bool {
        let is_prefix = |c: char| c.is_ascii_digit() || c == '-' || c == ' ';
        let mut lines = self.lines.iter().map(|l| l.trim_start_matches(is_prefix));
        lines.any(|line| line.to_ascii_uppercase().starts_with(feature))
    }

    /// Fails unless the reply is positive. `request` names what it responds to.
    pub(super) fn require_success(&self, request: &str) -> Result<(), Failure> {
        let last = self.lines.last().map_or("", String::as_str);
        let failure = refusal(request, last);
        match self.code {
            200..300 => Ok(()),
            // A server at its limit of clients sends this code, and a restart would end their work.
            421 => Err(Failure::new(FailureKind::Rejected, failure.message)),
            _ => Err(failure),
        }
    }
}

/// Returns the failure for a negative response.
pub(super) fn refusal(request: &str, response: &str) -> Failure {
    wrong(format!(
        "it responds to {request} with `{}`",
        excerpt(response)
    ))
}

impl Dialog {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        Self {
            stream: BufReader::new(stream),
            answer: Answer::default(),
            remaining_bytes: MAX_DIALOG_BYTES,
        }
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    pub(super) async fn line(&mut self) -> Result<String, Failure> {
        if self.remaining_bytes == 0 {
            return Err(wrong("its responses exceed 64 KiB"));
        }

        let mut bytes = vec![];
        let mut limited = (&mut self.stream).take(self.remaining_bytes);
        match limited.read_until(b'\n', &mut bytes).await {
            Ok(0) => Err(Failure::new(FailureKind::Reset, "it closes the connection")),
            Ok(length) => {
                self.remaining_bytes -= length as u64;
                Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
            }
            Err(error) => {
                self.answer.is_locked = tls::demands_certificate(&error);
                Err(error.into())
            }
        }
    }

    /// Reads a reply, whose last line has a code and no hyphen after it.
    pub(super) async fn reply(&mut self) -> Result<Reply, Failure> {
        let mut lines = vec![];
        loop {
            let line = self.line().await?;
            let code = line.get(..3).and_then(|code| code.parse::<u16>().ok());
            let is_last = matches!(line.as_bytes().get(3), None | Some(b' '));
            let is_foreign = code.is_none() && lines.is_empty();
            lines.push(line);

            if is_foreign || is_last && code >= Some(100) {
                let code = code.unwrap_or_default();
                return Ok(Reply { code, lines });
            }
        }
    }

    /// Sends a command of SMTP or FTP, and reads the reply.
    pub(super) async fn command(&mut self, command: &str) -> Result<Reply, Failure> {
        self.send(format!("{command}\r\n").as_bytes()).await?;
        self.reply().await
    }

    /// Performs the TLS handshake. A server that demands a certificate leaves the dialog closed.
    pub(super) async fn secure(&mut self, exchange: &Exchange) -> Result<(), Failure> {
        let closed: Box<dyn Stream> = Box::new(tokio::io::empty());
        let plain = std::mem::replace(&mut self.stream, BufReader::new(closed));
        let Some((stream, chain)) = tls::handshake(plain.into_inner(), exchange).await? else {
            self.answer.is_locked = true;
            return Ok(());
        };
        self.stream = BufReader::new(stream);
        self.answer.chain = Some(chain);
        Ok(())
    }

    /// Switches to TLS, which the server has offered. `consent` is its response to that request.
    pub(super) async fn upgrade(
        &mut self,
        consent: Result<(), Failure>,
        exchange: &Exchange,
    ) -> Result<(), Failure> {
        let result = match consent {
            Ok(()) => Box::pin(self.secure(exchange)).await,
            Err(refusal) => Err(tls::failure(&refusal.message)),
        };

        // A server that has greeted is not starting any more, even if it then just disconnects.
        result.map_err(|failure| Failure::new(FailureKind::Handshake, failure.message))
    }

    /// Leaves in order, in the background.
    pub(super) fn close(mut self, farewell: &'static [u8]) {
        linger::detach(Box::pin(async move {
            if !farewell.is_empty() && self.send(farewell).await.is_ok() {
                let _ = self.line().await;
            }
            linger::close(self.stream);
        }));
    }
}
