//! Opens an incident for a risk that an extended repair can remove while the service still works.

use super::Context;
use hale_facts::facts::{Facts, memory};
use hale_host::ReadError;
use hale_model::human::size;
use hale_model::sync::lock;
use hale_model::{Event, EventKind, EventSource, Level, ServiceName, Timestamp};
use hale_support::{IDLE_INTERVAL, next_tick, now};
use std::sync::Arc;
use std::time::Duration;

/// How long a certificate's files must rest. A renewal writes several, and may end with its own reload.
const RENEWAL_REST: Duration = Duration::from_secs(10);
/// The same finding about a certificate is reported again after this time.
const REPEAT_INTERVAL: Duration = Duration::from_hours(25);
/// The pause after a search on a host that is out of memory.
const SEARCH_INTERVAL: Duration = Duration::from_secs(15);
const MAX_FINDINGS: usize = 64;

/// The watch on one service's certificates.
#[derive(Default)]
pub(super) struct Certificates {
    /// When the service's files or risks may last have changed, until they have been examined.
    pub(super) changed_at: Option<Timestamp>,
    reported: Option<(String, Timestamp)>,
}

/// Describes what a service's certificates need.
async fn renewal(facts: &Facts) -> Result<Option<String>, ReadError> {
    let Some(renewal) = facts.renewal().await? else {
        return Ok(None);
    };

    // Until then, only the notice of the risk is sent.
    let unloaded = renewal.unloaded.as_ref().filter(|_| renewal.is_reload_due);
    if let Some(hazard) = &renewal.hazard {
        return Ok(unloaded.map(|_| format!("has an outdated certificate in use, but {hazard}")));
    }
    Ok(match (unloaded, &renewal.expiring) {
        (Some(file), _) if renewal.can_reload => Some(format!(
            "has an outdated certificate in use, although {file} was renewed"
        )),
        (_, Some(file)) if renewal.is_job_due => Some(format!(
            "has a certificate that expires before its next renewal: {file}"
        )),
        _ => None,
    })
}

/// Describes a service without data that has outgrown its usual size.
async fn growth(facts: &Facts) -> Result<Option<String>, ReadError> {
    let Some(memory) = facts.memory().await?.filter(|it| it.is_outgrown) else {
        return Ok(None);
    };
    let usual = size(memory.usual_bytes.unwrap_or_default());
    let text = format!(
        "has grown from {usual} to {}, and its host is out of memory",
        size(memory.bytes)
    );
    Ok(facts.store().await?.is_none().then_some(text))
}

impl Context {
    /// Examines a service's certificates if that is due.
    pub(super) async fn watch_certificates(&self, service: &ServiceName, watch: &mut Certificates) {
        if watch
            .changed_at
            .take_if(|at| now().since(*at) >= RENEWAL_REST)
            .is_none()
        {
            return;
        }
        let Ok(found) = renewal(&self.known_good.facts(service)).await else {
            return;
        };

        watch.reported.take_if(|(text, at)| {
            found.as_ref() != Some(text) || now().since(*at) >= REPEAT_INTERVAL
        });
        if let Some(text) = found.filter(|_| watch.reported.is_none()) {
            self.report_finding(service, "certificate", &text);
            watch.reported = Some((text, now()));
        }
    }

    /// Looks for the service to blame whenever the host is out of memory.
    pub(super) async fn watch_memory(self: Arc<Self>) {
        loop {
            next_tick(IDLE_INTERVAL).await;
            if memory::is_host_stalled() != Ok(true) {
                continue;
            }

            for service in self.deps.config.current().executor.services.keys() {
                if let Ok(Some(text)) = growth(&self.known_good.facts(service)).await {
                    self.report_finding(service, "memory", &text);
                }
            }
            next_tick(SEARCH_INTERVAL).await;
        }
    }

    fn report_finding(&self, service: &ServiceName, cause: &str, predicate: &str) {
        let mut findings = lock(&self.known_good.findings);
        findings.truncate(MAX_FINDINGS - 1);
        findings.push(Event {
            at: now(),
            source: EventSource::Sensor,
            kind: EventKind::RiskFound,
            fields: [("cause".to_owned(), cause.into())].into(),
            service: Some(service.clone()),
            level: Level::Error,
            template: format!("risk: {cause}"),
            message: format!("{service} {predicate}"),
            count: 1,
            origin: cause.into(),
        });
        self.slots.telemetry.send(hale_telemetry::Message::Collect);
    }
}
