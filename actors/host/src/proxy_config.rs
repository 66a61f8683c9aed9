//! Reads the upstreams from the configuration of nginx and HAProxy, and the sites from that of nginx.

mod sites;

pub use sites::{Location, Site, nginx_sites};

use crate::path::{self, Control, Last};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const MAX_CONFIG_BYTES: u64 = 1 << 20;
/// Limit on the number of files read from one proxy's configuration.
const MAX_CONFIG_FILES: usize = 200;
const STATEMENT_ENDS: [char; 3] = [';', '{', '}'];
/// The directives with which nginx forwards a request.
const PASSES: [&str; 5] = [
    "proxy_pass",
    "fastcgi_pass",
    "uwsgi_pass",
    "scgi_pass",
    "grpc_pass",
];

/// A destination to which a proxy forwards requests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Upstream {
    /// A port on this host.
    Port(u16),
    /// A Unix socket.
    Socket(PathBuf),
    /// Another host, or a name that is not resolved here.
    Remote,
}

/// Returns the upstreams of either proxy, given its main file or the directory that holds it.
pub fn upstreams(path: &Path) -> BTreeSet<Upstream> {
    written(path)
        .iter()
        .map(|address| parse_upstream(address))
        .collect()
}

/// Returns the same upstreams as `host:port` or the path of a socket, without those that have variables.
pub fn addresses(path: &Path) -> BTreeSet<String> {
    written(path).iter().filter_map(|a| address(a)).collect()
}

fn address(written: &str) -> Option<String> {
    match written.strip_prefix("unix:") {
        _ if written.contains('$') => None,
        Some(socket) => socket.split(':').next().map(str::to_owned),
        None => [written.to_owned(), format!("{written}:80")]
            .into_iter()
            .find(|a| crate::address::split(a).is_some()),
    }
}

/// Returns the host and port, or the socket, of one of nginx's targets.
fn with_port(target: &str) -> String {
    match authority(target) {
        host if target.starts_with("https://") && !host.contains(':') => format!("{host}:443"),
        address => address.to_owned(),
    }
}

/// Returns a proxy's main file, given that or the directory that holds it.
fn main_file(path: &Path) -> PathBuf {
    let inside = ["nginx.conf", "haproxy.cfg"].map(|name| path.join(name));
    let file = inside.into_iter().find(|file| file.is_file());
    file.unwrap_or_else(|| path.to_owned())
}

fn written(path: &Path) -> Vec<String> {
    let file = main_file(path);
    match file.to_string_lossy().contains("haproxy") || file.extension() == Some("cfg".as_ref()) {
        true => haproxy_servers(&read(&file)),
        false => nginx_targets(&file).iter().map(|t| with_port(t)).collect(),
    }
}

/// Returns the text of a regular file within the size limit, or else nothing.
pub fn read(path: &Path) -> String {
    read_for(&Control::default(), path).unwrap_or_default().0
}

/// Reads a file that `authors` have named. Also returns who controls it, and thus its includes.
fn read_for(authors: &Control, path: &Path) -> Option<(String, Control)> {
    let file = path::resolve_for(authors, path, Last::Follow).ok()?;
    file.metadata()
        .ok()
        .filter(|found| found.len() <= MAX_CONFIG_BYTES)?;
    Some((file.read_to_string().ok()?, file.control()))
}

/// Parses `host:port` or a socket address in the syntax common to both proxies.
fn parse_upstream(address: &str) -> Upstream {
    if let Some(path) = address.strip_prefix("unix:") {
        return Upstream::Socket(path.trim_end_matches(':').into());
    }
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "80"));
    // Other loopback addresses, such as 127.0.0.11, may lead to a container or another host.
    let is_local = ["localhost", "127.0.0.1", "[::1]"].contains(&host);
    match port.parse() {
        Ok(port) if is_local => Upstream::Port(port),
        _ => Upstream::Remote,
    }
}

/// Returns the servers of all backends (HAProxy's configuration manual, 5.2).
pub fn haproxy_upstreams(text: &str) -> BTreeSet<Upstream> {
    haproxy_servers(text)
        .iter()
        .map(|address| parse_upstream(address))
        .collect()
}

fn haproxy_servers(text: &str) -> Vec<String> {
    let lines = text.lines().map(|l| l.split('#').next().unwrap_or(l));
    let servers = lines.filter_map(|line| {
        let mut words = line.split_whitespace();
        let is_server = matches!(words.next(), Some("server" | "server-template"));
        words.nth(1).filter(|_| is_server)
    });
    let address = |written: &str| {
        let socket = written.starts_with('/').then(|| format!("unix:{written}"));
        socket.unwrap_or_else(|| written.to_owned())
    };
    servers.map(address).collect()
}

/// Returns the upstreams in nginx's configuration.
pub fn nginx_upstreams(path: &Path) -> BTreeSet<Upstream> {
    let targets = nginx_targets(path);
    targets
        .iter()
        .map(|t| parse_upstream(authority(t)))
        .collect()
}

/// Returns the host and port, or the socket, of a target that may be a URL.
fn authority(target: &str) -> &str {
    let address = target.split_once("://").map_or(target, |(_, rest)| rest);
    let is_socket = address.starts_with("unix:");
    let authority = address.split('/').next().filter(|_| !is_socket);
    authority.unwrap_or(address)
}

/// Returns the targets of `proxy_pass` and similar directives and the servers of `upstream` blocks,
/// as they are written, following `include` directives.
pub fn nginx_targets(path: &Path) -> BTreeSet<String> {
    let (mut found, mut groups) = (BTreeSet::new(), BTreeSet::new());
    let mut passes = vec![];
    for statement in nginx_statements(path) {
        let opens = statement.end == '{';
        match statement.words()[..] {
            ["upstream", name, ..] if opens => _ = groups.insert(name.to_owned()),
            ["server", address, ..] if !opens => _ = found.insert(address.to_owned()),
            [directive, target, ..] if PASSES.contains(&directive) => {
                passes.push(target.to_owned());
            }
            _ => {}
        }
    }
    found.extend(
        passes
            .into_iter()
            .filter(|pass| !groups.contains(authority(pass))),
    );
    found
}

/// A directive of nginx, or the start or the end of a block.
struct Statement {
    text: String,
    /// A semicolon or a brace.
    end: char,
}

impl Statement {
    fn words(&self) -> Vec<&str> {
        self.text.split_whitespace().collect()
    }
}

/// Returns nginx's configuration with the files that it includes, or nothing if those are too many.
fn nginx_statements(path: &Path) -> Vec<Statement> {
    let (mut all, mut files) = (vec![], 0);
    let root = path.parent().unwrap_or(path);
    append_statements(root, (path, &Control::default()), &mut files, &mut all);
    if files > MAX_CONFIG_FILES {
        all.clear();
    }
    all
}

fn append_statements(
    root: &Path,
    (file, named_by): (&Path, &Control),
    files: &mut usize,
    all: &mut Vec<Statement>,
) {
    *files += 1;
    if *files > MAX_CONFIG_FILES {
        return;
    }

    let (text, authors) = read_for(named_by, file).unwrap_or_default();
    let lines = text.lines().map(|l| l.split('#').next().unwrap_or(l));
    for text in Vec::from_iter(lines)
        .join("\n")
        .split_inclusive(STATEMENT_ENDS)
    {
        let statement = Statement {
            text: text.trim_end_matches(STATEMENT_ENDS).trim().to_owned(),
            end: text.chars().next_back().unwrap_or(';'),
        };
        let ["include", pattern, ..] = statement.words()[..] else {
            all.push(statement);
            continue;
        };
        let mut included = expand_include(&root.join(pattern));
        included.sort();
        for file in included {
            append_statements(root, (&file, &authors), files, all);
        }
    }
}

/// Expands an `include` pattern. Only its last component may contain a `*`.
fn expand_include(pattern: &Path) -> Vec<PathBuf> {
    let name = pattern.file_name().unwrap_or_default().to_string_lossy();
    let Some((prefix, suffix)) = name.split_once('*') else {
        return vec![pattern.to_owned()];
    };
    let directory = pattern.parent().unwrap_or(pattern);
    let entries = path::list(directory).into_iter().flatten();
    let matches = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with(prefix) && name.ends_with(suffix)
    };
    entries.filter(matches).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn nginx_upstreams_are_read_from_included_files() {
        let dir = tempfile::tempdir().unwrap();
        let sites = dir.path().join("sites-enabled");
        fs::create_dir(&sites).unwrap();
        let main = dir.path().join("nginx.conf");
        fs::write(&main, "http { include sites-enabled/*; }").unwrap();
        let site = |text: &str| {
            fs::write(sites.join("shop"), text).unwrap();
            nginx_upstreams(&main)
        };
        let shop = BTreeSet::from([Upstream::Port(9000)]);
        let one = "server { listen 80; location / { proxy_pass http://127.0.0.1:9000/; } }";
        assert_eq!(site(one), shop);
        let group = "upstream shop { server localhost:9000 weight=2; } # server 10.0.0.1:1;\n\
                     server { location / { proxy_pass http://shop; } }";
        assert_eq!(site(group), shop);
        let php = "location ~ x { fastcgi_pass unix:/run/php.sock; }";
        let socket = Upstream::Socket("/run/php.sock".into());
        assert_eq!(site(php), [socket].into());
        let container = "location / { proxy_pass http://127.0.0.11:9000; }";
        assert_eq!(site(container), [Upstream::Remote].into());
        let other = "location / { proxy_pass http://$backend; }";
        assert_eq!(site(other), [Upstream::Remote].into());
        assert!(site("server { root /srv; }").is_empty());
    }
}
