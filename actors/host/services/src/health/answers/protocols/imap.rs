//! IMAP (RFC 9051), without a login.

use super::Exchange;
use super::dialog::{Dialog, refusal};
use crate::health::Failure;

pub(super) const FAREWELL: &[u8] = b"z LOGOUT\r\n";

pub(super) async fn run(dialog: &mut Dialog, exchange: &Exchange) -> Result<(), Failure> {
    let greeting = dialog.line().await?;
    if !greeting.starts_with("* OK") && !greeting.starts_with("* PREAUTH") {
        return Err(refusal("a connection", &greeting));
    }

    // Dovecot greets at once, but completes a command only when its authentication process runs.
    let features = command(dialog, "CAPABILITY").await?;
    if !exchange.question.is_tls && features.to_ascii_uppercase().contains(" STARTTLS") {
        let consent = command(dialog, "STARTTLS").await.map(drop);
        dialog.upgrade(consent, exchange).await?;
    }
    Ok(())
}

/// Sends a command, and returns the untagged responses.
async fn command(dialog: &mut Dialog, name: &str) -> Result<String, Failure> {
    dialog.send(format!("a {name}\r\n").as_bytes()).await?;

    let mut untagged = String::new();
    loop {
        let line = dialog.line().await?;
        if line.starts_with("a OK") {
            return Ok(untagged);
        } else if line.starts_with("a ") || line.starts_with("* BYE") {
            return Err(refusal(name, &line));
        }
        untagged.push_str(&line);
    }
}
