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

/// The prefixes of the files that may use the file system directly.
const DIRECT_FILE_ACCESS: &[&str] = &[
    // Steps that write, through descriptors that `hale_host::path` has opened.
    "actors/executor/src/actions/file/",
    "actors/executor/src/actions/path/",
    "actors/executor/src/actions/sysctl.rs",
    // Hale's configuration, playbooks and credentials.
    "actors/aws/src/adapters.rs",
    "actors/telemetry/src/receivers/access.rs",
    "actors/telemetry/src/sources/kubernetes/sensor/credentials.rs",
    "node/config/src/",
    "node/daemon/src/daemon/setup.rs",
    "node/pipeline/src/library/",
    "node/pipeline/src/secrets.rs",
    "node/support/src/tls.rs",
    // Hale's data directory, backups and audit archive.
    "actors/audit/",
    "actors/executor/src/actions/kept.rs",
    "actors/telemetry/src/sources/journal/sensor/position.rs",
    "actors/telemetry/src/sources/logs/sensor/positions.rs",
    "node/cluster/src/",
    "node/daemon/src/daemon/standalone.rs",
    "node/pipeline/src/notify/node.rs",
    "node/pipeline/src/paging.rs",
    "node/pipeline/src/recorder.rs",
    "node/pipeline/src/safety.rs",
    "node/pipeline/src/windows.rs",
    "node/storage/src/",
];

#[test]
fn only_the_host_crate_reads_the_hosts_files() {
    let daemon = [
        "support", "config", "storage", "cluster", "pipeline", "daemon",
    ];
    let daemon = daemon.map(|name| format!("node/{name}/"));
    let is_checked = |path: &str| {
        (path.starts_with("actors/") || daemon.iter().any(|dir| path.starts_with(dir)))
            && path.contains("/src/")
            && is_outside_host(path)
            && !DIRECT_FILE_ACCESS.iter().any(|own| path.starts_with(own))
    };
    let reads = [
        r"\bfs::(read\w*|(symlink_)?metadata|canonicalize|(try_)?exists|open|l?stat)\b",
        r"\bFile::(open|options)\b|\bOpenOptions\b",
        r"\.((try_)?exists|symlink_metadata|canonicalize|read_dir|read_link)\(\)",
        // `Metadata` and `File` have these methods too, so the receiver must look like a path.
        r"(path|\b(path|join|Path::new)\([^()]*\))\.(is_file|is_dir|is_symlink|metadata)\(\)",
    ];
    let mut wrong = find(&reads.join("|"), is_checked);
    // These name Hale's own directories.
    wrong.retain(|line| !line.contains("data_dir.join(") && !line.contains("own.canonicalize()"));
    report("read it with `hale_host::path`:", &wrong);
}

#[test]
fn only_the_host_crate_connects_to_databases() {
    // The demo plays the application that leaks connections.
    let is_checked = |path: &str| is_outside_host(path) && !path.starts_with("node/cli/src/demo/");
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
    let builds = [
        r"\bClient::(builder|new|default)\(\)|\bClientBuilder::|reqwest::(get\(|Proxy|blocking)",
        r"\.(no_)?proxy\(|\b(connect|client)_async|\bhyper(_util)?::client",
    ];
    let wrong = find(&builds.join("|"), is_checked);
    report("use `hale_http::builder`:", &wrong);
}

/// The prefixes of the files whose requests measure a service, or go to a node on this host.
const DIRECT_CLIENTS: &[&str] = &[
    "actors/http/",
    "actors/host/",
    "actors/telemetry/src/sources/health",
    "actors/telemetry/src/sources/prometheus/",
    "node/cli/src/cli/client.rs",
    "node/cli/src/demo/",
    "chaos/",
];

#[test]
fn only_measurements_and_local_clients_bypass_the_proxy() {
    let is_checked = |path: &str| !DIRECT_CLIENTS.iter().any(|ok| path.starts_with(ok));
    let wrong = find(r"\bProxy::None\b", is_checked);
    report(
        "use `Proxy::FromEnvironment`, which exempts loopback:",
        &wrong,
    );
}
