//! Fuzz targets for the configuration and the responses of an embeddings endpoint.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::Config;
use hale_decision::ranking::external::Vectors;
use hale_hostile::Parser;
use std::path::Path;

/// All fuzz targets of this crate.
pub const PARSERS: &[Parser] = &[
    Parser {
        name: "config",
        seeds: configs,
        feed: config,
    },
    Parser {
        name: "embeddings_answer",
        seeds: || {
            vec![
                br#"{"data":[{"index":1,"embedding":[0.5,-1e-3]},{"index":0,"embedding":[2,0]}]}"#
                    .to_vec(),
            ]
        },
        feed: embeddings_response,
    },
];

fn configs() -> Vec<Vec<u8>> {
    let sample = include_str!("../../../deploy/hale.toml");
    let uncommented: String = sample
        .lines()
        .map(|l| l.strip_prefix("#! ").unwrap_or(l))
        .filter(|l| !l.starts_with('#') && !l.is_empty())
        .map(|l| l.to_owned() + "\n")
        .collect();
    vec![
        uncommented.into_bytes(),
        b"[node]\nhost = \"a\"\n".to_vec(),
        b"http://u:p@proxy:3128\n.corp.test,10.0.0.0/8,[fd12::1]:8443,db:5432,*.x.test".to_vec(),
    ]
}

fn config(bytes: &[u8]) {
    if let Ok(config) = Config::parse(Path::new("hale.toml"), &String::from_utf8_lossy(bytes)) {
        let _ = config.settled("machine");
    }
    proxy_variables(&String::from_utf8_lossy(bytes));
}

/// Takes the first line as the proxy and the rest as `NO_PROXY`. Loopback must stay direct.
fn proxy_variables(text: &str) {
    let (proxy, exempt) = text.split_once('\n').unwrap_or((text, ""));
    let rule = hale_http::ProxyRule::new(|name| match name {
        "ALL_PROXY" => Some(proxy.to_owned()),
        "NO_PROXY" => Some(exempt.to_owned()),
        _ => None,
    });
    let is_direct = |url: &str| rule.proxy_for(&url.parse().unwrap()).is_none();
    assert!(is_direct("http://127.0.0.1/") && is_direct("https://localhost/"));
    let _ = [
        "http://10.0.0.1/",
        "https://[fd12::1]:8443/",
        "https://a.corp.test/",
    ]
    .map(is_direct);
}

fn embeddings_response(bytes: &[u8]) {
    if let Ok(vectors) = crate::embeddings::vectors(bytes) {
        let is_finite = vectors.iter().flatten().all(|v| v.is_finite());
        let texts = (0..vectors.len()).map(|n| n.to_string()).collect();
        assert!(Vectors::default().insert(texts, vectors).is_err() || is_finite);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold_for;

    #[test]
    fn the_configuration_parser_survives_arbitrary_input() {
        hold_for(&PARSERS[0], 256);
    }

    #[test]
    fn the_embeddings_parser_survives_arbitrary_input() {
        hold_for(&PARSERS[1], 512);
    }
}
