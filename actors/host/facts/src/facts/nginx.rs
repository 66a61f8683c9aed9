//! `facts.nginx`: whether nginx uses an upstream address that its configuration no longer yields.

use super::{Facts, Read};
use futures_util::future::join_all;
use hale_host::proxy_config::nginx_targets;
use hale_host::{blocking, files};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const MAX_UPSTREAMS: usize = 64;
const LOG_BYTES: usize = 64 << 10;

/// The upstream that nginx failed to reach last, according to the target's `log_path` or the
/// standard error log. Absent if the end of the log names none.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Nginx {
    /// Its address and port, or its socket.
    pub failed_upstream: String,
    /// Whether none of the upstreams in `nginx_conf` has that address now, so that a reload would
    /// replace it. False if a name does not resolve or depends on a variable.
    pub upstream_has_moved: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Nginx> {
    let setting = |key, usual: &str| PathBuf::from(facts.target().text(key).unwrap_or(usual));
    let log = setting("log_path", "/var/log/nginx/error.log");
    let config = setting("nginx_conf", "/etc/nginx/nginx.conf");
    let end = blocking(move || files::read_end(log, LOG_BYTES))
        .await?
        .unwrap_or_default();
    let Some(failed_upstream) = String::from_utf8_lossy(&end)
        .lines()
        .rev()
        .find_map(failed_upstream)
    else {
        return Ok(None);
    };
    let upstreams = blocking(move || upstreams(&config)).await?;
    let differs = join_all(
        upstreams
            .iter()
            .take(MAX_UPSTREAMS)
            .map(|u| differs(u, &failed_upstream)),
    )
    .await;
    Ok(Some(Nginx {
        upstream_has_moved: (1..=MAX_UPSTREAMS).contains(&upstreams.len())
            && !differs.contains(&false),
        failed_upstream,
    }))
}

/// Returns whether an upstream certainly does not have an address.
async fn differs(upstream: &str, address: &str) -> bool {
    if upstream.contains('$') || upstream.starts_with("unix:") {
        return !upstream.contains('$') && upstream != address;
    }
    let resolved = tokio::net::lookup_host(upstream).await;
    resolved.is_ok_and(|mut all| all.all(|resolved| resolved.to_string() != address))
}

fn failed_upstream(line: &str) -> Option<String> {
    // The request comes earlier in the line, and a client chooses its text.
    let (before, url) = line.rsplit_once(", upstream: \"")?;
    let address = address(url.split('"').next()?);
    (before.contains("while connecting to upstream") && address.len() < 200).then_some(address)
}

/// Returns `host:port` or `unix:path` for the argument of `server` or `proxy_pass`.
fn address(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    if let Some(path) = rest.strip_prefix("unix:") {
        return format!("unix:{}", path.split(':').next().unwrap_or_default());
    }
    let host = rest
        .split(['/', '$'])
        .next()
        .filter(|host| !host.is_empty())
        .unwrap_or("$");
    match (host.contains(':') && !host.ends_with(']'), scheme) {
        (true, _) => host.to_owned(),
        (false, "https" | "grpcs") => format!("{host}:443"),
        (false, _) => format!("{host}:80"),
    }
}

fn upstreams(config: &Path) -> BTreeSet<String> {
    nginx_targets(config)
        .iter()
        .map(|target| address(target))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::test_files::create;

    #[test]
    fn the_error_log_names_the_upstream() {
        let line = |upstream| {
            failed_upstream(&format!(
                "[error] 81#81: *9 connect() failed (111: Connection refused) while connecting to \
                 upstream, client: 127.0.0.1, server: , request: \"GET / HTTP/1.1\", upstream: \
                 \"{upstream}\", host: \"127.0.0.1\""
            ))
        };
        assert_eq!(line("http://127.0.0.2:8080/a").unwrap(), "127.0.0.2:8080");
        assert_eq!(
            line("fastcgi://unix:/run/php.sock:").unwrap(),
            "unix:/run/php.sock"
        );
    }

    #[tokio::test]
    async fn upstreams_come_from_included_files_and_are_compared_by_address() {
        let root = tempfile::tempdir().unwrap();
        let main = create(root.path(), "nginx.conf", b"http { include sites/*; }", 0);
        let site = "upstream shop { server shop:8080 weight=2; }\nserver {\n# proxy_pass http://old;\n\
                    location / { proxy_pass http://shop; } location /a { proxy_pass https://api/v1$uri; } }";
        create(root.path(), "sites/shop", site.as_bytes(), 0);
        let found = upstreams(Path::new(&main));
        assert_eq!(found, ["api:443".into(), "shop:8080".into()].into());
        assert!(differs("127.0.0.4:80", "127.0.0.2:80").await);
        assert!(!differs("127.0.0.2:80", "127.0.0.2:80").await);
        assert!(!differs(&address("http://$backend"), "127.0.0.2:80").await);
    }
}
