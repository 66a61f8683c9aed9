//! End-to-end tests of the command line: help, JSON output, exit codes, completions, manual pages,
//! the demo and audit verification.

use hale_harness::{
    Node, Playbook, ProcessOutput, Scene, Scratch, WAIT_TIMEOUT, check, command, free_port, hale,
    hale_command, run,
};
use serde_json::Value;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const DEMO_TIMEOUT: Duration = Duration::from_secs(180);
const SHORT_INTERVAL: &str = "[telemetry]\ninterval = \"200ms\"\n";

/// Returns the subcommands that a help text lists.
fn listed(help: &str) -> Vec<String> {
    let after = help.lines().skip_while(|l| l.trim() != "Commands:").skip(1);
    let names = after
        .take_while(|l| !l.trim().is_empty())
        .filter(|l| l.starts_with("  ") && !l.starts_with("     "));
    names
        .filter_map(|l| l.split_whitespace().next())
        .filter(|n| *n != "help")
        .map(str::to_owned)
        .collect()
}

/// Returns the path and help text of a command and of all its descendants.
fn commands(path: &[String]) -> Vec<(Vec<String>, String)> {
    let args: Vec<&str> = path.iter().map(String::as_str).chain(["--help"]).collect();
    let help = hale(&args).succeeded().stdout;
    let mut found = vec![];
    for name in listed(&help) {
        found.extend(commands(&[path, &[name]].concat()));
    }
    found.push((path.to_vec(), help));
    found
}

#[test]
fn every_command_explains_itself_with_an_example() {
    let all = commands(&[]);
    for wanted in [
        "node",
        "status",
        "incidents",
        "why",
        "approve",
        "deny",
        "leases",
        "freeze",
        "thaw",
        "metrics",
        "demo",
        "audit verify",
        "audit export",
        "audit tail",
        "playbook ls",
        "playbook show",
        "playbook lint",
        "playbook run",
    ] {
        assert!(
            all.iter().any(|(path, _)| path.join(" ") == wanted),
            "there is no `hale {wanted}`"
        );
    }
    let leaves = all.iter().filter(|(_, help)| listed(help).is_empty());
    let without: Vec<String> = leaves
        .filter(|(_, help)| !help.contains("Example"))
        .map(|(path, _)| path.join(" "))
        .collect();
    assert!(
        without.is_empty(),
        "commands whose help has no example: {without:?}"
    );
}

#[test]
fn a_node_accepts_the_configuration_in_its_help() {
    let help = hale(&["node", "--help"]).succeeded().stdout;
    let sample: Vec<&str> = help
        .lines()
        .map(str::trim)
        .skip_while(|l| *l != "[node]")
        .take_while(|l| !l.starts_with("Options") && !l.starts_with("Usage"))
        .collect();
    assert!(sample.len() > 5, "the help shows no configuration:\n{help}");
    assert_node_starts("sample of the help", &sample.join("\n"));
}

#[test]
fn a_node_accepts_the_sample_configuration_with_all_examples() {
    let path = hale_harness::repository().join("deploy/hale.toml");
    let text = std::fs::read_to_string(path).unwrap();
    assert_node_starts("deploy/hale.toml", &text);
    assert_node_starts(
        "deploy/hale.toml with its examples",
        &text.replace("#! ", ""),
    );
}

/// Checks that a node starts with `config`, using a private data directory and address.
fn assert_node_starts(what: &str, config: &str) {
    let scratch = Scratch::new();
    let file = scratch.write("hale.toml", config);
    scratch.certificate("tls");
    for path in [
        "postgres.password",
        "deploy.token",
        "oidc.secret",
        "oidc-device.secret",
    ] {
        scratch.write(path, "secret\n");
    }
    let nowhere = format!("http://127.0.0.1:{}", free_port());
    let text = config
        .replace("/etc/hale/playbooks", &scratch.text_path("playbooks"))
        .replace("/etc/hale/", &format!("{}/", scratch.dir().display()))
        .replace("https://slack.com", &nowhere)
        .replace("https://events.pagerduty.com", &nowhere)
        .replace("https://tickets.example.com", &nowhere)
        .replace("https://k8s.example.com:6443", &nowhere)
        .replace("https://sqs.eu-west-1.amazonaws.com", &nowhere)
        .replace("0.0.0.0:7118", &format!("127.0.0.1:{}", free_port()))
        .replace("data_dir = \"/var/lib/hale\"", "");
    std::fs::create_dir_all(scratch.path("playbooks")).unwrap();
    std::fs::write(&file, text).unwrap();
    // Without a cluster of its own, the node would try to join the sample's seeds.
    let data = scratch.text_path("data");
    let mut init = hale_command(&["init", "--bind", "127.0.0.1:0", "--data-dir", &data]);
    let founded = init.stdout(std::process::Stdio::null()).status();
    assert!(founded.unwrap().success());
    let log = std::fs::File::create(scratch.path("log")).unwrap();
    let mut command = hale_command(&["node", "--listen", "127.0.0.1:0", "--config"]);
    command
        .arg(&file)
        .arg("--data-dir")
        .arg(scratch.path("data"));
    command.stdout(log.try_clone().unwrap()).stderr(log);
    // The samples refer to these variables. The URL points to a closed port.
    for name in ["HALE_WEBHOOK", "HALE_WEBHOOK_URL"] {
        command.env(name, "http://127.0.0.1:9/");
    }
    let heartbeat = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let heartbeat_url = format!("http://{}/", heartbeat.local_addr().unwrap());
    command.env("HALE_HEARTBEAT_URL", heartbeat_url);
    command.env("HALE_EMBEDDINGS_KEY", "key");
    // The AWS reader must reach neither AWS nor an instance's metadata service.
    command.envs(hale_harness::Minio::environment());
    command.env("AWS_ENDPOINT_URL", &nowhere);
    for name in [
        "SLACK_BOT_TOKEN",
        "SLACK_APP_TOKEN",
        "PAGERDUTY_KEY",
        "WEBHOOK_SECRET",
    ] {
        command.env(format!("HALE_{name}"), "secret");
    }
    let mut node = hale_harness::Guarded::spawn(&mut command);
    hale_harness::wait_until("the node starts or exits", WAIT_TIMEOUT, || {
        node.exit_status().is_some() || scratch.path("data/api.json").exists()
    });
    let result = node.exit_status();
    assert!(
        result.is_none(),
        "{what}: {result:?}\n{}",
        scratch.read("log")
    );
}

#[test]
fn the_json_flag_makes_every_command_print_json() {
    let scratch = Scratch::new();
    let node = Node::new(&scratch, SHORT_INTERVAL).start();
    let incident = one_incident();
    // The dry run must not depend on how many files this machine has in /tmp.
    std::fs::create_dir(scratch.path("tmp")).unwrap();
    let directory = format!("--param=directory={}", scratch.text_path("tmp"));
    for args in [
        &["status"][..],
        &["ui"],
        &["services"],
        &["incidents"],
        &["incidents", "--state", "all"],
        &["approve"],
        &["standing"],
        &["leases"],
        &["playbook", "ls"],
        &["playbook", "show", "tmp_cleanup"],
        &["playbook", "schema"],
        &["playbook", "run", "tmp_cleanup", "--dry-run", &directory],
        &["audit", "verify"],
        &["metrics"],
        &["metrics", "--hosts"],
        &["metrics", "--snapshot"],
        &["freeze", "--reason", "test"],
        &["thaw"],
    ] {
        let result = node.cli(&[args, &["--json"]].concat());
        assert!(result.success(), "hale {args:?}: {result}");
        result.json();
        // The text output is not empty either.
        let result = node.cli(args);
        assert!(
            result.success() && !result.stdout.trim().is_empty(),
            "hale {args:?}: {result}"
        );
    }
    let (scene, id) = &incident;
    for args in [&["why", id.as_str()][..], &["incidents", id.as_str()]] {
        let result = scene.node.cli(&[args, &["--json"]].concat());
        assert!(result.json().is_object(), "hale {args:?}: {result}");
    }
    let short = scene.node.cli(&["why", id]).succeeded().stdout;
    assert!(short.starts_with("zulu on "), "{short}");
    let action = short.lines().find(|line| line.starts_with("Hale     "));
    assert!(action.unwrap().contains("zulu_revive"), "{short}");
    for internal in ["confidence", "σ", "health.up"] {
        assert!(!short.contains(internal), "{internal}: {short}");
    }
    let json = scene.node.cli(&["why", id, "--json"]).json();
    assert!(
        json["briefing"]["action"]
            .as_str()
            .unwrap()
            .contains("zulu_revive")
    );
    let long = scene.node.cli(&["why", id, "--verbose"]).succeeded().stdout;
    assert!(long.contains("similarity") && !short.contains("similarity"));
    assert_fits(&short);
    assert_fits(&long);
    // A stream has one JSON value per line.
    let tail = scene.node.cli(&["audit", "tail", "--json"]).succeeded();
    assert!(tail.stdout.lines().count() > 2, "{tail}");
    for line in tail.stdout.lines() {
        let entry: Value = serde_json::from_str(line).unwrap();
        assert!(entry["hash"].is_string(), "{entry}");
    }
}

#[track_caller]
fn assert_fits(output: &str) {
    let wide = output.lines().find(|line| line.chars().count() > 100);
    assert_eq!(wide, None, "wider than 100 columns:\n{output}");
}

#[test]
fn bash_completes_subcommands_and_flags() {
    let scratch = Scratch::new();
    let script = hale(&["completions", "bash"]).succeeded().stdout;
    let script = scratch.write("hale.bash", script);
    run(Command::new("bash").arg("-n").arg(&script), WAIT_TIMEOUT).succeeded();
    let complete = r#"source "$0"; COMP_WORDS=(hale "$@"); COMP_CWORD=$#
        _hale hale "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[@]}""#;
    for (typed, offered) in [
        ("inc", "incidents"),
        ("audit ve", "verify"),
        ("why-not --se", "--series"),
        ("dem", "demo"),
    ] {
        let mut bash = Command::new("bash");
        bash.args(["-c", complete])
            .arg(&script)
            .args(typed.split(' '));
        assert_eq!(
            run(&mut bash, WAIT_TIMEOUT).succeeded().stdout.trim(),
            offered
        );
    }
    for (shell, marker) in [("zsh", "#compdef hale"), ("fish", "complete -c hale")] {
        let script = hale(&["completions", shell]).succeeded().stdout;
        assert!(
            script.contains(marker) && script.contains("why-not"),
            "{shell}"
        );
    }
}

#[test]
fn the_manual_covers_every_command() {
    let scratch = Scratch::new();
    let manual = hale(&["man"]).succeeded().stdout;
    hale(&["man", "--dir", &scratch.text_path("man1")]).succeeded();
    assert_eq!(scratch.read("man1/hale.1"), manual);
    for (path, _) in commands(&[]).iter().filter(|(path, _)| !path.is_empty()) {
        let heading = format!("\n.SS hale {}\n", path.join(" "));
        assert!(manual.contains(&heading), "{heading}");
        let page = scratch.read(&format!("man1/hale-{}.1", path.join("-")));
        assert!(page.contains(".SH SYNOPSIS"), "{path:?}");
    }
}

#[test]
fn a_closed_pipe_is_not_an_error() {
    for args in [
        &["man"][..],
        &["completions", "bash"],
        &["playbook", "schema"],
    ] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = hale_command(args).stdout(writer).output().unwrap();
        assert!(
            output.status.success() && output.stderr.is_empty(),
            "{output:?}"
        );
    }
}

/// Returns a node that has remediated one incident, and the incident's ID.
fn one_incident() -> (Scene, String) {
    let scratch = Scratch::new();
    let broken = scratch.text_path("zulu.broken");
    Playbook::of("zulu_revive", "zulu")
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("fine", "steps.repair.exit == 0"))
        .write(&scratch);
    let mut scene = Scene::prepare("zulu", scratch, "", "");
    scene.node.start_again();
    let mut events = scene.break_it();
    let record = scene.record(&mut events, "zulu");
    let id = record["incident_id"].as_str().unwrap().to_owned();
    (scene, id)
}

#[test]
fn errors_have_distinct_exit_codes_and_name_the_next_command() {
    let scratch = Scratch::new();
    let mut node = Node::new(&scratch, SHORT_INTERVAL).start();
    let code = |result: &ProcessOutput| result.code.unwrap();
    let wrong = hale(&["statsu"]);
    assert_eq!(code(&wrong), 2, "{wrong}");
    assert!(wrong.stderr.contains("status"), "no suggestion: {wrong}");
    assert_eq!(code(&hale(&["status", "--wrong"])), 2);
    assert_eq!(code(&hale(&[])), 2);
    let unknown = node.cli(&["why", "inc_20260212_112600_a8f3b2c1"]);
    assert_eq!(code(&unknown), 1, "{unknown}");
    assert!(unknown.stderr.contains("next:"), "{unknown}");
    let malformed = node.cli(&["why", "../../etc/passwd"]);
    assert!([1, 2, 4].contains(&code(&malformed)), "{malformed}");
    let as_json = node.cli(&["why", "inc_20260212_112600_a8f3b2c1", "--json"]);
    assert_eq!(as_json.json()["error"]["exit_code"], 1, "{as_json}");
    let foreign = run(
        hale_command(&["status", "--token", "wrong", "--addr"]).arg(node.addr().to_string()),
        WAIT_TIMEOUT,
    );
    assert_eq!(code(&foreign), 4, "{foreign}");
    node.stop();
    let stopped = node.cli(&["status"]);
    assert_eq!(code(&stopped), 3, "{stopped}");
    assert!(stopped.stderr.contains("hale node"), "{stopped}");
    let nowhere = hale(&[
        "status",
        "--data-dir",
        scratch.path("nowhere").to_str().unwrap(),
    ]);
    assert_eq!(code(&nowhere), 3, "{nowhere}");
    assert!(nowhere.stderr.contains("hale node"), "{nowhere}");
}

#[test]
fn a_second_node_on_the_same_data_is_refused() {
    let scratch = Scratch::new();
    let node = Node::new(&scratch, SHORT_INTERVAL).start();
    let data = node.data_dir();
    let mut command = hale_command(&["node", "--listen", "127.0.0.1:0", "--data-dir"]);
    let second = run(command.arg(&data), WAIT_TIMEOUT);
    assert!(second.code.is_some_and(|c| c != 0), "{second}");
    assert!(second.stderr.contains(data.to_str().unwrap()), "{second}");
    let taken = scratch.path("other");
    let mut command = hale_command(&["node", "--data-dir"]);
    command
        .arg(&taken)
        .arg("--listen")
        .arg(node.addr().to_string());
    let taken = run(&mut command, WAIT_TIMEOUT);
    assert!(taken.code.is_some_and(|c| c != 0), "{taken}");
    assert!(taken.stderr.contains(&node.addr().to_string()), "{taken}");
}

/// Verifies an export, and returns the exit code and the JSON report.
fn verified(file: &Path) -> (i32, Value) {
    let result = hale(&["audit", "verify", file.to_str().unwrap(), "--json"]);
    (result.code.unwrap(), result.json())
}

#[test]
fn a_flipped_byte_in_an_export_is_detected_and_located() {
    let (scene, _) = one_incident();
    for n in 0..3 {
        let reason = format!("entry {n}");
        scene
            .node
            .cli(&["freeze", "--by", "ana", "--reason", &reason])
            .succeeded();
        scene.node.cli(&["thaw", "--by", "ana"]).succeeded();
    }
    let live = scene.node.cli(&["audit", "verify"]).succeeded();
    assert!(
        live.stdout.contains("PASS") && !live.stdout.contains("FAIL"),
        "{live}"
    );
    let file = scene.scratch.path("audit.jsonl");
    scene
        .node
        .cli(&["audit", "export", file.to_str().unwrap()])
        .succeeded();
    let (code, whole) = verified(&file);
    assert_eq!(
        (code, &whole["valid"]),
        (0, &Value::Bool(true)),
        "{whole:#}"
    );
    assert!(whole["entries"].as_u64().unwrap() >= 9, "{whole:#}");
    let bytes = std::fs::read(&file).unwrap();
    let changed = scene.scratch.path("changed.jsonl");
    // Every 37th byte and the last one. A prime stride avoids aligning with the lines.
    let places = (0..bytes.len()).step_by(37).chain([bytes.len() - 2]);
    let (mut flipped, mut located) = (0, 0);
    for at in places {
        let mut wrong = bytes.clone();
        wrong[at] ^= 0x01;
        std::fs::write(&changed, &wrong).unwrap();
        let (code, found) = verified(&changed);
        let line = bytes[..at].iter().filter(|b| **b == b'\n').count();
        assert_eq!(
            code,
            1,
            "byte {at}, in line {}, was flipped undetected: {found:#}",
            line + 1
        );
        let faults = found["faults"].as_array().unwrap();
        assert!(!faults.is_empty(), "{found:#}");
        // The fault is reported at the changed entry, or at the next one, which links to it.
        let problems = found["problems"].to_string();
        let here = [line, line + 1].map(|l| format!("line {l}"));
        located += usize::from(
            here.iter().any(|l| problems.contains(l.as_str()))
                || problems.contains(&format!("entry {line}")),
        );
        flipped += 1;
    }
    assert_eq!(
        located, flipped,
        "only {located} of {flipped} flipped bytes were located"
    );
    for (what, wrong) in forgeries(&bytes) {
        std::fs::write(&changed, &wrong).unwrap();
        let (code, found) = verified(&changed);
        assert_eq!(code, 1, "{what} was not found: {found:#}");
    }
    writeln!(
        std::io::stderr(),
        "\naudit: {flipped} flipped bytes of {} found and located",
        bytes.len()
    )
    .unwrap();
}

/// Returns other manipulations of an export than a flipped byte.
fn forgeries(bytes: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    let lines: Vec<&[u8]> = bytes.split_inclusive(|b| *b == b'\n').collect();
    let without = |n: usize| {
        let kept = lines
            .iter()
            .enumerate()
            .filter(|(i, _)| *i != n)
            .map(|(_, l)| *l);
        kept.collect::<Vec<_>>().concat()
    };
    let mut swapped = lines.clone();
    swapped.swap(2, 3);
    let mut twice = lines.clone();
    twice.insert(3, lines[3]);
    vec![
        ("the first entry left out", without(0)),
        ("an entry left out", without(3)),
        ("two entries in another order", swapped.concat()),
        ("an entry twice", twice.concat()),
        ("half of the file", bytes[..bytes.len() / 2].to_vec()),
        ("nothing at all", vec![]),
        ("something else", b"{\"hello\": \"world\"}\n".to_vec()),
        ("the end cut off", lines[..lines.len() - 2].concat()),
    ]
}

/// Runs the demo with text output, which must show every stage of each fault on one screen.
fn assert_demo_is_brief(faults: usize) {
    let scratch = Scratch::new();
    let mut command = hale_command(&["demo"]);
    command.env("TMPDIR", scratch.dir());
    let result = run(&mut command, DEMO_TIMEOUT).succeeded();
    let output = result.stdout + &result.stderr;
    assert!(output.lines().count() <= 68, "{output}");
    for text in ["-rate=19", "prices.sh", "release_restore succeeded"] {
        assert!(output.contains(text), "{text}:\n{output}");
    }
    assert_fits(&output);
    let sections: Vec<&str> = output.split("✗ Fault:").skip(1).collect();
    assert_eq!(sections.len(), faults, "{output}");
    for section in sections {
        for stage in ["detected", "decided", "acted", "verified", "recorded"] {
            assert!(
                section.contains(&format!(" s  {stage} ")),
                "{stage}:\n{output}"
            );
        }
    }
}

/// Returns the command lines of all processes that contain `text`.
fn processes_with(text: &str) -> Vec<String> {
    let all = std::fs::read_dir("/proc").unwrap().flatten();
    let lines = all.filter_map(|p| std::fs::read(p.path().join("cmdline")).ok());
    lines
        .map(|l| String::from_utf8_lossy(&l).replace('\0', " "))
        .filter(|l| l.contains(text))
        .collect()
}

#[test]
fn a_fix_by_hand_is_offered_on_a_second_host_and_runs_alone_on_a_third() {
    let scratch = Scratch::new();
    let mut command = hale_command(&["demo", "--second-time", "--json"]);
    command.env("TMPDIR", scratch.dir());
    let report = run(&mut command, DEMO_TIMEOUT).succeeded().json();

    let first = report["first"].as_str().unwrap();
    assert!(first.ends_with("after rates was restarted"), "{first}");
    assert_eq!(report["second"], "will restart rates");
    let runs = report["standing_approval"]["runs"].as_array().unwrap();
    assert_ne!(runs[0]["host"], runs[1]["host"]);
    assert_eq!(runs[1]["outcome"], "success");
}

#[test]
fn the_demo_repairs_every_fault_survives_a_leader_kill_and_cleans_up() {
    let scratch = Scratch::new();
    let mut command = hale_command(&["demo", "--json"]);
    command.env("TMPDIR", scratch.dir());
    let result = run(&mut command, DEMO_TIMEOUT).succeeded();
    let report = result.json();
    assert_eq!(report["healed"], true, "{report:#}");
    assert_eq!(report["chain"]["valid"], true, "{report:#}");
    let faults = report["faults"].as_array().unwrap();
    assert!(faults.len() >= 3, "{report:#}");
    assert_eq!(faults[0]["changes"][0]["part"], "release", "{report:#}");
    for fault in faults {
        assert_eq!(fault["healed"], true, "{fault:#}");
        let stages: Vec<&str> = fault["story"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|h| h["stage"].as_str())
            .collect();
        for stage in [
            "detected",
            "understood",
            "matched",
            "confident",
            "leased",
            "acted",
            "verified",
            "recorded",
        ] {
            assert!(
                stages.contains(&stage),
                "{} has no stage {stage}: {stages:?}",
                fault["fault"]
            );
        }
    }
    let cluster = &report["cluster"];
    assert_eq!(cluster["nodes"], 3, "{cluster:#}");
    assert_eq!(cluster["record_kept"], true, "{cluster:#}");
    assert_eq!(cluster["chains_equal"], true, "{cluster:#}");
    let (killed, holder) = (&cluster["killed"], &faults[0]["story"][0]["host"]);
    assert!(killed.is_string(), "no leader was killed: {cluster:#}");
    assert_ne!(killed, holder, "the host with the fault was killed");
    assert_ne!(killed, &cluster["new_leader"], "{cluster:#}");
    let ms = |what: &str| {
        let ms = cluster[what].as_u64();
        ms.unwrap_or_else(|| panic!("{what} is missing: {cluster:#}"))
    };
    let (formed, led, caught_up) = (ms("formed_ms"), ms("new_leader_ms"), ms("caught_up_ms"));
    let left: Vec<_> = std::fs::read_dir(scratch.dir())
        .unwrap()
        .flatten()
        .map(|e| e.path())
        .collect();
    assert!(left.is_empty(), "left behind: {left:?}");
    let dir = scratch.dir().to_str().unwrap();
    assert_eq!(processes_with(dir), [""; 0], "still running");
    let seconds = |f: &Value| {
        format!(
            "{} {:.1} s",
            f["fault"].as_str().unwrap(),
            f["seconds_to_record"].as_f64().unwrap_or(-1.0)
        )
    };
    let each: Vec<String> = faults.iter().map(seconds).collect();
    writeln!(
        std::io::stderr(),
        "\ndemo: {:.1} s; from breaking to record: {}; 3 nodes formed in {formed} ms, another led \
         {led} ms after the leader was killed, which caught up in {caught_up} ms",
        result.took.as_secs_f64(),
        each.join(", ")
    )
    .unwrap();
    assert_demo_is_brief(faults.len());
}

#[test]
fn only_a_failure_that_no_restart_fixes_has_the_requested_exit_code() {
    let late_file = "[notify.pagerduty.a]\nrouting_key = { file = \"/nonexistent\" }";
    for (section, requested, expected) in [
        ("[notify]\nwebhook_url_env = \"HALE_UNSET\"", "78", 78),
        ("[notify]\nwebhook_url_env = \"HALE_UNSET\"", "", 1),
        ("[heartbeat]\nurl_env = \"HALE_UNSET\"", "78", 78),
        ("[notify", "78", 78),
        (late_file, "78", 1),
    ] {
        let scratch = Scratch::new();
        let mut node = hale_harness::hale_command(&["node", "--listen", "127.0.0.1:0", "--config"]);
        node.arg(scratch.write("hale.toml", section))
            .env("HALE_DATA_DIR", scratch.path("data"))
            .env("HALE_PERMANENT_FAILURE_CODE", requested);
        let result = hale_harness::run(&mut node, WAIT_TIMEOUT);
        assert_eq!(result.code, Some(expected), "{section}: {result}");
    }
}
