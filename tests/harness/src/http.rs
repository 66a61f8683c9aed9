//! A small blocking HTTP/1.1 client (RFC 9112), so that the tests depend on nothing that the
//! program under test depends on.

use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Longer than the node's own timeout for short requests.
const TIMEOUT: Duration = Duration::from_secs(35);

/// A client of one node's API.
#[derive(Debug, Clone)]
pub struct Client {
    /// The node's address.
    pub addr: SocketAddr,
    /// The bearer token, if any.
    pub token: Option<String>,
}

/// An HTTP response.
#[derive(Debug, Clone)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, by lower-case name.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: Vec<u8>,
}

impl Response {
    /// Returns the body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Parses the body as JSON.
    ///
    /// # Panics
    /// If it is invalid.
    #[track_caller]
    pub fn json(&self) -> Value {
        match serde_json::from_slice(&self.body) {
            Ok(value) => value,
            Err(e) => panic!(
                "a response with status {} is not JSON: {e}\n{}",
                self.status,
                self.text()
            ),
        }
    }

    /// Returns the `code`, `message` and `next` of an error.
    ///
    /// # Panics
    /// If one of them is missing.
    #[track_caller]
    pub fn error(&self) -> [String; 3] {
        let error = &self.json()["error"];
        ["code", "message", "next"].map(|part| match error[part].as_str() {
            Some(text) if !text.is_empty() => text.to_owned(),
            _ => panic!("an error without `{part}`: {}", self.text()),
        })
    }
}

impl Client {
    /// Sends a request and reads the response.
    ///
    /// # Errors
    /// If there is no valid HTTP response.
    pub fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<Response> {
        let mut stream = self.open(method, path, headers, body)?;
        let (status, headers) = head(&mut stream)?;
        let mut response = Response {
            status,
            headers,
            body: vec![],
        };
        if response
            .headers
            .get("transfer-encoding")
            .is_some_and(|v| v.contains("chunked"))
        {
            Chunks::new(stream).read_to_end(&mut response.body)?;
        } else if let Some(length) = response.headers.get("content-length") {
            let length = length.parse().map_err(|_| io::Error::other("no length"))?;
            stream.take(length).read_to_end(&mut response.body)?;
        } else {
            stream.read_to_end(&mut response.body)?;
        }
        Ok(response)
    }

    /// Requests a stream and returns its body.
    pub(crate) fn follow(&self, path: &str) -> io::Result<impl BufRead + use<>> {
        let mut stream = self.open("GET", path, &[], b"")?;
        stream.get_ref().set_read_timeout(None)?;
        let (status, headers) = head(&mut stream)?;
        let is_chunked = headers
            .get("transfer-encoding")
            .is_some_and(|v| v.contains("chunked"));
        if status != 200 || !is_chunked {
            return Err(io::Error::other(format!(
                "{path} returned {status} {headers:?}"
            )));
        }
        Ok(BufReader::new(Chunks::new(stream)))
    }

    fn open(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<BufReader<TcpStream>> {
        let mut stream = TcpStream::connect_timeout(&self.addr, TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let mut request = format!("{method} {path} HTTP/1.1\r\nhost: {}\r\n", self.addr);
        if let Some(token) = &self.token {
            request.push_str(&format!("authorization: Bearer {token}\r\n"));
        }
        for (name, value) in headers {
            request.push_str(&format!("{name}: {value}\r\n"));
        }
        request.push_str(&format!(
            "content-length: {}\r\nconnection: close\r\n\r\n",
            body.len()
        ));
        stream.write_all(request.as_bytes())?;
        // A server that refuses a large body early may close before it has read it all.
        match stream.write_all(body) {
            Err(e)
                if !matches!(
                    e.kind(),
                    io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
                ) =>
            {
                return Err(e);
            }
            _ => {}
        }
        Ok(BufReader::new(stream))
    }

    /// Sends a GET request and returns the JSON body.
    ///
    /// # Panics
    /// If the status is not 200.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        let response = self.try_get(path);
        assert_eq!(response.status, 200, "GET {path}: {}", response.text());
        response.json()
    }

    /// Sends a GET request and returns the response, whatever its status.
    ///
    /// # Panics
    /// If there is no response.
    #[track_caller]
    pub fn try_get(&self, path: &str) -> Response {
        match self.send("GET", path, &[], b"") {
            Ok(response) => response,
            Err(e) => panic!("GET {path}: {e}"),
        }
    }

    /// Posts JSON and returns the response, whatever its status.
    ///
    /// # Panics
    /// If there is no response.
    #[track_caller]
    pub fn try_post(&self, path: &str, body: &Value) -> Response {
        let json = [("content-type", "application/json")];
        match self.send("POST", path, &json, body.to_string().as_bytes()) {
            Ok(response) => response,
            Err(e) => panic!("POST {path}: {e}"),
        }
    }

    /// Posts JSON and returns the JSON body.
    ///
    /// # Panics
    /// If the status is not 2xx.
    #[track_caller]
    pub fn post(&self, path: &str, body: &Value) -> Value {
        let response = self.try_post(path, body);
        assert!(
            (200..300).contains(&response.status),
            "POST {path}: {}",
            response.text()
        );
        response.json()
    }

    /// Sends raw bytes and returns the status line, which is empty if the node just disconnects.
    pub fn raw(&self, bytes: &[u8]) -> String {
        let mut stream = TcpStream::connect_timeout(&self.addr, TIMEOUT).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(bytes).ok();
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).ok();
        line
    }
}

/// Reads the status and the headers of a response.
fn head(stream: &mut impl BufRead) -> io::Result<(u16, BTreeMap<String, String>)> {
    let mut line = String::new();
    stream.read_line(&mut line)?;
    let status = line.split(' ').nth(1).and_then(|s| s.parse().ok());
    let status = status.ok_or_else(|| io::Error::other(format!("no status line: {line:?}")))?;
    let mut headers = BTreeMap::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line)?;
        match line.trim_end().split_once(':') {
            Some((name, value)) => {
                headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
            }
            None => return Ok((status, headers)),
        }
    }
}

/// A decoder of the chunked transfer coding.
struct Chunks<R> {
    from: R,
    left: u64,
    ended: bool,
}

impl<R: BufRead> Chunks<R> {
    fn new(from: R) -> Self {
        Self {
            from,
            left: 0,
            ended: false,
        }
    }

    fn next_chunk(&mut self) -> io::Result<()> {
        let mut line = String::new();
        self.from.read_line(&mut line)?;
        let size = line.trim().split(';').next().unwrap_or_default();
        self.left = u64::from_str_radix(size, 16)
            .map_err(|_| io::Error::other(format!("the body is truncated: {line:?}")))?;
        self.ended = self.left == 0;
        Ok(())
    }
}

impl<R: BufRead> Read for Chunks<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.ended || into.is_empty() {
            return Ok(0);
        }
        if self.left == 0 {
            self.next_chunk()?;
            if self.ended {
                return Ok(0);
            }
        }
        let limit = into
            .len()
            .min(usize::try_from(self.left).unwrap_or(usize::MAX));
        let n = self.from.read(&mut into[..limit])?;
        if n == 0 {
            return Err(io::Error::other("the body is truncated within a chunk"));
        }
        self.left -= n as u64;
        if self.left == 0 {
            let mut end = [0; 2];
            self.from.read_exact(&mut end)?;
        }
        Ok(n)
    }
}
