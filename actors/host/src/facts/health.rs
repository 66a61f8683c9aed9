//! `facts.health`: the service's health check, performed now and as its sensor performs it.

use super::log::timestamp;
use super::text::excerpt;
use super::{Facts, Read, Target};
use crate::health::{Attempt, Failure, FailureKind, Probe, Request, Server, answers, is_unfit};
use crate::manager::Managed;
use crate::{ReadError, served};
use futures_util::future::join_all;
use hale_model::Timestamp;
use hale_model::products::Protocol;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

/// The kind of check that stands for a finding of [`crate::served`].
pub(super) const CLIENTS: &str = "clients";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(2);
/// Leaves time for the facts that build on this one.
const MAX_TIMEOUT: Duration = Duration::from_secs(4);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);

/// The result of the service's health check; with several checks, of the first that fails. It is
/// absent if the service has none. A check may take its configured `timeout`, but at most 4 s.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Health {
    /// The kind of check: `http`, `https`, `tcp`, `unix` or `pid`, or `clients` if it [fails its clients](sources/clients.md).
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
    /// Describes how the check failed, if it did.
    pub(crate) fn error_message(&self) -> Option<&str> {
        self.error.as_ref().map(|error| error.message.as_str())
    }
}

/// An entry of the setting `health_checks`, which the node fills from `[[telemetry.health]]`.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct Check {
    http: Option<String>,
    tcp: Option<String>,
    speaks: Option<Protocol>,
    passive: bool,
    learn: bool,
    program: bool,
    #[serde(skip)]
    service: String,
    #[serde(skip)]
    owner: Option<Managed>,
    unix: Option<PathBuf>,
    pid_file: Option<PathBuf>,
    #[serde(skip)]
    unit: Option<String>,
    expect_status: Option<u16>,
    timeout_ms: Option<u64>,
    /// How many earlier checks of the service have the same URL, as those of virtual hosts do.
    #[serde(skip)]
    position: usize,
}

impl Check {
    /// Returns the target's checks. A `health_url` that no sensor checks comes first.
    pub(super) fn all(target: &Target) -> Vec<Self> {
        let configured = target.settings.get("health_checks");
        let configured = configured.and_then(|checks| Vec::<Self>::deserialize(checks).ok());
        let mut checks = configured.unwrap_or_default();
        let http = target.text("health_url").map(str::to_owned);
        let pid_file = target.text("pid_file").map(PathBuf::from);
        let mut implied = Self::default();
        if http.is_some() && checks.iter().all(|check| check.http != http) {
            implied.http = http;
            checks.insert(0, implied);
        } else if checks.is_empty() && pid_file.is_some() {
            implied.pid_file = pid_file;
            checks.push(implied);
        }
        let mut urls: Vec<Option<String>> = vec![];
        for check in &mut checks {
            check.position = urls.iter().filter(|url| **url == check.http).count();
            urls.push(check.http.clone());
            check.service = target.text("name").unwrap_or_default().into();
            check.owner = Managed::with_manager(target);
            check.unit = target.text("unit").map(str::to_owned);
        }
        checks
    }

    pub(super) fn probe(&self) -> Option<Probe> {
        if self.passive {
            return Some(Probe::Passive(Server {
                service: self.service.clone(),
                address: self.tcp.as_ref()?.parse().ok()?,
                owner: self.owner.clone(),
                learns: self.learn,
            }));
        }
        if self.program {
            return self.owner.clone().map(Probe::Program);
        }
        let http = self
            .http
            .as_deref()
            .and_then(Request::new)
            .map(|mut request| {
                request.options.expect_status = self.expect_status;
                Probe::Http(Box::new(request))
            });
        http.or_else(|| Some(Probe::Tcp(self.tcp.clone()?, self.speaks)))
            .or_else(|| self.unix.clone().map(Probe::Unix))
            .or_else(|| Some(Probe::PidFile(self.pid_file.clone()?, self.unit.clone())))
    }

    fn address(&self) -> String {
        let path = self.unix.as_ref().or(self.pid_file.as_ref());
        let path = path.and_then(|path| path.to_str());
        let address = self.http.as_deref().or(self.tcp.as_deref()).or(path);
        excerpt(
            address
                .or(self.owner.as_ref().map(Managed::name))
                .unwrap_or_default(),
        )
    }

    /// Returns the request that a sensor sends for this check.
    fn monitored<'a>(&self, facts: &'a Facts) -> Option<&'a Request> {
        let all = facts
            .clients
            .http_checks(facts.target(), self.http.as_deref()?);
        all.get(self.position).copied()
    }

    /// Returns the probe with the options of its sensor, if it has one.
    pub(super) fn as_monitored(&self, facts: &Facts) -> Option<Probe> {
        let probe = self
            .monitored(facts)
            .map(|request| Probe::Http(Box::new(request.clone())));
        probe.or_else(|| self.probe())
    }

    async fn run(&self, facts: &Facts) -> Result<Health, ReadError> {
        let address = self.address();
        let invalid = || ReadError::Malformed(format!("`{address}` is not an HTTP or HTTPS URL"));
        let monitored = self.monitored(facts);
        let probe = self.as_monitored(facts).ok_or_else(invalid)?;
        let timeout = self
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
        let (unfit, error) = (result.clone().ok().flatten(), result.err());
        let latency_ms = began.elapsed().as_millis() as u64;
        let failure = error.as_ref().map(|error| error.kind);
        let is_reachable = match failure {
            Some(FailureKind::Timeout) => self.passive || connects(&probe).await,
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
}

/// Returns the addresses of the target's checks, as in [`Health::address`].
pub fn addresses(target: &Target) -> std::collections::BTreeSet<String> {
    Check::all(target).iter().map(Check::address).collect()
}

/// Returns the probes of the target's checks.
pub(crate) fn probes(target: &Target) -> Vec<Probe> {
    Check::all(target).iter().filter_map(Check::probe).collect()
}

/// Returns the failure that the service's clients see, or its end. If `probes`, its addresses are
/// probed now.
async fn of_clients(target: &Target, probes: bool) -> Option<Health> {
    let name = target.text("name")?;
    let began_at = timestamp(SystemTime::now());
    let probed = match probes {
        true => Box::pin(answers::check(name)).await,
        false => None,
    };

    let error = served::failure_beside(name, probed);
    let body = error
        .as_ref()
        .filter(|error| error.kind == FailureKind::HttpStatus);
    let body = body
        .and_then(|error| error.response.as_deref())
        .map(excerpt);
    (error.is_some() || served::has_recovered(name)).then(|| Health {
        check: CLIENTS,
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

/// Returns the names under which a snapshot records that the target's checks have passed.
pub(crate) fn ids(facts: &Facts) -> std::collections::BTreeSet<String> {
    let (checks, mut ids) = (Check::all(facts.target()), addresses(facts.target()));
    ids.extend(
        checks
            .iter()
            .filter_map(|check| Some(check.monitored(facts)?.id())),
    );
    ids
}

/// Returns whether one of the target's checks is known not to work as configured. It sends nothing.
pub(crate) fn has_unfit(facts: &Facts) -> bool {
    let checks = Check::all(facts.target());
    checks
        .iter()
        .filter_map(|check| check.monitored(facts))
        .any(is_unfit)
}

async fn connects(probe: &Probe) -> bool {
    let Some(endpoint) = probe.endpoint() else {
        return true;
    };
    let connection = tokio::time::timeout(CONNECT_TIMEOUT, crate::tcp::probe(endpoint)).await;
    matches!(connection, Ok(Ok(_)))
}

pub(super) async fn read(facts: &Facts) -> Read<Health> {
    let checks = Check::all(facts.target());
    let results = join_all(checks.iter().map(|check| check.run(facts))).await;
    let results = results.into_iter().collect::<Result<Vec<_>, _>>()?;
    let all_pass = results.iter().all(|health| health.is_up);
    let clients = of_clients(facts.target(), all_pass).await;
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
