//! Verifies an ID token (OpenID Connect Core 3.1.3.7), and maps its claims to a name and a role.

use super::login_failed;
use crate::config::access::OidcConfig;
use hale_api::{Code, Problem, Reply};
use hale_model::access::{Role, Selector};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::Value;

/// The longest name, in bytes.
const MAX_NAME_BYTES: usize = 190;
/// The claims that are tried for a name, unless one is configured.
const NAME_CLAIMS: [&str; 3] = ["preferred_username", "email", "sub"];

#[derive(Debug)]
pub(super) struct Person {
    pub(super) name: String,
    pub(super) subject: String,
    pub(super) role: Role,
    pub(super) scope: Selector,
}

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
    validation.set_issuer(&[&config.issuer]);
    validation.set_audience(&[&config.client_id]);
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
            .is_some_and(|party| *party != *config.client_id)
        {
            return Err(login_failed("the ID token is for another client"));
        }
        return Ok(Some(claims));
    }
    Ok(None)
}

/// Returns a claim by its name, or by a path such as `realm_access.roles`.
pub(super) fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        name.split('.')
            .try_fold(claims, |value, part| value.get(part))
    })
}

/// Returns the person with the highest role that one of their groups has.
pub(super) fn person(config: &OidcConfig, claims: &Value) -> Reply<Person> {
    // A comma would make one approver look like two in a list of names.
    let is_usable = |text: &&str| {
        (1..=MAX_NAME_BYTES).contains(&text.len())
            && !text.contains(|c: char| c.is_control() || c == ',')
    };
    let text = |name: &str| claim(claims, name)?.as_str().filter(is_usable);
    let is_verified = |name: &&str| *name != "email" || claims["email_verified"] != false;
    let name = match &config.name_claim {
        Some(name) => text(name),
        None => NAME_CLAIMS.into_iter().filter(is_verified).find_map(text),
    };
    let name = name
        .ok_or_else(|| login_failed("the provider gave no usable name; check oidc.name_claim"))?;
    let subject = claims["sub"]
        .as_str()
        .filter(|sub| (1..=255).contains(&sub.len()));
    let subject = subject.ok_or_else(|| login_failed("the ID token's subject is invalid"))?;
    let groups: Vec<&str> = match claim(claims, &config.groups_claim) {
        Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
        other => other.and_then(Value::as_str).into_iter().collect(),
    };
    let mapped = config
        .roles
        .iter()
        .filter(|mapping| groups.contains(&mapping.group.as_str()));
    let best = mapped.rev().max_by_key(|mapping| mapping.role).ok_or_else(|| {
        let (count, claim) = (groups.len(), &config.groups_claim);
        Problem::new(
            Code::Forbidden,
            format!("{name} has no role: the claim `{claim}` has {count} groups, and [[oidc.roles]] maps none of them"),
            "ask an admin to map one of your groups, or to check oidc.groups_claim and oidc.scopes",
        )
    })?;
    Ok(Person {
        name: format!("oidc:{name}"),
        subject: format!("{}#{subject}", config.issuer),
        role: best.role,
        scope: best.scope(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
    use hale_model::Keypair;
    use serde_json::json;

    fn config() -> OidcConfig {
        let roles = json!([
            {"group": "staff", "role": "viewer"},
            {"group": "sre", "role": "approver", "environments": ["staging"]},
        ]);
        serde_json::from_value(json!({"issuer": "https://id.example", "client_id": "hale", "groups_claim": "realm.groups", "roles": roles})).unwrap()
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

    #[test]
    fn only_a_current_token_of_this_issuer_client_and_login_is_accepted() {
        let x = BASE64_URL_SAFE_NO_PAD.encode(Keypair::from_seed(&[1; 32]).node_id().as_bytes());
        let key =
            serde_json::from_value(json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": x}))
                .unwrap();
        let keys = [key];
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
    fn the_highest_role_of_a_persons_groups_applies() {
        let of = |groups: Value| {
            person(
                &config(),
                &json!({"sub": "1", "email": "ada@example.com", "realm": {"groups": groups}}),
            )
        };
        let ada = of(json!(["staff", "sre"])).unwrap();
        assert_eq!(
            (ada.name.as_str(), ada.subject.as_str(), ada.role),
            (
                "oidc:ada@example.com",
                "https://id.example#1",
                Role::Approver
            )
        );
        assert_eq!(ada.scope.to_string(), "environment staging");
        assert_eq!(of(json!("staff")).unwrap().role, Role::Viewer);
        assert_eq!(of(json!(["guests"])).unwrap_err().code, Code::Forbidden);
    }
}
