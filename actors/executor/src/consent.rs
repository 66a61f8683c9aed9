//! Decides whether the team has consented to the restart of a running service.
//!
//! A restart can release a kill switch, drop what a process holds in memory or begin a long warm-up.
//! No measurement reveals that, so only what the team has said counts.

use hale_host::container::{Container, Health};
use hale_model::ServiceName;
use serde::Deserialize;
use serde_json::Value;

/// The name of the setting, in `[decision]` and in a service's section.
pub const RESTART: &str = "restart";

/// The values of that setting and of the label `hale.restart`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub enum Restart {
    /// Consent is given.
    Auto,
    /// Consent is given while one of the team's checks fails.
    Checks,
    /// Consent is refused, whatever else would give it.
    Ask,
}

impl TryFrom<Value> for Restart {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value.as_str() {
            Some("auto") => Ok(Self::Auto),
            Some("checks") => Ok(Self::Checks),
            Some("ask") => Ok(Self::Ask),
            _ => Err(r#"must be "auto", "checks" or "ask""#),
        }
    }
}

impl Restart {
    fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Checks => "checks",
            Self::Ask => "ask",
        }
    }
}

/// A check that the team has written for a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TeamCheck {
    /// Its name.
    pub name: String,
    /// Whether it is a program. Otherwise it is a URL.
    pub is_program: bool,
    /// Whether its latest 2 results are outages.
    pub is_failing: bool,
}

/// What the node's configuration and ledger say about restarts of one service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Terms {
    /// The service; none for a process that belongs to no watched service.
    pub service: Option<ServiceName>,
    /// Its own setting.
    pub own: Option<Restart>,
    /// The setting in `[decision]`.
    pub default: Option<Restart>,
    /// Whether the file says `extended_repairs = true`, which release 0.13 took for consent.
    pub has_opted_in: bool,
    /// Whether the settings and the cluster's age allow the restarts that release 0.13 added.
    pub has_extended_restarts: bool,
    /// Whether the cluster is older than consent, so that its check programs were not meant as one.
    pub is_upgraded: bool,
    /// How the team has allowed the playbook itself, if it has.
    pub allowance: Option<&'static str>,
    /// The service's checks.
    pub checks: Vec<TeamCheck>,
}

/// The team's answer, with its source as a clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Consent {
    /// Hale may restart the service.
    Given(String),
    /// Hale may restart it once this check fails.
    WhenFailing(String),
    /// The team has said nothing.
    Absent,
    /// The team wants to be asked.
    Refused(String),
}

/// Returns whether the team has consented to a restart of a service now.
pub fn of(terms: &Terms, container: Option<&Container>, is_store: bool) -> Consent {
    let setting = setting(terms, container);
    let is_unset = setting.is_none();
    match (setting, terms.allowance) {
        (Some((Restart::Ask, source)), _) => return Consent::Refused(source),
        (Some((Restart::Auto, source)), _) => return Consent::Given(source),
        (_, Some(allowance)) => return Consent::Given(allowance.into()),
        (None, _) if terms.has_opted_in => {
            return Consent::Given("`[decision]` has `extended_repairs = true`".into());
        }
        _ => {}
    }

    // A check says that a data store fails, but not that its data would survive.
    if is_store {
        return Consent::Absent;
    }

    // A failing check is consent, as a liveness probe is.
    let counts = |check: &&TeamCheck| !(check.is_program && terms.is_upgraded && is_unset);
    let checks = terms.checks.iter().filter(counts);
    let checks = checks.map(|check| (format!("its check {}", check.name), check.is_failing));
    let health = container
        .map(|own| own.health)
        .filter(|h| *h != Health::None);
    let health = health.map(|h| {
        (
            "its container's health check".into(),
            h == Health::Unhealthy,
        )
    });

    // A check that fails is preferred to one that passes.
    match checks
        .chain(health)
        .min_by_key(|(_, is_failing)| !is_failing)
    {
        Some((check, true)) => Consent::Given(format!("{check} fails")),
        Some((check, false)) => Consent::WhenFailing(check),
        None => Consent::Absent,
    }
}

/// Returns the setting or label that asks for an approval of each restart, as a clause.
pub(crate) fn refusal(terms: &Terms, container: Option<&Container>) -> Option<String> {
    let (value, source) = setting(terms, container)?;
    (value == Restart::Ask).then_some(source)
}

/// Returns the setting that applies, with its source. Of the service's own two, `"ask"` wins.
fn setting(terms: &Terms, container: Option<&Container>) -> Option<(Restart, String)> {
    let in_section = |value: Restart, section: String| {
        let text = value.as_str();
        (value, format!("`{section}` has `restart = \"{text}\"`"))
    };
    let own = terms
        .own
        .map(|own| in_section(own, section(terms.service.as_ref())));

    // A label cannot be validated in advance, and a mistyped one must not allow more than was meant.
    let label = container.and_then(|own| own.restart_label.as_deref());
    let label = label.map(|text| {
        let source = format!("its container has the label `hale.restart={text}`");
        match Restart::try_from(Value::from(text)) {
            Ok(value) => (value, source),
            Err(why) => (Restart::Ask, format!("{source}, which {why}")),
        }
    });

    let own = own.into_iter().chain(label);
    own.min_by_key(|(value, _)| *value != Restart::Ask)
        .or(terms.default.map(|all| in_section(all, section(None))))
}

/// Says how to give consent for good.
pub fn advice(service: Option<&ServiceName>) -> String {
    let section = section(service);
    format!("to allow it for good, set `restart = \"auto\"` in `{section}`")
}

/// Returns the header of a service's section, or that of the default.
fn section(service: Option<&ServiceName>) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    match service.map(ServiceName::as_str) {
        Some(name) if name.chars().all(is_bare) => format!("[services.{name}]"),
        Some(name) => format!("[services.\"{name}\"]"),
        None => "[decision]".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::Restart::{Ask, Auto, Checks};
    use super::*;

    fn checked(is_program: bool, is_failing: bool) -> Terms {
        let check = TeamCheck {
            name: "login".into(),
            is_program,
            is_failing,
        };
        Terms {
            service: "shop".parse().ok(),
            checks: vec![check],
            ..Terms::default()
        }
    }

    fn labeled(label: &str) -> Container {
        Container {
            restart_label: Some(label.into()),
            ..Container::default()
        }
    }

    fn is_given(terms: &Terms, container: Option<&Container>) -> bool {
        matches!(of(terms, container, false), Consent::Given(_))
    }

    #[test]
    fn a_check_is_consent_only_while_it_fails_and_never_for_a_store() {
        let failing = Consent::Given("its check login fails".into());
        let passing = Consent::WhenFailing("its check login".into());
        assert_eq!(of(&Terms::default(), None, false), Consent::Absent);
        assert_eq!(of(&checked(true, true), None, false), failing);
        assert_eq!(of(&checked(true, false), None, false), passing);
        assert_eq!(of(&checked(false, true), None, true), Consent::Absent);

        let unhealthy = Container {
            health: Health::Unhealthy,
            ..Container::default()
        };
        assert!(is_given(&checked(true, false), Some(&unhealthy)));
        assert_eq!(
            of(&Terms::default(), Some(&unhealthy), true),
            Consent::Absent
        );
    }

    #[test]
    fn after_an_upgrade_a_url_is_consent_and_a_program_needs_the_setting() {
        let upgraded = |is_program, default| Terms {
            is_upgraded: true,
            default,
            ..checked(is_program, true)
        };
        assert!(is_given(&upgraded(false, None), None));
        assert_eq!(of(&upgraded(true, None), None, false), Consent::Absent);
        assert!(is_given(&upgraded(true, Some(Checks)), None));
    }

    #[test]
    fn ask_overrides_every_other_kind_of_consent() {
        let willing = Terms {
            has_opted_in: true,
            allowance: Some("a rule allows it"),
            ..checked(false, true)
        };
        let (auto, ask, mistyped) = (labeled("auto"), labeled("ask"), labeled("always"));
        for (own, default, container) in [
            (Some(Ask), Some(Auto), None),
            (None, Some(Ask), None),
            (Some(Ask), None, Some(&auto)),
            (Some(Auto), None, Some(&ask)),
            (None, Some(Auto), Some(&mistyped)),
        ] {
            let terms = Terms {
                own,
                default,
                ..willing.clone()
            };
            let consent = of(&terms, container, false);
            assert!(matches!(consent, Consent::Refused(_)), "{consent:?}");
        }
    }

    #[test]
    fn a_services_own_setting_replaces_the_default() {
        let terms = |own, default| Terms {
            service: "shop@eu".parse().ok(),
            own,
            default,
            has_opted_in: true,
            ..Terms::default()
        };
        let source = "`[services.\"shop@eu\"]` has `restart = \"auto\"`";
        let consent = of(&terms(Some(Auto), Some(Ask)), None, true);
        assert_eq!(consent, Consent::Given(source.into()));
        assert!(is_given(&terms(None, Some(Ask)), Some(&labeled("auto"))));
        assert!(is_given(&terms(None, None), None));
        assert!(!is_given(&terms(Some(Checks), Some(Auto)), None));
    }
}
