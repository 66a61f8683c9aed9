//! The entries to rank: playbooks and escalation classes. They come from parsed playbooks or, in a
//! replay, from a catalogue file.

pub mod log_pattern;

use crate::text::products::{self, Products};
use hale_model::change::Part;
use hale_model::{Direction, PlaybookName, Route};
use hale_playbooks::{EventPattern, Group, Header, Playbook, Remedy, SeriesPattern};
use log_pattern::LogPattern;
use serde::Deserialize;

/// A playbook or an escalation class.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The playbook's name, or `escalate_…` for an escalation class.
    pub name: PlaybookName,
    /// Its semantic version.
    pub version: String,
    /// The fault that it treats, and how.
    pub description: String,
    /// Keywords for the lexical search.
    pub tags: Vec<String>,
    /// The services it is for; empty means the host itself or any service.
    pub services: Vec<String>,
    /// Other products that it matches, but only with approval.
    pub aliases: Vec<String>,
    /// The products of which one must be present. It is empty if the playbook applies on every host.
    pub needs: Products,
    /// Phrases of similar faults that it must not treat.
    pub not_when: Vec<String>,
    /// The series of its signature.
    pub series: Vec<SeriesPattern>,
    /// The events of its signature.
    pub events: Vec<EventPattern>,
    /// The log patterns of its signature.
    pub logs: Vec<LogPattern>,
    /// The parts of a service whose change nominates it. It is then not ranked by text.
    pub changes: Vec<Part>,
    /// The resources whose holder nominates it.
    pub holders: Vec<String>,
    /// The causes that nominate it.
    pub treats: Vec<hale_model::cause::Kind>,
    /// Whether it is the general restart with the checks of certain products.
    pub is_product_restart: bool,
    /// Whether an operator wrote it.
    pub is_custom: bool,
    /// Whether it can be a candidate.
    pub is_ranked: bool,
    /// Whether it is safe to repeat.
    pub idempotent: bool,
    /// Its highest permitted route.
    pub max_route: Route,
    /// Whether probes can check that it applies and can run on the host.
    pub has_probes: bool,
    /// The names of its `recheck` probes.
    pub rechecked: Vec<String>,
    /// The names of its probes that find the fault itself.
    pub decisive: Vec<String>,
    /// The names of its probes that measure the fault without reading log text.
    pub measuring: Vec<String>,
    /// The names of its probes that read anything but log text.
    pub examining: Vec<String>,
    /// Whether its first step restarts the unit of the incident's service.
    pub begins_with_a_restart: bool,
    /// Whether any of its steps restarts the service.
    pub restarts: bool,
    /// The kind of remedy, which determines its equivalent playbooks.
    pub remedy: Remedy,
    /// Whether it is an escalation class.
    pub is_escalation: bool,
}

/// A line of a catalogue file (the bench's format).
#[derive(Debug, Clone, Deserialize)]
pub struct CatalogueLine {
    /// The name.
    pub playbook: String,
    /// The services it is for.
    #[serde(default)]
    pub services: Vec<String>,
    /// Globs over metric names.
    #[serde(default)]
    pub metrics: Vec<String>,
    /// The fault that it treats, and how.
    pub description: String,
}

impl From<&Playbook> for Entry {
    fn from(playbook: &Playbook) -> Self {
        Header::from(playbook).into()
    }
}

impl From<Header> for Entry {
    fn from(header: Header) -> Self {
        let logs = header.signature.logs.iter();
        Self {
            needs: needed_products(&header),
            is_custom: header.group == Group::Custom,
            logs: logs.map(|text| LogPattern::new(text)).collect(),
            series: header.signature.series,
            events: header.signature.events,
            changes: header.signature.changes,
            holders: header.signature.holders,
            treats: header.treats,
            is_product_restart: header.is_product_restart,
            is_ranked: header.is_ranked,
            restarts: header.restarts,
            name: header.name,
            version: header.version,
            description: header.description,
            tags: header.tags,
            services: header.services,
            aliases: header.aliases,
            not_when: header.not_when,
            idempotent: header.idempotent,
            max_route: header.max_route,
            rechecked: header.rechecked,
            decisive: header.decisive,
            measuring: header.measuring,
            examining: header.examining,
            begins_with_a_restart: header.begins_with_a_restart,
            remedy: header.remedy,
            has_probes: true,
            is_escalation: false,
        }
    }
}

fn needed_products(header: &Header) -> Products {
    let of = |names: &[String]| {
        Products::from_iter(names.iter().filter_map(|name| products::of_service(name)))
    };
    let own = match &header.group {
        Group::Custom | Group::Core => Products::default(),
        Group::Product(name) if header.services.is_empty() => of(std::slice::from_ref(name)),
        _ => of(&header.services),
    };
    let aliases = of(&header.aliases).iter().filter(|_| !own.is_empty());
    own.iter().chain(aliases).collect()
}

impl Entry {
    /// Returns whether it was written for this software, or for any.
    pub fn is_for(&self, software: &str) -> bool {
        let product = products::of_service(software);
        let is_same = |s: &String| {
            s.eq_ignore_ascii_case(software)
                || product.is_some() && products::of_service(s) == product
        };
        self.services.is_empty() || self.services.iter().any(is_same)
    }

    /// Returns whether it applies on a host with these products.
    pub fn applies_among(&self, found: Products) -> bool {
        self.needs.is_empty() || self.needs.shares(found)
    }

    /// Converts a line of a catalogue file. Returns `None` if the playbook name is invalid.
    pub fn of_line(line: CatalogueLine) -> Option<Self> {
        let series = line.metrics.into_iter();
        let series = series.map(|metric| SeriesPattern {
            metric,
            direction: None,
        });
        Some(Self {
            series: series.collect(),
            services: line.services,
            ..Self::plain(PlaybookName::new(line.playbook).ok()?, line.description)
        })
    }

    /// Returns whether it acts through the Kubernetes API.
    pub(crate) fn is_for_kubernetes(&self) -> bool {
        let mut services = self.services.iter();
        services.any(|service| ["kubernetes", "argocd", "flux"].contains(&service.as_str()))
    }

    fn plain(name: PlaybookName, description: String) -> Self {
        Self {
            name,
            version: "0.0.0".into(),
            description,
            tags: vec![],
            services: vec![],
            aliases: vec![],
            needs: Products::default(),
            not_when: vec![],
            series: vec![],
            events: vec![],
            logs: vec![],
            idempotent: true,
            max_route: Route::Execute,
            has_probes: false,
            rechecked: vec![],
            decisive: vec![],
            measuring: vec![],
            examining: vec![],
            begins_with_a_restart: false,
            restarts: false,
            changes: vec![],
            holders: vec![],
            treats: vec![],
            is_product_restart: false,
            is_custom: false,
            is_ranked: true,
            remedy: Remedy::Other,
            is_escalation: false,
        }
    }

    /// Returns whether the playbook is tagged `restart`.
    pub(crate) fn has_restart_tag(&self) -> bool {
        self.tags.iter().any(|tag| tag == "restart")
    }

    /// Returns whether a restart is the playbook's remedy, and not only the end of a repair.
    pub fn is_restart(&self) -> bool {
        self.has_restart_tag() || self.begins_with_a_restart || self.is_generic_restart()
    }

    /// Returns whether it changes nothing, and only tells an operator what to do.
    pub(crate) fn is_advice(&self) -> bool {
        self.max_route == Route::Escalate
    }

    pub(crate) fn is_generic_restart(&self) -> bool {
        self.remedy == Remedy::GenericRestart
    }

    /// Returns whether it competes for an incident's text.
    pub(crate) fn is_ranked_by_text(&self) -> bool {
        self.is_ranked
            && self.changes.is_empty()
            && self.holders.is_empty()
            && self.treats.is_empty()
    }

    /// Returns the text that the lexical search indexes.
    pub fn lexical_text(&self) -> String {
        let mut text = format!(
            "{} {}",
            self.name.as_str().replace('_', " "),
            self.description
        );
        for part in self.tags.iter().chain(&self.services) {
            text.push(' ');
            text.push_str(part);
        }
        for series in &self.series {
            text.push(' ');
            text.push_str(&crate::text::words::humanise(&series.metric));
        }
        text
    }

    /// Returns whether a direction satisfies a pattern.
    pub fn is_direction(pattern: &SeriesPattern, direction: Option<Direction>) -> bool {
        match (pattern.direction, direction) {
            (Some(wanted), Some(seen)) => wanted == seen,
            _ => true,
        }
    }
}

/// Returns the sentences of a description that are long enough to be meaningful.
pub(crate) fn sentences(text: &str) -> impl Iterator<Item = &str> {
    text.split(['.', ';', ':'])
        .map(str::trim)
        .filter(|s| s.len() >= 24)
        .take(6)
}

/// Classes of incident that no playbook should handle. Each competes with the playbooks, so such an
/// incident is escalated instead of being forced onto the nearest playbook.
const ESCALATION_CLASSES: &[(&str, &str)] = &[
    (
        "escalate_security_incident",
        "A security incident: malware, a trojan or rootkit was found, files of the system were changed, an attack, threat or intrusion is detected, secrets leaked. A person of the security team has to investigate; nothing is to be restarted or deleted.",
    ),
    (
        "escalate_authentication_failures",
        "Logins or authentications fail: wrong password, access denied, permission denied, expired or revoked credentials, failed login attempts of a user or realm. A person has to check accounts and credentials.",
    ),
    (
        "escalate_data_loss",
        "Data is lost, missing or corrupt: blocks without replica, data parts that exist nowhere, checksum or integrity failures, quorum of storage lost. A person has to decide how to recover data; every automatic action may make it worse.",
    ),
    (
        "escalate_application_defect",
        "The application itself or its data are at fault: a failed constraint, duplicate key, parse or mapping error, null pointer, wrong result, a request that is invalid. A developer has to correct the code or the data.",
    ),
    (
        "escalate_user_report",
        "A user or customer reports wrong content, a wrong price, currency, text or a missing feature. A person has to look into it.",
    ),
    (
        "escalate_business_metric",
        "A business metric such as orders, payments, sign-ups or revenue changed although no infrastructure metric is abnormal and no errors are logged; or a payment partner or third party rejected something. A person has to understand why.",
    ),
    (
        "escalate_version_or_configuration_change",
        "Different versions of a program are running at the same time, plugins or software are outdated, updates are available, the configuration was changed or differs. A person has to plan the upgrade or confirm the change.",
    ),
    (
        "escalate_underutilised",
        "A resource is underutilised or idle: too little CPU, memory, requests or traffic for its size, replicas constantly at the minimum, potential cost saving. A person may reduce capacity; nothing is broken.",
    ),
    (
        "escalate_quota_or_licence",
        "A quota, licence, address range or account limit of a tenant, subnet or cloud provider is nearly used up or expired. A person has to order more.",
    ),
    (
        "escalate_power_or_facility",
        "Power failed: a UPS runs on battery, its battery is low or must be replaced, input voltage, a power supply, a fan or the data centre's cooling failed. A person on site has to act.",
    ),
    (
        "escalate_hardware_fault",
        "Hardware is faulty: machine check exception, memory error reported by EDAC or ECC, kernel panic, PCI or CPU error. A technician has to replace the part.",
    ),
    (
        "escalate_network_device",
        "A switch, router, firewall or other network device is down or unreachable. A network engineer has to look at it.",
    ),
    (
        "escalate_role_change",
        "A role changed: a failover happened, there is no leader or more than one, a member was removed from the replica set, the primary moved. A person has to verify whether it was expected.",
    ),
    (
        "escalate_tuning",
        "A configuration or query could be tuned for speed: low cache hit rate, too many checkpoints, shared buffers too small, missing index, many context switches, unusual rate of operations. A person has to plan the tuning; it is no emergency.",
    ),
    (
        "escalate_scheduling_intent",
        "Something was put aside on purpose: a node is cordoned or marked unschedulable, a job is suspended, a pod runs where it should not, maintenance mode. A person has to confirm what was intended.",
    ),
    (
        "escalate_client_errors",
        "Clients send bad requests: many 4xx responses, not found, too many requests, unusual traffic. A person has to find out who calls and why.",
    ),
    (
        "escalate_no_traffic",
        "Nothing arrives any more: no messages, no logins, no requests or transactions for some time, consumption is unusually low. A person has to find out whether the source or a dependency is silent.",
    ),
    (
        "escalate_audit_failure",
        "Audit records cannot be written or evidence may be incomplete. A person responsible for compliance has to look at once.",
    ),
    (
        "escalate_watchdog",
        "A test alert or watchdog that is always firing to show that alerting works, or information that needs no action.",
    ),
];

/// Returns an entry for each escalation class.
pub fn escalations() -> Vec<Entry> {
    let named = ESCALATION_CLASSES
        .iter()
        .filter_map(|(name, d)| Some((PlaybookName::new(*name).ok()?, d)));
    named
        .map(|(name, d)| Entry {
            is_escalation: true,
            max_route: Route::Escalate,
            ..Entry::plain(name, (*d).to_owned())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_escalation_class_is_marked_as_one() {
        let escalations = escalations();
        assert_eq!(escalations.len(), ESCALATION_CLASSES.len());
        assert!(
            escalations
                .iter()
                .all(|e| e.is_escalation && e.name.as_str().starts_with("escalate_"))
        );
    }

    #[test]
    fn a_line_with_an_invalid_name_is_rejected() {
        let line = |name: &str| CatalogueLine {
            playbook: name.into(),
            services: vec![],
            metrics: vec!["pg_*".into()],
            description: "d".into(),
        };
        assert!(Entry::of_line(line("a b")).is_none());
        assert_eq!(Entry::of_line(line("ok")).unwrap().series.len(), 1);
    }
}
