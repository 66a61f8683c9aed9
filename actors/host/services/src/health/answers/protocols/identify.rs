//! Finds the protocol of an address that is not registered for one.

use super::dialog::Dialog;
use super::{Address, Exchange, Protocol, Question, http};
use crate::health::Failure;
use crate::health::http::drain;
use crate::health::response::{Response, Stream, status};
use hale_host::tcp;
use rustix::net::sockopt::set_socket_linger;
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::io::AsyncBufReadExt;
use tokio::time::timeout;

/// How long a server has to speak first.
const GREETING_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a server has to object to the first line of a request.
const OBJECTION_TIMEOUT: Duration = Duration::from_millis(200);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// A plain server with one worker waits for more of a TLS greeting, and blocks other clients.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The first byte of a TLS alert (RFC 8446 section 5.1).
const ALERT: u8 = 21;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Heard {
    Speaks(Protocol),
    /// It has ended the connection, as a TLS server does with plain text.
    Hangup,
    Foreign,
    Silence,
}

/// Returns the question for an address, or `None` if its protocol is unknown. The exchange's own
/// question says whether to begin with TLS. It fails only if nothing could be sent.
pub(in crate::health::answers) async fn identify(
    exchange: &Exchange,
) -> Result<Option<Question>, Failure> {
    let is_tls = exchange.question.is_tls;
    let mut found = (is_tls, attempt(exchange, is_tls).await?);
    if found.1 == Heard::Hangup && exchange.address.port().is_some() {
        let second = attempt(exchange, !is_tls).await;
        found = (!is_tls, second.unwrap_or(Heard::Hangup));
    }

    Ok(match found {
        (is_tls, Heard::Speaks(protocol)) => Some(Question::new(protocol, is_tls)),
        _ => None,
    })
}

async fn attempt(exchange: &Exchange, is_tls: bool) -> Result<Heard, Failure> {
    let (stream, socket): (Box<dyn Stream>, _) = match &exchange.address {
        Address::Tcp(address) => {
            let connection = timeout(RESPONSE_TIMEOUT, tcp::connect(*address)).await;
            let stream = connection.map_err(|_| Failure::timeout(RESPONSE_TIMEOUT))??;
            let socket = stream.as_fd().try_clone_to_owned()?;
            (Box::new(stream), Some(socket))
        }
        _ => (exchange.connect().await?, None),
    };

    let mut dialog = Dialog::new(stream);
    let heard = match is_tls {
        true => within_tls(&mut dialog, exchange).await,
        false => listen(&mut dialog, exchange).await,
    };

    match (heard, socket) {
        (Heard::Speaks(Protocol::Http), _) => {
            let mut response = Response::new(Box::new(dialog.stream), false);
            if let Ok(Ok(_)) = timeout(RESPONSE_TIMEOUT, response.start()).await {
                drop(drain(response, vec![]));
            }
        }
        (Heard::Speaks(protocol), _) => dialog.close(protocol.farewell()),
        // A server that takes one client at a time has not accepted the connection. Unless that is
        // reset, it stays in the queue and looks like a waiting client.
        (Heard::Silence, Some(socket)) => {
            let _ = set_socket_linger(&socket, Some(Duration::ZERO));
        }
        _ => dialog.close(b""),
    }
    Ok(heard)
}

async fn within_tls(dialog: &mut Dialog, exchange: &Exchange) -> Heard {
    match timeout(HANDSHAKE_TIMEOUT, Box::pin(dialog.secure(exchange))).await {
        Ok(Ok(())) => match listen(dialog, exchange).await {
            Heard::Speaks(protocol) => Heard::Speaks(protocol),
            _ => Heard::Speaks(Protocol::Tls),
        },
        Ok(Err(_)) => Heard::Hangup,
        Err(_) => Heard::Silence,
    }
}

/// Waits for a greeting, and then tries HTTP.
async fn listen(dialog: &mut Dialog, exchange: &Exchange) -> Heard {
    if let Some(greeting) = peek(dialog, GREETING_TIMEOUT).await {
        return of_greeting(&greeting).map_or(Heard::Foreign, Heard::Speaks);
    }
    let request = http::front_page(exchange).and_then(|url| http::request(&url, &[]));
    let request = request.unwrap_or_default();
    let (first_line, headers) = request.split_at(request.find('\n').map_or(0, |at| at + 1));

    // A protocol of single lines objects at once. Redis would take `Host:` for an attack.
    let _ = dialog.send(first_line.as_bytes()).await;
    let mut response = peek(dialog, OBJECTION_TIMEOUT).await;
    if response.is_none() {
        let _ = dialog.send(headers.as_bytes()).await;
        response = peek(dialog, RESPONSE_TIMEOUT).await;
    }

    match response.as_deref() {
        None => Heard::Silence,
        Some([] | [ALERT, ..]) => Heard::Hangup,
        Some(bytes) if status(bytes).is_some() => Heard::Speaks(Protocol::Http),
        Some(_) => Heard::Foreign,
    }
}

/// Returns what has arrived in time, without consuming it. It is empty if the connection has ended.
async fn peek(dialog: &mut Dialog, limit: Duration) -> Option<Vec<u8>> {
    let arrived = timeout(limit, dialog.stream.fill_buf()).await.ok()?;
    Some(arrived.map(<[u8]>::to_vec).unwrap_or_default())
}

pub(super) fn of_greeting(bytes: &[u8]) -> Option<Protocol> {
    let text = String::from_utf8_lossy(bytes).to_ascii_uppercase();
    let greetings = [
        ("SSH-", "", Protocol::Ssh),
        ("* OK", "", Protocol::Imap),
        ("+OK", "", Protocol::Pop3),
        ("220", "SMTP", Protocol::Smtp),
        ("220", "FTP", Protocol::Ftp),
    ];
    let mut matching = greetings.into_iter();
    let found = matching.find(|(start, word, _)| text.starts_with(start) && text.contains(word));
    found.map(|(_, _, protocol)| protocol)
}
