//! Reads which upstream serves each part of nginx's sites (ngx_http_core_module, `server` and `location`).

use super::{PASSES, Statement, address, authority, main_file, nginx_statements, with_port};
use std::collections::BTreeMap;
use std::path::Path;

/// The limits of one site. One with more locations has none, because the missing one may apply.
const MAX_NAMES: usize = 32;
const MAX_LOCATIONS: usize = 64;
/// The port of a server without `listen`, or with only an address.
const DEFAULT_PORT: u16 = 80;

/// A `server` block.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Site {
    /// Its names, without wildcards and patterns. Those also match sites that are served elsewhere.
    pub names: Vec<String>,
    /// Its ports.
    pub ports: Vec<u16>,
    /// Its locations with a literal path.
    pub locations: Vec<Location>,
    is_default: bool,
}

/// A `location` block.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Location {
    /// The start of its paths.
    pub path: String,
    /// Whether it has no path but that one.
    pub is_exact: bool,
    /// The servers to which it forwards, as in [`super::addresses`]. It is empty if they are unknown.
    pub upstreams: Vec<String>,
}

/// A directive with the block that follows it.
#[derive(Default)]
struct Directive<'a> {
    words: Vec<&'a str>,
    block: Vec<Self>,
}

/// The servers of each `upstream` block.
type Groups<'a> = BTreeMap<&'a str, Vec<&'a str>>;

/// Returns the sites, the default ones first, given the main file or the directory that holds it.
pub fn nginx_sites(path: &Path) -> Vec<Site> {
    let statements = nginx_statements(&main_file(path));
    let main = Directive::parse(&statements);
    let http = || main.all("http");

    let groups = http().flat_map(|http| http.all("upstream")).map(|group| {
        let servers = group.all("server").map(|server| server.argument());
        (group.argument(), servers.collect())
    });
    let groups = Groups::from_iter(groups);

    let servers = http().flat_map(|http| http.all("server"));
    let mut sites = Vec::from_iter(servers.map(|server| site(server, &groups)));
    sites.sort_by_key(|site| !site.is_default);
    sites
}

fn site(server: &Directive<'_>, groups: &Groups<'_>) -> Site {
    let listens = Vec::from_iter(server.all("listen"));
    let port = |listen: &&Directive<'_>| {
        let last = listen.argument().rsplit(':').next().unwrap_or_default();
        last.parse().unwrap_or(DEFAULT_PORT)
    };
    let mut ports = Vec::from_iter(listens.iter().map(port));
    ports.extend(listens.is_empty().then_some(DEFAULT_PORT));
    ports.dedup();

    // A name with a leading dot stands for the domain itself too.
    let names = server.all("server_name").flat_map(|d| &d.words[1..]);
    let names = names.map(|name| name.trim_matches(['"', '\'', '.']).to_ascii_lowercase());
    let is_literal = |name: &String| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
        name.contains('.') && name.chars().all(is_plain)
    };

    Site {
        names: names.filter(is_literal).take(MAX_NAMES).collect(),
        ports,
        locations: locations(server, groups),
        is_default: listens.iter().any(|d| d.words.contains(&"default_server")),
    }
}

fn locations(server: &Directive<'_>, groups: &Groups<'_>) -> Vec<Location> {
    let outer = server.all("location");
    let blocks = outer.flat_map(|outer| std::iter::once(outer).chain(outer.all("location")));

    let (mut literal, mut of_patterns) = (vec![], vec![]);
    for block in blocks {
        let upstreams = upstreams(block, server, groups);
        let written = block.words[1..].concat().replace(['"', '\''], "");
        match written.trim_start_matches("^~").trim_start_matches('=') {
            path if path.starts_with('/') => literal.push(Location {
                path: path.to_owned(),
                is_exact: written.starts_with('='),
                upstreams,
            }),
            name if name.starts_with('@') || upstreams.is_empty() => {}
            _ => of_patterns.push(upstreams),
        }
    }

    // A pattern takes precedence over a prefix, and Hale does not know which paths it matches.
    for location in literal.iter_mut().filter(|location| !location.is_exact) {
        if of_patterns.iter().any(|other| *other != location.upstreams) {
            location.upstreams.clear();
        }
    }
    if literal.len() > MAX_LOCATIONS {
        literal.clear();
    }
    literal
}

/// Returns where a location forwards, itself or through the named location to which it falls back.
fn upstreams(location: &Directive<'_>, server: &Directive<'_>, groups: &Groups<'_>) -> Vec<String> {
    let fallback = location.all("try_files").find_map(|files| {
        let name = files.words.last().filter(|last| last.starts_with('@'))?;
        server
            .all("location")
            .find(|other| other.argument() == *name)
    });
    let mut directives = std::iter::once(location)
        .chain(fallback)
        .flat_map(|d| &d.block);
    let Some(pass) = directives.find(|d| PASSES.contains(&d.words[0])) else {
        return vec![];
    };

    let servers = match groups.get(authority(pass.argument())) {
        Some(servers) => servers.clone(),
        None => vec![pass.argument()],
    };
    let addresses = servers.iter().map(|server| address(&with_port(server)));
    addresses.collect::<Option<_>>().unwrap_or_default()
}

impl<'a> Directive<'a> {
    /// Deeper blocks are added to the one at this depth, so that no file can exhaust the stack.
    const MAX_DEPTH: usize = 16;

    /// Returns the main context. Each directive in it has at least one word.
    fn parse(statements: &'a [Statement]) -> Self {
        let (mut current, mut outer) = (Self::default(), vec![]);
        for statement in statements {
            let directive = Self {
                words: statement.words(),
                block: vec![],
            };
            if statement.end == '{' && outer.len() < Self::MAX_DEPTH {
                outer.push(std::mem::replace(&mut current, directive));
                continue;
            }
            current.add(directive);
            if statement.end == '}'
                && let Some(parent) = outer.pop()
            {
                let ended = std::mem::replace(&mut current, parent);
                current.add(ended);
            }
        }
        current
    }

    fn add(&mut self, directive: Self) {
        if !directive.words.is_empty() {
            self.block.push(directive);
        }
    }

    /// Returns the directives of its block that have a name.
    fn all(&self, name: &'static str) -> impl Iterator<Item = &Self> {
        self.block.iter().filter(move |d| d.words[0] == name)
    }

    fn argument(&self) -> &'a str {
        self.words.get(1).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns one line for each site of an included file.
    fn read(text: &str) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let main =
            "stream { server { listen 5432; proxy_pass db:5432; } }\nhttp { include *.site; }";
        std::fs::write(dir.path().join("nginx.conf"), main).unwrap();
        std::fs::write(dir.path().join("shop.site"), text).unwrap();

        let location = |l: &Location| {
            let mark = if l.is_exact { "=" } else { "" };
            format!(" {mark}{}>{}", l.path, l.upstreams.join("+"))
        };
        let site = |site: &Site| {
            let locations = String::from_iter(site.locations.iter().map(location));
            format!("{} {:?}{locations}", site.names.join(","), site.ports)
        };
        nginx_sites(dir.path()).iter().map(site).collect()
    }

    #[test]
    fn each_location_has_its_own_upstreams() {
        let text = r"
            upstream api { server 10.0.0.1:81 weight=2; server unix:/run/api.sock; }
            server {
                listen 443 ssl; listen [::]:443 ssl;
                server_name Shop.Example .shop.test *.example ~^x localhost; # old.example
                location / { try_files $uri @app; }
                location @app { proxy_pass http://127.0.0.1:8000; }
                location ^~ /api/ { proxy_pass http://api/v1/; }
                location = /ping { return 200; }
                location /any { proxy_pass http://$target; }
                location ~* \.(css|js)$ { expires 1d; }
            }
            server { listen 127.0.0.1 default_server; }";
        let shop = "shop.example,shop.test [443] />127.0.0.1:8000 \
                    /api/>10.0.0.1:81+/run/api.sock =/ping> /any>";
        assert_eq!(read(text), [" [80]", shop]);
    }

    #[test]
    fn a_pattern_with_another_upstream_leaves_a_prefix_without_one() {
        let text = "server { location / { proxy_pass http://a:1; } location = /b { proxy_pass http://a:1; }
                    location ~ ^/blog { proxy_pass http://b:2; } }";
        assert_eq!(read(text), [" [80] /> =/b>a:1"]);
    }

    #[test]
    fn a_broken_file_has_no_sites() {
        for text in [
            "server { listen",
            &"server {".repeat(100_000),
            "include *.site;",
        ] {
            assert_eq!(read(text), [] as [&str; 0]);
        }
    }
}
