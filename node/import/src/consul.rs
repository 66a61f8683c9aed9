//! Reads the services and checks in a Consul agent's configuration.

mod document;

use crate::Format;
use crate::commands::named_by;
use crate::files::{self, Error, Reader};
use crate::inventory::{Check, Clue, Http, Inventory, Line, Subject, Target, UNPRIVILEGED_USER};
use document::{Field, Object, Value};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Consul's time limits for a connection and for a script.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30);
/// The kinds of checks that Hale lacks, by their keys.
const UNSUPPORTED: [(&str, &str); 8] = [
    (
        "docker_container_id",
        "Hale runs no command in a container. It uses the container's own health check.",
    ),
    (
        "ttl",
        "The service reports to Consul. Add a heartbeat with `hale watch --every`, and have the service feed it.",
    ),
    (
        "grpc",
        "Hale has no gRPC check. Add a program such as grpc_health_probe with `hale watch`.",
    ),
    ("h2ping", "Hale has no HTTP/2 check."),
    ("udp", "Hale has no UDP check."),
    (
        "os_service",
        "Hale needs no check for a unit that it watches. `hale services` lists those.",
    ),
    (
        "alias_service",
        "It only mirrors the checks of another service.",
    ),
    ("alias_node", "It only mirrors the checks of another node."),
];
/// The keys of a check that matter only to Consul's catalog.
const CATALOG_KEYS: [&str; 7] = [
    "deregister_critical_service_after",
    "failures_before_warning",
    "notes",
    "output_max_size",
    "status",
    "success_before_passing",
    "token",
];

/// An object from which each key is removed once it has been converted.
struct Block {
    file: PathBuf,
    object: Object,
}

pub(crate) fn read(paths: &[PathBuf]) -> Result<Inventory, Error> {
    let mut reader = Reader::default();
    let mut inventory = Inventory::default();
    let mut services = vec![];
    let mut checks = vec![];
    for file in definition_files(paths)? {
        let object = document::parse(&reader.text(&file, 0)?);
        let object = object.map_err(|(line, why)| Error::syntax(&file, line, why))?;
        let mut document = Block { file, object };
        services.extend(document.blocks(["service", "services"])?);
        checks.extend(document.blocks(["check", "checks"])?);
        inventory.ignored.extend(document.remaining());
    }

    let mut ids = vec![];
    for service in services {
        let (id, subject) = read_service(service, &mut inventory)?;
        ids.push(id);
        inventory.subjects.push(subject);
    }

    // A check beside the services belongs to the node, unless it names a service of any file.
    for mut block in checks {
        let service = block.text("service_id")?;
        let Some(check) = read_check(block, service.as_deref(), &mut inventory)? else {
            continue;
        };
        let at = ids.iter().position(|id| Some(id) == service.as_ref());
        match at.and_then(|at| inventory.subjects.get_mut(at)) {
            Some(subject) => subject.checks.push(check),
            None => inventory.subjects.push(lone_subject(check, service)),
        }
    }
    Ok(inventory)
}

/// Returns the files that an agent would read with these as `-config-file` and `-config-dir`.
fn definition_files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Error> {
    let is_definition = |file: &PathBuf| {
        let extension = file.extension().unwrap_or_default();
        (extension == "json" || extension == "hcl") && !files::is_directory(file)
    };
    let mut all = vec![];
    for path in paths {
        match files::is_directory(path) {
            true => all.extend(files::entries(path)?.into_iter().filter(is_definition)),
            false => all.push(path.clone()),
        }
    }
    Ok(all)
}

/// Returns the ID of a service, and the service.
fn read_service(mut block: Block, inventory: &mut Inventory) -> Result<(String, Subject), Error> {
    let nameless = Error::syntax(&block.file, block.object.line, "a service has no name");
    let name = block.text("name")?.ok_or(nameless)?;
    let id = block.text("id")?.unwrap_or_else(|| name.clone());
    let host = block.text("address")?.unwrap_or_else(|| "localhost".into());
    let port = block.text("port")?.and_then(|port| port.parse().ok());

    // A name is better evidence than a port, which may be that of the service's proxy.
    let mut subject = Subject::new(Format::Consul, block.line(&format!("service {id}")), &id);
    subject.is_service = true;
    subject.clues = vec![Clue::Name(id.clone()), Clue::Name(name)];
    subject
        .clues
        .extend(port.map(|port| Clue::Address(host, port)));

    let checks = block.blocks(["check", "checks"])?;
    if checks.is_empty() {
        let why = "The service has no check of its own.";
        inventory.unconverted.push(subject.line.because(why));
    }

    for check in checks {
        subject
            .checks
            .extend(read_check(check, Some(&id), inventory)?);
    }

    for line in block.remaining() {
        match is_same_key(&line.text, "connect") {
            true => {
                let why = "The checks of a sidecar are not converted.";
                inventory.unconverted.push(line.because(why));
            }
            false => inventory.ignored.push(line),
        }
    }
    Ok((id, subject))
}

fn lone_subject(check: Check, service: Option<String>) -> Subject {
    let name = service.as_ref().unwrap_or(&check.name);
    let mut subject = Subject::new(Format::Consul, check.line.clone(), name);
    subject.is_service = service.is_some();
    subject.clues = check.target.clues();
    subject.clues.push(named_by(name));
    subject.checks.push(check);
    subject
}

/// Returns a check, or records why there is none.
fn read_check(
    mut block: Block,
    service: Option<&str>,
    inventory: &mut Inventory,
) -> Result<Option<Check>, Error> {
    let ids = [
        block.text("id")?,
        block.text("check_id")?,
        block.text("name")?,
    ];
    let name = ids.into_iter().flatten().next();
    let name = name.as_deref().or(service).unwrap_or("unnamed");
    let line = block.line(&format!("check {name}"));

    let mut notes = vec![];
    let target = match read_target(&mut block, &mut notes)? {
        Ok(target) => target,
        Err(why) => {
            inventory.unconverted.push(line.because(why));
            return Ok(None);
        }
    };
    let default_timeout = match target {
        Target::Program { .. } => SCRIPT_TIMEOUT,
        _ => CONNECTION_TIMEOUT,
    };

    let mut check = Check::new(line, name, target);
    check.notes = notes;
    check.interval = block.duration("interval")?;
    check.timeout = block.duration("timeout")?.or(Some(default_timeout));
    let failures = block.text("failures_before_critical")?;
    check.failures = failures.and_then(|count| count.parse().ok()).unwrap_or(1);

    for line in block.remaining() {
        match CATALOG_KEYS.iter().any(|key| is_same_key(key, &line.text)) {
            true => inventory.ignored.push(line),
            false => {
                let why = "The check is converted without this key.";
                inventory.unconverted.push(line.because(why));
            }
        }
    }
    Ok(Some(check))
}

/// A target, or the reason why Hale has no such check.
type Converted = Result<Target, &'static str>;

fn read_target(block: &mut Block, notes: &mut Vec<String>) -> Result<Converted, Error> {
    for (key, why) in UNSUPPORTED {
        if block.text(key)?.is_some() {
            return Ok(Err(why));
        }
    }
    if let Some(url) = block.text("http")? {
        return read_request(block, &url, notes);
    }

    if let Some(address) = block.text("tcp")? {
        // Go's dialer takes an empty host for this one.
        let address = match address.starts_with(':') {
            true => format!("localhost{address}"),
            false => address,
        };
        let target = hale_host::address::split(&address).map(|(host, port)| Target::Tcp {
            host: host.to_owned(),
            port,
            protocol: None,
        });
        return Ok(target.ok_or("The address is not a host and a port."));
    }

    // Releases before 1.1 passed `script` to a shell.
    let argv = match block.text("script")? {
        Some(script) => vec!["/bin/sh".into(), "-c".into(), script],
        None => [block.texts("args")?, block.texts("script_args")?].concat(),
    };
    if argv.is_empty() {
        return Ok(Err("The check has none of `http`, `tcp` and `args`."));
    }
    notes.push("Consul ran it as the agent's account. Change `user` if it needs that.".into());
    let user = UNPRIVILEGED_USER.to_owned();
    Ok(Ok(Target::Program { argv, user }))
}

fn read_request(block: &mut Block, url: &str, notes: &mut Vec<String>) -> Result<Converted, Error> {
    let mut http = match Http::get(url) {
        Ok(http) => http,
        Err(why) => return Ok(Err(why)),
    };
    let method = block.text("method")?.unwrap_or_else(|| "GET".into());
    http.is_head = method.eq_ignore_ascii_case("HEAD");
    if !(http.is_head || method.eq_ignore_ascii_case("GET")) || block.text("body")?.is_some() {
        return Ok(Err(
            "Hale sends only GET and HEAD, without a body. Add a curl command with `hale watch`.",
        ));
    }

    for mut headers in block.blocks(["header"])? {
        while let Some(name) = headers.object.fields.first().map(|first| first.key.clone()) {
            let values = headers.texts(&name)?;
            http.headers.push((name, values.join(", ")));
        }
    }

    // Hale follows no redirect either way, and takes one for a success.
    block.text("disable_redirects")?;
    let skips_verification = block.text("tls_skip_verify")?.is_some_and(|v| v == "true");
    if http.url.scheme() == "https" && !skips_verification {
        notes.push("Consul verified the certificate. Set `ca_file` for Hale to do so.".into());
    }
    Ok(Ok(Target::Http(Box::new(http))))
}

/// Consul accepts `ServiceID` for `service_id`.
fn is_same_key(one: &str, other: &str) -> bool {
    one.replace('_', "")
        .eq_ignore_ascii_case(&other.replace('_', ""))
}

impl Block {
    fn line(&self, text: &str) -> Line {
        Line::new(&self.file, self.object.line, text)
    }

    /// Returns the keys that have not been converted, without their values.
    fn remaining(self) -> Vec<Line> {
        let fields = self.object.fields.iter();
        let fields = fields.filter(|field| !is_empty(&field.value));
        Vec::from_iter(fields.map(|field| Line::new(&self.file, field.line, &field.key)))
    }

    /// Removes a key, and returns each of its values with its line. A list stands for its items.
    fn take(&mut self, key: &str) -> Vec<(usize, Value)> {
        let is_wanted = |field: &mut Field| is_same_key(&field.key, key);
        let mut all = vec![];
        for Field { line, value, .. } in self.object.fields.extract_if(.., is_wanted) {
            match value {
                Value::List(items) => all.extend(items.into_iter().map(|item| (line, item))),
                Value::Null => {}
                other => all.push((line, other)),
            }
        }
        all
    }

    fn blocks<const N: usize>(&mut self, keys: [&str; N]) -> Result<Vec<Self>, Error> {
        let values = Vec::from_iter(keys.into_iter().flat_map(|key| self.take(key)));
        let file = &self.file;
        let block = |(line, value)| match value {
            Value::Object(object) => Ok(Self {
                file: file.clone(),
                object,
            }),
            _ => Err(Error::syntax(file, line, "expected a block")),
        };
        values.into_iter().map(block).collect()
    }

    fn texts(&mut self, key: &str) -> Result<Vec<String>, Error> {
        let values = self.take(key).into_iter();
        values.map(|value| text_of(&self.file, value)).collect()
    }

    /// Returns the last value of a key. For Consul, an empty one is not set.
    fn text(&mut self, key: &str) -> Result<Option<String>, Error> {
        Ok(self.texts(key)?.pop().filter(|text| !text.is_empty()))
    }

    fn duration(&mut self, key: &str) -> Result<Option<Duration>, Error> {
        let Some((line, value)) = self.take(key).pop().filter(|(_, value)| !is_empty(value)) else {
            return Ok(None);
        };
        let duration = hale_model::duration::parse(&text_of(&self.file, (line, value))?);
        let invalid = Error::syntax(&self.file, line, "expected a duration such as \"10s\"");
        Ok(Some(duration.ok_or(invalid)?).filter(|duration| !duration.is_zero()))
    }
}

fn is_empty(value: &Value) -> bool {
    matches!(value, Value::Null) || matches!(value, Value::Text(text) if text.is_empty())
}

fn text_of(file: &Path, (line, value): (usize, Value)) -> Result<String, Error> {
    match value {
        Value::Text(text) => Ok(text),
        _ => Err(Error::syntax(file, line, "expected text or a number")),
    }
}
