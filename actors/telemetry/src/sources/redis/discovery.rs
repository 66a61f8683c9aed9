//! Finds the log file of a running Redis server.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const REDIS_TIMEOUT: Duration = Duration::from_millis(300);
const MAX_RESPONSE_BYTES: u64 = 4_096;

/// Asks Redis for its log file, which it opens only to write a line. Fails if it needs a password.
pub(crate) fn redis_logfile(address: SocketAddr) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, REDIS_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(REDIS_TIMEOUT)).ok()?;
    stream.write_all(b"CONFIG GET logfile\r\n").ok()?;
    let mut response = [0; MAX_RESPONSE_BYTES as usize];
    let length = stream.read(&mut response).ok()?;
    // `*2`, `$7`, `logfile`, `$LENGTH`, the value.
    let response = str::from_utf8(&response[..length]).ok()?;
    Some(response.strip_prefix("*2")?.lines().nth(4)?.to_owned())
}
