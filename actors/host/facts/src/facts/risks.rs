//! Finds what would keep a service from surviving a restart, a reboot or the next 2 weeks.

mod boot;
pub(crate) mod certificates;
mod paths;

use super::snapshots::{differences, mask_of, service_of};
use crate::facts::Facts;
use hale_host::{Properties, ReadError, Target, blocking, config_test, path, tool};
use hale_model::change::{Change, Part, State};
use hale_model::human::size;
use hale_model::risk::{Kind, Risk};
use hale_snapshots::known_good::Snapshot;
use hale_snapshots::known_good::scan::Scan;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

const MAX_RISKS: usize = 20;
const FULL_PERCENT: f64 = 90.0;
const IMMINENT_PERCENT: f64 = 97.0;
/// A disk that is already reported must fall this far below the threshold.
const RECOVERY_PERCENT: f64 = 2.0;
const PROPERTIES: &str = "Id,LoadState,ActiveState,NeedDaemonReload,User,DynamicUser,ExecStart,\
    ExecStartPre,EnvironmentFiles,WorkingDirectory,RootDirectory,RootImage,BindPaths,BindReadOnlyPaths";

/// Returns a service's risks.
///
/// # Errors
/// If its snapshot or its unit cannot be read.
pub async fn of_service(facts: &Facts) -> Result<Vec<Risk>, ReadError> {
    let mut risks = Box::pin(of_start(facts)).await?;
    risks.extend(Box::pin(boot::risks(facts)).await?);
    risks.truncate(MAX_RISKS);
    risks
        .iter_mut()
        .for_each(|risk| risk.service = service_of(facts));
    Ok(risks)
}

/// Returns the risks in what a start would load, the certain ones first.
///
/// # Errors
/// As for [`of_service`].
pub async fn of_start(facts: &Facts) -> Result<Vec<Risk>, ReadError> {
    let known = facts.known_good()?;
    let mut changes = Box::pin(differences(facts)).await?;
    changes.retain(|change| change.state != State::Good);
    // What the running process has loaded needs no test.
    let tested = match known.is_none() || !changes.is_empty() {
        true => {
            Box::pin(config_test::of_target(&with_test(
                facts.target(),
                known.as_deref(),
            )))
            .await
        }
        false => None,
    };
    let shown: Option<Properties> = match facts
        .target()
        .text("unit")
        .filter(|_| hale_host::systemd::is_booted())
    {
        Some(name) => tool::show(&[name], PROPERTIES).await?.pop(),
        None => None,
    };
    let (known, is_valid) = (known.unwrap_or_default(), matches!(tested, Some((true, _))));
    let (store, service) = (facts.resources.known_good.clone(), service_of(facts));
    let (mut risks, renewed) = blocking(move || {
        let scan = Scan::of(&known.sources);
        let mut risks = paths::risks(&known, &scan, shown.as_ref(), is_valid);
        let loaded = |digest: &_| store.content(service.as_ref()?, digest).ok();
        let (found, renewed) = certificates::risks(&known, &scan, loaded);
        risks.extend(found);
        (risks, renewed)
    })
    .await?;
    // Some servers load a renewed certificate by themselves, so only a handshake shows which they use.
    if let Some((risk, days)) = renewed
        && matches!(facts.certificate().await, Ok(Some(served)) if served.days_left <= days)
    {
        risks.push(risk);
    }
    if let Some((false, output)) = tested {
        add_rejection(&mut risks, &mask_of(facts).await.apply(&output), &changes);
    }
    risks.sort_by_key(|risk| !risk.blocks_start);
    Ok(risks)
}

/// Adds PostgreSQL's test to a target that has none. Its units start a wrapper, so only the snapshot
/// knows the server's program and configuration.
fn with_test(target: &Target, known: Option<&Snapshot>) -> Target {
    let command = |known: &Snapshot| {
        let program = known
            .program
            .as_ref()
            .filter(|path| path.ends_with("postgres") && known.image.is_none())?;
        let [file] = Vec::from_iter(
            known
                .files
                .keys()
                .filter(|path| path.ends_with("postgresql.conf")),
        )[..] else {
            return None;
        };
        let user = hale_host::account::name(known.account.filter(|uid| *uid > 0)?)?;
        Some(serde_json::json!([
            "runuser",
            "-u",
            user,
            "--",
            program.to_str()?,
            "-C",
            "port",
            "-D",
            file.parent()?.to_str()?
        ]))
    };
    let mut target = target.clone();
    if let Some(command) = known
        .filter(|_| rustix::process::geteuid().is_root())
        .and_then(command)
    {
        target.settings.entry("config_test").or_insert(command);
    }
    target
}

/// Adds a failed test, unless it only confirms another risk.
fn add_rejection(risks: &mut Vec<Risk>, output: &str, changes: &[Change]) {
    let words = || {
        output
            .split([' ', '"', '\'', '[', ']', ':', ',', '\n'])
            .filter(|word| word.starts_with('/'))
    };
    let is_named =
        |subject: &str| words().any(|word| std::path::Path::new(word).starts_with(subject));
    let explains = |risk: &&mut Risk| match risk.kind {
        Kind::Expiry => false,
        Kind::Key => words().any(|word| risk.problem.contains(word)),
        _ => is_named(&risk.subject),
    };
    if let Some(known) = risks.iter_mut().find(explains) {
        known.blocks_start = true;
        return;
    }
    let edited = || {
        changes
            .iter()
            .filter(|c| c.part == Part::Configuration)
            .map(|c| c.subject.as_str())
    };
    let subject = edited()
        .find(|path| is_named(path))
        .or_else(|| edited().chain(words()).next());
    let (predicate, remedy) = (
        format!("fails the configuration test: {output}"),
        "correct or undo the edit, which `hale changes` shows",
    );
    risks.push(Risk {
        // Without a change, the test itself may be wrong.
        blocks_start: !changes.is_empty(),
        ..Risk::new(
            Kind::Config,
            subject.unwrap_or("its configuration"),
            &predicate,
            remedy,
        )
    });
}

/// Returns the risk of a file system that is nearly full.
///
/// # Errors
/// If it does not respond.
pub async fn of_disk(mount: &str, is_reported: bool) -> Result<Option<Risk>, ReadError> {
    let mut target = Target::default();
    target.settings.insert("path".into(), mount.into());
    let facts = Facts::new(target, Arc::default());
    let Some(disk) = facts
        .disk()
        .await?
        .filter(|disk| !disk.is_read_only && disk.mount == mount)
    else {
        return Ok(None);
    };
    let used = disk.used_percent.max(disk.inodes_used_percent);
    let predicate = match disk.used_percent >= used {
        true => format!("is {used:.0} % full, with {} free", size(disk.free_bytes)),
        false => format!("has used {used:.0} % of its inodes"),
    };
    let threshold = FULL_PERCENT - if is_reported { RECOVERY_PERCENT } else { 0.0 };
    Ok((used >= threshold).then(|| Risk {
        is_imminent: used >= IMMINENT_PERCENT,
        ..Risk::new(
            Kind::Disk,
            mount,
            &predicate,
            "delete or move files, or extend the volume",
        )
    }))
}

/// Returns a value that changes with what the recorder of snapshots does not watch: the service's
/// directories, the accounts, and what starts at boot. It starts no process.
pub async fn fingerprint(known: Arc<Snapshot>) -> u64 {
    let read = move || {
        let mut hasher = DefaultHasher::new();
        (known.process, known.loaded_at.as_millis()).hash(&mut hasher);
        for (directory, _) in known.places.iter().filter(|(_, place)| place.is_directory) {
            let found = path::identify(directory).ok();
            found
                .map(|m| (m.dev(), m.uid(), m.gid(), m.mode()))
                .hash(&mut hasher);
        }
        // systemd makes the last one again at each `daemon-reload`, which `enable` and `disable` include.
        for file in [
            "/etc/fstab",
            "/etc/passwd",
            "/etc/systemd/system/multi-user.target.wants",
            "/run/systemd/generator",
        ] {
            path::identify(file)
                .ok()
                .map(|m| (m.ctime(), m.ctime_nsec()))
                .hash(&mut hasher);
        }
        hasher.finish()
    };
    blocking(read).await.unwrap_or_default()
}
