//! Fetches the certificate that a TLS server presents.

use hale_host::linger;
use hale_host::tls::{self, unverified};
use rustls::ClientConfig;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// MySQL's `SSLRequest`: a header, the capabilities, the packet limit, a character set and padding.
const MYSQL: &[u8] =
    b"\x20\0\0\x01\x85\xae\0\0\0\0\0\x01\x21\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
/// LDAP's `StartTLS` request (RFC 4511 section 4.14).
const LDAP: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";

/// Returns the server's own certificate, or `None` if no handshake succeeds. `starttls` names the
/// protocol that the server speaks first, if any. `client` has the certificate to present.
pub(super) async fn fetch(
    address: &str,
    name: &str,
    starttls: &str,
    client: Option<&ClientConfig>,
) -> Option<Vec<u8>> {
    let handshake = Box::pin(async {
        let mut stream = TcpStream::connect(address).await?;
        request_tls(&mut stream, starttls).await?;
        match client.cloned().map(unverified::accepting_any) {
            Some(config) => tls::connect(config, stream, name).await,
            None => unverified::connect(stream, name).await,
        }
    });
    let stream = handshake.await.ok()?;
    let certificate = stream.get_ref().1.peer_certificates()?.first()?.to_vec();
    linger::close(stream);
    Some(certificate)
}

async fn request_tls(stream: &mut TcpStream, protocol: &str) -> io::Result<()> {
    // Each request has a response. An empty request waits for the server's greeting.
    let requests: &[&[u8]] = match protocol {
        "postgres" => &[hale_host::clients::postgres::SSL_REQUEST],
        "ldap" => &[LDAP],
        "mysql" => &[b""],
        "imap" => &[b"", b"a STARTTLS\r\n"],
        "smtp" => &[b"", b"EHLO localhost\r\n", b"STARTTLS\r\n"],
        _ => &[],
    };
    let mut response = vec![0; 4096];
    for request in requests {
        stream.write_all(request).await?;
        if stream.read(&mut response).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    if protocol == "mysql" {
        stream.write_all(MYSQL).await?;
    }
    Ok(())
}
