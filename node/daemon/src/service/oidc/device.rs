//! The device flow (RFC 8628), and the ways in which providers differ in it.

use super::provider::{Credentials, Provider, Response, challenge, tokens, unavailable};
use hale_api::console::new_secret;
use hale_api::identity::{DeviceLogin, ExchangeRequest};
use hale_api::{Problem, Reply};
use hale_config::access::ClientAuth;
use serde_json::Value;

/// Marks a device code that has the PKCE verifier and a dot before the code of the provider. The
/// caller keeps both, so that it can poll any node.
const PKCE_PREFIX: &str = "hale-pkce.";

pub(super) enum Poll {
    Pending,
    SlowDown,
    Confirmed(ExchangeRequest),
}

impl Provider<'_> {
    /// Returns the device client. One that is registered for this flow alone sends its secret in
    /// the first way that the provider lists: Google documents only that one for devices.
    fn device_credentials(&self) -> Reply<Credentials<'_>> {
        let mut client = self.config.device_client();
        if self.config.device.is_some() && client.auth.is_none() {
            let listed = &self.metadata().token_endpoint_auth_methods_supported;
            client.auth = listed.iter().flatten().find_map(|way| match way.as_str() {
                "client_secret_basic" => Some(ClientAuth::Basic),
                "client_secret_post" => Some(ClientAuth::Post),
                _ => None,
            });
        }
        self.credentials(client)
    }

    /// Returns whether to use PKCE, in the order of the attempts. Metadata does not state whether
    /// a provider requires or rejects it in this flow, for which no specification defines it.
    fn pkce_choices(&self) -> Vec<bool> {
        let methods = &self.metadata().code_challenge_methods_supported;
        let is_listed = methods.iter().flatten().any(|method| method == "S256");
        match self.config.device.as_ref().and_then(|device| device.pkce) {
            Some(configured) => vec![configured],
            None => vec![is_listed, !is_listed],
        }
    }

    pub(crate) async fn start_device_login(&self) -> Reply<DeviceLogin> {
        let Some(url) = &self.metadata().device_authorization_endpoint else {
            return Err(Problem::refused(
                "the OIDC provider does not offer the device flow",
                "enable it for Hale's client, or use a token from `hale user add`",
            ));
        };
        let (client, scope, verifier) = (self.device_credentials()?, self.scope(), new_secret()?);
        let challenge = challenge(&verifier);
        // Some providers need `client_id` in this request even beside the header.
        let id_choices = match client.secret {
            Some((ClientAuth::Basic, _)) => vec![false, true],
            _ => vec![false],
        };
        let mut refusal = None;
        for has_pkce in self.pkce_choices() {
            for repeats_id in id_choices.clone() {
                let mut form = vec![("scope", scope.as_str())];
                form.extend(repeats_id.then_some(("client_id", client.id)));
                if has_pkce {
                    form.push(("code_challenge", challenge.as_str()));
                    form.push(("code_challenge_method", "S256"));
                }
                let response = self.post(url, &client, &form).await?;
                let blames_request = matches!(response.status.as_u16(), 400 | 401);
                match advised(response, Response::accepted) {
                    Ok(json) => return device_login(&json, has_pkce.then_some(verifier.as_str())),
                    Err(problem) if blames_request => refusal = refusal.or(Some(problem)),
                    Err(problem) => return Err(problem),
                }
            }
        }
        Err(refusal.unwrap_or_else(|| unavailable("it refused the device login")))
    }

    pub(super) async fn poll(&self, device_code: &str) -> Reply<Poll> {
        let wrapped = device_code.strip_prefix(PKCE_PREFIX);
        let (verifier, code) = match wrapped.and_then(|rest| rest.split_once('.')) {
            Some((verifier, code)) => (Some(verifier), code),
            None => (None, device_code),
        };
        let (url, client) = (&self.metadata().token_endpoint, self.device_credentials()?);
        let mut form = vec![
            ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
            ("device_code", code),
        ];
        form.extend(verifier.map(|verifier| ("code_verifier", verifier)));
        let response = self.post(url, &client, &form).await?;
        // A provider that ignored the challenge may reject the verifier as a downgrade.
        let may_drop_verifier = verifier.is_some()
            && self.pkce_choices().contains(&false)
            && matches!(response.error(), Some("invalid_grant" | "invalid_request"));
        let result = advised(response, state);
        if may_drop_verifier {
            form.pop();
            return state(self.post(url, &client, &form).await?).or(result);
        }
        result
    }
}

/// Reads the response to a poll. Its status is ignored, because Google uses 428 and 403.
fn state(response: Response) -> Reply<Poll> {
    match response.error() {
        Some("authorization_pending") => Ok(Poll::Pending),
        Some("slow_down") => Ok(Poll::SlowDown),
        _ => tokens(response, None).map(Poll::Confirmed),
    }
}

/// Reads a response, and names the remedy if the provider rejects the client.
fn advised<T>(response: Response, read: fn(Response) -> Reply<T>) -> Reply<T> {
    let blames_client = matches!(
        response.error(),
        Some("invalid_client" | "unauthorized_client")
    );
    read(response).map_err(|problem| match blames_client {
        true => Problem {
            next:
                "ask an admin to check [oidc.device]; Okta, Google and Entra ID do not allow the \
                   device flow with a web application's credentials"
                    .into(),
            ..problem
        },
        false => problem,
    })
}

/// Parses a device authorization response. Google names the page `verification_url`, and Entra
/// ID's first version sends numbers as strings.
pub(super) fn device_login(json: &Value, verifier: Option<&str>) -> Reply<DeviceLogin> {
    let text = |name: &str| json[name].as_str().map(str::to_owned);
    let number = |name: &str| json[name].as_u64().or_else(|| text(name)?.parse().ok());
    let missing = |name: &str| unavailable(format!("its response has no valid {name}"));
    let code = text("device_code").ok_or_else(|| missing("device_code"))?;
    Ok(DeviceLogin {
        device_code: match verifier {
            Some(verifier) => format!("{PKCE_PREFIX}{verifier}.{code}"),
            None => code,
        },
        user_code: text("user_code").ok_or_else(|| missing("user_code"))?,
        verification_uri: text("verification_uri")
            .or_else(|| text("verification_url"))
            .ok_or_else(|| missing("verification_uri"))?,
        verification_uri_complete: text("verification_uri_complete"),
        expires_in: number("expires_in").ok_or_else(|| missing("expires_in"))?,
        interval: number("interval"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_response_may_name_the_page_twice_and_quote_its_numbers() {
        let mut json = json!({"device_code": "d", "user_code": "u", "verification_uri": "a",
            "verification_url": "a", "expires_in": "900", "interval": "5"});
        let login = device_login(&json, None).unwrap();
        assert_eq!((login.expires_in, login.interval), (900, Some(5)));
        json["expires_in"] = json!(-1);
        let problem = device_login(&json, None).err().unwrap();
        assert!(problem.message.ends_with("no valid expires_in"));
    }
}
