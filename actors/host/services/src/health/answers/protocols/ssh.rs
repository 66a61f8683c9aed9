//! SSH (RFC 4253), up to the exchange of versions.

use super::dialog::{Dialog, refusal};
use crate::health::{Failure, FailureKind};

/// The client's version, and `SSH_MSG_DISCONNECT` with reason 11, "by application". OpenSSH logs
/// an error for a client that leaves without them.
pub(super) const FAREWELL: &[u8] =
    b"SSH-2.0-hale\r\n\0\0\0\x14\x06\x01\0\0\0\x0b\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
/// OpenSSH 9.8 and later send this to an address whose logins have failed, and serve all others.
const PENALTY: &str = "Not allowed at this time";

pub(super) async fn run(dialog: &mut Dialog) -> Result<(), Failure> {
    let mut line = dialog.line().await?;

    // Other lines may precede the version. OpenSSH sends only such a line at its limit of clients.
    while !line.starts_with("SSH-") {
        let turned_away = refusal("a connection", &line).message;
        let next = dialog.line().await;
        dialog.answer.is_locked = next.is_err() && line == PENALTY;
        line = next.map_err(|_| Failure::new(FailureKind::Rejected, turned_away))?;
    }

    // Other servers, such as Gitea's, log each such connection as a failed login.
    dialog.answer.is_costly = !line.contains("OpenSSH");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_farewell_is_one_whole_packet() {
        let packet = FAREWELL.strip_prefix(b"SSH-2.0-hale\r\n").unwrap();
        assert_eq!(usize::from(packet[3]) + 4, packet.len());
        assert_eq!(packet.len() % 8, 0);
    }
}
