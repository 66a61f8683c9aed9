//! Splits a TCP stream into messages (RFC 6587). A frame is either `LENGTH <PRI>...`, or ends with
//! a newline or NUL. A stream can mix both.

/// A longer number at the start of a frame is text, not a length.
const MAX_LENGTH_DIGITS: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The frame so far consists of digits, or is empty.
    Digits,
    /// Digits and a space. They are a length if `<` follows.
    Space,
    /// The number of bytes that remain of a counted frame.
    Counted(usize),
    /// The frame ends with a delimiter.
    Delimited,
}

/// The unfinished frame of one connection.
#[derive(Debug)]
pub(crate) struct Framer {
    max_bytes: usize,
    state: State,
    frame: Vec<u8>,
}

impl Framer {
    /// Returns a framer that keeps the first `max_bytes` of each message.
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes: max_bytes.max(MAX_LENGTH_DIGITS + 1),
            state: State::Digits,
            frame: Vec::new(),
        }
    }

    /// Passes each message that `bytes` complete to `sink`.
    pub(crate) fn feed(&mut self, bytes: &[u8], sink: &mut dyn FnMut(&[u8])) {
        for &byte in bytes {
            if self.state == State::Space && byte == b'<' {
                let digits = self.frame.drain(..).filter(u8::is_ascii_digit);
                let length = digits.fold(0, |n, digit| n * 10 + usize::from(digit - b'0'));
                self.state = State::Counted(length);
            }
            let length = self.frame.len();
            self.state = match (self.state, byte) {
                (State::Counted(left), _) => State::Counted(left.saturating_sub(1)),
                (_, b'\n' | 0) => {
                    self.finish(sink);
                    continue;
                }
                (State::Digits, b'0'..=b'9') if length < MAX_LENGTH_DIGITS => State::Digits,
                (State::Digits, b' ') if length > 0 => State::Space,
                _ => State::Delimited,
            };
            if length < self.max_bytes {
                self.frame.push(byte);
            }
            if self.state == State::Counted(0) {
                self.finish(sink);
            }
        }
    }

    /// Ends the current frame, as at the end of the stream.
    pub(crate) fn finish(&mut self, sink: &mut dyn FnMut(&[u8])) {
        if !self.frame.trim_ascii().is_empty() {
            sink(&self.frame);
        }
        self.frame.clear();
        self.state = State::Digits;
    }
}
