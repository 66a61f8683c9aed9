//! Slack's Socket Mode: an outgoing WebSocket that delivers clicks, so Hale needs no public address.

use super::Slack;
pub(crate) use super::buttons::Pressed;
use crate::http::{ATTEMPT_TIMEOUT, Failure};
use futures_util::{SinkExt, StreamExt};
use reqwest::{StatusCode, Upgraded, Version, header};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::{client::generate_key, derive_accept_key};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

/// After this long without a frame the socket is pinged, and after twice as long it is closed.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// The maximum size of a message from Slack.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// An open connection.
pub(crate) struct Socket(WebSocketStream<Upgraded>);

impl Socket {
    /// Connects to Slack.
    pub(crate) async fn open(slack: &Slack, http: &reqwest::Client) -> Result<Self, Failure> {
        let url = address(slack, http).await?;
        let upgraded = timeout(ATTEMPT_TIMEOUT, upgrade(http, url)).await;
        let stream = upgraded.map_err(|_| Failure::temporary("the handshake timed out"))??;
        let config = WebSocketConfig::default()
            .max_message_size(Some(MAX_MESSAGE_BYTES))
            .max_frame_size(Some(MAX_MESSAGE_BYTES));
        let socket = WebSocketStream::from_raw_socket(stream, Role::Client, Some(config));
        Ok(Self(socket.await))
    }

    /// Returns the next click, which it has acknowledged, or `None` if Slack asks for a new
    /// connection, as it does every few hours.
    pub(crate) async fn next(&mut self) -> Result<Option<Pressed>, Failure> {
        let mut is_pinged = false;
        loop {
            let frame = match timeout(PING_INTERVAL, self.0.next()).await {
                Ok(Some(Ok(frame))) => frame,
                Ok(Some(Err(e))) => return Err(Failure::temporary(e.to_string())),
                Ok(None) => return Err(Failure::temporary("Slack closed the connection")),
                Err(_) if is_pinged => return Err(Failure::temporary("Slack stopped responding")),
                Err(_) => {
                    is_pinged = true;
                    self.send(Message::Ping(Vec::new().into())).await?;
                    continue;
                }
            };
            is_pinged = false;
            let Message::Text(text) = frame else { continue };
            let envelope: Value = serde_json::from_str(&text).unwrap_or_default();
            if let Some(id) = envelope["envelope_id"].as_str() {
                let ack = json!({ "envelope_id": id }).to_string();
                self.send(Message::text(ack)).await?;
            }
            if envelope["type"] == "disconnect" {
                return Ok(None);
            }
            if let Some(pressed) = Pressed::parse(&envelope["payload"]) {
                return Ok(Some(pressed));
            }
        }
    }

    async fn send(&mut self, frame: Message) -> Result<(), Failure> {
        let sent = timeout(ATTEMPT_TIMEOUT, self.0.send(frame)).await;
        let sent = sent.map_err(|_| Failure::temporary("Slack stopped reading"))?;
        sent.map_err(|e| Failure::temporary(e.to_string()))
    }
}

/// Asks Slack for the address of a new connection, which also checks the app token.
pub(crate) async fn address(slack: &Slack, http: &reqwest::Client) -> Result<String, Failure> {
    let token = (slack.app_token.as_ref()).ok_or(Failure::temporary("no app_token is set"))?;
    let request = http.post(format!("{}/apps.connections.open", slack.api_url));
    let opened = super::call(request.header(header::CONTENT_LENGTH, 0), token).await?;
    let address = opened["url"].as_str().unwrap_or_default();
    // The HTTP client performs the handshake, with its TLS and proxy settings.
    let url = match address.split_once("://") {
        Some(("wss", rest)) => format!("https://{rest}"),
        Some(("ws", rest)) if slack.api_url.starts_with("http://") => format!("http://{rest}"),
        _ => return Err(Failure::temporary("Slack returned no wss URL")),
    };
    Ok(url)
}

/// Performs the opening handshake of RFC 6455, section 4.1.
async fn upgrade(http: &reqwest::Client, url: String) -> Result<Upgraded, Failure> {
    let key = generate_key();
    let request = (http.get(url).version(Version::HTTP_11))
        .header(header::CONNECTION, "Upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_VERSION, "13")
        .header(header::SEC_WEBSOCKET_KEY, &key);
    let response = request.send().await?;
    let accept = response.headers().get(header::SEC_WEBSOCKET_ACCEPT);
    let is_accepted = accept.is_some_and(|accept| *accept == derive_accept_key(key.as_bytes()));
    if response.status() != StatusCode::SWITCHING_PROTOCOLS || !is_accepted {
        let status = response.status();
        let why = format!("the handshake failed with HTTP status {status}");
        return Err(Failure::temporary(why));
    }
    Ok(response.upgrade().await?)
}
