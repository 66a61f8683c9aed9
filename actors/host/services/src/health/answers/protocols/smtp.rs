//! SMTP (RFC 5321), up to the sender.
//!
//! The probe names no recipient, because fail2ban counts a rejected one. The sender already shows
//! whether the queue has space and the mail filters run.

use super::Exchange;
use super::dialog::Dialog;
use crate::health::Failure;

/// An address literal is valid where a bare `localhost` is not.
const HELLO: &str = "EHLO [127.0.0.1]";
/// The code with which a server demands a login or TLS first (RFC 4954 section 6).
const LOGIN_REQUIRED: u16 = 530;

pub(super) async fn run(dialog: &mut Dialog, exchange: &Exchange) -> Result<(), Failure> {
    dialog.reply().await?.require_success("a connection")?;
    let features = dialog.command(HELLO).await?;
    features.require_success("EHLO")?;

    if !exchange.question.is_tls && features.offers("STARTTLS") {
        let consent = dialog.command("STARTTLS").await;
        let consent = consent.and_then(|reply| reply.require_success("STARTTLS"));
        dialog.upgrade(consent, exchange).await?;
        dialog.command(HELLO).await?.require_success("EHLO")?;
    }

    // A server that has refused this sender from the start is not asked again.
    let usually_takes = exchange.usual.as_ref().map(|usual| usual.takes_sender);
    if usually_takes == Some(false) {
        return Ok(());
    }
    let reply = dialog.command("MAIL FROM:<>").await?;
    let is_policy = reply.code == LOGIN_REQUIRED || usually_takes.is_none() && reply.code >= 500;
    if !is_policy {
        reply.require_success("a sender")?;
        dialog.answer.takes_sender = true;
    }
    Ok(())
}
