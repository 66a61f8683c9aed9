//! Finds the member that an outside system means by a name.

use crate::ledger::Ledger;
use hale_model::hosts::Claim;
use hale_model::{HostName, NodeId};
use std::net::IpAddr;

/// Returns whether a name fits a node and its host name.
type Rule<'a> = &'a dyn Fn(&NodeId, &str) -> bool;

impl Ledger {
    /// Returns the member that a claim denotes.
    pub fn member(&self, claim: &Claim<'_>) -> Option<(&NodeId, &HostName)> {
        let members = self
            .roster()
            .map(|(node, host)| ((node, host), host, self.aliases(node)));
        match self.rules() >= crate::ledger::RULES_WITH_NEWS {
            true => claim.among_rivals(&Vec::from_iter(members)),
            false => claim.among(members),
        }
    }

    /// Returns the member that the first recognized name denotes.
    pub fn member_named(&self, names: &[String]) -> Option<(&NodeId, &HostName)> {
        names.iter().find_map(|name| self.member(&Claim::new(name)))
    }

    /// Replaces the names in a signal or a sample with the host name of the member that they denote,
    /// if there is one. A node does this before it proposes them.
    pub fn resolve_host(&self, names: &mut Vec<String>) {
        if let Some((_, host)) = self.member_named(names) {
            *names = vec![host.to_string()];
        }
    }

    /// Returns the member for which a signal or a sample is stored. Earlier releases propose names
    /// that are not resolved, and every release must apply their commands alike. This lookup is
    /// therefore part of the ledger's rules, and must not follow changes of [`Claim`].
    pub(super) fn recipient(&self, names: &[String]) -> Option<(&NodeId, &HostName)> {
        names.iter().find_map(|name| {
            let name = name.trim_end_matches('.');
            let is_it = |other: &str| other.eq_ignore_ascii_case(name);
            let rules: [Rule<'_>; 4] = [
                &|_, host| is_it(host),
                &|node, _| self.aliases(node).iter().any(|alias| is_it(alias)),
                &|_, host| is_short_form(name, host) || is_short_form(host, name),
                // Only in a cluster of one can `localhost` be no other member.
                &|_, _| is_loopback(name),
            ];
            let found = rules.iter().find_map(|fits| {
                let mut members = self.roster().filter(|(n, host)| fits(n, host.as_str()));
                let first = members.next()?;
                Some(members.next().is_none().then_some(first))
            });
            // The proposing node has resolved every alias that no other member contests.
            let is_contested = |(node, host): &(&NodeId, &HostName)| {
                self.rules() >= crate::ledger::RULES_WITH_NEWS
                    && !is_it(host.as_str())
                    && self.roster().any(|(other, name_of_other)| {
                        other != *node
                            && (is_short_form(name, name_of_other.as_str())
                                || is_short_form(name_of_other.as_str(), name)
                                || self
                                    .aliases(other)
                                    .iter()
                                    .any(|alias| is_it(alias.trim_start_matches('~'))))
                    })
            };
            found.flatten().filter(|member| !is_contested(member))
        })
    }
}

/// Returns whether `short` is `long` without its domain.
fn is_short_form(short: &str, long: &str) -> bool {
    let first = long.split_once('.').map(|(first, _)| first);
    first.is_some_and(|first| first.eq_ignore_ascii_case(short)) && long.parse::<IpAddr>().is_err()
}

fn is_loopback(name: &str) -> bool {
    name.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
