//! Reports on this host's services: whether each works, what Hale sees of it, and what it would do.

use crate::Context;
use crate::autonomy::levels::Levels;
use hale_api::{
    ConsentState, Handling, RestartConsent, ServiceCoverage, ServiceInstance, ServiceVerdict,
};
use hale_executor::consent::{self, Consent};
use hale_facts::facts::traits;
use hale_host::manager::Managed;
use hale_model::diagnosis::Verdict;
use hale_model::{IncidentId, ServiceName, SymptomKind, redact};
use hale_monitor::Report;
use hale_services::Coverage;
use hale_support::now;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::timeout;

/// A service counts as serving for this long after its last client.
const SERVING_PERIOD: Duration = Duration::from_secs(60);

/// A handle to the services.
#[derive(Clone)]
pub struct Services(pub(crate) Weak<Context>);

impl Services {
    /// The time limit of [`Self::examine`].
    pub const TIMEOUT: Duration = Duration::from_secs(8);

    /// Lists them as the sensors last saw them. An open console asks every few seconds, so this
    /// sends no probe and starts no program.
    pub fn list(&self) -> Vec<ServiceInstance> {
        let list = |context: Arc<Context>| {
            let names = context.deps.config.current().local_services();
            names.iter().map(|name| context.last_seen(name)).collect()
        };
        self.0.upgrade().map(list).unwrap_or_default()
    }

    /// Records a beat of a heartbeat. This blocks.
    pub fn record_ping(&self, name: &str) -> io::Result<()> {
        let context = self.0.upgrade();
        let context = context.ok_or_else(|| io::Error::other("the node is stopping"))?;
        context.known_good.monitoring.pings.record(name)
    }

    /// Examines one of them now. Returns `None` if this host does not watch it.
    pub async fn examine(&self, service: &ServiceName) -> Option<ServiceInstance> {
        let context = self.0.upgrade()?;
        context
            .deps
            .config
            .current()
            .local_services()
            .contains(service)
            .then_some(())?;

        let mut instance = context.last_seen(service);
        let (verdict, coverage) = tokio::join!(
            timeout(
                Self::TIMEOUT,
                Box::pin(context.verdict(service, now().minus(SERVING_PERIOD)))
            ),
            Box::pin(context.coverage(service)),
        );
        instance.coverage = Some(coverage);

        // The sensors know more than one examination, such as that a pool refuses clients.
        let (verdict, reason) = match verdict {
            Ok(Verdict::Works | Verdict::Serves) => return Some(instance),
            Ok(Verdict::Fails(why)) => (ServiceVerdict::Fails, why),
            Ok(Verdict::Doubtful(why)) => (ServiceVerdict::Doubtful, why),
            Ok(Verdict::Removed(why)) => (ServiceVerdict::Stopped, why),
            Err(_) => (ServiceVerdict::Doubtful, "its examination timed out".into()),
        };
        if verdict <= instance.verdict && instance.incident.is_none() {
            (instance.verdict, instance.reason) = (verdict, reason);
        }
        Some(instance)
    }
}

impl Context {
    fn last_seen(&self, service: &ServiceName) -> ServiceInstance {
        let (incident, failure) = self.lasting_failure(service).unzip();
        let (verdict, reason) = match failure {
            Some(text) => (ServiceVerdict::Fails, text),
            None => shown_verdict(&self.report(service)),
        };

        ServiceInstance {
            service: service.clone(),
            host: self.deps.host.clone(),
            verdict,
            reason,
            incident,
            checks: self.deps.config.current().checks_of(service),
            coverage: None,
        }
    }

    fn lasting_failure(&self, service: &ServiceName) -> Option<(IncidentId, String)> {
        let mut found = self.paging.select(|incident| {
            let is_open =
                incident.resolved_at.is_none() && incident.service.as_ref() == Some(service);

            // A failed job pages no one, and has failed all the same.
            let down = incident
                .symptoms
                .iter()
                .filter(|s| s.kind == SymptomKind::Down);
            let worst = down
                .chain(incident.failures())
                .find(|s| is_open && s.ended_at.is_none())?;
            Some((incident.id.clone(), worst.text.clone()))
        });
        found.pop()
    }

    async fn coverage(self: &Arc<Self>, service: &ServiceName) -> ServiceCoverage {
        let facts = self.known_good.facts(service).watching();
        let config = self.deps.config.current();
        let has_watch = config
            .telemetry
            .clients
            .iter()
            .any(|one| one.service == *service);
        let Coverage { seen, mut gaps } = self
            .known_good
            .monitoring
            .service(service.as_str())
            .coverage()
            .filter(|_| has_watch)
            .unwrap_or_else(|| {
                let manager =
                    Managed::with_manager(facts.target()).map(|_| "its manager".to_owned());
                let checks = self.report(service).checks.map(|_| "its checks".to_owned());
                Coverage {
                    seen: manager.into_iter().chain(checks).collect(),
                    gaps: vec![
                        "does not watch its clients, and would miss errors that only they see"
                            .into(),
                    ],
                }
            });

        let traits = match timeout(Services::TIMEOUT, Box::pin(traits::of(&facts))).await {
            Ok(read) => read.map_err(|error| error.to_string()),
            Err(_) => Err("that timed out".into()),
        };
        gaps.extend(
            traits
                .as_ref()
                .err()
                .map(|why| format!("cannot examine how to repair it: {why}")),
        );

        let (context, name) = (Arc::clone(self), service.clone());
        let planned = tokio::task::spawn_blocking(move || context.remedies(&name, traits.ok()));
        let redacted = |text: String| redact::text(&text).into_owned();
        ServiceCoverage {
            evidence: seen.into_iter().map(redacted).collect(),
            blind_spots: gaps
                .into_iter()
                .map(|gap| redacted(format!("Hale {gap}.")))
                .collect(),
            ..planned.await.unwrap_or_default()
        }
    }

    fn remedies(&self, service: &ServiceName, traits: Option<traits::Traits>) -> ServiceCoverage {
        // Writes to the ledger must not wait while playbooks are parsed.
        let levels = Levels {
            config: &self.deps.config.current(),
            library: &self.deps.library.snapshot(),
            ledger: &self.read_stale(Clone::clone),
        };
        let consent = traits.as_ref().map(|traits| {
            let terms = self.terms(None, Some(service));
            consent::of(&terms, traits.container.as_ref(), traits.is_store)
        });
        let known = traits.as_ref().zip(consent.as_ref());
        let mut remedies = known.map_or_else(Vec::new, |(traits, consent)| {
            levels.common_remedies(service, traits, consent)
        });
        let mut further_remedies = levels.further_remedies(service);

        if self.is_in_maintenance(Some(service)) {
            for remedy in remedies.iter_mut().chain(&mut further_remedies) {
                (remedy.handling, remedy.reason) =
                    (Handling::Leaves, Some("it is in maintenance".into()));
            }
        }
        remedies.sort_by_key(|remedy| remedy.handling);
        further_remedies.sort_by_key(|remedy| remedy.handling);
        ServiceCoverage {
            consent: consent.map(|consent| shown(consent, service)),
            remedies,
            further_remedies,
            ..ServiceCoverage::default()
        }
    }
}

fn shown_verdict(report: &Report) -> (ServiceVerdict, String) {
    use ServiceVerdict::{Doubtful, Fails, Serves, Stopped, Unknown, Works};
    let (verdict, reason) = match report.verdict(now().minus(SERVING_PERIOD)) {
        // A failure's own words may quote a response, which only its incident masks.
        Verdict::Fails(_) => (Fails, "its runtime, a check or its clients show a fault"),
        Verdict::Doubtful(_) => (
            Doubtful,
            "a check or its clients show a fault that is not confirmed yet",
        ),
        Verdict::Removed(why) => return (Stopped, why),
        Verdict::Serves => (Serves, "it has served clients in the last minute"),
        Verdict::Works if report.is_amiss() => (Doubtful, "a check warns"),
        Verdict::Works if report.passed_at.is_some() => (Works, "its checks pass"),
        Verdict::Works if report.is_running => (Works, "its manager reports no fault"),
        Verdict::Works => (Unknown, "no check or client has shown whether it works"),
    };
    (verdict, reason.into())
}

fn shown(consent: Consent, service: &ServiceName) -> RestartConsent {
    let (state, source) = match consent {
        Consent::Given(source) => (ConsentState::Given, source),
        Consent::WhenFailing(check) => (ConsentState::WhenCheckFails, check),
        Consent::Absent => (ConsentState::Absent, consent::advice(Some(service))),
        Consent::Refused(source) => (ConsentState::Refused, source),
    };
    RestartConsent { state, source }
}
