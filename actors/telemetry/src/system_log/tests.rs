use super::*;
use crate::config::TelemetryConfig;
use crate::fold::Severity;
use hale_model::Event;

fn journal() -> SystemLog {
    SystemLog::unselected("journal", Level::Warning, &LimitsConfig::default())
}

/// Logs `count` errors at `second` and returns the result of the next flush.
fn log(log: &mut SystemLog, writer: Writer<'_>, text: &str, count: u64, second: i64) -> Found {
    let at = Timestamp::from_secs(second);
    let record = Record {
        text,
        severity: Severity::of_priority(3),
        program: match writer {
            Writer::Program(program) => program,
            _ => "",
        },
    };
    (0..count).for_each(|_| log.take(writer, None, record, at));
    let mut found = Found::default();
    log.flush(at, &mut found);
    found
}

fn lines(found: &Found) -> u64 {
    found.events.iter().map(|event| event.count).sum()
}

fn shop() -> ServiceName {
    ServiceName::new("shop").unwrap()
}

#[test]
fn every_error_of_a_service_is_reported_without_color_codes() {
    let text = "\x1b[1;31mERROR\x1b[0m: cart\nis lost";
    let found = log(&mut journal(), Writer::Service(&shop()), text, 1, 0);
    let event = &found.events[0];
    assert_eq!(event.message, "cart is lost");
    assert_eq!(event.origin, "journal:shop");
    assert_eq!(event.service, Some(shop()));
}

#[test]
fn occasional_errors_of_other_programs_are_only_counted() {
    let mut journal = journal();
    for minute in 0..600 {
        let found = log(&mut journal, Writer::Program("cups"), "x", 4, minute * 60);
        assert_eq!(found.events, []);
        assert!(found.samples.iter().all(|s| s.harm == Harm::Neither));
        assert_eq!(found.samples[2].value, 4.0 * (minute + 1) as f64);
    }
    let found = log(&mut journal, Writer::Program("sshd"), "x", 500, 40_000);
    assert_eq!(found.events, []);
}

#[test]
fn a_burst_is_reported_with_all_its_lines_and_not_again_while_it_recurs() {
    let mut journal = journal();
    let mut burst = |count, second| {
        let writer = Writer::Program("backup");
        lines(&log(&mut journal, writer, "x", count, second))
    };
    assert_eq!([burst(9, 0), burst(1, 5), burst(2, 10)], [0, 10, 2]);
    for hour in 1..50 {
        assert_eq!(burst(50, hour * 3600), 0);
    }
    assert_eq!(burst(50, 75 * 3600), 50);
}

#[test]
fn a_flood_of_program_names_does_not_displace_a_service() {
    let mut syslog = SystemLog::selected("syslog", Level::Warning, &LimitsConfig::default());
    let record = Record {
        text: "ERROR: x",
        severity: Severity::Unknown,
        program: "",
    };
    for i in 0..5_000 {
        let program = format!("p{i}");
        let at = Timestamp::default();
        syslog.take(Writer::Program(&program), None, record, at);
    }
    let found = log(&mut syslog, Writer::Service(&shop()), "x", 1, 0);
    assert_eq!(found.samples.len(), 3 * (MAX_PROGRAMS + 2));
    assert!(found.events.iter().any(|e| e.service == Some(shop())));
}

#[test]
fn a_line_that_arrives_in_two_ways_is_reported_once() {
    let report = |text| log(&mut journal(), Writer::Service(&shop()), text, 1, 0).events;
    let from = |origin: &str, message: &str| Event {
        origin: origin.into(),
        message: message.into(),
        ..report("cart 7 is lost").remove(0)
    };
    let in_file = from("/var/log/shop.log", "cart 7 is lost");
    let mut events = [report("cart 7 is lost"), report("disk is slow")].concat();
    events.push(in_file.clone());
    let mut duplicates = Duplicates::default();
    duplicates.remove_followed(&mut events, Timestamp::from_secs(1));
    assert_eq!(events, [report("disk is slow").remove(0), in_file]);

    let final_lines = from("shop.service", "exiting");
    let mut queried = vec![from("shop.service", "ERROR: disk is slow")];
    queried.push(final_lines.clone());
    duplicates.remove_queried(&mut queried);
    assert_eq!(queried, [final_lines]);
}

#[test]
fn programs_map_to_services_by_name_unit_process_software_and_table() {
    let config = serde_json::json!({
        "services": [
            { "name": "mail", "unit": "postfix.service" },
            { "name": "shop", "processes": ["gunicorn"] },
        ],
        "postgres": [{ "service": "db" }],
        "redis": [{ "service": "a" }, { "service": "b" }],
        "syslog": { "programs": { "worker": "shop" } },
    });
    let config: TelemetryConfig = serde_json::from_value(config).unwrap();
    let services = Services::new(&config);
    for (program, service) in [
        ("shop", Some("shop")),
        ("gunicorn", Some("shop")),
        ("worker", Some("shop")),
        ("postfix/smtpd", Some("mail")),
        ("postgres", Some("db")),
        ("redis-server", None),
        ("cron", None),
    ] {
        let found = services.of_program(program).map(ServiceName::as_str);
        assert_eq!(found, service, "{program}");
    }
    assert_eq!(services.of_unit("shop.service"), Some(&shop()));
    assert_eq!(services.of_unit("mail.service"), None);
}
