use super::*;

fn names(text: &str) -> Vec<HostName> {
    text.split(' ').map(|name| name.parse().unwrap()).collect()
}

/// Returns the node's name of the host that a claim denotes. Each host is a list of its names.
fn find(claim: &str, hosts: &[&str]) -> Option<String> {
    let split = |all: &&str| {
        let mut all = names(all);
        let name = all.remove(0);
        (name, Vec::from_iter(all.into_iter().map(String::from)))
    };
    let hosts = Vec::from_iter(hosts.iter().map(split));
    let hosts = (hosts.iter()).map(|(name, rest)| (name.to_string(), name, rest.as_slice()));
    Claim::new(claim).among(hosts)
}

#[test]
fn every_spelling_denotes_the_host_for_one_host_and_in_a_cluster() {
    let own = "db-1 ip-7.ec2.internal 192.0.2.7 2001:db8::7";
    for claim in [
        "db-1",
        "DB-1:9100",
        "db-1.",
        "Db-1.Example.Com.:9100",
        "https://user:secret@db-1:8443/up?a=b@c",
        "rabbit@db-1",
        "ip-7",
        "IP-7.ec2.internal",
        "192.0.2.7",
        "192.0.2.7:9100",
        "[::ffff:192.0.2.7]:9100",
        "2001:DB8:0:0::7",
        "[2001:db8::7]",
        "http://[2001:db8::7%25eth0]:9100/metrics",
    ] {
        assert!(Claim::new(claim).denotes(&names(own)), "{claim}");
        assert_eq!(find(claim, &["db-2", own]).unwrap(), "db-1", "{claim}");
    }
    for claim in ["db-10", "db", "ip-7.example", "192.0.2.70", "2001:db8::"] {
        assert!(Claim::new(claim).is_other_than(&names(own)), "{claim}");
        assert_eq!(find(claim, &[own]), None, "{claim}");
    }
}

#[test]
fn some_texts_leave_the_host_open() {
    let own = names("db-1 192.0.2.7");
    let loopback = "LOCALHOST:80 localhost.localdomain 127.0.1.1:9100 [::1]:9100 ::1 0.0.0.0:80";
    let others = ["", ":9100", "0", "-1", "192", "3f2a9c1d77b0"];
    for text in loopback.split(' ').chain(others) {
        let claim = Claim::new(text);
        assert!(!claim.denotes(&own) && !claim.is_other_than(&own), "{text}");
        let is_found = find(text, &["db-1 192.0.2.7"]).is_some();
        assert_eq!(is_found, !others.contains(&text), "{text}");
        assert_eq!(find(text, &["db-1", "db-2"]), None, "{text}");
    }
}

#[test]
fn domains_distinguish_hosts_and_a_tie_denotes_none() {
    let (eu, us) = ("db.eu.example 172.17.0.1", "db.us.example 172.17.0.1");
    assert_eq!(find("db", &[eu]).unwrap(), "db.eu.example");
    assert_eq!(find("DB.us.example.", &[eu, us]).unwrap(), "db.us.example");
    assert_eq!(find("db", &[eu, us, "db"]).unwrap(), "db");
    assert_eq!(find("db", &[eu, us]), None);
    assert_eq!(find("172.17.0.1", &[eu, us]), None);
    assert_eq!(find("db.us.example", &[eu]), None);
    assert_eq!(find("db.us.example", &["db.eu.example db"]), None);
    assert_eq!(find("7", &["7", "8"]).unwrap(), "7");
}

#[test]
fn a_configured_alias_precedes_a_detected_name() {
    let hosts = names("a b");
    let both = [detected("172.17.0.1"), "172.17.0.1".to_owned()];
    let only = [detected("172.17.0.1"), detected("vm.example")];
    let all = [("a", &hosts[0], &only[..]), ("b", &hosts[1], &both[..])];
    assert_eq!(Claim::new("172.17.0.1:9100").among(all), Some("b"));
    assert_eq!(Claim::new("VM").among(all), Some("a"));
}

#[test]
fn the_first_label_that_names_a_machine_decides() {
    let own = names("web-1");
    let is_known = |claim: &Claim<'_>| claim.is_loopback() || claim.denotes(&own);
    for (labels, expected) in [
        ("node=0 instance=web-1:9100", "instance"),
        ("node=0", ""),
        ("host=localhost instance=db-2:9100", "instance"),
        ("host=web-1 node=data-0", "host"),
        ("node=db-2 instance=web-1:8080", "node"),
        ("host=db-2 instance=web-1:9273", "host"),
        ("host=192.0.2.9 instance=web-1:9273", "host"),
        ("hostname=db-2.example instance=web-1:9273", "hostname"),
        ("host=shop.example instance=web-1:2019", "instance"),
        ("host=shop.example:443 instance=localhost:2019", "instance"),
        ("host=_ node=web-1 instance=192.0.2.9:80", "node"),
        ("host=db-2.example instance=192.0.2.9:9273", "host"),
        ("host=db-2.example", "host"),
    ] {
        let pairs = labels.split(' ').filter_map(|pair| pair.split_once('='));
        let found = subject(pairs, is_known).unwrap_or_default();
        assert_eq!(found.0, expected, "{labels}");
    }
}

#[test]
fn the_kernels_name_counts_unless_it_is_implied_or_loopback() {
    let host = "db.eu.example".parse().unwrap();
    let addresses = [IpAddr::from([192, 0, 2, 7])];
    assert_eq!(further_names(&host, "vm", &addresses), ["vm", "192.0.2.7"]);
    for kernel in ["DB", "db.eu.example", "localhost.localdomain", ""] {
        assert_eq!(further_names(&host, kernel, &addresses), ["192.0.2.7"]);
    }
}

#[test]
fn an_alias_does_not_take_what_fits_another_member() {
    let names: [HostName; 2] = ["db-1", "web-1"].map(|name| name.parse().unwrap());
    for (of_db, claim, expected) in [
        ("", "db-1.corp.example", None),
        ("", "db-1", Some(0)),
        ("~10.0.0.7", "10.0.0.7", None),
        ("~db-1.eu.example", "db-1.us.example", Some(1)),
        ("", "shop.example", Some(1)),
    ] {
        let aliases = [[of_db.to_owned()], [claim.to_owned()]];
        let hosts = [0, 1].map(|n| (n, &names[n], &aliases[n][..]));
        assert_eq!(Claim::new(claim).among_rivals(&hosts), expected, "{claim}");
    }
}
