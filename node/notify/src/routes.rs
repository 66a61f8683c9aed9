//! Selects the receivers of a notice.

use crate::notifiers::pagerduty;
use hale_model::notify::{Notice, Receiver};
use hale_model::{ServiceName, Severity, Urgency};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The outcomes that a route can match.
pub(crate) const OUTCOMES: [&str; 13] = [
    "success",
    "approval_required",
    "escalated",
    "aborted",
    "rolled_back",
    "failed",
    "abandoned",
    "expired",
    "would_have_run",
    "recurring",
    "circuit_breaker",
    "update",
    "digest",
];
/// The outcomes that no page has.
const QUIET_OUTCOMES: [&str; 2] = ["success", "digest"];

/// A `[[notify.routes]]` entry. Every condition must hold, and an empty one always does.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Route {
    /// The names of the receivers.
    pub(crate) to: Vec<String>,
    #[serde(default)]
    severity: Vec<Severity>,
    #[serde(default)]
    urgency: Vec<Urgency>,
    #[serde(default)]
    pub(crate) outcome: Vec<String>,
    #[serde(default)]
    service: Vec<ServiceName>,
    #[serde(default)]
    tags: BTreeMap<String, String>,
}

impl Route {
    fn matches(&self, notice: &Notice) -> bool {
        fn allows<T>(values: &[T], is_match: impl Fn(&T) -> bool) -> bool {
            values.is_empty() || values.iter().any(is_match)
        }
        allows(&self.severity, |severity| *severity == notice.severity)
            && allows(&self.urgency, |urgency| *urgency == notice.urgency())
            && allows(&self.outcome, |outcome| outcome == notice.kind.outcome())
            && allows(&self.service, |s| {
                notice.service.iter().any(|own| s.selects(own))
            })
            && self.tags.iter().all(|(k, v)| notice.tags.get(k) == Some(v))
    }
}

/// Returns whether the routes let any page of a host with these tags reach a receiver.
pub(crate) fn admits_pages(routes: &[Route], name: &str, tags: &BTreeMap<String, String>) -> bool {
    let admits = |route: &Route| {
        (route.urgency.is_empty() || route.urgency.contains(&Urgency::Page))
            && route.tags.iter().all(|(k, v)| tags.get(k) == Some(v))
            && (route.outcome.is_empty()
                || route
                    .outcome
                    .iter()
                    .any(|o| !QUIET_OUTCOMES.contains(&o.as_str())))
    };
    let names = |route: &&Route| route.to.iter().any(|to| to == name);
    let mut own = routes.iter().filter(names).peekable();
    own.peek().is_none() || own.any(admits)
}

/// Returns those of the receivers that get a notice.
pub(crate) fn route<'a>(
    routes: &[Route],
    receivers: impl IntoIterator<Item = &'a Receiver>,
    notice: &Notice,
) -> Vec<Receiver> {
    let selected = receivers.into_iter().filter(|receiver| {
        let is_wanted = match notice.kind.opens() {
            _ if notice.key.starts_with(hale_model::risk::KEY_PREFIX) => !receiver.is_pager(),
            _ if !receiver.is_pager() || notice.detail.delivery.every_anomaly => true,
            true => notice.is_page(),
            false => names_outcome(routes, receiver, notice),
        };
        is_wanted
            && (!receiver.is_pager() || pagerduty::accepts(&notice.kind))
            && selects(routes, receiver, notice)
    });
    selected.cloned().collect()
}

/// Returns whether a receiver gets a notice. One that no route names gets every notice.
fn selects(routes: &[Route], receiver: &Receiver, notice: &Notice) -> bool {
    let names = |route: &&Route| route.to.iter().any(|to| to == receiver.name());
    let mut own = routes.iter().filter(names).peekable();
    own.peek().is_none() || own.any(|route| route.matches(notice))
}

/// Returns whether a route selects a notice for a receiver by its outcome.
fn names_outcome(routes: &[Route], receiver: &Receiver, notice: &Notice) -> bool {
    routes.iter().any(|route| {
        let is_own = route.to.iter().any(|to| to == receiver.name());
        is_own && !route.outcome.is_empty() && route.matches(notice)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notifiers::tests::notice;
    use hale_model::notify::NoticeKind;
    use serde_json::json;

    #[test]
    fn a_route_needs_all_of_its_conditions_and_a_receiver_any_of_its_routes() {
        let check = |conditions: serde_json::Value, expected| {
            let mut routes = conditions;
            for route in routes.as_array_mut().unwrap() {
                route["to"] = json!(["slack.ops"]);
            }
            let routes: Vec<Route> = serde_json::from_value(routes).unwrap();
            let raised = notice(NoticeKind::Raised, 1);
            let gets = |name: &str| selects(&routes, &Receiver(name.into()), &raised);
            assert_eq!(gets("slack.ops"), expected, "{routes:?}");
            assert!(gets("slack.unnamed"));
        };
        check(json!([{"severity": ["warning", "critical"]}]), true);
        check(json!([{"severity": ["info"]}]), false);
        check(json!([{"urgency": ["page"]}]), true);
        check(json!([{"urgency": ["notice", "none"]}]), false);
        check(json!([{"outcome": ["escalated"]}]), true);
        check(json!([{"outcome": ["success"]}]), false);
        check(json!([{"service": ["shop"], "tags": {"team": "a"}}]), true);
        check(json!([{"service": ["shop"], "tags": {"team": "b"}}]), false);
        check(json!([{"service": ["shop.socket"]}]), true);
        check(json!([{"service": ["db"], "tags": {"team": "a"}}]), false);
        check(json!([{"service": ["db"]}, {"tags": {"team": "a"}}]), true);
    }
}
