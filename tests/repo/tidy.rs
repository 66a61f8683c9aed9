//! Rules for dependencies, I/O, panics and file sizes.

use crate::sources::{files, read, report, root, shipped, shipped_sources, sources};
use regex::Regex;
use std::collections::BTreeSet;
use std::fs;

/// The workspace crates that each crate may import. Dependencies only point down:
/// node → {transport, membership, consensus, api, gateway} → actors → {playbooks, host, aws} →
/// model. Within `actors/host`: facts → {snapshots, services} → {host, monitor}.
const MAY_IMPORT: &[(&str, &[&str])] = &[
    ("actors/model", &[]),
    ("actors/host", &["model", "http"]),
    ("actors/host/monitor", &["model"]),
    ("actors/host/services", &["model", "host", "monitor"]),
    ("actors/host/snapshots", &["model", "host"]),
    (
        "actors/host/facts",
        &["model", "host", "monitor", "services", "snapshots"],
    ),
    ("actors/aws", &[]),
    ("actors/http", &[]),
    ("playbooks", &["model"]),
    (
        "actors/telemetry",
        &[
            "model",
            "http",
            "host",
            "monitor",
            "services",
            "aws",
            "playbooks",
        ],
    ),
    ("actors/baseline", &["model", "playbooks"]),
    ("actors/decision", &["model", "playbooks", "arithmetic"]),
    ("actors/decision/arithmetic", &[]),
    (
        "actors/executor",
        &[
            "model",
            "host",
            "monitor",
            "services",
            "snapshots",
            "facts",
            "playbooks",
        ],
    ),
    ("actors/audit", &["model", "http", "aws", "playbooks"]),
    ("node/transport", &["model"]),
    ("node/membership", &["model"]),
    ("node/consensus", &["model", "audit", "transport"]),
    ("node/api", &["model", "playbooks", "audit"]),
    ("node/console", &["model", "api"]),
    ("node/gateway", &["model", "transport"]),
    ("node/notify", &["model", "http", "consensus"]),
];

/// The files or folders that may use each third-party crate. Tests are exempt.
const HOMES: &[(&str, &[&str])] = &[
    ("bincode", &["actors/model/src/wire.rs"]),
    (
        "serde_json_canonicalizer",
        &["actors/model/src/canonical.rs"],
    ),
    ("rmcp", &["node/cli/src/cli/mcp"]),
    ("reqsign_aws_v4", &["actors/aws/"]),
    ("reqsign_core", &["actors/aws/"]),
    ("quick_xml", &["actors/audit/src/archive/s3/"]),
    (
        "maud",
        &[
            "actors/audit/src/reports/html.rs",
            "node/console/",
            "node/cli/src/offline/backtest/html",
        ],
    ),
    ("form_urlencoded", &["node/console/src/params.rs"]),
    ("ed25519_dalek", &["actors/model/src/crypto.rs"]),
    (
        "curve25519_dalek",
        &["actors/model/src/crypto/batch_verify.rs"],
    ),
    (
        "sha2",
        &["actors/model/src/crypto.rs", "actors/model/src/crypto/"],
    ),
    ("cel", &["playbooks/src/expr.rs", "playbooks/src/expr/"]),
    (
        "similar",
        &["actors/host/snapshots/src/known_good/diff/rows.rs"],
    ),
    ("strsim", &["playbooks/src/finding.rs"]),
    ("serde_saphyr", &["playbooks/src/"]),
    ("hickory_proto", &["actors/host/src/dns.rs"]),
    ("x509_cert", &["actors/host/src/tls/x509.rs"]),
    ("procfs", &["actors/host/src/"]),
    ("tonic", &["actors/telemetry/src/receivers/http/"]),
    (
        "instant_distance",
        &["actors/decision/src/ranking/index.rs"],
    ),
    (
        "regex_syntax",
        &["actors/decision/src/catalogue/log_pattern.rs"],
    ),
    ("pulp", &["actors/decision/arithmetic/src/avx2.rs"]),
    ("wide", &["actors/decision/arithmetic/"]),
    ("rustc_hash", &["actors/decision/src/"]),
    ("quinn", &["node/transport/"]),
    ("rcgen", &["node/transport/"]),
    (
        "rustls",
        &[
            "node/transport/",
            "actors/host/",
            "actors/telemetry/src/receivers/access.rs",
            "node/api/src/tls.rs",
            "node/gateway/src/listener.rs",
            "node/support/src/tls.rs",
            "chaos/src/commands/real.rs",
        ],
    ),
    ("jsonwebtoken", &["node/daemon/src/service/oidc/"]),
    ("foca", &["node/membership/"]),
    ("ractor_cluster", &["node/gateway/"]),
    ("openraft", &["node/consensus/"]),
    ("crc32fast", &["node/consensus/src/store/wal/frame.rs"]),
    ("crossbeam_epoch", &["node/consensus/src/store/sled_dir.rs"]),
    (
        "sled",
        &[
            "node/consensus/src/store.rs",
            "node/consensus/src/store/",
            "node/storage/src/",
        ],
    ),
    ("tokio_tungstenite", &["node/notify/src/notifiers/slack/"]),
    ("axum", &["node/api/", "node/console/"]),
    ("clap_complete", &["node/cli/src/cli/"]),
    ("clap_mangen", &["node/cli/src/cli/"]),
    (
        "schemars",
        &[
            "actors/model/",
            "actors/host/",
            "node/api/",
            "node/cli/src/cli/mcp/",
        ],
    ),
    ("clap", &["node/cli/src/", "chaos/"]),
    ("indicatif", &["node/cli/src/", "chaos/src/commands/"]),
    ("tappers", &["chaos/src/real/link.rs"]),
    ("todc_utils", &["chaos/src/linear.rs"]),
    ("libc", &["node/daemon/src/daemon/memory.rs"]),
    ("toml", &["node/config/src/"]),
    ("tracing_subscriber", &["node/support/src/logging.rs"]),
];

/// The only paths in an actor crate that may do I/O, spawn tasks, read a clock or use randomness.
const IMPURE: &[&str] = &[
    "actors/host/",
    "actors/aws/",
    "actors/http/",
    "src/actor.rs",
    "src/actor/",
    "src/sensors/",
    "src/receivers/",
    "src/discovery/",
    // In `sources/<name>/`, the configuration and the parsers stay pure.
    "/sensor.rs",
    "/sensor/",
    "/receiver.rs",
    "/receiver/",
    "/discovery.rs",
    "src/actions.rs",
    "src/actions/",
    "src/guards.rs",
    "src/guards/",
    "src/archive.rs",
    "src/archive/",
    "src/log/",
];
const IMPURE_NAMES: &str = r"\b(tokio|ractor|reqwest)::|std::(fs|net|process|thread|env)\b|Instant::now|SystemTime|getrandom|rand::|Timestamp::now";

/// A longer file probably has two jobs.
const MAX_LINES: usize = 700;

#[test]
fn crate_dependencies_point_down() {
    let mut wrong = vec![];
    for (dir, may) in MAY_IMPORT {
        let manifest = fs::read_to_string(root().join(dir).join("Cargo.toml")).unwrap();
        let shipped = manifest.split("[dev-dependencies]").next().unwrap();
        for line in shipped.lines() {
            if let Some(rest) = line.strip_prefix("hale-") {
                let name = rest.split(['.', ' ', '=']).next().unwrap();
                if !may.contains(&name) {
                    wrong.push(format!("{dir}/Cargo.toml imports hale-{name}"));
                }
            }
        }
    }
    report(
        "use a port that node/pipeline/src/ supplies instead:",
        &wrong,
    );
}

#[test]
fn only_programs_and_tests_link_the_built_in_playbooks() {
    let mut manifests = vec![];
    files(&root(), "Cargo.toml", &mut manifests);
    manifests.retain(|path| {
        let text = read(path);
        let shipped = text.split("[dev-dependencies]").next().unwrap();
        shipped.contains("hale-library.workspace")
    });
    manifests.sort();
    let programs = ["chaos", "node"].map(|dir| root().join(dir).join("Cargo.toml"));
    assert_eq!(manifests, programs);
}

#[test]
fn only_the_host_crate_starts_processes() {
    let starts =
        Regex::new(r#"\bprocess::(\{.*)?Command\b|"(systemctl|journalctl|systemd-run)"[,.]"#)
            .unwrap();
    let mut wrong = vec![];
    for (path, text) in shipped_sources() {
        let is_node =
            (path.starts_with("actors/") || path.starts_with("node/")) && path != "node/build.rs";
        // The demo starts and stops its own servers.
        if !is_node || path.starts_with("actors/host/") || path.starts_with("node/cli/src/demo/") {
            continue;
        }
        for (n, line) in shipped(&text) {
            if starts.is_match(&line) {
                wrong.push(format!("{path}:{n}: {}", line.trim()));
            }
        }
    }
    report("use the runner and the clients of hale-host:", &wrong);
}

/// The prefixes of facts, and of the readers that they call without a runner of their own.
const ONLY_READS: &[&str] = &[
    "actors/host/facts/src/facts",
    "actors/host/src/dns.rs",
    "actors/host/src/log_lines.rs",
    "actors/host/src/proc",
    "actors/host/src/sockets",
];

#[test]
fn facts_only_read() {
    let writes = Regex::new(
        r"\b(Runner::\w+|Systemd::new|OpenOptions|File::create|kill_process\w*|set_permissions|chown\w*|unlink\w*)\b|fs::(write|remove_\w+|rename|copy|create_\w+)\b|OFlags::(WRONLY|RDWR|CREATE|TRUNC)",
    )
    .unwrap();
    let mut wrong = vec![];
    for (path, text) in shipped_sources() {
        if !ONLY_READS.iter().any(|own| path.starts_with(own)) {
            continue;
        }
        for (n, line) in shipped(&text) {
            if writes.is_match(&line) {
                wrong.push(format!("{path}:{n}: {}", line.trim()));
            }
        }
    }
    report("a fact changes nothing, and runs only a `Tool`:", &wrong);
}

/// The code that opens computed paths which no other account controls.
const OPENS_TRUSTED_PATHS: &[&str] = &[
    // The kernel's files.
    "host/src/proc/",
    "host/src/files/open.rs",
    "host/facts/src/facts/postgres/host.rs",
    "executor/src/actions/file/listed.rs",
    "executor/src/actions/sysctl.rs",
    // The system's files.
    "host/src/account.rs",
    "host/src/command/search.rs",
    "executor/src/actions/restore/packages.rs",
    "host/src/unit/intentionally_stopped.rs",
    // The node's own files.
    "host/facts/src/release/images.rs",
    "host/services/src/feed.rs",
    "host/services/src/pings.rs",
    "host/services/src/health/answers/store.rs",
    "host/snapshots/src/known_good/store/archives.rs",
    "host/snapshots/src/known_good/store/disk.rs",
    "host/snapshots/src/known_good/store/objects.rs",
    "executor/src/actions/kept.rs",
    "executor/src/actions/command/transient/channel.rs",
    "telemetry/src/receivers/access.rs",
    "telemetry/src/sources/clients/sensor/memory.rs",
    "telemetry/src/sources/journal/sensor/position.rs",
    "telemetry/src/sources/kubernetes/sensor/credentials.rs",
    "telemetry/src/sources/logs/sensor/positions.rs",
];

#[test]
fn paths_are_opened_through_the_resolver() {
    let opens = r"fs::(read|read_to_string|read_dir|open|write)\(|\bFile::(open|create|options)|OpenOptions::|UnixStream::connect";
    let opens = Regex::new(opens).unwrap();
    // A system path, or the link of a descriptor that the resolver opened.
    let fixed = Regex::new(r#""/(proc|sys|etc|dev)\b|\b(fd_link|pinned_path)\("#).unwrap();
    let mut wrong = vec![];
    for (path, text) in shipped_sources() {
        let is_in = |place: &&str| path.starts_with(&format!("actors/{place}"));
        let is_exempt = is_in(&"host/src/path") || OPENS_TRUSTED_PATHS.iter().any(is_in);
        if is_exempt || !["host/", "executor/", "telemetry/"].iter().any(is_in) {
            continue;
        }
        for (n, line) in shipped(&text) {
            if opens.is_match(&line) && !fixed.is_match(&line) {
                wrong.push(format!("{path}:{n}: {}", line.trim()));
            }
        }
    }
    report(
        "an account may control the path; open it with `hale_host::path`:",
        &wrong,
    );
}

#[test]
fn the_core_is_pure() {
    let impure = Regex::new(IMPURE_NAMES).unwrap();
    let mut wrong = vec![];
    for (path, text) in shipped_sources() {
        let is_core = path.starts_with("actors/") || path.starts_with("playbooks/src");
        if !is_core || IMPURE.iter().any(|ok| path.contains(ok)) || path.ends_with("build.rs") {
            continue;
        }
        for (n, line) in shipped(&text) {
            // Key generation is the only use of the system's randomness.
            if impure.is_match(&line) && !path.ends_with("model/src/crypto.rs") {
                wrong.push(format!("{path}:{n}: {}", line.trim()));
            }
        }
    }
    report(
        "pass time, bytes and randomness as parameters; I/O belongs in the paths listed in IMPURE:",
        &wrong,
    );
}

#[test]
fn every_third_party_crate_has_one_home() {
    let mut wrong = vec![];
    let sources = shipped_sources().into_iter();
    let sources = Vec::from_iter(sources.map(|(path, text)| (path, shipped(&text))));
    for (krate, homes) in HOMES {
        let named = Regex::new(&format!(
            r"\b{krate}::|^\s*use {krate}\b|extern crate {krate}\b"
        ))
        .unwrap();
        for (path, lines) in &sources {
            if homes.iter().any(|h| path.starts_with(h)) {
                continue;
            }
            for (n, line) in lines {
                if named.is_match(line) {
                    wrong.push(format!(
                        "{path}:{n} names {krate}, whose home is {}",
                        homes.join(" or ")
                    ));
                }
            }
        }
    }
    report(
        "go through the crate's home, so that replacing it touches one place:",
        &wrong,
    );
}

#[test]
fn files_stay_below_the_line_limit() {
    let wrong: Vec<_> = sources()
        .iter()
        .filter(|(_, text)| text.lines().count() > MAX_LINES)
        .map(|(path, text)| format!("{path}: {} lines", text.lines().count()))
        .collect();
    report(
        &format!("split files over {MAX_LINES} lines by job:"),
        &wrong,
    );
}

#[test]
fn shipped_code_does_not_panic() {
    let panics =
        Regex::new(r"\.unwrap\(\)|\.expect\(|\bpanic!\(|\btodo!|\bunimplemented!|\bdbg!").unwrap();
    let mut wrong = vec![];
    for (path, text) in shipped_sources() {
        for (n, line) in shipped(&text) {
            if panics.is_match(&line) {
                wrong.push(format!("{path}:{n}: {}", line.trim()));
            }
        }
    }
    report("return an error instead of panicking:", &wrong);
}

/// proptest adds Unicode properties to `regex` in test builds, so no other test would notice.
#[test]
fn shipped_patterns_use_no_unicode_properties() {
    let property = Regex::new(r"\\[pP][{A-Z]").unwrap();
    let mut wrong = vec![];
    for (path, text) in shipped_sources() {
        let lines = shipped(&text)
            .into_iter()
            .filter(|(_, line)| property.is_match(line));
        wrong.extend(lines.map(|(n, _)| format!("{path}:{n}")));
    }
    report(
        r"a release cannot compile these patterns; use \w or \d:",
        &wrong,
    );
}

#[test]
fn every_exception_from_a_lint_has_a_reason() {
    // The formatter may break one over several lines.
    let exception = Regex::new(r"(?m)^\s*#!?\[(?:allow|expect)\(([^\]]*)\)\]").unwrap();
    let mut wrong = vec![];
    for (path, text) in sources() {
        for found in exception.captures_iter(&text) {
            let above = text[..found.get(0).unwrap().start()].trim_end();
            let has_comment = above
                .lines()
                .last()
                .is_some_and(|l| l.trim_start().starts_with("//"));
            if !found[1].contains("reason") && !has_comment {
                wrong.push(format!("{path}:{}", above.lines().count() + 1));
            }
        }
    }
    report("give a reason: `#[allow(…, reason = \"…\")]`:", &wrong);
}

#[test]
fn comments_describe_only_the_software() {
    // References to a tracker, and markers of unfinished work.
    let note = Regex::new(r"(?i-u)\b(issue|ticket) #?\d|\b(TODO|FIXME|XXX)\b").unwrap();
    let mut found = vec![];
    for ending in [".rs", ".md", ".toml", ".yaml", ".sh", ".py"] {
        files(&root(), ending, &mut found);
    }
    let mut wrong = vec![];
    for path in found.iter().filter(|p| !p.ends_with("tests/repo/tidy.rs")) {
        let text = read(path);
        for (i, line) in text.lines().enumerate() {
            // This line configures the lint of the same name.
            if note.is_match(line) && line != "todo = \"warn\"" {
                let short = path.strip_prefix(root()).unwrap().display();
                wrong.push(format!("{short}:{}: {}", i + 1, line.trim()));
            }
        }
    }
    report(
        "remove notes about unfinished work, and references to a tracker:",
        &wrong,
    );
}

#[test]
fn every_dependency_is_explained_in_the_architecture() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let text = fs::read_to_string(root().join("ARCHITECTURE.md")).unwrap();
    let section = manifest.split("[workspace.dependencies]").nth(1).unwrap();
    let section = section.split("\n[").next().unwrap();
    let wrong: Vec<_> = section
        .lines()
        .filter_map(|l| l.split_once(" = ").map(|(name, _)| name.trim()))
        // The next test checks the workspace's own crates.
        .filter(|name| !name.starts_with('#') && !name.starts_with("hale-"))
        .filter(|name| !text.contains(&format!("`{name}`")))
        .map(str::to_owned)
        .collect();
    report(
        "add the dependency and its purpose to ARCHITECTURE.md:",
        &wrong,
    );
}

#[test]
fn only_the_memory_module_has_unsafe_code() {
    let mut allowed = sources();
    allowed.retain(|(path, text)| path != "tests/repo/tidy.rs" && text.contains("unsafe_code"));
    let paths: Vec<_> = allowed.into_iter().map(|(path, _)| path).collect();
    assert_eq!(paths, ["node/daemon/src/daemon/memory.rs"]);
}

#[test]
fn every_crate_is_in_the_architecture_and_takes_the_lints() {
    let text = fs::read_to_string(root().join("ARCHITECTURE.md")).unwrap();
    let mut manifests = vec![];
    files(&root(), "Cargo.toml", &mut manifests);
    let mut wrong = BTreeSet::new();
    for path in manifests.iter().filter(|p| p.parent() != Some(&root())) {
        // A benchmark with a workspace of its own takes no part in the product's build.
        if read(path).contains("\n[workspace]") {
            continue;
        }
        let dir = path
            .parent()
            .unwrap()
            .strip_prefix(root())
            .unwrap()
            .to_string_lossy()
            .into_owned();
        if !text.contains(&format!("`{dir}/`")) {
            wrong.insert(format!("{dir} is not in ARCHITECTURE.md's code map"));
        }
        if !fs::read_to_string(path)
            .unwrap()
            .contains("[lints]\nworkspace = true")
        {
            wrong.insert(format!("{dir} does not inherit the workspace's lints"));
        }
    }
    report(
        "list every crate in ARCHITECTURE.md and inherit the lints:",
        &wrong.into_iter().collect::<Vec<_>>(),
    );
}
