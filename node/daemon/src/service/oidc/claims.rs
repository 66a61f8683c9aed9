//! Verifies an ID token (OpenID Connect Core 3.1.3.7), and reads its claims.

use super::login_failed;
use hale_api::Reply;
use hale_config::access::OidcConfig;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::Value;

/// Google's issuer, which its tokens may also state without the scheme.
pub(super) const GOOGLE: &str = "https://accounts.google.com";

/// Returns a token's claims, or `None` if none of the keys signed it.
pub(super) fn verify(
    config: &OidcConfig,
    keys: &[Jwk],
    token: &str,
    nonce: Option<&str>,
) -> Reply<Option<Value>> {
    let header = jsonwebtoken::decode_header(token)
        .map_err(|_| login_failed("the ID token is malformed or unsigned"))?;
    // With a shared secret, anyone who knows the client secret could issue tokens.
    if matches!(
        header.alg,
        Algorithm::HS256 | Algorithm::HS384 | Algorithm::HS512
    ) {
        return Err(login_failed(
            "the ID token is signed with a shared secret; configure RS256 or ES256",
        ));
    }
    let mut validation = Validation::new(header.alg);
    match config.issuer.as_str() {
        GOOGLE => validation.set_issuer(&[GOOGLE, GOOGLE.trim_start_matches("https://")]),
        issuer => validation.set_issuer(&[issuer]),
    }
    let mut clients = vec![config.client_id.as_str()];
    // Only a browser's login has a nonce.
    clients.extend(nonce.is_none().then(|| config.device_client().id));
    validation.set_audience(&clients);
    validation.set_required_spec_claims(&["iss", "aud", "exp", "sub"]);
    validation.validate_nbf = true;
    let candidates = keys
        .iter()
        .filter(|key| header.kid.is_none() || key.common.key_id == header.kid);
    for key in candidates.filter_map(|key| DecodingKey::from_jwk(key).ok()) {
        let claims = match jsonwebtoken::decode::<Value>(token, &key, &validation) {
            Ok(decoded) => decoded.claims,
            Err(error) => {
                let why = match error.kind() {
                    ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => {
                        "has expired or is not valid yet; check the clocks"
                    }
                    ErrorKind::InvalidIssuer => "is from another issuer",
                    ErrorKind::InvalidAudience => "is for another client",
                    ErrorKind::MissingRequiredClaim(_) => {
                        "lacks one of the claims iss, aud, exp and sub"
                    }
                    _ => continue,
                };
                return Err(login_failed(format!("the ID token {why}")));
            }
        };
        if nonce.is_some_and(|nonce| claims["nonce"] != nonce) {
            return Err(login_failed("the ID token is from another login"));
        }
        if claims
            .get("azp")
            .is_some_and(|party| !clients.iter().any(|id| *party == *id))
        {
            return Err(login_failed("the ID token is for another client"));
        }
        return Ok(Some(claims));
    }
    Ok(None)
}

/// Returns a claim by its name, or by a path such as `realm_access.roles`. The names on a path may
/// contain dots, as the client IDs in Keycloak's `resource_access` do.
pub(super) fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        name.match_indices('.')
            .find_map(|(at, _)| claim(claims.get(&name[..at])?, &name[at + 1..]))
    })
}

/// Adds the claims from `userinfo` that the ID token lacks.
pub(super) fn complete(claims: &mut Value, userinfo: Value) -> Reply<()> {
    if userinfo["sub"] != claims["sub"] {
        return Err(login_failed(
            "the access token is for another person than the ID token",
        ));
    }
    if let (Value::Object(claims), Value::Object(mut more)) = (claims, userinfo) {
        // `email_verified` applies only to the address that came with it.
        if !claims.contains_key("email") {
            claims.remove("email_verified");
        } else if claims.get("email") != more.get("email") {
            more.remove("email_verified");
        }
        for (name, value) in more {
            claims.entry(name).or_insert(value);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
    use hale_model::Keypair;
    use serde_json::json;

    fn config() -> OidcConfig {
        serde_json::from_value(json!({"issuer": "https://id.example", "client_id": "hale", "device": {"client_id": "cli"}})).unwrap()
    }

    fn token(signer: u8, algorithm: &str, claims: &Value) -> String {
        let encode = |value: &Value| BASE64_URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!(
            "{}.{}",
            encode(&json!({"alg": algorithm, "kid": "k"})),
            encode(claims)
        );
        let signature = Keypair::from_seed(&[signer; 32]).sign(signed.as_bytes());
        format!(
            "{signed}.{}",
            BASE64_URL_SAFE_NO_PAD.encode(signature.as_bytes())
        )
    }

    fn keys() -> [Jwk; 1] {
        let x = BASE64_URL_SAFE_NO_PAD.encode(Keypair::from_seed(&[1; 32]).node_id().as_bytes());
        [
            serde_json::from_value(json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": x}))
                .unwrap(),
        ]
    }

    #[test]
    fn only_a_current_token_of_this_issuer_client_and_login_is_accepted() {
        let keys = keys();
        let check =
            |token: String| verify(&config(), &keys, &token, Some("n")).map_err(|e| e.message);
        let good = json!({"iss": "https://id.example", "aud": ["hale"], "sub": "1", "exp": 1u64 << 40, "nonce": "n"});
        assert_eq!(check(token(1, "EdDSA", &good)), Ok(Some(good.clone())));
        assert_eq!(check(token(2, "EdDSA", &good)), Ok(None));
        assert_eq!(check(token(1, "RS256", &good)), Ok(None));
        assert!(
            check(token(1, "none", &good)).is_err() && check(token(1, "HS256", &good)).is_err()
        );
        for (name, value, why) in [
            ("iss", json!("https://id.example/"), "another issuer"),
            ("aud", json!("other"), "another client"),
            ("iss", json!("id.example"), "another issuer"),
            ("iss", json!("accounts.google.com"), "another issuer"),
            ("aud", json!("cli"), "another client"),
            ("azp", json!("other"), "another client"),
            ("exp", json!(1000), "has expired"),
            ("nonce", json!("m"), "another login"),
        ] {
            let mut claims = good.clone();
            claims[name] = value;
            assert!(
                check(token(1, "EdDSA", &claims)).unwrap_err().contains(why),
                "{name}"
            );
        }
    }

    #[test]
    fn a_device_login_may_be_for_the_device_client() {
        let is_accepted = |audience: &str, party: &str| {
            let claims = json!({"iss": "https://id.example", "aud": audience, "azp": party, "sub": "1", "exp": 1u64 << 40});
            verify(&config(), &keys(), &token(1, "EdDSA", &claims), None).is_ok_and(|c| c.is_some())
        };
        assert!(is_accepted("cli", "cli") && is_accepted("hale", "hale"));
        assert!(!is_accepted("other", "cli") && !is_accepted("cli", "other"));
    }

    /// See <https://developers.google.com/identity/gsi/web/guides/verify-google-id-token>.
    #[test]
    fn google_states_its_issuer_in_two_forms() {
        let mut config = config();
        config.issuer = GOOGLE.into();
        let is_accepted = |issuer: &str| {
            let claims = json!({"iss": issuer, "aud": "hale", "sub": "1", "exp": 1u64 << 40});
            verify(&config, &keys(), &token(1, "EdDSA", &claims), None).is_ok_and(|c| c.is_some())
        };
        assert!(is_accepted(GOOGLE) && is_accepted("accounts.google.com"));
        assert!(!is_accepted("http://accounts.google.com"));
    }

    #[test]
    fn userinfo_verifies_only_its_own_address() {
        let is_verified = |mut claims: Value, userinfo: Value| {
            complete(&mut claims, userinfo).unwrap();
            claims["email_verified"] == true
        };
        let verified = json!({"email": "a@x", "email_verified": true});
        assert!(is_verified(json!({"email": "a@x"}), verified.clone()));
        assert!(!is_verified(json!({"email": "b@x"}), verified));
        assert!(!is_verified(
            json!({"email_verified": true}),
            json!({"email": "b@x"})
        ));
    }
}
