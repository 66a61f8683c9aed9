//! Finds the names of the host's web sites and DNS zones. With another name, a probe would reach a
//! default page, or make the application log an error.

use super::protocols::Address;
use hale_host::proc::Process;
use hale_host::{path, proxy_config};
use std::path::PathBuf;

/// The files and directories with the sites or zones of each server.
const PLACES: [(&str, &str); 13] = [
    ("nginx", "/etc/nginx/sites-enabled"),
    ("nginx", "/etc/nginx/conf.d"),
    ("nginx", "/etc/nginx/nginx.conf"),
    ("apache2", "/etc/apache2/sites-enabled"),
    ("httpd", "/etc/httpd/conf.d"),
    ("caddy", "/etc/caddy"),
    ("named", "/etc/bind/named.conf.local"),
    ("named", "/etc/bind/named.conf"),
    ("named", "/etc/named.conf"),
    ("nsd", "/etc/nsd/nsd.conf"),
    ("nsd", "/etc/nsd/nsd.conf.d"),
    ("knotd", "/etc/knot/knot.conf"),
    ("coredns", "/etc/coredns/Corefile"),
];
/// The limit for each directory.
const MAX_FILES: usize = 64;
const MAX_NAMES: usize = 64;
const MAX_NAME_BYTES: usize = 253;

/// Returns the names of the sites that these processes serve, or that are forwarded to one of these
/// addresses. This blocks.
pub(super) fn of(processes: &[Process], addresses: &[Address]) -> Vec<String> {
    read(|server, text| {
        // NSD appends its role to the name of each process.
        processes
            .iter()
            .any(|process| process.name.split(':').next() == Some(server))
            || addresses.iter().any(|address| forwards_to(text, address))
    })
}

/// Returns whether any site or zone has a name. This blocks.
pub(super) fn exists(name: &str) -> bool {
    let names = read(|_, text| parse(text).iter().any(|known| known == name));
    !names.is_empty()
}

/// Returns the names in the files that are wanted, given their server and their text.
fn read(is_wanted: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let mut names = vec![];
    for (server, place) in PLACES {
        let mut files = match path::list(place) {
            Ok(listed) => listed.take(MAX_FILES).collect(),
            Err(_) => vec![PathBuf::from(place)],
        };
        files.sort();

        let texts = files.iter().map(|file| proxy_config::read(file));
        let wanted = texts.filter(|text| is_wanted(server, text));
        for name in wanted.flat_map(|text| parse(&text)) {
            if names.len() < MAX_NAMES && !names.contains(&name) {
                names.push(name);
            }
        }
    }
    names
}

fn forwards_to(text: &str, address: &Address) -> bool {
    let written = match address.port() {
        Some(port) => vec![format!("localhost:{port}"), address.to_string()],
        None => vec![address.to_string()],
    };
    written.iter().any(|target| {
        let mut followers = text.split(target.as_str()).skip(1);
        followers.any(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric()))
    })
}

/// Returns the literal names in the configuration of one of these servers.
pub(super) fn parse(text: &str) -> Vec<String> {
    let mut names = vec![];
    for line in text.lines() {
        let line = line.split('#').next().unwrap_or_default();
        let line = line.to_ascii_lowercase();
        let is_caddy_site = line.trim_end().ends_with('{') && !line.starts_with([' ', '\t']);

        for statement in line.split([';', '{', '}']) {
            let words = statement.split([' ', '\t', ',']);
            let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
            let listed = match words.as_slice() {
                ["server_name" | "servername" | "serveralias", listed @ ..] => listed,
                // nginx has a directive of the same name, without quotes.
                ["zone", zone, ..] if zone.starts_with('"') => &words[1..2],
                ["name:", zone @ ..] | ["-", "domain:", zone @ ..] => zone,
                all if is_caddy_site && all.iter().all(|word| is_name(word)) => all,
                _ => &[],
            };
            let bare = listed
                .iter()
                .map(|word| word.trim_matches('"').trim_end_matches('.'));
            names.extend(bare.filter(|word| is_name(word)).map(str::to_owned));
        }
    }
    names
}

fn is_name(word: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    word.len() <= MAX_NAME_BYTES
        && word.contains('.')
        && word.split('.').all(is_label)
        && word.ends_with(|c: char| c.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_belongs_only_to_the_address_to_which_it_forwards() {
        let port = |port| Address::Tcp(([127, 0, 0, 1], port).into());
        let text = "proxy_pass http://localhost:8000/; server unix:/run/a.sock;";
        assert!(forwards_to(text, &port(8000)) && !forwards_to(text, &port(800)));
        assert!(forwards_to(text, &Address::Unix("/run/a.sock".into())));
        assert!(!forwards_to(text, &Address::Unix("/run/b.sock".into())));
    }

    #[test]
    fn the_zones_of_dns_servers_are_found() {
        let text = "zone \"a.test\" IN { file \"db.a\"; };\n// zone \"old.test\" {\nzone \".\" {\n\
            zone pool.internal 64k;\nzone:\n  name: \"b.test.\"\n  - domain: c.test\nd.test {\n";
        assert_eq!(parse(text), ["a.test", "b.test", "c.test", "d.test"]);
    }

    #[test]
    fn only_literal_names_of_sites_are_found() {
        let text = "server { server_name _ a.example *.b.example 10.0.0.1; }\n\
            upstream pool.internal {\n# server_name c.example;\n  ServerName D.example\n\
            e.example, f.example {\n  reverse_proxy g.example {\n";
        assert_eq!(
            parse(text),
            ["a.example", "d.example", "e.example", "f.example"]
        );
    }
}
