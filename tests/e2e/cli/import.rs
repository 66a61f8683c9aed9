//! `hale import`, and the warning of `hale doctor` about a real Monit.

use hale_harness::{
    Guarded, Node, ProcessOutput, Scratch, Service, WAIT_TIMEOUT, hale, hale_command, repository,
    run, skipped, wait_for, wait_until,
};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const SAMPLES: [(&str, &str); 3] = [
    ("monit", "monit/monitrc"),
    ("nrpe", "nrpe/nrpe.cfg"),
    ("consul", "consul"),
];
/// The password, key or token wherever a sample has one.
const SECRET: &str = "hunter2";

fn samples() -> PathBuf {
    repository().join("node/import/samples")
}

/// Imports a sample on the host that the scratch directory's `hale.toml` describes.
fn import(scratch: &Scratch, arguments: &[&str]) -> ProcessOutput {
    let config = scratch.text_path("hale.toml");
    let mut command = hale_command(&[&["import", "--config", &config], arguments].concat());
    run(command.current_dir(samples()), WAIT_TIMEOUT)
}

fn sample_host() -> Scratch {
    let scratch = Scratch::new();
    scratch.write("hale.toml", fs::read(samples().join("hale.toml")).unwrap());
    scratch
}

/// Saves an output as an operator would.
fn save(scratch: &Scratch, name: &str, toml: &str) {
    let file = scratch.write(&format!("conf.d/{name}.toml"), toml);
    for path in [file, scratch.path("conf.d")] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
}

#[track_caller]
fn assert_valid(scratch: &Scratch) {
    let checked = hale(&["config", "check", &scratch.text_path("hale.toml"), "--json"]);
    let warnings = checked.succeeded().json()["warnings"].to_string();
    assert!(!warnings.contains("services."), "{warnings}");
}

/// Returns the lines of an output that are not comments.
fn settings(toml: &str) -> String {
    let lines = toml
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    Vec::from_iter(lines).join("\n")
}

#[test]
fn each_sample_becomes_its_expected_and_valid_configuration() {
    for (format, path) in SAMPLES {
        let scratch = sample_host();
        let output = import(&scratch, &[format, path]).succeeded();
        let expected = samples().join(format!("{format}.expected.toml"));
        if std::env::var_os("UPDATE_EXPECT").is_some() {
            fs::write(&expected, &output.stdout).unwrap();
        }
        assert_eq!(output.stdout, fs::read_to_string(expected).unwrap());
        assert!(output.stderr.contains("not converted"), "{}", output.stderr);

        save(&scratch, format, &output.stdout);
        assert_valid(&scratch);
    }
}

#[test]
fn imports_add_up_and_a_repeated_one_adds_no_check() {
    let scratch = sample_host();
    for (format, path) in SAMPLES {
        save(
            &scratch,
            format,
            &import(&scratch, &[format, path]).succeeded().stdout,
        );
    }
    assert_valid(&scratch);

    for (format, path) in SAMPLES {
        let again = import(&scratch, &[format, path]).succeeded().stdout;
        assert_eq!(settings(&again), "", "{again}");
    }
}

#[test]
fn a_secret_is_printed_only_on_request_and_only_where_a_check_needs_it() {
    let scratch = sample_host();
    for ((format, path), needed) in SAMPLES.into_iter().zip([0, 1, 1]) {
        let output = import(&scratch, &[format, path, "--json"]).succeeded();
        assert!(!output.stdout.contains(SECRET), "{}", output.stdout);

        let output = import(&scratch, &[format, path, "--with-secrets"]).succeeded();
        assert_eq!(
            output.stdout.matches(SECRET).count(),
            needed,
            "{}",
            output.stdout
        );
    }
}

#[test]
fn a_check_that_only_alerted_neither_gains_nor_ends_consent() {
    let scratch = Scratch::new();
    let source = scratch.write("nrpe.cfg", "command[check_shop]=/usr/local/bin/check_shop");
    let url = "health_url = 'http://127.0.0.1:1/'";
    let rule = "[[decision.rules]]\nservice = 'sh*'\nlevel = 'auto'";

    // The rest of the configuration, an option, the setting that is added, and whether the check is tied.
    for (rest, option, setting, is_tied) in [
        ("", None, Some("ask"), true),
        ("", Some("--restart"), Some("checks"), true),
        (url, None, None, false),
        (rule, None, None, false),
        ("restart = 'checks'", None, None, false),
        ("restart = 'auto'", None, None, true),
        ("restart = 'ask'", Some("--restart"), None, true),
        (
            "[decision]\nrestart = 'auto'",
            Some("--restart"),
            None,
            true,
        ),
        ("software = 'redis'", None, None, true),
        ("software = 'redis'", Some("--restart"), Some("auto"), true),
    ] {
        let config = format!("[services.shop]\nunit = 'hale-test-shop.service'\n{rest}");
        scratch.write("hale.toml", config);
        let mut arguments = vec!["nrpe", source.to_str().unwrap()];
        arguments.extend(option);
        let toml = settings(&import(&scratch, &arguments).succeeded().stdout);

        let added = toml
            .lines()
            .find_map(|line| line.strip_prefix("restart = "));
        assert_eq!(
            added.map(|value| value.trim_matches('"')),
            setting,
            "{rest}: {toml}"
        );
        assert_eq!(
            toml.contains("service = \"shop\""),
            is_tied,
            "{rest}: {toml}"
        );
        assert!(toml.contains("user = \"nobody\""), "{toml}");
    }
}

#[test]
fn a_file_that_cannot_be_used_is_an_error_that_names_it_and_quotes_nothing() {
    let scratch = sample_host();
    let unclosed = scratch.write(
        "monitrc",
        "set daemon 5\nset mailserver a password \"hunter2\n",
    );
    for (format, path, expected) in [
        (
            "monit",
            unclosed.to_str().unwrap(),
            "monitrc:2: a quote is not closed",
        ),
        ("monit", "nrpe/nrpe.cfg", "nrpe.cfg:1: expected `set`"),
        ("nrpe", "monit/monitrc", "monitrc:1: expected NAME=VALUE"),
        ("consul", "monit/monitrc", "monitrc:1: expected `=`"),
        ("consul", "none.hcl", "cannot read none.hcl"),
    ] {
        let output = import(&scratch, &[format, path]);
        assert_eq!((output.code, output.stdout.as_str()), (Some(1), ""));
        assert!(output.stderr.contains(expected), "{}", output.stderr);
        assert!(!output.stderr.contains(SECRET), "{}", output.stderr);
    }
}

/// Starts a node with the import of a Monit entry, and breaks the service once it has worked.
fn break_imported(scratch: &Scratch, action: &str) -> (Service, Node) {
    let service = Service::start(&scratch.path("echo.broken"));
    let entry = format!(
        "set daemon 1\ncheck host echo with address 127.0.0.1\n\
         restart program = \"/bin/rm {}\"\nif failed url {} then {action}\n",
        service.broken.display(),
        service.url()
    );
    let source = scratch.write("monitrc", entry);
    scratch.write("hale.toml", "");
    let toml = import(scratch, &["monit", source.to_str().unwrap()])
        .succeeded()
        .stdout;

    let node = Node::new(
        scratch,
        &format!("[telemetry]\ninterval = \"500ms\"\n{toml}"),
    )
    .start();
    wait_until("it has a snapshot", WAIT_TIMEOUT, || {
        node.log().contains("recorded a known good state")
    });
    fs::write(&service.broken, "500").unwrap();
    (service, node)
}

#[test]
fn a_node_restarts_what_monit_restarted() {
    let scratch = Scratch::new();
    let (service, _node) = break_imported(&scratch, "restart");
    wait_until("it is restarted", WAIT_TIMEOUT, || !service.is_broken());
}

#[test]
fn a_node_asks_where_monit_only_alerted() {
    let scratch = Scratch::new();
    let (service, node) = break_imported(&scratch, "alert");
    let request = wait_for("approval is requested", WAIT_TIMEOUT, || {
        let all = node.get("/v1/approvals");
        all["approvals"].get(0).map(Value::to_string)
    });
    assert!(
        request.contains("`[services.echo]` has `restart ="),
        "{request}"
    );
    assert!(service.is_broken());
}

#[test]
fn the_doctor_warns_of_each_service_that_a_running_monit_restarts() {
    if !Path::new("/usr/bin/monit").exists() {
        return skipped("the_doctor_warns", "Monit is not installed");
    }
    let scratch = Scratch::new();
    let directory = scratch.dir().display();
    let pid_file = scratch.write("own.pid", std::process::id().to_string());
    let mut monitrc = format!(
        "set daemon 60\nset pidfile {directory}/monit.pid\nset idfile {directory}/id\n\
         set statefile {directory}/state\n"
    );
    let mut config = String::new();
    for (name, rest) in [
        ("active", "start program = \"/bin/true\""),
        ("passive", "start program = \"/bin/true\" mode passive"),
        (
            "alerting",
            "start program = \"/bin/true\" if not exist then alert",
        ),
        ("helpless", ""),
    ] {
        monitrc += &format!(
            "check process {name} pidfile {} {rest}\n",
            pid_file.display()
        );
        config += &format!("[services.{name}]\nrestart_command = ['/bin/true']\n");
    }
    let file = scratch.write("monitrc", monitrc);
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();

    let warnings = |config: &str| {
        let file = scratch.write("hale.toml", config);
        let data = scratch.text_path("data");
        let options = ["--config", file.to_str().unwrap(), "--data-dir", &data];
        let report = hale(&[&["doctor", "--json"][..], &options].concat()).json();
        let findings = report["findings"].as_array().unwrap().iter();
        let own = findings.filter(|finding| finding["check"] == "restarts");
        Vec::from_iter(own.map(|finding| finding["message"].as_str().unwrap().to_owned()))
    };
    assert_eq!(warnings(&config), [""; 0]);

    let _monit = Guarded::spawn(Command::new("/usr/bin/monit").args(["-I", "-c"]).arg(&file));
    wait_until("Monit runs", WAIT_TIMEOUT, || {
        scratch.path("monit.pid").exists()
    });
    let expected = format!(
        "Monit restarts active too, and may do so during a repair ({}:5)",
        file.display()
    );
    assert_eq!(warnings(&config), [expected]);
    assert_eq!(
        warnings(&format!("{config}[decision]\nmode = 'observe'")),
        [""; 0]
    );
}
