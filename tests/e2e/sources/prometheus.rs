//! Scraping, remote write and backtests against node_exporter and Prometheus.

use hale_harness::{
    Client, Guarded, Node, Scratch, WAIT_TIMEOUT, free_port, hale, skipped, wait_for,
};
use serde_json::Value;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

const EXPORTER: &str = "prometheus-node-exporter";
const PASSWORD: &str = "correct-horse";
/// The bcrypt hash of `PASSWORD`, at the lowest cost.
const PASSWORD_HASH: &str = "$2b$04$00CHx7yE1bz4gwcRXXYH0eq24r/PylGGkSCgKBC5d/hQfLsarE1..";
/// Their suffixes suggest the opposite types.
const TEXTFILE: &str = "# TYPE seats_total gauge\nseats_total 7\n# TYPE jobs counter\njobs 900\n";

fn is_installed(test: &str, program: &str) -> bool {
    let is_installed = Command::new(program).arg("--version").output().is_ok();
    if !is_installed {
        skipped(test, &format!("{program} is not installed"));
    }
    is_installed
}

fn address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_port()))
}

fn serve(
    program: &str,
    address: SocketAddr,
    web_config: &str,
    scratch: &Scratch,
    args: &[&str],
) -> Guarded {
    let web_config = scratch.write(&format!("{program}.web.yml"), web_config);
    let mut command = Command::new(program);
    command.arg(format!("--web.listen-address={address}"));
    command.arg(format!("--web.config.file={}", web_config.display()));
    command.args(args).current_dir(scratch.dir());
    Guarded::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()))
}

fn exporter(address: SocketAddr, web_config: &str, scratch: &Scratch) -> Guarded {
    scratch.write("shop.prom", TEXTFILE);
    let collectors = [
        "--collector.disable-defaults",
        "--collector.textfile",
        "--collector.textfile.directory=.",
    ];
    serve(EXPORTER, address, web_config, scratch, &collectors)
}

fn basic_auth() -> String {
    format!("basic_auth_users: {{hale: '{PASSWORD_HASH}'}}\n")
}

/// Waits for a metric and returns the readings of its series.
fn readings(node: &Node, metric: &str) -> Vec<Value> {
    wait_for(metric, WAIT_TIMEOUT, || {
        let all = node.get(&format!("/v1/hosts/test-host/baselines?series={metric}"));
        all["baselines"]
            .as_array()
            .filter(|all| !all.is_empty())
            .cloned()
    })
}

/// Waits for a source whose detail contains `text`, and returns its state.
fn state_of_source(node: &Node, text: &str) -> Value {
    wait_for(text, WAIT_TIMEOUT, || {
        let status = node.get("/v1/status");
        let mut sources = status["sources"].as_array()?.iter();
        let source = sources.find(|source| source["detail"].to_string().contains(text))?;
        Some(source["state"].clone())
    })
}

fn assert_types_are_declared_ones(node: &Node) {
    assert_eq!(readings(node, "seats_total")[0]["value"], 7.0);
    let jobs = readings(node, "jobs");
    assert_eq!(
        (jobs.len(), &jobs[0]["value"]),
        (1, &0.0.into()),
        "{jobs:?}"
    );
    assert_eq!(jobs[0]["service"], "shop");
}

#[test]
fn node_exporter_is_scraped_with_a_password_and_a_client_certificate() {
    if !is_installed("prometheus::node_exporter_is_scraped", EXPORTER) {
        return;
    }
    let (scratch, address) = (Scratch::new(), address());
    scratch.certificate("tls");
    let tls = "tls_server_config: {cert_file: tls.crt, key_file: tls.key, client_auth_type: RequireAnyClientCert}\n";
    let mut exporter = exporter(address, &(basic_auth() + tls), &scratch);
    let (cert, key) = (scratch.path("tls.crt"), scratch.path("tls.key"));
    let password = scratch.write("password", "wrong");
    let config = format!(
        "[telemetry]\ninterval = \"250ms\"\n[[telemetry.prometheus]]\n\
         url = \"https://localhost:{}/metrics\"\nservice = \"shop\"\nexclude = [\"go_mem*\"]\n\
         username = \"hale\"\npassword_file = {password:?}\n\
         ca_file = {cert:?}\ntls_cert = {cert:?}\ntls_key = {key:?}\n",
        address.port()
    );
    let node = Node::new(&scratch, &config).start();
    assert_eq!(state_of_source(&node, "401"), "failing");

    scratch.write("password", PASSWORD);
    assert_types_are_declared_ones(&node);
    readings(&node, "go_gc_duration_seconds.p50");
    let snapshot = node.get("/v1/hosts/test-host/telemetry").to_string();
    assert!(snapshot.contains("go_goroutines") && !snapshot.contains("go_memstats"));

    exporter.kill();
    assert_eq!(state_of_source(&node, "refused"), "failing");
    assert!(!node.log().contains(PASSWORD));
}

#[test]
fn prometheus_writes_to_a_node_and_serves_a_backtest() {
    let test = "prometheus::prometheus_writes";
    if !is_installed(test, EXPORTER) || !is_installed(test, "prometheus") {
        return;
    }
    let (scratch, [target, receiver, server]) = (Scratch::new(), [(); 3].map(|()| address()));
    let _exporter = exporter(target, "", &scratch);
    let token = scratch.write("token", "remote-write-token");
    let config = format!(
        "[telemetry]\ninterval = \"250ms\"\n\
         [telemetry.remote_write]\nlisten = \"{receiver}\"\ntoken_file = {token:?}\n"
    );
    let node = Node::new(&scratch, &config).start();
    let from = hale_model::Timestamp::from_secs(seconds_now());
    scratch.write(
        "prometheus.yml",
        format!(
            "global: {{scrape_interval: 250ms}}\n\
             scrape_configs:\n- job_name: shop\n  static_configs:\n  - targets: ['{target}']\n  \
             - {{targets: ['{target}'], labels: {{instance: 'db-2:9100'}}}}\n\
             remote_write:\n- url: http://{receiver}/api/v1/write\n  \
             authorization: {{credentials_file: token}}\n  \
             queue_config: {{batch_send_deadline: 100ms}}\n  metadata_config: {{send_interval: 1s}}\n"
        ),
    );
    let args = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"];
    let _prometheus = serve("prometheus", server, &basic_auth(), &scratch, &args);
    assert_types_are_declared_ones(&node);
    assert_eq!(state_of_source(&node, "db-2:9100"), "working");
    assert_bad_requests_are_refused(receiver);

    let until = hale_model::Timestamp::from_secs(seconds_now() + 5);
    let backtest = |password: &str| {
        let args = format!(
            "--json backtest --prometheus http://hale:{password}@{server} --query jobs --query up \
             --from {from} --until {until} --step 1"
        );
        let ended = hale(&args.split(' ').collect::<Vec<_>>());
        assert!(
            !ended.to_string().replace(&args, "").contains(password),
            "{ended}"
        );
        ended
    };
    let warnings = backtest(PASSWORD).succeeded().json()["warnings"].to_string();
    assert!(
        warnings.contains("no type for up") && !warnings.contains("jobs"),
        "{warnings}"
    );
    assert!(backtest("wrong-horse").to_string().contains("401"));
}

fn assert_bad_requests_are_refused(addr: SocketAddr) {
    let protobuf = "application/x-protobuf";
    for (token, content_type, body, status) in [
        ("wrong", protobuf, &b"\0"[..], 401),
        (
            "remote-write-token",
            "application/x-protobuf;proto=v3",
            b"\0",
            415,
        ),
        ("remote-write-token", protobuf, b"\x01\x00\x0a", 400),
        // A snappy block that claims 4 GiB.
        ("remote-write-token", protobuf, b"\xff\xff\xff\xff\x0f", 413),
    ] {
        let client = Client {
            addr,
            token: Some(token.into()),
        };
        let headers = [
            ("Content-Type", content_type),
            ("Content-Encoding", "snappy"),
        ];
        let response = client
            .send("POST", "/api/v1/write", &headers, body)
            .unwrap();
        assert_eq!(response.status, status);
    }
}

fn seconds_now() -> i64 {
    let elapsed = std::time::UNIX_EPOCH.elapsed().unwrap();
    elapsed.as_secs().cast_signed()
}
