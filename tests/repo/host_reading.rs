//! `actors/host` is the only reader of a host.

use crate::sources::{report, shipped, shipped_sources};
use regex::Regex;

/// Returns the shipped lines that match `pattern`, in the files that `is_checked` selects.
fn find(pattern: &str, is_checked: impl Fn(&str) -> bool) -> Vec<String> {
    let pattern = Regex::new(pattern).unwrap();
    let mut found = vec![];
    for (path, text) in shipped_sources()
        .iter()
        .filter(|(path, _)| is_checked(path))
    {
        for (n, line) in shipped(text) {
            if pattern.is_match(&line) {
                found.push(format!("{path}:{n}: {}", line.trim()));
            }
        }
    }
    found
}

/// `chaos/` is exempt: it is not part of a node, and its oracle must not share a node's readers.
fn is_outside_host(path: &str) -> bool {
    !path.starts_with("actors/host/") && !path.starts_with("chaos/")
}

#[test]
fn only_the_host_crate_reads_the_kernels_state() {
    let reads = r#""/(proc|sys)/|\("/(proc|sys)"|/etc/mtab"#;
    let mut wrong = find(reads, is_outside_host);
    // The ledger measures the free space of its own directory.
    wrong.extend(find(r"\bstatv?fs\(", |path| {
        is_outside_host(path) && !path.starts_with("node/consensus/")
    }));
    report("read it with `hale_host::proc`:", &wrong);
}

#[test]
fn only_the_host_crate_connects_to_databases() {
    // The demo plays the application that leaks connections.
    let is_checked = |path: &str| is_outside_host(path) && !path.starts_with("node/src/demo/");
    report(
        "use `hale_host::clients`:",
        &find(r#"\btokio_postgres::|"psql""#, is_checked),
    );
}

#[test]
fn guards_read_only_through_the_host_crate() {
    let is_guard = |path: &str| path.starts_with("actors/executor/src/guards");
    let reads = r"\bfs::|\bFile::|\b(Tcp|Unix)Stream\b|\.(exists|is_file|is_dir)\(\)";
    report("move the reading to hale-host:", &find(reads, is_guard));
}

#[test]
fn the_host_crate_has_typed_errors() {
    let is_host = |path: &str| path.starts_with("actors/host/");
    report(
        "return an error type, so that callers can distinguish absent from unreadable:",
        &find(r"Result<([^<>]|<([^<>]|<[^<>]*>)*>)*, String>", is_host),
    );
}

#[test]
fn http_clients_have_one_builder() {
    let is_checked = |path: &str| !path.starts_with("actors/http/");
    let builds = r"\bClient::builder\(|reqwest::(Client::new|get)\(";
    report("use `hale_http::builder`:", &find(builds, is_checked));
}
