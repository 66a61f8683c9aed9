//! The fuzz target for ID tokens, their claims and the other responses of a provider.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use super::provider::Response;
use super::{claims, device, roles};
use hale_config::access::OidcConfig;
use hale_hostile::Parser;
use hale_model::access::Role;
use jsonwebtoken::jwk::Jwk;
use serde_json::{Value, json};
use std::sync::LazyLock;

pub(crate) const PARSER: Parser = Parser {
    name: "oidc_claims",
    seeds: || {
        let claims = [
            json!({"sub": "1", "preferred_username": "ana", "realm": {"groups": ["/ops", 7]}}),
            json!({"sub": "1", "email": "Root@example.com", "email_verified": "true", "hd": "a"}),
            json!({"sub": "1", "_claim_names": {"realm.groups": "src1"}, "hasgroups": true}),
            json!({"device_code": "d", "user_code": "u", "verification_url": "a", "expires_in": "9"}),
            json!({"error": "invalid_grant", "error_description": "AADSTS70008\r\nTrace ID: 1"}),
        ];
        // The header is `{"alg":"EdDSA"}`, and the claims are `{"sub":"1"}`.
        let token = format!("eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiIxIn0.{}", "A".repeat(86));
        let texts = claims.iter().map(Value::to_string).chain([token]);
        texts.map(String::into_bytes).collect()
    },
    feed,
};

static PROVIDER: LazyLock<(OidcConfig, Jwk)> = LazyLock::new(|| {
    let config = json!({
        "issuer": "https://id.example",
        "client_id": "hale",
        "groups_claim": "realm.groups",
        "roles": [
            {"group": "ops", "role": "operator"},
            {"email": "root@example.com", "role": "admin"},
        ],
    });
    // The public key of RFC 8037, appendix A.2.
    let x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": x});
    (
        serde_json::from_value(config).unwrap(),
        serde_json::from_value(key).unwrap(),
    )
});

/// Checks that no unsigned token is accepted, and that only a verified address gives its role.
fn feed(bytes: &[u8]) {
    let (config, key) = &*PROVIDER;
    let token = String::from_utf8_lossy(bytes);
    let verified = claims::verify(config, std::slice::from_ref(key), &token, None);
    assert!(!matches!(verified, Ok(Some(_))));
    let Ok(sent) = serde_json::from_slice::<Value>(bytes) else {
        return;
    };
    let _ = (
        roles::lacks_claims(config, &sent),
        roles::has_overage(config, &sent),
    );
    if let Ok(person) = roles::person(config, &sent) {
        assert!(!person.name.contains(|c: char| c.is_control() || c == ','));
        let is_verified = sent["email_verified"] == true || sent["email_verified"] == "true";
        assert!(person.role != Role::Admin || is_verified);
    }
    let _ = device::device_login(&sent, Some("verifier"));
    let response = Response {
        status: reqwest::StatusCode::BAD_REQUEST,
        json: Ok(sent.clone()),
    };
    if let Err(problem) = response.accepted() {
        assert!(!problem.message.contains(char::is_control));
    }
    // The user info cannot vouch for an address that it does not state.
    let mut own = json!({"sub": "1", "email": "root@example.com"});
    let is_same = sent["email"] == own["email"];
    if claims::complete(&mut own, sent).is_ok() && !is_same {
        assert!(!roles::person(config, &own).is_ok_and(|person| person.role == Role::Admin));
    }
}
