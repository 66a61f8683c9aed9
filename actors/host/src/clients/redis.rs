//! Redis and Valkey, over RESP 2 on a TCP or Unix socket. Every reply is bounded, because any
//! account can listen on a port.

mod server;

pub use server::Server;

use super::{Clients, Error, Located, MAX_RESULT_BYTES, Refusal, shortened};
use crate::Target;
use hale_model::redact::MASK;
use serde_json::{Map, Number, Value};
use std::io::{self, ErrorKind};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

const MAX_LINE_BYTES: u64 = 4096;
const MAX_NESTING: usize = 8;

impl Clients {
    /// Returns the Redis server that the target is or uses.
    pub fn redis(&self, target: &Target) -> Option<Located<Server>> {
        self.locate(target, |target| {
            let name = super::service(target);
            let sensor = name
                .as_ref()
                .and_then(|n| self.settings.monitored.redis.get(n));
            let port = super::own_port(target).filter(|_| super::is_server(target, "redis"));
            let host = target.text("host").unwrap_or("127.0.0.1");
            let options = super::options(target, "redis_connect");
            let options =
                options.filter(|o| sensor.and_then(Server::special_options).as_ref() != Some(o));
            let mut server = (options.map(|options| Server::with_options(&options)))
                .or_else(|| sensor.cloned())
                .or_else(|| Some(Server::at(&crate::address::join(host, port?))))?;
            server.secret = name.and_then(|name| self.settings.passwords.get(&name).cloned());
            Some(server)
        })
        // A server with an unknown address is not a client of the other one.
        .filter(|found| found.is_target || !super::is_server(target, "redis"))
    }

    /// Connects to a server and logs in. The caller sets the timeout.
    ///
    /// # Errors
    /// If the server cannot be reached or rejects the login.
    pub async fn connect_to_redis(&self, server: &Server) -> Result<Connection, Error> {
        let password = match &server.secret {
            Some(name) if !server.has_password() => Some((self.secrets)(name.clone()).await?),
            _ => None,
        };
        Box::pin(server.connect(password))
            .await
            .map_err(|e| classify(&e))
    }
}

/// Derives the state of the server from the error of one command.
pub fn classify(error: &io::Error) -> Error {
    let message = error.to_string();
    let starts = |all: &[&str]| all.iter().any(|start| message.starts_with(start));
    let refusal = match error.kind() {
        ErrorKind::ConnectionRefused | ErrorKind::NotFound => Refusal::Down,
        ErrorKind::TimedOut => Refusal::Timeout,
        _ if starts(&["-LOADING"]) => Refusal::Starting,
        _ if starts(&["-BUSY "]) => Refusal::Busy,
        _ if starts(&["-ERR max number of clients"]) => Refusal::Full,
        _ if starts(&["-NOAUTH", "-WRONGPASS", "-NOPERM", "-DENIED"]) => Refusal::Denied,
        _ if starts(&["-ERR invalid password", "-ERR AUTH"]) => Refusal::Denied,
        _ if starts(&["-"]) => return Error::Failed(shortened(&message[1..])),
        // A port that expects TLS closes the connection too, so the server may be healthy.
        _ => Refusal::Unknown,
    };
    Error::Connect(refusal, shortened(message.trim_start_matches('-')))
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// An open connection. An error reply becomes an error with the reply's text: `-NOAUTH …`.
pub struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    /// How many more bytes the current reply may have.
    budget: usize,
}

impl Drop for Connection {
    /// Closes TLS and the socket in order. Redis has deprecated `QUIT` in favor of this.
    fn drop(&mut self) {
        let closed: Box<dyn Stream> = Box::new(tokio::io::empty());
        crate::linger::close(std::mem::replace(self.stream.get_mut(), closed));
    }
}

impl Connection {
    fn over(stream: Box<dyn Stream>) -> Self {
        let stream = BufReader::new(stream);
        Self { stream, budget: 0 }
    }

    /// Logs in.
    ///
    /// # Errors
    /// If the server rejects the login. The error never contains the password.
    pub async fn log_in(&mut self, user: Option<&str>, password: &str) -> io::Result<()> {
        let words: Vec<_> = ["AUTH"].into_iter().chain(user).chain([password]).collect();
        self.send(&words).await.map(drop).map_err(|error| {
            // A server without this command quotes the start of its arguments.
            match error.to_string().split_once("with args") {
                Some((start, _)) => io::Error::other(format!("{start}with args {MASK}")),
                None => error,
            }
        })
    }

    /// Sends a command and returns its reply: a string, an integer, null or a list.
    ///
    /// # Errors
    /// If the reply is an error, invalid or too large, or the connection fails.
    pub async fn send(&mut self, words: &[impl AsRef<str> + Sync]) -> io::Result<Value> {
        let mut request = format!("*{}\r\n", words.len());
        for word in words.iter().map(AsRef::as_ref) {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }
        self.stream.write_all(request.as_bytes()).await?;
        self.budget = MAX_RESULT_BYTES;
        self.reply(0).await
    }

    /// Returns the fields of `INFO`; see [`parse_info`].
    ///
    /// # Errors
    /// Like [`Self::send`].
    pub async fn info(&mut self) -> io::Result<Map<String, Value>> {
        match self.send(&["INFO"]).await? {
            Value::String(text) => Ok(parse_info(&text)),
            _ => Err(io::Error::other("the reply to INFO is not text")),
        }
    }

    async fn reply(&mut self, nesting: usize) -> io::Result<Value> {
        let line = self.line().await?;
        let (kind, rest) = line.split_at_checked(1).unwrap_or_default();
        match (kind, rest.parse::<i64>()) {
            ("+", _) => Ok(rest.into()),
            (":", Ok(number)) => Ok(number.into()),
            ("$" | "*", Ok(-1)) => Ok(Value::Null),
            ("$", Ok(length @ 0..)) => {
                let mut bytes = vec![0; self.spend(length)?];
                self.stream.read_exact(&mut bytes).await?;
                self.line().await?;
                Ok(String::from_utf8_lossy(&bytes).into())
            }
            ("*", Ok(length @ 0..)) if nesting < MAX_NESTING => {
                let mut items = vec![];
                for _ in 0..length {
                    items.push(Box::pin(self.reply(nesting + 1)).await?);
                }
                Ok(items.into())
            }
            _ => Err(io::Error::other(line)),
        }
    }

    async fn line(&mut self) -> io::Result<String> {
        let mut bytes = vec![];
        let mut limited = (&mut self.stream).take(MAX_LINE_BYTES);
        if limited.read_until(b'\n', &mut bytes).await? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        self.spend(bytes.len() as i64)?;
        Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
    }

    fn spend(&mut self, bytes: i64) -> io::Result<usize> {
        let bytes = usize::try_from(bytes).ok().filter(|n| *n <= self.budget);
        let too_large = || io::Error::other(format!("the reply exceeds {MAX_RESULT_BYTES} bytes"));
        let bytes = bytes.ok_or_else(too_large)?;
        self.budget -= bytes;
        Ok(bytes)
    }
}

/// Parses the `field:value` lines of `INFO`. A number becomes a number, and `keys=1,expires=0` an
/// object.
pub fn parse_info(text: &str) -> Map<String, Value> {
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    let fields = fields.map(|(name, value)| {
        let pairs = value.split(',').map(|pair| pair.split_once('='));
        let pairs = pairs.map(|pair| pair.map(|(key, value)| (key.to_owned(), typed(value))));
        let object = pairs.collect::<Option<Map<_, _>>>();
        (
            name.into(),
            object.map_or_else(|| typed(value), Value::from),
        )
    });
    fields.collect()
}

/// Converts text that is written like a number. A hexadecimal ID such as `12e4` stays text.
pub fn typed(text: &str) -> Value {
    let number = text.parse::<Number>().ok();
    let number = number.filter(|n| !n.is_f64() || text.contains('.'));
    number.map_or_else(|| text.into(), Value::Number)
}

#[cfg(test)]
mod tests;
