//! Leads an alert about a resource to the incident of a service that has absorbed the resource.

use super::{Correlator, Subject};
use hale_model::{Event, Observed, ServiceName};
use std::borrow::Cow;

impl Correlator {
    /// Returns the cycle with those alerts assigned to their services.
    pub(super) fn with_alerts_assigned<'a>(&self, observed: &'a Observed) -> Cow<'a, Observed> {
        let mut assigned = Cow::Borrowed(observed);
        for (at, event) in observed.events.iter().enumerate() {
            if let Some(service) = self.service_that_absorbed(event) {
                assigned.to_mut().events[at].service = Some(service.clone());
            }
        }
        assigned
    }

    fn service_that_absorbed(&self, event: &Event) -> Option<&ServiceName> {
        let series = event.alerted_resource()?;
        let subject = Subject::of_event(event);
        if subject.is_service() || self.open.iter().any(|open| open.subject == subject) {
            return None;
        }
        let mut open = self.open.iter();
        let absorbing = open.find(|open| {
            let mut anomalies = open.incident.anomalies.iter();
            open.subject.is_service() && anomalies.any(|a| a.reading.series == series)
        });
        absorbing?.subject.service()
    }
}
