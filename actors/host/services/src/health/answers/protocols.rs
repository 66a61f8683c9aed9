//! One probe: a question in an address's own protocol, and the answer.

mod dialog;
mod dns;
mod ftp;
mod http;
pub(crate) mod identify;
mod imap;
mod mongodb;
mod pop3;
mod smtp;
mod ssh;
mod tls;

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;

pub(super) use dns::{OWN_VERSION, ROOT_ZONE, UNCACHED_NAME};
pub(super) use identify::identify;

use super::answer::Answer;
use crate::health::response::Stream;
use crate::health::{Failure, FailureKind};
use dialog::Dialog;
use hale_host::{linger, path, tcp};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixStream;

/// Where a service accepts clients.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Address {
    Tcp(SocketAddr),
    Udp(SocketAddr),
    Unix(PathBuf),
}

impl Address {
    pub(super) fn port(&self) -> Option<u16> {
        match self {
            Self::Tcp(address) | Self::Udp(address) => Some(address.port()),
            Self::Unix(_) => None,
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) | Self::Udp(address) => write!(f, "{address}"),
            Self::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Protocol {
    Http,
    Smtp,
    Imap,
    Pop3,
    Ftp,
    Ssh,
    Dns,
    Mongodb,
    /// Any other protocol within TLS, of which only the handshake is performed.
    Tls,
}

impl Protocol {
    /// Returns what a client sends to leave in order.
    fn farewell(self) -> &'static [u8] {
        match self {
            Self::Smtp | Self::Pop3 | Self::Ftp => b"QUIT\r\n",
            Self::Imap => imap::FAREWELL,
            Self::Ssh => ssh::FAREWELL,
            Self::Http | Self::Dns | Self::Mongodb | Self::Tls => b"",
        }
    }
}

/// What an address is asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Question {
    pub(super) protocol: Protocol,
    /// Whether the connection begins with a TLS handshake.
    pub(super) is_tls: bool,
    /// The name of the server, or for DNS the name that is looked up.
    pub(super) name: String,
}

/// The name for a server that has no other.
pub(super) const LOCALHOST: &str = "localhost";

impl Question {
    pub(super) fn new(protocol: Protocol, is_tls: bool) -> Self {
        Self {
            protocol,
            is_tls,
            name: LOCALHOST.into(),
        }
    }

    /// Names its probe of an address. The monitor tells probes apart by that name, so DNS, which has the
    /// same port on UDP and TCP, needs 2.
    pub(super) fn at(&self, address: &Address) -> String {
        match (self.protocol, address) {
            (Protocol::Dns, Address::Tcp(_)) => format!("{self} over TCP at {address}"),
            _ => format!("{self} at {address}"),
        }
    }
}

/// The protocol's usual name.
impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("{:?}", self.protocol).to_uppercase();
        let has_suffix = self.is_tls && self.protocol != Protocol::Tls;
        write!(f, "{name}{}", if has_suffix { "S" } else { "" })
    }
}

/// What a probe needs to know about the service and the host.
#[derive(Debug, Default)]
pub(super) struct Context {
    /// The names of the host's web sites.
    pub(super) names: Vec<String>,
    /// The service's addresses to which a redirect may be followed.
    pub(super) web: Vec<SocketAddr>,
    /// The accounts of its processes.
    pub(super) accounts: Vec<u32>,
}

/// The header of a health check in version 2 of HAProxy's PROXY protocol: the command `LOCAL`.
const PROXY_HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

#[derive(Debug, Clone)]
pub(super) struct Exchange {
    pub(super) address: Address,
    pub(super) question: Question,
    /// The answer that it gave while it worked.
    pub(super) usual: Option<Answer>,
    pub(super) context: Arc<Context>,
}

impl Exchange {
    /// Asks the question. After the timeout the exchange continues, so that it ends in order.
    pub(super) async fn run(&self, timeout: Duration) -> Result<Answer, Failure> {
        let own = self.clone();
        let exchange = linger::complete(Box::pin(async move { own.adapt().await }));
        let result = tokio::time::timeout(timeout, exchange).await;
        result.unwrap_or_else(|_| Err(Failure::timeout(timeout)))
    }

    /// Asks as usual. If a server that used to answer now drops the probe, asks again with the PROXY
    /// header. Once the server has needed that, asks again without it.
    async fn adapt(mut self) -> Result<Answer, Failure> {
        use FailureKind::{Handshake, NotHttp, Reset};
        let had_header = self.needs_proxy_header();
        let first = self.converse().await;
        let is_misunderstood = match &first {
            Ok(answer) => had_header && answer.status == Some(400),
            Err(failure) => matches!(failure.kind, Handshake | NotHttp | Reset),
        };

        // A server that speaks first waits for the header, and does not drop a probe without it.
        let may_retry =
            is_misunderstood && (self.question.is_tls || self.question.protocol == Protocol::Http);
        let Some(usual) = self.usual.as_mut().filter(|_| may_retry) else {
            return first;
        };

        // A server that does not know the header responds to it with status 400.
        usual.needs_proxy_header = !had_header;
        match self.converse().await {
            Ok(answer) if answer.status != Some(400) => Ok(answer),
            _ => first,
        }
    }

    fn needs_proxy_header(&self) -> bool {
        let usual = self.usual.as_ref();
        usual.is_some_and(|usual| usual.needs_proxy_header)
    }

    async fn converse(&self) -> Result<Answer, Failure> {
        let answer = match self.question.protocol {
            Protocol::Http => Box::pin(http::run(self)).await,
            Protocol::Dns => Box::pin(dns::run(&self.address, &self.question.name)).await,
            _ => Box::pin(self.over(self.open().await?)).await,
        };
        Ok(Answer {
            needs_proxy_header: self.needs_proxy_header(),
            ..answer?
        })
    }

    /// Holds the dialog of a protocol in which the server speaks first.
    async fn over(&self, mut dialog: Dialog) -> Result<Answer, Failure> {
        let result = match self.question.protocol {
            Protocol::Smtp => smtp::run(&mut dialog, self).await,
            Protocol::Imap => imap::run(&mut dialog, self).await,
            Protocol::Pop3 => pop3::run(&mut dialog, self).await,
            Protocol::Ftp => ftp::run(&mut dialog, self).await,
            Protocol::Mongodb => mongodb::run(&mut dialog).await,
            Protocol::Ssh => ssh::run(&mut dialog).await,
            Protocol::Http | Protocol::Dns | Protocol::Tls => Ok(()),
        };

        let answer = std::mem::take(&mut dialog.answer);
        dialog.close(self.question.protocol.farewell());
        match result {
            Err(_) if answer.is_locked => Ok(answer),
            other => other.map(|()| answer),
        }
    }

    /// Connects, and performs the handshake if the connection begins with one.
    async fn open(&self) -> Result<Dialog, Failure> {
        let mut dialog = Dialog::new(self.connect().await?);
        if self.needs_proxy_header() {
            dialog.send(PROXY_HEADER).await?;
        }
        if self.question.is_tls {
            Box::pin(dialog.secure(self)).await?;
        }
        Ok(dialog)
    }

    async fn connect(&self) -> Result<Box<dyn Stream>, Failure> {
        let socket = match &self.address {
            Address::Tcp(address) | Address::Udp(address) => {
                return Ok(Box::new(tcp::connect(*address).await?));
            }
            Address::Unix(socket) => path::resolve(socket, path::Last::Follow)?,
        };

        // A server may trust root more than the account that has placed a link to its socket.
        let socket = match socket.may_be_passed_on() {
            true => UnixStream::connect(socket.pinned_path(path::Access::Connect)?).await?,
            false => return Err(wrong("its path leads to another account's socket")),
        };

        // The path may lead to another program by now. systemd listens on behalf of a service.
        let peer = socket.peer_cred()?;
        match peer.pid() == Some(1) || self.context.accounts.contains(&peer.uid()) {
            true => Ok(Box::new(socket)),
            false => Err(wrong("another account's program listens there")),
        }
    }
}

/// Returns the failure for an answer that a restart is not known to correct.
pub(super) fn wrong(message: impl Into<String>) -> Failure {
    Failure::new(FailureKind::WrongAnswer, message)
}
