//! Checks the manual: the tutorial runs, links resolve and the commands exist.

use hale_harness::{Scratch, binary, free_port, hale, run};
use regex::Regex;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The tutorial takes about 30 s, but a run waits up to 2 min for a package manager on the machine.
const TUTORIAL_TIMEOUT: Duration = Duration::from_secs(180);
/// The ports in the tutorial, which the test replaces with free ones.
const TUTORIAL_PORTS: [u16; 2] = [7117, 8080];
/// Starts the line above a tutorial block that the test does not run.
const NOT_RUN: &str = "<!-- not run:";
/// Only the build and the installation may be excluded.
const MAX_BLOCKS_NOT_RUN: usize = 2;
/// The ID of the conventional unprivileged user and group.
const UNPRIVILEGED_ID: u32 = 65_534;

/// Stops at the first failure. The tutorial's last block removes the PID files, so the trap only
/// kills processes that a failure left running.
const PRELUDE: &str = r#"
set -euxo pipefail
clean_up() {
  set +ex
  cat node.log >&2
  for file in node.pid shop.pid; do
    if [ -f "$file" ]; then kill -KILL "$(cat "$file")"; fi
  done
}
trap clean_up EXIT
trap 'exit 130' INT
"#;

/// A fenced code block.
struct Block {
    language: String,
    line_above: String,
    code: String,
}

/// A Markdown file, split into its fenced blocks and the text around them.
struct Page {
    prose: String,
    blocks: Vec<Block>,
}

impl Page {
    fn read(path: &Path) -> Self {
        let text = fs::read_to_string(path).unwrap();
        let (mut prose, mut blocks) = (String::new(), Vec::new());
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            let Some(language) = line.trim_start().strip_prefix("```") else {
                prose.push_str(line);
                prose.push('\n');
                continue;
            };
            let code: Vec<&str> = lines.by_ref().take_while(|l| l.trim() != "```").collect();
            blocks.push(Block {
                language: language.to_owned(),
                line_above: prose.lines().last().unwrap_or_default().to_owned(),
                code: code.join("\n") + "\n",
            });
            prose.push('\n');
        }
        Self { prose, blocks }
    }

    /// Returns the anchors of the headings, as GitHub derives them.
    fn anchors(&self) -> Vec<String> {
        let anchor = |heading: &str| -> String {
            let title = heading.trim_start_matches('#').trim().to_lowercase();
            title
                .replace(' ', "-")
                .chars()
                .filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_'))
                .collect()
        };
        let headings = self.prose.lines().filter(|line| line.starts_with('#'));
        headings.map(anchor).collect()
    }

    /// Returns the targets of the links that have no URL scheme.
    fn relative_links(&self) -> Vec<String> {
        let without_code: String = self.prose.split('`').step_by(2).collect();
        let link = Regex::new(r"\]\(([^)\s]+)\)").unwrap();
        link.captures_iter(&without_code)
            .map(|found| found[1].to_owned())
            .filter(|target| !target.contains(':'))
            .collect()
    }

    /// Returns the arguments of each `hale` command in inline code and in shell blocks.
    fn hale_commands(&self) -> Vec<String> {
        let inline = self.prose.split('`').skip(1).step_by(2);
        let mut lines: Vec<String> = inline.map(|code| code.replace('\n', " ")).collect();
        for block in &self.blocks {
            if ["sh", "console"].contains(&block.language.as_str()) {
                lines.extend(block.code.lines().map(str::to_owned));
            }
        }
        let command = Regex::new(r"(?:^|\$ |\$\(|until |sudo )hale ([^|;&>)#]+)").unwrap();
        let mut commands = Vec::new();
        for line in &lines {
            commands.extend(command.captures_iter(line).map(|found| found[1].to_owned()));
        }
        commands
    }
}

fn root() -> PathBuf {
    hale_harness::repository().to_path_buf()
}

fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap().flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().unwrap().is_dir() {
            if name != "target" && !name.starts_with('.') {
                found.extend(markdown_files(&path));
            }
        } else if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        }
    }
    found
}

/// Returns the tutorial's shell blocks, and prints those that it leaves out.
fn tutorial_blocks() -> Vec<String> {
    let page = Page::read(&root().join("docs/getting-started.md"));
    let (not_run, to_run): (Vec<&Block>, Vec<&Block>) = page
        .blocks
        .iter()
        .filter(|block| block.language == "sh")
        .partition(|block| block.line_above.starts_with(NOT_RUN));
    assert!(
        not_run.len() <= MAX_BLOCKS_NOT_RUN,
        "{} blocks of the tutorial are marked as not run",
        not_run.len()
    );
    for block in not_run {
        // A direct write bypasses the capture of a passing test's output.
        let notice = format!("\ngetting-started.md {}\n{}", block.line_above, block.code);
        std::io::stderr().write_all(notice.as_bytes()).unwrap();
    }
    to_run.iter().map(|block| block.code.clone()).collect()
}

/// Joins shell blocks into one script that uses free ports.
fn script_of(blocks: &[String]) -> String {
    let mut script = blocks.concat();
    for port in TUTORIAL_PORTS {
        let pattern = Regex::new(&format!(r"\b{port}\b")).unwrap();
        assert!(pattern.is_match(&script), "the tutorial has no port {port}");
        let free = free_port().to_string();
        script = pattern.replace_all(&script, free.as_str()).into_owned();
    }
    format!("{PRELUDE}{script}")
}

/// Runs shell blocks as an unprivileged user, and returns their output.
fn run_blocks(blocks: &[String]) -> String {
    let scratch = Scratch::new();
    let script = scratch.write("tutorial.sh", script_of(blocks));
    // An unprivileged user may have no access to the build directory.
    fs::copy(binary(), scratch.path("hale")).unwrap();
    let home = scratch.path("home");
    fs::create_dir(&home).unwrap();
    let path = format!("{}:/usr/local/bin:/usr/bin:/bin", scratch.dir().display());

    let mut bash = Command::new("/bin/bash");
    bash.arg(script)
        .current_dir(&home)
        .env_clear()
        .env("PATH", path)
        .env("HOME", &home)
        .env("HALE_DISCOVER", "false")
        .env("HALE_TERMINALS", "false")
        .env("TMPDIR", &home);
    if rustix::process::geteuid().is_root() {
        chown(&home, Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID)).unwrap();
        bash.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
    }
    run(&mut bash, TUTORIAL_TIMEOUT).succeeded().stdout
}

#[test]
fn the_tutorial_runs_as_an_unprivileged_user() {
    let output = run_blocks(&tutorial_blocks());
    assert!(
        output.contains("service_restart"),
        "the tutorial names a playbook that did not run\n{output}"
    );
}

#[test]
fn the_playbook_tutorial_runs_as_an_unprivileged_user() {
    let start = tutorial_blocks();
    let page = Page::read(&root().join("docs/playbooks.md"));
    let own = page.blocks.into_iter().filter(|b| b.language == "sh");
    let own = own.map(|b| b.code).take_while(|c| !c.contains("publish"));
    // It starts with the service, node and check of the first tutorial, and ends as that does.
    let mut blocks = start[..3].to_vec();
    blocks.extend(own.chain(start.last().cloned()));
    let output = run_blocks(&blocks);
    assert!(output.contains("3 cases, 0 failed"), "{output}");
}

/// A shell function that waits until the node has indexed more playbooks than at the last call.
const AWAIT_INDEX: &str = r#"await_index() {
  local before=${indexed:-0} api=$HALE_DATA_DIR/api.json
  until indexed=$(curl -fs --oauth2-bearer "$(jq -r .token "$api")" "$(jq -r .addr "$api")/metrics" |
    sed -n 's/^hale_playbooks_indexed //p') && [ "${indexed:-0}" -gt "$before" ]; do sleep 1; done
}"#;

#[test]
fn the_runbook_page_runs_as_an_unprivileged_user() {
    let start = tutorial_blocks();
    let page = Page::read(&root().join("docs/runbooks.md"));
    let own = page.blocks.into_iter().filter(|b| b.language == "sh");
    let mut blocks = start[..3].to_vec();
    blocks.extend(own.map(|b| b.code).chain(start.last().cloned()));
    // Unlike a reader, the script could repeat the fault before the node has indexed the playbook.
    let publish = blocks
        .iter_mut()
        .find(|b| b.contains("playbook publish"))
        .unwrap();
    *publish = format!("{AWAIT_INDEX}\nawait_index\n{publish}\nawait_index\n");
    let output = run_blocks(&blocks);
    assert!(output.contains("Plan of shop_page_fix"), "{output}");
}

#[test]
fn relative_links_and_anchors_resolve() {
    let (mut checked, mut broken) = (0, Vec::new());
    for file in markdown_files(&root()) {
        for link in Page::read(&file).relative_links() {
            let (path, anchor) = link.split_once('#').unwrap_or((link.as_str(), ""));
            let target = if path.is_empty() {
                file.clone()
            } else {
                file.parent().unwrap().join(path)
            };
            let resolves = if anchor.is_empty() {
                target.exists()
            } else {
                target.is_file() && Page::read(&target).anchors().iter().any(|a| a == anchor)
            };
            checked += 1;
            if !resolves {
                broken.push(format!("{}: {link}", file.display()));
            }
        }
    }
    assert!(checked > 0, "found no links");
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn the_index_lists_every_page_of_the_manual() {
    let manual = root().join("docs");
    let index = manual.join("README.md");
    let links = Page::read(&index).relative_links();
    for page in markdown_files(&manual) {
        let is_listed = links.iter().any(|link| manual.join(link) == page);
        assert!(
            is_listed || page == index,
            "add {} to docs/README.md",
            page.display()
        );
    }
}

/// The `--help` output of each command, or `None` if the command does not exist.
#[derive(Default)]
struct HelpCache(BTreeMap<String, Option<String>>);

impl HelpCache {
    fn get(&mut self, command: &[&str]) -> Option<String> {
        let cached = self.0.entry(command.join(" ")).or_insert_with(|| {
            let mut args = command.to_vec();
            args.push("--help");
            let ended = hale(&args);
            ended.success().then_some(ended.stdout)
        });
        cached.clone()
    }

    /// Returns the first subcommand or long flag in `arguments` that `hale` does not have.
    fn unknown_word(&mut self, arguments: &str) -> Option<String> {
        let mut command = Vec::new();
        let mut help = self.get(&command).unwrap();
        for word in arguments.split_whitespace() {
            let has_subcommands = help
                .lines()
                .any(|line| line.starts_with("Usage:") && line.contains("COMMAND"));
            if word.starts_with("--") {
                let mut words = help.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
                if !words.any(|known| Some(known) == word.split('=').next()) {
                    return Some(word.to_owned());
                }
            } else if has_subcommands && word.starts_with(|c: char| c.is_ascii_lowercase()) {
                command.push(word);
                match self.get(&command) {
                    Some(text) => help = text,
                    None => return Some(word.to_owned()),
                }
            }
        }
        None
    }
}

#[test]
fn documented_commands_and_flags_exist() {
    let mut cache = HelpCache::default();
    for (arguments, unknown) in [("audit nonesuch", "nonesuch"), ("status --no", "--no")] {
        assert_eq!(cache.unknown_word(arguments).as_deref(), Some(unknown));
    }
    let (mut checked, mut wrong) = (0, Vec::new());
    for file in markdown_files(&root()) {
        for arguments in Page::read(&file).hale_commands() {
            checked += 1;
            if let Some(word) = cache.unknown_word(&arguments) {
                wrong.push(format!("{}: {word} in `hale {arguments}`", file.display()));
            }
        }
    }
    assert!(checked > 0, "found no commands");
    assert!(wrong.is_empty(), "not in --help:\n{}", wrong.join("\n"));
}
