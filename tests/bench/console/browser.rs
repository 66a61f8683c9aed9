//! Loads console pages as a logged-in browser does, on a new connection each time.

use hale_harness::{Client, Member};
use serde_json::json;
use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// One load of a page.
pub(crate) struct Load {
    /// The time from connecting to the last byte.
    pub(crate) took: Duration,
    pub(crate) status: u16,
    pub(crate) html: String,
}

impl Load {
    /// Returns whether the node has collected all of the page's data.
    pub(crate) fn is_complete(&self) -> bool {
        !self.html.contains("data-incomplete")
    }

    /// Returns the page's text without tags, with single spaces between words.
    pub(crate) fn text(&self) -> String {
        let texts = (self.html.split('<')).filter_map(|part| Some(part.split_once('>')?.1));
        Vec::from_iter(texts.flat_map(str::split_whitespace)).join(" ")
    }
}

/// Returns the path of a new login link.
pub(crate) fn login_path(node: &Member) -> String {
    let link = node.post("/v1/console/links", &json!({ "by": "bench" }));
    link["path"].as_str().unwrap().to_owned()
}

pub(crate) struct Browser {
    client: Client,
    cookie: String,
}

impl Browser {
    pub(crate) fn log_in(node: &Member) -> Self {
        let client = node.anonymous_client();
        let (path, host) = (login_path(node), node.http);
        // `Client::send` keeps only the last of several `Set-Cookie` headers.
        let request = format!("GET {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
        let mut stream = TcpStream::connect(host).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        let response = std::io::read_to_string(stream).unwrap();
        assert!(
            response.starts_with("HTTP/1.1 303") && response.contains("set-cookie: "),
            "cannot log in: {response}"
        );
        let cookies = response
            .lines()
            .filter_map(|l| l.strip_prefix("set-cookie: "));
        let cookie = Vec::from_iter(cookies.filter_map(|c| c.split(';').next())).join("; ");
        Self { client, cookie }
    }

    pub(crate) fn load(&self, path: &str) -> Load {
        let (headers, started) = ([("cookie", self.cookie.as_str())], Instant::now());
        let response = self.client.send("GET", path, &headers, b"");
        let took = started.elapsed();
        let response = response.unwrap_or_else(|error| panic!("cannot load {path}: {error}"));
        Load {
            took,
            status: response.status,
            html: response.text(),
        }
    }
}
