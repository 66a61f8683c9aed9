//! Joins the spellings of a host's name, by the rule in [`hale_model::hosts`].

use super::Recorded;
use hale_model::HostName;
use hale_model::hosts::Claim;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Gives all series of a host the same host name. Series that differ only in the spelling, such as
/// those of 2 ports, keep it as the label `instance`.
pub(super) fn unify(series: &mut [Recorded]) {
    let names = names(series.iter().map(|s| s.host.clone()).collect());
    let mut spellings: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for one in series.iter() {
        let key = (&names[&one.host], one.sample.series.clone());
        spellings.entry(key).or_default().insert(one.host.clone());
    }
    for one in series {
        let (name, key) = (&names[&one.host], one.sample.series.clone());
        let spelling = std::mem::replace(&mut one.host, name.clone());
        if spellings[&(name, key.clone())].len() > 1 {
            one.sample.series = key.with("instance", spelling);
        }
    }
}

/// Returns the host's name for each spelling.
fn names(spellings: BTreeSet<String>) -> BTreeMap<String, String> {
    let mut spellings: Vec<_> = spellings.into_iter().map(|s| (bare(&s), s)).collect();
    // A short name can be judged only when all domains are known. Lower case names the host.
    spellings.sort_by_key(|(name, _)| (!name.contains('.'), name.contains(char::is_uppercase)));
    let mut families: BTreeMap<String, Vec<HostName>> = BTreeMap::new();
    let mut names = BTreeMap::new();
    for (name, spelling) in spellings {
        let claim = Claim::new(&name);
        let hosts = families.entry(family(&claim)).or_default();
        let known = claim.among(hosts.iter().map(|host| (host, host, &[][..])));
        let known = known.filter(|_| !claim.is_indefinite());
        let name = match known.map(ToString::to_string) {
            Some(known) => known,
            None => {
                hosts.extend(name.parse::<HostName>());
                name
            }
        };
        names.insert(spelling, name);
    }
    names
}

/// Returns the host of a URL or of `host:port`. Other text, such as `eu/db-1`, is a name in itself.
fn bare(spelling: &str) -> String {
    let is_port = |(_, port): (&str, &str)| port.parse::<u16>().is_ok();
    let is_endpoint = spelling.contains("://") || spelling.rsplit_once(':').is_some_and(is_port);
    let host = Claim::new(spelling).to_string();
    match is_endpoint && !host.is_empty() {
        true => host,
        false => spelling.to_owned(),
    }
}

/// Returns what all spellings of a host share, so that a name is not compared with every host.
fn family(claim: &Claim<'_>) -> String {
    let name = claim.to_string().to_ascii_lowercase();
    match name.split_once('.') {
        Some((first, _)) if name.parse::<IpAddr>().is_err() => first.to_owned(),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::{Sample, SeriesKey};

    /// Returns `host series` for each host and metric.
    fn unified(given: &[(&str, &str)]) -> Vec<String> {
        let recorded = |(host, metric): &(&str, &str)| Recorded {
            host: (*host).to_owned(),
            sample: Sample::gauge(SeriesKey::new(*metric), 0.0),
            zone: None,
            rows: vec![],
        };
        let mut series: Vec<_> = given.iter().map(recorded).collect();
        unify(&mut series);
        let shown = |s: &Recorded| format!("{} {}", s.host, s.sample.series);
        series.iter().map(shown).collect()
    }

    #[test]
    fn case_port_and_domain_do_not_make_another_host() {
        assert_eq!(
            unified(&[("DB-1", "a"), ("db-1:9100", "b")]),
            ["db-1 a", "db-1 b"]
        );
        assert_eq!(
            unified(&[("Web", "a"), ("https://web.example:8443/up", "b")]),
            ["web.example a", "web.example b"]
        );
        assert_eq!(
            unified(&[("fd00::1", "a"), ("[fd00:0::1]:9100", "b")]),
            ["fd00::1 a", "fd00::1 b"]
        );
    }

    #[test]
    fn different_hosts_stay_apart() {
        for hosts in [
            ["db", "db.eu.example", "db.us.example"],
            ["eu/db-1", "eu/db-2", "eu:db-3"],
            ["10.0.0.1", "10.0.0.2", "10"],
            ["localhost", "127.0.0.2", "db-1"],
        ] {
            let expected = hosts.map(|host| format!("{host} a"));
            assert_eq!(unified(&hosts.map(|host| (host, "a"))), expected);
        }
    }

    #[test]
    fn the_same_metric_of_two_ports_remains_two_series() {
        assert_eq!(
            unified(&[("db:9100", "up"), ("db:9187", "up")]),
            ["db up{instance=\"db:9100\"}", "db up{instance=\"db:9187\"}"]
        );
    }
}
