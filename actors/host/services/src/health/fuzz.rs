//! Properties of the code that reads the responses to health checks.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use super::response::{Response, Start};
use super::{Protocol, handshake};
use futures_util::FutureExt;
use std::io::Cursor;

pub(crate) const RESPONSES: [&str; 7] = [
    "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
    "HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\nno\r\n0\r\nA: b\r\n\r\n",
    "-ERR max number of clients reached\r\n",
    "HTTP/1.1 302 Found\r\nLocation: /login\r\nSet-Cookie: a=1; Path=/\r\n\r\n",
    "220 mail ESMTP\r\n250-mail\r\n250 SIZE 1\r\n451 4.7.1 later\r\n",
    "* OK ready\r\n* CAPABILITY IMAP4rev1\r\na OK done\r\n",
    "server { server_name shop.example *.shop.example; }\n",
];

/// Returns the start and the body of a response in memory.
fn read(bytes: Vec<u8>) -> (Start, Vec<u8>) {
    let mut response = Response::new(Box::new(Cursor::new(bytes)), false);
    let start = response.start().now_or_never().unwrap();
    let mut body = vec![];
    while let Ok(Some(part)) = response.part().now_or_never().unwrap() {
        body.extend(part);
    }
    (start.unwrap_or(Start::Closed), body)
}

/// Checks that an interim status is never final, and that each framing delivers a body unchanged.
pub(crate) fn feed(bytes: &[u8]) {
    let (start, body) = read(bytes.to_vec());
    assert!(!matches!(start, Start::Status(100 | 102..200)) && body.len() <= bytes.len());
    let length = bytes.len();
    for (head, tail) in [
        (format!("Content-Length: {length}\r\n\r\n"), "more"),
        (
            format!("Transfer-Encoding: chunked\r\n\r\n{length:x}\r\n"),
            "\r\n0\r\n\r\n",
        ),
        ("\r\n".to_owned(), ""),
    ] {
        let head = format!("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n{head}");
        let response = [head.as_bytes(), bytes, tail.as_bytes()].concat();
        assert_eq!(read(response), (Start::Status(200), bytes.to_vec()));
    }
    super::answers::fuzz::feed(bytes);
    let rejection = handshake::find_rejection(bytes, Protocol::Redis);
    assert!(rejection.is_none_or(|line| !line.contains('\n')));
}
