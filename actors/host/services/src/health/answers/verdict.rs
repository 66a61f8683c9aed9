//! Sums up the records of a service's addresses. No I/O.

use super::Service;
use super::answer::Severity;
use super::protocols::Address;
use super::record::{Record, Trouble};
use crate::health::{Failure, FailureKind};

impl Service {
    pub(super) fn has_trouble(&self) -> bool {
        self.records.values().any(|record| record.trouble.is_some())
    }

    /// Returns the confirmed deviations, as clauses about the service.
    pub(super) fn deviations(&self) -> impl Iterator<Item = String> {
        self.records.iter().filter_map(|(address, record)| {
            let trouble = record.trouble.as_ref().filter(|_| !record.is_stale)?;
            let counts = trouble.is_confirmed && trouble.severity == Severity::Deviation;
            counts.then(|| describe(address, record, trouble))
        })
    }

    /// Returns how the service fails, of the troubles that `counts` accepts. A site's check reports
    /// its own. `serves_clients` says whether an access log shows that most requests succeed.
    pub(super) fn failure(
        &self,
        counts: fn(&Trouble) -> bool,
        serves_clients: bool,
    ) -> Option<Failure> {
        let survey = self
            .survey
            .as_ref()
            .filter(|survey| survey.main.is_some())?;
        let failing = self.records.iter().filter_map(|(address, record)| {
            let trouble = record.failure().filter(|trouble| counts(trouble))?;
            let is_excused = self.is_upstream_failing && is_relayed(&trouble.failure);
            let is_own = !record.is_stale && !is_excused && !self.settings.is_site(address);
            is_own.then_some((address, record, trouble))
        });

        // A failed handshake says more than a closed connection.
        let is_vague = |kind| {
            !matches!(
                kind,
                FailureKind::Handshake | FailureKind::CertificateExpired
            )
        };
        let (address, record, trouble) =
            failing.min_by_key(|(.., trouble)| is_vague(trouble.failure.kind))?;
        let mut failure = Failure {
            message: describe(address, record, trouble),
            ..trouble.failure.clone()
        };

        // A restart would interrupt the clients that are still served. The other kinds never lead to one.
        let keeps_kind = survey.is_proxy && failure.status.is_some()
            || matches!(
                failure.kind,
                FailureKind::CertificateExpired | FailureKind::PortTaken | FailureKind::Rejected
            );
        // After a timeout, the service's traffic is measured again before any restart.
        let serves_others =
            serves_clients && failure.kind != FailureKind::Timeout || !self.fails_everywhere();
        let may_be_maintenance = failure.status == Some(503);
        if !keeps_kind && (survey.is_store || serves_others || may_be_maintenance) {
            failure.kind = FailureKind::WrongAnswer;
        }
        Some(failure)
    }

    /// Returns whether no probe passes, and its main port or every port is among those that fail.
    fn fails_everywhere(&self) -> bool {
        let fails = |port: u16| {
            let mut records = self.records.iter();
            records
                .any(|(address, record)| address.port() == Some(port) && record.failure().is_some())
        };
        let mut proven = self
            .records
            .values()
            .filter(|record| record.proven().is_some());
        let mut ports = self.survey.iter().flat_map(|survey| survey.tcp_ports());

        proven.all(|record| record.failure().is_some() || record.closed_at.is_some())
            && (self.settings.port.is_some_and(fails) || ports.all(fails))
    }
}

/// Returns whether a proxy may only be passing on the failure of its upstream.
pub(super) fn is_relayed(failure: &Failure) -> bool {
    failure.kind == FailureKind::Timeout || failure.status >= Some(500)
}

fn describe(address: &Address, record: &Record, trouble: &Trouble) -> String {
    let protocol = record.proven().map(|(question, _)| question.to_string());
    let protocol = protocol.unwrap_or_default();
    format!("{protocol} at {address}: {}", trouble.failure.message)
}
