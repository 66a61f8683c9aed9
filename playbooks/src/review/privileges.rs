//! Finds commands that act as root on a file that a service account may control.

use crate::finding::Findings;
use crate::node::Node;
use hale_model::config_test::{KnownTest, name_of, unwrapped};

/// Programs, and the options with which they signal the process that a PID file names.
const PID_FILE_READERS: [(&str, &[&str]); 4] = [
    ("nginx", &["-s"]),
    ("openresty", &["-s"]),
    ("pkill", &["-F", "--pidfile"]),
    ("start-stop-daemon", &["-p", "--pidfile"]),
];

pub(super) fn check(step: &Node, findings: &mut Findings) {
    let is_command = step.get("type").and_then(Node::text) == Some("command");
    let Some(argv) = step.get("argv").filter(|_| is_command) else {
        return;
    };
    let words: Vec<&str> = argv.items().iter().filter_map(Node::text).collect();
    if let Some(program) = pid_file_reader(&unwrapped(&words)) {
        findings.warning(
            argv.at,
            format!("`{program}` signals whichever process a PID file names"),
            "use a `service` step, or a `process` step with `pid_file`, which checks that the process \
             belongs to the service",
        );
    } else if let Some(KnownTest { program, .. }) = KnownTest::of(&words) {
        findings.warning(
            argv.at,
            format!("the step runs the configuration test of `{program}` as a raw command"),
            "use `type: service` with `operation: test_config`, which runs it as the account that \
             controls the configuration",
        );
    }
}

fn pid_file_reader(words: &[&str]) -> Option<&'static str> {
    let name = name_of(words.first()?);
    let (program, options) = PID_FILE_READERS.iter().find(|row| row.0 == name)?;
    let is_given = |option: &&str| words.iter().any(|word| word.starts_with(option));
    options.iter().any(is_given).then_some(program)
}
