//! `facts.health`: the service's health check, performed now and as its sensor performs it.

use super::{Facts, Read};
use futures_util::future::join_all;
use hale_host::text::excerpt;
use hale_host::time::timestamp;
use hale_host::{ReadError, Target};
use hale_model::Timestamp;
use hale_monitor::{Monitor, Observation, Report, Source};
use hale_services::health::configured::Check;
use hale_services::health::{Attempt, Failure, FailureKind, Probe, is_unfit};
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

/// The kind of check that stands for a failure that the monitor has inferred.
pub(super) const CLIENTS: &str = "clients";
/// The same for a failure that only the team's outside monitoring reports.
const OUTSIDE: &str = "outside";
const SENSOR_PREFIX: &str = "check ";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(2);
/// Leaves time for the facts that build on this one.
const MAX_TIMEOUT: Duration = Duration::from_secs(4);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);

/// The result of the service's health check; with several checks, of the first that fails. It is
/// absent if the service has none. A check may take its configured `timeout`, but at most 4 s.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Health {
    /// The kind of check: `http`, `https`, `tcp`, `unix` or `pid`, or `clients` if it [fails its clients](sources/clients.md),
    /// or `outside` if only [outside monitoring](sources/outside.md) shows a failure.
    pub check: &'static str,
    /// The URL, address or path that was checked.
    pub address: String,
    /// Whether the check passed.
    pub is_up: bool,
    /// Why the check cannot work as configured. Only its port was checked then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// How it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<FailureKind>,
    /// Whether the network and the kernel let a connection through, even if no response followed.
    pub is_reachable: bool,
    /// The unexpected HTTP status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The beginning of the error response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// How long the check took.
    pub latency_ms: u64,
    /// When the check began.
    #[serde(skip)]
    pub(super) began_at: Timestamp,
    /// The failure in full.
    #[serde(skip)]
    pub(super) error: Option<Failure>,
    /// Whether it timed out before the sensor would have.
    #[serde(skip)]
    pub(super) was_cut_short: bool,
}

impl Health {
    /// Returns whether only the team's outside monitoring shows the failure.
    pub fn is_outside(&self) -> bool {
        self.check == OUTSIDE
    }

    /// Returns whether it is the result of a check, and not a finding of the monitor.
    pub(super) fn is_checked(&self) -> bool {
        self.check != CLIENTS && !self.is_outside()
    }
}

/// Checks and probes the service now, and returns its monitor's report. `runtime` is what that has just said.
pub(crate) async fn examine(
    facts: &Facts,
    runtime: Option<Observation>,
) -> Result<Report, ReadError> {
    let checked = facts.health().await?.filter(|health| health.is_checked());
    let checked = checked
        .map(|health| Observation::new(Source::Check, &health.address, health.error.clone()));
    let fresh = runtime.into_iter().chain(checked).collect();
    Ok(facts.resources.monitoring.examine(facts.name(), fresh))
}

/// Performs one check.
async fn run(check: &Check, facts: &Facts) -> Result<Health, ReadError> {
    let address = check.address();
    let invalid = || ReadError::Malformed(format!("`{address}` is not an HTTP or HTTPS URL"));
    let monitored = check.monitored(&facts.resources.clients, facts.target());
    let probe = check
        .as_monitored(&facts.resources.clients, facts.target())
        .ok_or_else(invalid)?;

    let timeout = check
        .timeout_ms
        .map_or(DEFAULT_TIMEOUT, Duration::from_millis);
    let attempt = Attempt {
        timeout: timeout.min(MAX_TIMEOUT),
        reads_body: true,
    };

    let (began, began_at) = (Instant::now(), timestamp(SystemTime::now()));
    // Without a sensor, nothing knows whether the check has ever passed.
    let result = match monitored {
        Some(_) => probe.monitor(attempt).await,
        None => probe.run(attempt).await.map(|()| None),
    };

    let result = match result {
        Ok(None) => {
            let site = facts.resources.monitoring.check_site(&probe, attempt);
            Box::pin(site).await.map(|()| None)
        }
        other => other,
    };

    let (unfit, error) = (result.clone().ok().flatten(), result.err());
    let latency_ms = began.elapsed().as_millis() as u64;

    // A timeout alone does not show whether the server accepts connections.
    let failure = error.as_ref().map(|error| error.kind);
    let is_reachable = match failure {
        Some(FailureKind::Timeout) => check.passive || connects(&probe).await,
        Some(FailureKind::Refused | FailureKind::NoRoute | FailureKind::NoSocket) => false,
        _ => true,
    };

    let body = error.as_ref().and_then(|error| error.response.as_deref());
    Ok(Health {
        check: probe.kind(),
        address,
        is_up: error.is_none(),
        failure,
        is_reachable,
        status: error
            .as_ref()
            .map_or(unfit.as_ref().and_then(|u| u.status), |e| e.status),
        problem: unfit.map(|unfit| excerpt(&unfit.problem)),
        body: body.map(excerpt).filter(|body| !body.is_empty()),
        latency_ms,
        began_at,
        was_cut_short: failure == Some(FailureKind::Timeout) && timeout > MAX_TIMEOUT,
        error,
    })
}

/// Returns the addresses of the target's checks, as in [`Health::address`].
pub fn addresses(target: &Target) -> BTreeSet<String> {
    Check::all(target).iter().map(Check::address).collect()
}

/// Returns the failure that the service's clients or outside probes see, or its end. If `probes`, its addresses are
/// probed now.
async fn of_clients(facts: &Facts, probes: bool) -> Option<Health> {
    let began_at = timestamp(SystemTime::now());
    let report = match probes {
        true => Box::pin(facts.resources.monitoring.probe(facts.name())).await,
        false => facts.report(),
    };

    let outside = report.outside_fault();
    let error = (report.fault_of_clients().or(outside)).map(|finding| finding.failure.clone());
    let body = error
        .as_ref()
        .filter(|error| error.kind == FailureKind::HttpStatus);
    let body = body
        .and_then(|error| error.response.as_deref())
        .map(excerpt);

    (error.is_some() || report.has_just_recovered).then(|| Health {
        check: if outside.is_some() { OUTSIDE } else { CLIENTS },
        address: String::new(),
        is_up: error.is_none(),
        problem: None,
        failure: error.as_ref().map(|e| e.kind),
        is_reachable: true,
        status: error.as_ref().and_then(|e| e.status),
        body: body.filter(|body| !body.is_empty()),
        latency_ms: 0,
        began_at,
        error,
        was_cut_short: false,
    })
}

/// Returns the names under which a snapshot records that the target's checks have passed. `earlier`
/// are those of the previous snapshot.
pub(crate) fn ids(facts: &Facts, earlier: &BTreeSet<String>) -> BTreeSet<String> {
    let (checks, mut ids) = (Check::all(facts.target()), addresses(facts.target()));
    ids.extend(checks.iter().filter_map(|check| {
        Some(
            check
                .monitored(&facts.resources.clients, facts.target())?
                .id(),
        )
    }));

    let sensors = facts
        .resources
        .monitoring
        .read(facts.name(), Monitor::passed_sensors);
    ids.extend(sensors.iter().map(|name| sensor_id(name)));

    // After a reboot, the monitor knows nothing of a program until its first run has ended.
    let sensors = earlier.iter().filter(|id| id.starts_with(SENSOR_PREFIX));
    ids.extend(sensors.cloned());
    ids
}

/// Returns the name under which a snapshot records that a check program or a heartbeat has passed.
pub fn sensor_id(name: &str) -> String {
    format!("{SENSOR_PREFIX}{name}")
}

/// Returns whether one of the target's checks is known not to work as configured. It sends nothing.
pub(crate) fn has_unfit(facts: &Facts) -> bool {
    let checks = Check::all(facts.target());
    checks
        .iter()
        .filter_map(|check| check.monitored(&facts.resources.clients, facts.target()))
        .any(is_unfit)
}

async fn connects(probe: &Probe) -> bool {
    let Some(endpoint) = probe.endpoint() else {
        return true;
    };
    let connection = tokio::time::timeout(CONNECT_TIMEOUT, hale_host::tcp::probe(endpoint)).await;
    matches!(connection, Ok(Ok(_)))
}

pub(super) async fn read(facts: &Facts) -> Read<Health> {
    let checks = Check::all(facts.target());
    let results = join_all(checks.iter().map(|check| run(check, facts))).await;
    let results = results.into_iter().collect::<Result<Vec<_>, _>>()?;
    let all_pass = results.iter().all(|health| health.is_up);
    let clients = of_clients(facts, all_pass).await;
    Ok(results
        .into_iter()
        .chain(clients)
        .min_by_key(|health| (health.is_up, health.problem.is_none())))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    pub(in crate::facts) fn facts(settings: Value) -> Facts {
        let target = Target {
            settings: settings.as_object().unwrap().clone(),
            incident: Value::Null,
        };
        Facts::new(target, Default::default())
    }

    /// Returns the URL of a server that always sends this response.
    pub(in crate::facts) async fn serve(status: u16, body: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/health", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let _ = client.read(&mut [0; 1024]).await;
                let response = format!("HTTP/1.1 {status} X\r\n\r\n{body}");
                let _ = client.write_all(response.as_bytes()).await;
            }
        });
        url
    }

    async fn health(settings: Value) -> Health {
        read(&facts(settings)).await.unwrap().unwrap()
    }

    #[tokio::test]
    async fn the_sensors_expected_status_applies() {
        let url = serve(401, "log in\n").await;
        let failed = health(json!({"health_url": url})).await;
        assert_eq!((failed.is_up, failed.status), (false, Some(401)));
        assert_eq!(failed.body.as_deref(), Some("log in"));
        let check = json!({"http": url, "expect_status": 401});
        let configured = json!({"health_url": url, "health_checks": [check]});
        assert!(health(configured).await.is_up);
    }

    #[tokio::test]
    async fn the_failing_check_is_reported_and_a_silent_server_is_reachable() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = silent.local_addr().unwrap().to_string();
        let http = json!({"http": format!("http://{address}/"), "timeout_ms": 30});
        let found = health(json!({"health_checks": [{"tcp": address}, http]})).await;
        assert_eq!((found.check, found.is_reachable), ("http", true));
        assert_eq!(found.failure, Some(FailureKind::Timeout));
    }

    #[test]
    fn a_program_that_has_passed_stays_proven_and_a_removed_url_does_not() {
        let earlier = [sensor_id("login"), "http://127.0.0.1:1/old".to_owned()].into();
        let facts = facts(json!({"unit": "a.service"}));
        assert_eq!(ids(&facts, &earlier), [sensor_id("login")].into());
    }

    #[tokio::test]
    async fn it_needs_a_valid_check() {
        assert_eq!(read(&facts(json!({"unit": "a.service"}))).await, Ok(None));
        let error = read(&facts(json!({"health_url": "shop:80"}))).await;
        assert_eq!(
            error.unwrap_err().to_string(),
            "`shop:80` is not an HTTP or HTTPS URL"
        );
    }
}
