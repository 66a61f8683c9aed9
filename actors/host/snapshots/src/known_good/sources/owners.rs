//! The paths that a service's supervisor and packages name.

use super::{Found, Role};
use crate::known_good::running::Running;
use crate::known_good::{Snapshot, layout};
use hale_host::manager::{Managed, Supervisor};
use hale_host::path::{self, Control, Last};
use hale_host::{Target, belonging, proc};
use std::path::Path;

const SUPERVISOR_FILES: [&str; 2] = ["/etc/supervisor/supervisord.conf", "/etc/supervisord.conf"];
const MAX_INCLUDES: usize = 256;
/// The directories in `/etc` in which a package configures other programs.
const FOR_OTHERS: &str = "apparmor.d avahi bash_completion.d cron.d cron.daily init.d insserv.conf.d logcheck logrotate.d \
    network pam.d ppp rsyslog.d sudoers.d ufw";

/// Returns a value of an INI file.
fn value<'a>(text: &'a str, section: &str, key: &str) -> Option<&'a str> {
    let lines = text
        .lines()
        .skip_while(|line| line.trim() != section)
        .skip(1)
        .take_while(|line| !line.starts_with('['));
    let (_, value) = lines
        .filter_map(|line| line.split_once('='))
        .find(|(name, _)| name.trim() == key)?;
    Some(value.split(" ;").next()?.trim())
}

impl Found {
    /// Adds what root's Supervisor runs. Unlike the program's own command line, its configuration
    /// can vouch for files that the program's account cannot change.
    pub(super) fn add_supervisor(&mut self, target: &Target, running: &Running) -> Option<()> {
        let Managed::Program(Supervisor::Supervisord(_), name) = Managed::program(target)? else {
            return None;
        };
        let daemon =
            Some(running.main()?.parent).filter(|pid| belonging::account_of(*pid) == Some(0))?;
        self.manager_unit = belonging::unit_of(daemon).filter(|_| {
            proc::of(daemon)
                .stat()
                .is_ok_and(|process| process.parent == 1)
        });
        if let Some(unit) = self.manager_unit.clone() {
            self.add_drop_ins(&unit);
        }
        let arguments = proc::of(daemon).arguments().ok()?;
        let given = arguments
            .iter()
            .skip_while(|word| *word != "-c" && *word != "--configuration")
            .nth(1);
        let main = Path::new(
            given.map(String::as_str).or(SUPERVISOR_FILES
                .into_iter()
                .find(|file| path::is_file(file)))?,
        );
        let top = path::resolve(main, Last::Follow)
            .ok()
            .filter(|_| main.is_absolute())?;
        let mut files = vec![main.to_owned()];
        for pattern in value(&top.read_to_string().ok()?, "[include]", "files")
            .unwrap_or_default()
            .split_whitespace()
        {
            let pattern = main.with_file_name(pattern);
            let beside = path::list(pattern.with_file_name(""))
                .into_iter()
                .flatten()
                .take(MAX_INCLUDES);
            files.extend(
                beside.filter(|file| {
                    glob_match::glob_match(layout::name(&pattern), layout::name(file))
                }),
            );
        }
        files.iter().find_map(|file| {
            let found = path::resolve_for(&top.authors(), file, Last::Follow).ok()?;
            let text = found.read_to_string().ok()?;
            let setting = |key| {
                name.split(':')
                    .find_map(|name| value(&text, &format!("[program:{name}]"), key))
            };
            let (command, directory) = (
                setting("command")?,
                Path::new(setting("directory").unwrap_or("/")),
            );
            self.add_code_directory(directory, &found.authors());
            self.add_command(command, directory, &found.authors());
            Some(())
        })
    }

    /// Adds the conffiles of the packages in a snapshot. Another instance of a program has its own.
    pub(crate) fn add_conffiles(&mut self, known: &Snapshot, running: &Running) {
        let unit = Path::new(running.property("FragmentPath"));
        let is_default = (layout::is_packaged(unit) || layout::is_generator_output(unit))
            && !layout::name(unit).contains('@');
        for (path, package) in known.packages() {
            let (name, tree) = (
                package.split([' ', ':']).next().unwrap_or_default(),
                known.trees.get(path),
            );
            let by = tree.map_or(Control::default(), |tree| tree.named_by.clone());
            if tree.is_some() {
                // Installers create settings there that the package does not list.
                self.sources
                    .add(format!("/etc/{name}"), Role::Configuration, &by);
            }
            let read = |kind: &str| {
                path::read_to_string(format!("/var/lib/dpkg/info/{name}.{kind}"))
                    .unwrap_or_default()
            };
            let stem = layout::name(unit).trim_end_matches(".service");
            // A process can run any program, so the unit must be from the same package.
            let has_unit = || {
                read("list").lines().any(|file| {
                    file.ends_with(&format!("/{stem}.service"))
                        || file.strip_prefix("/etc/init.d/") == Some(stem)
                })
            };
            if tree.is_some() || is_default && has_unit() {
                for file in read("conffiles").lines().filter(|file| {
                    !layout::is_in(FOR_OTHERS, file.split('/').nth(2).unwrap_or_default())
                }) {
                    self.sources.add(file, Role::Configuration, &by);
                }
            }
        }
    }
}
