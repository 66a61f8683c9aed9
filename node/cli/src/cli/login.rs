//! `hale login`, `hale logout` and `hale whoami`.

use super::out::Out;
use super::saved_login::SavedLogin;
use super::user::print_identity;
use super::{CliError, Client, Exit, Globals};
use clap::Args;
use hale_api::identity::{DeviceLogin, DevicePoll, DevicePollRequest, Empty, Identity, NewUser};
use hale_support::text;
use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The default interval between polls, and its increment (RFC 8628 section 3.5).
const POLL_SECONDS: u64 = 5;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale login --addr https://hale.example.com:7117

Prints a link and a code to confirm in a browser. The session is saved in ~/.config/hale/login.json,
and later commands use it unless they are given a token, a data directory or another address.")]
pub(crate) struct LoginArgs {}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  hale logout")]
pub(crate) struct LogoutArgs {}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  hale whoami\n  hale whoami --json | jq -r .role")]
pub(crate) struct WhoamiArgs {}

pub(super) async fn login(globals: &Globals, out: &Out) -> Exit {
    let (client, mut saved) = Client::anonymous(globals)?;
    let device: DeviceLogin = client.post("/v1/login/device", &Empty {}).await?;
    let link = device
        .verification_uri_complete
        .as_ref()
        .unwrap_or(&device.verification_uri);
    let (link, code) = (text::one_line(link), text::one_line(&device.user_code));
    // On standard error, so that it is visible with --json too.
    let _ = writeln!(std::io::stderr(), "Open {link} and confirm the code {code}");
    let session = wait_for_session(&client, device).await?;
    saved.token.clone_from(&session.token);
    saved.save()?;
    out.value(&session)?;
    print_identity("Logged in as", &session.user.identity, out)?;
    Ok(ExitCode::SUCCESS)
}

async fn wait_for_session(client: &Client, device: DeviceLogin) -> Result<NewUser, CliError> {
    let (started, mut seconds) = (
        Instant::now(),
        device.interval.unwrap_or(POLL_SECONDS).clamp(1, 60),
    );
    let request = DevicePollRequest {
        device_code: device.device_code,
    };
    while started.elapsed().as_secs() < device.expires_in {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let poll: DevicePoll = client.post("/v1/login/device/poll", &request).await?;
        match poll.session {
            Some(session) => return Ok(session),
            None if poll.slow_down => seconds += POLL_SECONDS,
            None => {}
        }
    }
    let expired = "the code expired before it was confirmed";
    Err(CliError::failure(expired, "run `hale login` again"))
}

pub(super) async fn logout(out: &Out) -> Exit {
    let saved = SavedLogin::load()?;
    let was_logged_in = saved.is_some();
    if let Some(saved) = saved {
        SavedLogin::delete()?;
        match Client::of(&saved)?
            .post::<Identity>("/v1/logout", &Empty {})
            .await
        {
            Ok(_) | Err(CliError::Api { status: 401, .. }) => {}
            Err(error) => out.warn(&format!(
                "the session stays valid until it expires: {error}"
            )),
        }
    }
    out.value(&serde_json::json!({ "logged_out": was_logged_in }))?;
    out.line(match was_logged_in {
        true => "Logged out",
        false => "Not logged in",
    })?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn whoami(client: &Client, out: &Out) -> Exit {
    let identity: Identity = client.get("/v1/whoami").await?;
    out.value(&identity)?;
    print_identity("You are", &identity, out)?;
    Ok(ExitCode::SUCCESS)
}
