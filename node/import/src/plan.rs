//! Ties the checks of an inventory to services, and decides which sections the output has.

mod consent;
mod sections;

use crate::host::{Host, Service};
use crate::inventory::{Check, Clue, Inventory, Subject, Target};
use crate::report::{Report, Section};
use crate::secrets;
use hale_config::Config;
use hale_model::products;
use std::collections::BTreeSet;
use std::path::Path;

/// The maximum number of entries in each list of the configuration.
const MAX_CHECKS: usize = 100;
/// The longest part of a name that is taken from the source.
const MAX_SLUG_BYTES: usize = 60;
const HAS_SECRET: &str =
    "It seems to hold a secret. `--with-secrets` prints it; save that output with the mode 600.";

/// What the operator has chosen.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Whether a check that only alerted consents to a restart too.
    pub restarts_all: bool,
    /// Whether a command or a URL is printed even if it holds a secret.
    pub prints_secrets: bool,
}

/// A service with its checks, or the checks that belong to no service.
#[derive(Default)]
struct Group<'a> {
    service: Option<Service>,
    /// The section that describes a service which Hale could not restart otherwise.
    definition: Option<Section>,
    checks: Vec<(&'a Subject, &'a Check)>,
}

struct Plan<'a> {
    host: &'a Host,
    options: Options,
    groups: Vec<Group<'a>>,
    /// The names of all checks, including those of the current configuration.
    names: BTreeSet<String>,
    report: Report,
}

pub(crate) fn make(
    mut all: Inventory,
    origins: Vec<String>,
    host: &Host,
    options: Options,
) -> Report {
    for check in all
        .subjects
        .iter_mut()
        .flat_map(|subject| &mut subject.checks)
    {
        check.restarts |= options.restarts_all;
    }

    // A new check must not take the name of one that is already configured.
    let telemetry = &host.config.telemetry;
    let urls = telemetry
        .health
        .iter()
        .filter_map(|check| check.name.clone());
    let programs = telemetry.checks.iter().map(|check| check.name.clone());
    let mut plan = Plan {
        host,
        options,
        groups: vec![],
        names: urls.chain(programs).collect(),
        report: Report::new(origins, all.unconverted, all.ignored),
    };

    all.subjects.iter().for_each(|subject| plan.add(subject));
    let mut groups = std::mem::take(&mut plan.groups);

    // The checks that belong to no service come last.
    groups.sort_by_key(|group| group.service.is_none());
    groups.into_iter().for_each(|group| plan.write(group));
    plan.report.sorted()
}

/// Checks a text as a node would check its configuration.
pub(crate) fn validate(toml: &str) -> Result<(), String> {
    let config = Config::parse("the output".as_ref(), toml);
    match config.and_then(|config| config.settled("localhost")) {
        Ok(_) => Ok(()),
        Err(error) => Err(error.summary()),
    }
}

impl<'a> Plan<'a> {
    fn add(&mut self, subject: &'a Subject) {
        let known = self.host.service_of(subject, None);

        let definition = self.define(subject, known);
        let own = known.cloned().unwrap_or_else(|| self.new_service(subject));

        let mut has_checks = false;
        for check in &subject.checks {
            let found = self.host.service_of(subject, Some(check));
            let needs_one = subject.is_service || check.target.needs_service();
            let service = found.or(needs_one.then_some(&own)).cloned();
            match self.objection(subject, check, service.as_ref()) {
                Some(why) => self.report.unconverted.push(check.line.because(why)),
                None => {
                    has_checks = true;
                    self.group(service).checks.push((subject, check));
                }
            }
        }

        // A command alone would describe a service that nothing watches.
        let is_watched =
            |section: &Section| has_checks || section.has("unit") || section.has("pid_file");
        match definition.filter(is_watched) {
            Some(definition) => {
                self.group(Some(own)).definition.get_or_insert(definition);
            }
            None if !subject.is_process => {}
            None => match known {
                Some(Service { name, .. }) => {
                    let why = format!("Hale already watches the service {name}.");
                    self.report.covered.push(subject.line.because(why));
                }
                None => {
                    let why = "Hale finds no process by a pattern. It needs a unit or a PID file.";
                    self.report.unconverted.push(subject.line.because(why));
                }
            },
        }
    }

    /// Returns the service for a subject that Hale does not watch. With a unit, it has the name that
    /// discovery would give it.
    fn new_service(&self, subject: &Subject) -> Service {
        let unit = self.host.unit_of(subject);
        let stem = unit
            .as_deref()
            .map(|unit| unit.trim_end_matches(".service"));
        let mut name = slug(stem.unwrap_or(&subject.name));

        // The service that has this name is known to be another.
        if self.host.services.iter().any(|other| other.name == name) {
            name = format!("{}-{name}", slug(subject.format.title()));
        }
        let mut service = Service::new(&name, &self.host.config);
        service.is_protected = unit.is_some_and(|unit| products::roles::is_ssh_unit(&unit));
        service
    }

    /// Returns the settings that say how a subject's service is run, if Hale lacks them.
    fn define(&mut self, subject: &Subject, known: Option<&Service>) -> Option<Section> {
        let adds_nothing = |known: &Service| known.has_runtime || subject.restart_command.is_none();
        if !subject.is_service || known.is_some_and(adds_nothing) {
            return None;
        }

        let mut section = Section::new("");
        section
            .comments
            .push(format!("From {}", subject.line.place()));

        // With a unit, systemd restarts the service, so the source's programs are not needed.
        if let Some(unit) = self.host.unit_of(subject) {
            section.set("unit", unit);
            return Some(section);
        }

        section.set("pid_file", &subject.pid_file);
        match &subject.restart_command {
            Some(argv) if secrets::in_command(argv) && !self.options.prints_secrets => {
                let why = format!("Its start or stop program is left out. {HAS_SECRET}");
                self.report.unconverted.push(subject.line.because(why));
            }
            command => section.set("restart_command", command),
        }
        Some(section).filter(|section| !section.is_empty())
    }

    /// Returns why a check cannot be converted.
    fn objection(
        &self,
        subject: &Subject,
        check: &Check,
        service: Option<&Service>,
    ) -> Option<String> {
        let is_remote =
            |clue: &Clue| matches!(clue, Clue::Address(host, _) if !self.host.is_local(host));

        let has_secret = match &check.target {
            Target::Program { argv, .. } => secrets::in_command(argv),
            Target::Http(http) => secrets::in_url(&http.url),
            _ => false,
        };

        let is_elsewhere = match check.target {
            Target::Program { .. } => false,
            // A local service may be checked through its public name.
            Target::Http(_) if subject.is_process || subject.restart_command.is_some() => false,
            _ => check.target.clues().iter().any(is_remote),
        };

        // Each check is validated alone, so that an invalid one does not fail the whole import.
        let section = sections::of(check, "check", service.map(|own| own.name.as_str()));
        let toml = section.to_toml();
        let why = if is_elsewhere {
            "The address is not known to be this host's. Import it on that host, or add it with `hale watch`."
        } else if has_secret && !self.options.prints_secrets {
            HAS_SECRET
        } else if sections::uses_sudo(check) {
            "Hale's unit forbids sudo. Add the command without it with `hale watch`, and name its account."
        } else if toml.contains(char::REPLACEMENT_CHARACTER) {
            "It is not valid UTF-8."
        } else {
            return validate(&toml)
                .err()
                .map(|why| format!("Hale rejects it: {why}."));
        };
        Some(why.to_owned())
    }

    fn group(&mut self, service: Option<Service>) -> &mut Group<'a> {
        let name = |service: &Option<Service>| service.as_ref().map(|own| own.name.clone());
        let at = self
            .groups
            .iter()
            .position(|g| name(&g.service) == name(&service));
        let at = at.unwrap_or_else(|| {
            self.groups.push(Group {
                service,
                ..Group::default()
            });
            self.groups.len() - 1
        });
        &mut self.groups[at]
    }

    /// Adds the sections of a group to the report.
    fn write(&mut self, group: Group<'_>) {
        let Some(service) = &group.service else {
            for (subject, check) in group.checks {
                let note = "Hale has found no service for it, so it only pages.";
                self.write_check(subject, check, None, Some(note));
            }
            return;
        };

        // The service's own section comes first, because it sets the terms for all of its checks.
        // A check that is left out as harmful gives no consent.
        let is_defined = group.definition.is_some();
        let is_kept = |check: &&Check| {
            coverage(check, service, is_defined).is_some() || harm(check, service).is_none()
        };
        let checks = group.checks.iter().map(|(_, check)| *check);
        let checks = Vec::from_iter(checks.filter(is_kept));
        let terms = consent::choose(service, &checks, &self.host.config.decision);
        let mut section = group.definition.unwrap_or_else(|| Section::new(""));
        section.name_service(&service.name);
        section.set("restart", terms.setting);

        if !is_defined
            && !self
                .host
                .services
                .iter()
                .any(|own| own.name == service.name)
        {
            let note = "Hale has not found this service on the host, and cannot restart it without a `unit`, a `container` or a `restart_command`.";
            section.comments.push(note.into());
        }
        section.comments.push(terms.explanation.into());
        self.report.sections.push(section);

        for (subject, check) in group.checks {
            let stays_apart =
                terms.separates_alerts && !check.restarts && check.target.is_consent();
            if let Some(why) = coverage(check, service, is_defined) {
                self.report.covered.push(check.line.because(why));
            } else if let Some(why) = harm(check, service) {
                self.report.unconverted.push(check.line.because(why));
            } else if stays_apart {
                self.write_alert(subject, check, &service.name);
            } else {
                self.write_check(subject, check, Some(&service.name), None);
            }
        }
    }

    /// Writes a check that only alerted, for a service whose checks lead to a restart.
    fn write_alert(&mut self, subject: &Subject, check: &Check, service: &str) {
        if !check.target.needs_service() {
            let note = format!(
                "It only alerted, so it has no `service`, and only pages. With `service = \"{service}\"`, its failure would restart that service."
            );
            return self.write_check(subject, check, None, Some(&note));
        }

        let why = format!(
            "It only alerted, but in Hale its failure would restart {service}. To accept that, uncomment its section or use `--restart`."
        );
        let mut section = sections::of(check, &self.name(subject, check), Some(service));
        section.comments.push(why.clone());
        section.is_disabled = true;
        self.report.sections.push(section);
        self.report.unconverted.push(check.line.because(why));
    }

    fn write_check(
        &mut self,
        subject: &Subject,
        check: &Check,
        service: Option<&str>,
        note: Option<&str>,
    ) {
        if let Some(name) = self.duplicate(check) {
            let why = format!("Your configuration already has this check, as {name}.");
            return self.report.covered.push(check.line.because(why));
        }

        let mut section = sections::of(check, &self.name(subject, check), service);
        section.comments.extend(note.map(str::to_owned));

        let telemetry = &self.host.config.telemetry;
        let existing = match check.target.needs_service() {
            true => telemetry.health.len(),
            false => telemetry.checks.len(),
        };
        if existing + self.report.count(&section.header) >= MAX_CHECKS {
            let why = format!("A node has at most {MAX_CHECKS} checks of this kind.");
            return self.report.unconverted.push(check.line.because(why));
        }

        // A node rejects the whole configuration if the file of a secret is missing.
        if !section.tasks.is_empty() {
            let why = "It needs a secret in a file, so its section is commented out.";
            section.is_disabled = true;
            self.report.unconverted.push(check.line.because(why));
        }
        if !check.omitted.is_empty() {
            let why = format!("It is converted without {}.", check.omitted.join(" and "));
            section.comments.push(why.clone());
            self.report.unconverted.push(check.line.because(why));
        }
        self.report.sections.push(section);
    }

    /// Returns the name of the same check in the current configuration, as after an earlier import.
    fn duplicate(&self, check: &Check) -> Option<String> {
        let telemetry = &self.host.config.telemetry;
        match &check.target {
            Target::Program { argv, .. } => {
                let same = telemetry.checks.iter().find(|own| own.argv == *argv);
                same.map(|own| own.name.clone())
            }
            Target::Tcp { host, port, .. } => {
                let address = hale_host::address::join(host, *port);
                let mut all = telemetry.health.iter();
                let same = all.find(|own| own.name.is_some() && own.tcp.as_ref() == Some(&address));
                same?.name.clone()
            }
            Target::FileAge { file, .. } => {
                let mut all = telemetry.checks.iter();
                let same = all.find(|own| own.file.as_deref() == Some(file.as_ref()));
                same.map(|own| own.name.clone())
            }
            // Virtual hosts share an address, so the `Host` header is part of the comparison.
            Target::Http(http) => {
                let is_same = |own: &&hale_telemetry::config::HealthConfig| {
                    let host = own
                        .headers
                        .iter()
                        .find(|(name, _)| name.eq_ignore_ascii_case("host"));
                    let wanted = http
                        .headers
                        .iter()
                        .find(|(name, _)| name.eq_ignore_ascii_case("host"));

                    own.http.as_deref() == Some(http.url.as_str())
                        && (own.expect_status, &own.expect_body) == (http.status, &http.body)
                        && host.map(|(_, value)| value.reveal())
                            == wanted.map(|(_, value)| value.as_str())
                };

                let same = telemetry.health.iter().find(is_same)?;
                Some(same.label(&same.probe(0).ok()?))
            }
            _ => None,
        }
    }

    /// Returns an unused name, such as `monit-shop-2`.
    fn name(&mut self, subject: &Subject, check: &Check) -> String {
        let stem = format!("{}-{}", slug(subject.format.title()), slug(&check.name));
        let mut name = stem.clone();
        let mut number = 1;
        while !self.names.insert(name.clone()) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        name
    }
}

/// Says what already does a check's work. Discovery adds nothing to a service that is defined in full.
fn coverage(check: &Check, service: &Service, is_defined: bool) -> Option<String> {
    let name = &service.name;
    let is_checked = match &check.target {
        Target::Tcp { port, .. } => service.checked_ports.contains(port),
        Target::Unix(socket) => {
            service.has_database_sensor || service.checked_sockets.contains(Path::new(socket))
        }
        _ => false,
    };
    (is_checked && !is_defined).then(|| format!("Hale already checks this address of {name}."))
}

/// Says how a check that only connects would harm its server.
fn harm(check: &Check, service: &Service) -> Option<&'static str> {
    let Target::Tcp { port, protocol, .. } = &check.target else {
        return None;
    };
    let product = products::default_listener(*port).or(products::name_of_service(&service.name));
    let is_intolerant = matches!(protocol.as_deref(), Some("mysql" | "mysqls" | "pgsql"))
        || product
            .and_then(products::of_service)
            .is_some_and(|p| !p.tolerates_tcp_check());
    is_intolerant.then_some(
        "MySQL blocks a client that connects without a login, and PostgreSQL logs it. Use a database sensor.",
    )
}

/// Returns a text with only the characters that names and file names can have.
fn slug(text: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_.@".contains(c);
    let words = text
        .split(|c| !is_allowed(c))
        .filter(|word| !word.is_empty());
    let mut slug = Vec::from_iter(words).join("-").to_ascii_lowercase();
    slug.truncate(MAX_SLUG_BYTES);
    if slug.is_empty() {
        "unnamed".into()
    } else {
        slug
    }
}
