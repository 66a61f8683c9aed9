//! The command line of `tests/gallery/run`.

use super::case::Case;
use super::image::Image;
use super::layout;
use super::mode::Mode;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::str::FromStr;

pub(crate) const USAGE: &str = "\
Usage: tests/gallery/run [NAME…] [OPTIONS]

  NAME…               Run these cases: PRODUCT/FAULT, PRODUCT or a unique FAULT (default: all)
  --smoke             Run only the cases with `smoke = true`
  --vm                Also run the cases that need a virtual machine, which otherwise run only
                      if a NAME selects them
  --sample N          Run a random sample of N of the selected cases, and print its seed
  --seed S            Draw the sample with this seed
  --mode MODE[,MODE]  Run each case in each of these modes, regardless of its own:
                      observe, ask, safe, auto
  --approve           Approve the request of each case that expects `resolved` or `asked`, then
                      check the fix and what follows it
  --rollback          Run the cases that have `rollback` with a verification that fails, and
                      compare the files and the running state before and after
  --peer restart      Run no node, but a watchdog that restarts each failing service
  --on-call           Use default settings, approve every request, also in traps, and only score
                      the result, as the scoreboard does
  --record DIR        Save what each decision saw in DIR, such as tests/decisions/gallery
  --save              Write the outcomes to result.tsv, from which the next build derives `proven`
  --jobs N            Run N hosts at a time (default: 3)
  --json FILE         Write the results as JSON, updated after each case
  --messages FILE     Write the notifications with their time and urgency, as each case ends
  --keep              Leave each host running after its case, and print how to enter it
  --stories           Print the notifications, decisions, records and log of every case
  --cases DIR         Read the cases from DIR and their fixtures from DIR/../fixtures
                      (default: tests/gallery/cases)
  --library DIR       Prefer the playbooks in DIR to the built-in ones, to try one without a build

Environment:
  HALE_BIN            The binary under test (default: the dev build)
  HALE_GALLERY_RELEASE
                      `trixie` runs the hosts on Debian 13 (default: bookworm)
  CI=true             Fail the run if a case is skipped";

/// A reproducible random sample of the cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) size: usize,
    pub(crate) seed: u64,
}

/// The options of a run.
#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) names: Vec<String>,
    pub(crate) jobs: usize,
    pub(crate) json: Option<PathBuf>,
    pub(crate) messages: Option<PathBuf>,
    pub(crate) record: Option<PathBuf>,
    pub(crate) on_call: bool,
    pub(crate) save: bool,
    pub(crate) keep: bool,
    pub(crate) stories: bool,
    pub(crate) smoke: bool,
    pub(crate) vm: bool,
    pub(crate) approve: bool,
    pub(crate) rollback: bool,
    /// Whether the restarting watchdog takes the place of the node.
    pub(crate) peer: bool,
    pub(crate) sample: Option<Sample>,
    /// Empty if each case runs in its own modes.
    pub(crate) modes: BTreeSet<Mode>,
    /// Whether a skipped case fails the run.
    pub(crate) ci: bool,
    pub(crate) cases: PathBuf,
    pub(crate) library: Option<PathBuf>,
}

impl Options {
    /// Parses the arguments.
    pub(crate) fn parse(args: &[String]) -> Result<Self, String> {
        let mut this = Self {
            names: vec![],
            jobs: 3,
            json: None,
            messages: None,
            record: None,
            on_call: false,
            save: false,
            keep: false,
            stories: false,
            smoke: false,
            vm: false,
            approve: false,
            rollback: false,
            peer: false,
            sample: None,
            modes: BTreeSet::new(),
            ci: std::env::var("CI").is_ok_and(|ci| ci == "true"),
            cases: layout::default_cases(),
            library: None,
        };
        let (mut size, mut seed) = (None, None);
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value = || {
                args.next()
                    .ok_or_else(|| format!("{arg} needs a value\n{USAGE}"))
            };
            match arg.as_str() {
                "--jobs" => this.jobs = parse::<NonZeroUsize>(arg, value()?)?.get(),
                "--json" => this.json = Some(value()?.into()),
                "--messages" => this.messages = Some(value()?.into()),
                "--record" => this.record = Some(value()?.into()),
                "--on-call" => this.on_call = true,
                "--save" => this.save = true,
                "--keep" => this.keep = true,
                "--stories" => this.stories = true,
                "--smoke" => this.smoke = true,
                "--vm" => this.vm = true,
                "--approve" => this.approve = true,
                "--rollback" => this.rollback = true,
                "--peer" => match value()?.as_str() {
                    super::peer::NAME => this.peer = true,
                    other => return Err(format!("unknown peer `{other}`; use restart")),
                },
                "--sample" => size = Some(parse::<NonZeroUsize>(arg, value()?)?.get()),
                "--seed" => seed = Some(parse(arg, value()?)?),
                "--mode" => {
                    for mode in value()?.split(',') {
                        this.modes.insert(parse(arg, mode)?);
                    }
                }
                "--cases" => this.cases = directory(arg, Path::new(value()?))?,
                "--library" => this.library = Some(directory(arg, Path::new(value()?))?),
                name if !name.starts_with('-') => this.names.push(name.to_owned()),
                _ => return Err(format!("unknown option {arg}\n{USAGE}")),
            }
        }
        if seed.is_some() && size.is_none() {
            return Err("--seed needs --sample N".into());
        }
        let sets_node = this.approve || this.library.is_some() || !this.modes.is_empty();
        if this.peer && (sets_node || this.rollback) {
            return Err(
                "--peer runs no node; omit --approve, --library, --mode and --rollback".into(),
            );
        }
        if this.rollback && sets_node {
            return Err("--rollback cannot be combined with --approve, --library or --mode".into());
        }
        if this.on_call && (sets_node || this.peer || this.rollback) {
            return Err("--on-call uses default settings; omit --approve, --library, --mode, --peer and --rollback".into());
        }
        if this.record.is_some() && (this.peer || this.rollback || this.library.is_some()) {
            return Err(
                "--record needs the built-in playbooks; omit --library, --peer and --rollback"
                    .into(),
            );
        }
        if this.save && (this.peer || this.rollback || this.on_call || this.library.is_some()) {
            return Err("--save needs the built-in playbooks; omit --library, --on-call, --peer and --rollback".into());
        }
        this.sample = size.map(|size| Sample {
            size,
            seed: seed.unwrap_or_else(random_seed),
        });
        Ok(this)
    }

    /// Returns whether a case that matches the names is run.
    pub(crate) fn selects(&self, case: &Case) -> bool {
        let is_named = !self.names.is_empty();
        let has_image = match case.spec.image {
            Image::Base => true,
            // CI runs all rollbacks, and builds only the base image.
            Image::Servers => is_named || !self.rollback,
            Image::Vm => is_named || self.vm,
        };
        let has_release = !case.spec.needs_trixie || crate::layout::is_trixie();
        has_image && has_release && (case.spec.smoke || !self.smoke)
    }
}

fn parse<T: FromStr<Err: std::fmt::Display>>(flag: &str, value: &str) -> Result<T, String> {
    value
        .parse()
        .map_err(|e| format!("invalid value `{value}` for {flag}: {e}"))
}

fn directory(flag: &str, path: &Path) -> Result<PathBuf, String> {
    path.canonicalize()
        .map_err(|e| format!("cannot open {} for {flag}: {e}", path.display()))
}

/// Returns 32 random bits: short to type, and exact in every JSON parser.
fn random_seed() -> u64 {
    RandomState::new().hash_one(0) >> 32
}
