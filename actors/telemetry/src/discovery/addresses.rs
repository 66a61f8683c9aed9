//! Finds the address at which a service accepts clients.

use super::running::RunningUnit;
use hale_model::products;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

/// The host assumed for a service of which only the port is known.
pub const LOCALHOST: &str = "127.0.0.1";

/// Returns the address at which a unit listens on `port`, if [`LOCALHOST`] does not reach it.
pub fn specific_address(unit: &RunningUnit, port: u64) -> Option<SocketAddr> {
    let bound = unit.listens.iter().filter(|a| u64::from(a.port()) == port);
    let is_default = |a: &SocketAddr| a.ip().is_unspecified() || a.ip().to_string() == LOCALHOST;
    let is_reachable = bound.clone().any(is_default);
    bound.min().copied().filter(|_| !is_reachable)
}

/// Returns the host and port at which a unit that runs `software` accepts clients.
///
/// Some servers also listen for peers and for monitoring. Of several ports, the lowest default port
/// of the software is taken.
pub fn client_address(unit: &RunningUnit, software: &str) -> Option<(String, u16)> {
    let ports: BTreeSet<u16> = unit.listens.iter().map(SocketAddr::port).collect();
    let address = if ports.len() == 1 {
        unit.listens.first()?
    } else {
        let product = products::of_service(software)?;
        let defaults = unit
            .listens
            .iter()
            .filter(|a| product.has_default_port(a.port()));
        defaults.min_by_key(|a| a.port())?
    };
    let host = match address.ip() {
        ip if ip.is_unspecified() => LOCALHOST.to_owned(),
        ip => ip.to_string(),
    };
    Some((host, address.port()))
}

/// Returns the socket of a MySQL server, unless clients find it by default.
pub fn mysql_socket(unit: &RunningUnit, has_custom_port: bool) -> Option<&Path> {
    let is_needed = |path: &&PathBuf| {
        let name = path.file_name().unwrap_or_default();
        name != "mysqlx.sock" && (has_custom_port || name != "mysqld.sock")
    };
    unit.sockets.iter().find(is_needed).map(PathBuf::as_path)
}

/// Returns the base URL of a service from the URL of its health endpoint. A path prefix is kept if
/// the endpoint is a well-known one.
pub fn base_url(url: &str) -> &str {
    let endpoints = ["/-/healthy", "/-/ready", "/api/health"];
    let base = endpoints.iter().find_map(|path| url.strip_suffix(path));
    let start = url.find("://").map_or(0, |at| at + 3);
    let end = url[start..]
        .find(['/', '?', '#'])
        .map_or(url.len(), |at| start + at);
    base.unwrap_or(&url[..end])
}

/// Returns whether `host` is a loopback address, `localhost` or a socket directory.
pub fn is_local_host(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || host.starts_with('/') || address.is_ok_and(|a| a.is_loopback())
}

/// Returns the local URL that a `curl` command requests, if the command acts as a health check: it
/// sends no data and fails on an HTTP error.
pub fn curl_health_url(argv: &[String]) -> Option<String> {
    let (program, options) = argv.split_first()?;
    if program.rsplit('/').next() != Some("curl") {
        return None;
    }
    let (mut target, mut fails_on_error) = (None, false);
    let mut options = options.iter().map(String::as_str);
    while let Some(option) = options.next() {
        match option {
            "--fail" | "--fail-with-body" => fails_on_error = true,
            "--silent" | "--show-error" | "--location" => {}
            "--max-time" | "--connect-timeout" | "--output" | "-m" | "-o" => {
                options.next();
            }
            url if url.starts_with("http://") && target.is_none() => target = Some(url),
            short => {
                let flags = short.strip_prefix('-').filter(|f| !f.is_empty())?;
                if !flags.chars().all(|f| "fsSL".contains(f)) {
                    return None;
                }
                fails_on_error |= flags.contains('f');
            }
        }
    }
    let target = target.filter(|_| fails_on_error)?;
    let authority = target
        .trim_start_matches("http://")
        .split(['/', '?'])
        .next()?;
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|b| b.is_ascii_digit()) => host,
        _ => authority,
    };
    is_local_host(host).then(|| target.to_owned())
}

/// Returns the host and port in a PostgreSQL connection string.
pub(super) fn postgres_address(url: &str) -> Option<(String, u16)> {
    url.parse::<hale_host::clients::postgres::Address>()
        .ok()?
        .endpoint()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_local_curl_health_check_yields_a_url() {
        let url = |line: &str| {
            let argv: Vec<String> = line.split(' ').map(str::to_owned).collect();
            curl_health_url(&argv)
        };
        let shop = Some("http://127.0.0.1:81/?q=1".to_owned());
        assert_eq!(url("curl -fsS -m 2 http://127.0.0.1:81/?q=1"), shop);
        let long = "/usr/bin/curl --fail --silent --output /dev/null http://127.0.0.1:81/?q=1";
        assert_eq!(url(long), shop);
        for other in [
            "curl -s http://127.0.0.1:81/",
            "curl -f -X POST http://127.0.0.1:81/",
            "curl -f -H Host:shop http://127.0.0.1:81/",
            "curl -f http://partner.example/",
            "curl -f http://[::1]:81/ http://[::1]:82/",
            "curl",
            "wget http://127.0.0.1:81/",
        ] {
            assert_eq!(url(other), None, "{other}");
        }
    }

    #[test]
    fn the_base_url_keeps_the_prefix_of_a_well_known_endpoint() {
        assert_eq!(base_url("https://m:1/prom/-/healthy"), "https://m:1/prom");
        assert_eq!(base_url("https://m:1/shop/status"), "https://m:1");
    }
}
