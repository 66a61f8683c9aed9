use super::*;
use hale_host::Properties;
use hale_host::systemd::parse_unit_names;
use hale_model::diagnosis::Verdict;
use hale_services::Monitoring;

fn parse(text: &str) -> Vec<Unit> {
    state::parse(&Properties::parse_all(text))
}

const SHOW: &str = "Id=shop.service\nActiveState=failed\nResult=exit-code\nNRestarts=5\nExecMainStatus=203\n\nId=db.service\nActiveState=inactive\nResult=success\nNRestarts=0\nExecMainStatus=0\n";

fn monitored() -> Units {
    let service = |name: &str, unit: &str| ServiceConfig {
        name: ServiceName::new(name).unwrap(),
        processes: vec![],
        unit: Some(unit.to_owned()),
    };
    let services = vec![
        service("store", "shop.service"),
        service("db", "db.service"),
    ];
    Units::new(services, BTreeSet::new(), Duration::from_secs(1))
}

#[test]
fn a_failed_unit_is_reported_for_its_service() {
    let at = Timestamp::from_secs(1);
    let listed = parse_unit_names(
        "● shop.service loaded failed failed The shop\n  lone.service loaded failed failed x\n",
    );
    assert_eq!(listed, ["shop.service", "lone.service"]);
    let mut units = parse(SHOW);
    units.push(Unit {
        id: "lone.service".into(),
        result: "signal".into(),
        ..Unit::default()
    });
    let found = monitored().report(at, &listed, &units, true);
    let reported: Vec<_> = found.events.iter().map(|e| e.message.as_str()).collect();
    let shop = "systemd unit shop.service failed: result exit-code, exit status 203";
    assert_eq!(
        reported,
        [shop, "systemd unit lone.service failed: result signal"]
    );
    let of = |i: usize| found.events[i].service.as_ref().unwrap().to_string();
    assert_eq!((of(0), of(1)), ("store".to_owned(), "lone".to_owned()));
    let up = |s: &&Sample| s.series.metric == "systemd.unit_active";
    let up: Vec<_> = found.samples.iter().filter(up).map(|s| s.value).collect();
    assert_eq!(up, [0.0], "a stopped unit is not reported as down");
}

#[test]
fn a_service_that_exited_is_down_but_a_stopped_one_is_not() {
    let reported = |more: &str, process_exited: u32| {
        let text = format!(
            "Id=db.service\nActiveState=inactive\nResult=success\nNRestarts=0\n{more}\n\
                 ExecMainExitTimestampMonotonic={process_exited}\nActiveExitTimestampMonotonic=50\n"
        );
        let found = monitored().report(Timestamp::from_secs(1), &[], &parse(&text), true);
        assert_eq!(found.samples.len(), 2 + found.events.len());
        found.events.len()
    };
    let enabled = "Type=simple\nUnitFileState=enabled\nTriggeredBy=";
    assert_eq!(reported(enabled, 49), 1);
    assert_eq!(reported(enabled, 51), 0, "it was stopped");
    assert_eq!(reported(enabled, 0), 0, "it never ran");
    assert_eq!(reported("Type=oneshot\nUnitFileState=enabled", 49), 0);
    assert_eq!(reported("Type=simple\nUnitFileState=disabled", 49), 0);
    let by_socket = "Type=simple\nUnitFileState=enabled\nTriggeredBy=db.socket";
    assert_eq!(reported(by_socket, 49), 0);
}

#[test]
fn an_init_script_is_down_only_after_it_has_lost_a_lasting_process() {
    let reported = |kind: &str, running_polls: u32| {
        let mut sensor = monitored();
        let mut poll = |state: &str| {
            let text = format!(
                "Id=db.service\nActiveState=active\nSubState={state}\nType={kind}\nRemainAfterExit=yes\n"
            );
            sensor
                .report(Timestamp::from_secs(1), &[], &parse(&text), true)
                .events
        };
        assert!((0..running_polls).all(|_| poll("running").is_empty()));
        let events = poll("exited");
        assert!(events.iter().all(|e| e.check_against_kind().is_ok()));
        assert!(poll("running").is_empty());
        events.len()
    };
    assert_eq!(reported("forking", STABLE_POLLS), 1);
    assert_eq!(reported("forking", 0), 0);
    assert_eq!(reported("forking", 2), 0);
    assert_eq!(reported("oneshot", STABLE_POLLS), 0);
}

#[test]
fn only_inactive_disabled_services_are_looked_up_in_the_journal() {
    let is_candidate = |id: &str, more: &str| {
        let text = format!("Id={id}\nActiveState=inactive\nResult=success\n{more}\n");
        parse(&text)[0].is_disabled_and_inactive
    };
    assert!(is_candidate(
        "db.service",
        "Type=simple\nUnitFileState=disabled"
    ));
    assert!(!is_candidate(
        "db.service",
        "Type=oneshot\nUnitFileState=disabled"
    ));
    assert!(!is_candidate(
        "db.service",
        "Type=simple\nUnitFileState=static"
    ));
    assert!(!is_candidate("db.timer", "UnitFileState=disabled"));
}

#[test]
fn a_stopped_enabled_unit_is_reported_after_several_polls() {
    let mut units = monitored();
    let mut reported = |active: &str, state: &str| {
        let text = format!(
            "Id=db.service\nActiveState={active}\nResult=success\nType=simple\nUnitFileState={state}\n\
                 ExecMainExitTimestampMonotonic=51\nActiveExitTimestampMonotonic=50\n"
        );
        let found = units.report(Timestamp::from_secs(1), &[], &parse(&text), true);
        found.events.into_iter().map(|e| e.message).next()
    };
    for _ in 0..9 {
        assert_eq!(
            reported("inactive", "enabled"),
            None,
            "it was never seen running"
        );
    }
    assert_eq!(reported("active", "enabled"), None);
    for _ in 1..MAX_INACTIVE_POLLS {
        assert_eq!(
            reported("inactive", "enabled"),
            None,
            "it may be starting again"
        );
    }
    let message = reported("inactive", "enabled").unwrap();
    assert!(message.contains("db.service is down: it was stopped"));
    assert_eq!(reported("inactive", "disabled"), None, "it is disabled");
    assert_eq!(reported("active", "enabled"), None);
    assert_eq!(reported("inactive", "enabled"), None);
}

#[test]
fn a_stopped_timer_is_reported_for_the_service_of_its_job() {
    let mut units = monitored();
    for trigger in ["db.timer", "db.path", "db.socket"] {
        units.triggers.insert(trigger.into(), "db.service".into());
    }
    units.checked = units.services.iter().map(|s| s.name.clone()).collect();
    let mut reported = |trigger: &str, active: &str| {
        let text =
            format!("Id={trigger}\nActiveState={active}\nResult=success\nUnitFileState=enabled\n");
        let found = units.report(Timestamp::from_secs(1), &[], &parse(&text), true);
        let of = |e: Event| (e.service.map(|s| s.to_string()), e.message);
        found.events.into_iter().map(of).next()
    };
    assert_eq!(reported("db.timer", "active"), None);
    for _ in 1..MAX_INACTIVE_POLLS {
        assert_eq!(reported("db.timer", "inactive"), None);
    }
    let (service, message) = reported("db.timer", "inactive").unwrap();
    assert_eq!(service.as_deref(), Some("db"));
    assert!(message.contains("db.timer is down: it was stopped"));
    // The same applies to a path unit.
    reported("db.path", "active");
    let missed = (0..=MAX_INACTIVE_POLLS).find_map(|_| reported("db.path", "inactive"));
    assert!(missed.is_some_and(|(service, _)| service.as_deref() == Some("db")));
    reported("db.socket", "active");
    for _ in 0..=MAX_INACTIVE_POLLS {
        assert_eq!(reported("db.socket", "inactive"), None);
    }
}

#[test]
fn a_socket_and_its_service_fail_as_one_service() {
    let reported = |socket: &str, service: &str, state: &str| {
        let text = format!(
            "Id={socket}\nActiveState=failed\nResult=trigger-limit-hit\nTriggers={service}\n\n\
             Id={service}\nActiveState={state}\nResult=exit-code\nTriggeredBy={socket}\n"
        );
        let units = parse(&text);
        let failed = units.iter().filter(|unit| unit.active == "failed");
        let failed = Vec::from_iter(failed.map(|unit| unit.id.clone()));
        let found = monitored().report(Timestamp::from_secs(1), &failed, &units, true);
        let describe = |e: &Event| format!("{} {}", e.service.as_ref().unwrap(), e.origin);
        Vec::from_iter(found.events.iter().map(describe))
    };
    assert_eq!(
        reported("front.socket", "shop.service", "failed"),
        ["store shop.service"]
    );
    assert_eq!(
        reported("front.socket", "shop.service", "inactive"),
        ["store front.socket"]
    );
    assert_eq!(
        reported("ssh.socket", "ssh.service", "inactive"),
        ["ssh ssh.socket"]
    );
}

#[test]
fn crashes_behind_a_socket_are_a_loop_until_a_run_lasts() {
    let mut history = History::default();
    let mut is_looping = |run: &str, second: i64| {
        let text =
            format!("Id=a.service\nActiveState=active\nTriggeredBy=a.socket\nInvocationID={run}");
        let mut unit = parse(&text).remove(0);
        let at = Timestamp::from_secs(second);
        if history
            .restarted_since(&unit, at)
            .is_some_and(|since| since < at)
        {
            history.record_crash(at, "exit-code");
        }
        history.update(&mut unit, true);
        history.add_loop(&mut unit, at);
        unit.down == Some(Down::RestartLoop)
    };
    assert!(!is_looping("a", 100) && !is_looping("b", 200) && !is_looping("c", 300));
    assert!(is_looping("d", 400));
    assert!((0..STABLE_POLLS).all(|_| is_looping("d", 401)));
    assert!(!is_looping("d", 402));
}

#[test]
fn failed_connections_count_only_while_no_later_one_has_worked() {
    let failed = BTreeSet::from([2, 5, 6, 7].map(|number| ("echo.socket".to_owned(), number)));
    for (accepted, expected) in [(0, false), (3, false), (7, false), (8, true), (9, false)] {
        let socket = parse(&format!("Id=echo.socket\nAccept=yes\nNAccepted={accepted}")).remove(0);
        assert_eq!(
            readings::have_latest_failed(&socket, &failed),
            expected,
            "{accepted}"
        );
    }
}

#[test]
fn a_restart_loop_is_reported_as_a_failure() {
    let mut units = monitored();
    let mut reported = |active: &str, restarts: u32, result: &str| {
        let text = format!(
            "Id=db.service\nActiveState={active}\nResult={result}\nNRestarts={restarts}\nExecMainStatus=1\n"
        );
        let found = units.report(Timestamp::from_secs(1), &[], &parse(&text), true);
        found.events.into_iter().map(|e| e.message).next()
    };
    for _ in 0..20 {
        assert_eq!(
            reported("active", 7, "success"),
            None,
            "old restarts do not count"
        );
    }
    assert_eq!(reported("activating", 8, "exit-code"), None);
    assert_eq!(reported("active", 9, "success"), None);
    let message =
        "systemd unit db.service failed: result exit-code, exit status 1, after each new start";
    assert_eq!(reported("active", 10, "success").as_deref(), Some(message));
    assert_eq!(
        reported("activating", 10, "exit-code").as_deref(),
        Some(message)
    );
    for _ in 0..STABLE_POLLS {
        reported("active", 11, "success");
    }
    assert_eq!(reported("active", 11, "success"), None, "it has recovered");
    assert_eq!(reported("active", 0, "success"), None);
}

#[test]
fn a_process_suspended_for_two_polls_is_reported() {
    let (units, monitoring) = (monitored(), Monitoring::default());
    let reported = |suspended: &[&str]| {
        let (at, mut found) = (hale_host::time::now(), Found::default());
        units.report_suspended(at, &suspended.iter().copied().collect(), &mut found);
        found.submit(&monitoring, at);
        assert_eq!(
            monitoring.report("db").fault().is_some(),
            !found.events.is_empty()
        );
        (found.events.len(), found.is_unconfirmed)
    };
    let stopped = ["db.service", "cron.service"];
    assert_eq!(reported(&stopped), (0, true));
    assert_eq!(
        reported(&stopped),
        (1, false),
        "only monitored units are reported"
    );
    assert_eq!(reported(&[]), (0, false));
    assert_eq!(reported(&stopped), (0, true));
}

#[test]
fn a_failed_trigger_is_its_services_fault_until_it_returns() {
    let (mut units, monitoring) = (monitored(), Monitoring::default());
    units
        .triggers
        .insert("db.socket".into(), "db.service".into());
    let mut poll = |state: &str| {
        let at = hale_host::time::now();
        let text =
            format!("Id=db.socket\nActiveState={state}\n\nId=db.service\nActiveState=inactive\n");
        let failed = Vec::from_iter((state == "failed").then(|| "db.socket".to_owned()));
        let mut found = units.report(at, &failed, &parse(&text), true);
        found.submit(&monitoring, at);
        (found.events.len(), monitoring.report("db").verdict(at))
    };
    assert_eq!(
        poll("failed"),
        (1, Verdict::Fails("db.socket has failed".into()))
    );
    assert!(matches!(poll("active"), (0, Verdict::Removed(_))));
}

#[test]
fn malformed_properties_are_ignored() {
    assert_eq!(parse(""), []);
    assert_eq!(parse("Id=\n\n=\n\nNRestarts=x\n"), []);
}

#[test]
fn unit_events_are_the_documented_samples() {
    let (at, shop) = (Timestamp::default(), ServiceName::new("shop").unwrap());
    let event = |down, result: &str, status: &str| {
        let unit = Unit {
            id: "shop.service".into(),
            result: result.into(),
            status: status.into(),
            down,
            ..Unit::default()
        };
        unit.event(at, None)
    };
    let (pid, open, limit) = (4711, 1024, 1024);
    let events = [
        event(None, "exit-code", "203"),
        event(None, "timeout", "0"),
        event(Some(Down::RestartLoop), "signal", "11"),
        event(Some(Down::Stopped), "success", "0"),
        event(Some(Down::Exited), "success", "0"),
        event(Some(Down::Stopping), "success", "0"),
        open_files_event(at, &shop, "shop.service", OpenFiles { pid, open, limit }),
    ];
    let mut fields = String::new();
    for event in &events {
        assert_eq!(event.check_against_kind(), Ok(()));
        assert!(event.kind.spec().samples.contains(&&*event.message));
        let values = event.fields.values().map(ToString::to_string);
        fields += &(values.collect::<Vec<_>>().join(" ").replace('"', "") + "\n");
    }
    let expected = "\
203 false exit-code service shop.service
false timeout service shop.service
11 true signal service shop.service
stopped service shop.service
exited service shop.service
stopping service shop.service
1024 1024 4711 shop.service
";
    assert_eq!(fields, expected);
}
