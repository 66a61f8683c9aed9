//! `hale completions` and `hale man`: shell completions and manual pages, generated from the
//! argument definitions.

use super::out::{Out, many};
use super::{Cli, Exit};
use crate::cli::error::cannot_write;
use clap::{Args, Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  source <(hale completions bash)
  hale completions zsh > ~/.zfunc/_hale
  hale completions fish > ~/.config/fish/completions/hale.fish")]
pub(crate) struct CompletionsArgs {
    /// Shell to generate the script for
    shell: Shell,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale man | man -l -                         read hale(1), which covers every command
  hale man --dir /usr/local/share/man/man1    install hale(1) and one page per command")]
pub(crate) struct ManArgs {
    /// Write hale.1 and one page per command to this directory instead of printing
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

pub(super) fn completions(args: &CompletionsArgs, out: &Out) -> Exit {
    // The generators offer hidden commands too, so they get a copy without them.
    let all = Cli::command();
    let mut visible = Command::new("hale")
        .version(env!("CARGO_PKG_VERSION"))
        .args(all.get_arguments().cloned())
        .subcommands(subcommands(&all).cloned());
    // The generators panic on a write error, so they write to memory.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut visible, "hale", &mut script);
    out.bytes(&script)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn man(args: &ManArgs, out: &Out) -> Exit {
    let mut root = Cli::command().disable_help_subcommand(true);
    root.build();
    let Some(dir) = &args.dir else {
        let page = page(&root).map_err(cannot_write(Path::new("standard output")))?;
        return out.bytes(page.as_bytes()).map(|()| ExitCode::SUCCESS);
    };
    std::fs::create_dir_all(dir).map_err(cannot_write(dir))?;
    let mut files = Vec::new();
    for command in std::iter::once(&root).chain(descendants(&root)) {
        let file = dir.join(Man::new(command.clone()).get_filename());
        let written = page(command).and_then(|page| std::fs::write(&file, page));
        written.map_err(cannot_write(&file))?;
        files.push(file);
    }
    out.value(&serde_json::json!({ "files": files }))?;
    let pages = many(files.len() as u64, "manual page", "manual pages");
    out.line(format!("Wrote {pages} to {}", dir.display()))?;
    Ok(ExitCode::SUCCESS)
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|sub| !sub.is_hide_set())
}

/// Returns all visible commands below a command, depth first.
pub(super) fn descendants(command: &Command) -> Vec<&Command> {
    let with_own = |sub| std::iter::once(sub).chain(descendants(sub));
    subcommands(command).flat_map(with_own).collect()
}

/// Renders the page of a command, with a subsection for each command below it.
fn page(command: &Command) -> io::Result<String> {
    let man = Man::new(command.clone())
        // Without a placeholder for the date, the later fields of the title would shift.
        .date("\"\"")
        .source(concat!("hale ", env!("CARGO_PKG_VERSION")))
        .manual("Hale Manual");
    let mut roff = Vec::new();
    man.render_title(&mut roff)?;
    // Hyphenation and justification would distort flags and paths.
    roff.extend_from_slice(b".nh\n.ad l\n");
    man.render_name_section(&mut roff)?;
    man.render_synopsis_section(&mut roff)?;
    man.render_description_section(&mut roff)?;
    after_help(command).to_writer(&mut roff)?;
    man.render_options_section(&mut roff)?;
    let below = descendants(command);
    if !below.is_empty() {
        roff.extend_from_slice(b".SH COMMANDS\n");
    }
    for sub in below {
        roff.extend_from_slice(subsection(sub)?.as_bytes());
    }
    Ok(String::from_utf8_lossy(&roff).into_owned())
}

/// Renders a command without the options that every command has.
fn subsection(command: &Command) -> io::Result<String> {
    let own = command.clone().mut_args(|arg| {
        let is_shared = arg.is_global_set() || arg.get_id() == "help";
        let is_hidden = is_shared || arg.is_hide_set();
        arg.hide(is_hidden)
    });
    let man = Man::new(own);
    let mut roff = Vec::new();
    man.render_synopsis_section(&mut roff)?;
    man.render_description_section(&mut roff)?;
    man.render_options_section(&mut roff)?;
    after_help(command).to_writer(&mut roff)?;
    let mut text = format!(".SS {}\n", command.get_bin_name().unwrap_or_default());
    for line in String::from_utf8_lossy(&roff).lines() {
        // A section heading would end the subsection.
        text.push_str(if line.starts_with(".SH") { ".PP" } else { line });
        text.push('\n');
    }
    Ok(text)
}

/// Renders the examples and notes. Paragraphs with indented lines keep their layout.
fn after_help(command: &Command) -> Roff {
    let text = command.get_after_help().map(ToString::to_string);
    let mut roff = Roff::new();
    for paragraph in text.iter().flat_map(|text| text.split("\n\n")) {
        roff.control("PP", []);
        for line in paragraph.lines() {
            if line.starts_with(' ') {
                roff.control("nf", []).text([roman(line)]).control("fi", []);
            } else {
                roff.text([roman(line)]);
            }
        }
    }
    roff
}
