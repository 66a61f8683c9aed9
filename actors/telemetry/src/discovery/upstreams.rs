//! Finds the unit behind a reverse proxy by matching the upstreams in the proxy's configuration
//! against the sockets of running units.

use super::read_config;
use crate::sensors::running::RunningUnit;
use hale_model::products::{self, Product};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Limit on the number of files read from one proxy's configuration.
const MAX_CONFIG_FILES: usize = 200;

/// A service that may be a reverse proxy. nginx and HAProxy are supported.
#[derive(Debug, Clone, Copy)]
pub struct Proxy<'a> {
    /// The software that it runs.
    pub software: &'a str,
    /// Its unit.
    pub unit: Option<&'a str>,
    /// Its configuration file. The default is known only for the packaged unit.
    pub config_file: Option<&'a str>,
}

/// The unit to which a proxy forwards all requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backend {
    /// The unit name.
    pub unit: String,
    /// The local port, if that is the proxy's only upstream.
    pub port: Option<u16>,
}

/// A destination to which a proxy forwards requests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Upstream {
    /// A port on this host.
    Port(u16),
    /// A Unix socket.
    Socket(PathBuf),
    /// Another host, or a name that is not resolved here.
    Remote,
}

/// Returns the unit behind `proxy`, if there is exactly one and it is not a server that stores data.
pub fn find_backend(proxy: Proxy<'_>, units: &[RunningUnit]) -> Option<Backend> {
    let default = || products::default_config_file(proxy.software, proxy.unit?);
    let path = Path::new(proxy.config_file.or_else(default)?);
    let upstreams = match proxy.software {
        "nginx" => nginx_upstreams(path),
        "haproxy" => haproxy_upstreams(&read(path)),
        _ => return None,
    };
    // A proxy may forward to another of its own ports.
    let unit = common_unit(&upstreams, units).filter(|u| proxy.unit != Some(u.name.as_str()))?;
    let port = match upstreams.first() {
        Some(Upstream::Port(port)) if upstreams.len() == 1 => Some(*port),
        _ => None,
    };
    Some(Backend {
        unit: unit.name.clone(),
        port,
    })
}

/// Returns the unit that listens at all the upstreams, unless it runs a server that stores data.
fn common_unit<'a>(
    upstreams: &BTreeSet<Upstream>,
    units: &'a [RunningUnit],
) -> Option<&'a RunningUnit> {
    let listens = |unit: &RunningUnit, at: &Upstream| match at {
        Upstream::Port(port) => unit.listens.iter().any(|a| a.port() == *port),
        Upstream::Socket(path) => unit.sockets.contains(path),
        Upstream::Remote => false,
    };
    let unit = units
        .iter()
        .find(|u| !upstreams.is_empty() && upstreams.iter().all(|at| listens(u, at)))?;
    let stores_data = |program: &String| {
        let product = products::name_of_service(program).and_then(products::of_service);
        product.is_some_and(Product::is_backend)
    };
    (!unit.programs.iter().any(stores_data)).then_some(unit)
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy(&read_config(path).unwrap_or_default()).into_owned()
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
fn haproxy_upstreams(text: &str) -> BTreeSet<Upstream> {
    let lines = text.lines().map(|l| l.split('#').next().unwrap_or(l));
    let servers = lines.filter_map(|line| {
        let mut words = line.split_whitespace();
        let is_server = matches!(words.next(), Some("server" | "server-template"));
        words.nth(1).filter(|_| is_server)
    });
    let address = |written: &str| {
        let socket = written.starts_with('/').then(|| format!("unix:{written}"));
        parse_upstream(socket.as_deref().unwrap_or(written))
    };
    servers.map(address).collect()
}

/// Returns the targets of `proxy_pass` and similar directives and the servers of `upstream` blocks,
/// following `include` directives.
fn nginx_upstreams(path: &Path) -> BTreeSet<Upstream> {
    let root = path.parent().unwrap_or(path).to_owned();
    let (mut found, mut groups) = (BTreeSet::new(), BTreeSet::new());
    let mut passes = vec![];
    let mut files = vec![path.to_owned()];
    let mut seen = 0;
    while let Some(file) = files.pop() {
        seen += 1;
        if seen > MAX_CONFIG_FILES {
            return BTreeSet::new();
        }
        let text = read(&file);
        let lines = text.lines().map(|l| l.split('#').next().unwrap_or(l));
        let text: Vec<&str> = lines.collect();
        for statement in text.join("\n").split_inclusive([';', '{', '}']) {
            let opens = statement.ends_with('{');
            let statement = statement.trim_end_matches([';', '{', '}']);
            let mut words = statement.split_whitespace();
            let Some((directive, first)) = words.next().zip(words.next()) else {
                continue;
            };
            match directive {
                "include" => files.extend(expand_include(&root.join(first))),
                "upstream" if opens => {
                    groups.insert(first.to_owned());
                }
                "server" if !opens => {
                    found.insert(parse_upstream(first));
                }
                "proxy_pass" | "fastcgi_pass" | "uwsgi_pass" | "scgi_pass" | "grpc_pass" => {
                    passes.push(first.to_owned());
                }
                _ => {}
            }
        }
    }
    for pass in passes {
        let address = pass.split_once("://").map_or(&*pass, |(_, rest)| rest);
        let is_socket = address.starts_with("unix:");
        let authority = address.split('/').next().filter(|_| !is_socket);
        let address = authority.unwrap_or(address);
        if !groups.contains(address) {
            found.insert(parse_upstream(address));
        }
    }
    found
}

/// Expands an `include` pattern. Only its last component may contain a `*`.
fn expand_include(pattern: &Path) -> Vec<PathBuf> {
    let name = pattern.file_name().unwrap_or_default().to_string_lossy();
    let Some((prefix, suffix)) = name.split_once('*') else {
        return vec![pattern.to_owned()];
    };
    let directory = pattern.parent().unwrap_or(pattern);
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let matches = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with(prefix) && name.ends_with(suffix)
    };
    entries.map(|e| e.path()).filter(matches).collect()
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

    #[test]
    fn the_upstream_must_be_one_local_unit_that_stores_no_data() {
        let unit = |name: &str, program: &str, port: u16| RunningUnit {
            name: name.to_owned(),
            programs: [program.to_owned()].into(),
            listens: [([127, 0, 0, 1], port).into()].into(),
            ..RunningUnit::default()
        };
        let units = [
            unit("orders.service", "python3", 9000),
            unit("shop.service", "python3", 9001),
            unit("db.service", "postgres", 5432),
        ];
        let behind = |servers: &str| {
            let found = haproxy_upstreams(servers);
            common_unit(&found, &units).map(|u| u.name.clone())
        };
        let orders = "backend orders\n  option httpchk\n  server a 127.0.0.1:9000 check";
        assert_eq!(behind(orders).as_deref(), Some("orders.service"));
        for other in [
            "server a 127.0.0.1:9000\nserver b 127.0.0.1:9001",
            "server a 127.0.0.1:9000\nserver b 10.0.0.7:9000",
            "server a 127.0.0.1:5432",
            "bind :80",
        ] {
            assert_eq!(behind(other), None, "{other}");
        }
    }
}
