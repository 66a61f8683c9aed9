//! POP3 (RFC 1939), without a login.

use super::Exchange;
use super::dialog::{Dialog, refusal};
use crate::health::Failure;

pub(super) async fn run(dialog: &mut Dialog, exchange: &Exchange) -> Result<(), Failure> {
    status(dialog, "a connection").await?;

    if !exchange.question.is_tls && offers_tls(dialog).await? {
        dialog.send(b"STLS\r\n").await?;
        let consent = status(dialog, "STLS").await;
        dialog.upgrade(consent, exchange).await?;
    }
    Ok(())
}

async fn status(dialog: &mut Dialog, request: &str) -> Result<(), Failure> {
    match dialog.line().await? {
        line if line.starts_with("+OK") => Ok(()),
        line => Err(refusal(request, &line)),
    }
}

/// Reads the capabilities (RFC 2449), which a server need not list.
async fn offers_tls(dialog: &mut Dialog) -> Result<bool, Failure> {
    dialog.send(b"CAPA\r\n").await?;
    if !dialog.line().await?.starts_with("+OK") {
        return Ok(false);
    }

    let mut is_offered = false;
    loop {
        match dialog.line().await?.as_str() {
            "." => return Ok(is_offered),
            line => is_offered |= line.eq_ignore_ascii_case("STLS"),
        }
    }
}
