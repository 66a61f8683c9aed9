//! Withdrawals: states that arise only because an operator or a tool requested them.

use super::subject::Subject;
use super::{Guards, Reading, Steps, runner, stem, target_of};
use hale_host::container::{Engine, Reference};
use hale_host::manager::{self, Managed};
use hale_host::proc::{self, mounts, net};
use hale_host::unit::state::{self, Job};
use hale_host::unit::{attribution, forbidden_restart, managers, upgrade};
use hale_host::{Optional, Properties, work};
use hale_model::{Route, Timestamp};
use hale_playbooks::effects::{Effect, Target, Withdrawal};
use std::path::Path;

/// `ExecMainCode` for a process that exited and one that was killed (`CLD_*` in sigaction(2)).
const EXITED: u64 = 1;
const KILLED: u64 = 2;

const LEFT_DOWN: &str = "has exited, and its manager was told not to restart it";

/// Why a unit is down, if that was requested.
#[derive(Debug, PartialEq, Eq)]
enum Requested {
    Masked,
    Stopped(Timestamp),
    Disabled,
    /// Its main process was shut down directly, bypassing systemd.
    ShutDown,
    /// It is inactive, and nothing shows that it failed.
    Unexplained,
}

/// What the run has done so far, which may explain a unit's state.
#[derive(Debug, Clone, Copy)]
struct Past {
    /// Whether a step has run. After `reset-failed`, a crash looks like an orderly exit.
    is_touched: bool,
    /// When the run began, if it has stopped anything. Later stops are its consequence.
    stops_since: Option<Timestamp>,
}

/// Classifies a unit that is down. `is_server` means that it exits only on request.
fn requested(unit: &Properties, job: Option<Job>, is_server: bool) -> Option<Requested> {
    let number = |property| unit.number(property).unwrap_or(0);
    let is_inactive = unit.get("ActiveState") == "inactive";
    let has_started = number("ActiveEnterTimestampMonotonic") > 0
        && number("ActiveEnterTimestampMonotonic") >= number("InactiveExitTimestampMonotonic");
    let ended = (number("ExecMainCode"), number("ExecMainStatus"));
    let is_on_demand = unit.is_job() || unit.list("TriggeredBy").next().is_some();
    let was_skipped =
        unit.get("ConditionResult") == "no" && number("ConditionTimestampMonotonic") > 0;
    match job {
        _ if !unit.is_down() || unit.get("LoadState") == "not-found" => None,
        _ if unit.get("LoadState") == "masked" => Some(Requested::Masked),
        Some(job) if job.is_stop => Some(Requested::Stopped(job.at)),
        // The latest request was to start it.
        Some(job) if job.has_failed => None,
        None if is_inactive && unit.get("UnitFileState") == "disabled" => {
            let has_trigger = unit.list("TriggeredBy").next().is_some();
            (!has_trigger).then_some(Requested::Disabled)
        }
        _ if is_on_demand || was_skipped || unit.get("ActiveState") == "deactivating" => None,
        None if is_inactive => Some(Requested::Unexplained),
        _ if has_started && ended == (KILLED, 15) => Some(Requested::ShutDown),
        _ if is_server && ended.1 == 0 && (is_inactive || has_started && ended.0 == EXITED) => {
            Some(Requested::ShutDown)
        }
        _ => None,
    }
}

impl Guards<'_> {
    /// Returns `: alice ran …` if the journal shows who requested a state, or an empty string.
    async fn requested_by(&self, verbs: &[&str], object: &str, at: Option<Timestamp>) -> String {
        let who = attribution::of(verbs, object, at, &runner(&self.stop)).await;
        who.map(|who| format!(": {who}")).unwrap_or_default()
    }

    /// Describes a withdrawal that the steps would reverse or act against.
    pub(super) async fn withdrawal(&self, steps: &Steps<'_>, is_first: bool) -> Reading<String> {
        let certain = steps.certain.iter().flat_map(|s| s.effects(self.env));
        let possible = steps.possible.iter().flat_map(|s| s.effects(self.env));
        // Whether these reverse anything depends on the host's state, not on the step alone.
        let possible = possible.filter(|effect| match effect {
            Effect::Start(t) | Effect::Restart(t) | Effect::Resume(t) => *t != Target::Unknown,
            _ => false,
        });
        // Any unattended repair of a service that an operator took down needs approval.
        let own = match is_first {
            true if self.own().pids().await?.is_empty() => Some(Effect::Start(Target::Service)),
            true => Some(Effect::Stop(Target::Service)),
            false => None,
        };
        let mut seen = vec![];
        for effect in own.into_iter().chain(certain).chain(possible) {
            // A restart reverses what a start would, and a service what its unit would, so the host
            // is read once for all of them.
            let effect = match effect {
                Effect::Start(Target::Unit(unit)) | Effect::Restart(Target::Unit(unit))
                    if is_first && self.own().unit.as_ref() == Some(&unit) =>
                {
                    Effect::Start(Target::Service)
                }
                Effect::Restart(target) => Effect::Start(target),
                other => other,
            };
            if !seen.contains(&effect) {
                if let Some(why) = self.reversed_by(&effect, &steps.done, is_first).await? {
                    return Ok(Some(why));
                }
                seen.push(effect);
            }
        }
        match is_first {
            true => Box::pin(self.paused_worker(steps)).await,
            false => Ok(None),
        }
    }

    /// Describes a pause that only the service knows of, and that the steps would end by replacing it.
    async fn paused_worker(&self, steps: &Steps<'_>) -> Reading<String> {
        // Each target comes with whether a step is known to end it, which a script may not do.
        let mut targets = vec![];
        for step in steps.certain.iter().chain(&steps.possible) {
            if step.action.runs_a_script(self.env) {
                targets.push((Target::Service, false));
            }
            for effect in step.effects(self.env) {
                if let Effect::Restart(target) | Effect::Stop(target) = effect {
                    targets.push((target, true));
                }
            }
        }
        targets.dedup();

        for (target, is_ended) in &targets {
            let subject = self.subject(target).await?;
            let is_needless = subject.chosen.as_ref().is_some_and(Vec::is_empty);
            if is_needless || subject.keeps_running() {
                continue;
            }
            let facts = self.facts_with_unit(&subject);
            if *is_ended && Box::pin(hale_facts::pause::refuses_requests(&facts)).await? {
                let name = &subject.name;
                return Ok(Some(format!(
                    "{name} responds with status 503, so it may have been switched off"
                )));
            }
            if let Some(sign) =
                Box::pin(hale_facts::pause::sign(&facts, subject.pids().await?)).await?
            {
                return Ok(Some(format!("{} may be paused: {sign}", subject.name)));
            }
        }
        Ok(None)
    }

    async fn reversed_by(
        &self,
        effect: &Effect,
        done: &[Effect],
        is_first: bool,
    ) -> Reading<String> {
        let (state, verbs, object): (String, &[&str], String) = match effect {
            Effect::Reconfigure => return Ok(None),
            // A run that may be unattended is held now, rather than after it has detached the mount.
            Effect::Reverse(w)
                if self.playbook.max_route != Route::Execute
                    && is_still_mounted(w, &mounts::all().unwrap_or_default()) =>
            {
                return Ok(None);
            }
            Effect::Reverse(w) if w.object.is_empty() => (w.state.clone(), w.verbs, String::new()),
            Effect::Reverse(w) => (
                format!("{} ({})", w.state, w.object),
                w.verbs,
                w.object.clone(),
            ),
            Effect::MakeExecutable(paths) => match not_executable(paths).await? {
                Some((path, state)) => (state, &["chmod"], path),
                None => return Ok(None),
            },
            Effect::ConfigureLink(name) => {
                if net::is_interface_up(name).optional()? != Some(false) {
                    return Ok(None);
                }
                let state = format!("the network interface {name} was set down");
                (state, &["down", "ifdown"], name.clone())
            }
            _ => return self.withdrawn_target(effect, done, is_first).await,
        };
        Ok(Some(state + &self.requested_by(verbs, &object, None).await))
    }

    async fn withdrawn_target(
        &self,
        effect: &Effect,
        done: &[Effect],
        is_first: bool,
    ) -> Reading<String> {
        let Some(target) = target_of(effect) else {
            return Ok(None);
        };
        let stopped = done.iter().filter_map(|earlier| match earlier {
            Effect::Stop(target) | Effect::Restart(target) => Some(target),
            _ => None,
        });
        let stopped: Vec<&Target> = stopped.collect();
        let subject = self.subject(target).await?;
        if stopped.contains(&target) || subject.keeps_running() {
            return Ok(None);
        }
        if let Some(why) = self.paused(&subject).await? {
            return Ok(Some(why));
        }
        // The guard for reboots judges a service that no one has taken down in this boot.
        let own = self.own().config;
        let is_its_manager = own.text(hale_host::boot::MISSING_MANAGER) == Some(&subject.name);
        if is_its_manager {
            return Ok(None);
        }
        if Box::pin(self.missing_since_boot(&subject)).await?.is_some() {
            return Box::pin(super::reboot::earlier_stop(&subject)).await;
        }
        let past = Past {
            is_touched: !is_first,
            stops_since: (!stopped.is_empty()).then_some(self.intent.started_at),
        };
        // A discovered client belongs to the manager's account, so root must not run it.
        if let Some(program) = Managed::program(&subject.config)
            .filter(|_| matches!(effect, Effect::Start(_) | Effect::Restart(_)))
            && (matches!(target, Target::Service | Target::Watched(_))
                || matches!(target, Target::Supervised(_, name) if name == program.name()))
        {
            let is_stopped = is_first
                && match Box::pin(program.status()).await {
                    // A manager that failed to start holds no stop of a program.
                    Err(hale_host::ReadError::Absent(_))
                        if self
                            .facts_about(&subject)
                            .restore()
                            .await?
                            .is_some_and(|restore| restore.manager_unit.is_some()) =>
                    {
                        false
                    }
                    status => status?.state == manager::State::Stopped,
                };
            let name = program.name();
            let has_exited = || async {
                let status = Box::pin(program.status()).await.optional()?;
                Ok(status.is_some_and(|status| status.is_left_down))
            };
            if is_first && Box::pin(manager::stays_down(has_exited)).await? {
                return Ok(Some(format!("the program {name} {LEFT_DOWN}")));
            }
            return Ok(match is_stopped {
                true => Some(format!(
                    "the program {name} was stopped on request{}",
                    self.requested_by(&["stop"], name, None).await
                )),
                false => None,
            });
        }
        match (effect, target) {
            (Effect::Resume(_), Target::Unknown) => Ok(Some("a process is paused".into())),
            (Effect::Resume(_), Target::Container(_, name)) => {
                Ok(Some(format!("the container {name} is paused")))
            }
            // A kill would cut short a shutdown that is in progress.
            (Effect::Stop(_), _) if is_first => {
                let running = subject.container().await?.filter(|c| c.pid > 0);
                Ok(running
                    .and_then(|c| Some(format!("the container {} {}", c.name, c.withdrawal()?))))
            }
            (Effect::Stop(_) | Effect::Resume(_), _) => Ok(None),
            (_, Target::Container(engine, name)) => self.stopped_container(engine, name).await,
            (_, Target::Supervised(command, name)) => self.stopped_program(command, name).await,
            _ if subject.unit.is_some() => self.stopped_unit(&subject, past).await,
            _ if is_first => match Reference::of(&subject.config) {
                Some(own) => Ok(self.withdrawn_container(&own).await.optional()?.flatten()),
                None => shut_down(&subject).await,
            },
            _ => Ok(None),
        }
    }

    async fn paused(&self, subject: &Subject) -> Reading<String> {
        let (name, pids) = (&subject.name, subject.affected_pids().await?);
        let processes = proc::existing(&pids)?;
        if let Some(pid) = processes.iter().find(|p| p.is_suspended()).map(|p| p.pid) {
            let verbs = [
                "-STOP",
                "-SIGSTOP",
                "-19",
                "STOP",
                "SIGSTOP",
                "--signal=STOP",
            ];
            let who = self.requested_by(&verbs, "", None).await;
            return Ok(Some(format!(
                "{name} is paused (process {pid} received a stop signal){who}"
            )));
        }
        if !proc::each(&pids, |pid| proc::of(pid).is_frozen())?.contains(&true) {
            return Ok(None);
        }
        let who = self.requested_by(&["freeze", "pause"], "", None).await;
        Ok(Some(format!(
            "{name} is paused (its control group is frozen){who}"
        )))
    }

    /// Examines a unit, the triggers that start it, and the units that starting it would start.
    async fn stopped_unit(&self, subject: &Subject, past: Past) -> Reading<String> {
        let name = subject.unit.as_deref().unwrap_or_default();
        let unit = self.unit(subject).await?;
        if unit.id().is_empty() && subject.pids().await?.is_empty() {
            return Ok(Some(format!("systemd does not report why {name} is down")));
        }
        let is_server = subject.config.text("software").is_some();
        if let Some(why) = self.describe(&unit, is_server, past, true).await? {
            return Ok(Some(why));
        }
        let timer = format!("{}.timer", stem(name));
        let mut triggers: Vec<&str> = unit.list("TriggeredBy").collect();
        if unit.is_job() && !triggers.contains(&timer.as_str()) {
            triggers.push(&timer);
        }
        let needs = ["Requires", "Wants", "BindsTo"].map(|kind| unit.list(kind));
        let needs = needs.into_iter().flatten();
        let needs: Vec<&str> = needs
            .filter(|n| !n.ends_with(".slice") && !n.ends_with(".target"))
            .collect();
        let related = [&triggers[..], &needs[..]].concat();
        for other in state::show(&related, runner(&self.stop)).await? {
            let is_trigger = triggers.contains(&other.id());
            // These stop as a consequence of this unit's state.
            let follows = other.get("StopWhenUnneeded") == "yes"
                || ["BindsTo", "PartOf", "Requires"]
                    .iter()
                    .any(|k| other.list(k).any(|u| u == unit.id()));
            // A masked dependency is not started, and a running service starts no trigger.
            let is_unaffected = match is_trigger {
                true => !unit.is_down(),
                false => other.get("LoadState") == "masked",
            };
            if follows || is_unaffected || self.of_unit(other.id()).keeps_running() {
                continue;
            }
            let is_its_schedule = is_trigger && unit.is_job();
            if let Some(why) = self.describe(&other, false, past, is_its_schedule).await? {
                let relation = if is_trigger {
                    "is started by"
                } else {
                    "depends on"
                };
                return Ok(Some(format!("{name} {relation} {}, and {why}", other.id())));
            }
        }
        Ok(None)
    }

    /// Without `or_never_started`, only an explicit stop or mask counts.
    async fn describe(
        &self,
        unit: &Properties,
        is_server: bool,
        past: Past,
        or_never_started: bool,
    ) -> Reading<String> {
        if !unit.is_down() || unit.get("LoadState") == "not-found" {
            return Ok(None);
        }
        let id = unit.id();
        let job = state::last_job(id, runner(&self.stop)).await?;
        if past.stops_since.is_none()
            && !job.is_some_and(|job| job.is_stop)
            && let Some(why) = forbidden_restart::reason(unit)?
        {
            return Ok(Some(format!("{id} {why}")));
        }

        let is_mount = Path::new(id)
            .extension()
            .is_some_and(|kind| kind == "mount");
        let (state, verbs, at): (String, &[&str], _) = match requested(unit, job, is_server) {
            Some(Requested::Masked) => ("is masked".into(), &["mask"], None),
            Some(Requested::Stopped(at)) if past.stops_since.is_none_or(|since| at < since) => (
                format!("was stopped on request at {}", hale_model::human::utc(at)),
                &["stop", "disable", "mask"],
                Some(at),
            ),
            _ if past.stops_since.is_some() => return Ok(None),
            Some(Requested::ShutDown | Requested::Unexplained) if past.is_touched => {
                return Ok(None);
            }
            _ if is_mount
                && unit.get("ActiveState") == "inactive"
                && !job.is_some_and(|j| j.has_failed) =>
            {
                ("is not mounted".into(), &["umount"], None)
            }
            Some(Requested::ShutDown) => (
                "was shut down cleanly".into(),
                &["stop", "shutdown", "kill"],
                None,
            ),
            Some(Requested::Disabled) if or_never_started => {
                ("is disabled and was not started".into(), &["disable"], None)
            }
            Some(Requested::Unexplained) if or_never_started => (
                "is inactive with no record of a failure".into(),
                &["stop"],
                None,
            ),
            _ => return Ok(None),
        };
        let object = stem(id).split('@').next().unwrap_or(id);
        let who = self.requested_by(verbs, object, at).await;
        if let Some(at) = at.filter(|_| who.is_empty())
            && Box::pin(upgrade::that_stopped(id, at)).await.is_some()
        {
            return Ok(None);
        }
        Ok(Some(format!("{id} {state}{who}")))
    }

    /// Supervisor reports `STOPPED` only after a request; a crash is `EXITED`, `BACKOFF` or `FATAL`.
    async fn stopped_program(&self, command: &[String], name: &str) -> Reading<String> {
        for (program, state) in managers::programs(command, name, runner(&self.stop)).await? {
            if matches!(state.as_str(), "STOPPED" | "STOPPING") {
                let who = self.requested_by(&["stop"], &program, None).await;
                let why = format!("the Supervisor program {program} was stopped on request{who}");
                return Ok(Some(why));
            }
        }

        let has_exited = || async {
            let all = managers::programs(command, name, runner(&self.stop)).await?;
            Ok(all.iter().any(|(_, state)| state == "EXITED"))
        };
        let stays_down = Box::pin(manager::stays_down(has_exited)).await?;
        Ok(stays_down.then(|| format!("the Supervisor program {name} {LEFT_DOWN}")))
    }

    async fn withdrawn_container(&self, reference: &Reference) -> Reading<String> {
        let (name, container) = (&reference.name, reference.inspect().await?);
        let Some(state) = container.withdrawal() else {
            return Ok(None);
        };
        let who = self.requested_by(&["stop", "kill", "pause"], name, None);
        Ok(Some(format!("the container {name} {state}{}", who.await)))
    }

    /// The system's engines record a stop request. Any other shows only the exit status, which after
    /// a request is 0, or that of SIGTERM or SIGKILL without an OOM kill.
    async fn stopped_container(&self, engine: &str, name: &str) -> Reading<String> {
        let reference = Reference {
            engine: Engine::named(engine.trim_start_matches("/usr/bin/")),
            name: name.to_owned(),
        };
        if reference.engine.is_some()
            && let Ok(found) = self.withdrawn_container(&reference).await
        {
            return Ok(found);
        }
        let state = managers::container(engine, name, runner(&self.stop)).await;
        let state = state.optional()?.unwrap_or_default();
        let state = match state.split(' ').collect::<Vec<_>>()[..] {
            ["paused", ..] => "is paused",
            ["exited", "0" | "137" | "143", "false"] => "was stopped on request",
            _ => return Ok(None),
        };
        let who = self.requested_by(&["stop", "kill", "pause"], name, None);
        Ok(Some(format!("the container {name} {state}{}", who.await)))
    }
}

/// Returns whether a step mounts a file system that was never unmounted, such as a stale one.
fn is_still_mounted(withdrawal: &Withdrawal, table: &[mounts::Mount]) -> bool {
    let point = Path::new(&withdrawal.object);
    withdrawal.verbs.contains(&"umount")
        && table.iter().any(|m| m.point == point && m.kind != "autofs")
}

/// Without a service manager, a crash leaves the PID file behind and an orderly shutdown removes it.
async fn shut_down(subject: &Subject) -> Reading<String> {
    let Some(file) = subject.config.text("pid_file") else {
        return Ok(None);
    };
    let name = &subject.name;
    let why = format!("{name} was shut down cleanly ({file} was removed)");
    match work::file_state(file).await.optional() {
        Ok(None) if subject.pids().await?.is_empty() => Ok(Some(why)),
        Err(error) if subject.has_crashed().await? => Err(error),
        _ => Ok(None),
    }
}

/// Returns the first regular file that lacks an execute bit, with a description.
async fn not_executable(paths: &[String]) -> Reading<(String, String)> {
    for path in paths {
        if path == "{}" {
            return Ok(Some((String::new(), "an execute bit was removed".into())));
        }
        if let Some(file) = work::file_state(path).await.optional()?
            && file.lacks_execute_bit
        {
            let at = file.changed_at;
            let state =
                format!("an execute bit of {path} was removed (the file last changed at {at})");
            return Ok(Some((path.clone(), state)));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RAN: &str = "ActiveEnterTimestampMonotonic=9 InactiveExitTimestampMonotonic=8";

    fn of(properties: &str, is_stop: Option<bool>, is_server: bool) -> Option<Requested> {
        let at = Timestamp::from_secs(1);
        let unit = Properties::parse(&properties.replace(' ', "\n"));
        requested(
            &unit,
            is_stop.map(|is_stop| Job {
                is_stop,
                has_failed: false,
                at,
            }),
            is_server,
        )
    }

    #[test]
    fn a_stop_request_counts_even_if_the_unit_failed_while_stopping() {
        let stopped = Some(Requested::Stopped(Timestamp::from_secs(1)));
        assert_eq!(of("ActiveState=inactive", Some(true), false), stopped);
        assert_eq!(of("ActiveState=failed", Some(true), false), stopped);
        assert_eq!(of("ActiveState=active", Some(true), false), None);
    }

    #[test]
    fn a_crash_is_no_withdrawal_even_if_the_unit_is_not_enabled() {
        let crashed = format!(
            "ActiveState=failed UnitFileState=disabled ExecMainCode=2 ExecMainStatus=9 {RAN}"
        );
        assert_eq!(of(&crashed, Some(false), true), None);
        assert_eq!(of(&crashed, None, true), None);
        let reset = crashed.replace("=failed", "=inactive");
        assert_eq!(of(&reset, Some(false), true), None);
    }

    #[test]
    fn an_orderly_exit_counts_for_a_server_and_sigterm_for_any_service() {
        let exited = format!("ActiveState=inactive ExecMainCode=1 ExecMainStatus=0 {RAN}");
        assert_eq!(of(&exited, Some(false), true), Some(Requested::ShutDown));
        assert_eq!(of(&exited, Some(false), false), None);
        let terminated = format!("ActiveState=inactive ExecMainCode=2 ExecMainStatus=15 {RAN}");
        assert_eq!(
            of(&terminated, Some(false), false),
            Some(Requested::ShutDown)
        );
    }

    #[test]
    fn a_unit_without_a_record_is_left_alone_unless_it_starts_on_demand() {
        let of = |more: &str| of(&format!("ActiveState=inactive {more}"), None, false);
        assert_eq!(of("LoadState=masked"), Some(Requested::Masked));
        assert_eq!(of("UnitFileState=disabled"), Some(Requested::Disabled));
        assert_eq!(of("UnitFileState=enabled"), Some(Requested::Unexplained));
        assert_eq!(of("UnitFileState=disabled TriggeredBy=a.timer"), None);
        assert_eq!(of("UnitFileState=static Type=oneshot"), None);
    }

    #[test]
    fn a_file_system_in_the_mount_table_was_not_unmounted() {
        let table = mounts::parse(
            b"2 1 0:50 / /mnt/a rw - nfs4 files:/a rw\n3 1 0:51 / /mnt/b rw - autofs systemd-1 rw\n",
        );
        let is_mounted = |verbs: &'static [&'static str], object: &str| {
            let withdrawal = Withdrawal {
                state: String::new(),
                verbs,
                object: object.to_owned(),
            };
            is_still_mounted(&withdrawal, &table)
        };
        assert!(is_mounted(&["umount"], "/mnt/a"));
        assert!(!is_mounted(&["umount"], "/mnt/b"));
        assert!(!is_mounted(&["umount"], "/mnt"));
        assert!(!is_mounted(&["mount"], "/mnt/a"), "a remount");
    }

    #[tokio::test]
    async fn only_a_regular_file_can_lack_its_execute_bit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let paths = ["/bin/sh", "/tmp", "/no/such", file.path().to_str().unwrap()];
        let found = not_executable(&paths.map(str::to_owned)).await.unwrap();
        assert_eq!(found.unwrap().0, paths[3]);
    }
}
