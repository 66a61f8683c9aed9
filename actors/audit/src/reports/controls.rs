//! The controls of each framework for which the audit log has evidence. The titles describe each
//! control's subject and do not quote the standards.

use super::evidence::Topic;
use super::gaps::Concern;
use std::str::FromStr;

/// A compliance framework.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framework {
    /// The Trust Services Criteria of 2017.
    Soc2,
    /// The Security Rule, 45 CFR part 164.
    Hipaa,
    /// Version 4.0.1.
    PciDss,
}

/// A control's identifier, its subject, its evidence and the possible gaps in that.
pub(super) type Definition = (&'static str, &'static str, Topic, &'static [Concern]);

use Concern::{Archive, Failures, Integrity, Lock, Names, OpenLeases, Recent, Retention};
use Topic::{
    Access, Administration, Changes, Custody, Everything, Incidents, Recoveries, Responses,
};

const SOC2: &[Definition] = &[
    (
        "CC6.1",
        "Access to the system is restricted",
        Access,
        &[Names],
    ),
    (
        "CC7.2",
        "The system is monitored for anomalies",
        Incidents,
        &[Integrity, Archive, Lock],
    ),
    ("CC7.3", "Events are evaluated", Incidents, &[Integrity]),
    (
        "CC7.4",
        "Incidents are responded to",
        Responses,
        &[Failures, OpenLeases],
    ),
    (
        "CC7.5",
        "The system recovers from incidents",
        Recoveries,
        &[Failures],
    ),
    (
        "CC8.1",
        "Changes are authorized and recorded",
        Changes,
        &[Names, Failures, Integrity],
    ),
];

const HIPAA: &[Definition] = &[
    (
        "164.308(a)(6)(ii)",
        "Incident response and reporting",
        Responses,
        &[Failures, OpenLeases],
    ),
    (
        "164.312(b)",
        "Audit controls",
        Everything,
        &[Integrity, Archive, Lock],
    ),
    (
        "164.312(c)(1)",
        "Integrity of the records",
        Custody,
        &[Integrity, Archive, Lock],
    ),
    (
        "164.312(d)",
        "Authentication of people",
        Administration,
        &[Names],
    ),
    // 6 years have at least 2,191 days.
    (
        "164.316(b)(2)(i)",
        "Records are kept for 6 years",
        Custody,
        &[Archive, Lock, Retention(2191)],
    ),
];

const PCI_DSS: &[Definition] = &[
    (
        "6.5.1",
        "Changes follow a procedure",
        Changes,
        &[Names, Failures],
    ),
    ("10.2.1", "Audit logs are active", Everything, &[Integrity]),
    (
        "10.2.1.2",
        "Administrative actions are logged",
        Administration,
        &[Names],
    ),
    (
        "10.3.2",
        "Logs are protected from modification",
        Custody,
        &[Integrity, Archive, Lock],
    ),
    (
        "10.3.3",
        "Logs are promptly copied elsewhere",
        Custody,
        &[Archive],
    ),
    (
        "10.3.4",
        "Changes to logs are detected",
        Custody,
        &[Integrity],
    ),
    (
        "10.5.1",
        "Logs are kept for 12 months, 3 of them at hand",
        Custody,
        &[Archive, Retention(365), Recent(92)],
    ),
    (
        "12.10.5",
        "Alerts are responded to",
        Responses,
        &[Failures, OpenLeases],
    ),
];

impl Framework {
    /// The names that [`FromStr`] accepts.
    pub const NAMES: [&str; 3] = ["soc2", "hipaa", "pci-dss"];

    /// Returns the short name.
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Soc2 => "SOC 2 Trust Services Criteria",
            Self::Hipaa => "HIPAA Security Rule",
            Self::PciDss => "PCI DSS 4.0.1",
        }
    }

    pub(super) const fn controls(self) -> &'static [Definition] {
        match self {
            Self::Soc2 => SOC2,
            Self::Hipaa => HIPAA,
            Self::PciDss => PCI_DSS,
        }
    }
}

impl FromStr for Framework {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = [Self::Soc2, Self::Hipaa, Self::PciDss]
            .into_iter()
            .find(|f| f.name() == text);
        found.ok_or_else(|| format!("use one of {}", Self::NAMES.join(", ")))
    }
}
