//! The one rule by which outside systems and people name a host.
//!
//! A host's *names* are its node's name, followed by its aliases, its kernel's name and its
//! addresses. A [`Claim`] is a text that may denote a host, and [`subject`] chooses among the labels
//! of an alert or a series. `docs/sources/hosts.md` states the rule for users.

use crate::id::HostName;
use core::fmt;
use core::net::IpAddr;

/// The labels that can name a host, best first. `instance` is last because it is often an exporter
/// or a pod that reports on another host.
pub const HOST_LABELS: [&str; 5] = ["host", "hostname", "node", "nodename", "instance"];

/// The label in which web servers and proxies report the site that a client requested.
const VIRTUAL_HOST_LABEL: &str = "host";

/// Starts a name that a host detected itself, and so distinguishes it from a configured alias.
const DETECTED: char = '~';

/// A text that may denote a host: a name or an address, alone, with a port or within a URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim<'a> {
    text: &'a str,
    name: &'a str,
    address: Option<IpAddr>,
}

/// How well a claim fits a host, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Name,
    Alias,
    Detected,
    NameButForDomain,
    AliasButForDomain,
    Loopback,
}

impl<'a> Claim<'a> {
    /// Parses a claim. Any text is one.
    pub fn new(text: &'a str) -> Self {
        let name = host_part(text);
        Self {
            text,
            name,
            address: address(name),
        }
    }

    /// Returns whether it denotes a different machine on each host, as `localhost` does.
    pub fn is_loopback(&self) -> bool {
        match self.address {
            Some(address) => address.is_loopback() || address.is_unspecified(),
            None => first_label(self.name).eq_ignore_ascii_case("localhost"),
        }
    }

    /// Returns whether it has the form of a container ID, which is a container's default host name.
    pub fn is_container_id(&self) -> bool {
        matches!(self.name.len(), 12 | 64) && self.name.bytes().all(|b| b.is_ascii_hexdigit())
    }

    /// Returns whether it leaves the host open: it is empty, a number such as that of a NUMA node,
    /// loopback or a container ID.
    pub fn is_indefinite(&self) -> bool {
        let is_number = (self.name.bytes()).all(|b| b.is_ascii_digit() || b"-.".contains(&b));
        (is_number && self.address.is_none()) || self.is_loopback() || self.is_container_id()
    }

    /// Returns whether it denotes the host with these names, wherever it was written.
    pub fn denotes(&self, names: &[HostName]) -> bool {
        let fit = |(name, aliases): (&HostName, &[HostName])| self.fit(name.as_str(), aliases);
        !self.is_loopback() && names.split_first().and_then(fit).is_some()
    }

    /// Returns whether it denotes a host, but not the one with these names.
    pub fn is_other_than(&self, names: &[HostName]) -> bool {
        !self.is_indefinite() && !self.denotes(names)
    }

    /// Returns the host that fits best, of hosts with their node's name and their further names.
    /// If several fit equally well it denotes none, because acting on the wrong host is worse than
    /// notifying a person. Loopback therefore denotes a host only if there is no other.
    pub fn among<'h, T>(
        &self,
        hosts: impl IntoIterator<Item = (T, &'h HostName, &'h [String])>,
    ) -> Option<T> {
        let loopback = self.is_loopback().then_some(Fit::Loopback);
        let mut best: Option<(Fit, Option<T>)> = None;
        for (host, name, aliases) in hosts {
            let Some(fit) = self.fit(name.as_str(), aliases).or(loopback) else {
                continue;
            };
            match best.as_ref().map(|(known, _)| *known) {
                Some(known) if known < fit => {}
                Some(known) if known == fit => best = Some((fit, None)),
                _ => best = Some((fit, Some(host))),
            }
        }
        best?.1
    }

    /// Like [`Self::among`], but a host's own choice of further names cannot override the name of
    /// another node. Such a claim denotes no host, unless that node is known to have another domain.
    pub fn among_rivals<'h, T: Copy>(
        &self,
        hosts: &[(T, &'h HostName, &'h [String])],
    ) -> Option<T> {
        let best = self.among(hosts.iter().map(|host| (host, host.1, host.2)))?;
        let others = hosts.iter().filter(|other| other.1 != best.1);
        let has_its_name = others.clone().any(|(_, name, aliases)| {
            let is_elsewhere =
                |alias: &str| is_short_form(name.as_str(), alias) && !self.equals(alias);
            self.differs_by_domain(name.as_str())
                && !aliases
                    .iter()
                    .any(|alias| is_elsewhere(alias.trim_start_matches(DETECTED)))
        });
        // An address that several hosts have detected, such as that of a bridge, belongs to none.
        let holders = hosts.iter().filter(|host| {
            host.2
                .iter()
                .filter_map(|alias| alias.strip_prefix(DETECTED))
                .any(|alias| self.equals(alias))
        });
        let is_held = matches!(Vec::from_iter(holders)[..], [only] if only.1 != best.1);
        (self.equals(best.1.as_str()) || !has_its_name && !is_held).then_some(best.0)
    }

    fn fit<S: AsRef<str>>(&self, name: &str, aliases: &[S]) -> Option<Fit> {
        let marked = || aliases.iter().map(S::as_ref);
        let aliases = || marked().map(|alias| alias.trim_start_matches(DETECTED));
        // The short alias of db.eu.example must not make it db.us.example too.
        let has_other_domain = || {
            let is_rival = |own: &str| is_short_form(first_label(self.name), own);
            self.name.contains('.') && (is_rival(name) || aliases().any(is_rival))
        };
        if self.equals(name) {
            Some(Fit::Name)
        } else if marked().any(|alias| self.equals(alias)) {
            Some(Fit::Alias)
        } else if aliases().any(|alias| self.equals(alias)) {
            Some(Fit::Detected)
        } else if self.differs_by_domain(name) {
            Some(Fit::NameButForDomain)
        } else if aliases().any(|alias| self.differs_by_domain(alias)) && !has_other_domain() {
            Some(Fit::AliasButForDomain)
        } else {
            None
        }
    }

    fn equals(&self, own: &str) -> bool {
        let is_same = match self.address {
            Some(_) => self.address == address(own),
            None => self.name.eq_ignore_ascii_case(own.trim_end_matches('.')),
        };
        // A node's name may itself look like a URL or have a port.
        !own.is_empty() && (is_same || self.text.eq_ignore_ascii_case(own))
    }

    fn differs_by_domain(&self, own: &str) -> bool {
        let own = own.trim_end_matches('.');
        is_short_form(self.name, own) || is_short_form(own, self.name)
    }

    /// Returns whether it could be a site: a name with a domain, or a catch-all such as `_` or `*`.
    fn may_be_site(&self) -> bool {
        let is_catch_all = !self.name.contains(char::is_alphanumeric);
        self.address.is_none() && (self.name.contains('.') || is_catch_all)
    }
}

/// Writes the name or the address alone.
impl fmt::Display for Claim<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            Some(address) => write!(f, "{address}"),
            None => f.write_str(self.name),
        }
    }
}

impl AsRef<str> for HostName {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

/// Returns the label that names the host of an alert or a series, or `None` if none names a host.
/// `labels` are names and values, best first. `is_known` recognizes the hosts that the caller serves.
///
/// The first label that is known or definite decides, or else the first that is loopback. A virtual
/// host yields to the label that would decide without it, if that one is known.
pub fn subject<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    is_known: impl Fn(&Claim<'_>) -> bool,
) -> Option<(&'a str, &'a str)> {
    let (mut site, mut loopback) = (None, None);
    for label in labels {
        let claim = Claim::new(label.1);
        if claim.is_loopback() {
            loopback = loopback.or(Some(label));
        } else if is_known(&claim) {
            return Some(label);
        } else if claim.is_indefinite() {
            // The next label decides.
        } else if label.0 == VIRTUAL_HOST_LABEL && claim.may_be_site() {
            site = Some(label);
        } else {
            return site.or(Some(label));
        }
    }
    let known = loopback.filter(|(_, value)| is_known(&Claim::new(value)));
    known.or(site).or(loopback)
}

/// Returns the names that a host has besides its node's name and its aliases: the kernel's name and
/// the addresses, without those that cannot identify it.
pub fn further_names(host: &HostName, kernel: &str, addresses: &[IpAddr]) -> Vec<String> {
    // The short form is implied. As a name of its own, it would win although it is ambiguous.
    let is_implied =
        kernel.eq_ignore_ascii_case(host.as_str()) || is_short_form(kernel, host.as_str());
    let is_new = !is_implied && !kernel.is_empty() && !Claim::new(kernel).is_loopback();
    let kernel = is_new.then(|| kernel.to_owned());
    let addresses = addresses.iter().map(IpAddr::to_string);
    kernel.into_iter().chain(addresses).collect()
}

/// Marks one of [`further_names`] for [`Claim::among`], so that another host's alias precedes it.
/// Container bridges and cloned images give many hosts the same address or kernel name.
pub fn detected(name: &str) -> String {
    format!("{DETECTED}{name}")
}

/// Removes the scheme, the user (as in Erlang's `rabbit@db-1`), the port, the path, the brackets
/// and the zone of an IPv6 address, and the dot of the DNS root.
fn host_part(text: &str) -> &str {
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    let authority = text.split(['/', '?', '#']).next().unwrap_or(text).trim();
    let authority = authority.rsplit('@').next().unwrap_or(authority);
    let host = match (authority.strip_prefix('['), authority.split_once(':')) {
        (Some(rest), _) => rest.split(']').next().unwrap_or(rest),
        (None, Some((host, port))) if !port.contains(':') => host,
        _ => authority,
    };
    host.split('%').next().unwrap_or(host).trim_end_matches('.')
}

fn address(name: &str) -> Option<IpAddr> {
    name.parse::<IpAddr>().ok().map(|ip| ip.to_canonical())
}

fn first_label(name: &str) -> &str {
    name.split_once('.').map_or(name, |(first, _)| first)
}

/// Returns whether `short` is `long` without its domain.
fn is_short_form(short: &str, long: &str) -> bool {
    let is_first = |(first, _): (&str, &str)| first.eq_ignore_ascii_case(short);
    !short.is_empty() && long.split_once('.').is_some_and(is_first) && address(long).is_none()
}

#[cfg(test)]
mod tests;
