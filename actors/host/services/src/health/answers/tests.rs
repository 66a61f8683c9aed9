//! Probes of small servers whose behavior each test switches.

use super::ports::Approach;
use super::protocols::{Protocol, Question};
use super::record::Knowledge;
use super::visit::Visit;
use super::*;
use crate::health::FailureKind;
use crate::health::response::Stream;
use hale_monitor::Source;
use rustls::pki_types::PrivateKeyDer;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

const PATIENCE: Duration = Duration::from_secs(60);

/// What a server sends for the first line that begins like an entry. `""` is its greeting, and
/// `"\r"` the end of an HTTP request. After a response that ends with `<TLS>` it switches to TLS.
type Script = Vec<(&'static str, &'static str)>;

#[derive(Clone)]
struct Mock {
    address: SocketAddr,
    script: Arc<Mutex<Script>>,
    heard: Arc<Mutex<Vec<String>>>,
    prober: Prober,
}

fn acceptor() -> TlsAcceptor {
    let made = rcgen::generate_simple_self_signed(["shop.example".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider);
    let config = config.with_safe_default_protocol_versions().unwrap();
    let config = config.with_no_client_auth();
    let config = config.with_single_cert(vec![made.cert.der().clone()], key);
    Arc::new(config.unwrap()).into()
}

impl Mock {
    async fn start(script: Script) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mock = Self {
            address: listener.local_addr().unwrap(),
            script: Arc::new(Mutex::new(script)),
            heard: Arc::default(),
            prober: Prober::default(),
        };
        let own = mock.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(own.clone().serve(Box::new(client)));
            }
        });
        mock
    }

    async fn serve(self, client: Box<dyn Stream>) -> std::io::Result<()> {
        let mut client = BufReader::new(client);
        let mut line = String::new();
        loop {
            let fits = |start: &str| line.starts_with(start) && start.is_empty() == line.is_empty();
            let found = lock(&self.script)
                .iter()
                .copied()
                .find(|(start, _)| fits(start));
            let response = found.map_or("", |(_, response)| response);
            client
                .write_all(response.trim_end_matches("<TLS>").as_bytes())
                .await?;
            client.flush().await?;

            if response.ends_with("<TLS>") {
                let secured = acceptor().accept(client.into_inner()).await?;
                client = BufReader::new(Box::new(secured) as Box<dyn Stream>);
            } else if response.starts_with("HTTP/") {
                return client.shutdown().await;
            }

            line.clear();
            if client.read_line(&mut line).await? == 0 {
                return Ok(());
            }
            lock(&self.heard).push(line.trim_end().to_owned());
        }
    }

    /// Makes these entries take precedence.
    fn change(&self, entries: Script) {
        lock(&self.script).splice(0..0, entries);
    }

    fn visit(&self) -> Visit {
        Visit {
            prober: self.prober.clone(),
            address: Address::Tcp(self.address),
            context: Arc::default(),
        }
    }

    /// Returns the protocol that is learned. A busy machine may need several attempts.
    async fn learn(&self) -> Option<String> {
        let visit = self.visit();
        for _ in 0..3 {
            visit.record(Record::restart);
            Box::pin(visit.learn(Approach::Identify(false))).await;
        }
        visit.record(|record| record.proven().map(|(question, _)| question.to_string()))
    }

    async fn ask(&self) -> Option<(Source, FailureKind)> {
        Box::pin(self.visit().ask(PATIENCE)).await;
        let trouble = self.visit().record(|record| record.trouble.clone());
        trouble.map(|trouble| (trouble.source, trouble.failure.kind))
    }
}

const PAGE: (&str, &str) = ("\r", "HTTP/1.1 200 OK\r\n\r\n<p>Welcome</p>");
const WRONG: Option<(Source, FailureKind)> = Some((Source::Probe, FailureKind::WrongAnswer));
const NO_TLS: Option<(Source, FailureKind)> = Some((Source::Probe, FailureKind::Handshake));

#[tokio::test]
async fn a_deploy_may_change_the_page_but_not_break_it() {
    let erroring = Some((Source::Probe, FailureKind::HttpStatus));
    let missing = Some((Source::ChangedAnswer, FailureKind::HttpStatus));
    let mock = Mock::start(vec![PAGE]).await;
    assert_eq!(mock.learn().await.as_deref(), Some("HTTP"));

    for (response, expected) in [
        ("HTTP/1.1 200 OK\r\n\r\n{}", None),
        (
            "HTTP/1.1 301 X\r\nLocation: https://localhost/\r\n\r\n",
            None,
        ),
        (
            "HTTP/1.1 302 X\r\nLocation: /again\r\nSet-Cookie: a=1\r\n\r\n",
            WRONG,
        ),
        ("HTTP/1.1 200 OK\r\n\r\n<?php require 'app';", WRONG),
        ("HTTP/1.1 503 X\r\n\r\n", erroring),
        ("HTTP/1.1 404 X\r\n\r\n", missing),
        ("HTTP/1.1 401 X\r\n\r\n", None),
    ] {
        mock.change(vec![("\r", response)]);
        assert_eq!(mock.ask().await, expected, "{response}");
    }
}

#[tokio::test]
async fn a_redirect_is_followed_with_its_cookie() {
    let mock = Mock::start(vec![PAGE]).await;
    mock.learn().await.unwrap();
    mock.change(vec![
        ("Cookie: seen=1", PAGE.1),
        (
            "\r",
            "HTTP/1.1 302 X\r\nLocation: /\r\nSet-Cookie: seen=1; Path=/\r\n\r\n",
        ),
    ]);
    assert_eq!(mock.ask().await, None);
}

#[tokio::test]
async fn a_port_may_switch_to_https_but_not_fall_back() {
    let mock = Mock::start(vec![PAGE]).await;
    mock.learn().await.unwrap();
    mock.change(vec![("", "<TLS>")]);
    assert_eq!(mock.ask().await, None);
    assert!(mock.prober.proven()[0].1.starts_with("HTTPS at"));

    mock.change(vec![("", "HTTP/1.1 400 X\r\n\r\n")]);
    assert_eq!(mock.ask().await, NO_TLS);
}

#[tokio::test]
async fn an_answer_that_has_never_been_good_proves_nothing() {
    let mock = Mock::start(vec![("\r", "HTTP/1.1 500 X\r\n\r\n")]).await;
    assert_eq!((mock.learn().await, mock.ask().await), (None, None));
}

#[tokio::test]
async fn another_protocol_gets_one_line_once_or_nothing() {
    for (script, expected) in [
        (vec![("GET", "-ERR unknown\r\n")], vec!["GET / HTTP/1.1"]),
        (vec![("", "RFB 003.008\n")], vec![]),
    ] {
        let mock = Mock::start(script).await;
        assert_eq!(mock.learn().await, None);
        assert!(
            mock.visit()
                .record(|record| record.knowledge == Knowledge::Foreign)
        );
        assert_eq!(*lock(&mock.heard), expected);
    }
}

#[tokio::test]
async fn a_mail_server_must_keep_what_it_offered_and_is_sent_no_recipient() {
    let script = vec![
        ("", "220-mail.example ESMTP\r\n220 ready\r\n"),
        ("EHLO", "250-mail.example\r\n250 STARTTLS\r\n"),
        ("STARTTLS", "220 go\r\n<TLS>"),
        ("MAIL", "250 ok\r\n"),
        ("QUIT", "221 bye\r\n"),
    ];
    let mock = Mock::start(script.clone()).await;
    assert_eq!(mock.learn().await.as_deref(), Some("SMTP"));

    let suspect = Some((Source::SuspectAnswer, FailureKind::WrongAnswer));
    for (change, expected) in [
        (("", "220 another banner\r\n"), None),
        (("", "554 no service\r\n"), WRONG),
        (
            ("", "421 too many\r\n"),
            Some((Source::Probe, FailureKind::Rejected)),
        ),
        (("STARTTLS", "454 TLS not available\r\n"), NO_TLS),
        (("EHLO", "250 mail.example\r\n"), suspect),
        (("MAIL", "451 filter is down\r\n"), WRONG),
        (("MAIL", "530 log in first\r\n"), None),
    ] {
        mock.change([vec![change], script.clone()].concat());
        assert_eq!(mock.ask().await, expected, "{change:?}");
    }
    let is_harmless = |line: &String| ["EHLO", "STAR", "MAIL", "QUIT"].contains(&&line[..4]);
    assert!(lock(&mock.heard).iter().all(is_harmless));
}

#[tokio::test]
async fn an_ssh_server_that_penalizes_this_host_still_runs() {
    let rejected = Some(FailureKind::Rejected);
    for (line, expected) in [
        ("Not allowed at this time\r\n", None),
        ("Exceeded MaxStartups\r\n", rejected),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let exchange = protocols::Exchange {
            address: Address::Tcp(listener.local_addr().unwrap()),
            question: Question::new(Protocol::Ssh, false),
            usual: None,
            context: Arc::default(),
        };
        let serve = async {
            let (mut client, _) = listener.accept().await.unwrap();
            client.write_all(line.as_bytes()).await.unwrap();
        };
        let (result, ()) = tokio::join!(exchange.run(PATIENCE), serve);
        assert_eq!(result.err().map(|failure| failure.kind), expected);
    }
}

#[tokio::test]
async fn a_failed_switch_to_tls_is_found_in_each_protocol() {
    for (name, greeting, features, switch, refusal) in [
        (
            "IMAP",
            "* OK\r\n",
            ("a CAP", "* CAPABILITY STARTTLS\r\na OK\r\n"),
            ("a STARTTLS", "a OK\r\n<TLS>"),
            "* BYE\r\n",
        ),
        (
            "POP3",
            "+OK\r\n",
            ("CAPA", "+OK\r\nSTLS\r\n.\r\n"),
            ("STLS", "+OK\r\n<TLS>"),
            "-ERR\r\n",
        ),
        (
            "FTP",
            "220 FTP\r\n",
            ("FEAT", "211-All\r\n AUTH TLS\r\n211 End\r\n"),
            ("AUTH", "234 go\r\n<TLS>"),
            "431 no\r\n",
        ),
    ] {
        let mock = Mock::start(vec![("", greeting), features, switch]).await;
        assert_eq!(mock.learn().await.as_deref(), Some(name));
        assert_eq!(mock.ask().await, None, "{name}");
        mock.change(vec![(switch.0, refusal)]);
        assert_eq!(mock.ask().await, NO_TLS, "{name}");
    }
}

#[tokio::test]
async fn a_resolver_fails_once_it_cannot_answer_what_it_could() {
    const SERVFAIL: u8 = 2;
    const NXDOMAIN: u8 = 3;
    let server = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let visit = Visit {
        prober: Prober::default(),
        address: Address::Udp(server.local_addr().unwrap()),
        context: Arc::default(),
    };
    let code = Arc::new(Mutex::new(0));
    let shared = Arc::clone(&code);
    tokio::spawn(async move {
        let mut query = [0; 512];
        while let Ok((length, client)) = server.recv_from(&mut query).await {
            query[2] |= 0x80;
            query[3] = *lock(&shared);
            server.send_to(&query[..length], client).await.unwrap();
        }
    });

    Box::pin(visit.learn(Approach::Ask(Question::new(Protocol::Dns, false)))).await;
    for (next, fails) in [(NXDOMAIN, false), (SERVFAIL, true)] {
        *lock(&code) = next;
        Box::pin(visit.ask(PATIENCE)).await;
        assert_eq!(visit.record(|record| record.failure().is_some()), fails);
    }
}

#[tokio::test]
async fn a_dns_server_is_asked_over_tcp_too() {
    use tokio::io::AsyncReadExt;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let exchange = protocols::Exchange {
        address: Address::Tcp(listener.local_addr().unwrap()),
        question: Question::new(Protocol::Dns, false),
        usual: None,
        context: Arc::default(),
    };
    let serve = async {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut query = vec![0; client.read_u16().await.unwrap().into()];
        client.read_exact(&mut query).await.unwrap();
        query[2] |= 0x80;
        client.write_u16(query.len() as u16).await.unwrap();
        client.write_all(&query).await.unwrap();
    };
    assert!(tokio::join!(exchange.run(PATIENCE), serve).0.is_ok());

    // The listener is still open, but no longer accepts.
    let failure = exchange.run(PATIENCE).await.unwrap_err();
    assert_eq!(failure.kind, FailureKind::Timeout);
}

#[tokio::test]
async fn a_resolver_fails_once_only_its_cache_answers() {
    const SERVFAIL: u8 = 2;
    const NXDOMAIN: u8 = 3;
    let server = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let visit = Visit {
        prober: Prober::default(),
        address: Address::Udp(server.local_addr().unwrap()),
        context: Arc::default(),
    };
    let has_upstream = Arc::new(Mutex::new(true));
    let shared = Arc::clone(&has_upstream);
    tokio::spawn(async move {
        let mut cache = std::collections::BTreeSet::new();
        let mut query = [0; 512];
        while let Ok((length, client)) = server.recv_from(&mut query).await {
            if *lock(&shared) {
                cache.insert(query[..length].to_vec());
            }
            let is_known = cache.contains(&query[..length]);
            query[2] |= 0x80;
            query[3] = if is_known { NXDOMAIN } else { SERVFAIL };
            server.send_to(&query[..length], client).await.unwrap();
        }
    });

    Box::pin(visit.learn(Approach::Ask(Question::new(Protocol::Dns, false)))).await;
    for works in [true, false, true] {
        *lock(&has_upstream) = works;
        // The name changes with each millisecond.
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        Box::pin(visit.ask(PATIENCE)).await;
        assert_eq!(visit.record(|record| record.failure().is_none()), works);
    }
}
