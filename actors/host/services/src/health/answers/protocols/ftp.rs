//! FTP (RFC 959), without a login.

use super::Exchange;
use super::dialog::Dialog;
use crate::health::Failure;

pub(super) async fn run(dialog: &mut Dialog, exchange: &Exchange) -> Result<(), Failure> {
    dialog.reply().await?.require_success("a connection")?;

    // A server need not list its features (RFC 2389).
    if !exchange.question.is_tls && dialog.command("FEAT").await?.offers("AUTH TLS") {
        let consent = dialog.command("AUTH TLS").await;
        let consent = consent.and_then(|reply| reply.require_success("AUTH TLS"));
        dialog.upgrade(consent, exchange).await?;
    }
    Ok(())
}
