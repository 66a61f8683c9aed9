//! Reads the check in a container's labels. An image can carry them too, so they can make the node
//! request only what the container itself serves.

use hale_host::container::Container;
use hale_host::http::Request;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr};

const MAX_LABEL_BYTES: usize = 1024;

/// A URL check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabeledCheck {
    url: String,
    expect: Option<String>,
}

impl LabeledCheck {
    /// Returns a container's check or why it is invalid, if the container has the label.
    pub(super) fn of(container: &Container) -> Option<Result<Self, &'static str>> {
        let [url, expect] = container.watch_labels.clone();
        let url = url?;
        let published = Vec::from_iter(container.published.iter().copied());
        Some(Self::new(url, expect, &published))
    }

    fn new(
        url: String,
        expect: Option<String>,
        published: &[SocketAddr],
    ) -> Result<Self, &'static str> {
        if url.len() > MAX_LABEL_BYTES
            || expect
                .as_ref()
                .is_some_and(|own| own.len() > MAX_LABEL_BYTES)
        {
            return Err("it or `hale.watch.expect` is longer than 1,024 bytes");
        }

        let request = Request::new(&url).filter(|own| own.problem().is_none());
        let (host, port) = request.ok_or("it is not an HTTP or HTTPS URL")?.endpoint();

        let ip = match hale_host::address::bare(&host) {
            "localhost" => Some(IpAddr::from([127, 0, 0, 1])),
            other => other.parse().ok(),
        };
        let is_own = |address: &SocketAddr| {
            let is_reached = |ip: IpAddr| {
                ip == address.ip() || address.ip().is_unspecified() && ip.is_loopback()
            };
            address.port() == port && ip.is_some_and(is_reached)
        };
        match published.iter().any(is_own) {
            true => Ok(Self { url, expect }),
            false => Err(
                "it must name a port that the container publishes, as in http://127.0.0.1:8080/",
            ),
        }
    }

    /// Returns it as an entry of `[[telemetry.health]]`.
    pub(super) fn section(&self, service: &str) -> Value {
        let mut section = json!({ "service": service, "http": self.url, "timeout": "5s" });
        if let Some(text) = &self.expect {
            section["expect_body"] = text.as_str().into();
        }
        section
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_reaches_only_the_containers_own_ports() {
        let published = [
            "0.0.0.0:8080".parse().unwrap(),
            "10.0.0.5:443".parse().unwrap(),
        ];
        let is_valid = |url: &str| LabeledCheck::new(url.into(), None, &published).is_ok();
        for url in [
            "http://localhost:8080/health",
            "http://127.0.0.1:8080",
            "https://10.0.0.5/",
        ] {
            assert!(is_valid(url), "{url}");
        }
        for url in [
            "http://localhost:7117/",
            "http://192.0.2.1:8080/",
            "http://shop.example:8080/",
            "https://127.0.0.1/",
            "/health",
        ] {
            assert!(!is_valid(url), "{url}");
        }
    }
}
