//! Maps verified claims to a name and a role.

use super::claims::{GOOGLE, claim};
use super::login_failed;
use hale_api::{Code, Problem, Reply};
use hale_config::access::{OidcConfig, RoleRule};
use hale_model::access::{Role, Selector};
use hale_model::human::truncate;
use serde_json::Value;

/// The longest name, in bytes.
const MAX_NAME_BYTES: usize = 190;
/// The claims that are tried for a name, unless one is configured.
const NAME_CLAIMS: [&str; 3] = ["preferred_username", "email", "sub"];
/// The maximum length of the list of groups in a refusal.
const MAX_LISTED_BYTES: usize = 200;

#[derive(Debug)]
pub(super) struct Person {
    pub(super) name: String,
    pub(super) subject: String,
    pub(super) role: Role,
    pub(super) scope: Selector,
}

/// The claims that `[[oidc.roles]]` can match.
struct Attributes<'a> {
    groups: Vec<&'a str>,
    verified_email: Option<&'a str>,
    hosted_domain: Option<&'a str>,
}

/// Returns the claim `email_verified`, which some providers send as a string.
fn email_verified(claims: &Value) -> Option<bool> {
    let value = &claims["email_verified"];
    value.as_bool().or_else(|| value.as_str()?.parse().ok())
}

impl<'a> Attributes<'a> {
    fn of(config: &OidcConfig, claims: &'a Value) -> Self {
        let groups = match claim(claims, &config.groups_claim) {
            _ if config.groups_claim == "email" && email_verified(claims) == Some(false) => vec![],
            Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
            other => other.and_then(Value::as_str).into_iter().collect(),
        };
        let hosted_domain = claims["hd"].as_str();
        // A private Google account stays verified after its owner has lost the mailbox.
        let is_authoritative = |email: &&str| {
            config.issuer != GOOGLE || hosted_domain.is_some() || email.ends_with("@gmail.com")
        };
        let email = claims["email"].as_str().filter(is_authoritative);
        Self {
            groups,
            verified_email: email.filter(|_| email_verified(claims) == Some(true)),
            hosted_domain,
        }
    }

    fn meet(&self, rule: &RoleRule) -> bool {
        // Keycloak's paths start with a slash. The last name of a path does not identify a group.
        let is_member = |wanted: &str| {
            let mut groups = self.groups.iter();
            groups.any(|group| *group == wanted || group.strip_prefix('/') == Some(wanted))
        };
        let is_equal = |wanted: Option<&str>, actual: Option<&str>| {
            wanted.is_none_or(|wanted| actual.is_some_and(|a| a.eq_ignore_ascii_case(wanted)))
        };
        rule.group.as_deref().is_none_or(is_member)
            && is_equal(rule.email.as_deref(), self.verified_email)
            && is_equal(rule.hosted_domain.as_deref(), self.hosted_domain)
    }
}

/// Returns whether a rule needs a claim that the ID token lacks and `userinfo` may have.
pub(super) fn lacks_claims(config: &OidcConfig, claims: &Value) -> bool {
    let lacks = |name: &str| claim(claims, name).is_none();
    config.roles.iter().any(|rule| {
        (rule.group.is_some() && lacks(&config.groups_claim))
            || (rule.email.is_some() && (lacks("email") || lacks("email_verified")))
            || (rule.hosted_domain.is_some() && lacks("hd"))
    })
}

/// Returns whether the provider left the groups out, as Entra ID does above 200 of them.
pub(super) fn has_overage(config: &OidcConfig, claims: &Value) -> bool {
    let name = config.groups_claim.as_str();
    let has_groups = claims["hasgroups"] == true || claims["hasgroups"] == "true";
    claim(claims, name).is_none()
        && (claims["_claim_names"].get(name).is_some() || (name == "groups" && has_groups))
}

/// Returns the person with the highest role whose rule they meet.
pub(super) fn person(config: &OidcConfig, claims: &Value) -> Reply<Person> {
    // A comma would make one approver look like two in a list of names.
    let is_usable = |text: &&str| {
        (1..=MAX_NAME_BYTES).contains(&text.len())
            && !text.contains(|c: char| c.is_control() || c == ',')
    };
    let text = |name: &str| claim(claims, name)?.as_str().filter(is_usable);
    let is_verified = |name: &&str| *name != "email" || email_verified(claims) != Some(false);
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
    let attributes = Attributes::of(config, claims);
    let met = config.roles.iter().filter(|rule| attributes.meet(rule));
    let best = met.rev().max_by_key(|rule| rule.role);
    let best = best.ok_or_else(|| no_role(name, config, claims, &attributes))?;
    Ok(Person {
        name: format!("oidc:{name}"),
        subject: format!("{}#{subject}", config.issuer),
        role: best.role,
        scope: best.scope(),
    })
}

/// Explains a refusal by the claims that the rules ask for.
fn no_role(name: &str, config: &OidcConfig, claims: &Value, found: &Attributes<'_>) -> Problem {
    let (rules, groups_claim) = (&config.roles, &config.groups_claim);
    let mut facts = vec![];
    let mut next = "check that you used the right account, or ask an admin to check [[oidc.roles]]";
    if rules.iter().any(|rule| rule.group.is_some()) {
        facts.push(if has_overage(config, claims) {
            next = "ask an admin to use app roles with oidc.groups_claim = \"roles\", or to send \
                    only the groups that are assigned to the application";
            format!(
                "the provider left the claim `{groups_claim}` out of the token, as Entra ID does \
                 for a member of more than 200 groups (group overage)"
            )
        } else if claim(claims, groups_claim).is_none() {
            next = "ask an admin to assign you a group, or to check oidc.groups_claim and \
                    oidc.scopes; without groups, [[oidc.roles]] can match email or hosted_domain";
            format!("the provider sent no claim `{groups_claim}`")
        } else {
            let listed = truncate(&format!("{:?}", found.groups), MAX_LISTED_BYTES);
            format!("no rule matches the claim `{groups_claim}`, which has {listed}")
        });
    }
    if rules.iter().any(|rule| rule.email.is_some()) {
        facts.push(match found.verified_email {
            Some(email) => format!("no rule matches the address {email:?}"),
            None => "the provider vouches for no email address".into(),
        });
    }
    if rules.iter().any(|rule| rule.hosted_domain.is_some()) {
        facts.push(match found.hosted_domain {
            Some(domain) => format!("no rule matches the hosted domain {domain:?}"),
            None => "the account belongs to no hosted domain".into(),
        });
    }
    let message = format!("{name} has no role: {}", facts.join("; "));
    Problem::new(Code::Forbidden, message, next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn config(groups_claim: &str, roles: Value) -> OidcConfig {
        let config = json!({"issuer": GOOGLE, "client_id": "hale", "groups_claim": groups_claim, "roles": roles});
        serde_json::from_value(config).unwrap()
    }

    fn role(config: &OidcConfig, mut claims: Value) -> Option<Role> {
        claims["sub"] = json!("1");
        person(config, &claims).ok().map(|person| person.role)
    }

    #[test]
    fn the_highest_role_of_a_persons_groups_applies() {
        let roles = json!([
            {"group": "staff", "role": "viewer"},
            {"group": "sre", "role": "approver", "environments": ["staging"]},
        ]);
        let config = config("access.hale.example.roles", roles);
        let of = |groups: Value| {
            let access = json!({"hale.example": {"roles": groups}});
            let claims = json!({"sub": "1", "email": "ada@example.com", "access": access});
            person(&config, &claims)
        };
        let ada = of(json!(["staff", "sre"])).unwrap();
        assert_eq!(ada.name, "oidc:ada@example.com");
        assert_eq!(ada.subject, "https://accounts.google.com#1");
        assert_eq!(ada.role, Role::Approver);
        assert_eq!(ada.scope.to_string(), "environment staging");
        assert_eq!(of(json!("staff")).unwrap().role, Role::Viewer);
        assert_eq!(of(json!(["/sre"])).unwrap().role, Role::Approver);
        for other in ["guests", "/guests/sre", "/sre/interns"] {
            let refusal = of(json!([other])).unwrap_err();
            assert!(refusal.code == Code::Forbidden && refusal.message.contains(other));
        }
    }

    /// See <https://developers.google.com/identity/gsi/web/guides/verify-google-id-token>.
    #[test]
    fn an_address_counts_only_if_the_provider_vouches_for_it() {
        let roles = json!([
            {"hosted_domain": "example.com", "role": "viewer"},
            {"email": "bo@gmail.com", "role": "operator"},
            {"email": "Ada@example.com", "role": "admin"},
        ]);
        let config = config("groups", roles);
        let (ada, domain) = ("ada@example.com", Some("example.com"));
        for (email, verified, hd, expected) in [
            (ada, json!(true), domain, Some(Role::Admin)),
            (ada, json!("true"), domain, Some(Role::Admin)),
            (ada, json!("false"), domain, Some(Role::Viewer)),
            (ada, Value::Null, domain, Some(Role::Viewer)),
            (ada, json!(true), None, None),
            ("bo@gmail.com", json!(true), None, Some(Role::Operator)),
            (
                "eve@example.com.test",
                json!(true),
                Some("example.com.test"),
                None,
            ),
        ] {
            let claims = json!({"email": email, "email_verified": verified, "hd": hd});
            assert_eq!(role(&config, claims.clone()), expected, "{claims}");
        }
    }

    #[test]
    fn an_unverified_address_is_no_group() {
        let config = config("email", json!([{"group": "a@x", "role": "admin"}]));
        let of = |verified| role(&config, json!({"email": "a@x", "email_verified": verified}));
        assert_eq!((of(true), of(false)), (Some(Role::Admin), None));
    }
}
