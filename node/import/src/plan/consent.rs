//! Chooses a service's setting `restart`, so that an import neither grants nor ends consent unasked.
//!
//! A failing URL, program or heartbeat is itself consent, and the setting applies to all of a
//! service's checks. A check that only alerted therefore needs `"ask"`, or must stay apart.

use crate::host::Service;
use crate::inventory::Check;
use hale_config::DecisionConfig;
use hale_executor::consent::Restart;

/// What the output says about the restarts of one service.
#[derive(Debug, Default)]
pub(super) struct Terms {
    /// The value of `restart`, if it is to be set.
    pub(super) setting: Option<&'static str>,
    /// Whether the checks that only alerted must stay apart from the service.
    pub(super) separates_alerts: bool,
    pub(super) explanation: &'static str,
}

pub(super) fn choose(service: &Service, checks: &[&Check], decision: &DecisionConfig) -> Terms {
    let restarting = Vec::from_iter(checks.iter().filter(|check| check.restarts));
    let would_consent = |check: &&Check| !check.restarts && check.target.is_consent();
    let has_alerts = checks.iter().any(would_consent);
    if restarting.is_empty() && !has_alerts {
        return Terms::default();
    }

    let opt_in = (decision.extended_repairs == Some(true)).then_some(Restart::Auto);
    let current = service.restart.or(decision.restart).or(opt_in);
    let needs_auto = service.is_store() || restarting.iter().any(|c| !c.target.is_consent());
    let terms = |setting, separates_alerts, explanation| Terms {
        setting,
        separates_alerts,
        explanation,
    };

    match current {
        Some(Restart::Auto) => terms(None, false, ALREADY_AUTO),
        Some(Restart::Ask) if service.restart.is_some() || restarting.is_empty() => {
            terms(None, false, ALREADY_ASK)
        }
        _ if service.restart.is_some() && service.is_store() => terms(None, false, STORE),
        _ if service.restart.is_some() => terms(None, true, ALREADY_CHECKS),
        _ if !restarting.is_empty() && needs_auto => terms(Some("auto"), true, AUTO),
        _ if !restarting.is_empty() => terms(Some("checks"), true, CHECKS),
        _ if service.is_store() => terms(None, false, STORE),
        _ if service.is_protected => terms(None, false, PROTECTED),
        _ if service.has_other_consent => terms(None, true, OTHER_CONSENT),
        _ => terms(Some("ask"), false, ASK),
    }
}

const ALREADY_AUTO: &str = "Your configuration already consents to its restarts, so Hale may \
    restart it when any of these checks fails, even one that only alerted.";
const ALREADY_ASK: &str = "Your configuration has `restart = \"ask\"` for it, so Hale asks before \
    it restarts the running service, whatever the source did.";
const ALREADY_CHECKS: &str = "Your configuration has `restart = \"checks\"` for it, so Hale \
    restarts it while a URL, a program or a heartbeat of it fails.";
const AUTO: &str = "`then restart` or `--restart` is your consent. A check of a port, a socket or a data \
    store cannot carry it, so \"auto\" allows a restart for every failure that Hale measures.";
const CHECKS: &str = "`then restart` or `--restart` is your consent: Hale restarts the service while \
    one of its checks fails.";
const STORE: &str = "A check is no consent for a data store, so Hale asks before it restarts the \
    running service. `restart = \"auto\"` would allow that.";
const PROTECTED: &str =
    "Hale asks before it restarts the SSH server, as it does without these checks.";
const OTHER_CONSENT: &str = "Another check or a rule already consents to some of its restarts, and \
    that stays as it is.";
const ASK: &str = "These checks only alerted, but Hale takes a failing check as consent. With \"ask\", \
    it still repairs a crash alone, and asks before any restart of the running service: for a \
    check, a hang, a restore or a service that needs it. Use \"checks\" to allow those.";
