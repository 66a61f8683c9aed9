use super::*;
use hale_telemetry::discovery::applications::Application;
use hale_telemetry::discovery::containers;
use hale_telemetry::discovery::servers::{Kind, Server};

fn config(text: &str) -> Config {
    let config = Config::parse("hale.toml".as_ref(), text).unwrap();
    config.settled("db-1").unwrap()
}

fn redis() -> Server {
    Server {
        kind: Kind::Redis,
        pid: 7,
        process: "redis-server".into(),
        program: None,
        account: "redis".into(),
        unit: Some("store@a.service".into()),
        is_enabled: true,
        listens: ["0.0.0.0:7000".parse().unwrap()].into(),
        sockets: [].into(),
        logs: vec!["/var/log/a \"b\"\n\x7f.log".into()],
        client: None,
    }
}

fn application(name: &str, port: u16) -> Application {
    Application {
        unit: format!("{name}.service"),
        process: "gunicorn".into(),
        listens: [([0, 0, 0, 0], port).into()].into(),
        address: Some(([127, 0, 0, 1], port).into()),
        logs: vec![format!("/var/log/{name}.log")],
        ..Application::default()
    }
}

/// Returns a file with what discovery adds to it.
fn completed(text: &str, mut found: Vec<(Found<'_>, Value)>) -> Config {
    let file = config(text);
    found.retain(|(one, _)| !file.covers(*one));
    let sections = file.adopt(found);
    file.with_found(&sections).unwrap()
}

fn with_applications(text: &str, all: &[Application]) -> Config {
    let found = all.iter().map(|a| (Found::Application(a), a.sections()));
    completed(text, found.collect())
}

fn names(config: &Config) -> String {
    let all = config.local_services();
    Vec::from_iter(all.iter().map(ServiceName::as_str)).join(" ")
}

fn setting<'a>(config: &'a Config, service: &str, key: &str) -> Option<&'a str> {
    let service = ServiceName::new(service).unwrap();
    config.executor.services[&service].get(key)?.as_str()
}

fn follows(config: &Config, service: &str, path: &str) -> bool {
    let mut logs = config.telemetry.logs.iter();
    logs.any(|log| log.path == path && log.service == service.parse().ok())
}

#[test]
fn a_check_a_log_or_one_setting_leaves_an_application_its_unit_log_and_check() {
    for text in [
        "",
        "[[telemetry.checks]]\nname = 'orders'\nservice = 'shop'\nargv = ['/bin/true']",
        "[[telemetry.logs]]\npath = '/srv/jobs.log'\nservice = 'shop'",
        "[[telemetry.health]]\nservice = 'shop'\ntcp = '127.0.0.1:9000'",
        "[services.shop]\nrestart = 'auto'",
        "[services.shop]\nunit = 'shop'",
        "[services.shop]\nhealth_url = 'https://shop.example/up'",
    ] {
        let config = with_applications(text, &[application("shop", 8000)]);
        assert_eq!(names(&config), "shop", "{text}");
        assert_eq!(setting(&config, "shop", "unit"), Some("shop.service"));
        assert!(follows(&config, "shop", "/var/log/shop.log"), "{text}");
        assert!(config.telemetry.health.iter().any(|c| c.passive), "{text}");
    }
}

#[test]
fn a_found_port_does_not_make_a_daemon_of_what_the_file_may_mean_as_a_job() {
    let of = |text| with_applications(text, &[application("import", 9100)]);
    let may_be_job = |config: &Config| {
        let facts = &config.executor.services[&"import".parse::<ServiceName>().unwrap()];
        facts.contains_key(hale_host::unit::MAY_BE_JOB)
    };
    assert!(may_be_job(&of("[services.import]\nunit = 'import'")));
    for text in ["", "[services.import]\nport = 9100"] {
        assert!(!may_be_job(&of(text)), "{text}");
    }

    let job = of("[services.import]\nmay_exit = true");
    assert_eq!(setting(&job, "import", "unit"), Some("import.service"));
    assert!(job.telemetry.health.is_empty());
}

#[test]
fn a_service_is_matched_by_its_name_before_its_address() {
    let all = [application("front", 80), application("shop", 8000)];
    let url = "health_url = 'http://localhost/up'";

    let config = with_applications(&format!("[services.shop]\n{url}"), &all);
    assert_eq!(names(&config), "front shop");
    assert_eq!(setting(&config, "shop", "unit"), Some("shop.service"));

    // The team's URL takes the place of the probe on its port.
    let config = with_applications(&format!("[services.site]\n{url}"), &all);
    assert_eq!(names(&config), "shop site");
    assert!(follows(&config, "site", "/var/log/front.log"));
    assert_eq!(config.telemetry.health.len(), 2);
    assert_eq!(config.url_checks(&"site".parse().unwrap()), ["site-http"]);
    assert!(config.url_checks(&"shop".parse().unwrap()).is_empty());
}

#[test]
fn a_namesake_that_is_run_in_another_way_adds_nothing() {
    let config = with_applications(
        "[services.shop]\nunit = 'store'",
        &[application("shop", 8000)],
    );
    assert_eq!(setting(&config, "shop", "unit"), Some("store.service"));
    assert!(config.telemetry.logs.is_empty() && config.telemetry.health.is_empty());
}

#[test]
fn a_file_that_describes_a_service_fully_keeps_its_meaning() {
    let shop = application("shop", 8000);
    for text in [
        "[services.store]\nunit = 'shop'\nhealth_url = 'http://localhost:9000/up'",
        "[services.store]\nunit = 'shop'\nport = 8000",
        "[services.front]\nunit = 'nginx'\nport = 80\nupstream_unit = 'shop.service'",
        &to_toml(&shop.sections()),
    ] {
        let after = with_applications(text, std::slice::from_ref(&shop));
        assert_eq!(after.telemetry, config(text).telemetry, "{text}");
        assert_eq!(after.services, config(text).services, "{text}");
    }
}

#[test]
fn a_server_completes_the_service_that_describes_it_in_any_way() {
    let server = redis();
    let with_server = |text: &str| {
        let found = (Found::Server("redis", &server), server.sections("redis"));
        completed(text, vec![found])
    };
    for (text, name) in [
        ("[services.redis]\nrestart = 'auto'", "redis"),
        ("[services.cache]\nunit = 'store@a'", "cache"),
        ("[services.cache]\nport = 7000", "cache"),
        ("[services.cache]\nsoftware = 'redis'", "cache"),
        ("[[telemetry.redis]]\naddress = 'localhost:7000'", "redis"),
        (
            "[[telemetry.health]]\nservice = 'cache'\ntcp = 'db-1:7000'",
            "cache",
        ),
        (
            "[[telemetry.services]]\nname = 'cache'\nprocesses = ['redis-server']",
            "cache",
        ),
    ] {
        let config = with_server(text);
        assert_eq!(names(&config), name, "{text}");
        assert_eq!(setting(&config, name, "unit"), Some("store@a.service"));
        assert!(follows(&config, name, &server.logs[0]), "{text}");

        let [sensor] = &config.telemetry.redis[..] else {
            panic!("{text}: {:?}", config.telemetry.redis);
        };
        assert_eq!(sensor.is_found, !text.contains("telemetry.redis"), "{text}");
    }

    for text in [
        "[services.cache]\nunit = 'redis-server'",
        "[[telemetry.redis]]\nservice = 'cache'\naddress = 'db-2:7000'",
    ] {
        assert_eq!(names(&with_server(text)), "cache redis", "{text}");
    }
}

#[test]
fn a_container_keeps_its_sensor_and_its_product_whatever_its_name() {
    let cache = containers::Known {
        service: "redis".into(),
        name: "redis".into(),
        ports: [7000].into(),
        log: Some("/var/lib/docker/containers/0f/*-json.log".into()),
        ..containers::Known::default()
    };
    for (text, name) in [
        ("", "redis"),
        ("[services.redis]\nrestart = 'auto'", "redis"),
        ("[services.store]\ncontainer = 'redis'", "store"),
        ("[services.store]\nport = 7000", "store"),
    ] {
        let config = completed(text, vec![(Found::Container(&cache), cache.sections())]);
        assert_eq!(names(&config), name, "{text}");
        assert!(matches!(&config.telemetry.containers[..], [c] if c.container.name == "redis"));
        assert_eq!(Vec::from_iter(config.software().into_values()), ["docker"]);
        assert!(
            follows(&config, name, cache.log.as_ref().unwrap()),
            "{text}"
        );
    }
}

#[test]
fn a_found_server_leaves_the_configured_one_unchanged() {
    let before = config("[services.cache]\nsoftware = 'redis'\n[[telemetry.redis]]");
    let after = before.clone().with_found(&[redis().sections("redis")]);
    let after = after.unwrap();
    let [configured, found] = &after.telemetry.redis[..] else {
        panic!("{:?}", after.telemetry.redis);
    };
    assert_eq!(configured, &before.telemetry.redis[0]);
    assert!(found.is_found && found.address.reveal() == "127.0.0.1:7000");
    assert_eq!(after.telemetry.logs[0].path, redis().logs[0]);
}
