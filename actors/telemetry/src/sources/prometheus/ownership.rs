//! Decides from its labels whether a series describes this host.

use super::label;
use crate::hosts;
use hale_model::HostName;

/// The labels besides `instance` that name a host.
const HOST_LABELS: [&str; 4] = ["host", "hostname", "node", "nodename"];

/// The names and addresses of this host, beginning with the node's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ownership(pub Vec<HostName>);

impl Ownership {
    /// Returns the label that assigns a series to another host, if there is one. `localhost`, or no
    /// label at all, means the sender's own host, which is this one only if `is_local`.
    pub(crate) fn foreign_label<'a>(
        &self,
        labels: &[(&str, &'a str)],
        is_local: bool,
    ) -> Option<(&'static str, &'a str)> {
        let mut is_named = false;
        for name in HOST_LABELS {
            // A number is a NUMA node or the like. Erlang nodes are written `rabbit@host`.
            let claim = label(labels, name).filter(|v| !v.bytes().all(|b| b.is_ascii_digit()));
            let Some(claim) = claim else { continue };
            let host = claim.rsplit('@').next().unwrap_or(claim);
            match self.is_own(host) {
                Some(true) => is_named = true,
                Some(false) => return Some((name, claim)),
                None => {}
            }
        }
        // In Kubernetes, `instance` is the address of a pod and `node` is its host.
        let instance = label(labels, "instance").unwrap_or_default();
        let is_own = is_named || self.is_own(instance).unwrap_or(is_local);
        (!is_own).then_some(("instance", instance))
    }

    /// Returns `None` for a name that each host uses for itself.
    fn is_own(&self, claim: &str) -> Option<bool> {
        // The targets of the blackbox exporter are URLs.
        let address = claim.split_once("://").map_or(claim, |(_, rest)| rest);
        let host = hosts::without_port(address.split('/').next().unwrap_or(address));
        match hosts::is_relative(host) {
            true => None,
            false => Some(self.0.iter().any(|own| !hosts::is_other(host, own))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_and_the_sender_decide_the_host() {
        let ownership = Ownership(["db-1", "192.0.2.1"].map(|n| n.parse().unwrap()).into());
        for (labels, from_here, from_elsewhere) in [
            ("", true, false),
            ("instance=localhost:9100 node=0", true, false),
            ("instance=db-1.example.com:9100", true, true),
            ("instance=192.0.2.1:9100", true, true),
            ("instance=https://db-1/health", true, true),
            ("instance=198.51.100.7:8080 node=db-1", true, true),
            ("instance=db-2:9100", false, false),
            ("instance=db-1:8080 node=db-2", false, false),
            ("instance=localhost:9100 host=db-2", false, false),
        ] {
            let labels: Vec<_> = labels
                .split(' ')
                .filter_map(|l| l.split_once('='))
                .collect();
            let is_own = |is_local| ownership.foreign_label(&labels, is_local).is_none();
            assert_eq!(
                (is_own(true), is_own(false)),
                (from_here, from_elsewhere),
                "{labels:?}"
            );
        }
    }
}
